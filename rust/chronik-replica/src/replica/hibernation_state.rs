//! The hibernation state of one replica. `hibernation` decides when it changes.

/// Whether a replica is hibernating, and for how long its group has been quiet.
#[derive(Debug, Default)]
pub(super) struct HibernationState {
    is_hibernating: bool,
    quiet_ticks: usize,
    /// The time of the first of the consecutive quiet ticks.
    quiet_since_ms: u64,
    /// Whether a client has used the group since it last hibernated.
    in_use: bool,
    /// Whether the group has been quiet for long enough to hibernate at the end of the next turn.
    due: bool,
    /// Whether the election timer has missed the ticks of a hibernation, and no leader has restarted it since.
    is_election_timer_behind: bool,
}

impl HibernationState {
    pub(super) fn is_hibernating(&self) -> bool {
        self.is_hibernating
    }

    pub(super) fn mark_in_use(&mut self) {
        self.in_use = true;
    }

    pub(super) fn reset_quiet_ticks(&mut self) {
        self.quiet_ticks = 0;
    }

    /// Ends hibernation. Returns whether the replica was hibernating.
    pub(super) fn wake(&mut self) -> bool {
        std::mem::take(&mut self.is_hibernating)
    }

    pub(super) fn is_in_use(&self) -> bool {
        self.in_use
    }

    /// Counts a tick without activity. Returns the number of consecutive quiet ticks.
    pub(super) fn record_quiet_tick(&mut self, now_ms: u64) -> usize {
        if self.quiet_ticks == 0 {
            self.quiet_since_ms = now_ms;
        }
        self.quiet_ticks += 1;
        self.quiet_ticks
    }

    pub(super) fn quiet_ticks(&self) -> usize {
        self.quiet_ticks
    }

    /// Returns the time since the first of the consecutive quiet ticks.
    pub(super) fn quiet_ms(&self, now_ms: u64) -> u64 {
        now_ms.saturating_sub(self.quiet_since_ms)
    }

    /// Schedules hibernation for the end of the next turn.
    pub(super) fn set_due(&mut self) {
        self.due = true;
    }

    pub(super) fn take_due(&mut self) -> bool {
        std::mem::take(&mut self.due)
    }

    pub(super) fn is_election_timer_behind(&self) -> bool {
        self.is_election_timer_behind
    }

    pub(super) fn mark_election_timer_current(&mut self) {
        self.is_election_timer_behind = false;
    }

    pub(super) fn hibernate(&mut self) {
        *self = HibernationState { is_hibernating: true, is_election_timer_behind: true, ..Self::default() };
    }
}
