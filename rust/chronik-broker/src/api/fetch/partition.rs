//! The steps of a Fetch request that run on the replica's shard, for one partition.
//!
//! The steps always run in this order:
//!
//! 1. [`admit`] rejects or redirects the fetch if that is possible without knowing the end of the log.
//!    Otherwise it enters the read gate, unless the topic's read consistency allows the fetch to skip it.
//! 2. The handler waits until the gate opens.
//! 3. [`read_partition`] takes one [`ReadView`] of the replica and builds the result from it, so that the records, the
//!    watermarks and the leader epoch are consistent with each other. If the gate fails,
//!    [`serve_after_gate_failure`] builds the result instead.
//!
//! Checks that a lagging replica could get wrong, such as OFFSET_OUT_OF_RANGE and UNKNOWN_LEADER_EPOCH,
//! belong to step 3.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use chronik_metadata::ReadConsistency;
use chronik_mutants::{Mutant, is_injected};
use chronik_replica::{GateError, GatePass, Host, Index, ReadError, ReadView, Role};
use chronik_wire::batch::{BatchHeader, assert_batches_in_range};
use chronik_wire::codec::Records;
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::common::LeaderIdAndEpoch;
use chronik_wire::messages::fetch::{AbortedTransaction, EpochEndOffset, FetchPartition, PartitionData};
use chronik_wire::types::{LeaderEpoch, NodeId, Offset, PartitionKey};
use tokio::sync::oneshot;

use crate::api::fetch::preferred_replica::select_preferred_replica;
use crate::shard::errors;

/// A requested partition that was found in the metadata.
#[derive(Debug, Clone, Copy)]
pub(crate) struct FetchTarget {
    pub(crate) key: PartitionKey,
    /// The topic's `chronik.read.consistency`, which decides whether a read must pass the read gate.
    pub(crate) consistency: ReadConsistency,
}

/// The options that all partitions of one request share.
#[derive(Debug, Clone)]
pub(crate) struct ReadOptions {
    /// The API version of the request.
    pub(crate) version: i16,
    /// Whether the isolation level is `read_committed`, which limits reads to the last stable offset.
    pub(crate) committed_only: bool,
    /// Whether followers may serve fetches (`chronik.fetch.from.followers`).
    pub(crate) fetch_from_followers: bool,
    /// `None` unless the client may be redirected to a preferred read replica (KIP-392).
    pub(crate) racks: Option<Arc<RackInfo>>,
}

/// The parameters that a replica needs to serve one partition. It is cheap to clone, because each read sends
/// a copy to the replica's shard.
#[derive(Debug, Clone)]
pub(crate) struct FetchSpec {
    target: FetchTarget,
    request: FetchPartition,
    options: ReadOptions,
    /// The Raft index at which the read gate opened, or zero if the gate has not been passed.
    gate_index: Index,
}

impl FetchSpec {
    /// Creates the spec of a read that has not passed the read gate.
    pub(crate) fn new(target: FetchTarget, request: &FetchPartition, options: &ReadOptions) -> FetchSpec {
        FetchSpec { target, request: request.clone(), options: options.clone(), gate_index: Index::ZERO }
    }

    /// Returns the spec with the index at which the read gate opened.
    pub(crate) fn with_gate_index(self, gate_index: Index) -> FetchSpec {
        FetchSpec { gate_index, ..self }
    }
}

/// How many bytes of records one read may return.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ReadLimit {
    max_bytes: usize,
    /// Return the first batch even if it exceeds `max_bytes`, so that the consumer makes progress (KIP-74).
    at_least_one: bool,
}

impl ReadLimit {
    /// Returns the limit for one partition of a response in which the other partitions already hold
    /// `used_bytes`.
    pub(crate) fn new(request: &FetchPartition, response_max_bytes: usize, used_bytes: usize) -> ReadLimit {
        let partition_max_bytes = usize::try_from(request.partition_max_bytes).unwrap_or(0);
        ReadLimit {
            max_bytes: partition_max_bytes.min(response_max_bytes.saturating_sub(used_bytes)),
            at_least_one: used_bytes == 0,
        }
    }
}

/// The rack ids from which a preferred read replica is chosen (KIP-392).
#[derive(Debug)]
pub(crate) struct RackInfo {
    /// The `rack_id` of the Fetch request.
    pub(crate) client_rack: String,
    /// This node's `broker.rack`.
    pub(crate) local_rack: Option<String>,
    /// The rack of each live node that has one.
    pub(crate) live_node_racks: BTreeMap<NodeId, String>,
}

/// The result of [`admit`] for one partition.
#[derive(Debug)]
pub(crate) enum Admission {
    /// The partition's result is already known: an error, or a redirect to a preferred read replica.
    Finished(Box<PartitionData>),
    /// The topic's read consistency allows this read to skip the read gate.
    Ungated(Role),
    /// The read has entered the read gate. The receiver delivers the gate's result.
    Gated(Role, oneshot::Receiver<Result<GatePass, GateError>>),
}

/// The result of reading one partition.
#[derive(Debug)]
pub(crate) struct PartitionReadResult {
    pub(crate) data: PartitionData,
    /// Whether the result ends the long poll, as an error or a diverging epoch does.
    pub(crate) is_final: bool,
}

/// Decides whether a fetch is rejected, redirected, served immediately or must wait, and enters the read gate
/// in the last case.
///
/// Only checks that do not depend on the end of the log are made here, because the replica may still be
/// behind.
pub(crate) fn admit(host: &mut Host, spec: &FetchSpec, gate_deadline_ms: u64) -> Admission {
    let view = match host.view(spec.target.key) {
        Ok(view) => view,
        Err(error) => {
            return Admission::Finished(Box::new(error_with_leader_hint(
                spec,
                errors::from_replica_error(&error),
                None,
            )));
        }
    };
    if let Some(code) = find_rejection(spec, &view, view.role) {
        return Admission::Finished(Box::new(error_with_leader_hint(spec, code, Some(&view))));
    }
    if let Some(replica) = find_preferred_replica(spec, &view) {
        return Admission::Finished(Box::new(redirect_data(spec.request.partition, replica)));
    }
    if is_injected(Mutant::OutOfRangeWhenBehind) && spec.request.fetch_offset > view.high_watermark.0 {
        return Admission::Finished(Box::new(error_with_leader_hint(
            spec,
            ErrorCode::OFFSET_OUT_OF_RANGE,
            Some(&view),
        )));
    }
    let is_at_end = spec.request.fetch_offset >= visible_end_offset(spec, &view).0;
    let mut needs_gate = match spec.target.consistency {
        ReadConsistency::Linearizable => true,
        ReadConsistency::Tail => is_at_end,
        ReadConsistency::Local => false,
    };
    if is_injected(Mutant::CommittedReadsUngated) && spec.options.committed_only {
        needs_gate = false;
    }
    if needs_gate {
        Admission::Gated(view.role, host.enter_gate(spec.target.key, gate_deadline_ms))
    } else {
        Admission::Ungated(view.role)
    }
}

/// Builds the result of a fetch that did not pass the read gate.
///
/// The result is never an empty success, which the consumer would interpret as having reached the end of the
/// log.
pub(crate) fn serve_after_gate_failure(
    host: &mut Host,
    spec: &FetchSpec,
    error: &GateError,
    role: Role,
    limit: ReadLimit,
) -> PartitionReadResult {
    if spec.target.consistency == ReadConsistency::Tail {
        // With `tail` consistency, records that are already applied may be served without passing the gate.
        let result = read_partition(host, spec, role, limit);
        if !result.data.records.is_empty() {
            return result;
        }
    }
    let view = host.view(spec.target.key).ok();
    if is_injected(Mutant::EmptyOnTimeout)
        && let Some(view) = &view
    {
        return final_result(data_with_watermarks(spec, view));
    }
    let mut data = error_with_leader_hint(
        spec,
        errors::from_fetch_gate_error(error.kind, spec.options.version),
        view.as_ref(),
    );
    if let Some(leader) = error.leader {
        data.current_leader.leader_id = leader.0;
    }
    PartitionReadResult { data, is_final: true }
}

/// Reads the partition and builds its result from a single [`ReadView`] of the replica.
pub(crate) fn read_partition(
    host: &mut Host,
    spec: &FetchSpec,
    role_at_admission: Role,
    limit: ReadLimit,
) -> PartitionReadResult {
    let view = match host.view(spec.target.key) {
        Ok(view) => view,
        Err(error) => {
            return final_result(error_with_leader_hint(spec, errors::from_replica_error(&error), None));
        }
    };
    if let Some(code) = find_rejection(spec, &view, role_at_admission) {
        return final_result(error_with_leader_hint(spec, code, Some(&view)));
    }
    if spec.request.current_leader_epoch > view.leader_epoch.0 {
        return final_result(error_with_leader_hint(spec, ErrorCode::UNKNOWN_LEADER_EPOCH, Some(&view)));
    }
    if let Some(diverging) = find_diverging_epoch(host, spec) {
        let mut data = data_with_watermarks(spec, &view);
        data.diverging_epoch = diverging;
        return final_result(data);
    }
    let from = Offset(spec.request.fetch_offset);
    if from < view.log_start || from > view.high_watermark {
        return final_result(error_with_leader_hint(spec, ErrorCode::OFFSET_OUT_OF_RANGE, Some(&view)));
    }
    let end = visible_end_offset(spec, &view);
    assert!(
        end <= view.high_watermark,
        "visible end offset {end} exceeds the high watermark {}",
        view.high_watermark
    );
    let mut data = data_with_watermarks(spec, &view);
    if from < end {
        match host.read(spec.target.key, from, end, limit.max_bytes, limit.at_least_one) {
            Ok(batches) => {
                assert_batches_in_range(&batches, from, end);
                if spec.options.committed_only {
                    match aborted_transactions_in(host, spec.target.key, from, &batches) {
                        Ok(aborted) => data.aborted_transactions = Some(aborted),
                        Err(error) => {
                            return final_result(error_with_leader_hint(
                                spec,
                                errors::from_read_error(&error),
                                Some(&view),
                            ));
                        }
                    }
                }
                data.records = batches.into_iter().collect::<Records>();
            }
            Err(error) => {
                return final_result(error_with_leader_hint(
                    spec,
                    errors::from_read_error(&error),
                    Some(&view),
                ));
            }
        }
    }
    PartitionReadResult { data, is_final: false }
}

/// Builds an error result. Its watermarks are -1, because clients would treat any other value as the current
/// end of the log.
pub(crate) fn error_data(partition: i32, code: ErrorCode) -> PartitionData {
    PartitionData { partition_index: partition, error_code: code, ..PartitionData::default() }
}

/// Builds an error result. For NOT_LEADER_OR_FOLLOWER and FENCED_LEADER_EPOCH, it includes the current leader
/// if that is known.
fn error_with_leader_hint(spec: &FetchSpec, code: ErrorCode, view: Option<&ReadView>) -> PartitionData {
    let mut data = error_data(spec.request.partition, code);
    let needs_leader_hint =
        code == ErrorCode::NOT_LEADER_OR_FOLLOWER || code == ErrorCode::FENCED_LEADER_EPOCH;
    let leader = view.filter(|_| needs_leader_hint).and_then(|view| Some((view.leader?, view.leader_epoch)));
    if let Some((leader, epoch)) = leader {
        data.current_leader = LeaderIdAndEpoch::new(leader, epoch);
    }
    data
}

fn final_result(data: PartitionData) -> PartitionReadResult {
    PartitionReadResult { data, is_final: true }
}

/// Returns the error code if this replica must not serve the fetch. It is checked at admission and again
/// before every read, because the replica can stop or change its role or epoch while the request waits.
fn find_rejection(spec: &FetchSpec, view: &ReadView, role_at_admission: Role) -> Option<ErrorCode> {
    if view.stopped {
        return Some(ErrorCode::KAFKA_STORAGE_ERROR);
    }
    if view.role == Role::Follower && !spec.options.fetch_from_followers {
        return Some(ErrorCode::NOT_LEADER_OR_FOLLOWER);
    }
    let client_epoch = spec.request.current_leader_epoch;
    if client_epoch != LeaderEpoch::NONE.0 && client_epoch < view.leader_epoch.0 {
        return Some(ErrorCode::FENCED_LEADER_EPOCH);
    }
    if view.role != role_at_admission {
        return Some(ErrorCode::NOT_LEADER_OR_FOLLOWER);
    }
    errors::check_gate_index_applied(spec.gate_index, view).err()
}

fn find_preferred_replica(spec: &FetchSpec, view: &ReadView) -> Option<NodeId> {
    let racks = spec.options.racks.as_ref()?;
    select_preferred_replica(view, &racks.client_rack, racks.local_rack.as_deref(), |node| {
        racks.live_node_racks.get(&node).cloned()
    })
}

/// Builds a result that redirects the client to `replica` through `preferred_read_replica`. It has no records
/// and no watermarks, so it does not need to pass the read gate.
pub(crate) fn redirect_data(partition: i32, replica: NodeId) -> PartitionData {
    PartitionData {
        partition_index: partition,
        preferred_read_replica: replica.0,
        ..PartitionData::default()
    }
}

/// Returns the offset below which the request's isolation level may read.
fn visible_end_offset(spec: &FetchSpec, view: &ReadView) -> Offset {
    if spec.options.committed_only { view.last_stable_offset } else { view.high_watermark }
}

/// Builds a successful result with the watermarks and log start offset of `view`, and no records yet.
fn data_with_watermarks(spec: &FetchSpec, view: &ReadView) -> PartitionData {
    PartitionData {
        partition_index: spec.request.partition,
        high_watermark: view.high_watermark.0,
        last_stable_offset: view.last_stable_offset.0,
        log_start_offset: view.log_start.0,
        aborted_transactions: spec.options.committed_only.then(Vec::new),
        ..PartitionData::default()
    }
}

/// Returns the aborted transactions that overlap `batches`. A `read_committed` consumer uses them to skip
/// aborted records.
fn aborted_transactions_in(
    host: &Host,
    key: PartitionKey,
    from: Offset,
    batches: &[Bytes],
) -> Result<Vec<AbortedTransaction>, ReadError> {
    let end = batches.last().and_then(|last| BatchHeader::parse(last).ok()).map(|last| last.next_offset());
    let aborted = end.map_or(Ok(Vec::new()), |end| host.aborted_transactions(key, from, end))?;
    let to_wire = |aborted: chronik_replica::AbortedTransaction| AbortedTransaction {
        producer_id: aborted.producer,
        first_offset: aborted.first_offset.0,
    };
    Ok(aborted.into_iter().map(to_wire).collect())
}

/// Returns the epoch and end offset at which the client's view of the log diverges from this log (KIP-595).
/// It diverges if the client's last fetched epoch does not exist here or ends before the fetch offset.
fn find_diverging_epoch(host: &Host, spec: &FetchSpec) -> Option<EpochEndOffset> {
    let epoch = spec.request.last_fetched_epoch;
    if epoch == LeaderEpoch::NONE.0 {
        return None;
    }
    let end = host.epoch_end_offset(spec.target.key, LeaderEpoch(epoch)).ok()??;
    let diverges = end.epoch.0 < epoch || end.end_offset.0 < spec.request.fetch_offset;
    diverges.then_some(EpochEndOffset { epoch: end.epoch.0, end_offset: end.end_offset.0 })
}
