//! The authorization state that all shards of a node share.

use std::sync::Arc;

use super::audit::AuditLog;
use super::authorizer::Authorizer;
use crate::state::config::BrokerConfig;
use crate::state::metadata::MetadataState;

/// A node's authorizer, the metadata that holds the ACLs, and the log of denials.
pub struct AccessControl {
    pub(crate) authorizer: Authorizer,
    pub(crate) audit: AuditLog,
    pub(crate) metadata: Arc<MetadataState>,
}

impl AccessControl {
    pub(crate) fn new(config: &BrokerConfig, metadata: Arc<MetadataState>) -> AccessControl {
        AccessControl { authorizer: Authorizer::new(config), audit: AuditLog::default(), metadata }
    }

    /// Whether a client's access depends on the metadata: ACLs apply to it, or its credential is stored there.
    pub fn depends_on_metadata(&self, principal: &str, has_stored_credential: bool) -> bool {
        has_stored_credential || !self.authorizer.is_unrestricted(principal, &self.metadata)
    }

    /// Whether a client may inspect and repair the cluster through a node that cannot confirm its users and ACLs.
    pub fn may_repair(&self, principal: &str) -> bool {
        self.authorizer.is_super_user(principal)
    }

    /// Describes which clients the cluster's ACLs restrict, for the startup log; `None` if there are no ACLs.
    pub fn acl_scope_summary(&self) -> Option<String> {
        self.authorizer.acl_scope_summary(&self.metadata.image().acls)
    }

    /// Returns the principal of a DENY ACL in the spelling of release 0.1, which no longer matches its client.
    pub fn find_outdated_denial(&self) -> Option<String> {
        self.authorizer.find_outdated_denial(&self.metadata.image().acls)
    }
}
