//! Fuzzes the group coordinator's state with `__consumer_offsets` records, transaction markers and snapshots,
//! and activates a coordinator on the result.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use chronik_coordinator::coordinator::{
    Coordinator, CoordinatorBatch, CoordinatorRecord, CoordinatorState, Inputs, OpenTransaction, RequestId,
};
use chronik_coordinator::groups::{
    Caller, GroupCall, GroupRequest, Groups, GroupsConfig, GroupsState, ShareInitReport,
};
use chronik_metadata::MetaImage;
use chronik_wire::messages::group_records::ShareTopicPartitions;
use chronik_wire::messages::join_group::JoinGroupRequestProtocol;
use chronik_wire::messages::offset_commit::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use chronik_wire::messages::streams_common::{CopartitionGroup, Subtopology, TopicInfo, Topology};
use chronik_wire::messages::txn_offset_commit::{
    TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use chronik_wire::messages::{
    ConsumerGroupHeartbeatRequest, JoinGroupRequest, OffsetCommitRequest, ShareGroupHeartbeatRequest,
    StreamsGroupHeartbeatRequest, SyncGroupRequest, TxnOffsetCommitRequest,
};
use chronik_wire::types::{NodeId, Offset, TopicId};

use crate::FuzzOutcome;
use crate::input::Input;

/// The maximum number of records and markers per input.
const EVENTS_MAX: usize = 64;
/// The number of producer ids. It is small so that markers are likely to match transactional records.
const PRODUCERS: usize = 3;

const HAS_VALUE: u8 = 1;
const IN_TRANSACTION: u8 = 2;
const MARKER: u8 = 4;

/// Applies `data` as a log of records and markers. A record that cannot be decoded must change nothing. The
/// same bytes are then decoded as a snapshot.
pub fn run(data: &[u8]) -> FuzzOutcome {
    let mut state = GroupsState::default();
    let mut input = Input::new(data);
    let mut accepted = false;
    for offset in 0..EVENTS_MAX as i64 {
        if input.is_empty() {
            break;
        }
        accepted |= apply_next_record(&mut state, &mut input, Offset(offset));
    }
    check_snapshot_round_trip(&state);
    activate_and_expire_sessions(&state);
    if let Ok(restored) = GroupsState::restore(&Bytes::copy_from_slice(data)) {
        assert_eq!(restored.snapshot(), data, "the snapshot encoding is not canonical");
        activate_and_expire_sessions(&restored);
    }
    FuzzOutcome::accepted_if(accepted)
}

fn apply_next_record(state: &mut GroupsState, input: &mut Input<'_>, offset: Offset) -> bool {
    let flags = input.byte();
    let transaction =
        OpenTransaction { producer: input.below(PRODUCERS) as i64, epoch: i16::from(input.byte() % 4) };
    if flags & MARKER != 0 {
        state.apply_marker(transaction, flags & HAS_VALUE != 0);
        return true;
    }
    let mut read_field = || {
        let length = usize::from(input.u16());
        Bytes::copy_from_slice(input.take(length))
    };
    let (key, value) = (read_field(), read_field());
    let record = CoordinatorRecord { key, value: (flags & HAS_VALUE != 0).then_some(value) };
    let transaction = (flags & IN_TRANSACTION != 0).then_some(transaction);
    let before = state.clone();
    let mut replica = state.clone();
    let result = state.apply(&record, offset, 0, transaction);
    assert_eq!(replica.apply(&record, offset, 0, transaction), result, "two replicas differ");
    assert_eq!(&replica, state, "two replicas differ");
    if result.is_err() {
        assert_eq!(&before, state, "a record that cannot be read changes nothing");
    }
    result.is_ok()
}

/// Checks that a snapshot restores to an equal state with an identical snapshot. Replicas compare snapshots
/// byte by byte, and a restored replica must behave like the others.
fn check_snapshot_round_trip(state: &GroupsState) {
    let snapshot = state.snapshot();
    let restored = GroupsState::restore(&snapshot).expect("our own snapshot restores");
    assert_eq!(&restored, state);
    assert_eq!(restored.snapshot(), snapshot);
}

/// Activates a coordinator on `state` and advances time until all sessions have expired.
fn activate_and_expire_sessions(state: &GroupsState) {
    let inputs = |now_ms: i64| Inputs { now_ms, wall_ms: now_ms, random: 1 };
    let mut machine = Groups::activate(state.clone(), config_without_rebalance_delay(), inputs(0));
    for round in 1..4 {
        machine.on_time(inputs(round * i64::from(i32::MAX)));
    }
}

fn config_without_rebalance_delay() -> GroupsConfig {
    let static_configs = BTreeMap::from([("group.initial.rebalance.delay.ms".to_owned(), "0".to_owned())]);
    GroupsConfig::from_image(&Arc::new(MetaImage::default()), NodeId(1), &static_configs)
}

/// Returns the records that a coordinator writes for classic, consumer, share and streams groups and for
/// plain and transactional offset commits, and a snapshot of the resulting state.
pub fn seeds() -> Vec<Vec<u8>> {
    let inputs = Inputs { now_ms: 0, wall_ms: 1_000, random: 1 };
    let mut machine = Groups::activate(GroupsState::default(), config_without_rebalance_delay(), inputs);
    let caller = Caller {
        version: 3,
        client_id: "c".to_owned(),
        client_host: "/127.0.0.1".to_owned(),
        ..Caller::default()
    };
    let mut logs = Vec::new();
    for (request_id, call) in sample_calls().into_iter().enumerate() {
        let request = GroupRequest { call, caller: caller.clone() };
        let output = machine.handle(RequestId(request_id as u64), request, inputs);
        logs.push(output.batches.iter().map(encode_as_input).collect::<Vec<_>>().concat());
    }
    logs.push(vec![MARKER | HAS_VALUE, 1, 0]);
    let mut seeds = vec![logs.concat(), machine.state().snapshot().to_vec()];
    seeds.extend(logs.into_iter().filter(|log| !log.is_empty()));
    seeds
}

fn encode_as_input(batch: &CoordinatorBatch) -> Vec<u8> {
    let mut out = Vec::new();
    let (producer, epoch) = batch.transaction.map_or((0, 0), |open| (open.producer as u8, open.epoch as u8));
    for CoordinatorRecord { key, value } in &batch.records {
        let in_transaction = if batch.transaction.is_some() { IN_TRANSACTION } else { 0 };
        out.extend([in_transaction | (u8::from(value.is_some()) * HAS_VALUE), producer, epoch]);
        for field in [key, &value.clone().unwrap_or_default()] {
            out.extend((field.len() as u16).to_be_bytes());
            out.extend_from_slice(field);
        }
    }
    out
}

fn sample_calls() -> Vec<GroupCall> {
    let group_id = || "g".to_owned();
    let member_id = "c-00000000-0000-4000-8000-000000000001".to_owned();
    let join = JoinGroupRequest {
        group_id: group_id(),
        session_timeout_ms: 10_000,
        rebalance_timeout_ms: 10_000,
        protocol_type: "consumer".to_owned(),
        protocols: vec![JoinGroupRequestProtocol { name: "range".to_owned(), metadata: Bytes::from("m") }],
        ..Default::default()
    };
    let sync = SyncGroupRequest { group_id: group_id(), generation_id: 1, member_id, ..Default::default() };
    let commit = OffsetCommitRequest {
        group_id: "offsets".to_owned(),
        topics: vec![OffsetCommitRequestTopic {
            name: "t".to_owned(),
            partitions: vec![OffsetCommitRequestPartition { committed_offset: 5, ..Default::default() }],
            ..Default::default()
        }],
        ..Default::default()
    };
    let transactional = TxnOffsetCommitRequest {
        group_id: "offsets".to_owned(),
        producer_id: 1,
        topics: vec![TxnOffsetCommitRequestTopic {
            topic_id: Default::default(),
            name: "t".to_owned(),
            partitions: vec![TxnOffsetCommitRequestPartition { committed_offset: 6, ..Default::default() }],
        }],
        ..Default::default()
    };
    let heartbeat = ConsumerGroupHeartbeatRequest {
        group_id: "newer".to_owned(),
        member_id: "m".to_owned(),
        rebalance_timeout_ms: 10_000,
        subscribed_topic_names: Some(vec!["t".to_owned()]),
        subscribed_topic_regex: Some("t.*".to_owned()),
        topic_partitions: Some(Vec::new()),
        ..Default::default()
    };
    vec![
        GroupCall::Join(join),
        GroupCall::Sync(sync),
        GroupCall::OffsetCommit(commit),
        GroupCall::TxnOffsetCommit(transactional),
        GroupCall::ConsumerHeartbeat(heartbeat),
        GroupCall::ShareResetStates { group_id: "sharers".to_owned(), topics: share_partitions() },
        GroupCall::ShareInitDone(ShareInitReport {
            group_id: "sharers".to_owned(),
            member_id: None,
            initialized: share_partitions(),
            failed: Vec::new(),
        }),
        GroupCall::ShareDeleteStates { group_id: "sharers".to_owned(), topics: Some(vec![TopicId(1)]) },
        GroupCall::ShareHeartbeat(ShareGroupHeartbeatRequest {
            group_id: "sharers".to_owned(),
            member_id: "m".to_owned(),
            rack_id: Some("r".to_owned()),
            subscribed_topic_names: Some(vec!["t".to_owned()]),
            ..Default::default()
        }),
        GroupCall::StreamsHeartbeat { request: streams_join_request(), creation_errors: Some(String::new()) },
    ]
}

/// Builds the joining heartbeat of a streams member with a small topology.
fn streams_join_request() -> StreamsGroupHeartbeatRequest {
    let subtopology = Subtopology {
        subtopology_id: "0".to_owned(),
        source_topics: vec!["t".to_owned()],
        state_changelog_topics: vec![TopicInfo { name: "c".to_owned(), ..Default::default() }],
        copartition_groups: vec![CopartitionGroup { source_topics: vec![0], ..Default::default() }],
        ..Default::default()
    };
    StreamsGroupHeartbeatRequest {
        group_id: "application".to_owned(),
        member_id: "m".to_owned(),
        rebalance_timeout_ms: 10_000,
        topology: Some(Topology { epoch: 0, subtopologies: vec![subtopology] }),
        active_tasks: Some(Vec::new()),
        standby_tasks: Some(Vec::new()),
        warmup_tasks: Some(Vec::new()),
        process_id: Some("p".to_owned()),
        ..Default::default()
    }
}

/// Returns three partitions each of two topics.
fn share_partitions() -> Vec<ShareTopicPartitions> {
    let topic = |id: u128, name: &str| ShareTopicPartitions {
        topic_id: TopicId(id),
        topic_name: name.to_owned(),
        partitions: vec![0, 1, 2],
    };
    vec![topic(1, "t"), topic(2, "u")]
}
