//! An abstract Raft group with the membership rules of `replica/members` and the statuses of `replica/status`.
//!
//! A vote or an append is one step of the sender and the receiver, and a lost message is a step that is not taken.
//! Committing and applying are separate steps, so a leader can commit on acknowledgements that arrive late.

use std::fmt;

use chronik_mutants::{Mutant, is_injected};
use chronik_replica::gate::{LogPosition, ReadIndex, ReplicaStatus};
use chronik_replica::{Index, Term};

pub(crate) type Node = u8;

/// Nodes 0, 1 and 2 begin as voters, and node 0 as their leader. Nodes 3 and 4 begin as learners.
pub(crate) const NODE_COUNT: usize = 5;
pub(crate) const LEARNER: Node = 3;
pub(crate) const SECOND_LEARNER: Node = 4;
const LOG_ENTRIES_MAX: usize = 7;

/// A set of nodes.
#[derive(Clone, Copy, Default, PartialEq, Eq, Hash)]
pub(crate) struct Nodes(u8);

impl Nodes {
    pub(crate) const VOTERS: Nodes = Nodes(0b0111);
    pub(crate) const ALL: Nodes = Nodes(0b1_1111);

    pub(crate) fn with(self, node: Node) -> Nodes {
        Nodes(self.0 | 1 << node)
    }

    pub(crate) fn without(self, node: Node) -> Nodes {
        Nodes(self.0 & !(1 << node))
    }

    pub(crate) fn contains(self, node: Node) -> bool {
        self.0 & 1 << node != 0
    }

    pub(crate) fn iter(self) -> impl Iterator<Item = Node> {
        (0..NODE_COUNT as Node).filter(move |node| self.contains(*node))
    }

    pub(crate) fn has_majority(self, agrees: impl Fn(Node) -> bool) -> bool {
        self.iter().filter(|node| agrees(*node)).count() > self.iter().count() / 2
    }
}

impl fmt::Debug for Nodes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.iter()).finish()
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) enum Entry {
    /// A batch of records, or the empty entry with which a leader begins its term.
    #[default]
    Data,
    Promote(Node),
    Remove(Node),
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Step {
    Campaign,
    VoteFor(Node),
    Propose(Entry),
    /// Receives the whole log and the commit index of this leader, and acknowledges them.
    AppendFrom(Node),
    /// A leader acknowledges its last entry before the commit, as for `acks=1`.
    AcknowledgeWrite,
    Commit,
    Apply,
    /// An election timeout or a failed quorum check, without a new term.
    ForgetLeader,
}

#[derive(Clone, Copy, Default, PartialEq, Eq, Hash)]
pub(crate) struct Replica {
    node: Node,
    pub(crate) term: u8,
    pub(crate) leader: Option<Node>,
    /// The entries with their terms. The first one has index 1.
    log: [(u8, Entry); LOG_ENTRIES_MAX],
    last: u8,
    pub(crate) commit: u8,
    pub(crate) applied: u8,
    /// On a leader, the index that it has acknowledged to a producer before the commit, or 0.
    acknowledged: u8,
    /// Empty unless the replica is a candidate.
    votes: Nodes,
    /// On a leader, the index that each node has acknowledged, if it is not committed yet.
    matched: [u8; NODE_COUNT],
}

impl Replica {
    /// Returns a replica that has applied the first entry of leader 0.
    pub(crate) fn new(node: Node) -> Replica {
        let mut replica =
            Replica { node, term: 1, leader: Some(0), commit: 1, applied: 1, ..Replica::default() };
        replica.push(Entry::Data);
        replica
    }

    pub(crate) fn is_leader(&self) -> bool {
        self.leader == Some(self.node)
    }

    /// Returns the commit index if this is a leader that has committed an entry of its own term.
    pub(crate) fn read_index(&self) -> Option<u8> {
        let is_established = self.term_at(self.commit) == self.term || is_injected(Mutant::OwnTermNotAwaited);
        (self.is_leader() && is_established).then_some(self.commit)
    }

    /// Returns what this leader states in addition to a commit index that it has recorded.
    pub(crate) fn at_commit(&self, commit: u8) -> ReadIndex {
        let is_ahead = self.acknowledged > commit && !is_injected(Mutant::AcknowledgedNotPublished);
        ReadIndex {
            committed: Index(commit.into()),
            acknowledged: is_ahead.then(|| self.position(self.acknowledged)),
        }
    }

    pub(crate) fn position(&self, index: u8) -> LogPosition {
        LogPosition { term: Term(self.term_at(index).into()), index: Index(index.into()) }
    }

    pub(crate) fn last_position(&self) -> LogPosition {
        self.position(self.last)
    }

    /// Whether the log has `entry` at or before index `last`.
    pub(crate) fn contains(&self, entry: LogPosition, last: u8) -> bool {
        (1..=last).any(|index| self.position(index) == entry)
    }

    pub(crate) fn is_up_to_date_sole_voter(&self) -> bool {
        self.voters().iter().eq([self.node]) && self.read_index() == Some(self.applied)
    }

    pub(crate) fn voters(&self) -> Nodes {
        self.entries(self.applied).iter().fold(Nodes::VOTERS, |voters, (_, entry)| match *entry {
            Entry::Data => voters,
            Entry::Promote(node) => voters.with(node),
            Entry::Remove(node) => voters.without(node),
        })
    }

    pub(crate) fn members(&self) -> Nodes {
        self.entries(self.applied).iter().fold(Nodes::ALL, |members, (_, entry)| match *entry {
            Entry::Remove(node) => members.without(node),
            _ => members,
        })
    }

    pub(crate) fn entries(&self, last: u8) -> &[(u8, Entry)] {
        &self.log[..usize::from(last)]
    }

    /// Returns the indexes of the membership changes up to `last`.
    pub(crate) fn changes(&self, last: u8) -> impl DoubleEndedIterator<Item = u8> {
        (1..=last).filter(|index| self.log[usize::from(index - 1)].1 != Entry::Data)
    }

    pub(crate) fn status(&self) -> Option<ReplicaStatus> {
        let raft_id = |node| u64::from(node) + 1;
        let leader = self.leader.filter(|_| self.members().contains(self.node))?;
        Some(ReplicaStatus {
            member: raft_id(self.node),
            term: Term(self.term.into()),
            leader: raft_id(leader),
            voters: self.voters().iter().map(raft_id).collect(),
            read_index: self.read_index().map(|commit| self.at_commit(commit)),
            checkpoint: None,
        })
    }

    /// Keeps the term and the log. The commit index falls to the lowest value that `replica/members` allows: the
    /// last change but one, whose commit was synced together with the last change.
    pub(crate) fn restart(&mut self) {
        self.become_follower(self.term, None);
        self.commit = { self.changes(self.last).nth_back(1) }.unwrap_or(1);
        self.applied = self.applied.min(self.commit);
    }

    fn term_at(&self, index: u8) -> u8 {
        self.log[usize::from(index - 1)].0
    }

    fn has_unapplied_change(&self, last: u8) -> bool {
        self.changes(last).any(|index| index > self.applied)
    }

    fn may_propose(&self, entry: Entry) -> bool {
        let is_valid = match entry {
            Entry::Data => return self.is_leader(),
            // The learners are symmetric, so they are promoted in one order only.
            Entry::Promote(node) => {
                [LEARNER, SECOND_LEARNER].iter().find(|learner| !self.voters().contains(**learner))
                    == Some(&node)
            }
            Entry::Remove(node) => self.members().contains(node) && node != self.node,
        };
        is_valid
            && self.is_leader()
            && self.term_at(self.applied) == self.term
            && !self.has_unapplied_change(self.last)
    }

    /// Returns the highest entry of the leader's own term that a majority has and that is not committed.
    fn committable(&self) -> Option<u8> {
        let has = |node: Node, index| node == self.node || self.matched[usize::from(node)] >= index;
        (self.commit + 1..=self.last).rev().find(|index| {
            self.is_leader()
                && self.term_at(*index) == self.term
                && self.voters().has_majority(|node| has(node, *index))
        })
    }

    fn push(&mut self, entry: Entry) {
        self.log[usize::from(self.last)] = (self.term, entry);
        self.last += 1;
    }

    fn become_follower(&mut self, term: u8, leader: Option<Node>) {
        (self.term, self.leader, self.votes, self.matched) =
            (term, leader, Nodes::default(), [0; NODE_COUNT]);
        self.acknowledged = 0;
    }

    fn count_vote(&mut self, voter: Node) {
        self.votes = self.votes.with(voter);
        if self.voters().has_majority(|node| self.votes.contains(node)) {
            self.become_follower(self.term, Some(self.node));
            self.push(Entry::Data);
        }
    }

    /// Drops the acknowledgements that can commit nothing, so that they do not distinguish states.
    fn forget_committed_acks(&mut self) {
        self.matched = self.matched.map(|index| if index > self.commit { index } else { 0 });
    }
}

impl fmt::Display for Replica {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Replica { node, term, commit, applied, .. } = self;
        let leader = self.leader.map_or("none".to_owned(), |leader| leader.to_string());
        let (voters, log) = (self.voters(), self.entries(self.last));
        write!(f, "node {node}: term {term}, leader {leader}, voters {voters:?}, ")?;
        write!(f, "commit {commit}, applied {applied}, log {log:?}")
    }
}

/// Whether `node` can take `step`.
pub(crate) fn is_enabled(group: &[Replica; NODE_COUNT], node: Node, step: Step) -> bool {
    let own = &group[usize::from(node)];
    match step {
        Step::Campaign => {
            !own.is_leader() && own.voters().contains(node) && !own.has_unapplied_change(own.commit)
        }
        // Only a higher term gets a vote, which gives each replica at most one vote per term.
        Step::VoteFor(candidate) => {
            let other = &group[usize::from(candidate)];
            other.votes.contains(candidate)
                && other.voters().contains(node)
                && other.term > own.term
                && (other.term_at(other.last), other.last) >= (own.term_at(own.last), own.last)
        }
        Step::Propose(entry) => own.may_propose(entry),
        Step::AppendFrom(leader) => {
            let other = &group[usize::from(leader)];
            other.is_leader()
                && other.term >= own.term
                && (own.term, own.leader, own.last, own.commit.min(other.commit))
                    != (other.term, other.leader, other.last, other.commit)
                && other.members().contains(node)
        }
        Step::AcknowledgeWrite => own.read_index().is_some() && own.last > own.commit.max(own.acknowledged),
        Step::Commit => own.committable().is_some(),
        Step::Apply => own.applied < own.commit,
        Step::ForgetLeader => own.leader.is_some(),
    }
}

/// Takes an enabled step.
pub(crate) fn take_step(group: &mut [Replica; NODE_COUNT], node: Node, step: Step) {
    let mut own = group[usize::from(node)];
    match step {
        Step::Campaign => {
            own.become_follower(own.term + 1, None);
            own.count_vote(node);
        }
        Step::VoteFor(candidate) => {
            let candidate = &mut group[usize::from(candidate)];
            own.become_follower(candidate.term, None);
            candidate.count_vote(node);
        }
        Step::Propose(entry) => own.push(entry),
        Step::AppendFrom(leader) => {
            let leader = &mut group[usize::from(leader)];
            own.become_follower(leader.term, leader.leader);
            (own.log, own.last, own.commit) = (leader.log, leader.last, own.commit.max(leader.commit));
            leader.matched[usize::from(node)] = own.last;
            leader.forget_committed_acks();
        }
        Step::AcknowledgeWrite => own.acknowledged = own.last,
        Step::Commit => {
            own.commit = own.committable().unwrap_or(own.commit);
            own.forget_committed_acks();
        }
        Step::Apply => {
            own.applied += 1;
            if !own.members().contains(node) {
                own.become_follower(own.term, None);
            }
        }
        Step::ForgetLeader => own.become_follower(own.term, None),
    }
    group[usize::from(node)] = own;
}
