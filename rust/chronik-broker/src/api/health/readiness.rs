//! Determines whether this node is ready: it serves clients with current metadata, its disk has not stalled, and its
//! replicas have caught up and vote.
//!
//! The metadata is current while the node's own replica of it follows the controller. Knowing the controller is not
//! enough, because the view learns of it from node messages, which may arrive although Raft messages do not.
//!
//! Each replica must be in sync *once* after the node has started. Later lag does not make the node unready:
//! under load, that would take nodes out of service when they are needed most.
//!
//! A partition without a leader cannot be caught up with, and may never get one. The node stops waiting when only
//! such partitions are left and elections have had time to finish.

use std::rc::Rc;

use chronik_metadata::MetaImage;
use chronik_replica::{MemberId, Membership};
use chronik_wire::types::{NodeId, PartitionKey};

use super::problem::{HealthProblem, count_groups};
use super::replicas::{assigned_partitions, voting_replicas};
use crate::api::parts::BrokerParts;
use crate::limits;
use crate::state::cluster::view::ClusterView;
use crate::state::node_state::NodeState;

/// Returns why the node cannot serve clients, or `None` if it can. Its replicas may still be catching up.
pub fn not_serving_reason(node: &NodeState) -> Option<String> {
    let id = node.config.node;
    // A replica that no shard is reading waits for metadata. The cause is then whatever keeps the metadata away.
    let is_opening = node.background_tasks.is_reading_logs() || node.membership.has_caught_up();
    if let Some(reason) = node.readiness.metadata_stop_reason() {
        Some(format!("node {id} has stopped its metadata replica: {reason}"))
    } else if let Some(error) = node.undecodable.error() {
        Some(format!("node {id} has stopped a replica: {error}"))
    } else if let Some((open, all)) = node.background_tasks.opening_progress().filter(|_| is_opening) {
        Some(format!("node {id} is starting: {open} of {all} replicas are open"))
    } else if !has_or_is_electing_controller(node) {
        let requirement = match node.membership.startup.has_stopped_uncleanly() {
            true => {
                "all nodes to be connected after an unclean stop; if one cannot return, run `chronik-server \
                 repair`"
            }
            false => "a majority of the nodes to be connected",
        };
        Some(format!("node {id} has no controller: electing one requires {requirement}"))
    } else if !node.membership.has_caught_up() {
        // The cluster sends no metadata to a disk that another one has replaced.
        let remedy = match node.membership.startup.is_registered() {
            true => "; if it last ran on another disk, run `chronik-server repair`",
            false => "",
        };
        Some(format!("node {id} is still catching up with the cluster metadata{remedy}"))
    } else if !node.readiness.has_had_controller_recently() {
        Some(format!(
            "node {id} does not receive metadata from the controller, so its topics and ACLs may be stale; check the \
             network between the nodes"
        ))
    } else if !node.readiness.is_listening() {
        Some(format!("node {id} is starting: its listeners are not open yet"))
    } else {
        None
    }
}

/// Returns why the node is not ready, or `None` if it is ready.
pub fn not_ready_reason(node: &NodeState) -> Option<HealthProblem> {
    let id = node.config.node;
    if let Some(latency) = node.disk.disabling_stall() {
        return Some(
            format!("node {id} has a stalled disk: {latency}; check the volume and the kernel log").into(),
        );
    }
    if node.readiness.is_readmission_blocked() {
        return Some(
            format!(
                "node {id} has no vote: its disk has changed and cannot be readmitted safely; run \
                 `chronik-server repair`"
            )
            .into(),
        );
    }
    if let Some(reason) = not_serving_reason(node) {
        return Some(reason.into());
    }
    if node.membership.needs_readmission() {
        return Some(
            format!(
                "node {id} has no vote: its disk has changed and has not been readmitted; run `chronik-server repair`"
            )
            .into(),
        );
    }
    let partitions = node.readiness.pending_partitions();
    (!partitions.is_empty()).then(|| HealthProblem {
        summary: format!(
            "node {id} is still catching up: it is not yet an in-sync voter of {}",
            count_groups(&partitions)
        ),
        partitions: partitions.to_vec(),
    })
}

/// Publishes the state of this node's metadata replica for the checks. Must run on shard 0.
pub(crate) fn observe_metadata_replica(broker: &BrokerParts, now_ms: u64) {
    let (node, host) = (&*broker.node, broker.hosts.own_host().borrow());
    let Some(replica) = host.replica(PartitionKey::META) else { return };
    if let Some(reason) = replica.stop_reason() {
        let are_peers_electing = node.view.with(|view| {
            view.live_leader(PartitionKey::META).is_none_or(|(controller, _)| controller == node.config.node)
                && !view.live_peers().is_empty()
        });
        node.readiness.observe_metadata_stop(reason, are_peers_electing, now_ms);
    }
    let is_following = node.view.with(|view| {
        view.live_leader(PartitionKey::META)
            .is_some_and(|(controller, _)| replica.leader() == Some(controller) && view.is_alive(controller))
    });
    node.readiness.observe_controller(is_following, now_ms);
    node.readiness.observe_quorum(replica.membership());
}

/// Whether a majority of the metadata quorum is alive, and has a leader or has only just lost it. Without that
/// tolerance, every controller election would make all nodes unready at once.
fn has_or_is_electing_controller(node: &NodeState) -> bool {
    let voters = node.readiness.quorum().map(|quorum| quorum.voters).unwrap_or_default();
    let is_electing = node.readiness.has_had_controller_recently();
    node.view.with(|view| {
        2 * voters.iter().filter(|voter| view.is_alive(voter.node)).count() > voters.len()
            && (is_electing || view.live_leader(PartitionKey::META).is_some())
    })
}

/// Whether this node has joined the metadata quorum while a voter is down. It may then get its vote only when that voter
/// has returned or has been removed.
fn has_joined_incomplete_quorum(node: &NodeState) -> bool {
    let Some(Membership { voters, joining }) = node.readiness.quorum() else { return false };
    let is_missing =
        |voter: &MemberId| node.view.with(|view| !view.is_in_isr(PartitionKey::META, voter.node));
    joining.iter().any(|member| member.node == node.config.node)
        && voters.len() % 2 == 1
        && node.readiness.has_had_controller_recently()
        && voters.iter().any(is_missing)
}

/// Publishes the partitions that have not been in sync since this node started, until there are none.
pub(crate) async fn track_catch_up(broker: Rc<BrokerParts>) {
    let (node, runtime) = (&*broker.node, &*broker.runtime);
    if node.membership.startup.await_registration().await.is_none() {
        return;
    }
    let mut images = node.metadata.subscribe();
    while !node.membership.has_caught_up() || node.membership.needs_readmission() {
        observe_metadata_replica(&broker, runtime.now_ms());
        if images.changed().await.is_err() {
            return;
        }
    }
    let mut pending = assigned_partitions(&node.image(), node.config.node);
    let (mut progress_ms, mut pause_ms) = (runtime.now_ms(), 1);
    loop {
        let (voting, image) = (voting_replicas(&broker, pending.clone()).await, node.image());
        // A node that has just started need not wait for its next heartbeat to become ready.
        observe_metadata_replica(&broker, runtime.now_ms());
        let is_in_sync = |key| voting.get(&key).is_some_and(|replica| replica.is_in_sync);
        let count_before = pending.len();
        pending = pending
            .iter()
            .copied()
            .filter(|key| !is_in_sync(*key) && needs_vote(node, &image, *key))
            .collect();
        let may_progress = pending.len() < count_before
            || not_serving_reason(node).is_some()
            || node.view.with(|view| pending.iter().any(|key| may_have_leader(view, &image, *key)));
        if may_progress {
            progress_ms = runtime.now_ms();
        } else if runtime.now_ms() >= progress_ms + limits::ELECTION_GRACE_MS {
            let summary = "not waiting for partitions that have no leader".to_owned();
            let problem = HealthProblem { summary, partitions: std::mem::take(&mut pending).to_vec() };
            tracing::warn!(node = node.config.node.0, "{}", problem.describe(&image, |_| true));
        }
        node.readiness.set_pending_partitions(pending.clone());
        if pending.is_empty() {
            return;
        }
        runtime.sleep_until(runtime.now_ms() + pause_ms).await;
        pause_ms = (2 * pause_ms).min(limits::CATCH_UP_POLL_MS);
    }
}

/// Whether a group lacks a voter without this node. That is not so for a replica that is being moved here, which
/// can take hours, because the replica that it replaces still votes.
fn needs_vote(node: &NodeState, image: &MetaImage, key: PartitionKey) -> bool {
    let own = node.config.node;
    if key == PartitionKey::META {
        let target = image.target_quorum(&node.config.voters);
        return target.iter().any(|(member, votes)| *votes && member.node == own)
            && !has_joined_incomplete_quorum(node);
    }
    image.assignment(key).is_some_and(|assignment| {
        let is_moving_here =
            assignment.adding.contains(&own) && assignment.adding.len() <= assignment.removing.len();
        assignment.replicas.contains(&own) && !is_moving_here
    })
}

/// Whether a partition has a leader, or has a replica on a node that the controller reaches but that has not
/// connected to this node yet. Such a node may be the leader, and still have this node's old address in its DNS cache.
fn may_have_leader(view: &ClusterView, image: &MetaImage, key: PartitionKey) -> bool {
    let is_not_connected = |peer: &NodeId| !view.is_alive(*peer) && view.is_in_isr(PartitionKey::META, *peer);
    view.live_leader(key).is_some()
        || image.assignment(key).is_none_or(|assignment| assignment.replicas.iter().any(is_not_connected))
}
