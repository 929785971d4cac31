//! Finds the goals that hold, without recursion.
//!
//! Schemas can be recursive, so a goal can depend on itself. Every goal is assumed to hold until its rules fail. It is
//! then refuted, and the goals that relied on it are checked again. What remains is the greatest fixed point.

use std::collections::{BTreeMap, VecDeque};
use std::rc::Rc;

use crate::budget::{Budget, Exhausted};
use crate::json::graph::NodeId;
use crate::json::types::Types;
use crate::limits::MAX_COMPARISON_STEPS;

pub(super) type GoalId = usize;

/// The steps charged for the memory of a goal.
const STEPS_PER_GOAL: u64 = 10;

/// The claim that `reader` accepts every value of one of the `types` that all nodes in `writer` accept.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Goal {
    /// Whether the two schemas have exchanged roles, as they do under `not`.
    pub(super) is_swapped: bool,
    pub(super) reader: NodeId,
    /// Sorted. The `all_of` of each node has been added, so the rules need not follow it.
    pub(super) writer: Vec<NodeId>,
    pub(super) types: Types,
}

/// A reason why a goal fails.
pub(super) enum Cause {
    /// The keyword at the JSON Pointer `suffix` below the goal's reader.
    Keyword { kind: &'static str, suffix: String, reason: String },
    /// A refuted goal in which the schemas have the same roles.
    Goal(GoalId),
}

struct Entry {
    goal: Rc<Goal>,
    is_refuted: bool,
    is_pending: bool,
    dependents: Vec<GoalId>,
}

pub(super) struct Solver {
    pub(super) budget: Budget,
    entries: Vec<Entry>,
    ids: BTreeMap<Rc<Goal>, GoalId>,
    pending: VecDeque<GoalId>,
}

impl Solver {
    pub(super) fn new() -> Self {
        let budget = Budget::new(MAX_COMPARISON_STEPS);
        Self { budget, entries: Vec::new(), ids: BTreeMap::new(), pending: VecDeque::new() }
    }

    /// Returns the id of a goal, and schedules the goal if it is new.
    pub(super) fn add(&mut self, goal: Goal) -> Result<GoalId, Exhausted> {
        self.budget.spend(1 + goal.writer.len() as u64)?;
        if let Some(id) = self.ids.get(&goal) {
            return Ok(*id);
        }
        self.budget.spend(STEPS_PER_GOAL)?;
        let (id, goal) = (self.entries.len(), Rc::new(goal));
        self.ids.insert(Rc::clone(&goal), id);
        self.entries.push(Entry { goal, is_refuted: false, is_pending: true, dependents: Vec::new() });
        self.pending.push_back(id);
        Ok(id)
    }

    /// Returns the id of `goal` if it is refuted. Otherwise `dependent` is checked again if that changes.
    pub(super) fn rely_on(&mut self, dependent: GoalId, goal: Goal) -> Result<Option<GoalId>, Exhausted> {
        let id = self.add(goal)?;
        let entry = &mut self.entries[id];
        if !entry.is_refuted && entry.dependents.last() != Some(&dependent) {
            entry.dependents.push(dependent);
        }
        Ok(entry.is_refuted.then_some(id))
    }

    pub(super) fn next_pending(&mut self) -> Option<GoalId> {
        let id = self.pending.pop_front()?;
        self.entries[id].is_pending = false;
        Some(id)
    }

    pub(super) fn refute(&mut self, id: GoalId) {
        self.entries[id].is_refuted = true;
        for dependent in std::mem::take(&mut self.entries[id].dependents) {
            let entry = &mut self.entries[dependent];
            if !entry.is_refuted && !std::mem::replace(&mut entry.is_pending, true) {
                self.pending.push_back(dependent);
            }
        }
    }

    pub(super) fn is_refuted(&self, id: GoalId) -> bool {
        self.entries[id].is_refuted
    }

    pub(super) fn goal(&self, id: GoalId) -> Rc<Goal> {
        Rc::clone(&self.entries[id].goal)
    }
}
