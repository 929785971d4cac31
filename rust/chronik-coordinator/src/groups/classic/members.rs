//! The member table of a classic group: member ids and instance ids, the group leader, and protocol
//! selection.

use std::collections::BTreeMap;
use std::sync::Arc;

use chronik_wire::error_code::ErrorCode;

use super::ClassicMember;

#[derive(Debug, Default)]
pub(crate) struct Members {
    by_id: BTreeMap<Arc<str>, ClassicMember>,
    /// The member ids of static members, by instance id.
    instances: BTreeMap<String, Arc<str>>,
    leader: Option<Arc<str>>,
}

impl Members {
    /// Creates a member table. `leader` is one of the members, or `None` if no leader has been elected yet.
    pub(crate) fn new(
        members: impl IntoIterator<Item = (Arc<str>, ClassicMember)>,
        leader: Option<Arc<str>>,
    ) -> Members {
        let mut all = Members { leader, ..Members::default() };
        for (id, member) in members {
            all.insert(id, member);
        }
        all
    }

    fn insert(&mut self, id: Arc<str>, member: ClassicMember) {
        if let Some(instance_id) = &member.instance_id {
            self.instances.insert(instance_id.clone(), id.clone());
        }
        self.by_id.insert(id, member);
    }

    /// Returns all members by member id.
    pub(crate) fn all(&self) -> &BTreeMap<Arc<str>, ClassicMember> {
        &self.by_id
    }

    /// Iterates over all members mutably. The caller must not change a member's `instance_id`, which is
    /// indexed.
    pub(crate) fn all_mut(&mut self) -> impl Iterator<Item = (&Arc<str>, &mut ClassicMember)> {
        self.by_id.iter_mut()
    }

    /// Returns a member mutably. The caller must not change its `instance_id`, which is indexed.
    pub(crate) fn get_mut(&mut self, id: &str) -> Option<&mut ClassicMember> {
        self.by_id.get_mut(id)
    }

    /// Returns a copy of all member ids, so that the caller can modify members while iterating.
    pub(crate) fn ids(&self) -> Vec<Arc<str>> {
        self.by_id.keys().cloned().collect()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.by_id.is_empty()
    }

    /// Returns the member id that is registered for an instance id.
    pub(crate) fn member_id_of_instance(&self, instance_id: &str) -> Option<&Arc<str>> {
        self.instances.get(instance_id)
    }

    /// Checks that the member exists and, if an instance id is given, that it belongs to this member id.
    pub(crate) fn check_identity(&self, member_id: &str, instance_id: Option<&str>) -> Result<(), ErrorCode> {
        match instance_id {
            None if self.by_id.contains_key(member_id) => Ok(()),
            None => Err(ErrorCode::UNKNOWN_MEMBER_ID),
            Some(instance_id) => match self.instances.get(instance_id) {
                None => Err(ErrorCode::UNKNOWN_MEMBER_ID),
                Some(current_id) if **current_id != *member_id => Err(ErrorCode::FENCED_INSTANCE_ID),
                Some(_) => Ok(()),
            },
        }
    }

    /// Adds a member, which becomes the leader if the group has none.
    pub(crate) fn add(&mut self, id: Arc<str>, member: ClassicMember) {
        self.leader.get_or_insert_with(|| id.clone());
        self.insert(id, member);
    }

    /// Removes a member. If it was the leader, the member with the lowest id takes over.
    pub(crate) fn remove(&mut self, id: &Arc<str>) -> Option<ClassicMember> {
        let member = self.by_id.remove(id)?;
        if let Some(instance_id) = &member.instance_id
            && self.instances.get(instance_id) == Some(id)
        {
            self.instances.remove(instance_id);
        }
        if self.is_leader(id) {
            self.leader = self.by_id.keys().next().cloned();
        }
        Some(member)
    }

    /// Moves a static member to a new member id. It keeps its state and, if it is the leader, that role.
    pub(crate) fn change_member_id(&mut self, old_id: &Arc<str>, id: &Arc<str>) {
        let Some(member) = self.by_id.remove(old_id) else { return };
        if self.is_leader(old_id) {
            self.leader = Some(id.clone());
        }
        self.insert(id.clone(), member);
    }

    pub(crate) fn leader(&self) -> Option<&Arc<str>> {
        self.leader.as_ref()
    }

    pub(crate) fn is_leader(&self, id: &str) -> bool {
        self.leader.as_deref() == Some(id)
    }

    /// Makes a member that has joined the next generation the leader, preferring the current leader. Returns
    /// false if no member has joined.
    pub(crate) fn elect_joined_leader(&mut self) -> bool {
        let has_joined = |id: &Arc<str>| self.by_id.get(id).is_some_and(|member| member.join.is_some());
        if self.leader.as_ref().is_some_and(has_joined) {
            return true;
        }
        let Some(joined) = self.joined_ids().next().cloned() else { return false };
        self.leader = Some(joined);
        true
    }

    /// Returns the ids of the members that have joined the next generation.
    pub(crate) fn joined_ids(&self) -> impl Iterator<Item = &Arc<str>> {
        self.by_id.iter().filter(|(_, member)| member.join.is_some()).map(|(id, _)| id)
    }

    /// Whether every member has joined the next generation.
    pub(crate) fn have_all_joined(&self) -> bool {
        self.by_id.values().all(|member| member.join.is_some())
    }

    /// Returns the group's rebalance timeout, which is the largest of the members' rebalance timeouts.
    pub(crate) fn rebalance_timeout_ms(&self) -> i64 {
        self.by_id.values().map(|member| i64::from(member.rebalance_timeout_ms)).max().unwrap_or(0)
    }

    /// Selects the group's protocol by vote: among the protocols that all members support, each member votes
    /// for the one it prefers. A tie is broken by the preference of the member with the lowest id, so that
    /// the result is deterministic.
    pub(crate) fn select_protocol(&self) -> Option<String> {
        let first = self.by_id.values().next()?;
        let candidates: Vec<&str> = first.protocol_names().filter(|name| self.all_support(name)).collect();
        let votes = |candidate: &str| {
            let votes_for = |member: &&ClassicMember| {
                member.protocol_names().find(|name| candidates.contains(name)) == Some(candidate)
            };
            self.by_id.values().filter(votes_for).count()
        };
        let mut best: Option<(usize, &str)> = None;
        for candidate in &candidates {
            let count = votes(candidate);
            if best.is_none_or(|(best_count, _)| count > best_count) {
                best = Some((count, candidate));
            }
        }
        best.map(|(_, name)| name.to_owned())
    }

    /// Whether every member supports `protocol`.
    pub(crate) fn all_support(&self, protocol: &str) -> bool {
        self.by_id.values().all(|member| member.supports_protocol(protocol))
    }
}
