//! Who shall have which tasks: Kafka's sticky assignor. A pure function of members, topology and former targets.
//!
//! Behaviour: every member has as many active tasks as the others, or one more, and keeps those that it had as far as
//! that allows; then those of which it keeps a copy. What is left goes to the processes with the fewest tasks for each
//! of their members. Standby tasks come after the active ones, never two of one task to a process; where there are too
//! few processes some are not handed out.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::tasks::{Assignment, Task};
use super::topology::ConfiguredSubtopology;

/// A member, as the assignor sees it.
#[derive(Debug)]
pub(super) struct Candidate<'a> {
    /// The process it is a thread of.
    pub(super) process: &'a str,
    /// Its former target, if it had one.
    pub(super) former: Option<&'a Assignment>,
}

/// What each member shall have. Every task is active at exactly one member, if there is one.
pub(super) fn assign(
    members: &BTreeMap<Arc<str>, Candidate<'_>>,
    subtopologies: &BTreeMap<Arc<str>, ConfiguredSubtopology>,
    standby_replicas: usize,
) -> BTreeMap<Arc<str>, Assignment> {
    if members.is_empty() {
        return BTreeMap::new();
    }
    let tasks = |with_state: bool| -> Vec<Task> {
        let parts = subtopologies.iter().filter(|(_, part)| part.has_state || !with_state);
        parts.flat_map(|(id, part)| (0..part.tasks).map(|task| (id.clone(), task))).collect()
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

/// How many tasks each member may have, so that all get equally many: what does not divide makes one more for the
/// first.
struct Quota {
    tasks: usize,
    members: usize,
}

impl Quota {
    fn of_one(&self) -> usize {
        self.tasks.div_ceil(self.members.max(1))
    }

    /// A member has `count` tasks now.
    fn note(&mut self, count: usize) {
        if count == self.of_one() {
            self.tasks = self.tasks.saturating_sub(count);
            self.members = self.members.saturating_sub(1);
        }
    }
}

/// The least loaded comes first: tasks for each member of a process, in 2^-32 of a task; then the name.
type ByLoad<'a> = BTreeSet<(u64, &'a str)>;

struct Process<'a> {
    /// Its members by how many tasks they have.
    members: BTreeSet<(usize, Arc<str>)>,
    /// What its members have: no task twice, of whatever kind.
    tasks: BTreeSet<Task>,
    name: &'a str,
}

impl Process<'_> {
    fn load(&self) -> u64 {
        ((self.tasks.len() as u64) << 32) / (self.members.len().max(1) as u64)
    }
}

struct AssignmentBuilder<'a> {
    members: &'a BTreeMap<Arc<str>, Candidate<'a>>,
    processes: BTreeMap<&'a str, Process<'a>>,
    by_load: ByLoad<'a>,
    counts: BTreeMap<Arc<str>, usize>,
    active_quota: Quota,
    quota: Quota,
    assigned: BTreeMap<Arc<str>, Assignment>,
    /// Who had which active task, and who had copies.
    was_active: BTreeMap<Task, Arc<str>>,
    was_standby: BTreeMap<Task, Vec<Arc<str>>>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum As {
    Active,
    Standby,
}

impl<'a> AssignmentBuilder<'a> {
    fn new(
        members: &'a BTreeMap<Arc<str>, Candidate<'a>>,
        active: usize,
        all: usize,
    ) -> AssignmentBuilder<'a> {
        let mut processes: BTreeMap<&str, Process<'_>> = BTreeMap::new();
        let (mut was_active, mut was_standby) = (BTreeMap::new(), BTreeMap::<Task, Vec<Arc<str>>>::new());
        for (id, member) in members {
            let new = || Process { members: BTreeSet::new(), tasks: BTreeSet::new(), name: member.process };
            processes.entry(member.process).or_insert_with(new).members.insert((0, id.clone()));
            let Some(former) = member.former else { continue };
            was_active.extend(former.active.iter().map(|task| (task, id.clone())));
            for task in former.standby.iter() {
                was_standby.entry(task).or_default().push(id.clone());
            }
        }
        AssignmentBuilder {
            members,
            by_load: processes.keys().map(|process| (0, *process)).collect(),
            processes,
            counts: members.keys().map(|id| (id.clone(), 0)).collect(),
            active_quota: Quota { tasks: active, members: members.len() },
            quota: Quota { tasks: all, members: members.len() },
            assigned: members.keys().map(|id| (id.clone(), Assignment::default())).collect(),
            was_active,
            was_standby,
        }
    }

    fn assign_active_tasks(&mut self, mut tasks: Vec<Task>) {
        // By partition, so that tasks that read the same partitions of joined topics stay together.
        tasks.sort_by(|a, b| (a.1, &a.0).cmp(&(b.1, &b.0)));
        tasks.retain(|task| {
            let former = self.was_active.get(task).cloned();
            !former.is_some_and(|id| self.is_below(&id, As::Active) && self.give(&id, task, As::Active))
        });
        tasks.retain(|task| {
            let former = self.least_loaded(self.was_standby.get(task).into_iter().flatten());
            !former.is_some_and(|id| self.is_below(&id, As::Active) && self.give(&id, task, As::Active))
        });
        tasks.sort();
        for task in tasks {
            let first = self.by_load.first().copied();
            if let Some(id) = first.and_then(|(_, process)| self.idlest_member(process)) {
                self.give(&id, &task, As::Active);
            }
        }
    }

    fn assign_standby_tasks(&mut self, mut tasks: Vec<Task>, replicas: usize) {
        tasks.sort_by(|a, b| (b.1, &b.0).cmp(&(a.1, &a.0)));
        let mut left: Vec<(Task, usize)> = Vec::new();
        for task in tasks {
            let mut remaining = replicas;
            while remaining > 0 {
                let was_active = self.was_active.get(&task).filter(|id| self.may_copy(id, &task)).cloned();
                let copies = self.was_standby.get(&task).into_iter().flatten();
                let Some(id) =
                    was_active.or_else(|| self.least_loaded(copies.filter(|id| self.may_copy(id, &task))))
                else {
                    break;
                };
                self.give(&id, &task, As::Standby);
                remaining -= 1;
            }
            if remaining > 0 {
                left.push((task, remaining));
            }
        }
        left.sort_by(|a, b| b.cmp(a));
        for (task, remaining) in left {
            for _ in 0..remaining {
                let has_not = |(_, process): &&(u64, &str)| {
                    self.processes.get(process).is_some_and(|process| !process.tasks.contains(&task))
                };
                let Some((_, process)) = self.by_load.iter().find(has_not).copied() else { break };
                let Some(id) = self.idlest_member(process) else { break };
                self.give(&id, &task, As::Standby);
            }
        }
    }

    fn is_below(&self, id: &Arc<str>, kind: As) -> bool {
        let quota = if kind == As::Active { &self.active_quota } else { &self.quota };
        self.counts.get(id).is_some_and(|count| *count < quota.of_one())
    }

    /// Whether a member has room for a copy of a task that nobody in its process has.
    fn may_copy(&self, id: &Arc<str>, task: &Task) -> bool {
        let process = self.members.get(id).and_then(|member| self.processes.get(member.process));
        self.is_below(id, As::Standby) && process.is_some_and(|process| !process.tasks.contains(task))
    }

    /// The one whose process, and who itself, has least to do.
    fn least_loaded<'b>(&self, ids: impl Iterator<Item = &'b Arc<str>>) -> Option<Arc<str>> {
        let load = |id: &&Arc<str>| {
            let process = self.members.get(*id).and_then(|member| self.processes.get(member.process));
            (process.map(Process::load), self.counts.get(*id).copied())
        };
        ids.min_by_key(load).cloned()
    }

    fn idlest_member(&self, process: &str) -> Option<Arc<str>> {
        self.processes.get(process)?.members.first().map(|(_, id)| id.clone())
    }

    /// Gives a task to a member. Says that it is done, for whoever keeps what is not.
    fn give(&mut self, id: &Arc<str>, task: &Task, kind: As) -> bool {
        let Some(process) = self.members.get(id).and_then(|one| self.processes.get_mut(one.process)) else {
            return false;
        };
        let count = self.counts.entry(id.clone()).or_default();
        self.by_load.remove(&(process.load(), process.name));
        process.members.remove(&(*count, id.clone()));
        *count += 1;
        process.members.insert((*count, id.clone()));
        process.tasks.insert(task.clone());
        self.by_load.insert((process.load(), process.name));
        if kind == As::Active {
            self.active_quota.note(*count);
        }
        self.quota.note(*count);
        let assigned = self.assigned.entry(id.clone()).or_default();
        let tasks = if kind == As::Active { &mut assigned.active } else { &mut assigned.standby };
        tasks.insert(task.0.clone(), task.1);
        true
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    type Targets = BTreeMap<Arc<str>, Assignment>;

    fn parts(parts: &[(i32, bool)]) -> BTreeMap<Arc<str>, ConfiguredSubtopology> {
        let part = |(id, &(tasks, has_state)): (usize, &(i32, bool))| {
            (Arc::from(id.to_string()), ConfiguredSubtopology { tasks, has_state })
        };
        parts.iter().enumerate().map(part).collect()
    }

    /// Members by number, with the numbers of their processes.
    fn assigned(members: &[u8], of: &[(i32, bool)], replicas: usize, former: &Targets) -> Targets {
        let names: Vec<String> = members.iter().map(|process| format!("p{process}")).collect();
        let candidate = |(id, process): (usize, &'_ String)| -> (Arc<str>, String) {
            (Arc::from(format!("m{id}")), process.clone())
        };
        let ids: Vec<(Arc<str>, String)> = names.iter().enumerate().map(candidate).collect();
        let members =
            ids.iter().map(|(id, process)| (id.clone(), Candidate { process, former: former.get(id) }));
        assign(&members.collect(), &parts(of), replicas)
    }

    #[test]
    fn tasks_stay_where_they_were_as_far_as_the_numbers_allow() {
        let of = [(4, true), (2, false)];
        let one = assigned(&[0], &of, 1, &Targets::new());
        assert_eq!((one["m0"].active.len(), one["m0"].standby.len()), (6, 0));
        let two = assigned(&[0, 1], &of, 1, &one);
        assert_eq!((two["m0"].active.len(), two["m1"].active.len()), (3, 3));
        assert!(two["m0"].active.is_subset(&one["m0"].active));
        assert_eq!(assigned(&[0, 1], &of, 1, &two), two, "nothing moves without a reason");
        // The second goes, and the copies at the first are where its tasks go on.
        assert_eq!(assigned(&[0], &of, 1, &two)["m0"].active, one["m0"].active);
    }

    #[test]
    fn a_copy_takes_over() {
        let of = [(3, true)];
        let three = assigned(&[0, 1, 2], &of, 1, &Targets::new());
        let mut without = three.clone();
        let gone = without.remove("m2").expect("was there");
        let heir = without.iter().find(|(_, one)| one.standby.intersects(&gone.active)).expect("a copy");
        let two = assigned(&[0, 1], &of, 1, &without);
        assert!(gone.active.is_subset(&two[heir.0].active), "{two:?}");
    }

    proptest! {
        #[test]
        fn every_task_is_active_once_and_loads_are_even(
            members in prop::collection::vec(0..4_u8, 1..7),
            joined in prop::collection::vec(0..4_u8, 0..4),
            of in prop::collection::vec((0..9_i32, any::<bool>()), 1..5),
            replicas in 0..3_usize,
        ) {
            let before = assigned(&members, &of, replicas, &Targets::new());
            let members = [joined, members].concat();
            let targets = assigned(&members, &of, replicas, &before);
            let mut active: Vec<Task> = targets.values().flat_map(|one| one.active.iter()).collect();
            active.sort();
            let all: Vec<Task> = parts(&of)
                .iter()
                .flat_map(|(id, part)| (0..part.tasks).map(|task| (id.clone(), task)))
                .collect();
            prop_assert_eq!(&active, &all);
            let processes: BTreeSet<u8> = members.iter().copied().collect();
            let mut copies: BTreeMap<Task, usize> = BTreeMap::new();
            for process in &processes {
                let mut held: BTreeSet<Task> = BTreeSet::new();
                for (id, _) in members.iter().enumerate().filter(|(_, one)| *one == process) {
                    let own = &targets[&*format!("m{id}")];
                    for task in own.tasks() {
                        prop_assert!(held.insert(task.clone()), "{:?} twice in a process", task);
                    }
                    own.standby.iter().for_each(|task| *copies.entry(task).or_default() += 1);
                }
            }
            for (id, part) in parts(&of).iter().filter(|(_, part)| part.has_state) {
                for task in 0..part.tasks {
                    let expected = replicas.min(processes.len() - 1);
                    prop_assert_eq!(copies.get(&(id.clone(), task)).copied().unwrap_or(0), expected);
                }
            }
        }
    }
}
