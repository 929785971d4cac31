//! Schedules the background job that stores snapshots and deletes the files of dropped segments (see
//! `host/log_tasks`). With [`SyncMode::Inline`], the job runs immediately instead.

use chronik_log::{LogError, SnapshotJob, SnapshotJobReport};

use super::Replica;
use super::disk_budget::is_disk_full_or_transient;
use super::raft_member::RaftMember;
use crate::config::SyncMode;
use crate::shared::{Environment, Shared, WorkQueues};

/// Requests a snapshot job if the log needs one, or runs it with [`SyncMode::Inline`].
///
/// # Errors
/// Returns an error if the disk has failed. The replica must then stop.
pub(super) fn schedule_snapshot_job(
    member: &mut RaftMember,
    env: &Environment,
    queues: &mut WorkQueues,
) -> Result<(), LogError> {
    if member.is_stopped() || !member.log().needs_snapshot_job() {
        return Ok(());
    }
    if env.config.sync == SyncMode::Inline {
        return run_jobs(member, env);
    }
    queues.snapshotting.insert(member.key());
    Ok(())
}

/// Drops the segments below the log start offset after the log was opened. The previous process may have
/// exited before it deleted them.
///
/// # Errors
/// Returns an error if the disk has failed.
pub(super) fn resume_segment_deletion(
    member: &mut RaftMember,
    env: &Environment,
    queues: &mut WorkQueues,
) -> Result<(), LogError> {
    if let Err(error) = member.log_mut().drop_segments_below_log_start() {
        tolerate_full_disk(error, member, env)?;
    }
    schedule_snapshot_job(member, env, queues)
}

impl Replica {
    /// Calls [`schedule_snapshot_job`], and stops the replica if that fails.
    pub(crate) fn request_snapshot_job(&mut self, shared: &mut Shared) {
        let result = schedule_snapshot_job(&mut self.member, &shared.env, &mut shared.queues);
        self.stop_on_snapshot_error(result, shared);
    }

    /// Returns the next snapshot job, if there is one.
    pub(crate) fn take_snapshot_job(&mut self) -> Option<SnapshotJob> {
        if self.member.is_stopped() { None } else { self.member.log_mut().begin_snapshot_job() }
    }

    /// Handles the result of a snapshot job. After a transient error, the next periodic check retries the
    /// job.
    pub(crate) fn on_snapshot_job_done(&mut self, report: SnapshotJobReport, shared: &mut Shared) {
        let member = &mut self.member;
        if member.is_stopped() {
            return;
        }
        let finished = match member.log_mut().finish_snapshot_job(report) {
            Ok(()) => schedule_snapshot_job(member, &shared.env, &mut shared.queues),
            Err(error) => tolerate_full_disk(error, member, &shared.env),
        };
        self.stop_on_snapshot_error(finished, shared);
        self.continue_compaction(&mut shared.queues);
    }

    /// Runs all pending snapshot jobs synchronously, for a host that is shutting down.
    pub(super) fn run_snapshot_jobs(&mut self, shared: &mut Shared) {
        if !self.member.is_stopped() {
            let finished = run_jobs(&mut self.member, &shared.env);
            self.stop_on_snapshot_error(finished, shared);
        }
    }

    fn stop_on_snapshot_error(&mut self, result: Result<(), LogError>, shared: &mut Shared) {
        if let Err(error) = result {
            self.stop_on_log_error("cannot save snapshot or delete old segments", &error, shared);
        }
    }
}

fn run_jobs(member: &mut RaftMember, env: &Environment) -> Result<(), LogError> {
    member.log_mut().run_snapshot_jobs().or_else(|error| tolerate_full_disk(error, member, env))
}

fn tolerate_full_disk(error: LogError, member: &mut RaftMember, env: &Environment) -> Result<(), LogError> {
    if !is_disk_full_or_transient(&error) {
        return Err(error);
    }
    member.disk_budget.record_disk_full(env);
    Ok(())
}
