//! Applies the commands that create and delete ACLs. This module only stores ACLs; `chronik-security`
//! evaluates them.

use std::sync::Arc;

use chronik_wire::error_code::ErrorCode;

use crate::command::acls::{LITERAL, PREFIXED};
use crate::command::{Acl, AclFilter};
use crate::controller_state::ControllerState;
use crate::item_error::ItemError;
use crate::limits;

/// The valid resource types of an ACL, from 2 (TOPIC) to 7 (USER).
const RESOURCE_TYPES: std::ops::RangeInclusive<u8> = 2..=7;
/// The CLUSTER resource type and its only valid resource name.
const CLUSTER: (u8, &str) = (4, "kafka-cluster");
/// The valid operation codes of an ACL. 0 (UNKNOWN) and 1 (ANY) are excluded.
const OPERATIONS: std::ops::RangeInclusive<u8> = 2..=15;
/// The valid permission types of an ACL: 2 (DENY) and 3 (ALLOW).
const PERMISSIONS: std::ops::RangeInclusive<u8> = 2..=3;

/// Creates each ACL independently and returns one result per ACL. Creating an existing ACL succeeds and
/// changes nothing.
pub(crate) fn create(state: &mut ControllerState, acls: &[Acl]) -> Vec<Result<(), ItemError>> {
    acls.iter().map(|acl| create_acl(state, acl)).collect()
}

fn create_acl(state: &mut ControllerState, acl: &Acl) -> Result<(), ItemError> {
    validate_acl(acl)?;
    if !state.image.acls.contains(acl) && state.image.acls.len() >= limits::ACLS_MAX {
        let message = format!(
            "The cluster has reached its limit of {} ACLs. Delete unused ACLs first.",
            limits::ACLS_MAX
        );
        return Err(ItemError::new(ErrorCode::POLICY_VIOLATION, message));
    }
    Arc::make_mut(&mut state.image.acls).insert(acl.clone());
    Ok(())
}

fn validate_acl(acl: &Acl) -> Result<(), ItemError> {
    let reject = |message: String| Err(ItemError::new(ErrorCode::INVALID_REQUEST, message));
    if !RESOURCE_TYPES.contains(&acl.resource_type) {
        return reject(format!(
            "Invalid resourceType {}. Expected a value from 2 (TOPIC) to 7 (USER).",
            acl.resource_type
        ));
    }
    if ![LITERAL, PREFIXED].contains(&acl.pattern_type) {
        return reject(format!(
            "Invalid patternType {}. Expected 3 (LITERAL) or 4 (PREFIXED).",
            acl.pattern_type
        ));
    }
    if acl.resource_name.is_empty() {
        return reject("Resource name should not be empty. Use \"*\" to match every resource.".to_owned());
    }
    if acl.resource_type == CLUSTER.0 && acl.resource_name != CLUSTER.1 {
        return reject(format!(
            "The only valid name for the CLUSTER resource is {}, not {:?}.",
            CLUSTER.1, acl.resource_name
        ));
    }
    if !OPERATIONS.contains(&acl.operation) {
        return reject(format!("Invalid operation {}. Expected a value from 2 to 15.", acl.operation));
    }
    if !PERMISSIONS.contains(&acl.permission) {
        return reject(format!("Invalid permissionType {}. Expected 2 (DENY) or 3 (ALLOW).", acl.permission));
    }
    if !acl.principal.contains(':') {
        return reject(format!(
            "Could not parse principal from `{}` (no colon is present separating the principal type from the \
             principal name). Use the form User:name.",
            acl.principal
        ));
    }
    Ok(())
}

/// Applies the filters in order and returns the ACLs that each filter deleted.
pub(crate) fn delete(state: &mut ControllerState, filters: &[AclFilter]) -> Vec<Vec<Acl>> {
    let delete_matching = |filter: &AclFilter| {
        let matching: Vec<Acl> = state.image.acls.iter().filter(|acl| filter.matches(acl)).cloned().collect();
        Arc::make_mut(&mut state.image.acls).retain(|acl| !filter.matches(acl));
        matching
    };
    filters.iter().map(delete_matching).collect()
}
