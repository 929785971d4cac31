//! The relations between a replica's indexes, offsets and terms, which hold after every turn and every applied batch
//! of entries. They are asserted in every build. The host catches the panic of a violation and stops only that
//! replica, which keeps its files.

use chronik_mutants::{Mutant, is_injected};

use super::Replica;

impl Replica {
    /// Asserts the invariants. A stopped replica is exempt, because it may have stopped in the middle of a change.
    pub(super) fn assert_invariants(&self) {
        if self.member.is_stopped() {
            return;
        }
        let (member, log) = (&self.member, self.log());
        let (applied, committed, last) = (member.applied_index(), member.commit_index(), member.last_index());
        assert!(applied <= committed, "applied index {applied} is above commit index {committed}");
        assert!(committed <= last, "commit index {committed} is above last index {last}");
        assert!(member.persisted_index() <= last, "persisted index is above last index {last}");
        assert!(applied <= log.last_index(), "entry {applied} was applied before it was written");
        assert!(member.applied_term() <= member.term(), "entry {applied} is from a future term");
        assert!(log.hard_state().term <= member.term(), "term {} is below the stored one", member.term());

        let (start, high_watermark, end) = (log.log_start(), self.high_watermark, log.log_end());
        assert!(high_watermark <= end, "high watermark {high_watermark} is above log end offset {end}");
        // After a restart, the stored log start offset can be ahead until the log has been applied again.
        if member.is_established_leader() {
            let stable = self.last_stable_offset();
            assert!(start <= stable, "log start offset {start} is above last stable offset {stable}");
            assert!(
                stable <= high_watermark || is_injected(Mutant::UncommittedVisible),
                "last stable offset {stable} is above {high_watermark}"
            );
        }
    }
}
