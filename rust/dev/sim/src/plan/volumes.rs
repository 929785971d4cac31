//! Adds scrubbing to some plans, and the disk faults that need a repair without a lost disk: corruption under a running
//! node, a volume that is not mounted for a while, and a power failure with durability `os`.

use super::conditions::{draw_node_target, draw_start_times};
use super::{Fault, FaultKind, Plan, SyncPlan};
use crate::random::Random;

impl Plan {
    pub(super) fn maybe_add_volume_faults(&mut self, random: &mut Random) {
        if self.cluster.nodes < 3 || self.cluster.previous_release || self.faults.iter().any(replaces_disks) {
            return;
        }
        let (cluster, faults, duration_ms) = (&self.cluster, &mut self.faults, self.duration_ms);
        let mut add = |per_mille, for_ms_max, kind: &dyn Fn(&mut Random) -> FaultKind| {
            let times = draw_start_times(random, per_mille, 8_000, duration_ms);
            for at_ms in &times {
                faults.push(Fault {
                    at_ms: *at_ms,
                    for_ms: random.between(100, for_ms_max),
                    kind: kind(random),
                });
            }
            !times.is_empty()
        };
        let target = |random: &mut Random| draw_node_target(random, cluster);
        add(150, 4_000, &|random| FaultKind::Unmount {
            target: target(random),
            readmitted: random.chance(500),
        });
        if cluster.durability == SyncPlan::Os {
            add(600, 1_000, &|random| FaultKind::LoseUnsynced { target: target(random) });
        }
        self.cluster.scrubs =
            add(250, 9_000, &|random| FaultKind::Rot { target: target(random), unreadable: false });
        self.faults.sort_by_key(|fault| fault.at_ms);
    }
}

/// Whether a fault brings back an earlier state of a disk, which may be of another volume than the mounted one.
fn replaces_disks(fault: &Fault) -> bool {
    matches!(fault.kind, FaultKind::RestoreDisk { .. } | FaultKind::Rewind)
}
