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
use crate::finding::Fact;
use crate::sockets::CallError;

/// The usual `timeout_ms` of a Produce request. One request in five has a shorter one.
const PRODUCE_TIMEOUT_MS: u64 = 2_000;
pub(super) const TIMESTAMP_MS: i64 = 1_700_000_000_000;
/// In a plan with padding, one of this many batches has it.
const PADDED_ONE_IN: u64 = 20;
/// The time without any fault after which a send must have ended, whatever its size and timeout, in microseconds. It
/// covers an internal call that times out, and an election.
const RECOVERY_US: u64 = 8_000_000;

/// A batch of records to produce.
pub(super) struct Batch {
    pub(super) values: Vec<Text>,
    pub(super) producer: Option<Producer>,
    pub(super) transaction: Option<BatchTransaction>,
    /// Whether each record has a key, which equals its value.
    pub(super) keyed: bool,
}

/// Where and how a batch is sent once.
#[derive(Clone, Copy)]
pub(super) struct Attempt {
    pub(super) node: NodeId,
    pub(super) pinned: bool,
    pub(super) acks: i16,
    /// The `timeout_ms` of the request.
    pub(super) timeout_ms: u64,
    /// The time after which the client closes the connection, in microseconds.
    pub(super) client_timeout_us: u64,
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
        self.send_with_acks(client, partition, node, pinned, ACKS_ALL).await.map(drop)
    }

    /// Sends the batch once with random timeouts, records the result in the history, and returns the base offset.
    pub(super) async fn send_with_acks(
        &self,
        client: &Client,
        partition: &TopicPartition,
        node: NodeId,
        pinned: bool,
        acks: i16,
    ) -> Result<i64, ErrorCode> {
        let timeout_ms =
            if client.random.chance(200) { 30 + client.random.below(500) } else { PRODUCE_TIMEOUT_MS };
        // Sometimes time out before the broker does, so that a retry arrives while the first attempt is still
        // in flight.
        let client_timeout_us = if client.random.chance(200) {
            1_000 + client.random.below(200_000)
        } else {
            client.timeout_us()
        };
        let pinned = pinned || client.is_pinned;
        self.send_once(client, partition, Attempt { node, pinned, acks, timeout_ms, client_timeout_us }).await
    }

    /// Sends the batch once, records the result in the history, and returns the base offset.
    pub(super) async fn send_once(
        &self,
        client: &Client,
        partition: &TopicPartition,
        attempt: Attempt,
    ) -> Result<i64, ErrorCode> {
        let Attempt { node, pinned, acks, timeout_ms, client_timeout_us } = attempt;
        let transaction = self.transaction.as_ref();
        let args = SendArgs {
            values: self.values.clone(),
            acks,
            producer: self.producer,
            transaction: transaction.map(|transaction| transaction.name.clone()),
            ..SendArgs::default()
        };
        let pending = client.record_invocation(node, &partition.key, Operation::Send(Call::new(args)));
        let padding_bytes = self.padding_bytes(client.workload.plan.padding_bytes);
        let mut request =
            build_produce_request(partition, self.to_batch_builder(padding_bytes), timeout_ms as i32);
        request.acks = acks;
        request.transactional_id = transaction.map(|transaction| transaction.transactional_id.to_string());
        let keeps_epoch = transaction.is_some_and(|transaction| !transaction.uses_transaction_v2);
        let version = if keeps_epoch { PRODUCE_VERSION_TRANSACTION_V1 } else { PRODUCE_VERSION };
        // A large request, and those behind it, can wait for memory before the node reads them and starts their timeouts.
        // Only `check_recovery` bounds their time.
        let _padded_send = padding_bytes.map(|_| Rc::clone(&client.padded_sends));
        let may_wait_for_memory = Rc::strong_count(&client.padded_sends) > 1;
        let response = client.send_with_timeout(client_timeout_us, node, pinned, version, &request).await;
        // A response waits for those of the earlier batches on its connection.
        let wait_ms = if self.producer.is_some() { timeout_ms.max(PRODUCE_TIMEOUT_MS) } else { timeout_ms };
        let bound_ms = (client.workload.observations.latency_bound_ms(&pending, wait_ms + 1_500))
            .filter(|_| !may_wait_for_memory);
        let result = response.map(|response| {
            response.responses.into_iter().flat_map(|topic| topic.partition_responses).next()
        });
        // A node can stop without closing its connections, which leaves the client to its own timeout.
        if result.is_ok() || !client.workload.env.was_impaired_since(node, pending.invoked_us) {
            attempt.check_recovery(client, partition, pending.invoked_us);
        }
        let result = match result {
            Ok(result) => result,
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
        if error_code.is_error() {
            return Err(error_code);
        }
        let observations = &client.workload.observations;
        if acks == ACKS_ALL {
            observations.record_acknowledged_batch();
            observations.record_end_offset(partition, base_offset + self.values.len() as i64);
            if !pinned {
                observations.record_leader(partition, node, pending.invoked_us);
            }
        }
        Ok(base_offset)
    }
}

impl Attempt {
    /// Reports a send that has just ended, if it was in flight for too long while the cluster had no fault.
    fn check_recovery(self, client: &Client, partition: &TopicPartition, sent_us: u64) {
        let (env, observations) = (&client.workload.env, &client.workload.observations);
        let now_us = env.now_us();
        let calm = env.calm_periods.borrow().longest_since(sent_us, now_us);
        let Some((_, for_us)) =
            calm.filter(|(_, for_us)| *for_us > observations.on_slowest_clock(RECOVERY_US))
        else {
            return;
        };
        let text = format!(
            "a send to {} at node {} took {} ms, of which {} ms were without any fault",
            partition.key,
            self.node,
            (now_us - sent_us) / 1_000,
            for_us / 1_000
        );
        client.report("slow-recovery", self.pinned.then_some(Fact::Pinned).into_iter().collect(), &text);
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
