//! Runs the scenarios with the in-process transport on one shard, and tests that need only this transport.

use chronik_node::{Profile, Transport};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::unregister_broker::UnregisterBrokerRequest;

use crate::scenarios::{ScenarioSetup, scenarios};
use crate::support::Client;

const SETUP: ScenarioSetup = ScenarioSetup { transport: Transport::InProcess, shards: 1 };

scenarios!(SETUP, records: 1_000, disks: 200);

/// Read-your-writes depends on the read gate. With a slow link to the follower, it holds with the gate and is
/// violated without it.
#[test]
fn lagging_follower_serves_stale_reads_only_without_the_read_gate() {
    let stale_reads = |read_gate: bool| {
        let cluster = crate::support::start_cluster_with_topic(|options| options.read_gate = read_gate);
        let leader = cluster.leader("t", 0).unwrap();
        let follower = cluster.followers("t", 0).unwrap()[0];
        cluster.delay_link(leader, follower, 40).unwrap();
        let mut reader = crate::support::Client::connect_to_node(&cluster, follower);
        let stale_reads = (0..10).filter(|_| {
            let offset = crate::support::produce_acked(&cluster, "t", b"x");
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

/// All nodes share one thread, which sends responses before it does the followers' work. That priority must
/// not starve the followers.
#[test]
#[ignore = "long; `make test-rust-long` runs it"]
fn no_follower_falls_behind_under_load() {
    let cluster = crate::support::start_cluster_with_topic(|_| {});
    let leader = cluster.leader("t", 0).unwrap();
    let applied = |node| cluster.node_stats(node).unwrap()["entries_applied"];
    let load = || {
        let mut client = crate::support::Client::connect_to_node(&cluster, leader);
        (0..500).for_each(|_| assert!(client.produce("t", b"x").unwrap().is_ok()));
    };
    let max_lag = std::thread::scope(|scope| {
        let producers: Vec<_> = (0..16).map(|_| scope.spawn(load)).collect();
        let mut max_lag = 0;
        while producers.iter().any(|producer| !producer.is_finished()) {
            for follower in cluster.followers("t", 0).unwrap() {
                // Read the leader's counter first. In the other order, everything that the leader applies while
                // this thread is descheduled between the two reads would count as lag.
                let leader_applied = applied(leader);
                max_lag = max_lag.max(leader_applied.saturating_sub(applied(follower)));
            }
        }
        max_lag
    });
    assert!(max_lag < 500, "{max_lag} entries behind");
}

/// Advancing the broker clock past `retention.ms` deletes old records, and the partition keeps accepting
/// writes.
#[test]
fn advancing_the_clock_expires_old_records() {
    let cluster = crate::support::start_cluster(|_| {});
    let hour = [("retention.ms".to_owned(), "3600000".to_owned())].into_iter().collect();
    cluster.create_topic("t", Some(1), Some(3), &hour).unwrap();
    let end = crate::support::produce_acked(&cluster, "t", b"x") + 1;
    let follower = cluster.followers("t", 0).unwrap()[0];
    let mut reader = crate::support::Client::connect_to_node(&cluster, follower);
    cluster.advance_clock(1_800_000).unwrap();
    assert_eq!(reader.fetch("t", 0, 0).unwrap().log_start_offset, 0);
    cluster.advance_clock(3_600_000).unwrap();
    crate::support::eventually("the record has expired", || {
        reader.fetch("t", end, 0).unwrap().log_start_offset == end
    });
    assert_eq!(crate::support::produce_acked(&cluster, "t", b"x"), end);
}

/// Calls that cannot succeed fail immediately, with a message that names the cause and the remedy.
#[test]
fn invalid_calls_fail_with_descriptive_errors() {
    let cluster = crate::support::start_cluster_with_topic(|_| {});
    let error_message = |result: Result<(), chronik_node::ClusterError>| result.unwrap_err().to_string();
    let (unknown_node, node) = (chronik_node::NodeId(9), cluster.followers("t", 0).unwrap()[0]);
    assert!(
        error_message(cluster.kill(unknown_node))
            .contains("node 9 does not exist; the cluster has nodes 1, 2, 3")
    );
    assert!(error_message(cluster.restart(node)).contains("is already running"));
    assert!(
        error_message(cluster.set_links_cut(vec![(node, node)], true)).contains("pass two different nodes")
    );
    assert!(
        error_message(cluster.set_drop_ratio(node, cluster.leader("t", 0).unwrap(), 1.5))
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
    assert!(error_message(cluster.clear_link_faults()).contains("is stopped"));
}

/// Simulates a removal whose final response was lost: the controller has unregistered the node, but the
/// cluster handle still lists it.
#[test]
fn already_unregistered_node_can_still_be_removed() {
    let cluster = crate::support::start_cluster_with_topic(|_| {});
    let joined = cluster.add_node(&chronik_node::NewNode::default()).unwrap();
    let mut admin = crate::support::Client::connect_to_node(&cluster, cluster.leader("t", 0).unwrap());
    let unregister = UnregisterBrokerRequest { broker_id: joined.0 };
    assert_eq!(admin.call(&unregister, 0).unwrap().error_code, ErrorCode::NONE);
    cluster.remove_node(joined).unwrap();
    assert_eq!(cluster.node_ids().len(), 3);
    let error = cluster.remove_node(joined).unwrap_err().to_string();
    assert!(error.contains("node 4 does not exist"), "{error}");
}

#[test]
fn clients_are_served_when_ticks_overrun_their_interval() {
    // No group hibernates, and a tick is due every millisecond although processing one takes several.
    let profile =
        Profile { tick_ms: 1, election_ticks: 400, heartbeat_ticks: 1, hibernates: false, ..Profile::TEST };
    let cluster = crate::support::start_cluster(|options| options.profile = profile);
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
    // The counter counts the turns of each node, so one turn of the shard adds a few for each of the three
    // nodes.
    assert!(
        turns_per_request[turns_per_request.len() / 2] < 300,
        "turns that clients waited for: {turns_per_request:?}"
    );
}
