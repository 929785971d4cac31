//! Authorization of requests that describe or alter configs.

use chronik_wire::error_response::ErrorResponse;
use chronik_wire::messages::*;

use crate::api::authorization::enforcement::{AuthorizableRequest, DeniedItems, take_denied_items};
use crate::api::permissions::{AuthorizationResult, Permissions};

/// Kafka's config resource types for a topic and for a group.
const TOPIC_CONFIG: i8 = 2;
const GROUP_CONFIG: i8 = 32;

/// Authorizes access to the configs of a resource. Resources other than topics and groups require the
/// permission on the cluster.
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
