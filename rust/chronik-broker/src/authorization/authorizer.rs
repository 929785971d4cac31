//! The authorizer of a node: its settings, and the cluster's entries ready for questions.

use std::collections::BTreeSet;
use std::sync::Arc;

use chronik_metadata::Acl;
use chronik_security::{ANONYMOUS, AclDecision, AclIndex};
use parking_lot::Mutex;

use crate::config::BrokerConfig;

/// Decides for all shards of a node.
pub(crate) struct Authorizer {
    is_enabled: bool,
    super_users: BTreeSet<String>,
    /// What is said of a resource without any entry.
    allow_if_no_acl_found: bool,
    cached: Mutex<CachedAclIndex>,
}

/// Entries as the metadata has them, and the same arranged.
#[derive(Default)]
struct CachedAclIndex {
    source: Arc<BTreeSet<Acl>>,
    index: Arc<AclIndex>,
}

impl Authorizer {
    pub(crate) fn new(config: &BrokerConfig) -> Authorizer {
        let setting = |name: &str| config.broker_config.get(name).map_or("", |value| value.trim());
        let super_users = setting("super.users").split(';').map(str::trim).filter(|user| !user.is_empty());
        let mut super_users: BTreeSet<String> = super_users.map(str::to_owned).collect();
        if config.anonymous_is_super_user {
            super_users.insert(ANONYMOUS.to_owned());
        }
        Authorizer {
            is_enabled: !setting("authorizer.class.name").is_empty(),
            super_users,
            allow_if_no_acl_found: setting("allow.everyone.if.no.acl.found").eq_ignore_ascii_case("true"),
            cached: Mutex::default(),
        }
    }

    /// Whether a client may do everything.
    pub(super) fn is_unrestricted(&self, principal: &str) -> bool {
        !self.is_enabled || self.super_users.contains(principal)
    }

    /// Whether what the entries say is a yes.
    pub(super) fn allows(&self, decision: AclDecision<'_>) -> bool {
        matches!(decision, AclDecision::Allowed(_))
            || (decision == AclDecision::NoAclFound && self.allow_if_no_acl_found)
    }

    /// The entries of an image, arranged once for all who ask before they change.
    pub(super) fn acl_index(&self, entries: &Arc<BTreeSet<Acl>>) -> Arc<AclIndex> {
        let mut cached = self.cached.lock();
        if !Arc::ptr_eq(&cached.source, entries) {
            *cached = CachedAclIndex {
                source: Arc::clone(entries),
                index: Arc::new(AclIndex::new(entries.iter())),
            };
        }
        Arc::clone(&cached.index)
    }

    /// Whom the cluster's entries restrict, for the log of a start; `None` if there are none.
    pub(crate) fn describe(&self, entries: &BTreeSet<Acl>) -> Option<String> {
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
