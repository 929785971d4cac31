//! Tests for producer epochs: epoch bumps, retries after a lost response, and epoch exhaustion.

use chronik_coordinator::transactions::{TransactionReply, TransactionRequest, TransactionStatus};
use chronik_wire::error_code::ErrorCode;

use super::harness::*;

/// The highest epoch that a producer can get. `i16::MAX` is reserved for fencing it.
const LAST_EPOCH: i16 = i16::MAX - 1;

/// Initializes the producer repeatedly until it has `LAST_EPOCH`.
fn init_until_last_epoch(broker: &mut TestBroker) -> Producer {
    let mut producer = broker.init_producer();
    while producer.1 < LAST_EPOCH {
        producer = broker.init_producer();
    }
    producer
}

#[test]
fn new_producer_fences_previous_producer() {
    let mut broker = TestBroker::new();
    let first = broker.init_producer();
    assert_eq!(first, (7_001, 0));
    let second = broker.init_producer();
    assert_eq!(second, (7_001, 1));
    assert_eq!(broker.add_partition(first), ErrorCode::PRODUCER_FENCED);
    assert_eq!(broker.add_partition(second), ErrorCode::NONE);
}

#[test]
fn fresh_producer_id_is_requested_only_when_needed() {
    let mut broker = TestBroker::new();
    let request_id = broker.send(init_request(ID, None));
    assert_eq!(broker.replies.remove(&request_id), Some(TransactionReply::ProducerIdNeeded));
    assert_eq!(broker.records, 0, "nothing has changed");
    let first = broker.init_producer();
    let TransactionRequest::InitProducerId { request, version, .. } = init_request(ID, None) else {
        unreachable!()
    };
    let request = TransactionRequest::InitProducerId { request, version, fresh_producer_id: Some(99) };
    assert_eq!(producer_from(broker.call(request)), Ok((first.0, 1)), "the offered id is not used");
}

#[test]
fn epoch_bump_can_be_retried_even_after_failover() {
    let mut broker = TestBroker::new();
    let first = broker.init_producer();
    let second = producer_from(broker.call(init_request(ID, Some(first))));
    assert_eq!(second, Ok((first.0, 1)));
    for _ in 0..3 {
        assert_eq!(
            producer_from(broker.call(init_request(ID, Some(first)))),
            second,
            "a retry gets the same epoch"
        );
        broker.fail_over();
    }
    // Once another producer has initialized, the first is fenced.
    broker.init_producer();
    assert_eq!(producer_from(broker.call(init_request(ID, Some(first)))), Err(ErrorCode::PRODUCER_FENCED));
    assert_eq!(
        producer_from(broker.call(init_request(ID, Some((first.0, 1))))),
        Err(ErrorCode::PRODUCER_FENCED)
    );
}

#[test]
fn fenced_producer_end_txn_is_not_mistaken_for_a_retry() {
    for commit in [true, false] {
        let mut broker = TestBroker::new();
        let first = broker.init_producer();
        let second = broker.init_producer();
        broker.add_partition(second);
        assert_eq!(error_code(broker.end_txn(second, commit, END_TXN_V4)), ErrorCode::NONE);
        // The first producer's epoch is one below the current one, so its request looks like the retry of an
        // EndTxn that bumped the epoch.
        assert_eq!(producer_from(broker.end_txn(first, commit, END_TXN_V5)), Err(ErrorCode::PRODUCER_FENCED));
    }
}

#[test]
fn a_stale_producer_cannot_abort_the_transaction_of_its_successor() {
    let mut broker = TestBroker::new();
    let first = broker.init_producer();
    let second = broker.init_producer();
    broker.add_partition(second);
    assert_eq!(producer_from(broker.call(init_request(ID, Some(first)))), Err(ErrorCode::PRODUCER_FENCED));
    assert_eq!(broker.transaction_status(), Some(TransactionStatus::Ongoing));
}

#[test]
fn a_new_producer_aborts_the_open_transaction_first() {
    let mut broker = TestBroker::new();
    let first = broker.init_producer();
    broker.add_partition(first);
    assert_eq!(producer_from(broker.call(init_request(ID, None))), Err(ErrorCode::CONCURRENT_TRANSACTIONS));
    assert_eq!(broker.transaction_status(), Some(TransactionStatus::PrepareAbort));
    assert_eq!(producer_from(broker.call(init_request(ID, None))), Err(ErrorCode::CONCURRENT_TRANSACTIONS));
    let markers = broker.marker_requests.pop().expect("a marker request");
    assert!(broker.marker_requests.is_empty(), "a retry requests no further markers");
    assert_eq!((markers.producer_id, markers.producer_epoch, markers.commit), (first.0, 1, false));
    broker.report_markers(&markers, &markers.partitions);
    assert_eq!(broker.transaction_status(), Some(TransactionStatus::CompleteAbort));
    assert_eq!(broker.init_producer(), (first.0, 2), "one bump for the abort and one for the new producer");
}

#[test]
fn end_txn_bumps_epoch_since_version_5() {
    let mut broker = TestBroker::new();
    let mut producer = broker.init_producer();
    for commit in [true, false, true] {
        broker.add_partition(producer);
        let next = producer_from(broker.end_txn(producer, commit, END_TXN_V5)).expect("ended");
        assert_eq!(next, (producer.0, producer.1 + 1));
        assert_eq!(
            broker.add_partition(producer),
            ErrorCode::PRODUCER_FENCED,
            "a late request with the old epoch is fenced"
        );
        producer = next;
    }
}

#[test]
fn marker_carries_bumped_epoch() {
    for (version, expected) in [(END_TXN_V4, (0, 0)), (END_TXN_V5, (1, 2))] {
        let mut broker = TestBroker::new();
        let producer = broker.init_producer();
        broker.add_partition(producer);
        broker.send(end_txn_request(ID, producer, true, version));
        let markers = &broker.marker_requests[0];
        assert_eq!((markers.producer_epoch, markers.transaction_version), expected);
    }
}

#[test]
fn init_rotates_producer_id_when_epochs_are_exhausted() {
    let mut broker = TestBroker::new();
    let last = init_until_last_epoch(&mut broker);
    assert_eq!(last, (7_001, LAST_EPOCH));
    assert_eq!(broker.init_producer(), (7_002, 0));
    // A producer that bumps its own last epoch (KIP-360) also gets a new producer id, and a retry of that
    // request returns the same id.
    let last = init_until_last_epoch(&mut broker);
    let next = producer_from(broker.call(init_request(ID, Some(last))));
    assert_eq!(next, Ok((7_003, 0)));
    assert_eq!(producer_from(broker.call(init_request(ID, Some(last)))), next);
    broker.fail_over();
    assert_eq!(producer_from(broker.call(init_request(ID, Some(last)))), next);
}

#[test]
fn producer_that_timed_out_in_last_epoch_gets_new_producer_id() {
    let mut broker = TestBroker::new();
    let last = init_until_last_epoch(&mut broker);
    broker.add_partition(last);
    broker.advance_clock(i64::from(TIMEOUT_MS));
    broker.write_markers();
    assert_eq!(producer_from(broker.call(init_request(ID, Some(last)))), Ok((7_002, 0)));
}

#[test]
fn end_txn_rotates_producer_id_when_epochs_are_exhausted() {
    for commit in [true, false] {
        let mut broker = TestBroker::new();
        let last = init_until_last_epoch(&mut broker);
        broker.add_partition(last);
        let next = producer_from(broker.end_txn(last, commit, END_TXN_V5));
        assert_eq!(next, Ok((7_002, 0)));
        assert_eq!(
            producer_from(broker.end_txn(last, commit, END_TXN_V5)),
            next,
            "a retry gets the same reply"
        );
        assert_eq!(
            producer_from(broker.end_txn(last, !commit, END_TXN_V5)),
            Err(ErrorCode::INVALID_TXN_STATE)
        );
        broker.fail_over();
        assert_eq!(producer_from(broker.end_txn(last, commit, END_TXN_V5)), next, "also after a failover");
        assert_eq!(broker.add_partition((7_002, 0)), ErrorCode::NONE);
    }
}

#[test]
fn end_txn_before_version_5_keeps_last_epoch() {
    let mut broker = TestBroker::new();
    let last = init_until_last_epoch(&mut broker);
    broker.add_partition(last);
    assert_eq!(error_code(broker.end_txn(last, true, END_TXN_V4)), ErrorCode::NONE);
    assert_eq!(broker.add_partition(last), ErrorCode::NONE);
}

#[test]
fn producer_never_gets_epoch_reserved_for_fencing() {
    let mut broker = TestBroker::new();
    let last = init_until_last_epoch(&mut broker);
    broker.add_partition(last);
    broker.advance_clock(i64::from(TIMEOUT_MS));
    assert_eq!(broker.marker_requests[0].producer_epoch, i16::MAX, "the marker uses the reserved epoch");
    broker.write_markers();
    // The producer's own abort succeeds and returns a new producer id. A retry returns the same id.
    let next = producer_from(broker.end_txn(last, false, END_TXN_V5));
    assert_eq!(next, Ok((7_002, 0)));
    assert_eq!(producer_from(broker.end_txn(last, false, END_TXN_V5)), next);
    assert_eq!(broker.add_partition((7_002, 0)), ErrorCode::NONE);
}

/// Checks that the scenario fails when its mutant is enabled.
#[cfg(feature = "mutants")]
#[test]
fn scenarios_kill_their_mutants() {
    let scenario = fenced_producer_end_txn_is_not_mistaken_for_a_retry;
    let guard = chronik_mutants::inject(chronik_mutants::Mutant::ZombieEndsTransaction);
    let outcome = std::panic::catch_unwind(scenario);
    drop(guard);
    assert!(outcome.is_err(), "zombie-ends-transaction survives");
}
