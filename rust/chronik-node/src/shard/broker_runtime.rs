//! Implements the broker's [`Runtime`] with tokio timers, the system clocks, OS randomness and the node's
//! task scope.

use std::rc::Rc;

use chronik_broker::security::SecretRandom;
use chronik_broker::{LocalFuture, Runtime};

use crate::shard::task_scope::TaskScope;
use crate::system::clock::Clock;
use crate::system::random::{os_random_u64, secret_random};

/// The runtime of one node on one shard.
pub(crate) struct BrokerRuntime {
    clock: Clock,
    scope: Rc<TaskScope>,
}

impl BrokerRuntime {
    /// Creates a runtime whose tasks run in `scope`.
    pub(crate) fn new(clock: Clock, scope: Rc<TaskScope>) -> Rc<BrokerRuntime> {
        Rc::new(BrokerRuntime { clock, scope })
    }
}

impl Runtime for BrokerRuntime {
    fn now_ms(&self) -> u64 {
        self.clock.now_ms()
    }

    fn now_us(&self) -> u64 {
        self.clock.now_us()
    }

    fn wall_ms(&self) -> i64 {
        self.clock.wall_ms()
    }

    fn coordinator_clock_ms(&self) -> i64 {
        self.clock.monotonic_broker_ms()
    }

    fn wait_for_clock_advance(&self) -> LocalFuture<()> {
        let mut offset = self.clock.subscribe_to_advances();
        Box::pin(async move {
            // The clock has been dropped, so it will never be advanced again.
            if offset.changed().await.is_err() {
                std::future::pending().await
            }
        })
    }

    fn sleep_until(&self, at_ms: u64) -> LocalFuture<()> {
        Box::pin(tokio::time::sleep_until(self.clock.instant_at(at_ms)))
    }

    fn random_u64(&self) -> u64 {
        os_random_u64()
    }

    fn secret_random(&self) -> SecretRandom {
        secret_random()
    }

    fn spawn(&self, future: LocalFuture<()>) {
        self.scope.spawn(future);
    }

    fn yield_cpu(&self) {
        super::fair_yield::yield_if_fair();
    }

    fn run_blocking(&self, work: Box<dyn FnOnce() + Send>) -> LocalFuture<()> {
        // Ignore a panic. The caller sees that the work has no result, and a failed prefetch is repeated by
        // the actual read, which reports the error.
        Box::pin(async { drop(tokio::task::spawn_blocking(work).await) })
    }
}
