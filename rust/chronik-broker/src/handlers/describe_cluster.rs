//! DescribeCluster (key 60), versions 0-2.
//!
//! Passes the metadata read gate and lists the live brokers. If the gate fails, the response has
//! LEADER_NOT_AVAILABLE and lists the other brokers, so that the client can try one of them.
//!
//! Version 1 adds the endpoint type. From version 2, the client can also request the brokers that are not
//! live, which are marked as fenced.
//!
//! Not supported: separate controller endpoints, because every broker is also a controller. A request for
//! them gets MISMATCHED_ENDPOINT_TYPE.
//!
//! Tests: tests/metadata.rs.

use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::describe_cluster::{
    DescribeClusterBroker, DescribeClusterRequest, DescribeClusterResponse,
};

use super::{Context, HandlerResult};
use crate::authorization::authorized_cluster_operations;
use crate::errors;
use crate::metadata::view::MetadataView;

const ENDPOINT_TYPE_BROKER: i8 = 1;
const ENDPOINT_TYPE_CONTROLLER: i8 = 2;

pub(crate) async fn handle(
    context: Context,
    request: DescribeClusterRequest,
) -> HandlerResult<DescribeClusterResponse> {
    let rejection = match request.endpoint_type {
        ENDPOINT_TYPE_BROKER => None,
        ENDPOINT_TYPE_CONTROLLER => Some((
            ErrorCode::MISMATCHED_ENDPOINT_TYPE,
            "The request was sent to an endpoint of type BROKER, but we wanted an endpoint of type CONTROLLER",
        )),
        _ => Some((
            ErrorCode::UNSUPPORTED_ENDPOINT_TYPE,
            "Unsupported endpoint type. Expected 1 (broker) or 2 (controller).",
        )),
    };
    if let Some((error_code, message)) = rejection {
        return Ok(Some(error_response(error_code, message)));
    }
    let metadata = MetadataView::for_request(&context).await;
    let listed = metadata.list_brokers(&context.broker.node.view, request.include_fenced_brokers).into_iter();
    let brokers = listed
        .map(|listed| DescribeClusterBroker {
            broker_id: listed.id.0,
            host: listed.endpoint.host,
            port: listed.endpoint.port.into(),
            rack: listed.rack,
            is_fenced: !listed.is_live,
        })
        .collect();
    let mut response = if metadata.has_passed_gate {
        DescribeClusterResponse { endpoint_type: ENDPOINT_TYPE_BROKER, ..DescribeClusterResponse::default() }
    } else {
        error_response(ErrorCode::LEADER_NOT_AVAILABLE, errors::METADATA_UNCONFIRMED)
    };
    response.cluster_id = metadata.image.cluster_id.clone().unwrap_or_default();
    response.controller_id =
        metadata.controller_id(&context.broker.controller, &context.broker.node.view).await;
    response.brokers = brokers;
    response.cluster_authorized_operations =
        authorized_cluster_operations(&context.permissions, request.include_cluster_authorized_operations);
    Ok(Some(response))
}

fn error_response(error_code: ErrorCode, message: &str) -> DescribeClusterResponse {
    DescribeClusterResponse {
        error_code,
        error_message: Some(message.to_owned()),
        ..DescribeClusterResponse::default()
    }
}
