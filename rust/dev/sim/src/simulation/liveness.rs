//! Background work that must finish by itself once the faults are over, without any request from a client.

use chronik_metadata::{MetaImage, planner};
use chronik_wire::types::PartitionKey;

use super::report::describe_replicas;
use super::servers::Servers;
use crate::plan::Balancing;

/// Describes the first unfinished background work, if any.
pub(super) fn describe_unfinished_work(servers: &Servers, now_us: u64) -> Option<String> {
    let image = servers.newest_image()?;
    for (key, assignment) in image.topics().flat_map(|topic| topic.keyed_partitions()) {
        let unfinished = if assignment.is_reassigning() {
            // A reassignment to a node that has lost its disk waits for an operator.
            (!servers.is_any_disk_lost()).then(|| format!("the reassignment {assignment:?} has not finished"))
        } else {
            describe_incomplete_isr(servers, key)
                .or_else(|| describe_compaction_backlog(servers, key, now_us))
        };
        if let Some(text) = unfinished {
            return Some(format!("{key:?}: {text}; {}", describe_replicas(servers, key)));
        }
    }
    // A deletion that needs a lost disk waits for an operator too.
    let pending = image.deletions.keys().next().filter(|_| !servers.is_any_disk_lost());
    pending
        .map(|name| format!("the deletion of {name} is still pending"))
        .or_else(|| describe_imbalance(servers, &image))
}

/// Describes what the balancing of the plan has left undone. A corrupt disk may prevent it.
fn describe_imbalance(servers: &Servers, image: &MetaImage) -> Option<String> {
    let balancing = servers.plan().balancing.filter(|_| !servers.is_any_disk_corrupt())?;
    let mut partitions = image.topics().flat_map(|topic| topic.keyed_partitions());
    if let Some((key, assignment)) =
        partitions.find(|(key, found)| servers.leader(*key) != Some(found.designated))
    {
        let replicas = describe_replicas(servers, key);
        return Some(format!(
            "{key:?}: node {} has not taken back its leadership; {replicas}",
            assignment.designated
        ));
    }
    if balancing != Balancing::LeadersAndReplicas {
        return None;
    }
    let counts: Vec<usize> = image.brokers.keys().map(|id| image.partitions_on_node(*id).count()).collect();
    let spread = counts.iter().max()? - counts.iter().min()?;
    if spread > 1 {
        return Some(format!("the nodes have {counts:?} replicas"));
    }
    next_move(image).map(|planned| format!("balancing has not made the move {planned:?}"))
}

/// Returns a move that is left although the nodes have equally many replicas, such as one that evens out a topic.
fn next_move(image: &MetaImage) -> Option<planner::Move> {
    let nodes = image.brokers.iter().map(|(id, broker)| (*id, broker.rack.clone())).collect();
    let mut partitions = Vec::new();
    for topic in image.topics() {
        partitions.extend(topic.keyed_partitions().map(|(key, assignment)| planner::Partition {
            topic: topic.name.to_string(),
            index: key.partition,
            replicas: assignment.replicas.clone(),
            replication_factor: assignment.replicas.len(),
        }));
    }
    planner::plan_rebalance(&nodes, &partitions).ok()?.into_iter().next()
}

/// Describes a node whose Metadata responses omit a healthy replica from the ISR, if there is one.
fn describe_incomplete_isr(servers: &Servers, key: PartitionKey) -> Option<String> {
    let holders = servers.healthy_replica_nodes(key);
    holders.iter().find_map(|id| {
        let isr = servers
            .node(*id)?
            .broker
            .node()
            .with_cluster_view(|view| view.leadership(key).map(|known| known.isr.clone()));
        let isr = isr.unwrap_or_default();
        let missing = holders.iter().find(|holder| !isr.contains(holder))?;
        Some(format!("node {id} reports the ISR {isr:?}, without node {missing}"))
    })
}

fn describe_compaction_backlog(servers: &Servers, key: PartitionKey, now_us: u64) -> Option<String> {
    servers.healthy_replica_nodes(key).into_iter().find_map(|id| {
        let node = servers.node(id)?;
        let host = node.host_of(key).borrow();
        let is_behind = !host.replica(key)?.is_compaction_caught_up(node.clock.wall_ms(now_us));
        is_behind.then(|| format!("compaction has not caught up at node {id}"))
    })
}
