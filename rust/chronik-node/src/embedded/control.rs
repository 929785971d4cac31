//! The methods of `Cluster` that change it: starting, stopping and freezing nodes, membership changes, link
//! faults, topics, leader transfers, users and ACLs.

use std::collections::BTreeMap;
use std::num::NonZeroU64;
use std::sync::Arc;
use std::time::Instant;

use chronik_transport::peers::Bandwidth;
use chronik_wire::types::NodeId;

use super::access;
use super::error::ClusterError;
use super::node_record::{self, RunState};
use super::options::AclEntry;
use super::options::{NewNode, Unsynced};
use super::runner::StopMode;
use super::{Cluster, membership, topics};
use crate::client_security::CertificateFlaw;
use crate::limits;
use crate::shard::links::Links;
use crate::shard::shutdown;
use crate::shard::sync_delay::SyncDelay;
use crate::system::data_dir::Durability;
use crate::system::random::os_random_u64;

impl Cluster {
    /// Shuts the node down as `chronik-server` does on SIGTERM: it transfers its leaderships, writes its index files,
    /// and then closes its connections.
    pub fn stop_node(&self, node: NodeId) -> Result<(), ClusterError> {
        match *self.nodes.get(node)?.lock_run_state() {
            RunState::Running { frozen: false, .. } => {}
            RunState::Running { frozen: true, .. } => return Err(ClusterError::Frozen { node }),
            RunState::Down(_) => return Err(ClusterError::NotRunning { node }),
        }
        self.shards.call_all("the transfer of leaderships", move |shard| {
            shutdown::transfer_leaderships(shard, node)
        })?;
        if self.options.data_dir.is_some() {
            let deadline = Instant::now() + limits::SHUTDOWN_INDEX_TIMEOUT;
            self.shards.call_all("writing index files", move |shard| {
                shutdown::write_index_files(shard, node, deadline)
            })?;
        }
        self.runner.stop_node(node, StopMode::Stop)
    }

    /// Simulates the death of the node's process. Its connections are reset, and unsynced bytes survive in
    /// the page cache.
    pub fn kill(&self, node: NodeId) -> Result<(), ClusterError> {
        self.runner.stop_node(node, StopMode::Kill)
    }

    /// Simulates the crash of the node's machine; `unsynced` decides what happens to unsynced bytes. With a
    /// data directory this is the same as [`Cluster::kill`], because writes cannot be removed from the real
    /// page cache.
    pub fn crash(&self, node: NodeId, unsynced: Unsynced) -> Result<(), ClusterError> {
        self.runner.stop_node(node, StopMode::Crash(unsynced))
    }

    /// Erases a node's disk, and kills the node first if it is running. The node restarts with the same id.
    ///
    /// The cluster detects the replaced disk. If the erased disk took part in the bootstrap, the node follows
    /// and serves reads, but has no vote until [`Cluster::readmit`]. If the node joined later or has been
    /// readmitted before, it receives no data until it is readmitted, and requests from its clients wait.
    pub fn wipe(&self, node: NodeId) -> Result<(), ClusterError> {
        match self.runner.stop_node(node, StopMode::Wipe) {
            Err(ClusterError::NotRunning { .. }) => self.nodes.get(node)?.wipe_disk(),
            result => result,
        }
    }

    /// Restarts a node with its disk and its ports. Returns when the node accepts clients. If a majority is
    /// running, no node is frozen and no link has a fault, it also waits until the other nodes have seen the
    /// restart.
    pub fn restart(&self, node: NodeId) -> Result<(), ClusterError> {
        self.runner.restart(node)
    }

    /// Pauses a node as SIGSTOP does. Its sockets stay open, but it reads nothing, sends nothing and runs no
    /// timers.
    pub fn freeze(&self, node: NodeId) -> Result<(), ClusterError> {
        self.runner.set_frozen(node, true)
    }

    /// Resumes a frozen node, which then processes the messages and requests that arrived in the meantime.
    pub fn thaw(&self, node: NodeId) -> Result<(), ClusterError> {
        self.runner.set_frozen(node, false)
    }

    /// Delays the syncs of a node's logs, including one in progress. The delay outlives restarts.
    pub fn set_sync_delay(&self, node: NodeId, delay: SyncDelay) -> Result<(), ClusterError> {
        if delay != SyncDelay::None && self.options.durability == Durability::Os {
            let text = "with durability=\"os\" no write waits for a sync, so this fault would have no effect; create \
                        the cluster with durability=\"fsync\"";
            return Err(ClusterError::InvalidOption(text.to_owned()));
        }
        self.nodes.get(node)?.setup.sync_delay.send_replace(delay);
        self.shards.run_on_all(move |shard| {
            shard.hosted_node(node).iter().for_each(|hosted| hosted.apply_sync_delay())
        })
    }

    /// Simulates a simultaneous power failure of all nodes: unsynced bytes on in-memory disks are lost, and
    /// the nodes that were running restart. Returns when they have formed a cluster again. Nodes that were
    /// down stay down.
    pub fn power_cut(&self) -> Result<(), ClusterError> {
        let running = self.runner.kill_all()?;
        for record in self.nodes.all() {
            record.disk.simulate_machine_crash(Unsynced::Drop, os_random_u64());
            record.log_info("without power");
        }
        running.into_iter().try_for_each(|record| self.restart(record.node_id()))
    }

    /// Adds a node with an id that has never been used. Returns when every node knows the new node, it is a
    /// voter in the metadata group, and it accepts clients. It holds no replicas until a topic is created on
    /// it or reassigned to it.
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
        self.runner.registry.add_node(&record)?;
        membership::add_node(&self.runner, Arc::new(record), ports)?;
        Ok(node)
    }

    /// Removes a node from the cluster permanently: moves its replicas and leaderships to the other nodes,
    /// and then kills it. Its files are kept. Returns warnings, for example about replicas that no other node
    /// can take.
    pub fn remove_node(&self, node: NodeId) -> Result<Vec<String>, ClusterError> {
        self.nodes.get(node)?;
        let warnings = membership::remove_node(&self.shards, node)?;
        match self.kill(node) {
            Ok(()) | Err(ClusterError::NotRunning { .. }) => {}
            Err(error) => return Err(error),
        }
        self.nodes.remove(node);
        self.runner.registry.remove_node(node);
        Ok(warnings)
    }

    /// Cancels a removal that has not finished. The node's replicas move back to it in the background.
    pub fn cancel_removal(&self, node: NodeId) -> Result<(), ClusterError> {
        self.nodes.get(node)?;
        membership::cancel_removal(&self.shards, node)
    }

    /// Admits a running node's current disk as the replacement for its lost disk. The node becomes a new
    /// member of each of its Raft groups, and votes again once it has caught up. Returns at that point, with
    /// a warning if partitions were lost with the old disk.
    pub fn readmit(&self, node: NodeId) -> Result<Option<String>, ClusterError> {
        if !matches!(*self.nodes.get(node)?.lock_run_state(), RunState::Running { .. }) {
            return Err(ClusterError::NotRunning { node });
        }
        membership::readmit(&self.shards, node)
    }

    /// Cuts or restores links, each given as its sender and its receiver, at the same instant. Messages that are
    /// already in flight on a delayed link still arrive, and clients can still reach the nodes.
    pub fn set_links_cut(&self, ends: Vec<(NodeId, NodeId)>, is_cut: bool) -> Result<(), ClusterError> {
        if is_cut {
            ends.iter().try_for_each(|(from, to)| self.check_link_endpoints(*from, *to))?;
        }
        self.links.update(move |links| ends.iter().for_each(|(from, to)| links.set_cut(*from, *to, is_cut)))
    }

    /// Delays messages between `a` and `b` by `delay_ms` in each direction. A value of 0 removes the delay.
    pub fn delay_link(&self, a: NodeId, b: NodeId, delay_ms: u64) -> Result<(), ClusterError> {
        self.check_link_endpoints(a, b)?;
        self.links.update(move |links| {
            links.set_delay(a, b, delay_ms);
            links.set_delay(b, a, delay_ms);
        })
    }

    /// Drops each message between `a` and `b` with probability `ratio`, drawn from the cluster's seed. A
    /// value of 0 ends the loss.
    pub fn set_drop_ratio(&self, a: NodeId, b: NodeId, ratio: f64) -> Result<(), ClusterError> {
        self.check_link_endpoints(a, b)?;
        if !(0.0..=1.0).contains(&ratio) {
            return Err(ClusterError::InvalidOption(format!("ratio is {ratio}; pass a number from 0 to 1")));
        }
        self.links.update(move |links| {
            links.set_drop_ratio(a, b, ratio);
            links.set_drop_ratio(b, a, ratio);
        })
    }

    /// Limits the records that each of `a` and `b` sends the other per second. `None` removes the limit.
    pub fn limit_bandwidth(
        &self,
        a: NodeId,
        b: NodeId,
        bytes_per_second: Option<NonZeroU64>,
    ) -> Result<(), ClusterError> {
        self.check_link_endpoints(a, b)?;
        let [there, back] = [(); 2].map(|()| bytes_per_second.map(Bandwidth::new));
        self.links.update(move |links| {
            links.limited.set(a, b, there.clone());
            links.limited.set(b, a, back.clone());
        })
    }

    /// Removes all link faults. Nodes that are down or frozen are not affected.
    pub fn clear_link_faults(&self) -> Result<(), ClusterError> {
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

    /// Creates a topic; `None` selects the cluster's default. Returns when every live node knows the topic
    /// and its leaders.
    pub fn create_topic(
        &self,
        name: &str,
        partitions: Option<i32>,
        replication_factor: Option<i16>,
        config: &BTreeMap<String, String>,
    ) -> Result<(), ClusterError> {
        topics::create(&self.shards, name, partitions, replication_factor, config)
    }

    /// Deletes a topic. Returns when every live node has applied the deletion.
    pub fn delete_topic(&self, name: &str) -> Result<(), ClusterError> {
        topics::delete(&self.shards, name)
    }

    /// Makes `to` the leader of a partition. Returns when every live node reports it as the leader.
    pub fn transfer_leader(&self, topic: &str, partition: i32, to: NodeId) -> Result<(), ClusterError> {
        topics::transfer_leader(&self.shards, &self.nodes, (topic, partition), to)
    }

    /// Sets a user's password, or deletes the user if `password` is `None`. Connections that have already
    /// authenticated stay open.
    pub fn set_password(&self, user: &str, password: Option<&str>) -> Result<(), ClusterError> {
        access::set_password(&self.shards, user, password)
    }

    /// Creates ACLs.
    pub fn add_acls(&self, entries: &[AclEntry]) -> Result<(), ClusterError> {
        access::create_or_delete_acls(&self.shards, entries, true)
    }

    /// Deletes ACLs.
    ///
    /// # Errors
    /// One of the entries does not exist. The others are deleted nevertheless.
    pub fn remove_acls(&self, entries: &[AclEntry]) -> Result<(), ClusterError> {
        access::create_or_delete_acls(&self.shards, entries, false)
    }

    /// Makes every node present a newly issued certificate, valid or with `flaw`, to new connections.
    pub fn replace_node_certificate(&self, flaw: CertificateFlaw) -> Result<(), ClusterError> {
        self.access.replace_node_certificate(flaw)
    }
}
