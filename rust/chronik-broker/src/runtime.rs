//! What runs the broker: time, sleep, randomness and a place to run futures.
//!
//! The broker itself reads no clock and spawns nothing, so the same code runs under tokio and under a simulator.

use std::future::Future;
use std::pin::Pin;

use chronik_security::SecretRandom;
use tokio::sync::oneshot;

/// A future that lives on one shard.
pub type LocalFuture<T> = Pin<Box<dyn Future<Output = T>>>;

/// What runs the broker. One per node and shard.
pub trait Runtime {
    /// Monotonic milliseconds; decides every deadline.
    fn now_ms(&self) -> u64;
    /// Microseconds of a clock that all nodes with one timeline share; only measures, and decides nothing.
    fn now_us(&self) -> u64 {
        self.now_ms().saturating_mul(1_000)
    }
    /// The broker clock in milliseconds since the Unix epoch: real time plus a test's offset. Never decides a read.
    fn wall_ms(&self) -> i64;
    /// The clock that time-outs of groups and transactions run on, in milliseconds: monotonic time plus what a test has
    /// put it forward. Never goes back.
    fn clock_ms(&self) -> i64 {
        i64::try_from(self.now_ms()).unwrap_or(i64::MAX)
    }
    /// Completes when a test puts that clock forward after this call.
    fn clock_advanced(&self) -> LocalFuture<()> {
        Box::pin(std::future::pending())
    }
    /// Completes when `now_ms` has reached `at_ms`.
    fn sleep_until(&self, at_ms: u64) -> LocalFuture<()>;
    /// A random number, for IDs and jitter.
    fn random_u64(&self) -> u64;
    /// A value that clients must not be able to predict.
    fn secret_random(&self) -> SecretRandom;
    /// Runs a future on this shard.
    fn spawn(&self, future: LocalFuture<()>);
    /// Runs work that waits for the disk, away from the shard where there are threads for it.
    fn run_blocking(&self, work: Box<dyn FnOnce() + Send>) -> LocalFuture<()> {
        work();
        Box::pin(std::future::ready(()))
    }
}

/// Waits for `future` until `at_ms`; `None` when the time came first. The future is polled first, so an answer that
/// is already there always wins.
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

/// Runs a future as a task of its own. False if it panicked.
pub(crate) async fn run_in_task(runtime: &dyn Runtime, future: impl Future<Output = ()> + 'static) -> bool {
    let (end, ended) = oneshot::channel();
    runtime.spawn(Box::pin(async move {
        future.await;
        // Whoever started it waits here.
        let _ = end.send(());
    }));
    ended.await.is_ok()
}

/// Completes when the clock of time-outs shows `at_ms`; never without one.
pub(crate) async fn sleep_until_clock(runtime: &dyn Runtime, at_ms: Option<i64>) {
    let Some(at_ms) = at_ms else { return std::future::pending().await };
    loop {
        let advanced = runtime.clock_advanced();
        let remaining_ms = at_ms.saturating_sub(runtime.clock_ms());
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

/// A fresh 128-bit identity.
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
