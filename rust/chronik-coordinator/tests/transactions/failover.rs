//! Tests for coordinator failover at each step of a transaction. The new coordinator completes a prepared
//! transaction and leaves an ongoing one open.

use chronik_coordinator::transactions::{TransactionRequest, TransactionStatus};
use chronik_wire::error_code::ErrorCode;

use super::harness::*;

const PARTITIONS: [(&str, i32); 3] = [("t", 0), ("t", 1), ("u", 0)];

/// Retries a request on CONCURRENT_TRANSACTIONS, as clients do, and writes the pending markers between
/// attempts.
fn retry_until_success(broker: &mut TestBroker, request: &TransactionRequest) -> Producer {
    for _ in 0..4 {
        let reply = broker.call(request.clone());
        match producer_from(reply) {
            Ok(producer) => return producer,
            Err(ErrorCode::CONCURRENT_TRANSACTIONS) => broker.write_markers(),
            Err(code) => panic!("{code}"),
        }
    }
    panic!("still CONCURRENT_TRANSACTIONS after four attempts");
}

#[test]
fn transaction_completes_after_failover_at_any_step() {
    // `steps` is the progress before the failover: nothing (0), partitions added (1), EndTxn sent (2), and
    // one, two or all three markers written (3 to 5).
    for steps in 0..=5 {
        for (commit, version) in
            [(true, END_TXN_V4), (false, END_TXN_V4), (true, END_TXN_V5), (false, END_TXN_V5)]
        {
            let mut broker = TestBroker::new();
            let producer = broker.init_producer();
            let mut request_id = None;
            if steps >= 1 {
                assert_eq!(
                    error_code(broker.call(add_partitions_request(ID, producer, &PARTITIONS, 3))),
                    ErrorCode::NONE
                );
            }
            if steps >= 2 {
                request_id = Some(broker.send(end_txn_request(ID, producer, commit, version)));
            }
            if steps >= 3 {
                let markers = broker.marker_requests[0].clone();
                broker.report_markers(&markers, &markers.partitions[..steps - 2]);
            }
            let replied = request_id.is_some_and(|request_id| broker.replies.contains_key(&request_id));
            assert_eq!(replied, steps == 5, "EndTxn gets its reply only after all markers are reported");
            let before = broker.transaction_status();

            broker.fail_over();
            assert_eq!(broker.transaction_status(), before);
            match steps {
                0 | 1 => {
                    assert!(broker.marker_requests.is_empty(), "no transaction is prepared");
                    assert_eq!(
                        error_code(broker.call(add_partitions_request(ID, producer, &PARTITIONS, 3))),
                        ErrorCode::NONE
                    );
                }
                2..=4 => {
                    let markers = &broker.marker_requests[0];
                    assert_eq!(
                        (markers.commit, markers.partitions.len()),
                        (commit, 3),
                        "all markers are requested again"
                    );
                }
                _ => assert!(broker.marker_requests.is_empty(), "the transaction is already complete"),
            }
            let next = retry_until_success(&mut broker, &end_txn_request(ID, producer, commit, version));
            let completed =
                if commit { TransactionStatus::CompleteCommit } else { TransactionStatus::CompleteAbort };
            assert_eq!(broker.transaction_status(), Some(completed), "after {steps} steps");
            if version == END_TXN_V5 {
                assert_eq!(next, (producer.0, 1), "the failover does not affect the new epoch");
                assert_eq!(broker.add_partition(next), ErrorCode::NONE);
            } else {
                assert_eq!(broker.add_partition(producer), ErrorCode::NONE);
            }
        }
    }
}

#[test]
fn abort_caused_by_new_producer_continues_after_failover() {
    let mut broker = TestBroker::new();
    let first = broker.init_producer();
    broker.add_partition(first);
    assert_eq!(error_code(broker.call(init_request(ID, None))), ErrorCode::CONCURRENT_TRANSACTIONS);
    broker.fail_over();
    assert_eq!(error_code(broker.call(init_request(ID, None))), ErrorCode::CONCURRENT_TRANSACTIONS);
    broker.write_markers();
    assert_eq!(broker.init_producer(), (first.0, 2));
}

#[test]
fn uncommitted_prepare_record_has_no_effect_after_failover() {
    let mut broker = TestBroker::new();
    let first = broker.init_producer();
    broker.add_partition(first);
    let state = broker.follower.clone();
    broker.send(end_txn_request(ID, first, true, END_TXN_V4));
    // The PrepareCommit record was never committed, so the next coordinator starts from the earlier state.
    let mut next = TestBroker::from_state(state, broker.config, broker.now_ms);
    assert!(next.marker_requests.is_empty());
    assert_eq!(next.transaction_status(), Some(TransactionStatus::Ongoing));
    assert_eq!(error_code(next.end_txn(first, false, END_TXN_V4)), ErrorCode::NONE);
    assert_eq!(next.transaction_status(), Some(TransactionStatus::CompleteAbort));
}
