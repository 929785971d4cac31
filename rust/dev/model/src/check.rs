//! Runs `stateright` on a configuration.

use std::num::NonZeroUsize;

use chronik_mutants::Mutant;
use stateright::{Checker, CheckerBuilder, HasDiscoveries, Model, Property};

use crate::cluster::{Action, State};
use crate::configurations::Configuration;
use crate::properties::{NO_STALE_READ, safety};
use crate::trace::describe;

/// Bounds the memory of the search for a shortest counterexample, which keeps all states of one depth.
const BREADTH_FIRST_STEPS_MAX: usize = 2_000_000;

pub(crate) struct GateModel {
    configuration: &'static Configuration,
    #[cfg_attr(not(feature = "mutants"), expect(dead_code))]
    mutant: Option<Mutant>,
}

impl Model for GateModel {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        self.configuration.readers.iter().map(|reader| State::new(self.configuration, *reader)).collect()
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        state.actions(self.configuration, actions);
    }

    fn next_state(&self, state: &State, action: Action) -> Option<State> {
        // Injection is per thread, and the checker calls this from its own threads.
        #[cfg(feature = "mutants")]
        let _guard = self.mutant.map(chronik_mutants::inject);
        let mut next = state.clone();
        next.apply(self.configuration, action);
        Some(next)
    }

    fn properties(&self) -> Vec<Property<GateModel>> {
        safety().into_iter().chain(self.configuration.examples.iter().cloned()).collect()
    }
}

/// The result of checking a configuration.
pub struct Report {
    /// The number of distinct states that were visited.
    pub states: usize,
    /// The violated properties with their counterexamples, and the examples that were not found.
    pub failures: Vec<String>,
}

/// Explores all states of a configuration, unless a safety property is violated first.
pub fn check(configuration: &'static Configuration) -> Report {
    // A depth-first search keeps few states in memory.
    let checker = checker(configuration, None).spawn_dfs().join();
    let (states, found) = (checker.unique_state_count(), checker.discoveries());
    let mut failures = Vec::new();
    for (name, path) in safety().iter().filter_map(|property| found.get_key_value(property.name)) {
        let trace = find_shortest(configuration, None, name).unwrap_or_else(|| describe(path.clone()));
        failures.push(format!("violated: {name}\n{trace}"));
    }
    if failures.is_empty() {
        let missing = configuration.examples.iter().filter(|example| !found.contains_key(example.name));
        failures.extend(missing.map(|example| format!("no read passes {}; raise the bounds", example.name)));
    }
    Report { states, failures }
}

/// Returns the steps to a stale read with `mutant` injected, if there is one. Needs the feature `mutants`.
pub fn find_counterexample(configuration: &'static Configuration, mutant: Mutant) -> Option<String> {
    let find_any =
        || checker(configuration, Some(mutant)).spawn_dfs().join().discovery(NO_STALE_READ).map(describe);
    find_shortest(configuration, Some(mutant), NO_STALE_READ).or_else(find_any)
}

fn find_shortest(
    configuration: &'static Configuration,
    mutant: Option<Mutant>,
    property: &'static str,
) -> Option<String> {
    // With several threads, the search would not be strictly breadth-first.
    let checker = checker(configuration, mutant).threads(1).target_state_count(BREADTH_FIRST_STEPS_MAX);
    checker.spawn_bfs().join().discovery(property).map(describe)
}

fn checker(configuration: &'static Configuration, mutant: Option<Mutant>) -> CheckerBuilder<GateModel> {
    let threads = std::thread::available_parallelism().map_or(1, NonZeroUsize::get);
    GateModel { configuration, mutant }.checker().threads(threads).finish_when(HasDiscoveries::AnyFailures)
}

#[cfg(test)]
mod tests {
    use chronik_replica::Index;
    use chronik_replica::gate::ReadIndex;

    use super::*;
    use crate::CONFIGURATIONS;
    use crate::raft::Step;

    /// Shows without a mutant that the safety property can fail.
    #[test]
    fn a_read_that_passes_with_an_outdated_index_violates_safety() {
        let model = GateModel { configuration: &CONFIGURATIONS[0], mutant: None };
        let is_safe = |state: &State| (model.property(NO_STALE_READ).condition)(&model, state);
        let mut state = State::new(model.configuration, 1);
        let write = [(0, Step::Propose(Default::default())), (2, Step::AppendFrom(0)), (0, Step::Commit)];
        for (node, step) in write {
            state.apply(model.configuration, Action::Raft(node, step));
        }
        state.apply(model.configuration, Action::Read);
        state.left.rounds = 1;
        state.fall_back(chronik_replica::Ticket(1));
        state.start_round(0);

        let mut current = state.clone();
        current.on_round_response(0, 1, Some(ReadIndex::at(Index(2))));
        assert!(is_safe(&current) && current.gate.is_awaiting_apply());
        state.on_round_response(0, 1, Some(ReadIndex::at(Index(1))));
        assert!(!is_safe(&state));
    }
}
