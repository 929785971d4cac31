//! Judges every deletion by the cluster's policy and the true time, whatever the deleting node takes them for.

use chronik_metadata::MetaImage;
use chronik_replica::Replica;
use chronik_wire::types::Offset;

/// The default retention, with which all nodes but a misconfigured one are started.
const DEFAULT_RETENTION_MS: i64 = 7 * 86_400_000;

/// The clients stamp all records with the time at which the schedule began.
#[derive(Clone, Debug, Default)]
pub(crate) struct ExpiryChecker {
    /// False if the plan lets an operator or one node delete records.
    pub(crate) is_enabled: bool,
    /// The most by which two clocks have been ahead. A cluster may believe that much.
    shared_error_ms: i64,
}

impl ExpiryChecker {
    /// Records by how much each node's clock has been ahead at most.
    pub(crate) fn on_clocks_changed(&mut self, mut ahead_ms: Vec<i64>) {
        ahead_ms.sort_unstable();
        self.shared_error_ms = ahead_ms.into_iter().rev().nth(1).unwrap_or(0).max(self.shared_error_ms);
    }

    /// Returns the violation if a replica has lost records that are younger than their retention.
    pub(super) fn check(&self, replica: &Replica, image: &MetaImage, age_ms: i64) -> Option<String> {
        let key = replica.key();
        let start =
            Some(replica.log().log_start()).filter(|start| self.is_enabled && *start > Offset::ZERO)?;
        let topic = image
            .topic_by_id(key.topic)
            .filter(|topic| !topic.is_internal() && !topic.configs.contains_key("retention.bytes"))?;
        let retention_ms =
            topic.configs.get("retention.ms").map_or(Ok(DEFAULT_RETENTION_MS), |value| value.parse()).ok()?;
        (retention_ms < 0 || age_ms + self.shared_error_ms < retention_ms).then(|| {
            format!(
                "{key:?}: the records before offset {start} expired after {age_ms} ms, with a retention of \
                 {retention_ms}"
            )
        })
    }
}
