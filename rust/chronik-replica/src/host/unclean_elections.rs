//! The host's part in an unclean election (see `replica/rebuild`).

use chronik_wire::types::PartitionKey;

use super::Host;
use crate::fence::Fence;
use crate::replica::VotingState;

impl Host {
    /// Notifies a replica of the latest unclean election of its group. The fence is not stored, so the caller
    /// must set it again before the first turn of a reopened replica.
    pub fn set_fence(&mut self, key: PartitionKey, fence: Fence) {
        self.replicas.with_replica(key, |replica, shared| replica.set_fence(fence, shared));
    }

    /// Keeps the replicas of topics from campaigning, while this node may have missed an unclean election that
    /// removed them. They still vote and follow.
    pub fn set_campaigns_paused(&mut self, is_paused: bool) {
        if std::mem::replace(&mut self.replicas.shared.env.are_campaigns_paused, is_paused) && !is_paused {
            self.replicas.for_each_replica(|replica, shared| replica.on_campaigns_resumed(shared));
        }
    }

    /// Whether the host has not tried to open a replica of the partition yet.
    pub fn is_opening(&self, key: PartitionKey) -> bool {
        self.replica(key).is_none() && !self.unopened.contains(key)
    }

    /// Like [`Host::is_opening`], but also true after an error that a retry may overcome. The log can then be intact.
    pub fn may_still_open(&self, key: PartitionKey) -> bool {
        self.replica(key).is_none() && !self.unopened.has_failed_permanently(key)
    }

    /// Returns the voting state of a replica, or `None` if it is not running.
    pub fn voting_state(&self, key: PartitionKey) -> Option<VotingState> {
        self.replica(key)?.voting_state(&self.replicas.shared.env)
    }
}
