//! The Python class `Cluster`. Each method makes one call to the Rust cluster and converts the arguments and
//! the result.

use std::collections::BTreeMap;
use std::num::NonZeroU64;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use chronik_node::security::{Secret, SecurityProtocol};
use chronik_node::{
    AclEntry, CertificateFlaw, ClusterError, ClusterOptions, Durability, NewNode, NodeId, SyncDelay,
    Transport, Unsynced,
};
use pyo3::prelude::*;

use crate::engine::Engine;
use crate::error::{self, BindingError};
use crate::gil::OwnerProcess;
use crate::holding::RequestHolder;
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
    schema_registry_url: Option<String>,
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

/// An ACL entry: resource type, resource name, whether the name is a prefix, user, host, operation, and
/// whether the entry denies access.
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

/// A running cluster. Every call is bounded in time and releases the GIL while it waits.
#[pyclass(frozen, module = "chronik._chronik")]
pub(crate) struct Cluster {
    owner: OwnerProcess,
    /// `None` only during drop. It is an `Option` so that the child of a `fork` can leak the engine instead
    /// of dropping it.
    engine: Option<Arc<Engine>>,
}

impl Cluster {
    fn engine(&self, py: Python<'_>) -> PyResult<&Arc<Engine>> {
        self.owner.check_not_forked().map_err(|failure| error::to_py_err(py, failure))?;
        let dropped_error = || error::to_py_err(py, BindingError::Panicked("the cluster is gone".to_owned()));
        self.engine.as_ref().ok_or_else(dropped_error)
    }

    /// Runs a blocking operation on a worker thread. See [`Engine::call_on_worker`].
    fn call_on_worker<T: Send + 'static>(
        &self,
        py: Python<'_>,
        work: impl FnOnce(&chronik_node::Cluster) -> Result<T, ClusterError> + Send + 'static,
    ) -> PyResult<T> {
        self.engine(py)?.call_on_worker(py, work)
    }

    /// Runs a short operation, on the calling thread if no other call is in flight. See
    /// [`Engine::call_inline_if_idle`].
    fn call_inline_if_idle<T: Send + 'static>(
        &self,
        py: Python<'_>,
        work: impl FnOnce(&chronik_node::Cluster) -> Result<T, ClusterError> + Send + 'static,
    ) -> PyResult<T> {
        self.engine(py)?.call_inline_if_idle(py, work)
    }

    /// Runs a non-blocking operation on the calling thread. See [`Engine::call_inline`].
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
            // Leak the engine. After a `fork`, its threads exist only in the parent, so joining them would
            // block forever. At interpreter exit, they end with the process.
            std::mem::forget(engine);
        }
    }
}

static IS_EXITING: AtomicBool = AtomicBool::new(false);

/// Makes dropped clusters keep running until the process exits. Called at interpreter exit.
#[pyfunction]
pub(crate) fn mark_interpreter_exiting() {
    IS_EXITING.store(true, Ordering::Relaxed);
}

#[pymethods]
impl Cluster {
    /// Starts the nodes. Returns when the Metadata response of every node lists all nodes.
    #[staticmethod]
    #[pyo3(signature = (
        *, nodes, racks, ports, host, data_dir, durability, transport, shards, config, first_node_id, name,
        read_gate, security, users, acls, timeline, http, schema_registry, snapshot
    ))]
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
        schema_registry: Option<u16>,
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
            schema_registry,
            snapshot: snapshot.map(|snapshot| Arc::clone(&snapshot.0)),
            security: security.and_then(SecurityProtocol::from_name),
            users: users.into_iter().map(|(user, password)| (user, Secret::new(password))).collect(),
            acls: acls.map(|acls| acls.into_iter().map(acl_entry).collect()),
            ..ClusterOptions::default()
        };
        let engine = Engine::start(py, options)?;
        Ok(Cluster { owner: OwnerProcess::current(), engine: Some(engine) })
    }

    /// Stops all nodes. Idempotent.
    fn stop(&self, py: Python<'_>) -> PyResult<()> {
        self.engine(py)?.stop(py)
    }

    /// Starts to stop all nodes and returns without waiting. Used by finalizers.
    fn stop_in_background(&self, py: Python<'_>) -> PyResult<()> {
        Arc::clone(self.engine(py)?).stop_in_background();
        Ok(())
    }

    /// Returns the name of the cluster.
    fn name(&self, py: Python<'_>) -> PyResult<String> {
        self.call_inline(py, |cluster| Ok(cluster.name().to_owned()))
    }

    /// Returns a warning for each setting that was accepted at startup but has no effect.
    fn warnings(&self, py: Python<'_>) -> PyResult<Vec<String>> {
        self.call_inline(py, |cluster| Ok(cluster.warnings().to_vec()))
    }

    /// Returns the `host:port` of every node, including stopped nodes, separated by commas.
    fn bootstrap_servers(&self, py: Python<'_>) -> PyResult<String> {
        self.call_inline(py, |cluster| Ok(cluster.bootstrap_servers()))
    }

    /// Returns the URL of the web UI, or `None` if it is not enabled.
    fn http_url(&self, py: Python<'_>) -> PyResult<Option<String>> {
        self.call_inline(py, |cluster| Ok(cluster.http_url()))
    }

    /// Returns the URL of the Schema Registry, or `None` if it is not enabled.
    fn schema_registry_url(&self, py: Python<'_>) -> PyResult<Option<String>> {
        self.call_inline_if_idle(py, |cluster| Ok(cluster.schema_registry_url()))
    }

    /// Returns the IDs of all nodes.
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
            schema_registry_url: node.schema_registry_url,
            is_running: node.running,
            has_vote: node.has_vote,
        })
    }

    /// Returns the currently known leader of every partition, without waiting.
    fn leaders(&self, py: Python<'_>) -> PyResult<Vec<PartitionLeader>> {
        let leaders = self.call_inline_if_idle(py, move |cluster| Ok(cluster.leaders()))?;
        Ok(leaders.into_iter().map(PartitionLeader::from).collect())
    }

    /// Returns the node ID of a partition's leader. Waits up to a timeout for a leader to be elected.
    fn leader(&self, py: Python<'_>, topic: String, partition: i32) -> PyResult<i32> {
        self.call_on_worker(py, move |cluster| cluster.leader(&topic, partition)).map(|node| node.0)
    }

    /// Returns the node IDs of a partition's followers.
    fn followers(&self, py: Python<'_>, topic: String, partition: i32) -> PyResult<Vec<i32>> {
        let nodes = self.call_on_worker(py, move |cluster| cluster.followers(&topic, partition))?;
        Ok(nodes.into_iter().map(|node| node.0).collect())
    }

    /// Returns the node ID of the controller, which leads the metadata quorum. Waits up to a timeout for one
    /// to be elected.
    fn controller(&self, py: Python<'_>) -> PyResult<i32> {
        self.call_on_worker(py, chronik_node::Cluster::controller).map(|node| node.0)
    }

    /// Returns the best node for a cluster-wide request: the controller if it is running and not frozen,
    /// otherwise the first node that is. Does not wait.
    fn preferred_node(&self, py: Python<'_>) -> PyResult<i32> {
        self.call_inline(py, chronik_node::Cluster::controller_or_live_node).map(|node| node.0)
    }

    /// Returns the leader of each partition of a topic, or `None` if the topic or any leader is unknown. Does
    /// not wait.
    fn known_leaders(&self, py: Python<'_>, topic: &str) -> PyResult<Option<Vec<i32>>> {
        let leaders = self.call_inline(py, |cluster| Ok(cluster.known_leaders(topic)))?;
        Ok(leaders.map(|leaders| leaders.into_iter().map(|node| node.0).collect()))
    }

    /// Returns a new position, and the topics that have changed since `position`, or `None` if any may have.
    fn topics_changed_since(&self, py: Python<'_>, position: u64) -> PyResult<(u64, Option<Vec<String>>)> {
        self.call_inline_if_idle(py, move |cluster| cluster.topics_changed_since(position))
    }

    /// Returns the other topics whose names differ from `name` only in case and separators.
    fn topics_spelt_like(&self, py: Python<'_>, name: &str) -> PyResult<Vec<String>> {
        self.call_inline(py, |cluster| Ok(cluster.topics_spelt_like(name)))
    }

    /// Returns the broker clock, in milliseconds since the Unix epoch.
    fn broker_time_ms(&self, py: Python<'_>) -> PyResult<i64> {
        self.call_inline(py, |cluster| Ok(cluster.broker_time_ms()))
    }

    /// Submits a request frame, without its length prefix, to a node in process. Does not wait for the
    /// response.
    fn send_request(&self, py: Python<'_>, node: i32, frame: &[u8]) -> PyResult<PendingResponse> {
        // Copied, because the log keeps parts of the frame, and a shard must not own Python objects.
        let frame = Bytes::copy_from_slice(frame);
        let pending = self.call_inline(py, |cluster| Ok(cluster.send_request(NodeId(node), frame)))?;
        Ok(PendingResponse::new(self.owner, pending))
    }

    /// Executes a Schema Registry request in process. Returns the status and the body of the response.
    fn registry_request(
        &self,
        py: Python<'_>,
        method: String,
        target: String,
        body: &[u8],
    ) -> PyResult<(u16, Bytes)> {
        let body = body.to_vec();
        self.call_on_worker(py, move |cluster| cluster.registry_request(&method, &target, &body))
    }

    /// Returns a pending response that completes when any node knows the topic, or after `limit_ms`.
    fn watch_for_topic(&self, py: Python<'_>, topic: String, limit_ms: u64) -> PyResult<PendingResponse> {
        let limit = Duration::from_millis(limit_ms);
        let pending = self.call_inline(py, |cluster| Ok(cluster.watch_for_topic(topic, limit)))?;
        Ok(PendingResponse::new(self.owner, pending))
    }

    /// Creates a topic. Returns when every live node knows the leader of every partition.
    #[pyo3(signature = (name, partitions, replication_factor, config))]
    fn create_topic(
        &self,
        py: Python<'_>,
        name: String,
        partitions: i32,
        replication_factor: Option<i16>,
        config: BTreeMap<String, String>,
    ) -> PyResult<()> {
        self.call_on_worker(py, move |cluster| {
            cluster.create_topic(&name, Some(partitions), replication_factor, &config)
        })
    }

    /// Deletes a topic. Returns when no live node lists it any more.
    fn delete_topic(&self, py: Python<'_>, name: String) -> PyResult<()> {
        self.call_on_worker(py, move |cluster| cluster.delete_topic(&name))
    }

    /// Sets the password of a user, or deletes the user if `password` is `None`.
    fn set_password(&self, py: Python<'_>, user: String, password: Option<String>) -> PyResult<()> {
        self.call_on_worker(py, move |cluster| cluster.set_password(&user, password.as_deref()))
    }

    /// Adds access control entries.
    fn add_acls(&self, py: Python<'_>, entries: Vec<AclTuple>) -> PyResult<()> {
        let entries: Vec<AclEntry> = entries.into_iter().map(acl_entry).collect();
        self.call_on_worker(py, move |cluster| cluster.add_acls(&entries))
    }

    /// Removes access control entries.
    fn remove_acls(&self, py: Python<'_>, entries: Vec<AclTuple>) -> PyResult<()> {
        let entries: Vec<AclEntry> = entries.into_iter().map(acl_entry).collect();
        self.call_on_worker(py, move |cluster| cluster.remove_acls(&entries))
    }

    /// Replaces the certificate that the nodes present to clients. `kind` is `expired`, `wrong-host` or
    /// `revoked`; any other value selects a valid certificate.
    fn use_certificate(&self, py: Python<'_>, kind: &str) -> PyResult<()> {
        let flaw = parse_certificate_flaw(kind);
        self.call_on_worker(py, move |cluster| cluster.replace_node_certificate(flaw))
    }

    /// Returns the certificate of the certificate authority (CA), in PEM format.
    fn trusted_certificate(&self, py: Python<'_>) -> PyResult<String> {
        self.call_inline(py, chronik_node::Cluster::ca_certificate)
    }

    /// Returns the CA's certificate revocation list, in PEM format.
    fn revocation_list(&self, py: Python<'_>) -> PyResult<String> {
        self.call_inline(py, chronik_node::Cluster::revocation_list)
    }

    /// Issues a client certificate for `user`. `kind` has the same meaning as in `use_certificate`.
    fn client_certificate(&self, py: Python<'_>, user: &str, kind: &str) -> PyResult<CertifiedKey> {
        let certified = self.call_inline(py, |cluster| {
            cluster.issue_client_certificate(user, parse_certificate_flaw(kind))
        })?;
        Ok(CertifiedKey { certificate: certified.certificate, key: certified.key })
    }

    /// Issues an OAUTHBEARER token for `user`. A negative lifetime produces an expired token.
    fn token(&self, py: Python<'_>, user: &str, lifetime_ms: i64) -> PyResult<String> {
        self.call_inline(py, |cluster| cluster.issue_token(user, lifetime_ms))
    }

    /// Starts the timeline at the current time. Keeps the GIL, so that the caller can read its own clock at
    /// the same moment.
    fn begin_timeline(&self, py: Python<'_>) -> PyResult<()> {
        self.engine(py)?.begin_timeline();
        Ok(())
    }

    /// Returns the timeline's events as JSON lines, or `None` if the cluster records no timeline.
    fn timeline_events(&self, py: Python<'_>) -> PyResult<Option<String>> {
        self.call_on_worker(py, |cluster| Ok(cluster.timeline_events()))
    }

    /// Takes a snapshot of the state of all nodes.
    fn snapshot(&self, py: Python<'_>) -> PyResult<Snapshot> {
        self.call_on_worker(py, chronik_node::Cluster::snapshot).map(Snapshot)
    }

    /// Restores a snapshot of this cluster.
    fn restore(&self, py: Python<'_>, snapshot: &Snapshot) -> PyResult<()> {
        let snapshot = Arc::clone(&snapshot.0);
        self.call_on_worker(py, move |cluster| cluster.restore(&snapshot))
    }

    /// Restores the state that the cluster had immediately after startup.
    fn reset(&self, py: Python<'_>) -> PyResult<()> {
        self.call_on_worker(py, chronik_node::Cluster::reset)
    }

    /// Returns the node ID of a group's coordinator.
    fn coordinator(&self, py: Python<'_>, group: String) -> PyResult<i32> {
        self.call_on_worker(py, move |cluster| cluster.coordinator(&group)).map(|node| node.0)
    }

    /// Returns the topics that a group subscribes to, or subscribed to when it last had members.
    fn group_topics(&self, py: Python<'_>, group: String) -> PyResult<Vec<String>> {
        self.call_on_worker(py, move |cluster| cluster.group_topics(&group))
    }

    /// Starts a rebalance of a consumer group.
    fn rebalance(&self, py: Python<'_>, group: String) -> PyResult<()> {
        self.call_on_worker(py, move |cluster| cluster.rebalance(&group))
    }

    /// Removes members of a group as if their sessions had expired.
    fn evict(&self, py: Python<'_>, group: String, client_id: Option<String>) -> PyResult<()> {
        self.call_on_worker(py, move |cluster| cluster.evict(&group, client_id.as_deref()))
    }

    /// Removes one member from a group, unless it has left already.
    fn evict_member(&self, py: Python<'_>, group: String, member_id: String) -> PyResult<()> {
        self.call_on_worker(py, move |cluster| cluster.evict_member(&group, &member_id))
    }

    /// Returns the partition of `__consumer_offsets` whose leader coordinates a group.
    fn coordinator_partition(&self, py: Python<'_>, group: &str) -> PyResult<i32> {
        self.call_inline(py, |cluster| cluster.coordinator_partition(group))
    }

    /// Compacts a topic. Returns when every running replica that can reach its leader has finished.
    fn compact(&self, py: Python<'_>, topic: String) -> PyResult<()> {
        self.call_on_worker(py, move |cluster| cluster.compact(&topic))
    }

    /// Sets or removes client quotas.
    fn set_quota(
        &self,
        py: Python<'_>,
        client_id: Option<String>,
        user: Option<String>,
        rates: BTreeMap<String, Option<f64>>,
    ) -> PyResult<()> {
        self.call_on_worker(py, move |cluster| {
            cluster.set_quota(client_id.as_deref(), user.as_deref(), &rates)
        })
    }

    /// Refills the quotas of clients, and closes their throttled connections.
    fn end_throttling(
        &self,
        py: Python<'_>,
        client_id: Option<String>,
        user: Option<String>,
    ) -> PyResult<()> {
        self.call_on_worker(py, move |cluster| cluster.end_throttling(client_id.as_deref(), user.as_deref()))
    }

    /// Shuts a node down in an orderly way.
    fn stop_node(&self, py: Python<'_>, node: i32) -> PyResult<()> {
        self.call_on_worker(py, move |cluster| cluster.stop_node(NodeId(node)))
    }

    /// Waits for the commit of the writes that were acknowledged with `acks=1`. Returns false after a timeout.
    fn await_acknowledged_writes(&self, py: Python<'_>) -> PyResult<bool> {
        self.call_on_worker(py, chronik_node::Cluster::await_acknowledged_writes)
    }

    /// Advances the broker clock and waits until the cluster reflects the new time. Returns any unfinished step.
    fn advance(&self, py: Python<'_>, by_ms: i64) -> PyResult<Option<&'static str>> {
        self.call_on_worker(py, move |cluster| cluster.advance_clock(by_ms))
    }

    /// Starts to intercept the client requests that match `options`.
    fn intercept(&self, py: Python<'_>, options: InterceptOptions) -> PyResult<Interception> {
        self.call_inline(py, |cluster| cluster.intercept(&options.into())).map(Interception)
    }

    /// Starts to hold the client requests of these APIs.
    fn hold_requests(
        &self,
        py: Python<'_>,
        before_serving: Vec<String>,
        after_serving: Vec<String>,
    ) -> PyResult<RequestHolder> {
        self.call_inline(py, move |cluster| cluster.hold_requests(&before_serving, &after_serving))
            .map(RequestHolder::new)
    }

    /// Closes a connection whenever the given client, or any client if `client_id` is `None`, sends a request
    /// on it.
    fn block_client(&self, py: Python<'_>, client_id: Option<String>) -> PyResult<Interception> {
        self.call_inline(py, |cluster| cluster.block_client(client_id)).map(Interception)
    }

    /// Closes the connections of one client or of all, and returns their number.
    fn disconnect(&self, py: Python<'_>, client_id: Option<String>) -> PyResult<usize> {
        self.call_inline_if_idle(py, move |cluster| cluster.disconnect(client_id))
    }

    /// Returns the IDs of the clients that have connected since startup or the last reset. Only the most
    /// recent IDs are kept.
    fn client_ids(&self, py: Python<'_>) -> PyResult<Vec<String>> {
        self.call_inline(py, |cluster| Ok(cluster.client_ids()))
    }

    /// Makes `to` the leader of a partition. Returns when every live node reports it as the leader.
    fn transfer_leader(&self, py: Python<'_>, topic: String, partition: i32, to: i32) -> PyResult<()> {
        self.call_on_worker(py, move |cluster| cluster.transfer_leader(&topic, partition, NodeId(to)))
    }

    /// Cuts or restores links, each given as its sender and its receiver.
    fn set_links_cut(&self, py: Python<'_>, links: Vec<(i32, i32)>, is_cut: bool) -> PyResult<()> {
        let ends = links.into_iter().map(|(from, to)| (NodeId(from), NodeId(to))).collect();
        self.call_on_worker(py, move |cluster| cluster.set_links_cut(ends, is_cut))
    }

    /// Delays the messages between two nodes by `ms` milliseconds in each direction.
    fn delay(&self, py: Python<'_>, a: i32, b: i32, ms: u64) -> PyResult<()> {
        self.call_on_worker(py, move |cluster| cluster.delay_link(NodeId(a), NodeId(b), ms))
    }

    /// Drops each message between two nodes with probability `ratio`.
    fn drop_ratio(&self, py: Python<'_>, a: i32, b: i32, ratio: f64) -> PyResult<()> {
        self.call_on_worker(py, move |cluster| cluster.set_drop_ratio(NodeId(a), NodeId(b), ratio))
    }

    /// Limits the bandwidth between two nodes in each direction. `None` removes the limit.
    fn limit_bandwidth(
        &self,
        py: Python<'_>,
        a: i32,
        b: i32,
        bytes_per_second: Option<NonZeroU64>,
    ) -> PyResult<()> {
        self.call_on_worker(py, move |cluster| {
            cluster.limit_bandwidth(NodeId(a), NodeId(b), bytes_per_second)
        })
    }

    /// Makes each sync of a node take `us` microseconds longer. With `None`, no sync returns.
    fn delay_syncs(&self, py: Python<'_>, node: i32, us: Option<u64>) -> PyResult<()> {
        let delay = match us {
            None => SyncDelay::Stalled,
            Some(0) => SyncDelay::None,
            Some(us) => SyncDelay::Slow(Duration::from_micros(us)),
        };
        self.call_on_worker(py, move |cluster| cluster.set_sync_delay(NodeId(node), delay))
    }

    /// Removes the faults from all links.
    fn recover(&self, py: Python<'_>) -> PyResult<()> {
        self.call_on_worker(py, chronik_node::Cluster::clear_link_faults)
    }

    /// Simulates a power failure: the running nodes lose the unsynced bytes of their in-memory disks and
    /// restart.
    fn power_cut(&self, py: Python<'_>) -> PyResult<()> {
        self.call_on_worker(py, chronik_node::Cluster::power_cut)
    }

    /// Adds a node to the cluster and returns its ID.
    fn add_node(&self, py: Python<'_>, rack: Option<String>, port: Option<u16>) -> PyResult<i32> {
        let new_node = NewNode { rack, port };
        self.call_on_worker(py, move |cluster| cluster.add_node(&new_node)).map(|node| node.0)
    }

    /// Moves a node's replicas to the other nodes and then removes the node permanently. Returns warnings.
    fn remove_node(&self, py: Python<'_>, node: i32) -> PyResult<Vec<String>> {
        self.call_on_worker(py, move |cluster| cluster.remove_node(NodeId(node)))
    }

    /// Cancels a removal that has not finished.
    fn cancel_removal(&self, py: Python<'_>, node: i32) -> PyResult<()> {
        self.call_on_worker(py, move |cluster| cluster.cancel_removal(NodeId(node)))
    }

    /// Admits a node's new disk as the replacement for the disk that it lost. Returns a warning if partitions
    /// were lost.
    fn readmit(&self, py: Python<'_>, node: i32) -> PyResult<Option<String>> {
        self.call_on_worker(py, move |cluster| cluster.readmit(NodeId(node)))
    }

    /// Stops a node as `kill -9` would. Unsynced bytes survive, as they would in the OS page cache.
    fn kill(&self, py: Python<'_>, node: i32) -> PyResult<()> {
        self.call_on_worker(py, move |cluster| cluster.kill(NodeId(node)))
    }

    /// Stops a node and drops, tears or keeps its unsynced bytes.
    fn crash(&self, py: Python<'_>, node: i32, unsynced: &str) -> PyResult<()> {
        let unsynced = match unsynced {
            "torn" => Unsynced::Torn,
            "keep" => Unsynced::Keep,
            _ => Unsynced::Drop,
        };
        self.call_on_worker(py, move |cluster| cluster.crash(NodeId(node), unsynced))
    }

    /// Erases a node's disk. Stops the node first if it is running.
    fn wipe(&self, py: Python<'_>, node: i32) -> PyResult<()> {
        self.call_on_worker(py, move |cluster| cluster.wipe(NodeId(node)))
    }

    /// Restarts a stopped node on the same address.
    fn restart(&self, py: Python<'_>, node: i32) -> PyResult<()> {
        self.call_on_worker(py, move |cluster| cluster.restart(NodeId(node)))
    }

    /// Pauses a node; its sockets stay open.
    fn freeze(&self, py: Python<'_>, node: i32) -> PyResult<()> {
        self.call_on_worker(py, move |cluster| cluster.freeze(NodeId(node)))
    }

    /// Resumes a frozen node.
    fn thaw(&self, py: Python<'_>, node: i32) -> PyResult<()> {
        self.call_on_worker(py, move |cluster| cluster.thaw(NodeId(node)))
    }

    /// Returns the node's counters by name.
    fn node_stats(&self, py: Python<'_>, node: i32) -> PyResult<BTreeMap<String, u64>> {
        self.call_inline(py, |cluster| cluster.node_stats(NodeId(node)))
    }

    /// Returns the node's most recent log lines from `since_ms` on, oldest first.
    #[pyo3(signature = (node, since_ms=0))]
    fn node_logs(&self, py: Python<'_>, node: i32, since_ms: i64) -> PyResult<Vec<LogRecord>> {
        let lines = self.call_inline(py, |cluster| cluster.node_logs(NodeId(node), since_ms))?;
        Ok(lines.into_iter().map(LogRecord::from).collect())
    }

    /// Discards the log lines of all nodes.
    fn clear_logs(&self, py: Python<'_>) -> PyResult<()> {
        self.call_inline(py, |cluster| {
            cluster.clear_logs();
            Ok(())
        })
    }
}
