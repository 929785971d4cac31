//! Generates operator actions: deleting files, restoring a disk, removing the wrong node, filling a disk and
//! upgrading.
//!
//! Each action has its own random generator, so that changing one does not change the other faults of a known
//! seed.

use super::conditions::{draw_node_target, draw_start_times};
use super::{ClusterPlan, CutShape, Fault, FaultKind, Target, Unsynced};
use crate::random::Random;

/// Time without other faults before and after an action whose outcome is checked, in milliseconds.
const RECOVERY_MS: u64 = 3_000;
/// Duration of a checked action, in milliseconds. It covers several elections at the slowest tick and clock.
const CHECKED_ACTION_MS: u64 = 8_000;
/// Time for which a node is down before it starts on a restored disk, in milliseconds.
const RESTORE_MS: u64 = 4_000;

pub(super) fn with_operator_actions(
    mut faults: Vec<Fault>,
    random: &mut Random,
    cluster: &mut ClusterPlan,
    duration_ms: u64,
) -> Vec<Fault> {
    faults.extend(draw_rolling_upgrade(&mut random.fork(1), cluster, duration_ms));
    if cluster.nodes >= 3 {
        faults.extend(draw_file_deletions(&mut random.fork(2), cluster, duration_ms));
        maybe_add_checked_action(&mut faults, &mut random.fork(3), cluster, duration_ms);
    }
    faults.sort_by_key(|fault| fault.at_ms);
    faults
}

/// In some plans, starts the cluster on the previous release. Its nodes are then upgraded, and some are
/// rolled back and upgraded again. An operator tries to raise the cluster level, or it rises by itself, or it stays.
/// About half of these plans use only ReadIndex rounds.
fn draw_rolling_upgrade(random: &mut Random, cluster: &mut ClusterPlan, duration_ms: u64) -> Vec<Fault> {
    cluster.read_index_rounds = random.chance(200);
    cluster.previous_release = cluster.read_index_rounds || random.chance(180);
    if !cluster.previous_release {
        return Vec::new();
    }
    let stays_at_previous_level = !cluster.read_index_rounds && random.chance(300);
    let mut faults =
        vec![Fault { at_ms: random.below(duration_ms * 2 / 3), for_ms: 0, kind: FaultKind::RaiseLevel }];
    let mut at_ms = 0;
    let mut restart = |random: &mut Random, kind| {
        at_ms += 1 + random.exponential(duration_ms / 15);
        faults.push(Fault { at_ms, for_ms: random.between(1, 500), kind });
    };
    for node in 1..=cluster.nodes {
        restart(random, FaultKind::Upgrade { node });
        if random.chance(400) {
            let node = random.between(1, node as u64) as i32;
            restart(random, FaultKind::RollBack { node });
            restart(random, FaultKind::Upgrade { node });
        }
    }
    faults.retain(|fault| fault.at_ms < duration_ms);
    let rises_by_itself = !stays_at_previous_level && random.chance(400);
    if rises_by_itself {
        cluster.settings.push(format!("chronik.level.rise.delay.ms={}", random.below(duration_ms / 10)));
    }
    faults.retain(|fault| {
        !((stays_at_previous_level || rises_by_itself) && fault.kind == FaultKind::RaiseLevel)
    });
    faults
}

fn draw_file_deletions(random: &mut Random, cluster: &ClusterPlan, duration_ms: u64) -> Vec<Fault> {
    let mut faults = Vec::new();
    for at_ms in draw_start_times(random, 250, 6_000, duration_ms) {
        let kind = FaultKind::Delete {
            target: draw_node_target(random, cluster),
            directories: random.chance(300),
            count: if random.chance(700) { 1 } else { random.between(2, 4) },
        };
        faults.push(Fault { at_ms, for_ms: random.between(1, 1_000), kind });
    }
    faults
}

/// In some plans, adds an action whose outcome can be checked only in an otherwise healthy cluster, and
/// removes the faults around it.
fn maybe_add_checked_action(
    faults: &mut Vec<Fault>,
    random: &mut Random,
    cluster: &ClusterPlan,
    duration_ms: u64,
) {
    let Some(latest_ms) = duration_ms.checked_sub(CHECKED_ACTION_MS).filter(|_| random.chance(300)) else {
        return;
    };
    let (at_ms, for_ms) = (random.below(latest_ms.max(1)), CHECKED_ACTION_MS);
    let first = random.between(1, cluster.nodes as u64) as i32;
    let second = first % cluster.nodes + 1;
    let action = match random.below(4) {
        0 => vec![Fault { at_ms, for_ms, kind: FaultKind::FillDisk { node: first } }],
        1 => vec![Fault { at_ms, for_ms, kind: FaultKind::RemoveWrongNode { down: first, removed: second } }],
        2 => {
            let kind =
                FaultKind::RestoreDisk { node: first, running: random.chance(400), down_ms: RESTORE_MS };
            vec![Fault { at_ms, for_ms: random.between(100, for_ms - RESTORE_MS), kind }]
        }
        // This restore loses acknowledged records, so it comes at the end of the fault phase: the guarantees
        // do not hold afterwards.
        _ if cluster.nodes == 3 => {
            return replace_overlapping_faults(
                faults,
                draw_divergent_restore(random, first, latest_ms),
                latest_ms,
            );
        }
        _ => return,
    };
    replace_overlapping_faults(faults, action, at_ms);
}

/// Adds `action`, which begins at `at_ms`, and removes the faults that would overlap it or come within
/// `RECOVERY_MS` of it.
fn replace_overlapping_faults(faults: &mut Vec<Fault>, action: Vec<Fault>, at_ms: u64) {
    let ends_before = |fault: &Fault| fault.at_ms + fault.for_ms + RECOVERY_MS < at_ms;
    faults.retain(|fault| ends_before(fault) || fault.at_ms > at_ms + CHECKED_ACTION_MS + RECOVERY_MS);
    faults.extend(action);
}

/// Draws the faults for a disk restore that loses acknowledged records. Two nodes acknowledge records while
/// the third is isolated. Then one of the two is restored from an older copy and forms a majority with the
/// third, while the only node that still has the records is down.
fn draw_divergent_restore(random: &mut Random, restored: i32, at_ms: u64) -> Vec<Fault> {
    let (isolated, witness) = (restored % 3 + 1, (restored + 1) % 3 + 1);
    let for_ms = random.between(1_000, 3_000);
    let isolate = FaultKind::Cut { shape: CutShape::Isolate(Target::Node(isolated)) };
    let restore = FaultKind::RestoreDisk { node: restored, running: true, down_ms: 0 };
    let crash = FaultKind::Crash {
        target: Target::Node(witness),
        unsynced: Unsynced::Keep,
        told: true,
        after_changes: None,
    };
    vec![
        Fault { at_ms, for_ms: for_ms + 1, kind: isolate },
        Fault { at_ms, for_ms, kind: restore },
        Fault { at_ms: at_ms + for_ms - 1, for_ms: 4_000, kind: crash },
    ]
}
