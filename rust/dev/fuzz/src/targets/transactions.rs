//! Fuzzes the transaction coordinator's state with `__transaction_state` records and snapshots, and activates
//! a coordinator on the result.

use bytes::Bytes;
use chronik_coordinator::coordinator::{
    Coordinator, CoordinatorBatch, CoordinatorRecord, CoordinatorState, Inputs, MarkerRequest,
    OpenTransaction, RequestId,
};
use chronik_coordinator::transactions::{
    TransactionCoordinator, TransactionRequest, TransactionStatus, TransactionsConfig, TransactionsState,
};
use chronik_wire::messages::add_partitions_to_txn::{AddPartitionsToTxnTopic, AddPartitionsToTxnTransaction};
use chronik_wire::messages::end_txn::EndTxnRequest;
use chronik_wire::messages::init_producer_id::InitProducerIdRequest;
use chronik_wire::types::Offset;

use crate::FuzzOutcome;
use crate::input::Input;

/// The maximum number of records per input.
const RECORDS_MAX: usize = 64;
/// The number of simulated days after which every transaction must be complete. The coordinator's timers run
/// once per day.
const DAYS: i64 = 40;
const DAY_MS: i64 = 24 * 60 * 60 * 1_000;

const HAS_VALUE: u8 = 1;
const IN_TRANSACTION: u8 = 2;

/// Applies `data` as a log of records. A record that cannot be decoded must change nothing. The same bytes
/// are then decoded as a snapshot.
pub fn run(data: &[u8]) -> FuzzOutcome {
    let mut state = TransactionsState::default();
    let mut input = Input::new(data);
    let mut accepted = false;
    for offset in 0..RECORDS_MAX as i64 {
        if input.is_empty() {
            break;
        }
        accepted |= apply_next_record(&mut state, &mut input, Offset(offset));
    }
    check_snapshot_round_trip(&state);
    run_until_transactions_end(&state);
    if let Ok(restored) = TransactionsState::restore(&Bytes::copy_from_slice(data)) {
        assert_eq!(restored.snapshot(), data, "the snapshot encoding is not canonical");
        run_until_transactions_end(&restored);
        accepted = true;
    }
    FuzzOutcome::accepted_if(accepted)
}

fn apply_next_record(state: &mut TransactionsState, input: &mut Input<'_>, offset: Offset) -> bool {
    let flags = input.byte();
    let mut read_field = || {
        let length = usize::from(input.u16());
        Bytes::copy_from_slice(input.take(length))
    };
    let (key, value) = (read_field(), read_field());
    let record = CoordinatorRecord { key, value: (flags & HAS_VALUE != 0).then_some(value) };
    let transaction = (flags & IN_TRANSACTION != 0).then_some(OpenTransaction { producer: 1, epoch: 0 });
    let before = state.clone();
    let result = state.apply(&record, offset, 0, transaction);
    if result.is_err() {
        assert_eq!(&before, state, "a record that cannot be read changes nothing");
    }
    result.is_ok()
}

/// Checks that a snapshot restores to an equal state, so that a restored replica behaves like the others.
fn check_snapshot_round_trip(state: &TransactionsState) {
    let snapshot = state.snapshot();
    let restored = TransactionsState::restore(&snapshot).expect("our own snapshot restores");
    assert_eq!(&restored, state);
}

/// Activates a coordinator on `state`, advances time and writes all markers that it requests. At the end, no
/// transaction may be ongoing or prepared.
fn run_until_transactions_end(state: &TransactionsState) {
    let inputs = |now_ms: i64| Inputs { now_ms, wall_ms: now_ms, random: 1 };
    let mut follower = state.clone();
    let mut machine =
        TransactionCoordinator::activate(state.clone(), TransactionsConfig::default(), inputs(0));
    let mut request_id = 0;
    for day in 0..DAYS {
        let now = inputs(day * DAY_MS);
        apply_batches(&mut follower, &machine.on_time(now).batches);
        for markers in machine.take_marker_requests() {
            assert!(!markers.partitions.is_empty(), "a marker request has no partitions");
            request_id += 1;
            let output = machine.handle(RequestId(request_id), markers_written_request(markers), now);
            apply_batches(&mut follower, &output.batches);
        }
    }
    let is_open = |status: TransactionStatus| status == TransactionStatus::Ongoing || status.is_prepared();
    let open = follower.iter().filter(|(_, transaction)| is_open(transaction.status())).count();
    assert_eq!(open, 0, "a transaction is still ongoing or prepared");
}

fn markers_written_request(markers: MarkerRequest) -> TransactionRequest {
    TransactionRequest::MarkersWritten {
        transactional_id: markers.transactional_id.to_string(),
        producer_id: markers.producer_id,
        producer_epoch: markers.producer_epoch,
        partitions: markers.partitions.iter().map(|(topic, index)| (topic.to_string(), *index)).collect(),
    }
}

fn apply_batches(follower: &mut TransactionsState, batches: &[CoordinatorBatch]) {
    for record in batches.iter().flat_map(|batch| &batch.records) {
        follower.apply(record, Offset(0), 0, None).expect("the coordinator's own records decode");
    }
}

/// Returns the log and a snapshot after each step of a producer that initializes, commits one transaction,
/// aborts another and starts a third.
pub fn seeds() -> Vec<Vec<u8>> {
    let inputs = Inputs { now_ms: 0, wall_ms: 1_000, random: 1 };
    let config = TransactionsConfig::default();
    let mut machine = TransactionCoordinator::activate(TransactionsState::default(), config, inputs);
    let (mut log, mut state, mut seeds) = (Vec::new(), TransactionsState::default(), Vec::new());
    for (request_id, request) in sample_requests().into_iter().enumerate() {
        let mut batches = machine.handle(RequestId(request_id as u64), request, inputs).batches;
        for markers in machine.take_marker_requests() {
            batches.extend(
                machine
                    .handle(RequestId(100 + request_id as u64), markers_written_request(markers), inputs)
                    .batches,
            );
        }
        apply_batches(&mut state, &batches);
        log.extend(batches.iter().flat_map(encode_as_input));
        seeds.extend([log.clone(), state.snapshot().to_vec()]);
    }
    seeds
}

fn encode_as_input(batch: &CoordinatorBatch) -> Vec<u8> {
    let mut out = Vec::new();
    for CoordinatorRecord { key, value } in &batch.records {
        out.push(u8::from(value.is_some()) * HAS_VALUE);
        for field in [key, &value.clone().unwrap_or_default()] {
            out.extend((field.len() as u16).to_be_bytes());
            out.extend_from_slice(field);
        }
    }
    out
}

fn sample_requests() -> Vec<TransactionRequest> {
    let init = TransactionRequest::InitProducerId {
        request: InitProducerIdRequest {
            transactional_id: Some("pay".to_owned()),
            transaction_timeout_ms: 60_000,
            ..Default::default()
        },
        version: 4,
        fresh_producer_id: Some(7),
    };
    let add = |producer_epoch| TransactionRequest::AddPartitions {
        transaction: AddPartitionsToTxnTransaction {
            transactional_id: "pay".to_owned(),
            producer_id: 7,
            producer_epoch,
            verify_only: false,
            topics: vec![AddPartitionsToTxnTopic { name: "t".to_owned(), partitions: vec![0, 1] }],
        },
        version: 3,
    };
    let end = |producer_epoch, committed, version| TransactionRequest::EndTxn {
        request: EndTxnRequest {
            transactional_id: "pay".to_owned(),
            producer_id: 7,
            producer_epoch,
            committed,
        },
        version,
        fresh_producer_id: None,
    };
    vec![init, add(0), end(0, true, 4), add(0), end(0, false, 5), add(1)]
}
