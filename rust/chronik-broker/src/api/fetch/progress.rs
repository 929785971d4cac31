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
//! Every state can end in `Done`. Records are read in `Readable`, so a read that needs the gate cannot skip it. The
//! transitions are here and do not wait; `handlers/fetch` does the waiting and calls the replicas.

use std::future::Future;
use std::pin::Pin;
use std::task::{Context, Poll};

use chronik_replica::{GateError, GateErrorKind, GatePass, Index, Role};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::error_response::TopicNameOrId;
use chronik_wire::messages::fetch::{FetchPartition, PartitionData};
use chronik_wire::types::PartitionKey;
use tokio::sync::oneshot;

use crate::api::fetch::partition::{Admission, FetchTarget, PartitionReadResult, error_data};

/// The progress of one partition within a Fetch request.
pub(crate) enum FetchState {
    /// The partition has not been found in this node's metadata.
    Unresolved,
    /// The partition exists. Its replica has not seen the request yet.
    Resolved(FetchTarget),
    /// Waiting at the replica's read gate.
    Gated { target: FetchTarget, role: Role, gate: oneshot::Receiver<Result<GatePass, GateError>> },
    /// The read gate did not open. The response has yet to be built.
    GateFailed { target: FetchTarget, role: Role, error: GateError },
    /// The log is to be read, for the first time or because it may have changed.
    Readable(ReadPermit),
    /// The log has been read. A long poll may read it again and replace the result.
    Served(ReadPermit),
    /// The result is an error, a redirect, a diverging epoch or another result that ends the long poll.
    Done,
}

/// Permission to read a partition: it has passed the read gate, or does not need to.
#[derive(Clone, Copy)]
pub(crate) struct ReadPermit {
    pub(crate) target: FetchTarget,
    /// The replica's role at admission. The read fails if the role has changed since.
    pub(crate) role: Role,
    /// The Raft index at which the read gate opened, or zero if no gate was needed.
    pub(crate) gate_index: Index,
}

/// Details of a partition's fetch for the log line and the counters. The response does not depend on them.
#[derive(Default)]
pub(crate) struct FetchDiagnostics {
    /// `None` if the partition was never resolved.
    pub(crate) key: Option<PartitionKey>,
    /// The replica's role, once its gate has responded or its log has been read.
    pub(crate) role: Option<Role>,
    /// Whether the replica had to apply more entries before its gate opened.
    pub(crate) gate_waited: bool,
}

/// One partition of a Fetch request, and its part of the response so far.
pub(crate) struct PartitionFetch {
    pub(crate) topic: TopicNameOrId,
    pub(crate) request: FetchPartition,
    pub(crate) result: PartitionData,
    state: FetchState,
    diagnostics: FetchDiagnostics,
}

impl PartitionFetch {
    pub(crate) fn new(topic: TopicNameOrId, request: FetchPartition) -> PartitionFetch {
        PartitionFetch {
            topic,
            request,
            result: PartitionData::default(),
            state: FetchState::Unresolved,
            diagnostics: FetchDiagnostics::default(),
        }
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

    pub(crate) fn is_waiting_at_gate(&self) -> bool {
        matches!(self.state, FetchState::Gated { .. })
    }

    pub(crate) fn is_done(&self) -> bool {
        matches!(self.state, FetchState::Done)
    }

    /// Returns the partition's key if its log has been read and a long poll can wait for it to change.
    pub(crate) fn long_poll_key(&self) -> Option<PartitionKey> {
        match self.state {
            FetchState::Served(permit) => Some(permit.target.key),
            _ => None,
        }
    }

    /// Returns the size of the records in the result, in bytes.
    pub(crate) fn record_bytes(&self) -> usize {
        self.result.records.len()
    }

    /// Moves from `Unresolved` to `Resolved`.
    pub(crate) fn on_resolved(&mut self, target: FetchTarget) {
        self.diagnostics.key = Some(target.key);
        self.state = FetchState::Resolved(target);
    }

    /// Moves from `Resolved` to `Gated`, `Readable` or `Done`, according to the replica's admission result.
    pub(crate) fn on_admission(&mut self, target: FetchTarget, admission: Admission) {
        match admission {
            Admission::Finished(data) => self.finish(*data),
            Admission::Ungated(role) => self.skip_gate(target, role),
            Admission::Gated(role, gate) => self.state = FetchState::Gated { target, role, gate },
        }
    }

    /// Moves to `Readable` without passing the read gate.
    pub(crate) fn skip_gate(&mut self, target: FetchTarget, role: Role) {
        self.state = FetchState::Readable(ReadPermit { target, role, gate_index: Index::ZERO });
    }

    /// Moves from `Gated` to `Readable` or `GateFailed` if the read gate has responded. Returns whether the
    /// state changed.
    pub(crate) fn poll_gate(&mut self, task: &mut Context<'_>) -> bool {
        let FetchState::Gated { target, role, ref mut gate } = self.state else { return false };
        let Poll::Ready(reply) = Pin::new(gate).poll(task) else { return false };
        // The channel closes without a reply when the replica is removed.
        let removed = GateError { kind: GateErrorKind::Removed, leader: None };
        self.diagnostics.role = Some(role);
        self.state = match reply.unwrap_or(Err(removed)) {
            Ok(pass) => {
                self.diagnostics.gate_waited = pass.waited;
                FetchState::Readable(ReadPermit { target, role, gate_index: pass.index })
            }
            Err(error) => FetchState::GateFailed { target, role, error },
        };
        true
    }

    /// Stores the result of a read, and moves from `Readable` to `Served`, or to `Done` if the result is
    /// final.
    pub(crate) fn on_read(&mut self, permit: ReadPermit, result: PartitionReadResult) {
        self.diagnostics.role = Some(permit.role);
        self.result = result.data;
        self.state = if result.is_final { FetchState::Done } else { FetchState::Served(permit) };
    }

    /// Moves from `Served` back to `Readable`, so that the log is read again; does nothing in other states.
    /// The read gate is not passed a second time.
    pub(crate) fn mark_for_reread(&mut self) {
        if let FetchState::Served(permit) = self.state {
            self.state = FetchState::Readable(permit);
        }
    }

    /// Sets the final result and moves to `Done`.
    pub(crate) fn finish(&mut self, result: PartitionData) {
        self.result = result;
        self.state = FetchState::Done;
    }

    /// Replaces the result with an error and moves to `Done`.
    pub(crate) fn fail(&mut self, code: ErrorCode) {
        self.finish(error_data(self.request.partition, code));
    }
}
