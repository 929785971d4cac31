//! Non-transactional producers: one sends each batch only once, one does so only rarely, one uses `acks=1` and
//! reads its writes, and an idempotent one retries each batch until it is acknowledged.

use std::collections::VecDeque;
use std::rc::Rc;

use chronik_history::{ACKS_LEADER, LATEST, Producer};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::init_producer_id::InitProducerIdRequest;
use chronik_wire::types::NodeId;

use super::batches::{Batch, ValueGenerator};
use super::join_all::join_all;
use super::leader_cache::LeaderCache;
use super::{Client, TopicPartition};
use crate::finding::Fact;

const INIT_VERSION: i16 = 4;
/// Maximum pause of a producer that writes rarely, in microseconds.
const RARE_PAUSE_US_MAX: u64 = 4_000_000;

/// Produces to random partitions, one batch at a time, and never retries a batch.
pub(super) async fn produce_without_retries(client: Client, partitions: Rc<[TopicPartition]>) {
    let mut values = ValueGenerator::default();
    let mut leader = LeaderCache::default();
    while !client.is_closing() {
        let Some(partition) = client.random.pick(&partitions) else { return };
        let values = values.next_batch(&client);
        let pinned = client.workload.plan.pinned_writes && client.random.chance(300);
        let node = if pinned { client.random_node() } else { leader.get(&client, partition).await };
        let batch = Batch { values, producer: None, transaction: None, keyed: client.workload.plan.keyed };
        if batch.send(&client, partition, node, pinned).await.is_err() {
            leader.invalidate();
            client.back_off().await;
        }
        client.pause_between_requests().await;
    }
}

/// Produces with `acks=1`, and immediately looks for each acknowledged batch at a random node.
pub(super) async fn produce_and_read_back(client: Client, partitions: Rc<[TopicPartition]>) {
    let mut values = ValueGenerator::default();
    let mut leader = LeaderCache::default();
    while !client.is_closing() {
        let Some(partition) = client.random.pick(&partitions) else { return };
        let (values, keyed) = (values.next_batch(&client), client.workload.plan.keyed);
        let batch = Batch { values, producer: None, transaction: None, keyed };
        let node = leader.get(&client, partition).await;
        // The results of the reads are recorded in the history.
        match batch.send_with_acks(&client, partition, node, false, ACKS_LEADER).await {
            Ok(offset) if client.random.chance(500) => {
                _ = client.fetch(partition, client.random_node(), offset, 0, "").await;
            }
            Ok(_) => _ = client.list_offset(partition, client.random_node(), LATEST).await,
            Err(_) => {
                leader.invalidate();
                client.back_off().await;
            }
        }
        client.pause_between_requests().await;
    }
}

/// Produces single batches to random partitions, rarely enough that their groups hibernate in between.
pub(super) async fn produce_rarely(client: Client, partitions: Rc<[TopicPartition]>) {
    let mut values = ValueGenerator::default();
    while !client.is_closing() {
        let Some(partition) = client.random.pick(&partitions) else { return };
        produce_one_batch(&client, partition, &mut values).await;
        client.sleep(client.random.below(RARE_PAUSE_US_MAX)).await;
    }
}

/// Produces one batch to the leader of a partition.
pub(super) async fn produce_one_batch(
    client: &Client,
    partition: &TopicPartition,
    values: &mut ValueGenerator,
) {
    let node = LeaderCache::default().get(client, partition).await;
    let keyed = client.workload.plan.keyed;
    let batch = Batch { values: values.next_batch(client), producer: None, transaction: None, keyed };
    // The result is recorded in the history.
    let _ = batch.send(client, partition, node, false).await;
}

/// Produces to one partition with several batches in flight, and retries each batch until it is acknowledged.
pub(super) async fn produce_idempotently(client: Client, partition: TopicPartition) {
    let mut values = ValueGenerator::default();
    let mut leader = LeaderCache::default();
    'identity: while !client.is_closing() {
        let Some((id, epoch)) = init_producer(&client, client.random_node()).await else { continue };
        let mut sequence = 0;
        while !client.is_closing() {
            let mut batches: VecDeque<Batch> = VecDeque::new();
            for _ in 0..client.workload.plan.pipeline {
                let values = values.next_batch(&client);
                let count = values.len() as i32;
                batches.push_back(Batch {
                    values,
                    producer: Some(Producer { id, epoch, sequence: Some(sequence) }),
                    transaction: None,
                    keyed: client.workload.plan.keyed,
                });
                sequence += count;
            }
            if !send_until_acknowledged(&client, &partition, batches, &mut leader).await {
                continue 'identity;
            }
            client.pause_between_requests().await;
        }
    }
}

/// Requests a producer ID and its epoch. Backs off and returns `None` if that fails.
pub(super) async fn init_producer(client: &Client, node: NodeId) -> Option<(i64, i16)> {
    let request =
        InitProducerIdRequest { transaction_timeout_ms: 60_000, ..InitProducerIdRequest::default() };
    let response = client.send_request(node, false, INIT_VERSION, &request).await.ok();
    match response {
        Some(response) if response.error_code == ErrorCode::NONE => {
            Some((response.producer_id, response.producer_epoch))
        }
        _ => {
            client.back_off().await;
            None
        }
    }
}

/// Reports OUT_OF_ORDER_SEQUENCE_NUMBER for a batch that was sent in sequence. The error stops a producer or, behind a
/// failed batch, makes librdkafka begin a new epoch, in which the broker cannot recognize a retry (P6).
pub(super) fn report_out_of_sequence(client: &Client, partition: &TopicPartition, mut facts: Vec<Fact>) {
    facts.push(client.address_fact());
    let text = format!("a batch in sequence got OUT_OF_ORDER_SEQUENCE_NUMBER on {}", partition.key);
    client.report("out-of-sequence", facts, &text);
}

/// Sends pipelined batches of one producer ID until all are acknowledged. Returns false if the producer needs
/// a new ID, in which case the outcome of some batches remains unknown.
async fn send_until_acknowledged(
    client: &Client,
    partition: &TopicPartition,
    mut batches: VecDeque<Batch>,
    leader: &mut LeaderCache,
) -> bool {
    while !batches.is_empty() {
        let node = leader.get(client, partition).await;
        // Send all batches before waiting for the first response.
        let mut in_flight: Vec<_> =
            batches.iter().map(|batch| Box::pin(batch.send(client, partition, node, false))).collect();
        let results = join_all(&mut in_flight).await;
        drop(in_flight);
        let mut to_retry = VecDeque::new();
        for (batch, result) in batches.into_iter().zip(results) {
            match result {
                Ok(()) => {}
                // The Java client retries both batches in the same epoch, which restores the order.
                Err(code) if code == ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER && !to_retry.is_empty() => {
                    report_out_of_sequence(client, partition, vec![Fact::BehindFailedBatch]);
                    to_retry.push_back(batch);
                }
                Err(code)
                    if code == ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER
                        || code == ErrorCode::UNKNOWN_PRODUCER_ID
                        || code == ErrorCode::INVALID_PRODUCER_EPOCH =>
                {
                    client.report_violation(&format!(
                        "an in-sequence batch was rejected with {code} on {}",
                        partition.key
                    ));
                    return false;
                }
                // The broker's wall clock is off by an hour or more, so it would reject a retry too.
                Err(ErrorCode::INVALID_TIMESTAMP) => return false,
                Err(_) => to_retry.push_back(batch),
            }
        }
        batches = to_retry;
        if !batches.is_empty() && client.random.chance(500) {
            // Retry quickly at the same node, where the first attempt may still be in flight.
            client.sleep(1 + client.random.below(20_000)).await;
        } else if !batches.is_empty() {
            leader.invalidate();
            client.back_off().await;
        }
    }
    true
}
