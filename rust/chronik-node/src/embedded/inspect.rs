//! Looking at a cluster: addresses, leaders, counters, log lines.

use std::collections::BTreeMap;

use chronik_wire::types::{NodeId, PartitionIndex, PartitionKey};

use super::Cluster;
use super::error::ClusterError;
use super::node_record::RunState;
use super::nodes::known_leader;
use super::topics::{await_leader, describe_election};
use crate::client_security::{CertificateFlaw, PemKeyPair};
use crate::telemetry::logs::LogLine;

/// What a node is and where it listens.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NodeInfo {
    /// Its id.
    pub id: NodeId,
    /// Its rack.
    pub rack: String,
    /// The address it advertises.
    pub host: String,
    /// Its Kafka port.
    pub port: u16,
    /// Its second Kafka port, behind which it serves every read itself.
    pub pinned_port: u16,
    /// Whether it runs; a frozen node does.
    pub running: bool,
    /// Whether it is frozen.
    pub frozen: bool,
    /// Whether it runs on the disk that the cluster counts on: bootstrapped with, joined with or admitted since. On any
    /// other it follows without a vote.
    pub has_vote: bool,
}

/// A partition and who leads it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PartitionLeader {
    /// The topic.
    pub topic: String,
    /// The partition.
    pub partition: PartitionIndex,
    /// Its leader, if one is known and alive.
    pub leader: Option<NodeId>,
}

impl Cluster {
    /// Where its web UI is, if it has one.
    pub fn http_url(&self) -> Option<String> {
        self.http.lock().as_ref().map(|listener| listener.url().to_owned())
    }

    /// Lets the timeline begin now: of the past it keeps who runs and who leads.
    pub fn restart_timeline(&self) {
        if let Some(timeline) = &self.context.timeline {
            timeline.reset(self.context.clock.now_us());
        }
    }

    /// What the timeline holds, as lines of JSON; also after the cluster has stopped. `None` if it keeps none.
    pub fn timeline_events(&self) -> Option<String> {
        Some(self.context.timeline.as_ref()?.to_json_lines(self.context.clock.now_us()))
    }

    /// The certificate that clients have to trust, in PEM.
    ///
    /// # Errors
    /// The cluster speaks no TLS, or with certificates that it was given.
    pub fn ca_certificate(&self) -> Result<String, ClusterError> {
        self.access.ca_certificate()
    }

    /// That authority's revocation list, in PEM.
    pub fn revocation_list(&self) -> Result<String, ClusterError> {
        self.access.revocation_list()
    }

    /// A certificate by which a client is `user`.
    ///
    /// # Errors
    /// As for [`Cluster::ca_certificate`].
    pub fn client_certificate(&self, user: &str, flaw: CertificateFlaw) -> Result<PemKeyPair, ClusterError> {
        self.access.issue_client_certificate(user, flaw)
    }

    /// A token by which a client is `user` from now on, for so many milliseconds by the brokers' clock; one that has run
    /// out if that is negative.
    ///
    /// # Errors
    /// Clients do not log in here, or with tokens of somebody else.
    pub fn token(&self, user: &str, lifetime_ms: i64) -> Result<String, ClusterError> {
        let now_ms = self.context.clock.wall_ms();
        self.access.issue_token(
            user,
            now_ms.min(now_ms.saturating_add(lifetime_ms)),
            now_ms.saturating_add(lifetime_ms),
        )
    }

    /// `host:port` of every node, those that are down included, separated by commas.
    pub fn bootstrap_servers(&self) -> String {
        let servers: Vec<String> = self
            .nodes
            .all()
            .iter()
            .map(|record| format!("{}:{}", record.host, record.addresses.default_listener.port()))
            .collect();
        servers.join(",")
    }

    /// The ids of all nodes, in order.
    pub fn node_ids(&self) -> Vec<NodeId> {
        self.nodes.ids()
    }

    /// One node.
    pub fn node(&self, node: NodeId) -> Result<NodeInfo, ClusterError> {
        let record = self.nodes.get(node)?;
        let (running, frozen, has_vote) = match &*record.run_state() {
            RunState::Running { frozen, state } => (true, *frozen, state.membership.has_vote()),
            RunState::Down(_) => (false, false, false),
        };
        Ok(NodeInfo {
            id: node,
            rack: record.rack.clone(),
            host: record.host.clone(),
            port: record.addresses.default_listener.port(),
            pinned_port: record.addresses.pinned.port(),
            running,
            frozen,
            has_vote,
        })
    }

    /// The leader of a partition; waits for one during an election.
    pub fn leader(&self, topic: &str, partition: i32) -> Result<NodeId, ClusterError> {
        let (key, _) = self.nodes.find_partition(topic, partition)?;
        await_leader(&self.shards, &self.nodes, key, &describe_election(topic, partition))
    }

    /// The other replicas of a partition, in order of their ids.
    pub fn followers(&self, topic: &str, partition: i32) -> Result<Vec<NodeId>, ClusterError> {
        let (_, mut replicas) = self.nodes.find_partition(topic, partition)?;
        let leader = self.leader(topic, partition)?;
        replicas.retain(|node| *node != leader);
        replicas.sort();
        Ok(replicas)
    }

    /// The leader of the metadata group; waits for one during an election.
    pub fn controller(&self) -> Result<NodeId, ClusterError> {
        await_leader(&self.shards, &self.nodes, PartitionKey::META, "the election of a controller")
    }

    /// Every partition of every topic with its leader, as known at this instant. Waits for nothing.
    pub fn leaders(&self) -> Vec<PartitionLeader> {
        let Some(image) = self.nodes.latest_image() else { return Vec::new() };
        let states = self.nodes.live_states();
        let partitions = image.topics().flat_map(|topic| {
            let indexes = 0..topic.partitions.len() as i32;
            indexes.map(move |index| (topic, PartitionIndex(index)))
        });
        partitions
            .map(|(topic, partition)| PartitionLeader {
                topic: topic.name.to_string(),
                partition,
                leader: known_leader(&states, PartitionKey::new(topic.id, partition)),
            })
            .collect()
    }

    /// The names of all topics.
    pub fn topics(&self) -> Vec<String> {
        let image = self.nodes.latest_image();
        image.map_or_else(Vec::new, |image| image.topics().map(|topic| topic.name.to_string()).collect())
    }

    /// A node's counters by name. They go on over restarts.
    pub fn node_stats(&self, node: NodeId) -> Result<BTreeMap<String, u64>, ClusterError> {
        Ok(self.nodes.get(node)?.setup.counters.snapshot())
    }

    /// The counters of all nodes, added up.
    pub fn stats(&self) -> BTreeMap<String, u64> {
        let mut sum = BTreeMap::new();
        for record in self.nodes.all() {
            for (name, count) in record.setup.counters.snapshot() {
                *sum.entry(name).or_insert(0) += count;
            }
        }
        sum
    }

    /// The newest log lines of a node, oldest first. Empty if the process has a subscriber of its own.
    pub fn node_logs(&self, node: NodeId) -> Result<Vec<LogLine>, ClusterError> {
        Ok(self.nodes.get(node)?.setup.log.lines())
    }
}
