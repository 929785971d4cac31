//! Noticing that nothing comes any more: a peer that lost its power, or its way to this node, ends no connection.

use std::time::Duration;

use crate::limits;

/// Ends when `signs` has shown the same for `limit`.
///
/// Time passes in steps, so that a pause of this process is one of them, however long it was: what others said
/// meanwhile is looked at before they are judged.
pub(super) async fn wait_for_inactivity(limit: Duration, signs: impl Fn() -> u64) {
    let mut last = signs();
    let mut quiet_steps = 0;
    while quiet_steps < limits::PEER_INACTIVITY_CHECKS {
        tokio::time::sleep(limit / limits::PEER_INACTIVITY_CHECKS).await;
        let now = signs();
        quiet_steps = if now == last { quiet_steps + 1 } else { 0 };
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
    fn silence_lasts_from_the_last_sign() {
        run(async {
            let (begun, signs) = (Instant::now(), Cell::new(0));
            let speak = async {
                for _ in 0..10 {
                    tokio::time::sleep(LIMIT / 2).await;
                    signs.set(signs.get() + 1);
                }
                std::future::pending::<()>().await;
            };
            tokio::select! {
                () = speak => {}
                () = wait_for_inactivity(LIMIT, || signs.get()) => {}
            }
            let after = begun.elapsed() - 5 * LIMIT;
            assert!(after >= LIMIT && after <= 2 * LIMIT, "{after:?}");
        });
    }

    #[test]
    fn a_pause_of_this_process_judges_nobody() {
        run(async {
            let signs = Cell::new(0);
            let mut inactivity = std::pin::pin!(wait_for_inactivity(LIMIT, || signs.get()));
            assert!(tokio::time::timeout(Duration::ZERO, &mut inactivity).await.is_err());
            tokio::time::advance(100 * LIMIT).await;
            // The timer has long run out, and what came meanwhile is heard after it.
            assert!(tokio::time::timeout(Duration::ZERO, &mut inactivity).await.is_err());
            signs.set(1);
            assert!(tokio::time::timeout(LIMIT, &mut inactivity).await.is_err());
        });
    }
}
