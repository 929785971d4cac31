//! One partition of a Fetch, from admission to its part of the answer, as steps that run inside the replica's shard.
//!
//! The order is the rule: refuse cheaply, pass the gate, then take one snapshot and answer from it alone.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use chronik_metadata::ReadConsistency;
use chronik_mutants::{Mutant, is_injected};
use chronik_replica::{GateError, GatePass, Host, Index, ReadError, ReadView, Role};
use chronik_wire::batch::{BatchHeader, assert_readable};
use chronik_wire::codec::Records;
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::common::LeaderIdAndEpoch;
use chronik_wire::messages::fetch::{AbortedTransaction, EpochEndOffset, FetchPartition, PartitionData};
use chronik_wire::types::{LeaderEpoch, NodeId, Offset, PartitionKey};
use tokio::sync::oneshot;

use crate::errors;
use crate::fetch::preferred_replica::select_preferred_replica;

/// A requested partition that was found in the metadata.
#[derive(Debug, Clone, Copy)]
pub(crate) struct FetchTarget {
    pub(crate) key: PartitionKey,
    /// The topic's setting, which decides whether a read needs the gate.
    pub(crate) consistency: ReadConsistency,
}

/// The options that all partitions of one request share.
#[derive(Debug, Clone)]
pub(crate) struct ReadOptions {
    /// The request's version.
    pub(crate) version: i16,
    /// `read_committed`: only up to the last stable offset.
    pub(crate) committed_only: bool,
    /// Whether followers serve at all.
    pub(crate) fetch_from_followers: bool,
    /// The client's rack and the racks of the live nodes, when a better replica may be named.
    pub(crate) racks: Option<Arc<RackInfo>>,
}

/// All that a replica needs to know to serve one partition. Cheap to clone: it is sent to the replica's shard.
#[derive(Debug, Clone)]
pub(crate) struct FetchSpec {
    target: FetchTarget,
    request: FetchPartition,
    options: ReadOptions,
    /// The index at which the read gate opened; zero if it has not been passed.
    gate_index: Index,
}

impl FetchSpec {
    /// The spec of a read that has not passed the gate.
    pub(crate) fn new(target: FetchTarget, request: &FetchPartition, options: &ReadOptions) -> FetchSpec {
        FetchSpec { target, request: request.clone(), options: options.clone(), gate_index: Index::ZERO }
    }

    /// The same read after the gate has opened at index `gate_index`.
    pub(crate) fn after_gate(self, gate_index: Index) -> FetchSpec {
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
    /// The limit for one partition of a response in which the other partitions hold `used_bytes`.
    pub(crate) fn new(request: &FetchPartition, response_max_bytes: usize, used_bytes: usize) -> ReadLimit {
        let partition_max_bytes = usize::try_from(request.partition_max_bytes).unwrap_or(0);
        ReadLimit {
            max_bytes: partition_max_bytes.min(response_max_bytes.saturating_sub(used_bytes)),
            at_least_one: used_bytes == 0,
        }
    }
}

/// Who is where, for KIP-392.
#[derive(Debug)]
pub(crate) struct RackInfo {
    /// The client's.
    pub(crate) client_rack: String,
    /// This node's.
    pub(crate) local_rack: Option<String>,
    /// Those of the live nodes.
    pub(crate) live_node_racks: BTreeMap<NodeId, String>,
}

/// What admission decided.
#[derive(Debug)]
pub(crate) enum Admission {
    /// The answer is known already: an error or a hint.
    Finished(Box<PartitionData>),
    /// No gate is needed for what this read will claim.
    Ungated(Role),
    /// The gate was entered.
    Gated(Role, oneshot::Receiver<Result<GatePass, GateError>>),
}

/// A partition's part of the answer.
#[derive(Debug)]
pub(crate) struct PartitionReadResult {
    /// The part.
    pub(crate) data: PartitionData,
    /// Whether the answer must leave now instead of waiting for more.
    pub(crate) is_final: bool,
}

/// Refuses what can be refused without a claim about the end, and enters the gate for the rest.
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
    let is_at_end = spec.request.fetch_offset >= visible_end(spec, &view).0;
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

/// What to answer when the gate could not be passed: never anything that looks like "nothing new".
pub(crate) fn serve_after_gate_failure(
    host: &mut Host,
    spec: &FetchSpec,
    error: &GateError,
    role: Role,
    limit: ReadLimit,
) -> PartitionReadResult {
    if spec.target.consistency == ReadConsistency::Tail {
        // In this mode records below the applied end may be served whatever became of the gate.
        let result = serve(host, spec, role, limit);
        if !result.data.records.is_empty() {
            return result;
        }
    }
    let view = host.view(spec.target.key).ok();
    if is_injected(Mutant::EmptyOnTimeout)
        && let Some(view) = &view
    {
        return final_result(watermark_data(spec, view));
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

/// One snapshot, and an answer from it.
pub(crate) fn serve(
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
        let mut data = watermark_data(spec, &view);
        data.diverging_epoch = diverging;
        return final_result(data);
    }
    let from = Offset(spec.request.fetch_offset);
    if from < view.log_start || from > view.high_watermark {
        return final_result(error_with_leader_hint(spec, ErrorCode::OFFSET_OUT_OF_RANGE, Some(&view)));
    }
    let end = visible_end(spec, &view);
    assert!(
        end <= view.high_watermark,
        "visible end offset {end} exceeds the high watermark {}",
        view.high_watermark
    );
    let mut data = watermark_data(spec, &view);
    if from < end {
        match host.read(spec.target.key, from, end, limit.max_bytes, limit.at_least_one) {
            Ok(batches) => {
                assert_readable(&batches, from, end);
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

/// An error answer. It carries no watermarks: clients take them for claims.
pub(crate) fn error_data(partition: i32, code: ErrorCode) -> PartitionData {
    PartitionData { partition_index: partition, error_code: code, ..PartitionData::default() }
}

/// An error response that also names the current leader, if the error sends the client there.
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

/// Asked at every look: what makes this replica the wrong one to ask.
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
    errors::check_gate_pass(spec.gate_index, view).err()
}

fn find_preferred_replica(spec: &FetchSpec, view: &ReadView) -> Option<NodeId> {
    let racks = spec.options.racks.as_ref()?;
    select_preferred_replica(view, &racks.client_rack, racks.local_rack.as_deref(), |node| {
        racks.live_node_racks.get(&node).cloned()
    })
}

/// A hint claims nothing: no records, no watermarks.
pub(crate) fn redirect_data(partition: i32, replica: NodeId) -> PartitionData {
    PartitionData {
        partition_index: partition,
        preferred_read_replica: replica.0,
        ..PartitionData::default()
    }
}

fn visible_end(spec: &FetchSpec, view: &ReadView) -> Offset {
    if spec.options.committed_only { view.last_stable_offset } else { view.high_watermark }
}

fn watermark_data(spec: &FetchSpec, view: &ReadView) -> PartitionData {
    PartitionData {
        partition_index: spec.request.partition,
        high_watermark: view.high_watermark.0,
        last_stable_offset: view.last_stable_offset.0,
        log_start_offset: view.log_start.0,
        aborted_transactions: spec.options.committed_only.then(Vec::new),
        ..PartitionData::default()
    }
}

/// The aborted transactions that a reader of committed records must leave out of these batches.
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

/// Where the client's log and this one part (KIP-595), if the client's last epoch ended here before its position.
fn find_diverging_epoch(host: &Host, spec: &FetchSpec) -> Option<EpochEndOffset> {
    let epoch = spec.request.last_fetched_epoch;
    if epoch == LeaderEpoch::NONE.0 {
        return None;
    }
    let end = host.epoch_end_offset(spec.target.key, LeaderEpoch(epoch)).ok()??;
    let diverges = end.epoch.0 < epoch || end.end_offset.0 < spec.request.fetch_offset;
    diverges.then_some(EpochEndOffset { epoch: end.epoch.0, end_offset: end.end_offset.0 })
}
