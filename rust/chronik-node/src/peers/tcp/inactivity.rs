//! Detects an inactive peer. A peer that loses power or connectivity does not close its connections, so the
//! only symptom is that no more data arrives.

use std::time::Duration;

use chronik_broker::Profile;

use crate::limits;

/// Returns how long a connected peer may send nothing, or read nothing, before this node reconnects.
pub(crate) fn peer_inactivity_timeout(profile: &Profile) -> Duration {
    Duration::from_millis(profile.peer_timeout_ms.saturating_mul(limits::PEER_INACTIVITY_TIMEOUT_FACTOR))
}

/// Completes when `activity_count` has not changed for `limit`.
///
/// The time is measured in several steps, so that a pause of this process counts as one step however long it
/// lasts. Data that arrived during the pause is then read before the peer is declared inactive.
pub(super) async fn wait_for_inactivity(limit: Duration, activity_count: impl Fn() -> u64) {
    let mut last = activity_count();
    let mut inactive_steps = 0;
    while inactive_steps < limits::PEER_INACTIVITY_CHECKS {
        tokio::time::sleep(limit / limits::PEER_INACTIVITY_CHECKS).await;
        let now = activity_count();
        inactive_steps = if now == last { inactive_steps + 1 } else { 0 };
        last = now;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::cell::Cell;

    use tokio::time::Instant;

    const LIMIT: Duration = Duration::from_secs(3);

    fn run(test: impl Future<Output = ()>) {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build();
        runtime.unwrap().block_on(test);
    }

    #[test]
    fn timeout_is_measured_from_the_last_activity() {
        run(async {
            let (started_at, activity_count) = (Instant::now(), Cell::new(0));
            let stay_active = async {
                for _ in 0..10 {
                    tokio::time::sleep(LIMIT / 2).await;
                    activity_count.set(activity_count.get() + 1);
                }
                std::future::pending::<()>().await;
            };
            tokio::select! {
                () = stay_active => {}
                () = wait_for_inactivity(LIMIT, || activity_count.get()) => {}
            }
            let after = started_at.elapsed() - 5 * LIMIT;
            assert!(after >= LIMIT && after <= 2 * LIMIT, "{after:?}");
        });
    }

    #[test]
    fn local_process_pause_does_not_trigger_the_timeout() {
        run(async {
            let activity_count = Cell::new(0);
            let mut inactivity = std::pin::pin!(wait_for_inactivity(LIMIT, || activity_count.get()));
            assert!(tokio::time::timeout(Duration::ZERO, &mut inactivity).await.is_err());
            tokio::time::advance(100 * LIMIT).await;
            // The timer expired long ago and fires before the data that arrived during the pause is read.
            assert!(tokio::time::timeout(Duration::ZERO, &mut inactivity).await.is_err());
            activity_count.set(1);
            assert!(tokio::time::timeout(LIMIT, &mut inactivity).await.is_err());
        });
    }
}
