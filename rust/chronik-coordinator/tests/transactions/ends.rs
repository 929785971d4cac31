//! The way from a decision to its end: markers, reports, and who waits for them.

use chronik_coordinator::coordinator::Coordinator;
use chronik_coordinator::transactions::TransactionStatus;
use chronik_wire::error_code::ErrorCode;

use super::harness::*;

/// A transaction over three partitions.
fn open(broker: &mut TestBroker) -> Producer {
    let producer = broker.init();
    assert_eq!(
        error_code(broker.call(add(ID, producer, &[("t", 0), ("t", 1), ("u", 0)], 3))),
        ErrorCode::NONE
    );
    producer
}

#[test]
fn the_answer_comes_when_every_marker_is_written() {
    for (commit, version) in [(true, KEEPING), (false, KEEPING), (true, RAISING), (false, RAISING)] {
        let mut broker = TestBroker::new();
        let producer = open(&mut broker);
        let request_id = broker.send(end(ID, producer, commit, version));
        let order = broker.marker_requests.pop().expect("an order");
        assert_eq!((order.commit, order.partitions.len()), (commit, 3));
        for partition in &order.partitions {
            assert!(!broker.replies.contains_key(&request_id), "a marker is missing");
            assert!(broker.status().is_some_and(TransactionStatus::is_prepared));
            broker.report(&order, std::slice::from_ref(partition));
        }
        let reply = broker.replies.remove(&request_id).expect("the answer");
        assert_eq!(error_code(reply), ErrorCode::NONE);
        let done = if commit { TransactionStatus::CompleteCommit } else { TransactionStatus::CompleteAbort };
        assert_eq!(broker.status(), Some(done));
        assert_eq!(broker.machine.take_markers(), []);
    }
}

#[test]
fn offsets_of_groups_get_a_marker_too() {
    let mut broker = TestBroker::new();
    let producer = broker.init();
    assert_eq!(error_code(broker.call(add_offsets(ID, producer, 3))), ErrorCode::NONE);
    broker.send(end(ID, producer, true, KEEPING));
    let partitions: Vec<_> =
        broker.marker_requests[0].partitions.iter().map(|(topic, id)| (&**topic, id.0)).collect();
    assert_eq!(partitions, [("__consumer_offsets", 3)]);
}

#[test]
fn reports_about_other_transactions_are_ignored() {
    let mut broker = TestBroker::new();
    let producer = open(&mut broker);
    broker.send(end(ID, producer, true, RAISING));
    let order = broker.marker_requests.pop().expect("an order");
    let mut other = order.clone();
    other.producer_epoch -= 1;
    broker.report(&other, &order.partitions);
    other = order.clone();
    other.producer_id += 1;
    broker.report(&other, &order.partitions);
    other = order.clone();
    other.transactional_id = "unknown".into();
    broker.report(&other, &order.partitions);
    assert_eq!(broker.status(), Some(TransactionStatus::PrepareCommit));
    broker.report(&order, &order.partitions);
    assert_eq!(broker.status(), Some(TransactionStatus::CompleteCommit));
    let records = broker.records;
    broker.report(&order, &order.partitions);
    assert_eq!(broker.records, records, "a report that comes twice changes nothing");
}

#[test]
fn a_transaction_without_partitions_ends_at_once() {
    let mut broker = TestBroker::new();
    let producer = broker.init();
    assert_eq!(error_code(broker.call(add(ID, producer, &[("t", 0)], 3))), ErrorCode::NONE);
    broker.end(producer, true, KEEPING);
    let request_id = broker.send(end(ID, producer, false, RAISING));
    let next = initialised(broker.replies.remove(&request_id).expect("an answer at once"));
    assert_eq!(next, Ok((producer.0, 1)));
    assert!(broker.marker_requests.is_empty());
    assert_eq!(broker.status(), Some(TransactionStatus::CompleteAbort));
}

#[test]
fn whoever_waits_too_long_is_told_to_come_again() {
    let mut broker = TestBroker::new();
    let producer = open(&mut broker);
    let request_id = broker.send(end(ID, producer, true, KEEPING));
    broker.advance(broker.config.end_wait_ms_max - 1);
    assert!(!broker.replies.contains_key(&request_id));
    broker.advance(1);
    let reply = broker.replies.remove(&request_id).expect("an answer in time");
    assert_eq!(error_code(reply), ErrorCode::CONCURRENT_TRANSACTIONS);
    assert_eq!(broker.machine.next_deadline_ms(), None, "nothing else is due");
    broker.write_markers();
    assert_eq!(error_code(broker.end(producer, true, KEEPING)), ErrorCode::NONE);
}

#[test]
fn a_partition_added_twice_leaves_one_record() {
    let mut broker = TestBroker::new();
    let producer = open(&mut broker);
    let records = broker.records;
    assert_eq!(error_code(broker.call(add(ID, producer, &[("u", 0), ("t", 1)], 3))), ErrorCode::NONE);
    assert_eq!(broker.records, records);
    assert_eq!(error_code(broker.call(add(ID, producer, &[("u", 1)], 3))), ErrorCode::NONE);
    assert_eq!(broker.records, records + 1);
}
