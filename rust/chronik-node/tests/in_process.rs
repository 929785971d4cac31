//! The scenarios with nodes that talk through queues of their process.
#![allow(clippy::unwrap_used)]

mod scenarios;
mod support;

use chronik_node::{Profile, Transport};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::unregister_broker::UnregisterBrokerRequest;
use scenarios::{ScenarioSetup, scenarios};
use support::Client;

const SETUP: ScenarioSetup = ScenarioSetup { transport: Transport::InProcess, shards: 1 };

scenarios!(SETUP, records: 1_000, disks: 200);

/// The read-your-writes claim is the gate's: with a slow link to the follower it holds, and without the gate it does
/// not.
#[test]
fn lagging_follower_serves_stale_reads_only_without_the_read_gate() {
    let stale_reads = |read_gate: bool| {
        let cluster = support::start_cluster_with_topic(|options| options.read_gate = read_gate);
        let leader = cluster.leader("t", 0).unwrap();
        let follower = cluster.followers("t", 0).unwrap()[0];
        cluster.delay(leader, follower, 40).unwrap();
        let mut reader = support::Client::connect_to_node(&cluster, follower);
        let stale_reads = (0..10).filter(|_| {
            let offset = support::produce_acked(&cluster, "t", b"x");
            let response = reader.fetch("t", offset, 0).unwrap();
            response.error_code == chronik_wire::error_code::ErrorCode::NONE
                && response.high_watermark <= offset
        });
        let stale_reads = stale_reads.count();
        let rounds = cluster.node_stats(follower).unwrap()["read_gate_rounds"];
        assert_eq!(rounds > 0, read_gate, "{rounds} rounds");
        stale_reads
    };
    assert_eq!(stale_reads(true), 0);
    assert!(stale_reads(false) > 0, "no stale read without the gate, so the test proves nothing");
}

/// The nodes of a process share a thread, and answers go before what the followers have to do.
#[test]
fn no_follower_falls_behind_under_load() {
    let cluster = support::start_cluster_with_topic(|_| {});
    let leader = cluster.leader("t", 0).unwrap();
    let applied = |node| cluster.node_stats(node).unwrap()["entries_applied"];
    let load = || {
        let mut client = support::Client::connect_to_node(&cluster, leader);
        (0..500).for_each(|_| assert!(client.produce("t", b"x").unwrap().is_ok()));
    };
    let max_lag = std::thread::scope(|scope| {
        let producers: Vec<_> = (0..16).map(|_| scope.spawn(load)).collect();
        let mut max_lag = 0;
        while producers.iter().any(|producer| !producer.is_finished()) {
            for follower in cluster.followers("t", 0).unwrap() {
                // The follower is asked first: what is applied meanwhile counts against it.
                let follower_applied = applied(follower);
                max_lag = max_lag.max(applied(leader).saturating_sub(follower_applied));
            }
        }
        max_lag
    });
    assert!(max_lag < 500, "{max_lag} entries behind");
}

/// Time travel: broker time moves, and with it what retention may drop; nothing else does.
#[test]
fn advancing_the_clock_expires_old_records() {
    let cluster = support::start_cluster(|_| {});
    let hour = [("retention.ms".to_owned(), "3600000".to_owned())].into_iter().collect();
    cluster.create_topic("t", Some(1), Some(3), &hour).unwrap();
    let end = support::produce_acked(&cluster, "t", b"x") + 1;
    let follower = cluster.followers("t", 0).unwrap()[0];
    let mut reader = support::Client::connect_to_node(&cluster, follower);
    cluster.advance(1_800_000).unwrap();
    assert_eq!(reader.fetch("t", 0, 0).unwrap().log_start_offset, 0);
    cluster.advance(3_600_000).unwrap();
    support::eventually("the record has expired", || {
        reader.fetch("t", end, 0).unwrap().log_start_offset == end
    });
    assert_eq!(support::produce_acked(&cluster, "t", b"x"), end);
}

/// Calls that cannot succeed say so at once, with the node and the next step.
#[test]
fn invalid_calls_fail_with_descriptive_errors() {
    let cluster = support::start_cluster_with_topic(|_| {});
    let error_message = |result: Result<(), chronik_node::ClusterError>| result.unwrap_err().to_string();
    let (unknown_node, node) = (chronik_node::NodeId(9), cluster.followers("t", 0).unwrap()[0]);
    assert!(
        error_message(cluster.kill(unknown_node))
            .contains("node 9 does not exist; the cluster has nodes 1, 2, 3")
    );
    assert!(error_message(cluster.restart(node)).contains("is already running"));
    assert!(error_message(cluster.cut(node, node, false)).contains("pass two different nodes"));
    assert!(
        error_message(cluster.drop_ratio(node, cluster.leader("t", 0).unwrap(), 1.5))
            .contains("ratio is 1.5")
    );
    assert!(
        error_message(cluster.create_topic("t", None, None, &Default::default())).contains("already exists")
    );
    assert!(error_message(cluster.delete_topic("nothing")).contains("topic \"nothing\" does not exist"));
    assert!(error_message(cluster.leader("t", 7).map(|_| ())).contains("no partition 7"));
    cluster.freeze(node).unwrap();
    assert!(error_message(cluster.transfer_leader("t", 0, node)).contains("is frozen"));
    cluster.kill(node).unwrap();
    assert!(error_message(cluster.transfer_leader("t", 0, node)).contains("is not running"));
    assert!(error_message(cluster.freeze(node)).contains("is not running"));
    for other in cluster.node_ids().into_iter().filter(|other| *other != node) {
        cluster.kill(other).unwrap();
    }
    assert!(error_message(cluster.delete_topic("t")).contains("all nodes are stopped or frozen"));
    cluster.stop().unwrap();
    assert!(error_message(cluster.recover()).contains("is stopped"));
}

/// As after a removal whose last answer was lost: the controller has forgotten the node, the cluster still has it.
#[test]
fn already_unregistered_node_can_still_be_removed() {
    let cluster = support::start_cluster_with_topic(|_| {});
    let joined = cluster.add_node(&chronik_node::NewNode::default()).unwrap();
    let mut admin = support::Client::connect_to_node(&cluster, cluster.leader("t", 0).unwrap());
    let unregister = UnregisterBrokerRequest { broker_id: joined.0 };
    assert_eq!(admin.call(&unregister, 0).unwrap().error_code, ErrorCode::NONE);
    cluster.remove_node(joined).unwrap();
    assert_eq!(cluster.node_ids().len(), 3);
    let error = cluster.remove_node(joined).unwrap_err().to_string();
    assert!(error.contains("node 4 does not exist"), "{error}");
}

#[test]
fn clients_are_served_when_ticks_overrun_their_interval() {
    // Every group is awake, and a tick comes a millisecond after the last one, which took several.
    let profile = Profile {
        tick_ms: 1,
        election_ticks: 400,
        heartbeat_ticks: 1,
        hibernate_after_ticks: 0,
        ..Profile::TEST
    };
    let cluster = support::start_cluster(|options| options.profile = profile);
    cluster.create_topic("t", Some(400), Some(3), &Default::default()).unwrap();
    let node = cluster.node_ids()[0];
    let mut client = Client::connect_to_node(&cluster, node);
    let turns = || cluster.stats()["turns"];
    let mut turns_per_request: Vec<u64> = (0..15)
        .map(|_| {
            let before = turns();
            client.metadata(&["t"]).unwrap();
            turns() - before
        })
        .collect();
    turns_per_request.sort_unstable();
    // Three nodes pass a handful of times per turn of the shard.
    assert!(
        turns_per_request[turns_per_request.len() / 2] < 300,
        "turns that clients waited for: {turns_per_request:?}"
    );
}
