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
//! With `health_check`, a chronik extension, the response has the result of that check instead of the brokers.
//!
//! Tests: tests/metadata.rs, tests/health.rs.

use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::describe_cluster::{
    DescribeClusterBroker, DescribeClusterRequest, DescribeClusterResponse, HealthCheck,
};
use chronik_wire::types::NodeId;

use super::{Context, HandlerResult};
use crate::api::authorization::operations::authorized_cluster_operations;
use crate::api::health::{diagnosis, readiness, readmission, replicas, safe_to_stop};
use crate::api::metadata_view::MetadataView;
use crate::shard::errors;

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
    if let Some(check) = HealthCheck::from_code(request.health_check) {
        // Boxed, so that this rare case does not enlarge the future of every request.
        return Ok(Some(Box::pin(check_health(&context, check, NodeId(request.readmitted_node))).await));
    }
    let metadata = MetadataView::for_request(&context).await;
    let controller = context.broker.controller.controller_node().await;
    let (listed, controller_id) = context.broker.node.view.with(|view| {
        (
            metadata.list_brokers(view, request.include_fenced_brokers),
            metadata.controller_id(view, controller),
        )
    });
    let brokers = listed
        .into_iter()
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
    response.controller_id = controller_id;
    response.brokers = brokers;
    response.cluster_authorized_operations =
        authorized_cluster_operations(&context.permissions, request.include_cluster_authorized_operations);
    Ok(Some(response))
}

async fn check_health(context: &Context, check: HealthCheck, readmitted: NodeId) -> DescribeClusterResponse {
    let broker = &*context.broker;
    if matches!(check, HealthCheck::Replicas | HealthCheck::Readmission) {
        if context.connection.is_client() || !context.permissions.is_unrestricted() {
            return error_response(
                ErrorCode::INVALID_REQUEST,
                "Only other nodes can request this health check.",
            );
        }
        if broker.controller.pass_metadata_gate_by(context.metadata_gate_deadline()).await.is_err() {
            return error_response(ErrorCode::LEADER_NOT_AVAILABLE, errors::METADATA_UNCONFIRMED);
        }
    }
    let mut response = DescribeClusterResponse {
        checked_by: broker.node.config.node.0,
        ..DescribeClusterResponse::default()
    };
    let problem = match check {
        // `/readyz` omits the second condition, because it routes clients, and such a node still serves reads.
        HealthCheck::Ready => readiness::not_ready_reason(&broker.node)
            .or_else(|| diagnosis::write_failure(broker).map(Into::into)),
        HealthCheck::SafeToStop => safe_to_stop::unsafe_to_stop_reason(broker).await,
        HealthCheck::Readmission => readmission::unsafe_to_readmit_reason(broker, readmitted).await,
        HealthCheck::Replicas => {
            response.out_of_sync_replicas = replicas::out_of_sync_replicas(broker).await;
            None
        }
    };
    if let Some(problem) = problem {
        let are_acls_current = context.permissions.is_unrestricted() || broker.access_lease.is_valid();
        let is_visible = |topic: &str| are_acls_current && context.permissions.can_describe_topic(topic);
        response.health_problem = problem.describe(&broker.node.image(), is_visible);
    }
    response
}

fn error_response(error_code: ErrorCode, message: &str) -> DescribeClusterResponse {
    DescribeClusterResponse {
        error_code,
        error_message: Some(message.to_owned()),
        ..DescribeClusterResponse::default()
    }
}
