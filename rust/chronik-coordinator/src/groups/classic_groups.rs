//! The active coordinator's in-memory state of all classic groups on its partition.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::classic::ClassicGroup;
use super::context::Context;
use super::state::{GroupsState, Membership};

/// Classic groups by group id.
#[derive(Debug)]
pub(crate) struct ClassicGroups {
    groups: BTreeMap<Arc<str>, ClassicGroup>,
    /// The sum of [`ClassicGroup::memory_bytes`] over all groups.
    memory_bytes: usize,
}

impl ClassicGroups {
    /// Restores the classic groups from the hard state. The caller must then call
    /// [`ClassicGroups::restart_timers`].
    pub(crate) fn from_state(state: &GroupsState) -> ClassicGroups {
        let mut groups = BTreeMap::new();
        for (name, group) in state.groups() {
            if let Membership::Classic(value) = &group.membership {
                groups.insert(name.clone(), ClassicGroup::from_record(name.clone(), value));
            }
        }
        ClassicGroups { memory_bytes: groups.values().map(ClassicGroup::memory_bytes).sum(), groups }
    }

    /// Starts the session timers of all members when the coordinator becomes active, and a rebalance in each
    /// group that has members but no leader.
    pub(crate) fn restart_timers(&mut self, ctx: &mut Context<'_>) {
        for group in self.groups.values_mut() {
            group.restart_session_timers(ctx);
            if group.is_leaderless() {
                self.memory_bytes -= group.memory_bytes();
                group.prepare_rebalance(ctx);
                self.memory_bytes += group.memory_bytes();
            }
        }
    }

    pub(crate) fn get(&self, name: &str) -> Option<&ClassicGroup> {
        self.groups.get(name)
    }

    /// Returns all group ids, in sorted order.
    pub(crate) fn group_ids(&self) -> impl Iterator<Item = &Arc<str>> {
        self.groups.keys()
    }

    pub(crate) fn count(&self) -> usize {
        self.groups.len()
    }

    pub(crate) fn memory_bytes(&self) -> usize {
        self.memory_bytes
    }

    pub(crate) fn insert(&mut self, name: Arc<str>, group: ClassicGroup) {
        self.memory_bytes += group.memory_bytes();
        self.memory_bytes -= self.groups.insert(name, group).map_or(0, |replaced| replaced.memory_bytes());
    }

    pub(crate) fn remove(&mut self, name: &str) -> Option<ClassicGroup> {
        self.groups.remove(name).inspect(|group| self.memory_bytes -= group.memory_bytes())
    }

    /// Runs `action` on a group, creating the group if necessary. Afterwards the group is dropped if it has
    /// no members, no pending member ids and no record in the log.
    pub(crate) fn update_or_create(
        &mut self,
        ctx: &mut Context<'_>,
        name: &Arc<str>,
        action: impl FnOnce(&mut ClassicGroup, &mut Context<'_>),
    ) {
        let group = self.remove(name);
        let mut group = group.unwrap_or_else(|| ClassicGroup::new(name.clone(), ctx.inputs.wall_ms));
        action(&mut group, ctx);
        group.shrink_if_empty();
        if !group.has_no_members_or_pending_ids() || has_classic_group_record(ctx.state, name) {
            self.insert(name.clone(), group);
        }
    }
}

fn has_classic_group_record(state: &GroupsState, name: &str) -> bool {
    state.group(name).is_some_and(|group| matches!(group.membership, Membership::Classic(_)))
}

/// Whether a group of any type exists with this id. This includes a classic group in its first rebalance,
/// which has no record in the log yet.
pub(crate) fn group_exists(state: &GroupsState, classics: &ClassicGroups, name: &str) -> bool {
    state.group(name).is_some() || classics.get(name).is_some()
}
