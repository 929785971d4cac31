//! Every status against every request: the code that Kafka's coordinator answers.

use chronik_coordinator::transactions::TransactionStatus;
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::init_producer_id::InitProducerIdRequest;

use super::harness::*;

/// A test broker whose transactional id stands there, and the producer that brought it there by ends of this version.
/// The epoch is 3, so that there are older ones.
fn voter_status(status: TransactionStatus, version: i16) -> (TestBroker, Producer) {
    let mut broker = TestBroker::new();
    let mut producer = broker.init();
    for _ in 0..3 {
        producer = broker.init();
    }
    assert_eq!(producer, (7_001, 3));
    if status != TransactionStatus::Empty {
        assert_eq!(broker.add(producer), ErrorCode::NONE);
    }
    let commit = matches!(status, TransactionStatus::PrepareCommit | TransactionStatus::CompleteCommit);
    if status.is_prepared() {
        broker.send(end(ID, producer, commit, version));
    } else if !matches!(status, TransactionStatus::Empty | TransactionStatus::Ongoing) {
        broker.end(producer, commit, version);
    }
    assert_eq!(broker.status(), Some(status));
    (broker, producer)
}

/// The answers of one status, by request.
struct Row {
    status: TransactionStatus,
    init: i16,
    init_claim: i16,
    init_stale: i16,
    add: i16,
    offsets: i16,
    verify: i16,
    verify_other: i16,
    commit: i16,
    abort: i16,
    commit_raising: i16,
    abort_raising: i16,
    commit_again: i16,
    abort_again: i16,
}

#[rustfmt::skip]
const TABLE: [Row; 6] = [
    Row { status: TransactionStatus::Empty, init: 0, init_claim: 0, init_stale: 90, add: 0, offsets: 0,
        verify: 120, verify_other: 120, commit: 48, abort: 48,
        commit_raising: 48, abort_raising: 0, commit_again: 90, abort_again: 90 },
    Row { status: TransactionStatus::Ongoing, init: 51, init_claim: 51, init_stale: 90, add: 0, offsets: 0,
        verify: 0, verify_other: 120, commit: 0, abort: 0,
        commit_raising: 0, abort_raising: 0, commit_again: 90, abort_again: 90 },
    Row { status: TransactionStatus::PrepareCommit, init: 51, init_claim: 51, init_stale: 51, add: 51, offsets: 51,
        verify: 51, verify_other: 51, commit: 51, abort: 48,
        commit_raising: 90, abort_raising: 90, commit_again: 90, abort_again: 90 },
    Row { status: TransactionStatus::PrepareAbort, init: 51, init_claim: 51, init_stale: 51, add: 51, offsets: 51,
        verify: 51, verify_other: 51, commit: 48, abort: 51,
        commit_raising: 90, abort_raising: 90, commit_again: 90, abort_again: 90 },
    Row { status: TransactionStatus::CompleteCommit, init: 0, init_claim: 0, init_stale: 90, add: 0, offsets: 0,
        verify: 120, verify_other: 120, commit: 0, abort: 48,
        commit_raising: 48, abort_raising: 0, commit_again: 90, abort_again: 90 },
    Row { status: TransactionStatus::CompleteAbort, init: 0, init_claim: 0, init_stale: 90, add: 0, offsets: 0,
        verify: 120, verify_other: 120, commit: 48, abort: 0,
        commit_raising: 48, abort_raising: 0, commit_again: 90, abort_again: 90 },
];

#[test]
fn every_status_answers_every_request_as_kafka_does() {
    for row in TABLE {
        let producer = (7_001, 3);
        let before = (producer.0, producer.1 - 1);
        let cases = [
            ("init", init(ID, None), row.init),
            ("init_claim", init(ID, Some(producer)), row.init_claim),
            ("init_stale", init(ID, Some(before)), row.init_stale),
            ("add", add(ID, producer, &[("t", 0)], 3), row.add),
            ("add more", add(ID, producer, &[("t", 1), ("u", 0)], 3), row.add),
            ("add by a broker", add(ID, producer, &[("t", 1)], 5), row.add),
            ("offsets", add_offsets(ID, producer, 3), row.offsets),
            ("verify", verify(ID, producer, &[("t", 0)]), row.verify),
            ("verify_other", verify(ID, producer, &[("t", 9)]), row.verify_other),
            ("commit", end(ID, producer, true, KEEPING), row.commit),
            ("abort", end(ID, producer, false, KEEPING), row.abort),
            ("commit_raising", end(ID, producer, true, RAISING), row.commit_raising),
            ("abort_raising", end(ID, producer, false, RAISING), row.abort_raising),
            ("commit_again", end(ID, before, true, RAISING), row.commit_again),
            ("abort_again", end(ID, before, false, RAISING), row.abort_again),
        ];
        for (name, request, expected) in cases {
            let (mut broker, _) = voter_status(row.status, KEEPING);
            let rejected = expected != 0 && name != "init" && name != "init_claim";
            let records = broker.records;
            let actual = error_code(broker.call(request));
            assert_eq!(actual, ErrorCode(expected), "{name} while {:?}", row.status);
            assert!(
                !rejected || broker.records == records,
                "{name} while {:?}: refused yet on record",
                row.status
            );
        }
    }
}

#[test]
fn an_end_that_raised_the_epoch_is_answered_again() {
    let before = (7_001, 3);
    let present = (7_001, 4);
    for (status, commit_again, abort_again, commit, abort) in [
        (TransactionStatus::PrepareCommit, 51, 48, 90, 90),
        (TransactionStatus::PrepareAbort, 48, 51, 90, 90),
        (TransactionStatus::CompleteCommit, 0, 48, 48, 0),
        (TransactionStatus::CompleteAbort, 48, 0, 48, 0),
    ] {
        for (producer, committed, expected) in [
            (before, true, commit_again),
            (before, false, abort_again),
            (present, true, commit),
            (present, false, abort),
        ] {
            let (mut broker, _) = voter_status(status, RAISING);
            let reply = broker.call(end(ID, producer, committed, RAISING));
            assert_eq!(error_code(reply), ErrorCode(expected), "{producer:?} {committed} while {status:?}");
        }
    }
}

#[test]
fn a_producer_of_another_id_or_epoch_is_refused_in_every_status() {
    for row in TABLE {
        let wrong_id = (6_999, 3);
        let stale = (7_001, 2);
        let ahead = (7_001, 4);
        for (request, expected) in [
            (add(ID, wrong_id, &[("t", 0)], 3), 49),
            (verify(ID, wrong_id, &[("t", 0)]), 49),
            (add_offsets(ID, wrong_id, 3), 49),
            (end(ID, wrong_id, true, KEEPING), 49),
            (end(ID, wrong_id, true, RAISING), 49),
            (add(ID, stale, &[("t", 0)], 3), 90),
            (add(ID, ahead, &[("t", 0)], 3), 90),
            (verify(ID, stale, &[("t", 0)]), 90),
            (add_offsets(ID, stale, 3), 90),
            (end(ID, stale, true, KEEPING), 90),
            (end(ID, ahead, false, KEEPING), 90),
            (end(ID, ahead, false, RAISING), 90),
        ] {
            let (mut broker, _) = voter_status(row.status, KEEPING);
            let text = format!("{request:?} while {:?}", row.status);
            assert_eq!(error_code(broker.call(request)), ErrorCode(expected), "{text}");
        }
    }
}

#[test]
fn an_unknown_transactional_id_has_no_producer() {
    let mut broker = TestBroker::new();
    let producer = (7_001, 0);
    for request in [
        add(ID, producer, &[("t", 0)], 3),
        verify(ID, producer, &[("t", 0)]),
        add_offsets(ID, producer, 3),
        end(ID, producer, true, KEEPING),
        end(ID, producer, true, RAISING),
    ] {
        assert_eq!(error_code(broker.call(request)), ErrorCode::INVALID_PRODUCER_ID_MAPPING);
    }
    // Kafka gives a new producer id to whoever comes back to an id that has expired.
    assert_eq!(initialised(broker.call(init(ID, Some((12, 5))))), Ok((7_001, 0)));
}

#[test]
fn malformed_requests_are_told_so() {
    let mut broker = TestBroker::new();
    let producer = broker.init();
    for request in [
        init("", None),
        init(ID, Some((-1, 3))),
        init(ID, Some((7_001, -1))),
        add("", producer, &[("t", 0)], 3),
        verify("", producer, &[("t", 0)]),
        add_offsets("", producer, 3),
        end("", producer, true, KEEPING),
        end("", producer, true, RAISING),
    ] {
        assert_eq!(error_code(broker.call(request)), ErrorCode::INVALID_REQUEST);
    }
    for timeout_ms in [0, -1, broker.config.timeout_ms_max + 1, i32::MAX] {
        let request = InitProducerIdRequest {
            transactional_id: Some(ID.to_owned()),
            transaction_timeout_ms: timeout_ms,
            ..Default::default()
        };
        let request = chronik_coordinator::transactions::TransactionRequest::InitProducerId {
            request,
            version: INIT,
            fresh_producer_id: None,
        };
        assert_eq!(error_code(broker.call(request)), ErrorCode::INVALID_TRANSACTION_TIMEOUT);
    }
}

#[test]
fn old_requests_do_not_hear_of_fenced_producers() {
    let (old, new) = (ErrorCode::INVALID_PRODUCER_EPOCH, ErrorCode::PRODUCER_FENCED);
    let (mut broker, producer) = voter_status(TransactionStatus::Empty, KEEPING);
    let stale = (producer.0, producer.1 - 2);
    for (version, expected) in [(3, old), (4, new), (5, new)] {
        assert_eq!(error_code(broker.call(init_at(ID, Some(stale), version))), expected);
    }
    for (version, expected) in [(0, old), (1, old), (2, new), (3, new)] {
        assert_eq!(error_code(broker.call(add(ID, stale, &[("t", 0)], version))), expected);
        assert_eq!(error_code(broker.call(add_offsets(ID, stale, version))), expected);
        assert_eq!(error_code(broker.call(end(ID, stale, true, version))), expected);
    }
}
