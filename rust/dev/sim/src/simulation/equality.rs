//! Compares the replicas of each partition. After recovery, the replicas on healthy nodes must be identical.

use chronik_log::Index;
use chronik_replica::Replica;
use chronik_wire::types::{NodeId, PartitionKey};

use super::report::{describe_node_metadata, describe_replicas};
use super::servers::Servers;

/// Number of bytes of entries that are read and compared at a time.
const COMPARE_BYTES: u64 = 1 << 20;

/// Describes a difference between the replicas on healthy nodes. Returns `None` if they are identical, byte
/// for byte.
pub(super) fn describe_replica_difference(servers: &Servers) -> Option<String> {
    let mut keys = servers.partitions();
    keys.retain(|key| !servers.is_left_over_on_corrupt_disks(*key));
    keys.push(PartitionKey::META);
    // This runs often, so compare the entries only once all log positions match.
    let ends = keys.iter().find_map(|key| describe_log_position_difference(servers, *key));
    ends.or_else(|| {
        keys.iter().find_map(|key| {
            let holders = servers.healthy_replica_nodes(*key);
            let (first, rest) = holders.split_first()?;
            rest.iter().find_map(|other| {
                describe_entry_difference(servers, *key, (*first, *other), |replica| {
                    replica.log().last_index()
                })
            })
        })
    })
}

/// Describes two running replicas that have applied different entries at the same index, if there are any.
/// Replicas on corrupt or restored disks are included.
pub(super) fn describe_divergence(servers: &Servers) -> Option<String> {
    servers.partitions().into_iter().chain([PartitionKey::META]).find_map(|key| {
        let serving: Vec<NodeId> =
            servers.ids().into_iter().filter(|id| log_position(servers, *id, key).is_ok()).collect();
        let (first, rest) = serving.split_first()?;
        rest.iter().find_map(|other| {
            describe_entry_difference(servers, key, (*first, *other), Replica::applied_index)
        })
    })
}

fn describe_log_position_difference(servers: &Servers, key: PartitionKey) -> Option<String> {
    let mut ends = Vec::new();
    for id in servers.healthy_replica_nodes(key) {
        match log_position(servers, id, key) {
            Ok(end) => ends.push((id, end)),
            Err(reason) => return Some(format!("{reason}; {}", describe_node_metadata(servers, id, key))),
        }
    }
    let (first, rest) = ends.split_first()?;
    let other = rest.iter().find(|other| other.1 != first.1)?;
    Some(format!(
        "{key:?}: node {} is at {:?}, node {} at {:?}; {}",
        first.0,
        first.1,
        other.0,
        other.1,
        describe_replicas(servers, key)
    ))
}

/// Returns a replica's applied index, last index and log start offset, or the reason why it is not running.
fn log_position(servers: &Servers, id: NodeId, key: PartitionKey) -> Result<(Index, Index, i64), String> {
    let node = servers.node(id);
    let host = node.map(|node| node.host_of(key).borrow());
    let replica = host.as_ref().and_then(|host| host.replica(key));
    let replica = replica.ok_or_else(|| format!("{key:?}: node {id} has no replica"))?;
    if let Some(reason) = replica.stop_reason() {
        return Err(format!("{key:?}: the replica at node {id} has stopped: {reason}"));
    }
    // A node replaces its own corrupt metadata entries by a snapshot.
    let log_start = if key == PartitionKey::META { 0 } else { replica.log().log_start().0 };
    Ok((replica.applied_index(), replica.log().last_index(), log_start))
}

/// Compares the entries that two replicas both have, up to the index that `last` returns for each. Describes
/// the first difference.
fn describe_entry_difference(
    servers: &Servers,
    key: PartitionKey,
    (one, other): (NodeId, NodeId),
    last: fn(&Replica) -> Index,
) -> Option<String> {
    let entries = |id: NodeId, low: Index| {
        let host = servers.node(id)?.host_of(key).borrow();
        let replica = host.replica(key)?;
        let (log, high) = (replica.log(), Index(last(replica).0 + 1));
        let entries = log.entries(low.max(log.first_index()).min(high), high, COMPARE_BYTES);
        Some(entries.unwrap_or_default())
    };
    let first = |id: NodeId| {
        let host = servers.node(id)?.host_of(key).borrow();
        Some(host.replica(key)?.log().first_index())
    };
    let mut low = first(one)?.max(first(other)?);
    loop {
        let (left, right) = (entries(one, low)?, entries(other, low)?);
        let common_len = left.len().min(right.len());
        if left.iter().zip(&right).any(|(left, right)| left != right) {
            return Some(format!("{key:?}: entries from {low} differ at node {one} and node {other}"));
        }
        low = Index(left.get(common_len.wrapping_sub(1))?.index.0 + 1);
    }
}
