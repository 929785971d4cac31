//! The steps of a Fetch request that run on the replica's shard, for one partition.
//!
//! The steps always run in this order:
//!
//! 1. [`admit`] rejects the fetch if that is possible without knowing the end of the log.
//!    Otherwise it enters the read gate, unless the topic's read consistency allows the fetch to skip it.
//! 2. The handler waits until the gate opens.
//! 3. [`read_partition`] takes one [`ReadView`] of the replica and builds the result from it, so that the records, the
//!    watermarks and the leader epoch are consistent with each other. If the gate fails,
//!    [`result_after_gate_failure`] builds the result instead.
//! 4. If that result reaches the end of the log while a write with `acks=1` is not committed yet, the fetch waits at
//!    the gate for that write and repeats step 3.
//!
//! Checks that a lagging replica could get wrong, such as OFFSET_OUT_OF_RANGE and UNKNOWN_LEADER_EPOCH,
//! belong to step 3.

use std::sync::Arc;

use bytes::Bytes;
use chronik_metadata::ReadConsistency;
use chronik_mutants::{Mutant, is_injected};
use chronik_replica::{
    Charge, GateDeadline, GateError, GatePass, Host, Index, LogPosition, MemoryBudget, ReadError, ReadView,
    Role, Ticket,
};
use chronik_wire::api::ApiKey;
use chronik_wire::batch::{BatchHeader, assert_batches_in_range};
use chronik_wire::codec::Records;
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::common::LeaderIdAndEpoch;
use chronik_wire::messages::fetch::{AbortedTransaction, EpochEndOffset, FetchPartition, PartitionData};
use chronik_wire::types::{LeaderEpoch, NodeId, Offset, PartitionKey};
use tokio::sync::oneshot;

use super::preferred_replica::{RackInfo, followers_in_rack, select_preferred_replica};
use crate::shard::errors;
use crate::shard::response_memory;
use crate::state::response_stream::UnreadRecords;

/// The `max_bytes` with which another node requests only watermarks. Release 0.8 adds one batch.
pub(crate) const WATERMARKS_ONLY: i32 = -1;

/// A requested partition that was found in the metadata.
#[derive(Debug, Clone, Copy)]
pub(crate) struct FetchTarget {
    pub(crate) key: PartitionKey,
    /// The topic's `chronik.read.consistency`, which decides whether a read must pass the read gate.
    pub(crate) consistency: ReadConsistency,
    /// The node that serves the partition, if the client is pinned to this node and this node cannot serve it.
    pub(crate) forward_to: Option<NodeId>,
}

/// The admission of a partition. It permits a read once the partition has passed the read gate, or if it does not
/// need to.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ReadPermit {
    pub(crate) target: FetchTarget,
    /// The replica's role at admission. The read fails if the role has changed since.
    pub(crate) role: Role,
    /// The Raft index at which the read gate opened, or `None` if the gate has not been passed.
    pub(crate) gate_index: Option<Index>,
    /// A write with `acks=1` that the read has yet to wait for if it reaches the end of the log.
    pub(crate) acknowledged: Option<LogPosition>,
    /// Whether the consumer has a follower in its rack, to which a later request may be redirected.
    pub(crate) may_redirect: bool,
    /// The follower to which this request is redirected, once the gate has confirmed the watermarks.
    pub(crate) redirect_to: Option<NodeId>,
}

impl ReadPermit {
    /// Whether the topic's read consistency requires confirmation at the end of the log.
    pub(crate) fn needs_confirmation(&self) -> bool {
        self.target.consistency != ReadConsistency::Local
    }
}

/// The options that all partitions of one request share.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct ReadOptions {
    /// The API version of the request.
    pub(crate) version: i16,
    /// Whether the isolation level is `read_committed`, which limits reads to the last stable offset.
    pub(crate) committed_only: bool,
    /// Whether the client uses the pinned address.
    pub(crate) pinned: bool,
    /// False if another node requests only the watermarks.
    pub(crate) wants_records: bool,
    /// Whether followers may serve fetches (`chronik.fetch.from.followers`).
    pub(crate) fetch_from_followers: bool,
    /// `None` unless the client may be redirected to a preferred read replica (KIP-392).
    pub(crate) racks: Option<Arc<RackInfo>>,
    /// The size of a chunk, if the response may be streamed.
    pub(crate) chunk_bytes: Option<usize>,
}

/// The parameters that a replica needs to serve one partition. It is cheap to clone, because each read sends
/// a copy to the replica's shard.
#[derive(Debug, Clone)]
pub(crate) struct FetchSpec {
    target: FetchTarget,
    request: FetchPartition,
    options: ReadOptions,
    /// The end offset and the size of the records that the request has already read.
    held: Option<(Offset, usize)>,
}

impl FetchSpec {
    pub(crate) fn new(target: FetchTarget, request: &FetchPartition, options: &ReadOptions) -> FetchSpec {
        let mut request = request.clone();
        // A node that is cut off may advertise an epoch that differs from its replica's, and a client of its pinned
        // address cannot learn a better one. The records are committed whichever epoch the client knows.
        if options.pinned && target.consistency != ReadConsistency::Linearizable {
            request.current_leader_epoch = LeaderEpoch::NONE.0;
        }
        FetchSpec { target, request, options: options.clone(), held: None }
    }

    /// Makes the read continue after the records of an earlier one. They are committed, so they cannot have changed.
    pub(crate) fn after(self, earlier: &PartitionData) -> FetchSpec {
        FetchSpec {
            held: end_offset_of(earlier.records.chunks()).map(|end| (end, earlier.records.len())),
            ..self
        }
    }

    pub(crate) fn request(&self) -> &FetchPartition {
        &self.request
    }
}

/// How many bytes of records one read may return.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ReadLimit {
    pub(crate) max_bytes: usize,
    /// Return the first batch even if it exceeds `max_bytes`, so that the consumer makes progress (KIP-74).
    at_least_one: bool,
    /// See [`response_memory::admits_large_batch`].
    may_use_reserve: bool,
}

impl ReadLimit {
    /// Returns the limit for one partition of a response in which the partitions before it hold
    /// `used_bytes`.
    pub(crate) fn new(
        request: &FetchPartition,
        response_max_bytes: usize,
        used_bytes: usize,
        may_use_reserve: bool,
    ) -> ReadLimit {
        let partition_max_bytes = usize::try_from(request.partition_max_bytes).unwrap_or(0);
        ReadLimit {
            max_bytes: partition_max_bytes.min(response_max_bytes.saturating_sub(used_bytes)),
            at_least_one: used_bytes == 0,
            may_use_reserve,
        }
    }

    /// Returns the limit for the records that follow `held_bytes` of the same partition.
    fn after(self, held_bytes: usize) -> ReadLimit {
        ReadLimit {
            max_bytes: self.max_bytes.saturating_sub(held_bytes),
            at_least_one: self.at_least_one && held_bytes == 0,
            ..self
        }
    }

    /// Lowers the limit to what memory allows now. Other responses may have grown since the limit was chosen.
    pub(crate) fn within(self, memory: &MemoryBudget) -> ReadLimit {
        ReadLimit {
            max_bytes: self.max_bytes.min(response_memory::allowance(memory)),
            at_least_one: self.at_least_one
                && response_memory::admits_large_batch(memory, self.may_use_reserve),
            ..self
        }
    }

    /// Drops the batches that exceed this limit from a result that was read with a higher one.
    pub(crate) fn cut(self, mut data: PartitionData) -> PartitionData {
        if data.records.len() > self.max_bytes {
            let mut kept = Records::EMPTY;
            for batch in data.records.chunks() {
                if kept.len() + batch.len() > self.max_bytes && !(kept.is_empty() && self.at_least_one) {
                    break;
                }
                kept.push(batch.clone());
            }
            let mut kept = kept.chunks().to_vec();
            response_memory::detach(&mut kept, data.records.len());
            data.records = kept.into_iter().collect();
            trim_aborted_transactions(&mut data);
        }
        data
    }
}

/// Removes the aborted transactions that begin after the records of a result.
pub(crate) fn trim_aborted_transactions(data: &mut PartitionData) {
    let end = end_offset_of(data.records.chunks()).unwrap_or(Offset::ZERO);
    data.aborted_transactions.iter_mut().for_each(|list| list.retain(|aborted| aborted.first_offset < end.0));
}

/// The result of [`admit`] for one partition.
#[derive(Debug)]
pub(crate) enum Admission {
    /// The partition's result is already known, and is an error.
    Finished(Box<PartitionData>),
    /// The topic's read consistency allows this read to skip the read gate.
    Ungated(ReadPermit),
    /// The read has entered the read gate. The receiver delivers the gate's result.
    Gated(ReadPermit, oneshot::Receiver<Result<GatePass, GateError>>),
}

/// The result of reading one partition.
#[derive(Debug)]
pub(crate) struct PartitionReadResult {
    pub(crate) data: PartitionData,
    /// The records that follow those in `data`, and are read while the response is sent.
    pub(crate) unread: Option<UnreadRecords>,
    /// Whether the result ends the long poll, as an error or a diverging epoch does.
    pub(crate) is_final: bool,
    /// Whether the log has no records that the consumer may read at its fetch offset.
    pub(crate) is_at_end: bool,
    /// Whether the log has no records that the consumer may read after those in the result.
    pub(crate) reaches_end: bool,
    /// Whether the first batch was omitted for lack of memory.
    pub(crate) lacks_memory: bool,
    pub(crate) memory: Option<Charge>,
    /// Whether the read has stopped below its limit to let the shard do other work.
    pub(crate) is_partial: bool,
    /// Set if the records follow those of an earlier read, which end at this offset.
    continues_at: Option<Offset>,
}

impl PartitionReadResult {
    pub(crate) fn record_bytes(&self) -> usize {
        self.data.records.len() + self.unread.map_or(0, |unread| unread.bytes)
    }

    /// Puts the records of the earlier read in front, and drops the batches that exceed `limit`.
    pub(crate) fn complete(
        mut self,
        mut earlier: PartitionData,
        limit: ReadLimit,
        memory: &Arc<MemoryBudget>,
    ) -> PartitionReadResult {
        if let Some(offset) = self.continues_at {
            trim_aborted_transactions(&mut earlier);
            self.data.records.chunks().iter().for_each(|batch| earlier.records.push(batch.clone()));
            if let (Some(all), Some(new)) =
                (&mut earlier.aborted_transactions, self.data.aborted_transactions)
            {
                // A transaction that spans both reads is already listed.
                all.extend(new.into_iter().filter(|aborted| aborted.first_offset >= offset.0));
            }
            (self.data.records, self.data.aborted_transactions) =
                (earlier.records, earlier.aborted_transactions);
            self.memory = response_memory::charge(memory, self.data.records.len());
        }
        if self.record_bytes() > limit.max_bytes && self.unread.take().is_some() {
            // The next read plans the rest with the final limit.
            self.is_partial = true;
        }
        let read_bytes = self.data.records.len();
        self.data = limit.cut(self.data);
        if self.data.records.len() < read_bytes {
            (self.reaches_end, self.is_partial) = (false, false);
        }
        self
    }
}

/// The offsets that every successful result reports.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Watermarks {
    high_watermark: i64,
    last_stable_offset: i64,
    log_start_offset: i64,
}

impl Watermarks {
    pub(crate) fn of(data: &PartitionData) -> Watermarks {
        let PartitionData { high_watermark, last_stable_offset, log_start_offset, .. } = *data;
        Watermarks { high_watermark, last_stable_offset, log_start_offset }
    }

    /// Builds a successful result without records.
    pub(crate) fn to_data(self, partition: i32, options: &ReadOptions) -> PartitionData {
        PartitionData {
            partition_index: partition,
            high_watermark: self.high_watermark,
            last_stable_offset: self.last_stable_offset,
            log_start_offset: self.log_start_offset,
            aborted_transactions: options.committed_only.then(Vec::new),
            ..PartitionData::default()
        }
    }
}

/// Decides whether a fetch is rejected, served immediately or must wait, and enters the read gate
/// in the last case. `must_serve` rules out a redirect.
///
/// Only checks that do not depend on the end of the log are made here, because the replica may still be
/// behind.
pub(crate) fn admit(
    host: &mut Host,
    spec: &FetchSpec,
    must_serve: bool,
    ticket: Ticket,
    deadline: GateDeadline,
) -> Admission {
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
    let racks = spec.options.racks.as_ref();
    let may_redirect = racks.is_some_and(|racks| followers_in_rack(&view, racks).next().is_some());
    let permit = ReadPermit {
        target: spec.target,
        role: view.role,
        gate_index: None,
        acknowledged: None,
        may_redirect,
        redirect_to: racks.filter(|_| !must_serve).and_then(|racks| select_preferred_replica(&view, racks)),
    };
    if let Some(code) = find_rejection(spec, &view, permit) {
        return Admission::Finished(Box::new(error_with_leader_hint(spec, code, Some(&view))));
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
        // The offset may be committed although this replica lacks it. OFFSET_OUT_OF_RANGE would make the consumer
        // reset its position and skip records.
        ReadConsistency::Local => {
            spec.request.fetch_offset > view.high_watermark.0 && !is_injected(Mutant::LocalOutOfRangeUngated)
        }
    };
    needs_gate |= permit.redirect_to.is_some() || !spec.options.wants_records;
    if is_injected(Mutant::CommittedReadsUngated) && spec.options.committed_only {
        needs_gate = false;
    }
    if needs_gate {
        Admission::Gated(permit, host.enter_gate_with_ticket(spec.target.key, ticket, deadline))
    } else {
        Admission::Ungated(permit)
    }
}

/// Builds the result of a fetch that did not pass the read gate, which is the error `code`.
/// Returns `None` if the partition can be read nevertheless.
///
/// The result is never an empty success, which the consumer would interpret as having reached the end of the
/// log.
pub(crate) fn result_after_gate_failure(
    host: &mut Host,
    spec: &FetchSpec,
    permit: ReadPermit,
    code: ErrorCode,
) -> Option<PartitionData> {
    let view = host.view(spec.target.key).ok();
    // The weaker modes may serve the records that have been applied in the meantime, and so may a fetch that has
    // only waited for an uncommitted write.
    let has_records =
        view.as_ref().is_some_and(|view| spec.request.fetch_offset < visible_end_offset(spec, view).0);
    if has_records
        && spec.options.wants_records
        && (spec.target.consistency != ReadConsistency::Linearizable || permit.gate_index.is_some())
    {
        return None;
    }
    if is_injected(Mutant::EmptyOnTimeout)
        && let Some(view) = &view
    {
        return Some(data_with_watermarks(spec, view));
    }
    Some(error_with_leader_hint(spec, code, view.as_ref()))
}

/// Reads the partition and builds its result from a single [`ReadView`] of the replica.
pub(crate) fn read_partition(
    host: &mut Host,
    spec: &FetchSpec,
    permit: ReadPermit,
    limit: ReadLimit,
) -> PartitionReadResult {
    let view = match host.view(spec.target.key) {
        Ok(view) => view,
        Err(error) => {
            return final_result(error_with_leader_hint(spec, errors::from_replica_error(&error), None));
        }
    };
    if let Some(code) = find_rejection(spec, &view, permit) {
        return final_result(error_with_leader_hint(spec, code, Some(&view)));
    }
    if spec.request.current_leader_epoch > view.leader_epoch.0 {
        return final_result(error_with_leader_hint(spec, ErrorCode::UNKNOWN_LEADER_EPOCH, Some(&view)));
    }
    let (from, end) = (Offset(spec.request.fetch_offset), visible_end_offset(spec, &view));
    let omits_records = permit.redirect_to.is_some() || !spec.options.wants_records;
    if (from >= end || omits_records) && permit.acknowledged.is_some() {
        // An empty result, a diverging epoch and OFFSET_OUT_OF_RANGE would all deny the acknowledged write.
        let code = errors::try_again(ApiKey::Fetch, spec.options.version);
        let data = error_data(spec.request.partition, code);
        return PartitionReadResult { is_final: false, reaches_end: true, ..final_result(data) };
    }
    if omits_records {
        let data = if is_injected(Mutant::RedirectWithoutWatermarks) {
            error_data(spec.request.partition, ErrorCode::NONE)
        } else {
            data_with_watermarks(spec, &view)
        };
        return final_result(PartitionData {
            preferred_read_replica: permit.redirect_to.map_or(-1, |node| node.0),
            ..data
        });
    }
    if from > view.high_watermark
        && permit.gate_index.is_none()
        && !is_injected(Mutant::LocalOutOfRangeUngated)
    {
        // The replica that admitted the read without the gate has been replaced by one that is still catching up.
        let code = errors::try_again(ApiKey::Fetch, spec.options.version);
        return final_result(error_data(spec.request.partition, code));
    }
    if let Some(diverging) = find_diverging_epoch(host, spec) {
        let mut data = data_with_watermarks(spec, &view);
        data.diverging_epoch = diverging;
        return final_result(data);
    }
    if from < view.log_start || from > view.high_watermark {
        return final_result(error_with_leader_hint(spec, ErrorCode::OFFSET_OUT_OF_RANGE, Some(&view)));
    }
    assert!(
        end <= view.high_watermark,
        "visible end offset {end} exceeds the high watermark {}",
        view.high_watermark
    );
    read_records(host, spec, &view, limit).unwrap_or_else(|error| {
        final_result(error_with_leader_hint(spec, errors::from_read_error(&error), Some(&view)))
    })
}

/// Reads the next records of a valid fetch, as many as suit one turn of the shard.
fn read_records(
    host: &mut Host,
    spec: &FetchSpec,
    view: &ReadView,
    limit: ReadLimit,
) -> Result<PartitionReadResult, ReadError> {
    let (fetch_offset, end) = (Offset(spec.request.fetch_offset), visible_end_offset(spec, view));
    let held = spec.held.filter(|(held_end, _)| *held_end <= end);
    let (from, held_bytes) = held.unwrap_or((fetch_offset, 0));
    let allowed = limit.within(&host.config().memory).after(held_bytes);
    let limit = limit.after(held_bytes);
    let mut step_bytes = allowed.max_bytes.min(crate::limits::FETCH_BYTES_PER_TURN);
    let (key, mut data, mut unread) = (spec.target.key, data_with_watermarks(spec, view), None);
    if from < end {
        // A batch is verified before any of it is sent, so streaming does not help with large ones.
        let plan =
            spec.options.chunk_bytes.filter(|bytes| 2 * bytes <= allowed.max_bytes).and_then(|bytes| {
                let plan = host.plan_read(key, from, end, allowed.max_bytes)?;
                (plan.first_bytes <= bytes && plan.first_bytes < plan.bytes).then_some(plan)
            });
        step_bytes = plan.map_or(step_bytes, |plan| plan.first_bytes);
        let mut batches = host.read(key, from, end, step_bytes, allowed.at_least_one)?;
        // The next batch may be larger than a step. Finding that out reads only its header.
        while batches.is_empty() && step_bytes < allowed.max_bytes {
            step_bytes = allowed.max_bytes.min(2 * step_bytes);
            batches = host.read(key, from, end, step_bytes, false)?;
        }
        assert_batches_in_range(&batches, from, end);
        let batches_end = end_offset_of(&batches);
        unread = plan.zip(batches_end).map(|(plan, from)| UnreadRecords {
            key,
            leader_epoch: view.leader_epoch,
            from,
            end: plan.end,
            bytes: plan.bytes - plan.first_bytes,
        });
        // At the end of the log, the read buffer ends with the batches.
        if batches_end < Some(view.high_watermark) {
            response_memory::detach(&mut batches, step_bytes);
        }
        if spec.options.committed_only {
            let result_end = unread.map(|unread| unread.end).or(batches_end);
            data.aborted_transactions = Some(aborted_transactions_in(host, key, from, result_end)?);
        }
        data.records = batches.into_iter().collect();
    }
    let reaches_end = end_offset_of(data.records.chunks()).unwrap_or(from) >= end;
    Ok(PartitionReadResult {
        is_final: false,
        is_at_end: fetch_offset >= end,
        reaches_end,
        lacks_memory: !reaches_end && data.records.is_empty() && limit.at_least_one && !allowed.at_least_one,
        memory: response_memory::charge(&host.config().memory, data.records.len()),
        is_partial: step_bytes < allowed.max_bytes
            && !reaches_end
            && !data.records.is_empty()
            && unread.is_none(),
        continues_at: held.map(|_| from),
        data,
        unread,
    })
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
    PartitionReadResult {
        data,
        unread: None,
        is_final: true,
        is_at_end: false,
        reaches_end: false,
        lacks_memory: false,
        memory: None,
        is_partial: false,
        continues_at: None,
    }
}

/// Returns the error code if this replica must not serve the fetch. It is checked at admission and again
/// before every read, because the replica can stop or change its role or epoch while the request waits.
fn find_rejection(spec: &FetchSpec, view: &ReadView, permit: ReadPermit) -> Option<ErrorCode> {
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
    if view.role != permit.role {
        return Some(ErrorCode::NOT_LEADER_OR_FOLLOWER);
    }
    errors::check_gate_index_applied(permit.gate_index.unwrap_or_default(), view).err()
}

/// Returns the offset below which the request's isolation level may read.
fn visible_end_offset(spec: &FetchSpec, view: &ReadView) -> Offset {
    if spec.options.committed_only { view.last_stable_offset } else { view.high_watermark }
}

/// Builds a successful result with the watermarks and log start offset of `view`, and no records yet.
fn data_with_watermarks(spec: &FetchSpec, view: &ReadView) -> PartitionData {
    let watermarks = Watermarks {
        high_watermark: view.high_watermark.0,
        last_stable_offset: view.last_stable_offset.0,
        log_start_offset: view.log_start.0,
    };
    watermarks.to_data(spec.request.partition, &spec.options)
}

/// Returns the aborted transactions that overlap the records from `from` to `end`. A `read_committed` consumer uses them to skip
/// aborted records.
fn aborted_transactions_in(
    host: &Host,
    key: PartitionKey,
    from: Offset,
    end: Option<Offset>,
) -> Result<Vec<AbortedTransaction>, ReadError> {
    let aborted = end.map_or(Ok(Vec::new()), |end| host.aborted_transactions(key, from, end))?;
    let to_wire = |aborted: chronik_replica::AbortedTransaction| AbortedTransaction {
        producer_id: aborted.producer,
        first_offset: aborted.first_offset.0,
    };
    Ok(aborted.into_iter().map(to_wire).collect())
}

pub(crate) fn end_offset_of(batches: &[Bytes]) -> Option<Offset> {
    batches.last().and_then(|last| BatchHeader::parse(last).ok()).map(|last| last.next_offset())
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
