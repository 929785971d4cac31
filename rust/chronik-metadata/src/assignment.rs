//! Where one partition lives, and where it is on its way to.
//!
//! Role: plain data with the rules by which it changes. A member of a partition's Raft group is not its node: it is one
//! stay of the group on one disk. Every stay gets a generation of its own, so that a replica that was removed, deleted
//! and added again is never taken for its predecessor, whose votes and acknowledgements it has forgotten.
//!
//! Must not: know what the group itself has agreed on. The group follows the target that stands here, step by step, and its
//! leader reports when it has arrived.

use std::collections::BTreeMap;
use std::sync::Arc;

use chronik_wire::codec::{DecodeError, Reader};
use chronik_wire::types::{DirectoryId, NodeId};

use crate::codec::{Coded, coded_struct};
use crate::command::BrokerRegistration;

/// One member of a Raft group.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Member {
    /// Its node.
    pub node: NodeId,
    /// Tells this stay of the group on that node from earlier ones; 0 for those the group began with.
    pub generation: u32,
    /// The disk it lives on. On any other disk a replica of this member has forgotten its promises and has no vote.
    pub directory: DirectoryId,
}
coded_struct!(Member { node: NodeId, generation: u32, directory: DirectoryId });

/// A replica that the removal of its broker took from a partition. The record lets a cancellation return the replica,
/// and without a successor it is a vacancy, which keeps the partition's replication factor.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct DisplacedReplica {
    /// The broker that is being removed, or was.
    pub(crate) from: NodeId,
    /// The target replica that takes its place.
    pub(crate) successor: Option<NodeId>,
}
coded_struct!(DisplacedReplica { from: NodeId, successor: Option<NodeId> });

/// Where one partition lives.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Assignment {
    /// The nodes that hold a replica, in order of preference. During a reassignment first the target replicas, then
    /// those that leave.
    pub replicas: Vec<NodeId>,
    /// The replica that campaigns at once when the partition is first created.
    pub designated: NodeId,
    /// The voters that the partition's Raft group began with, all of generation 0. Never changes: a replica that is
    /// added later replays the log from there.
    pub initial_members: Vec<NodeId>,
    /// Who the replicas are, in the order of `replicas`.
    pub members: Vec<Member>,
    /// The last generation given out.
    pub last_generation: u32,
    /// Replicas that a reassignment adds. One that an earlier target added and the present one does not want is in both
    /// lists: it may have its vote already, and must not go before the group has let it.
    pub adding: Vec<NodeId>,
    /// Replicas that a reassignment removes.
    pub removing: Vec<NodeId>,
    /// Replicas that removals of brokers took. Always empty at level 1.
    pub(crate) displaced: Vec<DisplacedReplica>,
}

/// The form of level 1. A snapshot stores the displaced replicas separately.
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
        })
    }
}

impl Assignment {
    /// The assignment of a new partition, led by the first of `replicas`, each on the disk its broker is registered
    /// with. A broker that is not registered counts as one without a disk: it gets no vote.
    ///
    /// # Panics
    /// `replicas` is empty.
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
        }
    }

    /// The member on a node.
    pub fn member(&self, node: NodeId) -> Option<&Member> {
        self.members.iter().find(|member| member.node == node)
    }

    /// The members the Raft group shall consist of, in order of preference.
    pub fn target_members(&self) -> impl Iterator<Item = &Member> {
        self.members.iter().filter(|member| !self.removing.contains(&member.node))
    }

    /// Whether a reassignment is under way.
    pub fn is_reassigning(&self) -> bool {
        !self.adding.is_empty() || !self.removing.is_empty()
    }

    /// The replicas before the reassignment under way, or as they are.
    pub fn original_replicas(&self) -> Vec<NodeId> {
        self.replicas.iter().copied().filter(|node| !self.adding.contains(node)).collect()
    }

    /// The nodes of [`Assignment::target_members`].
    pub(crate) fn target_nodes(&self) -> Vec<NodeId> {
        self.target_members().map(|member| member.node).collect()
    }

    /// The removed brokers whose replicas no other broker could take.
    pub fn vacancies(&self) -> impl Iterator<Item = NodeId> {
        self.displaced.iter().filter(|replica| replica.successor.is_none()).map(|replica| replica.from)
    }

    /// The number of replicas that the partition should have, vacancies included. As in Kafka, an explicit
    /// reassignment changes it when it completes.
    pub fn replication_factor(&self) -> usize {
        if self.displaced.is_empty() {
            self.replicas.len().saturating_sub(self.adding.len())
        } else {
            self.target_members().count() + self.vacancies().count()
        }
    }

    /// Records that the replica on `from` moves to `successor`, or leaves a vacancy.
    pub(crate) fn displace(&mut self, from: NodeId, successor: Option<NodeId>) {
        // If `from` succeeded an earlier broker, the new record replaces the old one: a replica has at most one.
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
        let Some(vacancy) = vacancies.min_by_key(|replica| replica.from != node) else { return };
        vacancy.successor = Some(node);
        let mut target = self.target_nodes();
        target.push(node);
        self.set_target(&target, brokers);
    }

    /// Returns the replica that the removal of `node` took. False if it took none.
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
        self.set_target(&target, brokers);
        self.prune_displaced(|from| from != node);
        true
    }

    /// Drops the records of displaced replicas that have a successor, once the partition has stopped moving and the
    /// removal can no longer be cancelled.
    pub(crate) fn prune_displaced(&mut self, is_draining: impl Fn(NodeId) -> bool) {
        if !self.is_reassigning() {
            self.displaced.retain(|replica| replica.successor.is_none() || is_draining(replica.from));
        }
    }

    /// Begins to move to `target`, which replaces the target of a reassignment under way. Replicas that were there
    /// before and are still there stay the members they are.
    pub(crate) fn set_target(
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

    /// Goes back to the replicas before the reassignment under way. Over when those that it added have left again.
    pub(crate) fn cancel(&mut self, brokers: &BTreeMap<NodeId, Arc<BrokerRegistration>>) {
        let original = self.original_replicas();
        self.set_target(&original, brokers);
        for replica in &mut self.displaced {
            replica.successor.take_if(|successor| !original.contains(successor));
        }
    }

    /// The Raft group has arrived: the leaving replicas are gone.
    pub(crate) fn complete(&mut self) {
        let removing = std::mem::take(&mut self.removing);
        self.replicas.retain(|node| !removing.contains(node));
        self.members.retain(|member| !removing.contains(&member.node));
        self.adding.clear();
    }

    /// Makes the replica on `node` a new member, on the disk its broker is registered with. False if it is on that
    /// disk already, or not here.
    pub(crate) fn readmit(
        &mut self,
        node: NodeId,
        brokers: &BTreeMap<NodeId, Arc<BrokerRegistration>>,
    ) -> bool {
        let registered = brokers.get(&node).map_or(DirectoryId(0), |broker| broker.directory);
        let existing = self.member(node).filter(|existing| existing.directory != registered).copied();
        existing.is_some_and(|existing| self.replace_member(node, existing.generation, brokers))
    }

    /// Makes the replica on `node` a new member, if it is the member of this generation.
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

    /// Whether the parts agree with each other.
    pub(crate) fn is_consistent(&self) -> bool {
        let nodes = self.members.iter().map(|member| member.node);
        let newest = self.members.iter().map(|member| member.generation).max().unwrap_or(0);
        let are_replicas = |nodes: &[NodeId]| nodes.iter().all(|node| self.replicas.contains(node));
        nodes.eq(self.replicas.iter().copied())
            && newest <= self.last_generation
            && are_replicas(&[self.designated])
            && are_replicas(&self.adding)
            && are_replicas(&self.removing)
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

    fn target(assignment: &Assignment) -> Vec<(i32, u32)> {
        assignment.target_members().map(|member| (member.node.0, member.generation)).collect()
    }

    #[test]
    fn reassignment_tracks_adding_and_removing_replicas_until_completion() {
        let brokers = BTreeMap::new();
        let mut assignment = Assignment::initial(nodes(&[1, 2, 3]), &brokers);
        assignment.set_target(&nodes(&[4, 2, 1]), &brokers);
        assert_eq!(assignment.replicas, nodes(&[4, 2, 1, 3]));
        assert_eq!((&assignment.adding, &assignment.removing), (&nodes(&[4]), &nodes(&[3])));
        assert_eq!(target(&assignment), [(4, 1), (2, 0), (1, 0)]);
        assert!(assignment.is_reassigning() && assignment.is_consistent());
        assignment.complete();
        assert_eq!(assignment.replicas, nodes(&[4, 2, 1]));
        assert_eq!(assignment.initial_members, nodes(&[1, 2, 3]), "the initial members must not change");
        assert!(!assignment.is_reassigning() && assignment.is_consistent());
    }

    #[test]
    fn new_target_and_cancellation_are_relative_to_original_replicas() {
        let brokers = BTreeMap::new();
        let mut assignment = Assignment::initial(nodes(&[1, 2, 3]), &brokers);
        assignment.set_target(&nodes(&[1, 2, 4]), &brokers);
        assignment.set_target(&nodes(&[1, 2, 5]), &brokers);
        assert_eq!(assignment.replicas, nodes(&[1, 2, 5, 4, 3]), "4 may be a voter, so it is removed like 3");
        assert_eq!((&assignment.adding, &assignment.removing), (&nodes(&[5, 4]), &nodes(&[4, 3])));
        assert_eq!(assignment.original_replicas(), nodes(&[1, 2, 3]));
        assert!(assignment.is_consistent());
        assignment.cancel(&brokers);
        assert_eq!(target(&assignment), [(1, 0), (2, 0), (3, 0)], "3 must keep its generation");
        assert_eq!(assignment.member(NodeId(4)).map(|member| member.generation), Some(1));
        assert!(
            assignment.is_reassigning() && assignment.is_consistent(),
            "4 and 5 have not left the group yet"
        );
        assignment.complete();
        assert_eq!(assignment.replicas, nodes(&[1, 2, 3]));
        assert!(!assignment.is_reassigning());
        // Whoever comes back after it was gone is somebody else.
        assignment.set_target(&nodes(&[1, 2]), &brokers);
        assignment.complete();
        assignment.set_target(&nodes(&[1, 2, 3]), &brokers);
        assert_eq!(target(&assignment), [(1, 0), (2, 0), (3, 3)]);
        assert!(assignment.is_consistent());
    }
}
