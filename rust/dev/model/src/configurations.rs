//! The bounded configurations. All faults together have too many interleavings, so each configuration combines
//! those that one part of the safety argument depends on.

use std::fmt;

use chronik_mutants::Mutant;

use crate::properties::*;
use crate::raft::{Entry, LEARNER, Node, SECOND_LEARNER};

/// How often each action may happen in one run. Losing, delaying and reordering messages is not bounded.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct Bounds {
    pub(crate) reads: u8,
    pub(crate) writes: u8,
    /// Acknowledgements of a write before its commit. The properties track only the last one.
    pub(crate) early_acks: u8,
    pub(crate) campaigns: u8,
    pub(crate) forgotten_leaders: u8,
    /// Proposals of membership changes.
    pub(crate) changes: u8,
    pub(crate) restarts: u8,
    pub(crate) peers_down: u8,
    pub(crate) duplicates: u8,
    /// Repetitions of the unanswered status requests.
    pub(crate) retries: u8,
    /// Status changes of another partition.
    pub(crate) other_changes: u8,
    /// ReadIndex rounds. When none is left, a read that falls back fails.
    pub(crate) rounds: u8,
    pub(crate) expiries: u8,
}

impl Bounds {
    pub(crate) fn has_one_request_per_peer(&self) -> bool {
        (self.reads, self.retries, self.duplicates, self.peers_down) == (1, 0, 0, 0)
    }
}

/// How reads are confirmed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Reads {
    Statuses,
    /// One fetch after another, which skip the gate if the session's witnesses are fresh and nothing has changed.
    Session,
    /// One fetch after another, each of one entry, which skip the gate while they continue a read.
    Backlog,
    /// Without tickets, so that every read takes the gate's fallback.
    RoundsOnly,
}

/// When the last read of a run may arrive.
#[derive(Clone, Copy, Debug)]
pub(crate) enum LastRead {
    Anytime,
    /// While the reader has not applied all committed entries. No other read can be stale.
    WhenBehind,
    /// Like `WhenBehind`, and only after a new leader has committed an entry.
    AfterElection,
}

/// A state space that is small enough to be explored completely.
pub struct Configuration {
    pub name: &'static str,
    pub(crate) reads: Reads,
    /// The nodes that are the reader in turn. Nodes 1 and 2 are symmetric unless a change names one of them.
    pub(crate) readers: &'static [Node],
    /// The nodes that campaign while they are voters.
    pub(crate) candidates: &'static [Node],
    /// The nodes that apply entries in separate steps. The others apply an entry as soon as it is committed.
    pub(crate) lagging: &'static [Node],
    /// The membership changes that a leader may propose, in any order.
    pub(crate) changes: &'static [Entry],
    pub(crate) bounds: Bounds,
    pub(crate) last_read: LastRead,
    pub(crate) examples: &'static [Example],
    /// The mutants that must cause a stale read.
    pub mutants: &'static [Mutant],
}

const NONE: Bounds = Bounds {
    reads: 0,
    writes: 0,
    early_acks: 0,
    campaigns: 0,
    forgotten_leaders: 0,
    changes: 0,
    restarts: 0,
    peers_down: 0,
    duplicates: 0,
    retries: 0,
    other_changes: 0,
    rounds: 0,
    expiries: 0,
};

const BASE: Configuration = Configuration {
    name: "",
    reads: Reads::Statuses,
    readers: &[0, 1, LEARNER],
    candidates: &[0, 1, 2, LEARNER],
    lagging: &[],
    changes: &[],
    bounds: NONE,
    last_read: LastRead::WhenBehind,
    examples: &[],
    mutants: &[],
};

/// The configurations of `make model`. The first one is small enough for a test.
pub static CONFIGURATIONS: &[Configuration] = &[
    Configuration {
        name: "election",
        bounds: Bounds { reads: 1, writes: 1, campaigns: 1, ..NONE },
        last_read: LastRead::Anytime,
        examples: &[AT_LEADER, AT_FOLLOWER, AT_LEARNER, AFTER_APPLY, AFTER_ELECTION, AT_DEPOSED_LEADER],
        mutants: &[
            Mutant::StatusMajoritySkipped,
            Mutant::StatusTermIgnored,
            Mutant::NonVoterCounted,
            Mutant::ApplyNotAwaited,
            Mutant::OwnTermNotAwaited,
        ],
        ..BASE
    },
    Configuration {
        name: "early-ack",
        bounds: Bounds { reads: 1, writes: 1, early_acks: 1, campaigns: 1, ..NONE },
        last_read: LastRead::Anytime,
        examples: &[AFTER_EARLY_ACK, AFTER_LOST_WRITE],
        mutants: &[Mutant::AcknowledgedNotPublished, Mutant::AcknowledgedNotAwaited],
        ..BASE
    },
    Configuration {
        name: "early-ack-rounds",
        reads: Reads::RoundsOnly,
        readers: &[0, 1],
        bounds: Bounds { reads: 1, writes: 1, early_acks: 1, campaigns: 1, rounds: 2, ..NONE },
        last_read: LastRead::Anytime,
        examples: &[AFTER_EARLY_ACK, AFTER_LOST_WRITE],
        mutants: &[Mutant::AcknowledgedNotPublished],
        ..BASE
    },
    Configuration {
        name: "early-ack-session",
        reads: Reads::Session,
        readers: &[0, 1],
        bounds: Bounds { reads: 3, writes: 1, early_acks: 1, ..NONE },
        last_read: LastRead::Anytime,
        examples: &[AFTER_EARLY_ACK, BY_SHORTCUT],
        mutants: &[Mutant::AcknowledgedNotPublished],
        ..BASE
    },
    Configuration {
        name: "two-elections",
        bounds: Bounds { reads: 1, campaigns: 2, forgotten_leaders: 1, ..NONE },
        examples: &[AT_FOLLOWER, AT_LEARNER, AFTER_TWO_ELECTIONS],
        ..BASE
    },
    Configuration {
        name: "two-reads",
        readers: &[0, 1],
        bounds: Bounds { reads: 2, writes: 1, campaigns: 1, ..NONE },
        examples: &[AT_LEADER, AT_FOLLOWER, AFTER_ELECTION],
        mutants: &[Mutant::StatusPredatesRead, Mutant::StatusWithdrawalOmitted],
        ..BASE
    },
    Configuration {
        name: "learner",
        readers: &[LEARNER],
        bounds: Bounds { reads: 2, writes: 1, ..NONE },
        examples: &[AT_LEARNER],
        ..BASE
    },
    Configuration {
        name: "messages",
        readers: &[1],
        bounds: Bounds { reads: 2, writes: 2, duplicates: 1, retries: 1, other_changes: 1, ..NONE },
        examples: &[AT_FOLLOWER],
        ..BASE
    },
    Configuration {
        name: "peer-down",
        readers: &[0, 1],
        bounds: Bounds { reads: 2, campaigns: 1, peers_down: 1, ..NONE },
        examples: &[AT_FOLLOWER, WITH_PEER_DOWN],
        ..BASE
    },
    Configuration {
        name: "restarts",
        readers: &[0, 1],
        bounds: Bounds { reads: 2, campaigns: 1, restarts: 2, ..NONE },
        examples: &[AFTER_RESTART, AFTER_LEADER_RESTART],
        mutants: &[Mutant::StatusVersionOutlivesRestart, Mutant::StatusResponseOutlivesRestart],
        ..BASE
    },
    Configuration {
        name: "change",
        readers: &[0, 1, 2, LEARNER],
        lagging: &[0, 2],
        changes: &[Entry::Promote(LEARNER), Entry::Remove(1)],
        bounds: Bounds { reads: 1, campaigns: 1, changes: 1, ..NONE },
        examples: &[AFTER_CHANGE, AFTER_ELECTION],
        ..BASE
    },
    Configuration {
        name: "two-changes",
        readers: &[0, 1, 2, LEARNER],
        changes: &[Entry::Promote(LEARNER), Entry::Remove(1)],
        bounds: Bounds { reads: 1, campaigns: 1, changes: 2, ..NONE },
        examples: &[AFTER_TWO_CHANGES, AFTER_ELECTION],
        ..BASE
    },
    // The leader has committed changes that its status does not show yet.
    Configuration {
        name: "unapplied-changes",
        readers: &[0, 1, 2, LEARNER],
        lagging: &[0],
        changes: &[Entry::Promote(LEARNER), Entry::Remove(1)],
        bounds: Bounds { reads: 1, campaigns: 1, changes: 2, ..NONE },
        examples: &[AFTER_TWO_CHANGES, AFTER_ELECTION],
        ..BASE
    },
    // Only with five voters can a majority exclude both the old leader and a reader that remains a member.
    Configuration {
        name: "grow",
        readers: &[1],
        candidates: &[2],
        last_read: LastRead::AfterElection,
        changes: &[Entry::Promote(LEARNER), Entry::Promote(SECOND_LEARNER)],
        bounds: Bounds { reads: 1, campaigns: 1, changes: 2, ..NONE },
        examples: &[AFTER_TWO_CHANGES, AFTER_ELECTION],
        mutants: &[Mutant::StatusVotersIgnored],
        ..BASE
    },
    Configuration {
        name: "shrink",
        readers: &[0, 1],
        lagging: &[0, 1, 2],
        changes: &[Entry::Remove(1), Entry::Remove(2)],
        bounds: Bounds { reads: 1, campaigns: 1, changes: 2, restarts: 1, ..NONE },
        last_read: LastRead::Anytime,
        examples: &[AFTER_CHANGE, AFTER_RESTART, AT_SOLE_VOTER],
        ..BASE
    },
    Configuration {
        name: "rounds",
        reads: Reads::RoundsOnly,
        readers: &[0, 1],
        bounds: Bounds { reads: 2, writes: 1, campaigns: 1, duplicates: 1, rounds: 2, ..NONE },
        examples: &[BY_ROUND, BY_LATE_ROUND],
        mutants: &[Mutant::ResponseMatchesAnyRound, Mutant::RoundInFlightJoined],
        ..BASE
    },
    Configuration {
        name: "fallback",
        readers: &[1],
        bounds: Bounds { reads: 2, campaigns: 1, rounds: 2, expiries: 1, ..NONE },
        examples: &[AT_FOLLOWER, BY_ROUND, BY_LATE_ROUND],
        ..BASE
    },
    Configuration {
        name: "session",
        reads: Reads::Session,
        readers: &[0, 1],
        bounds: Bounds { reads: 3, campaigns: 1, ..NONE },
        last_read: LastRead::Anytime,
        examples: &[BY_SHORTCUT, AFTER_ELECTION],
        ..BASE
    },
    Configuration {
        name: "backlog",
        reads: Reads::Backlog,
        readers: &[0, 1],
        bounds: Bounds { reads: 2, writes: 3, early_acks: 1, ..NONE },
        last_read: LastRead::Anytime,
        examples: &[CONTINUES_BEHIND, AFTER_APPLY],
        mutants: &[Mutant::EndServedUnconfirmed],
        ..BASE
    },
    Configuration {
        name: "backlog-election",
        reads: Reads::Backlog,
        readers: &[0, 1],
        bounds: Bounds { reads: 2, writes: 2, campaigns: 1, ..NONE },
        examples: &[CONTINUES_BEHIND],
        mutants: &[Mutant::EndServedUnconfirmed],
        ..BASE
    },
    Configuration {
        name: "session-faults",
        reads: Reads::Session,
        readers: &[1],
        bounds: Bounds { reads: 3, writes: 1, restarts: 1, peers_down: 1, rounds: 1, ..NONE },
        last_read: LastRead::Anytime,
        examples: &[BY_SHORTCUT, BY_ROUND],
        mutants: &[Mutant::StatusChangeUnmarked],
        ..BASE
    },
];

impl fmt::Display for Configuration {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Configuration {
            name,
            reads,
            readers,
            candidates,
            lagging,
            changes,
            bounds,
            last_read,
            examples,
            ..
        } = self;
        let bounds = [
            ("reads", bounds.reads),
            ("writes", bounds.writes),
            ("early acknowledgements", bounds.early_acks),
            ("campaigns", bounds.campaigns),
            ("forgotten leaders", bounds.forgotten_leaders),
            ("changes", bounds.changes),
            ("restarts", bounds.restarts),
            ("peers down", bounds.peers_down),
            ("duplicates", bounds.duplicates),
            ("retries", bounds.retries),
            ("changes of another partition", bounds.other_changes),
            ("rounds", bounds.rounds),
            ("expiries", bounds.expiries),
        ];
        let bounds: Vec<_> =
            bounds.iter().filter(|(_, max)| *max > 0).map(|(name, max)| format!("{name} {max}")).collect();
        let examples: Vec<_> = examples.iter().map(|example| example.name).collect();
        writeln!(
            f,
            "{name}: {reads:?} at {readers:?}, candidates {candidates:?}, lagging {lagging:?}, {changes:?}"
        )?;
        writeln!(f, "  bounds: {}; last read: {last_read:?}", bounds.join(", "))?;
        write!(f, "  a read must pass: {}", examples.join("; "))
    }
}
