//! Adds nodes to a running embedded cluster, removes nodes permanently, and readmits replaced disks.
//!
//! The controller decides each change and the Raft groups carry it out. This module only requests a change
//! and waits for it to complete.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use chronik_broker::{Broker, ControllerError, RemovalError, lost_disk_warning, survives_lost_disk};
use chronik_metadata::Action;
use chronik_wire::error_code::ErrorCode;
use chronik_wire::types::{NodeId, PartitionKey};

use super::error::{ClusterError, timeout_error};
use super::node_record::{NodeRecord, ReservedPorts};
use super::runner::NodeRunner;
use super::shards::Shards;
use crate::launch;
use crate::limits;
use crate::shard::Shard;
use crate::shard::hosted::HostedNode;

/// Starts a node that joins the cluster. Returns when every node knows the new node, it is a voter in the
/// metadata group, and it accepts clients.
pub(super) fn add_node(
    runner: &NodeRunner,
    record: Arc<NodeRecord>,
    ports: ReservedPorts,
) -> Result<(), ClusterError> {
    let node = record.node_id();
    runner.nodes.add(Arc::clone(&record));
    for listeners in runner.add_nodes_to_shards(&[record], vec![ports])? {
        runner.start_brokers(vec![node])?;
        if runner.can_all_nodes_join() {
            runner.await_joined(limits::CONTROL_TIMEOUT)?;
        }
        runner.shards.await_any_broker(
            "the new node to become a voter",
            limits::CONTROL_TIMEOUT,
            move |broker| {
                broker.node().image().is_eligible_voter(node) && has_metadata_group_converged(broker)
            },
        )?;
        runner.open_listeners(vec![(node, listeners)])?;
    }
    Ok(())
}

/// Moves a node's replicas to the other nodes and removes it from the cluster, without stopping it. Returns warnings
/// about the consequences.
pub(super) fn remove_node(shards: &Shards, node: NodeId) -> Result<Vec<String>, ClusterError> {
    let removed = run_on_other_node(shards, node, limits::DRAIN_TIMEOUT, async move |broker, now_ms| {
        let warnings = broker.start_removal(node, now_ms + limits::ADMIN_TIMEOUT.as_millis() as u64).await?;
        broker.finish_removal(node, now_ms + limits::DRAIN_TIMEOUT.as_millis() as u64).await?;
        Ok(warnings)
    })?;
    match removed {
        // An earlier attempt removed the node, but its response was lost.
        Err(error) if is_not_registered_error(&error) && is_removed(shards, node)? => Ok(Vec::new()),
        removed => removed.map_err(|error| removal_error(node, error)),
    }
}

/// Cancels the removal of a node.
pub(super) fn cancel_removal(shards: &Shards, node: NodeId) -> Result<(), ClusterError> {
    let cancelled = run_on_other_node(shards, node, limits::ADMIN_TIMEOUT, async move |broker, now_ms| {
        broker.cancel_removal(node, now_ms + limits::ADMIN_TIMEOUT.as_millis() as u64).await
    })?;
    cancelled.map_err(|error| removal_error(node, error))
}

/// Runs `work` on a live node other than `node`, passing that node's broker and the monotonic time in
/// milliseconds. `work` may take up to `limit`.
fn run_on_other_node<T: Send + 'static>(
    shards: &Shards,
    node: NodeId,
    limit: Duration,
    work: impl AsyncFnOnce(Rc<Broker>, u64) -> T + Send + 'static,
) -> Result<T, ClusterError> {
    let result = shards.call_with_timeout(limit, "the removal of a node", move |shard: Rc<Shard>| {
        Box::pin(async move {
            let is_other_live_node =
                |hosted: &Rc<HostedNode>| hosted.node != node && !hosted.scope.is_frozen();
            // Prefer a voter: a node that is leaving or was not readmitted may no longer receive the
            // metadata.
            let has_no_vote = |hosted: &Rc<HostedNode>| !hosted.state.image().is_eligible_voter(hosted.node);
            let broker = Rc::clone(
                &shard.hosted_nodes().into_iter().filter(is_other_live_node).min_by_key(has_no_vote)?.broker,
            );
            Some(work(broker, shard.clock().now_ms()).await)
        })
    })?;
    result.ok_or(ClusterError::NoLiveNode)
}

/// Whether any running node's metadata shows that `node` has been removed from the cluster.
fn is_removed(shards: &Shards, node: NodeId) -> Result<bool, ClusterError> {
    shards.call(0, "the list of removed nodes", move |shard| {
        let hosted_nodes = shard.hosted_nodes();
        launch::ready_future(
            hosted_nodes.iter().any(|hosted| hosted.state.image().is_removed_from_cluster(node)),
        )
    })
}

/// Admits a node's current disk as the replacement for its lost disk, and waits until the node has caught up.
/// Returns a warning if partitions were lost with the old disk.
pub(super) fn readmit(shards: &Shards, node: NodeId) -> Result<Option<String>, ClusterError> {
    // The controller admits the disk of the node's last registration, which a link fault may have delayed.
    let is_registered = move |shard: &Shard| {
        let incarnation = shard.hosted_node(node)?.incarnation();
        let is_current = |image: &chronik_metadata::MetaImage| {
            image.brokers.get(&node).is_some_and(|at| at.incarnation == incarnation)
        };
        shard.hosted_nodes().iter().any(|hosted| is_current(&hosted.state.image())).then_some(())
    };
    if shards.wait_for(limits::CONTROL_TIMEOUT, is_registered)?.is_none() {
        let hint = "check that it can reach a majority of the nodes";
        return Err(timeout_error("the node to register", limits::CONTROL_TIMEOUT, hint));
    }
    let warning = shards.call(0, "the metadata", move |shard| {
        let images = shard.hosted_nodes().into_iter().map(|hosted| hosted.state.image());
        launch::ready_future(images.max_by_key(|image| image.offset).and_then(|image| {
            let directory = image.brokers.get(&node)?.directory;
            lost_disk_warning(&image, node, |member| member.directory != directory)
        }))
    })?;
    call_controller(shards, node, Action::ReadmitBroker { id: node })?;
    shards.await_any_broker("the node to catch up", limits::DRAIN_TIMEOUT, move |broker| {
        broker.node().image().is_eligible_voter(node) && has_metadata_group_converged(broker)
    })?;
    let converged = shards.call_all("the node to catch up", move |shard| {
        Box::pin(async move {
            let has_converged = move |shard: &Shard| have_partitions_converged(shard, node).then_some(());
            shard.wait_for(limits::CONTROL_TIMEOUT, has_converged).await.is_some()
        })
    })?;
    if converged.into_iter().all(|converged| converged) {
        return Ok(warning);
    }
    let hint = "check that each of its partitions has a running majority";
    Err(timeout_error("the node to catch up", limits::CONTROL_TIMEOUT, hint))
}

/// Sends `action` to the controller through a live node, preferably one other than `subject_node`.
fn call_controller(shards: &Shards, subject_node: NodeId, action: Action) -> Result<(), ClusterError> {
    let failed = |message: String, code: ErrorCode| membership_error(subject_node, message, code);
    let reply = shards.call(0, "the controller", move |shard| {
        Box::pin(async move {
            let live_nodes: Vec<_> =
                shard.hosted_nodes().into_iter().filter(|hosted| !hosted.scope.is_frozen()).collect();
            let hosted =
                live_nodes.iter().find(|hosted| hosted.node != subject_node).or(live_nodes.first())?;
            let broker = Rc::clone(&hosted.broker);
            let deadline_ms = shard.clock().now_ms() + limits::ADMIN_TIMEOUT.as_millis() as u64;
            drop(live_nodes);
            Some(broker.call_controller(action, deadline_ms).await)
        })
    })?;
    match reply {
        None => Err(ClusterError::NoLiveNode),
        Some(Err(error)) => Err(failed(error.to_string(), ErrorCode::REQUEST_TIMED_OUT)),
        Some(Ok(reply)) => match reply.body.rejection() {
            Some(error) => Err(failed(error.message.clone(), error.code)),
            None => Ok(()),
        },
    }
}

fn membership_error(node: NodeId, message: String, code: ErrorCode) -> ClusterError {
    ClusterError::Kafka { action: format!("changing the membership of node {node}"), code: code.0, message }
}

fn is_not_registered_error(error: &RemovalError) -> bool {
    let unknown = ErrorCode::BROKER_ID_NOT_REGISTERED;
    matches!(error, RemovalError::Controller(ControllerError::Rejected(rejection)) if rejection.code == unknown)
}

fn removal_error(node: NodeId, error: RemovalError) -> ClusterError {
    match error {
        RemovalError::Controller(ControllerError::Rejected(rejection)) => {
            membership_error(node, rejection.message, rejection.code)
        }
        RemovalError::Controller(error) => {
            membership_error(node, error.to_string(), ErrorCode::REQUEST_TIMED_OUT)
        }
        RemovalError::SelfRemoval(_) => ClusterError::NoLiveNode,
        RemovalError::Unfinished(progress) => timeout_error(
            &format!("the removal of node {node} ({progress})"),
            limits::DRAIN_TIMEOUT,
            "call remove_node again to continue, or cancel_removal",
        ),
        RemovalError::Blocked(_) => membership_error(node, error.to_string(), ErrorCode::INVALID_REQUEST),
        RemovalError::Cancelled(_) => {
            membership_error(node, error.to_string(), ErrorCode::NO_REASSIGNMENT_IN_PROGRESS)
        }
    }
}

/// Whether this broker leads the metadata group, and the group has reached its target membership.
fn has_metadata_group_converged(broker: &Broker) -> bool {
    let host = broker.hosts().own_host().borrow();
    host.replica(PartitionKey::META).is_some_and(|replica| replica.has_reached_target())
}

/// Whether every partition on this shard that has a replica on `node` has reached its target membership.
/// Partitions that cannot replace a lost replica never reach it, and are skipped.
fn have_partitions_converged(shard: &Shard, node: NodeId) -> bool {
    let hosted_nodes = shard.hosted_nodes();
    let Some(image) = hosted_nodes.iter().map(|hosted| hosted.state.image()).max_by_key(|image| image.offset)
    else {
        return true;
    };
    let is_on_this_shard = |key: &PartitionKey| {
        chronik_broker::Hosts::shard_of(
            *key,
            hosted_nodes.first().map_or(1, |hosted| hosted.state.config.shards),
        ) == shard.index()
    };
    let recoverable =
        image.partitions_on_node(node).filter(|(.., assignment)| survives_lost_disk(assignment, node));
    let mut keys = recoverable.map(|(key, ..)| key).filter(is_on_this_shard);
    keys.all(|key| {
        let has_converged = |replica: &chronik_replica::Replica| replica.has_reached_target();
        hosted_nodes.iter().any(|hosted| hosted.host.borrow().replica(key).is_some_and(has_converged))
    })
}
