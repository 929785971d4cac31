//! Readmits a node that has lost its disk, as soon as that is safe (`--join` or `--auto-readmit safe`).
//!
//! Readmission never lets an empty replica vote (see `shard::cluster::lost_disk`), but it is irreversible: the replicas on the
//! old disk no longer count, even if it was only not mounted. The node therefore waits until no partition needs that disk,
//! which is when each has an in-sync majority on other nodes.
//!
//! The controller's node runs the check, because a node on a new disk may receive no metadata before it is readmitted.

use chronik_metadata::{Action, Assignment, MetaImage};
use chronik_wire::messages::describe_cluster::{DescribeClusterRequest, HealthCheck};
use chronik_wire::types::NodeId;

use super::peers::ReplicaReports;
use super::problem::{HealthProblem, count_groups};
use super::replicas::{ReplicaHealth, out_of_sync_replicas};
use crate::api::parts::BrokerParts;
use crate::limits;

/// Returns the nodes that last registered with a disk other than their admitted one.
pub(crate) fn waiting_nodes(image: &MetaImage) -> impl Iterator<Item = NodeId> {
    image.brokers.keys().copied().filter(|node| image.awaits_readmission(*node))
}

/// Returns when this node's disk is admitted, after requesting that if necessary.
pub(crate) async fn readmit_when_safe(broker: &BrokerParts) {
    let (node, runtime, id) = (&*broker.node, &*broker.runtime, broker.node.config.node);
    if node.membership.startup.await_registration().await.is_none() {
        return;
    }
    let mut logged = String::new();
    loop {
        runtime.sleep_until(runtime.now_ms() + limits::READMISSION_POLL_MS).await;
        if node.membership.has_caught_up() && !node.membership.needs_readmission() {
            break;
        }
        let Some(obstacle) = request_check(broker).await else { continue };
        node.readiness.set_readmission_blocked(!obstacle.is_empty());
        if obstacle.is_empty() {
            let deadline_ms = runtime.now_ms() + limits::INTERNAL_CALL_TIMEOUT_MS;
            let reply = broker.controller.call(Action::ReadmitBroker { id }, deadline_ms).await;
            if reply.is_ok_and(|reply| reply.body.rejection().is_none()) {
                tracing::info!(
                    node = id.0,
                    "this node's disk is admitted; its replicas vote when they have caught up"
                );
                break;
            }
        } else if obstacle != logged {
            tracing::warn!(
                node = id.0,
                "{obstacle}; if this persists, reattach the previous disk or run `chronik-server repair`"
            );
            logged = obstacle;
        }
    }
    node.readiness.set_readmission_blocked(false);
}

/// Returns what prevents the readmission, which is empty if nothing does, or `None` without a response.
async fn request_check(broker: &BrokerParts) -> Option<String> {
    let controller = broker.controller.controller_node().await?;
    let request = DescribeClusterRequest {
        readmitted_node: broker.node.config.node.0,
        ..DescribeClusterRequest::for_check(HealthCheck::Readmission)
    };
    let deadline_ms = broker.runtime.now_ms() + limits::INTERNAL_CALL_TIMEOUT_MS;
    let response = broker.peers.call_node(controller, HealthCheck::VERSION, &request, deadline_ms).await?;
    if response.error_code.is_error() {
        return None;
    }
    Some(response.health_problem)
}

/// Returns why the disk with which `lost` is registered must not replace its previous one yet. The caller has
/// passed the metadata read gate, so the metadata quorum has a majority without that disk.
pub(crate) async fn unsafe_to_readmit_reason(broker: &BrokerParts, lost: NodeId) -> Option<HealthProblem> {
    let (node, image) = (&*broker.node, broker.node.image());
    let directory = image.brokers.get(&lost).map(|registration| registration.directory);
    let mut reports = ReplicaReports::collect(broker, lost).await;
    reports.insert(node.config.node, &out_of_sync_replicas(broker).await);
    let needs_old_disk = |key, assignment: &Assignment| {
        let voters = assignment.original_replicas();
        let in_sync =
            voters.iter().filter(|voter| reports.health(node, key, **voter) == ReplicaHealth::InSync);
        assignment.member(lost).map(|member| member.directory) != directory
            && 2 * in_sync.count() <= voters.len()
    };
    let affected =
        image.partitions_on_node(lost).filter(|(key, _, assignment)| needs_old_disk(*key, assignment));
    let partitions: Vec<_> = affected.map(|(key, ..)| key).collect();
    (!partitions.is_empty()).then(|| HealthProblem {
        summary: format!(
            "not readmitting node {lost} yet: without its previous disk, there is no in-sync majority for {}",
            count_groups(&partitions)
        ),
        partitions,
    })
}
