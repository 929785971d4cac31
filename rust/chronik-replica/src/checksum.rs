//! Maintains the running checksum of a replica's applied entries. Replicas compare it to detect logs that
//! have diverged (see `replica/divergence`).
//!
//! The checksum depends only on the applied entries and is stored in snapshots, so retention and compaction
//! do not affect it. Each entry contributes its term, its kind and the CRC that the log already has for it;
//! no payload is read again.
//!
//! A snapshot written at cluster level 1 has no checksum. The checksum is then unknown until the next
//! [`RestartChecksum`](crate::entry::Control::RestartChecksum) entry, at which all replicas restart it from
//! zero.

use std::collections::VecDeque;

use chronik_log::{Entry, Index};

use crate::limits;

/// The checksum of a log up to and including one entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Checkpoint {
    /// Index of the last entry covered. That entry is committed.
    pub index: Index,
    pub checksum: u64,
}

/// The log checksum at the applied index and at a limited number of earlier indexes.
#[derive(Debug)]
pub(crate) struct LogChecksum {
    applied: Index,
    current: Option<u64>,
    /// The checksums at the indexes just before `applied`, oldest first. They are needed because this replica
    /// may have applied past the index for which a peer sends its checksum.
    recent: VecDeque<u64>,
}

impl LogChecksum {
    /// Returns the checksum of a log without entries.
    pub(crate) fn empty() -> LogChecksum {
        LogChecksum::from_snapshot(Index::ZERO, Some(0))
    }

    /// Restores the checksum from a snapshot taken at `applied`. `current` is `None` if the snapshot has no
    /// checksum.
    pub(crate) fn from_snapshot(applied: Index, current: Option<u64>) -> LogChecksum {
        LogChecksum { applied, current, recent: VecDeque::new() }
    }

    /// Adds the next applied entry.
    pub(crate) fn add(&mut self, entry: &Entry) {
        self.applied = entry.index;
        let Some(previous) = self.current else { return };
        if self.recent.len() >= limits::RECENT_CHECKSUMS_MAX {
            self.recent.pop_front();
        }
        self.recent.push_back(previous);
        let contents = u64::from(entry.payload_crc()) << 8 | entry.kind as u64;
        self.current = Some(mix(mix(previous, entry.term.0), contents));
    }

    /// Resets the checksum at the applied index to zero.
    pub(crate) fn reset_to_zero(&mut self) {
        self.current = Some(0);
    }

    /// Returns the checksum at the applied index, if it is known.
    pub(crate) fn current(&self) -> Option<u64> {
        self.current
    }

    /// Returns the checksum at `index`, if that entry was applied recently enough for it to be known.
    pub(crate) fn at(&self, index: Index) -> Option<u64> {
        match usize::try_from(self.applied.0.checked_sub(index.0)?).ok()? {
            0 => self.current,
            age => self.recent.get(self.recent.len().checked_sub(age)?).copied(),
        }
    }

    /// Returns the checksum at `index`, or at the applied index if that is lower, together with the index
    /// used. Returns `None` if that checksum is not known.
    pub(crate) fn checkpoint(&self, index: Index) -> Option<Checkpoint> {
        let index = index.min(self.applied);
        self.at(index).map(|checksum| Checkpoint { index, checksum })
    }

    /// Frees the recent checksums of a hibernating replica.
    pub(crate) fn free_buffers(&mut self) {
        self.recent = VecDeque::new();
    }
}

/// Mixes `input` into `state`. For a fixed `input` this is a bijection of `state`, so equal later entries
/// never cancel an earlier difference. Snapshots store the result, so changing this function requires a new
/// cluster level.
fn mix(state: u64, input: u64) -> u64 {
    (state ^ input).wrapping_mul(0x9e37_79b9_7f4a_7c15).rotate_left(29)
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use chronik_log::{EntryKind, Term};

    use super::*;

    fn checksum_of(entries: &[(u64, &'static str)]) -> LogChecksum {
        let mut checksum = LogChecksum::empty();
        for (index, (term, data)) in (1..).zip(entries) {
            checksum.add(&Entry::new(Index(index), Term(*term), EntryKind::Control, Bytes::from(*data)));
        }
        checksum
    }

    #[test]
    fn data_term_and_order_change_the_checksum() {
        let original = checksum_of(&[(1, "a"), (1, "b"), (2, "z")]);
        for other in
            [[(1, "a"), (1, "c"), (2, "z")], [(1, "a"), (2, "b"), (2, "z")], [(1, "b"), (1, "a"), (2, "z")]]
        {
            assert_ne!(checksum_of(&other).current(), original.current());
        }
    }

    #[test]
    fn only_recent_applied_indexes_have_a_checksum() {
        let entries = vec![(1, "a"); limits::RECENT_CHECKSUMS_MAX + 2];
        let checksum = checksum_of(&entries);
        assert_eq!(checksum.at(Index(2)), checksum_of(&entries[..2]).current());
        assert_eq!(checksum.at(Index(1)), None);
        assert_eq!(checksum.at(Index(entries.len() as u64 + 1)), None);
    }
}
