//! Segments get their index files, and what opening the log passed over is checked, by jobs that run elsewhere (see
//! `host/log_tasks`). A replica whose data is damaged stops, and its node sees to it that another takes its place.

use std::fmt::Display;

use chronik_log::{Index, LogError, SegmentJob, SegmentReport};
use chronik_wire::level::Level;

use super::raft_member::RaftMember;
use super::room::is_disk_full;
use super::{Replica, apply, snapshots, stop};
use crate::limits;
use crate::shared::Shared;

/// What was written last when the log was last looked at.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Rest {
    last_index: Index,
    since_ms: u64,
}

impl Rest {
    /// What was there when the log was opened is old enough.
    pub(super) fn begin(member: &mut RaftMember, shared: &Shared) -> Rest {
        let opened_at = member.log().last_index();
        member.log_mut().rest_behind(opened_at);
        Rest { last_index: opened_at, since_ms: shared.now_ms }
    }
}

/// Index files wait until nobody writes, and in a log that does not sync until the operating system has written the
/// segments by itself.
pub(super) fn look_at_rest(replica: &mut Replica, shared: &mut Shared) {
    let rested_ms = shared.now_ms.saturating_sub(replica.rest.since_ms);
    if rested_ms >= limits::REST_MS {
        let last_index = replica.log().last_index();
        let rested = std::mem::replace(&mut replica.rest, Rest { last_index, since_ms: shared.now_ms });
        replica.member.log_mut().rest_behind(rested.last_index);
        want_job(&replica.member, shared);
    }
}

/// Asks for a job, should there be anything to do.
pub(super) fn want_job(member: &RaftMember, shared: &mut Shared) {
    if !member.is_stopped() && member.log().may_want_segment_job() {
        shared.closed_segments.insert(member.key());
    }
}

/// The next thing to do.
pub(crate) fn take_job(replica: &Replica, level: Level) -> Option<SegmentJob> {
    let mut job = replica.log().begin_segment_job().filter(|_| !replica.member.is_stopped())?;
    if job.wants_state() && replica.applied() > Index::ZERO {
        job.store_state(apply::snapshot(replica, level));
    }
    Some(job)
}

/// Writes the index files that the log lacks, at once, as far as `goes_on` lets it: each may have to sync its
/// segment.
pub(crate) fn index_log(replica: &mut Replica, goes_on: &dyn Fn() -> bool, shared: &mut Shared) {
    snapshots::run_now(replica, shared);
    if replica.member.is_stopped() {
        return;
    }
    replica.member.log_mut().rest_behind(Index(u64::MAX));
    while goes_on()
        && let Some(mut job) = take_job(replica, shared.level).filter(|job| !job.is_check())
    {
        let Some(report) = job.step(u64::MAX) else { return };
        let is_done = report.is_done();
        on_done(replica, report, shared);
        if !is_done {
            return;
        }
        snapshots::run_now(replica, shared);
    }
}

/// A job ended. What it could not do for the time being is tried when the log rests again.
pub(crate) fn on_done(replica: &mut Replica, report: SegmentReport, shared: &mut Shared) {
    let member = &mut replica.member;
    if member.is_stopped() {
        return;
    }
    let is_checked = report.is_checked();
    match member.log_mut().finish_segment_job(report) {
        Ok(()) => {
            let counters = &shared.counters;
            if is_checked { &counters.segments_checked } else { &counters.segments_indexed }.increment();
            want_job(member, shared);
            snapshots::want_job(replica, shared);
        }
        Err(error) if is_disk_full(&error) => member.room.note_full(shared),
        Err(error) if error.is_passing() => {
            tracing::warn!(key = ?member.key(), node = %member.node(), %error, "segment maintenance postponed");
        }
        Err(error) => stop_after(replica, "maintenance of a closed segment failed", &error, shared),
    }
}

/// A reader met damage: if it lies in a closed segment, a job makes sure of it.
pub(crate) fn recheck(replica: &mut Replica, file: &str, shared: &mut Shared) {
    if !replica.member.is_stopped() && replica.member.log_mut().recheck(file) {
        shared.closed_segments.insert(replica.key());
    }
}

/// Stops after an error of the log. If a file is corrupt or missing, the replica is to be replaced.
pub(super) fn stop_after(replica: &mut Replica, failure: &str, error: &LogError, shared: &mut Shared) {
    let reason = format!("{failure}: {error}");
    if error.corrupt_file().is_some() {
        stop_damaged(replica, &reason, shared);
    } else {
        stop(replica, reason, shared);
    }
}

/// Stops for good, since what was promised cannot be read. The next opening reads all of it again.
pub(super) fn stop_damaged(replica: &mut Replica, error: &impl Display, shared: &mut Shared) {
    if replica.member.is_stopped() {
        return;
    }
    shared.counters.damage_refusals.increment();
    let member = &mut replica.member;
    if let Err(error) = member.log_mut().remove_index_files() {
        tracing::warn!(
            key = ?member.key(),
            node = %member.node(),
            %error,
            "cannot delete the index files of a corrupt log"
        );
    }
    stop(replica, error.to_string(), shared);
    shared.damaged.push(replica.key());
    // The broker collects corrupt replicas after a turn.
    shared.mark_dirty(replica.key());
}
