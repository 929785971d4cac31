//! AlterConfigs (key 33), versions 0-2. This is the legacy API, which replaces all overrides of a resource.
//!
//! Any node accepts changes to topics, groups and the cluster-wide broker defaults. A change to a single
//! broker must be sent to that broker. The controller applies the change, and the response is sent once every
//! live node has applied it. With `validate_only`, nothing is changed.
//!
//! Errors, per resource:
//!
//! - INVALID_CONFIG: an unknown key, an invalid value, or a group setting outside the broker's bounds.
//! - INVALID_REQUEST: a null value, a duplicate key or resource, the id of another broker, or an unsupported
//!   resource type. As in Kafka, an invalid or read-only setting of a broker also gets this code.
//!
//! Version 2 is flexible.
//!
//! Not supported: client metrics and broker loggers.
//!
//! Tests: tests/administration/configs.rs.

use chronik_metadata::ConfigUpdate;
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::alter_configs::{
    AlterConfigsRequest, AlterConfigsResource, AlterConfigsResourceResponse, AlterConfigsResponse,
};

use super::{Context, HandlerResult};
use crate::shard::admin::configs::CheckedConfigChange;

pub(crate) async fn handle(
    context: Context,
    request: AlterConfigsRequest,
) -> HandlerResult<AlterConfigsResponse> {
    let changes = request.resources.iter().map(|resource| to_config_change(&context, resource)).collect();
    let deadline_ms = context.admin_deadline_ms();
    let outcomes = context
        .broker
        .configs
        .alter(&context.connection.requester, changes, request.validate_only, deadline_ms)
        .await;
    let response = |(resource, outcome): (AlterConfigsResource, Result<(), chronik_metadata::ItemError>)| {
        let error = outcome.err();
        AlterConfigsResourceResponse {
            error_code: error.as_ref().map_or(ErrorCode::NONE, |error| error.code),
            error_message: error.map(|error| error.message),
            resource_type: resource.resource_type,
            resource_name: resource.resource_name,
        }
    };
    let responses = request.resources.into_iter().zip(outcomes).map(response).collect();
    Ok(Some(AlterConfigsResponse { throttle_time_ms: 0, responses }))
}

fn to_config_change(context: &Context, resource: &AlterConfigsResource) -> CheckedConfigChange {
    let config_resource =
        context.broker.configs.parse_resource(resource.resource_type, &resource.resource_name)?;
    let configs = resource.configs.iter().map(|config| (config.name.clone(), config.value.clone()));
    context.broker.configs.validate_change(config_resource, ConfigUpdate::Replace(configs.collect()))
}
