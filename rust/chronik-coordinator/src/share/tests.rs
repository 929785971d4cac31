//! Tests of the share coordinator: epoch fencing, the records that it writes, and the state restored from
//! them.

use std::collections::BTreeMap;
use std::sync::Arc;

use chronik_metadata::MetaImage;
use chronik_wire::error_code::ErrorCode;
use chronik_wire::types::{LeaderEpoch, NodeId, Offset, PartitionIndex, TopicId};

use super::record::ShareRecord;
use super::*;
use crate::coordinator::{Coordinator, CoordinatorState, Inputs, RequestId};

/// A coordinator and the state built from its log. Every request checks that the two states are equal.
struct TestCoordinator {
    machine: ShareCoordinator,
    log: ShareStates,
    records: Vec<ShareRecord>,
    request_count: u64,
}

fn config_with_snapshot_interval(updates_per_snapshot: u32) -> ShareConfig {
    ShareConfig {
        topics: Arc::new(MetaImage::default()),
        updates_per_snapshot,
        state_bytes_max: crate::limits::STATE_BYTES_MAX,
    }
}

fn inputs_at(now_ms: i64) -> Inputs {
    Inputs { now_ms, wall_ms: 1_000_000 + now_ms, random: 0 }
}

fn sample_key() -> ShareKey {
    ShareKey { group: Arc::from("readers"), topic: TopicId(5), partition: PartitionIndex(0) }
}

fn acknowledged_batch(first: i64, last: i64) -> StateBatch {
    let state = DeliveryState::Acknowledged;
    StateBatch { first: Offset(first), last: Offset(last), state, delivery_count: 1 }
}

impl TestCoordinator {
    fn new(updates_per_snapshot: u32) -> TestCoordinator {
        let machine = ShareCoordinator::activate(
            ShareStates::default(),
            config_with_snapshot_interval(updates_per_snapshot),
            inputs_at(0),
        );
        TestCoordinator { machine, log: ShareStates::default(), records: Vec::new(), request_count: 0 }
    }

    fn send(&mut self, call: ShareCall) -> ShareReply {
        self.request_count += 1;
        let request_id = RequestId(self.request_count);
        let output = self.machine.handle(
            request_id,
            ShareRequest { key: sample_key(), call },
            inputs_at(self.request_count as i64),
        );
        for batch in output.batches {
            for record in batch.records {
                self.log.apply(&record, Offset(0), 0, None).expect("the record applies");
                self.records.push(ShareRecord::decode(&record).expect("the record decodes"));
            }
        }
        assert_eq!(&self.log, self.machine.state());
        assert_eq!(ShareStates::restore(&self.log.snapshot()), Ok(self.log.clone()));
        let [(replied_id, reply)] = &output.replies[..] else { panic!("expected exactly one reply") };
        assert_eq!(*replied_id, request_id);
        reply.clone()
    }

    fn initialize(&mut self, state_epoch: i32, start: i64) -> ShareReply {
        self.send(ShareCall::Initialize { state_epoch, start: Offset(start) })
    }

    fn read(&mut self, leader_epoch: i32) -> Result<SharePartitionState, ErrorCode> {
        match self.send(ShareCall::Read { leader_epoch: LeaderEpoch(leader_epoch) })? {
            ShareResponse::State(persisted) => Ok(persisted),
            other => panic!("{other:?}"),
        }
    }

    fn write(
        &mut self,
        state_epoch: i32,
        leader_epoch: i32,
        start: i64,
        batches: Vec<StateBatch>,
    ) -> ShareReply {
        let (start, leader_epoch) = (Offset(start), LeaderEpoch(leader_epoch));
        self.send(ShareCall::Write { state_epoch, leader_epoch, start, batches })
    }

    fn summary(&mut self) -> ShareSummary {
        match self.send(ShareCall::Summarize) {
            Ok(ShareResponse::Summary(summary)) => summary,
            other => panic!("{other:?}"),
        }
    }
}

#[test]
fn rewinding_removes_only_the_state_beyond_the_log_end() {
    let mut coordinator = TestCoordinator::new(500);
    coordinator.initialize(1, 5).unwrap();
    coordinator.write(1, 1, 5, vec![acknowledged_batch(7, 9)]).unwrap();
    let mut states = coordinator.log;
    assert!(states.rewind_to_log_ends(|_, _| Some(Offset(10))).is_empty());
    for (end, start, batches) in [(9, 5, vec![acknowledged_batch(7, 8)]), (3, 3, vec![])] {
        let (_, record) = states.rewind_to_log_ends(|_, _| Some(Offset(end))).remove(0);
        states.apply(&record, Offset(0), 0, None).unwrap();
        let state = states.get(&sample_key()).unwrap();
        assert_eq!((state.start, &state.batches), (Offset(start), &batches));
    }
}

#[test]
fn a_state_is_initialized_read_written_and_read_again() {
    let mut coordinator = TestCoordinator::new(500);
    assert_eq!(coordinator.read(1), Err(ErrorCode::INVALID_REQUEST), "not initialized");
    assert_eq!(coordinator.write(0, 1, 0, vec![]), Err(ErrorCode::INVALID_REQUEST));
    assert_eq!(coordinator.summary().start, Offset(-1));
    assert_eq!(coordinator.initialize(0, -1), Ok(ShareResponse::Done));
    let persisted = coordinator.read(3).expect("the state is initialized");
    assert_eq!(persisted, SharePartitionState { state_epoch: 0, start: Offset(-1), batches: vec![] });
    coordinator.write(0, 3, 10, vec![]).expect("the epochs are current");
    coordinator.write(0, 3, 10, vec![acknowledged_batch(12, 14)]).expect("the epochs are current");
    coordinator.write(0, 3, 13, vec![acknowledged_batch(16, 16)]).expect("the epochs are current");
    let persisted = coordinator.read(3).expect("the state is initialized");
    let batches = vec![acknowledged_batch(13, 14), acknowledged_batch(16, 16)];
    assert_eq!(persisted, SharePartitionState { state_epoch: 0, start: Offset(13), batches });
    let leader_epoch = LeaderEpoch(3);
    let summary = ShareSummary { state_epoch: 0, leader_epoch, start: Offset(13), complete_count: 3 };
    assert_eq!(coordinator.summary(), summary);
}

#[test]
fn read_fences_earlier_leaders() {
    let mut coordinator = TestCoordinator::new(500);
    coordinator.initialize(0, 0).expect("initialization succeeds");
    coordinator.read(3).expect("the state is initialized");
    coordinator.read(5).expect("a newer leader");
    assert_eq!(coordinator.read(4), Err(ErrorCode::FENCED_LEADER_EPOCH));
    assert_eq!(coordinator.write(0, 3, 5, vec![]), Err(ErrorCode::FENCED_LEADER_EPOCH));
    assert_eq!(coordinator.summary().start, Offset(0));
    coordinator.write(0, 5, 5, vec![]).expect("the epochs are current");
    // A read with leader epoch -1 fences no leader.
    coordinator.read(-1).expect("the state is initialized");
    coordinator.write(0, 5, 6, vec![]).expect("the epochs are current");
}

#[test]
fn reinitialization_fences_writes_with_the_old_state_epoch() {
    let mut coordinator = TestCoordinator::new(500);
    coordinator.initialize(4, 0).expect("initialization succeeds");
    coordinator.read(3).expect("the state is initialized");
    coordinator.write(4, 3, 5, vec![acknowledged_batch(7, 8)]).expect("the epochs are current");
    assert_eq!(coordinator.initialize(3, 0), Err(ErrorCode::FENCED_STATE_EPOCH));
    // Repeating the initialization leaves the existing state unchanged.
    let before = coordinator.records.len();
    for state_epoch in [4, -1, 5, 3] {
        coordinator.initialize(state_epoch, -1).expect("the state exists");
    }
    coordinator.initialize(4, 5).expect("the state exists");
    assert_eq!((coordinator.records.len(), coordinator.summary().start), (before, Offset(5)));
    coordinator.initialize(5, 2).expect("reinitialization succeeds");
    assert_eq!(coordinator.write(4, 3, 9, vec![]), Err(ErrorCode::FENCED_STATE_EPOCH));
    let persisted = coordinator.read(3).expect("the state is initialized");
    assert_eq!(persisted, SharePartitionState { state_epoch: 5, start: Offset(2), batches: vec![] });
    assert_eq!(coordinator.read(2), Err(ErrorCode::FENCED_LEADER_EPOCH), "leaders stay fenced");
}

#[test]
fn duplicate_and_late_writes_change_nothing() {
    let mut coordinator = TestCoordinator::new(500);
    coordinator.initialize(0, 0).expect("initialization succeeds");
    coordinator.read(1).expect("the state is initialized");
    coordinator.write(0, 1, 0, vec![acknowledged_batch(2, 3)]).expect("the epochs are current");
    coordinator.write(0, 1, 5, vec![]).expect("the epochs are current");
    let before = coordinator.records.len();
    coordinator.write(0, 1, 0, vec![acknowledged_batch(2, 3)]).expect("a duplicate write is accepted");
    let state = DeliveryState::Available;
    coordinator
        .write(0, 1, 0, vec![StateBatch { state, delivery_count: 1, ..acknowledged_batch(2, 3) }])
        .expect("a late write is accepted");
    assert_eq!((coordinator.records.len(), coordinator.summary().start), (before, Offset(5)));
}

#[test]
fn snapshot_is_written_after_the_configured_number_of_updates() {
    let mut coordinator = TestCoordinator::new(3);
    coordinator.initialize(0, 0).expect("initialization succeeds");
    coordinator.read(1).expect("the state is initialized");
    for offset in 0..10 {
        coordinator
            .write(0, 1, 0, vec![acknowledged_batch(2 * offset, 2 * offset)])
            .expect("the epochs are current");
    }
    let is_snapshot: Vec<bool> =
        coordinator.records.iter().map(|record| matches!(record, ShareRecord::Snapshot(..))).collect();
    let expected = [true, false, false, false, true, false, false, false, true, false, false, false];
    assert_eq!(is_snapshot, expected);
    let ShareRecord::Snapshot(_, Some(last)) = &coordinator.records[8] else { panic!("a snapshot") };
    assert_eq!((last.snapshot_epoch, last.batches.len()), (2, 7));
}

#[test]
fn delete_removes_the_state_and_later_writes_fail() {
    let mut coordinator = TestCoordinator::new(500);
    assert_eq!(coordinator.send(ShareCall::Delete), Ok(ShareResponse::Done), "nothing to delete");
    coordinator.initialize(0, 0).expect("initialization succeeds");
    assert_eq!(coordinator.send(ShareCall::Delete), Ok(ShareResponse::Done));
    assert!(coordinator.log.is_empty());
    assert_eq!(coordinator.write(0, 1, 0, vec![]), Err(ErrorCode::INVALID_REQUEST));
}

#[test]
fn invalid_requests_are_rejected() {
    let mut coordinator = TestCoordinator::new(500);
    assert_eq!(coordinator.initialize(0, -2), Err(ErrorCode::INVALID_REQUEST));
    assert_eq!(coordinator.initialize(-2, 0), Err(ErrorCode::INVALID_REQUEST));
    coordinator.initialize(0, 0).expect("initialization succeeds");
    for batches in [vec![acknowledged_batch(5, 4)], vec![acknowledged_batch(-1, 4)]] {
        assert_eq!(coordinator.write(0, 1, 0, batches), Err(ErrorCode::INVALID_REQUEST));
    }
    assert_eq!(coordinator.write(0, 1, -2, vec![]), Err(ErrorCode::INVALID_REQUEST));
    let too_many = (0..=limits::RUNS_MAX as i64).map(|run| acknowledged_batch(2 * run, 2 * run)).collect();
    assert_eq!(coordinator.write(0, 1, 0, too_many), Err(ErrorCode::INVALID_REQUEST));
    let name = "x".repeat(limits::GROUP_BYTES_MAX + 1);
    let oversized_key = ShareKey { group: Arc::from(name), ..sample_key() };
    let call = ShareCall::Initialize { state_epoch: 0, start: Offset(0) };
    let output =
        coordinator.machine.handle(RequestId(99), ShareRequest { key: oversized_key, call }, inputs_at(0));
    assert_eq!(output.replies, [(RequestId(99), Err(ErrorCode::INVALID_REQUEST))]);
}

#[test]
fn snapshot_interval_has_the_kafka_key_and_default() {
    let image = Arc::new(MetaImage::default());
    let with = |statics: BTreeMap<String, String>| ShareConfig::from_image(&image, NodeId(1), &statics);
    assert_eq!(with(BTreeMap::new()).updates_per_snapshot, 500);
    let name = "share.coordinator.snapshot.update.records.per.snapshot";
    assert_eq!(with(BTreeMap::from([(name.to_owned(), "7".to_owned())])).updates_per_snapshot, 7);
}

#[test]
fn at_the_size_limit_only_writes_that_grow_the_state_are_rejected() {
    let mut coordinator = TestCoordinator::new(3);
    let write = |batches| ShareCall::Write {
        state_epoch: 1,
        leader_epoch: LeaderEpoch(0),
        start: Offset(0),
        batches,
    };
    coordinator.initialize(1, 0).expect("below the size limit");
    coordinator
        .send(write(vec![acknowledged_batch(2, 2), acknowledged_batch(4, 4)]))
        .expect("below the size limit");
    coordinator.machine.configure(ShareConfig { state_bytes_max: 1, ..config_with_snapshot_interval(3) });
    assert_eq!(coordinator.send(write(vec![acknowledged_batch(6, 6)])), Err(ErrorCode::INVALID_REQUEST));
    assert!(coordinator.machine.take_state_full_rejection().is_some());
    coordinator.send(write(vec![acknowledged_batch(3, 3)])).expect("the write merges two batches");
    coordinator.send(ShareCall::Delete).expect("a deletion");
    assert_eq!(coordinator.initialize(1, 0), Err(ErrorCode::INVALID_REQUEST));
}
