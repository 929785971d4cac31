//! Tests for transaction timeouts and for the expiry of idle transactional ids.

use chronik_coordinator::coordinator::{Coordinator, Inputs};
use chronik_coordinator::transactions::{
    TransactionReply, TransactionRequest, TransactionStatus, TransactionsConfig,
};
use chronik_wire::error_code::ErrorCode;

use super::harness::*;

#[test]
fn timed_out_transaction_is_aborted_and_its_producer_fenced() {
    let mut broker = TestBroker::new();
    let producer = broker.init_producer();
    broker.add_partition(producer);
    broker.advance_clock(i64::from(TIMEOUT_MS) / 2);
    // Adding partitions does not extend the timeout.
    broker.call(add_partitions_request(ID, producer, &[("t", 1)], 3));
    broker.advance_clock(i64::from(TIMEOUT_MS) / 2 - 1);
    assert_eq!(broker.transaction_status(), Some(TransactionStatus::Ongoing));
    broker.advance_clock(1);
    assert_eq!(broker.transaction_status(), Some(TransactionStatus::PrepareAbort));
    let markers = &broker.marker_requests[0];
    assert_eq!((markers.producer_epoch, markers.commit, markers.partitions.len()), (1, false, 2));
    assert_eq!(error_code(broker.end_txn(producer, true, END_TXN_V4)), ErrorCode::PRODUCER_FENCED);
    broker.write_markers();
    assert_eq!(error_code(broker.end_txn(producer, true, END_TXN_V4)), ErrorCode::PRODUCER_FENCED);
    assert_eq!(error_code(broker.end_txn(producer, true, END_TXN_V5)), ErrorCode::INVALID_TXN_STATE);
    // With version 5, the producer's abort is treated as a retry. It succeeds and returns the bumped epoch,
    // with which the producer can continue.
    assert_eq!(producer_from(broker.end_txn(producer, false, END_TXN_V5)), Ok((producer.0, 1)));
    assert_eq!(broker.add_partition((producer.0, 1)), ErrorCode::NONE);
}

#[test]
fn failover_restarts_transaction_timeout() {
    let mut broker = TestBroker::new();
    let producer = broker.init_producer();
    broker.add_partition(producer);
    broker.advance_clock(i64::from(TIMEOUT_MS) - 1);
    broker.fail_over();
    broker.advance_clock(i64::from(TIMEOUT_MS) - 1);
    assert_eq!(broker.transaction_status(), Some(TransactionStatus::Ongoing));
    broker.advance_clock(1);
    assert_eq!(broker.transaction_status(), Some(TransactionStatus::PrepareAbort));
}

#[test]
fn idle_transactional_id_expires() {
    for used in [false, true] {
        let mut broker = TestBroker::new();
        let producer = broker.init_producer();
        if used {
            broker.add_partition(producer);
            broker.end_txn(producer, true, END_TXN_V4);
        }
        let expiration_ms = broker.config.id_expiration_ms;
        broker.advance_clock(expiration_ms - 1);
        assert!(broker.transaction_status().is_some());
        // A failover does not reset the idle time.
        broker.fail_over();
        broker.advance_clock(1);
        assert_eq!(broker.transaction_status(), None);
        assert_eq!(broker.machine.next_deadline_ms(), None);
        assert_eq!(broker.add_partition(producer), ErrorCode::INVALID_PRODUCER_ID_MAPPING);
    }
}

#[test]
fn id_with_ongoing_or_prepared_transaction_does_not_expire() {
    for prepared in [false, true] {
        let mut broker = TestBroker::new();
        let producer = broker.init_producer();
        broker.add_partition(producer);
        if prepared {
            broker.send(end_txn_request(ID, producer, true, END_TXN_V4));
        }
        broker.advance_clock(2 * broker.config.id_expiration_ms);
        assert!(broker.transaction_status().is_some_and(TransactionStatus::is_prepared));
    }
}

#[test]
fn init_resets_transactional_id_expiry() {
    let mut broker = TestBroker::new();
    broker.init_producer();
    broker.advance_clock(broker.config.id_expiration_ms - 1);
    broker.init_producer();
    broker.advance_clock(broker.config.id_expiration_ms - 1);
    assert!(broker.transaction_status().is_some());
}

#[test]
fn changed_expiration_setting_applies_to_existing_ids() {
    let mut broker = TestBroker::new();
    broker.init_producer();
    let config = TransactionsConfig { id_expiration_ms: 10_000, ..broker.config };
    broker.machine.configure(config);
    broker.advance_clock(9_999);
    assert!(broker.transaction_status().is_some());
    broker.advance_clock(1);
    assert_eq!(broker.transaction_status(), None);
}

#[test]
fn timestamps_do_not_decrease_when_wall_clock_goes_back() {
    let mut broker = TestBroker::new();
    let producer = broker.init_producer();
    let began_ms = inputs_at(broker.now_ms).wall_ms;
    broker.now_ms += 1;
    broker.send_with_inputs(
        add_partitions_request(ID, producer, &[("t", 0)], 3),
        Inputs { wall_ms: 5, ..inputs_at(broker.now_ms) },
    );
    let TransactionReply::Describe(described) =
        broker.call(TransactionRequest::Describe { transactional_id: ID.to_owned() })
    else {
        panic!("unexpected reply type")
    };
    assert_eq!(described.transaction_start_time_ms, began_ms);
    // The timeout uses the broker clock, so the change of the wall clock does not affect it.
    broker.advance_clock(i64::from(TIMEOUT_MS) - 1);
    assert_eq!(broker.transaction_status(), Some(TransactionStatus::Ongoing));
    broker.advance_clock(1);
    assert_eq!(broker.transaction_status(), Some(TransactionStatus::PrepareAbort));
}
