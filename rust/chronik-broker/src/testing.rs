//! A deterministic runtime and a default configuration for broker tests, without sockets, threads or real
//! clocks. Time advances only when the test advances it, so results do not depend on the speed of the
//! machine.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::future::Future;
use std::pin::Pin;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Wake, Waker};

use crate::{LevelReport, LogicalTime, NodeCondition, NodeMessage};
use chronik_log::StoredLevels;
use chronik_metadata::Endpoint;
use chronik_security::{SecretRandom, SecurityProtocol};
use chronik_wire::level::{Level, LevelSupport};
use chronik_wire::types::DirectoryId;
use chronik_wire::types::NodeId;

use crate::state::config::BrokerConfig;
use crate::state::runtime::{LocalFuture, Runtime};

const FIRST_PORT: u16 = 10_000;

/// The clock, random source and newly spawned tasks that all nodes of a test share.
#[derive(Default)]
pub struct SteppedTime {
    /// The simulated duration of `run_blocking` work in milliseconds; with 0 it runs at the first poll.
    pub blocking_ms: Cell<u64>,
    /// The number of `run_blocking` calls so far.
    pub blocking_calls: Cell<u64>,
    /// The number of `yield_cpu` calls so far.
    pub cpu_yields: Cell<u64>,
    /// By how much the wall clock of each node is wrong.
    pub wall_offsets_ms: RefCell<BTreeMap<NodeId, i64>>,
    now_ms: Cell<u64>,
    /// The waker of each pending [`Sleep`], by its deadline and its number.
    sleepers: RefCell<BTreeMap<(u64, u64), Waker>>,
    sleep_count: Cell<u64>,
    random: Cell<u64>,
    new_tasks: RefCell<Vec<(NodeId, LocalFuture<()>)>>,
}

impl SteppedTime {
    /// Returns the runtime for one node.
    pub fn runtime(self: &Rc<Self>, node: NodeId) -> Rc<dyn Runtime> {
        Rc::new(SteppedRuntime { node, time: Rc::clone(self) })
    }

    /// Returns the milliseconds since the start.
    pub fn now_ms(&self) -> u64 {
        self.now_ms.get()
    }

    /// Advances the clock, and wakes the tasks whose sleep has ended.
    pub fn advance_ms(&self, ms: u64) {
        self.now_ms.set(self.now_ms() + ms);
        for (_, waker) in self.sleepers.borrow().range(..=(self.now_ms(), u64::MAX)) {
            waker.wake_by_ref();
        }
    }

    /// Returns the tasks spawned since the last call, each with its node.
    pub fn take_tasks(&self) -> Vec<(NodeId, LocalFuture<()>)> {
        self.new_tasks.take()
    }

    /// Whether tasks were spawned since the last call of [`SteppedTime::take_tasks`].
    pub fn has_tasks(&self) -> bool {
        !self.new_tasks.borrow().is_empty()
    }
}

/// A task that is polled only after it has been woken, as under tokio. A missing wakeup therefore fails a test.
pub struct SteppedTask {
    future: LocalFuture<()>,
    is_woken: Arc<WakeFlag>,
}

struct WakeFlag(AtomicBool);

impl Wake for WakeFlag {
    fn wake(self: Arc<Self>) {
        self.0.store(true, Ordering::Relaxed);
    }
}

impl SteppedTask {
    pub fn new(future: LocalFuture<()>) -> SteppedTask {
        SteppedTask { future, is_woken: Arc::new(WakeFlag(AtomicBool::new(true))) }
    }

    /// Polls the task if it is new or has been woken. Returns whether it has ended.
    pub fn poll_if_woken(&mut self) -> bool {
        if !self.is_woken.0.swap(false, Ordering::Relaxed) {
            return false;
        }
        let waker = Waker::from(Arc::clone(&self.is_woken));
        self.future.as_mut().poll(&mut Context::from_waker(&waker)).is_ready()
    }
}

struct SteppedRuntime {
    node: NodeId,
    time: Rc<SteppedTime>,
}

struct Sleep {
    time: Rc<SteppedTime>,
    at_ms: u64,
    number: u64,
}

impl Future for Sleep {
    type Output = ();

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        if self.time.now_ms() >= self.at_ms {
            self.unregister();
            return Poll::Ready(());
        }
        self.time.sleepers.borrow_mut().insert((self.at_ms, self.number), context.waker().clone());
        Poll::Pending
    }
}

impl Sleep {
    fn unregister(&self) {
        self.time.sleepers.borrow_mut().remove(&(self.at_ms, self.number));
    }
}

impl Drop for Sleep {
    fn drop(&mut self) {
        self.unregister();
    }
}

impl Runtime for SteppedRuntime {
    fn now_ms(&self) -> u64 {
        self.time.now_ms.get()
    }

    fn wall_ms(&self) -> i64 {
        1_700_000_000_000
            + self.time.now_ms.get() as i64
            + self.time.wall_offsets_ms.borrow().get(&self.node).unwrap_or(&0)
    }

    fn sleep_until(&self, at_ms: u64) -> LocalFuture<()> {
        let number = self.time.sleep_count.replace(self.time.sleep_count.get() + 1);
        Box::pin(Sleep { time: Rc::clone(&self.time), at_ms, number })
    }

    fn random_u64(&self) -> u64 {
        let next = self.time.random.get().wrapping_mul(6_364_136_223_846_793_005).wrapping_add(0x9e37_79b9);
        self.time.random.set(next);
        next ^ (next >> 29)
    }

    fn secret_random(&self) -> SecretRandom {
        SecretRandom::predictable_for_tests(
            (u128::from(self.random_u64()) << 64) | u128::from(self.random_u64()),
        )
    }

    fn spawn(&self, future: LocalFuture<()>) {
        self.time.new_tasks.borrow_mut().push((self.node, future));
    }

    fn yield_cpu(&self) {
        self.time.cpu_yields.update(|count| count + 1);
    }

    fn run_blocking(&self, work: Box<dyn FnOnce() + Send>) -> LocalFuture<()> {
        self.time.blocking_calls.update(|count| count + 1);
        let waited = self.sleep_until(self.now_ms() + self.time.blocking_ms.get());
        Box::pin(async move {
            waited.await;
            work();
        })
    }
}

/// Returns the configuration of a node in a cluster of `voters`. The first voter is the designated leader of
/// the metadata group.
pub fn broker_config(node: NodeId, voters: &[NodeId], incarnation: u64, gate_cap_ms: u64) -> BrokerConfig {
    let endpoint = |port| Endpoint { host: "127.0.0.1".to_owned(), port };
    BrokerConfig {
        node,
        incarnation,
        voters: voters.to_vec(),
        designated: voters.first().copied().unwrap_or(node),
        advertised: endpoint(FIRST_PORT + node.0 as u16),
        protocol: SecurityProtocol::Plaintext,
        listeners: BTreeMap::new(),
        pinned: Some(endpoint(2 * FIRST_PORT + node.0 as u16)),
        peer: None,
        contacts: Vec::new(),
        requests_admission: false,
        min_level: Level::OLDEST,
        max_level: Level::LATEST,
        rack: Some(format!("rack-{node}")),
        cluster_id_proposal: "AAAAAAAAAAAAAAAAAAAAAA".to_owned(),
        broker_config: BTreeMap::new(),
        fetch_from_followers: true,
        gate_cap_ms,
        peer_timeout_ms: 300,
        disk_stall_timeout_ms: chronik_replica::limits::DISK_STALL_TIMEOUT_MS,
        shards: 1,
        reached_limits: Arc::default(),
        interceptions: Arc::default(),
        ages_from_ms: None,
        is_default_retention_on_request: false,
        defaulted_keys: Vec::new(),
        subscriptions: None,
        memory: chronik_replica::MemoryBudget::new(4 << 30),
        timeline: Some(Arc::default()),
        producer_id_base: Arc::default(),
    }
}

/// The levels of a node that runs this release on a new disk.
pub const LEVEL_REPORT: LevelReport = LevelReport {
    support: LevelSupport::CURRENT,
    stored: StoredLevels::at(Level::OLDEST),
    origin: DirectoryId(0),
};

/// Returns a heartbeat of a healthy node.
pub fn heartbeat() -> NodeMessage {
    NodeMessage::Heartbeat {
        incarnation: 1,
        leadership_version: 2,
        levels: LEVEL_REPORT,
        condition: NodeCondition::default(),
        time: LogicalTime { incarnation: 1, tick: 3 },
        holds_level: Some(false),
    }
}
