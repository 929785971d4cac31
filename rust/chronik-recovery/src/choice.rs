//! Chooses the log of one partition from its replicas on the surviving disks.
//!
//! As in an unclean election, the best log is the most up-to-date one in the sense of Raft (section 5.4.1 of the
//! paper): the highest last term, and then the highest last index. If a replica is corrupt, the readable parts of all
//! replicas are merged, unless an intact one has as much.

use std::cmp::Reverse;
use std::ops::Range;
use std::sync::Arc;

use chronik_log::{FrozenLog, Index, LogError, MergedLog, Term};
use chronik_wire::types::Offset;

use crate::inventory::{Condition, PartitionData};

/// A verified replica on one of the survivors.
#[derive(Debug)]
pub(crate) struct Candidate {
    /// The index of its survivor.
    pub(crate) survivor: usize,
    pub(crate) data: PartitionData,
    /// Whether the metadata lists it as a voter.
    pub(crate) is_voter: bool,
    /// `None` if it is corrupt.
    pub(crate) last_entry: Option<(Term, Index)>,
}

/// The origin of a partition's log.
#[derive(Debug)]
pub(crate) struct Choice {
    /// The replicas, the best one first.
    pub(crate) candidates: Vec<Candidate>,
    /// The log to use instead of the best replica.
    pub(crate) merged: Option<MergedLog>,
}

impl Choice {
    /// Makes `partition` describe the chosen log. `files` are those of the `candidates`.
    pub(crate) fn make(
        partition: &mut PartitionData,
        mut candidates: Vec<Candidate>,
        files: &[Arc<FrozenLog>],
    ) -> Result<Choice, LogError> {
        candidates.sort_by_key(|candidate| Reverse(candidate.rank()));
        let Some(best) = candidates.first() else { return Ok(Choice { candidates, merged: None }) };
        *partition = best.data.clone();
        let Some(cause) = candidates.iter().find_map(Candidate::corruption) else {
            return Ok(Choice { candidates, merged: None });
        };
        let merged = MergedLog::plan(files)?;
        let is_better = best.last_entry < Some(merged.last_entry)
            || (best.last_entry == Some(merged.last_entry) && merged.offsets.start < best.data.offsets.start);
        if is_better {
            (partition.offsets, partition.size_bytes) = (merged.offsets.clone(), merged.size_bytes());
            let has_voter = candidates
                .iter()
                .any(|found| found.is_voter && found.data.condition != Condition::BeingAdded);
            partition.condition = if has_voter { Condition::Intact } else { Condition::BeingAdded };
        }
        if let Some(lost) = describe_lost_offsets(&merged, &partition.offsets) {
            partition.condition = Condition::Corrupt(format!("loses {lost} ({cause})"));
        }
        Ok(Choice { candidates, merged: is_better.then_some(merged) })
    }
}

impl Candidate {
    pub(crate) fn corruption(&self) -> Option<&str> {
        if let Condition::Corrupt(cause) = &self.data.condition { Some(cause) } else { None }
    }

    /// Of two logs with the same end, the longer one is preferred, because the other may have been salvaged. If its
    /// first records were deleted on purpose, it has the entry that deletes them again. A voter is next, and then the
    /// first survivor, which a recovery in place need not copy.
    fn rank(&self) -> impl Ord + use<> {
        let PartitionData { offsets, condition, .. } = &self.data;
        (self.last_entry, Reverse(offsets.start), *condition == Condition::Intact, Reverse(self.survivor))
    }
}

/// Names the offsets that the replicas of `merged` had, and that are not `kept`.
pub(crate) fn describe_lost_offsets(merged: &MergedLog, kept: &Range<Offset>) -> Option<String> {
    let Range { start, end } = merged.expected_offsets;
    let describe = |from: Offset, to: Offset| (from < to).then(|| format!("offsets {from} to {}", to.0 - 1));
    let tail = match merged.has_unknown_end {
        true => Some(format!("all offsets from {}", kept.end)),
        false => describe(kept.end.max(start), end),
    };
    describe(start, kept.start).into_iter().chain(tail).reduce(|head, tail| format!("{head} and {tail}"))
}
