//! The state machine of one partition within a Fetch request.
//!
//! ```text
//! Unresolved --> Resolved --> Gated --> Readable <--> Served
//!                    |          |          ^
//!                    |          v          |
//!                    |      GateFailed     |
//!                    +---------------------+  the read needs no gate
//! ```
//!
//! `Served` returns to `Gated` once if the read must wait for a write with `acks=1`. A partition that another node
//! serves goes from `Resolved` through `Forwarded` to `Received`.
//!
//! Every state can end in `Done`. Records are read in `Readable`, so a read that needs the gate cannot skip it. The
//! transitions are here and do not wait; `ActiveFetch` does the waiting and calls the replicas.

use std::future::Future;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll};

use chronik_replica::gate::ReadExtent;
use chronik_replica::{Charge, GateError, GateErrorKind, GatePass, LogPosition, Role};
use chronik_wire::batch::{BatchView, split_batches};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::error_response::TopicNameOrId;
use chronik_wire::messages::fetch::{FetchPartition, PartitionData};
use chronik_wire::types::{NodeId, Offset, PartitionKey};
use tokio::sync::oneshot;

use crate::api::fetch::replica_steps::{
    Admission, FetchTarget, PartitionReadResult, ReadLimit, ReadOptions, ReadPermit, end_offset_of,
    error_data, trim_aborted_transactions,
};
use crate::state::response_stream::UnreadRecords;

/// A partition as a request names it.
pub(crate) type PartitionId = (Rc<TopicNameOrId>, i32);

/// The progress of one partition within a Fetch request.
pub(crate) enum FetchState {
    /// The partition has not been found in this node's metadata.
    Unresolved,
    /// The partition exists. Its replica has not seen the request yet.
    Resolved(FetchTarget),
    /// Waiting at the replica's read gate.
    Gated { permit: ReadPermit, gate: oneshot::Receiver<Result<GatePass, GateError>> },
    /// The read gate did not open. The response has yet to be built.
    GateFailed { permit: ReadPermit, error: GateErrorKind },
    /// The log is to be read, for the first time or because it may have changed.
    Readable(ReadPermit),
    /// The log has been read. A long poll may continue the read and extend the result.
    Served(ReadPermit),
    /// Waiting for the result from the node that the read was forwarded to.
    Forwarded(oneshot::Receiver<PartitionData>),
    /// That node has served the partition. The response gets as many of these records as fit.
    Received(Box<PartitionData>),
    /// The result is an error, a redirect, a diverging epoch or another result that ends the long poll.
    Done,
}

/// Details of a partition's fetch for the log line and the counters. The response does not depend on them.
#[derive(Default)]
pub(crate) struct FetchDiagnostics {
    /// The replica's role, once its gate has responded or its log has been read.
    pub(crate) role: Option<Role>,
    /// Whether the replica had to apply more entries before its gate opened.
    pub(crate) gate_waited: bool,
}

/// One partition of a Fetch request, and its part of the response so far.
pub(crate) struct PartitionFetch {
    pub(crate) topic: Rc<TopicNameOrId>,
    pub(crate) request: FetchPartition,
    /// The position in the order of the response.
    pub(crate) rank: u64,
    pub(crate) result: PartitionData,
    /// The records that follow those in `result`, and are read while the response is sent.
    pub(crate) unread: Option<UnreadRecords>,
    /// The memory of the records in `result`.
    pub(crate) memory: Option<Charge>,
    /// Whether the last read omitted the first batch for lack of memory.
    pub(crate) lacks_memory: bool,
    /// `None` until the partition is resolved.
    target: Option<FetchTarget>,
    state: FetchState,
    /// Whether the last read found the fetch offset at the end of the log.
    is_at_end: bool,
    /// Whether the last read went up to the end of the log.
    reaches_end: bool,
    /// Whether the replica or a status of its group has changed since the partition was admitted.
    has_changed: bool,
    /// Whether the partition has already waited for a write with `acks=1`.
    has_returned_to_gate: bool,
    diagnostics: FetchDiagnostics,
}

impl PartitionFetch {
    pub(crate) fn new(topic: Rc<TopicNameOrId>, request: FetchPartition, rank: u64) -> PartitionFetch {
        PartitionFetch {
            topic,
            request,
            rank,
            unread: None,
            memory: None,
            lacks_memory: false,
            target: None,
            is_at_end: false,
            reaches_end: false,
            has_changed: false,
            has_returned_to_gate: false,
            result: PartitionData::default(),
            state: FetchState::Unresolved,
            diagnostics: FetchDiagnostics::default(),
        }
    }

    pub(crate) fn id(&self) -> PartitionId {
        (Rc::clone(&self.topic), self.request.partition)
    }

    /// Returns where the result ends, if the local replica has served it.
    pub(crate) fn extent(&self, options: &ReadOptions) -> Option<(ReadPermit, ReadExtent)> {
        let FetchState::Served(permit) = self.state else { return None };
        let end =
            self.unread.map(|unread| unread.end).or_else(|| end_offset_of(self.result.records.chunks()));
        let extent = ReadExtent {
            next: end.unwrap_or(Offset(self.request.fetch_offset)),
            high_watermark: Offset(self.result.high_watermark),
            last_stable_offset: options.committed_only.then_some(Offset(self.result.last_stable_offset)),
        };
        Some((permit, extent))
    }

    pub(crate) fn state(&self) -> &FetchState {
        &self.state
    }

    pub(crate) fn diagnostics(&self) -> &FetchDiagnostics {
        &self.diagnostics
    }

    pub(crate) fn is_unresolved(&self) -> bool {
        matches!(self.state, FetchState::Unresolved)
    }

    pub(crate) fn is_resolved(&self) -> bool {
        matches!(self.state, FetchState::Resolved(_))
    }

    pub(crate) fn is_waiting_at_gate(&self) -> bool {
        matches!(self.state, FetchState::Gated { .. } | FetchState::Forwarded(_))
    }

    pub(crate) fn is_done(&self) -> bool {
        matches!(self.state, FetchState::Done)
    }

    pub(crate) fn key(&self) -> Option<PartitionKey> {
        self.target.map(|target| target.key)
    }

    pub(crate) fn target(&self) -> Option<FetchTarget> {
        self.target
    }

    /// Returns the other node that serves the partition, if any.
    pub(crate) fn forwarded_to(&self) -> Option<NodeId> {
        self.target?.forward_to
    }

    /// Returns the successful result of that node.
    pub(crate) fn received(&self) -> Option<&PartitionData> {
        if let FetchState::Received(data) = &self.state { Some(data) } else { None }
    }

    /// Returns the permit if the next request gets the same empty result, provided that nothing changes and the
    /// partition is confirmed again.
    pub(crate) fn quiet_permit(&self) -> Option<ReadPermit> {
        let FetchState::Served(permit) = self.state else { return None };
        let is_confirmed = permit.gate_index.is_some() || !permit.needs_confirmation();
        (is_confirmed && self.is_at_end && !self.has_changed && !permit.may_redirect).then_some(permit)
    }

    /// Returns the write with `acks=1` that the result would have to include, because it reaches the end of the log.
    pub(crate) fn missing_write(&self) -> Option<(PartitionKey, LogPosition)> {
        let FetchState::Served(permit) = self.state else { return None };
        Some((
            permit.target.key,
            permit.acknowledged.filter(|_| self.reaches_end && !self.has_returned_to_gate)?,
        ))
    }

    /// Discards the result and moves from `Served` back to `Gated`.
    pub(crate) fn return_to_gate(&mut self, gate: oneshot::Receiver<Result<GatePass, GateError>>) {
        if let FetchState::Served(permit) = self.state {
            (self.result, self.unread) = (PartitionData::default(), None);
            self.has_returned_to_gate = true;
            self.state = FetchState::Gated { permit, gate };
        }
    }

    /// Returns the size of the records in the response, in bytes.
    pub(crate) fn record_bytes(&self) -> usize {
        self.result.records.len() + self.unread.map_or(0, |unread| unread.bytes)
    }

    /// Moves from `Unresolved` to `Resolved`.
    pub(crate) fn on_resolved(&mut self, target: FetchTarget) {
        self.target = Some(target);
        self.state = FetchState::Resolved(target);
    }

    /// Moves from `Resolved` to `Gated`, `Readable` or `Done`, according to the replica's admission result.
    pub(crate) fn on_admission(&mut self, admission: Admission) {
        match admission {
            Admission::Finished(data) => self.finish(*data),
            Admission::Ungated(permit) => self.state = FetchState::Readable(permit),
            Admission::Gated(permit, gate) => self.state = FetchState::Gated { permit, gate },
        }
    }

    /// Moves from `Resolved` to `Forwarded`.
    pub(crate) fn on_forwarded(&mut self, result: oneshot::Receiver<PartitionData>) {
        self.state = FetchState::Forwarded(result);
    }

    /// Takes the result of another node, and moves to `Received`, or to `Done` if the result is final.
    pub(crate) fn on_received(&mut self, mut data: PartitionData) {
        if data.error_code.is_error() || data.diverging_epoch.end_offset >= 0 {
            return self.finish(data);
        }
        // A result can only be cut between its chunks.
        data.records = split_batches(data.records.to_bytes()).flatten().map(BatchView::into_bytes).collect();
        self.state = FetchState::Received(Box::new(data));
    }

    /// Moves a partition to `Readable` that continues a read, or is quiet and has been confirmed together with the others.
    pub(crate) fn resume(&mut self, permit: ReadPermit) {
        self.target = Some(permit.target);
        self.diagnostics.role = Some(permit.role);
        self.state = FetchState::Readable(permit);
    }

    /// Moves from `Gated` or `GateFailed` to `Readable` without passing the read gate.
    pub(crate) fn skip_gate(&mut self) {
        if let FetchState::Gated { permit, .. } | FetchState::GateFailed { permit, .. } = self.state {
            // There are no confirmed watermarks for a redirect.
            self.state = FetchState::Readable(ReadPermit { redirect_to: None, ..permit });
        }
    }

    /// Moves from `Gated` to `Readable` or `GateFailed` if the read gate has responded, and from `Forwarded` if the
    /// other node has. Returns false if the partition is still waiting.
    pub(crate) fn poll_gate(&mut self, task: &mut Context<'_>) -> bool {
        if let FetchState::Forwarded(result) = &mut self.state {
            match Pin::new(result).poll(task) {
                Poll::Ready(Ok(data)) => self.on_received(data),
                Poll::Ready(Err(_)) => self.fail(ErrorCode::NOT_LEADER_OR_FOLLOWER),
                Poll::Pending => return false,
            }
        }
        let FetchState::Gated { permit, ref mut gate } = self.state else { return true };
        let Poll::Ready(reply) = Pin::new(gate).poll(task) else { return false };
        self.diagnostics.role = Some(permit.role);
        self.state = match reply {
            Ok(Ok(pass)) => {
                self.diagnostics.gate_waited |= pass.waited;
                FetchState::Readable(ReadPermit {
                    gate_index: Some(pass.index),
                    acknowledged: pass.acknowledged,
                    ..permit
                })
            }
            Ok(Err(error)) => FetchState::GateFailed { permit, error: error.kind },
            // The channel closes without a reply when the replica is removed.
            Err(_) => FetchState::GateFailed { permit, error: GateErrorKind::Removed },
        };
        true
    }

    /// Moves from `Gated` to `GateFailed`, and from `Forwarded` to `Done`; does nothing in other states.
    pub(crate) fn give_up_at_gate(&mut self) {
        match self.state {
            FetchState::Gated { permit, .. } => {
                self.state = FetchState::GateFailed { permit, error: GateErrorKind::Behind };
            }
            FetchState::Forwarded(_) => self.fail(ErrorCode::NOT_LEADER_OR_FOLLOWER),
            _ => {}
        }
    }

    /// Handles a change of the replica or of a status of its group.
    pub(crate) fn on_changed(&mut self) {
        self.has_changed = true;
        self.mark_for_reread();
    }

    /// Stores the result of a read, and moves from `Readable` to `Served`, or to `Done` if the result is
    /// final. After a partial read, the partition stays `Readable`.
    pub(crate) fn on_read(&mut self, permit: ReadPermit, result: PartitionReadResult) {
        self.diagnostics.role = Some(permit.role);
        (self.result, self.is_at_end, self.reaches_end) = (result.data, result.is_at_end, result.reaches_end);
        (self.unread, self.memory, self.lacks_memory) = (result.unread, result.memory, result.lacks_memory);
        self.state = if result.is_final {
            FetchState::Done
        } else if result.is_partial {
            FetchState::Readable(permit)
        } else {
            FetchState::Served(permit)
        };
    }

    /// Drops the batches that exceed `limit`, because partitions earlier in the request have grown since the last read.
    pub(crate) fn cut_to(&mut self, limit: ReadLimit) {
        let held_bytes = self.record_bytes();
        if held_bytes > limit.max_bytes {
            (self.result, self.unread) = (limit.cut(std::mem::take(&mut self.result)), None);
            trim_aborted_transactions(&mut self.result);
            self.reaches_end &= self.record_bytes() == held_bytes;
        }
    }

    /// Moves from `Served` back to `Readable`, so that newer records are read; does nothing in other states.
    /// The read gate is not passed a second time.
    pub(crate) fn mark_for_reread(&mut self) {
        if let FetchState::Served(permit) = self.state {
            self.state = FetchState::Readable(permit);
        }
    }

    /// Sets the final result and moves to `Done`.
    pub(crate) fn finish(&mut self, result: PartitionData) {
        (self.result, self.unread) = (result, None);
        self.state = FetchState::Done;
    }

    /// Replaces the result with an error and moves to `Done`.
    pub(crate) fn fail(&mut self, code: ErrorCode) {
        self.finish(error_data(self.request.partition, code));
    }
}
