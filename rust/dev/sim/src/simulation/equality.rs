//! Whether the replicas of healthy nodes are equal, as they must be in the end.

use chronik_log::Index;
use chronik_replica::Replica;
use chronik_wire::types::{NodeId, PartitionKey};

use super::report::{describe_replicas, what_is_known_at};
use super::servers::Servers;

/// Bytes of entries compared at a time.
const COMPARE_BYTES: u64 = 1 << 20;

/// Why the replicas of healthy nodes are not equal yet; `None` when they are, byte for byte.
pub(super) fn difference(servers: &Servers) -> Option<String> {
    let mut keys = servers.partitions();
    keys.push(PartitionKey::META);
    // Asked after every event: long logs are compared only when all of them end alike.
    let ends = keys.iter().find_map(|key| difference_of_ends(servers, *key));
    ends.or_else(|| {
        keys.iter().find_map(|key| {
            let holders = servers.holders(*key);
            let (first, rest) = holders.split_first()?;
            rest.iter().find_map(|other| {
                compare(servers, *key, (*first, *other), |replica| replica.log().last_index())
            })
        })
    })
}

/// Two running replicas that have applied different entries at one index, whatever has happened to their disks.
pub(super) fn divergence(servers: &Servers) -> Option<String> {
    servers.partitions().into_iter().chain([PartitionKey::META]).find_map(|key| {
        let serving: Vec<NodeId> =
            servers.ids().into_iter().filter(|id| end_of(servers, *id, key).is_ok()).collect();
        let (first, rest) = serving.split_first()?;
        rest.iter().find_map(|other| compare(servers, key, (*first, *other), Replica::applied))
    })
}

fn difference_of_ends(servers: &Servers, key: PartitionKey) -> Option<String> {
    let mut ends = Vec::new();
    for id in servers.holders(key) {
        match end_of(servers, id, key) {
            Ok(end) => ends.push((id, end)),
            Err(reason) => return Some(format!("{reason}; {}", what_is_known_at(servers, id, key))),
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

fn end_of(servers: &Servers, id: NodeId, key: PartitionKey) -> Result<(Index, Index, i64), String> {
    let node = servers.node(id);
    let host = node.map(|node| node.host.borrow());
    let replica = host.as_ref().and_then(|host| host.replica(key));
    let replica = replica.ok_or_else(|| format!("{key:?}: node {id} has no replica"))?;
    if let Some(reason) = replica.stop_reason() {
        return Err(format!("{key:?}: the replica at node {id} has stopped: {reason}"));
    }
    Ok((replica.applied(), replica.log().last_index(), replica.log().log_start().0))
}

/// Compares the entries that two replicas have in common, each up to its `last` one.
fn compare(
    servers: &Servers,
    key: PartitionKey,
    (one, other): (NodeId, NodeId),
    last: fn(&Replica) -> Index,
) -> Option<String> {
    let entries = |id: NodeId, low: Index| {
        let host = servers.node(id)?.host.borrow();
        let replica = host.replica(key)?;
        let (log, high) = (replica.log(), Index(last(replica).0 + 1));
        let entries = log.entries(low.max(log.first_index()).min(high), high, COMPARE_BYTES);
        Some(entries.unwrap_or_default())
    };
    let first = |id: NodeId| {
        let host = servers.node(id)?.host.borrow();
        Some(host.replica(key)?.log().first_index())
    };
    let mut low = first(one)?.max(first(other)?);
    loop {
        let (left, right) = (entries(one, low)?, entries(other, low)?);
        let same = left.len().min(right.len());
        if left.iter().zip(&right).any(|(left, right)| left != right) {
            return Some(format!("{key:?}: entries from {low} differ at node {one} and node {other}"));
        }
        match left.get(same.wrapping_sub(1)) {
            Some(entry) => low = Index(entry.index.0 + 1),
            None => return None,
        }
    }
}
