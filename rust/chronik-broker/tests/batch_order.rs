//! Tests that a batch never takes the place of an earlier one of its connection (see `state/batch_streams`). Node 1 leads
//! the partition at first, and node 2 has the pinned address.

use std::pin::Pin;

use chronik_broker::{CloseReason, Connection, NodeMessage, PeerMessage};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::ProduceResponse;
use chronik_wire::types::NodeId;

use crate::harness::client::{PRODUCE_VERSION, produce_request, record_values, single_record};
use crate::harness::{Options, TestCluster, new_connection};
use crate::late_requests::{ONE, THREE, TWO, detain_call, lead};

const OK: ErrorCode = ErrorCode::NONE;
const NOT_LEADER: ErrorCode = ErrorCode::NOT_LEADER_OR_FOLLOWER;
const TIMED_OUT: ErrorCode = ErrorCode::REQUEST_TIMED_OUT;

type Pending = Pin<Box<dyn Future<Output = Result<Option<ProduceResponse>, CloseReason>>>>;

/// A producer on one connection. The value of each record is its number, which is also its sequence number.
struct Producer {
    connection: Connection,
    node: NodeId,
    is_idempotent: bool,
}

impl Producer {
    fn at(node: NodeId, is_idempotent: bool) -> Producer {
        Producer { connection: new_connection(node == TWO), node, is_idempotent }
    }

    fn send(&self, cluster: &TestCluster, number: i32) -> Pending {
        let batch = single_record(&number.to_string());
        let batch = if self.is_idempotent { batch.producer(7, 0, number) } else { batch };
        let request = produce_request("t", 0, batch, -1, 8_000);
        Box::pin(cluster.start_request_on(&self.connection, self.node, PRODUCE_VERSION, &request))
    }

    fn pipeline<const N: usize>(&self, cluster: &mut TestCluster, numbers: [i32; N]) -> Vec<ErrorCode> {
        let pending = numbers.map(|number| self.send(cluster, number));
        results(cluster, pending)
    }
}

fn results<const N: usize>(cluster: &mut TestCluster, pending: [Pending; N]) -> Vec<ErrorCode> {
    let responses = cluster.run_all(pending.into()).into_iter();
    responses
        .map(|response| {
            response.expect("open").expect("a response").responses[0].partition_responses[0].error_code
        })
        .collect()
}

fn start_with(start: fn(i32, &Options) -> TestCluster) -> TestCluster {
    let mut cluster = start(3, &Options::default());
    cluster.create_topic("t", 1, &[]);
    lead(&mut cluster, "t", ONE);
    cluster
}

fn start() -> TestCluster {
    start_with(TestCluster::start)
}

fn stored(cluster: &mut TestCluster) -> Vec<String> {
    record_values(&cluster.fetch(ONE, "t", 0, 0))
}

#[test]
fn the_batch_behind_a_rejected_one_gets_its_error_from_a_returned_leader() {
    for is_known in [false, true] {
        let (mut cluster, producer) = (start(), Producer::at(ONE, true));
        if is_known {
            assert_eq!(producer.pipeline(&mut cluster, [3]), [OK]);
        }
        lead(&mut cluster, "t", THREE);
        assert_eq!(producer.pipeline(&mut cluster, [4]), [NOT_LEADER]);
        lead(&mut cluster, "t", ONE);
        assert_eq!(producer.pipeline(&mut cluster, [5, 6]), [NOT_LEADER; 2]);
        assert_eq!(producer.pipeline(&mut cluster, [4, 5, 6]), [OK; 3]);
        assert_eq!(stored(&mut cluster)[usize::from(is_known)..], ["4", "5", "6"]);
    }
}

#[test]
fn a_producer_continues_on_its_old_connection_after_a_retry_at_another_leader() {
    let (mut cluster, producer) = (start(), Producer::at(ONE, true));
    lead(&mut cluster, "t", THREE);
    assert_eq!(producer.pipeline(&mut cluster, [0]), [NOT_LEADER]);
    assert_eq!(Producer::at(THREE, true).pipeline(&mut cluster, [0]), [OK]);
    lead(&mut cluster, "t", ONE);
    assert_eq!(producer.pipeline(&mut cluster, [1, 2]), [OK; 2]);
}

#[test]
fn a_backlog_that_hides_the_retries_closes_the_connection() {
    let (mut cluster, producer) = (start(), Producer::at(ONE, false));
    producer.connection.set_backlog(true);
    lead(&mut cluster, "t", THREE);
    assert_eq!(producer.pipeline(&mut cluster, [0]), [NOT_LEADER]);
    lead(&mut cluster, "t", ONE);
    assert_eq!(producer.pipeline(&mut cluster, [1]), [NOT_LEADER]);
    cluster.advance_ms(chronik_broker::limits::RETRY_DOUBT_MS_MAX);
    assert_eq!(producer.pipeline(&mut cluster, [0]), [NOT_LEADER]);
    let pending = producer.send(&cluster, 1);
    assert!(matches!(cluster.run_all(vec![pending])[0], Err(CloseReason::CannotRespond(_))));
    assert_eq!(Producer::at(ONE, false).pipeline(&mut cluster, [0, 1]), [OK; 2]);
    assert_eq!(stored(&mut cluster), ["0", "1"]);
}

#[test]
fn a_real_gap_is_reported_when_its_batch_is_the_first_in_flight() {
    let (mut cluster, producer) = (start(), Producer::at(ONE, true));
    assert_eq!(producer.pipeline(&mut cluster, [0]), [OK]);
    assert_eq!(producer.pipeline(&mut cluster, [5]), [ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER]);
}

#[test]
fn the_batches_behind_a_lost_forwarded_one_fail_with_it() {
    for start in [TestCluster::start, TestCluster::start_at_previous_level] {
        for is_idempotent in [true, false] {
            let (mut cluster, producer) = (start_with(start), Producer::at(TWO, is_idempotent));
            let [mut first, second, third] = [4, 5, 6].map(|number| producer.send(&cluster, number));
            detain_call(&mut cluster, Pin::new(&mut first));
            assert_eq!(results(&mut cluster, [first, second, third]), [TIMED_OUT, NOT_LEADER, NOT_LEADER]);
            assert_eq!(producer.pipeline(&mut cluster, [4, 5, 6]), [OK; 3]);
            assert_eq!(stored(&mut cluster), ["4", "5", "6"]);
        }
    }
}

#[test]
fn a_forwarded_batch_does_not_replace_one_that_the_pinned_node_has_rejected() {
    let (mut cluster, producer) = (start(), Producer::at(TWO, true));
    lead(&mut cluster, "t", TWO);
    let key = cluster.partition_key("t", 0);
    cluster.node(TWO).host.borrow_mut().transfer_leader(key, ONE).unwrap();
    assert_eq!(producer.pipeline(&mut cluster, [0]), [NOT_LEADER]);
    lead(&mut cluster, "t", ONE);
    assert_eq!(producer.pipeline(&mut cluster, [1]), [NOT_LEADER]);
    assert_eq!(producer.pipeline(&mut cluster, [0, 1]), [OK; 2]);
}

#[test]
fn a_lost_batch_or_response_ends_the_wait_long_before_its_timeout() {
    for loses_response in [false, true] {
        let (mut cluster, producer) = (start(), Producer::at(TWO, true));
        let (mut lost, started_ms) = (producer.send(&cluster, 0), cluster.now_ms());
        if loses_response {
            cluster.hold_link(ONE, TWO);
            assert!(cluster.run_for_ms(30, Pin::new(&mut lost)).is_none());
            let is_reply =
                |message: &_| matches!(message, PeerMessage::Node(NodeMessage::ForwardReply { .. }));
            assert_eq!(cluster.take_held_messages(ONE, TWO, is_reply).len(), 1);
            cluster.release_link(ONE, TWO);
        } else {
            detain_call(&mut cluster, Pin::new(&mut lost));
        }
        assert_eq!(results(&mut cluster, [lost]), [TIMED_OUT]);
        assert!(cluster.now_ms() - started_ms < 1_000);
        assert_eq!(producer.pipeline(&mut cluster, [0]), [OK]);
        assert_eq!(stored(&mut cluster), ["0"]);
    }
}

#[test]
fn a_batch_or_response_that_is_lost_with_its_relay_ends_the_wait_after_the_direct_link_has_returned() {
    for (loses_response, relay_fails) in [(false, true), (true, true), (false, false), (true, false)] {
        let (mut cluster, producer) = (start(), Producer::at(TWO, true));
        cluster.cut_link(ONE, TWO);
        cluster.cut_link(TWO, ONE);
        cluster.advance_ms(2_000);
        let mut lost = producer.send(&cluster, 0);
        if loses_response {
            // The leader commits the batch with the relay's acknowledgement, and its response stays at the relay.
            cluster.hold_link(THREE, TWO);
        } else {
            cluster.hold_link(THREE, ONE);
        }
        assert!(cluster.run_for_ms(30, Pin::new(&mut lost)).is_none());
        cluster.heal_links();
        assert!(cluster.run_for_ms(100, Pin::new(&mut lost)).is_none());
        // Otherwise only the relay's link to the receiver stays silent.
        if relay_fails {
            cluster.kill(THREE);
        }
        let (began_ms, limit_ms) = (cluster.now_ms(), if relay_fails { 2_000 } else { 6_000 });
        assert_eq!(results(&mut cluster, [lost]), [TIMED_OUT]);
        assert!(cluster.now_ms() - began_ms < limit_ms, "{} ms", cluster.now_ms() - began_ms);
    }
}

#[test]
fn a_response_that_is_only_late_is_awaited() {
    let (mut cluster, producer) = (start(), Producer::at(TWO, false));
    let mut pending = producer.send(&cluster, 0);
    // The nodes turn to a detour meanwhile, which must not report the end of the call ahead of its response.
    cluster.hold_link(ONE, TWO);
    assert!(cluster.run_for_ms(2_000, Pin::new(&mut pending)).is_none());
    cluster.release_link(ONE, TWO);
    assert_eq!(results(&mut cluster, [pending]), [OK]);
}

#[test]
fn with_acks_0_a_lost_batch_costs_no_later_one() {
    let (mut cluster, connection) = (start(), new_connection(true));
    let [mut first, second] = ["0", "1"].map(|value| {
        let request = produce_request("t", 0, single_record(value), 0, 1_000);
        Box::pin(cluster.start_request_on(&connection, TWO, PRODUCE_VERSION, &request))
    });
    detain_call(&mut cluster, first.as_mut());
    cluster.run_all(vec![first, second]);
    assert_eq!(stored(&mut cluster), ["1"]);
}

#[test]
fn forwarded_batches_share_one_round_trip() {
    for is_idempotent in [true, false] {
        let (mut cluster, producer) = (start(), Producer::at(TWO, is_idempotent));
        cluster.round_trip_ms = 20;
        let started_ms = cluster.now_ms();
        assert_eq!(producer.pipeline(&mut cluster, [0, 1, 2, 3, 4]), [OK; 5]);
        assert!(cluster.now_ms() - started_ms <= 3 * cluster.round_trip_ms);
    }
}

/// Checks that each scenario fails when its mutant (injected bug) is enabled.
#[cfg(feature = "mutants")]
#[test]
fn scenarios_kill_their_mutants() {
    use crate::harness::assert_mutant_killed as kills;
    use chronik_mutants::Mutant;

    kills(
        Mutant::BatchFollowsFailedOne,
        the_batch_behind_a_rejected_one_gets_its_error_from_a_returned_leader,
    );
    kills(Mutant::LostCallUnnoticed, a_lost_batch_or_response_ends_the_wait_long_before_its_timeout);
    kills(Mutant::ForwardedBatchUnlinked, the_batches_behind_a_lost_forwarded_one_fail_with_it);
}
