//! The reads of a consumer that can continue without the read gate (see `Continuation` in `chronik_replica`).
//!
//! They are kept apart from the entries of the subscription, because clients drop a partition from their fetches while
//! they hold its records.

use std::collections::HashMap;

use chronik_metadata::ReadConsistency;
use chronik_replica::gate::Continuation;
use chronik_replica::{GateError, GatePass};
use chronik_wire::types::Offset;
use tokio::sync::oneshot;
use tokio::sync::oneshot::error::TryRecvError;

use super::partition_state::{PartitionFetch, PartitionId};
use super::replica_steps::{ReadOptions, ReadPermit};
use crate::limits;

type GateReceiver = oneshot::Receiver<Result<GatePass, GateError>>;

struct Backlog {
    continuation: Continuation,
    permit: ReadPermit,
    /// The gate that was entered in the background, and when.
    renewal: Option<(u64, GateReceiver)>,
}

impl Backlog {
    /// Takes the result of the renewal, and returns whether the read can still continue.
    fn refresh(&mut self, now_ms: u64) -> bool {
        if let Some((entered_ms, gate)) = &mut self.renewal {
            match gate.try_recv() {
                Ok(Ok(pass)) => {
                    self.continuation.renew(*entered_ms);
                    (self.permit.gate_index, self.renewal) = (Some(pass.index), None);
                }
                Err(TryRecvError::Empty) => {}
                Ok(Err(_)) | Err(TryRecvError::Closed) => return false,
            }
        }
        !self.continuation.has_expired(now_ms)
    }
}

#[derive(Default)]
pub(crate) struct Backlogs {
    /// At most [`limits::FETCH_PARTITIONS_MAX`], each until it expires.
    by_partition: HashMap<PartitionId, Backlog>,
    /// The round trip of the last fetch that has begun a read.
    round_trip_ms: u64,
    /// When a response first left partitions out, since the last complete one.
    left_out_since_ms: Option<u64>,
}

impl Backlogs {
    pub(crate) fn memory_bytes(&self) -> usize {
        self.by_partition.capacity() * size_of::<(PartitionId, Backlog)>()
    }

    pub(crate) fn clear(&mut self) {
        self.by_partition.clear();
    }

    /// Returns the partitions that may continue at the offset that `offset_of` returns for them.
    pub(crate) fn admitted(
        &mut self,
        offset_of: impl Fn(&PartitionId) -> Option<Offset>,
        now_ms: u64,
    ) -> Vec<(PartitionId, ReadPermit)> {
        self.by_partition.retain(|_, backlog| backlog.refresh(now_ms));
        let is_admitted = |(id, backlog): &(&PartitionId, &Backlog)| {
            offset_of(id).is_some_and(|offset| backlog.continuation.admits(offset, now_ms))
        };
        self.by_partition
            .iter()
            .filter(is_admitted)
            .map(|(id, backlog)| (id.clone(), backlog.permit))
            .collect()
    }

    /// Whether the other partitions may wait for one more fetch, and if so, starts their wait.
    pub(crate) fn may_leave_out(&mut self, max_wait_ms: u64, now_ms: u64) -> bool {
        let since_ms = *self.left_out_since_ms.get_or_insert(now_ms);
        now_ms - since_ms < max_wait_ms.min(limits::LEFT_OUT_ROUND_TRIPS_MAX * self.round_trip_ms)
    }

    /// Records a result that was read without the gate. Returns false if it must not be sent.
    pub(crate) fn advance(&mut self, part: &PartitionFetch, options: &ReadOptions) -> bool {
        let Some(backlog) = self.by_partition.get_mut(&part.id()) else { return false };
        // An empty result looks like the end of the log, even if only the size of the response has caused it.
        let served = part.extent(options).filter(|_| part.record_bytes() > 0);
        let next = served.and_then(|(_, extent)| backlog.continuation.advance(extent));
        next.map(|next| backlog.continuation = next).is_some()
    }

    /// Whether a continuing partition should enter its gate in the background. The weaker modes need no confirmation.
    pub(crate) fn needs_renewal(&mut self, part: &PartitionFetch, now_ms: u64) -> bool {
        let Some(backlog) = self.by_partition.get_mut(&part.id()) else { return false };
        if backlog.permit.target.consistency != ReadConsistency::Linearizable {
            backlog.continuation.renew(now_ms);
        }
        backlog.renewal.is_none() && backlog.continuation.needs_renewal(now_ms)
    }

    pub(crate) fn on_renewal(&mut self, part: &PartitionFetch, entered_ms: u64, gate: GateReceiver) {
        if let Some(backlog) = self.by_partition.get_mut(&part.id()) {
            backlog.renewal = Some((entered_ms, gate));
        }
    }

    /// Records the results of a fetch that has waited for all its gates, which it entered at `entered_ms`.
    pub(crate) fn begin(
        &mut self,
        partitions: &[PartitionFetch],
        options: &ReadOptions,
        entered_ms: u64,
        round_trip_ms: impl Fn() -> u64,
    ) {
        self.left_out_since_ms = None;
        for part in partitions {
            // A consumer that may be redirected stays at the gate, where that is decided.
            let served =
                part.extent(options).filter(|(permit, _)| part.record_bytes() > 0 && !permit.may_redirect);
            let begun = served.and_then(|(permit, extent)| {
                self.round_trip_ms = round_trip_ms();
                let continuation = Continuation::begin(extent, entered_ms, self.round_trip_ms)?;
                Some(Backlog {
                    continuation,
                    permit: ReadPermit { acknowledged: None, ..permit },
                    renewal: None,
                })
            });
            match begun.filter(|_| self.by_partition.len() < limits::FETCH_PARTITIONS_MAX) {
                Some(backlog) => self.by_partition.insert(part.id(), backlog),
                None => self.by_partition.remove(&part.id()),
            };
        }
    }
}
