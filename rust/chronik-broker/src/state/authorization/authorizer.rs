//! A node's authorizer: its settings, and a cached index of the cluster's ACLs.

use std::collections::BTreeSet;
use std::sync::Arc;

use chronik_metadata::{Acl, MetaImage};
use chronik_security::{ANONYMOUS, AclDecision, AclIndex, is_outdated_principal};
use parking_lot::Mutex;

use crate::state::config::BrokerConfig;
use crate::state::metadata::MetadataState;

/// The authorizer that all shards of a node share.
pub(crate) struct Authorizer {
    is_enabled: bool,
    super_users: BTreeSet<String>,
    /// `allow.everyone.if.no.acl.found`: whether access to a resource without any ACL is allowed.
    allow_if_no_acl_found: bool,
    /// Whether a listener has `ssl.principal.mapping.rules`.
    has_mapping_rules: bool,
    cached: Mutex<CachedAclIndex>,
}

/// An ACL index, with the set of ACLs from the metadata image that it was built from.
#[derive(Default)]
struct CachedAclIndex {
    source: Arc<BTreeSet<Acl>>,
    index: Arc<AclIndex>,
}

impl Authorizer {
    pub(crate) fn new(config: &BrokerConfig) -> Authorizer {
        let setting = |name: &str| config.broker_config.get(name).map_or("", |value| value.trim());
        let super_users = setting("super.users").split(';').map(str::trim).filter(|user| !user.is_empty());
        Authorizer {
            is_enabled: !setting("authorizer.class.name").is_empty(),
            super_users: super_users.map(str::to_owned).collect(),
            allow_if_no_acl_found: setting("allow.everyone.if.no.acl.found").eq_ignore_ascii_case("true"),
            has_mapping_rules: config
                .broker_config
                .keys()
                .any(|name| name.ends_with("ssl.principal.mapping.rules")),
            cached: Mutex::default(),
        }
    }

    /// Whether a principal bypasses ACLs, because authorization is disabled or the principal is a super user. Recovered
    /// metadata can contain deleted users, so unconfirmed ACLs restrict authenticated clients even without an authorizer.
    pub(crate) fn is_unrestricted(&self, principal: &str, metadata: &MetadataState) -> bool {
        (!self.is_enabled && (principal == ANONYMOUS || !metadata.image().has_unconfirmed_acls()))
            || self.super_users.contains(principal)
    }

    /// Returns the ACLs by which requests are authorized.
    pub(crate) fn effective_acls(&self, image: &MetaImage) -> Arc<AclIndex> {
        if image.has_unconfirmed_acls() {
            Arc::new(AclIndex::unconfirmed())
        } else {
            self.acl_index(&image.acls)
        }
    }

    pub(crate) fn is_super_user(&self, principal: &str) -> bool {
        self.super_users.contains(principal)
    }

    /// Whether an ACL decision grants access, taking `allow.everyone.if.no.acl.found` into account.
    pub(crate) fn allows(&self, decision: AclDecision<'_>) -> bool {
        matches!(decision, AclDecision::Allowed(_))
            || (decision == AclDecision::NoAclFound && self.allow_if_no_acl_found)
    }

    /// Returns the index of an image's ACLs. The index is cached, and rebuilt when the ACLs change.
    fn acl_index(&self, entries: &Arc<BTreeSet<Acl>>) -> Arc<AclIndex> {
        let mut cached = self.cached.lock();
        if !Arc::ptr_eq(&cached.source, entries) {
            *cached = CachedAclIndex {
                source: Arc::clone(entries),
                index: Arc::new(AclIndex::new(entries.iter())),
            };
        }
        Arc::clone(&cached.index)
    }

    /// Returns the principal of a DENY ACL in the spelling of release 0.1, if authorization is enabled.
    pub(crate) fn find_outdated_denial(&self, entries: &Arc<BTreeSet<Acl>>) -> Option<String> {
        let index = self.acl_index(entries);
        let mut denied = index.denied_principals().filter(|_| self.is_enabled);
        denied.find(|principal| is_outdated_principal(principal, self.has_mapping_rules)).map(str::to_owned)
    }

    /// Describes which clients the ACLs restrict, for the startup log; `None` if authorization is disabled or
    /// there are no ACLs.
    pub(crate) fn acl_scope_summary(&self, entries: &BTreeSet<Acl>) -> Option<String> {
        if !self.is_enabled || entries.is_empty() {
            return None;
        }
        let count = entries.len();
        Some(if self.super_users.contains(ANONYMOUS) {
            format!(
                "ACLs ({count} defined) apply to authenticated clients; unauthenticated clients are \
                 unrestricted"
            )
        } else {
            format!(
                "ACLs ({count} defined) apply to every client; add {ANONYMOUS} to super.users to exempt \
                 unauthenticated clients"
            )
        })
    }
}
