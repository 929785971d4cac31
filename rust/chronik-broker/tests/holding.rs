//! Tests of held requests, which wait for a decision of the test before or after they are served.

use std::future::Future;
use std::pin::{Pin, pin};
use std::task::{Context, Waker};
use std::time::Duration;

use crate::harness::client::{fetch_request, produce_request, record_values, single_record};
use crate::harness::{Options, TestCluster, new_connection};
use chronik_broker::CloseReason;
use chronik_broker::holding::{Decision, HeldRequest, InjectedError, RequestHolder, Stage};
use chronik_broker::limits::HOLD_MS_MAX;
use chronik_wire::api::ApiKey;
use chronik_wire::error_code::ErrorCode;
use chronik_wire::types::{NodeId, Offset};

const NODE: NodeId = NodeId(1);

fn cluster_with_holder(before: &[ApiKey], after: &[ApiKey]) -> (TestCluster, RequestHolder) {
    let options = Options::default();
    let mut cluster = TestCluster::start(1, &options);
    cluster.create_topic("orders", 1, &[]);
    (cluster, options.interceptions.holders.add(before.to_vec(), after.to_vec()).expect("a holder"))
}

/// Runs the cluster until the request is held.
fn await_hold(
    cluster: &mut TestCluster,
    holder: &RequestHolder,
    mut request: Pin<&mut impl Future>,
) -> HeldRequest {
    let mut held = None;
    cluster.wait_for("the request is held", |_| {
        assert!(request.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_pending());
        held = held.take().or_else(|| holder.next_request(Duration::ZERO));
        held.is_some()
    });
    held.expect("a held request")
}

fn produce(value: &str) -> chronik_wire::messages::ProduceRequest {
    produce_request("orders", 0, single_record(value), -1, 1_000)
}

#[test]
fn held_produce_is_not_overtaken_and_gets_the_error_of_its_holder() {
    let (mut cluster, holder) = cluster_with_holder(&[ApiKey::Produce], &[]);
    let connection = new_connection(false);
    let mut first = pin!(cluster.start_request_on(&connection, NODE, 9, &produce("first")));
    let mut second = pin!(cluster.start_request_on(&connection, NODE, 9, &produce("second")));
    let held = await_hold(&mut cluster, &holder, first.as_mut());
    assert!(matches!(held.stage, Stage::Arrived));
    assert!(second.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_pending());
    assert!(holder.next_request(Duration::ZERO).is_none(), "the second request waits behind the first");
    assert!(record_values(&cluster.fetch(NODE, "orders", 0, 0)).is_empty());

    let code = ErrorCode::REQUEST_TIMED_OUT;
    let error = Some(InjectedError { code, is_after_serving: true, topic: None, partition: None });
    held.release(Decision { error, ..Decision::default() });
    let response = cluster.run(first).unwrap().unwrap();
    assert_eq!(response.responses[0].partition_responses[0].error_code, code);
    drop(holder);
    cluster.run(second).unwrap();
    assert_eq!(record_values(&cluster.fetch(NODE, "orders", 0, 0)), ["first", "second"]);
}

#[test]
fn dropped_response_leaves_the_record_stored() {
    let (mut cluster, holder) = cluster_with_holder(&[], &[ApiKey::Produce]);
    let mut request = pin!(cluster.start_request(NODE, false, 9, &produce("stored")));
    let held = await_hold(&mut cluster, &holder, request.as_mut());
    held.release(Decision { drops_response: true, ..Decision::default() });
    assert_eq!(cluster.run(request), Err(CloseReason::ResponseDropped));
    assert_eq!(record_values(&cluster.fetch(NODE, "orders", 0, 0)), ["stored"]);
}

#[test]
fn request_that_is_rejected_and_dropped_on_arrival_reaches_neither_the_log_nor_a_later_holder() {
    let options = Options::default();
    let mut cluster = TestCluster::start(1, &options);
    cluster.create_topic("orders", 1, &[]);
    let [first, later] =
        [(); 2].map(|()| options.interceptions.holders.add(vec![ApiKey::Produce], Vec::new()).unwrap());
    let mut request = pin!(cluster.start_request(NODE, false, 9, &produce("refused")));
    let code = ErrorCode::NETWORK_EXCEPTION;
    let error = Some(InjectedError { code, is_after_serving: false, topic: None, partition: None });
    let held = await_hold(&mut cluster, &first, request.as_mut());
    held.release(Decision { error, drops_response: true, ..Decision::default() });
    assert_eq!(cluster.run(request), Err(CloseReason::ResponseDropped));
    assert!(later.next_request(Duration::ZERO).is_none());
    assert!(record_values(&cluster.fetch(NODE, "orders", 0, 0)).is_empty());
}

#[test]
fn fetch_ends_inside_a_batch_and_keeps_its_watermark() {
    let (mut cluster, holder) = cluster_with_holder(&[], &[ApiKey::Fetch]);
    let batch = single_record("a").record(1, None, Some(b"b")).record(1, None, Some(b"c"));
    cluster.produce(NODE, "orders", batch);
    let mut request = pin!(cluster.start_request(NODE, false, 12, &fetch_request("orders", 0, 0)));
    let held = await_hold(&mut cluster, &holder, request.as_mut());
    held.release(Decision { fetch_ends: vec![("orders".to_owned(), 0, Offset(2))], ..Decision::default() });
    let response = cluster.run(request).unwrap().unwrap();
    let data = &response.responses[0].partitions[0];
    assert_eq!((record_values(data), data.high_watermark), (vec!["a".to_owned(), "b".to_owned()], 3));
}

#[test]
fn request_continues_if_its_holder_never_decides() {
    let (mut cluster, holder) = cluster_with_holder(&[ApiKey::Produce], &[]);
    let mut request = pin!(cluster.start_request(NODE, false, 9, &produce("late")));
    let _held = await_hold(&mut cluster, &holder, request.as_mut());
    cluster.advance_ms(HOLD_MS_MAX);
    let response = cluster.run(request).unwrap().unwrap();
    assert_eq!(response.responses[0].partition_responses[0].error_code, ErrorCode::NONE);
}
