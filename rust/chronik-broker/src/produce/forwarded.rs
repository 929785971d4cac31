//! Batches that arrive on a pinned address and are another node's to append are carried there: the client was told that
//! this node does everything, and only its reads have to be served here.

use std::sync::Arc;

use bytes::Bytes;
use chronik_replica::Acks;
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::produce::{
    PartitionProduceData, PartitionProduceResponse, ProduceRequest, TopicProduceData,
};
use chronik_wire::types::{NodeId, PartitionKey};

use crate::internal_rpc::calls::CallResponse;
use crate::internal_rpc::peer_requests::{self, PeerRequest, PeerRequests};
use crate::produce::verification::ProduceTransaction;

/// The version in which batches travel between nodes: it names topics by id.
const FORWARD_VERSION: i16 = 13;
/// The version for batches of transactions whose client adds their partitions itself: it names topics by name.
const VERIFY_ONLY_FORWARD_VERSION: i16 = 11;

/// A batch to be carried to its leader.
pub(crate) struct BatchToForward {
    /// Where it belongs.
    pub(crate) key: PartitionKey,
    /// The topic's name.
    pub(crate) topic: Arc<str>,
    /// Its transaction, if it is part of one.
    pub(crate) transaction: Option<ProduceTransaction>,
    /// Its bytes.
    pub(crate) batch: Bytes,
    /// What its client waits for.
    pub(crate) acks: Acks,
}

/// A batch under way to the leader.
pub(crate) struct ForwardedProduce {
    version: i16,
    sent: PeerRequest<ProduceRequest>,
    expects_response: bool,
    deadline_ms: u64,
}

impl BatchToForward {
    /// Sends the batch to the leader, in order with those sent before. `None` when nothing was sent.
    pub(crate) fn send(
        self,
        peers: &PeerRequests,
        leader: NodeId,
        now_ms: u64,
        deadline_ms: u64,
    ) -> Option<ForwardedProduce> {
        let BatchToForward { key, topic, transaction, batch, acks } = self;
        let is_verify_only = transaction.as_ref().is_some_and(|transaction| !transaction.adds_partitions);
        let version = if is_verify_only { VERIFY_ONLY_FORWARD_VERSION } else { FORWARD_VERSION };
        let request = ProduceRequest {
            transactional_id: transaction.map(|transaction| transaction.id),
            acks: match acks {
                Acks::All => -1,
                Acks::Leader => 1,
                Acks::None => 0,
            },
            timeout_ms: i32::try_from(deadline_ms.saturating_sub(now_ms)).unwrap_or(i32::MAX),
            topic_data: vec![TopicProduceData {
                name: topic.to_string(),
                topic_id: key.topic,
                partition_data: vec![PartitionProduceData { index: key.partition.0, records: Some(batch) }],
            }],
        };
        let sent = peers.send(leader, version, &request)?;
        Some(ForwardedProduce { version, sent, expects_response: acks != Acks::None, deadline_ms })
    }
}

impl ForwardedProduce {
    /// What became of the batch. Without an answer its fate is open.
    pub(crate) async fn wait_for_result(
        self,
        peers: &PeerRequests,
        key: PartitionKey,
    ) -> PartitionProduceResponse {
        let ForwardedProduce { version, sent, expects_response, deadline_ms } = self;
        let result = match peers.await_call_response(sent, deadline_ms).await {
            Some(CallResponse::Rejected) if !expects_response => Some(PartitionProduceResponse::default()),
            Some(reply) => first_partition_result(reply, version),
            None => None,
        };
        PartitionProduceResponse {
            index: key.partition.0,
            ..result.unwrap_or_else(|| PartitionProduceResponse {
                error_code: ErrorCode::REQUEST_TIMED_OUT,
                base_offset: -1,
                ..PartitionProduceResponse::default()
            })
        }
    }
}

fn first_partition_result(reply: CallResponse, version: i16) -> Option<PartitionProduceResponse> {
    let response = peer_requests::decode_call_response::<ProduceRequest>(reply, version)?;
    response.responses.into_iter().next()?.partition_responses.into_iter().next()
}
