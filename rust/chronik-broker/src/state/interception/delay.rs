//! The delay of an intercepted request, which ends early when its rule is removed.

use std::future::Future;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use tokio::sync::Notify;

/// Whether a rule has been removed. The rule shares it with the requests that it delays.
#[derive(Debug, Default)]
pub(super) struct Removal {
    is_removed: AtomicBool,
    notify: Notify,
}

impl Removal {
    pub(super) fn remove(&self) {
        self.is_removed.store(true, Ordering::SeqCst);
        self.notify.notify_waiters();
    }

    pub(super) fn is_removed(&self) -> bool {
        self.is_removed.load(Ordering::SeqCst)
    }
}

/// The delays that rules have given to one request. They add up.
#[derive(Debug, Default)]
pub struct Delays(Vec<(u64, Arc<Removal>)>);

impl Delays {
    pub(super) fn add(&mut self, delay_ms: u64, removal: &Arc<Removal>) {
        if delay_ms > 0 {
            self.0.push((delay_ms, Arc::clone(removal)));
        }
    }

    /// Returns the sum of the delays in milliseconds.
    pub fn total_ms(&self) -> u64 {
        self.0.iter().map(|(delay_ms, _)| delay_ms).sum()
    }

    /// Waits for each delay in turn, until it has passed or its rule is removed. `sleep` waits for a number of
    /// milliseconds.
    pub async fn wait<F: Future<Output = ()>>(&self, sleep: impl Fn(u64) -> F) {
        for (delay_ms, removal) in &self.0 {
            // Created before the flag is read, so that a removal in between is not missed.
            let removed = removal.notify.notified();
            if !removal.is_removed() {
                tokio::select! {
                    biased;
                    () = removed => {}
                    () = sleep(*delay_ms) => {}
                }
            }
        }
    }
}
