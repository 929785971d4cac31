//! Tests of linearizable reads at leaders and followers. They check the guarantees of the read gate, and use
//! counters to confirm which replica served a read and that it passed the gate.

use crate::harness::client::{FETCH_VERSION, fetch_request, record_values};
use crate::harness::{Options, TestCluster};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::fetch::PartitionData;
use chronik_wire::types::NodeId;

const LATEST: i64 = -1;

fn cluster_with_topic(options: &Options) -> (TestCluster, NodeId, Vec<NodeId>) {
    let mut cluster = TestCluster::start(3, options);
    cluster.create_topic("t", 1, &[]);
    let leader = cluster.leader(cluster.partition_key("t", 0)).expect("a leader");
    let followers = cluster.nodes.keys().copied().filter(|node| *node != leader).collect();
    (cluster, leader, followers)
}

fn assert_no_records_or_watermarks(data: &PartitionData) {
    assert_eq!(
        (data.high_watermark, data.last_stable_offset, data.log_start_offset),
        (-1, -1, -1),
        "{data:?}"
    );
    assert!(data.records.is_empty());
}

#[test]
fn every_replica_serves_acknowledged_records_and_counts_the_fetches() {
    let (mut cluster, leader, followers) = cluster_with_topic(&Options::default());
    for round in 0..50 {
        let offset = cluster.produce_value("t", &format!("v{round}"));
        for node in [leader, followers[0], followers[1]] {
            let data = cluster.fetch(node, "t", offset, 0);
            assert_eq!(record_values(&data), vec![format!("v{round}")], "at {node:?}");
            assert_eq!(data.high_watermark, offset + 1);
            assert_eq!(data.preferred_read_replica, -1);
            assert_eq!(cluster.list_offset(node, "t", LATEST), (ErrorCode::NONE, offset + 1));
        }
    }
    for follower in followers {
        let node = cluster.node(follower);
        assert_eq!((node.fetches_served_as_follower(), node.fetches_served_as_leader()), (50, 0));
        assert!(
            node.read_index_rounds() >= 100,
            "every fetch and list passed the gate: {}",
            node.read_index_rounds()
        );
    }
    assert_eq!(cluster.node(leader).fetches_served_as_leader(), 50);
}

/// Fetches the newest record at a follower that has not received it. Returns the response and the record's
/// offset.
///
/// With the read gate the fetch fails; without it, the follower returns a stale, empty response.
fn read_at_lagging_follower(options: &Options) -> (PartitionData, i64) {
    let (mut cluster, leader, followers) = cluster_with_topic(options);
    cluster.produce_value("t", "old");
    cluster.advance_ms(200);
    cluster.cut_link(leader, followers[0]);
    let offset = cluster.produce_value("t", "new");
    let data = cluster.fetch(followers[0], "t", offset, 0);
    (data, offset)
}

#[test]
fn partitioned_follower_returns_an_error_instead_of_an_empty_response() {
    let (data, _) = read_at_lagging_follower(&Options::default());
    assert!(
        [ErrorCode::OFFSET_NOT_AVAILABLE, ErrorCode::NOT_LEADER_OR_FOLLOWER].contains(&data.error_code),
        "{data:?}"
    );
    assert_no_records_or_watermarks(&data);
}

#[test]
fn offset_ahead_of_a_lagging_follower_is_not_reported_out_of_range() {
    let (mut cluster, leader, followers) = cluster_with_topic(&Options::default());
    cluster.produce_value("t", "old");
    cluster.advance_ms(200);
    cluster.cut_link(leader, followers[0]);
    let end = cluster.produce_value("t", "new") + 1;
    let rejected = cluster.fetch(followers[0], "t", end, 0);
    assert!(
        [ErrorCode::OFFSET_NOT_AVAILABLE, ErrorCode::NOT_LEADER_OR_FOLLOWER].contains(&rejected.error_code),
        "{rejected:?}"
    );
    let mut committed = fetch_request("t", end - 1, 0);
    committed.isolation_level = 1;
    let rejected = cluster.fetch_with_version(followers[0], FETCH_VERSION, committed);
    assert_ne!(rejected.error_code, ErrorCode::NONE, "the last stable offset is behind, too: {rejected:?}");
}

#[test]
fn without_the_read_gate_a_partitioned_follower_returns_a_stale_response() {
    let (data, offset) = read_at_lagging_follower(&Options { gate_off: true, ..Options::default() });
    assert_eq!((data.error_code, data.high_watermark), (ErrorCode::NONE, offset), "a stale, empty success");
    assert!(data.records.is_empty());
}

fn read_at_deposed_leader(options: &Options) -> (PartitionData, (ErrorCode, i64)) {
    let (mut cluster, old, followers) = cluster_with_topic(options);
    cluster.produce_value("t", "old");
    cluster.isolate(old);
    let key = cluster.partition_key("t", 0);
    let others = followers.clone();
    cluster.wait_for("a new leader", |cluster| {
        others.iter().any(|node| {
            cluster.node(*node).host.borrow().view(key).is_ok_and(|view| view.is_established_leader)
        })
    });
    let new = *followers
        .iter()
        .find(|node| {
            cluster.node(**node).host.borrow().view(key).is_ok_and(|view| view.is_established_leader)
        })
        .expect("found");
    let written = cluster.produce(new, "t", crate::harness::client::single_record("new"));
    assert_eq!(written.error_code, ErrorCode::NONE);
    (cluster.fetch(old, "t", written.base_offset, 0), cluster.list_offset(old, "t", LATEST))
}

#[test]
fn isolated_deposed_leader_returns_a_retriable_error() {
    let (data, listed) = read_at_deposed_leader(&Options::default());
    assert!(
        [ErrorCode::OFFSET_NOT_AVAILABLE, ErrorCode::NOT_LEADER_OR_FOLLOWER].contains(&data.error_code),
        "{data:?}"
    );
    assert_no_records_or_watermarks(&data);
    assert_eq!(listed, (ErrorCode::OFFSET_NOT_AVAILABLE, -1));
}

#[test]
fn without_the_read_gate_a_deposed_leader_returns_a_stale_response() {
    let (data, listed) = read_at_deposed_leader(&Options { gate_off: true, ..Options::default() });
    assert_eq!(data.error_code, ErrorCode::NONE);
    assert!(data.records.is_empty());
    assert_eq!(listed.0, ErrorCode::NONE);
}

#[test]
fn old_fetch_versions_get_not_leader_or_follower_when_the_read_gate_fails() {
    let (mut cluster, leader, followers) = cluster_with_topic(&Options::default());
    cluster.produce_value("t", "old");
    cluster.cut_link(leader, followers[0]);
    cluster.cut_link(followers[0], leader);
    let data = cluster.fetch_with_version(followers[0], 10, fetch_request("t", 1, 0));
    assert_eq!(data.error_code, ErrorCode::NOT_LEADER_OR_FOLLOWER);
    assert_no_records_or_watermarks(&data);
}

#[test]
fn a_thousand_parked_fetches_need_at_most_two_read_index_rounds() {
    let (mut cluster, _, followers) = cluster_with_topic(&Options::default());
    let offset = cluster.produce_value("t", "v");
    let follower = followers[0];
    cluster.fetch(follower, "t", offset, 0);
    let before = cluster.node(follower).read_index_rounds();
    let fetches: Vec<_> = (0..1_000)
        .map(|_| {
            cluster.start_request(follower, false, FETCH_VERSION, &fetch_request("t", offset + 1, 5_000))
        })
        .map(Box::pin)
        .collect();
    let mut fetches = fetches;
    let mut responses = Vec::new();
    // All fetches park first. A single record then wakes them all.
    let mut polls = 0;
    cluster.wait_for("all fetches to park", |cluster| {
        polls += 1;
        poll_all(&mut fetches, &mut responses);
        polls > 5
            && cluster.node(follower).counters.fetches_parked.load(std::sync::atomic::Ordering::Relaxed)
                >= 1_000
    });
    let rounds = cluster.node(follower).read_index_rounds() - before;
    assert!((1..=2).contains(&rounds), "{rounds} rounds for 1,000 fetches");
    assert!(responses.is_empty());
    cluster.produce_value("t", "wake");
    cluster.wait_for("all fetches to complete", |_| {
        poll_all(&mut fetches, &mut responses);
        fetches.is_empty()
    });
    assert_eq!(responses.len(), 1_000);
    let rounds = cluster.node(follower).read_index_rounds() - before;
    assert!(rounds <= 2, "waking them cost no round: {rounds}");
}

fn poll_all<F: std::future::Future<Output = T> + Unpin, T>(pending: &mut Vec<F>, done: &mut Vec<T>) {
    let mut context = std::task::Context::from_waker(std::task::Waker::noop());
    pending.retain_mut(|future| match std::pin::Pin::new(future).poll(&mut context) {
        std::task::Poll::Ready(value) => {
            done.push(value);
            false
        }
        std::task::Poll::Pending => true,
    });
}

#[test]
fn leader_redirects_to_the_follower_in_the_clients_rack_with_its_watermarks() {
    let (mut cluster, leader, followers) = cluster_with_topic(&Options::default());
    let offset = cluster.produce_value("t", "v");
    let follower = followers[0];
    let mut request = fetch_request("t", offset, 500);
    request.rack_id = format!("rack-{follower}");
    let hint = cluster.fetch_with_version(leader, FETCH_VERSION, request.clone());
    assert_eq!((hint.error_code, hint.preferred_read_replica), (ErrorCode::NONE, follower.0));
    assert_eq!(
        (hint.high_watermark, hint.last_stable_offset, hint.log_start_offset, hint.records.len()),
        (1, 1, 0, 0)
    );
    let served = cluster.fetch_with_version(follower, FETCH_VERSION, request.clone());
    assert_eq!((record_values(&served), served.preferred_read_replica), (vec!["v".to_owned()], -1));
    assert_eq!(cluster.node(leader).fetches_served_as_leader(), 0, "a hint is not a served fetch");
    // A fetch on the pinned address is never redirected.
    let pinned = cluster.start_request(leader, true, FETCH_VERSION, &request);
    let pinned = cluster.run(pinned).expect("open").expect("a response");
    assert_eq!(record_values(&pinned.responses[0].partitions[0]), vec!["v".to_owned()]);
}

#[test]
fn leader_does_not_redirect_to_an_unresponsive_follower() {
    let (mut cluster, leader, followers) = cluster_with_topic(&Options::default());
    let offset = cluster.produce_value("t", "v");
    cluster.freeze(followers[0]);
    cluster.advance_ms(1_000);
    let mut request = fetch_request("t", offset, 0);
    request.rack_id = format!("rack-{}", followers[0]);
    let data = cluster.fetch_with_version(leader, FETCH_VERSION, request);
    assert_eq!((record_values(&data), data.preferred_read_replica), (vec!["v".to_owned()], -1));
}

/// Fetches offset 1, the end of the log, as a client in `rack`. Returns the response and the elapsed
/// milliseconds.
fn fetch_as_client_in_rack(cluster: &mut TestCluster, node: NodeId, rack: &str) -> (PartitionData, u64) {
    let mut request = fetch_request("t", 1, 500);
    request.rack_id = rack.to_owned();
    let started_ms = cluster.now_ms();
    let data = cluster.fetch_with_version(node, FETCH_VERSION, request);
    (data, cluster.now_ms() - started_ms)
}

#[test]
fn follower_redirects_rack_aware_client_to_the_leader_when_the_read_gate_fails() {
    let (mut cluster, leader, followers) = cluster_with_topic(&Options::default());
    let follower = followers[0];
    cluster.produce_value("t", "v");
    cluster.advance_ms(200);
    cluster.cut_link(leader, follower);
    cluster.cut_link(follower, leader);
    let before = cluster.node(follower).fetches_served_as_follower();
    let (data, took_ms) = fetch_as_client_in_rack(&mut cluster, follower, &format!("rack-{follower}"));
    assert_eq!((data.error_code, data.preferred_read_replica), (ErrorCode::NONE, leader.0));
    assert_eq!(
        (data.high_watermark, data.last_stable_offset, data.log_start_offset, data.records.len()),
        (1, 1, 0, 0)
    );
    assert!(took_ms >= 500, "the redirect waits for the gate's deadline: {took_ms}");
    assert_eq!(cluster.node(follower).fetches_served_as_follower(), before, "nothing was served");
    // A client without a rack was not redirected to this replica, so it gets an error instead of a redirect.
    let (data, _) = fetch_as_client_in_rack(&mut cluster, follower, "");
    assert!(
        [ErrorCode::OFFSET_NOT_AVAILABLE, ErrorCode::NOT_LEADER_OR_FOLLOWER].contains(&data.error_code),
        "{data:?}"
    );
    assert_eq!(data.preferred_read_replica, -1);
    cluster.heal_links();
    cluster.advance_ms(1_000);
    let (data, _) = fetch_as_client_in_rack(&mut cluster, follower, &format!("rack-{follower}"));
    assert_eq!(
        (data.error_code, data.high_watermark),
        (ErrorCode::NONE, 1),
        "the follower serves again once the links are healed"
    );
}

#[test]
fn deposed_leader_does_not_redirect_clients_to_itself() {
    let (mut cluster, old, _) = cluster_with_topic(&Options::default());
    cluster.produce_value("t", "v");
    cluster.isolate(old);
    // Fetch once while the node still considers itself the leader, and once after it has stepped down.
    for _ in 0..2 {
        let (data, _) = fetch_as_client_in_rack(&mut cluster, old, &format!("rack-{old}"));
        assert!(
            [ErrorCode::OFFSET_NOT_AVAILABLE, ErrorCode::NOT_LEADER_OR_FOLLOWER].contains(&data.error_code),
            "{data:?}"
        );
        assert_eq!(data.preferred_read_replica, -1);
        assert_no_records_or_watermarks(&data);
        cluster.advance_ms(2_000);
    }
}

#[test]
fn followers_reject_fetches_when_follower_fetching_is_disabled() {
    let (mut cluster, leader, followers) =
        cluster_with_topic(&Options { followers_reject_fetches: true, ..Options::default() });
    let offset = cluster.produce_value("t", "v");
    let rejected = cluster.fetch(followers[0], "t", offset, 0);
    assert_eq!(rejected.error_code, ErrorCode::NOT_LEADER_OR_FOLLOWER);
    assert_no_records_or_watermarks(&rejected);
    assert_eq!(record_values(&cluster.fetch(leader, "t", offset, 0)), vec!["v".to_owned()]);
}

#[test]
fn current_leader_is_returned_only_together_with_its_endpoint() {
    let (mut cluster, leader, followers) =
        cluster_with_topic(&Options { followers_reject_fetches: true, ..Options::default() });
    // Version 12 has no node endpoints, so the client might have no address for the leader.
    let old = cluster.call(followers[0], FETCH_VERSION, &fetch_request("t", 0, 0));
    assert_eq!(old.responses[0].partitions[0].error_code, ErrorCode::NOT_LEADER_OR_FOLLOWER);
    assert_eq!(old.responses[0].partitions[0].current_leader.leader_id, -1);
    assert_eq!(old.node_endpoints, []);

    let mut by_id = fetch_request("t", 0, 0);
    by_id.topics[0].topic_id = cluster.partition_key("t", 0).topic;
    let new = cluster.call(followers[0], 16, &by_id);
    assert_eq!(new.responses[0].partitions[0].error_code, ErrorCode::NOT_LEADER_OR_FOLLOWER);
    assert_eq!(new.responses[0].partitions[0].current_leader.leader_id, leader.0);
    assert_eq!(new.node_endpoints.iter().map(|node| node.node_id).collect::<Vec<_>>(), vec![leader.0]);
}

#[test]
fn only_offsets_beyond_the_log_end_are_out_of_range() {
    let (mut cluster, leader, followers) = cluster_with_topic(&Options::default());
    let offset = cluster.produce_value("t", "v");
    for node in [leader, followers[0]] {
        let beyond = cluster.fetch(node, "t", offset + 2, 0);
        assert_eq!(beyond.error_code, ErrorCode::OFFSET_OUT_OF_RANGE);
        assert_eq!(cluster.node(node).counter_values()["offsets_out_of_range"], 1);
        let at_end = cluster.fetch(node, "t", offset + 1, 0);
        assert_eq!((at_end.error_code, at_end.high_watermark), (ErrorCode::NONE, offset + 1));
    }
}

#[test]
fn older_leader_epoch_is_fenced_and_newer_one_is_unknown() {
    let (mut cluster, leader, followers) = cluster_with_topic(&Options::default());
    let offset = cluster.produce_value("t", "v");
    let epoch = cluster
        .node(leader)
        .broker
        .node()
        .with_cluster_view(|view| view.live_leader(cluster.partition_key("t", 0)))
        .expect("leader")
        .1
        .0;
    for (client_epoch, code) in [
        (epoch - 1, ErrorCode::FENCED_LEADER_EPOCH),
        (epoch, ErrorCode::NONE),
        (epoch + 1, ErrorCode::UNKNOWN_LEADER_EPOCH),
    ] {
        let mut request = fetch_request("t", offset, 0);
        request.topics[0].partitions[0].current_leader_epoch = client_epoch;
        assert_eq!(
            cluster.fetch_with_version(followers[0], FETCH_VERSION, request).error_code,
            code,
            "epoch {client_epoch}"
        );
    }
    let counters = cluster.node(followers[0]).counter_values();
    assert_eq!((counters["epochs_fenced"], counters["epochs_unknown"]), (1, 1));
}

#[test]
fn a_parked_fetch_at_a_follower_is_woken_by_data() {
    let (mut cluster, _, followers) = cluster_with_topic(&Options::default());
    let offset = cluster.produce_value("t", "first");
    let mut parked = Box::pin(cluster.start_request(
        followers[1],
        false,
        FETCH_VERSION,
        &fetch_request("t", offset + 1, 10_000),
    ));
    let mut context = std::task::Context::from_waker(std::task::Waker::noop());
    for _ in 0..20 {
        assert!(std::future::Future::poll(parked.as_mut(), &mut context).is_pending());
        cluster.advance_ms(1);
    }
    let started_ms = cluster.now_ms();
    cluster.produce_value("t", "second");
    let response = cluster.run(parked).expect("open").expect("a response");
    assert_eq!(record_values(&response.responses[0].partitions[0]), vec!["second".to_owned()]);
    assert!(cluster.now_ms() - started_ms < 100, "woken, not timed out");
}

#[test]
fn incremental_fetch_omits_unchanged_partitions() {
    let (mut cluster, _, followers) = cluster_with_topic(&Options::default());
    let offset = cluster.produce_value("t", "v");
    let mut first = fetch_request("t", offset + 1, 0);
    first.session_epoch = 0;
    let opened = cluster.call(followers[0], FETCH_VERSION, &first);
    assert!(opened.session_id > 0);
    assert_eq!(opened.responses.len(), 1);
    let mut next = fetch_request("t", offset + 1, 0);
    (next.session_id, next.session_epoch) = (opened.session_id, 1);
    next.topics.clear();
    assert_eq!(cluster.call(followers[0], FETCH_VERSION, &next).responses.len(), 0, "nothing changed");
    cluster.produce_value("t", "w");
    next.session_epoch = 2;
    let moved = cluster.call(followers[0], FETCH_VERSION, &next);
    assert_eq!(record_values(&moved.responses[0].partitions[0]), vec!["w".to_owned()]);
}

#[test]
fn tail_mode_skips_the_read_gate_only_below_the_log_end() {
    let mut cluster = TestCluster::start(3, &Options::default());
    cluster.create_topic("t", 1, &[("chronik.read.consistency", "tail")]);
    let leader = cluster.leader(cluster.partition_key("t", 0)).expect("a leader");
    let follower = *cluster.nodes.keys().find(|node| **node != leader).expect("a follower");
    let offset = cluster.produce_value("t", "v");
    cluster.advance_ms(200);
    cluster.isolate(follower);
    let rounds = cluster.node(follower).read_index_rounds();
    let below = cluster.fetch(follower, "t", offset, 0);
    assert_eq!(record_values(&below), vec!["v".to_owned()]);
    assert_eq!(cluster.node(follower).read_index_rounds(), rounds, "no gate for records below the end");
    let at_end = cluster.fetch(follower, "t", offset + 1, 0);
    assert_ne!(at_end.error_code, ErrorCode::NONE, "a read at the log end requires the gate: {at_end:?}");
}

/// Checks that each scenario fails when its mutant (injected bug) is enabled.
#[cfg(feature = "mutants")]
#[test]
fn scenarios_kill_their_mutants() {
    use crate::harness::assert_mutant_killed;
    use chronik_mutants::Mutant;

    assert_mutant_killed(
        Mutant::FollowerUngated,
        partitioned_follower_returns_an_error_instead_of_an_empty_response,
    );
    assert_mutant_killed(
        Mutant::EmptyOnTimeout,
        partitioned_follower_returns_an_error_instead_of_an_empty_response,
    );
    assert_mutant_killed(
        Mutant::RedirectWithoutWatermarks,
        leader_redirects_to_the_follower_in_the_clients_rack_with_its_watermarks,
    );
    assert_mutant_killed(Mutant::LeaderUngated, isolated_deposed_leader_returns_a_retriable_error);
    assert_mutant_killed(Mutant::ListOffsetsUngated, isolated_deposed_leader_returns_a_retriable_error);
    assert_mutant_killed(
        Mutant::OutOfRangeWhenBehind,
        offset_ahead_of_a_lagging_follower_is_not_reported_out_of_range,
    );
    assert_mutant_killed(
        Mutant::CommittedReadsUngated,
        offset_ahead_of_a_lagging_follower_is_not_reported_out_of_range,
    );
}
