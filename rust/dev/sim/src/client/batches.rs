//! Builds record batches with unique values, sends them, and records each attempt in the history.

use std::rc::Rc;

use chronik_history::{ACKS_ALL, Call, Operation, Producer, SendArgs, SendResult, Status, Text};
use chronik_splitmix::mix;
use chronik_wire::batch::BatchBuilder;
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::produce::PartitionProduceResponse;
use chronik_wire::types::NodeId;

use super::requests::{PRODUCE_VERSION, PRODUCE_VERSION_TRANSACTION_V1, build_produce_request};
use super::{Client, TopicPartition};
use crate::engine::Trace;
use crate::sockets::CallError;

/// The usual `timeout_ms` of a Produce request. One request in five has a shorter one.
const PRODUCE_TIMEOUT_MS: u64 = 2_000;
pub(super) const TIMESTAMP_MS: i64 = 1_700_000_000_000;
/// In a plan with padding, one of this many batches has it.
const PADDED_ONE_IN: u64 = 20;

/// A batch of records to produce.
pub(super) struct Batch {
    pub(super) values: Vec<Text>,
    pub(super) producer: Option<Producer>,
    pub(super) transaction: Option<BatchTransaction>,
    /// Whether each record has a key, which equals its value.
    pub(super) keyed: bool,
}

/// The transaction that a batch belongs to.
pub(super) struct BatchTransaction {
    /// The transaction's name in the history.
    pub(super) name: Text,
    pub(super) transactional_id: Rc<str>,
    /// Whether the producer uses transaction protocol version 2, in which the broker adds partitions to the
    /// transaction (KIP-890).
    pub(super) uses_transaction_v2: bool,
}

impl Batch {
    /// Returns the size of the first record's padding, if it has any. The size depends only on the record's value, so
    /// that a retry is identical.
    fn padding_bytes(&self, bytes_max: u64) -> Option<usize> {
        let hash = mix(Trace::digest(self.values.first()?.as_bytes()));
        (bytes_max > 0 && hash.is_multiple_of(PADDED_ONE_IN)).then(|| (hash % bytes_max) as usize)
    }

    fn to_batch_builder(&self, padding_bytes: Option<usize>) -> BatchBuilder {
        let mut builder = BatchBuilder::new();
        if let Some(Producer { id, epoch, sequence }) = self.producer {
            builder = builder.producer(id, epoch, sequence.unwrap_or_default());
        }
        if self.transaction.is_some() {
            builder = builder.transactional();
        }
        for (index, value) in self.values.iter().map(|value| value.as_bytes()).enumerate() {
            let padding = padding_bytes.filter(|_| index == 0).map(|bytes| vec![0; bytes]);
            let header = padding.as_deref().map(|padding| ("padding", Some(padding)));
            builder.push(TIMESTAMP_MS, self.keyed.then_some(value), Some(value), header.as_slice());
        }
        builder
    }

    /// Sends the batch once with `acks=all`, without retries, and records the result in the history.
    pub(super) async fn send(
        &self,
        client: &Client,
        partition: &TopicPartition,
        node: NodeId,
        pinned: bool,
    ) -> Result<(), ErrorCode> {
        let base_offset = self.send_with_acks(client, partition, node, pinned, ACKS_ALL).await?;
        client.workload.observations.record_acknowledged_batch();
        client.workload.observations.record_end_offset(partition, base_offset + self.values.len() as i64);
        Ok(())
    }

    /// Sends the batch once, records the result in the history, and returns the base offset.
    pub(super) async fn send_with_acks(
        &self,
        client: &Client,
        partition: &TopicPartition,
        node: NodeId,
        pinned: bool,
        acks: i16,
    ) -> Result<i64, ErrorCode> {
        let transaction = self.transaction.as_ref();
        let args = SendArgs {
            values: self.values.clone(),
            acks,
            producer: self.producer,
            transaction: transaction.map(|transaction| transaction.name.clone()),
            ..SendArgs::default()
        };
        let pending = client.record_invocation(node, &partition.key, Operation::Send(Call::new(args)));
        let timeout_ms =
            if client.random.chance(200) { 30 + client.random.below(500) } else { PRODUCE_TIMEOUT_MS };
        let padding_bytes = self.padding_bytes(client.workload.plan.padding_bytes);
        let mut request =
            build_produce_request(partition, self.to_batch_builder(padding_bytes), timeout_ms as i32);
        request.acks = acks;
        request.transactional_id = transaction.map(|transaction| transaction.transactional_id.to_string());
        let keeps_epoch = transaction.is_some_and(|transaction| !transaction.uses_transaction_v2);
        let version = if keeps_epoch { PRODUCE_VERSION_TRANSACTION_V1 } else { PRODUCE_VERSION };
        // Sometimes time out before the broker does, so that a retry arrives while the first attempt is still
        // in flight.
        let client_timeout_us = if client.random.chance(200) {
            1_000 + client.random.below(200_000)
        } else {
            client.timeout_us()
        };
        let pinned = pinned || client.is_pinned;
        // A large request, and those behind it, can wait for memory before the node reads them and starts their timeouts.
        let _padded_send = padding_bytes.map(|_| Rc::clone(&client.padded_sends));
        let may_wait_for_memory = Rc::strong_count(&client.padded_sends) > 1;
        let response = client.send_with_timeout(client_timeout_us, node, pinned, version, &request).await;
        // A response waits for those of the earlier batches on its connection.
        let wait_ms = if self.producer.is_some() { PRODUCE_TIMEOUT_MS } else { timeout_ms };
        let bound_ms = (client.workload.observations.latency_bound_ms(&pending, wait_ms + 1_500))
            .filter(|_| !may_wait_for_memory);
        let result = match response {
            Ok(response) => response.responses.into_iter().flat_map(|topic| topic.partition_responses).next(),
            Err(error) => {
                let status = if error == CallError::ConnectionRefused { Status::Fail } else { Status::Info };
                client.record_completion(&pending, 0, status, |_| ());
                return Err(ErrorCode::NETWORK_EXCEPTION);
            }
        };
        let Some(PartitionProduceResponse { error_code, base_offset, .. }) = result else {
            client.record_completion(&pending, 0, Status::Info, |_| ());
            return Err(ErrorCode::UNKNOWN_SERVER_ERROR);
        };
        client.record_completion(&pending, error_code.0, produce_status(error_code), |operation| {
            if let Operation::Send(call) = operation {
                call.args.bound_ms = bound_ms;
                call.result = error_code.is_none().then_some(SendResult { offset: Some(base_offset) });
            }
        });
        if error_code.is_error() { Err(error_code) } else { Ok(base_offset) }
    }
}

/// Generates the unique record values of one producer by numbering them.
#[derive(Default)]
pub(super) struct ValueGenerator(u64);

impl ValueGenerator {
    /// Returns a random number of new values for one batch, each of the form `client:number`.
    pub(super) fn next_batch(&mut self, client: &Client) -> Vec<Text> {
        let count = 1 + client.random.below(client.workload.plan.batch_records);
        (0..count)
            .map(|_| {
                self.0 += 1;
                Text::from(format!("{}:{}", client.name, self.0))
            })
            .collect()
    }
}

/// Returns the history status of a Produce request that ended with `code`.
///
/// After REQUEST_TIMED_OUT, NOT_ENOUGH_REPLICAS_AFTER_APPEND or UNKNOWN_SERVER_ERROR, the batch may be in the
/// log. After DUPLICATE_SEQUENCE_NUMBER, an earlier attempt may be. After any other error, the batch was not
/// appended.
fn produce_status(code: ErrorCode) -> Status {
    match code {
        ErrorCode::NONE => Status::Ok,
        ErrorCode::REQUEST_TIMED_OUT
        | ErrorCode::NOT_ENOUGH_REPLICAS_AFTER_APPEND
        | ErrorCode::DUPLICATE_SEQUENCE_NUMBER
        | ErrorCode::UNKNOWN_SERVER_ERROR => Status::Info,
        _ => Status::Fail,
    }
}
