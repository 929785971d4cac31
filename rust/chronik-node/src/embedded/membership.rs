//! Nodes that join a running cluster and nodes that leave it for good, and disks that are admitted again.
//!
//! Everything is decided by the controller and carried out by the Raft groups; here it is asked for and waited for.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use chronik_broker::{Broker, ControllerError, RemovalError, lost_disk_warning, survives_lost_disk};
use chronik_metadata::Action;
use chronik_wire::error_code::ErrorCode;
use chronik_wire::types::{NodeId, PartitionKey};

use super::error::{ClusterError, timed_out};
use super::record::{HeldPorts, NodeRecord};
use super::runner::NodeRunner;
use super::shards::Shards;
use crate::launch;
use crate::limits;
use crate::shard::Shard;
use crate::shard::hosted::HostedNode;

/// Starts a node that joins the cluster. Returns when every node knows it, it has its vote among the controllers, and
/// it accepts clients.
pub(super) fn join(
    runner: &NodeRunner,
    record: Arc<NodeRecord>,
    held: HeldPorts,
) -> Result<(), ClusterError> {
    let node = record.node();
    runner.nodes.add(Arc::clone(&record));
    for listeners in runner.host_nodes(&[record], vec![held])? {
        runner.start_brokers(vec![node])?;
        if runner.expects_all_to_join() {
            runner.await_joined(limits::CONTROL_TIMEOUT)?;
        }
        runner.shards.await_broker(
            "the new node to become a voter",
            limits::CONTROL_TIMEOUT,
            move |broker| broker.node().image().has_vote(node) && is_controller_settled(broker),
        )?;
        runner.open_listeners(node, listeners)?;
    }
    Ok(())
}

/// Moves a node's replicas to the other nodes and removes it from the cluster, without stopping it. Returns warnings
/// about the consequences.
pub(super) fn leave(shards: &Shards, node: NodeId) -> Result<Vec<String>, ClusterError> {
    let removed = at_another_node(shards, node, limits::DRAIN_TIMEOUT, async move |broker, now_ms| {
        let warnings = broker.start_removal(node, now_ms + limits::ADMIN_TIMEOUT.as_millis() as u64).await?;
        broker.finish_removal(node, now_ms + limits::DRAIN_TIMEOUT.as_millis() as u64).await?;
        Ok(warnings)
    })?;
    match removed {
        // An attempt whose answer was lost has removed it.
        Err(error) if is_unknown(&error) && has_left(shards, node)? => Ok(Vec::new()),
        removed => removed.map_err(|error| not_removed(node, error)),
    }
}

/// Cancels the removal of a node.
pub(super) fn cancel_removal(shards: &Shards, node: NodeId) -> Result<(), ClusterError> {
    let cancelled = at_another_node(shards, node, limits::ADMIN_TIMEOUT, async move |broker, now_ms| {
        broker.cancel_removal(node, now_ms + limits::ADMIN_TIMEOUT.as_millis() as u64).await
    })?;
    cancelled.map_err(|error| not_removed(node, error))
}

/// Runs `work`, which takes at most `limit`, with the broker of a running node other than `node` and the current time.
fn at_another_node<T: Send + 'static>(
    shards: &Shards,
    node: NodeId,
    limit: Duration,
    work: impl AsyncFnOnce(Rc<Broker>, u64) -> T + Send + 'static,
) -> Result<T, ClusterError> {
    let done = shards.call_with_timeout(limit, "the removal of a node", move |shard: Rc<Shard>| {
        Box::pin(async move {
            let other = |hosted: &Rc<HostedNode>| hosted.node != node && !hosted.scope.is_frozen();
            // A node that is leaving or was not readmitted may no longer receive the metadata.
            let is_outsider = |hosted: &Rc<HostedNode>| !hosted.state.image().has_vote(hosted.node);
            let broker =
                Rc::clone(&shard.hosted_nodes().into_iter().filter(other).min_by_key(is_outsider)?.broker);
            Some(work(broker, shard.clock().now_ms()).await)
        })
    })?;
    done.ok_or(ClusterError::NoLiveNode)
}

/// Whether a running node knows that this one has left the cluster.
fn has_left(shards: &Shards, node: NodeId) -> Result<bool, ClusterError> {
    shards.call(0, "the list of removed nodes", move |shard| {
        let hosted_nodes = shard.hosted_nodes();
        launch::ready(hosted_nodes.iter().any(|hosted| hosted.state.image().has_left(node)))
    })
}

/// Admits the disk that a node runs on in place of the one it lost, and waits until it has caught up. Returns a
/// warning if partitions were lost with the old disk.
pub(super) fn readmit(shards: &Shards, node: NodeId) -> Result<Option<String>, ClusterError> {
    let warning = shards.call(0, "the metadata", move |shard| {
        let images = shard.hosted_nodes().into_iter().map(|hosted| hosted.state.image());
        launch::ready(images.max_by_key(|image| image.offset).and_then(|image| {
            let directory = image.brokers.get(&node)?.directory;
            lost_disk_warning(&image, node, |member| member.directory != directory)
        }))
    })?;
    control(shards, node, Action::ReadmitBroker { id: node })?;
    shards.await_broker("the node to catch up", limits::DRAIN_TIMEOUT, move |broker| {
        broker.node().image().has_vote(node) && is_controller_settled(broker)
    })?;
    let moved = shards.call_all("the node to catch up", move |shard| {
        Box::pin(async move {
            let settled = move |shard: &Shard| are_members_settled(shard, node).then_some(());
            shard.find(limits::CONTROL_TIMEOUT, settled).await.is_some()
        })
    })?;
    if moved.into_iter().all(|moved| moved) {
        return Ok(warning);
    }
    let hint = "check that each of its partitions has a running majority";
    Err(timed_out("the node to catch up", limits::CONTROL_TIMEOUT, hint))
}

/// Has the controller do something, by way of a running node, if possible another one than `about`.
fn control(shards: &Shards, about: NodeId, action: Action) -> Result<(), ClusterError> {
    let failed = |message: String, code: ErrorCode| not_changed(about, message, code);
    let reply = shards.call(0, "the controller", move |shard| {
        Box::pin(async move {
            let awake: Vec<_> =
                shard.hosted_nodes().into_iter().filter(|hosted| !hosted.scope.is_frozen()).collect();
            let hosted = awake.iter().find(|hosted| hosted.node != about).or(awake.first())?;
            let broker = Rc::clone(&hosted.broker);
            let deadline_ms = shard.clock().now_ms() + limits::ADMIN_TIMEOUT.as_millis() as u64;
            drop(awake);
            Some(broker.controller_call(action, deadline_ms).await)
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

fn not_changed(node: NodeId, message: String, code: ErrorCode) -> ClusterError {
    ClusterError::Kafka { action: format!("changing the membership of node {node}"), code: code.0, message }
}

fn is_unknown(error: &RemovalError) -> bool {
    let unknown = ErrorCode::BROKER_ID_NOT_REGISTERED;
    matches!(error, RemovalError::Controller(ControllerError::Rejected(rejection)) if rejection.code == unknown)
}

fn not_removed(node: NodeId, error: RemovalError) -> ClusterError {
    match error {
        RemovalError::Controller(ControllerError::Rejected(rejection)) => {
            not_changed(node, rejection.message, rejection.code)
        }
        RemovalError::Controller(error) => not_changed(node, error.to_string(), ErrorCode::REQUEST_TIMED_OUT),
        RemovalError::Own(_) => ClusterError::NoLiveNode,
        RemovalError::Unfinished(progress) => timed_out(
            &format!("the removal of node {node} ({progress})"),
            limits::DRAIN_TIMEOUT,
            "call remove_node again to continue, or cancel_removal",
        ),
        RemovalError::Cancelled(_) => {
            not_changed(node, error.to_string(), ErrorCode::NO_REASSIGNMENT_IN_PROGRESS)
        }
    }
}

/// Whether this node leads the metadata group, and the group consists of who is wanted.
fn is_controller_settled(broker: &Broker) -> bool {
    let host = broker.hosts().own().borrow();
    host.replica(PartitionKey::META).is_some_and(|replica| replica.has_reached_target())
}

/// Whether every partition of this shard that a node has a replica of consists of who is wanted. Partitions
/// that cannot replace a lost replica never will, and are left out.
fn are_members_settled(shard: &Shard, node: NodeId) -> bool {
    let hosted_nodes = shard.hosted_nodes();
    let Some(image) = hosted_nodes.iter().map(|hosted| hosted.state.image()).max_by_key(|image| image.offset)
    else {
        return true;
    };
    let here = |key: &PartitionKey| {
        chronik_broker::Hosts::shard_of(
            *key,
            hosted_nodes.first().map_or(1, |hosted| hosted.state.config.shards),
        ) == shard.index()
    };
    let recoverable =
        image.partitions_of(node).filter(|(.., assignment)| survives_lost_disk(assignment, node));
    let mut keys = recoverable.map(|(key, ..)| key).filter(here);
    keys.all(|key| {
        let settled = |replica: &chronik_replica::Replica| replica.has_reached_target();
        hosted_nodes.iter().any(|hosted| hosted.host.borrow().replica(key).is_some_and(settled))
    })
}
