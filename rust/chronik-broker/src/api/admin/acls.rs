//! Code shared by the handlers of CreateAcls, DescribeAcls and DeleteAcls.
//!
//! As in Kafka, these requests fail with SECURITY_DISABLED unless `authorizer.class.name` is set. The
//! `authorization` module enforces the ACLs.

use chronik_metadata::{Acl, AclFilter, ItemError};
use chronik_wire::error_code::ErrorCode;

use crate::api::request::Context;
use crate::shard::admin::configs::invalid_request;

/// An ACL filter as it arrives in a request. The numeric fields hold Kafka's codes and are not validated yet.
pub(crate) struct RawAclFilter {
    pub(crate) resource_type: i8,
    pub(crate) pattern_type: i8,
    pub(crate) resource_name: Option<String>,
    pub(crate) principal: Option<String>,
    pub(crate) host: Option<String>,
    pub(crate) operation: i8,
    pub(crate) permission: i8,
}

impl RawAclFilter {
    /// Converts this to an `AclFilter`. Fails with INVALID_REQUEST if a code is UNKNOWN (0) or is not defined
    /// by Kafka.
    pub(crate) fn validate(self) -> Result<AclFilter, ItemError> {
        Ok(AclFilter {
            resource_type: validate_code("resourceType", self.resource_type, 7)?,
            pattern_type: validate_code("patternType", self.pattern_type, 4)?,
            resource_name: self.resource_name,
            principal: self.principal,
            host: self.host,
            operation: validate_code("operation", self.operation, 15)?,
            permission: validate_code("permissionType", self.permission, 3)?,
        })
    }
}

fn validate_code(field: &str, number: i8, max_code: u8) -> Result<u8, ItemError> {
    let code = u8::try_from(number).ok().filter(|number| (1..=max_code).contains(number));
    code.ok_or_else(|| {
        invalid_request(format!("Invalid {field} {number}. Expected a value from 1 (ANY) to {max_code}."))
    })
}

/// Converts a code in an ACL from its wire type. A negative code becomes 0 (UNKNOWN), which the controller
/// rejects.
pub(crate) fn acl_code_from_wire(number: i8) -> u8 {
    u8::try_from(number).unwrap_or(0)
}

/// Returns the resource type, pattern type, operation and permission type of an ACL, as they are sent in
/// responses.
pub(crate) fn acl_codes_to_wire(acl: &Acl) -> [i8; 4] {
    [acl.resource_type, acl.pattern_type, acl.operation, acl.permission]
        .map(|number| i8::try_from(number).unwrap_or(0))
}

/// Fails with SECURITY_DISABLED unless an authorizer is configured.
pub(crate) fn require_authorizer(context: &Context) -> Result<(), ItemError> {
    let config = &context.broker.node.config;
    let image = context.broker.node.image();
    let resolved = image.resolve_broker_config("authorizer.class.name", config.node, &config.broker_config);
    if resolved.and_then(|resolved| resolved.value).is_some_and(|name| !name.is_empty()) {
        return Ok(());
    }
    let message =
        "No Authorizer is configured on the broker. Set authorizer.class.name to use ACLs.".to_owned();
    Err(ItemError { code: ErrorCode::SECURITY_DISABLED, message })
}
