//! Delays transaction commits and DeleteRecords requests on a node while a backup takes its cut.
//!
//! Both relate the ends of several logs to each other, which a backup cannot read simultaneously. The backup session
//! limits the duration of a pause. `chronik-recovery` explains how the backup detects a pause that ended too early.

use std::sync::Arc;

use tokio::sync::watch;

#[derive(Debug, Default)]
struct Counts {
    pauses: usize,
    commits_in_flight: usize,
}

/// The pauses of one node, and the commits that it has admitted.
#[derive(Debug, Default)]
pub(crate) struct BackupPause(Arc<watch::Sender<Counts>>);

/// Ends a pause when it is dropped.
#[derive(Debug)]
pub(crate) struct PauseGuard(Arc<watch::Sender<Counts>>);

/// Counts a commit as in flight until it is dropped.
#[derive(Debug)]
pub(crate) struct CommitGuard(Arc<watch::Sender<Counts>>);

impl BackupPause {
    pub(crate) fn begin(&self) -> PauseGuard {
        self.0.send_modify(|counts| counts.pauses += 1);
        PauseGuard(Arc::clone(&self.0))
    }

    /// Waits until no backup pauses this node.
    pub(crate) async fn wait_until_over(&self) {
        self.wait_until(|counts| counts.pauses == 0).await;
    }

    /// Waits until no backup pauses this node, and then counts a commit as in flight.
    pub(crate) async fn admit_commit(&self) -> CommitGuard {
        let mut is_admitted = false;
        while !is_admitted {
            self.wait_until_over().await;
            // Another shard may have begun a pause since. No task waits for this change, so none is notified.
            self.0.send_if_modified(|counts| {
                is_admitted = counts.pauses == 0;
                counts.commits_in_flight += usize::from(is_admitted);
                false
            });
        }
        CommitGuard(Arc::clone(&self.0))
    }

    /// Counts the last step of an admitted commit as in flight, even during a pause.
    pub(crate) fn extend_commit(&self) -> CommitGuard {
        self.0.send_modify(|counts| counts.commits_in_flight += 1);
        CommitGuard(Arc::clone(&self.0))
    }

    /// Waits until the commits that were admitted before a pause are complete.
    pub(crate) async fn wait_for_commits(&self) {
        self.wait_until(|counts| counts.commits_in_flight == 0).await;
    }

    async fn wait_until(&self, condition: fn(&Counts) -> bool) {
        if !condition(&self.0.borrow()) {
            // This cannot fail, because `self` owns the sender.
            let _ = self.0.subscribe().wait_for(condition).await;
        }
    }
}

impl Drop for PauseGuard {
    fn drop(&mut self) {
        self.0.send_modify(|counts| counts.pauses -= 1);
    }
}

impl Drop for CommitGuard {
    fn drop(&mut self) {
        self.0.send_if_modified(|counts| {
            counts.commits_in_flight -= 1;
            counts.pauses > 0
        });
    }
}

#[cfg(test)]
mod tests {
    use std::pin::{Pin, pin};
    use std::task::{Context, Poll, Waker};

    use super::*;

    fn poll<T>(future: Pin<&mut impl Future<Output = T>>) -> Poll<T> {
        future.poll(&mut Context::from_waker(Waker::noop()))
    }

    #[test]
    fn pause_waits_for_admitted_commits_and_delays_new_ones_until_its_last_guard_is_dropped() {
        let pause = BackupPause::default();
        let Poll::Ready(earlier) = poll(pin!(pause.admit_commit())) else { panic!("no pause has begun") };
        let (first, second) = (pause.begin(), pause.begin());
        let (mut drained, mut later) = (pin!(pause.wait_for_commits()), pin!(pause.admit_commit()));
        assert!(poll(drained.as_mut()).is_pending() && poll(later.as_mut()).is_pending());
        drop(earlier);
        assert!(poll(drained).is_ready());
        drop(first);
        assert!(poll(later.as_mut()).is_pending());
        drop(second);
        assert!(poll(later).is_ready());
    }
}
