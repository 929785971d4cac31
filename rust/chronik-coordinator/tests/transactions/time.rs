//! Time: open transactions that last too long, transactional ids that nobody uses.

use chronik_coordinator::coordinator::{Coordinator, Inputs};
use chronik_coordinator::transactions::{
    TransactionReply, TransactionRequest, TransactionStatus, TransactionsConfig,
};
use chronik_wire::error_code::ErrorCode;

use super::harness::*;

#[test]
fn a_transaction_that_lasts_too_long_is_aborted_and_its_producer_fenced() {
    let mut broker = TestBroker::new();
    let producer = broker.init();
    broker.add(producer);
    broker.advance(i64::from(TIMEOUT_MS) / 2);
    // More partitions do not give more time.
    broker.call(add(ID, producer, &[("t", 1)], 3));
    broker.advance(i64::from(TIMEOUT_MS) / 2 - 1);
    assert_eq!(broker.status(), Some(TransactionStatus::Ongoing));
    broker.advance(1);
    assert_eq!(broker.status(), Some(TransactionStatus::PrepareAbort));
    let order = &broker.marker_requests[0];
    assert_eq!((order.producer_epoch, order.commit, order.partitions.len()), (1, false, 2));
    assert_eq!(error_code(broker.end(producer, true, KEEPING)), ErrorCode::PRODUCER_FENCED);
    broker.write_markers();
    assert_eq!(error_code(broker.end(producer, true, KEEPING)), ErrorCode::PRODUCER_FENCED);
    assert_eq!(error_code(broker.end(producer, true, RAISING)), ErrorCode::INVALID_TXN_STATE);
    // From version 5 on the producer can make the abort its own, and goes on with the epoch that fenced it.
    assert_eq!(initialised(broker.end(producer, false, RAISING)), Ok((producer.0, 1)));
    assert_eq!(broker.add((producer.0, 1)), ErrorCode::NONE);
}

#[test]
fn a_new_coordinator_gives_an_open_transaction_its_whole_time() {
    let mut broker = TestBroker::new();
    let producer = broker.init();
    broker.add(producer);
    broker.advance(i64::from(TIMEOUT_MS) - 1);
    broker.fail_over();
    broker.advance(i64::from(TIMEOUT_MS) - 1);
    assert_eq!(broker.status(), Some(TransactionStatus::Ongoing));
    broker.advance(1);
    assert_eq!(broker.status(), Some(TransactionStatus::PrepareAbort));
}

#[test]
fn an_idle_transactional_id_is_forgotten() {
    for used in [false, true] {
        let mut broker = TestBroker::new();
        let producer = broker.init();
        if used {
            broker.add(producer);
            broker.end(producer, true, KEEPING);
        }
        let expiration_ms = broker.config.id_expiration_ms;
        broker.advance(expiration_ms - 1);
        assert!(broker.status().is_some());
        // The time already gone counts for the next coordinator too.
        broker.fail_over();
        broker.advance(1);
        assert_eq!(broker.status(), None);
        assert_eq!(broker.machine.next_deadline_ms(), None);
        assert_eq!(broker.add(producer), ErrorCode::INVALID_PRODUCER_ID_MAPPING);
    }
}

#[test]
fn nothing_open_or_decided_is_forgotten() {
    for decided in [false, true] {
        let mut broker = TestBroker::new();
        let producer = broker.init();
        broker.add(producer);
        if decided {
            broker.send(end(ID, producer, true, KEEPING));
        }
        broker.advance(2 * broker.config.id_expiration_ms);
        assert!(broker.status().is_some_and(TransactionStatus::is_prepared));
    }
}

#[test]
fn use_begins_the_expiry_anew() {
    let mut broker = TestBroker::new();
    broker.init();
    broker.advance(broker.config.id_expiration_ms - 1);
    broker.init();
    broker.advance(broker.config.id_expiration_ms - 1);
    assert!(broker.status().is_some());
}

#[test]
fn a_new_setting_moves_the_expiry() {
    let mut broker = TestBroker::new();
    broker.init();
    let config = TransactionsConfig { id_expiration_ms: 10_000, ..broker.config };
    broker.machine.configure(config);
    broker.advance(9_999);
    assert!(broker.status().is_some());
    broker.advance(1);
    assert_eq!(broker.status(), None);
}

#[test]
fn a_wall_clock_set_back_makes_no_record_older() {
    let mut broker = TestBroker::new();
    let producer = broker.init();
    let began_ms = inputs(broker.now_ms).wall_ms;
    broker.now_ms += 1;
    broker.send_at(add(ID, producer, &[("t", 0)], 3), Inputs { wall_ms: 5, ..inputs(broker.now_ms) });
    let TransactionReply::Describe(described) =
        broker.call(TransactionRequest::Describe { transactional_id: ID.to_owned() })
    else {
        panic!("not described")
    };
    assert_eq!(described.transaction_start_time_ms, began_ms);
    // Nor does it shorten or lengthen what the broker clock decides.
    broker.advance(i64::from(TIMEOUT_MS) - 1);
    assert_eq!(broker.status(), Some(TransactionStatus::Ongoing));
    broker.advance(1);
    assert_eq!(broker.status(), Some(TransactionStatus::PrepareAbort));
}
