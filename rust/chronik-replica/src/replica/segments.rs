//! Schedules the background jobs that write the index files of segments and verify the segments that recovery
//! skipped (see `host/log_tasks`).
//!
//! A replica that finds corrupt records reports their file and keeps running. The broker has the file repaired, or
//! stops the replica in order to replace it.

use std::fmt::Display;

use chronik_log::{Index, LogError, PartitionLog, ScrubFile, SegmentJob, SegmentJobReport};

use super::Replica;
use super::disk_budget::is_disk_full_or_transient;
use super::raft_member::RaftMember;
use crate::limits;
use crate::shared::{Environment, Shared, SuspectFile, WorkQueues};

/// The log's last index at the time `since_ms`. A later check uses it to find the entries that are old enough
/// to be written to a segment's index file.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct LastIndexSample {
    last_index: Index,
    since_ms: u64,
}

impl LastIndexSample {
    /// Takes the first sample. Entries that were in the log when it was opened may be indexed immediately.
    pub(super) fn at_open(member: &mut RaftMember, env: &Environment) -> LastIndexSample {
        let opened_at = member.log().last_index();
        member.log_mut().set_settled_through(opened_at);
        LastIndexSample { last_index: opened_at, since_ms: env.now_ms }
    }
}

impl Replica {
    /// Lets the log index the entries up to the previous sample once that is `WRITEBACK_WAIT_MS` old, and
    /// takes a new sample.
    ///
    /// An index file requires a synced segment. In a log without fsync, the delay gives the operating system
    /// time to write the segment back by itself. It also avoids indexing the active segment repeatedly while
    /// it is being appended to.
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

    /// Returns the next indexing or verification job, if there is one.
    pub(crate) fn take_segment_job(&self) -> Option<SegmentJob> {
        let mut job = self.log().begin_segment_job().filter(|_| !self.member.is_stopped())?;
        if job.needs_snapshot() && self.applied_index() > Index::ZERO {
            job.set_snapshot(self.build_snapshot());
        }
        Some(job)
    }

    /// Writes the missing index files synchronously, for a host that is shutting down. Stops when
    /// `should_continue` returns false, because each file may require a sync of its segment.
    pub(crate) fn write_missing_indexes(&mut self, should_continue: &dyn Fn() -> bool, shared: &mut Shared) {
        self.run_snapshot_jobs(shared);
        if self.member.is_stopped() {
            return;
        }
        self.member.log_mut().set_settled_through(Index(u64::MAX));
        while should_continue()
            && let Some(mut job) = self.take_segment_job().filter(|job| !job.is_verification())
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

    /// Handles the result of a segment job. After a transient error, the job is retried when indexing is next
    /// scheduled.
    pub(crate) fn on_segment_job_done(&mut self, report: SegmentJobReport, shared: &mut Shared) {
        let member = &mut self.member;
        if member.is_stopped() {
            return;
        }
        let is_verification = report.is_verified();
        match member.log_mut().finish_segment_job(report) {
            Ok(()) => {
                let counters = &shared.env.counters;
                if is_verification { &counters.segments_checked } else { &counters.segments_indexed }
                    .increment();
                request_segment_job(member, &mut shared.queues);
                self.request_snapshot_job(shared);
            }
            Err(error) if is_disk_full_or_transient(&error) => {
                member.disk_budget.record_disk_full(&shared.env)
            }
            Err(error) => {
                if !self.report_if_suspect(&error, shared) {
                    self.stop_on_log_error("maintenance of a closed segment failed", &error, shared);
                }
            }
        }
    }

    /// Reports the file of `error` for repair, if it is one of the log's files with records. Returns whether it is.
    pub(crate) fn report_if_suspect(&mut self, error: &LogError, shared: &mut Shared) -> bool {
        let Some(file) = error.corrupt_file().and_then(|path| self.log().file_at(path)) else { return false };
        self.report_suspect(file, false, shared);
        // The broker collects reports after a turn.
        shared.queues.mark_dirty(self.key());
        true
    }

    pub(super) fn report_suspect(&self, file: ScrubFile, blocks_raft: bool, shared: &mut Shared) {
        shared.env.counters.damage_refusals.increment();
        shared.outbox.suspect_files.insert(SuspectFile { key: self.key(), file, blocks_raft });
    }

    /// Repairs a `fault` that scrubbing found if that needs no other replica, and returns whether it did.
    pub(crate) fn repair_log(
        &mut self,
        repair: impl FnOnce(&mut PartitionLog) -> Result<bool, LogError>,
        shared: &mut Shared,
    ) -> bool {
        repair(self.member.log_mut()).unwrap_or_else(|error| {
            if !error.is_transient() {
                self.stop_as_corrupt(&format!("cannot rewrite a corrupt file: {error}"), shared);
            }
            false
        })
    }

    /// Whether the last write has failed for lack of disk space.
    pub fn lacks_disk_space(&self) -> bool {
        self.member.disk_budget.was_disk_full
    }

    /// Overwrites a corrupt part of a file, and returns whether it did. Refilling a lost segment counts as a copy.
    pub(crate) fn overwrite(
        &mut self,
        job: &chronik_log::ScrubJob,
        part: &chronik_log::CorruptPart,
        copy: &bytes::Bytes,
        shared: &mut Shared,
    ) -> bool {
        let budget = self.member.disk_budget;
        let written = self
            .member
            .log_mut()
            .overwrite(job, part, copy, |bytes| budget.has_space_to_copy(bytes, &shared.env));
        self.repair_log(|_| written, shared)
    }

    /// Stops the replica after a log error. If a file is corrupt or missing, also requests the replica's
    /// replacement.
    pub(super) fn stop_on_log_error(&mut self, failure: &str, error: &LogError, shared: &mut Shared) {
        let reason = format!("{failure}: {error}");
        if error.corrupt_file().is_some() {
            self.stop_as_corrupt(&reason, shared);
        } else {
            self.stop(reason, shared);
        }
    }

    /// Stops the replica permanently because acknowledged data cannot be read, and requests its replacement.
    /// The index files are deleted, so that the next recovery scans every segment.
    pub(crate) fn stop_as_corrupt(&mut self, error: &impl Display, shared: &mut Shared) {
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

/// Requests a segment job if the log may need one.
pub(super) fn request_segment_job(member: &RaftMember, queues: &mut WorkQueues) {
    if !member.is_stopped() && member.log().may_need_segment_job() {
        queues.closed_segments.insert(member.key());
    }
}
