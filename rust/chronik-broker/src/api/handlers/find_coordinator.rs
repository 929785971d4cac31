//! FindCoordinator (key 10), versions 0-6.
//!
//! Returns the leader of the internal topic's partition that is responsible for a key. The first request
//! creates the internal topic and waits for the partition's first leader. During later elections, the error
//! is COORDINATOR_NOT_AVAILABLE. On the pinned address, this node is returned for every key and forwards the
//! client's requests to the real coordinator. A node with a stalled disk forwards the request.
//!
//! No error code makes librdkafka ask another node: it repeats the request on the connection that it has. A node that
//! knows no controller therefore closes a connection on which the search keeps failing. It responds first, because
//! aiokafka and kafka-python do not recover from a disconnect during this request.
//!
//! Versions:
//!
//! - 1: key types and error messages.
//! - 3: flexible.
//! - 4: several keys per request.
//! - 6: share coordinators.
//!
//! Tests: tests/groups.rs, tests/broker/test_groups.py.

use chronik_coordinator::share::ShareKey;
use chronik_metadata::Endpoint;
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::find_coordinator::{
    Coordinator, FindCoordinatorRequest, FindCoordinatorResponse, GROUP, SHARE, TRANSACTION,
};
use chronik_wire::types::PartitionKey;

use super::{Context, HandlerResult};
use crate::limits;
use crate::shard::coordinators::topics::InternalTopic;
use crate::state::connection::CloseReason;

const BATCHED_KEYS_FROM: i16 = 4;
const NO_NODE: i32 = -1;

pub(crate) async fn handle(
    context: Context,
    mut request: FindCoordinatorRequest,
) -> HandlerResult<FindCoordinatorResponse> {
    if request.coordinator_keys.len() > limits::REQUEST_PARTITIONS_MAX {
        return Err(CloseReason::TooManyItems("too many keys in FindCoordinator request"));
    }
    if let Some(mut response) = context.forward_if_stalled(&request).await {
        context.use_client_listener(response.node_id, &mut response.host, &mut response.port);
        for found in &mut response.coordinators {
            context.use_client_listener(found.node_id, &mut found.host, &mut found.port);
        }
        return Ok(Some(response));
    }
    if context.version < BATCHED_KEYS_FROM {
        let found = find_coordinator(&context, request.key_type, std::mem::take(&mut request.key)).await;
        return Ok(Some(FindCoordinatorResponse {
            error_code: found.error_code,
            error_message: found.error_message,
            node_id: found.node_id,
            host: found.host,
            port: found.port,
            ..Default::default()
        }));
    }
    let mut coordinators = Vec::with_capacity(request.coordinator_keys.len());
    for key in request.coordinator_keys {
        coordinators.push(find_coordinator(&context, request.key_type, key).await);
    }
    Ok(Some(FindCoordinatorResponse { coordinators, ..Default::default() }))
}

async fn find_coordinator(context: &Context, key_type: i8, key: String) -> Coordinator {
    let topic = match key_type {
        GROUP => InternalTopic::ConsumerOffsets,
        TRANSACTION => InternalTopic::TransactionState,
        SHARE if ShareKey::from_coordinator_key(&key).is_none() => {
            return error_result(
                key,
                ErrorCode::INVALID_REQUEST,
                "Invalid key format: expected - groupId:topicId:partition",
            );
        }
        SHARE => InternalTopic::ShareGroupState,
        _ => {
            let message = "Unknown key type. Expected 0 (group), 1 (transaction) or 2 (share).";
            return error_result(key, ErrorCode::INVALID_REQUEST, message);
        }
    };
    let deadline_ms = context.arrived_ms + limits::COORDINATOR_SEARCH_MS;
    let found = context.broker.coordinators.find(topic, &key, deadline_ms).await;
    let is_cut_off = found.is_err()
        && context.can_move()
        && context.connection.is_client()
        && context.broker.node.view.with(|view| view.live_leader(PartitionKey::META)).is_none();
    context.connection.coordinator_search().record(
        is_cut_off,
        context.arrived_ms,
        context.broker.runtime.now_ms(),
    );
    let node = match found {
        Ok(_) if context.connection.pinned => context.broker.node.config.node,
        Ok(node) => node,
        Err(code) => {
            return error_result(
                key,
                code,
                "The coordinator is not available. Its partition has no leader; retry the request.",
            );
        }
    };
    let Some(Endpoint { host, port }) = context.advertised_endpoint(node) else {
        return error_result(
            key,
            ErrorCode::COORDINATOR_NOT_AVAILABLE,
            "The coordinator is not available. Its address is not known.",
        );
    };
    Coordinator {
        key,
        node_id: node.0,
        host,
        port: i32::from(port),
        error_code: ErrorCode::NONE,
        error_message: None,
    }
}

fn error_result(key: String, error_code: ErrorCode, message: &str) -> Coordinator {
    Coordinator {
        key,
        node_id: NO_NODE,
        host: String::new(),
        port: NO_NODE,
        error_code,
        error_message: Some(message.to_owned()),
    }
}
