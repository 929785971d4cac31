//! An idempotent producer that reacts as one of the [libraries](super::libraries) does. It writes to all partitions with
//! one producer ID, and is sometimes idle for long enough that the ID expires.

use std::cell::{Cell, OnceCell};
use std::rc::Rc;

use chronik_history::{ACKS_ALL, Producer};
use chronik_wire::error_code::ErrorCode;

use super::batches::{Attempt, Batch, ValueGenerator};
use super::deliveries::Claim;
use super::join_all::join_all;
use super::libraries::{Library, ProduceReaction};
use super::producer::{init_producer, report_out_of_sequence};
use super::route::{Route, WRITE_TIMEOUT_US};
use super::{Client, TopicPartition};
use crate::finding::Fact;
use crate::sockets::{ClientEnd, Listener};

/// The `timeout_ms` of a request. The libraries have 30 or 40 s, which would outlast the recovery phase of a schedule.
const REQUEST_TIMEOUT_MS: u64 = 20_000;
/// Maximum time between two pipelined batches, in microseconds.
const GAP_US_MAX: u64 = 30_000;
/// Maximum additional latency of an error, in microseconds.
const LATENCY_US_MAX: u64 = 100_000;
/// Maximum idle time, in microseconds.
const IDLE_US_MAX: u64 = 8_000_000;
/// The errors that the settings or clocks of a plan cause, and that an application must therefore expect.
const CAUSED_BY_PLAN: [ErrorCode; 3] =
    [ErrorCode::INVALID_TIMESTAMP, ErrorCode::MESSAGE_TOO_LARGE, ErrorCode::RECORD_LIST_TOO_LARGE];

/// A batch whose result the application does not have yet.
struct PendingBatch {
    batch: Batch,
    /// The batch cannot be stored below this offset.
    offset_min: i64,
    is_retry: bool,
}

/// The state of one partition.
struct Queue {
    route: Route,
    pending: Vec<PendingBatch>,
    next_sequence: i32,
    /// When the last batch that is known to be stored was first sent, in microseconds; 0 if there is none.
    stored_since_us: u64,
    /// When the oldest pending batch was created, in microseconds.
    pending_since_us: u64,
}

/// How the producer continues after the responses of a round, from the mildest way to the most severe.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Next {
    Continue,
    NewEpochAfterSequenceError,
    NewEpochAfterFailure,
    NewProducer,
}

/// The first error of a partition in a round, on its way to the producer.
#[derive(Default)]
struct FirstError {
    connection: OnceCell<Rc<ClientEnd>>,
    has_arrived: Cell<bool>,
}

impl FirstError {
    /// A close cannot overtake a response, so the producer knows the error before it opens another connection.
    fn is_known(&self) -> bool {
        self.has_arrived.get() || self.connection.get().is_some_and(|connection| connection.is_closed())
    }
}

struct LibraryProducer<'a> {
    client: &'a Client,
    library: &'static Library,
    id: i64,
    epoch: i16,
    /// The time that an error needs to reach the producer, which meanwhile sends further batches, in microseconds.
    latency_us: u64,
}

/// Produces until the workload closes. The application replaces a producer that has stopped.
pub(super) async fn produce(client: Client, partitions: Rc<[TopicPartition]>) {
    let library = client.draw_library();
    let idle_per_mille = *client.random.pick(&[0, 20, 300]).unwrap_or(&0);
    let latency_us = client.random.below(LATENCY_US_MAX);
    let mut values = ValueGenerator::default();
    while !client.is_closing() {
        let Some((id, epoch)) = init_producer(&client, client.bootstrap_node()).await else { continue };
        let mut producer = LibraryProducer { client: &client, library, id, epoch, latency_us };
        let mut queues: Vec<Queue> = partitions.iter().cloned().map(Queue::new).collect();
        let mut next = Next::Continue;
        // The batches of a new epoch are sent even at the end, because only that shows their duplicates.
        while !client.is_closing() || next == Next::NewEpochAfterSequenceError {
            next = producer.run_round(&mut queues, &mut values).await;
            if next == Next::NewProducer {
                break;
            }
            if queues.iter().any(|queue| !queue.pending.is_empty()) {
                client.back_off().await;
            } else if client.random.chance(idle_per_mille) {
                client.sleep(client.random.below(IDLE_US_MAX)).await;
            } else {
                client.pause_between_requests().await;
            }
        }
    }
}

impl Queue {
    fn new(partition: TopicPartition) -> Queue {
        let route = Route::new(partition);
        Queue { route, pending: Vec::new(), next_sequence: 0, stored_since_us: 0, pending_since_us: 0 }
    }

    /// Gives a batch the next sequence numbers, and appends it to the pending ones.
    fn push(&mut self, producer: &LibraryProducer<'_>, mut pending: PendingBatch) {
        let LibraryProducer { id, epoch, .. } = *producer;
        pending.batch.producer = Some(Producer { id, epoch, sequence: Some(self.next_sequence) });
        self.next_sequence += pending.batch.values.len() as i32;
        self.pending.push(pending);
    }
}

impl LibraryProducer<'_> {
    /// Adds batches to some partitions, sends all pending batches and handles their responses.
    async fn run_round(&mut self, queues: &mut [Queue], values: &mut ValueGenerator) -> Next {
        let client = self.client;
        for queue in queues.iter_mut() {
            if queue.pending.is_empty() && !client.is_closing() && client.random.chance(600) {
                self.add_batches(queue, values);
            }
            if !queue.pending.is_empty() && !client.is_closing() {
                // Without partitions, a producer only waits.
                _ = queue.route.refresh(client, self.library.forgets_partitions).await;
            }
        }
        let results = self.send_pending(queues).await;
        let outcomes = queues.iter_mut().zip(results).map(|(queue, results)| self.handle(queue, &results));
        let next = outcomes.max().unwrap_or(Next::Continue);
        if matches!(next, Next::NewEpochAfterSequenceError | Next::NewEpochAfterFailure) {
            self.begin_epoch(queues, next == Next::NewEpochAfterSequenceError);
        }
        next
    }

    fn add_batches(&self, queue: &mut Queue, values: &mut ValueGenerator) {
        let workload = &self.client.workload;
        queue.pending_since_us = workload.env.now_us();
        let offset_min = workload.observations.observed_end_offset(&queue.route.partition);
        for _ in 0..self.client.random.between(1, self.library.batches_in_flight) {
            let (values, keyed) = (values.next_batch(self.client), workload.plan.keyed);
            let batch = Batch { values, producer: None, transaction: None, keyed };
            queue.push(self, PendingBatch { batch, offset_min, is_retry: false });
        }
    }

    /// Pipelines the pending batches, and returns the results by partition. After an error, a partition sends nothing more
    /// until its requests in flight have ended, so its last batches may have no result.
    async fn send_pending(&self, queues: &[Queue]) -> Vec<Vec<Result<(), ErrorCode>>> {
        let client = self.client;
        let errors: Vec<_> = queues.iter().map(|_| FirstError::default()).collect();
        let listener = if client.is_pinned { Listener::Pinned } else { Listener::Kafka };
        let (mut sends, mut delay_us) = (Vec::new(), 0);
        for position in 0..self.library.batches_in_flight as usize {
            for (index, (queue, error)) in queues.iter().zip(&errors).enumerate() {
                let Some((pending, node)) = queue.pending.get(position).zip(queue.route.leader) else {
                    continue;
                };
                delay_us += if client.random.chance(300) { client.random.below(GAP_US_MAX) } else { 0 };
                sends.push(Box::pin(async move {
                    client.sleep(delay_us).await;
                    if error.is_known() {
                        return None;
                    }
                    let attempt = Attempt {
                        node,
                        pinned: client.is_pinned,
                        acks: ACKS_ALL,
                        timeout_ms: REQUEST_TIMEOUT_MS,
                        client_timeout_us: WRITE_TIMEOUT_US,
                    };
                    let connection = client.connections.get_or_connect(node, listener);
                    let result = pending.batch.send_once(client, &queue.route.partition, attempt).await;
                    if let Err(code) = result {
                        error.connection.get_or_init(|| connection);
                        if code != ErrorCode::NETWORK_EXCEPTION {
                            client.sleep(self.latency_us).await;
                        }
                        error.has_arrived.set(true);
                    }
                    Some((index, result.map(drop)))
                }));
            }
        }
        let mut results = vec![Vec::new(); queues.len()];
        for (index, result) in join_all(&mut sends).await.into_iter().flatten() {
            results[index].push(result);
        }
        results
    }

    /// Handles the results of the first pending batches of a partition.
    fn handle(&self, queue: &mut Queue, results: &[Result<(), ErrorCode>]) -> Next {
        let mut next = Next::Continue;
        let mut sent = std::mem::take(&mut queue.pending);
        let unsent = sent.split_off(results.len());
        for (pending, result) in sent.into_iter().zip(results) {
            let (code, reaction) = match *result {
                Ok(()) => (ErrorCode::NONE, ProduceReaction::Deliver),
                Err(code) => (code, self.library.on_produce_error(code)),
            };
            let is_behind_failed = !queue.pending.is_empty();
            // A batch that has failed permanently leaves a real gap.
            if next < Next::NewEpochAfterFailure {
                self.check_error(queue, &pending, code, reaction);
            }
            match reaction {
                ProduceReaction::Deliver => self.deliver(queue),
                ProduceReaction::Retry | ProduceReaction::Refresh => {
                    queue.route.is_stale |= reaction == ProduceReaction::Refresh;
                    queue.pending.push(PendingBatch { is_retry: true, ..pending });
                }
                ProduceReaction::ResendInNewEpoch if is_behind_failed || next != Next::Continue => {
                    next = next.max(Next::NewEpochAfterSequenceError);
                    queue.pending.push(pending);
                }
                ProduceReaction::FailAndRenumber => next = next.max(Next::NewEpochAfterFailure),
                ProduceReaction::ResendInNewEpoch | ProduceReaction::Fail => next = Next::NewProducer,
            }
        }
        queue.pending.extend(unsent);
        next
    }

    /// Reports an error that costs the application a batch or its idempotence.
    fn check_error(&self, queue: &Queue, pending: &PendingBatch, code: ErrorCode, reaction: ProduceReaction) {
        if code == ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER {
            self.report_out_of_sequence(queue, pending);
        } else if matches!(reaction, ProduceReaction::Fail | ProduceReaction::FailAndRenumber)
            && !CAUSED_BY_PLAN.contains(&code)
        {
            let (name, key) = (self.library.name, &queue.route.partition.key);
            let text = format!("{name} does not retry a batch for {key} after {code}");
            self.client.report("fatal-error", vec![Fact::Error(code)], &text);
        }
    }

    fn report_out_of_sequence(&self, queue: &Queue, pending: &PendingBatch) {
        let (workload, partition) = (&self.client.workload, &queue.route.partition);
        let facts = [
            (!queue.pending.is_empty()).then_some(Fact::BehindFailedBatch),
            self.may_have_expired(queue).then_some(Fact::ProducerMayHaveExpired),
        ];
        let facts: Vec<Fact> = facts.into_iter().flatten().collect();
        if pending.is_retry && facts == [Fact::ProducerMayHaveExpired] {
            let (offset_min, facts) = (pending.offset_min, self.facts_of_skipped_batch(queue));
            let claim = Claim::RejectedAsDuplicate { offset_min, facts };
            workload.observations.deliveries.borrow_mut().claim(partition, &pending.batch, claim);
        } else {
            report_out_of_sequence(self.client, partition, facts);
        }
    }

    fn facts_of_skipped_batch(&self, queue: &Queue) -> Vec<Fact> {
        let mut facts = vec![Fact::BatchSkipped, self.client.address_fact()];
        if queue.stored_since_us == 0 {
            facts.push(Fact::BeforeFirstSuccess);
        } else if self.may_have_expired(queue) {
            facts.push(Fact::ProducerMayHaveExpired);
        }
        facts
    }

    /// Whether the partition may have forgotten the producer since its last stored batch.
    fn may_have_expired(&self, queue: &Queue) -> bool {
        let workload = &self.client.workload;
        workload.observations.may_expire_within((workload.env.now_us() - queue.stored_since_us) / 1_000)
    }

    /// Handles a success, which may also count for the failed batches before it.
    fn deliver(&self, queue: &mut Queue) {
        let (workload, facts) = (&self.client.workload, self.facts_of_skipped_batch(queue));
        queue.stored_since_us = queue.pending_since_us;
        if !self.library.infers_success {
            return;
        }
        for PendingBatch { batch, offset_min, .. } in queue.pending.drain(..) {
            workload.observations.record_rare_path("successes_inferred");
            let claim = Claim::Stored { offset_min, facts: facts.clone() };
            workload.observations.deliveries.borrow_mut().claim(&queue.route.partition, &batch, claim);
        }
    }

    /// Numbers the pending batches of all partitions from zero. The broker can then no longer recognize their earlier
    /// attempts.
    fn begin_epoch(&mut self, queues: &mut [Queue], is_after_sequence_error: bool) {
        self.epoch += 1;
        for queue in queues {
            queue.next_sequence = 0;
            for pending in std::mem::take(&mut queue.pending) {
                if is_after_sequence_error {
                    let mut deliveries = self.client.workload.observations.deliveries.borrow_mut();
                    deliveries.claim(&queue.route.partition, &pending.batch, Claim::NotDuplicated);
                }
                queue.push(self, pending);
            }
        }
    }
}
