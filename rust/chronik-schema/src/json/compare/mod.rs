//! Decides whether a reader's schema accepts every value that a writer's schema accepts.
//!
//! The check is a proof, keyword by keyword, so it can reject a harmless change. It accepts a breaking one in only two
//! cases, which other registries also allow: a new required property that has a default, and `oneOf` branches that come
//! to overlap.

mod arrays;
mod combinators;
mod matching;
mod objects;
mod rules;
mod scalars;
mod solver;

use std::collections::BTreeSet;

use self::rules::Rules;
use self::solver::{Cause, Goal, GoalId, Solver};
use super::graph::{Graph, Location};
use super::types::Types;
use crate::budget::Exhausted;
use crate::error::{Incompatibility, truncated};
use crate::limits::{MAX_INCOMPATIBILITIES, MAX_QUOTED_CHARS};

pub(super) fn incompatibilities(reader: &Graph, writer: &Graph) -> Vec<Incompatibility> {
    let mut comparison = Comparison { reader, writer, solver: Solver::new() };
    comparison.run().unwrap_or_else(|Exhausted| vec![Incompatibility::too_complex()])
}

struct Comparison<'a> {
    reader: &'a Graph,
    writer: &'a Graph,
    solver: Solver,
}

impl Comparison<'_> {
    fn run(&mut self) -> Result<Vec<Incompatibility>, Exhausted> {
        let (reader, writer) = (self.reader, self.writer);
        if reader.is_equal(reader.root, writer, writer.root, &mut self.solver.budget)? {
            return Ok(Vec::new());
        }
        let conjuncts = writer.conjuncts(vec![writer.root], &mut self.solver.budget)?;
        let goal = Goal { is_swapped: false, reader: reader.root, writer: conjuncts, types: Types::ALL };
        let root = self.solver.add(goal)?;
        while let Some(id) = self.solver.next_pending() {
            if !self.causes(id)?.is_empty() {
                self.solver.refute(id);
            }
        }
        if self.solver.is_refuted(root) { self.explain(root) } else { Ok(Vec::new()) }
    }

    /// The reasons why a goal fails, given the goals that have been refuted so far.
    fn causes(&mut self, id: GoalId) -> Result<Vec<Cause>, Exhausted> {
        let goal = self.solver.goal(id);
        let (reader, writer) =
            if goal.is_swapped { (self.writer, self.reader) } else { (self.reader, self.writer) };
        Rules::new(reader, writer, &mut self.solver, id).causes()
    }

    /// Follows the causes of a refuted goal down to the keywords.
    fn explain(&mut self, root: GoalId) -> Result<Vec<Incompatibility>, Exhausted> {
        let mut found = Vec::new();
        let mut seen = BTreeSet::new();
        let mut pending = vec![(root, Cause::Goal(root))];
        while let Some((owner, cause)) = pending.pop().filter(|_| found.len() < MAX_INCOMPATIBILITIES) {
            match cause {
                Cause::Goal(id) if seen.insert(id) => {
                    pending.extend(self.causes(id)?.into_iter().rev().map(|cause| (id, cause)));
                }
                Cause::Goal(_) => {}
                Cause::Keyword { kind, suffix, reason } => {
                    let mut suffixes =
                        Location::suffixes(&self.reader.locations, self.solver.goal(owner).reader);
                    suffixes.push(&suffix);
                    let path: String =
                        suffixes.iter().map(|suffix| truncated(suffix, MAX_QUOTED_CHARS)).collect();
                    let incompatibility = Incompatibility::new(kind, path, reason);
                    if !found.contains(&incompatibility) {
                        found.push(incompatibility);
                    }
                }
            }
        }
        debug_assert!(!found.is_empty(), "every refutation starts at a keyword");
        if found.is_empty() {
            // An empty list would mean that the schemas are compatible.
            found.push(Incompatibility::new(
                "SCHEMA_NARROWED",
                "",
                "the reader's schema rejects values of the writer's",
            ));
        }
        Ok(found)
    }
}
