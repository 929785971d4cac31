//! Generates the conditions under which reads are expensive or slow: readers of many partitions, idle
//! partitions that hibernate under those readers, distant nodes, writes with `acks=1`, and the weaker read
//! consistency modes. It also generates networks that deliver old responses to new reads.
//!
//! Each condition has its own random generator, so that changing one does not change the others of a known
//! seed.

use chronik_history::Consistency;

use super::draw::draw_unsynced_policy;
use super::{ClusterPlan, CutShape, Fault, FaultKind, Noise, Plan, Target};
use crate::random::Random;

/// The longest round trip between two nodes that distance causes, in milliseconds.
const ROUND_TRIP_MS_MAX: u64 = 300;
/// The Raft tick of the server profile, in milliseconds.
const SERVER_TICK_MS: u64 = 50;
/// An upper bound of the number of partitions in a plan, from which faults select one.
const PARTITIONS_MAX: u64 = 32;
/// The mean latency of a network that duplicates most messages, in microseconds. Followers learn of a commit this
/// long after the client does, and only during that time can an old response cause a stale read.
const DUPLICATING_LATENCY_US: u64 = 3_000;

pub(super) fn add_read_conditions(plan: &mut Plan, random: &mut Random) {
    maybe_add_distance(plan, &mut random.fork(1));
    maybe_add_wide_readers(plan, &mut random.fork(2));
    maybe_weaken_consistency(&mut plan.cluster, &mut random.fork(3));
    maybe_duplicate_most_messages(plan, &mut random.fork(4));
    plan.workload.leader_ack_writers = usize::from(random.fork(5).chance(400));
}

/// In some plans, places all nodes far apart, or one node far from the others.
fn maybe_add_distance(plan: &mut Plan, random: &mut Random) {
    let Plan { cluster, network, .. } = plan;
    if cluster.nodes == 1 || !random.chance(100) {
        return;
    }
    let round_trip_ms = *random.pick(&[30, 80, 150, 220, ROUND_TRIP_MS_MAX]).unwrap_or(&ROUND_TRIP_MS_MAX);
    network.distance_us = round_trip_ms * 1_000 / 2;
    network.remote_node = random.chance(300).then(|| random.between(1, cluster.nodes as u64) as i32);
    (cluster.server_timers, cluster.tick_ms) = (true, SERVER_TICK_MS);
    // On a fast clock, the election timeout would be shorter than a round trip.
    cluster.clock_per_mille.fill(1_000);
}

/// In some plans, replaces the session readers with wide readers. Only some of these plans get many
/// partitions, because the cost of a schedule grows with their number.
fn maybe_add_wide_readers(plan: &mut Plan, random: &mut Random) {
    if !random.chance(250) {
        return;
    }
    (plan.workload.wide_readers, plan.workload.session_readers) = (1, 0);
    plan.cluster.idle_partitions = match random.below(10) {
        0..3 => random.between(12, 24) as i32,
        3..7 => random.between(2, 5) as i32,
        _ => 0,
    };
    // Unclean elections need the outages that were drawn for them.
    if plan.cluster.idle_partitions > 0 && !plan.workload.unclean_elections && random.chance(600) {
        make_quiet(plan, random);
    }
}

/// Lets all clients except the wide readers rest for most of the time, and replaces the faults with ones that
/// are far enough apart for the groups to hibernate in between. A rolling upgrade is kept.
fn make_quiet(plan: &mut Plan, random: &mut Random) {
    plan.workload.rest_ms = random.between(4_000, 5_500);
    // A late or lost message restarts the count of ticks before hibernation.
    if random.chance(700) {
        plan.network.noise = Noise::default();
    }
    plan.faults.retain(|fault| {
        matches!(fault.kind, FaultKind::Upgrade { .. } | FaultKind::RollBack { .. } | FaultKind::RaiseLevel)
    });
    // A reassignment needs a node without a replica.
    let has_spare_node = random.chance(400);
    if has_spare_node {
        plan.faults.push(Fault { at_ms: random.below(1_000), for_ms: 0, kind: FaultKind::AddNode });
    }
    // After this time, an idle group has elected a leader and hibernates.
    let profile = plan.cluster.profile();
    let hibernation_ms = 3 * profile.election_ticks as u64 * profile.tick_ms;
    let mut at_ms = 2 * hibernation_ms + random.below(2_000);
    while at_ms < plan.duration_ms {
        let (kind, for_ms) = draw_quiet_fault(random, &plan.cluster, has_spare_node);
        plan.faults.push(Fault { at_ms, for_ms, kind });
        at_ms += for_ms + 2 * hibernation_ms + random.exponential(1_000);
    }
    plan.faults.sort_by_key(|fault| fault.at_ms);
}

/// Draws a fault that changes the leader or the members of hibernating groups, and its duration in
/// milliseconds.
fn draw_quiet_fault(random: &mut Random, cluster: &ClusterPlan, has_spare_node: bool) -> (FaultKind, u64) {
    let partition = random.below(PARTITIONS_MAX) as usize;
    let node = random.between(1, cluster.nodes as u64) as i32;
    let target = Target::LeaderOf(partition);
    let for_ms = random.between(500, 5_000);
    let kind = match random.below(if has_spare_node { 14 } else { 10 }) {
        0..3 => FaultKind::Cut { shape: CutShape::Isolate(target) },
        3 => FaultKind::Cut { shape: CutShape::Deaf(target) },
        4 => FaultKind::Cut { shape: CutShape::Mute(target) },
        5 => FaultKind::Cut { shape: CutShape::Pair(node, node % cluster.nodes + 1) },
        6 => FaultKind::Pause { target },
        7 => FaultKind::Silence { target },
        8 => {
            let unsynced = draw_unsynced_policy(random, cluster);
            FaultKind::Crash { target, unsynced, told: random.chance(500), after_changes: None }
        }
        9 => return (FaultKind::Transfer { partition, to: node }, 0),
        _ => return (FaultKind::Reassign { partition, without: node }, 0),
    };
    (kind, for_ms)
}

/// In some plans, draws the read consistency of each topic separately, so that one fetch mixes the modes.
fn maybe_weaken_consistency(cluster: &mut ClusterPlan, random: &mut Random) {
    use Consistency::{Linearizable, Local, Tail};
    if !random.chance(200) {
        return;
    }
    let topics = cluster.topics.len() + usize::from(cluster.idle_partitions > 0);
    let mut draw = || *random.pick(&[Tail, Tail, Local, Local, Linearizable]).unwrap_or(&Tail);
    cluster.consistency = (0..topics).map(|_| draw()).collect();
}

/// In some plans, delivers most messages a second time, so that old responses arrive while a new read waits.
fn maybe_duplicate_most_messages(plan: &mut Plan, random: &mut Random) {
    let per_mille = if plan.cluster.read_index_rounds { 300 } else { 50 };
    // Late duplicates would keep idle partitions awake.
    if plan.cluster.idle_partitions == 0 && random.chance(per_mille) {
        let network = &mut plan.network;
        (network.ordered, network.latency_us) = (false, DUPLICATING_LATENCY_US);
        network.noise.repeat_per_mille = 950;
    }
}
