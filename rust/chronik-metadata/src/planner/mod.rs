//! Plans the reassignments that balance a cluster. A plan is a pure function of the nodes and the partitions.
//!
//! A plan is optimal for these goals, in order of priority:
//!
//! 1. The replicas of each partition are spread over the racks as evenly as possible.
//! 2. The nodes have replica counts that are as equal as possible.
//! 3. As few replicas as possible are copied.
//!
//! Among the resulting replicas, the preferred leaders are then spread as evenly as possible, with the fewest
//! changes. `solver` computes both steps.
//!
//! Tests: tests/planner.rs.

mod solver;

use std::collections::{BTreeMap, BTreeSet};

use chronik_wire::types::{NodeId, PartitionIndex};

use crate::limits;
use solver::{Demand, NodeSet};

/// The nodes that may hold replicas, with their racks. A node without a rack counts as a rack of its own.
pub type Nodes = BTreeMap<NodeId, Option<String>>;

/// A partition to plan for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Partition {
    pub topic: String,
    pub index: PartitionIndex,
    /// The current replicas, with the preferred leader first.
    pub replicas: Vec<NodeId>,
    /// The number of replicas that the partition must have afterwards.
    pub replication_factor: usize,
}

impl Partition {
    /// Checks that there is a node for each replica.
    ///
    /// # Errors
    /// [`PlanError::TooFewNodes`].
    pub fn check_fits(&self, nodes: &Nodes) -> Result<(), PlanError> {
        let (factor, nodes) = (self.replication_factor, nodes.len());
        if factor > nodes {
            return Err(PlanError::TooFewNodes {
                topic: self.topic.clone(),
                index: self.index,
                factor,
                nodes,
            });
        }
        Ok(())
    }
}

/// One planned reassignment.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Move {
    pub partition: Partition,
    /// The new replicas, with the preferred leader first.
    pub target: Vec<NodeId>,
}

impl Move {
    /// Returns the nodes that must copy the partition. There are none if only the preferred leader changes.
    pub fn added_nodes(&self) -> impl Iterator<Item = NodeId> + '_ {
        self.target.iter().copied().filter(|node| !self.partition.replicas.contains(node))
    }
}

/// Why no plan exists.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum PlanError {
    /// A partition needs more replicas than there are nodes.
    #[error(
        "partition {topic}/{index} has replication factor {factor}, but the number of available nodes is {nodes}; \
         start or add a node, or reassign the partition to fewer replicas"
    )]
    TooFewNodes { topic: String, index: PartitionIndex, factor: usize, nodes: usize },
    /// The cluster is larger than a chronik cluster can be.
    #[error("the cluster has {0} nodes, but the planner supports at most {max}", max = limits::BROKERS_MAX)]
    TooManyNodes(usize),
}

/// Returns the moves that balance `partitions` over `nodes`, in the order of `partitions`. Replicas on any
/// other node are moved away.
///
/// # Errors
/// [`PlanError`] if the replicas cannot be placed on `nodes`.
pub fn plan_rebalance(nodes: &Nodes, partitions: &[Partition]) -> Result<Vec<Move>, PlanError> {
    plan(nodes, partitions, |_| Freedom::Any)
}

/// Like [`plan_rebalance`], but does not move the partitions for which `is_fixed` is true. They still count toward the
/// balance, or the plan would make up for their replicas with moves that the next plan undoes.
///
/// # Errors
/// [`PlanError`] if the replicas of the other partitions cannot be placed on `nodes`.
pub fn plan_rebalance_around(
    nodes: &Nodes,
    partitions: &[Partition],
    is_fixed: impl Fn(&Partition) -> bool,
) -> Result<Vec<Move>, PlanError> {
    plan(nodes, partitions, |partition| if is_fixed(partition) { Freedom::Fixed } else { Freedom::Any })
}

/// Like [`plan_rebalance`], but only adds the missing replicas, and keeps the existing ones on `nodes`.
///
/// # Errors
/// [`PlanError`] if the replicas cannot be placed on `nodes`.
pub fn plan_growth(nodes: &Nodes, partitions: &[Partition]) -> Result<Vec<Move>, PlanError> {
    plan(nodes, partitions, |_| Freedom::Grow)
}

/// Like [`plan_rebalance`], but only adds or drops replicas of `topics` to reach their replication factors, and keeps
/// the preferred leaders on `nodes`. The other partitions do not change, but count toward the balance.
///
/// # Errors
/// [`PlanError`] if the replicas of `topics` cannot be placed on `nodes`.
pub fn plan_resize(
    nodes: &Nodes,
    partitions: &[Partition],
    topics: &BTreeSet<String>,
) -> Result<Vec<Move>, PlanError> {
    plan(
        nodes,
        partitions,
        |partition| {
            if topics.contains(&partition.topic) { Freedom::Resize } else { Freedom::Fixed }
        },
    )
}

/// What a plan may change about a partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Freedom {
    Any,
    /// Replicas may be added, and the preferred leader may change.
    Grow,
    /// Replicas may be either added or dropped.
    Resize,
    Fixed,
}

fn plan(
    nodes: &Nodes,
    partitions: &[Partition],
    freedom: impl Fn(&Partition) -> Freedom,
) -> Result<Vec<Move>, PlanError> {
    if nodes.len() > limits::BROKERS_MAX {
        return Err(PlanError::TooManyNodes(nodes.len()));
    }
    let is_movable = |partition: &&Partition| freedom(partition) != Freedom::Fixed;
    partitions.iter().filter(is_movable).try_for_each(|partition| partition.check_fits(nodes))?;
    let ids: Vec<NodeId> = nodes.keys().copied().collect();
    let position = |node: &NodeId| ids.binary_search(node).ok();
    let all: NodeSet = (0..ids.len()).collect();
    let racks = rack_members(nodes);
    let order = interleave_topics(partitions);

    let replica_demands = order.iter().map(|&index| {
        let partition = &partitions[index];
        let current: NodeSet = partition.replicas.iter().filter_map(position).collect();
        let (factor, existing) = (partition.replication_factor, current.iter().count());
        let leader = partition.replicas.first().and_then(position);
        let (count, pinned, allowed) = match freedom(partition) {
            Freedom::Any => (factor, NodeSet::default(), all),
            Freedom::Resize if factor < existing => (factor, leader.into_iter().collect(), current),
            Freedom::Grow | Freedom::Resize => (factor, current, all),
            Freedom::Fixed => (existing, current, current),
        };
        // Moving a follower instead of the preferred leader saves an election.
        Demand { count, current, pinned, favourite: leader.filter(|_| count > 1), allowed }
    });
    let replicas = solver::solve(&racks, replica_demands.collect());

    let leader_demands = order.iter().zip(&replicas).map(|(&index, &allowed)| {
        let current = partitions[index].replicas.iter().take(1).filter_map(position).collect();
        let pinned = match freedom(&partitions[index]) {
            Freedom::Any | Freedom::Grow => NodeSet::default(),
            Freedom::Resize | Freedom::Fixed => current,
        };
        Demand { count: 1, current, pinned, favourite: None, allowed }
    });
    let leaders = solver::solve(&racks, leader_demands.collect());

    let mut moves = BTreeMap::new();
    for ((index, replicas), leader) in order.into_iter().zip(replicas).zip(leaders) {
        let partition = &partitions[index];
        let mut target: Vec<usize> = replicas.iter().collect();
        target.sort_by_key(|&node| {
            let before = partition.replicas.iter().position(|replica| *replica == ids[node]);
            (!leader.contains(node), before.unwrap_or(usize::MAX))
        });
        let target: Vec<NodeId> = target.into_iter().map(|node| ids[node]).collect();
        if target != partition.replicas && is_movable(&partition) {
            moves.insert(index, Move { partition: partition.clone(), target });
        }
    }
    Ok(moves.into_values().collect())
}

/// Returns, for each node, the nodes of its rack.
fn rack_members(nodes: &Nodes) -> Vec<NodeSet> {
    let racks: Vec<_> = nodes.values().collect();
    let share_rack = |a: usize, b: usize| a == b || (racks[a].is_some() && racks[a] == racks[b]);
    (0..racks.len()).map(|a| (0..racks.len()).filter(|b| share_rack(a, *b)).collect()).collect()
}

/// Orders the partitions so that every prefix contains the same fraction of each topic. The solver moves
/// earlier partitions first, so a new node would otherwise get all its replicas from the first topics, which
/// may be idle.
fn interleave_topics(partitions: &[Partition]) -> Vec<usize> {
    /// 2^32 divided by the golden ratio. Its multiples are spread evenly, which staggers small topics.
    const PHASE_STEP: u32 = 0x9E37_79B9;
    let mut topics: BTreeMap<&str, Vec<usize>> = BTreeMap::new();
    for (index, partition) in partitions.iter().enumerate() {
        topics.entry(&partition.topic).or_default().push(index);
    }
    let mut order = Vec::with_capacity(partitions.len());
    for (number, indexes) in (0u32..).zip(topics.values()) {
        let phase = u64::from(number.wrapping_mul(PHASE_STEP));
        let fraction = |rank: u64| ((rank << u32::BITS) + phase) / indexes.len() as u64;
        order.extend((0..).zip(indexes).map(|(rank, index)| (fraction(rank), *index)));
    }
    order.sort_unstable();
    order.into_iter().map(|(_, index)| index).collect()
}
