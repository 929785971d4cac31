//! Writes the commit or abort markers that the transaction coordinator requests, by sending WriteTxnMarkers
//! to the leader of every partition of the transaction.
//!
//! The write is retried until every partition has its marker. An attempt that arrives after its retry could end the
//! producer's next transaction, so each has a fence (see `state/fences`). Retries for a partition stop if its leader reports
//! a newer producer or coordinator. All retries stop when the coordinator does, and the next one requests the markers again.

use std::collections::BTreeMap;
use std::rc::Rc;

use chronik_coordinator::coordinator::MarkerRequest;
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::write_txn_markers::{
    WritableTxnMarker, WritableTxnMarkerTopic, WriteTxnMarkersRequest,
};
use chronik_wire::types::{LeaderEpoch, NodeId, PartitionIndex, PartitionKey};
use tokio::sync::{mpsc, oneshot, watch};

use super::Coordinators;
use super::kinds::CoordinatorKind;
use crate::limits;
use crate::shard::internal_rpc::peer_calls::{Callee, Leader};
use crate::shard::internal_rpc::peer_requests::RequestOrigin;
use crate::state::coordinators::QueuedRequest;
use crate::state::counters::increment;
use crate::state::fences::requester::Requester;

/// The WriteTxnMarkers version used between nodes. Version 2 carries the transaction version.
const WRITE_TXN_MARKERS_VERSION: i16 = 2;

type TopicPartition = (String, PartitionIndex);

impl Coordinators {
    /// Spawns a task that writes the requested markers and reports its progress to the coordinator of
    /// partition `key`. The task is cancelled when the sender of `stopped` is dropped, because a later attempt would get a
    /// new fence although another coordinator may have completed the transaction.
    pub(super) fn spawn_marker_writer<K: CoordinatorKind>(
        self: &Rc<Self>,
        key: PartitionKey,
        epoch: LeaderEpoch,
        marker_request: MarkerRequest,
        mut stopped: watch::Receiver<()>,
    ) {
        let Some(sender) = K::active(&self.active).sender(key) else { return };
        // Hold only a weak sender, because a strong one would keep the coordinator from stopping.
        let sender = sender.downgrade();
        let writing = write_markers::<K>(Rc::clone(self), epoch, marker_request, sender);
        self.runtime.spawn(Box::pin(async move {
            tokio::select! {
                biased;
                _ = stopped.changed() => {}
                () = writing => {}
            }
        }));
    }
}

async fn write_markers<K: CoordinatorKind>(
    shard: Rc<Coordinators>,
    epoch: LeaderEpoch,
    marker_request: MarkerRequest,
    sender: mpsc::WeakSender<QueuedRequest<K>>,
) {
    let mut missing: Vec<TopicPartition> =
        marker_request.partitions.iter().map(|(topic, partition)| (topic.to_string(), *partition)).collect();
    let mut attempts = shard.peers.calls.attempts(limits::MARKER_RETRY_MS, u64::MAX);
    while attempts.next().await {
        let written = try_write_markers(&shard, epoch, &marker_request, &missing).await;
        missing.retain(|topic_partition| !written.contains(topic_partition));
        let Some(sender) = sender.upgrade() else { return };
        if !written.is_empty()
            && let Some(request) = K::build_markers_written_request(&marker_request, written)
        {
            // This is a notification, so the reply is discarded.
            let (reply, _) = oneshot::channel();
            if sender.send(QueuedRequest { request, verified: None, reply }).await.is_err() {
                return;
            }
        }
        drop(sender);
        if missing.is_empty() {
            return;
        }
        increment(&shard.counters.marker_retries);
    }
}

/// Sends one WriteTxnMarkers request to each leader. Returns the partitions that no longer need a marker.
async fn try_write_markers(
    shard: &Coordinators,
    epoch: LeaderEpoch,
    marker_request: &MarkerRequest,
    missing: &[TopicPartition],
) -> Vec<TopicPartition> {
    let mut done = Vec::new();
    let mut by_leader: BTreeMap<NodeId, Vec<(PartitionKey, TopicPartition)>> = BTreeMap::new();
    let mut unknown = Vec::new();
    let image = shard.metadata.image();
    for topic_partition in missing {
        match image
            .topic(&topic_partition.0)
            .filter(|topic| (topic_partition.1.0 as usize) < topic.partitions.len())
        {
            Some(topic) => {
                let key = PartitionKey::new(topic.id, topic_partition.1);
                if let Some((leader, _)) = shard.view.with(|view| view.live_leader(key)) {
                    by_leader.entry(leader).or_default().push((key, topic_partition.clone()));
                }
            }
            None => unknown.push(topic_partition.clone()),
        }
    }
    if !unknown.is_empty()
        && shard.controller.pass_metadata_gate(shard.runtime.now_ms() + limits::MARKER_CALL_MS).await.is_ok()
    {
        // The metadata is now current, so a partition that is still unknown was deleted and needs no marker.
        // Its topic may exist, if it was created again with fewer partitions.
        let image = shard.metadata.image();
        done.extend(unknown.into_iter().filter(|(topic, partition)| {
            image.topic(topic).is_none_or(|topic| partition.0 as usize >= topic.partitions.len())
        }));
    }
    let deadline_ms = shard.runtime.now_ms() + limits::MARKER_CALL_MS;
    let calls = by_leader.into_iter().map(|(node, partitions)| {
        let (logs, partitions): (Vec<_>, Vec<_>) = partitions.into_iter().unzip();
        let request = build_write_txn_markers_request(epoch, marker_request, &partitions);
        let request = (WRITE_TXN_MARKERS_VERSION, &request);
        let leader = Callee::Leader(Leader { node, logs }, Requester::ThisNode);
        shard.peers.call(leader, RequestOrigin::default(), request, deadline_ms)
    });
    for response in futures_util::future::join_all(calls).await.into_iter().flatten() {
        let results = response.markers.into_iter().flat_map(|marker| marker.topics);
        for topic in results {
            for partition in topic.partitions {
                // If this marker is fenced, a newer producer or coordinator has already determined the
                // outcome in this partition.
                let is_done = matches!(
                    partition.error_code,
                    ErrorCode::NONE
                        | ErrorCode::INVALID_PRODUCER_EPOCH
                        | ErrorCode::TRANSACTION_COORDINATOR_FENCED
                );
                if is_done {
                    done.push((topic.name.clone(), PartitionIndex(partition.partition_index)));
                }
            }
        }
    }
    done
}

fn build_write_txn_markers_request(
    epoch: LeaderEpoch,
    marker_request: &MarkerRequest,
    partitions: &[TopicPartition],
) -> WriteTxnMarkersRequest {
    let mut topics: BTreeMap<&str, Vec<i32>> = BTreeMap::new();
    for (topic, partition) in partitions {
        topics.entry(topic).or_default().push(partition.0);
    }
    WriteTxnMarkersRequest {
        markers: vec![WritableTxnMarker {
            producer_id: marker_request.producer_id,
            producer_epoch: marker_request.producer_epoch,
            transaction_result: marker_request.commit,
            topics: topics
                .into_iter()
                .map(|(name, partition_indexes)| WritableTxnMarkerTopic {
                    name: name.to_owned(),
                    partition_indexes,
                })
                .collect(),
            coordinator_epoch: epoch.0,
            transaction_version: marker_request.transaction_version,
        }],
    }
}
