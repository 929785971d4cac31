//! Finds the partitions that cannot recover from the loss of one disk.
//!
//! A disk is *lost* when its node restarts with an empty data directory. The node has then forgotten its
//! votes and acknowledgements, so it must not act as the same Raft members again. (For a disk that was
//! restored from an older copy, see `rollback`.) If node 3 of three loses its disk, it recovers as follows:
//!
//! 1. The empty disk gets a new `DirectoryId`. The node receives the list of initial members from a peer and
//!    finds another disk under its id (see `bootstrap`).
//! 2. Its replicas start unadmitted: they replicate and serve reads, but do not vote or count toward a
//!    quorum. Every write now needs both other nodes.
//! 3. The node sends `ReadmitBroker` to the controller: immediately if it was started with
//!    `--auto-readmit always` (see `registration`), or when that is safe (see `api::health::readmission`).
//!    `chronik-server repair` can request either (see `api::admin::repair`).
//!    The controller assigns a new generation to each replica that was on the lost disk.
//! 4. Each Raft group replaces the lost member with the new one, which votes once it has caught up.
//!
//! Step 4 is a membership change, which the remaining replicas must commit. With fewer than three replicas
//! they are not a majority, so the partition stays offline.

use chronik_metadata::removal::PartitionList;
use chronik_metadata::{Assignment, Member, MetaImage};
use chronik_wire::types::NodeId;

/// The smallest replication factor at which a majority remains after one replica is lost.
const REPLICAS_MIN: usize = 3;

/// Whether the other replicas of a partition can replace the replica on `node` after that node has lost its
/// disk.
pub fn survives_lost_disk(assignment: &Assignment, node: NodeId) -> bool {
    assignment.adding.contains(&node) || assignment.original_replicas().len() >= REPLICAS_MIN
}

/// Returns a warning that lists the partitions that stay offline after `node` is readmitted with a new disk,
/// or `None` if there are none. `was_lost` returns whether a replica of the node was on the old disk.
///
/// These partitions are not restarted empty, because that would reuse acknowledged offsets for different
/// records.
pub fn lost_disk_warning(
    image: &MetaImage,
    node: NodeId,
    was_lost: impl Fn(&Member) -> bool,
) -> Option<String> {
    let mut offline = PartitionList::default();
    for (key, topic, assignment) in image.partitions_on_node(node) {
        if assignment.member(node).is_some_and(&was_lost) && !survives_lost_disk(assignment, node) {
            offline.push(&topic.name, key);
        }
    }
    (!offline.is_empty()).then(|| {
        format!(
            "node {node} is readmitted, but {offline} cannot recover: with a replication factor below \
             {REPLICAS_MIN}, no majority is left without the lost disk; rebuild them with \
             `chronik-server repair`"
        )
    })
}
