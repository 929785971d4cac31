//! Tests of reads at replicas that are distant, slow or cut off, in every read consistency.

use std::task::{Context, Poll, Waker};

use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::fetch::{FetchRequest, PartitionData};
use chronik_wire::messages::list_offsets::{EARLIEST_TIMESTAMP, LATEST_TIMESTAMP};
use chronik_wire::messages::metadata::{MetadataRequest, MetadataRequestTopic};
use chronik_wire::types::{NodeId, PartitionKey};

use crate::harness::client::{FETCH_VERSION, fetch_request, record_values};
use crate::harness::{Options, TestCluster, new_connection};

const LEADER: NodeId = NodeId(1);
const FOLLOWER: NodeId = NodeId(3);

fn server_options() -> Options {
    Options { server_timeouts: true, ..Options::default() }
}

/// Creates topic `t` with one record, which every replica has.
fn with_topic(mut cluster: TestCluster, consistency: &str) -> TestCluster {
    cluster.create_topic("t", 1, &[("chronik.read.consistency", consistency)]);
    assert_eq!(cluster.leader(cluster.partition_key("t", 0)), Some(LEADER));
    cluster.produce_value("t", "a");
    cluster.advance_ms(20);
    cluster
}

fn start(consistency: &str) -> TestCluster {
    with_topic(TestCluster::start(3, &server_options()), consistency)
}

/// Fetches without a long poll, and returns the result and the number of round trips that it took.
fn timed_fetch(cluster: &mut TestCluster, node: NodeId, offset: i64) -> (PartitionData, u64) {
    let started_ms = cluster.now_ms();
    let data = cluster.fetch(node, "t", offset, 0);
    (data, (cluster.now_ms() - started_ms + cluster.round_trip_ms / 2) / cluster.round_trip_ms)
}

fn fetch_by_rack(cluster: &mut TestCluster, node: NodeId, offset: i64) -> PartitionData {
    let request = FetchRequest { rack_id: "rack-3".to_owned(), ..fetch_request("t", offset, 0) };
    cluster.fetch_with_version(node, FETCH_VERSION, request)
}

#[test]
fn a_read_takes_one_round_trip_at_any_distance_and_applied_records_none_with_tail() {
    for (consistency, backlog_round_trips) in [("linearizable", 1), ("tail", 0)] {
        let mut cluster = start(consistency);
        for (round_trip_ms, node) in [30, 150, 300].into_iter().flat_map(|ms| [(ms, LEADER), (ms, FOLLOWER)])
        {
            cluster.round_trip_ms = round_trip_ms;
            cluster.advance_ms(500);
            let (data, round_trips) = timed_fetch(&mut cluster, node, 0);
            assert_eq!((record_values(&data), round_trips), (vec!["a".to_owned()], backlog_round_trips));
            let (data, round_trips) = timed_fetch(&mut cluster, node, 1);
            assert_eq!(
                (data.error_code, round_trips),
                (ErrorCode::NONE, 1),
                "{round_trip_ms} ms, node {node}"
            );
        }
        assert_eq!(cluster.node(FOLLOWER).replica_counters.read_gate_fallbacks.get(), 0);
    }
}

#[test]
fn late_read_index_responses_are_accepted() {
    let mut cluster =
        with_topic(TestCluster::start(3, &Options { rounds_only: true, ..server_options() }), "linearizable");
    cluster.round_trip_ms = 300;
    cluster.advance_ms(500);
    for (node, expected) in [(LEADER, 1), (FOLLOWER, 2)] {
        let (data, round_trips) = timed_fetch(&mut cluster, node, 1);
        assert_eq!((data.error_code, round_trips), (ErrorCode::NONE, expected));
    }
}

#[test]
fn a_distant_partition_is_no_straggler() {
    let mut cluster = start("linearizable");
    cluster.create_topic("local", 1, &[("chronik.read.consistency", "local")]);
    cluster.produce_value("local", "b");
    cluster.round_trip_ms = 300;
    cluster.advance_ms(500);
    let mut request = fetch_request("t", 0, 500);
    request.topics.extend(fetch_request("local", 0, 500).topics);
    let response = cluster.call(FOLLOWER, FETCH_VERSION, &request);
    assert!(response.responses.iter().map(|topic| record_values(&topic.partitions[0])).eq([["a"], ["b"]]));
}

#[test]
fn a_follower_at_any_distance_below_the_wait_of_the_gate_is_served_next_to_a_busy_partition() {
    for round_trip_ms in [1_200, 2_000, 3_400, 4_000, 4_600] {
        let mut cluster = start("linearizable");
        cluster.create_topic("local", 1, &[("chronik.read.consistency", "local")]);
        cluster.produce_value("local", "b");
        (cluster.round_trip_ms, cluster.slow_link) = (round_trip_ms, Some([LEADER, FOLLOWER]));
        // The link is silent until its first delayed message arrives, so the nodes count each other as down at first.
        cluster.advance_ms(2 * round_trip_ms);
        let mut request = fetch_request("t", 0, 500);
        request.topics.extend(fetch_request("local", 0, 500).topics);
        let mut fetch =
            || record_values(&cluster.call(FOLLOWER, FETCH_VERSION, &request).responses[0].partitions[0]);
        // The first response to a status request shows how distant the leader is.
        assert!((0..10).any(|_| fetch() == ["a"]), "{round_trip_ms} ms");
        assert!((0..5).all(|_| fetch() == ["a"]), "{round_trip_ms} ms");
    }
}

#[test]
fn a_distant_follower_keeps_its_hibernating_leader_while_reads_overlap() {
    for interval_ms in [300, 700, 1_100, 1_700, 2_300] {
        let mut cluster = with_topic(TestCluster::start(3, &Options::default()), "linearizable");
        (cluster.round_trip_ms, cluster.slow_link) = (4_000, Some([LEADER, FOLLOWER]));
        let (mut pending, mut is_served) = (Vec::new(), Vec::new());
        for _ in 0..30_000 / interval_ms {
            let request = fetch_request("t", 0, 500);
            pending.push(Box::pin(cluster.start_request(FOLLOWER, true, FETCH_VERSION, &request)));
            pending.retain_mut(|fetch| match fetch.as_mut().poll(&mut Context::from_waker(Waker::noop())) {
                Poll::Pending => true,
                Poll::Ready(response) => {
                    let response = response.expect("stays open").expect("responds");
                    is_served.push(record_values(&response.responses[0].partitions[0]) == ["a"]);
                    false
                }
            });
            cluster.advance_ms(interval_ms);
        }
        assert!(
            is_served[is_served.len() / 2..].iter().all(|is_served| *is_served),
            "{interval_ms}: {is_served:?}"
        );
    }
}

#[test]
fn the_first_read_passes_when_a_link_becomes_slow() {
    for (round_trip_ms, after_ms) in
        [1_600, 3_000, 4_000].into_iter().flat_map(|ms| [(ms, 0), (ms, 500), (ms, 2_500)])
    {
        let mut cluster = with_topic(TestCluster::start(3, &Options::default()), "linearizable");
        (cluster.round_trip_ms, cluster.slow_link) = (round_trip_ms, Some([LEADER, FOLLOWER]));
        cluster.produce_value("t", "b");
        cluster.advance_ms(after_ms);
        let end = cluster.start_list_offset(FOLLOWER, true, "t", LATEST_TIMESTAMP);
        assert_eq!(
            cluster.run(end),
            (ErrorCode::NONE, 2),
            "{after_ms} ms after a round trip of {round_trip_ms} ms began"
        );
    }
}

#[test]
fn a_node_that_is_distant_from_the_controller_serves_metadata() {
    let options = Options { embedded_timeouts: true, ..Options::default() };
    let mut cluster = with_topic(TestCluster::start(3, &options), "linearizable");
    cluster.slow_link_gradually([LEADER, FOLLOWER], 1_600);
    assert_eq!(cluster.leader(PartitionKey::META), Some(LEADER));
    let topic = MetadataRequestTopic { name: Some("t".to_owned()), ..MetadataRequestTopic::default() };
    let request = MetadataRequest { topics: Some(vec![topic]), ..MetadataRequest::default() };
    assert_eq!(cluster.call(FOLLOWER, 12, &request).topics[0].error_code, ErrorCode::NONE);
}

#[test]
fn the_leader_serves_a_rack_consumer_while_its_follower_cannot() {
    let mut cluster = start("linearizable");
    assert_eq!(fetch_by_rack(&mut cluster, LEADER, 0).preferred_read_replica, FOLLOWER.0);
    // The follower stays in the ISR, but the statuses that it requests do not arrive in time.
    cluster.hold_link(LEADER, FOLLOWER);
    // The redirect needs the leader's watermarks, which arrive once there is a detour.
    let redirect =
        (0..5).map(|_| fetch_by_rack(&mut cluster, FOLLOWER, 0)).find(|data| data.error_code.is_none());
    assert_eq!(redirect.map(|data| (data.preferred_read_replica, data.high_watermark)), Some((LEADER.0, 1)));
    cluster.release_link(LEADER, FOLLOWER);
    cluster.advance_ms(200);
    assert_eq!(record_values(&fetch_by_rack(&mut cluster, LEADER, 0)), ["a"]);
    cluster.advance_ms(chronik_replica::limits::REDIRECT_PAUSE_MS_MIN);
    assert_eq!(fetch_by_rack(&mut cluster, LEADER, 1).preferred_read_replica, FOLLOWER.0);
}

#[test]
fn the_leader_serves_a_consumer_that_ignores_its_redirects() {
    let mut cluster = start("linearizable");
    let connection = new_connection(false);
    let request = FetchRequest { rack_id: "rack-3".to_owned(), ..fetch_request("t", 0, 0) };
    let is_redirected = |cluster: &mut TestCluster| {
        let pending = cluster.start_request_on(&connection, LEADER, FETCH_VERSION, &request);
        let response = cluster.run(pending).expect("stays open").expect("responds");
        record_values(&response.responses[0].partitions[0]).is_empty()
    };
    for _ in 0..2 {
        assert_eq!((0..100).position(|_| !is_redirected(&mut cluster)), Some(32));
        assert!(!is_redirected(&mut cluster));
        cluster.advance_ms(5_000);
    }
}

#[test]
fn the_pinned_address_serves_history_whichever_epoch_it_has_advertised() {
    for (consistency, pinned, is_served) in
        [("tail", true, true), ("tail", false, false), ("linearizable", true, false)]
    {
        let mut cluster = start(consistency);
        for epoch in [0, 9] {
            let mut request = fetch_request("t", 0, 0);
            request.topics[0].partitions[0].current_leader_epoch = epoch;
            let pending = cluster.start_request(FOLLOWER, pinned, FETCH_VERSION, &request);
            let response = cluster.run(pending).expect("stays open").expect("responds");
            assert_eq!(response.responses[0].partitions[0].error_code == ErrorCode::NONE, is_served);
        }
    }
}

#[test]
fn a_gate_error_moves_the_client_to_the_leader_unless_it_is_pinned() {
    let mut cluster = start("linearizable");
    cluster.hold_link(LEADER, FOLLOWER);
    let mut request = fetch_request("t", 0, 0);
    request.topics[0].topic_id = cluster.partition_key("t", 0).topic;
    request.topics[0].topic.clear();
    let data = cluster.fetch_with_version(FOLLOWER, 16, request.clone());
    assert_eq!(
        (data.error_code, data.current_leader.leader_id),
        (ErrorCode::NOT_LEADER_OR_FOLLOWER, LEADER.0)
    );
    let pinned = cluster.start_request(FOLLOWER, true, 16, &request);
    let data = &cluster.run(pinned).unwrap().unwrap().responses[0].partitions[0];
    assert_eq!((data.error_code, data.current_leader.leader_id), (ErrorCode::OFFSET_NOT_AVAILABLE, -1));
}

#[test]
fn with_local_consistency_a_committed_offset_is_never_out_of_range() {
    let mut cluster = start("local");
    cluster.hold_link(LEADER, FOLLOWER);
    cluster.produce_value("t", "b");
    assert_eq!(cluster.fetch(FOLLOWER, "t", 2, 0).error_code, ErrorCode::NOT_LEADER_OR_FOLLOWER);
    cluster.release_link(LEADER, FOLLOWER);
    assert_eq!(cluster.fetch(FOLLOWER, "t", 2, 0).error_code, ErrorCode::NONE);
    assert_eq!(cluster.fetch(FOLLOWER, "t", 3, 0).error_code, ErrorCode::OFFSET_OUT_OF_RANGE);
}

#[test]
fn the_weaker_modes_let_a_new_consumer_read_history_at_a_node_that_is_cut_off() {
    for (consistency, is_readable) in [("linearizable", false), ("tail", true), ("local", true)] {
        let mut cluster = start(consistency);
        cluster.isolate(FOLLOWER);
        let topic = MetadataRequestTopic { name: Some("t".to_owned()), ..MetadataRequestTopic::default() };
        let request = MetadataRequest { topics: Some(vec![topic]), ..MetadataRequest::default() };
        let pending = cluster.start_request(FOLLOWER, true, 12, &request);
        let metadata = cluster.run(pending).expect("stays open").expect("responds");
        assert_eq!(metadata.topics[0].partitions[0].leader_id, if is_readable { FOLLOWER.0 } else { -1 });
        assert_eq!(
            cluster.list_offset(FOLLOWER, "t", EARLIEST_TIMESTAMP) == (ErrorCode::NONE, 0),
            is_readable
        );
        assert_eq!(record_values(&cluster.fetch(FOLLOWER, "t", 0, 0)).len(), usize::from(is_readable));
        assert!(cluster.list_offset(FOLLOWER, "t", LATEST_TIMESTAMP).0.is_error());
    }
}

/// Checks that each scenario fails when its mutant (injected bug) is enabled.
#[cfg(feature = "mutants")]
#[test]
fn scenarios_kill_their_mutants() {
    use crate::harness::assert_mutant_killed;
    use chronik_mutants::Mutant;

    assert_mutant_killed(
        Mutant::FormerLeaderKeepsClients,
        a_gate_error_moves_the_client_to_the_leader_unless_it_is_pinned,
    );
    assert_mutant_killed(
        Mutant::FailedReadsIgnored,
        the_leader_serves_a_rack_consumer_while_its_follower_cannot,
    );
    assert_mutant_killed(
        Mutant::LocalOutOfRangeUngated,
        with_local_consistency_a_committed_offset_is_never_out_of_range,
    );
}
