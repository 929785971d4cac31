//! Produce (key 0), versions 3-13. Versions 0-2 are advertised for old librdkafka clients, but rejected.
//!
//! The handler takes these steps:
//!
//! 1. It validates the single batch of each partition (length, magic, CRC and counts) and its records.
//! 2. It submits all batches to their replicas before it first suspends, so that the Produce requests of one
//!    connection can be pipelined and stay in order. If a topic is not yet known on this node, later requests
//!    of the connection wait until this one has submitted its batches. They also wait while a test delays it, and
//!    while a large batch is on a worker thread (see `state/batch_workers`) or a batch is validated
//!    against the Schema Registry (see `produce/schema_validator`).
//! 3. The first batch of a transaction in a partition is appended only after the transaction coordinator has
//!    confirmed that the partition belongs to the transaction (KIP-890; see `produce/verification`).
//! 4. It waits for the acknowledgements that `acks` requires, and responds.
//!
//! After a retriable error, the partition's later batches on the connection fail too (see `state/batch_streams`).
//!
//! Partitions fail independently. With `acks=0` there is no response, and a failure closes the connection. On
//! the pinned address, a batch for a partition with another leader is forwarded to that leader.
//!
//! The size of the request counts toward `producer_byte_rate` on arrival. A client over its quota gets a
//! throttle time, and its connection is muted for that time.
//!
//! Versions:
//!
//! - 3: transactions; only record batches of format v2.
//! - 7: zstd.
//! - 8: error messages.
//! - 9: flexible.
//! - 10: leader hints (KIP-951).
//! - 11: TRANSACTION_ABORTABLE.
//! - 12: the request itself adds its partitions to the transaction.
//! - 13: topic ids.
//!
//! Tests: tests/produce.rs, tests/transactions.rs, tests/broker/test_producers.py.

use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use chronik_metadata::{MetaImage, SchemaValidation};
use chronik_mutants::{Mutant, is_injected};
use chronik_replica::{Acks, AppendCondition, AppendError, AppendRequest, BatchState, Charge, MemoryUse};
use chronik_wire::api::ApiKey;
use chronik_wire::batch::{BatchHeader, BatchView, into_mutable};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::error_response::{ErrorResponse, RequestedTopics, TopicNameOrId};
use chronik_wire::messages::common::LeaderIdAndEpoch;
use chronik_wire::messages::produce::{
    PartitionProduceResponse, ProduceRequest, ProduceResponse, TopicProduceResponse,
};
use chronik_wire::types::{NodeId, Offset};
use futures_util::future::join_all;
use smallvec::SmallVec;

use super::{Context, HandlerResult};
use crate::api::admin::throttling::{charge_and_throttle, find_quota};
use crate::api::fetch::leader_hint::{current_leader_hint, leader_endpoints};
use crate::api::interception::{finish_interception, intercept};
use crate::api::produce::transactional;
use crate::limits;
use crate::shard::errors;
use crate::shard::metadata::lookup::{PartitionLookupError, ResolvedPartition};
use crate::shard::produce::forwarded::{BatchToForward, forwarded_order};
use crate::shard::produce::pending::{AppendStart, PendingBatch, start_transactional_append};
use crate::shard::produce::record_rules::{BatchRejection, PrepareResult, ProducedBatch};
use crate::shard::produce::schema_validator::{ReadNumber, RequestValidation};
use crate::shard::produce::verification::ProduceTransaction;
use crate::state::batch_streams::{StreamPosition, StreamRequest};
use crate::state::connection::CloseReason;
use crate::state::counters::{add, increment};
use crate::state::interception::faults::Faults;
use crate::state::interception::subject::{Subject, topic_name};
use crate::state::quotas::QuotaType;
use crate::state::runtime::timeout_at;

const BY_ID_FROM: i16 = 13;
const LEADER_HINT_FROM: i16 = 10;
const ZSTD_FROM: i16 = 7;

/// The options that all batches of one request share.
struct AppendOptions {
    acks: Acks,
    deadline_ms: u64,
    transaction: Option<ProduceTransaction>,
    /// The faults that a test's interceptions inject into this request.
    faults: Faults,
    /// Whether the cluster level lets a forwarded batch name the one before it.
    links_forwarded_batches: bool,
    /// The first read of the Schema Registry that begins after the request's arrival.
    oldest_schema_read: ReadNumber,
}

/// The batches of a request, in its order.
struct Batches<'a> {
    streams: StreamRequest<'a>,
    positions: SmallVec<StreamPosition, 2>,
    pending: Vec<PendingBatch>,
}

/// Where and how a batch is appended.
struct Destination {
    target: ResolvedPartition,
    /// Set if the batch must be forwarded to this leader.
    forward_to: Option<NodeId>,
    append_time_ms: i64,
}

/// A batch that cannot be submitted without waiting.
struct DeferredBatch {
    /// The batch's position in the request.
    index: usize,
    destination: Destination,
    batch: ProducedBatch,
}

pub(crate) async fn handle(mut context: Context, request: ProduceRequest) -> HandlerResult<ProduceResponse> {
    let (version, streams) = (context.version, Arc::clone(&context.connection.streams));
    if streams.must_close() {
        return Err(CloseReason::CannotRespond(
            "failed batches cannot be retried on this connection; connect again",
        ));
    }
    let streams = streams.begin_request(context.arrived_ms);
    let oldest_schema_read = context.broker.schema_validator.next_read();
    // The requests of one connection hold this lock one at a time until they have submitted their batches. A request
    // that is delayed by a test, or waits for metadata, the Schema Registry or the transaction coordinator, is
    // therefore not overtaken by a later one.
    let order_guard = if is_injected(Mutant::ProducesOvertake) {
        None
    } else {
        Some(context.connection.lock_write_order().await)
    };
    if context.connection.requester.is_superseded() {
        // The connection closes ahead of this response, so the client would send a stored batch again.
        return Err(CloseReason::Superseded);
    }
    context.arrived_ms = context.arrived_ms.max(context.connection.delay_ended_ms());
    let faults = intercept(&mut context, ApiKey::Produce, &|image| {
        Subject::from_request(image, &request, &RequestedTopics::NoTopics)
    })
    .await;
    let quota = find_quota(&context, QuotaType::Produce);
    let throttle_time_ms =
        quota.map_or(0, |quota| charge_and_throttle(&context, &quota, context.frame_bytes));
    let acks = match request.acks {
        -1 => Acks::All,
        0 => Acks::None,
        1 => Acks::Leader,
        _ => {
            finish_interception(&context, &faults).await?;
            let rejection = request.error_response(version, ErrorCode::INVALID_REQUIRED_ACKS);
            return Ok(Some(ProduceResponse { throttle_time_ms, ..rejection }));
        }
    };
    let options = AppendOptions {
        acks,
        deadline_ms: context.deadline_ms(request.timeout_ms.max(limits::QUORUM_WAIT_MS_MIN)),
        transaction: ProduceTransaction::from_request(&request, version),
        faults,
        links_forwarded_batches: context.connection.pinned
            && context.broker.peers.calls.has_ordered_forwarding(),
        oldest_schema_read,
    };
    let (partitions, mut records) = flatten_partitions(request, version);
    if partitions.len() > limits::REQUEST_PARTITIONS_MAX {
        return Err(CloseReason::TooManyItems("too many partitions in Produce request"));
    }
    let mut batches = Batches { streams, positions: SmallVec::new(), pending: Vec::new() };
    let _growth = start_appends(&context, &partitions, &mut records, &mut batches, &options).await;
    let forwards =
        batches.pending.iter().any(|batch_state| matches!(batch_state, PendingBatch::Forwarded(..)));
    let _order_guard = order_guard.filter(|_| forwards && !options.links_forwarded_batches);
    match batches.pending.iter().find(|batch_state| !matches!(batch_state, PendingBatch::Rejected(_))) {
        Some(PendingBatch::Forwarded(..)) => context.add_trace_step("is forwarded to the leader"),
        Some(_) if acks == Acks::All => context.add_trace_step("waits for a majority of the replicas"),
        _ => {}
    }

    let mut results = Vec::with_capacity(partitions.len());
    let finish = |(((topic, partition), batch_state), position): (
        ((TopicNameOrId, i32), PendingBatch),
        &StreamPosition,
    )| {
        let (context, streams, position) = (&context, &batches.streams, position.clone());
        async move {
            // After a sequence error of its own, the replica rejects the later batches by itself.
            let is_rejected_here = matches!(batch_state, PendingBatch::Rejected(_));
            let is_retried = |code: &ErrorCode| {
                code.is_retriable() || (is_rejected_here && position.is_retried_after(*code))
            };
            let result = finish_append(context, (streams, &position), partition, batch_state).await;
            streams.finish(&position, Some(result.error_code).filter(is_retried));
            (topic, result)
        }
    };
    let finishing = partitions.into_iter().zip(batches.pending).zip(&batches.positions).map(finish);
    if forwards {
        // A forwarded batch notices that it is lost only while it is awaited.
        results = Box::pin(join_all(finishing)).await;
    } else {
        for result in finishing {
            results.push(result.await);
        }
    }
    if options.faults.has_errors() {
        inject_errors(&context.broker.node.image(), &options.faults, &mut results);
    }
    finish_interception(&context, &options.faults).await?;
    if acks == Acks::None {
        let first_error =
            results.iter().map(|(_, result)| result.error_code).find(|code| *code != ErrorCode::NONE);
        return first_error.map_or(Ok(None), |code| Err(CloseReason::UnacknowledgedProduceFailed(code.0)));
    }
    Ok(Some(build_response(&context, results, throttle_time_ms)))
}

/// Replaces the results of the partitions for which an interception injects an error, whether or not their
/// batches were appended.
fn inject_errors(
    image: &MetaImage,
    faults: &Faults,
    results: &mut [(TopicNameOrId, PartitionProduceResponse)],
) {
    for (topic, result) in results {
        if let Some(code) = faults.error_for(topic_name(image, topic), Some(result.index)) {
            *result = error_result(result.index, code.into());
        }
    }
}

/// Returns the partitions of a request and their batches, as two parallel lists.
fn flatten_partitions(
    request: ProduceRequest,
    version: i16,
) -> (Vec<(TopicNameOrId, i32)>, Vec<Option<Bytes>>) {
    let (mut partitions, mut records) = (Vec::new(), Vec::new());
    for topic in request.topic_data {
        let name = || TopicNameOrId::new(version >= BY_ID_FROM, &topic.name, topic.topic_id);
        for partition in topic.partition_data {
            partitions.push((name(), partition.index));
            records.push(partition.records);
        }
    }
    (partitions, records)
}

/// Submits every batch to its replica. Small batches of known topics are submitted before the first suspension. Returns the
/// memory by which recompression has enlarged the batches.
async fn start_appends(
    context: &Context,
    partitions: &[(TopicNameOrId, i32)],
    records: &mut [Option<Bytes>],
    batches: &mut Batches<'_>,
    options: &AppendOptions,
) -> Option<Charge> {
    for ((topic, partition), batch) in partitions.iter().zip(&*records) {
        let mut position = batches.streams.push(topic, *partition, batch.as_deref());
        position.order = context.connection.forwarded_order.clone().unwrap_or(position.order);
        if options.acks == Acks::None {
            // The client retries nothing, so a failure that passed from batch to batch would never end.
            (position.previous_number, position.order.previous) = (None, None);
        }
        batches.positions.push(position);
    }
    let (mut deferred, mut cost) = (Vec::new(), 0);
    let started =
        context.broker.lookup.resolve_partitions(options.deadline_ms, partitions, |index, image, target| {
            let records = records.get_mut(index).and_then(Option::take);
            let (destination, mut batch) = match admit(context, image, target, records, options) {
                Ok(admitted) => admitted,
                Err(rejection) => return PendingBatch::Rejected(rejection),
            };
            cost += batch.cost();
            let must_wait = context.connection.is_forwarded || batch.settings.schema_validation.is_some();
            if !must_wait && deferred.is_empty() && cost <= limits::PRODUCE_COST_PER_TURN {
                match batch.prepare_if_small() {
                    Ok(prepared) => {
                        return route(context, (destination, &batches.positions[index]), prepared, options);
                    }
                    Err(large) => batch = large,
                }
            }
            deferred.push(DeferredBatch { index, destination, batch });
            // `submit_deferred` replaces this.
            PendingBatch::Rejected(ErrorCode::REQUEST_TIMED_OUT.into())
        });
    let reject_absent = |error| match error {
        PartitionLookupError::Unknown(code) => PendingBatch::Rejected(code.into()),
        PartitionLookupError::Unconfirmed => PendingBatch::Rejected(ErrorCode::NOT_LEADER_OR_FOLLOWER.into()),
    };
    batches.pending =
        started.await.into_iter().map(|started| started.unwrap_or_else(reject_absent)).collect();
    let mut growth = None;
    if !deferred.is_empty() {
        growth = Some(Box::pin(submit_deferred(context, deferred, batches, options)).await);
    }
    verify_transaction(context, &mut batches.pending, options).await;
    for (batch_state, position) in batches.pending.iter().zip(&batches.positions) {
        // An injected error stands for one of Kafka, which appends the later batches of a producer that is not idempotent.
        if let PendingBatch::Rejected(rejection) = batch_state
            && (!position.is_retried_after(rejection.code)
                || (options.faults.has_errors() && !position.is_idempotent()))
        {
            batches.streams.skip(position);
        }
    }
    growth
}

async fn verify_transaction(context: &Context, pending: &mut [PendingBatch], options: &AppendOptions) {
    if let Some(transaction) = &options.transaction {
        // Box the future below, because it would otherwise enlarge the future of every Produce request.
        Box::pin(transactional::verify_and_append(transaction, context, pending, options.deadline_ms)).await;
    }
}

/// Checks that the client may append to the partition, and finds the node that does so.
fn admit(
    context: &Context,
    image: &Arc<MetaImage>,
    target: ResolvedPartition,
    records: Option<Bytes>,
    options: &AppendOptions,
) -> Result<(Destination, ProducedBatch), BatchRejection> {
    let (topic, partition) = (&*target.topic.name, Some(target.key.partition.0));
    if let Some(code) =
        options.faults.error_for(topic, partition).filter(|_| options.faults.rejects(topic, partition))
    {
        return Err(code.into());
    }
    if context.version >= BY_ID_FROM {
        context.permissions.authorize_topic(topic)?;
    }
    if target.topic.is_internal() {
        let message = Some(format!("Cannot append to internal topic {topic}"));
        return Err(BatchRejection { message, ..ErrorCode::INVALID_TOPIC_EXCEPTION.into() });
    }
    let node = &context.broker.node;
    let batch = ProducedBatch {
        records: copy_if_small_part_of_frame(records.ok_or(ErrorCode::INVALID_RECORD)?, context.frame_bytes),
        settings: context.broker.topic_configs.get(image, &target.topic, &node.config),
        entry_bytes_max: node.config.memory.entry_bytes_max(),
        allows_zstd: context.version >= ZSTD_FROM,
        wall_ms: node.clock.now_ms(&*context.broker.runtime),
    };
    let remote_leader = || {
        let (leader, _) = node.with_cluster_view(|view| view.live_leader(target.key))?;
        (leader != node.config.node).then_some(leader)
    };
    let forward_to = context.connection.pinned.then(remote_leader).flatten();
    Ok((Destination { target, forward_to, append_time_ms: batch.append_time_ms().unwrap_or(-1) }, batch))
}

/// Submits a valid batch to the local replica, or forwards it to the leader on the pinned address.
fn route(
    context: &Context,
    (destination, position): (Destination, &StreamPosition),
    prepared: PrepareResult,
    options: &AppendOptions,
) -> PendingBatch {
    let (batch, header) = match prepared {
        Ok(prepared) => prepared,
        Err(rejection) => return PendingBatch::Rejected(rejection),
    };
    if header.attributes.is_transactional() && options.transaction.is_none() {
        // A transactional batch requires a transactional id in the request.
        return PendingBatch::Rejected(ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED.into());
    }
    let Destination { target, forward_to: Some(leader), .. } = destination else {
        return submit(context, (destination, position), batch, header, options);
    };
    if !options.links_forwarded_batches && position.order.previous_state() != BatchState::Stored {
        return PendingBatch::Rejected(ErrorCode::NOT_LEADER_OR_FOLLOWER.into());
    }
    let (now_ms, incarnation) = (context.broker.runtime.now_ms(), context.broker.node.config.incarnation);
    let forwarded = BatchToForward {
        key: target.key,
        topic: Arc::clone(&target.topic.name),
        transaction: options.transaction.clone(),
        batch: batch.freeze(),
        acks: options.acks,
        connection: context.connection.id,
        client: context.forwarded_client(),
        order: options
            .links_forwarded_batches
            .then(|| forwarded_order(incarnation, context.connection.id, position)),
    };
    match forwarded.send(&context.broker.peers, leader, now_ms, options.deadline_ms) {
        Some(forwarded) => PendingBatch::Forwarded(target, forwarded),
        None => PendingBatch::Rejected(ErrorCode::NOT_LEADER_OR_FOLLOWER.into()),
    }
}

/// Prepares and submits the deferred batches in order, and replaces their entries in `batches`. Returns the memory by which
/// recompression has enlarged them.
async fn submit_deferred(
    context: &Context,
    deferred: Vec<DeferredBatch>,
    batches: &mut Batches<'_>,
    options: &AppendOptions,
) -> Charge {
    if deferred.iter().any(|deferred| schema_validation(&deferred.destination, &deferred.batch).is_some()) {
        context.add_trace_step("is validated against the Schema Registry");
    }
    let (node, validator) = (&context.broker.node, &context.broker.schema_validator);
    let mut validation = validator.begin_request(node, options.oldest_schema_read, options.deadline_ms);
    let mut cost = 0;
    let mut growth = node.config.memory.charge(MemoryUse::Requests, 0);
    // The position and the partition of each batch that has grown.
    let mut grown = Vec::new();
    for DeferredBatch { index, destination, batch } in deferred {
        if batch.may_grow() && growth.bytes() > node.config.memory.available(MemoryUse::Requests) {
            let message = "recompressing a request's batches needs too much memory, so some of them wait; use the \
                           topic's codec in the producer, or raise --memory-limit";
            node.config.reached_limits.record("request_memory", message);
            Box::pin(finish_early(context, std::mem::take(&mut grown), batches, options)).await;
            growth.set(0);
        }
        let _order_guard = if context.connection.is_forwarded {
            Some(validator.lock_forwarded_order(&destination.target.topic.name).await)
        } else {
            None
        };
        if cost > limits::PRODUCE_COST_PER_TURN {
            cost = 0;
            tokio::task::yield_now().await;
        }
        cost += batch.cost();
        let received_bytes = batch.records.len();
        let prepared =
            prepare_deferred(context, &destination, batch, &mut validation, options.deadline_ms).await;
        let stored_bytes = prepared.as_ref().map_or(0, |(batch, _)| batch.len());
        growth.set(growth.bytes() + stored_bytes.saturating_sub(received_bytes));
        if stored_bytes > received_bytes {
            grown.push((index, destination.target.key.partition.0));
        }
        batches.pending[index] = route(context, (destination, &batches.positions[index]), prepared, options);
    }
    growth
}

/// Waits for the results of some submitted batches, which releases their memory.
async fn finish_early(
    context: &Context,
    submitted: Vec<(usize, i32)>,
    batches: &mut Batches<'_>,
    options: &AppendOptions,
) {
    verify_transaction(context, &mut batches.pending, options).await;
    for (index, partition) in submitted {
        let batch_state =
            std::mem::replace(&mut batches.pending[index], PendingBatch::Finished(Box::default()));
        let result =
            finish_append(context, (&batches.streams, &batches.positions[index]), partition, batch_state)
                .await;
        batches.pending[index] = PendingBatch::Finished(Box::new(result));
    }
}

/// Only the leader validates schemas.
fn schema_validation(destination: &Destination, batch: &ProducedBatch) -> Option<SchemaValidation> {
    batch.settings.schema_validation.filter(|_| destination.forward_to.is_none())
}

async fn prepare_deferred(
    context: &Context,
    destination: &Destination,
    batch: ProducedBatch,
    validation: &mut RequestValidation<'_>,
    deadline_ms: u64,
) -> PrepareResult {
    let (topic, schema_settings) = (&destination.target.topic.name, schema_validation(destination, &batch));
    let (batch, header) = match batch.prepare_if_small() {
        Ok(prepared) => prepared?,
        Err(large) => {
            context.add_trace_step("is validated on a worker thread");
            let (runtime, workers) = (&*context.broker.runtime, &context.broker.node.batch_workers);
            let work = workers.run(runtime, topic, large.memory_bytes(), move || large.prepare());
            let prepared =
                timeout_at(runtime, deadline_ms, work).await.ok_or(ErrorCode::REQUEST_TIMED_OUT)?;
            prepared.ok_or(ErrorCode::UNKNOWN_SERVER_ERROR)??
        }
    };
    let Some(settings) = schema_settings else { return Ok((batch, header)) };
    let view = BatchView::parse(batch.freeze())?;
    validation.validate(topic, settings, &view).await?;
    Ok((into_mutable(view.into_bytes()), header))
}

/// Submits a batch to the local replica.
fn submit(
    context: &Context,
    (destination, position): (Destination, &StreamPosition),
    batch: BytesMut,
    header: BatchHeader,
    options: &AppendOptions,
) -> PendingBatch {
    let Destination { target, append_time_ms, .. } = destination;
    let (key, transactional) = (target.key, header.attributes.is_transactional());
    let (acks, deadline_ms) = (options.acks, options.deadline_ms);
    let needs_verification = options
        .transaction
        .as_ref()
        .is_some_and(|transaction| transaction.adds_partitions || context.broker.transactions.is_enabled());
    let records_and_bytes = (usize::try_from(header.record_count).unwrap_or(0), batch.len());
    let (condition, order) = (AppendCondition::Unconditional, Some(position.order.clone()));
    let request = AppendRequest { batch, acks, condition, deadline_ms, order };
    let requester = &context.connection.requester;
    let fence = requester
        .batch_subjects()
        .map(|subjects| (Arc::clone(&context.broker.node.fences), requester.clone(), subjects));
    let reply = context.broker.hosts.run_on_host(key, move |host| {
        if let Some((fences, requester, subjects)) = fence
            && fences.admit_to_replica((host, key), &requester, &subjects).is_err()
        {
            return AppendStart::Late;
        }
        if transactional && needs_verification {
            start_transactional_append(host, key, request, &header)
        } else {
            AppendStart::Appending(host.submit(key, request))
        }
    });
    PendingBatch::Appending { target, reply, records_and_bytes, append_time_ms }
}

/// Copies a batch that is smaller than half of its request frame. The batch would otherwise keep the whole
/// frame's buffer allocated for as long as it stays in memory.
fn copy_if_small_part_of_frame(records: Bytes, frame_bytes: usize) -> Bytes {
    if records.len() < frame_bytes / 2 { Bytes::copy_from_slice(&records) } else { records }
}

/// Waits for the outcome of one batch, updates the counters and builds the partition's result.
async fn finish_append(
    context: &Context,
    (streams, position): (&StreamRequest<'_>, &StreamPosition),
    partition: i32,
    batch_state: PendingBatch,
) -> PartitionProduceResponse {
    let counters = &context.broker.node.counters;
    let (target, reply, (records, bytes), append_time_ms) = match batch_state {
        PendingBatch::Rejected(rejection) => {
            increment(&counters.batches_refused);
            counters.count_partition_error(rejection.code);
            return error_result(partition, rejection);
        }
        PendingBatch::Finished(result) => return *result,
        PendingBatch::Forwarded(target, forwarded) => {
            increment(&counters.produces_forwarded);
            let mut result = forwarded.wait_for_result(target.key).await;
            if result.error_code.is_none() {
                position.order.own.set(BatchState::Stored);
            } else if result.error_code == ErrorCode::NOT_LEADER_OR_FOLLOWER
                && position.previous_number.is_some()
            {
                // The leader does not know why the previous batch is missing.
                result.error_code = streams.error_behind_failure(position);
            }
            return result;
        }
        PendingBatch::Appending { target, reply, records_and_bytes, append_time_ms } => {
            (target, reply, records_and_bytes, append_time_ms)
        }
    };
    // If the replica or its shard no longer exists, the batch may or may not commit. Report that as a
    // timeout.
    let outcome = match reply.await {
        Ok(AppendStart::Appending(outcome)) => outcome.await.unwrap_or(Err(AppendError::TimedOut)),
        Ok(AppendStart::Unverified(_, unverified)) => {
            Err(AppendError::Unverified { producer: unverified.producer })
        }
        Ok(AppendStart::Late) => return error_result(partition, ErrorCode::NOT_LEADER_OR_FOLLOWER.into()),
        Err(_) => Err(AppendError::TimedOut),
    };
    match outcome {
        Ok(appended) => {
            assert!(appended.base_offset >= Offset::ZERO, "records were appended without an offset");
            if appended.duplicate {
                context.add_trace_step("is a duplicate, and gets the offset of the original");
                increment(&counters.batches_deduplicated);
            } else {
                increment(&counters.batches_appended);
                add(&counters.records_appended, records);
                add(&counters.bytes_appended, bytes);
                context.broker.node.topic_traffic.count_produced(target.key.topic, records, bytes);
            }
            PartitionProduceResponse {
                index: partition,
                base_offset: appended.base_offset.0,
                log_append_time_ms: append_time_ms,
                log_start_offset: appended.log_start.0,
                ..PartitionProduceResponse::default()
            }
        }
        Err(error) => {
            increment(&counters.batches_refused);
            let code = match error {
                AppendError::EarlierBatchFailed => streams.error_behind_failure(position),
                _ => errors::from_append_error(&error),
            };
            let mut response = error_result(partition, code.into());
            counters.count_partition_error(code);
            // After other errors, the partition may still be led here. franz-go takes any hint for a move, and retries
            // without a backoff.
            if matches!(error, AppendError::NotLeader { .. } | AppendError::NotHosted(_)) {
                response.current_leader = current_leader_hint(&context.broker.node.view, target.key);
            }
            response.error_message = Some(error.to_string());
            response
        }
    }
}

fn error_result(partition: i32, rejection: BatchRejection) -> PartitionProduceResponse {
    PartitionProduceResponse {
        index: partition,
        error_code: rejection.code,
        base_offset: -1,
        record_errors: rejection.record_errors,
        error_message: rejection.message,
        ..PartitionProduceResponse::default()
    }
}

fn build_response(
    context: &Context,
    results: Vec<(TopicNameOrId, PartitionProduceResponse)>,
    throttle_time_ms: i32,
) -> ProduceResponse {
    let mut responses: Vec<TopicProduceResponse> = Vec::new();
    let mut leaders: Vec<LeaderIdAndEpoch> = Vec::new();
    let mut last_topic: Option<TopicNameOrId> = None;
    for (topic, mut result) in results {
        let code = errors::downgrade_for_version(result.error_code, ApiKey::Produce, context.version);
        result.error_code = errors::downgrade_for_release(code, context.kafka_release());
        if context.connection.pinned {
            // Omit the leader hint, because a client of the pinned address knows only this node.
            result.current_leader = LeaderIdAndEpoch::default();
        }
        if context.version >= LEADER_HINT_FROM && result.error_code.is_error() {
            leaders.push(result.current_leader.clone());
        }
        if last_topic.as_ref() != Some(&topic) {
            responses.push(TopicProduceResponse {
                name: topic.name(),
                topic_id: topic.id(),
                partition_responses: Vec::new(),
            });
            last_topic = Some(topic);
        }
        if let Some(response) = responses.last_mut() {
            response.partition_responses.push(result);
        }
    }
    let image: Arc<MetaImage> = context.broker.node.image();
    ProduceResponse {
        responses,
        throttle_time_ms,
        node_endpoints: leader_endpoints(&image, &leaders, context.connection.listener.as_deref()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn small_batch_is_copied_out_of_a_large_request_buffer() {
        let frame = Bytes::from(vec![7; 1_000]);
        let shares_frame = |length: usize| {
            let batch = frame.slice(..length);
            let stored = copy_if_small_part_of_frame(batch.clone(), frame.len());
            assert_eq!(stored, batch);
            stored.as_ptr() == frame.as_ptr()
        };
        assert!(!shares_frame(499), "a batch below half of the request must be copied");
        assert!(shares_frame(500), "a batch of at least half of the request must not be copied");
    }
}
