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
use crate::fetch::preferred_replica::preferred;

/// A requested partition that was found in the metadata.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Target {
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
    pub(crate) followers_serve: bool,
    /// The client's rack and the racks of the live nodes, when a better replica may be named.
    pub(crate) racks: Option<Arc<Racks>>,
}

/// All that a replica needs to know to serve one partition. Cheap to clone: it is sent to the replica's shard.
#[derive(Debug, Clone)]
pub(crate) struct FetchSpec {
    target: Target,
    request: FetchPartition,
    options: ReadOptions,
    /// The index at which the read gate opened; zero if it has not been passed.
    passed: Index,
}

impl FetchSpec {
    /// The spec of a read that has not passed the gate.
    pub(crate) fn new(target: Target, request: &FetchPartition, options: &ReadOptions) -> FetchSpec {
        FetchSpec { target, request: request.clone(), options: options.clone(), passed: Index::ZERO }
    }

    /// The same read after the gate has opened at index `passed`.
    pub(crate) fn after_gate(self, passed: Index) -> FetchSpec {
        FetchSpec { passed, ..self }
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
pub(crate) struct Racks {
    /// The client's.
    pub(crate) client: String,
    /// This node's.
    pub(crate) own: Option<String>,
    /// Those of the live nodes.
    pub(crate) live: BTreeMap<NodeId, String>,
}

/// What admission decided.
#[derive(Debug)]
pub(crate) enum Admission {
    /// The answer is known already: an error or a hint.
    Finished(Box<PartitionData>),
    /// No gate is needed for what this read will claim.
    Open(Role),
    /// The gate was entered.
    Gated(Role, oneshot::Receiver<Result<GatePass, GateError>>),
}

/// A partition's part of the answer.
#[derive(Debug)]
pub(crate) struct Served {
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
            return Admission::Finished(Box::new(error_with_leader_hint(spec, errors::replica(&error), None)));
        }
    };
    if let Some(code) = find_rejection(spec, &view, view.role) {
        return Admission::Finished(Box::new(error_with_leader_hint(spec, code, Some(&view))));
    }
    if let Some(replica) = better_replica(spec, &view) {
        return Admission::Finished(Box::new(redirected(spec.request.partition, replica)));
    }
    if is_injected(Mutant::OutOfRangeWhenBehind) && spec.request.fetch_offset > view.high_watermark.0 {
        return Admission::Finished(Box::new(error_with_leader_hint(
            spec,
            ErrorCode::OFFSET_OUT_OF_RANGE,
            Some(&view),
        )));
    }
    let claims_the_end = spec.request.fetch_offset >= end(spec, &view).0;
    let mut gated = match spec.target.consistency {
        ReadConsistency::Linearizable => true,
        ReadConsistency::Tail => claims_the_end,
        ReadConsistency::Local => false,
    };
    if is_injected(Mutant::CommittedReadsUngated) && spec.options.committed_only {
        gated = false;
    }
    if gated {
        Admission::Gated(view.role, host.enter_gate(spec.target.key, gate_deadline_ms))
    } else {
        Admission::Open(view.role)
    }
}

/// What to answer when the gate could not be passed: never anything that looks like "nothing new".
pub(crate) fn gate_failed(
    host: &mut Host,
    spec: &FetchSpec,
    error: &GateError,
    role: Role,
    limit: ReadLimit,
) -> Served {
    if spec.target.consistency == ReadConsistency::Tail {
        // In this mode records below the applied end may be served whatever became of the gate.
        let served = serve(host, spec, role, limit);
        if !served.data.records.is_empty() {
            return served;
        }
    }
    let view = host.view(spec.target.key).ok();
    if is_injected(Mutant::EmptyOnTimeout)
        && let Some(view) = &view
    {
        return final_result(figures(spec, view));
    }
    let mut data =
        error_with_leader_hint(spec, errors::fetch_gate(error.kind, spec.options.version), view.as_ref());
    if let Some(leader) = error.leader {
        data.current_leader.leader_id = leader.0;
    }
    Served { data, is_final: true }
}

/// One snapshot, and an answer from it.
pub(crate) fn serve(host: &mut Host, spec: &FetchSpec, role_at_admission: Role, limit: ReadLimit) -> Served {
    let view = match host.view(spec.target.key) {
        Ok(view) => view,
        Err(error) => return final_result(error_with_leader_hint(spec, errors::replica(&error), None)),
    };
    if let Some(code) = find_rejection(spec, &view, role_at_admission) {
        return final_result(error_with_leader_hint(spec, code, Some(&view)));
    }
    if spec.request.current_leader_epoch > view.leader_epoch.0 {
        return final_result(error_with_leader_hint(spec, ErrorCode::UNKNOWN_LEADER_EPOCH, Some(&view)));
    }
    if let Some(diverging) = divergence(host, spec) {
        let mut data = figures(spec, &view);
        data.diverging_epoch = diverging;
        return final_result(data);
    }
    let from = Offset(spec.request.fetch_offset);
    if from < view.log_start || from > view.high_watermark {
        return final_result(error_with_leader_hint(spec, ErrorCode::OFFSET_OUT_OF_RANGE, Some(&view)));
    }
    let end = end(spec, &view);
    assert!(end <= view.high_watermark, "what is decided ends at {end}, above {}", view.high_watermark);
    let mut data = figures(spec, &view);
    if from < end {
        match host.read(spec.target.key, from, end, limit.max_bytes, limit.at_least_one) {
            Ok(batches) => {
                assert_readable(&batches, from, end);
                if spec.options.committed_only {
                    match aborted_among(host, spec.target.key, from, &batches) {
                        Ok(aborted) => data.aborted_transactions = Some(aborted),
                        Err(error) => {
                            return final_result(error_with_leader_hint(
                                spec,
                                errors::read(&error),
                                Some(&view),
                            ));
                        }
                    }
                }
                data.records = batches.into_iter().collect::<Records>();
            }
            Err(error) => {
                return final_result(error_with_leader_hint(spec, errors::read(&error), Some(&view)));
            }
        }
    }
    Served { data, is_final: false }
}

/// An error answer. It carries no watermarks: clients take them for claims.
pub(crate) fn error_data(partition: i32, code: ErrorCode) -> PartitionData {
    PartitionData { partition_index: partition, error_code: code, ..PartitionData::default() }
}

/// An error response that also names the current leader, if the error sends the client there.
fn error_with_leader_hint(spec: &FetchSpec, code: ErrorCode, view: Option<&ReadView>) -> PartitionData {
    let mut data = error_data(spec.request.partition, code);
    let points_to_leader =
        code == ErrorCode::NOT_LEADER_OR_FOLLOWER || code == ErrorCode::FENCED_LEADER_EPOCH;
    let leader = view.filter(|_| points_to_leader).and_then(|view| Some((view.leader?, view.leader_epoch)));
    if let Some((leader, epoch)) = leader {
        data.current_leader = LeaderIdAndEpoch::new(leader, epoch);
    }
    data
}

fn final_result(data: PartitionData) -> Served {
    Served { data, is_final: true }
}

/// Asked at every look: what makes this replica the wrong one to ask.
fn find_rejection(spec: &FetchSpec, view: &ReadView, role_at_admission: Role) -> Option<ErrorCode> {
    if view.stopped {
        return Some(ErrorCode::KAFKA_STORAGE_ERROR);
    }
    if view.role == Role::Follower && !spec.options.followers_serve {
        return Some(ErrorCode::NOT_LEADER_OR_FOLLOWER);
    }
    let client_epoch = spec.request.current_leader_epoch;
    if client_epoch != LeaderEpoch::NONE.0 && client_epoch < view.leader_epoch.0 {
        return Some(ErrorCode::FENCED_LEADER_EPOCH);
    }
    if view.role != role_at_admission {
        return Some(ErrorCode::NOT_LEADER_OR_FOLLOWER);
    }
    errors::check_pass(spec.passed, view).err()
}

fn better_replica(spec: &FetchSpec, view: &ReadView) -> Option<NodeId> {
    let racks = spec.options.racks.as_ref()?;
    preferred(view, &racks.client, racks.own.as_deref(), |node| racks.live.get(&node).cloned())
}

/// A hint claims nothing: no records, no watermarks.
pub(crate) fn redirected(partition: i32, replica: NodeId) -> PartitionData {
    PartitionData {
        partition_index: partition,
        preferred_read_replica: replica.0,
        ..PartitionData::default()
    }
}

fn end(spec: &FetchSpec, view: &ReadView) -> Offset {
    if spec.options.committed_only { view.last_stable_offset } else { view.high_watermark }
}

fn figures(spec: &FetchSpec, view: &ReadView) -> PartitionData {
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
fn aborted_among(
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
fn divergence(host: &Host, spec: &FetchSpec) -> Option<EpochEndOffset> {
    let epoch = spec.request.last_fetched_epoch;
    if epoch == LeaderEpoch::NONE.0 {
        return None;
    }
    let end = host.epoch_end_offset(spec.target.key, LeaderEpoch(epoch)).ok()??;
    let diverges = end.epoch.0 < epoch || end.end_offset.0 < spec.request.fetch_offset;
    diverges.then_some(EpochEndOffset { epoch: end.epoch.0, end_offset: end.end_offset.0 })
}
