//! Tests for completing a prepared transaction: marker requests, the reports of written markers, and the
//! EndTxn request that waits for them.

use chronik_coordinator::coordinator::Coordinator;
use chronik_coordinator::transactions::TransactionStatus;
use chronik_wire::error_code::ErrorCode;

use super::harness::*;

/// Initializes a producer and starts a transaction with three partitions.
fn begin_transaction(broker: &mut TestBroker) -> Producer {
    let producer = broker.init_producer();
    assert_eq!(
        error_code(broker.call(add_partitions_request(ID, producer, &[("t", 0), ("t", 1), ("u", 0)], 3))),
        ErrorCode::NONE
    );
    producer
}

#[test]
fn end_txn_responds_only_after_all_markers_are_written() {
    for (commit, version) in
        [(true, END_TXN_V4), (false, END_TXN_V4), (true, END_TXN_V5), (false, END_TXN_V5)]
    {
        let mut broker = TestBroker::new();
        let producer = begin_transaction(&mut broker);
        let request_id = broker.send(end_txn_request(ID, producer, commit, version));
        let markers = broker.marker_requests.pop().expect("a marker request");
        assert_eq!((markers.commit, markers.partitions.len()), (commit, 3));
        for partition in &markers.partitions {
            assert!(!broker.replies.contains_key(&request_id), "no reply while a marker is missing");
            assert!(broker.transaction_status().is_some_and(TransactionStatus::is_prepared));
            broker.report_markers(&markers, std::slice::from_ref(partition));
        }
        let reply = broker.replies.remove(&request_id).expect("a reply");
        assert_eq!(error_code(reply), ErrorCode::NONE);
        let completed =
            if commit { TransactionStatus::CompleteCommit } else { TransactionStatus::CompleteAbort };
        assert_eq!(broker.transaction_status(), Some(completed));
        assert_eq!(broker.machine.take_marker_requests(), []);
    }
}

#[test]
fn consumer_offsets_partition_gets_a_marker() {
    let mut broker = TestBroker::new();
    let producer = broker.init_producer();
    assert_eq!(error_code(broker.call(add_offsets_request(ID, producer, 3))), ErrorCode::NONE);
    broker.send(end_txn_request(ID, producer, true, END_TXN_V4));
    let partitions: Vec<_> =
        broker.marker_requests[0].partitions.iter().map(|(topic, id)| (&**topic, id.0)).collect();
    assert_eq!(partitions, [("__consumer_offsets", 3)]);
}

#[test]
fn marker_reports_for_other_transactions_are_ignored() {
    let mut broker = TestBroker::new();
    let producer = begin_transaction(&mut broker);
    broker.send(end_txn_request(ID, producer, true, END_TXN_V5));
    let markers = broker.marker_requests.pop().expect("a marker request");
    let mut other = markers.clone();
    other.producer_epoch -= 1;
    broker.report_markers(&other, &markers.partitions);
    other = markers.clone();
    other.producer_id += 1;
    broker.report_markers(&other, &markers.partitions);
    other = markers.clone();
    other.transactional_id = "unknown".into();
    broker.report_markers(&other, &markers.partitions);
    assert_eq!(broker.transaction_status(), Some(TransactionStatus::PrepareCommit));
    broker.report_markers(&markers, &markers.partitions);
    assert_eq!(broker.transaction_status(), Some(TransactionStatus::CompleteCommit));
    let records = broker.records;
    broker.report_markers(&markers, &markers.partitions);
    assert_eq!(broker.records, records, "a duplicate report changes nothing");
}

#[test]
fn abort_without_partitions_completes_immediately() {
    let mut broker = TestBroker::new();
    let producer = broker.init_producer();
    assert_eq!(
        error_code(broker.call(add_partitions_request(ID, producer, &[("t", 0)], 3))),
        ErrorCode::NONE
    );
    broker.end_txn(producer, true, END_TXN_V4);
    let request_id = broker.send(end_txn_request(ID, producer, false, END_TXN_V5));
    let next = producer_from(broker.replies.remove(&request_id).expect("an immediate reply"));
    assert_eq!(next, Ok((producer.0, 1)));
    assert!(broker.marker_requests.is_empty());
    assert_eq!(broker.transaction_status(), Some(TransactionStatus::CompleteAbort));
}

#[test]
fn end_txn_times_out_with_concurrent_transactions() {
    let mut broker = TestBroker::new();
    let producer = begin_transaction(&mut broker);
    let request_id = broker.send(end_txn_request(ID, producer, true, END_TXN_V4));
    broker.advance_clock(broker.config.end_wait_ms_max - 1);
    assert!(!broker.replies.contains_key(&request_id));
    broker.advance_clock(1);
    let reply = broker.replies.remove(&request_id).expect("a reply at the timeout");
    assert_eq!(error_code(reply), ErrorCode::CONCURRENT_TRANSACTIONS);
    assert_eq!(broker.machine.next_deadline_ms(), None, "nothing else is due");
    broker.write_markers();
    assert_eq!(error_code(broker.end_txn(producer, true, END_TXN_V4)), ErrorCode::NONE);
}

#[test]
fn adding_partition_again_writes_no_record() {
    let mut broker = TestBroker::new();
    let producer = begin_transaction(&mut broker);
    let records = broker.records;
    assert_eq!(
        error_code(broker.call(add_partitions_request(ID, producer, &[("u", 0), ("t", 1)], 3))),
        ErrorCode::NONE
    );
    assert_eq!(broker.records, records);
    assert_eq!(
        error_code(broker.call(add_partitions_request(ID, producer, &[("u", 1)], 3))),
        ErrorCode::NONE
    );
    assert_eq!(broker.records, records + 1);
}
