//! The part of a node that runs on one shard: its host (the set of its replicas on that shard), its broker,
//! its tasks, and the messages that wait while it is frozen.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::rc::Rc;
use std::sync::Arc;

use chronik_broker::{Broker, Hosts, NodeState, PeerMessage, ShardSender};
use chronik_log::Disk;
use chronik_replica::{
    ColdRead, Host, HostConfig, LogTaskKind, LogTaskReport, MemoryUse, ReplicaError, SyncJob, SyncMode,
    SyncReport, TurnOutput,
};
use chronik_transport::connection::{ClientMemory, RequestBudget};
use chronik_transport::peers::SendMode;
use chronik_wire::types::NodeId;
use parking_lot::Mutex;
use tokio::sync::watch;

use super::disk_thread::{DiskThreads, JournalWriter};
use super::heap::HeapPeaks;
use super::log_thread::LogThread;
use super::peer_routes::{Lanes, MainConnections};
use super::port::{HostSender, NodePort};
use super::sync_delay::{self, SyncDelay};
use crate::client_security::ClientSecurity;
use crate::network::open_connections::OpenConnections;
use crate::shard::backlog::Backlog;
use crate::shard::broker_runtime::BrokerRuntime;
use crate::shard::task_scope::TaskScope;
use crate::system::clock::Clock;
use crate::telemetry::logs::NodeLog;
use crate::telemetry::stats::NodeCounters;

/// Everything that a shard needs to host a node. All shards of the node receive the same plan.
#[derive(Clone)]
pub(crate) struct NodePlan {
    /// The state that the node's shards share.
    pub(crate) node: Arc<NodeState>,
    /// The TLS and SASL settings of the node's client listeners.
    pub(crate) security: Arc<ClientSecurity>,
    /// The timer and durability settings of the node's replicas.
    pub(crate) host: HostConfig,
    pub(crate) client_memory: ClientMemory,
    pub(crate) heap_peaks: Arc<Mutex<HeapPeaks>>,
    pub(crate) disk: Arc<dyn Disk>,
    pub(crate) journal_writer: Arc<JournalWriter>,
    pub(crate) sync_delay: watch::Receiver<SyncDelay>,
    pub(crate) counters: NodeCounters,
    /// The destination of the node's log lines.
    pub(crate) log: Arc<NodeLog>,
    /// The ports of all shards of the process, by index.
    pub(crate) shards: Arc<[Arc<dyn NodePort>]>,
}

/// The reason why a node could not be started on a shard.
#[derive(Debug, thiserror::Error)]
pub(crate) enum HostingError {
    /// The node's replicas could not be opened.
    #[error(transparent)]
    Replica(#[from] ReplicaError),
    /// The disk thread could not be spawned.
    #[error("cannot start the disk thread: {0}")]
    Thread(#[from] std::io::Error),
}

/// A running node on one shard.
pub(crate) struct HostedNode {
    pub(crate) node: NodeId,
    /// All tasks of the node on this shard.
    pub(crate) scope: Rc<TaskScope>,
    /// The node's replicas on this shard.
    pub(crate) host: Rc<RefCell<Host>>,
    /// The node's broker instance for this shard.
    pub(crate) broker: Rc<Broker>,
    /// The state that the node's shards share.
    pub(crate) state: Arc<NodeState>,
    pub(crate) counters: NodeCounters,
    /// The TLS and SASL settings of the node's client listeners.
    pub(crate) security: Arc<ClientSecurity>,
    /// The memory budget for client requests on this shard.
    pub(crate) budget: Rc<RequestBudget>,
    /// The client connections that this shard serves.
    pub(crate) connections: Rc<OpenConnections>,
    /// The node's main TCP peer connections. Set only on shard 0, and only if the node uses the TCP transport.
    pub(crate) peers: RefCell<Option<Rc<dyn MainConnections>>>,
    /// The TCP connections on which this shard sends the messages of its replicas.
    pub(crate) lanes: Rc<Lanes>,
    shard: usize,
    incarnation: u64,
    backlog: RefCell<Backlog>,
    is_draining_backlog: Cell<bool>,
    disk_thread: Option<Rc<DiskThreads>>,
    sync_delay: watch::Receiver<SyncDelay>,
    compaction_due_ms: Cell<u64>,
    heap_peaks: Arc<Mutex<HeapPeaks>>,
    /// The last result of [`HeapPeaks::is_worth_returning`], so that a turn needs no lock.
    has_heap_peak: Cell<bool>,
    /// One thread per kind of background log task, started when its first task is due.
    log_threads: RefCell<BTreeMap<LogTaskKind, LogThread>>,
    port: Arc<dyn NodePort>,
}

impl HostedNode {
    /// Returns the number of entries that the node's replicas have applied, over all shards.
    pub(super) fn entries_applied(&self) -> u64 {
        self.counters.replica.entries_applied.get()
    }

    /// Creates the node's host, broker and disk thread for `shard`, without spawning any tasks. Shard 0 also
    /// opens the metadata replica; the other replicas are opened after the broker has started.
    pub(crate) fn open(plan: &NodePlan, shard: usize, clock: &Clock) -> Result<Rc<HostedNode>, HostingError> {
        let _scope = crate::telemetry::logs::LogScope::enter(&plan.log);
        let port = Arc::clone(&plan.shards[shard]);
        let wake_port = Arc::clone(&port);
        let wake: Arc<dyn Fn() + Send + Sync> = Arc::new(move || wake_port.wake());
        let counters = plan.counters.clone();
        let host = Host::new(plan.host.clone(), Arc::clone(&plan.disk), Arc::clone(&counters.replica), wake);
        let host = Rc::new(RefCell::new(host));
        let hosts = if plan.shards.len() == 1 {
            Hosts::single_shard(Rc::clone(&host))
        } else {
            let sender = |port: &Arc<dyn NodePort>| -> Arc<dyn ShardSender> {
                Arc::new(HostSender { node: plan.host.node, port: Arc::clone(port) })
            };
            Hosts::sharded(Rc::clone(&host), shard, plan.shards.iter().map(sender).collect())
        };
        let scope = TaskScope::new(Arc::clone(&plan.log));
        let runtime = BrokerRuntime::new(clock.clone(), Rc::clone(&scope));
        let broker = Broker::new(Arc::clone(&plan.node), shard, runtime, hosts)?;
        let disk_thread = match plan.host.sync {
            SyncMode::Deferred => {
                let journal_writer = (plan.shards.len() > 1).then_some(&*plan.journal_writer);
                Some(Rc::new(DiskThreads::start(
                    plan.host.node,
                    plan.host.incarnation,
                    Arc::clone(&port),
                    &counters.io,
                    journal_writer,
                )?))
            }
            SyncMode::Inline | SyncMode::Never => None,
        };
        let hosted = Rc::new(HostedNode {
            node: plan.host.node,
            scope,
            host,
            broker,
            state: Arc::clone(&plan.node),
            counters,
            security: Arc::clone(&plan.security),
            budget: plan.client_memory.for_shard(plan.shards.len()),
            connections: OpenConnections::new(Arc::clone(&plan.node.config.interceptions)),
            peers: RefCell::new(None),
            lanes: Rc::default(),
            sync_delay: plan.sync_delay.clone(),
            shard,
            incarnation: plan.host.incarnation,
            backlog: RefCell::new(Backlog::default()),
            is_draining_backlog: Cell::new(false),
            disk_thread,
            compaction_due_ms: Cell::new(0),
            heap_peaks: Arc::clone(&plan.heap_peaks),
            has_heap_peak: Cell::new(false),
            log_threads: RefCell::default(),
            port,
        });
        hosted.apply_sync_delay();
        Ok(hosted)
    }

    /// Prepares the host for the current [`SyncDelay`]. An in-memory disk has no sync jobs to delay otherwise.
    pub(crate) fn apply_sync_delay(&self) {
        self.host.borrow_mut().defer_inline_syncs(*self.sync_delay.borrow() != SyncDelay::None);
    }

    /// Queues a message on the main connection to a peer. Must be called on shard 0.
    pub(super) fn send_on_main_connection(&self, to: NodeId, message: PeerMessage, send_mode: SendMode) {
        match &*self.peers.borrow() {
            Some(peers) => peers.send(to, message, send_mode),
            None => self.counters.io.peer_messages_dropped.add(1),
        }
    }

    pub(crate) fn incarnation(&self) -> u64 {
        self.incarnation
    }

    /// Processes a message from another node. While the node is frozen or is still draining its backlog,
    /// appends the message to the backlog instead.
    pub(crate) fn receive(&self, from: NodeId, message: PeerMessage) {
        if self.scope.is_frozen() {
            if !self.backlog.borrow_mut().push(from, message) {
                self.counters.io.peer_messages_dropped.add(1);
            }
        } else if self.is_draining_backlog.get() {
            let oldest = self.backlog.borrow_mut().exchange(from, message);
            self.process_message(from, oldest);
        } else {
            self.process_message(from, message);
        }
    }

    fn process_message(&self, from: NodeId, message: PeerMessage) {
        let _scope = self.scope.enter_log_scope();
        self.counters.io.peer_messages_received.add(1);
        match message {
            PeerMessage::Replica(key, message) => self.host.borrow_mut().on_message(from, key, message),
            PeerMessage::Node(message) => self.broker.on_node_message(from, message),
        }
    }

    /// Processes one backlogged message per sender after a thaw. Returns true if more messages remain.
    pub(crate) fn drain_backlog_round(&self) -> bool {
        if !self.is_draining_backlog.get() {
            return false;
        }
        let round = self.backlog.borrow_mut().pop_oldest_per_sender();
        for (from, message) in round {
            self.process_message(from, message);
        }
        self.is_draining_backlog.set(!self.backlog.borrow().is_empty());
        self.is_draining_backlog.get()
    }

    /// Suspends the node, as `SIGSTOP` suspends a process.
    pub(crate) fn freeze(&self) {
        self.scope.set_frozen(true);
    }

    /// Resumes a frozen node. The last-contact times of live peers are reset, so that the freeze does not
    /// make them appear dead.
    pub(crate) fn thaw(&self, now_ms: u64) {
        self.state.with_cluster_view(|view| view.reset_contact_times(now_ms));
        self.is_draining_backlog.set(!self.backlog.borrow().is_empty());
        self.scope.set_frozen(false);
    }

    /// Takes the outgoing node-level messages, which do not belong to a replica. Only shard 0 sends them.
    pub(crate) fn take_node_messages(&self) -> Vec<(NodeId, chronik_broker::NodeMessage)> {
        if self.shard == 0 { self.state.rpc.take_outgoing_messages() } else { Vec::new() }
    }

    /// Runs one turn of the host, and starts the resulting sync job, background log tasks and cold reads
    /// (which load log ranges into the page cache). Returns `None` if the host has no pending work.
    pub(crate) fn run_turn(&self, now_ms: u64) -> Option<TurnOutput> {
        if !self.host.borrow().needs_turn() {
            return None;
        }
        let _scope = self.scope.enter_log_scope();
        let mut output = self.host.borrow_mut().turn(now_ms);
        self.broker.process_replica_reports();
        if let Some(job) = output.sync.take() {
            self.start_sync(job);
        }
        for read in output.cold_reads.drain(..) {
            self.scope.spawn(run_cold_read(Rc::clone(&self.host), read));
        }
        self.start_log_tasks();
        Some(output)
    }

    fn start_sync(&self, job: SyncJob) {
        if let Some(thread) =
            self.disk_thread.as_ref().filter(|_| *self.sync_delay.borrow() == SyncDelay::None)
        {
            return thread.submit(job);
        }
        let (delay, thread, host) =
            (self.sync_delay.clone(), self.disk_thread.clone(), Rc::clone(&self.host));
        self.scope.spawn(async move {
            sync_delay::wait(delay).await;
            match thread {
                Some(thread) => thread.submit(job),
                // The disk is in memory, so the job does not block.
                None => host.borrow_mut().on_synced(job.run()),
            }
        });
    }

    /// Submits the next pending log task of each kind to its thread.
    pub(crate) fn start_log_tasks(&self) {
        for kind in LogTaskKind::ALL {
            if self.host.borrow().has_pending_log_task(kind)
                && let Err(error) = self.start_log_task(kind)
            {
                tracing::warn!(node = %self.node, %error, "cannot start a thread for background log tasks");
            }
        }
    }

    fn start_log_task(&self, kind: LogTaskKind) -> std::io::Result<()> {
        let mut threads = self.log_threads.borrow_mut();
        let thread = match threads.entry(kind) {
            Entry::Occupied(started) => started.into_mut(),
            Entry::Vacant(slot) => {
                let (port, background_tasks) =
                    (Arc::clone(&self.port), Arc::clone(&self.state.background_tasks));
                slot.insert(LogThread::start(
                    self.node,
                    self.incarnation,
                    port,
                    background_tasks,
                    Arc::clone(&self.state.disk),
                )?)
            }
        };
        if let Some(task) = self.host.borrow_mut().take_log_task(kind) {
            thread.submit(task);
        }
        Ok(())
    }

    /// Handles the report of a log task that this incarnation started, and starts the next tasks.
    pub(crate) fn on_log_task_done(&self, report: LogTaskReport) {
        let _scope = self.scope.enter_log_scope();
        self.broker.on_log_task_done(report);
        self.start_log_tasks();
    }

    /// Applies retention and starts the log tasks that have become due.
    pub(crate) fn run_retention(&self) {
        let _scope = self.scope.enter_log_scope();
        self.broker.on_retention_interval();
        self.start_log_tasks();
    }

    /// Like [`HostedNode::run_retention`], after a test has advanced the clock.
    pub(crate) fn run_requested_retention(&self, wall_ms: i64) {
        let _scope = self.scope.enter_log_scope();
        self.host.borrow_mut().run_requested_retention(wall_ms);
        self.start_log_tasks();
    }

    /// Returns the time of the next compaction check, in monotonic milliseconds.
    pub(super) fn compaction_due_ms(&self) -> u64 {
        self.compaction_due_ms.get()
    }

    /// Checks for logs to compact, and schedules the next check `log.cleaner.backoff.ms` later.
    pub(super) fn run_compaction(&self, now_ms: u64) {
        let _scope = self.scope.enter_log_scope();
        self.compaction_due_ms.set(now_ms.saturating_add(self.state.settings().compaction_backoff_ms.max(1)));
        self.broker.on_compaction_interval();
        self.start_log_tasks();
    }

    /// Handles the report of a sync job that this incarnation submitted.
    pub(crate) fn on_synced(&self, report: SyncReport) {
        let _scope = self.scope.enter_log_scope();
        self.host.borrow_mut().on_synced(report);
    }

    /// Advances the Raft timers of the host's replicas by one tick.
    pub(crate) fn tick(&self, now_ms: u64) {
        let _scope = self.scope.enter_log_scope();
        self.host.borrow_mut().on_tick(now_ms);
    }

    /// Releases unused log caches, and returns freed memory to the operating system on another thread.
    pub(super) fn release_memory(&self, now_ms: u64) {
        let _scope = self.scope.enter_log_scope();
        self.host.borrow_mut().release_unused_tails(now_ms);
        let mut peaks = self.heap_peaks.lock();
        if peaks.should_return_memory(&self.state.config.memory, now_ms) {
            tokio::task::spawn_blocking(crate::platform::return_free_memory);
        }
        self.has_heap_peak.set(peaks.is_worth_returning());
    }

    /// Whether [`release_memory`](Self::release_memory) may still have memory to return.
    pub(super) fn has_memory_to_return(&self) -> bool {
        let peaks = MemoryUse::ALL.iter().map(|usage| self.state.config.memory.peak(*usage));
        self.has_heap_peak.get() || peaks.sum::<usize>() >= crate::limits::RETURNED_BYTES_MIN
    }

    /// Checks the disk and, on shard 0, runs the node heartbeat. `is_late` means that the shard itself
    /// was stalled, so a lack of messages from peers is no evidence that they have failed.
    pub(crate) fn run_heartbeat(&self, now_ms: u64, is_late: bool) {
        let _scope = self.scope.enter_log_scope();
        self.host.borrow_mut().check_disk(now_ms);
        if self.shard != 0 {
            return;
        }
        if is_late {
            self.state.with_cluster_view(|view| view.reset_contact_times(now_ms));
        }
        self.broker.on_heartbeat_interval(now_ms);
    }
}

/// Reads the entries that a leader needs for a lagging follower from disk, on a blocking thread.
async fn run_cold_read(host: Rc<RefCell<Host>>, read: ColdRead) {
    let key = read.key();
    // A failed read is requested again. Eventually the leader reads the entries synchronously, which surfaces
    // the error.
    let _ = tokio::task::spawn_blocking(move || read.run()).await;
    host.borrow_mut().on_cold_read_done(key);
}
