//! The sticky task assignor of streams groups. It is a pure function of the members, the topology and the
//! previous target assignment.
//!
//! Each member has a quota: an even share of the tasks. An active task goes to the first of these that
//! applies:
//!
//! 1. The member that had it as an active task, if that member is below its quota.
//! 2. The least loaded member that had it as a standby task, if that member is below its quota.
//! 3. The least loaded member of the process with the fewest tasks per member.
//!
//! Standby tasks are assigned after the active ones, with a similar preference for previous owners. A process
//! never gets the same task twice, so some standby tasks stay unassigned if there are too few processes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::topology::ConfiguredSubtopology;
use crate::groups::streams_tasks::{Assignment, Task};

/// The assignor's input for one member.
#[derive(Debug)]
pub(super) struct AssignorMember<'a> {
    /// The ID of the process in which the member, a stream thread, runs.
    pub(super) process: &'a str,
    /// The member's previous target assignment, if it had one.
    pub(super) previous_target: Option<&'a Assignment>,
}

/// Computes the target assignment of every member. Unless the group is empty, every task is active on exactly
/// one member.
pub(super) fn assign(
    members: &BTreeMap<Arc<str>, AssignorMember<'_>>,
    subtopologies: &BTreeMap<Arc<str>, ConfiguredSubtopology>,
    standby_replicas: usize,
) -> BTreeMap<Arc<str>, Assignment> {
    if members.is_empty() {
        return BTreeMap::new();
    }
    let tasks = |stateful_only: bool| -> Vec<Task> {
        let selected =
            subtopologies.iter().filter(|(_, subtopology)| subtopology.has_state || !stateful_only);
        selected.flat_map(|(id, subtopology)| (0..subtopology.tasks).map(|task| (id.clone(), task))).collect()
    };
    let (active, standby) = (tasks(false), tasks(true));
    let standbys = if standby_replicas == 0 { 0 } else { standby.len() * standby_replicas };
    let mut builder = AssignmentBuilder::new(members, active.len(), active.len() + standbys);
    builder.assign_active_tasks(active);
    if standby_replicas > 0 {
        builder.assign_standby_tasks(standby, standby_replicas);
    }
    builder.assigned
}

/// The number of tasks per member that gives an even distribution. The fields count the members that have not
/// reached the quota and the tasks left for them, so the first members to reach it take the remainder.
struct Quota {
    tasks: usize,
    members: usize,
}

impl Quota {
    fn per_member(&self) -> usize {
        self.tasks.div_ceil(self.members.max(1))
    }

    /// Updates the quota after a member's task count has grown to `count`.
    fn on_task_assigned(&mut self, count: usize) {
        if count == self.per_member() {
            self.tasks = self.tasks.saturating_sub(count);
            self.members = self.members.saturating_sub(1);
        }
    }
}

/// Processes in ascending order of load, then of ID. The load is the number of tasks per member, as a
/// fixed-point number with 32 fractional bits.
type ProcessesByLoad<'a> = BTreeSet<(u64, &'a str)>;

struct Process<'a> {
    /// The members of the process, in ascending order of task count.
    members: BTreeSet<(usize, Arc<str>)>,
    /// The active and standby tasks of all members of the process.
    tasks: BTreeSet<Task>,
    name: &'a str,
}

impl Process<'_> {
    fn load(&self) -> u64 {
        ((self.tasks.len() as u64) << 32) / (self.members.len().max(1) as u64)
    }
}

struct AssignmentBuilder<'a> {
    members: &'a BTreeMap<Arc<str>, AssignorMember<'a>>,
    processes: BTreeMap<&'a str, Process<'a>>,
    by_load: ProcessesByLoad<'a>,
    task_counts: BTreeMap<Arc<str>, usize>,
    active_quota: Quota,
    total_quota: Quota,
    assigned: BTreeMap<Arc<str>, Assignment>,
    /// The member that had each active task in the previous target assignment.
    previous_active: BTreeMap<Task, Arc<str>>,
    previous_standbys: BTreeMap<Task, Vec<Arc<str>>>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum TaskRole {
    Active,
    Standby,
}

impl<'a> AssignmentBuilder<'a> {
    fn new(
        members: &'a BTreeMap<Arc<str>, AssignorMember<'a>>,
        active: usize,
        total: usize,
    ) -> AssignmentBuilder<'a> {
        let mut processes: BTreeMap<&str, Process<'_>> = BTreeMap::new();
        let (mut previous_active, mut previous_standbys) =
            (BTreeMap::new(), BTreeMap::<Task, Vec<Arc<str>>>::new());
        for (id, member) in members {
            let new = || Process { members: BTreeSet::new(), tasks: BTreeSet::new(), name: member.process };
            processes.entry(member.process).or_insert_with(new).members.insert((0, id.clone()));
            let Some(previous_target) = member.previous_target else { continue };
            previous_active.extend(previous_target.active.iter().map(|task| (task, id.clone())));
            for task in previous_target.standby.iter() {
                previous_standbys.entry(task).or_default().push(id.clone());
            }
        }
        AssignmentBuilder {
            members,
            by_load: processes.keys().map(|process| (0, *process)).collect(),
            processes,
            task_counts: members.keys().map(|id| (id.clone(), 0)).collect(),
            active_quota: Quota { tasks: active, members: members.len() },
            total_quota: Quota { tasks: total, members: members.len() },
            assigned: members.keys().map(|id| (id.clone(), Assignment::default())).collect(),
            previous_active,
            previous_standbys,
        }
    }

    fn assign_active_tasks(&mut self, mut tasks: Vec<Task>) {
        // Sort by partition first, so that tasks that read the same partitions of joined topics stay
        // together.
        tasks.sort_by(|a, b| (a.1, &a.0).cmp(&(b.1, &b.0)));
        tasks.retain(|task| {
            let previous_owner = self.previous_active.get(task).cloned();
            !previous_owner.is_some_and(|id| {
                self.is_below_quota(&id, TaskRole::Active) && self.assign_task(&id, task, TaskRole::Active)
            })
        });
        tasks.retain(|task| {
            let previous_owner =
                self.least_loaded_member(self.previous_standbys.get(task).into_iter().flatten());
            !previous_owner.is_some_and(|id| {
                self.is_below_quota(&id, TaskRole::Active) && self.assign_task(&id, task, TaskRole::Active)
            })
        });
        tasks.sort();
        for task in tasks {
            let first = self.by_load.first().copied();
            if let Some(id) = first.and_then(|(_, process)| self.least_loaded_member_of(process)) {
                self.assign_task(&id, &task, TaskRole::Active);
            }
        }
    }

    fn assign_standby_tasks(&mut self, mut tasks: Vec<Task>, replicas: usize) {
        tasks.sort_by(|a, b| (b.1, &b.0).cmp(&(a.1, &a.0)));
        let mut unassigned: Vec<(Task, usize)> = Vec::new();
        for task in tasks {
            let mut remaining = replicas;
            while remaining > 0 {
                let previous_active =
                    self.previous_active.get(&task).filter(|id| self.can_take_standby(id, &task)).cloned();
                let standby_owners = self.previous_standbys.get(&task).into_iter().flatten();
                let Some(id) = previous_active.or_else(|| {
                    self.least_loaded_member(standby_owners.filter(|id| self.can_take_standby(id, &task)))
                }) else {
                    break;
                };
                self.assign_task(&id, &task, TaskRole::Standby);
                remaining -= 1;
            }
            if remaining > 0 {
                unassigned.push((task, remaining));
            }
        }
        unassigned.sort_by(|a, b| b.cmp(a));
        for (task, remaining) in unassigned {
            for _ in 0..remaining {
                let lacks_task = |(_, process): &&(u64, &str)| {
                    self.processes.get(process).is_some_and(|process| !process.tasks.contains(&task))
                };
                let Some((_, process)) = self.by_load.iter().find(lacks_task).copied() else { break };
                let Some(id) = self.least_loaded_member_of(process) else { break };
                self.assign_task(&id, &task, TaskRole::Standby);
            }
        }
    }

    fn is_below_quota(&self, id: &Arc<str>, role: TaskRole) -> bool {
        let quota = if role == TaskRole::Active { &self.active_quota } else { &self.total_quota };
        self.task_counts.get(id).is_some_and(|count| *count < quota.per_member())
    }

    /// Whether a member is below its quota and no member of its process has `task`.
    fn can_take_standby(&self, id: &Arc<str>, task: &Task) -> bool {
        let process = self.members.get(id).and_then(|member| self.processes.get(member.process));
        self.is_below_quota(id, TaskRole::Standby)
            && process.is_some_and(|process| !process.tasks.contains(task))
    }

    /// Returns the member whose process has the lowest load. Ties go to the member with the fewest tasks.
    fn least_loaded_member<'b>(&self, ids: impl Iterator<Item = &'b Arc<str>>) -> Option<Arc<str>> {
        let load = |id: &&Arc<str>| {
            let process = self.members.get(*id).and_then(|member| self.processes.get(member.process));
            (process.map(Process::load), self.task_counts.get(*id).copied())
        };
        ids.min_by_key(load).cloned()
    }

    fn least_loaded_member_of(&self, process: &str) -> Option<Arc<str>> {
        self.processes.get(process)?.members.first().map(|(_, id)| id.clone())
    }

    /// Assigns a task to a member and updates the loads and quotas. Returns `false` if the member is unknown.
    fn assign_task(&mut self, id: &Arc<str>, task: &Task, role: TaskRole) -> bool {
        let Some(process) = self.members.get(id).and_then(|member| self.processes.get_mut(member.process))
        else {
            return false;
        };
        let count = self.task_counts.entry(id.clone()).or_default();
        self.by_load.remove(&(process.load(), process.name));
        process.members.remove(&(*count, id.clone()));
        *count += 1;
        process.members.insert((*count, id.clone()));
        process.tasks.insert(task.clone());
        self.by_load.insert((process.load(), process.name));
        if role == TaskRole::Active {
            self.active_quota.on_task_assigned(*count);
        }
        self.total_quota.on_task_assigned(*count);
        let assigned = self.assigned.entry(id.clone()).or_default();
        let tasks = if role == TaskRole::Active { &mut assigned.active } else { &mut assigned.standby };
        tasks.insert(task.0.clone(), task.1);
        true
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    type Targets = BTreeMap<Arc<str>, Assignment>;

    fn build_subtopologies(specs: &[(i32, bool)]) -> BTreeMap<Arc<str>, ConfiguredSubtopology> {
        let subtopology = |(id, &(tasks, has_state)): (usize, &(i32, bool))| {
            (Arc::from(id.to_string()), ConfiguredSubtopology { tasks, has_state })
        };
        specs.iter().enumerate().map(subtopology).collect()
    }

    /// Runs the assignor. Member `m<i>` runs in process `p<members[i]>`, and each spec gives a subtopology's
    /// task count and whether it is stateful.
    fn run_assignor(
        members: &[u8],
        specs: &[(i32, bool)],
        replicas: usize,
        previous_target: &Targets,
    ) -> Targets {
        let names: Vec<String> = members.iter().map(|process| format!("p{process}")).collect();
        let candidate = |(id, process): (usize, &'_ String)| -> (Arc<str>, String) {
            (Arc::from(format!("m{id}")), process.clone())
        };
        let ids: Vec<(Arc<str>, String)> = names.iter().enumerate().map(candidate).collect();
        let members = ids.iter().map(|(id, process)| {
            (id.clone(), AssignorMember { process, previous_target: previous_target.get(id) })
        });
        assign(&members.collect(), &build_subtopologies(specs), replicas)
    }

    #[test]
    fn assignment_is_sticky_as_far_as_balance_allows() {
        let specs = [(4, true), (2, false)];
        let one_member = run_assignor(&[0], &specs, 1, &Targets::new());
        assert_eq!((one_member["m0"].active.len(), one_member["m0"].standby.len()), (6, 0));
        let two_members = run_assignor(&[0, 1], &specs, 1, &one_member);
        assert_eq!((two_members["m0"].active.len(), two_members["m1"].active.len()), (3, 3));
        assert!(two_members["m0"].active.is_subset(&one_member["m0"].active));
        assert_eq!(run_assignor(&[0, 1], &specs, 1, &two_members), two_members, "the assignment is stable");
        // When the second member leaves, the first takes over all active tasks.
        assert_eq!(run_assignor(&[0], &specs, 1, &two_members)["m0"].active, one_member["m0"].active);
    }

    #[test]
    fn standby_is_promoted_when_active_owner_leaves() {
        let specs = [(3, true)];
        let three_members = run_assignor(&[0, 1, 2], &specs, 1, &Targets::new());
        let mut remaining = three_members.clone();
        let removed = remaining.remove("m2").expect("m2 has an assignment");
        let successor = remaining
            .iter()
            .find(|(_, assignment)| assignment.standby.intersects(&removed.active))
            .expect("a standby exists");
        let two_members = run_assignor(&[0, 1], &specs, 1, &remaining);
        assert!(removed.active.is_subset(&two_members[successor.0].active), "{two_members:?}");
    }

    proptest! {
        #[test]
        fn every_task_is_active_once_with_standbys_in_other_processes(
            members in prop::collection::vec(0..4_u8, 1..7),
            joined in prop::collection::vec(0..4_u8, 0..4),
            specs in prop::collection::vec((0..9_i32, any::<bool>()), 1..5),
            replicas in 0..3_usize,
        ) {
            let before = run_assignor(&members, &specs, replicas, &Targets::new());
            let members = [joined, members].concat();
            let targets = run_assignor(&members, &specs, replicas, &before);
            let mut active: Vec<Task> = targets.values().flat_map(|target| target.active.iter()).collect();
            active.sort();
            let all: Vec<Task> = build_subtopologies(&specs)
                .iter()
                .flat_map(|(id, subtopology)| (0..subtopology.tasks).map(|task| (id.clone(), task)))
                .collect();
            prop_assert_eq!(&active, &all);
            let processes: BTreeSet<u8> = members.iter().copied().collect();
            let mut standby_counts: BTreeMap<Task, usize> = BTreeMap::new();
            for process in &processes {
                let mut held: BTreeSet<Task> = BTreeSet::new();
                for (id, _) in members.iter().enumerate().filter(|(_, member_process)| *member_process == process) {
                    let own = &targets[&*format!("m{id}")];
                    for task in own.tasks() {
                        prop_assert!(held.insert(task.clone()), "{:?} twice in a process", task);
                    }
                    own.standby.iter().for_each(|task| *standby_counts.entry(task).or_default() += 1);
                }
            }
            for (id, subtopology) in
                build_subtopologies(&specs).iter().filter(|(_, subtopology)| subtopology.has_state)
            {
                for task in 0..subtopology.tasks {
                    let expected = replicas.min(processes.len() - 1);
                    prop_assert_eq!(standby_counts.get(&(id.clone(), task)).copied().unwrap_or(0), expected);
                }
            }
        }
    }
}
