//! What the replicas of a group report to one that is suspended after an unclean stop, and the [`VoteFloor`] that
//! follows from those reports.

use chronik_replica::{Index, LogPosition, Term, VoteFloor};
use chronik_wire::coded::coded_struct;
use chronik_wire::types::Offset;

/// What a running replica reports about itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Standing {
    /// The term and index of its last entry.
    pub(crate) last_entry: (u64, u64),
    pub(crate) can_vote: bool,
    /// Whether its vote is suspended after an unclean stop.
    pub(crate) awaits_reinstatement: bool,
    /// False if scrubbing has found a corrupt file.
    pub(crate) is_intact: bool,
    pub(crate) term: u64,
    /// The number of voters in its group.
    pub(crate) voters: u32,
    pub(crate) high_watermark: Offset,
}
coded_struct!(Standing {
    last_entry: (u64, u64),
    can_vote: bool,
    awaits_reinstatement: bool,
    is_intact: bool,
    term: u64,
    voters: u32,
    high_watermark: Offset,
});

/// Returns the floor for a group whose running voters have these standings, or `None` if none of them can be elected.
pub(crate) fn vote_floor(voters: &[Standing]) -> Option<VoteFloor> {
    let electable = voters.iter().filter(|voter| voter.can_vote || voter.awaits_reinstatement);
    let (term, index) = electable.map(|voter| voter.last_entry).max()?;
    Some(VoteFloor {
        term: Term(voters.iter().map(|voter| voter.term).max()?),
        last_entry: LogPosition { term: Term(term), index: Index(index) },
    })
}
