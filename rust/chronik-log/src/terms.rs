//! The term table: the first index and first offset of each Raft term. It corresponds to Kafka's leader epoch
//! cache.
//!
//! Terms change rarely, so the whole table stays in memory. It serves Raft's `term(index)` and Kafka's
//! OffsetForLeaderEpoch without reading the terms from disk.

use bytes::{BufMut, BytesMut};
use chronik_wire::codec::{DecodeError, Reader};
use chronik_wire::types::Offset;

use crate::{Index, Term};

/// The index and offset at which a term begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct TermStart {
    pub(crate) term: Term,
    pub(crate) first_index: Index,
    pub(crate) start_offset: Offset,
}

impl TermStart {
    /// The encoded size.
    pub(crate) const BYTES: usize = 24;

    pub(crate) fn encode(&self, out: &mut BytesMut) {
        out.put_u64(self.term.0);
        out.put_u64(self.first_index.0);
        out.put_i64(self.start_offset.0);
    }

    pub(crate) fn decode(reader: &mut Reader) -> Result<TermStart, DecodeError> {
        Ok(TermStart {
            term: Term(reader.read_u64()?),
            first_index: Index(reader.read_u64()?),
            start_offset: Offset(reader.read_i64()?),
        })
    }
}

/// End of a leader epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EpochEnd {
    /// The epoch that was found: the requested one, or the largest below it.
    pub epoch: Term,
    /// Offset that follows its last record.
    pub end_offset: Offset,
}

/// The start of each term in the log, ascending. The table also covers the index directly before the first
/// entry.
#[derive(Clone, Debug, Default)]
pub(crate) struct TermTable {
    starts: Vec<TermStart>,
}

impl TermTable {
    /// Resets the table for a log that begins after the snapshot at `index`.
    pub(crate) fn reset(&mut self, index: Index, term: Term, next_offset: Offset) {
        self.starts = vec![TermStart { term, first_index: index, start_offset: next_offset }];
    }

    /// Prepends the terms of a compacted prefix that begin at or before `index`, the index before the first
    /// entry. They replace what the table has for the same or earlier terms.
    pub(crate) fn prepend(&mut self, terms: &[TermStart], index: Index) {
        let known = terms.iter().filter(|start| start.first_index <= index).copied();
        let last = known.clone().last().map_or(Term::ZERO, |start| start.term);
        self.starts.retain(|start| start.term > last);
        self.starts.splice(0..0, known);
    }

    /// Returns the terms that begin below `offset`.
    pub(crate) fn term_starts_below_offset(&self, offset: Offset) -> Vec<TermStart> {
        self.starts.iter().filter(|start| start.start_offset < offset).copied().collect()
    }

    /// Returns the terms whose first index is in `first..next`.
    pub(crate) fn term_starts_between(&self, first: Index, next: Index) -> Vec<TermStart> {
        self.starts.iter().filter(|start| (first..next).contains(&start.first_index)).copied().collect()
    }

    /// Records an appended entry, which starts a new term if its term is higher than the last one.
    pub(crate) fn record_entry(&mut self, term: Term, index: Index, offset: Offset) {
        let last = self.starts.last().map_or(Term::ZERO, |start| start.term);
        assert!(term >= last, "entry {index} of term {term} follows an entry of term {last}");
        if term > last || self.starts.is_empty() {
            // Most logs have one term, but the first `push` would allocate space for four.
            self.starts.reserve_exact(usize::from(self.starts.is_empty()));
            self.starts.push(TermStart { term, first_index: index, start_offset: offset });
        }
    }

    /// Removes the terms that begin at or after `index`.
    pub(crate) fn truncate_from(&mut self, index: Index) {
        self.starts.truncate(self.starts.partition_point(|start| start.first_index < index));
    }

    /// Removes the terms that are needed neither for entries from `index` on nor for offsets from `log_start`
    /// on. `index` is the index before the first entry.
    pub(crate) fn drop_before(&mut self, index: Index, log_start: Offset) {
        let before = |start: &TermStart| start.first_index <= index && start.start_offset <= log_start;
        let keep = self.starts.partition_point(before).saturating_sub(1);
        self.starts.drain(..keep);
    }

    /// Returns the term of the entry at `index`. The caller must ensure that the index is within the log.
    pub(crate) fn term_at(&self, index: Index) -> Term {
        let after = self.starts.partition_point(|start| start.first_index <= index);
        after.checked_sub(1).and_then(|at| self.starts.get(at)).map_or(Term::ZERO, |start| start.term)
    }

    /// Returns the term of the record at `offset`. At the end of the log, that is the term of the entry `applied`.
    pub(crate) fn term_at_offset(&self, offset: Offset, applied: Index) -> Option<Term> {
        let after =
            self.starts.partition_point(|start| start.first_index <= applied && start.start_offset <= offset);
        self.starts[..after].last().map(|start| start.term)
    }

    /// Returns the end of the largest epoch that is at most `epoch`. It considers only entries up to
    /// `applied`, and ignores epochs that end at or below `log_start`, except for the latest one.
    /// `applied_end` is the log end offset at `applied`.
    pub(crate) fn epoch_end(
        &self,
        epoch: Term,
        applied: Index,
        applied_end: Offset,
        log_start: Offset,
    ) -> Option<EpochEnd> {
        let applied_terms = self.starts.partition_point(|start| start.first_index <= applied);
        let end_of = |at: usize| {
            let next = self.starts[..applied_terms].get(at + 1);
            next.map_or(applied_end, |start| start.start_offset)
        };
        let first = (0..applied_terms).find(|at| end_of(*at) > log_start || at + 1 == applied_terms)?;
        let visible = &self.starts[first..applied_terms];
        let known = visible.partition_point(|start| start.term <= epoch);
        if known == 0 {
            // The requested epoch is older than all remaining ones, so it ends where the first of them
            // becomes readable.
            let end_offset = visible.first()?.start_offset.max(log_start);
            return Some(EpochEnd { epoch, end_offset });
        }
        let at = first + known - 1;
        Some(EpochEnd { epoch: self.starts[at].term, end_offset: end_of(at) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Terms 1, 3 and 4 begin at indexes 1, 5, 9 and offsets 0, 40, 80.
    fn three_term_table() -> TermTable {
        let mut table = TermTable::default();
        for (index, term) in (1..).zip([1, 1, 1, 1, 3, 3, 3, 3, 4, 4]) {
            table.record_entry(Term(term), Index(index), Offset(10 * (i64::try_from(index).unwrap() - 1)));
        }
        table
    }

    fn epoch_end_of(table: &TermTable, epoch: u64, applied: u64, log_start: i64) -> (u64, i64) {
        let applied_end = Offset(i64::try_from(applied).unwrap() * 10);
        let end = table.epoch_end(Term(epoch), Index(applied), applied_end, Offset(log_start)).unwrap();
        (end.epoch.0, end.end_offset.0)
    }

    #[test]
    fn epoch_end_uses_largest_epoch_not_above_the_requested_one() {
        let table = three_term_table();
        assert_eq!(epoch_end_of(&table, 1, 10, 0), (1, 40));
        assert_eq!(epoch_end_of(&table, 2, 10, 0), (1, 40));
        assert_eq!(epoch_end_of(&table, 3, 10, 0), (3, 80));
        assert_eq!(epoch_end_of(&table, 4, 10, 0), (4, 100));
        assert_eq!(epoch_end_of(&table, 9, 10, 0), (4, 100));
        assert_eq!(epoch_end_of(&table, 0, 10, 0), (0, 0));
    }

    #[test]
    fn epoch_end_ignores_unapplied_entries() {
        let table = three_term_table();
        assert_eq!(epoch_end_of(&table, 4, 8, 0), (3, 80));
        assert_eq!(epoch_end_of(&table, 4, 6, 0), (3, 60));
        assert!(table.epoch_end(Term(4), Index(0), Offset(0), Offset(0)).is_none());
    }

    #[test]
    fn epochs_below_log_start_are_ignored_whether_dropped_or_not() {
        let mut dropped = three_term_table();
        dropped.drop_before(Index(4), Offset(45));
        for table in [three_term_table(), dropped] {
            assert_eq!(epoch_end_of(&table, 1, 10, 45), (1, 45));
            assert_eq!(epoch_end_of(&table, 3, 10, 45), (3, 80));
        }
    }

    #[test]
    fn epochs_of_a_compacted_prefix_are_known() {
        let complete = three_term_table();
        let mut restarted = TermTable::default();
        restarted.reset(Index(6), Term(3), Offset(60));
        for index in 7..=8 {
            restarted.record_entry(Term(3), Index(index), Offset(0));
        }
        restarted.record_entry(Term(4), Index(9), Offset(80));
        restarted.prepend(&complete.term_starts_below_offset(Offset(60)), Index(6));
        for epoch in 0..6 {
            assert_eq!(
                epoch_end_of(&restarted, epoch, 10, 0),
                epoch_end_of(&complete, epoch, 10, 0),
                "epoch {epoch}"
            );
        }
        restarted.drop_before(Index(6), Offset(30));
        assert_eq!(epoch_end_of(&restarted, 1, 10, 30), (1, 40), "records of term 1 are left");
        restarted.drop_before(Index(6), Offset(40));
        assert_eq!(restarted.starts.len(), 2);
    }

    #[test]
    fn terms_follow_truncation_and_reset() {
        let mut table = three_term_table();
        assert_eq!(table.term_at(Index(4)), Term(1));
        assert_eq!(table.term_at(Index(5)), Term(3));
        table.truncate_from(Index(5));
        assert_eq!(table.term_at(Index(9)), Term(1));
        table.reset(Index(20), Term(7), Offset(200));
        assert_eq!((table.term_at(Index(19)), table.term_at(Index(20))), (Term::ZERO, Term(7)));
    }
}
