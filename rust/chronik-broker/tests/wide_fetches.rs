//! Tests of fetches with many partitions, most of them idle: their cost follows what has changed, and they miss no
//! change. Each test runs with a fetch session and, as librdkafka fetches, without one.

use std::collections::BTreeMap;

use chronik_broker::Connection;
use chronik_broker::limits::GATE_STRAGGLER_MS_MAX;
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::DeleteTopicsRequest;
use chronik_wire::messages::fetch::{FetchPartition, FetchRequest, FetchResponse, PartitionData};
use chronik_wire::types::NodeId;

use crate::harness::client::{
    FETCH_VERSION, PRODUCE_VERSION, fetch_request, produce_request, record_values, single_record,
};
use crate::harness::{Options, TestCluster, new_connection};

const WIDTH: i32 = 30;
const READER: NodeId = NodeId(3);

/// A consumer of all partitions of topic `t` at [`READER`].
struct Consumer {
    connection: Connection,
    /// The next request. In a session, it lists only the partitions whose offset has changed.
    request: FetchRequest,
}

impl Consumer {
    fn new(has_session: bool) -> Consumer {
        let mut request =
            FetchRequest { session_epoch: if has_session { 0 } else { -1 }, ..fetch_request("t", 0, 0) };
        let first = request.topics[0].partitions[0].clone();
        request.topics[0].partitions =
            (0..WIDTH).map(|partition| FetchPartition { partition, ..first.clone() }).collect();
        Consumer { connection: new_connection(false), request }
    }

    /// Fetches once, and returns the partitions with records or an error.
    fn poll(&mut self, cluster: &mut TestCluster) -> BTreeMap<i32, PartitionData> {
        let pending = cluster.start_request_on(&self.connection, READER, FETCH_VERSION, &self.request);
        let response = cluster.run(pending).expect("stays open").expect("responds");
        self.on_response(response)
    }

    fn on_response(&mut self, response: FetchResponse) -> BTreeMap<i32, PartitionData> {
        assert_eq!(response.error_code, ErrorCode::NONE);
        let results: Vec<_> = response.responses.into_iter().flat_map(|topic| topic.partitions).collect();
        let requested = &mut self.request.topics[0].partitions;
        if self.request.session_epoch < 0 {
            assert!(results.iter().map(|data| data.partition_index).eq(0..WIDTH), "all partitions, in order");
        } else {
            (self.request.session_id, self.request.session_epoch) =
                (response.session_id, self.request.session_epoch + 1);
            requested.clear();
        }
        for data in results.iter().filter(|data| !data.records.is_empty()) {
            let (partition, fetch_offset) = (data.partition_index, data.high_watermark);
            let next = FetchPartition {
                partition,
                fetch_offset,
                partition_max_bytes: 1 << 20,
                ..FetchPartition::default()
            };
            match requested.iter_mut().find(|requested| requested.partition == partition) {
                Some(requested) => *requested = next,
                None => requested.push(next),
            }
        }
        let is_news = |data: &PartitionData| !data.records.is_empty() || data.error_code.is_error();
        results.into_iter().filter(is_news).map(|data| (data.partition_index, data)).collect()
    }
}

/// Runs `test` on a cluster whose groups hibernate, for each kind of consumer, after the consumer has polled a few
/// times.
fn with_idle_consumers(consistency: &str, test: impl Fn(&mut TestCluster, &mut Consumer)) {
    for has_session in [true, false] {
        let mut cluster = TestCluster::start(3, &Options::default());
        cluster.create_topic("t", WIDTH, &[("chronik.read.consistency", consistency)]);
        let mut consumer = Consumer::new(has_session);
        while cluster.nodes.values().any(|node| awake_replicas(&node.host.borrow()) > 0) {
            assert_eq!(consumer.poll(&mut cluster), BTreeMap::new());
            cluster.advance_ms(100);
            assert!(cluster.now_ms() < 10_000, "the groups do not hibernate while they are polled");
        }
        assert_eq!(consumer.poll(&mut cluster), BTreeMap::new());
        test(&mut cluster, &mut consumer);
    }
}

fn awake_replicas(host: &chronik_replica::Host) -> usize {
    host.partition_keys()
        .filter(|key| host.replica(*key).is_some_and(|replica| !replica.is_hibernating()))
        .count()
}

fn produce(cluster: &mut TestCluster, partition: i32, value: &str) {
    let leader = cluster.leader(cluster.partition_key("t", partition)).expect("a leader");
    let response = cluster.call(
        leader,
        PRODUCE_VERSION,
        &produce_request("t", partition, single_record(value), -1, 1_000),
    );
    assert_eq!(response.responses[0].partition_responses[0].error_code, ErrorCode::NONE);
}

fn visited(cluster: &TestCluster) -> u64 {
    cluster.node(READER).counter_values()["fetch_partitions_visited"]
}

fn partition_led_by(cluster: &TestCluster, node: NodeId) -> i32 {
    (0..WIDTH)
        .find(|partition| cluster.leader(cluster.partition_key("t", *partition)) == Some(node))
        .expect("leads one")
}

#[test]
fn a_record_of_a_quiet_partition_ends_the_wait_for_a_lagging_one() {
    for (written_after_ms, limit_ms) in [(100, GATE_STRAGGLER_MS_MAX), (400, 10)] {
        with_idle_consumers("linearizable", |cluster, consumer| {
            let [lagging, quiet] = [1, 2].map(|node| partition_led_by(cluster, NodeId(node)));
            cluster.cut_raft_group_at(cluster.partition_key("t", lagging), READER);
            produce(cluster, lagging, "late");
            consumer.request.max_wait_ms = 5_000;
            let mut pending = Box::pin(cluster.start_request_on(
                &consumer.connection,
                READER,
                FETCH_VERSION,
                &consumer.request,
            ));
            assert!(cluster.run_for_ms(written_after_ms, pending.as_mut()).is_none());
            produce(cluster, quiet, "new");
            let response = cluster.run_for_ms(limit_ms, pending.as_mut()).expect("the record ends the wait");
            let results = consumer.on_response(response.expect("stays open").expect("responds"));
            assert_eq!(record_values(&results[&quiet]), ["new"]);
            assert_eq!(results[&lagging].error_code, ErrorCode::NOT_LEADER_OR_FOLLOWER);
        });
    }
}

#[test]
fn an_idle_poll_takes_one_exchange_per_peer_and_visits_no_replica() {
    for (consistency, messages) in [("linearizable", 4), ("tail", 4), ("local", 0)] {
        with_idle_consumers(consistency, |cluster, consumer| {
            let served = |cluster: &TestCluster| {
                cluster.node(READER).fetches_served_as_follower()
                    + cluster.node(READER).fetches_served_as_leader()
            };
            let (served_before, visited_before) = (served(cluster), visited(cluster));
            cluster.replica_traffic = (0, 0);
            assert_eq!(consumer.poll(cluster), BTreeMap::new());
            assert_eq!(cluster.replica_traffic.0, messages, "{consistency}");
            assert!(cluster.replica_traffic.1 <= 50 * messages, "{:?}", cluster.replica_traffic);
            assert_eq!(served(cluster) - served_before, WIDTH as u64);
            assert_eq!(visited(cluster), visited_before);
        });
    }
}

#[test]
fn a_hot_partition_does_not_pay_for_the_idle_ones() {
    with_idle_consumers("linearizable", |cluster, consumer| {
        let hot = partition_led_by(cluster, NodeId(1));
        let visited_before = visited(cluster);
        cluster.replica_traffic = (0, 0);
        for number in 0..20 {
            produce(cluster, hot, &number.to_string());
            let news = consumer.poll(cluster);
            assert_eq!((news.len(), record_values(&news[&hot])), (1, vec![number.to_string()]));
        }
        let (messages, bytes) = cluster.replica_traffic;
        assert!(messages <= 20 * 14 && bytes <= 20 * 1_000, "{messages} messages, {bytes} bytes");
        assert_eq!(visited(cluster) - visited_before, 20);
    });
}

#[test]
fn a_write_that_has_not_reached_the_replica_is_not_reported_as_unchanged() {
    for consistency in ["linearizable", "tail"] {
        with_idle_consumers(consistency, |cluster, consumer| {
            let partition = partition_led_by(cluster, NodeId(1));
            cluster.cut_raft_group_at(cluster.partition_key("t", partition), READER);
            produce(cluster, partition, "a");
            let news = consumer.poll(cluster);
            assert!(news.len() == 1 && news[&partition].error_code.is_error(), "{news:?}");
            cluster.heal_links();
            cluster.advance_ms(1_000);
            assert_eq!(record_values(&consumer.poll(cluster)[&partition]), ["a"]);
        });
    }
}

#[test]
fn an_isolated_node_fails_all_idle_partitions_as_quickly_as_a_single_one() {
    with_idle_consumers("linearizable", |cluster, consumer| {
        cluster.isolate(READER);
        let started_ms = cluster.now_ms();
        let news = consumer.poll(cluster);
        assert_eq!(news.values().filter(|data| data.error_code.is_error()).count(), WIDTH as usize);
        assert!(cluster.now_ms() - started_ms <= 280, "{} ms", cluster.now_ms() - started_ms);
    });
}

#[test]
fn a_long_poll_is_woken_by_any_idle_partition() {
    for consistency in ["linearizable", "local"] {
        with_idle_consumers(consistency, |cluster, consumer| {
            consumer.request.max_wait_ms = 30_000;
            for partition in [0, 1, 2, 0] {
                let mut parked = Box::pin(cluster.start_request_on(
                    &consumer.connection,
                    READER,
                    FETCH_VERSION,
                    &consumer.request,
                ));
                let (until_ms, mut context) =
                    (cluster.now_ms() + 50, std::task::Context::from_waker(std::task::Waker::noop()));
                cluster.wait_for("the fetch to park", |cluster| {
                    assert!(parked.as_mut().poll(&mut context).is_pending());
                    cluster.now_ms() >= until_ms
                });
                produce(cluster, partition, "a");
                let news = consumer.on_response(cluster.run(parked).expect("stays open").expect("responds"));
                assert_eq!(news.into_keys().collect::<Vec<_>>(), [partition]);
                assert!(cluster.now_ms() < until_ms + 100);
            }
        });
    }
}

#[test]
fn a_deleted_topic_fails_the_next_request() {
    with_idle_consumers("local", |cluster, consumer| {
        let deletion = DeleteTopicsRequest {
            topic_names: vec!["t".to_owned()],
            timeout_ms: 5_000,
            ..Default::default()
        };
        assert_eq!(cluster.call(READER, 5, &deletion).responses[0].error_code, ErrorCode::NONE);
        let news = consumer.poll(cluster);
        assert_eq!(
            news.values().filter(|data| data.error_code == ErrorCode::UNKNOWN_TOPIC_OR_PARTITION).count(),
            WIDTH as usize
        );
    });
}

#[test]
fn partitions_share_max_bytes_in_request_order_whichever_gate_opens_first() {
    with_idle_consumers("linearizable", |cluster, consumer| {
        (0..WIDTH).for_each(|partition| produce(cluster, partition, "a"));
        // The statuses of node 1 arrive last.
        cluster.hold_link(NodeId(1), READER);
        consumer.request.max_bytes = 1;
        let mut pending = Box::pin(cluster.start_request_on(
            &consumer.connection,
            READER,
            FETCH_VERSION,
            &consumer.request,
        ));
        let (until_ms, mut context) =
            (cluster.now_ms() + 30, std::task::Context::from_waker(std::task::Waker::noop()));
        cluster.wait_for("the other gates to open", |cluster| {
            assert!(pending.as_mut().poll(&mut context).is_pending());
            cluster.now_ms() >= until_ms
        });
        cluster.release_link(NodeId(1), READER);
        let first = consumer.on_response(cluster.run(pending).expect("stays open").expect("responds"));
        assert_eq!(first.into_keys().collect::<Vec<_>>(), [0]);
        for partition in 1..WIDTH {
            assert_eq!(consumer.poll(cluster).into_keys().collect::<Vec<_>>(), [partition]);
        }
    });
}

/// Checks that the scenario fails when its mutant (injected bug) is enabled.
#[cfg(feature = "mutants")]
#[test]
fn scenarios_kill_their_mutants() {
    use chronik_mutants::Mutant;

    for mutant in [Mutant::QuietPartitionsUnconfirmed, Mutant::StatusChangeUnmarked] {
        crate::harness::assert_mutant_killed(
            mutant,
            a_write_that_has_not_reached_the_replica_is_not_reported_as_unchanged,
        );
    }
}
