//! Makes the plan of a rebalance, checks that the disks have space for it, and formats it.

use std::collections::{BTreeMap, BTreeSet};

use chronik_metadata::planner;
use chronik_wire::types::{NodeId, PartitionIndex};
use serde::Serialize;
use serde_json::{Value, json};

use super::resize::Resize;
use super::scope::{Scope, Snapshot};
use crate::client::Client;
use crate::console::Console;
use crate::error::{Error, Result};
use crate::partitions::{Partitions, Reassignments, TopicPartition};
use crate::storage::{Storages, read_storage, replica_size};
use crate::{format, limits};

/// The new replicas of the partitions that change.
type Targets = BTreeMap<TopicPartition, Vec<i32>>;

#[derive(Serialize)]
pub(super) struct Plan {
    /// Sorted by partition.
    pub(super) moves: Vec<Move>,
    nodes: Vec<NodeLoad>,
    leader_changes: usize,
}

#[derive(Serialize)]
pub(super) struct Move {
    #[serde(flatten)]
    pub(super) key: TopicPartition,
    replicas: Vec<i32>,
    pub(super) new_replicas: Vec<i32>,
    copy_to: Vec<i32>,
    bytes: i64,
}

#[derive(Serialize)]
struct NodeLoad {
    node: i32,
    rack: Option<String>,
    replicas: usize,
    new_replicas: usize,
    leaders: usize,
    new_leaders: usize,
}

/// The replicas and the leader of a partition, before and after the plan.
struct Placement<'a> {
    replicas: &'a [i32],
    new_replicas: &'a [i32],
    leader: i32,
    new_leader: i32,
}

impl Plan {
    pub(super) fn new(
        client: &mut Client,
        scope: &mut Scope,
        excluded: &[i32],
        resize: Option<&Resize>,
    ) -> Result<Plan> {
        let snapshot = scope.read(client, &Reassignments::new())?;
        check_excluded_nodes_exist(client, &snapshot, excluded)?;
        for node in
            nodes_of(client, &[&snapshot.movable]).into_iter().filter(|node| !client.is_running(*node))
        {
            client
                .console
                .notice(&format!("node {node} is down, so its replicas have to move to other nodes"))?;
        }
        let targets = choose_targets(client, &snapshot, excluded, resize)?;
        let mut storages = Storages::new();
        for node in nodes_of(client, &[]) {
            storages.insert(node, read_storage(client, node)?);
        }
        let placements = list_placements(&snapshot, &targets);
        let nodes = nodes_of(client, &[&snapshot.movable, &snapshot.other_topics]);
        let to_move = |(key, target): (&TopicPartition, &Vec<i32>)| {
            let partition = &snapshot.movable[key];
            Move {
                key: key.clone(),
                replicas: partition.replica_nodes.clone(),
                new_replicas: target.clone(),
                copy_to: target
                    .iter()
                    .copied()
                    .filter(|node| !partition.replica_nodes.contains(node))
                    .collect(),
                bytes: replica_size(&storages, partition.leader_id, key),
            }
        };
        let plan = Plan {
            moves: targets.iter().map(to_move).collect(),
            nodes: nodes
                .into_iter()
                .map(|node| NodeLoad::new(node, client.rack(node), &placements))
                .collect(),
            leader_changes: placements
                .iter()
                .filter(|placement| placement.leader != placement.new_leader)
                .count(),
        };
        plan.check_free_space(&storages)?;
        Ok(plan)
    }

    fn check_free_space(&self, storages: &Storages) -> Result {
        for (node, storage) in storages {
            let incoming = self.moves.iter().filter(|planned| planned.copy_to.contains(node));
            let incoming = incoming.map(|planned| planned.bytes).reduce(i64::saturating_add);
            if let Some(needed) = incoming.map(|bytes| bytes.saturating_add(limits::FREE_BYTES_MIN))
                && let Some(free) = storage.free_bytes.filter(|free| *free < needed)
            {
                return Err(Error::Failed(format!(
                    "cannot rebalance: node {node} needs {} of free disk space, but has {}; free some space, or use \
                     --exclude {node}",
                    format::size(needed),
                    format::size(free)
                )));
            }
        }
        Ok(())
    }

    pub(super) fn format(&self, console: &dyn Console) -> Result<Vec<String>> {
        let mut lines = Vec::new();
        if !self.moves.is_empty() {
            let with_size = |planned: &Move| {
                let mut row = json!(planned);
                row["size"] = json!(format::size(planned.bytes));
                row
            };
            let rows: Vec<Value> = self.moves.iter().map(with_size).collect();
            lines = console.format_table(
                &rows,
                &["topic", "partition", "replicas", "new_replicas", "copy_to", "size"],
            )?;
            lines.push(String::new());
        }
        let rows: Vec<Value> = self.nodes.iter().map(|node| json!(node)).collect();
        lines.extend(
            console.format_table(
                &rows,
                &["node", "rack", "replicas", "new_replicas", "leaders", "new_leaders"],
            )?,
        );
        let copies = || self.moves.iter().flat_map(|planned| planned.copy_to.iter().map(|_| planned.bytes));
        let mut summary = format!(
            "{} to move ({}), {} to change",
            format::count(copies().count(), "replica"),
            format::size(copies().sum::<i64>()),
            format::count(self.leader_changes, "leader")
        );
        let dropped = |planned: &Move| planned.replicas.len().saturating_sub(planned.new_replicas.len());
        if let deleted @ 1.. = self.moves.iter().map(dropped).sum::<usize>() {
            summary += &format!(", {} to delete", format::count(deleted, "replica"));
        }
        lines.extend([String::new(), summary]);
        Ok(lines)
    }
}

impl NodeLoad {
    fn new(node: i32, rack: Option<String>, placements: &[Placement]) -> NodeLoad {
        let count =
            |is_counted: &dyn Fn(&Placement) -> bool| placements.iter().filter(|row| is_counted(row)).count();
        NodeLoad {
            node,
            rack,
            replicas: count(&|placement| placement.replicas.contains(&node)),
            new_replicas: count(&|placement| placement.new_replicas.contains(&node)),
            leaders: count(&|placement| placement.leader == node),
            new_leaders: count(&|placement| placement.new_leader == node),
        }
    }
}

/// Returns the running nodes, and the nodes that have a replica of a partition in `groups`.
fn nodes_of(client: &Client, groups: &[&Partitions]) -> BTreeSet<i32> {
    let replicas =
        groups.iter().flat_map(|group| group.values()).flat_map(|partition| &partition.replica_nodes);
    client.nodes.keys().chain(replicas).copied().collect()
}

fn check_excluded_nodes_exist(client: &Client, snapshot: &Snapshot, excluded: &[i32]) -> Result {
    let known = nodes_of(client, &[&snapshot.movable, &snapshot.other_topics, &snapshot.stuck]);
    match excluded.iter().filter(|node| !known.contains(node)).min() {
        Some(node) => Err(Error::Usage(format!(
            "--exclude: unknown node {node}; the nodes are {}",
            format::join(known, ", ")
        ))),
        None => Ok(()),
    }
}

fn choose_targets(
    client: &Client,
    snapshot: &Snapshot,
    excluded: &[i32],
    resize: Option<&Resize>,
) -> Result<Targets> {
    let available = client.nodes.values().filter(|broker| !excluded.contains(&broker.node_id));
    let nodes: planner::Nodes =
        available.map(|broker| (NodeId(broker.node_id), broker.rack.clone())).collect();
    let mut partitions = Vec::new();
    let stuck = snapshot.stuck.iter().filter(|_| resize.is_none());
    for (key, partition) in snapshot.movable.iter().chain(&snapshot.other_topics).chain(stuck) {
        let resize = resize.filter(|resize| resize.topics.contains(&key.topic));
        partitions.push(planner::Partition {
            topic: key.topic.clone(),
            index: PartitionIndex(key.partition),
            replicas: partition.replica_nodes.iter().copied().map(NodeId).collect(),
            replication_factor: resize.map_or(partition.replica_nodes.len(), |resize| resize.factor),
        });
    }
    let moves = match resize {
        Some(resize) => {
            resize.check_fits(nodes.len())?;
            planner::plan_resize(&nodes, &partitions, &resize.topics)
        }
        None => planner::plan_rebalance_around(&nodes, &partitions, |partition| {
            snapshot.stuck.contains_key(&TopicPartition::new(&partition.topic, partition.index.0))
        }),
    };
    let moves = moves.map_err(|error| Error::Failed(format!("cannot rebalance: {error}")))?;
    let to_entry = |planner::Move { partition, target }| {
        let key = TopicPartition { topic: partition.topic, partition: partition.index.0 };
        (key, target.iter().map(|node| node.0).collect())
    };
    Ok(moves.into_iter().map(to_entry).collect())
}

fn list_placements<'a>(snapshot: &'a Snapshot, targets: &'a Targets) -> Vec<Placement<'a>> {
    let mut placements = Vec::new();
    for (key, partition) in snapshot.movable.iter().chain(&snapshot.other_topics) {
        let (replicas, leader) = (&partition.replica_nodes, partition.leader_id);
        let new_replicas = targets.get(key).unwrap_or(replicas);
        let elected = new_replicas.first().filter(|_| snapshot.movable.contains_key(key));
        placements.push(Placement {
            replicas,
            new_replicas,
            leader,
            new_leader: *elected.unwrap_or(&leader),
        });
    }
    placements
}
