//! Sets of tasks. A task is one partition of a subtopology, and a member has it in one of three roles:
//! active, standby or warm-up.

use std::collections::BTreeSet;
use std::sync::Arc;

use chronik_wire::messages::streams_common::TaskIds;

use crate::groups::partitions::PartitionSet;

/// A set of tasks, grouped by subtopology ID.
pub(crate) type Tasks = PartitionSet<Arc<str>>;

/// A subtopology ID and a partition number.
pub(crate) type Task = (Arc<str>, i32);

/// The tasks of a member, by role.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Assignment {
    /// Tasks that process records.
    pub(crate) active: Tasks,
    /// Tasks that maintain a replica of the state of another member's active task.
    pub(crate) standby: Tasks,
    /// Tasks that restore state before the member takes over the active task.
    pub(crate) warmup: Tasks,
}

impl Assignment {
    /// Builds an assignment from the task lists of a record or request.
    pub(crate) fn from_lists(active: &[TaskIds], standby: &[TaskIds], warmup: &[TaskIds]) -> Assignment {
        Assignment {
            active: tasks_from_lists(active),
            standby: tasks_from_lists(standby),
            warmup: tasks_from_lists(warmup),
        }
    }

    /// Whether there is no task in any role.
    pub(crate) fn is_empty(&self) -> bool {
        self.active.is_empty() && self.standby.is_empty() && self.warmup.is_empty()
    }

    /// Whether some task is in both assignments in the same role.
    pub(crate) fn intersects(&self, other: &Assignment) -> bool {
        self.active.intersects(&other.active)
            || self.standby.intersects(&other.standby)
            || self.warmup.intersects(&other.warmup)
    }

    /// Whether every task is also in `other` in the same role.
    pub(crate) fn is_subset(&self, other: &Assignment) -> bool {
        self.active.is_subset(&other.active)
            && self.standby.is_subset(&other.standby)
            && self.warmup.is_subset(&other.warmup)
    }

    /// Returns the tasks that `other` has in the same role.
    pub(crate) fn intersection(&self, other: &Assignment) -> Assignment {
        self.combine_per_role(other, |own, other| {
            own.filtered(|subtopology, partition| other.contains(subtopology, partition))
        })
    }

    /// Returns the tasks that `other` does not have in the same role.
    pub(crate) fn difference(&self, other: &Assignment) -> Assignment {
        self.combine_per_role(other, |own, other| {
            own.filtered(|subtopology, partition| !other.contains(subtopology, partition))
        })
    }

    /// Returns the tasks of both assignments, role by role.
    pub(crate) fn union(&self, other: &Assignment) -> Assignment {
        self.combine_per_role(other, Tasks::union)
    }

    /// Iterates over the tasks of all roles.
    pub(crate) fn tasks(&self) -> impl Iterator<Item = Task> + '_ {
        self.active.iter().chain(self.standby.iter()).chain(self.warmup.iter())
    }

    fn combine_per_role(&self, other: &Assignment, per_role: impl Fn(&Tasks, &Tasks) -> Tasks) -> Assignment {
        Assignment {
            active: per_role(&self.active, &other.active),
            standby: per_role(&self.standby, &other.standby),
            warmup: per_role(&self.warmup, &other.warmup),
        }
    }
}

fn tasks_from_lists(lists: &[TaskIds]) -> Tasks {
    Tasks::from_lists(lists.iter().map(|list| (Arc::from(&*list.subtopology_id), list.partitions.as_slice())))
}

/// Converts tasks to the list format of records and responses.
pub(crate) fn tasks_to_lists(tasks: &Tasks) -> Vec<TaskIds> {
    let list = |(subtopology, partitions): (&Arc<str>, &BTreeSet<i32>)| TaskIds {
        subtopology_id: subtopology.to_string(),
        partitions: partitions.iter().copied().collect(),
    };
    tasks.iter_by_key().map(list).collect()
}
