//! The replica assignment of one partition, and the rules by which it changes.
//!
//! A member of a partition's Raft group is identified by its node, its disk and a generation. Each time a
//! replica is added or replaced it gets a new generation. A replica that was removed, deleted and added again
//! has lost the votes and acknowledgements of its predecessor, and the new generation ensures that the group
//! never confuses the two.
//!
//! An assignment holds only the desired membership, called the target, and not the membership that the Raft
//! group has committed. For example, a reassignment from brokers 1, 2, 3 to brokers 4, 2, 1 proceeds as
//! follows:
//!
//! 1. `AlterReassignments` sets `replicas` to 4, 2, 1, 3, `adding` to 4 and `removing` to 3. The member on
//!    broker 4 gets the next generation.
//! 2. The partition's leader changes the Raft membership one step at a time: broker 4 joins as a learner, is
//!    promoted to voter, and then broker 3 is removed.
//! 3. The leader proposes `CompleteReassignments` with the resulting members. If they still match the target,
//!    `replicas` becomes 4, 2, 1 and the other two lists are cleared.

use std::collections::BTreeMap;
use std::sync::Arc;

use chronik_wire::codec::{DecodeError, Reader};
use chronik_wire::coded::{Coded, coded_struct};
use chronik_wire::types::{DirectoryId, NodeId};

use crate::command::{BrokerRegistration, UncleanElection};

/// One member of a Raft group.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Member {
    pub node: NodeId,
    /// Distinguishes this member from earlier members of the group on the same node. The initial members have
    /// generation 0.
    pub generation: u32,
    /// The disk that holds the member's data. A replica on any other disk has lost the member's votes and
    /// acknowledgements, so it may not vote.
    pub directory: DirectoryId,
}
coded_struct!(Member { node: NodeId, generation: u32, directory: DirectoryId });

/// Records that a partition lost a replica because its broker was drained.
///
/// The record allows the replica to be restored if the removal is cancelled. A record without a successor is
/// a vacancy: the missing replica still counts toward the replication factor, and a broker that joins later
/// receives it.
///
/// A topic that got fewer than its default number of replicas, because the cluster was smaller, has records from
/// [`DisplacedReplica::NO_BROKER`]. Brokers that join fill them too, but they count as no replica until then.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct DisplacedReplica {
    /// The broker that is being removed or has been removed.
    pub(crate) from: NodeId,
    /// The target replica that replaces it, or `None` for a vacancy.
    pub(crate) successor: Option<NodeId>,
}
coded_struct!(DisplacedReplica { from: NodeId, successor: Option<NodeId> });

impl DisplacedReplica {
    pub(crate) const NO_BROKER: NodeId = NodeId(-1);
    /// A replica for which the cluster has had no broker yet.
    pub(crate) const AWAITED: DisplacedReplica = DisplacedReplica { from: Self::NO_BROKER, successor: None };
}

/// The replicas of one partition, including any reassignment in progress.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Assignment {
    /// The nodes that hold a replica, in order of preference. During a reassignment the target replicas come
    /// first, followed by the replicas being removed.
    pub replicas: Vec<NodeId>,
    /// The designated leader, which is the first of `replicas`. It campaigns immediately when the partition
    /// is created.
    pub designated: NodeId,
    /// The voters that the partition's Raft group started with, all of generation 0. The list never changes,
    /// because a replica that is added later replays the log starting from this membership.
    pub initial_members: Vec<NodeId>,
    /// The Raft member of each replica, in the order of `replicas`.
    pub members: Vec<Member>,
    /// The highest generation assigned so far.
    pub last_generation: u32,
    /// The replicas that a reassignment is adding. A replica that an earlier target added and the current
    /// target omits is also in `removing`: it may already be a voter, so it must stay until the Raft group
    /// has removed it.
    pub adding: Vec<NodeId>,
    /// The replicas that a reassignment is removing.
    pub removing: Vec<NodeId>,
    /// The replicas that the partition lost to broker removals. Always empty at cluster level 1.
    pub(crate) displaced: Vec<DisplacedReplica>,
    /// The latest unclean election. It is never dropped, because an old member can return at any time.
    pub unclean_election: Option<UncleanElection>,
}

/// Uses the encoding of cluster level 1, which omits `displaced` and `unclean_election`. A snapshot stores them
/// separately.
impl Coded for Assignment {
    const BYTES_MIN: usize = 5 * Vec::<NodeId>::BYTES_MIN + NodeId::BYTES_MIN + u32::BYTES_MIN;

    fn put(&self, out: &mut Vec<u8>) {
        self.replicas.put(out);
        self.designated.put(out);
        self.initial_members.put(out);
        self.members.put(out);
        self.last_generation.put(out);
        self.adding.put(out);
        self.removing.put(out);
    }

    fn get(from: &mut Reader) -> Result<Self, DecodeError> {
        Ok(Assignment {
            replicas: Coded::get(from)?,
            designated: Coded::get(from)?,
            initial_members: Coded::get(from)?,
            members: Coded::get(from)?,
            last_generation: Coded::get(from)?,
            adding: Coded::get(from)?,
            removing: Coded::get(from)?,
            displaced: Vec::new(),
            unclean_election: None,
        })
    }
}

impl Assignment {
    /// Creates the assignment of a new partition, with the first of `replicas` as its designated leader. Each
    /// member is bound to the disk that its broker is registered with. The member of an unregistered broker
    /// is bound to no disk, so it cannot vote.
    ///
    /// # Panics
    /// Panics if `replicas` is empty.
    pub fn initial(replicas: Vec<NodeId>, brokers: &BTreeMap<NodeId, Arc<BrokerRegistration>>) -> Assignment {
        let designated = *replicas.first().expect("the caller has checked that there is a replica");
        let members = replicas.iter().map(|node| new_member(*node, 0, brokers)).collect();
        Assignment {
            initial_members: replicas.clone(),
            replicas,
            designated,
            members,
            last_generation: 0,
            adding: Vec::new(),
            removing: Vec::new(),
            displaced: Vec::new(),
            unclean_election: None,
        }
    }

    /// Returns the Raft member on `node`, if that node holds a replica.
    pub fn member(&self, node: NodeId) -> Option<&Member> {
        self.members.iter().find(|member| member.node == node)
    }

    /// Returns the members that the Raft group should consist of, in order of preference.
    pub fn target_members(&self) -> impl Iterator<Item = &Member> {
        self.members.iter().filter(|member| !self.removing.contains(&member.node))
    }

    /// Whether a reassignment is in progress.
    pub fn is_reassigning(&self) -> bool {
        !self.adding.is_empty() || !self.removing.is_empty()
    }

    /// Returns the replicas from before the reassignment in progress, or the current replicas if there is
    /// none.
    pub fn original_replicas(&self) -> Vec<NodeId> {
        self.replicas.iter().copied().filter(|node| !self.adding.contains(node)).collect()
    }

    /// Returns the nodes of [`Assignment::target_members`].
    pub(crate) fn target_nodes(&self) -> Vec<NodeId> {
        self.target_members().map(|member| member.node).collect()
    }

    /// Returns the removed or draining brokers whose replicas no other broker could take over.
    pub fn vacancies(&self) -> impl Iterator<Item = NodeId> {
        self.unfilled().filter(|from| *from != DisplacedReplica::NO_BROKER)
    }

    /// Like [`Assignment::vacancies`], but includes the replicas that no broker has had yet.
    pub(crate) fn unfilled(&self) -> impl Iterator<Item = NodeId> {
        self.displaced.iter().filter(|replica| replica.successor.is_none()).map(|replica| replica.from)
    }

    /// Returns the number of replicas that the partition should have, including vacancies. As in Kafka, an
    /// explicit reassignment changes this number only when it completes.
    pub fn replication_factor(&self) -> usize {
        if self.displaced.iter().all(|replica| replica.from == DisplacedReplica::NO_BROKER) {
            self.replicas.len().saturating_sub(self.adding.len())
        } else {
            self.target_members().count() + self.vacancies().count()
        }
    }

    /// Returns the number of replicas that are being added because the cluster has grown, and that
    /// [`Assignment::replication_factor`] does not count yet.
    pub(crate) fn gained_replicas(&self) -> usize {
        let has_grown = |replica: &DisplacedReplica| {
            replica.from == DisplacedReplica::NO_BROKER && replica.successor.is_some()
        };
        if self.displaced.iter().any(has_grown) {
            (self.target_members().count() + self.vacancies().count())
                .saturating_sub(self.replication_factor())
        } else {
            0
        }
    }

    /// Records that the replica on `from` moves to `successor`, or leaves a vacancy.
    pub(crate) fn record_displaced_replica(&mut self, from: NodeId, successor: Option<NodeId>) {
        // If `from` was itself the successor of a removed broker, the new record replaces the old one, so
        // that each replica has at most one record.
        self.displaced.retain(|replica| replica.successor != Some(from));
        self.displaced.push(DisplacedReplica { from, successor });
    }

    /// Adds a replica on `node` if the partition has a vacancy and no replica there.
    pub(crate) fn fill_vacancy(&mut self, node: NodeId, brokers: &BTreeMap<NodeId, Arc<BrokerRegistration>>) {
        if self.target_members().any(|member| member.node == node) {
            return;
        }
        let vacancies = self.displaced.iter_mut().filter(|replica| replica.successor.is_none());
        // A returning broker takes its own vacancy, so that it is never listed as both replica and vacancy.
        let rank =
            |replica: &&mut DisplacedReplica| (replica.from != node, **replica == DisplacedReplica::AWAITED);
        let Some(vacancy) = vacancies.min_by_key(rank) else { return };
        vacancy.successor = Some(node);
        let mut target = self.target_nodes();
        target.push(node);
        self.start_reassignment(&target, brokers);
    }

    /// Adds `node` back to the target in place of its successor, after its removal was cancelled. Returns
    /// false if `node` is already in the target or has no displacement record.
    pub(crate) fn restore_displaced(
        &mut self,
        node: NodeId,
        brokers: &BTreeMap<NodeId, Arc<BrokerRegistration>>,
    ) -> bool {
        let mut target = self.target_nodes();
        if target.contains(&node) {
            return false;
        }
        let Some(replica) = self.displaced.iter_mut().find(|replica| replica.from == node) else {
            return false;
        };
        match target.iter_mut().find(|existing| Some(**existing) == replica.successor) {
            Some(successor) => *successor = node,
            None => target.push(node),
        }
        replica.successor = Some(node);
        self.start_reassignment(&target, brokers);
        self.prune_displaced(|from| from != node);
        true
    }

    /// Drops the displacement records that are no longer needed: those that have a successor and whose broker
    /// is no longer draining. Does nothing while a reassignment is in progress.
    pub(crate) fn prune_displaced(&mut self, is_draining: impl Fn(NodeId) -> bool) {
        if !self.is_reassigning() {
            self.displaced.retain(|replica| replica.successor.is_none() || is_draining(replica.from));
        }
    }

    /// Starts a reassignment to `target`, replacing the target of any reassignment in progress. Existing
    /// replicas keep their generation, and each new replica gets a new one.
    pub(crate) fn start_reassignment(
        &mut self,
        target: &[NodeId],
        brokers: &BTreeMap<NodeId, Arc<BrokerRegistration>>,
    ) {
        let original = self.original_replicas();
        let is_not_in_target = |node: &NodeId| !target.contains(node);
        let added = target.iter().copied().filter(|node| !original.contains(node));
        let dropped = self.adding.iter().copied().filter(is_not_in_target);
        let adding: Vec<NodeId> = added.chain(dropped).collect();
        let removing: Vec<NodeId> = self.replicas.iter().copied().filter(is_not_in_target).collect();
        let replicas: Vec<NodeId> = target.iter().chain(&removing).copied().collect();
        let mut members = Vec::with_capacity(replicas.len());
        for node in &replicas {
            let existing = self.member(*node).copied();
            members.push(existing.unwrap_or_else(|| {
                self.last_generation += 1;
                new_member(*node, self.last_generation, brokers)
            }));
        }
        (self.replicas, self.members, self.adding, self.removing) = (replicas, members, adding, removing);
        self.designated = self.replicas.first().copied().unwrap_or(self.designated);
    }

    /// Sets the target back to the original replicas. The cancellation completes when the replicas that the
    /// reassignment added have left the Raft group.
    pub(crate) fn cancel_reassignment(&mut self, brokers: &BTreeMap<NodeId, Arc<BrokerRegistration>>) {
        let original = self.original_replicas();
        self.start_reassignment(&original, brokers);
        for replica in &mut self.displaced {
            replica.successor.take_if(|successor| !original.contains(successor));
        }
    }

    /// Completes the reassignment by dropping the replicas in `removing`. Called when the Raft group has
    /// reached the target.
    pub(crate) fn complete_reassignment(&mut self) {
        let removing = std::mem::take(&mut self.removing);
        self.replicas.retain(|node| !removing.contains(node));
        self.members.retain(|member| !removing.contains(&member.node));
        self.adding.clear();
    }

    /// Replaces the member on `node` with a new member on the disk that the broker is now registered with.
    /// Returns false if the member is already on that disk or `node` holds no replica.
    pub(crate) fn admit_replaced_disk(
        &mut self,
        node: NodeId,
        brokers: &BTreeMap<NodeId, Arc<BrokerRegistration>>,
    ) -> bool {
        let registered = brokers.get(&node).map_or(DirectoryId(0), |broker| broker.directory);
        let existing = self.member(node).filter(|existing| existing.directory != registered).copied();
        existing.is_some_and(|existing| self.replace_member(node, existing.generation, brokers))
    }

    /// Replaces the member on `node` with a member of a new generation. Returns false unless the current
    /// member has the given `generation`.
    pub(crate) fn replace_member(
        &mut self,
        node: NodeId,
        generation: u32,
        brokers: &BTreeMap<NodeId, Arc<BrokerRegistration>>,
    ) -> bool {
        let next = new_member(node, self.last_generation + 1, brokers);
        let is_match = |existing: &&mut Member| existing.node == node && existing.generation == generation;
        let Some(existing) = self.members.iter_mut().find(is_match) else { return false };
        *existing = next;
        self.last_generation = next.generation;
        true
    }

    /// Returns the Raft term in which the current group began: 0, or that of the latest unclean election.
    pub fn first_term(&self) -> u64 {
        self.unclean_election.map_or(0, |election| election.term)
    }

    /// Puts `new` in the place of `old`. The caller must then give that member a new generation.
    pub(crate) fn substitute_node(&mut self, old: NodeId, new: NodeId) {
        let members = self.members.iter_mut().map(|member| &mut member.node);
        let successors = self.displaced.iter_mut().filter_map(|replica| replica.successor.as_mut());
        let lists = self.replicas.iter_mut().chain(&mut self.adding).chain([&mut self.designated]);
        lists.chain(members).chain(successors).filter(|node| **node == old).for_each(|node| *node = new);
    }

    /// Replaces every member but the survivor with one of a new generation, and binds all members to the disks
    /// that their brokers are now registered with.
    pub(crate) fn apply_unclean_election(
        &mut self,
        election: UncleanElection,
        brokers: &BTreeMap<NodeId, Arc<BrokerRegistration>>,
    ) {
        for member in &mut self.members {
            let generation =
                if member.node == election.node { election.generation } else { election.first_generation };
            *member = new_member(member.node, generation, brokers);
        }
        self.last_generation = election.first_generation;
        self.unclean_election = Some(election);
    }

    /// Whether the fields satisfy the invariants between them. Used to validate a decoded snapshot.
    pub(crate) fn is_consistent(&self) -> bool {
        let nodes = self.members.iter().map(|member| member.node);
        let newest = self.members.iter().map(|member| member.generation).max().unwrap_or(0);
        let are_replicas = |nodes: &[NodeId]| nodes.iter().all(|node| self.replicas.contains(node));
        nodes.eq(self.replicas.iter().copied())
            && newest <= self.last_generation
            && are_replicas(&[self.designated])
            && are_replicas(&self.adding)
            && are_replicas(&self.removing)
            && self.unclean_election.is_none_or(|election| election.first_generation <= self.last_generation)
            && !self.initial_members.is_empty()
    }
}

fn new_member(node: NodeId, generation: u32, brokers: &BTreeMap<NodeId, Arc<BrokerRegistration>>) -> Member {
    let directory = brokers.get(&node).map_or(DirectoryId(0), |broker| broker.directory);
    Member { node, generation, directory }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn nodes(ids: &[i32]) -> Vec<NodeId> {
        ids.iter().copied().map(NodeId).collect()
    }

    fn target_nodes_and_generations(assignment: &Assignment) -> Vec<(i32, u32)> {
        assignment.target_members().map(|member| (member.node.0, member.generation)).collect()
    }

    #[test]
    fn reassignment_tracks_adding_and_removing_replicas_until_completion() {
        let brokers = BTreeMap::new();
        let mut assignment = Assignment::initial(nodes(&[1, 2, 3]), &brokers);
        assignment.start_reassignment(&nodes(&[4, 2, 1]), &brokers);
        assert_eq!(assignment.replicas, nodes(&[4, 2, 1, 3]));
        assert_eq!((&assignment.adding, &assignment.removing), (&nodes(&[4]), &nodes(&[3])));
        assert_eq!(target_nodes_and_generations(&assignment), [(4, 1), (2, 0), (1, 0)]);
        assert!(assignment.is_reassigning() && assignment.is_consistent());
        assignment.complete_reassignment();
        assert_eq!(assignment.replicas, nodes(&[4, 2, 1]));
        assert_eq!(assignment.initial_members, nodes(&[1, 2, 3]), "the initial members must not change");
        assert!(!assignment.is_reassigning() && assignment.is_consistent());
    }

    #[test]
    fn new_target_and_cancellation_are_relative_to_original_replicas() {
        let brokers = BTreeMap::new();
        let mut assignment = Assignment::initial(nodes(&[1, 2, 3]), &brokers);
        assignment.start_reassignment(&nodes(&[1, 2, 4]), &brokers);
        assignment.start_reassignment(&nodes(&[1, 2, 5]), &brokers);
        assert_eq!(assignment.replicas, nodes(&[1, 2, 5, 4, 3]), "4 may be a voter, so it is removed like 3");
        assert_eq!((&assignment.adding, &assignment.removing), (&nodes(&[5, 4]), &nodes(&[4, 3])));
        assert_eq!(assignment.original_replicas(), nodes(&[1, 2, 3]));
        assert!(assignment.is_consistent());
        assignment.cancel_reassignment(&brokers);
        assert_eq!(
            target_nodes_and_generations(&assignment),
            [(1, 0), (2, 0), (3, 0)],
            "3 must keep its generation"
        );
        assert_eq!(assignment.member(NodeId(4)).map(|member| member.generation), Some(1));
        assert!(
            assignment.is_reassigning() && assignment.is_consistent(),
            "4 and 5 have not left the group yet"
        );
        assignment.complete_reassignment();
        assert_eq!(assignment.replicas, nodes(&[1, 2, 3]));
        assert!(!assignment.is_reassigning());
        // A node that is added again after its removal gets a new generation.
        assignment.start_reassignment(&nodes(&[1, 2]), &brokers);
        assignment.complete_reassignment();
        assignment.start_reassignment(&nodes(&[1, 2, 3]), &brokers);
        assert_eq!(target_nodes_and_generations(&assignment), [(1, 0), (2, 0), (3, 3)]);
        assert!(assignment.is_consistent());
    }
}
