//! Adds the clients that behave like real libraries to a plan, and generates the plans of clients mode.
//!
//! Such a client misjudges a response only in a cluster that mostly works. A plan of clients mode therefore has healthy
//! disks, the timers of a server, few other clients, and a random subset of the faults that delay or redirect requests.

use super::draw::{
    draw_crash, draw_isolation, draw_network_cut, draw_node_id, draw_noise_fault, draw_pause, draw_target,
};
use super::liveness::draw_healthy_plan;
use super::swarm::{self, DrawFault};
use super::{CutShape, Fault, FaultKind, Plan, WorkloadPlan};
use crate::random::Random;

/// The shortest and the longest expiry of producer IDs, in milliseconds.
const EXPIRY_MS: (u64, u64) = (500, 8_000);
/// The longest one-way delay between distant nodes, in microseconds.
const DISTANCE_US_MAX: u64 = 50_000;
/// Maximum number of leader transfers or brief cuts of a plan that has them in quick succession.
const BRIEF_FAULTS_MAX: u64 = 100;

/// The faults that clients mode draws in addition to those of swarm mode.
const KINDS: [DrawFault; 6] = [
    |random, plan| draw_isolation(random, &plan.cluster),
    |random, plan| draw_network_cut(random, &plan.cluster),
    |random, plan| draw_noise_fault(random, &plan.cluster),
    |random, plan| draw_crash(random, &plan.cluster),
    |random, plan| draw_pause(random, &plan.cluster),
    |random, plan| Some(FaultKind::StallDisk { target: draw_target(random, &plan.cluster) }),
];

impl Plan {
    /// Generates the plan of clients mode for a seed, with a fault phase of `duration_ms`.
    pub fn draw_clients(seed: u64, duration_ms: u64) -> Plan {
        let mut random = Random::new(seed ^ 0x0063_6c69_656e_7473);
        let mut plan = draw_healthy_plan(seed, duration_ms);
        let WorkloadPlan { batch_records, transactional_writers, .. } = plan.workload;
        plan.cluster.compacted = false;
        plan.workload = WorkloadPlan {
            writers: 1,
            transactional_writers: transactional_writers * usize::from(random.chance(300)),
            pause_ms: random.log_uniform(50, 400),
            pinned_per_mille: *random.pick(&[0, 500, 1_000]).unwrap_or(&0),
            steady: true,
            batch_records,
            ..WorkloadPlan::default()
        };
        plan.add_library_clients(&mut random.fork(1));
        plan.maybe_lower_replication_factor(250, &mut random.fork(2));
        if random.chance(120) {
            plan.add_large_batches_on_a_slow_link(&mut random.fork(3));
        }
        if random.chance(300) {
            plan.network.distance_us = random.log_uniform(1_000, DISTANCE_US_MAX);
            plan.network.remote_node = random.chance(500).then(|| draw_node_id(&mut random, &plan.cluster));
        }
        let kinds = [&swarm::KINDS[..], &KINDS].concat();
        for draw in &kinds {
            plan.add_faults(*draw, 100, &mut random);
        }
        plan.maybe_add_brief_faults(KINDS[0], &mut random);
        plan.maybe_add_brief_faults(swarm::draw_leader_transfer, &mut random);
        if plan.faults.is_empty() || random.chance(500) {
            let kind = random.pick(&kinds).and_then(|draw| draw(&mut random, &plan));
            plan.add_long_fault(kind, &mut random);
        }
        plan.faults.sort_by_key(|fault| fault.at_ms);
        plan
    }

    /// Adds a fault that outlasts several timeouts.
    fn add_long_fault(&mut self, kind: Option<FaultKind>, random: &mut Random) {
        let at_ms = random.below(self.duration_ms / 3);
        let for_ms = random.between(self.duration_ms / 3, self.duration_ms - at_ms);
        self.faults.extend(kind.map(|kind| Fault { at_ms, for_ms, kind }));
    }

    /// The size of a batch matters where a link needs seconds for it. With few replicas, that link mostly carries what
    /// the pinned addresses forward.
    fn add_large_batches_on_a_slow_link(&mut self, random: &mut Random) {
        self.maybe_add_large_batches(1_000, random);
        self.maybe_lower_replication_factor(700, random);
        let workload = &mut self.workload;
        workload.padding_bytes = random.between(workload.padding_bytes, swarm::PADDING_BYTES_MAX);
        (workload.scanners, workload.pinned_per_mille) = (1, workload.pinned_per_mille.max(500));
        let rate = workload.padding_bytes / random.log_uniform(2, 100);
        let shape = CutShape::Isolate(draw_target(random, &self.cluster));
        let kind =
            rate.try_into().ok().map(|bytes_per_second| FaultKind::Bottleneck { shape, bytes_per_second });
        self.add_long_fault(kind, random);
    }

    /// In some plans, adds many faults of one kind that end before a failure detector notices them.
    fn maybe_add_brief_faults(&mut self, draw: DrawFault, random: &mut Random) {
        for _ in 0..if random.chance(300) { random.log_uniform(2, BRIEF_FAULTS_MAX) } else { 0 } {
            let (at_ms, for_ms) = (random.below(self.duration_ms), random.log_uniform(20, 500));
            self.faults.extend(draw(random, self).map(|kind| Fault { at_ms, for_ms, kind }));
        }
    }

    pub(super) fn add_library_clients(&mut self, random: &mut Random) {
        let mut draw_count =
            |per_mille| if random.chance(per_mille) { random.between(1, 3) as usize } else { 0 };
        let workload = &mut self.workload;
        // Compaction would remove the first copy of an excused duplicate, which the checker would report as skipped.
        workload.library_producers = draw_count(if self.cluster.compacted { 0 } else { 800 });
        workload.library_consumers = draw_count(700);
        workload.share_consumers = draw_count(500);
        if workload.share_consumers > 0 {
            self.cluster.settings.extend([
                format!("group.share.delivery.count.limit={}", random.pick(&[2, 2, 3, 5]).unwrap_or(&2)),
                "share.coordinator.state.topic.min.isr=1".to_owned(),
                "share.coordinator.state.topic.num.partitions=2".to_owned(),
                format!("share.coordinator.state.topic.replication.factor={}", self.cluster.nodes),
            ]);
        }
        if workload.library_producers > 0 && random.chance(400) {
            self.let_producers_expire(random);
        }
    }

    fn let_producers_expire(&mut self, random: &mut Random) {
        let cluster = &mut self.cluster;
        // The backoff is also the interval at which a leader checks for idle producers.
        for (name, ms) in [
            ("producer.id.expiration.ms", random.log_uniform(EXPIRY_MS.0, EXPIRY_MS.1)),
            ("log.cleaner.backoff.ms", random.log_uniform(200, 2_000)),
        ] {
            cluster.settings.retain(|setting| !setting.starts_with(name));
            cluster.settings.push(format!("{name}={ms}"));
        }
        // The checks measure idle times by the true clock, and producer IDs expire by the clocks of the nodes.
        cluster.clock_per_mille.fill(1_000);
        self.faults.retain(|fault| !matches!(fault.kind, FaultKind::ClockJump { .. }));
        // The library producers take the place of these, which retry a batch even after a later one has succeeded.
        self.workload.idempotent_writers = 0;
    }
}
