//! Adds a cloned node to some plans.

use super::conditions::draw_node_target;
use super::{Fault, FaultKind, Plan};
use crate::random::Random;

impl Plan {
    pub(super) fn maybe_add_clone(&mut self, random: &mut Random) {
        // The previous release admits a clone.
        if self.cluster.nodes < 3 || self.cluster.previous_release || !random.chance(150) {
            return;
        }
        let target = draw_node_target(random, &self.cluster);
        let kind = FaultKind::CloneNode { target, ignores_rejections: random.chance(500) };
        self.faults.push(Fault {
            at_ms: random.below(self.duration_ms),
            for_ms: random.between(500, 6_000),
            kind,
        });
        self.faults.sort_by_key(|fault| fault.at_ms);
    }
}
