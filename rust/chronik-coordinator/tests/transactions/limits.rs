//! Tests for the coordinator's size and count limits, at each limit and just above it.

use chronik_coordinator::coordinator::Coordinator;
use chronik_coordinator::limits::DEADLINES_PER_CALL_MAX;
use chronik_coordinator::transactions::limits::{
    PARTITIONS_BYTES_MAX, PARTITIONS_PER_TRANSACTION_MAX, TRANSACTIONAL_ID_BYTES_MAX, TRANSACTIONAL_IDS_MAX,
};
use chronik_coordinator::transactions::{
    TransactionCoordinator, TransactionReply, TransactionRequest, TransactionsState,
};
use chronik_wire::error_code::ErrorCode;

use super::harness::*;

#[test]
fn a_transactional_id_has_a_bounded_length() {
    let mut broker = TestBroker::new();
    let longest = "x".repeat(TRANSACTIONAL_ID_BYTES_MAX);
    assert_eq!(error_code(broker.call(init_request(&longest, None))), ErrorCode::NONE);
    assert_eq!(
        error_code(broker.call(init_request(&format!("{longest}x"), None))),
        ErrorCode::INVALID_REQUEST
    );
}

#[test]
fn a_transaction_has_a_bounded_number_of_partitions() {
    let mut broker = TestBroker::new();
    let producer = broker.init_producer();
    let at_limit: Vec<_> = (0..PARTITIONS_PER_TRANSACTION_MAX as i32).map(|id| ("t", id)).collect();
    assert_eq!(error_code(broker.call(add_partitions_request(ID, producer, &at_limit, 3))), ErrorCode::NONE);
    assert_eq!(
        error_code(broker.call(add_partitions_request(ID, producer, &[("u", 0)], 3))),
        ErrorCode::POLICY_VIOLATION
    );
    assert_eq!(
        error_code(broker.call(add_partitions_request(ID, producer, &[("t", 1)], 3))),
        ErrorCode::NONE,
        "adding a partition again is allowed"
    );
    assert_eq!(error_code(broker.end_txn(producer, true, END_TXN_V4)), ErrorCode::NONE);
}

#[test]
fn the_partitions_of_a_transaction_fit_a_record() {
    let mut broker = TestBroker::new();
    let producer = broker.init_producer();
    let names: Vec<String> = (0..PARTITIONS_BYTES_MAX / 265 + 1).map(|i| format!("{i:0>249}")).collect();
    let all: Vec<_> = names.iter().map(|name| (name.as_str(), 0)).collect();
    assert_eq!(
        error_code(broker.call(add_partitions_request(ID, producer, &all, 3))),
        ErrorCode::POLICY_VIOLATION
    );
    assert_eq!(error_code(broker.call(add_partitions_request(ID, producer, &all[1..], 3))), ErrorCode::NONE);
}

/// Returns a coordinator with `ids` transactional ids. It bypasses `TestBroker`, whose comparison with a
/// follower after every request would be too slow.
fn coordinator_with_ids(ids: usize) -> TransactionCoordinator {
    let mut machine = TransactionCoordinator::activate(
        TransactionsState::default(),
        Default::default(),
        inputs_at(1_000_000),
    );
    for number in 0..ids {
        let reply = init_producer(&mut machine, number);
        assert_eq!(error_code(reply), ErrorCode::NONE);
    }
    machine
}

fn init_producer(machine: &mut TransactionCoordinator, number: usize) -> TransactionReply {
    let TransactionRequest::InitProducerId { request, version, .. } =
        init_request(&format!("id-{number}"), None)
    else {
        unreachable!()
    };
    let request =
        TransactionRequest::InitProducerId { request, version, fresh_producer_id: Some(number as i64) };
    let request_id = chronik_coordinator::coordinator::RequestId(number as u64);
    machine.handle(request_id, request, inputs_at(1_000_000)).replies.remove(0).1
}

#[test]
fn transactional_id_count_is_limited_and_expiry_frees_capacity() {
    let mut machine = coordinator_with_ids(TRANSACTIONAL_IDS_MAX);
    assert_eq!(error_code(init_producer(&mut machine, TRANSACTIONAL_IDS_MAX)), ErrorCode::POLICY_VIOLATION);
    assert_eq!(machine.take_state_full_rejection().map(|full| full.limit), Some(TRANSACTIONAL_IDS_MAX));
    assert_eq!(error_code(init_producer(&mut machine, 0)), ErrorCode::NONE, "a known id is still accepted");
    let later = inputs_at(machine.next_deadline_ms().expect("expiry"));
    let output = machine.on_time(later);
    let expired: usize = output.batches.iter().map(|batch| batch.records.len()).sum();
    assert_eq!(expired, DEADLINES_PER_CALL_MAX, "each call expires a limited number of ids");
    assert_eq!(machine.next_deadline_ms(), Some(later.now_ms), "the remaining ids are due immediately");
    assert_eq!(error_code(init_producer(&mut machine, TRANSACTIONAL_IDS_MAX)), ErrorCode::NONE);
}

#[test]
fn at_the_size_limit_new_ids_are_rejected_and_known_ones_continue() {
    let mut broker = TestBroker::new();
    let producer = broker.init_producer();
    broker.config.state_bytes_max = 100;
    broker.machine.configure(broker.config);
    assert_eq!(error_code(broker.call(init_request("another", None))), ErrorCode::POLICY_VIOLATION);
    assert!(broker.machine.take_state_full_rejection().is_some());
    let many: Vec<_> = (0..100).map(|id| ("t", id)).collect();
    assert_eq!(
        error_code(broker.call(add_partitions_request(ID, producer, &many, 3))),
        ErrorCode::POLICY_VIOLATION
    );
    assert_eq!(
        error_code(broker.call(add_partitions_request(ID, producer, &many[..10], 3))),
        ErrorCode::NONE
    );
    assert_eq!(error_code(broker.end_txn(producer, true, END_TXN_V4)), ErrorCode::NONE);
}
