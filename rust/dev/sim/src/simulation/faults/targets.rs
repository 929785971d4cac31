//! Resolves the target of a fault to nodes and links.

use chronik_wire::types::{NodeId, PartitionKey};

use crate::network::Link;
use crate::plan::{CutShape, FaultKind, Target};
use crate::simulation::servers::Servers;

/// Returns the nodes that a fault would affect now.
pub(super) fn victims_of(servers: &Servers, kind: &FaultKind) -> Vec<NodeId> {
    let target = match kind {
        FaultKind::Crash { target, .. }
        | FaultKind::Pause { target }
        | FaultKind::SlowDisk { target, .. }
        | FaultKind::StallDisk { target }
        | FaultKind::SlowNode { target, .. }
        | FaultKind::FullDisk { target, .. }
        | FaultKind::Silence { target }
        | FaultKind::NoDescriptors { target, .. }
        | FaultKind::BadIndexFiles { target, .. }
        | FaultKind::SyncError { target, .. }
        | FaultKind::BadDisk { target, .. }
        | FaultKind::BitFlip { target }
        | FaultKind::Rot { target, .. }
        | FaultKind::CloneNode { target, .. }
        | FaultKind::Unmount { target, .. }
        | FaultKind::LoseUnsynced { target }
        | FaultKind::Wipe { target, .. }
        | FaultKind::Delete { target, .. }
        | FaultKind::ClockJump { target, .. } => Some(*target),
        FaultKind::Cut { shape } | FaultKind::Bottleneck { shape, .. } => match shape {
            CutShape::Isolate(target) | CutShape::Deaf(target) | CutShape::Mute(target) => Some(*target),
            CutShape::Bridge(id) => Some(Target::Node(*id)),
            CutShape::Pair(one, other) | CutShape::OneWay(one, other) => {
                return vec![NodeId(*one), NodeId(*other)];
            }
            CutShape::Ring => return servers.ids(),
        },
        FaultKind::SlowDisks { .. } => return servers.ids(),
        FaultKind::PowerCut { .. } => return servers.running().map(|(id, _)| id).collect(),
        FaultKind::RemoveNode { node }
        | FaultKind::RestoreDisk { node, .. }
        | FaultKind::RemoveWrongNode { down: node, .. }
        | FaultKind::FillDisk { node }
        | FaultKind::Upgrade { node }
        | FaultKind::RollBack { node } => Some(Target::Node(*node)),
        FaultKind::Noise(_)
        | FaultKind::Strays(_)
        | FaultKind::Transfer { .. }
        | FaultKind::Rewind
        | FaultKind::AddNode
        | FaultKind::RaiseLevel
        | FaultKind::Throttle { .. }
        | FaultKind::Assign { .. }
        | FaultKind::Reassign { .. } => None,
    };
    target.and_then(|target| resolve_target(servers, target)).into_iter().collect()
}

fn resolve_target(servers: &Servers, target: Target) -> Option<NodeId> {
    match target {
        Target::Node(id) => Some(NodeId(id)),
        Target::LeaderOf(index) => servers.leader(servers.partition_at(index).unwrap_or(PartitionKey::META)),
    }
}

/// Returns the links among the nodes `ids` that a cut of the given shape removes.
pub(super) fn links_to_cut(shape: CutShape, victims: &[NodeId], ids: &[NodeId]) -> Vec<Link> {
    let count = ids.len();
    let pairs = ids.iter().flat_map(|from| ids.iter().map(move |to| (*from, *to)));
    let all = pairs.filter(|(from, to)| from != to);
    let is_victim = |id: &NodeId| victims.contains(id);
    let position_of = |id: &NodeId| ids.iter().position(|known| known == id).unwrap_or_default();
    let is_cut = |link: &Link| match shape {
        CutShape::Isolate(_) => is_victim(&link.0) || is_victim(&link.1),
        CutShape::Deaf(_) => is_victim(&link.1),
        CutShape::Mute(_) => is_victim(&link.0),
        CutShape::Pair(..) => is_victim(&link.0) && is_victim(&link.1),
        CutShape::OneWay(from, to) => *link == (NodeId(from), NodeId(to)),
        CutShape::Ring => (position_of(&link.0) + 1) % count != position_of(&link.1),
        CutShape::Bridge(_) => {
            let is_in_first_half = |id: &NodeId| position_of(id) < count / 2;
            !is_victim(&link.0)
                && !is_victim(&link.1)
                && is_in_first_half(&link.0) != is_in_first_half(&link.1)
        }
    };
    all.filter(is_cut).collect()
}
