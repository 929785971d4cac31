//! DescribeAcls (key 29), versions 1-3.
//!
//! Passes the metadata read gate and returns the ACLs that match the filter, grouped by resource. A filter
//! with an unknown resource type, pattern type, operation or permission type gets INVALID_REQUEST. If no
//! authorizer is configured, the error is SECURITY_DISABLED.
//!
//! Version 2 is flexible, and version 3 adds user resources.
//!
//! Tests: tests/administration/acls.rs.

use chronik_metadata::{AclFilter, ItemError};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::describe_acls::{
    AclDescription, DescribeAclsRequest, DescribeAclsResource, DescribeAclsResponse,
};

use super::{Context, HandlerResult};
use crate::api::admin::acls::{RawAclFilter, acl_codes_to_wire, require_authorizer};
use crate::api::metadata_view::MetadataView;
use crate::shard::errors;

pub(crate) async fn handle(
    context: Context,
    request: DescribeAclsRequest,
) -> HandlerResult<DescribeAclsResponse> {
    Ok(Some(match describe_acls(&context, request).await {
        Ok(resources) => DescribeAclsResponse { resources, ..DescribeAclsResponse::default() },
        Err(error) => DescribeAclsResponse {
            error_code: error.code,
            error_message: Some(error.message),
            ..DescribeAclsResponse::default()
        },
    }))
}

async fn describe_acls(
    context: &Context,
    request: DescribeAclsRequest,
) -> Result<Vec<DescribeAclsResource>, ItemError> {
    require_authorizer(context)?;
    let filter: AclFilter = RawAclFilter {
        resource_type: request.resource_type_filter,
        pattern_type: request.pattern_type_filter,
        resource_name: request.resource_name_filter,
        principal: request.principal_filter,
        host: request.host_filter,
        operation: request.operation,
        permission: request.permission_type,
    }
    .validate()?;
    let metadata = MetadataView::for_request(context).await;
    if !metadata.has_passed_gate {
        let message = errors::METADATA_UNCONFIRMED.to_owned();
        return Err(ItemError { code: ErrorCode::LEADER_NOT_AVAILABLE, message });
    }
    let mut resources: Vec<DescribeAclsResource> = Vec::new();
    // ACLs are sorted by resource, so those of one resource are adjacent.
    for acl in metadata.image.acls.iter().filter(|acl| filter.matches(acl)) {
        let [resource_type, pattern_type, operation, permission_type] = acl_codes_to_wire(acl);
        let is_same_resource = |last: &&mut DescribeAclsResource| {
            (last.resource_type, last.pattern_type) == (resource_type, pattern_type)
                && last.resource_name == acl.resource_name
        };
        let description = AclDescription {
            principal: acl.principal.clone(),
            host: acl.host.clone(),
            operation,
            permission_type,
        };
        match resources.last_mut().filter(is_same_resource) {
            Some(last) => last.acls.push(description),
            None => resources.push(DescribeAclsResource {
                resource_type,
                resource_name: acl.resource_name.clone(),
                pattern_type,
                acls: vec![description],
            }),
        }
    }
    Ok(resources)
}
