//! Turns some plans into ones in which the cluster balances itself, and replicas move under a throttle. It only adds
//! faults, so the other faults of a known seed stay as they are.

use serde::{Deserialize, Serialize};

use super::{Fault, FaultKind, Plan};
use crate::random::Random;

/// Number of reassignments that an operator starts during the throttle.
const THROTTLED_MOVES: u64 = 3;

/// What the cluster balances by itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Balancing {
    /// Nodes take back their preferred leaderships.
    Leaders,
    /// The controller also spreads the replicas.
    LeadersAndReplicas,
}

impl Plan {
    /// Adds balancing, a throttle, and a node to move replicas to. Returns false and changes nothing if the plan is not
    /// suitable.
    pub fn add_balancing(&mut self) -> bool {
        let has = |matches: fn(&FaultKind) -> bool| self.faults.iter().any(|fault| matches(&fault.kind));
        // A cluster snapshot would bring a lifted throttle back, and the checked actions need an idle cluster.
        if self.cluster.nodes < 3
            || self.cluster.previous_release
            || self.workload.unclean_elections
            || has(needs_unchanged_cluster)
        {
            return false;
        }
        if self.cluster.balancing.is_some() {
            return true;
        }
        // The simulator corrupts a disk only if every group has a majority without it, which a later move could undo.
        let balancing = if has(loses_data) { Balancing::Leaders } else { Balancing::LeadersAndReplicas };
        let has_new_node = has(|kind| *kind == FaultKind::AddNode);
        self.cluster.balancing = Some(balancing);

        let mut random = Random::new(self.seed ^ 0x0062_616c_616e_6365);
        let at_ms = random.below(self.duration_ms / 4 + 1);
        let for_ms = random.between(self.duration_ms / 4, self.duration_ms - at_ms);
        let bytes_per_second = *random.pick(&[0, 500, 5_000, 50_000]).unwrap_or(&0);
        self.faults.push(Fault { at_ms, for_ms, kind: FaultKind::Throttle { bytes_per_second } });
        if !has_new_node {
            self.faults.push(Fault { at_ms, for_ms: 0, kind: FaultKind::AddNode });
        }
        for _ in 0..THROTTLED_MOVES {
            let without = random.between(1, self.cluster.nodes as u64) as i32;
            let kind = FaultKind::Reassign { partition: random.below(8) as usize, without };
            self.faults.push(Fault { at_ms: at_ms + random.below(for_ms + 1), for_ms: 0, kind });
        }
        self.faults.sort_by_key(|fault| fault.at_ms);
        true
    }
}

pub(super) fn needs_unchanged_cluster(kind: &FaultKind) -> bool {
    matches!(
        kind,
        FaultKind::Rewind
            | FaultKind::RestoreDisk { .. }
            | FaultKind::RemoveWrongNode { .. }
            | FaultKind::FillDisk { .. }
    )
}

fn loses_data(kind: &FaultKind) -> bool {
    matches!(kind, FaultKind::BitFlip { .. } | FaultKind::Wipe { .. } | FaultKind::Delete { .. })
        || matches!(kind, FaultKind::Rot { .. } | FaultKind::Unmount { .. } | FaultKind::LoseUnsynced { .. })
}
