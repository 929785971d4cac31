//! What authorization writes to the log, and how often. Clients retry a denied request indefinitely, and logs are finite.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Mutex;

use chronik_security::{Asker, Operation, Printable, ResourceType, Verdict};

use crate::limits;
use crate::lock::lock;

/// Counts identical events, by their hashes: a client chooses the length of a resource name.
#[derive(Default)]
pub(crate) struct AuditLog(Mutex<BTreeMap<u64, u64>>);

impl AuditLog {
    /// Logs a denial, unless it has been repeated often. `count` includes the repetitions that were not logged.
    pub(super) fn denied(
        &self,
        Asker { principal, host, .. }: Asker<'_>,
        (operation, resource, name): (Operation, ResourceType, &str),
        rule: Verdict<'_>,
    ) {
        let count = self.count((principal, host, operation as u8, resource as u8, name));
        if count <= limits::DENIALS_ALWAYS_LOGGED || count.is_multiple_of(limits::DENIALS_PER_LINE) {
            let (principal, name) = (Printable(principal), Printable(name));
            tracing::info!(%principal, %host, ?operation, ?resource, %name, %rule, count, "authorization denied");
        }
    }

    /// Warns once that the configuration has the legacy form of a principal.
    pub(super) fn legacy_name_in_use(&self, principal: &str, legacy: &str) {
        if self.count((principal, legacy)) == 1 {
            tracing::warn!(
                "an ACL, a quota or super.users names {}, as release 0.1 did; replace it with {}, the form that \
                 Apache Kafka uses, after all nodes are upgraded",
                Printable(legacy),
                Printable(principal)
            );
        }
    }

    fn count(&self, event: impl Hash) -> u64 {
        let mut hasher = DefaultHasher::new();
        event.hash(&mut hasher);
        let (key, mut counts) = (hasher.finish(), lock(&self.0));
        if counts.len() >= limits::AUDIT_EVENTS_MAX && !counts.contains_key(&key) {
            counts.clear();
        }
        *counts.entry(key).and_modify(|count| *count += 1).or_insert(1)
    }
}
