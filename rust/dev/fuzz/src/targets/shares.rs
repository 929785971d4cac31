//! Fuzzes the share coordinator with `__share_group_state` records, snapshots and requests. Each state that
//! the coordinator returns is loaded into a share-partition and used, as a new partition leader would.

use std::sync::Arc;

use bytes::Bytes;
use chronik_coordinator::coordinator::{
    Coordinator, CoordinatorRecord, CoordinatorState, Inputs, Output, RequestId,
};
use chronik_coordinator::share::{
    AcknowledgeType, Acknowledgement, AcquireMode, AcquireRequest, DeliveryRules, DeliveryState,
    LogBatchRange, ShareCall, ShareConfig, ShareCoordinator, ShareKey, SharePartition, ShareReply,
    ShareRequest, ShareResponse, ShareStates, StateBatch,
};
use chronik_metadata::MetaImage;
use chronik_wire::types::{LeaderEpoch, Offset, PartitionIndex, TopicId};

use crate::FuzzOutcome;
use crate::input::Input;

/// The maximum number of records, and of requests, per input.
const EVENTS_MAX: usize = 64;
const HAS_VALUE: u8 = 1;
const RULES: DeliveryRules = DeliveryRules {
    lock_duration_ms: 1_000,
    delivery_count_max: 3,
    in_flight_records_max: 100,
    has_dead_letter_queue: false,
};

/// Applies `data` as a log of records. A record that cannot be decoded must change nothing. The same bytes
/// are then used as requests to the coordinator, and decoded as a snapshot.
pub fn run(data: &[u8]) -> FuzzOutcome {
    let mut state = ShareStates::default();
    let mut input = Input::new(data);
    let mut accepted = false;
    for offset in 0..EVENTS_MAX as i64 {
        if input.is_empty() {
            break;
        }
        accepted |= apply_next_record(&mut state, &mut input, Offset(offset));
    }
    let snapshot = state.snapshot();
    assert_eq!(ShareStates::restore(&snapshot), Ok(state.clone()));
    run_requests(state, data);
    if let Ok(restored) = ShareStates::restore(&Bytes::copy_from_slice(data)) {
        assert_eq!(restored.snapshot(), data, "the snapshot encoding is not canonical");
        run_requests(restored, data);
    }
    FuzzOutcome::accepted_if(accepted)
}

fn apply_next_record(state: &mut ShareStates, input: &mut Input<'_>, offset: Offset) -> bool {
    let flags = input.byte();
    let mut read_field = || {
        let length = usize::from(input.u16());
        Bytes::copy_from_slice(input.take(length))
    };
    let (key, value) = (read_field(), read_field());
    let record = CoordinatorRecord { key, value: (flags & HAS_VALUE != 0).then_some(value) };
    let before = state.clone();
    let result = state.apply(&record, offset, 0, None);
    if result.is_err() {
        assert_eq!(&before, state, "a record that cannot be read changes nothing");
    }
    result.is_ok()
}

fn fixed_inputs() -> Inputs {
    Inputs { now_ms: 0, wall_ms: 1_000, random: 1 }
}

fn sample_share_key() -> ShareKey {
    ShareKey { group: Arc::from("g"), topic: TopicId(5), partition: PartitionIndex(0) }
}

fn activate_coordinator(state: ShareStates) -> ShareCoordinator {
    let config = ShareConfig {
        topics: Arc::new(MetaImage::default()),
        updates_per_snapshot: 3,
        state_bytes_max: chronik_coordinator::limits::STATE_BYTES_MAX,
    };
    ShareCoordinator::activate(state, config, fixed_inputs())
}

fn handle_call(machine: &mut ShareCoordinator, call: ShareCall) -> Output<ShareReply> {
    machine.handle(RequestId(1), ShareRequest { key: sample_share_key(), call }, fixed_inputs())
}

/// Sends requests generated from `data` to a coordinator, checks that its records reproduce its state, and
/// exercises every share-partition state that it returns.
fn run_requests(state: ShareStates, data: &[u8]) {
    let mut log = state.clone();
    let mut machine = activate_coordinator(state);
    let mut input = Input::new(data);
    for _ in 0..EVENTS_MAX {
        if input.is_empty() {
            break;
        }
        let call = generate_call(&mut input);
        let output = handle_call(&mut machine, call);
        for record in output.batches.iter().flat_map(|batch| &batch.records) {
            log.apply(record, Offset(0), 0, None).expect("the coordinator's own records decode");
        }
        assert_eq!(&log, machine.state());
        for (_, reply) in output.replies {
            if let Ok(ShareResponse::State(persisted)) = reply {
                exercise_partition(SharePartition::load(persisted.start, &persisted.batches));
            }
        }
    }
}

fn generate_offset(input: &mut Input<'_>) -> i64 {
    match input.byte() {
        0 => i64::MAX,
        1 => i64::MIN,
        2 => -1,
        small => i64::from(small),
    }
}

fn generate_call(input: &mut Input<'_>) -> ShareCall {
    let epoch = i32::from(input.byte() % 4) - 1;
    match input.byte() % 5 {
        0 => ShareCall::Initialize { state_epoch: epoch, start: Offset(generate_offset(input)) },
        1 => ShareCall::Read { leader_epoch: LeaderEpoch(epoch) },
        2 => ShareCall::Summarize,
        3 if input.byte() == 0 => ShareCall::Delete,
        _ => {
            let batch = |input: &mut Input<'_>| {
                let states = [DeliveryState::Available, DeliveryState::Acknowledged, DeliveryState::Archived];
                let state = states[input.below(states.len())];
                let (first, last) = (Offset(generate_offset(input)), Offset(generate_offset(input)));
                StateBatch { first, last, state, delivery_count: i16::from(input.byte()) - 1 }
            };
            let start = Offset(generate_offset(input));
            let batches = (0..input.below(4)).map(|_| batch(input)).collect();
            ShareCall::Write { state_epoch: epoch, leader_epoch: LeaderEpoch(epoch), start, batches }
        }
    }
}

/// Acquires and acknowledges records and persists the changes, with some writes failing.
fn exercise_partition(mut share: SharePartition) {
    let request = AcquireRequest {
        member: Arc::from("m"),
        records_max: 10,
        batch_size: 5,
        mode: AcquireMode::BatchOptimized,
    };
    for round in 0..4 {
        let Some(from) = share.next_fetch_offset(&RULES) else { break };
        let last = Offset(from.0.saturating_add(3));
        let read = [LogBatchRange { first: from, last, deliverable: round != 1 }];
        let ranges = share.acquire(&request, from, &read, &RULES, round);
        for range in ranges {
            let kind = [AcknowledgeType::Accept, AcknowledgeType::Release][round as usize % 2];
            let acknowledgement = Acknowledgement { first: range.first, last: range.last, types: vec![kind] };
            share
                .acknowledge("m", &[acknowledgement], &RULES, round)
                .expect("the member holds these records");
        }
        assert!(share.start_offset() <= share.end_offset());
        if share.start_next_write().is_some() {
            share.on_write_complete(round % 2 == 0);
        }
    }
    share.on_log_start(Offset(7));
    share.expire_locks(&RULES, i64::MAX);
}

/// Returns the records that a coordinator writes when a state is initialized, read, updated, rewritten in
/// full and deleted, and a snapshot of that state.
pub fn seeds() -> Vec<Vec<u8>> {
    let mut machine = activate_coordinator(ShareStates::default());
    let acknowledged = |first: i64, last: i64| StateBatch {
        first: Offset(first),
        last: Offset(last),
        state: DeliveryState::Acknowledged,
        delivery_count: 1,
    };
    let (state_epoch, leader_epoch) = (0, LeaderEpoch(1));
    let write =
        |start: i64, batches| ShareCall::Write { state_epoch, leader_epoch, start: Offset(start), batches };
    let calls = vec![
        ShareCall::Initialize { state_epoch, start: Offset(0) },
        ShareCall::Read { leader_epoch },
        write(0, vec![acknowledged(2, 3)]),
        write(4, vec![acknowledged(6, 6), acknowledged(8, 9)]),
        write(4, vec![acknowledged(11, 11)]),
        write(10, Vec::new()),
    ];
    let mut logs: Vec<Vec<u8>> =
        calls.into_iter().map(|call| encode_as_input(&handle_call(&mut machine, call))).collect();
    let snapshot = machine.state().snapshot().to_vec();
    logs.push(encode_as_input(&handle_call(&mut machine, ShareCall::Delete)));
    let mut seeds = vec![logs.concat(), snapshot];
    seeds.extend(logs.into_iter().filter(|log| !log.is_empty()));
    seeds
}

fn encode_as_input(output: &Output<ShareReply>) -> Vec<u8> {
    let mut out = Vec::new();
    for CoordinatorRecord { key, value } in output.batches.iter().flat_map(|batch| &batch.records) {
        out.push(u8::from(value.is_some()) * HAS_VALUE);
        for field in [key, &value.clone().unwrap_or_default()] {
            out.extend((field.len() as u16).to_be_bytes());
            out.extend_from_slice(field);
        }
    }
    out
}
