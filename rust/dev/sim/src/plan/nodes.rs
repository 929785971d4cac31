//! Derives the configuration of the nodes from a plan.

use std::collections::BTreeMap;

use chronik_broker::{Profile, ProfileError};
use chronik_wire::types::NodeId;

use super::{Balancing, ClusterPlan};

/// Number of partitions of the offsets topic and of the transaction state topic.
const COORDINATOR_PARTITIONS: u64 = 2;
/// Minimum segment size of the coordinator topics, in bytes. It is large enough for one group record.
const COORDINATOR_SEGMENT_BYTES_MIN: u64 = 2_000;
/// Interval between retention checks, in milliseconds.
const RETENTION_CHECK_MS: u64 = 5_000;

impl ClusterPlan {
    /// Returns the names and values in [`ClusterPlan::settings`].
    pub(crate) fn drawn_settings(&self) -> impl Iterator<Item = (&str, &str)> {
        self.settings
            .iter()
            .map(|setting| setting.split_once('=').expect("a setting has the form name=value"))
    }

    /// Returns the value of a drawn setting.
    pub(crate) fn setting<T: std::str::FromStr>(&self, name: &str) -> Option<T> {
        self.drawn_settings().find(|(drawn, _)| *drawn == name)?.1.parse().ok()
    }

    /// Returns the timers of the nodes.
    pub(crate) fn profile(&self) -> Profile {
        self.try_profile().expect("the timers of the plan are valid")
    }

    /// Scales a shipped profile to the plan's Raft tick, and applies the settings to it.
    pub(super) fn try_profile(&self) -> Result<Profile, ProfileError> {
        let shipped = if self.server_timers { Profile::SERVER } else { Profile::TEST };
        let scaled = Profile {
            tick_ms: self.tick_ms,
            peer_heartbeat_ms: shipped.peer_heartbeat_ms * self.tick_ms / shipped.tick_ms,
            peer_timeout_ms: shipped.peer_timeout_ms * self.tick_ms / shipped.tick_ms,
            retention_check_ms: RETENTION_CHECK_MS,
            ..shipped
        };
        scaled.with_config(&self.broker_config(NodeId(1)))
    }

    /// Returns the broker configuration. The coordinator topics have few partitions, so that groups and
    /// transactions share them, and session timeouts are short enough to expire within a schedule.
    pub(crate) fn broker_config(&self, id: NodeId) -> BTreeMap<String, String> {
        let segment_bytes = self.segment_bytes.max(COORDINATOR_SEGMENT_BYTES_MIN);
        // Replicate to every node, like all other topics, because two of five nodes may lose their disks.
        let replicas = self.nodes as u64;
        let settings = [
            ("offsets.topic.num.partitions", COORDINATOR_PARTITIONS),
            ("offsets.topic.replication.factor", replicas),
            ("offsets.topic.segment.bytes", segment_bytes),
            ("transaction.state.log.num.partitions", COORDINATOR_PARTITIONS),
            ("transaction.state.log.replication.factor", replicas),
            ("transaction.state.log.segment.bytes", segment_bytes),
            ("group.initial.rebalance.delay.ms", 100),
            ("group.min.session.timeout.ms", 100),
            ("group.consumer.session.timeout.ms", 1_500),
            ("group.consumer.min.session.timeout.ms", 100),
            ("group.consumer.heartbeat.interval.ms", 300),
            ("group.consumer.min.heartbeat.interval.ms", 100),
        ];
        // Anonymous clients are super users, so the authorizer restricts only authenticated clients.
        let authorizer = ("authorizer.class.name".to_owned(), "StandardAuthorizer".to_owned());
        let super_users = ("super.users".to_owned(), "User:ANONYMOUS".to_owned());
        let mut config: BTreeMap<_, _> = settings
            .into_iter()
            .map(|(key, value)| (key.to_owned(), value.to_string()))
            .chain([authorizer, super_users])
            .collect();
        if let Some(balancing) = self.balancing {
            let balances_replicas = balancing == Balancing::LeadersAndReplicas;
            config.insert("leader.imbalance.check.interval.seconds".to_owned(), "2".to_owned());
            config.insert("chronik.auto.replica.rebalance.enable".to_owned(), balances_replicas.to_string());
            // Some outages are longer, so that replicas leave a node that then returns.
            config.insert("chronik.dead.node.timeout.ms".to_owned(), "3000".to_owned());
        }
        if self.misconfigured_node == Some(id.0) {
            config.insert("log.retention.ms".to_owned(), "1".to_owned());
        }
        if self.scrubs {
            // A node scrubs only if it has a data directory.
            config.insert("log.dirs".to_owned(), "/data".to_owned());
            config.insert("chronik.scrub.interval.ms".to_owned(), "1000".to_owned());
        }
        config.extend(self.drawn_settings().map(|(name, value)| (name.to_owned(), value.to_owned())));
        config
    }
}
