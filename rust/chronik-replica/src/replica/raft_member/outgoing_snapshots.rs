//! Tracks the snapshots that this leader has sent or offered, until the followers acknowledge them.
//!
//! `replica/incoming_snapshot` describes the transfer in chunks.

use bytes::Bytes;
use chronik_log::Index;
use chronik_wire::types::NodeId;
use raft::eraftpb::Message;
use raft::{ProgressState, SnapshotStatus};

use super::RaftMember;
use crate::message::ReplicaMessage;
use crate::shared::{Environment, Outbox};
use crate::snapshot_transfer::{Reservation, SnapshotId};

/// A snapshot that is not known to have arrived.
pub(super) struct OutgoingSnapshot {
    to: NodeId,
    /// When it was sent, or when the follower last requested a part of it.
    active_ms: u64,
    /// The content, if it is sent in chunks.
    offered: Option<(SnapshotId, Bytes, Reservation)>,
}

impl RaftMember {
    /// Sends Raft's snapshot message, either directly or as an offer to fetch it in chunks. A snapshot that
    /// cannot be sent times out like a lost one, and Raft retries.
    pub(super) fn send_snapshot(
        &mut self,
        to: NodeId,
        mut message: Message,
        env: &Environment,
        outbox: &mut Outbox,
    ) {
        self.snapshots_sent.retain(|sent| sent.to != to);
        let mut sent = OutgoingSnapshot { to, active_ms: env.now_ms, offered: None };
        let bytes = message.get_snapshot().data.len();
        let outgoing = if bytes > env.config.snapshot_chunk_bytes {
            env.snapshots_out.reserve(bytes).map(|memory| {
                let data = std::mem::take(&mut message.mut_snapshot().data);
                let id = SnapshotId::from_encoded(Index(message.get_snapshot().get_metadata().index), &data);
                sent.offered = Some((id, data, memory));
                ReplicaMessage::SnapshotOffer { message, id }
            })
        } else {
            self.wrap_outgoing(message, env)
        };
        self.snapshots_sent.push(sent);
        if let Some(outgoing) = outgoing {
            env.counters.snapshots_sent.increment();
            outbox.send(to, self.key, outgoing);
        }
    }

    /// Sends a chunk. A request for a snapshot that is no longer on offer is ignored; a new offer will follow.
    pub(in crate::replica) fn send_snapshot_chunk(
        &mut self,
        to: NodeId,
        (id, position, length): (SnapshotId, usize, usize),
        env: &Environment,
        outbox: &mut Outbox,
    ) {
        let Some(sent) = self.snapshots_sent.iter_mut().find(|sent| sent.to == to) else { return };
        let Some((offered, data, _)) = &sent.offered else { return };
        let end = position.saturating_add(length);
        if *offered == id && end <= data.len() {
            sent.active_ms = env.now_ms;
            env.counters.snapshot_chunks_sent.increment();
            let bytes = data.slice(position..end);
            outbox.send(to, self.key, ReplicaMessage::SnapshotChunk { id, position, bytes });
        }
    }

    /// Restarts the timeout of an offer while the follower fetches the compacted files that the snapshot
    /// needs. A timeout would make the follower fetch all chunks of the snapshot again.
    pub(in crate::replica) fn extend_snapshot_offer(&mut self, to: NodeId, env: &Environment) {
        let offers = self.snapshots_sent.iter_mut().filter(|sent| sent.to == to && sent.offered.is_some());
        offers.for_each(|sent| sent.active_ms = env.now_ms);
    }

    /// Whether a snapshot is in flight to any follower.
    pub(in crate::replica) fn is_sending_snapshots(&self) -> bool {
        !self.snapshots_sent.is_empty()
    }

    /// Returns the followers to which a snapshot is in flight.
    pub(in crate::replica) fn snapshot_receivers(&self) -> impl Iterator<Item = NodeId> + '_ {
        self.snapshots_sent.iter().map(|sent| sent.to)
    }

    /// Abandons all transfers, because leadership has changed or the replica has stopped.
    pub(in crate::replica) fn abandon_snapshot_transfers(&mut self) {
        self.snapshots_sent.clear();
    }

    /// Reports the transfers that have made no progress for four election timeouts to Raft as failed, and
    /// forgets finished ones. Raft sends no entries to a follower that it believes to be installing a
    /// snapshot, so that follower would otherwise never catch up.
    pub(in crate::replica) fn report_lost_snapshots(&mut self, env: &Environment) {
        let timeout_ms = 4 * env.config.election_timeout_ms();
        let mut in_flight = std::mem::take(&mut self.snapshots_sent);
        in_flight.retain(|sent| {
            let id = self.raft_id_of(sent.to);
            let pending = self.progress(id).is_some_and(|progress| progress.state == ProgressState::Snapshot);
            let lost = pending && env.now_ms.saturating_sub(sent.active_ms) >= timeout_ms;
            if lost {
                self.raw.report_snapshot(id, SnapshotStatus::Failure);
            }
            pending && !lost
        });
        self.snapshots_sent = in_flight;
    }
}
