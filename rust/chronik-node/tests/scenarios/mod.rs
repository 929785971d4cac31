//! Scenarios that must pass with every transport and shard count. Each is written once here, and
//! `in_process.rs`, `sharded.rs` and `tcp.rs` instantiate them with `scenarios!`.
#![allow(unreachable_pub)]

use chronik_node::{Cluster, NewNode, NodeId, Transport, Unsynced};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::fetch::FetchRequest;

use crate::support::{
    Client, assert_no_warnings, eventually, fetch_request, produce_acked, start_cluster,
    start_cluster_with_topic,
};
use crate::support::{FETCH_VERSION, PRODUCE_VERSION, produce_request};

/// The transport and the number of shards with which a scenario runs.
#[derive(Clone, Copy)]
pub struct ScenarioSetup {
    pub transport: Transport,
    pub shards: usize,
}

impl ScenarioSetup {
    fn start_cluster(self) -> Cluster {
        start_cluster_with_topic(|options| {
            options.transport = self.transport;
            options.shards = self.shards;
        })
    }
}

/// Defines one test per scenario for a `ScenarioSetup`. `records` is the number of records that are read back
/// at every replica, and `disks` is the number of disk losses, both in the long tests.
macro_rules! scenarios {
    ($setup:expr, records: $records:expr, disks: $disks:expr) => {
        scenarios! { @each $setup,
            parked_fetch_completes_when_a_record_arrives,
            killed_isolated_or_frozen_leader_is_replaced,
            frozen_node_responds_after_thaw,
            acknowledged_records_survive_crashes_and_a_power_cut,
            a_wiped_node_follows_without_a_vote,
            records_stay_readable_over_slow_and_lossy_links,
            cut_off_follower_never_reports_a_stale_high_watermark,
            leadership_transfers_to_the_requested_node,
            pipelined_requests_complete_in_order,
            many_partitions_are_balanced_and_writable,
            cluster_stays_available_when_nodes_are_added_and_removed,
            cluster_survives_replacement_of_all_initial_members,
            readmitted_node_regains_its_vote,
        }

        #[test]
        fn every_replica_serves_acknowledged_records() {
            $crate::scenarios::every_replica_serves_acknowledged_records($setup, 50);
        }

        #[test]
        #[ignore = "long; `make test-rust-long` runs it"]
        fn every_replica_serves_many_acknowledged_records() {
            $crate::scenarios::every_replica_serves_acknowledged_records($setup, $records);
        }

        #[test]
        fn wiped_node_recovers() {
            $crate::scenarios::wiped_node_recovers_repeatedly($setup, 20);
        }

        #[test]
        #[ignore = "long; `make test-rust-long` runs it"]
        fn wiped_node_recovers_repeatedly() {
            $crate::scenarios::wiped_node_recovers_repeatedly($setup, $disks);
        }
    };
    (@each $setup:expr, $($name:ident,)*) => {
        $(#[test]
        fn $name() {
            $crate::scenarios::$name($setup);
        })*
    };
}
pub(crate) use scenarios;

fn stat(cluster: &Cluster, node: NodeId, name: &str) -> u64 {
    *cluster.node_stats(node).unwrap().get(name).unwrap_or_else(|| panic!("no counter {name}"))
}

/// Returns the log lines of all nodes, for a failure message.
fn format_node_logs(cluster: &Cluster) -> String {
    let lines = cluster.node_ids().into_iter().flat_map(|node| {
        let lines = cluster.node_logs(node, 0).unwrap();
        lines.into_iter().map(move |line| format!("\n  node {node}: {line}"))
    });
    lines.collect()
}

/// After an acknowledgement, Fetch and ListOffsets show the record at every replica. Each follower serves its
/// requests itself, after passing the read gate.
pub fn every_replica_serves_acknowledged_records(setup: ScenarioSetup, rounds: i64) {
    let cluster = setup.start_cluster();
    let leader = cluster.leader("t", 0).unwrap();
    let followers = cluster.followers("t", 0).unwrap();
    let mut producer = Client::connect_to_node(&cluster, leader);
    let mut readers: Vec<(NodeId, Client)> =
        cluster.node_ids().into_iter().map(|node| (node, Client::connect_to_node(&cluster, node))).collect();
    for round in 0..rounds {
        let value = format!("value-{round}");
        let offset = producer.produce("t", value.as_bytes()).unwrap().unwrap();
        assert_eq!(offset, round);
        for (node, reader) in &mut readers {
            let latest = reader.latest_offset("t").unwrap();
            assert_eq!(latest, Ok(round + 1), "end at node {node}");
            let fetched = reader.fetch("t", round, 0).unwrap();
            assert_eq!(fetched.error_code, ErrorCode::NONE, "at node {node}, {}", format_node_logs(&cluster));
            assert_eq!(fetched.high_watermark, round + 1, "at node {node}");
            assert!(!fetched.records.is_empty(), "empty fetch after an ack at node {node}, round {round}");
        }
    }
    for follower in followers {
        assert!(stat(&cluster, follower, "fetches_served_as_follower") >= rounds as u64);
        assert!(stat(&cluster, follower, "read_gate_rounds") > 0, "the gate was never passed");
        assert_eq!(stat(&cluster, follower, "fetches_served_as_leader"), 0);
    }
    assert_no_warnings(&cluster);
}

/// A long poll at a follower completes when the record arrives, not when its timeout expires.
pub fn parked_fetch_completes_when_a_record_arrives(setup: ScenarioSetup) {
    let cluster = setup.start_cluster();
    let follower = cluster.followers("t", 0).unwrap()[0];
    let mut reader = Client::connect_to_node(&cluster, follower);
    let parked = stat(&cluster, follower, "fetches_parked");
    // The client's read timeout is far shorter than this wait, so only the record can end the fetch in time.
    reader.send(&fetch_request("t", 0, 300_000), FETCH_VERSION);
    eventually("the fetch is parked", || stat(&cluster, follower, "fetches_parked") > parked);
    produce_acked(&cluster, "t", b"x");
    let (_, response) = reader.receive::<chronik_wire::messages::fetch::FetchRequest>(FETCH_VERSION).unwrap();
    let partition = &response.responses[0].partitions[0];
    assert!(!partition.records.is_empty());
}

/// A killed leader is replaced immediately, and an isolated or frozen one after a timeout. Acknowledged
/// records survive.
pub fn killed_isolated_or_frozen_leader_is_replaced(setup: ScenarioSetup) {
    let cluster = setup.start_cluster();
    produce_acked(&cluster, "t", b"before");

    let first = cluster.leader("t", 0).unwrap();
    cluster.kill(first).unwrap();
    let offset = produce_acked(&cluster, "t", b"after a kill");
    assert_eq!(offset, 1);
    cluster.restart(first).unwrap();
    wait_until_readable_on_all_nodes(&cluster, 2);

    let second = cluster.leader("t", 0).unwrap();
    let others = cluster.node_ids().into_iter().filter(|node| *node != second);
    cluster.set_links_cut(others.flat_map(|node| [(second, node), (node, second)]).collect(), true).unwrap();
    // The isolated leader must respond to its clients with an error, not with an empty success.
    let mut isolated_client = Client::connect_to_node(&cluster, second);
    let isolated_fetch = isolated_client.fetch("t", 2, 300).unwrap();
    assert_ne!(
        isolated_fetch.error_code,
        ErrorCode::NONE,
        "an isolated leader served a fetch at the log end"
    );
    eventually("another leader", || cluster.leader("t", 0).unwrap() != second);
    produce_acked(&cluster, "t", b"after a cut");
    cluster.clear_link_faults().unwrap();
    wait_until_readable_on_all_nodes(&cluster, 3);

    let third = cluster.leader("t", 0).unwrap();
    cluster.freeze(third).unwrap();
    eventually("another leader", || cluster.leader("t", 0).unwrap() != third);
    produce_acked(&cluster, "t", b"after a freeze");
    cluster.thaw(third).unwrap();
    wait_until_readable_on_all_nodes(&cluster, 4);
}

/// Waits until a fetch at every node succeeds with the high watermark `end`.
fn wait_until_readable_on_all_nodes(cluster: &Cluster, end: i64) {
    for node in cluster.node_ids() {
        let mut reader = Client::connect_to_node(cluster, node);
        eventually("every node reads to the end", || {
            let response = reader.fetch("t", end - 1, 0).unwrap();
            response.error_code == ErrorCode::NONE && response.high_watermark == end
        });
    }
}

/// A frozen node keeps its sockets open but does not respond. After the thaw it responds to the requests that
/// were sent in the meantime.
pub fn frozen_node_responds_after_thaw(setup: ScenarioSetup) {
    let cluster = setup.start_cluster();
    let follower = cluster.followers("t", 0).unwrap()[0];
    let mut reader = Client::connect_to_node(&cluster, follower);
    reader.latest_offset("t").unwrap().unwrap();
    cluster.freeze(follower).unwrap();
    let before = stat(&cluster, follower, "requests");
    reader.send(&fetch_request("t", 0, 0), FETCH_VERSION);
    let offset = produce_acked(&cluster, "t", b"while frozen");
    assert_eq!(stat(&cluster, follower, "requests"), before, "a frozen node handled a request");
    cluster.thaw(follower).unwrap();
    let (_, response) = reader.receive::<chronik_wire::messages::fetch::FetchRequest>(FETCH_VERSION).unwrap();
    let partition = &response.responses[0].partitions[0];
    // The request was sent before the record and is served after it. The response must include the record or
    // be an error.
    if partition.error_code == ErrorCode::NONE {
        assert_eq!(partition.high_watermark, offset + 1, "stale high watermark after the thaw");
    }
    wait_until_readable_on_all_nodes(&cluster, offset + 1);
}

/// Crashes that lose unsynced bytes lose no acknowledged records.
pub fn acknowledged_records_survive_crashes_and_a_power_cut(setup: ScenarioSetup) {
    let cluster = setup.start_cluster();
    let mut end = 0;
    for round in 0..6 {
        end = produce_acked(&cluster, "t", format!("r{round}").as_bytes()) + 1;
        let victim =
            if round % 2 == 0 { cluster.leader("t", 0) } else { cluster.followers("t", 0).map(|all| all[0]) };
        let victim = victim.unwrap();
        let unsynced = [Unsynced::Drop, Unsynced::Torn, Unsynced::Keep][round % 3];
        cluster.crash(victim, unsynced).unwrap();
        assert!(!cluster.node(victim).unwrap().running);
        end = end.max(produce_acked(&cluster, "t", b"meanwhile") + 1);
        cluster.restart(victim).unwrap();
    }
    wait_until_readable_on_all_nodes(&cluster, end);
    cluster.power_cut().unwrap();
    wait_until_readable_on_all_nodes(&cluster, end);
    assert_eq!(produce_acked(&cluster, "t", b"after the power cut"), end);
}

/// A node that lost its disk replicates all records again and serves reads, but does not count towards any
/// quorum.
pub fn a_wiped_node_follows_without_a_vote(setup: ScenarioSetup) {
    let cluster = setup.start_cluster();
    assert_eq!(produce_acked(&cluster, "t", b"before"), 0);
    let followers = cluster.followers("t", 0).unwrap();
    let (wiped, other) = (followers[0], followers[1]);
    cluster.wipe(wiped).unwrap();
    assert!(!cluster.node(wiped).unwrap().running);
    cluster.wipe(wiped).unwrap();
    assert_eq!(produce_acked(&cluster, "t", b"without it"), 1);
    cluster.restart(wiped).unwrap();
    let served = stat(&cluster, wiped, "fetches_served_as_follower");
    wait_until_readable_on_all_nodes(&cluster, 2);
    assert!(stat(&cluster, wiped, "fetches_served_as_follower") > served, "another node served it");

    let leader = cluster.leader("t", 0).unwrap();
    let rejected_votes = |cluster: &Cluster| stat(cluster, wiped, "votes_refused_unknown_directory");
    cluster.kill(other).unwrap();
    let before = rejected_votes(&cluster);
    eventually("the leader to step down and request votes", || rejected_votes(&cluster) > before);
    let mut leader_client = Client::connect_to_node(&cluster, leader);
    let result = leader_client.produce("t", b"on one member");
    assert!(!matches!(result, Ok(Ok(_))), "acknowledged by one member of three: {result:?}");
    cluster.restart(other).unwrap();
    let offset = produce_acked(&cluster, "t", b"after");
    wait_until_readable_on_all_nodes(&cluster, offset + 1);
}

/// A node joins, and another is removed and its replicas move to the new node. The cluster then survives the
/// loss of an initial member.
pub fn cluster_stays_available_when_nodes_are_added_and_removed(setup: ScenarioSetup) {
    let cluster = setup.start_cluster();
    assert_eq!(produce_acked(&cluster, "t", b"before"), 0);
    let joined = cluster.add_node(&NewNode::default()).unwrap();
    assert!(cluster.node(joined).unwrap().has_vote && cluster.node_ids().len() == 4);
    let removed = cluster.leader("t", 0).unwrap();
    cluster.remove_node(removed).unwrap();
    assert!(cluster.node(removed).is_err() && cluster.node_ids().len() == 3);
    assert_eq!(produce_acked(&cluster, "t", b"after"), 1);
    wait_until_readable_on_all_nodes(&cluster, 2);
    let replicas = [cluster.leader("t", 0).unwrap()].into_iter().chain(cluster.followers("t", 0).unwrap());
    assert!(replicas.into_iter().any(|node| node == joined), "nothing moved to the new node");
    let initial_member = cluster.node_ids()[0];
    cluster.kill(initial_member).unwrap();
    assert_eq!(produce_acked(&cluster, "t", b"two of three"), 2);
    cluster.restart(initial_member).unwrap();
    wait_until_readable_on_all_nodes(&cluster, 3);
    assert_ne!(cluster.add_node(&NewNode::default()).unwrap(), removed, "a node id was reused");
}

/// All initial members are replaced. The new nodes can then restart, both with their disks and with an empty
/// disk.
pub fn cluster_survives_replacement_of_all_initial_members(setup: ScenarioSetup) {
    let cluster = setup.start_cluster();
    assert_eq!(produce_acked(&cluster, "t", b"of the initial members"), 0);
    for initial_member in cluster.node_ids() {
        cluster.add_node(&NewNode::default()).unwrap();
        cluster.remove_node(initial_member).unwrap();
    }
    assert_eq!(produce_acked(&cluster, "t", b"of the heirs"), 1);
    let replacement_nodes = cluster.node_ids();
    for node in &replacement_nodes {
        cluster.kill(*node).unwrap();
    }
    for node in &replacement_nodes {
        cluster.restart(*node).unwrap();
    }
    assert_eq!(produce_acked(&cluster, "t", b"of their second incarnation"), 2);
    cluster.wipe(replacement_nodes[0]).unwrap();
    let restarted = cluster.restart(replacement_nodes[0]);
    assert!(restarted.is_ok(), "{restarted:?}: {}", format_node_logs(&cluster));
    cluster.readmit(replacement_nodes[0]).unwrap();
    wait_until_readable_on_all_nodes(&cluster, 3);
}

/// After readmission a wiped node votes again, so the cluster survives the loss of another node. Before
/// readmission, a node that lost its bootstrap disk follows, whereas a node that lost a readmitted disk
/// receives nothing and its clients wait.
pub fn readmitted_node_regains_its_vote(setup: ScenarioSetup) {
    let cluster = setup.start_cluster();
    assert_eq!(produce_acked(&cluster, "t", b"before"), 0);
    let followers = cluster.followers("t", 0).unwrap();
    let (wiped, other) = (followers[0], followers[1]);
    cluster.wipe(wiped).unwrap();
    let applied = stat(&cluster, wiped, "entries_applied");
    cluster.restart(wiped).unwrap();
    assert!(!cluster.node(wiped).unwrap().has_vote);
    eventually("the initial member to follow", || stat(&cluster, wiped, "entries_applied") > applied);
    cluster.readmit(wiped).unwrap();
    assert!(cluster.node(wiped).unwrap().has_vote);
    // Wipe the node again. This time the lost disk was not part of the bootstrap.
    cluster.wipe(wiped).unwrap();
    let applied = stat(&cluster, wiped, "entries_applied");
    cluster.restart(wiped).unwrap();
    let mut waiting = Client::connect_to_node(&cluster, wiped);
    waiting.send(&fetch_request("t", 1, 0), FETCH_VERSION);
    assert_eq!(produce_acked(&cluster, "t", b"without it"), 1);
    assert_eq!(stat(&cluster, wiped, "entries_applied"), applied, "applied entries before readmission");
    cluster.readmit(wiped).unwrap();
    let (_, mut response) =
        waiting.receive::<FetchRequest>(FETCH_VERSION).expect("the waiting fetch gets a response");
    let mut partition = response.responses.remove(0).partitions.remove(0);
    eventually("the node to follow", || {
        // A shard may receive the request before it has opened the replica. It then returns a retriable
        // error, and the client fetches again.
        let is_served = partition.error_code != ErrorCode::NOT_LEADER_OR_FOLLOWER;
        if !is_served {
            partition = waiting.fetch("t", 1, 0).unwrap();
        }
        is_served
    });
    assert_eq!((partition.error_code, partition.high_watermark), (ErrorCode::NONE, 2));
    assert!(!partition.records.is_empty(), "the waiting fetch missed a record acknowledged in the meantime");
    cluster.kill(other).unwrap();
    assert_eq!(produce_acked(&cluster, "t", b"two of three"), 2);
    cluster.restart(other).unwrap();
    wait_until_readable_on_all_nodes(&cluster, 3);
}

/// Acknowledged records stay readable at every node while links delay and drop messages.
pub fn records_stay_readable_over_slow_and_lossy_links(setup: ScenarioSetup) {
    let cluster = setup.start_cluster();
    let leader = cluster.leader("t", 0).unwrap();
    let followers = cluster.followers("t", 0).unwrap();
    cluster.delay_link(leader, followers[0], 30).unwrap();
    cluster.set_drop_ratio(leader, followers[1], 0.3).unwrap();
    let dropped = cluster.stats()["peer_messages_dropped"];
    let mut end = 0;
    for _ in 0..30 {
        end = produce_acked(&cluster, "t", b"x") + 1;
    }
    assert!(cluster.stats()["peer_messages_dropped"] > dropped, "no message was lost");
    wait_until_readable_on_all_nodes(&cluster, end);
    cluster.clear_link_faults().unwrap();
    wait_until_readable_on_all_nodes(&cluster, end);
}

/// With the link from the leader cut, a follower returns an error instead of a high watermark that misses an
/// acknowledged record.
pub fn cut_off_follower_never_reports_a_stale_high_watermark(setup: ScenarioSetup) {
    let cluster = setup.start_cluster();
    let leader = cluster.leader("t", 0).unwrap();
    let followers = cluster.followers("t", 0).unwrap();
    cluster.set_links_cut(vec![(leader, followers[0])], true).unwrap();
    let mut reader = Client::connect_to_node(&cluster, followers[0]);
    for _ in 0..5 {
        let offset = produce_acked(&cluster, "t", b"x");
        let response = reader.fetch("t", offset, 0).unwrap();
        let is_error_or_current = response.error_code != ErrorCode::NONE || response.high_watermark > offset;
        assert!(is_error_or_current, "high watermark {} after an ack of {offset}", response.high_watermark);
    }
    cluster.clear_link_faults().unwrap();
}

/// The target of each leader transfer becomes the leader and accepts writes.
pub fn leadership_transfers_to_the_requested_node(setup: ScenarioSetup) {
    let cluster = setup.start_cluster();
    for _ in 0..4 {
        let to = cluster.followers("t", 0).unwrap()[0];
        cluster.transfer_leader("t", 0, to).unwrap();
        assert_eq!(cluster.leader("t", 0).unwrap(), to);
        Client::connect_to_node(&cluster, to).produce("t", b"x").unwrap().unwrap();
    }
    cluster.delete_topic("t").unwrap();
    assert!(cluster.topics().is_empty());
    assert_no_warnings(&cluster);
}

/// Pipelined Produce requests are appended and acknowledged in order, and the responses to interleaved
/// fetches keep their position.
pub fn pipelined_requests_complete_in_order(setup: ScenarioSetup) {
    let cluster = setup.start_cluster();
    let leader = cluster.leader("t", 0).unwrap();
    let mut client = Client::connect_to_node(&cluster, leader);
    let mut sent = Vec::new();
    for round in 0..50_i64 {
        sent.push(client.send(&produce_request("t", b"a", -1), PRODUCE_VERSION));
        sent.push(client.send(&produce_request("t", b"b", 1), PRODUCE_VERSION));
        client.send(&produce_request("t", b"c", 0), PRODUCE_VERSION);
        sent.push(client.send(&fetch_request("t", 3 * round, 0), FETCH_VERSION));
    }
    for round in 0..50_i64 {
        for position in 0..2 {
            let (correlation_id, response) =
                client.receive::<chronik_wire::messages::produce::ProduceRequest>(PRODUCE_VERSION).unwrap();
            assert_eq!(correlation_id, sent[(3 * round + position) as usize]);
            assert_eq!(response.responses[0].partition_responses[0].base_offset, 3 * round + position);
        }
        let (correlation_id, response) =
            client.receive::<chronik_wire::messages::fetch::FetchRequest>(FETCH_VERSION).unwrap();
        assert_eq!(correlation_id, sent[(3 * round + 2) as usize]);
        assert!(response.responses[0].partitions[0].high_watermark >= 3 * round + 2);
    }
}

/// The leaders of a topic with many partitions are spread evenly over the nodes, and every partition accepts
/// writes.
pub fn many_partitions_are_balanced_and_writable(setup: ScenarioSetup) {
    let cluster = start_cluster(|options| {
        options.transport = setup.transport;
        options.shards = setup.shards;
    });
    cluster.create_topic("many", Some(60), Some(3), &Default::default()).unwrap();
    let leaders = cluster.leaders();
    assert_eq!(leaders.len(), 60);
    for node in cluster.node_ids() {
        let led = leaders.iter().filter(|partition| partition.leader == Some(node)).count();
        assert_eq!(led, 20, "partitions led by node {node}");
    }
    for partition in leaders {
        let leader = partition.leader.unwrap();
        let mut request = produce_request("many", b"x", -1);
        request.topic_data[0].partition_data[0].index = partition.partition.0;
        let response = Client::connect_to_node(&cluster, leader).call(&request, PRODUCE_VERSION).unwrap();
        assert_eq!(response.responses[0].partition_responses[0].error_code, ErrorCode::NONE);
    }
    assert_no_warnings(&cluster);
}

/// A wiped node recovers at every restart, regardless of the order in which its shards learn of the metadata
/// and of its registration.
pub fn wiped_node_recovers_repeatedly(setup: ScenarioSetup, times: usize) {
    let cluster = setup.start_cluster();
    assert_eq!(produce_acked(&cluster, "t", b"before"), 0);
    let follower = cluster.followers("t", 0).unwrap()[0];
    for _ in 0..times {
        cluster.wipe(follower).unwrap();
        cluster.restart(follower).unwrap();
        wait_until_readable_on_all_nodes(&cluster, 1);
    }
}
