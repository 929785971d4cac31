//! Segments get their index files, and what opening the log passed over is checked, by jobs that run elsewhere (see
//! `host/log_tasks`). A replica whose data is damaged stops, and its node sees to it that another takes its place.

use std::fmt::Display;

use chronik_log::{Index, LogError, SegmentJob, SegmentJobReport};
use chronik_wire::level::Level;

use super::Replica;
use super::disk_budget::is_disk_full;
use super::raft_member::RaftMember;
use crate::limits;
use crate::shared::{Environment, Shared, WorkQueues};

/// What was written last when the log was last looked at.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct LastIndexSample {
    last_index: Index,
    since_ms: u64,
}

impl LastIndexSample {
    /// What was there when the log was opened is old enough.
    pub(super) fn at_open(member: &mut RaftMember, env: &Environment) -> LastIndexSample {
        let opened_at = member.log().last_index();
        member.log_mut().set_settled_through(opened_at);
        LastIndexSample { last_index: opened_at, since_ms: env.now_ms }
    }
}

impl Replica {
    /// Index files wait until nobody writes, and in a log that does not sync until the operating system has written the
    /// segments by itself.
    pub(super) fn schedule_delayed_indexing(&mut self, env: &Environment, queues: &mut WorkQueues) {
        let elapsed_ms = env.now_ms.saturating_sub(self.last_index_sample.since_ms);
        if elapsed_ms >= limits::WRITEBACK_WAIT_MS {
            let last_index = self.log().last_index();
            let previous = std::mem::replace(
                &mut self.last_index_sample,
                LastIndexSample { last_index, since_ms: env.now_ms },
            );
            self.member.log_mut().set_settled_through(previous.last_index);
            request_segment_job(&self.member, queues);
        }
    }

    /// The next thing to do.
    pub(crate) fn take_segment_job(&self, level: Level) -> Option<SegmentJob> {
        let mut job = self.log().begin_segment_job().filter(|_| !self.member.is_stopped())?;
        if job.needs_snapshot() && self.applied() > Index::ZERO {
            job.set_snapshot(self.snapshot(level));
        }
        Some(job)
    }

    /// Writes the index files that the log lacks, at once, as far as `should_continue` lets it: each may have to sync its
    /// segment.
    pub(crate) fn write_missing_indexes(&mut self, should_continue: &dyn Fn() -> bool, shared: &mut Shared) {
        self.run_snapshot_jobs(shared);
        if self.member.is_stopped() {
            return;
        }
        self.member.log_mut().set_settled_through(Index(u64::MAX));
        while should_continue()
            && let Some(mut job) =
                self.take_segment_job(shared.env.level).filter(|job| !job.is_verification())
        {
            let Some(report) = job.step(u64::MAX) else { return };
            let is_done = report.is_ok();
            self.on_segment_job_done(report, shared);
            if !is_done {
                return;
            }
            self.run_snapshot_jobs(shared);
        }
    }

    /// A job ended. What it could not do for the time being is tried when the log rests again.
    pub(crate) fn on_segment_job_done(&mut self, report: SegmentJobReport, shared: &mut Shared) {
        let member = &mut self.member;
        if member.is_stopped() {
            return;
        }
        let is_checked = report.is_verified();
        match member.log_mut().finish_segment_job(report) {
            Ok(()) => {
                let counters = &shared.env.counters;
                if is_checked { &counters.segments_checked } else { &counters.segments_indexed }.increment();
                request_segment_job(member, &mut shared.queues);
                self.request_snapshot_job(shared);
            }
            Err(error) if is_disk_full(&error) => member.disk_budget.record_disk_full(&shared.env),
            Err(error) if error.is_transient() => {
                tracing::warn!(key = ?member.key(), node = %member.node(), %error, "segment maintenance postponed");
            }
            Err(error) => self.stop_on_log_error("maintenance of a closed segment failed", &error, shared),
        }
    }

    /// A reader met damage: if it lies in a closed segment, a job makes sure of it.
    pub(crate) fn recheck_segment(&mut self, file: &str, queues: &mut WorkQueues) {
        if !self.member.is_stopped() && self.member.log_mut().schedule_verification(file) {
            queues.closed_segments.insert(self.key());
        }
    }

    /// Stops after an error of the log. If a file is corrupt or missing, the replica is to be replaced.
    pub(super) fn stop_on_log_error(&mut self, failure: &str, error: &LogError, shared: &mut Shared) {
        let reason = format!("{failure}: {error}");
        if error.corrupt_file().is_some() {
            self.stop_corrupt(&reason, shared);
        } else {
            self.stop(reason, shared);
        }
    }

    /// Stops for good, since what was promised cannot be read. The next opening reads all of it again.
    pub(super) fn stop_corrupt(&mut self, error: &impl Display, shared: &mut Shared) {
        if self.member.is_stopped() {
            return;
        }
        shared.env.counters.damage_refusals.increment();
        let member = &mut self.member;
        if let Err(error) = member.log_mut().remove_index_files() {
            tracing::warn!(
                key = ?member.key(),
                node = %member.node(),
                %error,
                "cannot delete the index files of a corrupt log"
            );
        }
        self.stop(error.to_string(), shared);
        shared.outbox.corrupt_replicas.push(self.key());
        // The broker collects corrupt replicas after a turn.
        shared.queues.mark_dirty(self.key());
    }
}

/// Asks for a job, should there be anything to do.
pub(super) fn request_segment_job(member: &RaftMember, queues: &mut WorkQueues) {
    if !member.is_stopped() && member.log().may_need_segment_job() {
        queues.closed_segments.insert(member.key());
    }
}
