//! Executes Kafka requests on behalf of the cluster handle. They bypass the listeners, so authentication and
//! ACLs do not apply.

use std::rc::Rc;

use bytes::{Bytes, BytesMut};
use chronik_broker::Connection;
use chronik_wire::api::Request;
use chronik_wire::error_code::ErrorCode;
use chronik_wire::header::{decode_response, request_frame};
use chronik_wire::types::PartitionKey;

use super::error::ClusterError;
use super::nodes::{known_leader, live_states_on_shard};
use super::shards::Shards;
use crate::shard::Shard;
use crate::shard::hosted::HostedNode;

const LENGTH_BYTES: usize = 4;

/// Executes a Kafka request on a live broker and waits for the response. `what` describes the request in
/// errors.
pub(super) fn execute_request<R: Request>(
    shards: &Shards,
    request: &R,
    version: i16,
    what: &str,
) -> Result<R::Response, ClusterError> {
    let failed = |message: String| ClusterError::Kafka {
        action: what.to_owned(),
        code: ErrorCode::UNKNOWN_SERVER_ERROR.0,
        message,
    };
    let chunks =
        request_frame(version, 0, Some("cluster"), request).map_err(|error| failed(error.to_string()))?;
    let frame = concat_chunks(chunks).split_off(LENGTH_BYTES);
    let response_frame = shards.call(0, what, move |shard| {
        Box::pin(async move {
            let Some(hosted) = controller_or_live_node(&shard) else { return Err(None) };
            let connection = Connection::in_process();
            let broker = Rc::clone(&hosted.broker);
            drop(hosted);
            broker.handle(&connection, frame).await.map_err(|reason| Some(reason.to_string()))
        })
    })?;
    let response_frame = match response_frame {
        Ok(chunks) => concat_chunks(chunks.unwrap_or_default()),
        Err(None) => return Err(ClusterError::NoLiveNode),
        Err(Some(reason)) => return Err(failed(reason)),
    };
    let (_, response) =
        decode_response::<R>(response_frame, version).map_err(|error| failed(error.to_string()))?;
    Ok(response)
}

/// Selects a live node with the fewest severed links, and among those the controller or else the first.
fn controller_or_live_node(shard: &Shard) -> Option<Rc<HostedNode>> {
    let controller = known_leader(&live_states_on_shard(shard), PartitionKey::META);
    let links = shard.links().borrow();
    let live_nodes = shard.hosted_nodes().into_iter().filter(|hosted| !hosted.scope.is_frozen());
    live_nodes.min_by_key(|hosted| {
        let severed = links.severed().filter(|(from, to)| [*from, *to].contains(&hosted.node)).count();
        (severed, Some(hosted.node) != controller)
    })
}

pub(super) fn concat_chunks(chunks: Vec<Bytes>) -> Bytes {
    let mut buffer = BytesMut::with_capacity(chunks.iter().map(Bytes::len).sum());
    for chunk in chunks {
        buffer.extend_from_slice(&chunk);
    }
    buffer.freeze()
}

pub(super) fn kafka_error(action: String, code: ErrorCode, message: Option<String>) -> ClusterError {
    ClusterError::Kafka { action, code: code.0, message: message.unwrap_or_else(|| code.to_string()) }
}
