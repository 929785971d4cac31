//! One node on one shard: its host, its broker, its tasks, and what waits for it while it is frozen.

use std::cell::{Cell, RefCell};
use std::collections::btree_map::{BTreeMap, Entry};
use std::rc::Rc;
use std::sync::Arc;

use chronik_broker::{Broker, Hosts, NodeState, PeerMessage, ShardSender};
use chronik_log::Disk;
use chronik_replica::{
    ColdRead, Host, HostConfig, LogTaskKind, LogTaskReport, ReplicaError, SyncMode, SyncReport, TurnOutput,
};
use chronik_wire::types::NodeId;

use super::disk_thread::DiskThread;
use super::log_thread::LogThread;
use super::port::{HostSender, ShardPort};
use crate::client_security::ClientSecurity;
use crate::network::connection::RequestBudget;
use crate::network::open_connections::OpenConnections;
use crate::peers::backlog::Backlog;
use crate::peers::tcp::Peers;
use crate::shard::broker_runtime::BrokerRuntime;
use crate::shard::task_scope::TaskScope;
use crate::system::clock::Clock;
use crate::telemetry::logs::NodeLog;
use crate::telemetry::stats::NodeCounters;

/// Everything a shard needs to host a node. The same for all shards of the node.
#[derive(Clone)]
pub(crate) struct NodePlan {
    /// The state that the node's shards share.
    pub(crate) node: Arc<NodeState>,
    /// What its listeners ask of clients.
    pub(crate) security: Arc<ClientSecurity>,
    /// Timers and durability of its replicas.
    pub(crate) host: HostConfig,
    /// Bytes of requests that it holds on one shard.
    pub(crate) request_bytes_max: usize,
    /// Its disk.
    pub(crate) disk: Arc<dyn Disk>,
    /// Its counters.
    pub(crate) counters: NodeCounters,
    /// Its log lines.
    pub(crate) log: Arc<NodeLog>,
    /// All shards of the process.
    pub(crate) shards: Arc<[Arc<ShardPort>]>,
}

/// A node could not be hosted.
#[derive(Debug, thiserror::Error)]
pub(crate) enum HostingError {
    /// Its replicas could not be opened.
    #[error(transparent)]
    Replica(#[from] ReplicaError),
    /// The system gave no thread.
    #[error("cannot start the disk thread: {0}")]
    Thread(#[from] std::io::Error),
}

/// A running node on one shard.
pub(crate) struct HostedNode {
    /// The node.
    pub(crate) node: NodeId,
    /// Every task of it on this shard.
    pub(crate) scope: Rc<TaskScope>,
    /// Its replicas of this shard.
    pub(crate) host: Rc<RefCell<Host>>,
    /// Its broker of this shard.
    pub(crate) broker: Rc<Broker>,
    /// What its shards share.
    pub(crate) state: Arc<NodeState>,
    /// Its counters.
    pub(crate) counters: NodeCounters,
    /// What its listeners ask of clients.
    pub(crate) security: Arc<ClientSecurity>,
    /// Memory for requests.
    pub(crate) budget: Rc<RequestBudget>,
    /// The connections of clients that this shard serves.
    pub(crate) connections: Rc<OpenConnections>,
    /// Connections to other processes; on shard 0 of a node with TCP peers.
    pub(crate) peers: RefCell<Option<Rc<Peers>>>,
    shard: usize,
    incarnation: u64,
    backlog: RefCell<Backlog>,
    is_draining_backlog: Cell<bool>,
    disk_thread: Option<DiskThread>,
    compaction_due_ms: Cell<u64>,
    /// Each is started with its first task.
    log_threads: RefCell<BTreeMap<LogTaskKind, LogThread>>,
    port: Arc<ShardPort>,
}

impl HostedNode {
    /// Entries that the node's replicas have applied, on all its shards.
    pub(super) fn entries_applied(&self) -> u64 {
        self.counters.replica.entries_applied.get()
    }

    /// Opens the node's replicas of shard `shard`. Nothing runs yet.
    pub(crate) fn open(plan: &NodePlan, shard: usize, clock: &Clock) -> Result<Rc<HostedNode>, HostingError> {
        let _scope = crate::telemetry::logs::LogScope::enter(&plan.log);
        let port = Arc::clone(&plan.shards[shard]);
        let wake_port = Arc::clone(&port);
        let wake: Arc<dyn Fn() + Send + Sync> = Arc::new(move || wake_port.wake());
        let counters = plan.counters.clone();
        let host = Host::new(plan.host.clone(), Arc::clone(&plan.disk), Arc::clone(&counters.replica), wake);
        let host = Rc::new(RefCell::new(host));
        let hosts = if plan.shards.len() == 1 {
            Hosts::single(Rc::clone(&host))
        } else {
            let sender = |port: &Arc<ShardPort>| -> Arc<dyn ShardSender> {
                Arc::new(HostSender { node: plan.host.node, port: Arc::clone(port) })
            };
            Hosts::sharded(Rc::clone(&host), shard, plan.shards.iter().map(sender).collect())
        };
        let scope = TaskScope::new(Arc::clone(&plan.log));
        let runtime = BrokerRuntime::new(clock.clone(), Rc::clone(&scope));
        let broker = Broker::new(Arc::clone(&plan.node), shard, runtime, hosts)?;
        let disk_thread = match plan.host.sync {
            SyncMode::Deferred => {
                let io = Arc::clone(&counters.io);
                Some(DiskThread::start(plan.host.node, plan.host.incarnation, Arc::clone(&port), io)?)
            }
            SyncMode::Inline | SyncMode::Never => None,
        };
        Ok(Rc::new(HostedNode {
            node: plan.host.node,
            scope,
            host,
            broker,
            state: Arc::clone(&plan.node),
            counters,
            security: Arc::clone(&plan.security),
            budget: RequestBudget::new(plan.request_bytes_max),
            connections: OpenConnections::new(Arc::clone(&plan.node.config.interceptions)),
            peers: RefCell::new(None),
            shard,
            incarnation: plan.host.incarnation,
            backlog: RefCell::new(Backlog::default()),
            is_draining_backlog: Cell::new(false),
            disk_thread,
            compaction_due_ms: Cell::new(0),
            log_threads: RefCell::default(),
            port,
        }))
    }

    /// The node's incarnation.
    pub(crate) fn incarnation(&self) -> u64 {
        self.incarnation
    }

    /// Takes a message from another node, or keeps it while the node is frozen or still catching up.
    pub(crate) fn receive(&self, from: NodeId, message: PeerMessage) {
        if self.scope.is_frozen() || self.is_draining_backlog.get() {
            if !self.backlog.borrow_mut().push(from, message) {
                self.counters.io.peer_messages_dropped.add(1);
            }
            return;
        }
        self.process_message(from, message);
    }

    fn process_message(&self, from: NodeId, message: PeerMessage) {
        let _scope = self.scope.log_scope();
        self.counters.io.peer_messages_received.add(1);
        match message {
            PeerMessage::Replica(key, message) => self.host.borrow_mut().on_message(from, key, message),
            PeerMessage::Node(message) => self.broker.on_node_message(from, message),
        }
    }

    /// After a thaw: takes one message of every sender. True while some are left.
    pub(crate) fn drain_backlog_round(&self) -> bool {
        if !self.is_draining_backlog.get() {
            return false;
        }
        let round = self.backlog.borrow_mut().take_round();
        for (from, message) in round {
            self.process_message(from, message);
        }
        self.is_draining_backlog.set(!self.backlog.borrow().is_empty());
        self.is_draining_backlog.get()
    }

    /// Stops the node where it stands.
    pub(crate) fn freeze(&self) {
        self.scope.set_frozen(true);
    }

    /// Lets it go on. Nobody is judged by the silence that was its own.
    pub(crate) fn thaw(&self, now_ms: u64) {
        self.state.view(|view| view.reset_contact_times(now_ms));
        self.is_draining_backlog.set(!self.backlog.borrow().is_empty());
        self.scope.set_frozen(false);
    }

    /// Messages for other nodes that are not about one replica.
    pub(crate) fn take_node_messages(&self) -> Vec<(NodeId, chronik_broker::NodeMessage)> {
        if self.shard == 0 { self.state.rpc.take_messages() } else { Vec::new() }
    }

    /// One turn of the host, if it wants one.
    pub(crate) fn turn(&self, now_ms: u64) -> Option<TurnOutput> {
        if !self.host.borrow().is_dirty() {
            return None;
        }
        let _scope = self.scope.log_scope();
        let mut output = self.host.borrow_mut().turn(now_ms);
        self.broker.announce_leader_changes();
        if let (Some(job), Some(thread)) = (output.sync.take(), &self.disk_thread) {
            thread.submit(job);
        }
        for read in output.cold_reads.drain(..) {
            self.scope.spawn(run_cold_read(Rc::clone(&self.host), read));
        }
        self.start_log_tasks();
        Some(output)
    }

    /// Hands the next work on logs to its threads, if there is any.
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
                slot.insert(LogThread::start(self.node, self.incarnation, port, background_tasks)?)
            }
        };
        if let Some(task) = self.host.borrow_mut().take_log_task(kind) {
            thread.submit(task);
        }
        Ok(())
    }

    /// A thread for work on logs has finished a task of this incarnation.
    pub(crate) fn on_log_task_done(&self, report: LogTaskReport) {
        let _scope = self.scope.log_scope();
        self.broker.on_log_task_done(report);
        self.start_log_tasks();
    }

    /// What is due because time passed: retention and compaction.
    pub(crate) fn run_retention(&self, wall_ms: i64) {
        let _scope = self.scope.log_scope();
        self.host.borrow_mut().run_retention(wall_ms);
        self.start_log_tasks();
    }

    /// When to look for something to compact again.
    pub(super) fn compaction_due_ms(&self) -> u64 {
        self.compaction_due_ms.get()
    }

    /// Looks for something to compact; next time `log.cleaner.backoff.ms` later.
    pub(super) fn run_compaction(&self, now_ms: u64, wall_ms: i64) {
        let _scope = self.scope.log_scope();
        self.compaction_due_ms.set(now_ms.saturating_add(self.state.settings().compaction_backoff_ms.max(1)));
        self.host.borrow_mut().run_compaction(wall_ms);
        self.start_log_tasks();
    }

    /// The disk thread has finished a job of this incarnation.
    pub(crate) fn on_synced(&self, report: SyncReport) {
        let _scope = self.scope.log_scope();
        self.host.borrow_mut().on_synced(report);
    }

    /// A tick of the host.
    pub(crate) fn tick(&self, now_ms: u64) {
        let _scope = self.scope.log_scope();
        self.host.borrow_mut().on_tick(now_ms);
    }

    /// A heartbeat of the node; `is_late` if the shard itself was held up, which makes silence no evidence.
    pub(crate) fn heartbeat(&self, now_ms: u64, is_late: bool) {
        let _scope = self.scope.log_scope();
        self.host.borrow_mut().check_disk_space(now_ms);
        if self.shard != 0 {
            return;
        }
        if is_late {
            self.state.view(|view| view.reset_contact_times(now_ms));
        }
        self.broker.on_heartbeat(now_ms);
    }
}

/// Reads on a thread of its own what a leader needs for a member that lags.
async fn run_cold_read(host: Rc<RefCell<Host>>, read: ColdRead) {
    let key = read.key();
    // What cannot be read is asked for again; in the end the leader waits for the disk itself, and learns what is
    // wrong.
    let _ = tokio::task::spawn_blocking(move || read.run()).await;
    host.borrow_mut().on_cold_read(key);
}
