//! Turns some plans into ones in which a partition repeatedly loses its majority, and an operator rebuilds it
//! with unclean elections (see `client::unclean_elections`).

use super::draw::draw_unsynced_policy;
use super::{CutShape, Fault, FaultKind, Plan, Target, Unsynced};
use crate::random::Random;

impl Plan {
    /// Adds the operator, and outages of as many nodes as the metadata group tolerates. Returns false and changes
    /// nothing if the cluster cannot hold unclean elections.
    pub fn add_lost_majorities(&mut self) -> bool {
        if self.cluster.nodes < 3 || self.cluster.previous_release {
            return false;
        }
        if !std::mem::replace(&mut self.workload.unclean_elections, true) {
            self.cluster.balancing = None;
            self.faults.retain(|fault| is_compatible(&fault.kind));
            let mut random = Random::new(self.seed ^ 0x0075_6e63_6c65_616e);
            let mut at_ms = random.between(500, 2_000);
            while at_ms < self.duration_ms {
                let for_ms = random.between(2_000, 6_000);
                self.add_outage(&mut random, at_ms, for_ms);
                at_ms += for_ms + random.exponential(2_000);
            }
            self.faults.sort_by_key(|fault| fault.at_ms);
        }
        true
    }

    fn add_outage(&mut self, random: &mut Random, at_ms: u64, for_ms: u64) {
        let nodes = self.cluster.nodes;
        let first = random.below(nodes as u64) as i32;
        let node = |number: i32| Target::Node((first + number) % nodes + 1);
        let unsynced = draw_unsynced_policy(random, &self.cluster);
        for target in (0..nodes / 2).map(node) {
            let kind = match random.below(6) {
                0 => FaultKind::Wipe { target, readmitted: true },
                1 => FaultKind::Pause { target },
                2 | 3 => FaultKind::Cut { shape: CutShape::Isolate(target) },
                _ => FaultKind::Crash { target, unsynced, told: random.chance(500), after_changes: None },
            };
            self.faults.push(Fault { at_ms, for_ms, kind });
        }
        // Another node, which may be the survivor or the controller, crashes around the election.
        if random.chance(400) {
            let after_changes = (unsynced != Unsynced::Keep).then(|| random.below(60));
            let kind = FaultKind::Crash { target: node(nodes / 2), unsynced, told: false, after_changes };
            self.faults.push(Fault { at_ms: at_ms + random.below(for_ms), for_ms: 500, kind });
        }
    }
}

/// Whether the checks of a fault stay valid with a partition that has a single voter at times. Corrupting that
/// voter, for example, leaves nothing to elect.
fn is_compatible(kind: &FaultKind) -> bool {
    !matches!(
        kind,
        FaultKind::BitFlip { .. }
            | FaultKind::Rot { .. }
            | FaultKind::Unmount { .. }
            | FaultKind::LoseUnsynced { .. }
            | FaultKind::BadDisk { .. }
            | FaultKind::Delete { .. }
            | FaultKind::RestoreDisk { .. }
            | FaultKind::Rewind
            | FaultKind::FillDisk { .. }
            | FaultKind::AddNode
            | FaultKind::RemoveNode { .. }
            | FaultKind::RemoveWrongNode { .. }
            | FaultKind::Reassign { .. }
            | FaultKind::Throttle { .. }
    )
}
