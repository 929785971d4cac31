//! What a test does to a cluster: nodes come, go, fail and stand still, links fail, topics and leaders change.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Instant;

use chronik_wire::types::NodeId;

use super::access::{self, AclEntry};
use super::error::ClusterError;
use super::node_record::{self, RunState};
use super::options::{NewNode, Unsynced};
use super::runner::StopMode;
use super::{Cluster, membership, topics};
use crate::client_security::CertificateFlaw;
use crate::limits;
use crate::peers::links::Links;
use crate::shard::shutdown;
use crate::system::random::os_random_u64;

impl Cluster {
    /// Shuts the node down as `chronik-server` does on SIGTERM: it transfers its leaderships, writes its index files,
    /// and then closes its connections.
    pub fn stop_node(&self, node: NodeId) -> Result<(), ClusterError> {
        match *self.nodes.get(node)?.run_state() {
            RunState::Running { frozen: false, .. } => {}
            RunState::Running { frozen: true, .. } => return Err(ClusterError::Frozen { node }),
            RunState::Down(_) => return Err(ClusterError::NotRunning { node }),
        }
        self.shards.call_all("the transfer of leaderships", move |shard| {
            shutdown::transfer_leaderships(shard, node)
        })?;
        if self.options.data_dir.is_some() {
            let deadline = Instant::now() + limits::SHUTDOWN_INDEX_TIMEOUT;
            self.shards
                .call_all("writing index files", move |shard| shutdown::index_logs(shard, node, deadline))?;
        }
        self.runner.stop_node(node, StopMode::Stop)
    }

    /// Ends the node as the death of its process would: connections reset, unsynced bytes kept by the system.
    pub fn kill(&self, node: NodeId) -> Result<(), ClusterError> {
        self.runner.stop_node(node, StopMode::Kill)
    }

    /// Ends the node as the death of its machine would. With files this is the same as [`Cluster::kill`]: nothing
    /// takes bytes back from the operating system.
    pub fn crash(&self, node: NodeId, unsynced: Unsynced) -> Result<(), ClusterError> {
        self.runner.stop_node(node, StopMode::Crash(unsynced))
    }

    /// Takes a node's disk away, and the node with it if it runs: it starts again with an empty one, under the same id.
    /// The cluster knows the difference: an initial member follows and serves reads from then on, without a vote. A
    /// node that came later, or was admitted again, hears nothing before it is admitted again, and clients wait at it.
    pub fn wipe(&self, node: NodeId) -> Result<(), ClusterError> {
        match self.runner.stop_node(node, StopMode::Wipe) {
            Err(ClusterError::NotRunning { .. }) => self.nodes.get(node)?.wipe_disk(),
            result => result,
        }
    }

    /// Starts a node again, with its disk and its ports. Returns when it accepts clients and, if a majority runs and no
    /// link is faulty, the others know it.
    pub fn restart(&self, node: NodeId) -> Result<(), ClusterError> {
        self.runner.restart(node)
    }

    /// Stops a node where it stands, as SIGSTOP does: its sockets stay open and nothing is read, sent or timed.
    pub fn freeze(&self, node: NodeId) -> Result<(), ClusterError> {
        self.runner.set_frozen(node, true)
    }

    /// Lets a frozen node go on, with whatever piled up meanwhile.
    pub fn thaw(&self, node: NodeId) -> Result<(), ClusterError> {
        self.runner.set_frozen(node, false)
    }

    /// The power of all nodes fails at one instant and comes back: unsynced bytes are lost, nodes that ran start again.
    /// Returns when they are a cluster again. Nodes that were down stay down.
    pub fn power_cut(&self) -> Result<(), ClusterError> {
        let running = self.runner.stop_all()?;
        for record in self.nodes.all() {
            record.disk.crash(Unsynced::Drop, os_random_u64());
            record.log_info("without power");
        }
        running.into_iter().try_for_each(|record| self.restart(record.node()))
    }

    /// A new node, with an id that no other had, joins the cluster. Returns when every node knows it, it has its vote
    /// among the controllers, and it accepts clients. It holds no replica until a topic is created or moved there.
    pub fn add_node(&self, new_node: &NewNode) -> Result<NodeId, ClusterError> {
        if self.nodes.all().len() >= limits::NODES_MAX {
            let text = format!(
                "the cluster already has the maximum of {} nodes; remove one first",
                limits::NODES_MAX
            );
            return Err(ClusterError::InvalidOption(text));
        }
        let node = self.nodes.allocate_id();
        let (record, ports) = node_record::prepare_node(node, new_node, &self.options, &self.context)?;
        membership::add_node(&self.runner, Arc::new(record), ports)?;
        Ok(node)
    }

    /// Takes a node out of the cluster for good: its replicas move to the others, which lead them from then on, and it
    /// stops. The files of the node stay. Returns warnings, for example about replicas that no other node can take.
    pub fn remove_node(&self, node: NodeId) -> Result<Vec<String>, ClusterError> {
        self.nodes.get(node)?;
        let warnings = membership::remove_node(&self.shards, node)?;
        match self.kill(node) {
            Ok(()) | Err(ClusterError::NotRunning { .. }) => {}
            Err(error) => return Err(error),
        }
        self.nodes.remove(node);
        Ok(warnings)
    }

    /// Cancels a removal that has not finished. The node's replicas move back to it in the background.
    pub fn cancel_removal(&self, node: NodeId) -> Result<(), ClusterError> {
        self.nodes.get(node)?;
        membership::cancel_removal(&self.shards, node)
    }

    /// Admits the disk that a node runs on in place of the one it lost: it gets its votes back, as a new member of
    /// every group, once it has caught up. Returns then, with a warning if partitions were lost with the old disk.
    pub fn readmit(&self, node: NodeId) -> Result<Option<String>, ClusterError> {
        if !matches!(*self.nodes.get(node)?.run_state(), RunState::Running { .. }) {
            return Err(ClusterError::NotRunning { node });
        }
        membership::readmit(&self.shards, node)
    }

    /// Nothing gets from `a` to `b` any more, nor, unless `one_way`, from `b` to `a`. What is under way on a delayed
    /// link still arrives.
    pub fn cut(&self, a: NodeId, b: NodeId, one_way: bool) -> Result<(), ClusterError> {
        self.check_link_endpoints(a, b)?;
        self.links.update(move |links| {
            links.cut(a, b);
            if !one_way {
                links.cut(b, a);
            }
        })
    }

    /// Cuts a node off from all others, both ways. Its clients still reach it.
    pub fn isolate(&self, node: NodeId) -> Result<(), ClusterError> {
        self.nodes.get(node)?;
        let others: Vec<NodeId> = self.nodes.ids().into_iter().filter(|other| *other != node).collect();
        self.links.update(move |links| {
            for other in &others {
                links.cut(node, *other);
                links.cut(*other, node);
            }
        })
    }

    /// Messages between `a` and `b` take `delay_ms` each way; 0 ends the delay.
    pub fn delay(&self, a: NodeId, b: NodeId, delay_ms: u64) -> Result<(), ClusterError> {
        self.check_link_endpoints(a, b)?;
        self.links.update(move |links| {
            links.set_delay(a, b, delay_ms);
            links.set_delay(b, a, delay_ms);
        })
    }

    /// A message between `a` and `b` is lost with probability `ratio`; 0 ends the loss. Which ones, the seed decides.
    pub fn drop_ratio(&self, a: NodeId, b: NodeId, ratio: f64) -> Result<(), ClusterError> {
        self.check_link_endpoints(a, b)?;
        if !(0.0..=1.0).contains(&ratio) {
            return Err(ClusterError::InvalidOption(format!("ratio is {ratio}; pass a number from 0 to 1")));
        }
        self.links.update(move |links| {
            links.set_drop_ratio(a, b, ratio);
            links.set_drop_ratio(b, a, ratio);
        })
    }

    /// All links are well again. Nodes that are down or frozen stay so.
    pub fn recover(&self) -> Result<(), ClusterError> {
        self.links.update(Links::clear_faults)
    }

    fn check_link_endpoints(&self, a: NodeId, b: NodeId) -> Result<(), ClusterError> {
        self.nodes.get(a)?;
        self.nodes.get(b)?;
        if a != b {
            return Ok(());
        }
        let text = format!("both ends of the link are node {a}; pass two different nodes");
        Err(ClusterError::InvalidOption(text))
    }

    /// Creates a topic. Returns when every live node knows it and its leaders. `None` for the cluster's defaults.
    pub fn create_topic(
        &self,
        name: &str,
        partitions: Option<i32>,
        replication_factor: Option<i16>,
        config: &BTreeMap<String, String>,
    ) -> Result<(), ClusterError> {
        topics::create(&self.shards, name, partitions, replication_factor, config)
    }

    /// Deletes a topic. Returns when every live node has forgotten it.
    pub fn delete_topic(&self, name: &str) -> Result<(), ClusterError> {
        topics::delete(&self.shards, name)
    }

    /// Makes `to` the leader of a partition. Returns when every awake node says so.
    pub fn transfer_leader(&self, topic: &str, partition: i32, to: NodeId) -> Result<(), ClusterError> {
        topics::transfer_leader(&self.shards, &self.nodes, (topic, partition), to)
    }

    /// Gives a user a password, or with `None` takes the user away. Who is logged in stays so.
    pub fn set_password(&self, user: &str, password: Option<&str>) -> Result<(), ClusterError> {
        access::set_password(&self.shards, user, password)
    }

    /// Adds access control entries.
    pub fn add_acls(&self, entries: &[AclEntry]) -> Result<(), ClusterError> {
        access::change_acls(&self.shards, entries, true)
    }

    /// Removes access control entries.
    ///
    /// # Errors
    /// One of them is not there.
    pub fn remove_acls(&self, entries: &[AclEntry]) -> Result<(), ClusterError> {
        access::change_acls(&self.shards, entries, false)
    }

    /// Has every node show a certificate that is good, or has a flaw, to clients that come from now on.
    pub fn replace_node_certificate(&self, flaw: CertificateFlaw) -> Result<(), ClusterError> {
        self.access.replace_node_certificate(flaw)
    }
}
