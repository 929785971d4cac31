//! Tests for the group coordinator, and the `TestBroker` harness that they share.
//!
//! The harness commits every batch that the state machine writes and collects its replies. After every input
//! it checks that replaying the log yields the leader's state, that this state survives a snapshot round
//! trip, and that no request gets two replies.

mod admin;
mod arbitrary_input;
mod classic;
mod consumer;
mod failover;
mod migration;
mod offsets;
mod pattern_permissions;
mod property;
mod share;
mod size;
mod static_members;
mod streams;
mod streams_property;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use chronik_metadata::{Assignment, MetaImage, Topic};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::join_group::JoinGroupRequestProtocol;
use chronik_wire::messages::leave_group::MemberIdentity;
use chronik_wire::messages::offset_commit::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use chronik_wire::messages::offset_fetch::{
    OffsetFetchRequestGroup, OffsetFetchRequestTopics, OffsetFetchResponsePartitions,
};
use chronik_wire::messages::sync_group::SyncGroupRequestAssignment;
use chronik_wire::messages::txn_offset_commit::{
    TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use chronik_wire::messages::*;
use chronik_wire::types::{NodeId, Offset, TopicId};

use super::*;
use crate::coordinator::{Coordinator, CoordinatorState, Inputs, OpenTransaction, Output, RequestId};

pub(super) const GROUP: &str = "g";

/// Drives one group coordinator on a manual clock. Batches are committed and replies delivered immediately.
pub(super) struct TestBroker {
    pub(super) machine: Groups,
    /// The state obtained by replaying the committed records, as a follower would have it.
    pub(super) log: GroupsState,
    pub(super) config: GroupsConfig,
    pub(super) now_ms: i64,
    calls: u64,
    outstanding: BTreeSet<RequestId>,
    replies: BTreeMap<RequestId, GroupReply>,
    /// The number of batches appended so far.
    pub(super) batches: usize,
    /// The topics that the sender of the next requests may describe.
    pub(super) describable: TopicFilter,
}

/// Builds a metadata image from `(topic name, topic id, partition count)` tuples.
pub(super) fn image_with_topics(names: &[(&str, u128, usize)]) -> Arc<MetaImage> {
    let assignment = Assignment::initial(vec![NodeId(1)], &BTreeMap::new());
    let mut image = MetaImage::default();
    for &(name, id, partitions) in names {
        image.put_topic(Topic {
            name: name.into(),
            id: TopicId(id),
            partitions: vec![assignment.clone(); partitions],
            configs: BTreeMap::new(),
        });
    }
    Arc::new(image)
}

/// Builds a configuration with the given static broker settings and two topics: `t` (id 1, 4 partitions) and
/// `u` (id 2, 2 partitions).
pub(super) fn config_with_test_topics(static_configs: &[(&str, &str)]) -> GroupsConfig {
    let mut all: BTreeMap<String, String> =
        [("group.initial.rebalance.delay.ms", "0"), ("group.min.session.timeout.ms", "1")]
            .map(|(name, value)| (name.to_owned(), value.to_owned()))
            .into();
    all.extend(static_configs.iter().map(|&(name, value)| (name.to_owned(), value.to_owned())));
    GroupsConfig::from_image(&image_with_topics(&[("t", 1, 4), ("u", 2, 2)]), NodeId(1), &all)
}

impl TestBroker {
    pub(super) fn new() -> TestBroker {
        TestBroker::with_config(config_with_test_topics(&[]))
    }

    pub(super) fn with_config(config: GroupsConfig) -> TestBroker {
        let log = GroupsState::default();
        let inputs = Inputs { now_ms: 0, wall_ms: 1_000_000, random: 1 };
        TestBroker {
            machine: Groups::activate(log.clone(), config.clone(), inputs),
            log,
            config,
            now_ms: 0,
            calls: 0,
            outstanding: BTreeSet::new(),
            replies: BTreeMap::new(),
            batches: 0,
            describable: TopicFilter::default(),
        }
    }

    pub(super) fn wall_ms(&self) -> i64 {
        1_000_000 + self.now_ms
    }

    fn next_inputs(&mut self) -> Inputs {
        self.calls += 1;
        let random = u128::from(self.calls) << 64;
        Inputs { now_ms: self.now_ms, wall_ms: self.wall_ms(), random }
    }

    /// Commits the output's batches, checks the invariants and stores the replies.
    fn apply_output(&mut self, output: Output<GroupReply>) {
        for batch in &output.batches {
            assert!(!batch.records.is_empty(), "the coordinator wrote an empty batch");
            let before = self.log.clone();
            for record in &batch.records {
                self.log.apply(record, Offset(0), 0, batch.transaction).expect("our own records decode");
            }
            assert_ne!(before, self.log, "the batch did not change the state: {batch:?}");
            self.batches += 1;
        }
        let snapshot = self.log.snapshot();
        assert_eq!(self.machine.state(), &self.log, "the leader's state differs from the replayed log");
        assert_eq!(self.machine.state().snapshot(), snapshot);
        let restored = GroupsState::restore(&snapshot).expect("our own snapshot restores");
        assert_eq!((&restored, restored.snapshot()), (&self.log, snapshot));
        for (request_id, reply) in output.replies {
            assert!(
                self.outstanding.remove(&request_id),
                "duplicate reply, or reply to an unknown request: {reply:?}"
            );
            self.replies.insert(request_id, reply);
        }
    }

    /// Sends a request that the coordinator may park. Use `take_reply` to get its reply.
    pub(super) fn send(&mut self, call: GroupCall, version: i16) -> RequestId {
        let inputs = self.next_inputs();
        let request_id = RequestId(self.calls);
        self.outstanding.insert(request_id);
        let caller = Caller {
            version,
            client_id: "c".to_owned(),
            client_host: "/127.0.0.1".to_owned(),
            topics: self.describable.clone(),
        };
        let output = self.machine.handle(request_id, GroupRequest { call, caller }, inputs);
        self.apply_output(output);
        request_id
    }

    /// Sends a request that must get an immediate reply, and returns the reply.
    pub(super) fn call(&mut self, call: GroupCall, version: i16) -> GroupReply {
        let request_id = self.send(call, version);
        self.take_reply(request_id).expect("an immediate reply")
    }

    /// Removes and returns the reply to a request; `None` if there is no reply yet.
    pub(super) fn take_reply(&mut self, request_id: RequestId) -> Option<GroupReply> {
        self.replies.remove(&request_id)
    }

    /// Advances the clock, and runs the coordinator's timers at each deadline on the way.
    pub(super) fn advance_clock(&mut self, by_ms: i64) {
        let until_ms = self.now_ms + by_ms;
        while let Some(due_ms) = self.machine.next_deadline_ms().filter(|due_ms| *due_ms <= until_ms) {
            self.now_ms = self.now_ms.max(due_ms);
            let inputs = self.next_inputs();
            let output = self.machine.on_time(inputs);
            self.apply_output(output);
        }
        self.now_ms = until_ms;
    }

    /// Replaces the coordinator with a new leader that starts from a snapshot of the log. Parked requests
    /// never get a reply.
    pub(super) fn fail_over(&mut self) {
        let inputs = self.next_inputs();
        let restored = GroupsState::restore(&self.log.snapshot()).expect("restores");
        self.machine = Groups::activate(restored, self.config.clone(), inputs);
        self.outstanding.clear();
    }

    pub(super) fn write_marker(&mut self, producer: i64, epoch: i16, committed: bool) {
        let transaction = OpenTransaction { producer, epoch };
        let inputs = self.next_inputs();
        self.log.apply_marker(transaction, committed);
        let output = self.machine.on_marker(transaction, committed, inputs);
        self.apply_output(output);
    }

    pub(super) fn configure(&mut self, config: GroupsConfig) {
        self.config = config.clone();
        self.machine.configure(config);
    }

    pub(super) fn commit(&mut self, commit: OffsetCommitRequest) -> ErrorCode {
        self.commit_with_version(commit, 8)
    }

    pub(super) fn commit_with_version(&mut self, commit: OffsetCommitRequest, version: i16) -> ErrorCode {
        match self.call(GroupCall::OffsetCommit(commit), version) {
            GroupReply::OffsetCommit(response) => response.topics[0].partitions[0].error_code,
            other => panic!("{other:?}"),
        }
    }

    /// Fetches the committed offset and the error code for a partition of topic `t`.
    pub(super) fn fetch_offset(&mut self, partition: i32, require_stable: bool) -> (i64, ErrorCode) {
        let fetched = self.fetch_partition_offset(GROUP, "t", partition, require_stable);
        (fetched.committed_offset, fetched.error_code)
    }

    pub(super) fn fetch_partition_offset(
        &mut self,
        group: &str,
        topic: &str,
        partition: i32,
        require_stable: bool,
    ) -> OffsetFetchResponsePartitions {
        let topics = vec![OffsetFetchRequestTopics {
            name: topic.to_owned(),
            topic_id: TopicId::ZERO,
            partition_indexes: vec![partition],
        }];
        let group = OffsetFetchRequestGroup {
            group_id: group.to_owned(),
            topics: Some(topics),
            ..Default::default()
        };
        match self.call(GroupCall::OffsetFetch { group, require_stable, metadata_is_current: false }, 8) {
            GroupReply::OffsetFetch { response, .. } => response.topics[0].partitions[0].clone(),
            other => panic!("{other:?}"),
        }
    }
}

/// Builds an OffsetCommit request for a partition of topic `t`, without a member id or generation.
pub(super) fn commit_request(partition: i32, offset: i64) -> OffsetCommitRequest {
    OffsetCommitRequest {
        group_id: GROUP.to_owned(),
        topics: vec![OffsetCommitRequestTopic {
            name: "t".to_owned(),
            partitions: vec![OffsetCommitRequestPartition {
                partition_index: partition,
                committed_offset: offset,
                committed_leader_epoch: 3,
                committed_metadata: Some("note".to_owned()),
            }],
            ..Default::default()
        }],
        ..Default::default()
    }
}

pub(super) fn txn_commit_request(
    producer: i64,
    epoch: i16,
    partition: i32,
    offset: i64,
) -> TxnOffsetCommitRequest {
    TxnOffsetCommitRequest {
        transactional_id: "x".to_owned(),
        group_id: GROUP.to_owned(),
        producer_id: producer,
        producer_epoch: epoch,
        topics: vec![TxnOffsetCommitRequestTopic {
            topic_id: Default::default(),
            name: "t".to_owned(),
            partitions: vec![TxnOffsetCommitRequestPartition {
                partition_index: partition,
                committed_offset: offset,
                committed_leader_epoch: -1,
                committed_metadata: None,
            }],
        }],
        ..Default::default()
    }
}

impl TestBroker {
    pub(super) fn commit_in_transaction(&mut self, request: TxnOffsetCommitRequest) -> ErrorCode {
        match self.call(GroupCall::TxnOffsetCommit(request), 3) {
            GroupReply::TxnOffsetCommit(response) => response.topics[0].partitions[0].error_code,
            other => panic!("{other:?}"),
        }
    }

    pub(super) fn send_join(&mut self, join: JoinGroupRequest) -> RequestId {
        self.send(GroupCall::Join(join), 9)
    }

    pub(super) fn take_join_reply(&mut self, request_id: RequestId) -> JoinGroupResponse {
        match self.take_reply(request_id) {
            Some(GroupReply::Join(response)) => response,
            other => panic!("{other:?}"),
        }
    }

    pub(super) fn join(&mut self, join: JoinGroupRequest) -> JoinGroupResponse {
        let request_id = self.send_join(join);
        self.take_join_reply(request_id)
    }

    /// Joins without a member id, expects MEMBER_ID_REQUIRED (KIP-394), and joins again with the assigned id.
    /// Returns that id and the request id of the second join.
    pub(super) fn send_first_join(&mut self, join: JoinGroupRequest) -> (Arc<str>, RequestId) {
        let first_response = self.join(join.clone());
        assert_eq!(first_response.error_code, ErrorCode::MEMBER_ID_REQUIRED);
        let request_id =
            self.send_join(JoinGroupRequest { member_id: first_response.member_id.clone(), ..join });
        (first_response.member_id.into(), request_id)
    }

    pub(super) fn send_sync(
        &mut self,
        joined: &JoinGroupResponse,
        assignments: &[(&str, &str)],
    ) -> RequestId {
        self.send(GroupCall::Sync(sync_request(joined, assignments)), 5)
    }

    pub(super) fn take_sync_reply(&mut self, request_id: RequestId) -> SyncGroupResponse {
        match self.take_reply(request_id) {
            Some(GroupReply::Sync(response)) => response,
            other => panic!("{other:?}"),
        }
    }

    pub(super) fn heartbeat(&mut self, member_id: &str, generation_id: i32) -> ErrorCode {
        let request = HeartbeatRequest {
            group_id: GROUP.to_owned(),
            generation_id,
            member_id: member_id.to_owned(),
            group_instance_id: None,
        };
        self.heartbeat_with(request)
    }

    pub(super) fn heartbeat_with(&mut self, request: HeartbeatRequest) -> ErrorCode {
        match self.call(GroupCall::Heartbeat(request), 4) {
            GroupReply::Heartbeat(response) => response.error_code,
            other => panic!("{other:?}"),
        }
    }

    pub(super) fn leave(&mut self, member_id: &str, instance_id: Option<&str>) -> ErrorCode {
        let request = LeaveGroupRequest {
            group_id: GROUP.to_owned(),
            members: vec![MemberIdentity {
                member_id: member_id.to_owned(),
                group_instance_id: instance_id.map(str::to_owned),
                reason: None,
            }],
            ..Default::default()
        };
        match self.call(GroupCall::Leave(request), 5) {
            GroupReply::Leave(response) => {
                assert_eq!(response.error_code, ErrorCode::NONE, "errors are reported per member");
                response.members[0].error_code
            }
            other => panic!("{other:?}"),
        }
    }

    /// Creates a stable classic group with one member, and returns that member's join response.
    pub(super) fn create_single_member_group(&mut self) -> JoinGroupResponse {
        let (_, request_id) = self.send_first_join(join_request());
        let joined = self.take_join_reply(request_id);
        let request_id = self.send_sync(&joined, &[(&joined.member_id, "all")]);
        assert_eq!(&self.take_sync_reply(request_id).assignment[..], b"all");
        joined
    }

    /// Creates a stable classic group at generation 2, and returns the join responses of its leader and its
    /// follower.
    pub(super) fn create_two_member_group(&mut self) -> (JoinGroupResponse, JoinGroupResponse) {
        let first = self.create_single_member_group();
        let (_, second) = self.send_first_join(join_request());
        assert_eq!(self.heartbeat(&first.member_id, first.generation_id), ErrorCode::REBALANCE_IN_PROGRESS);
        let leader = self.join(JoinGroupRequest { member_id: first.member_id, ..join_request() });
        let follower = self.take_join_reply(second);
        let waiting = self.send_sync(&follower, &[]);
        assert!(self.take_reply(waiting).is_none(), "the leader has yet to assign");
        let assignments = [(leader.member_id.as_str(), "L"), (follower.member_id.as_str(), "F")];
        let request_id = self.send_sync(&leader, &assignments);
        assert_eq!(&self.take_sync_reply(request_id).assignment[..], b"L");
        assert_eq!(&self.take_sync_reply(waiting).assignment[..], b"F");
        (leader, follower)
    }
}

pub(super) fn join_protocol(name: &str, metadata: &str) -> JoinGroupRequestProtocol {
    JoinGroupRequestProtocol { name: name.to_owned(), metadata: Bytes::from(metadata.to_owned()) }
}

pub(super) fn join_request() -> JoinGroupRequest {
    JoinGroupRequest {
        group_id: GROUP.to_owned(),
        session_timeout_ms: 10_000,
        rebalance_timeout_ms: 30_000,
        protocol_type: "consumer".to_owned(),
        protocols: vec![join_protocol("range", "wants t")],
        ..Default::default()
    }
}

pub(super) fn sync_request(joined: &JoinGroupResponse, assignments: &[(&str, &str)]) -> SyncGroupRequest {
    let to_assignment = |&(member_id, assignment): &(&str, &str)| SyncGroupRequestAssignment {
        member_id: member_id.to_owned(),
        assignment: Bytes::from(assignment.to_owned()),
    };
    SyncGroupRequest {
        group_id: GROUP.to_owned(),
        generation_id: joined.generation_id,
        member_id: joined.member_id.clone(),
        protocol_type: joined.protocol_type.clone(),
        protocol_name: joined.protocol_name.clone(),
        assignments: assignments.iter().map(to_assignment).collect(),
        ..Default::default()
    }
}

/// A client of the consumer protocol (KIP-848), with its member epoch and the partitions that it owns.
#[derive(Debug, Clone)]
pub(super) struct Consumer {
    pub(super) id: String,
    pub(super) epoch: i32,
    pub(super) owned: Vec<(u128, i32)>,
    pub(super) base_request: ConsumerGroupHeartbeatRequest,
    pub(super) describable: TopicFilter,
}

/// Creates a client that subscribes to `topics` and has not joined yet.
pub(super) fn new_consumer(id: &str, topics: &[&str]) -> Consumer {
    let base_request = ConsumerGroupHeartbeatRequest {
        group_id: GROUP.to_owned(),
        rebalance_timeout_ms: 30_000,
        subscribed_topic_names: Some(topics.iter().map(|topic| (*topic).to_owned()).collect()),
        ..Default::default()
    };
    Consumer {
        id: id.to_owned(),
        epoch: 0,
        owned: Vec::new(),
        base_request,
        describable: TopicFilter::default(),
    }
}

impl Consumer {
    /// Builds a full heartbeat, which includes the subscription and the owned partitions.
    pub(super) fn full_heartbeat_request(&self) -> ConsumerGroupHeartbeatRequest {
        let mut lists: BTreeMap<u128, Vec<i32>> = BTreeMap::new();
        for (topic, partition) in &self.owned {
            lists.entry(*topic).or_default().push(*partition);
        }
        let list = |(topic, partitions)| consumer_group_heartbeat::TopicPartitions {
            topic_id: TopicId(topic),
            partitions,
        };
        ConsumerGroupHeartbeatRequest {
            member_id: self.id.clone(),
            member_epoch: self.epoch,
            topic_partitions: Some(lists.into_iter().map(list).collect()),
            ..self.base_request.clone()
        }
    }

    /// Sends a full heartbeat and, on success, adopts the epoch and the assignment from the response.
    pub(super) fn send_heartbeat(&mut self, broker: &mut TestBroker) -> ErrorCode {
        broker.describable = self.describable.clone();
        let response = broker.consumer_heartbeat(self.full_heartbeat_request());
        if response.error_code == ErrorCode::NONE {
            self.epoch = response.member_epoch;
            if let Some(assignment) = response.assignment {
                self.owned = flatten_partitions(&assignment.topic_partitions);
            }
        }
        response.error_code
    }
}

pub(super) fn flatten_partitions(lists: &[consumer_group_heartbeat::TopicPartitions]) -> Vec<(u128, i32)> {
    lists
        .iter()
        .flat_map(|list| list.partitions.iter().map(|partition| (list.topic_id.0, *partition)))
        .collect()
}

impl TestBroker {
    pub(super) fn consumer_heartbeat(
        &mut self,
        request: ConsumerGroupHeartbeatRequest,
    ) -> ConsumerGroupHeartbeatResponse {
        match self.call(GroupCall::ConsumerHeartbeat(request), 1) {
            GroupReply::ConsumerHeartbeat(response) => response,
            other => panic!("{other:?}"),
        }
    }

    pub(super) fn describe_consumer_group(&mut self) -> consumer_group_describe::DescribedGroup {
        match self.call(GroupCall::ConsumerDescribe { group_id: GROUP.to_owned() }, 1) {
            GroupReply::ConsumerDescribe(described) => described,
            other => panic!("{other:?}"),
        }
    }

    /// Sends heartbeats from all clients until their epochs and assignments stop changing.
    pub(super) fn heartbeat_until_stable(&mut self, clients: &mut [&mut Consumer]) {
        for _ in 0..20 {
            let before: Vec<_> = clients.iter().map(|client| (client.epoch, client.owned.clone())).collect();
            for client in clients.iter_mut() {
                assert_eq!(client.send_heartbeat(self), ErrorCode::NONE, "{}", client.id);
            }
            if clients
                .iter()
                .zip(before)
                .all(|(client, (epoch, owned))| client.epoch == epoch && client.owned == owned)
            {
                return;
            }
        }
        panic!("the members do not converge");
    }
}

/// Asserts that `scenario` passes normally and panics when `mutant` is enabled.
#[cfg(feature = "mutants")]
pub(super) fn assert_kills_mutant(mutant: chronik_mutants::Mutant, scenario: fn()) {
    scenario();
    let guard = chronik_mutants::inject(mutant);
    let outcome = std::panic::catch_unwind(scenario);
    drop(guard);
    assert!(outcome.is_err(), "{} survives", mutant.name());
}
