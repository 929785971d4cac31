//! The injected fault that slows or stalls the syncs of a node in a test cluster.

use std::time::Duration;

use tokio::sync::watch;
use tokio::time::Instant;

/// How long each sync job of a node waits before it runs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum SyncDelay {
    /// Jobs run immediately.
    #[default]
    None,
    /// Each job waits this long.
    Slow(Duration),
    /// Jobs wait until the delay changes.
    Stalled,
}

/// Waits as long as `delay` requires. A change applies to the wait in progress.
pub(super) async fn wait(mut delay: watch::Receiver<SyncDelay>) {
    let started_at = Instant::now();
    loop {
        let current = *delay.borrow_and_update();
        let has_changed = match current {
            SyncDelay::None => false,
            SyncDelay::Slow(duration) => {
                matches!(tokio::time::timeout_at(started_at + duration, delay.changed()).await, Ok(Ok(())))
            }
            SyncDelay::Stalled => delay.changed().await.is_ok(),
        };
        if !has_changed {
            return;
        }
    }
}
