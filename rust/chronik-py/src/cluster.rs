//! `Cluster`: each method is one call of the Rust cluster, with arguments and results converted for Python.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use chronik_node::security::{Secret, SecurityProtocol};
use chronik_node::{
    AclEntry, CertificateFlaw, ClusterError, ClusterOptions, Durability, NewNode, NodeId, Transport, Unsynced,
};
use pyo3::prelude::*;

use crate::engine::Engine;
use crate::error::{self, BindingError};
use crate::gil::OwnerProcess;
use crate::in_process::PendingResponse;
use crate::interception::{InterceptOptions, Interception};
use crate::logs::LogRecord;
use crate::snapshot::Snapshot;

/// The addresses of a node, and its state at the time of the call.
#[pyclass(frozen, get_all, module = "chronik._chronik")]
pub(crate) struct NodeInfo {
    id: i32,
    rack: String,
    host: String,
    port: u16,
    pinned_port: u16,
    is_running: bool,
    has_vote: bool,
}

/// A partition and the ID of its leader, if one is known.
#[pyclass(frozen, get_all, module = "chronik._chronik")]
pub(crate) struct PartitionLeader {
    topic: String,
    partition: i32,
    leader: Option<i32>,
}

impl From<chronik_node::PartitionLeader> for PartitionLeader {
    fn from(info: chronik_node::PartitionLeader) -> PartitionLeader {
        PartitionLeader {
            topic: info.topic,
            partition: info.partition.0,
            leader: info.leader.map(|node| node.0),
        }
    }
}

/// A certificate and its private key, both in PEM format.
#[pyclass(frozen, get_all, module = "chronik._chronik")]
pub(crate) struct CertifiedKey {
    certificate: String,
    key: String,
}

/// Type of resource, its name, whether that is a prefix, user, host, operation, whether it denies.
type AclTuple = (i8, String, bool, String, String, i8, bool);

fn acl_entry((resource_type, resource_name, is_prefix, user, host, operation, denies): AclTuple) -> AclEntry {
    AclEntry { resource_type, resource_name, is_prefix, user, host, operation, denies }
}

fn parse_certificate_flaw(kind: &str) -> CertificateFlaw {
    match kind {
        "expired" => CertificateFlaw::Expired,
        "wrong-host" => CertificateFlaw::WrongHost,
        "revoked" => CertificateFlaw::Revoked,
        _ => CertificateFlaw::None,
    }
}

/// A running cluster. Every call is bounded in time and lets other Python threads run while it waits.
#[pyclass(frozen, module = "chronik._chronik")]
pub(crate) struct Cluster {
    owner: OwnerProcess,
    /// Taken out only when the cluster is dropped, which in the child of a fork must not reach it.
    engine: Option<Arc<Engine>>,
}

impl Cluster {
    fn engine(&self, py: Python<'_>) -> PyResult<&Arc<Engine>> {
        self.owner.check().map_err(|failure| error::to_py_err(py, failure))?;
        let dropped_error = || error::to_py_err(py, BindingError::Panicked("the cluster is gone".to_owned()));
        self.engine.as_ref().ok_or_else(dropped_error)
    }

    /// A call that may wait.
    fn call<T: Send + 'static>(
        &self,
        py: Python<'_>,
        work: impl FnOnce(&chronik_node::Cluster) -> Result<T, ClusterError> + Send + 'static,
    ) -> PyResult<T> {
        self.engine(py)?.call(py, work)
    }

    /// A call that waits for nothing but the end of others.
    fn call_inline_if_idle<T: Send + 'static>(
        &self,
        py: Python<'_>,
        work: impl FnOnce(&chronik_node::Cluster) -> Result<T, ClusterError> + Send + 'static,
    ) -> PyResult<T> {
        self.engine(py)?.call_inline_if_idle(py, work)
    }

    /// A call that waits for nothing.
    fn call_inline<T: Send>(
        &self,
        py: Python<'_>,
        work: impl FnOnce(&chronik_node::Cluster) -> Result<T, ClusterError> + Send,
    ) -> PyResult<T> {
        self.engine(py)?.call_inline(py, work)
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        let Some(engine) = self.engine.take() else { return };
        if self.owner.is_current() && !IS_EXITING.load(Ordering::Relaxed) {
            engine.stop_in_background();
        } else {
            // After a fork the threads that would end it live in the parent only: joining them would wait for ever.
            std::mem::forget(engine);
        }
    }
}

static IS_EXITING: AtomicBool = AtomicBool::new(false);

/// At interpreter exit: clusters end with the process from now on, and not when they are dropped.
#[pyfunction]
pub(crate) fn leave_running() {
    IS_EXITING.store(true, Ordering::Relaxed);
}

#[pymethods]
impl Cluster {
    /// Starts the nodes; returns when every node's Metadata shows every node.
    #[staticmethod]
    #[pyo3(signature = (*, nodes, racks, ports, host, data_dir, durability, transport, shards, config, first_node_id, name, read_gate, security, users, acls, timeline, http, snapshot))]
    #[expect(
        clippy::too_many_arguments,
        reason = "these are keyword arguments, which the Python side validates"
    )]
    fn start(
        py: Python<'_>,
        nodes: usize,
        racks: Option<Vec<String>>,
        ports: Option<Vec<u16>>,
        host: String,
        data_dir: Option<PathBuf>,
        durability: &str,
        transport: &str,
        shards: usize,
        config: BTreeMap<String, String>,
        first_node_id: i32,
        name: Option<String>,
        read_gate: bool,
        security: Option<&str>,
        users: BTreeMap<String, String>,
        acls: Option<Vec<AclTuple>>,
        timeline: bool,
        http: Option<u16>,
        snapshot: Option<&Snapshot>,
    ) -> PyResult<Cluster> {
        let durability = match durability {
            "os" => Durability::Os,
            _ => Durability::Fsync,
        };
        let transport = match transport {
            "tcp" => Transport::Tcp,
            _ => Transport::InProcess,
        };
        let options = ClusterOptions {
            nodes,
            racks,
            ports,
            host,
            data_dir,
            durability,
            transport,
            shards,
            config,
            first_node_id,
            name,
            read_gate,
            timeline,
            http,
            snapshot: snapshot.map(|snapshot| Arc::clone(&snapshot.0)),
            security: security.and_then(SecurityProtocol::from_name),
            users: users.into_iter().map(|(user, password)| (user, Secret::new(password))).collect(),
            acls: acls.map(|acls| acls.into_iter().map(acl_entry).collect()),
            ..ClusterOptions::default()
        };
        let engine = Engine::start(py, options)?;
        Ok(Cluster { owner: OwnerProcess::current(), engine: Some(engine) })
    }

    /// Stops all nodes; twice is fine.
    fn stop(&self, py: Python<'_>) -> PyResult<()> {
        self.engine(py)?.stop(py)
    }

    /// Tells all nodes to end and does not wait for it: for finalisers.
    fn stop_in_background(&self, py: Python<'_>) -> PyResult<()> {
        Arc::clone(self.engine(py)?).stop_in_background();
        Ok(())
    }

    /// The cluster's name.
    fn name(&self, py: Python<'_>) -> PyResult<String> {
        self.call_inline(py, |cluster| Ok(cluster.name().to_owned()))
    }

    /// What was accepted at the start and has no effect.
    fn warnings(&self, py: Python<'_>) -> PyResult<Vec<String>> {
        self.call_inline(py, |cluster| Ok(cluster.warnings().to_vec()))
    }

    /// The addresses of all nodes, comma-separated.
    fn bootstrap_servers(&self, py: Python<'_>) -> PyResult<String> {
        self.call_inline(py, |cluster| Ok(cluster.bootstrap_servers()))
    }

    /// Where the web UI is.
    fn http_url(&self, py: Python<'_>) -> PyResult<Option<String>> {
        self.call_inline(py, |cluster| Ok(cluster.http_url()))
    }

    /// The ids of all nodes.
    fn node_ids(&self, py: Python<'_>) -> PyResult<Vec<i32>> {
        self.call_inline_if_idle(py, |cluster| {
            Ok(cluster.node_ids().into_iter().map(|node| node.0).collect())
        })
    }

    /// Returns the addresses and the current state of a node.
    fn node(&self, py: Python<'_>, id: i32) -> PyResult<NodeInfo> {
        let node = self.call_inline_if_idle(py, move |cluster| cluster.node(NodeId(id)))?;
        Ok(NodeInfo {
            id: node.id.0,
            rack: node.rack,
            host: node.host,
            port: node.port,
            pinned_port: node.pinned_port,
            is_running: node.running,
            has_vote: node.has_vote,
        })
    }

    /// Returns the currently known leader of every partition, without waiting.
    fn leaders(&self, py: Python<'_>) -> PyResult<Vec<PartitionLeader>> {
        let leaders = self.call_inline_if_idle(py, move |cluster| Ok(cluster.leaders()))?;
        Ok(leaders.into_iter().map(PartitionLeader::from).collect())
    }

    /// The leader's node id; waits for one, bounded.
    fn leader(&self, py: Python<'_>, topic: String, partition: i32) -> PyResult<i32> {
        self.call(py, move |cluster| cluster.leader(&topic, partition)).map(|node| node.0)
    }

    /// The ids of the other replicas' nodes.
    fn followers(&self, py: Python<'_>, topic: String, partition: i32) -> PyResult<Vec<i32>> {
        let nodes = self.call(py, move |cluster| cluster.followers(&topic, partition))?;
        Ok(nodes.into_iter().map(|node| node.0).collect())
    }

    /// The node that leads the metadata group; waits for one, bounded.
    fn controller(&self, py: Python<'_>) -> PyResult<i32> {
        self.call(py, chronik_node::Cluster::controller).map(|node| node.0)
    }

    /// The node that is most likely to answer for the whole cluster; does not wait.
    fn preferred_node(&self, py: Python<'_>) -> PyResult<i32> {
        self.call_inline(py, chronik_node::Cluster::preferred_node).map(|node| node.0)
    }

    /// The leader of each partition of a topic, if all are known; does not wait.
    fn known_leaders(&self, py: Python<'_>, topic: &str) -> PyResult<Option<Vec<i32>>> {
        let leaders = self.call_inline(py, |cluster| Ok(cluster.known_leaders(topic)))?;
        Ok(leaders.map(|leaders| leaders.into_iter().map(|node| node.0).collect()))
    }

    /// The broker clock, in milliseconds since the Unix epoch.
    fn broker_time_ms(&self, py: Python<'_>) -> PyResult<i64> {
        self.call_inline(py, |cluster| Ok(cluster.broker_time_ms()))
    }

    /// Starts to execute a request frame, without its length prefix, at a node.
    fn send_request(&self, py: Python<'_>, node: i32, frame: &[u8]) -> PyResult<PendingResponse> {
        // Copied, because the log keeps parts of the frame, and a shard must not own Python objects.
        let frame = Bytes::copy_from_slice(frame);
        let pending = self.call_inline(py, |cluster| Ok(cluster.send_request(NodeId(node), frame)))?;
        Ok(PendingResponse::new(self.owner, pending))
    }

    /// Starts a wait that ends when a node knows the topic, or after `limit_ms`.
    fn watch_for_topic(&self, py: Python<'_>, topic: String, limit_ms: u64) -> PyResult<PendingResponse> {
        let limit = Duration::from_millis(limit_ms);
        let pending = self.call_inline(py, |cluster| Ok(cluster.watch_for_topic(topic, limit)))?;
        Ok(PendingResponse::new(self.owner, pending))
    }

    /// Creates a topic; returns when every node knows every leader.
    #[pyo3(signature = (name, partitions, replication_factor, config))]
    fn create_topic(
        &self,
        py: Python<'_>,
        name: String,
        partitions: i32,
        replication_factor: Option<i16>,
        config: BTreeMap<String, String>,
    ) -> PyResult<()> {
        self.call(py, move |cluster| {
            cluster.create_topic(&name, Some(partitions), replication_factor, &config)
        })
    }

    /// Deletes a topic; returns when no node shows it.
    fn delete_topic(&self, py: Python<'_>, name: String) -> PyResult<()> {
        self.call(py, move |cluster| cluster.delete_topic(&name))
    }

    /// Gives a user a password, or takes the user away.
    fn set_password(&self, py: Python<'_>, user: String, password: Option<String>) -> PyResult<()> {
        self.call(py, move |cluster| cluster.set_password(&user, password.as_deref()))
    }

    /// Adds access control entries.
    fn add_acls(&self, py: Python<'_>, entries: Vec<AclTuple>) -> PyResult<()> {
        let entries: Vec<AclEntry> = entries.into_iter().map(acl_entry).collect();
        self.call(py, move |cluster| cluster.add_acls(&entries))
    }

    /// Removes access control entries.
    fn remove_acls(&self, py: Python<'_>, entries: Vec<AclTuple>) -> PyResult<()> {
        let entries: Vec<AclEntry> = entries.into_iter().map(acl_entry).collect();
        self.call(py, move |cluster| cluster.remove_acls(&entries))
    }

    /// What the nodes show to clients from now on.
    fn use_certificate(&self, py: Python<'_>, kind: &str) -> PyResult<()> {
        let flaw = parse_certificate_flaw(kind);
        self.call(py, move |cluster| cluster.replace_node_certificate(flaw))
    }

    /// The authority's certificate, in PEM.
    fn trusted_certificate(&self, py: Python<'_>) -> PyResult<String> {
        self.call_inline(py, chronik_node::Cluster::ca_certificate)
    }

    /// The authority's revocation list, in PEM.
    fn revocation_list(&self, py: Python<'_>) -> PyResult<String> {
        self.call_inline(py, chronik_node::Cluster::revocation_list)
    }

    /// A certificate for a client, and its key, in PEM.
    fn client_certificate(&self, py: Python<'_>, user: &str, kind: &str) -> PyResult<CertifiedKey> {
        let certified =
            self.call_inline(py, |cluster| cluster.client_certificate(user, parse_certificate_flaw(kind)))?;
        Ok(CertifiedKey { certificate: certified.certificate, key: certified.key })
    }

    /// A token by which a client is `user`.
    fn token(&self, py: Python<'_>, user: &str, lifetime_ms: i64) -> PyResult<String> {
        self.call_inline(py, |cluster| cluster.token(user, lifetime_ms))
    }

    /// Lets the timeline begin now. Holds the interpreter, so that the caller's clock can be read at the same moment.
    fn begin_timeline(&self, py: Python<'_>) -> PyResult<()> {
        self.engine(py)?.begin_timeline();
        Ok(())
    }

    /// What the timeline holds, as lines of JSON.
    fn timeline_events(&self, py: Python<'_>) -> PyResult<Option<String>> {
        self.call(py, |cluster| Ok(cluster.timeline_events()))
    }

    /// Takes the state of all nodes.
    fn snapshot(&self, py: Python<'_>) -> PyResult<Snapshot> {
        self.call(py, chronik_node::Cluster::snapshot).map(Snapshot)
    }

    /// Puts a state back that this cluster had.
    fn restore(&self, py: Python<'_>, snapshot: &Snapshot) -> PyResult<()> {
        let snapshot = Arc::clone(&snapshot.0);
        self.call(py, move |cluster| cluster.restore(&snapshot))
    }

    /// Puts the state back that the cluster had when it had started.
    fn reset(&self, py: Python<'_>) -> PyResult<()> {
        self.call(py, chronik_node::Cluster::reset)
    }

    /// The id of the node that coordinates a group.
    fn coordinator(&self, py: Python<'_>, group: String) -> PyResult<i32> {
        self.call(py, move |cluster| cluster.coordinator(&group)).map(|node| node.0)
    }

    /// Starts a rebalance of a consumer group.
    fn rebalance(&self, py: Python<'_>, group: String) -> PyResult<()> {
        self.call(py, move |cluster| cluster.rebalance(&group))
    }

    /// Removes members of a group as if their sessions had expired.
    fn evict(&self, py: Python<'_>, group: String, client_id: Option<String>) -> PyResult<()> {
        self.call(py, move |cluster| cluster.evict(&group, client_id.as_deref()))
    }

    /// Compacts a topic and waits for its replicas.
    fn compact(&self, py: Python<'_>, topic: String) -> PyResult<()> {
        self.call(py, move |cluster| cluster.compact(&topic))
    }

    /// Sets or removes client quotas.
    fn set_quota(
        &self,
        py: Python<'_>,
        client_id: Option<String>,
        user: Option<String>,
        rates: BTreeMap<String, Option<f64>>,
    ) -> PyResult<()> {
        self.call(py, move |cluster| cluster.set_quota(client_id.as_deref(), user.as_deref(), &rates))
    }

    /// Shuts a node down in an orderly way.
    fn stop_node(&self, py: Python<'_>, node: i32) -> PyResult<()> {
        self.call(py, move |cluster| cluster.stop_node(NodeId(node)))
    }

    /// Advances the broker clock and waits until the cluster reflects the new time.
    fn advance(&self, py: Python<'_>, by_ms: i64) -> PyResult<()> {
        self.call(py, move |cluster| cluster.advance(by_ms))
    }

    /// Intercepts requests of clients from now on.
    fn intercept(&self, py: Python<'_>, options: InterceptOptions) -> PyResult<Interception> {
        self.call_inline(py, |cluster| cluster.intercept(&options.into())).map(Interception)
    }

    /// Closes a connection whenever this client, or any client, sends a request on it.
    fn block_client(&self, py: Python<'_>, client_id: Option<String>) -> PyResult<Interception> {
        self.call_inline(py, |cluster| cluster.block_client(client_id)).map(Interception)
    }

    /// Closes the connections of one client or of all, and returns their number.
    fn disconnect(&self, py: Python<'_>, client_id: Option<String>) -> PyResult<usize> {
        self.call_inline_if_idle(py, move |cluster| cluster.disconnect(client_id))
    }

    /// The ids of the clients that have connected.
    fn client_ids(&self, py: Python<'_>) -> PyResult<Vec<String>> {
        self.call_inline(py, |cluster| Ok(cluster.client_ids()))
    }

    /// Moves leadership and waits until it is confirmed.
    fn transfer_leader(&self, py: Python<'_>, topic: String, partition: i32, to: i32) -> PyResult<()> {
        self.call(py, move |cluster| cluster.transfer_leader(&topic, partition, NodeId(to)))
    }

    /// Cuts the link between two nodes, or only from a to b.
    fn cut(&self, py: Python<'_>, a: i32, b: i32, one_way: bool) -> PyResult<()> {
        self.call(py, move |cluster| cluster.cut(NodeId(a), NodeId(b), one_way))
    }

    /// Cuts all links of a node.
    fn isolate(&self, py: Python<'_>, node: i32) -> PyResult<()> {
        self.call(py, move |cluster| cluster.isolate(NodeId(node)))
    }

    /// Delays what passes between two nodes.
    fn delay(&self, py: Python<'_>, a: i32, b: i32, ms: u64) -> PyResult<()> {
        self.call(py, move |cluster| cluster.delay(NodeId(a), NodeId(b), ms))
    }

    /// Loses a share of the messages between two nodes.
    fn drop_ratio(&self, py: Python<'_>, a: i32, b: i32, ratio: f64) -> PyResult<()> {
        self.call(py, move |cluster| cluster.drop_ratio(NodeId(a), NodeId(b), ratio))
    }

    /// Heals all links.
    fn recover(&self, py: Python<'_>) -> PyResult<()> {
        self.call(py, chronik_node::Cluster::recover)
    }

    /// All nodes lose their unsynced bytes and start again.
    fn power_cut(&self, py: Python<'_>) -> PyResult<()> {
        self.call(py, chronik_node::Cluster::power_cut)
    }

    /// A new node joins; its id.
    fn add_node(&self, py: Python<'_>, rack: Option<String>, port: Option<u16>) -> PyResult<i32> {
        let new_node = NewNode { rack, port };
        self.call(py, move |cluster| cluster.add_node(&new_node)).map(|node| node.0)
    }

    /// A node leaves for good, its replicas first. Returns warnings.
    fn remove_node(&self, py: Python<'_>, node: i32) -> PyResult<Vec<String>> {
        self.call(py, move |cluster| cluster.remove_node(NodeId(node)))
    }

    /// Cancels a removal that has not finished.
    fn cancel_removal(&self, py: Python<'_>, node: i32) -> PyResult<()> {
        self.call(py, move |cluster| cluster.cancel_removal(NodeId(node)))
    }

    /// The disk a node runs on takes the place of the one it lost. Returns a warning about lost partitions.
    fn readmit(&self, py: Python<'_>, node: i32) -> PyResult<Option<String>> {
        self.call(py, move |cluster| cluster.readmit(NodeId(node)))
    }

    /// Stops a node as `kill -9` would, unsynced bytes kept by the system.
    fn kill(&self, py: Python<'_>, node: i32) -> PyResult<()> {
        self.call(py, move |cluster| cluster.kill(NodeId(node)))
    }

    /// Stops a node and drops, tears or keeps its unsynced bytes.
    fn crash(&self, py: Python<'_>, node: i32, unsynced: &str) -> PyResult<()> {
        let unsynced = match unsynced {
            "torn" => Unsynced::Torn,
            "keep" => Unsynced::Keep,
            _ => Unsynced::Drop,
        };
        self.call(py, move |cluster| cluster.crash(NodeId(node), unsynced))
    }

    /// Takes a node's disk away, and stops the node if it runs.
    fn wipe(&self, py: Python<'_>, node: i32) -> PyResult<()> {
        self.call(py, move |cluster| cluster.wipe(NodeId(node)))
    }

    /// Starts a stopped node again on its address.
    fn restart(&self, py: Python<'_>, node: i32) -> PyResult<()> {
        self.call(py, move |cluster| cluster.restart(NodeId(node)))
    }

    /// Pauses a node; its sockets stay open.
    fn freeze(&self, py: Python<'_>, node: i32) -> PyResult<()> {
        self.call(py, move |cluster| cluster.freeze(NodeId(node)))
    }

    /// Lets a frozen node go on.
    fn thaw(&self, py: Python<'_>, node: i32) -> PyResult<()> {
        self.call(py, move |cluster| cluster.thaw(NodeId(node)))
    }

    /// The node's counters.
    fn node_stats(&self, py: Python<'_>, node: i32) -> PyResult<BTreeMap<String, u64>> {
        self.call_inline(py, |cluster| cluster.node_stats(NodeId(node)))
    }

    /// Returns the node's most recent log lines, oldest first.
    fn node_logs(&self, py: Python<'_>, node: i32) -> PyResult<Vec<LogRecord>> {
        let lines = self.call_inline(py, |cluster| cluster.node_logs(NodeId(node)))?;
        Ok(lines.into_iter().map(LogRecord::from).collect())
    }
}
