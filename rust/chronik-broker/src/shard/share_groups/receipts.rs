//! The acquisitions of forwarded fetches that have not been confirmed (see `api/share_groups/forwarding`).

use std::collections::BTreeMap;
use std::sync::Arc;

use chronik_coordinator::share::{AcquiredRange, SharePartition};

struct Acquisition {
    /// The session epoch of the fetch.
    epoch: i32,
    ranges: Vec<AcquiredRange>,
    /// When the locks expire, on the broker clock.
    expires_ms: i64,
}

/// Has at most one acquisition for each forwarded session, because such a session has one request in flight.
#[derive(Default)]
pub(super) struct AwaitedReceipts(BTreeMap<Arc<str>, Acquisition>);

impl AwaitedReceipts {
    pub(super) fn insert(
        &mut self,
        member: Arc<str>,
        epoch: i32,
        ranges: Vec<AcquiredRange>,
        expires_ms: i64,
    ) {
        self.0.insert(member, Acquisition { epoch, ranges, expires_ms });
    }

    /// Confirms the member's acquisition. With `epoch`, does so only if the acquisition has that epoch.
    pub(super) fn confirm(&mut self, member: &str, epoch: Option<i32>) {
        if self.0.get(member).is_some_and(|awaited| epoch.is_none_or(|epoch| epoch == awaited.epoch)) {
            self.0.remove(member);
        }
    }

    /// Reverts the unconfirmed acquisitions that `has_ended` selects by member and expiry. Returns whether there were any.
    pub(super) fn undo(&mut self, share: &mut SharePartition, has_ended: impl Fn(&str, i64) -> bool) -> bool {
        let count = self.0.len();
        self.0.retain(|member, awaited| {
            let has_ended = has_ended(member, awaited.expires_ms);
            if has_ended {
                share.undo_acquire(member, &awaited.ranges);
            }
            !has_ended
        });
        self.0.len() < count
    }
}
