//! Tests of the read rule: a fetch waits at the gate to begin and to end a read, and not in between.

use chronik_broker::Connection;
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::fetch::{FetchPartition, FetchRequest, PartitionData};
use chronik_wire::types::NodeId;

use crate::harness::client::{
    FETCH_VERSION, PRODUCE_VERSION, fetch_request, produce_request, record_values, single_record,
};
use crate::harness::{Options, TestCluster};

const RECORDS: i64 = 40;
const ROUND_TRIP_MS: u64 = 40;

/// A consumer of `t` at a follower, whose fetches get one batch per partition.
struct Reader {
    cluster: TestCluster,
    node: NodeId,
    connection: Connection,
    request: FetchRequest,
}

impl Reader {
    /// Partition 0 has a backlog, and partition 1 is empty.
    fn start() -> Reader {
        let config = [("transaction.state.log.num.partitions".to_owned(), "1".to_owned())].into();
        let mut cluster = TestCluster::start(3, &Options { config, ..Options::default() });
        cluster.create_topic("t", 2, &[]);
        let [leader, other] =
            [0, 1].map(|index| cluster.leader(cluster.partition_key("t", index)).expect("a leader"));
        let node = NodeId(6 - leader.0 - other.0);
        (0..RECORDS).for_each(|_| _ = cluster.produce_value("t", "old"));
        cluster.slow_link_gradually([leader, node], ROUND_TRIP_MS);
        let mut request = FetchRequest { session_epoch: -1, ..fetch_request("t", 0, 500) };
        request.topics[0].partitions[0].partition_max_bytes = 1;
        // The harness's own requests use connection 1.
        let connection = Connection::new(2, ([127, 0, 0, 1], 2).into(), false);
        Reader { cluster, node, connection, request }
    }

    fn add_empty_partition(&mut self) {
        let partitions = &mut self.request.topics[0].partitions;
        partitions.push(FetchPartition { partition: 1, partition_max_bytes: 1_000, ..partitions[0].clone() });
    }

    fn fetch_all(&mut self, offset: i64) -> Vec<PartitionData> {
        self.request.topics[0].partitions[0].fetch_offset = offset;
        let pending =
            self.cluster.start_request_on(&self.connection, self.node, FETCH_VERSION, &self.request);
        let response = self.cluster.run(pending).expect("stays open").expect("responds");
        if response.session_id != 0 {
            (self.request.session_id, self.request.session_epoch) =
                (response.session_id, self.request.session_epoch + 1);
        }
        response.responses.into_iter().flat_map(|topic| topic.partitions).collect()
    }

    fn fetch(&mut self, offset: i64) -> PartitionData {
        self.fetch_all(offset).remove(0)
    }

    /// Keeps further records from reaching the reader's replica of partition 0.
    fn cut_off(&mut self) {
        self.cluster.cut_raft_group_at(self.cluster.partition_key("t", 0), self.node);
    }
}

#[test]
fn a_backlog_waits_for_a_round_trip_only_at_its_start_and_at_its_end() {
    let mut reader = Reader::start();
    let has_waited = |offset: &i64| {
        reader.cluster.advance_ms(20);
        let started_ms = reader.cluster.now_ms();
        assert_eq!(record_values(&reader.fetch(*offset)), ["old"]);
        reader.cluster.now_ms() - started_ms >= ROUND_TRIP_MS / 2
    };
    assert_eq!(Vec::from_iter((0..RECORDS).filter(has_waited)), [0, RECORDS - 1]);
}

#[test]
fn the_end_of_a_read_is_confirmed() {
    let mut reader = Reader::start();
    reader.fetch(RECORDS - 3);
    reader.cut_off();
    reader.cluster.produce_value("t", "new");
    assert_eq!(reader.fetch(RECORDS - 2).high_watermark, RECORDS);
    assert!(reader.fetch(RECORDS - 1).error_code.is_error());
}

#[test]
fn the_last_stable_offset_is_confirmed() {
    let mut reader = Reader::start();
    let mut producer = reader.cluster.init_producer();
    assert_eq!(reader.cluster.add_partitions(&producer, &[0]), ErrorCode::NONE);
    assert_eq!(reader.cluster.produce_in_transaction(&mut producer, 0, "new"), ErrorCode::NONE);
    reader.request.isolation_level = 1;
    assert_eq!(reader.fetch(RECORDS - 2).high_watermark, RECORDS + 1);
    reader.cut_off();
    assert_eq!(reader.cluster.end_transaction(&producer, true), ErrorCode::NONE);
    assert!(reader.fetch(RECORDS - 1).error_code.is_error());
}

#[test]
fn a_result_that_the_size_of_the_response_leaves_empty_is_confirmed() {
    let mut reader = Reader::start();
    let (leader, large) =
        (reader.cluster.leader(reader.cluster.partition_key("t", 1)).unwrap(), "x".repeat(1_000));
    for value in ["old", &large, "old"] {
        reader.cluster.produce_value("t", value);
        reader.cluster.call(
            leader,
            PRODUCE_VERSION,
            &produce_request("t", 1, single_record(value), -1, 1_000),
        );
    }
    reader.add_empty_partition();
    reader.request.max_bytes = 500;
    assert!(reader.fetch_all(RECORDS).iter().all(|data| record_values(data) == ["old"]));
    reader.request.topics[0].partitions[1].fetch_offset = 1;
    let started_ms = reader.cluster.now_ms();
    assert!(reader.fetch_all(RECORDS + 1).iter().any(|data| record_values(data).is_empty()));
    assert!(reader.cluster.now_ms() - started_ms >= ROUND_TRIP_MS / 2);
}

#[test]
fn a_seek_begins_a_new_read() {
    let mut reader = Reader::start();
    reader.fetch(5);
    reader.cut_off();
    reader.cluster.produce_value("t", "new");
    assert!(reader.fetch(0).error_code.is_error());
}

#[test]
fn a_replica_that_is_cut_off_stops_serving_a_backlog() {
    let mut reader = Reader::start();
    reader.fetch(0);
    reader.cluster.isolate(reader.node);
    reader.cluster.advance_ms(2 * ROUND_TRIP_MS + 250);
    assert!(reader.fetch(1).error_code.is_error());
}

#[test]
fn another_partition_is_left_out_for_three_round_trips_and_misses_no_record() {
    for session_epoch in [-1, 0] {
        let mut reader = Reader::start();
        reader.add_empty_partition();
        reader.request.session_epoch = session_epoch;
        // The empty partition becomes quiet, and the last of these fetches begins a read.
        [9, 6, 3, 0].into_iter().for_each(|offset| drop(reader.fetch_all(offset)));
        let leader = reader.cluster.leader(reader.cluster.partition_key("t", 1)).unwrap();
        reader.cluster.call(
            leader,
            PRODUCE_VERSION,
            &produce_request("t", 1, single_record("live"), -1, 1_000),
        );
        // Another consumer makes the node ask for the new status, which would otherwise arrive as a second change.
        let mut other = fetch_request("t", 0, 0);
        other.topics[0].partitions[0].partition = 1;
        assert_eq!(
            record_values(&reader.cluster.fetch_with_version(reader.node, FETCH_VERSION, other)),
            ["live"]
        );
        let started_ms = reader.cluster.now_ms();
        let (offset, live) = (1..RECORDS - 1)
            .find_map(|offset| {
                reader.cluster.advance_ms(10);
                Some((offset, reader.fetch_all(offset).into_iter().find(|data| data.partition_index == 1)?))
            })
            .expect("the other partition is listed again");
        assert_eq!(record_values(&live), ["live"]);
        let elapsed_ms = reader.cluster.now_ms() - started_ms;
        assert!(
            offset > 5 && elapsed_ms <= 4 * ROUND_TRIP_MS + 10,
            "at offset {offset}, after {elapsed_ms} ms"
        );
    }
}

#[test]
fn a_request_for_a_new_session_or_without_a_wait_gets_all_partitions() {
    for (session_epoch, max_wait_ms) in [(0, 500), (-1, 0)] {
        let mut reader = Reader::start();
        reader.add_empty_partition();
        (0..2).for_each(|offset| drop(reader.fetch_all(offset)));
        (reader.request.session_epoch, reader.request.max_wait_ms) = (session_epoch, max_wait_ms);
        assert_eq!(reader.fetch_all(2).len(), 2);
    }
}

#[cfg(feature = "mutants")]
#[test]
fn scenarios_kill_their_mutants() {
    use chronik_mutants::Mutant;

    use crate::harness::assert_mutant_killed;

    assert_mutant_killed(Mutant::EndServedUnconfirmed, the_end_of_a_read_is_confirmed);
    assert_mutant_killed(Mutant::ContinuationIgnoresStableOffset, the_last_stable_offset_is_confirmed);
    assert_mutant_killed(Mutant::SeekContinues, a_seek_begins_a_new_read);
    assert_mutant_killed(Mutant::ContinuationNeverExpires, a_replica_that_is_cut_off_stops_serving_a_backlog);
    assert_mutant_killed(
        Mutant::LeftOutChangeForgotten,
        another_partition_is_left_out_for_three_round_trips_and_misses_no_record,
    );
}
