//! Chooses the next reassignments that the controller starts by itself. These functions are pure.

use std::collections::{BTreeMap, BTreeSet};

use chronik_metadata::planner::{self, Move, Nodes, Partition};
use chronik_metadata::{Assignment, MetaImage, Topic};
use chronik_wire::messages::describe_log_dirs::DescribeLogDirsResult;
use chronik_wire::types::{NodeId, PartitionKey};

use crate::limits;
use crate::shard::coordinators::topics::InternalTopic;
use crate::state::config::BrokerConfig;

/// What is running, according to the controller's view.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Availability {
    pub(super) nodes: Nodes,
    /// The partitions that cannot move because they have no leader.
    pub(super) leaderless: BTreeSet<PartitionKey>,
}

/// Planned moves, and the first reason why others are impossible.
#[derive(Debug, Default)]
pub(super) struct Batch {
    pub(super) moves: Vec<Move>,
    pub(super) obstacle: Option<String>,
}

fn to_partition(topic: &Topic, key: PartitionKey, assignment: &Assignment) -> Partition {
    let replicas: Vec<NodeId> = assignment.target_members().map(|member| member.node).collect();
    let replication_factor = replicas.len() + assignment.vacancies().count();
    Partition { topic: topic.name.to_string(), index: key.partition, replicas, replication_factor }
}

/// Plans the replicas that the internal topics lack because they were created when the cluster was smaller.
pub(super) fn grow_internal_topics(image: &MetaImage, config: &BrokerConfig, nodes: &Nodes) -> Vec<Move> {
    let mut partitions = Vec::new();
    for (topic, configured) in InternalTopic::configured_replication_factors(image, config) {
        let replication_factor = configured.min(nodes.len());
        let can_grow = |(_, assignment): &(PartitionKey, &Assignment)| {
            assignment.replication_factor() < replication_factor
                && !assignment.is_reassigning()
                && assignment.replicas.iter().all(|node| nodes.contains_key(node))
        };
        for (key, assignment) in topic.keyed_partitions().filter(can_grow) {
            partitions.push(Partition { replication_factor, ..to_partition(topic, key, assignment) });
        }
    }
    if partitions.is_empty() {
        return Vec::new();
    }
    let mut moves = planner::plan_growth(nodes, &partitions).expect("no factor exceeds the number of nodes");
    moves.truncate(limits::BALANCE_PARTITIONS_PER_COMMAND_MAX);
    moves
}

/// Plans the balancing of all partitions that can move, with the replicas of dead nodes first. Plans nothing
/// while a reassignment is making progress; one that waits for a dead node is replaced.
pub(super) fn plan_balance(image: &MetaImage, Availability { nodes, leaderless }: &Availability) -> Batch {
    let is_intact = |partition: &Partition| partition.replicas.iter().all(|node| nodes.contains_key(node));
    let (mut partitions, mut fixed, mut obstacle) = (Vec::new(), BTreeSet::new(), None);
    for topic in image.topics() {
        for (key, assignment) in topic.keyed_partitions() {
            let partition = to_partition(topic, key, assignment);
            if leaderless.contains(&key) {
                if !is_intact(&partition) {
                    let name = format!("{}/{}", topic.name, key.partition);
                    obstacle.get_or_insert(format!(
                        "partition {name} has no leader; start a majority of its replicas"
                    ));
                }
                fixed.insert((&*topic.name, key.partition));
            } else if assignment.is_reassigning() && is_intact(&partition) {
                return Batch::default();
            } else if let Err(error) = partition.check_fits(nodes) {
                obstacle.get_or_insert_with(|| error.to_string());
                fixed.insert((&*topic.name, key.partition));
            }
            partitions.push(partition);
        }
    }
    let is_fixed = |partition: &Partition| fixed.contains(&(&*partition.topic, partition.index));
    let mut moves =
        planner::plan_rebalance_around(nodes, &partitions, is_fixed).expect("every movable partition fits");
    moves.sort_by_key(|planned| is_intact(&planned.partition));
    Batch { moves, obstacle }
}

impl Batch {
    /// Keeps the first moves for which the receiving nodes have disk space. Moves that only change the preferred
    /// leader are kept once nothing is left to copy, because they assume that all copies have been made.
    pub(super) fn limit_to_next_step(&mut self, disks: &BTreeMap<NodeId, DescribeLogDirsResult>) {
        let copies_data = |planned: &Move| planned.added_nodes().next().is_some();
        if !self.moves.iter().any(copies_data) {
            return self.moves.truncate(limits::BALANCE_PARTITIONS_PER_COMMAND_MAX);
        }
        let sizes = largest_replica_sizes(disks);
        // A node without a disk reports -1.
        let free = |disk: &DescribeLogDirsResult| u64::try_from(disk.usable_bytes).unwrap_or(u64::MAX);
        let mut free_bytes: BTreeMap<NodeId, u64> =
            disks.iter().map(|(node, disk)| (*node, free(disk))).collect();
        for planned in std::mem::take(&mut self.moves).into_iter().filter(copies_data) {
            let Partition { topic, index, .. } = &planned.partition;
            let bytes = sizes.get(&(topic.as_str(), index.0)).copied().unwrap_or(0);
            let lacks_space = |node: &NodeId| {
                free_bytes.get(node).is_none_or(|free| *free < bytes + limits::BALANCE_FREE_BYTES_MIN)
            };
            let full_node = planned.added_nodes().find(lacks_space);
            if let Some(node) = full_node {
                let reason = || {
                    format!("node {node} has no disk space for partition {topic}/{index}; free some space")
                };
                self.obstacle.get_or_insert_with(reason);
            } else if self.moves.len() < limits::BALANCE_MOVES_MAX {
                for node in planned.added_nodes() {
                    free_bytes.entry(node).and_modify(|free| *free -= bytes);
                }
                self.moves.push(planned);
            }
        }
    }
}

fn largest_replica_sizes(disks: &BTreeMap<NodeId, DescribeLogDirsResult>) -> BTreeMap<(&str, i32), u64> {
    let mut sizes = BTreeMap::new();
    for topic in disks.values().flat_map(|disk| &disk.topics) {
        for replica in &topic.partitions {
            let size = sizes.entry((topic.name.as_str(), replica.partition_index)).or_insert(0);
            *size = u64::try_from(replica.partition_size).unwrap_or(0).max(*size);
        }
    }
    sizes
}

#[cfg(test)]
mod tests {
    use chronik_wire::messages::describe_log_dirs::{DescribeLogDirsPartition, DescribeLogDirsTopic};
    use chronik_wire::types::PartitionIndex;

    use super::*;

    /// Returns the next step of moving 100 partitions of 1,000 bytes to a node with this much space to spare.
    fn next_step(spare_bytes: i64) -> Batch {
        let (from, to) = (NodeId(1), NodeId(2));
        let moves = (0..100).map(PartitionIndex).map(|index| Move {
            partition: Partition {
                topic: "t".to_owned(),
                index,
                replicas: vec![from],
                replication_factor: 1,
            },
            target: vec![to],
        });
        let replica = |partition_index| DescribeLogDirsPartition {
            partition_index,
            partition_size: 1_000,
            ..Default::default()
        };
        let topics =
            vec![DescribeLogDirsTopic { name: "t".to_owned(), partitions: (0..100).map(replica).collect() }];
        let usable_bytes = limits::BALANCE_FREE_BYTES_MIN as i64 + spare_bytes;
        let mut batch = Batch { moves: moves.collect(), obstacle: None };
        batch.limit_to_next_step(&BTreeMap::from([
            (from, DescribeLogDirsResult { topics, ..Default::default() }),
            (to, DescribeLogDirsResult { usable_bytes, ..Default::default() }),
        ]));
        batch
    }

    #[test]
    fn a_step_is_limited_by_the_batch_size_and_the_free_disk_space() {
        assert_eq!(next_step(1 << 30).moves.len(), limits::BALANCE_MOVES_MAX);
        let Batch { moves, obstacle } = next_step(2_999);
        assert_eq!(moves.len(), 2);
        assert_eq!(obstacle.as_deref(), Some("node 2 has no disk space for partition t/2; free some space"));
    }
}
