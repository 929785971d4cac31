//! Generates a plan from a seed. Each plan uses only a random subset of the fault kinds, because a cluster
//! that suffers all of them at once rarely makes enough progress to expose a bug.

use super::{
    ClusterPlan, CutShape, DiskOperation, Fault, FaultKind, NetworkPlan, Noise, Plan, SyncPlan, Target,
    Unsynced, WorkloadPlan, conditions, operators,
};
use crate::random::Random;

/// Minimum time before the first fault that this module draws, in milliseconds. It lets the clients get
/// started.
const WARM_UP_MS: u64 = 200;

/// Minimum fault phase of a plan with lost majorities, in milliseconds. One outage would fill a shorter one.
const LOST_MAJORITIES_MS_MIN: u64 = 10_000;

pub(super) fn draw_plan(seed: u64, duration_ms: u64) -> Plan {
    let mut random = Random::new(seed);
    let mut cluster = draw_cluster(&mut random.fork(1));
    let network = draw_network(&mut random.fork(2));
    let workload = draw_workload(&mut random.fork(3), &cluster);
    let faults = draw_faults(&mut random.fork(4), &cluster, duration_ms);
    let mut workload = with_groups(workload, &mut random.fork(5), &cluster);
    let faults = with_membership_changes(faults, &mut random.fork(6), &cluster, duration_ms);
    maybe_enable_record_deletion(&mut cluster, &mut workload, &mut random.fork(7));
    conditions::maybe_use_tiny_segments(&mut cluster, &mut workload, &mut random.fork(8));
    let faults = conditions::with_descriptor_shortages_and_blackholes(
        faults,
        &mut random.fork(9),
        &cluster,
        duration_ms,
    );
    // A generator of its own leaves the rest of every seed's plan as it is.
    workload.registry_clients = if Random::new(!seed).chance(250) { 3 } else { 0 };
    workload.users = random.fork(10).chance(250);
    conditions::maybe_limit_memory(&mut cluster, &mut random.fork(11));
    conditions::maybe_use_journal(&mut cluster, &mut random.fork(13));
    let faults = operators::with_operator_actions(faults, &mut random.fork(12), &mut cluster, duration_ms);
    let mut plan =
        Plan { expected_rule: None, seed, duration_ms, quiet_ms: 0, cluster, network, workload, faults };
    if duration_ms >= LOST_MAJORITIES_MS_MIN && random.fork(20).chance(100) {
        plan.add_lost_majorities();
    } else {
        plan.maybe_add_volume_faults(&mut random.fork(40));
    }
    plan
}

fn draw_cluster(random: &mut Random) -> ClusterPlan {
    let nodes = match random.below(20) {
        0 => 1,
        1 | 2 => 5,
        _ => 3,
    };
    let topics = (0..random.between(1, 2)).map(|_| random.between(1, 2) as i32).collect();
    let durability = match random.below(10) {
        0 => SyncPlan::Os,
        1 | 2 => SyncPlan::FsyncInline,
        _ => SyncPlan::Fsync,
    };
    let drift = random.chance(300);
    let clock_per_mille =
        (0..nodes).map(|_| if drift { random.between(500, 2_000) } else { 1_000 }).collect();
    let small_segments = random.chance(500);
    let segment_bytes = if small_segments { random.between(300, 8_000) } else { 1 << 20 };
    ClusterPlan {
        nodes,
        topics,
        replication_factor: None,
        idle_partitions: 0,
        consistency: Vec::new(),
        server_timers: false,
        durability,
        tick_ms: *random.pick(&[10, 10, 20, 50]).unwrap_or(&10),
        sync_us: *random.pick(&[50, 300, 2_000, 8_000]).unwrap_or(&300),
        turn_us: *random.pick(&[5, 50, 500]).unwrap_or(&50),
        clock_per_mille,
        segment_bytes,
        min_insync: draw_min_insync(random, nodes),
        retention_bytes: if small_segments && random.chance(500) { random.between(2_000, 40_000) } else { 0 },
        // Drawn later, in `maybe_enable_record_deletion`: an additional draw here would change the plan of
        // every seed.
        retention_ms: 0,
        tail_bytes: None,
        snapshot_chunk_bytes: None,
        journal_bytes: None,
        scrubs: false,
        misconfigured_node: None,
        previous_release: false,
        read_index_rounds: false,
        compacted: small_segments && segment_bytes.is_multiple_of(3),
        balancing: None,
        shards_max: None,
        memory_limit_mib: None,
        settings: Vec::new(),
        gate_off: false,
    }
}

fn draw_min_insync(random: &mut Random, nodes: i32) -> i32 {
    match random.below(1_000) {
        _ if nodes == 1 => 1,
        0..250 => nodes / 2 + 1,
        250..350 => nodes,
        _ => 1,
    }
}

fn draw_network(random: &mut Random) -> NetworkPlan {
    let noise = if random.chance(500) { draw_noise(random, 50) } else { Noise::default() };
    NetworkPlan {
        latency_us: *random.pick(&[30, 100, 500, 3_000]).unwrap_or(&100),
        distance_us: 0,
        remote_node: None,
        ordered: random.chance(500),
        noise,
        survive_per_mille: 700,
    }
}

fn draw_noise(random: &mut Random, max_per_mille: u64) -> Noise {
    Noise {
        loss_per_mille: if random.chance(500) { random.below(max_per_mille) } else { 0 },
        repeat_per_mille: if random.chance(500) { random.below(max_per_mille) } else { 0 },
        late_per_mille: if random.chance(500) { random.between(10, 100) } else { 0 },
    }
}

fn draw_workload(random: &mut Random, cluster: &ClusterPlan) -> WorkloadPlan {
    let plan = WorkloadPlan {
        writers: random.between(1, 2) as usize,
        idempotent_writers: random.between(0, 2) as usize,
        pipeline: random.between(1, 5) as usize,
        batch_records: random.between(1, 4),
        end_readers: 1,
        session_readers: usize::from(random.chance(300)),
        scanners: if cluster.nodes > 3 { 0 } else { usize::from(random.chance(500)) },
        consumers: random.between(0, 2) as usize,
        pinned_writes: random.chance(200),
        topic_churn: random.chance(250),
        pause_ms: *random.pick(&[20, 50, 100]).unwrap_or(&50),
        rest_ms: if random.chance(250) { random.between(800, 3_000) } else { 0 },
        transactional_writers: if random.chance(500) { random.between(1, 2) as usize } else { 0 },
        rivals: random.chance(300),
        keyed: cluster.compacted,
        ..WorkloadPlan::default()
    };
    // Compacted topics get no transactional writers: compaction removes the records of aborted transactions,
    // which the checker would report as lost.
    if cluster.compacted { WorkloadPlan { transactional_writers: 0, ..plan } } else { plan }
}

/// In some plans, enables time-based retention. In some, enables DeleteRecords requests.
fn maybe_enable_record_deletion(cluster: &mut ClusterPlan, workload: &mut WorkloadPlan, random: &mut Random) {
    if random.chance(80) && !cluster.compacted {
        cluster.retention_ms = random.between(2_000, 40_000);
    }
    workload.deletes_records = random.chance(150) && !cluster.compacted;
}

fn with_groups(plan: WorkloadPlan, random: &mut Random, cluster: &ClusterPlan) -> WorkloadPlan {
    let draw_count = |random: &mut Random, per_mille| {
        if random.chance(per_mille) { random.between(1, 3) as usize } else { 0 }
    };
    WorkloadPlan {
        members: draw_count(random, 400),
        newer_members: draw_count(random, 400),
        // Compacted topics get no copiers: compaction removes the records of aborted transactions, which the
        // checker would report as lost.
        copiers: if cluster.compacted { 0 } else { draw_count(random, 300) },
        newer_copiers: random.chance(500),
        ..plan
    }
}

type DrawFault = fn(&mut Random, &ClusterPlan) -> Option<FaultKind>;

/// The fault kinds that a plan may use, each with the mean interval between its occurrences, in milliseconds.
const KINDS: &[(DrawFault, u64)] = &[
    (draw_crash, 6_000),
    (draw_power_cut, 18_000),
    (draw_pause, 6_000),
    (draw_isolation, 8_000),
    (draw_network_cut, 8_000),
    (draw_noise_fault, 10_000),
    (draw_slow_disk, 15_000),
    (draw_slow_node, 15_000),
    (draw_full_disk, 20_000),
    (draw_sync_error, 25_000),
    (draw_disk_io_error, 15_000),
    (draw_bit_flip, 30_000),
    (draw_wipe, 60_000),
    (draw_clock_jump, 10_000),
    (draw_leader_transfer, 5_000),
];

fn draw_faults(random: &mut Random, cluster: &ClusterPlan, duration_ms: u64) -> Vec<Fault> {
    let mut faults = Vec::new();
    for (index, (draw, mean_ms)) in KINDS.iter().enumerate() {
        let mut random = random.fork(index as u64);
        if !random.chance(400) {
            continue;
        }
        // Scale the interval, so that in some plans a fault starts before the previous one has ended.
        let mean_ms = mean_ms * random.between(25, 150) / 100;
        let mut at_ms = WARM_UP_MS + random.below(mean_ms);
        while at_ms < duration_ms {
            if let Some(kind) = draw(&mut random, cluster) {
                let for_ms = draw_fault_duration_ms(&kind, &mut random);
                faults.push(Fault { at_ms, for_ms, kind });
            }
            at_ms += 50 + random.exponential(mean_ms);
        }
    }
    faults.extend(draw_crash_loop(&mut random.fork(1), cluster, duration_ms));
    faults.sort_by_key(|fault| fault.at_ms);
    faults
}

/// Adds node additions, node removals and reassignments to some plans, and a cluster snapshot and restore to
/// some others. Also decides which wiped disks are readmitted.
fn with_membership_changes(
    mut faults: Vec<Fault>,
    random: &mut Random,
    cluster: &ClusterPlan,
    duration_ms: u64,
) -> Vec<Fault> {
    for fault in &mut faults {
        if let FaultKind::Wipe { readmitted, .. } = &mut fault.kind {
            *readmitted = random.chance(500);
        }
    }
    if random.chance(250) {
        let mut at_ms = WARM_UP_MS + random.below(2_000);
        let mut kind = FaultKind::AddNode;
        while at_ms < duration_ms {
            faults.push(Fault { at_ms, for_ms: 0, kind });
            at_ms += 50 + random.exponential(3_000);
            let node = random.between(1, cluster.nodes as u64 + 1) as i32;
            kind = match random.below(10) {
                0 => FaultKind::AddNode,
                1 | 2 => FaultKind::RemoveNode { node },
                _ => FaultKind::Reassign { partition: random.below(8) as usize, without: node },
            };
        }
    }
    // A cluster snapshot can be restored only if the set of nodes is unchanged.
    let has_fixed_nodes = !faults.iter().any(|fault| fault.kind == FaultKind::AddNode);
    if has_fixed_nodes && random.chance(150) {
        let at_ms = WARM_UP_MS + random.below(duration_ms / 2);
        let for_ms = random.between(500, duration_ms / 3 + 500);
        faults.push(Fault { at_ms, for_ms, kind: FaultKind::Rewind });
    }
    faults.sort_by_key(|fault| fault.at_ms);
    faults
}

/// In some plans, adds frequent crashes with quick restarts. They expose votes and acknowledgements that were
/// sent before they were synced.
fn draw_crash_loop(random: &mut Random, cluster: &ClusterPlan, duration_ms: u64) -> Vec<Fault> {
    let mut faults = Vec::new();
    if random.chance(150) {
        let mut at_ms = WARM_UP_MS;
        while at_ms < duration_ms {
            at_ms += 50 + random.exponential(1_000);
            if let Some(kind) = draw_crash(random, cluster) {
                faults.push(Fault { at_ms, for_ms: random.between(1, 60), kind });
            }
        }
    }
    faults
}

fn draw_fault_duration_ms(kind: &FaultKind, random: &mut Random) -> u64 {
    match kind {
        FaultKind::Crash { .. }
        | FaultKind::PowerCut { .. }
        | FaultKind::BitFlip { .. }
        | FaultKind::Wipe { .. } => {
            if random.chance(300) {
                random.between(1, 50)
            } else {
                random.between(50, 4_000)
            }
        }
        FaultKind::Pause { .. } => draw_mostly_short_ms(random, 200, 2_000, 10_000),
        FaultKind::Cut { .. } => draw_mostly_short_ms(random, 300, 3_000, 20_000),
        FaultKind::ClockJump { .. } | FaultKind::Transfer { .. } => 0,
        _ => random.between(200, 5_000),
    }
}

fn draw_mostly_short_ms(random: &mut Random, min_ms: u64, short_ms: u64, long_ms: u64) -> u64 {
    let max_ms = if random.chance(200) { long_ms } else { short_ms };
    random.between(min_ms, max_ms)
}

/// Draws the target of a fault. Most faults target a leader, where they do the most harm.
pub(super) fn draw_target(random: &mut Random, cluster: &ClusterPlan) -> Target {
    if random.chance(600) {
        Target::LeaderOf(random.below(4) as usize)
    } else {
        Target::Node(draw_node_id(random, cluster))
    }
}

pub(super) fn draw_node_id(random: &mut Random, cluster: &ClusterPlan) -> i32 {
    random.between(1, cluster.nodes as u64) as i32
}

pub(super) fn draw_unsynced_policy(random: &mut Random, cluster: &ClusterPlan) -> Unsynced {
    if cluster.durability == SyncPlan::Os {
        return Unsynced::Keep;
    }
    *random.pick(&[Unsynced::Drop, Unsynced::Torn, Unsynced::Keep]).unwrap_or(&Unsynced::Drop)
}

pub(super) fn draw_crash(random: &mut Random, cluster: &ClusterPlan) -> Option<FaultKind> {
    let notify_peers = random.chance(400);
    let unsynced = draw_unsynced_policy(random, cluster);
    // A process crash loses no writes. Only a power failure can interrupt a write.
    let after_changes = (unsynced != Unsynced::Keep && random.chance(400)).then(|| random.below(25));
    Some(FaultKind::Crash {
        target: draw_target(random, cluster),
        unsynced,
        told: notify_peers,
        after_changes,
    })
}

fn draw_power_cut(random: &mut Random, cluster: &ClusterPlan) -> Option<FaultKind> {
    Some(FaultKind::PowerCut { unsynced: draw_unsynced_policy(random, cluster) })
}

pub(super) fn draw_pause(random: &mut Random, cluster: &ClusterPlan) -> Option<FaultKind> {
    Some(FaultKind::Pause { target: draw_target(random, cluster) })
}

pub(super) fn draw_isolation(random: &mut Random, cluster: &ClusterPlan) -> Option<FaultKind> {
    let target = draw_target(random, cluster);
    let shape = *random.pick(&[CutShape::Isolate(target), CutShape::Deaf(target), CutShape::Mute(target)])?;
    (cluster.nodes > 1).then_some(FaultKind::Cut { shape })
}

pub(super) fn draw_network_cut(random: &mut Random, cluster: &ClusterPlan) -> Option<FaultKind> {
    let first = draw_node_id(random, cluster);
    let second = first % cluster.nodes + 1;
    let shape = match random.below(4) {
        0 => CutShape::Ring,
        1 => CutShape::Bridge(first),
        2 => CutShape::Pair(first, second),
        _ => CutShape::OneWay(first, second),
    };
    (cluster.nodes > 1).then_some(FaultKind::Cut { shape })
}

pub(super) fn draw_noise_fault(random: &mut Random, _: &ClusterPlan) -> Option<FaultKind> {
    Some(FaultKind::Noise(draw_noise(random, 300)))
}

fn draw_slow_disk(random: &mut Random, cluster: &ClusterPlan) -> Option<FaultKind> {
    Some(FaultKind::SlowDisk {
        target: draw_target(random, cluster),
        sync_us: random.between(1_000, 500_000),
    })
}

fn draw_slow_node(random: &mut Random, cluster: &ClusterPlan) -> Option<FaultKind> {
    Some(FaultKind::SlowNode {
        target: draw_target(random, cluster),
        turn_us: random.between(1_000, 300_000),
    })
}

fn draw_full_disk(random: &mut Random, cluster: &ClusterPlan) -> Option<FaultKind> {
    Some(FaultKind::FullDisk { target: draw_target(random, cluster), room_bytes: random.below(20_000) })
}

fn draw_sync_error(random: &mut Random, cluster: &ClusterPlan) -> Option<FaultKind> {
    let syncs = random.between(1, 3) as u32;
    (cluster.durability != SyncPlan::Os)
        .then(|| FaultKind::SyncError { target: draw_target(random, cluster), syncs })
}

fn draw_disk_io_error(random: &mut Random, cluster: &ClusterPlan) -> Option<FaultKind> {
    use DiskOperation::{MisdirectedRead, Open, Read, SyncDir, Write};
    let operation = *random.pick(&[Open, Read, MisdirectedRead, Write, SyncDir])?;
    let times = random.between(1, 3) as u32;
    Some(FaultKind::BadDisk { target: draw_target(random, cluster), operation, times })
}

fn draw_bit_flip(random: &mut Random, cluster: &ClusterPlan) -> Option<FaultKind> {
    (cluster.nodes > 2).then(|| FaultKind::BitFlip { target: draw_target(random, cluster) })
}

fn draw_wipe(random: &mut Random, cluster: &ClusterPlan) -> Option<FaultKind> {
    (cluster.nodes > 2).then(|| FaultKind::Wipe { target: draw_target(random, cluster), readmitted: false })
}

fn draw_clock_jump(random: &mut Random, cluster: &ClusterPlan) -> Option<FaultKind> {
    let hour_ms = 3_600_000;
    let by_ms = random.below(2 * hour_ms) as i64 - hour_ms as i64;
    Some(FaultKind::ClockJump { target: draw_target(random, cluster), by_ms })
}

fn draw_leader_transfer(random: &mut Random, cluster: &ClusterPlan) -> Option<FaultKind> {
    Some(FaultKind::Transfer { partition: random.below(4) as usize, to: draw_node_id(random, cluster) })
}
