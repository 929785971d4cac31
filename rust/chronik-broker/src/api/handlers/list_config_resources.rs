//! ListConfigResources (key 74), versions 0-1.
//!
//! Passes the metadata read gate and lists the topics, the live brokers, and the groups that have
//! configuration overrides. Client metrics cannot be configured, so none are listed. An unknown resource type
//! gets UNSUPPORTED_VERSION.
//!
//! Version 0 lists only client metrics. Version 1 lists the requested resource types, or all types if none is
//! specified.
//!
//! Tests: tests/administration/configs.rs.

use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::list_config_resources::{
    ConfigResource, ListConfigResourcesRequest, ListConfigResourcesResponse,
};

use super::{Context, HandlerResult};
use crate::api::metadata_view::MetadataView;
use crate::shard::admin::configs::{BROKER, BROKER_LOGGER, CLIENT_METRICS, GROUP, TOPIC};

const ALL_RESOURCE_TYPES: [i8; 5] = [TOPIC, BROKER, BROKER_LOGGER, CLIENT_METRICS, GROUP];

pub(crate) async fn handle(
    context: Context,
    request: ListConfigResourcesRequest,
) -> HandlerResult<ListConfigResourcesResponse> {
    let kinds = match (context.version, request.resource_types.as_slice()) {
        (0, _) => &[CLIENT_METRICS],
        (_, []) => &ALL_RESOURCE_TYPES[..],
        (_, requested) => requested,
    };
    if kinds.iter().any(|kind| !ALL_RESOURCE_TYPES.contains(kind)) {
        return error_response(ErrorCode::UNSUPPORTED_VERSION);
    }
    let metadata = MetadataView::for_request(&context).await;
    if !metadata.has_passed_gate {
        return error_response(ErrorCode::LEADER_NOT_AVAILABLE);
    }
    let list = |kind: i8| -> Vec<ConfigResource> {
        let resource = |resource_name| ConfigResource { resource_name, resource_type: kind };
        match kind {
            TOPIC => metadata.image.topics().map(|topic| resource(topic.name.to_string())).collect(),
            BROKER | BROKER_LOGGER => {
                let brokers = context.broker.node.view.with(|view| metadata.list_brokers(view, false));
                brokers.iter().map(|broker| resource(broker.id.to_string())).collect()
            }
            GROUP => {
                let groups = metadata.image.configured_groups();
                groups.map(|group| resource(group.to_owned())).collect()
            }
            _ => Vec::new(),
        }
    };
    let config_resources =
        ALL_RESOURCE_TYPES.into_iter().filter(|kind| kinds.contains(kind)).flat_map(list).collect();
    Ok(Some(ListConfigResourcesResponse { config_resources, ..ListConfigResourcesResponse::default() }))
}

fn error_response(error_code: ErrorCode) -> HandlerResult<ListConfigResourcesResponse> {
    Ok(Some(ListConfigResourcesResponse { error_code, ..ListConfigResourcesResponse::default() }))
}
