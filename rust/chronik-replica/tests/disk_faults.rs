//! Injects random disk faults into one node at a time, and checks that no acknowledged record is lost and
//! that no read returns stale or wrong data.

use std::collections::BTreeMap;
use std::sync::Arc;

use chronik_log::{BitFlip, DiskFault, FaultPlan, FileScope, LogConfig, LogError, UnsyncedPolicy};
use chronik_replica::testing::*;
use chronik_replica::*;
use chronik_wire::types::{NodeId, Offset};

const FAULTS: [DiskFault; 6] = [
    DiskFault::Open,
    DiskFault::Read,
    DiskFault::MisdirectedRead,
    DiskFault::Write,
    DiskFault::Sync,
    DiskFault::SyncDir,
];

const SEEDS: u64 = 25;

/// The state of one seeded run: the cluster, the clients' requests, and the node whose disk is faulty.
struct DiskFaultRun {
    seed: u64,
    world: World,
    sent: usize,
    pending_appends: Vec<(String, AppendReceiver)>,
    readers: Vec<(i32, Offset, GateReceiver)>,
    acked: BTreeMap<i64, String>,
    /// The node that currently receives the faults.
    victim: Option<i32>,
    /// The node whose replica is out of service because the log is corrupt.
    corrupt_node: Option<i32>,
    /// Whether a bit of the victim's log was flipped permanently. Opening does not read sealed segments, so
    /// the replica may still run.
    is_victim_damaged: bool,
    /// The bit that is currently flipped in one of the victim's segments while its log is open.
    flipped_bit: Option<BitFlip>,
    reads: usize,
}

impl DiskFaultRun {
    fn new(seed: u64, sync: SyncMode) -> DiskFaultRun {
        let mut world = World::with_config(3, |config| HostConfig { sync, ..config });
        // These limits are small enough that segments roll and old entries are read from disk.
        world.log_config =
            Arc::new(LogConfig { segment_bytes: 2048, tail_bytes: 300, ..LogConfig::default() });
        world.create_on_all_nodes(KEY, TopicSettings::default());
        world.seed(seed);
        world.run_ticks(5);
        DiskFaultRun {
            seed,
            world,
            sent: 0,
            pending_appends: Vec::new(),
            readers: Vec::new(),
            acked: BTreeMap::new(),
            victim: None,
            corrupt_node: None,
            is_victim_damaged: false,
            flipped_bit: None,
            reads: 0,
        }
    }

    fn is_replica_running(&self, node: i32) -> bool {
        let host = self.world.nodes[&NodeId(node)].host.as_ref();
        host.and_then(|host| host.view(KEY).ok()).is_some_and(|view| !view.stopped)
    }

    /// Appends a batch at every node that considers itself the leader, and starts a read at each running node
    /// with a probability of 1/4.
    fn send_requests(&mut self) {
        for node in 1..=3 {
            if !self.is_replica_running(node) {
                continue;
            }
            if self.world.view(node).role == Role::Leader {
                self.sent += 1;
                let value = format!("{}-{}", self.sent, "y".repeat(self.world.random_below(200) as usize));
                let deadline_ms = self.world.now_ms + 1_000;
                let response = self.world.try_append(node, batch(&[&value]), deadline_ms).unwrap();
                self.pending_appends.push((value, response));
            }
            if self.world.random_below(4) == 0 {
                let end = self.acked.keys().next_back().map_or(Offset(0), |offset| Offset(offset + 1));
                let deadline_ms = self.world.now_ms + 500;
                let gate = self.world.enter_gate_until(node, deadline_ms);
                self.readers.push((node, end, gate));
            }
        }
    }

    fn collect_responses(&mut self) {
        let acked = &mut self.acked;
        self.pending_appends.retain_mut(|(value, response)| match response.try_recv() {
            Ok(Ok(appended)) => {
                acked.insert(appended.base_offset.0, value.clone());
                false
            }
            Ok(Err(_)) | Err(tokio::sync::oneshot::error::TryRecvError::Closed) => false,
            Err(_) => true,
        });
        let mut passed = Vec::new();
        self.readers.retain_mut(|(node, end, gate)| match gate.try_recv() {
            Ok(Ok(_)) => {
                passed.push((*node, *end));
                false
            }
            Ok(Err(_)) | Err(tokio::sync::oneshot::error::TryRecvError::Closed) => false,
            Err(_) => true,
        });
        for (node, end) in passed {
            self.check_read(node, end);
        }
    }

    /// Checks a read that has passed the read gate. The high watermark must cover everything that was
    /// acknowledged before the read began (`end`), and the read must return the acknowledged values or an
    /// error.
    fn check_read(&mut self, node: i32, end: Offset) {
        if !self.is_replica_running(node) {
            return;
        }
        let view = self.world.view(node);
        assert!(view.high_watermark >= end, "seed {}: stale read at {node}", self.seed);
        let from = Offset(self.world.random_below(view.high_watermark.0 as u64 + 1) as i64);
        let Ok(batches) = self.world.host(node).read(KEY, from, view.high_watermark, 1_000, true) else {
            return;
        };
        let values = batches.iter().flat_map(values_of);
        for (offset, value) in (from.0..).zip(values) {
            let acked = self.acked.get(&offset);
            assert!(acked.is_none_or(|acked| *acked == value), "seed {}: wrong value at {offset}", self.seed);
            self.reads += 1;
        }
    }

    /// Injects a random fault into the victim. A new victim is chosen only after the previous one has
    /// recovered.
    fn inject_fault(&mut self) {
        let node = match self.victim {
            Some(node) => node,
            None => 1 + self.world.random_below(3) as i32,
        };
        self.victim = Some(node);
        match self.world.random_below(30) {
            5..8 => self.world.node(node).disk.cut_power_after(self.seed % 7),
            8..16 => self.flip_random_bit(node),
            0 if self.corrupt_node.is_none() => self.restart_with_corruption(node),
            1..5 => self.crash_and_restart(node),
            kind => {
                let fault = FAULTS[kind as usize % FAULTS.len()];
                let (skip, times) =
                    (self.world.random_below(3) as u32, 1 + self.world.random_below(2) as u32);
                let scope = FileScope::everywhere();
                self.world.node(node).disk.inject_fault(FaultPlan { fault, scope, skip, times });
            }
        }
    }

    /// Flips a bit in a segment of the node's open log. The flip is undone when the node restarts or
    /// recovers.
    fn flip_random_bit(&mut self, node: i32) {
        self.undo_bit_flip(node);
        let seed = self.world.random_below(100_000);
        let scope = FileScope::everywhere().with_suffix(".log");
        self.flipped_bit = self.world.node(node).disk.flip_random_bit(seed, &scope);
    }

    fn undo_bit_flip(&mut self, node: i32) {
        if let Some(BitFlip { dir, name, byte, bit }) = self.flipped_bit.take() {
            self.world.node(node).disk.flip_bit(&dir, &name, byte, bit);
        }
    }

    /// Simulates a power failure with torn writes, and restarts the node after a random pause.
    fn crash_and_restart(&mut self, node: i32) {
        let seed = self.world.random_below(1_000);
        self.world.crash(node, UnsyncedPolicy::Torn { seed });
        let pause = self.world.random_below(30) as usize;
        self.world.run_ticks(pause);
        self.reopen(node);
    }

    /// Crashes the node, permanently flips a bit in one of its segments, and restarts it.
    fn restart_with_corruption(&mut self, node: i32) {
        self.world.crash(node, UnsyncedPolicy::Drop);
        let seed = self.world.random_below(1_000);
        let scope = FileScope::everywhere().with_suffix(".log");
        self.is_victim_damaged |= self.world.node(node).disk.flip_random_bit(seed, &scope).is_some();
        self.reopen(node);
    }

    /// Starts the node and opens its replica. If that fails, clears the injected faults and tries once more.
    /// Corruption that is still reported then is permanent.
    fn reopen(&mut self, node: i32) {
        self.undo_bit_flip(node);
        self.world.node(node).partitions.clear();
        self.world.restart(node);
        for _ in 0..2 {
            let spec = self.world.replica_spec(KEY, TopicSettings::default());
            let opened = self.world.host(node).create_replica(spec);
            let is_corrupt =
                matches!(opened, Err(ReplicaError::Log { source: LogError::Corrupt { .. }, .. }));
            self.corrupt_node = is_corrupt.then_some(node);
            if opened.is_ok() {
                return;
            }
            self.world.node(node).disk.clear_faults();
        }
    }

    /// Restarts the victim if its replica has stopped or its disk has lost power. Once the victim has caught
    /// up with the leader, ends its faults at a random time so that another node can be chosen.
    ///
    /// A node with permanent corruption remains the victim, because a second faulty node would break the
    /// majority.
    fn recover_victim(&mut self) {
        let Some(node) = self.victim else { return };
        if self.corrupt_node == Some(node) {
            return;
        }
        if !self.is_replica_running(node) || self.world.node(node).disk.is_power_cut() {
            self.world.node(node).disk.clear_faults();
            return self.crash_and_restart(node);
        }
        let leader = self.world.established_leader(KEY).map(|leader| leader.0);
        let caught_up =
            leader.is_some_and(|leader| self.world.view(leader).applied == self.world.view(node).applied);
        if caught_up && !self.is_victim_damaged && self.world.random_below(3) == 0 {
            self.world.node(node).disk.clear_faults();
            self.undo_bit_flip(node);
            self.victim = None;
        }
    }

    /// Takes the damaged replica out of service if a read finds the corruption, as its broker would.
    fn remove_corrupt_replica(&mut self) {
        let damaged = self.victim.filter(|node| self.is_victim_damaged && self.is_replica_running(*node));
        let Some(node) = damaged else { return };
        let view = self.world.view(node);
        let read = self.world.host(node).read(KEY, view.log_start, view.high_watermark, usize::MAX, true);
        if matches!(read, Err(ReadError::Storage(LogError::Corrupt { .. }))) {
            self.world.crash(node, UnsyncedPolicy::Drop);
            self.corrupt_node = Some(node);
        }
    }

    fn heal_and_check(mut self) -> (u64, usize) {
        for node in 1..=3 {
            self.world.node(node).disk.clear_faults();
            if self.victim == Some(node) {
                self.undo_bit_flip(node);
            }
            if self.corrupt_node != Some(node)
                && (!self.is_replica_running(node) || self.world.node(node).disk.is_power_cut())
            {
                self.crash_and_restart(node);
            }
        }
        self.remove_corrupt_replica();
        let healthy: Vec<i32> = (1..=3).filter(|node| self.corrupt_node != Some(*node)).collect();
        self.world.tick_until("a leader", |world| world.established_leader(KEY).is_some());
        self.world.run_ticks(100);
        let leader = self.world.established_leader(KEY).unwrap().0;
        let end = self.world.produce(leader, batch(&["end"])).unwrap().base_offset;
        self.world.run_ticks(300);
        for node in &healthy {
            let replica = self.world.nodes[&NodeId(*node)].host.as_ref().and_then(|host| host.replica(KEY));
            let state =
                replica.map(|replica| (replica.stop_reason(), replica.high_watermark(), replica.leader()));
            let end = Some(Offset(end.0 + 1));
            assert!(
                state.is_some_and(|(_, high_watermark, _)| Some(high_watermark) == end),
                "seed {}: node {node} is at {state:?}, not at {end:?}; corrupt node {:?}, victim {:?}",
                self.seed,
                self.corrupt_node,
                self.victim,
            );
        }
        let values = self.world.record_values(leader);
        for (offset, value) in &self.acked {
            assert_eq!(
                &values[*offset as usize], value,
                "seed {}: the record acknowledged at offset {offset} was lost",
                self.seed
            );
        }
        for node in healthy {
            assert!(self.world.record_values(node) == values, "seed {}: replicas differ", self.seed);
        }
        let fired = FAULTS
            .iter()
            .map(|fault| self.world.nodes.values().map(|node| node.disk.faults_fired(*fault)).sum::<u64>());
        (fired.sum(), self.reads)
    }
}

fn run(seed: u64, sync: SyncMode) -> (u64, usize) {
    let mut run = DiskFaultRun::new(seed, sync);
    for step in 0..400 {
        if step % 8 == 7 {
            run.inject_fault();
        }
        run.send_requests();
        run.world.tick();
        run.collect_responses();
        run.recover_victim();
    }
    assert!(run.acked.len() > 30, "seed {seed}: only {} acknowledged", run.acked.len());
    run.heal_and_check()
}

#[test]
#[ignore = "long; `make test-rust-long` runs it"]
fn disk_faults_on_a_minority_cause_no_data_loss_or_wrong_read() {
    let (mut fired, mut reads) = (0, 0);
    for seed in 1..=SEEDS {
        for sync in [SyncMode::Inline, SyncMode::Deferred] {
            let (faults, seed_reads) = run(seed, sync);
            fired += faults;
            reads += seed_reads;
        }
    }
    assert!(fired > 200, "only {fired} faults fired");
    assert!(reads > 2_000, "only {reads} records were read under faults");
}

#[test]
fn one_seed_causes_no_data_loss_or_wrong_read() {
    let (fired, reads) = run(1, SyncMode::Deferred);
    assert!(fired > 0 && reads > 0);
}

/// Checks that the test above fails with each of these mutants enabled.
#[cfg(feature = "mutants")]
#[test]
fn scenarios_kill_their_mutants() {
    use chronik_mutants::Mutant;

    for mutant in [Mutant::FollowerUngated, Mutant::PayloadsUnverified] {
        assert_mutant_killed(mutant, disk_faults_on_a_minority_cause_no_data_loss_or_wrong_read);
    }
}
