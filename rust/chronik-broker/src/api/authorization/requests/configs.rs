//! Authorization of requests that describe or alter configs.

use chronik_metadata::group_settings::DEAD_LETTER_TOPIC_KEY;
use chronik_security::{Operation, ResourceType};
use chronik_wire::error_response::ErrorResponse;
use chronik_wire::messages::*;

use crate::api::authorization::enforcement::{AuthorizableRequest, DeniedItems, take_denied_items};
use crate::api::permissions::{AuthorizationResult, Permissions};

/// Kafka's config resource types for a topic and for a group.
const TOPIC_CONFIG: i8 = 2;
const GROUP_CONFIG: i8 = 32;
/// The operation of IncrementalAlterConfigs that removes a key and ignores its value.
const DELETE_OPERATION: i8 = 1;

/// Authorizes access to the configs of a resource. Resources other than topics and groups require the
/// permission on the cluster.
fn authorize_config_resource(permissions: &Permissions, kind: i8, name: &str) -> AuthorizationResult {
    match kind {
        TOPIC_CONFIG => permissions.authorize_topic(name),
        GROUP_CONFIG => permissions.authorize_group(name),
        _ => permissions.authorize_cluster(),
    }
}

/// Authorizes a change that gives a resource the `values`, which are pairs of a key and a value. The broker writes dead
/// letters without a principal, so the client that sets a group's dead-letter queue needs Write on that topic.
fn authorize_config_change<'a>(
    permissions: &Permissions,
    (kind, name): (i8, &str),
    values: impl Iterator<Item = (&'a String, &'a Option<String>)>,
) -> AuthorizationResult {
    authorize_config_resource(permissions, kind, name)?;
    values
        .filter(|(key, _)| kind == GROUP_CONFIG && *key == DEAD_LETTER_TOPIC_KEY)
        .filter_map(|(_, value)| value.as_deref().map(str::trim).filter(|topic| !topic.is_empty()))
        .try_for_each(|topic| permissions.authorize(Operation::Write, ResourceType::Topic, topic))
}

impl AuthorizableRequest for DescribeConfigsRequest {
    authorize_each!(resources => results, |version, permissions, resource| {
        authorize_config_resource(permissions, resource.resource_type, &resource.resource_name)
    });
}

impl AuthorizableRequest for AlterConfigsRequest {
    authorize_each!(resources => responses, |version, permissions, resource| {
        let values = resource.configs.iter().map(|config| (&config.name, &config.value));
        authorize_config_change(permissions, (resource.resource_type, &resource.resource_name), values)
    });
}

impl AuthorizableRequest for IncrementalAlterConfigsRequest {
    authorize_each!(resources => responses, |version, permissions, resource| {
        let kept = resource.configs.iter().filter(|config| config.config_operation != DELETE_OPERATION);
        let values = kept.map(|config| (&config.name, &config.value));
        authorize_config_change(permissions, (resource.resource_type, &resource.resource_name), values)
    });
}
