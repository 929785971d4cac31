//! Applies unclean elections to the replicas of this node, so that the old members of a partition cannot
//! affect its new Raft group.
//!
//! The members of the new group get a [`Fence`], and ignore the old ones. An old member is closed when its node
//! learns of the election, and its directory is kept (see `unused_data`).
//!
//! A node that has just started has a stale image, which may lack an election. Until the image is current, the
//! node therefore starts no survivor without its fence, and its replicas do not campaign. Old members that
//! restart together thus cannot elect a leader among themselves.

use chronik_log::{LogError, is_marked_diverged, stored_term, unmark_diverged};
use chronik_metadata::limits::UNCLEAN_ELECTION_TERM_GAP;
use chronik_metadata::{Assignment, Member, MetaImage};
use chronik_mutants::{Mutant, is_injected};
use chronik_replica::{Fence, Index, MemberId, Rebuild, RecoveredLog, Term};

use super::Partitions;
use super::corrupt_replicas::REPLICAS_MIN;
use super::opening::NewReplica;

impl Partitions {
    /// Returns the fence for this node's `member` of a partition, if the partition has had an unclean election.
    pub(super) fn fence_for(
        &self,
        assignment: &Assignment,
        member: &Member,
        is_current: bool,
    ) -> Option<Fence> {
        let election = assignment.unclean_election?;
        let is_survivor = election.is_survivor(member.node, member.generation)
            && self.membership.directory() == Some(member.directory);
        Some(Fence {
            survivor: MemberId { node: election.node, generation: election.generation },
            first_generation: election.first_generation,
            rebuild: (is_survivor && is_current).then_some(Rebuild {
                term: Term(election.term),
                applied: Index(election.applied),
                is_same_incarnation: election.incarnation == self.config.incarnation,
            }),
        })
    }

    /// Removes the marker that keeps a diverged log from opening, if an election has chosen that log. A log that
    /// has reached the election's term has diverged since, and keeps its marker.
    pub(super) fn release_elected_copy(&self, replica: &NewReplica) {
        let Some(rebuild) = replica.fence.and_then(|fence| fence.rebuild) else { return };
        let (host, dir) = (self.hosts.own_host().borrow(), &replica.spec.dir);
        let release = |disk| -> Result<(), LogError> {
            if is_marked_diverged(disk, dir)? && stored_term(disk, dir)? < rebuild.term {
                unmark_diverged(disk, dir)?;
            }
            Ok(())
        };
        if let Err(error) = release(&**host.disk()) {
            tracing::warn!(node = self.config.node.0, dir, %error,
                "cannot use the set-aside replica that won an unclean election; fix the disk and restart the node");
        }
    }

    /// Whether a replica's files may be the result of an election that its stale assignment lacks.
    pub(super) fn is_ahead_of_assignment(&self, replica: &NewReplica, log: &RecoveredLog) -> bool {
        let first_term =
            replica.topic.partition(replica.spec.key.partition).map_or(0, Assignment::first_term);
        match log.term() {
            Some(term) => term.0.saturating_sub(first_term) >= UNCLEAN_ELECTION_TERM_GAP,
            None => is_marked_diverged(&**self.hosts.own_host().borrow().disk(), &replica.spec.dir)
                .unwrap_or(false),
        }
    }

    /// Pauses campaigns while `image` is stale. A cluster of up to three nodes is exempt, because any two of
    /// its nodes include one that has stored the election.
    pub(super) fn pause_campaigns_while_stale(&self, image: &MetaImage, is_current: bool) {
        let is_paused = !is_current
            && image.brokers.len().max(self.config.voters.len()) > REPLICAS_MIN
            && !is_injected(Mutant::StaleMembersCampaign);
        self.hosts.own_host().borrow_mut().set_campaigns_paused(is_paused);
    }
}
