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
use crate::produce::verification::ProducedTransaction;

/// The version in which batches travel between nodes: it names topics by id.
const VERSION: i16 = 13;
/// The version for batches of transactions whose client adds their partitions itself: it names topics by name.
const UNADDED_VERSION: i16 = 11;

/// A batch to be carried to its leader.
pub(crate) struct ForwardedBatch {
    /// Where it belongs.
    pub(crate) key: PartitionKey,
    /// The topic's name.
    pub(crate) topic: Arc<str>,
    /// Its transaction, if it is part of one.
    pub(crate) transaction: Option<ProducedTransaction>,
    /// Its bytes.
    pub(crate) batch: Bytes,
    /// What its client waits for.
    pub(crate) acks: Acks,
}

/// A batch under way to the leader.
pub(crate) struct Forwarded {
    version: i16,
    sent: PeerRequest<ProduceRequest>,
    acknowledged: bool,
    deadline_ms: u64,
}

impl ForwardedBatch {
    /// Sends the batch to the leader, in order with those sent before. `None` when nothing was sent.
    pub(crate) fn send(
        self,
        peers: &PeerRequests,
        leader: NodeId,
        now_ms: u64,
        deadline_ms: u64,
    ) -> Option<Forwarded> {
        let ForwardedBatch { key, topic, transaction, batch, acks } = self;
        let unadded = transaction.as_ref().is_some_and(|transaction| !transaction.adds);
        let version = if unadded { UNADDED_VERSION } else { VERSION };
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
        Some(Forwarded { version, sent, acknowledged: acks != Acks::None, deadline_ms })
    }
}

impl Forwarded {
    /// What became of the batch. Without an answer its fate is open.
    pub(crate) async fn result(self, peers: &PeerRequests, key: PartitionKey) -> PartitionProduceResponse {
        let Forwarded { version, sent, acknowledged, deadline_ms } = self;
        let result = match peers.await_call_response(sent, deadline_ms).await {
            Some(CallResponse::Rejected) if !acknowledged => Some(PartitionProduceResponse::default()),
            Some(reply) => first_result(reply, version),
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

fn first_result(reply: CallResponse, version: i16) -> Option<PartitionProduceResponse> {
    let response = peer_requests::response::<ProduceRequest>(reply, version)?;
    response.responses.into_iter().next()?.partition_responses.into_iter().next()
}
