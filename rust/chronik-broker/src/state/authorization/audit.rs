//! Logs authorization events. Clients retry a denied request indefinitely, so repetitions are sampled. They would
//! otherwise use up the log's rate limit, and hide the denials of other clients.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};

use chronik_security::{AclDecision, AclRequester, Operation, Printable, ResourceType};
use parking_lot::Mutex;

use crate::limits;

/// Limits the authorization log lines of one node.
#[derive(Default)]
pub(crate) struct AuditLog {
    /// The number of occurrences of each event. The key is a hash, because clients control the length of
    /// resource names.
    counts: Mutex<BTreeMap<u64, u64>>,
}

impl AuditLog {
    /// Logs a denial. Repetitions of the same denial are sampled after the
    /// first few, and the logged `count` includes those that were skipped.
    pub(crate) fn log_denial(
        &self,
        AclRequester { principal, host }: AclRequester<'_>,
        (operation, resource, name): (Operation, ResourceType, &str),
        rule: AclDecision<'_>,
    ) {
        let count = self.count_occurrence((principal, host, operation as u8, resource as u8, name));
        let is_due = count <= limits::DENIALS_ALWAYS_LOGGED || count.is_multiple_of(limits::DENIALS_PER_LINE);
        if is_due {
            let (principal, name) = (Printable(principal), Printable(name));
            tracing::info!(%principal, %host, ?operation, ?resource, %name, %rule, count, "authorization denied");
        }
    }

    fn count_occurrence(&self, event: impl Hash) -> u64 {
        let mut hasher = DefaultHasher::new();
        event.hash(&mut hasher);
        let (key, mut counts) = (hasher.finish(), self.counts.lock());
        if counts.len() >= limits::AUDIT_EVENTS_MAX && !counts.contains_key(&key) {
            counts.clear();
        }
        *counts.entry(key).and_modify(|count| *count += 1).or_insert(1)
    }
}
