//! All classic groups of one partition that have members or may get some.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::classic::ClassicGroup;
use super::context::Context;
use super::state::{GroupsState, Membership};

/// Classic groups by name.
#[derive(Debug)]
pub(crate) struct ClassicGroups {
    groups: BTreeMap<Arc<str>, ClassicGroup>,
}

impl ClassicGroups {
    /// The classic groups of a new leader. Their members have not been heard of yet: see [`ClassicGroups::restart_timers`].
    pub(crate) fn from_state(state: &GroupsState) -> ClassicGroups {
        let mut groups = BTreeMap::new();
        for (name, group) in state.groups() {
            if let Membership::Classic(value) = &group.membership {
                groups.insert(name.clone(), ClassicGroup::from_record(name.clone(), value));
            }
        }
        ClassicGroups { groups }
    }

    /// Starts the deadlines of all members, when a coordinator becomes active.
    pub(crate) fn restart_timers(&mut self, ctx: &mut Context<'_>) {
        for group in self.groups.values_mut() {
            group.restart_sessions(ctx);
            if group.is_leaderless() {
                group.prepare_rebalance(ctx);
            }
        }
    }

    /// A classic group.
    pub(crate) fn get(&self, name: &str) -> Option<&ClassicGroup> {
        self.groups.get(name)
    }

    /// The names of all, in order.
    pub(crate) fn names(&self) -> impl Iterator<Item = &Arc<str>> {
        self.groups.keys()
    }

    /// How many there are.
    pub(crate) fn count(&self) -> usize {
        self.groups.len()
    }

    /// Adds a group that was of another kind.
    pub(crate) fn insert(&mut self, name: Arc<str>, group: ClassicGroup) {
        self.groups.insert(name, group);
    }

    /// Takes a group out.
    pub(crate) fn remove(&mut self, name: &str) -> Option<ClassicGroup> {
        self.groups.remove(name)
    }

    /// Does one step of a group, which is made if it is not there and dropped if nothing holds it.
    pub(crate) fn update(
        &mut self,
        ctx: &mut Context<'_>,
        name: &Arc<str>,
        action: impl FnOnce(&mut ClassicGroup, &mut Context<'_>),
    ) {
        let group = self.groups.remove(name);
        let mut group = group.unwrap_or_else(|| ClassicGroup::new(name.clone(), ctx.inputs.wall_ms));
        action(&mut group, ctx);
        if !group.is_idle() || is_recorded(ctx.state, name) {
            self.groups.insert(name.clone(), group);
        }
    }

    /// Drops groups that were deleted.
    pub(crate) fn remove_deleted(&mut self, state: &GroupsState) {
        self.groups.retain(|name, group| !group.is_idle() || is_recorded(state, name));
    }
}

fn is_recorded(state: &GroupsState, name: &str) -> bool {
    state.group(name).is_some_and(|group| matches!(group.membership, Membership::Classic(_)))
}

/// Whether there is a group of that name, of whatever kind. One in its first rebalance has nothing in the log yet.
pub(crate) fn group_exists(state: &GroupsState, classics: &ClassicGroups, name: &str) -> bool {
    state.group(name).is_some() || classics.get(name).is_some()
}
