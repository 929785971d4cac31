//! Predicts whether the replicas that a removal or a reassignment moves fit on the disks of the nodes that receive them.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use chronik_wire::error_code::ErrorCode;
use chronik_wire::types::{NodeId, PartitionKey};

use crate::apply::reassignments;
use crate::command::{AlterReassignment, AlterReassignments};
use crate::controller_state::ControllerState;
use crate::image::MetaImage;
use crate::item_error::ItemError;
use crate::limits::RECEIVER_FREE_BYTES_MIN;

const MIB: u64 = 1 << 20;

/// What the live nodes have reported about their disks. The default value imposes no limit.
#[derive(Debug, Clone, Default)]
pub struct DiskUsage {
    /// The free space of each node that has a volume.
    pub free_bytes: BTreeMap<NodeId, u64>,
    pub replica_bytes: BTreeMap<(PartitionKey, NodeId), u64>,
    /// The live nodes that have not responded.
    pub unresponsive: BTreeSet<NodeId>,
}

/// A node that lacks the space for the replicas that it would receive.
#[derive(Debug, Clone, Copy)]
pub(super) struct Shortage {
    pub(super) node: NodeId,
    incoming_bytes: u64,
    free_bytes: u64,
}

impl Shortage {
    fn needed_bytes(self) -> u64 {
        self.incoming_bytes.saturating_add(RECEIVER_FREE_BYTES_MIN)
    }

    pub(super) fn missing_bytes(self) -> u64 {
        self.needed_bytes().saturating_sub(self.free_bytes)
    }
}

impl fmt::Display for Shortage {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            formatter,
            "node {} needs {} MiB of free disk space, of which {} MiB are for new replicas, but has {} MiB",
            self.node,
            self.needed_bytes().div_ceil(MIB),
            self.incoming_bytes.div_ceil(MIB),
            self.free_bytes / MIB
        )
    }
}

impl DiskUsage {
    /// Returns, for each of the requested reassignments, an error if a node that it adds lacks the space for all of them.
    pub fn check_reassignments(
        &self,
        image: &MetaImage,
        alter: &AlterReassignments,
    ) -> Vec<Result<(), ItemError>> {
        let mut state = ControllerState { image: image.clone(), cursor: 0 };
        reassignments::alter(&mut state, alter);
        let receivers = alter.partitions.iter().flat_map(|request| request.new_nodes(image)).collect();
        let mut shortages = self.shortages(&state.image, &receivers);
        shortages.retain(|shortage| shortage.incoming_bytes > 0);
        let check = |request: &AlterReassignment| {
            let added = request.new_nodes(image);
            shortages.iter().find(|shortage| added.contains(&shortage.node)).map_or(Ok(()), |shortage| {
                let message = format!(
                    "The reassignment would fill a disk: {shortage}. Free some space, or choose another node."
                );
                Err(ItemError::new(ErrorCode::INVALID_REPLICA_ASSIGNMENT, message))
            })
        };
        alter.partitions.iter().map(check).collect()
    }

    /// Returns those of `receivers` that cannot hold what they still have to copy in `image`. That includes the
    /// reassignments that were already in progress.
    pub(super) fn shortages(&self, image: &MetaImage, receivers: &BTreeSet<NodeId>) -> Vec<Shortage> {
        let shortage = |node: &NodeId| {
            let free_bytes = *self.free_bytes.get(node)?;
            Some(Shortage { node: *node, incoming_bytes: self.incoming_bytes(image, *node), free_bytes })
        };
        receivers.iter().filter_map(shortage).filter(|shortage| shortage.missing_bytes() > 0).collect()
    }

    fn incoming_bytes(&self, image: &MetaImage, node: NodeId) -> u64 {
        let added = image.partitions_on_node(node).filter(|(.., assignment)| {
            assignment.adding.contains(&node) && !assignment.removing.contains(&node)
        });
        let remaining = added.map(|(key, _, assignment)| {
            let size = |holder: &NodeId| self.replica_bytes.get(&(key, *holder)).copied().unwrap_or(0);
            assignment.replicas.iter().map(size).max().unwrap_or(0) - size(&node)
        });
        remaining.fold(0, u64::saturating_add)
    }
}

impl AlterReassignment {
    /// Returns the requested nodes that have no replica of the partition in `image`.
    pub fn new_nodes(&self, image: &MetaImage) -> Vec<NodeId> {
        let assignment = image.topic(&self.topic).and_then(|topic| topic.partition(self.partition));
        let is_new = |node: &NodeId| assignment.is_some_and(|known| !known.replicas.contains(node));
        self.replicas.iter().flatten().copied().filter(is_new).collect()
    }
}

/// Returns the nodes that are in a partition's target in `after` but not in `before`, which must differ only by the
/// draining of `leaving`.
pub(super) fn receivers(before: &MetaImage, after: &MetaImage, leaving: NodeId) -> BTreeSet<NodeId> {
    let mut receivers = BTreeSet::new();
    for (key, _, assignment) in before.partitions_on_node(leaving) {
        let (old, new) = (assignment.target_nodes(), after.assignment(key).map(|new| new.target_nodes()));
        receivers.extend(new.into_iter().flatten().filter(|node| !old.contains(node)));
    }
    receivers
}
