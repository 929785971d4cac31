//! What the broker is lent: tokio's timers, the clocks, randomness, and a place for its futures among the node's tasks.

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
    /// The runtime of a node that has started.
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

    fn clock_ms(&self) -> i64 {
        self.clock.clock_ms()
    }

    fn clock_advanced(&self) -> LocalFuture<()> {
        let mut offset = self.clock.subscribe();
        Box::pin(async move {
            // Without the clock nobody can put it forward any more.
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

    fn run_blocking(&self, work: Box<dyn FnOnce() + Send>) -> LocalFuture<()> {
        // A read that panics is done again and says why.
        Box::pin(async { drop(tokio::task::spawn_blocking(work).await) })
    }
}
