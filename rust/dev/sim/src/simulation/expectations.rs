//! Conditions that must hold while an operator's action is the only fault in the cluster.

use std::collections::BTreeSet;

use chronik_wire::types::{NodeId, PartitionKey};

use super::servers::Servers;

/// Time between two checks of an expectation, in microseconds.
pub(super) const CHECK_INTERVAL_US: u64 = 50_000;

/// Minimum number of voters with which a group tolerates the loss of one.
const VOTERS_MIN: usize = 3;

/// An expectation that is checked repeatedly until its fault ends.
pub(super) enum Expectation {
    /// A node with a full disk transfers the leadership of the partitions that it led.
    TransfersLeadership { full: NodeId, still_led: BTreeSet<PartitionKey> },
    /// No group is left without a live majority while this node is down.
    KeepsMajority { down: NodeId },
}

impl Expectation {
    pub(super) fn for_full_disk(servers: &Servers, full: NodeId) -> Expectation {
        let image = servers.newest_image();
        // The internal topics may use the disk's reserve.
        let is_user_topic = |key: &PartitionKey| {
            let topic = image.as_ref().and_then(|image| image.topic_by_id(key.topic));
            topic.is_some_and(|topic| !topic.name.starts_with("__"))
        };
        let led = servers.partitions().into_iter().filter(|key| servers.leader(*key) == Some(full));
        Expectation::TransfersLeadership { full, still_led: led.filter(is_user_topic).collect() }
    }

    /// Whether the cluster is healthy enough to check an expectation: all nodes run on intact disks, and
    /// every group can lose a voter.
    pub(super) fn is_cluster_healthy(servers: &Servers) -> bool {
        let is_redundant = voters_by_group(servers).all(|(_, voters)| voters.len() >= VOTERS_MIN);
        servers.down_nodes().is_empty() && !servers.is_any_disk_corrupt() && is_redundant
    }

    /// Performs the periodic check, and returns the violation, if any.
    pub(super) fn check(&mut self, servers: &Servers) -> Option<String> {
        match self {
            Expectation::TransfersLeadership { full, still_led } => {
                // Retention may have freed space.
                let is_full = servers.get(*full).is_some_and(|server| server.disk.is_full());
                still_led.retain(|key| is_full && servers.leader(*key) == Some(*full));
                None
            }
            Expectation::KeepsMajority { down } => voters_by_group(servers).find_map(|(key, voters)| {
                let live = voters.iter().filter(|voter| *voter != down).count();
                (2 * live <= voters.len())
                    .then(|| format!("{key:?}: the voters became {voters:?} while node {down} was down"))
            }),
        }
    }

    /// Performs the final check when the fault ends, and returns the violation, if any.
    pub(super) fn check_at_end(&self) -> Option<String> {
        let Expectation::TransfersLeadership { full, still_led } = self else { return None };
        still_led.first().map(|key| format!("{key:?}: node {full} kept its leadership with a full disk"))
    }
}

/// Returns the voters of every group that has a leader, according to that leader.
fn voters_by_group(servers: &Servers) -> impl Iterator<Item = (PartitionKey, Vec<NodeId>)> {
    servers.partitions().into_iter().chain([PartitionKey::META]).filter_map(|key| {
        let host = servers.node(servers.leader(key)?)?.host_of(key).borrow();
        Some((key, host.replica(key)?.membership().voters.iter().map(|member| member.node).collect()))
    })
}
