//! Running retention and compaction on demand, and waiting until every reachable replica has finished.
//!
//! Tests: tests/api/test_compaction.py, tests/api/test_advance.py.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Instant;

use chronik_metadata::MetaImage;
use chronik_replica::{Cleanup, Index, Term};
use chronik_wire::types::{NodeId, Offset, PartitionKey};

use super::Cluster;
use super::error::{ClusterError, timeout_error};
use super::quorums::{Quorums, poll_until};
use super::runner::NodeRunner;
use crate::shard::Shard;
use crate::{launch, limits};

/// The progress of the cleanup of one partition.
#[derive(Debug, Clone, Copy)]
enum CleanupPhase {
    /// The leader has yet to report where the log ends.
    FindingEnd { is_forced: bool },
    /// The leader has cleanup left to do.
    Leader(Cleanup),
    /// The leader had applied this Raft index when it finished its cleanup. The followers have yet to apply
    /// it and finish theirs.
    Followers { applied: Index },
}

/// What a replica reports after one step of the cleanup.
struct CleanupStatus {
    term: Term,
    /// Whether the replica is the leader, has applied an entry of its own term, and has not stopped.
    is_established_leader: bool,
    is_stopped: bool,
    is_clean: bool,
    applied: Index,
    high_watermark: Offset,
}

type Statuses = BTreeMap<(PartitionKey, NodeId), CleanupStatus>;

impl Cluster {
    /// Rolls the active segment of every partition of a topic and compacts the log, regardless of the dirty ratio.
    /// Returns when every running replica that reaches its leader has finished.
    ///
    /// # Errors
    /// The topic does not exist, is not compacted, or has a partition without a quorum.
    pub fn compact(&self, topic: &str) -> Result<(), ClusterError> {
        self.nodes.find_partition(topic, 0)?;
        let quorums = Quorums::capture(&self.runner)?;
        let (Some(found), Some(state)) = (quorums.image.topic(topic), self.nodes.live_states().pop()) else {
            return Err(ClusterError::NoLiveNode);
        };
        if !state.settings().compacts {
            return Err(ClusterError::InvalidOption(
                "compaction is turned off; remove log.cleaner.enable and log.cleaner.threads from config"
                    .to_owned(),
            ));
        }
        if !quorums
            .image
            .effective_topic_config(found, state.config.node, &state.config.broker_config)
            .cleanup
            .compact
        {
            return Err(ClusterError::InvalidOption(format!(
                "topic {topic:?} is not a compacted topic; create it with config={{\"cleanup.policy\": \"compact\"}}"
            )));
        }
        let keys: Vec<PartitionKey> = found.keyed_partitions().map(|(key, _)| key).collect();
        if let Some(key) = keys.iter().find(|key| !quorums.has_quorum(**key)) {
            return Err(ClusterError::NoQuorum {
                what: format!("partition {} of topic {topic:?}", key.partition.0),
            });
        }
        let pending =
            keys.into_iter().map(|key| (key, CleanupPhase::FindingEnd { is_forced: true })).collect();
        let deadline = Instant::now() + limits::DUE_WORK_TIMEOUT;
        run_cleanup(&self.runner, pending, self.context.clock.wall_ms(), deadline)?.ok_or_else(|| {
            let what = format!("the compaction of topic {topic:?}");
            timeout_error(&what, limits::DUE_WORK_TIMEOUT, "check the nodes' disks, links and logs")
        })
    }
}

/// Runs the cleanup that is due at `wall_ms` in every partition that has a quorum. Returns `None` if
/// `deadline` passes first.
pub(super) fn run_due_cleanup(
    runner: &NodeRunner,
    wall_ms: i64,
    deadline: Instant,
) -> Result<Option<()>, ClusterError> {
    let image = runner.nodes.latest_image().ok_or(ClusterError::NoLiveNode)?;
    let keys = image.topics().flat_map(|topic| topic.keyed_partitions());
    let pending = keys.map(|(key, _)| (key, CleanupPhase::FindingEnd { is_forced: false })).collect();
    run_cleanup(runner, pending, wall_ms, deadline)
}

/// Drives the `pending` partitions through their phases. Each partition has to be clean only once, so that a
/// producer that keeps writing does not prolong the wait.
fn run_cleanup(
    runner: &NodeRunner,
    mut pending: BTreeMap<PartitionKey, CleanupPhase>,
    wall_ms: i64,
    deadline: Instant,
) -> Result<Option<()>, ClusterError> {
    poll_until(runner, deadline, |quorums| {
        pending.retain(|key, _| quorums.has_quorum(*key));
        let (phases, latest) = (Arc::new(pending.clone()), Arc::clone(&quorums.image));
        let step = move |shard: std::rc::Rc<Shard>| {
            launch::ready_future(step_replica_cleanup(&shard, &phases, &latest, wall_ms))
        };
        let statuses: Statuses =
            runner.shards.call_all("a log cleanup", step)?.into_iter().flatten().collect();
        pending.retain(|key, phase| !advance_phase(*key, phase, quorums, &statuses));
        Ok(pending.is_empty().then_some(()))
    })
}

fn step_replica_cleanup(
    shard: &Shard,
    phases: &BTreeMap<PartitionKey, CleanupPhase>,
    latest: &MetaImage,
    wall_ms: i64,
) -> Statuses {
    let mut statuses = Statuses::new();
    for hosted in shard.hosted_nodes().into_iter().filter(|hosted| !hosted.scope.is_frozen()) {
        let _scope = hosted.scope.enter_log_scope();
        let mut host = hosted.host.borrow_mut();
        let image = hosted.state.image();
        for (key, phase) in phases {
            let cleanup = match phase {
                CleanupPhase::Leader(cleanup) => *cleanup,
                CleanupPhase::FindingEnd { .. } | CleanupPhase::Followers { .. } => {
                    Cleanup { end: Offset::ZERO, is_forced: false }
                }
            };
            let [own, current] =
                [&image, latest].map(|image| image.topic_by_id(key.topic).map(|topic| &topic.configs));
            let has_current_settings = own == current && image.has_same_broker_overrides(latest);
            let is_clean = has_current_settings && host.run_cleanup_step(*key, wall_ms, cleanup);
            let (Some(replica), Ok(view)) = (host.replica(*key), host.view(*key)) else { continue };
            let status = CleanupStatus {
                term: replica.term(),
                is_established_leader: view.is_established_leader && !view.stopped,
                is_stopped: view.stopped,
                is_clean,
                applied: view.applied,
                high_watermark: view.high_watermark,
            };
            statuses.insert((*key, hosted.node), status);
        }
        drop(host);
        hosted.start_log_tasks();
    }
    statuses
}

/// Moves a partition to its next phase if the replicas' statuses allow it. Returns true when the last phase
/// is complete.
fn advance_phase(
    key: PartitionKey,
    phase: &mut CleanupPhase,
    quorums: &Quorums,
    statuses: &Statuses,
) -> bool {
    let status = |node: NodeId| statuses.get(&(key, node));
    // A leader with a lower term than a replica that it can reach has been deposed, even if it has not
    // noticed yet, so it is skipped.
    let current_leader = |node: NodeId| {
        let leader = status(node).filter(|status| status.is_established_leader)?;
        let replicas = quorums.replicas_reachable_from(node, key);
        let is_current =
            replicas.iter().filter_map(|node| status(*node)).all(|other| other.term <= leader.term);
        is_current.then_some((leader, replicas))
    };
    let Some((leader, replicas)) = quorums.possible_leaders(key).into_iter().find_map(current_leader) else {
        return false;
    };
    let applied = match *phase {
        CleanupPhase::FindingEnd { is_forced } => {
            *phase = CleanupPhase::Leader(Cleanup { end: leader.high_watermark, is_forced });
            return false;
        }
        CleanupPhase::Leader(_) if !leader.is_clean => return false,
        CleanupPhase::Leader(_) => leader.applied,
        CleanupPhase::Followers { applied } => applied,
    };
    *phase = CleanupPhase::Followers { applied };
    let has_finished =
        |status: &CleanupStatus| status.is_stopped || (status.is_clean && status.applied >= applied);
    replicas.into_iter().all(|node| status(node).is_some_and(has_finished))
}
