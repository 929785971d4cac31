//! ACLs and ACL filters, as they are stored in commands and in the metadata image.

use chronik_wire::coded::coded_struct;

/// Kafka's code for ANY in a filter. It is the same for resource types, pattern types, operations and
/// permission types.
pub const ANY: u8 = 1;
/// The filter-only pattern type that selects every ACL that applies to a name: literal, prefixed or wildcard.
pub const MATCH: u8 = 2;
/// The pattern type of an ACL that applies to exactly one name.
pub const LITERAL: u8 = 3;
/// The pattern type of an ACL that applies to every name with a given prefix.
pub const PREFIXED: u8 = 4;
/// Matches every resource name or every host.
pub const WILDCARD: &str = "*";

/// One ACL binding. The numeric fields use Kafka's codes.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Acl {
    /// 2 topic, 3 group, 4 cluster, 5 transactional id, 6 delegation token, 7 user.
    pub resource_type: u8,
    /// [`LITERAL`] or [`PREFIXED`].
    pub pattern_type: u8,
    /// The resource name or prefix, or [`WILDCARD`].
    pub resource_name: String,
    /// The principal, written as `User:name`.
    pub principal: String,
    /// The client's host, or [`WILDCARD`].
    pub host: String,
    /// The operation code; 2 is ALL.
    pub operation: u8,
    /// 2 for DENY, 3 for ALLOW.
    pub permission: u8,
}
coded_struct!(Acl {
    resource_type: u8,
    pattern_type: u8,
    resource_name: String,
    principal: String,
    host: String,
    operation: u8,
    permission: u8,
});

/// A filter that selects ACLs. A field that is `None` or [`ANY`] matches every value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AclFilter {
    pub resource_type: u8,
    /// [`ANY`], [`MATCH`], [`LITERAL`] or [`PREFIXED`].
    pub pattern_type: u8,
    pub resource_name: Option<String>,
    pub principal: Option<String>,
    pub host: Option<String>,
    pub operation: u8,
    pub permission: u8,
}
coded_struct!(AclFilter {
    resource_type: u8,
    pattern_type: u8,
    resource_name: Option<String>,
    principal: Option<String>,
    host: Option<String>,
    operation: u8,
    permission: u8,
});

impl AclFilter {
    /// Whether the filter selects `acl`.
    pub fn matches(&self, acl: &Acl) -> bool {
        let matches_code = |expected: u8, actual: u8| expected == ANY || expected == actual;
        let matches_text = |expected: &Option<String>, actual: &str| {
            expected.as_deref().is_none_or(|expected| expected == actual)
        };
        matches_code(self.resource_type, acl.resource_type)
            && self.matches_name(acl)
            && matches_text(&self.principal, &acl.principal)
            && matches_text(&self.host, &acl.host)
            && matches_code(self.operation, acl.operation)
            && matches_code(self.permission, acl.permission)
    }

    fn matches_name(&self, acl: &Acl) -> bool {
        let Some(name) = self.resource_name.as_deref() else {
            return [ANY, MATCH, acl.pattern_type].contains(&self.pattern_type);
        };
        match self.pattern_type {
            ANY => acl.resource_name == name,
            MATCH if acl.pattern_type == PREFIXED => name.starts_with(&acl.resource_name),
            MATCH => acl.resource_name == name || acl.resource_name == WILDCARD,
            kind => acl.pattern_type == kind && acl.resource_name == name,
        }
    }
}
