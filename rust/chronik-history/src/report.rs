//! The checker's report: which rules were violated, which events prove it, and what was expected.

use std::fmt;

use crate::text::Text;

/// A consistency rule, named after the anomaly that violates it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Rule {
    /// An acknowledged record is missing although a consumer read past its offset.
    LostWrite,
    /// An acknowledged record was not read by the end of the final phase.
    Unseen,
    /// A `read_committed` fetch returned a record of an aborted transaction (G1a, aborted read).
    G1a,
    /// A `read_committed` fetch returned a record before the commit of its transaction was requested.
    Precommitted,
    /// `read_committed` fetches returned some records of a transaction and omitted others.
    TornTxn,
    /// Two different values were seen at the same offset.
    InconsistentOffset,
    /// Two replicas have different records at the same offset, or different states at the same applied index.
    ReplicaDivergence,
    /// The same value was stored at two offsets.
    Duplicate,
    /// A record has a value that no client sent.
    Garbage,
    /// A consumer skipped records that exist.
    PollSkip,
    /// A consumer received records out of order or more than once.
    NonmonotonicPoll,
    /// The offsets of records contradict the order in which they were sent.
    NonmonotonicSend,
    /// A read returned an end offset below a write that was acknowledged before the read began.
    StaleRead,
    /// A read returned an end offset or log start offset below one that a client saw before the read began.
    EndWentBack,
    /// A fetch returned no records although records were known to exist at its offset.
    FalseEmpty,
    /// A response contained or counted a record that did not exist yet, or exceeded its own watermarks.
    Phantom,
    /// A response arrived later than its `bound_ms` and the grace period allow.
    LateAnswer,
    /// An error code is invalid for the API or contradicts what actually happened.
    WrongCode,
    /// A committed consumer offset was lost or reverted to an older one.
    OffsetRegress,
    /// An offset commit from an outdated generation was accepted.
    Fencing,
    /// A topic disappeared without being deleted, or reappeared after its deletion.
    MetaRegress,
    /// Transactions form a dependency cycle (G1c, cyclic information flow).
    G1c,
    /// A request of a fenced producer succeeded, or two producers received the same id and epoch.
    Zombie,
}

impl Rule {
    /// All rules, in the order in which a report lists them.
    pub const ALL: [Self; 23] = [
        Self::LostWrite,
        Self::Unseen,
        Self::G1a,
        Self::Precommitted,
        Self::TornTxn,
        Self::InconsistentOffset,
        Self::ReplicaDivergence,
        Self::Duplicate,
        Self::Garbage,
        Self::PollSkip,
        Self::NonmonotonicPoll,
        Self::NonmonotonicSend,
        Self::StaleRead,
        Self::EndWentBack,
        Self::FalseEmpty,
        Self::Phantom,
        Self::LateAnswer,
        Self::WrongCode,
        Self::OffsetRegress,
        Self::Fencing,
        Self::MetaRegress,
        Self::G1c,
        Self::Zombie,
    ];

    /// Returns the name of the rule as it appears in reports, tests and corpus files.
    pub fn name(self) -> &'static str {
        match self {
            Self::LostWrite => "lost-write",
            Self::Unseen => "unseen",
            Self::G1a => "g1a",
            Self::Precommitted => "precommitted",
            Self::TornTxn => "torn-txn",
            Self::InconsistentOffset => "inconsistent-offset",
            Self::ReplicaDivergence => "replica-divergence",
            Self::Duplicate => "duplicate",
            Self::Garbage => "garbage",
            Self::PollSkip => "poll-skip",
            Self::NonmonotonicPoll => "nonmonotonic-poll",
            Self::NonmonotonicSend => "nonmonotonic-send",
            Self::StaleRead => "stale-read",
            Self::EndWentBack => "end-went-back",
            Self::FalseEmpty => "false-empty",
            Self::Phantom => "phantom",
            Self::LateAnswer => "late-answer",
            Self::WrongCode => "wrong-code",
            Self::OffsetRegress => "offset-regress",
            Self::Fencing => "fencing",
            Self::MetaRegress => "meta-regress",
            Self::G1c => "g1c",
            Self::Zombie => "zombie",
        }
    }

    /// Describes a violation of the rule in one sentence.
    pub fn description(self) -> &'static str {
        match self {
            Self::LostWrite => {
                "an acknowledged record was lost: a consumer read past its offset without finding it"
            }
            Self::Unseen => "no consumer had read an acknowledged record by the end of the final phase",
            Self::G1a => "a read_committed reader saw a record of an aborted transaction",
            Self::Precommitted => "a read_committed reader saw a record before its commit was requested",
            Self::TornTxn => "a read_committed reader saw one part of a transaction and not another",
            Self::InconsistentOffset => "one offset held two values",
            Self::ReplicaDivergence => "two replicas differ where they must be equal",
            Self::Duplicate => "one value was stored at two offsets",
            Self::Garbage => "a reader received a value that no producer had sent",
            Self::PollSkip => "a reader skipped existing records",
            Self::NonmonotonicPoll => "a reader received records out of order or more than once",
            Self::NonmonotonicSend => "offsets contradict the order in which the records were sent",
            Self::StaleRead => {
                "a read returned an end offset below a write that was acknowledged before the read began"
            }
            Self::EndWentBack => {
                "a read returned an end offset or log start offset below one observed before the read began"
            }
            Self::FalseEmpty => "a fetch returned no records although records were known to exist",
            Self::Phantom => "a response contained or counted a record that did not exist yet",
            Self::LateAnswer => "a response arrived after its deadline",
            Self::WrongCode => "an error code is invalid for the API or contradicts the actual outcome",
            Self::OffsetRegress => "a committed consumer offset was lost or reverted to an older one",
            Self::Fencing => "a member committed offsets in an outdated generation",
            Self::MetaRegress => "a topic disappeared without being deleted, or reappeared after deletion",
            Self::G1c => "transactions form a dependency cycle",
            Self::Zombie => "a fenced producer succeeded, or two producers received the same epoch",
        }
    }

    /// Returns the rule with this name, or `None` if there is none.
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|rule| rule.name() == name)
    }
}

impl fmt::Display for Rule {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(self.name())
    }
}

/// One violation of a rule.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Anomaly {
    pub rule: Rule,
    /// The partition, in the form `topic_id/partition`. Empty if the anomaly does not belong to a partition.
    pub key: Text,
    /// The numbers of the events that prove the anomaly, in the order in which the explanation lists them.
    pub events: Vec<u64>,
    /// A multi-line text: what happened, one line for each cited event, and what was expected.
    pub explanation: String,
}

/// Counts of the events in a checked history.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Statistics {
    /// Events of any kind.
    pub events: u64,
    /// Sends with `acks=all` that were acknowledged.
    pub sends_acknowledged: u64,
    /// Sends that definitely failed.
    pub sends_failed: u64,
    /// Sends with an unknown outcome, including successful sends with `acks=0` or `acks=1`.
    pub sends_unknown: u64,
    /// Fetches that returned without an error.
    pub fetches_succeeded: u64,
    /// Fetches that returned an error or no response.
    pub fetches_failed: u64,
    /// Records returned by successful fetches.
    pub records_read: u64,
    /// ListOffsets requests that returned without an error.
    pub list_offsets_succeeded: u64,
    /// Distinct partitions that the events refer to.
    pub partitions: u64,
    /// Faults that were injected.
    pub faults: u64,
    /// Whether the history has a final phase. Without one, the rule `unseen` is not checked.
    pub has_final_phase: bool,
}

/// The result of checking a history.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct CheckReport {
    /// The anomalies, ordered by rule and then by detection. By default, only the first
    /// [`ANOMALIES_KEPT_PER_RULE`](crate::limits::ANOMALIES_KEPT_PER_RULE) of each rule are stored.
    pub anomalies: Vec<Anomaly>,
    /// The number of violations of each violated rule, including those that are not stored in `anomalies`.
    pub counts: Vec<(Rule, u64)>,
    pub statistics: Statistics,
}

impl CheckReport {
    /// Whether the history has no anomalies.
    pub fn is_clean(&self) -> bool {
        self.counts.is_empty()
    }

    /// Returns the number of violations of `rule`.
    pub fn violations_of(&self, rule: Rule) -> u64 {
        self.counts.iter().find(|(counted, _)| *counted == rule).map_or(0, |(_, count)| *count)
    }

    /// Returns the number of violations of all rules.
    pub fn total_violations(&self) -> u64 {
        self.counts.iter().map(|(_, count)| count).sum()
    }
}

impl fmt::Display for Statistics {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            out,
            "{} events on {} partitions: {} sends acknowledged, {} failed, {} unknown; {} fetches answered, \
             {} refused, {} records read; {} ends listed; {} faults{}",
            self.events,
            self.partitions,
            self.sends_acknowledged,
            self.sends_failed,
            self.sends_unknown,
            self.fetches_succeeded,
            self.fetches_failed,
            self.records_read,
            self.list_offsets_succeeded,
            self.faults,
            if self.has_final_phase { "" } else { "; no final phase, so unread records were not judged" },
        )
    }
}

impl fmt::Display for CheckReport {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.is_clean() {
            return write!(out, "no anomaly in {}", self.statistics);
        }
        let total = self.total_violations();
        writeln!(out, "{total} {} in {}", if total == 1 { "anomaly" } else { "anomalies" }, self.statistics)?;
        for (rule, count) in &self.counts {
            let times = if *count == 1 { "time" } else { "times" };
            write!(out, "\n{rule}, {count} {times}: {}", rule.description())?;
            let kept = self.anomalies.iter().filter(|anomaly| anomaly.rule == *rule);
            let shown = kept.clone().count();
            if *count > shown as u64 {
                write!(out, " (the first {shown} are shown)")?;
            }
            writeln!(out)?;
            for (index, anomaly) in kept.enumerate() {
                writeln!(out, "  {}. {}", index + 1, anomaly.explanation.replace('\n', "\n     "))?;
            }
        }
        Ok(())
    }
}
