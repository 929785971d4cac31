//! Describes the state of the cluster for the text of findings.

use chronik_wire::types::{NodeId, PartitionKey};

use super::servers::Servers;

/// Describes leaderless partitions and nodes with stale metadata. Each clause starts with a semicolon.
pub(super) fn describe_problems(servers: &Servers) -> Vec<String> {
    let keys = servers.partitions().into_iter().chain([PartitionKey::META]);
    let leaderless = keys.filter(|key| servers.leader(*key).is_none());
    let mut descriptions: Vec<String> = leaderless
        .map(|key| format!("; no leader for {key:?}: {}", describe_replicas(servers, key)))
        .collect();
    let newest = servers.newest_image().map(|image| image.offset);
    let behind = servers.running().filter(|(_, node)| Some(node.broker.node().image().offset) < newest);
    descriptions.extend(behind.map(|(id, _)| {
        format!("; stale metadata: {}", describe_node_metadata(servers, id, PartitionKey::META))
    }));
    descriptions
}

/// Describes the replica of a partition on every running node: its term, leader and log position, whether
/// it votes or hibernates, whether its disk is corrupt, and its membership.
pub(super) fn describe_replicas(servers: &Servers, key: PartitionKey) -> String {
    let running = servers.iter().filter_map(|(id, server)| Some((id, server, server.node()?)));
    let descriptions = running.map(|(id, server, node)| {
        let host = node.host_of(key).borrow();
        let corrupt = server.disk.is_corrupt();
        let Some(replica) = host.replica(key) else { return format!("node {id} has no replica") };
        format!(
            "node {id} ({:?}, leader: {:?}, applied {} of {}, votes: {}, hibernating: {}, corrupt: {corrupt}) has {:?}",
            replica.term(),
            replica.leader(), replica.applied_index(), replica.log().last_index(), host.is_voting(key),
            replica.is_hibernating(),
            replica.membership()
        )
    });
    descriptions.collect::<Vec<_>>().join("; ")
}

/// Describes a node's metadata offset, its view of a partition's assignment, and the replicas of that
/// partition.
pub(super) fn describe_node_metadata(servers: &Servers, id: NodeId, key: PartitionKey) -> String {
    let Some(running) = servers.node(id) else {
        return format!("node {id} is not running");
    };
    let node = running.broker.node();
    let image = node.image();
    format!(
        "node {id} is registered: {}, has the metadata up to {}, with the assignment {:?}; {}",
        node.membership.is_registered(),
        image.offset,
        image.assignment(key),
        describe_replicas(servers, key)
    )
}
