//! Requests about configuration.

use chronik_wire::error_response::ErrorResponse;
use chronik_wire::messages::*;

use crate::authorization::enforcement::{AuthorizableRequest, DeniedItems, take_denied_items};
use crate::authorization::permissions::{AuthorizationResult, Permissions};

/// The kinds of resources with configuration, by Kafka's numbers.
const TOPIC_CONFIG: i8 = 2;
const GROUP_CONFIG: i8 = 32;

/// What it takes to see or to change the configuration of a resource.
fn authorize_config_resource(permissions: &Permissions, kind: i8, name: &str) -> AuthorizationResult {
    match kind {
        TOPIC_CONFIG => permissions.authorize_topic(name),
        GROUP_CONFIG => permissions.authorize_group(name),
        _ => permissions.authorize_cluster(),
    }
}

impl AuthorizableRequest for DescribeConfigsRequest {
    authorize_each!(resources => results, |version, permissions, resource| {
        authorize_config_resource(permissions, resource.resource_type, &resource.resource_name)
    });
}

impl AuthorizableRequest for AlterConfigsRequest {
    authorize_each!(resources => responses, |version, permissions, resource| {
        authorize_config_resource(permissions, resource.resource_type, &resource.resource_name)
    });
}

impl AuthorizableRequest for IncrementalAlterConfigsRequest {
    authorize_each!(resources => responses, |version, permissions, resource| {
        authorize_config_resource(permissions, resource.resource_type, &resource.resource_name)
    });
}
