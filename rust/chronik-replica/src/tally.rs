//! Counts, at a leader, the members whose log checksums match its own and those whose checksums differ (see
//! `replica/divergence`).
//!
//! A mismatch does not show which side is wrong. The log that a majority of the voters has is kept, so a
//! single leader with a wrong log cannot make its followers discard theirs.

use chronik_log::Index;

/// The results of log comparisons during one leadership, by Raft id. Each member is in at most one list.
#[derive(Debug, Default)]
pub(crate) struct ChecksumTally {
    /// Members whose logs match up to this index.
    matching: Vec<(u64, Index)>,
    /// Members whose logs differ at or before this index.
    differing: Vec<(u64, Index)>,
}

impl ChecksumTally {
    pub(crate) fn record_match(&mut self, member: u64, index: Index) {
        if !self.has_mismatch(member) {
            self.matching.retain(|(known, _)| *known != member);
            self.matching.push((member, index));
        }
    }

    /// Records that a member's log differs at or before `index`. Returns false if the mismatch was already
    /// known; the lower index is then kept.
    pub(crate) fn record_mismatch(&mut self, member: u64, index: Index) -> bool {
        if let Some((_, known_index)) = self.differing.iter_mut().find(|(known, _)| *known == member) {
            *known_index = index.min(*known_index);
            return false;
        }
        self.matching.retain(|(known, _)| *known != member);
        self.differing.push((member, index));
        true
    }

    pub(crate) fn has_mismatch(&self, member: u64) -> bool {
        self.differing.iter().any(|(known, _)| *known == member)
    }

    /// Whether there is a mismatch that no majority has decided yet.
    pub(crate) fn has_undecided_mismatch(&self) -> bool {
        !self.differing.is_empty()
    }

    /// Whether the logs of a majority of the voters differ from the leader's.
    pub(crate) fn is_leader_outvoted(&self, voters: &[u64]) -> bool {
        2 * self.differing.iter().filter(|(member, _)| voters.contains(member)).count() > voters.len()
    }

    /// Whether a majority of the voters, including the leader, has the leader's log up to `index`.
    pub(crate) fn majority_matches_leader(&self, voters: &[u64], index: Index) -> bool {
        let supports = |(member, matched): &&(u64, Index)| voters.contains(member) && *matched >= index;
        2 * (1 + self.matching.iter().filter(supports).count()) > voters.len()
    }

    /// Removes and returns the members whose logs differ at an index up to which a majority has the leader's
    /// log.
    pub(crate) fn take_outvoted(&mut self, voters: &[u64]) -> Vec<u64> {
        let differing = std::mem::take(&mut self.differing);
        let (outvoted, undecided): (Vec<_>, Vec<_>) =
            differing.into_iter().partition(|(_, index)| self.majority_matches_leader(voters, *index));
        self.differing = undecided;
        outvoted.into_iter().map(|(member, _)| member).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_match_below_the_mismatch_or_without_a_vote_decides_nothing() {
        let (mut tally, voters) = (ChecksumTally::default(), [1, 2, 3]);
        assert!(tally.record_mismatch(2, Index(5)));
        tally.record_match(3, Index(4));
        tally.record_match(4, Index(9));
        tally.record_match(2, Index(9));
        assert!(tally.take_outvoted(&voters).is_empty() && !tally.is_leader_outvoted(&voters));
        tally.record_match(3, Index(5));
        assert_eq!(tally.take_outvoted(&voters), [2]);
        assert!(!tally.has_undecided_mismatch());
    }

    #[test]
    fn an_earlier_mismatch_of_the_same_member_lets_the_majority_decide() {
        let (mut tally, voters) = (ChecksumTally::default(), [1, 2, 3]);
        tally.record_mismatch(2, Index(7));
        tally.record_match(3, Index(5));
        assert!(tally.take_outvoted(&voters).is_empty());
        assert!(!tally.record_mismatch(2, Index(5)));
        assert!(!tally.record_mismatch(2, Index(9)));
        assert_eq!(tally.take_outvoted(&voters), [2]);
    }

    #[test]
    fn two_replicas_cannot_outvote_each_other() {
        let mut tally = ChecksumTally::default();
        tally.record_mismatch(2, Index(5));
        assert!(tally.take_outvoted(&[1, 2]).is_empty() && !tally.is_leader_outvoted(&[1, 2]));
    }
}
