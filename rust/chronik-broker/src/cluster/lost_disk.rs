//! Finds the partitions that cannot recover from the loss of one disk.

use chronik_metadata::removal::PartitionList;
use chronik_metadata::{Assignment, Member, MetaImage};
use chronik_wire::types::NodeId;

/// The fewest replicas of which the others form a majority when one is lost.
const REPLICAS_MIN: usize = 3;

/// Whether the other replicas of a partition can replace the one that `node` has lost.
pub fn survives_lost_disk(assignment: &Assignment, node: NodeId) -> bool {
    assignment.adding.contains(&node) || assignment.original_replicas().len() >= REPLICAS_MIN
}

/// Describes the partitions that stay offline after `node` is readmitted with a new disk, if there are any. `was_lost`
/// tells whether the node's replica of a partition was on the old disk.
///
/// They are not restarted empty, because that would assign acknowledged offsets to other records.
pub fn lost_disk_warning(
    image: &MetaImage,
    node: NodeId,
    was_lost: impl Fn(&Member) -> bool,
) -> Option<String> {
    let mut offline = PartitionList::default();
    for (key, topic, assignment) in image.partitions_of(node) {
        if assignment.member(node).is_some_and(&was_lost) && !survives_lost_disk(assignment, node) {
            offline.push(&topic.name, key);
        }
    }
    (!offline.is_empty()).then(|| {
        format!(
            "node {node} is readmitted, but {offline} cannot recover: with a replication factor below \
             {REPLICAS_MIN}, no majority is left without the lost disk; delete the affected topics and create them again"
        )
    })
}
