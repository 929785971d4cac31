//! Generates adverse conditions that nodes must handle without an operator: a shortage of file descriptors, a
//! blackholed node, bad index files, logs with many closed segments, and little memory.
//!
//! Each condition has its own random generator, so that changing one does not change the other faults of a
//! known seed.

use super::{ClusterPlan, Fault, FaultKind, Target, Unsynced, WorkloadPlan};
use crate::random::Random;

/// Minimum time before the first occurrence of a condition and between two occurrences, in milliseconds.
const MIN_GAP_MS: u64 = 500;

/// In some plans, uses tiny segments and disables deletion, so that logs have hundreds of closed segments.
pub(super) fn maybe_use_tiny_segments(
    cluster: &mut ClusterPlan,
    workload: &mut WorkloadPlan,
    random: &mut Random,
) {
    if cluster.compacted || !random.chance(200) {
        return;
    }
    cluster.segment_bytes = random.between(200, 900);
    cluster.retention_bytes = 0;
    cluster.retention_ms = 0;
    workload.deletes_records = false;
    workload.batch_records = random.between(1, 12);
}

/// In some plans, keeps few or no recent entries in memory. In some, sends snapshots in many small chunks.
pub(super) fn maybe_limit_memory(cluster: &mut ClusterPlan, random: &mut Random) {
    cluster.tail_bytes = random.chance(200).then(|| random.below(2_000));
    cluster.snapshot_chunk_bytes = random.chance(500).then(|| random.between(64, 512));
}

/// In most plans, gives the nodes a journal. A small one is often full, and a large one keeps its records for long.
pub(super) fn maybe_use_journal(cluster: &mut ClusterPlan, random: &mut Random) {
    cluster.journal_bytes = random.chance(700).then(|| (16 << 10) << random.below(7));
}

pub(super) fn with_descriptor_shortages_and_blackholes(
    mut faults: Vec<Fault>,
    random: &mut Random,
    cluster: &ClusterPlan,
    duration_ms: u64,
) -> Vec<Fault> {
    faults.extend(draw_descriptor_shortages(&mut random.fork(1), cluster, duration_ms));
    if cluster.nodes > 1 {
        faults.extend(draw_blackholes(&mut random.fork(2), cluster, duration_ms));
    }
    faults.extend(draw_index_file_faults(&mut random.fork(3), cluster, duration_ms));
    faults.sort_by_key(|fault| fault.at_ms);
    faults
}

/// Draws the start times of a condition, about `mean_ms` apart. A plan has the condition with probability
/// `per_mille`; otherwise the list is empty.
pub(super) fn draw_start_times(
    random: &mut Random,
    per_mille: u64,
    mean_ms: u64,
    duration_ms: u64,
) -> Vec<u64> {
    let mut times = Vec::new();
    if random.chance(per_mille) {
        let mut at_ms = MIN_GAP_MS + random.below(mean_ms);
        while at_ms < duration_ms {
            times.push(at_ms);
            at_ms += MIN_GAP_MS + random.exponential(mean_ms);
        }
    }
    times
}

pub(super) fn draw_node_target(random: &mut Random, cluster: &ClusterPlan) -> Target {
    Target::Node(random.between(1, cluster.nodes as u64) as i32)
}

/// Draws shortages of file descriptors. During some, the process is restarted and must open its logs under
/// the limit.
fn draw_descriptor_shortages(random: &mut Random, cluster: &ClusterPlan, duration_ms: u64) -> Vec<Fault> {
    let mut faults = Vec::new();
    for at_ms in draw_start_times(random, 200, 8_000, duration_ms) {
        let (target, for_ms) = (draw_node_target(random, cluster), random.between(200, 6_000));
        faults.push(Fault {
            at_ms,
            for_ms,
            kind: FaultKind::NoDescriptors { target, files: random.below(24) },
        });
        faults.extend(maybe_draw_restart_within(random, target, Unsynced::Keep, (at_ms, for_ms)));
    }
    faults
}

/// Draws blackholes. During some, the node is restarted, so the new process may receive messages sent to the
/// old one.
fn draw_blackholes(random: &mut Random, cluster: &ClusterPlan, duration_ms: u64) -> Vec<Fault> {
    let mut faults = Vec::new();
    for at_ms in draw_start_times(random, 200, 8_000, duration_ms) {
        let max_ms = if random.chance(200) { 12_000 } else { 3_000 };
        let (target, for_ms) = (draw_node_target(random, cluster), random.between(200, max_ms));
        faults.push(Fault { at_ms, for_ms, kind: FaultKind::Silence { target } });
        faults.extend(maybe_draw_restart_within(random, target, Unsynced::Keep, (at_ms, for_ms)));
    }
    faults
}

fn maybe_draw_restart_within(
    random: &mut Random,
    target: Target,
    unsynced: Unsynced,
    (at_ms, for_ms): (u64, u64),
) -> Option<Fault> {
    let kind = FaultKind::Crash { target, unsynced, told: false, after_changes: None };
    let restart =
        Fault { at_ms: at_ms + random.below(for_ms / 2), for_ms: random.between(1, for_ms / 2), kind };
    random.chance(400).then_some(restart)
}

fn draw_index_file_faults(random: &mut Random, cluster: &ClusterPlan, duration_ms: u64) -> Vec<Fault> {
    let mut faults = Vec::new();
    for at_ms in draw_start_times(random, 200, 8_000, duration_ms) {
        let kind = FaultKind::BadIndexFiles {
            target: draw_node_target(random, cluster),
            flipped: random.chance(600),
        };
        faults.push(Fault { at_ms, for_ms: random.between(1, 500), kind });
    }
    faults
}
