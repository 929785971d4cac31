//! IncrementalAlterConfigs (key 44), versions 0-1.
//!
//! Sets, deletes, appends to or subtracts from individual configuration keys. Any node accepts changes to
//! topics, groups and the cluster-wide broker defaults. A change to a single broker must be sent to that
//! broker. The controller applies the change, and the response is sent once every live node has applied it.
//! With `validate_only`, nothing is changed.
//!
//! Errors, per resource:
//!
//! - INVALID_CONFIG: an unknown key, an invalid value, a group setting outside the broker's bounds, or an
//!   append to a key that is not a list.
//! - INVALID_REQUEST: an unknown operation, a null value, a duplicate key or resource, the id of another
//!   broker, or an unsupported resource type. As in Kafka, an invalid or read-only setting of a broker also
//!   gets this code.
//!
//! Version 1 is flexible.
//!
//! Not supported: client metrics and broker loggers.
//!
//! Tests: tests/administration/configs.rs.

use chronik_metadata::{ConfigOp, ConfigOpKind, ConfigUpdate, ItemError};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::incremental_alter_configs::{
    AlterConfigsResource, AlterConfigsResourceResponse, AlterableConfig, IncrementalAlterConfigsRequest,
    IncrementalAlterConfigsResponse,
};

use super::{Context, HandlerResult};
use crate::shard::admin::configs::{CheckedConfigChange, invalid_request};

pub(crate) async fn handle(
    context: Context,
    request: IncrementalAlterConfigsRequest,
) -> HandlerResult<IncrementalAlterConfigsResponse> {
    let changes = request.resources.iter().map(|resource| to_config_change(&context, resource)).collect();
    let deadline_ms = context.admin_deadline_ms();
    let outcomes = context
        .broker
        .configs
        .alter(&context.connection.requester, changes, request.validate_only, deadline_ms)
        .await;
    let response = |(resource, outcome): (AlterConfigsResource, Result<(), ItemError>)| {
        let error = outcome.err();
        AlterConfigsResourceResponse {
            error_code: error.as_ref().map_or(ErrorCode::NONE, |error| error.code),
            error_message: error.map(|error| error.message),
            resource_type: resource.resource_type,
            resource_name: resource.resource_name,
        }
    };
    let responses = request.resources.into_iter().zip(outcomes).map(response).collect();
    Ok(Some(IncrementalAlterConfigsResponse { throttle_time_ms: 0, responses }))
}

fn to_config_change(context: &Context, resource: &AlterConfigsResource) -> CheckedConfigChange {
    let config_resource =
        context.broker.configs.parse_resource(resource.resource_type, &resource.resource_name)?;
    let ops: Vec<ConfigOp> = resource.configs.iter().map(to_config_op).collect::<Result<_, _>>()?;
    context.broker.configs.validate_change(config_resource, ConfigUpdate::Incremental(ops))
}

fn to_config_op(config: &AlterableConfig) -> Result<ConfigOp, ItemError> {
    let kind = ConfigOpKind::try_from(config.config_operation).map_err(|unknown| {
        invalid_request(format!(
            "Unknown operations type {unknown} for {}. Expected 0 (set), 1 (delete), 2 (append) or 3 (subtract).",
            config.name
        ))
    })?;
    Ok(ConfigOp { name: config.name.clone(), kind, value: config.value.clone() })
}
