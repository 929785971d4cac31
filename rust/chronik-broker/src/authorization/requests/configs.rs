//! Requests about configuration.

use chronik_wire::error_response::ErrorResponse;
use chronik_wire::messages::*;

use crate::authorization::rights::{Allowed, Rights};
use crate::authorization::screen::{Authorized, DeniedItems, screen};

/// The kinds of resources with configuration, by Kafka's numbers.
const TOPIC_CONFIG: i8 = 2;
const GROUP_CONFIG: i8 = 32;

/// What it takes to see or to change the configuration of a resource.
fn of_config(rights: &Rights, kind: i8, name: &str) -> Allowed {
    match kind {
        TOPIC_CONFIG => rights.topic(name),
        GROUP_CONFIG => rights.group(name),
        _ => rights.cluster(),
    }
}

impl Authorized for DescribeConfigsRequest {
    one_by_one!(resources => results, |version, rights, resource| {
        of_config(rights, resource.resource_type, &resource.resource_name)
    });
}

impl Authorized for AlterConfigsRequest {
    one_by_one!(resources => responses, |version, rights, resource| {
        of_config(rights, resource.resource_type, &resource.resource_name)
    });
}

impl Authorized for IncrementalAlterConfigsRequest {
    one_by_one!(resources => responses, |version, rights, resource| {
        of_config(rights, resource.resource_type, &resource.resource_name)
    });
}
