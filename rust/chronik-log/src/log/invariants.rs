//! The relations between the parts of a log. Every operation that changes entries or their bounds ends with this
//! check.

use super::PartitionLog;

impl PartitionLog {
    /// Asserts the invariants. Only the ends of the log are checked, so the cost is constant.
    pub(super) fn assert_invariants(&self) {
        let (state, last, dir) = (self.state.get(), self.last_index(), self.dir_name());
        assert!(state.first_index <= last.next(), "{dir} begins after its last index {last}: {state:?}");
        assert!(state.hard.commit <= last, "{dir} is committed past its last index {last}: {state:?}");
        assert!(state.synced_through <= last, "{dir} is synced past its last index {last}: {state:?}");
        let end = self.log_end();
        assert!(state.log_start <= end, "{dir} starts after its end offset {end}: {state:?}");

        let segments = self.segments.all();
        if let Some((oldest, newest)) = segments.first().zip(segments.last()) {
            assert_eq!(oldest.first_index, state.first_index, "{dir} must begin with its oldest segment");
            assert_eq!(
                (newest.last_index(), newest.end_offset),
                (last, end),
                "{dir} must end with its newest segment"
            );
        }
        if let [.., previous, newest] = segments {
            assert_eq!(
                (previous.next_index, previous.end_offset),
                (newest.first_index, newest.base_offset),
                "the segments of {dir} must be contiguous"
            );
        }
    }
}
