//! The safety properties, and the examples that show that a configuration is not vacuous.

use chronik_replica::LogPosition;
use stateright::{Expectation, Property};

use crate::check::GateModel;
use crate::cluster::State;
use crate::raft::LEARNER;
use crate::reader::{Cause, Pass};

/// A property that must hold in some reachable state.
pub(crate) type Example = Property<GateModel>;

pub(crate) const NO_STALE_READ: &str =
    "a read that passes has applied all that was committed, or acknowledged and not lost, when it arrived";

pub(crate) fn safety() -> [Property<GateModel>; 2] {
    [
        Property::always(NO_STALE_READ, |_, state: &State| {
            let is_current = |pass: &Pass| {
                let is_covered = |entry| state.local().contains(entry, pass.applied) || is_lost(state, entry);
                pass.applied >= pass.required && pass.acknowledged.is_none_or(is_covered)
            };
            state.passes.iter().all(is_current)
        }),
        // This checks the abstract Raft. Without it, equal indexes would not imply equal entries.
        Property::always("the replicas agree on the committed entries", |_, State { group, .. }: &State| {
            group.iter().all(|a| {
                group.iter().all(|b| a.commit > b.commit || a.entries(a.commit) == b.entries(a.commit))
            })
        }),
    ]
}

/// Whether `entry` can never be committed, because a later leader has committed a log without it.
fn is_lost(state: &State, entry: LogPosition) -> bool {
    state.group.iter().any(|replica| {
        replica.position(replica.commit).term > entry.term && !replica.contains(entry, replica.commit)
    })
}

/// Whether a read has passed after waiting for entries, and the write acknowledged before it is lost or is not.
fn waited_for_write(state: &State, lost: bool) -> bool {
    let mut waited = state.passes.iter().filter(|pass| pass.cause == Cause::Apply && pass.required == 1);
    waited.any(|pass| pass.acknowledged.is_some_and(|entry| is_lost(state, entry) == lost))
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
pub(crate) const AFTER_EARLY_ACK: Example =
    example("after waiting for an uncommitted write", |_, s| waited_for_write(s, false));
pub(crate) const AFTER_LOST_WRITE: Example =
    example("after waiting for a write that is lost", |_, s| waited_for_write(s, true));
pub(crate) const BY_ROUND: Example = example("by a round", |_, s| passed_by(s, Cause::Round));
pub(crate) const BY_LATE_ROUND: Example =
    example("by a late response", |_, s| passed_by(s, Cause::LateRound));
pub(crate) const BY_SHORTCUT: Example = example("by the shortcut", |_, s| {
    s.passes.iter().any(|pass| pass.cause == Cause::Shortcut && pass.required > 1)
});
pub(crate) const CONTINUES_BEHIND: Example = example("by continuing at a replica that is behind", |_, s| {
    passed_by(s, Cause::Continuation) && s.local().applied < s.committed
});
