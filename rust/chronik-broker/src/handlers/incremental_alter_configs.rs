//! IncrementalAlterConfigs (key 44), versions 0-1.
//!
//! Behaviour: sets, deletes, appends to and subtracts from single entries; topics, groups and the default of all
//! brokers at any node, a broker's own configuration at that broker. The controller decides; the answer comes when
//! every live node acts on the change. An unknown name, a bad value, one outside a broker's bounds for groups, a key
//! that only counts at start and appending to what is no list are INVALID_CONFIG; an unknown operation, a null value, a
//! key named twice, a resource named twice, another broker and another kind of resource are INVALID_REQUEST.
//! `validate_only` changes nothing.
//! Versions: 1 flexible.
//! Not done: client metrics and loggers have no configuration here.
//! Tests: tests/administration/configs.rs.

use chronik_metadata::{ConfigOp, ConfigOpKind, ConfigUpdate, ItemError};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::incremental_alter_configs::{
    AlterConfigsResource, AlterConfigsResourceResponse, AlterableConfig, IncrementalAlterConfigsRequest,
    IncrementalAlterConfigsResponse,
};

use super::{Context, HandlerResult};
use crate::admin::configs::{CheckedConfigChange, invalid_request};

pub(crate) async fn handle(
    context: Context,
    request: IncrementalAlterConfigsRequest,
) -> HandlerResult<IncrementalAlterConfigsResponse> {
    let changes = request.resources.iter().map(|resource| to_config_change(&context, resource)).collect();
    let deadline_ms = context.admin_deadline_ms();
    let outcomes = context.broker.configs.alter(changes, request.validate_only, deadline_ms).await;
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
