//! The host's part in handling a disk that may have been rolled back, that is, restored from an older copy.
//!
//! After a restart, the messages from each peer are buffered until that peer has checked the history of this
//! disk. A peer that knows of a rollback therefore never gets a vote or an acknowledgement from this node,
//! and a peer that is down delays nothing. Once a rollback is detected, the votes of all replicas are
//! suspended (see `replica/suspension`).

use chronik_wire::types::{NodeId, PartitionKey};

use super::held_messages::HeldMessages;
use super::{Host, RecoveredLog};
use crate::config::{ReplicaSpec, VoteFloor};
use crate::error::ReplicaError;
use crate::replica::Replica;
use crate::shared::DiskActivity;

impl Host {
    /// Buffers the messages from every peer until [`Host::release_peer_messages`] is called for it.
    pub fn hold_peer_messages(&mut self) {
        self.held = Some(HeldMessages::default());
    }

    /// Delivers the buffered messages from a peer, and stops buffering its later ones.
    pub fn release_peer_messages(&mut self, peer: NodeId) {
        let Some(held) = &mut self.held else { return };
        for (from, key, message) in held.release_peer(peer) {
            self.on_message(from, key, message);
        }
    }

    /// Takes whether any replica has written entries, or was found to lack entries that it had acknowledged,
    /// since the last call.
    pub fn take_disk_activity(&mut self) -> DiskActivity {
        std::mem::take(&mut self.replicas.shared.outbox.disk_activity)
    }

    /// Suspends the votes of all replicas, including those that are opened before
    /// [`Host::try_finish_rollback_recovery`] succeeds.
    pub fn suspend_votes(&mut self) {
        self.replicas.shared.env.is_suspended = true;
        self.replicas
            .for_each_replica(|replica, shared| replica.suspend_voting(&shared.env, &mut shared.queues));
    }

    /// Like [`Host::create_replica_with_log`], for a log that has lost entries although the rest of the disk has not.
    ///
    /// # Errors
    /// The same as for [`Host::create_replica`].
    pub fn create_suspended_replica(
        &mut self,
        spec: ReplicaSpec,
        log: RecoveredLog,
    ) -> Result<(), ReplicaError> {
        let is_disk_suspended = std::mem::replace(&mut self.replicas.shared.env.is_suspended, true);
        let created = self.create_replica_with_log(spec, log);
        self.replicas.shared.env.is_suspended = is_disk_suspended;
        created
    }

    /// Lets one suspended replica vote again. The caller must have checked that this is safe, usually by
    /// passing the read gate (see `replica/suspension`).
    pub fn end_suspension(&mut self, key: PartitionKey) {
        self.replicas.with_replica(key, |replica, shared| replica.end_suspension(shared));
    }

    /// Lets a suspended replica take part in the elections above `floor` (see `replica/suspension`).
    pub fn set_vote_floor(&mut self, key: PartitionKey, floor: VoteFloor) {
        self.replicas.with_replica(key, |replica, shared| {
            replica.raft_member().set_vote_floor(floor, &shared.env, &mut shared.queues)
        });
    }

    /// Stops suspending newly opened replicas (see [`Host::suspend_votes`]), unless a replica is still
    /// suspended. Returns true if none is.
    pub fn try_finish_rollback_recovery(&mut self) -> bool {
        let is_over = !self.partition_keys().any(|key| self.replica(key).is_some_and(Replica::is_suspended));
        self.replicas.shared.env.is_suspended &= !is_over;
        is_over
    }
}
