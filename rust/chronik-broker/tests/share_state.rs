//! Tests of the share coordinator's APIs. Only the coordinator of a share-partition serves its state, and
//! that state survives failover.

use crate::harness::{Options, TestCluster};
use chronik_coordinator::share::ShareKey;
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::delete_share_group_state::{self as delete, DeleteShareGroupStateRequest};
use chronik_wire::messages::find_coordinator::{FindCoordinatorRequest, SHARE};
use chronik_wire::messages::initialize_share_group_state::{
    self as initialize, InitializeShareGroupStateRequest,
};
use chronik_wire::messages::read_share_group_state::{self as read, ReadShareGroupStateRequest, StateBatch};
use chronik_wire::messages::read_share_group_state_summary::{
    self as summary, ReadShareGroupStateSummaryRequest,
};
use chronik_wire::messages::write_share_group_state::{self as write, WriteShareGroupStateRequest};
use chronik_wire::types::{NodeId, PartitionIndex, TopicId};

const GROUP: &str = "workers";
const RETRIABLE_ERRORS: [ErrorCode; 3] = [
    ErrorCode::COORDINATOR_LOAD_IN_PROGRESS,
    ErrorCode::COORDINATOR_NOT_AVAILABLE,
    ErrorCode::NOT_COORDINATOR,
];

fn cluster_with_topic() -> TestCluster {
    let config = [("share.coordinator.state.topic.num.partitions".to_owned(), "2".to_owned())].into();
    let mut cluster = TestCluster::start(3, &Options { config, ..Options::default() });
    cluster.create_topic("t", 1, &[]);
    cluster
}

impl TestCluster {
    fn topic_id(&self) -> TopicId {
        let node = self.nodes.values().next().expect("a running node");
        node.broker.node().image().topic("t").expect("the topic").id
    }

    fn find_share_coordinator(&mut self, key: &str) -> (ErrorCode, NodeId) {
        let request = FindCoordinatorRequest {
            key_type: SHARE,
            coordinator_keys: vec![key.to_owned()],
            ..FindCoordinatorRequest::default()
        };
        let via = *self.nodes.keys().next().expect("a running node");
        let found = self.call(via, 6, &request).coordinators.remove(0);
        (found.error_code, NodeId(found.node_id))
    }

    fn await_state_coordinator(&mut self) -> NodeId {
        let key = ShareKey { group: GROUP.into(), topic: self.topic_id(), partition: PartitionIndex(0) };
        for _ in 0..1_000 {
            let (code, node) = self.find_share_coordinator(&key.to_coordinator_key());
            if code == ErrorCode::NONE
                && self.nodes.contains_key(&node)
                && !RETRIABLE_ERRORS.contains(&self.read_state(node, -1).error_code)
            {
                return node;
            }
            self.advance_ms(10);
        }
        panic!("no coordinator in time");
    }

    fn initialize_state(&mut self, node: NodeId, state_epoch: i32, start_offset: i64) -> ErrorCode {
        let partitions = vec![initialize::PartitionData { partition: 0, state_epoch, start_offset }];
        let topics = vec![initialize::InitializeStateData { topic_id: self.topic_id(), partitions }];
        let request = InitializeShareGroupStateRequest { group_id: GROUP.to_owned(), topics };
        self.call(node, 0, &request).results[0].partitions[0].error_code
    }

    fn read_state(&mut self, node: NodeId, leader_epoch: i32) -> read::PartitionResult {
        let partitions = vec![read::PartitionData { partition: 0, leader_epoch }];
        let topics = vec![read::ReadStateData { topic_id: self.topic_id(), partitions }];
        let request = ReadShareGroupStateRequest { group_id: GROUP.to_owned(), topics };
        self.call(node, 0, &request).results[0].partitions[0].clone()
    }

    fn write_state(
        &mut self,
        node: NodeId,
        (state_epoch, leader_epoch): (i32, i32),
        start_offset: i64,
        acknowledged_offsets: &[i64],
    ) -> ErrorCode {
        let batch = |offset: &i64| StateBatch {
            first_offset: *offset,
            last_offset: *offset,
            delivery_state: 2,
            delivery_count: 1,
        };
        let state_batches = acknowledged_offsets.iter().map(batch).collect();
        let data = write::PartitionData {
            partition: 0,
            state_epoch,
            leader_epoch,
            start_offset,
            delivery_complete_count: -1,
            state_batches,
        };
        let topics = vec![write::WriteStateData { topic_id: self.topic_id(), partitions: vec![data] }];
        let request = WriteShareGroupStateRequest { group_id: GROUP.to_owned(), topics };
        self.call(node, 1, &request).results[0].partitions[0].error_code
    }

    fn read_state_summary(&mut self, node: NodeId) -> summary::PartitionResult {
        let partitions = vec![summary::PartitionData { partition: 0, leader_epoch: -1 }];
        let topics = vec![summary::ReadStateSummaryData { topic_id: self.topic_id(), partitions }];
        let request = ReadShareGroupStateSummaryRequest { group_id: GROUP.to_owned(), topics };
        self.call(node, 1, &request).results[0].partitions[0].clone()
    }

    fn delete_state(&mut self, node: NodeId, partition: i32) -> ErrorCode {
        let topics = vec![delete::DeleteStateData {
            topic_id: self.topic_id(),
            partitions: vec![delete::PartitionData { partition }],
        }];
        let request = DeleteShareGroupStateRequest { group_id: GROUP.to_owned(), topics };
        self.call(node, 0, &request).results[0].partitions[0].error_code
    }
}

#[test]
fn state_is_served_only_by_its_coordinator_and_survives_failover() {
    let mut cluster = cluster_with_topic();
    let node = cluster.await_state_coordinator();
    let other = *cluster.nodes.keys().find(|other| **other != node).expect("another node");
    assert_eq!(cluster.initialize_state(other, 0, 0), ErrorCode::NOT_COORDINATOR);
    assert_eq!(
        cluster.read_state(node, 1).error_code,
        ErrorCode::INVALID_REQUEST,
        "the state is not initialized"
    );
    assert_eq!(cluster.initialize_state(node, 0, 5), ErrorCode::NONE);
    assert_eq!(cluster.read_state(node, 3).error_code, ErrorCode::NONE);
    assert_eq!(cluster.write_state(node, (0, 3), 6, &[8, 9]), ErrorCode::NONE);
    cluster.kill(node);
    let node = cluster.await_state_coordinator();
    let persisted = cluster.read_state(node, 4);
    assert_eq!(
        (persisted.error_code, persisted.start_offset, persisted.state_epoch),
        (ErrorCode::NONE, 6, 0)
    );
    let batch = StateBatch { first_offset: 8, last_offset: 9, delivery_state: 2, delivery_count: 1 };
    assert_eq!(persisted.state_batches, [batch]);
    let summary = cluster.read_state_summary(node);
    assert_eq!((summary.start_offset, summary.delivery_complete_count, summary.leader_epoch), (6, 2, 4));
    // A read with a newer leader epoch fences earlier leaders, and a new state epoch fences all writers of
    // the old one.
    assert_eq!(cluster.write_state(node, (0, 3), 7, &[]), ErrorCode::FENCED_LEADER_EPOCH);
    assert_eq!(cluster.initialize_state(node, 1, 0), ErrorCode::NONE);
    assert_eq!(cluster.write_state(node, (0, 4), 7, &[]), ErrorCode::FENCED_STATE_EPOCH);
    assert_eq!(cluster.read_state_summary(node).start_offset, 0);
    assert_eq!(cluster.delete_state(node, 0), ErrorCode::NONE);
    assert_eq!(cluster.read_state(node, 5).error_code, ErrorCode::INVALID_REQUEST);
    assert_eq!(cluster.read_state_summary(node).start_offset, -1);
}

#[test]
fn invalid_partitions_and_coordinator_keys_are_rejected() {
    let mut cluster = cluster_with_topic();
    let node = cluster.await_state_coordinator();
    assert_eq!(cluster.delete_state(node, -1), ErrorCode::INVALID_REQUEST);
    assert_eq!(cluster.delete_state(node, 1), ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
    for key in ["", "workers", "workers:nonsense:0", "workers:AAAAAAAAAAAAAAAAAAAAAQ:x"] {
        assert_eq!(cluster.find_share_coordinator(key).0, ErrorCode::INVALID_REQUEST, "{key}");
    }
}
