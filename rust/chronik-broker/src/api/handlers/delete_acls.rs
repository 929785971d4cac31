//! DeleteAcls (key 31), versions 1-3.
//!
//! Any node accepts the request and passes it to the controller, which deletes and returns the ACLs that
//! match each filter. The response is sent once every node enforces the change. A filter with an
//! unknown resource type, pattern type, operation or permission type gets INVALID_REQUEST and does not affect
//! the other filters. If no authorizer is configured, the error is SECURITY_DISABLED.
//!
//! Version 2 is flexible, and version 3 adds user resources.
//!
//! Tests: tests/administration/acls.rs.

use chronik_metadata::{Acl, AclFilter, Action, ItemError, ReplyBody};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::delete_acls::{
    DeleteAclsFilter, DeleteAclsFilterResult, DeleteAclsMatchingAcl, DeleteAclsRequest, DeleteAclsResponse,
};

use super::{Context, HandlerResult};
use crate::api::admin::acls::{RawAclFilter, acl_codes_to_wire, require_authorizer};
use crate::api::admin::change_access;
use crate::shard::errors;
use crate::shard::internal_rpc::controller::ControllerError;

pub(crate) async fn handle(
    context: Context,
    request: DeleteAclsRequest,
) -> HandlerResult<DeleteAclsResponse> {
    let filters: Vec<Result<AclFilter, ItemError>> = request.filters.into_iter().map(parse_filter).collect();
    let valid: Vec<AclFilter> = filters.iter().flatten().cloned().collect();
    let valid_count = valid.len();
    let removed = delete_acls(&context, valid).await;
    let mut removed: Vec<Result<Vec<Acl>, ItemError>> = match removed {
        Ok(removed) => removed.into_iter().map(Ok).collect(),
        Err(error) => vec![Err(error); valid_count],
    };
    removed.reverse();
    let outcome = |filter: Result<AclFilter, ItemError>| {
        filter.and_then(|_| removed.pop().unwrap_or_else(|| Ok(Vec::new())))
    };
    let filter_results = filters.into_iter().map(outcome).map(to_filter_result).collect();
    Ok(Some(DeleteAclsResponse { throttle_time_ms: 0, filter_results }))
}

fn parse_filter(filter: DeleteAclsFilter) -> Result<AclFilter, ItemError> {
    RawAclFilter {
        resource_type: filter.resource_type_filter,
        pattern_type: filter.pattern_type_filter,
        resource_name: filter.resource_name_filter,
        principal: filter.principal_filter,
        host: filter.host_filter,
        operation: filter.operation,
        permission: filter.permission_type,
    }
    .validate()
}

async fn delete_acls(context: &Context, filters: Vec<AclFilter>) -> Result<Vec<Vec<Acl>>, ItemError> {
    require_authorizer(context)?;
    if filters.is_empty() {
        return Ok(Vec::new());
    }
    let reply = change_access(context, Action::DeleteAcls { filters }).await?;
    match reply.body {
        ReplyBody::AclsDeleted(removed) => Ok(removed),
        other => Err(errors::to_item_error(&ControllerError::from_unexpected_reply(&other))),
    }
}

fn to_filter_result(outcome: Result<Vec<Acl>, ItemError>) -> DeleteAclsFilterResult {
    match outcome {
        Ok(removed) => DeleteAclsFilterResult {
            matching_acls: removed.into_iter().map(to_matching_acl).collect(),
            ..DeleteAclsFilterResult::default()
        },
        Err(error) => DeleteAclsFilterResult {
            error_code: error.code,
            error_message: Some(error.message),
            ..DeleteAclsFilterResult::default()
        },
    }
}

fn to_matching_acl(acl: Acl) -> DeleteAclsMatchingAcl {
    let [resource_type, pattern_type, operation, permission_type] = acl_codes_to_wire(&acl);
    DeleteAclsMatchingAcl {
        error_code: ErrorCode::NONE,
        error_message: None,
        resource_type,
        resource_name: acl.resource_name,
        pattern_type,
        principal: acl.principal,
        host: acl.host,
        operation,
        permission_type,
    }
}
