//! Snapshots are stored, and the files of dropped segments removed, by a job that runs elsewhere (see
//! `host/log_tasks`); with [`SyncMode::Inline`], at once.

use chronik_log::{LogError, SnapshotJob, SnapshotReport};

use super::raft_member::RaftMember;
use super::room::is_disk_full;
use super::{Replica, segments};
use crate::config::SyncMode;
use crate::shared::Shared;

/// Sees to what the log has left for a job.
///
/// # Errors
/// The disk has failed: the replica must stop.
pub(super) fn see_to_job(member: &mut RaftMember, shared: &mut Shared) -> Result<(), LogError> {
    if member.is_stopped() || !member.log().wants_snapshot_job() {
        return Ok(());
    }
    if shared.config.sync == SyncMode::Inline {
        return run_jobs(member, shared);
    }
    shared.snapshotting.insert(member.key());
    Ok(())
}

/// The log was just opened: the last process may have ended before it dropped what it could.
///
/// # Errors
/// The disk has failed.
pub(super) fn resume(member: &mut RaftMember, shared: &mut Shared) -> Result<(), LogError> {
    if let Err(error) = member.log_mut().drop_segments_below_log_start() {
        wait_if_full(error, member, shared)?;
    }
    see_to_job(member, shared)
}

/// [`see_to_job`], and stops the replica if it must.
pub(crate) fn want_job(replica: &mut Replica, shared: &mut Shared) {
    let seen = see_to_job(&mut replica.member, shared);
    stop_on_error(replica, seen, shared);
}

/// The job, if there is something to do.
pub(crate) fn take_job(replica: &mut Replica) -> Option<SnapshotJob> {
    if replica.member.is_stopped() { None } else { replica.member.log_mut().begin_snapshot_job() }
}

/// The job ended. What it could not do for the time being is tried when the log is next looked at.
pub(crate) fn on_done(replica: &mut Replica, report: SnapshotReport, shared: &mut Shared) {
    let member = &mut replica.member;
    if member.is_stopped() {
        return;
    }
    let finished = match member.log_mut().finish_snapshot_job(report) {
        Ok(()) => see_to_job(member, shared),
        Err(error) => wait_if_full(error, member, shared),
    };
    stop_on_error(replica, finished, shared);
}

/// Does all of it at once: for a host that is about to end.
pub(super) fn run_now(replica: &mut Replica, shared: &mut Shared) {
    if !replica.member.is_stopped() {
        let finished = run_jobs(&mut replica.member, shared);
        stop_on_error(replica, finished, shared);
    }
}

fn run_jobs(member: &mut RaftMember, shared: &Shared) -> Result<(), LogError> {
    member.log_mut().run_snapshot_jobs().or_else(|error| wait_if_full(error, member, shared))
}

fn wait_if_full(error: LogError, member: &mut RaftMember, shared: &Shared) -> Result<(), LogError> {
    if !is_disk_full(&error) {
        return Err(error);
    }
    member.room.note_full(shared);
    Ok(())
}

fn stop_on_error(replica: &mut Replica, result: Result<(), LogError>, shared: &mut Shared) {
    if let Err(error) = result {
        segments::stop_after(replica, "cannot save snapshot or delete old segments", &error, shared);
    }
}
