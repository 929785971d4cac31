//! Tasks: a task is a partition of a subtopology, and a member has it as one of three kinds.

use std::collections::BTreeSet;
use std::sync::Arc;

use chronik_wire::messages::streams_common::TaskIds;

use crate::groups::partitions::PartitionSet;

/// Tasks by subtopology.
pub(crate) type Tasks = PartitionSet<Arc<str>>;

/// One task: the subtopology and the partition.
pub(crate) type Task = (Arc<str>, i32);

/// The tasks of a member.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Assignment {
    /// Those that process records.
    pub(crate) active: Tasks,
    /// Those that keep a copy of another member's state.
    pub(crate) standby: Tasks,
    /// Those that fetch the state of a task which the member is to take over.
    pub(crate) warmup: Tasks,
}

impl Assignment {
    /// The tasks that a record or a request lists.
    pub(crate) fn from_lists(active: &[TaskIds], standby: &[TaskIds], warmup: &[TaskIds]) -> Assignment {
        Assignment { active: from_list(active), standby: from_list(standby), warmup: from_list(warmup) }
    }

    /// Whether there are none.
    pub(crate) fn is_empty(&self) -> bool {
        self.active.is_empty() && self.standby.is_empty() && self.warmup.is_empty()
    }

    /// Whether some task is in both, as the same kind.
    pub(crate) fn intersects(&self, other: &Assignment) -> bool {
        self.active.intersects(&other.active)
            || self.standby.intersects(&other.standby)
            || self.warmup.intersects(&other.warmup)
    }

    /// Whether every task of this is in the other, as the same kind.
    pub(crate) fn is_subset(&self, other: &Assignment) -> bool {
        self.active.is_subset(&other.active)
            && self.standby.is_subset(&other.standby)
            && self.warmup.is_subset(&other.warmup)
    }

    /// Those that the other has as well.
    pub(crate) fn intersection(&self, other: &Assignment) -> Assignment {
        self.combine(other, |own, other| {
            own.filtered(|subtopology, partition| other.contains(subtopology, partition))
        })
    }

    /// Those that the other has not.
    pub(crate) fn difference(&self, other: &Assignment) -> Assignment {
        self.combine(other, |own, other| {
            own.filtered(|subtopology, partition| !other.contains(subtopology, partition))
        })
    }

    /// Those of both.
    pub(crate) fn union(&self, other: &Assignment) -> Assignment {
        self.combine(other, Tasks::union)
    }

    /// All tasks, of whatever kind.
    pub(crate) fn tasks(&self) -> impl Iterator<Item = Task> + '_ {
        self.active.iter().chain(self.standby.iter()).chain(self.warmup.iter())
    }

    fn combine(&self, other: &Assignment, per_role: impl Fn(&Tasks, &Tasks) -> Tasks) -> Assignment {
        Assignment {
            active: per_role(&self.active, &other.active),
            standby: per_role(&self.standby, &other.standby),
            warmup: per_role(&self.warmup, &other.warmup),
        }
    }
}

fn from_list(lists: &[TaskIds]) -> Tasks {
    Tasks::from_lists(lists.iter().map(|list| (Arc::from(&*list.subtopology_id), list.partitions.as_slice())))
}

/// Tasks as records and answers list them.
pub(crate) fn to_list(tasks: &Tasks) -> Vec<TaskIds> {
    let list = |(subtopology, partitions): (&Arc<str>, &BTreeSet<i32>)| TaskIds {
        subtopology_id: subtopology.to_string(),
        partitions: partitions.iter().copied().collect(),
    };
    tasks.lists().map(list).collect()
}
