//! What the replicas of a group report to one that is suspended after an unclean stop, and the [`VoteFloor`] that
//! follows from those reports.

use chronik_replica::{Index, LogPosition, Term, VoteFloor};
use chronik_wire::coded::coded_struct;
use chronik_wire::coded::formats::Trailing;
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
    /// Its current term, or `None` if it runs release 0.6.
    pub(crate) term: Option<u64>,
    /// The number of its voters and its high watermark, or `None` before release 0.8.
    pub(crate) voters_and_high_watermark: Option<(u32, Offset)>,
}
coded_struct!(Standing {
    last_entry: (u64, u64),
    can_vote: bool,
    awaits_reinstatement: bool,
    is_intact: bool,
    term: Option<u64> as Trailing,
    voters_and_high_watermark: Option<(u32, Offset)> as Trailing,
});

/// Returns the floor for a group whose running voters have these standings, or `None` if none of them can be elected.
pub(crate) fn vote_floor(voters: &[Standing]) -> Option<VoteFloor> {
    let electable = voters.iter().filter(|voter| voter.can_vote || voter.awaits_reinstatement);
    let (term, index) = electable.map(|voter| voter.last_entry).max()?;
    Some(VoteFloor {
        term: Term(voters.iter().map(|voter| voter.term.unwrap_or(voter.last_entry.0)).max()?),
        last_entry: LogPosition { term: Term(term), index: Index(index) },
    })
}
