//! The authorization state that all shards of a node share.

use std::sync::Arc;

use super::audit::AuditLog;
use super::authorizer::Authorizer;
use crate::state::cluster::node_membership::NodeMembership;
use crate::state::config::BrokerConfig;
use crate::state::metadata::MetadataState;

/// A node's authorizer, the metadata that holds the ACLs, and the log of denials.
pub struct AccessControl {
    pub(crate) authorizer: Authorizer,
    pub(crate) audit: AuditLog,
    pub(crate) metadata: Arc<MetadataState>,
    pub(super) membership: Arc<NodeMembership>,
}

impl AccessControl {
    pub(crate) fn new(
        config: &BrokerConfig,
        metadata: Arc<MetadataState>,
        membership: Arc<NodeMembership>,
    ) -> AccessControl {
        AccessControl {
            authorizer: Authorizer::new(config),
            audit: AuditLog::default(),
            metadata,
            membership,
        }
    }

    /// Describes which clients the cluster's ACLs restrict, for the startup log; `None` if there are no ACLs.
    pub fn acl_scope_summary(&self) -> Option<String> {
        self.authorizer.acl_scope_summary(&self.metadata.image().acls)
    }
}
