//! Epochs: how they rise, how a lost answer is repeated, and what happens when they are used up.

use chronik_coordinator::transactions::{TransactionReply, TransactionRequest, TransactionStatus};
use chronik_wire::error_code::ErrorCode;

use super::harness::*;

/// The last epoch a producer is given.
const LAST: i16 = i16::MAX - 1;

/// A producer at its last epoch.
fn at_last_epoch(broker: &mut TestBroker) -> Producer {
    let mut producer = broker.init();
    while producer.1 < LAST {
        producer = broker.init();
    }
    producer
}

#[test]
fn every_new_producer_fences_the_one_before() {
    let mut broker = TestBroker::new();
    let first = broker.init();
    assert_eq!(first, (7_001, 0));
    let second = broker.init();
    assert_eq!(second, (7_001, 1));
    assert_eq!(broker.add(first), ErrorCode::PRODUCER_FENCED);
    assert_eq!(broker.add(second), ErrorCode::NONE);
}

#[test]
fn a_fresh_producer_id_is_asked_for_only_when_needed() {
    let mut broker = TestBroker::new();
    let request_id = broker.send(init(ID, None));
    assert_eq!(broker.replies.remove(&request_id), Some(TransactionReply::ProducerIdNeeded));
    assert_eq!(broker.records, 0, "nothing has changed");
    let first = broker.init();
    let TransactionRequest::InitProducerId { request, version, .. } = init(ID, None) else { unreachable!() };
    let request = TransactionRequest::InitProducerId { request, version, fresh_producer_id: Some(99) };
    assert_eq!(initialised(broker.call(request)), Ok((first.0, 1)), "the offered id is not taken");
}

#[test]
fn a_producer_that_goes_on_may_ask_again_even_after_a_failover() {
    let mut broker = TestBroker::new();
    let first = broker.init();
    let second = initialised(broker.call(init(ID, Some(first))));
    assert_eq!(second, Ok((first.0, 1)));
    for _ in 0..3 {
        assert_eq!(initialised(broker.call(init(ID, Some(first)))), second, "the answer was lost");
        broker.fail_over();
    }
    // Once another producer has begun, the first is fenced.
    broker.init();
    assert_eq!(initialised(broker.call(init(ID, Some(first)))), Err(ErrorCode::PRODUCER_FENCED));
    assert_eq!(initialised(broker.call(init(ID, Some((first.0, 1))))), Err(ErrorCode::PRODUCER_FENCED));
}

#[test]
fn a_replaced_producer_does_not_take_the_end_of_its_successor_for_its_own() {
    for commit in [true, false] {
        let mut broker = TestBroker::new();
        let first = broker.init();
        let second = broker.init();
        broker.add(second);
        assert_eq!(error_code(broker.end(second, commit, KEEPING)), ErrorCode::NONE);
        // Its epoch is one below that of the successor, as if its own end had raised it.
        assert_eq!(initialised(broker.end(first, commit, RAISING)), Err(ErrorCode::PRODUCER_FENCED));
    }
}

#[test]
fn a_stale_producer_cannot_abort_the_transaction_of_its_successor() {
    let mut broker = TestBroker::new();
    let first = broker.init();
    let second = broker.init();
    broker.add(second);
    assert_eq!(initialised(broker.call(init(ID, Some(first)))), Err(ErrorCode::PRODUCER_FENCED));
    assert_eq!(broker.status(), Some(TransactionStatus::Ongoing));
}

#[test]
fn a_new_producer_aborts_the_open_transaction_first() {
    let mut broker = TestBroker::new();
    let first = broker.init();
    broker.add(first);
    assert_eq!(initialised(broker.call(init(ID, None))), Err(ErrorCode::CONCURRENT_TRANSACTIONS));
    assert_eq!(broker.status(), Some(TransactionStatus::PrepareAbort));
    assert_eq!(initialised(broker.call(init(ID, None))), Err(ErrorCode::CONCURRENT_TRANSACTIONS));
    let order = broker.marker_requests.pop().expect("one order");
    assert!(broker.marker_requests.is_empty(), "asking again orders nothing");
    assert_eq!((order.producer_id, order.producer_epoch, order.commit), (first.0, 1, false));
    broker.report(&order, &order.partitions);
    assert_eq!(broker.status(), Some(TransactionStatus::CompleteAbort));
    assert_eq!(broker.init(), (first.0, 2), "raised once to fence and once to give");
}

#[test]
fn the_end_raises_the_epoch_from_version_5_on() {
    let mut broker = TestBroker::new();
    let mut producer = broker.init();
    for commit in [true, false, true] {
        broker.add(producer);
        let next = initialised(broker.end(producer, commit, RAISING)).expect("ended");
        assert_eq!(next, (producer.0, producer.1 + 1));
        assert_eq!(broker.add(producer), ErrorCode::PRODUCER_FENCED, "what comes late is fenced");
        producer = next;
    }
}

#[test]
fn the_marker_carries_the_raised_epoch() {
    for (version, expected) in [(KEEPING, (0, 0)), (RAISING, (1, 2))] {
        let mut broker = TestBroker::new();
        let producer = broker.init();
        broker.add(producer);
        broker.send(end(ID, producer, true, version));
        let order = &broker.marker_requests[0];
        assert_eq!((order.producer_epoch, order.transaction_version), expected);
    }
}

#[test]
fn used_up_epochs_lead_to_a_new_producer_id_when_a_producer_begins() {
    let mut broker = TestBroker::new();
    let last = at_last_epoch(&mut broker);
    assert_eq!(last, (7_001, LAST));
    assert_eq!(broker.init(), (7_002, 0));
    // The same for a producer that goes on, which may ask again.
    let last = at_last_epoch(&mut broker);
    let next = initialised(broker.call(init(ID, Some(last))));
    assert_eq!(next, Ok((7_003, 0)));
    assert_eq!(initialised(broker.call(init(ID, Some(last)))), next);
    broker.fail_over();
    assert_eq!(initialised(broker.call(init(ID, Some(last)))), next);
}

#[test]
fn a_producer_whose_time_was_up_in_its_last_epoch_goes_on_under_a_new_producer_id() {
    let mut broker = TestBroker::new();
    let last = at_last_epoch(&mut broker);
    broker.add(last);
    broker.advance(i64::from(TIMEOUT_MS));
    broker.write_markers();
    assert_eq!(initialised(broker.call(init(ID, Some(last)))), Ok((7_002, 0)));
}

#[test]
fn used_up_epochs_lead_to_a_new_producer_id_when_a_transaction_ends() {
    for commit in [true, false] {
        let mut broker = TestBroker::new();
        let last = at_last_epoch(&mut broker);
        broker.add(last);
        let next = initialised(broker.end(last, commit, RAISING));
        assert_eq!(next, Ok((7_002, 0)));
        assert_eq!(initialised(broker.end(last, commit, RAISING)), next, "asked again");
        assert_eq!(initialised(broker.end(last, !commit, RAISING)), Err(ErrorCode::INVALID_TXN_STATE));
        broker.fail_over();
        assert_eq!(initialised(broker.end(last, commit, RAISING)), next, "asked another coordinator");
        assert_eq!(broker.add((7_002, 0)), ErrorCode::NONE);
    }
}

#[test]
fn the_old_end_keeps_the_last_epoch() {
    let mut broker = TestBroker::new();
    let last = at_last_epoch(&mut broker);
    broker.add(last);
    assert_eq!(error_code(broker.end(last, true, KEEPING)), ErrorCode::NONE);
    assert_eq!(broker.add(last), ErrorCode::NONE);
}

#[test]
fn nobody_is_given_the_epoch_kept_back_for_fencing() {
    let mut broker = TestBroker::new();
    let last = at_last_epoch(&mut broker);
    broker.add(last);
    broker.advance(i64::from(TIMEOUT_MS));
    assert_eq!(
        broker.marker_requests[0].producer_epoch,
        i16::MAX,
        "the marker still has an epoch to fence with"
    );
    broker.write_markers();
    // The producer learns of the abort by trying its own; it goes on under a new id, and may ask again.
    let next = initialised(broker.end(last, false, RAISING));
    assert_eq!(next, Ok((7_002, 0)));
    assert_eq!(initialised(broker.end(last, false, RAISING)), next);
    assert_eq!(broker.add((7_002, 0)), ErrorCode::NONE);
}

/// With its bug planted the scenario fails.
#[cfg(feature = "mutants")]
#[test]
fn the_scenarios_above_kill_their_bugs() {
    let scenario = a_replaced_producer_does_not_take_the_end_of_its_successor_for_its_own;
    let guard = chronik_mutants::inject(chronik_mutants::Mutant::ZombieEndsTransaction);
    let outcome = std::panic::catch_unwind(scenario);
    drop(guard);
    assert!(outcome.is_err(), "zombie-ends-transaction survives");
}
