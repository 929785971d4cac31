//! What a leader proposes because time passed or the log grew: a new log start, the producers' clock, a compaction.

use chronik_log::compaction::CompactionRules;
use chronik_mutants::{Mutant, planted};
use chronik_wire::types::Offset;

use super::lead::must_lead;
use super::{Replica, apply, compact, segments, snapshots, stop};
use crate::entry::Control;
use crate::error::ReplicaError;
use crate::shared::Shared;

/// Proposes a new log start. Readable once the entry is applied.
pub(crate) fn move_log_start(
    replica: &mut Replica,
    to: Offset,
    shared: &mut Shared,
) -> Result<(), ReplicaError> {
    must_lead(replica)?;
    if to > replica.high_watermark {
        let (key, high_watermark) = (replica.key(), replica.high_watermark);
        return Err(ReplicaError::LogStartAboveEnd { key, to, high_watermark });
    }
    if to > replica.log().log_start() {
        propose(replica, Control::LogStart(to), shared);
    }
    Ok(())
}

/// Retention, compaction and the producers' clock.
pub(crate) fn run_retention(replica: &mut Replica, now_wall_ms: i64, shared: &mut Shared) {
    drop_expired(replica, now_wall_ms, shared);
    run_compaction(replica, now_wall_ms, shared);
}

fn drop_expired(replica: &mut Replica, now_wall_ms: i64, shared: &mut Shared) {
    if !replica.member.is_confirmed() {
        return;
    }
    let settings = &replica.settings;
    let candidate = replica.log().retention_candidate(
        now_wall_ms,
        settings.retention_ms,
        settings.retention_bytes,
        replica.high_watermark,
    );
    let expiry_ms = i64::try_from(settings.producer_expiry_ms).unwrap_or(i64::MAX);
    propose_log_start(replica, candidate, shared);
    let interval_ms = (expiry_ms / 24).max(1);
    let producers = &replica.state.producers;
    let clock_is_due = now_wall_ms.saturating_sub(producers.clock_ms()) >= interval_ms;
    if producers.len() > 0 && clock_is_due && !replica.controls.is_producer_clock_pending(replica.applied()) {
        let may_expire = replica.log().config().allows_age(replica.settings.producer_expiry_ms, now_wall_ms);
        let forget_before_ms = if may_expire { now_wall_ms.saturating_sub(expiry_ms) } else { 0 };
        propose(replica, Control::ProducerClock { now_ms: now_wall_ms, forget_before_ms }, shared);
    }
}

/// Retention by size where a segment ends: a producer in a hurry fills a disk, or memory, long before the next
/// regular check.
pub(super) fn keep_to_size(replica: &mut Replica, shared: &mut Shared) {
    let limit_bytes = replica.settings.retention_bytes;
    if limit_bytes.is_none() || !replica.member.is_confirmed() {
        return;
    }
    let candidate = replica.log().retention_candidate(0, None, limit_bytes, replica.high_watermark);
    propose_log_start(replica, candidate, shared);
}

fn propose_log_start(replica: &mut Replica, candidate: Option<Offset>, shared: &mut Shared) {
    if let Some(to) = candidate.filter(|to| *to > replica.log().log_start())
        && !replica.controls.is_log_start_pending(replica.applied())
    {
        propose(replica, Control::LogStart(to), shared);
    }
}

/// Proposes to compact, if this replica leads and it is time; makes sure that what was decided is carried out.
pub(crate) fn run_compaction(replica: &mut Replica, now_wall_ms: i64, shared: &mut Shared) {
    if replica.member.is_stopped() {
        return stop::repeat_notice(replica, shared);
    }
    if let Err(error) = apply::write_log_start(replica, shared) {
        return segments::stop_after(replica, "cannot move the log start offset", &error, shared);
    }
    compact::want_job(replica, shared);
    segments::look_at_rest(replica, shared);
    snapshots::want_job(replica, shared);
    let Some(rules) = replica.settings.compaction.filter(|_| replica.member.is_confirmed()) else { return };
    if replica.is_compacting() {
        return;
    }
    close_idle_segment(replica, now_wall_ms, shared);
    let limit = replica.last_stable_offset().min(held_by_all(replica, shared));
    propose_compaction(replica, now_wall_ms, &rules, limit, shared);
}

impl Replica {
    /// Whether a compaction is proposed here, or decided and not carried out here yet.
    fn is_compacting(&self) -> bool {
        self.controls.is_compaction_pending(self.applied())
            || !self.state.compaction.is_carried_out(self.log())
    }

    /// Whether this replica has carried out every compaction that it has applied and, if it leads, no further one is
    /// due for its closed segments at this wall-clock time.
    pub fn is_compaction_caught_up(&self, now_wall_ms: i64) -> bool {
        let rules = self.settings.compaction.filter(|_| self.leads());
        let next_plan = |rules| {
            self.state.compaction.next_plan(self.log(), now_wall_ms, &rules, self.last_stable_offset())
        };
        !self.is_compacting() && rules.and_then(next_plan).is_none()
    }
}

/// The extent of a cleanup that a test waits for.
#[derive(Clone, Copy, Debug)]
pub struct Cleanup {
    /// The cleanup is over when the records below this offset are dealt with. Later records must not prolong it: after
    /// the clock has advanced, everything that a producer appends may be past its retention already.
    pub end: Offset,
    /// Whether to compact regardless of the age of the active segment and the dirty ratio.
    pub is_forced: bool,
}

/// One step of a cleanup that a test waits for; see [`Host::clean_up`](crate::Host::clean_up).
///
/// Unlike the periodic cleanup, it waits neither for a pause in the appends nor for a follower that lags, which may be
/// frozen. Such a follower catches up from a snapshot.
pub(crate) fn clean_up(
    replica: &mut Replica,
    now_wall_ms: i64,
    Cleanup { end, is_forced }: Cleanup,
    shared: &mut Shared,
) -> bool {
    compact::want_job(replica, shared);
    if replica.log().log_start() < end {
        drop_expired(replica, now_wall_ms, shared);
    }
    let is_idle =
        |replica: &Replica| !replica.controls.is_any_pending(replica.applied()) && !replica.is_compacting();
    let Some(mut rules) = replica.settings.compaction.filter(|_| replica.member.is_confirmed()) else {
        return is_idle(replica);
    };
    if replica.log().is_active_below(end) {
        match replica.log().config().segment_ms {
            _ if is_forced => replica.member.log_mut().roll(),
            Some(age_ms) => replica.member.log_mut().roll_older_than(now_wall_ms, age_ms),
            None => {}
        }
    }
    if is_forced {
        rules = CompactionRules { min_dirty_millionths: 0, max_lag_ms: Some(0), ..rules };
    }
    save_boundary(replica, shared);
    // A closed segment can be compacted only after its last entry is applied.
    if !is_idle(replica) || replica.log().wants_boundary_snapshot(replica.applied()).is_some() {
        return false;
    }
    let limit = replica.last_stable_offset();
    propose_compaction(replica, now_wall_ms, &rules, limit, shared);
    is_idle(replica)
}

fn propose_compaction(
    replica: &mut Replica,
    now_wall_ms: i64,
    rules: &CompactionRules,
    limit: Offset,
    shared: &mut Shared,
) {
    let plan = replica.state.compaction.next_plan(replica.log(), now_wall_ms, rules, limit);
    if let Some(plan) = plan.filter(|_| !replica.member.is_stopped()) {
        propose(replica, Control::Compact { plan, now_ms: now_wall_ms }, shared);
    }
}

/// A segment that nobody appends to any more is closed by age, so that what is in it can be compacted.
fn close_idle_segment(replica: &mut Replica, now_wall_ms: i64, shared: &mut Shared) {
    let Some(age_ms) = replica.log().config().segment_ms else { return };
    if replica.applied() != replica.log().last_index() {
        return;
    }
    replica.member.log_mut().roll_older_than(now_wall_ms, age_ms);
    save_boundary(replica, shared);
}

fn save_boundary(replica: &mut Replica, shared: &mut Shared) {
    if let Err(error) = apply::save_boundary(replica, shared) {
        segments::stop_after(replica, "cannot save snapshot", &error, shared);
    }
}

/// The offset up to which every member in sync holds the log. Beyond it nothing is compacted: whoever is only a
/// little behind goes on with entries.
fn held_by_all(replica: &Replica, shared: &Shared) -> Offset {
    let (member, applied) = (&replica.member, replica.applied());
    let lag_max_ms = replica.settings.replica_lag_max_ms;
    let in_sync =
        member.others().filter(|node| replica.followers.in_sync.awaits(*node, lag_max_ms, shared.now_ms));
    let slowest = in_sync.map(|node| member.matched(node)).min().unwrap_or(applied).min(applied);
    replica.log().offset_after_index(slowest).unwrap_or_else(|_| replica.log().log_start())
}

fn propose(replica: &mut Replica, control: Control, shared: &mut Shared) {
    if planted(Mutant::LogStartMovedAlone) && matches!(control, Control::LogStart(_)) {
        let _ = apply::apply_control(replica, control.encode(), shared);
        return;
    }
    replica.member.wake_up(shared);
    replica.controls.request(control);
    replica.member.mark_dirty(shared);
}
