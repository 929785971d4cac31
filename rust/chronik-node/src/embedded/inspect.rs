//! The methods of `Cluster` that only query it: addresses, leaders, credentials, counters, logs and the
//! timeline.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use chronik_wire::types::{NodeId, PartitionIndex, PartitionKey};

use super::Cluster;
use super::error::ClusterError;
use super::node_record::RunState;
use super::nodes::known_leader;
use super::topics::{await_leader, election_wait_label};
use crate::client_security::{CertificateFlaw, PemKeyPair};
use crate::telemetry::logs::LogLine;

/// A node's identity, addresses and current state.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NodeInfo {
    pub id: NodeId,
    pub rack: String,
    /// The host name or address to which the node's listeners are bound.
    pub host: String,
    /// The port of the default Kafka listener.
    pub port: u16,
    /// The port of the pinned listener, on which this node serves reads from its own replicas.
    pub pinned_port: u16,
    /// The URL at which only this node serves the Schema Registry, if the registry is on.
    pub schema_registry_url: Option<String>,
    /// Whether the node is running. A frozen node counts as running.
    pub running: bool,
    pub frozen: bool,
    /// Whether the node is running on an admitted disk: the one that it was bootstrapped or joined with, or
    /// one that has been readmitted since. A node on any other disk has no vote.
    pub has_vote: bool,
}

/// A partition and its leader.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PartitionLeader {
    pub topic: String,
    pub partition: PartitionIndex,
    /// `None` if no leader is known or the leader is not alive.
    pub leader: Option<NodeId>,
}

impl Cluster {
    /// Returns the URL of the web UI, or `None` if the cluster has no HTTP listener.
    pub fn http_url(&self) -> Option<String> {
        self.http.lock().as_ref().map(|listener| listener.url().to_owned())
    }

    /// Returns the URL at which any node serves the Schema Registry, or `None` if the registry is off.
    pub fn schema_registry_url(&self) -> Option<String> {
        self.runner.registry.cluster_url()
    }

    /// Restarts the timeline, the cluster's event history, at the current time. Of the earlier events, it
    /// keeps only the current node states and leaders.
    pub fn restart_timeline(&self) {
        if let Some(timeline) = &self.context.timeline {
            timeline.reset(self.context.clock.now_us());
        }
    }

    /// Returns the timeline's events as JSON lines, or `None` if the timeline is disabled. Also works after
    /// the cluster has stopped.
    pub fn timeline_events(&self) -> Option<String> {
        Some(self.context.timeline.as_ref()?.to_json_lines(self.context.clock.now_us()))
    }

    /// Returns the CA certificate that clients must trust, in PEM format.
    ///
    /// # Errors
    /// The cluster does not use TLS, or uses a key store from its configuration.
    pub fn ca_certificate(&self) -> Result<String, ClusterError> {
        self.access.ca_certificate()
    }

    /// Returns the revocation list of the cluster's CA in PEM format.
    pub fn revocation_list(&self) -> Result<String, ClusterError> {
        self.access.revocation_list()
    }

    /// Issues a client certificate for `user`.
    ///
    /// # Errors
    /// As for [`Cluster::ca_certificate`].
    pub fn issue_client_certificate(
        &self,
        user: &str,
        flaw: CertificateFlaw,
    ) -> Result<PemKeyPair, ClusterError> {
        self.access.issue_client_certificate(user, flaw)
    }

    /// Issues an OAUTHBEARER token for `user` that is valid for `lifetime_ms` on the broker clock. A negative
    /// lifetime yields an expired token.
    ///
    /// # Errors
    /// The cluster does not use SASL, or uses a key set from its configuration.
    pub fn issue_token(&self, user: &str, lifetime_ms: i64) -> Result<String, ClusterError> {
        let now_ms = self.context.clock.wall_ms();
        self.access.issue_token(
            user,
            now_ms.min(now_ms.saturating_add(lifetime_ms)),
            now_ms.saturating_add(lifetime_ms),
        )
    }

    /// Returns `host:port` of every node, including nodes that are down, separated by commas.
    pub fn bootstrap_servers(&self) -> String {
        let servers: Vec<String> = self
            .nodes
            .all()
            .iter()
            .map(|record| format!("{}:{}", record.host, record.addresses.default_listener.port()))
            .collect();
        servers.join(",")
    }

    /// Returns the ids of all nodes in ascending order.
    pub fn node_ids(&self) -> Vec<NodeId> {
        self.nodes.ids()
    }

    /// Returns a node's addresses and current state.
    pub fn node(&self, node: NodeId) -> Result<NodeInfo, ClusterError> {
        let record = self.nodes.get(node)?;
        let (running, frozen, has_vote) = match &*record.lock_run_state() {
            RunState::Running { frozen, state } => (true, *frozen, state.membership.has_vote()),
            RunState::Down(_) => (false, false, false),
        };
        Ok(NodeInfo {
            id: node,
            rack: record.rack.clone(),
            host: record.host.clone(),
            port: record.addresses.default_listener.port(),
            pinned_port: record.addresses.pinned.port(),
            schema_registry_url: self.runner.registry.node_url(node),
            running,
            frozen,
            has_vote,
        })
    }

    /// Returns the leader of a partition. Waits for an election that is in progress.
    pub fn leader(&self, topic: &str, partition: i32) -> Result<NodeId, ClusterError> {
        let (key, _) = self.nodes.find_partition(topic, partition)?;
        await_leader(&self.shards, &self.nodes, key, &election_wait_label(topic, partition))
    }

    /// Returns the nodes that hold the partition's replicas, except the leader, in ascending order.
    pub fn followers(&self, topic: &str, partition: i32) -> Result<Vec<NodeId>, ClusterError> {
        let (_, mut replicas) = self.nodes.find_partition(topic, partition)?;
        let leader = self.leader(topic, partition)?;
        replicas.retain(|node| *node != leader);
        replicas.sort();
        Ok(replicas)
    }

    /// Returns the leader of the metadata group. Waits for an election that is in progress.
    pub fn controller(&self) -> Result<NodeId, ClusterError> {
        await_leader(&self.shards, &self.nodes, PartitionKey::META, "the election of a controller")
    }

    /// Returns every partition of every topic with its currently known leader. Does not wait for elections.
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

    /// Returns the names of all topics.
    pub fn topics(&self) -> Vec<String> {
        let image = self.nodes.latest_image();
        image.map_or_else(Vec::new, |image| image.topics().map(|topic| topic.name.to_string()).collect())
    }

    /// Returns the other topics whose names differ from `name` only in case and in the separators `.`, `_` and `-`.
    pub fn topics_spelt_like(&self, name: &str) -> Vec<String> {
        const SEPARATORS: [char; 3] = ['.', '_', '-'];
        let Some(image) = self.nodes.latest_image() else { return Vec::new() };
        let letters: Vec<char> = name.chars().filter(|letter| !SEPARATORS.contains(letter)).collect();
        // Only spellings with which an existing name begins are extended, so other topics cost nothing.
        let (mut found, mut pending) = (Vec::new(), vec![(String::new(), 0)]);
        while let Some((prefix, used)) = pending.pop() {
            let first = image.topics_from(&prefix).next();
            let Some(first) = first.filter(|topic| topic.name.starts_with(&prefix)) else { continue };
            pending.extend(SEPARATORS.map(|separator| (format!("{prefix}{separator}"), used)));
            if let Some(letter) = letters.get(used) {
                let cases = BTreeSet::from([letter.to_ascii_lowercase(), letter.to_ascii_uppercase()]);
                pending.extend(cases.into_iter().map(|case| (format!("{prefix}{case}"), used + 1)));
            } else if *first.name == *prefix && prefix != name {
                found.push(prefix);
            }
        }
        found
    }

    /// Returns a node's counters by name. A restart does not reset them.
    pub fn node_stats(&self, node: NodeId) -> Result<BTreeMap<String, u64>, ClusterError> {
        Ok(self.nodes.get(node)?.setup.counters.snapshot())
    }

    /// Returns the counters summed over all nodes.
    pub fn stats(&self) -> BTreeMap<String, u64> {
        let mut sum = BTreeMap::new();
        for record in self.nodes.all() {
            for (name, count) in record.setup.counters.snapshot() {
                *sum.entry(name).or_insert(0) += count;
            }
        }
        sum
    }

    /// Returns the most recent log lines of a node from the Unix time `since_ms` on, oldest first. The result is empty
    /// if the process had already installed its own `tracing` subscriber.
    pub fn node_logs(&self, node: NodeId, since_ms: i64) -> Result<Vec<LogLine>, ClusterError> {
        Ok(self.nodes.get(node)?.setup.log.lines_since(since_ms))
    }

    /// Discards the log lines of all nodes.
    pub fn clear_logs(&self) {
        self.nodes.all().iter().for_each(|record| record.setup.log.clear());
    }

    /// Returns a position for the next call, and the topics that may have been created, deleted or written to since
    /// the call that returned `position`. The list is `None` if any topic may have changed, as it is for position 0.
    ///
    /// # Errors
    /// Every node is stopped or frozen.
    pub fn topics_changed_since(&self, position: u64) -> Result<(u64, Option<Vec<String>>), ClusterError> {
        let mut changes = self.topic_changes.lock();
        let image = self.nodes.latest_image().ok_or(ClusterError::NoLiveNode)?;
        let records = self.nodes.all();
        let running = records.iter().filter_map(|record| match &*record.lock_run_state() {
            RunState::Running { state, .. } => Some(Arc::clone(state)),
            RunState::Down(_) => None,
        });
        changes.update(image, &running.collect::<Vec<_>>());
        Ok((changes.end, changes.since(position)))
    }
}
