//! Periodic log maintenance. The leader proposes control entries that move the log start offset for
//! retention, expire idle producers and start a compaction, so that all replicas perform the same cleanup.

use chronik_log::compaction::CompactionRules;
use chronik_mutants::{Mutant, is_injected};
use chronik_wire::types::Offset;

use super::Replica;
use crate::entry::Control;
use crate::error::ReplicaError;
use crate::shared::{Environment, ExpiredRecords, Outbox, Shared, WorkQueues};

/// The extent of a cleanup that a test waits for.
#[derive(Clone, Copy, Debug)]
pub struct Cleanup {
    /// The cleanup is complete when the records below this offset have been processed. Later records must not
    /// prolong it: after a test has advanced the clock, every new record may already be past its retention
    /// time.
    pub end: Offset,
    /// Whether to compact regardless of the age of the active segment and the dirty ratio.
    pub is_forced: bool,
}

impl Replica {
    /// Proposes a new log start offset, which takes effect when its entry is applied.
    pub(crate) fn move_log_start(
        &mut self,
        to: Offset,
        env: &Environment,
        queues: &mut WorkQueues,
    ) -> Result<(), ReplicaError> {
        self.member.require_leader()?;
        if to > self.high_watermark {
            let (key, high_watermark) = (self.key(), self.high_watermark);
            return Err(ReplicaError::LogStartAboveEnd { key, to, high_watermark });
        }
        if to > self.log().log_start() {
            self.propose_control(Control::LogStart(to), env, queues);
        }
        Ok(())
    }

    /// Moves only this replica's log start offset to the high watermark, so that its segments are dropped as soon
    /// as a snapshot is stored.
    pub(crate) fn replace_entries_with_snapshot(&mut self, shared: &mut Shared) {
        self.unwritten_log_start = Some(self.high_watermark);
        match self.write_log_start(&shared.env, &mut shared.queues) {
            Ok(()) => self.save_boundary_snapshot_or_stop(shared),
            Err(error) => self.stop_on_log_error("cannot move the log start offset", &error, shared),
        }
    }

    /// Runs the checks for retention, producer expiry and compaction, periodically or because a test has requested
    /// them.
    pub(crate) fn run_retention(&mut self, now_wall_ms: i64, is_requested: bool, shared: &mut Shared) {
        self.propose_due_retention(now_wall_ms, is_requested, shared);
        if self.member.is_established_leader() && self.log().needs_write_time() {
            let now_ms = shared.env.period_start_ms(now_wall_ms);
            let control = Control::WriteTime { below: self.high_watermark, now_ms };
            self.propose_control(control, &shared.env, &mut shared.queues);
        }
        self.run_compaction(now_wall_ms, shared);
    }

    fn propose_due_retention(&mut self, now_wall_ms: i64, is_requested: bool, shared: &mut Shared) {
        let retention_ms = self
            .settings
            .retention_ms
            .filter(|_| is_requested || !self.log().config().is_retention_on_request);
        self.propose_retention(now_wall_ms, retention_ms, shared);
    }

    /// Reports a log that exceeds `retention.bytes`, when a segment is closed. A fast producer could otherwise fill the
    /// disk, or memory, long before the next periodic check.
    pub(super) fn report_if_oversized(&self, outbox: &mut Outbox) {
        if self.member.is_established_leader() && self.log_start_for_size().is_some() {
            outbox.retention.oversized.insert(self.key());
        }
    }

    fn log_start_for_size(&self) -> Option<Offset> {
        self.log().log_start_after_retention(
            0,
            None,
            Some(self.settings.retention_bytes?),
            self.high_watermark,
        )
    }

    /// Proposes the deletion of the records that exceed `retention_ms` or `retention.bytes`.
    pub(crate) fn propose_retention(
        &mut self,
        now_wall_ms: i64,
        retention_ms: Option<u64>,
        shared: &mut Shared,
    ) {
        let retention_bytes = self.settings.retention_bytes;
        if !self.member.is_established_leader() || self.controls.is_log_start_pending(self.applied_index()) {
            return;
        }
        let Some(to) = self.log().log_start_after_retention(
            now_wall_ms,
            retention_ms,
            retention_bytes,
            self.high_watermark,
        ) else {
            return;
        };
        let (setting, limit) = if self.log_start_for_size() == Some(to) {
            ("retention.bytes", retention_bytes)
        } else {
            ("retention.ms", retention_ms)
        };
        let (key, offsets) = (self.key(), self.log().log_start()..to);
        shared.outbox.retention.expired.extend(limit.map(|limit| ExpiredRecords {
            key,
            offsets,
            setting,
            limit,
        }));
        self.propose_control(Control::LogStart(to), &shared.env, &mut shared.queues);
    }

    /// Retries postponed writes and requests pending background jobs.
    pub(crate) fn run_housekeeping(&mut self, shared: &mut Shared) {
        if self.member.is_stopped() {
            return self.report_stop(&mut shared.outbox);
        }
        if let Err(error) = self.write_log_start(&shared.env, &mut shared.queues) {
            return self.stop_on_log_error("cannot move the log start offset", &error, shared);
        }
        self.request_compaction_job(&mut shared.queues);
        self.schedule_delayed_indexing(&shared.env, &mut shared.queues);
        self.request_snapshot_job(shared);
    }

    /// Runs the housekeeping and, on a leader, proposes the producer expiry and the compaction that are due.
    pub(crate) fn run_compaction(&mut self, now_wall_ms: i64, shared: &mut Shared) {
        self.run_housekeeping(shared);
        self.propose_producer_expiry(now_wall_ms, shared);
        let Some(rules) = self.settings.compaction.filter(|_| self.member.is_established_leader()) else {
            return;
        };
        self.check_confirmation(now_wall_ms, shared);
        if self.has_unfinished_compaction() {
            return;
        }
        self.close_idle_segment(now_wall_ms, shared);
        let limit = self.last_stable_offset().min(self.isr_replicated_offset(&shared.env));
        self.propose_compaction(now_wall_ms, &rules, limit, &shared.env, &mut shared.queues);
    }

    /// Whether a compaction is proposed but not applied, or applied but not yet executed on this replica.
    fn has_unfinished_compaction(&self) -> bool {
        self.controls.is_compaction_pending(self.applied_index()) || self.pending_plan().is_some()
    }

    /// Whether this replica has executed every compaction that it has applied and, if it is the leader, no
    /// further one is due for its closed segments at this wall-clock time.
    pub fn is_compaction_caught_up(&self, now_wall_ms: i64) -> bool {
        let rules = self.settings.compaction.filter(|_| self.is_leader());
        let next_plan = |rules| {
            self.state.compaction.next_plan(self.log(), now_wall_ms, &rules, self.last_stable_offset())
        };
        !self.has_unfinished_compaction() && rules.and_then(next_plan).is_none()
    }

    /// Whether no control entry and no compaction is in flight.
    fn is_cleanup_idle(&self) -> bool {
        !self.controls.is_any_pending(self.applied_index()) && !self.has_unfinished_compaction()
    }

    /// Runs one step of a cleanup that a test waits for, and returns whether it is complete; see
    /// [`Host::run_cleanup_step`](crate::Host::run_cleanup_step).
    ///
    /// Unlike the periodic cleanup, it waits neither for a pause in the appends nor for a lagging follower,
    /// whose node the test may have frozen. Such a follower catches up from a snapshot.
    pub(crate) fn run_cleanup_step(
        &mut self,
        now_wall_ms: i64,
        Cleanup { end, is_forced }: Cleanup,
        shared: &mut Shared,
    ) -> bool {
        self.request_compaction_job(&mut shared.queues);
        if self.log().log_start() < end {
            // A forced cleanup is a request for compaction, not for retention.
            self.propose_due_retention(now_wall_ms, !is_forced, shared);
            self.propose_producer_expiry(now_wall_ms, shared);
        }
        let Some(mut rules) = self.settings.compaction.filter(|_| self.member.is_established_leader()) else {
            return self.is_cleanup_idle();
        };
        if self.log().active_segment_has_records_below(end) {
            match self.log().config().segment_ms {
                _ if is_forced => self.member.log_mut().roll(),
                Some(age_ms) => self.member.log_mut().roll_older_than(now_wall_ms, age_ms),
                None => {}
            }
        }
        if is_forced {
            rules = CompactionRules { min_dirty_millionths: 0, max_lag_ms: Some(0), ..rules };
        }
        self.save_boundary_snapshot_or_stop(shared);
        // A closed segment can be compacted only after its last entry is applied.
        if !self.is_cleanup_idle() || self.log().next_snapshot_boundary(self.applied_index()).is_some() {
            return false;
        }
        self.confirm_own_compaction(now_wall_ms, shared);
        let limit = self.last_stable_offset();
        self.propose_compaction(now_wall_ms, &rules, limit, &shared.env, &mut shared.queues);
        self.is_cleanup_idle()
    }

    fn propose_compaction(
        &mut self,
        now_wall_ms: i64,
        rules: &CompactionRules,
        limit: Offset,
        env: &Environment,
        queues: &mut WorkQueues,
    ) {
        let plan = self.state.compaction.next_plan(self.log(), now_wall_ms, rules, limit);
        if let Some(plan) = plan.filter(|_| !self.member.is_stopped()) {
            self.propose_control(Control::Compact { plan, now_ms: now_wall_ms }, env, queues);
        }
    }

    /// Closes the active segment if it is older than `segment.ms` and fully applied, so that the records of
    /// an idle partition can be compacted.
    fn close_idle_segment(&mut self, now_wall_ms: i64, shared: &mut Shared) {
        let Some(age_ms) = self.log().config().segment_ms else { return };
        if self.applied_index() != self.log().last_index() {
            return;
        }
        self.member.log_mut().roll_older_than(now_wall_ms, age_ms);
        self.save_boundary_snapshot_or_stop(shared);
    }

    /// Closes the active segment, so that its index moves to a file.
    pub(crate) fn close_active_segment(&mut self, shared: &mut Shared) {
        if !self.member.is_stopped() {
            self.member.log_mut().roll();
            self.save_boundary_snapshot_or_stop(shared);
        }
    }

    fn save_boundary_snapshot_or_stop(&mut self, shared: &mut Shared) {
        if let Err(error) = self.save_boundary_snapshot(shared) {
            self.stop_on_log_error("cannot save snapshot", &error, shared);
        }
    }

    /// Returns the offset up to which every ISR member has the log, including followers that are only
    /// suspected of being down. The periodic compaction stops there, so that a follower that lags slightly
    /// can still catch up from entries instead of a snapshot.
    fn isr_replicated_offset(&self, env: &Environment) -> Offset {
        let (member, applied) = (&self.member, self.applied_index());
        let lag_max_ms = self.settings.replica_lag_max_ms;
        let in_sync = member
            .other_members()
            .filter(|node| self.followers.isr.is_in_sync_or_suspected(*node, lag_max_ms, env.now_ms));
        let slowest = in_sync.map(|node| member.matched_index(node)).min().unwrap_or(applied).min(applied);
        self.log().offset_after_index(slowest).unwrap_or_else(|_| self.log().log_start())
    }

    pub(super) fn propose_control(&mut self, control: Control, env: &Environment, queues: &mut WorkQueues) {
        if let Control::LogStart(to) = control {
            assert!(to <= self.high_watermark, "a deletion up to offset {to} includes uncommitted records");
        }
        if is_injected(Mutant::LogStartMovedAlone) && matches!(control, Control::LogStart(_)) {
            let _ = self.apply_control(control.encode(), env, queues);
            return;
        }
        self.controls.enqueue(control);
        self.member.mark_dirty(queues);
    }
}
