//! Determines which replicas of this node count toward their partitions' majorities.
//!
//! The ISR alone does not show that. A new leader starts with all voters in its ISR, however far behind they are,
//! and a node that restarts quickly stays in it, even with an empty disk. A replica is therefore in sync only if
//! it also votes and has applied an entry of the leader's epoch.

use std::collections::BTreeMap;
use std::sync::Arc;

use chronik_metadata::MetaImage;
use chronik_replica::Host;
use chronik_wire::messages::describe_cluster::OutOfSyncReplica;
use chronik_wire::types::{NodeId, PartitionKey};

use crate::api::parts::BrokerParts;

/// What a replica contributes to the majority of its partition, from least to most.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum ReplicaHealth {
    /// Its node is down.
    Unreachable,
    /// It is not open, has stopped, or has no vote yet.
    NotVoting,
    /// Its node is considered alive but has not responded, so it may still be part of a majority.
    Unknown,
    /// It votes, but is behind its leader or has none.
    Lagging,
    InSync,
}

/// A local replica that votes.
pub(super) struct VotingReplica {
    pub(super) is_in_sync: bool,
    /// The voters of its group, including this node.
    pub(super) voters: Vec<NodeId>,
    /// The number of in-sync replicas that a write with `acks=all` needs.
    pub(super) min_isr: usize,
}

/// Returns the metadata partition and all partitions that are assigned to `node`.
pub(super) fn assigned_partitions(image: &MetaImage, node: NodeId) -> Arc<[PartitionKey]> {
    image.partitions_on_node(node).map(|(key, ..)| key).chain([PartitionKey::META]).collect()
}

/// Returns those of this node's replicas of `keys` that vote.
pub(super) async fn voting_replicas(
    broker: &BrokerParts,
    keys: Arc<[PartitionKey]>,
) -> BTreeMap<PartitionKey, VotingReplica> {
    let own = broker.node.config.node;
    let read = move |host: &mut Host| {
        let voting = keys.iter().filter(|key| host.is_voting(**key)).filter_map(|key| host.replica(*key));
        voting
            .map(|replica| {
                (
                    replica.key(),
                    replica.leader_epoch(),
                    replica.membership().voters,
                    replica.min_writable_isr(),
                )
            })
            .collect::<Vec<_>>()
    };
    let mut replicas = BTreeMap::new();
    for reply in broker.hosts.query_all_shards(read) {
        for (key, applied_epoch, voters, min_isr) in reply.await.unwrap_or_default() {
            let is_in_sync = broker.node.view.with(|view| {
                // A leader behind a cut link may still list this replica in its ISR.
                view.live_leader(key)
                    .is_some_and(|(leader, epoch)| view.is_alive(leader) && applied_epoch >= epoch)
                    && view.is_in_isr(key, own)
            });
            replicas.insert(
                key,
                VotingReplica {
                    is_in_sync,
                    min_isr,
                    voters: voters.iter().map(|voter| voter.node).collect(),
                },
            );
        }
    }
    replicas
}

/// Returns the replicas that are assigned to this node but are not in sync. During a shutdown, that is all of them.
pub(crate) async fn out_of_sync_replicas(broker: &BrokerParts) -> Vec<OutOfSyncReplica> {
    let keys = assigned_partitions(&broker.node.image(), broker.node.config.node);
    let voting = voting_replicas(broker, Arc::clone(&keys)).await;
    let is_stopping = broker.hosts.own_host().borrow().is_stopping();
    keys.iter()
        .filter(|key| is_stopping || !voting.get(key).is_some_and(|replica| replica.is_in_sync))
        .map(|key| OutOfSyncReplica {
            topic_id: key.topic,
            partition: key.partition.0,
            votes: voting.contains_key(key),
        })
        .collect()
}
