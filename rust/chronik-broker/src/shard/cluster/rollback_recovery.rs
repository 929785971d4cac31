//! Reinstates the replicas that were suspended after a disk rollback (see `rollback`) or an unclean stop (see
//! `unclean_stop`), which means that they vote again.
//!
//! After a rollback, all voters of the partition must be live, because an unreachable voter may be a candidate that still
//! counts a vote which this disk has forgotten. The other condition depends on the number of voters:
//!
//! - With three or more, the replica must pass the read gate. Its own vote does not count while it is
//!   suspended, so this proves that it has caught up with a leader that a majority confirms without it.
//! - With two, the replica is reinstated immediately. Every decision needs the other voter, which has
//!   forgotten nothing.
//! - With one, the replica is reinstated immediately, because no better copy exists.
//!
//! A rolled-back metadata replica may have been cut at any entry (see `metadata_repair`), and so may its peer. It is
//! reinstated immediately only if exactly one other voter confirms that it has lost nothing.
//!
//! The replica's list of voters may be as old as the restored copy. If the list lacks a node that now belongs
//! to the group, the replica must pass the read gate in any case.
//!
//! After an unclean stop, the voters need not all be live. Such stops often hit all nodes together, so a group
//! may have no leader. When all its voters are live, the replica then helps to elect the most recent of their
//! logs, and no other (see `standing`).
//!
//! With five or more voters, the read gate can pass without the candidate that has a lost vote. That candidate could still
//! win, while this replica acknowledges records in the old term. The leader therefore first commits an empty entry without
//! this replica. The candidate's log lacks that entry, so a majority denies it the vote from then on. Without a leader,
//! every voter must instead report a term that this replica has reached.
//!
//! Replicas other than the metadata replica also wait until the node has caught up with the metadata.

use std::collections::BTreeSet;
use std::rc::Rc;
use std::sync::Arc;

use chronik_log::unclean_stop;
use chronik_metadata::MetaImage;
use chronik_mutants::{Mutant, is_injected};
use chronik_replica::{Host, VoteFloor};
use chronik_wire::types::{NodeId, PartitionKey};
use futures_util::future::join_all;
use futures_util::{StreamExt, stream};

use super::Cluster;
use crate::limits;
use crate::state::cluster::standing;

/// In a group of up to this many voters, a majority without one of them consists of all the others.
const UNANIMOUS_VOTERS_MAX: usize = 4;

/// A replica that the metadata assigns to this node, with the cluster state needed to decide whether it may
/// vote again.
struct ExpectedReplica {
    key: PartitionKey,
    /// The generation that the metadata assigns to the replica, which distinguishes it from earlier members
    /// of its group on this node. `None` for the metadata partition, whose directory is never replaced.
    generation: Option<u32>,
    /// The nodes that the metadata assigns to the partition, or the live nodes for the metadata partition.
    /// The replica's own member list may be as old as the restored copy.
    nodes: Vec<NodeId>,
    live: Vec<NodeId>,
    /// False if the replica is suspended only because of an unclean stop.
    is_rolled_back: bool,
}

/// The next step in the recovery of one replica.
enum RecoveryStep {
    Done,
    Wait,
    PassGate,
    /// Compare the logs of these voters.
    CompareLogs(BTreeSet<NodeId>),
    /// Reinstate the replica if this is the only other voter, and has lost nothing.
    ConsultPeer(NodeId),
    Reinstate,
}

impl ExpectedReplica {
    fn next_step(&self, host: &Host) -> RecoveryStep {
        let replica = host.replica(self.key).filter(|replica| {
            self.generation.is_none_or(|generation| generation == replica.member_id().generation)
        });
        let Some(replica) = replica else { return RecoveryStep::Wait };
        if !replica.is_suspended() {
            return RecoveryStep::Done;
        }
        let voters: BTreeSet<NodeId> = replica.membership().voters.iter().map(|voter| voter.node).collect();
        // An unreachable voter may be a candidate that still counts a vote which this disk has forgotten.
        let are_all_live = voters.iter().all(|voter| self.live.contains(voter));
        if are_all_live && voters.len() <= 2 && self.nodes.iter().all(|node| voters.contains(node)) {
            if self.key != PartitionKey::META || !self.is_rolled_back {
                return RecoveryStep::Reinstate;
            }
            let peer = voters.iter().find(|voter| **voter != replica.member_id().node);
            if let Some(peer) = peer.filter(|_| replica.leader().is_none()) {
                return RecoveryStep::ConsultPeer(*peer);
            }
        }
        if (are_all_live || !self.is_rolled_back) && replica.leader().is_some() {
            return RecoveryStep::PassGate;
        }
        if are_all_live && !self.is_rolled_back {
            return RecoveryStep::CompareLogs(voters);
        }
        RecoveryStep::Wait
    }
}

impl Cluster {
    /// Starts the recovery task if the disk is recovering and the task is not running.
    pub(super) fn start_recovery_if_due(self: &Rc<Self>) {
        let is_due =
            self.membership.is_recovering_from_rollback() || self.membership.startup.has_stopped_uncleanly();
        if is_due && !self.is_recovery_running.replace(true) {
            self.runtime.spawn(Box::pin(Rc::clone(self).recover()));
        }
    }

    async fn recover(self: Rc<Self>) {
        let mut pause_ms = 1;
        let was_rolled_back = loop {
            let is_rolled_back = self.membership.is_recovering_from_rollback();
            let rollback_signals =
                self.membership.with_disk_history(|tracker| tracker.rollback_signal_count());
            if self.try_reinstate_all_voters().await
                && self.membership.with_disk_history(|tracker| tracker.end_recovery(rollback_signals))
            {
                break is_rolled_back;
            }
            pause_ms = (2 * pause_ms).min(limits::ROLLBACK_RECOVERY_PAUSE_MS);
            self.runtime.sleep_until(self.runtime.now_ms() + pause_ms).await;
        };
        let (node, cause) =
            (self.config.node.0, if was_rolled_back { "disk rollback" } else { "unclean stop" });
        tracing::info!(node, "recovered from the {cause}; all replicas vote again");
        self.membership.startup.set_stopped_uncleanly(false);
        self.membership.startup.set_metadata_cut(false);
        let disk = Arc::clone(self.hosts.own_host().borrow().disk());
        if let Err(error) =
            unclean_stop::forget(&*disk).and_then(|()| unclean_stop::set_metadata_cut(&*disk, false))
        {
            tracing::warn!(node, %error, "cannot remove the marker of the recovery; the next start will repeat it");
        }
        self.is_recovery_running.set(false);
    }

    /// Tries once to let each suspended replica vote again. Returns true if no replica is suspended any more.
    async fn try_reinstate_all_voters(&self) -> bool {
        let image = self.metadata.image();
        // An image from before this node's registration may not list all the replicas that this disk has had.
        let is_current = self.membership.startup.is_registered_as_of(image.offset);
        let mut results = stream::iter(self.expected_replicas(&image, is_current))
            .map(|expected| self.try_reinstate_voter(expected))
            .buffer_unordered(limits::REPLICAS_RECOVERING_MAX);
        let mut is_done = is_current;
        while let Some(is_reinstated) = results.next().await {
            is_done &= is_reinstated;
        }
        if is_done {
            for ended in self.hosts.query_all_shards(Host::try_finish_rollback_recovery) {
                is_done &= ended.await == Ok(true);
            }
        }
        is_done
    }

    fn expected_replicas(&self, image: &MetaImage, is_current: bool) -> Vec<ExpectedReplica> {
        let (own_id, is_rolled_back) = (self.config.node, self.membership.is_recovering_from_rollback());
        self.view.with(|view| {
            let expected = |key, generation, nodes| ExpectedReplica {
                key,
                generation,
                nodes,
                live: view.live_nodes(),
                is_rolled_back,
            };
            let partitions =
                image.partitions_on_node(own_id).filter(|_| is_current).map(|(key, _, assignment)| {
                    let generation = assignment.member(own_id).map(|member| member.generation);
                    expected(key, generation, assignment.replicas.clone())
                });
            std::iter::once(expected(PartitionKey::META, None, view.live_nodes())).chain(partitions).collect()
        })
    }

    /// Lets one suspended replica vote again if that is safe. Returns true if the replica is not suspended
    /// afterwards.
    async fn try_reinstate_voter(&self, expected: ExpectedReplica) -> bool {
        let key = expected.key;
        match self.hosts.run_on_host(key, move |host| expected.next_step(host)).await {
            Ok(RecoveryStep::Done) => return true,
            Ok(RecoveryStep::Wait) | Err(_) => return false,
            Ok(RecoveryStep::Reinstate) => {}
            Ok(RecoveryStep::ConsultPeer(peer)) => {
                let Ok(Some(peer)) = self.replica_queries.request_standing(peer, key).await else {
                    return false;
                };
                if !peer.can_vote || peer.voters != 2 {
                    return false;
                }
            }
            Ok(RecoveryStep::CompareLogs(voters)) => {
                if let Some(floor) = self.request_vote_floor(key, voters).await
                    && !self.membership.is_recovering_from_rollback()
                {
                    let _ = self.hosts.run_on_host(key, move |host| host.set_vote_floor(key, floor)).await;
                }
                return false;
            }
            Ok(RecoveryStep::PassGate) => {
                let deadline_ms = self.runtime.now_ms() + self.config.gate_cap_ms;
                let entered =
                    self.hosts.run_on_host(key, move |host| host.enter_gate(key, deadline_ms)).await;
                let Ok(gate) = entered else { return false };
                if !matches!(gate.await, Ok(Ok(_))) || !self.rule_out_lost_votes(key).await {
                    return false;
                }
            }
        }
        self.hosts.run_on_host(key, move |host| host.end_suspension(key)).await.is_ok()
    }

    /// Returns true once no candidate can win with a vote that the replica has lost. The replica has passed the read gate.
    async fn rule_out_lost_votes(&self, key: PartitionKey) -> bool {
        let group = self.hosts.run_on_host(key, move |host| {
            let replica = host.replica(key)?;
            Some((replica.leader(), replica.term(), replica.membership().voters))
        });
        let Ok(Some((leader, term, voters))) = group.await else { return false };
        if voters.len() <= UNANIMOUS_VOTERS_MAX || is_injected(Mutant::LostVoteIgnored) {
            return true;
        }
        if let Some(leader) = leader {
            return self.replica_queries.commit_empty_entry(leader, key).await;
        }
        let floor = self.request_vote_floor(key, voters.iter().map(|voter| voter.node).collect()).await;
        floor.is_some_and(|floor| floor.term <= term)
    }

    /// Returns `None` unless all voters respond.
    async fn request_vote_floor(&self, key: PartitionKey, mut voters: BTreeSet<NodeId>) -> Option<VoteFloor> {
        // The replica may have lost membership changes too.
        if let Some(assignment) = self.metadata.image().assignment(key) {
            let is_moving = |node| assignment.adding.contains(node) || assignment.removing.contains(node);
            voters.extend(assignment.replicas.iter().filter(|node| !is_moving(node)));
        }
        let responses =
            join_all(voters.into_iter().map(|voter| self.replica_queries.request_standing(voter, key))).await;
        let running: Result<Vec<_>, _> = responses.into_iter().filter_map(Result::transpose).collect();
        standing::vote_floor(&running.ok()?)
    }
}
