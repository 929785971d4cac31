//! CreateAcls (key 30), versions 1-3.
//!
//! Any node accepts the request and passes it to the controller. Each ACL succeeds or fails independently,
//! and creating an ACL that already exists succeeds. The response is sent once every node enforces
//! the change. An invalid ACL gets INVALID_REQUEST. If no authorizer is configured, every ACL gets
//! SECURITY_DISABLED.
//!
//! Version 2 is flexible, and version 3 adds user resources.
//!
//! Tests: tests/administration/acls.rs.

use chronik_metadata::{Acl, Action, ItemError, ReplyBody};
use chronik_security::AddressRange;
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::create_acls::{
    AclCreation, AclCreationResult, CreateAclsRequest, CreateAclsResponse,
};

use super::{Context, HandlerResult};
use crate::api::admin::acls::{acl_code_from_wire, require_authorizer};
use crate::api::admin::change_access;
use crate::shard::errors;
use crate::shard::internal_rpc::controller::ControllerError;

pub(crate) async fn handle(
    context: Context,
    request: CreateAclsRequest,
) -> HandlerResult<CreateAclsResponse> {
    let creation_count = request.creations.len();
    let outcomes =
        create_acls(&context, request).await.unwrap_or_else(|error| vec![Err(error); creation_count]);
    let result = |outcome: Result<(), ItemError>| {
        let error = outcome.err();
        AclCreationResult {
            error_code: error.as_ref().map_or(ErrorCode::NONE, |error| error.code),
            error_message: error.map(|error| error.message),
        }
    };
    let results = outcomes.into_iter().map(result).collect();
    Ok(Some(CreateAclsResponse { throttle_time_ms: 0, results }))
}

async fn create_acls(
    context: &Context,
    request: CreateAclsRequest,
) -> Result<Vec<Result<(), ItemError>>, ItemError> {
    require_authorizer(context)?;
    let mut results: Vec<_> = request.creations.iter().map(|creation| check_host(&creation.host)).collect();
    let valid = request.creations.into_iter().zip(&results).filter(|(_, result)| result.is_ok());
    let acls = valid.map(|(creation, _)| to_acl(creation)).collect();
    let reply = change_access(context, Action::CreateAcls { acls }).await?;
    match reply.body {
        ReplyBody::AclsCreated(outcomes) => {
            for (result, outcome) in results.iter_mut().filter(|result| result.is_ok()).zip(outcomes) {
                *result = outcome;
            }
            Ok(results)
        }
        other => Err(errors::to_item_error(&ControllerError::from_unexpected_reply(&other))),
    }
}

/// Rejects a host that would never match. A DENY ACL would silently have no effect.
fn check_host(host: &str) -> Result<(), ItemError> {
    let (code, message) = if host.is_empty() {
        (ErrorCode::INVALID_REQUEST, "Host pattern cannot be null or empty".to_owned())
    } else if host.contains('/') && AddressRange::parse(host).is_none() {
        (
            ErrorCode::INVALID_REQUEST,
            format!("Invalid CIDR notation '{host:.100}': expected a range such as 10.0.0.0/8"),
        )
    } else {
        return Ok(());
    };
    Err(ItemError { code, message })
}

fn to_acl(creation: AclCreation) -> Acl {
    Acl {
        resource_type: acl_code_from_wire(creation.resource_type),
        pattern_type: acl_code_from_wire(creation.resource_pattern_type),
        resource_name: creation.resource_name,
        principal: creation.principal,
        host: creation.host,
        operation: acl_code_from_wire(creation.operation),
        permission: acl_code_from_wire(creation.permission_type),
    }
}
