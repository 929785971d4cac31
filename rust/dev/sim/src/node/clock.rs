//! A node's clocks, and the runtime through which its brokers read them, sleep and spawn tasks.

use std::cell::{Cell, RefCell};
use std::future::Future;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll};

use chronik_broker::security::SecretRandom;
use chronik_broker::{LocalFuture, Runtime};
use chronik_wire::types::NodeId;

use crate::engine::TaskOwner;
use crate::environment::{Environment, Event};
use crate::random::{Random, SharedRandom};

/// Wall-clock time at the start of a simulation, in milliseconds since the epoch.
const WALL_START_MS: i64 = 1_700_000_000_000;

/// A node's monotonic and wall clocks, derived from simulated time. The monotonic clock can drift, and the
/// wall clock can jump.
#[derive(Debug)]
pub(crate) struct NodeClock {
    /// The rate of the monotonic clock: 1,000 matches simulated time, and 500 is half as fast.
    rate_per_mille: u64,
    /// The value of the monotonic clock at simulated time 0.
    start_ms: u64,
    wall_offset_ms: Cell<i64>,
    /// The highest value that the offset has had.
    pub(crate) most_ahead_ms: Cell<i64>,
}

impl NodeClock {
    pub(crate) fn new(rate_per_mille: u64, random: &SharedRandom) -> NodeClock {
        let start_ms = random.between(1_000, 1_000_000);
        NodeClock {
            rate_per_mille: rate_per_mille.max(1),
            start_ms,
            wall_offset_ms: Cell::new(0),
            most_ahead_ms: Cell::new(0),
        }
    }

    /// Returns the node's monotonic time, in milliseconds.
    pub(crate) fn now_ms(&self, now_us: u64) -> u64 {
        self.start_ms + now_us * self.rate_per_mille / 1_000_000
    }

    /// Returns the node's wall-clock time, in milliseconds since the epoch.
    pub(crate) fn wall_ms(&self, now_us: u64) -> i64 {
        WALL_START_MS + (now_us / 1_000) as i64 + self.wall_offset_ms.get()
    }

    /// Returns the simulated time at which the monotonic clock reaches `at_ms`.
    pub(super) fn to_simulated_us(&self, at_ms: u64) -> u64 {
        at_ms.saturating_sub(self.start_ms).saturating_mul(1_000_000).div_ceil(self.rate_per_mille)
    }

    /// Converts a duration on this clock to simulated microseconds.
    pub(crate) fn to_simulated_duration_us(&self, ms: u64) -> u64 {
        ms.saturating_mul(1_000_000) / self.rate_per_mille
    }

    pub(crate) fn jump_wall_clock(&self, by_ms: i64) {
        self.wall_offset_ms.set(self.wall_offset_ms.get() + by_ms);
        self.most_ahead_ms.set(self.most_ahead_ms.get().max(self.wall_offset_ms.get()));
    }
}

/// Maximum duration of blocking work that runs outside the shard, in milliseconds.
const BLOCKING_MS_MAX: u64 = 40;

/// The runtime of one shard.
pub(super) struct SimRuntime {
    pub(super) node: NodeId,
    pub(super) env: Rc<Environment>,
    pub(super) clock: Rc<NodeClock>,
    pub(super) random: RefCell<Random>,
}

impl Runtime for SimRuntime {
    fn now_ms(&self) -> u64 {
        self.clock.now_ms(self.env.now_us())
    }

    fn now_us(&self) -> u64 {
        self.env.now_us()
    }

    fn wall_ms(&self) -> i64 {
        self.clock.wall_ms(self.env.now_us())
    }

    fn sleep_until(&self, at_ms: u64) -> LocalFuture<()> {
        let (env, clock) = (Rc::clone(&self.env), Rc::clone(&self.clock));
        Box::pin(NodeSleep { env, clock, at_ms, wake_scheduled: false })
    }

    fn random_u64(&self) -> u64 {
        self.random.borrow_mut().next_u64()
    }

    fn secret_random(&self) -> SecretRandom {
        SecretRandom::predictable_for_tests(
            (u128::from(self.random_u64()) << 64) | u128::from(self.random_u64()),
        )
    }

    fn spawn(&self, future: LocalFuture<()>) {
        self.env.tasks.borrow().spawn(TaskOwner::Node(self.node), future);
    }

    /// Runs `work` after a random delay, during which the shard continues.
    fn run_blocking(&self, work: Box<dyn FnOnce() + Send>) -> LocalFuture<()> {
        let delay = self.sleep_until(self.now_ms() + self.random.borrow_mut().below(BLOCKING_MS_MAX));
        Box::pin(async move {
            delay.await;
            work();
        })
    }
}

/// A future that completes when the node's monotonic clock reaches `at_ms`.
struct NodeSleep {
    env: Rc<Environment>,
    clock: Rc<NodeClock>,
    at_ms: u64,
    wake_scheduled: bool,
}

impl Future for NodeSleep {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        let now_us = self.env.now_us();
        if self.clock.now_ms(now_us) >= self.at_ms {
            return Poll::Ready(());
        }
        if !self.wake_scheduled {
            self.wake_scheduled = true;
            let at_us = self.clock.to_simulated_us(self.at_ms).max(now_us + 1);
            self.env.event_queue.borrow_mut().schedule(at_us, Event::Wake(context.waker().clone()));
        }
        Poll::Pending
    }
}
