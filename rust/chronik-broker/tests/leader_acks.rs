//! Tests of reads after a write with `acks=1`, which the leader acknowledges before its commit.

use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::delete_records::{
    DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsTopic,
};
use chronik_wire::messages::fetch::FetchRequest;
use chronik_wire::types::{NodeId, PartitionKey};

use crate::harness::client::{
    FETCH_VERSION, PRODUCE_VERSION, fetch_request, produce_request, record_values, single_record,
};
use crate::harness::{Options, TestCluster, new_connection};

const LATEST: i64 = -1;
const EARLIEST: i64 = -2;

/// A cluster whose topic `t` has one committed record, "old".
struct Scene {
    cluster: TestCluster,
    key: PartitionKey,
    leader: NodeId,
    follower: NodeId,
}

impl Scene {
    fn new(consistency: &str) -> Scene {
        let mut cluster = TestCluster::start(3, &Options { server_timeouts: true, ..Options::default() });
        cluster.create_topic("t", 1, &[("chronik.read.consistency", consistency)]);
        cluster.produce_value("t", "old");
        cluster.advance_ms(50);
        let key = cluster.partition_key("t", 0);
        let leader = cluster.leader(key).expect("a leader");
        Scene { cluster, key, leader, follower: NodeId(leader.0 % 3 + 1) }
    }

    /// Writes "new" with `acks=1` while the replicas exchange no Raft messages. The nodes still exchange statuses.
    fn write_without_commit(&mut self) {
        self.cluster.cut_raft_group(self.key);
        let request = produce_request("t", 0, single_record("new"), 1, 1_000);
        let response = self.cluster.call(self.leader, PRODUCE_VERSION, &request);
        assert_eq!(response.responses[0].partition_responses[0].base_offset, 1);
    }

    /// Runs a request that must not complete until the write can be committed.
    fn run_across_commit<T>(&mut self, request: impl Future<Output = T>) -> T {
        let mut request = Box::pin(request);
        assert!(self.cluster.run_for_ms(100, request.as_mut()).is_none(), "the read waits for the commit");
        self.cluster.heal_links();
        self.cluster.run(request)
    }

    fn fetch_across_commit(&mut self, node: NodeId, request: &FetchRequest) -> Vec<String> {
        let pending = self.cluster.start_request(node, false, FETCH_VERSION, request);
        let data =
            &self.run_across_commit(pending).expect("open").expect("responds").responses[0].partitions[0];
        assert_eq!((data.error_code, data.high_watermark), (ErrorCode::NONE, 2));
        record_values(data)
    }
}

#[test]
fn a_fetch_that_reaches_the_end_includes_the_write_at_every_replica() {
    let expected: [&[&str]; 3] = [&["old", "new"], &["new"], &[]];
    for (offset, expected) in (0..).zip(expected) {
        for is_at_leader in [true, false] {
            let mut scene = Scene::new("linearizable");
            scene.write_without_commit();
            let node = if is_at_leader { scene.leader } else { scene.follower };
            assert_eq!(scene.fetch_across_commit(node, &fetch_request("t", offset, 0)), expected);
        }
    }
}

#[test]
fn the_weaker_modes_wait_for_the_write_wherever_they_pass_the_gate() {
    for (consistency, offset, expected) in [("tail", 1, &["new"][..]), ("local", 2, &[])] {
        let mut scene = Scene::new(consistency);
        scene.write_without_commit();
        assert_eq!(scene.fetch_across_commit(scene.follower, &fetch_request("t", offset, 0)), expected);
    }
}

#[test]
fn a_consumer_whose_partition_was_unchanged_waits_for_the_write() {
    let mut scene = Scene::new("linearizable");
    let (connection, request) = (new_connection(false), fetch_request("t", 1, 0));
    let start =
        |scene: &Scene| scene.cluster.start_request_on(&connection, scene.follower, FETCH_VERSION, &request);
    for _ in 0..3 {
        let pending = start(&scene);
        scene.cluster.run(pending).expect("open");
    }
    scene.write_without_commit();
    let pending = start(&scene);
    let response = scene.run_across_commit(pending).expect("open").expect("responds");
    assert_eq!(record_values(&response.responses[0].partitions[0]), ["new"]);
}

#[test]
fn the_latest_offset_and_a_deletion_up_to_the_end_include_the_write() {
    let mut scene = Scene::new("linearizable");
    scene.write_without_commit();
    let pending = scene.cluster.start_list_offset(scene.follower, false, "t", LATEST);
    assert_eq!(scene.run_across_commit(pending), (ErrorCode::NONE, 2));

    let mut scene = Scene::new("linearizable");
    scene.write_without_commit();
    let partitions = vec![DeleteRecordsPartition { partition_index: 0, offset: LATEST }];
    let topics = vec![DeleteRecordsTopic { name: "t".to_owned(), partitions }];
    let pending = scene.cluster.start_request(
        scene.leader,
        false,
        2,
        &DeleteRecordsRequest { topics, timeout_ms: 5_000 },
    );
    let response = scene.run_across_commit(pending).expect("open").expect("responds");
    assert_eq!(response.topics[0].partitions[0].low_watermark, 2);
}

#[test]
fn reads_of_the_backlog_do_not_wait() {
    let mut scene = Scene::new("linearizable");
    scene.write_without_commit();
    scene.cluster.heal_links();
    scene.cluster.produce_value("t", "committed");
    scene.cluster.advance_ms(50);
    scene.cluster.cut_raft_group(scene.key);
    scene.cluster.call(
        scene.leader,
        PRODUCE_VERSION,
        &produce_request("t", 0, single_record("last"), 1, 1_000),
    );

    let one_batch = FetchRequest { max_bytes: 1, ..fetch_request("t", 0, 0) };
    let data = scene.cluster.fetch_with_version(scene.follower, FETCH_VERSION, one_batch);
    assert_eq!(record_values(&data), ["old"]);
    assert_eq!(scene.cluster.list_offset(scene.follower, "t", EARLIEST), (ErrorCode::NONE, 0));
    let counters = scene.cluster.node(scene.follower).host.borrow().counters().to_map();
    assert_eq!(counters["read_gate_commit_waits"], 0);
}

#[test]
fn without_the_commit_a_fetch_returns_the_committed_records_but_never_the_end() {
    let mut scene = Scene::new("linearizable");
    scene.write_without_commit();
    let start = |offset| {
        scene.cluster.start_request(scene.follower, false, FETCH_VERSION, &fetch_request("t", offset, 0))
    };
    let pending = vec![start(0), start(1), start(2)];
    let responses =
        scene.cluster.run_all(pending).into_iter().map(|response| response.expect("open").expect("responds"));
    let results = responses.map(|response| {
        let data = &response.responses[0].partitions[0];
        (data.error_code, record_values(data))
    });
    let failed = (ErrorCode::NOT_LEADER_OR_FOLLOWER, Vec::new());
    assert_eq!(Vec::from_iter(results), [(ErrorCode::NONE, vec!["old".to_owned()]), failed.clone(), failed]);
}

#[test]
fn a_write_is_lost_with_its_leader_and_the_next_leader_ends_the_wait_for_it() {
    let mut scene = Scene::new("linearizable");
    scene.write_without_commit();
    let mut pending = Box::pin(scene.cluster.start_list_offset(scene.follower, false, "t", LATEST));
    assert!(scene.cluster.run_for_ms(100, pending.as_mut()).is_none());
    scene.cluster.kill(scene.leader);
    scene.cluster.heal_links();
    assert_eq!(scene.cluster.run(pending), (ErrorCode::NONE, 1));
}

/// Checks that the scenario fails when its mutant (injected bug) is enabled.
#[cfg(feature = "mutants")]
#[test]
fn scenarios_kill_their_mutants() {
    use chronik_mutants::Mutant;

    for mutant in [Mutant::AcknowledgedNotPublished, Mutant::AcknowledgedNotAwaited] {
        crate::harness::assert_mutant_killed(
            mutant,
            a_fetch_that_reaches_the_end_includes_the_write_at_every_replica,
        );
    }
}
