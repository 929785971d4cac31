//! Snapshots are stored, and the files of dropped segments removed, by a job that runs elsewhere (see
//! `host/log_tasks`); with [`SyncMode::Inline`], at once.

use chronik_log::{LogError, SnapshotJob, SnapshotJobReport};

use super::Replica;
use super::disk_budget::is_disk_full;
use super::raft_member::RaftMember;
use crate::config::SyncMode;
use crate::shared::{Environment, Shared, WorkQueues};

/// Sees to what the log has left for a job.
///
/// # Errors
/// The disk has failed: the replica must stop.
pub(super) fn schedule_job(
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

/// The log was just opened: the last process may have ended before it dropped what it could.
///
/// # Errors
/// The disk has failed.
pub(super) fn resume_segment_deletion(
    member: &mut RaftMember,
    env: &Environment,
    queues: &mut WorkQueues,
) -> Result<(), LogError> {
    if let Err(error) = member.log_mut().drop_segments_below_log_start() {
        tolerate_full_disk(error, member, env)?;
    }
    schedule_job(member, env, queues)
}

impl Replica {
    /// Calls [`schedule_job`], and stops the replica if it must.
    pub(crate) fn request_snapshot_job(&mut self, shared: &mut Shared) {
        let result = schedule_job(&mut self.member, &shared.env, &mut shared.queues);
        self.stop_on_snapshot_error(result, shared);
    }

    /// The job, if there is something to do.
    pub(crate) fn take_snapshot_job(&mut self) -> Option<SnapshotJob> {
        if self.member.is_stopped() { None } else { self.member.log_mut().begin_snapshot_job() }
    }

    /// The job ended. What it could not do for the time being is tried when the log is next looked at.
    pub(crate) fn on_snapshot_job_done(&mut self, report: SnapshotJobReport, shared: &mut Shared) {
        let member = &mut self.member;
        if member.is_stopped() {
            return;
        }
        let finished = match member.log_mut().finish_snapshot_job(report) {
            Ok(()) => schedule_job(member, &shared.env, &mut shared.queues),
            Err(error) => tolerate_full_disk(error, member, &shared.env),
        };
        self.stop_on_snapshot_error(finished, shared);
    }

    /// Does all of it at once: for a host that is about to end.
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
    if !is_disk_full(&error) {
        return Err(error);
    }
    member.disk_budget.record_disk_full(env);
    Ok(())
}
