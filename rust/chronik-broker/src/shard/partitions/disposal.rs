//! Decides what happens to a replica directory that no replica uses. It is deleted only for a [`DeletionReason`],
//! and is set aside otherwise.

use std::fmt;

use chronik_log::{ReplicaId, SetAsideReason, Term};
use chronik_metadata::MetaImage;
use chronik_mutants::{Mutant, is_injected};
use chronik_wire::types::NodeId;

/// Why a directory may be deleted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum DeletionReason {
    NoRecords,
    TopicDeleted,
    FullyReplicated,
}

impl fmt::Display for DeletionReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            DeletionReason::NoRecords => "they have no records",
            DeletionReason::TopicDeleted => "their topics were deleted",
            DeletionReason::FullyReplicated => "their partitions are fully replicated without them",
        })
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Disposal {
    /// The metadata assigns the replica to this node.
    InUse,
    Delete(DeletionReason),
    SetAside(SetAsideReason),
}

/// What is known about a directory, apart from the metadata.
#[derive(Debug, Clone, Copy)]
pub(super) struct Evidence {
    pub(super) marker: Option<SetAsideReason>,
    pub(super) has_records: bool,
    /// The Raft term of the log. It is needed only if the partition has had an unclean election.
    pub(super) term: Term,
    /// Whether all assigned replicas were found to run, vote and have applied the replica's removal.
    pub(super) is_fully_replicated: bool,
}

/// `image` must contain the registration of this incarnation of `node`.
pub(super) fn decide(
    image: &MetaImage,
    node: NodeId,
    (key, generation): ReplicaId,
    evidence: Evidence,
) -> Disposal {
    let assignment = image.assignment(key);
    if assignment.and_then(|known| known.member(node)).is_some_and(|own| own.generation == generation) {
        return Disposal::InUse;
    }
    if !evidence.has_records {
        return Disposal::Delete(DeletionReason::NoRecords);
    }
    let assignment = match (assignment, evidence.marker) {
        (_, Some(reason @ SetAsideReason::Diverged))
        | (None, Some(reason @ SetAsideReason::UnknownTopic)) => {
            return Disposal::SetAside(reason);
        }
        (None, _) => return Disposal::Delete(DeletionReason::TopicDeleted),
        (Some(assignment), _) => assignment,
    };
    // A log with the survivor's generation but an earlier term is from the disk that the node had before.
    let missed_election = assignment.unclean_election.is_some_and(|election| {
        election.fences(node, generation)
            || (election.is_survivor(node, generation) && evidence.term.0 < election.term)
    });
    if missed_election && !is_injected(Mutant::ReplacedDataDeleted) {
        Disposal::SetAside(SetAsideReason::Diverged)
    } else if evidence.is_fully_replicated || is_injected(Mutant::ReplacedDataDeleted) {
        Disposal::Delete(DeletionReason::FullyReplicated)
    } else {
        Disposal::SetAside(SetAsideReason::Replaced)
    }
}
