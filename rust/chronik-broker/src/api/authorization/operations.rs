//! Computes the `authorized_operations` bit fields of responses (KIP-430). Bit n is set if the client may
//! perform the operation with code n. The value is `OPERATIONS_UNKNOWN` if the client did not request the
//! field.

use chronik_security::{CLUSTER_NAME, Operation, ResourceType};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::common::OPERATIONS_UNKNOWN;

use crate::api::permissions::Permissions;

/// Returns the authorized operations on the cluster, if requested. The result is 0 if the client may not
/// describe the cluster.
pub(crate) fn authorized_cluster_operations(permissions: &Permissions, is_requested: bool) -> i32 {
    let can_describe = permissions.allows_on_cluster(Operation::Describe);
    if is_requested && !can_describe {
        0
    } else {
        authorized_operations(permissions, is_requested, ResourceType::Cluster, CLUSTER_NAME)
    }
}

/// Returns the authorized operations on a topic, if requested.
pub(crate) fn authorized_topic_operations(permissions: &Permissions, is_requested: bool, name: &str) -> i32 {
    authorized_operations(permissions, is_requested, ResourceType::Topic, name)
}

/// Returns the authorized operations on a group, if requested and if the group was described without an
/// error.
pub(crate) fn authorized_group_operations(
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
