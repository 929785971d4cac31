//! Gives one node wrong inputs for its decisions to delete: other settings, a clock that is off by a month, or a file
//! that it cannot read.

use super::{Fault, FaultKind, Plan, Target};
use crate::random::Random;

const MONTH_MS: i64 = 30 * 86_400_000;

impl Plan {
    /// Whether the cluster always has a policy, and a majority that can overrule one node.
    pub(crate) fn can_overrule_one_node(&self) -> bool {
        let removes_node = |fault: &Fault| {
            matches!(fault.kind, FaultKind::RemoveNode { .. } | FaultKind::RemoveWrongNode { .. })
        };
        self.cluster.nodes >= 3 && !self.cluster.previous_release && !self.faults.iter().any(removes_node)
    }

    pub(super) fn maybe_add_wrong_inputs(&mut self, random: &mut Random) {
        for fault in &mut self.faults {
            match &mut fault.kind {
                // Nothing would expire any more once all clocks had jumped apart.
                FaultKind::ClockJump { .. } => fault.for_ms = random.between(500, 8_000),
                FaultKind::Rot { unreadable, .. } => *unreadable = random.chance(300),
                _ => {}
            }
        }
        if !self.can_overrule_one_node() {
            return;
        }
        let node = random.between(1, self.cluster.nodes as u64) as i32;
        self.cluster.misconfigured_node = random.chance(250).then_some(node);
        if random.chance(250) {
            let kind = FaultKind::ClockJump {
                target: Target::Node(node),
                by_ms: if random.chance(700) { MONTH_MS } else { -MONTH_MS },
            };
            self.faults.push(Fault {
                at_ms: random.below(self.duration_ms),
                for_ms: random.between(3_000, 15_000),
                kind,
            });
            self.faults.sort_by_key(|fault| fault.at_ms);
        }
    }
}
