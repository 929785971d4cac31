//! What a client may do with a resource, as the bit fields of answers that describe it.

use chronik_security::{CLUSTER_NAME, Operation, ResourceType};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::common::OPERATIONS_UNKNOWN;

use super::permissions::Permissions;

/// The operations on the cluster that are allowed, if asked for.
pub(crate) fn cluster_operations(permissions: &Permissions, is_requested: bool) -> i32 {
    let can_describe = permissions.allows_on_cluster(Operation::Describe);
    if is_requested && !can_describe {
        0
    } else {
        authorized_operations(permissions, is_requested, ResourceType::Cluster, CLUSTER_NAME)
    }
}

/// The operations on a topic that are allowed, if asked for.
pub(crate) fn topic_operations(permissions: &Permissions, is_requested: bool, name: &str) -> i32 {
    authorized_operations(permissions, is_requested, ResourceType::Topic, name)
}

/// The operations on a group that are allowed, if asked for and if the group could be described.
pub(crate) fn group_operations(
    permissions: &Permissions,
    is_requested: bool,
    name: &str,
    error: ErrorCode,
) -> i32 {
    authorized_operations(permissions, is_requested && error == ErrorCode::NONE, ResourceType::Group, name)
}

fn authorized_operations(
    permissions: &Permissions,
    is_requested: bool,
    kind: ResourceType,
    name: &str,
) -> i32 {
    if !is_requested {
        return OPERATIONS_UNKNOWN;
    }
    let allowed = kind.operations().iter().filter(|operation| permissions.allows(**operation, kind, name));
    allowed.fold(0, |bits, operation| bits | 1 << *operation as u8)
}
