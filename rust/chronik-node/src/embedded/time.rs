//! Advancing the broker clock, and waiting until the cluster reflects the new time.
//!
//! Tests: tests/api/test_advance.py.

use std::time::Instant;

use chronik_broker::{GroupControl, LocalCoordinator, UnfinishedTransaction};
use chronik_wire::types::PartitionKey;

use super::error::{ClusterError, timeout_error};
use super::quorums::{Quorums, await_coordinator_call, poll_until};
use super::runner::NodeRunner;
use super::{Cluster, log_cleanup};
use crate::limits;

impl Cluster {
    /// Advances the broker clock of all nodes by `by_ms`. Returns when expired sessions have ended, timed-out
    /// transactions have their abort markers, expired offsets are deleted, and retention and compaction have
    /// run. It does not wait for partitions without a quorum or for frozen nodes. Raft timers and request
    /// timeouts are not affected. Returns the step that has not finished in time, if any.
    ///
    /// # Errors
    /// The work did not finish within [`limits::DUE_WORK_TIMEOUT`] although no link or disk has a fault. The clock
    /// has advanced.
    pub fn advance_clock(&self, by_ms: i64) -> Result<Option<&'static str>, ClusterError> {
        let has_faults = self.runner.has_lasting_faults();
        let limit = if has_faults { limits::DUE_WORK_WITH_FAULTS_TIMEOUT } else { limits::DUE_WORK_TIMEOUT };
        // Wait for the coordinators before moving the clock. A coordinator restarts all timeouts when it
        // becomes active, so one that became active after the clock moved would expire nothing.
        let late_start = match await_coordinators(&self.runner, Instant::now() + limit) {
            Ok(None) => Some("the start of the coordinators"),
            Ok(Some(())) | Err(ClusterError::NoLiveNode) => None,
            Err(error) => return Err(error),
        };
        self.context.clock.advance(by_ms);
        let wall_ms = self.context.clock.wall_ms();
        // Run retention on leaders without a quorum too, which `run_due_work` skips. Their proposals take
        // effect if they keep their leadership. All nodes share the clock, so only their metadata must be current.
        let latest = self.nodes.latest_image().map(|image| image.offset);
        self.shards.run_on_all(move |shard| {
            for hosted in
                shard.hosted_nodes().iter().filter(|hosted| Some(hosted.state.image().offset) >= latest)
            {
                hosted.run_requested_retention(wall_ms);
            }
        })?;
        match run_due_work(&self.runner, wall_ms, Instant::now() + limit) {
            Ok(Some(unfinished)) if !has_faults => {
                Err(timeout_error(unfinished, limit, "the clock has advanced; check the node logs"))
            }
            Ok(unfinished) => Ok(late_start.or(unfinished)),
            Err(ClusterError::NoLiveNode) => Ok(None),
            Err(error) => Err(error),
        }
    }
}

fn await_coordinators(runner: &NodeRunner, deadline: Instant) -> Result<Option<()>, ClusterError> {
    poll_until(runner, deadline, |quorums| {
        let mut keys = LocalCoordinator::consumer_offsets_partitions(&quorums.image);
        keys.extend(LocalCoordinator::transaction_state_partitions(&quorums.image));
        let is_ready = |key: PartitionKey| !quorums.has_quorum(key) || quorums.coordinator(key).is_some();
        Ok(keys.into_iter().all(is_ready).then_some(()))
    })
}

/// Runs the work that is due at `wall_ms`, and returns the step that had not finished by `deadline`, if any.
/// Transactions come first, because an open transaction holds back both the expiry of its offsets and
/// compaction.
fn run_due_work(
    runner: &NodeRunner,
    wall_ms: i64,
    deadline: Instant,
) -> Result<Option<&'static str>, ClusterError> {
    let image = runner.nodes.latest_image().ok_or(ClusterError::NoLiveNode)?;
    for key in LocalCoordinator::transaction_state_partitions(&image) {
        if await_timeout_aborts(runner, key, deadline)?.is_none() {
            return Ok(Some("the abort of timed-out transactions"));
        }
    }
    for key in LocalCoordinator::consumer_offsets_partitions(&image) {
        if expire_sessions_and_offsets(runner, key, deadline)?.is_none() {
            return Ok(Some("the expiry of sessions and offsets"));
        }
    }
    Ok(log_cleanup::run_due_cleanup(runner, wall_ms, deadline)?
        .is_none()
        .then_some("retention and compaction"))
}

/// Waits until the coordinator of `key` has aborted its timed-out transactions. Only the aborts in the first
/// response are awaited, so that a producer that keeps aborting does not prolong the wait.
fn await_timeout_aborts(
    runner: &NodeRunner,
    key: PartitionKey,
    deadline: Instant,
) -> Result<Option<()>, ClusterError> {
    let mut awaited: Option<Vec<UnfinishedTransaction>> = None;
    poll_until(runner, deadline, |quorums| {
        let Some(coordinator) = quorums.coordinator(key) else {
            return Ok((!quorums.has_quorum(key)).then_some(()));
        };
        let Some(aborting) = await_coordinator_call(runner, deadline, coordinator.aborting_transactions())?
        else {
            return Ok(None);
        };
        let awaited = awaited.get_or_insert_with(|| aborting.clone());
        awaited
            .retain(|transaction| aborting.contains(transaction) && can_write_markers(transaction, quorums));
        Ok(awaited.is_empty().then_some(()))
    })
}

/// Whether every partition of the transaction can accept its marker. A deleted topic needs none.
fn can_write_markers(transaction: &UnfinishedTransaction, quorums: &Quorums) -> bool {
    transaction.partitions.iter().all(|(topic, index)| {
        quorums
            .image
            .topic(topic)
            .is_none_or(|topic| quorums.is_writable(PartitionKey::new(topic.id, *index)))
    })
}

/// Makes the coordinator of `key` expire sessions and offsets. A coordinator ends expired sessions before it
/// handles any call, so one call covers both.
fn expire_sessions_and_offsets(
    runner: &NodeRunner,
    key: PartitionKey,
    deadline: Instant,
) -> Result<Option<()>, ClusterError> {
    poll_until(runner, deadline, |quorums| match quorums.coordinator(key) {
        Some(coordinator) => Ok(await_coordinator_call(
            runner,
            deadline,
            coordinator.execute_group_control(GroupControl::ExpireOffsets),
        )?
        .map(drop)),
        None => Ok((!quorums.has_quorum(key)).then_some(())),
    })
}
