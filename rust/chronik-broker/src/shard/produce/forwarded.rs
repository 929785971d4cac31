//! Forwards batches that arrive on the pinned address to the partition's leader.
//!
//! On that address this node presents itself as the only broker, so the client knows no other. Any replica can
//! serve its reads, but only the leader can append its writes.
//!
//! A message between nodes can be lost while later ones arrive. Each batch therefore names the one before it on the client's
//! connection, and the leader rejects a batch that would leave a gap. Cluster level 8 has no such link, so there a
//! connection forwards one request at a time.

use std::sync::Arc;

use bytes::Bytes;
use chronik_mutants::{Mutant, is_injected};
use chronik_replica::{Acks, BatchState};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::produce::{
    PartitionProduceData, PartitionProduceResponse, ProduceRequest, TopicProduceData,
};
use chronik_wire::types::{NodeId, PartitionKey};

use crate::shard::internal_rpc::peer_calls::{Callee, Leader};
use crate::shard::internal_rpc::peer_requests::{self, PeerRequests};
use crate::shard::produce::verification::ProduceTransaction;
use crate::state::batch_streams::StreamPosition;
use crate::state::fences::requester::Requester;
use crate::state::fences::subject::hash_of;
use crate::state::internal_rpc::calls::CallResponse;
use crate::state::internal_rpc::message::{ForwardedClient, ForwardedOrder};
use crate::state::runtime::LocalFuture;

/// The Produce version that is used for forwarding. It identifies topics by id.
const FORWARD_VERSION: i16 = 13;
/// The Produce version that is used to forward a transactional batch whose client adds partitions with
/// AddPartitionsToTxn. It is the last version in which the leader only verifies the partition, and it
/// identifies topics by name.
const VERIFY_ONLY_FORWARD_VERSION: i16 = 11;

/// A batch that must be forwarded to its partition's leader.
pub(crate) struct BatchToForward {
    pub(crate) key: PartitionKey,
    pub(crate) topic: Arc<str>,
    /// `None` if the client's request has no transactional id.
    pub(crate) transaction: Option<ProduceTransaction>,
    pub(crate) batch: Bytes,
    pub(crate) acks: Acks,
    /// The id of the client's connection.
    pub(crate) connection: u64,
    /// The client whose ACLs the leader checks again, unless it is unrestricted.
    pub(crate) client: Option<ForwardedClient>,
    /// `None` at cluster level 8.
    pub(crate) order: Option<ForwardedOrder>,
}

/// A forwarded Produce request that is in flight to the leader.
pub(crate) struct ForwardedProduce {
    version: i16,
    response: LocalFuture<Option<CallResponse>>,
    expects_response: bool,
}

/// Returns the link of a batch from a connection of the node that runs as `incarnation`.
pub(crate) fn forwarded_order(incarnation: u64, connection: u64, batch: &StreamPosition) -> ForwardedOrder {
    let id_of = |number: u64| hash_of((incarnation, connection, number));
    let is_linked =
        batch.order.previous_state() != BatchState::Stored && !is_injected(Mutant::ForwardedBatchUnlinked);
    ForwardedOrder::Batch {
        id: id_of(batch.number),
        previous: batch.previous_number.filter(|_| is_linked).map(id_of),
    }
}

impl BatchToForward {
    /// Sends the batch to the leader, preserving the order of earlier batches. Returns `None` if nothing was
    /// sent.
    pub(crate) fn send(
        self,
        peers: &PeerRequests,
        leader: NodeId,
        now_ms: u64,
        deadline_ms: u64,
    ) -> Option<ForwardedProduce> {
        let BatchToForward { key, topic, transaction, batch, acks, connection, client, order } = self;
        // Batches keep their order across the client's connections. Transactional ones may wait for their verification, so
        // the leader orders them by connection, and the batches of other clients can pass.
        let requester =
            if transaction.is_some() { Requester::client(connection) } else { Requester::ThisNode };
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
        let frame = peer_requests::encode_request_frame(version, None, &request)?;
        let response = peers.call_with_frame(
            Callee::LeaderOnce(Leader::of(key, leader), requester),
            client,
            order,
            frame,
            deadline_ms,
        );
        Some(ForwardedProduce { version, response, expects_response: acks != Acks::None })
    }
}

impl ForwardedProduce {
    /// Waits for the leader's result. If none arrives in time, the error is REQUEST_TIMED_OUT, because the
    /// batch may or may not have been appended. With `acks=0`, the leader replies without a response frame,
    /// which counts as success.
    pub(crate) async fn wait_for_result(self, key: PartitionKey) -> PartitionProduceResponse {
        let ForwardedProduce { version, response, expects_response } = self;
        let failure =
            |error_code| PartitionProduceResponse { error_code, base_offset: -1, ..Default::default() };
        let result = match response.await {
            Some(CallResponse::Rejected) if !expects_response => Some(PartitionProduceResponse::default()),
            Some(CallResponse::StaleFence | CallResponse::Unsent) => {
                Some(failure(ErrorCode::NOT_LEADER_OR_FOLLOWER))
            }
            Some(reply) => first_partition_result(reply, version),
            None => None,
        };
        PartitionProduceResponse {
            index: key.partition.0,
            ..result.unwrap_or_else(|| failure(ErrorCode::REQUEST_TIMED_OUT))
        }
    }
}

fn first_partition_result(reply: CallResponse, version: i16) -> Option<PartitionProduceResponse> {
    let response = peer_requests::decode_call_response::<ProduceRequest>(reply, version)?;
    response.responses.into_iter().next()?.partition_responses.into_iter().next()
}
