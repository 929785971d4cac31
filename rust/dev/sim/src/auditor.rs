//! Checks the internal invariants of Raft and the log after every turn, independently of what clients
//! observe:
//!
//! - A term has at most one leader, and that leader is a voter.
//! - A newly elected leader has every entry that any replica has applied.
//! - A replica's applied index never decreases while its process runs.
//! - Replicas at the same applied index agree on the term, the high watermark and the membership.
//! - Votes and acknowledged entries survive a restart (see the `durability` module).
//! - No node deletes the last copy of committed records (see the `last_copies` module).
//! - No record expires before its time (see the `expiry` module).
//! - A replica stops only after a disk fault, and is never recreated after its topic was deleted.
//! - A node stays within its memory budget (see the `memory` module), also for recent log entries.
//! - A member that an unclean election has fenced never reaches a term of the new group.
//!
//! An unclean election may lose entries, so the groups before and after it are checked separately.

mod changes;
mod durability;
mod expiry;
mod last_copies;
pub(crate) mod memory;

use std::collections::{BTreeMap, BTreeSet};

use chronik_metadata::UncleanElection;
use chronik_metadata::limits::UNCLEAN_ELECTION_TERM_GAP;
use chronik_replica::{Host, Index, MemberId, Membership, Replica, ReplicaMessage};
use chronik_splitmix::mix;
use chronik_wire::types::{NodeId, PartitionKey};

use changes::LastSeen;
use durability::{DurabilityChecker, RemovedReplica};
use last_copies::LastCopies;

use crate::environment::ShardId;
use crate::node::Node;

/// Maximum number of violations that are kept. Later ones are usually consequences of the first.
const VIOLATIONS_MAX: usize = 20;

/// The state on which all replicas must agree at a given applied index.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct AppliedState {
    term: u64,
    high_watermark: i64,
    members_fingerprint: u64,
}

/// A partition, and the number of unclean elections before the group.
type GroupId = (PartitionKey, u64);

fn group_of(replica: &Replica) -> GroupId {
    (replica.key(), replica.term().0 / UNCLEAN_ELECTION_TERM_GAP)
}

#[derive(Clone, Debug, Default)]
struct GroupHistory {
    /// The unclean election that began the group.
    election: Option<UncleanElection>,
    /// The leader of each term.
    leaders: BTreeMap<u64, NodeId>,
    /// The first state observed at each applied index.
    applied: BTreeMap<Index, AppliedState>,
    /// The incarnation, member ID and last applied index of each node's replica.
    progress: BTreeMap<NodeId, (u64, MemberId, Index)>,
}

/// The invariant checker, with everything that it has observed about each Raft group so far.
#[derive(Clone, Debug, Default)]
pub(crate) struct Auditor {
    groups: BTreeMap<GroupId, GroupHistory>,
    /// By node and shard.
    last_seen: BTreeMap<(NodeId, usize), LastSeen>,
    durability: DurabilityChecker,
    pub(crate) expiry: expiry::ExpiryChecker,
    pub(crate) last_copies: LastCopies,
    /// Groups of deleted topics, from which at least one node has removed its replica. They are no longer
    /// checked, because the other nodes remove theirs as soon as they learn of the deletion.
    deleted: BTreeSet<PartitionKey>,
    /// Replicas of deleted topics that a node has removed and must not create again.
    removed: BTreeMap<(NodeId, PartitionKey), RemovedReplica>,
    violations: Vec<String>,
    /// Number of terms that had a leader, over all groups.
    pub(crate) terms_led: u64,
    /// Descriptions of the stopped replicas found since the last call to `check_stopped_replicas`.
    unchecked_stops: Vec<String>,
    /// Number of stopped replicas, by stop reason.
    pub(crate) stops: BTreeMap<String, u64>,
}

impl Auditor {
    /// Checks a shard before its turn: no removed replica has reappeared, and each replica that is new in this
    /// incarnation still has the votes and acknowledged entries of earlier incarnations.
    pub(crate) fn check_before_turn(&mut self, shard: ShardId, host: &Host, is_disk_corrupt: bool) {
        let ShardId { node, incarnation, index } = shard;
        if self
            .last_seen
            .get(&(node, index))
            .is_some_and(|seen| seen.has_same_members(incarnation, host.replicas()))
        {
            return;
        }
        for replica in running_replicas(host) {
            let removed = self.removed.get(&(node, replica.key()));
            if removed.is_some_and(|removed| removed.is_recreated_as(replica, incarnation)) {
                self.removed.remove(&(node, replica.key()));
                self.report_violation(format!(
                    "{:?}: node {node} recreated the replica of a deleted topic",
                    replica.key()
                ));
            }
            if !self.deleted.contains(&replica.key())
                && let Some(violation) =
                    self.durability.check_before_turn(node, incarnation, replica, is_disk_corrupt)
            {
                self.report_violation(violation);
            }
        }
    }

    /// Stops tracking the replicas that a node has removed. It is called after each turn and when the node
    /// stops.
    ///
    /// If the node's metadata still has the topic, the replica was reassigned rather than deleted.
    pub(crate) fn forget_removed_replicas(&mut self, node: NodeId, process: &Node) {
        let (replicas, image) = (process.replicas(), process.broker.node().image());
        let removed = self
            .durability
            .forget_removed_replicas(node, process.incarnation, |key| replicas.get(key).is_some());
        for (key, replica) in removed.into_iter().filter(|(key, _)| image.topic_by_id(key.topic).is_none()) {
            self.deleted.insert(key);
            self.removed.insert((node, key), replica);
        }
    }

    /// Checks a message that a replica on `node` sends to the node `to`.
    pub(crate) fn on_message_sent(
        &mut self,
        (node, to): (NodeId, NodeId),
        key: PartitionKey,
        host: &Host,
        message: &ReplicaMessage,
    ) {
        let Some(replica) = host.replica(key).filter(|_| !self.deleted.contains(&key)) else { return };
        if let Some(violation) = self.durability.on_message_sent(node, to, replica, message) {
            self.report_violation(violation);
        }
    }

    /// Records that a node lost power in the middle of a turn.
    pub(crate) fn on_power_cut(&mut self, node: NodeId) {
        self.durability.on_power_cut(node);
    }

    /// Records that a node's disk was wiped, so its votes and acknowledged entries are gone.
    pub(crate) fn on_disk_wiped(&mut self, node: NodeId) {
        self.durability.on_disk_wiped(node);
        self.last_copies.forget_node(node);
    }

    /// Records that a node has its original disk again, whose replicas may vote.
    pub(crate) fn on_volume_returned(&mut self, node: NodeId) {
        self.durability.on_volume_returned(node);
    }

    /// Records that a node has lost writes that it never synced.
    pub(crate) fn on_page_cache_lost(&mut self, node: NodeId) {
        self.durability.forget_node(node);
        self.removed.retain(|(owner, _), _| *owner != node);
    }

    /// Records that a node's disk was replaced with an older copy, which lacks its later votes and
    /// acknowledged entries.
    ///
    /// `directories` are the directories of the copy. If they include a topic that the node has removed since,
    /// the node reopens its replicas, possibly with empty logs, until it learns of the deletion again.
    pub(crate) fn on_disk_restored(&mut self, node: NodeId, directories: &[String]) {
        self.last_copies.forget_node(node);
        self.durability.forget_node(node);
        self.removed.retain(|(owner, key), _| {
            let topic = key.topic.to_string();
            *owner != node || !directories.iter().any(|directory| directory.starts_with(&topic))
        });
    }

    /// Checks the replicas of a shard that its turn has changed, `age_ms` after the start of the schedule. Returns the
    /// partition and term of each election that the node has just won.
    pub(crate) fn check_after_turn(
        &mut self,
        shard: ShardId,
        process: &Node,
        age_ms: i64,
    ) -> Vec<(PartitionKey, u64)> {
        let ShardId { node, incarnation, index } = shard;
        let (host, image) = (&*process.shards[index].host.borrow(), &*process.broker.node().image());
        let last_seen = self.last_seen.entry((node, index)).or_default();
        let changes = last_seen.update(incarnation, image.offset, host.replicas());
        if changes.is_everything {
            self.forget_removed_replicas(node, process);
            self.last_copies.on_replicas_changed(node);
        }
        let tail_bytes: usize = running_replicas(host).map(|replica| replica.log().tail_cache_bytes()).sum();
        if tail_bytes > host.config().tail_bytes_max {
            self.report_violation(format!(
                "node {node} holds {tail_bytes} bytes of recent entries, above its budget"
            ));
        }
        let mut elected = Vec::new();
        for replica in changes.replicas {
            let key = replica.key();
            if let Some(election) = image.assignment(key).and_then(|assignment| assignment.unclean_election) {
                self.record_election(key, election);
            }
            elected.extend(self.check_replica(node, incarnation, key, replica).map(|term| (key, term)));
            if let Some(violation) = self.expiry.check(replica, image, age_ms) {
                self.report_violation(violation);
            }
        }
        elected
    }

    fn check_replica(
        &mut self,
        node: NodeId,
        incarnation: u64,
        key: PartitionKey,
        replica: &Replica,
    ) -> Option<u64> {
        if let Some(reason) = replica.stop_reason() {
            self.on_replica_stopped(node, incarnation, replica, reason);
            return None;
        }
        if self.deleted.contains(&key) {
            return None;
        }
        self.check_fencing(replica);
        self.check_applied(node, incarnation, key, replica);
        self.durability.update_expected_state(node, replica);
        self.last_copies.record(node, replica);
        if !replica.is_leader() {
            return None;
        }
        let term = replica.term().0;
        let group = self.groups.entry(group_of(replica)).or_default();
        match group.leaders.insert(term, node) {
            None => {
                self.terms_led += 1;
                self.durability.on_leader_elected(replica);
                self.check_leader_completeness(node, key, replica);
                self.check_leader_is_voter(node, key, replica);
                Some(term)
            }
            Some(known) if known == node => None,
            Some(known) => {
                self.report_violation(format!(
                    "{key:?}: term {term} is led by node {known} and by node {node}"
                ));
                None
            }
        }
    }

    fn record_election(&mut self, key: PartitionKey, election: UncleanElection) {
        let group = self.groups.entry((key, election.term / UNCLEAN_ELECTION_TERM_GAP)).or_default();
        if group.election.replace(election).is_none() {
            self.durability
                .on_survivor_elected(key, MemberId { node: election.node, generation: election.generation });
        }
    }

    fn check_fencing(&mut self, replica: &Replica) {
        let (key, member, term) = (replica.key(), replica.member_id(), replica.term());
        let election = self.groups.get(&group_of(replica)).and_then(|group| group.election);
        if election.is_some_and(|election| election.fences(member.node, member.generation)) {
            self.report_violation(format!(
                "{key:?}: the fenced {member:?} reached term {term} of the new group"
            ));
        }
    }

    fn on_replica_stopped(&mut self, node: NodeId, incarnation: u64, replica: &Replica, reason: &str) {
        let key = replica.key();
        let group = self.groups.entry(group_of(replica)).or_default();
        let stopped = (incarnation, MemberId::initial(node), Index(u64::MAX));
        if group.progress.insert(node, stopped) == Some(stopped) {
            return;
        }
        self.durability.on_replica_stopped(node, replica);
        *self.stops.entry(reason.to_owned()).or_default() += 1;
        let text = format!("{key:?}: the replica at node {node} stopped: {reason}");
        if reason.contains("broken invariant") {
            self.report_violation(text)
        } else {
            self.unchecked_stops.push(text)
        }
    }

    /// Checks the stopped replicas that the last `check_after_turn` found. A replica may stop only if its disk has
    /// failed.
    pub(crate) fn check_stopped_replicas(&mut self, disk_failed: bool) {
        for text in std::mem::take(&mut self.unchecked_stops) {
            if !disk_failed {
                self.report_violation(format!("{text}, though its disk never failed"));
            }
        }
    }

    fn check_applied(&mut self, node: NodeId, incarnation: u64, key: PartitionKey, replica: &Replica) {
        let index = replica.applied_index();
        let group = self.groups.entry(group_of(replica)).or_default();
        let current = (incarnation, replica.member_id(), index);
        let before = group.progress.insert(node, current);
        if before == Some(current) {
            return;
        }
        if let Some((known_incarnation, member, known)) = before
            && known_incarnation == incarnation
            && member == replica.member_id()
            && known > index
        {
            self.report_violation(format!("{key:?}: node {node} went back from applied {known} to {index}"));
            return;
        }
        // The term of an index before the start of the log is known only at the snapshot's index.
        let Ok(term) = replica.log().term(index) else { return };
        let state = AppliedState {
            term: term.0,
            high_watermark: replica.high_watermark().0,
            members_fingerprint: hash_membership(&replica.membership()),
        };
        let group = self.groups.entry(group_of(replica)).or_default();
        let known = *group.applied.entry(index).or_insert(state);
        if known != state {
            let text =
                format!("{key:?}: node {node} applied {index} as {state:?}, another node as {known:?}");
            self.report_violation(text);
        }
    }

    /// Checks that a new leader has the highest entry that any replica has applied (Raft's Leader
    /// Completeness).
    ///
    /// The check is skipped if a later term already has a leader. In that case this node was paused when its
    /// votes arrived, and it cannot commit anything.
    fn check_leader_completeness(&mut self, node: NodeId, key: PartitionKey, replica: &Replica) {
        let Some(group) = self.groups.get(&group_of(replica)) else { return };
        let Some((index, state)) = group.applied.last_key_value() else { return };
        if group.leaders.range(replica.term().0 + 1..).next().is_some() {
            return;
        }
        let term_in_log = replica.log().term(*index).ok().map(|term| term.0);
        // An index before the start of the log is covered by a snapshot, which contains only applied entries.
        if *index < replica.log().first_index() || term_in_log == Some(state.term) {
            return;
        }
        let text = format!(
            "{key:?}: node {node} was elected for term {} without the applied entry {index} of term {}; it \
             holds {term_in_log:?}",
            replica.term().0,
            state.term
        );
        self.report_violation(text);
    }

    /// Checks that a new leader is a voter in the membership that it has applied.
    fn check_leader_is_voter(&mut self, node: NodeId, key: PartitionKey, replica: &Replica) {
        let membership = replica.membership();
        if !membership.voters.contains(&replica.member_id()) {
            let text = format!(
                "{key:?}: node {node} was elected but is not a voter; the members are {membership:?}"
            );
            self.report_violation(text);
        }
    }

    pub(crate) fn report_violation(&mut self, text: String) {
        if self.violations.len() < VIOLATIONS_MAX {
            self.violations.push(text);
        }
    }

    /// Replaces the violations, so that they survive when the auditor is restored from a cluster snapshot.
    pub(crate) fn set_violations(&mut self, violations: Vec<String>) {
        self.violations = violations;
    }

    /// Returns the violations found so far, oldest first.
    pub(crate) fn violations(&self) -> &[String] {
        &self.violations
    }
}

fn hash_membership(membership: &Membership) -> u64 {
    let hash_members = |list: &[MemberId], salt: u64| {
        list.iter().fold(salt, |hash, member| {
            mix(hash ^ (u64::from(member.generation) << 32 | u64::from(member.node.0.unsigned_abs())))
        })
    };
    hash_members(&membership.joining, hash_members(&membership.voters, 1))
}

fn running_replicas(host: &Host) -> impl Iterator<Item = &Replica> {
    host.replicas().filter(|replica| replica.stop_reason().is_none())
}
