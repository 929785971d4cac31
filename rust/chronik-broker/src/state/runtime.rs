//! The interface through which the broker gets time, timers, randomness and task spawning.
//!
//! The broker uses no clock or executor directly, so the same code runs under tokio and in the simulator.

use std::future::Future;
use std::pin::Pin;

use chronik_security::SecretRandom;
use tokio::sync::oneshot;

/// A boxed future that stays on one shard, so it need not be `Send`.
pub type LocalFuture<T> = Pin<Box<dyn Future<Output = T>>>;

/// The clocks, random source and executor of the broker. There is one per node and shard.
pub trait Runtime {
    /// Returns the monotonic time in milliseconds, on which request deadlines are based.
    fn now_ms(&self) -> u64;
    /// Returns the time in microseconds on a clock shared by all nodes of a timeline. It is used only for
    /// measurements, never for decisions.
    fn now_us(&self) -> u64 {
        self.now_ms().saturating_mul(1_000)
    }
    /// Returns the broker clock in milliseconds since the Unix epoch: real time plus a test's offset. The
    /// consistency of reads never depends on it.
    fn wall_ms(&self) -> i64;
    /// Returns the clock for group, transaction and acquisition lock timeouts, in milliseconds: monotonic
    /// time plus the amount by which a test has advanced it. It never goes backwards.
    fn coordinator_clock_ms(&self) -> i64 {
        i64::try_from(self.now_ms()).unwrap_or(i64::MAX)
    }
    /// Completes when a test next advances [`Runtime::coordinator_clock_ms`].
    fn wait_for_clock_advance(&self) -> LocalFuture<()> {
        Box::pin(std::future::pending())
    }
    /// Completes when `now_ms` has reached `at_ms`.
    fn sleep_until(&self, at_ms: u64) -> LocalFuture<()>;
    /// Returns a random number for ids and jitter.
    fn random_u64(&self) -> u64;
    /// Returns a random value that clients must not be able to predict.
    fn secret_random(&self) -> SecretRandom;
    /// Runs a future on this shard.
    fn spawn(&self, future: LocalFuture<()>);
    /// Lets other threads that wait for this core run first. It is called between the steps of work that can keep
    /// the shard busy for longer than a time slice.
    fn yield_cpu(&self) {}
    /// Runs work that blocks on the disk: on another thread if the runtime has one for this, otherwise
    /// inline.
    fn run_blocking(&self, work: Box<dyn FnOnce() + Send>) -> LocalFuture<()> {
        work();
        Box::pin(std::future::ready(()))
    }
}

/// Waits for `future` until the deadline `at_ms`, and returns `None` on timeout. The future is polled first,
/// so a result that is ready always takes precedence over the timeout.
pub(crate) async fn timeout_at<T>(
    runtime: &dyn Runtime,
    at_ms: u64,
    future: impl Future<Output = T>,
) -> Option<T> {
    tokio::select! {
        biased;
        value = future => Some(value),
        () = runtime.sleep_until(at_ms) => None,
    }
}

/// Runs a future as a separate task and waits for it. Returns false if it panicked.
pub(crate) async fn run_in_task(runtime: &dyn Runtime, future: impl Future<Output = ()> + 'static) -> bool {
    let (end, ended) = oneshot::channel();
    runtime.spawn(Box::pin(async move {
        future.await;
        // The receiver is gone if the caller has stopped waiting.
        let _ = end.send(());
    }));
    ended.await.is_ok()
}

/// Completes when [`Runtime::coordinator_clock_ms`] reaches `at_ms`, including when a test advances that clock. Never
/// completes if `at_ms` is `None`.
pub(crate) async fn sleep_until_clock(runtime: &dyn Runtime, at_ms: Option<i64>) {
    let Some(at_ms) = at_ms else { return std::future::pending().await };
    loop {
        let advanced = runtime.wait_for_clock_advance();
        let remaining_ms = at_ms.saturating_sub(runtime.coordinator_clock_ms());
        let Ok(remaining_ms) = u64::try_from(remaining_ms) else { return };
        if remaining_ms == 0 {
            return;
        }
        tokio::select! {
            biased;
            () = runtime.sleep_until(runtime.now_ms().saturating_add(remaining_ms)) => {}
            () = advanced => {}
        }
    }
}

/// Returns a random 128-bit number for use as an id.
pub(crate) fn random_u128(runtime: &dyn Runtime) -> u128 {
    (u128::from(runtime.random_u64()) << 64) | u128::from(runtime.random_u64())
}

#[cfg(test)]
mod tests {
    use std::panic::{AssertUnwindSafe, catch_unwind};
    use std::rc::Rc;
    use std::task::{Context, Poll, Waker};

    use chronik_wire::types::NodeId;

    use super::*;
    use crate::testing::SteppedTime;

    #[test]
    fn run_in_task_returns_false_if_the_task_panics() {
        let time = Rc::new(SteppedTime::default());
        let runtime = time.runtime(NodeId(1));
        let mut context = Context::from_waker(Waker::noop());
        for panics in [false, true] {
            let mut ended = Box::pin(run_in_task(&*runtime, async move { assert!(!panics) }));
            assert_eq!(ended.as_mut().poll(&mut context), Poll::Pending);
            for (_, mut task) in time.take_tasks() {
                let polled = catch_unwind(AssertUnwindSafe(|| task.as_mut().poll(&mut context).is_ready()));
                assert_eq!(polled.is_err(), panics);
            }
            assert_eq!(ended.as_mut().poll(&mut context), Poll::Ready(!panics));
        }
    }
}
