//! ListOffsets (key 2), versions 1-11.
//!
//! Any replica serves the request. A lookup first passes the read gate and then uses one view of the replica's state.
//! The log start offset does not wait for uncommitted writes with `acks=1`. With consistency `tail` or `local` it needs
//! no gate, so that a replica that is cut off can still serve its history. A lookup by timestamp returns the exact
//! record, not just its batch, and ignores records below the log start offset.
//!
//! A request that names a leader epoch is meant for that leader, and fails as soon as this node is cut off or stalled. If
//! librdkafka gets any response from a former leader after it has moved to the new one, it resets its position again, and
//! skips or repeats records.
//!
//! Special timestamps:
//!
//! - -1: the high watermark, or the last stable offset for `read_committed`.
//! - -2: the log start offset.
//! - -3: the record with the largest timestamp (from version 7).
//! - -4: the local log start offset, which always equals the log start offset (from version 8).
//! - -5 and -6: offsets in tiered storage, for which the result is always offset -1 (from versions 9 and 11).
//!
//! Other versions:
//!
//! - 2: isolation level.
//! - 4: leader epoch.
//! - 5: OFFSET_NOT_AVAILABLE.
//! - 6: flexible.
//! - 10: timeout.
//!
//! Not supported: tiered storage.
//!
//! Tests: tests/offset_queries.rs, tests/read_your_writes.rs, tests/broker/test_read_your_writes.py.

use std::collections::{HashMap, HashSet};
use std::rc::Rc;

use chronik_log::FoundBatch;
use chronik_metadata::ReadConsistency;
use chronik_mutants::{Mutant, is_injected};
use chronik_replica::{GateDeadline, Host, Index};
use chronik_wire::api::ApiKey;
use chronik_wire::batch::{BatchView, find_first_record_since};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::error_response::{ErrorResponse, TopicNameOrId};
use chronik_wire::messages::list_offsets::{
    EARLIEST_LOCAL_TIMESTAMP, EARLIEST_PENDING_UPLOAD_TIMESTAMP, EARLIEST_TIMESTAMP, LATEST_TIERED_TIMESTAMP,
    LATEST_TIMESTAMP, ListOffsetsPartition, ListOffsetsPartitionResponse, ListOffsetsRequest,
    ListOffsetsResponse, ListOffsetsTopic, ListOffsetsTopicResponse, MAX_TIMESTAMP,
};
use chronik_wire::types::{LeaderEpoch, Offset, PartitionKey};

use super::{Context, HandlerResult};
use crate::limits;
use crate::shard::disk_stall::await_disk_stall;
use crate::shard::errors;
use crate::shard::metadata::lookup::PartitionLookupError;
use crate::state::connection::CloseReason;
use crate::state::counters::increment;

const READ_COMMITTED: i8 = 1;
const NONE: i64 = -1;

/// The result of a lookup: offset, timestamp and leader epoch.
type FoundOffset = (i64, i64, i32);
const NOT_FOUND: FoundOffset = (NONE, NONE, -1);

pub(crate) async fn handle(
    context: Context,
    request: ListOffsetsRequest,
) -> HandlerResult<ListOffsetsResponse> {
    let count: usize = request.topics.iter().map(|topic| topic.partitions.len()).sum();
    if count > limits::REQUEST_PARTITIONS_MAX {
        return Err(CloseReason::TooManyItems("too many partitions in ListOffsets request"));
    }
    let names_epoch =
        |requested: &ListOffsetsPartition| requested.current_leader_epoch != LeaderEpoch::NONE.0;
    if !context.can_move() || !request.topics.iter().flat_map(|topic| &topic.partitions).any(names_epoch) {
        let deadline = GateDeadline::at(context.gate_deadline_ms());
        return context.serve_or_forward(request, |context, request| serve(context, request, deadline)).await;
    }
    let (broker, deadline) = (Rc::clone(&context.broker), context.fetch_gate_deadline(0));
    let redirect = request.clone().error_response(context.version, ErrorCode::NOT_LEADER_OR_FOLLOWER);
    Ok(Some(tokio::select! {
        biased;
        response = serve(context, request, deadline) => response,
        () = await_disk_stall(&broker.node.disk, &*broker.runtime) => redirect,
    }))
}

async fn serve(context: Context, request: ListOffsetsRequest, deadline: GateDeadline) -> ListOffsetsResponse {
    let committed_only = request.isolation_level == READ_COMMITTED;
    let name = |topic: &ListOffsetsTopic| TopicNameOrId::Name(topic.name.clone());
    let requested: Vec<_> = request
        .topics
        .iter()
        .flat_map(|topic| {
            topic.partitions.iter().map(move |requested| (name(topic), requested.partition_index))
        })
        .collect();
    let mut occurrences: HashMap<&(TopicNameOrId, i32), usize> = HashMap::new();
    requested.iter().for_each(|partition| *occurrences.entry(partition).or_default() += 1);
    let duplicates: HashSet<(TopicNameOrId, i32)> = occurrences
        .into_iter()
        .filter(|(_, occurrences)| *occurrences > 1)
        .map(|(partition, _)| partition.clone())
        .collect();
    // Enter all read gates before awaiting any, so that they proceed concurrently.
    let broker = &context.broker;
    let ticket = broker.node.statuses.ticket();
    let timestamps: Vec<i64> = request
        .topics
        .iter()
        .flat_map(|topic| &topic.partitions)
        .map(|requested| requested.timestamp)
        .collect();
    let gates =
        broker.lookup.resolve_partitions(deadline.if_silent_ms, &requested, |position, image, target| {
            let key = target.key;
            let consistency =
                broker.topic_configs.get(image, &target.topic, &broker.node.config).read_consistency;
            let needs_gate =
                consistency == ReadConsistency::Linearizable || !is_earliest(timestamps[position]);
            let enter = move |host: &mut Host| host.enter_gate_with_ticket(key, ticket, deadline);
            (key, needs_gate.then(|| broker.hosts.run_on_host(key, enter)))
        });
    let gates = gates.await;
    if gates.iter().flatten().any(|(_, gate)| gate.is_some()) {
        context.add_trace_step("waits at the read gate");
    }
    let mut gates = gates.into_iter();
    // A partition that is listed twice is rejected, and appears only once in the response.
    let mut reported = HashSet::new();
    let mut topics = Vec::with_capacity(request.topics.len());
    for topic in request.topics {
        let mut partitions = Vec::with_capacity(topic.partitions.len());
        for requested in topic.partitions {
            let pending_gate = gates.next();
            let topic_partition = (TopicNameOrId::Name(topic.name.clone()), requested.partition_index);
            if !duplicates.is_empty() && duplicates.contains(&topic_partition) {
                if reported.insert(topic_partition) {
                    partitions.push(to_partition_response(
                        &context,
                        requested.partition_index,
                        Err(ErrorCode::INVALID_REQUEST),
                    ));
                }
                continue;
            }
            let found = match pending_gate {
                Some(Ok(gate)) => read_after_gate(&context, gate, deadline, &requested, committed_only).await,
                Some(Err(PartitionLookupError::Unknown(code))) => Err(code),
                Some(Err(PartitionLookupError::Unconfirmed)) => Err(ErrorCode::LEADER_NOT_AVAILABLE),
                None => Err(ErrorCode::UNKNOWN_SERVER_ERROR),
            };
            partitions.push(to_partition_response(&context, requested.partition_index, found));
        }
        topics.push(ListOffsetsTopicResponse { name: topic.name, partitions });
    }
    ListOffsetsResponse { throttle_time_ms: 0, topics }
}

type PendingGate = crate::state::hosts::HostReply<
    tokio::sync::oneshot::Receiver<Result<chronik_replica::GatePass, chronik_replica::GateError>>,
>;

async fn read_after_gate(
    context: &Context,
    (key, gate): (PartitionKey, Option<PendingGate>),
    deadline: GateDeadline,
    requested: &ListOffsetsPartition,
    committed_only: bool,
) -> Result<FoundOffset, ErrorCode> {
    let not_hosted = ErrorCode::NOT_LEADER_OR_FOLLOWER;
    let version = context.version;
    if version < min_version_for_timestamp(requested.timestamp) {
        return Err(ErrorCode::UNSUPPORTED_VERSION);
    }
    let mut requested = requested.clone();
    if gate.is_none() && context.connection.pinned {
        // As for a fetch, a node that is cut off may have advertised an epoch that differs from its replica's.
        requested.current_leader_epoch = LeaderEpoch::NONE.0;
    }
    let pass = match gate.filter(|_| !is_injected(Mutant::ListOffsetsUngated)) {
        Some(gate) => {
            let to_code =
                |kind| errors::from_gate_error(kind, (ApiKey::ListOffsets, version), context.retry_for(key));
            let pass = gate.await.map_err(|_| not_hosted)?.await.map_err(|_| not_hosted)?;
            let mut pass = pass.map_err(|error| to_code(error.kind))?;
            if !is_earliest(requested.timestamp) {
                pass = context.broker.hosts.await_acknowledged(key, pass, deadline).await.map_err(to_code)?;
            }
            pass.index
        }
        None => Index::ZERO,
    };
    context
        .broker
        .logs
        .read(key, move |host| find_offset(host, (key, pass), &requested, committed_only))
        .await
        .map_err(|_| not_hosted)?
}

/// Looks up the requested offset in a single view of the replica. Runs on the replica's shard after the read
/// gate.
fn find_offset(
    host: &mut Host,
    (key, pass): (PartitionKey, Index),
    requested: &ListOffsetsPartition,
    committed_only: bool,
) -> Result<FoundOffset, ErrorCode> {
    let view = host.view(key).map_err(|error| errors::from_replica_error(&error))?;
    if view.stopped {
        return Err(ErrorCode::KAFKA_STORAGE_ERROR);
    }
    errors::check_gate_index_applied(pass, &view)?;
    errors::check_leader_epoch(requested.current_leader_epoch, view.leader_epoch)?;
    let epoch = view.leader_epoch.0;
    let end = if committed_only { view.last_stable_offset } else { view.high_watermark };
    match requested.timestamp {
        LATEST_TIMESTAMP => Ok((end.0, NONE, epoch)),
        EARLIEST_TIMESTAMP | EARLIEST_LOCAL_TIMESTAMP => {
            Ok((view.log_start.0, NONE, host.log_start_epoch(key).unwrap_or(LeaderEpoch::NONE).0))
        }
        LATEST_TIERED_TIMESTAMP | EARLIEST_PENDING_UPLOAD_TIMESTAMP => Ok(NOT_FOUND),
        MAX_TIMESTAMP => {
            let batch = host
                .batch_with_max_timestamp(key, view.high_watermark)
                .map_err(|error| errors::from_read_error(&error))?;
            let found = batch.map(|batch| {
                first_record_at_or_after(&batch, view.log_start, batch.max_timestamp)
                    .unwrap_or_else(|| offset_from_batch_header(&batch, view.log_start))
            });
            // With `read_committed`, the record may be at or above the last stable offset and must not be
            // visible yet.
            Ok(found.filter(|found| found.0 < end.0).unwrap_or(NOT_FOUND))
        }
        time if time >= 0 => {
            let mut find_batch = |from| {
                host.batch_for_timestamp(key, time, from, end)
                    .map_err(|error| errors::from_read_error(&error))
            };
            let Some(mut batch) = find_batch(view.log_start)? else { return Ok(NOT_FOUND) };
            let mut found = first_record_at_or_after(&batch, view.log_start, time);
            if found.is_none() && batch.base_offset < view.log_start {
                // The matching records are below the log start offset; the batch only remains for its later
                // records. Continue with the next matching batch.
                let Some(next) = find_batch(next_offset(&batch))? else { return Ok(NOT_FOUND) };
                batch = next;
                found = first_record_at_or_after(&batch, view.log_start, time);
            }
            Ok(found.unwrap_or_else(|| offset_from_batch_header(&batch, view.log_start)))
        }
        _ => Err(ErrorCode::UNSUPPORTED_VERSION),
    }
}

fn is_earliest(timestamp: i64) -> bool {
    matches!(timestamp, EARLIEST_TIMESTAMP | EARLIEST_LOCAL_TIMESTAMP)
}

/// Returns the first API version that allows this timestamp.
const fn min_version_for_timestamp(timestamp: i64) -> i16 {
    match timestamp {
        MAX_TIMESTAMP => 7,
        EARLIEST_LOCAL_TIMESTAMP => 8,
        LATEST_TIERED_TIMESTAMP => 9,
        EARLIEST_PENDING_UPLOAD_TIMESTAMP => 11,
        _ => 1,
    }
}

/// Returns the first record of a batch that is at or above `log_start` and has a timestamp of at least
/// `time`.
fn first_record_at_or_after(batch: &FoundBatch, log_start: Offset, time: i64) -> Option<FoundOffset> {
    let view = BatchView::parse(batch.batch.clone()).ok()?;
    let (offset, timestamp) = find_first_record_since(&view, log_start, time).ok()??;
    Some((offset.0, timestamp, leader_epoch_of(batch)))
}

/// Returns an approximate result from the batch header. This is the fallback for batches that were stored
/// without record validation, whose records cannot be decoded or do not match the header's maximum timestamp.
fn offset_from_batch_header(batch: &FoundBatch, log_start: Offset) -> FoundOffset {
    (batch.base_offset.max(log_start).0, batch.max_timestamp, leader_epoch_of(batch))
}

fn next_offset(batch: &FoundBatch) -> Offset {
    BatchView::parse(batch.batch.clone()).map_or(batch.base_offset, |view| view.header().next_offset())
}

fn leader_epoch_of(batch: &FoundBatch) -> i32 {
    i32::try_from(batch.term.0).unwrap_or(i32::MAX)
}

fn to_partition_response(
    context: &Context,
    partition: i32,
    found: Result<FoundOffset, ErrorCode>,
) -> ListOffsetsPartitionResponse {
    match found {
        Ok((offset, timestamp, leader_epoch)) => {
            increment(&context.broker.node.counters.offset_lists_served);
            ListOffsetsPartitionResponse {
                partition_index: partition,
                error_code: ErrorCode::NONE,
                timestamp,
                offset,
                leader_epoch,
            }
        }
        Err(code) => {
            context.broker.node.counters.count_partition_error(code);
            ListOffsetsPartitionResponse {
                partition_index: partition,
                error_code: code,
                timestamp: NONE,
                offset: NONE,
                leader_epoch: -1,
            }
        }
    }
}
