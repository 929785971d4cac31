//! The safety properties, and the examples that show that a configuration is not vacuous.

use stateright::{Expectation, Property};

use crate::check::GateModel;
use crate::cluster::State;
use crate::raft::LEARNER;
use crate::reader::Cause;

/// A property that must hold in some reachable state.
pub(crate) type Example = Property<GateModel>;

pub(crate) const NO_STALE_READ: &str =
    "a read that passes has applied all that was committed when it arrived";

pub(crate) fn safety() -> [Property<GateModel>; 2] {
    [
        Property::always(NO_STALE_READ, |_, state: &State| {
            state.passes.iter().all(|pass| pass.applied >= pass.required)
        }),
        // This checks the abstract Raft. Without it, equal indexes would not imply equal entries.
        Property::always("the replicas agree on the committed entries", |_, State { group, .. }: &State| {
            group.iter().all(|a| {
                group.iter().all(|b| a.commit > b.commit || a.entries(a.commit) == b.entries(a.commit))
            })
        }),
    ]
}

const fn example(name: &'static str, condition: fn(&GateModel, &State) -> bool) -> Example {
    Property { expectation: Expectation::Sometimes, name, condition }
}

fn passed_by(state: &State, cause: Cause) -> bool {
    state.passes.iter().any(|pass| pass.cause == cause)
}

/// Whether the statuses have released a read that arrived after a new entry was committed.
fn confirmed(state: &State) -> bool {
    state.passes.iter().any(|pass| pass.cause == Cause::Statuses && pass.required > 1)
}

fn applied_changes(state: &State) -> usize {
    state.local().changes(state.local().applied).count()
}

pub(crate) const AT_LEADER: Example = example("at the leader", |_, s| confirmed(s) && s.local().is_leader());
pub(crate) const AT_FOLLOWER: Example =
    example("at a follower", |_, s| confirmed(s) && !s.local().is_leader() && s.reader != LEARNER);
pub(crate) const AT_LEARNER: Example =
    example("at the learner", |_, s| confirmed(s) && !s.local().voters().contains(s.reader));
pub(crate) const AFTER_APPLY: Example =
    example("after waiting for entries", |_, s| passed_by(s, Cause::Apply));
pub(crate) const AFTER_ELECTION: Example =
    example("after an election", |_, s| confirmed(s) && s.local().term > 1);
pub(crate) const AFTER_TWO_ELECTIONS: Example =
    example("after two elections", |_, s| confirmed(s) && s.local().term > 2);
pub(crate) const AT_DEPOSED_LEADER: Example = example("at a leader that was deposed meanwhile", |_, s| {
    passed_by(s, Cause::Statuses) && s.local().is_leader() && s.committed > s.local().commit
});
pub(crate) const AFTER_CHANGE: Example =
    example("after a change", |_, s| confirmed(s) && applied_changes(s) == 1);
pub(crate) const AFTER_TWO_CHANGES: Example =
    example("after two changes", |_, s| confirmed(s) && applied_changes(s) == 2);
pub(crate) const AT_SOLE_VOTER: Example = example("at a sole voter", |_, s| passed_by(s, Cause::SoleVoter));
pub(crate) const AFTER_RESTART: Example =
    example("after its node restarted", |_, s| confirmed(s) && s.incarnations[usize::from(s.reader)] > 1);
pub(crate) const AFTER_LEADER_RESTART: Example = example("after its leader restarted", |_, s| {
    let has_restarted = |leader| leader != s.reader && s.incarnations[usize::from(leader)] > 1;
    confirmed(s) && s.local().leader.is_some_and(has_restarted)
});
pub(crate) const WITH_PEER_DOWN: Example =
    example("while a peer is down", |_, s| confirmed(s) && s.down.iter().count() > 0);
pub(crate) const BY_ROUND: Example = example("by a round", |_, s| passed_by(s, Cause::Round));
pub(crate) const BY_LATE_ROUND: Example =
    example("by a late response", |_, s| passed_by(s, Cause::LateRound));
pub(crate) const BY_SHORTCUT: Example = example("by the shortcut", |_, s| {
    s.passes.iter().any(|pass| pass.cause == Cause::Shortcut && pass.required > 1)
});
