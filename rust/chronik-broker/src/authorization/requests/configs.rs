//! Requests about configuration.

use chronik_wire::error_response::ErrorResponse;
use chronik_wire::messages::*;

use crate::authorization::permissions::{Allowed, Permissions};
use crate::authorization::screen::{Authorized, DeniedItems, screen};

/// The kinds of resources with configuration, by Kafka's numbers.
const TOPIC_CONFIG: i8 = 2;
const GROUP_CONFIG: i8 = 32;

/// What it takes to see or to change the configuration of a resource.
fn of_config(permissions: &Permissions, kind: i8, name: &str) -> Allowed {
    match kind {
        TOPIC_CONFIG => permissions.topic(name),
        GROUP_CONFIG => permissions.group(name),
        _ => permissions.cluster(),
    }
}

impl Authorized for DescribeConfigsRequest {
    one_by_one!(resources => results, |version, permissions, resource| {
        of_config(permissions, resource.resource_type, &resource.resource_name)
    });
}

impl Authorized for AlterConfigsRequest {
    one_by_one!(resources => responses, |version, permissions, resource| {
        of_config(permissions, resource.resource_type, &resource.resource_name)
    });
}

impl Authorized for IncrementalAlterConfigsRequest {
    one_by_one!(resources => responses, |version, permissions, resource| {
        of_config(permissions, resource.resource_type, &resource.resource_name)
    });
}
