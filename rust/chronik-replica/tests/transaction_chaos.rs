//! A randomized test of transactions under faults, run with many seeds. Producers commit, abort and time out,
//! with and without an epoch bump at the end of each transaction. Batches arrive long after their transaction
//! has ended. Markers arrive twice, including from a replaced coordinator. `read_committed` readers pass the
//! read gate at every node.
//!
//! The test checks that:
//!
//! - no reader sees a record unless the decision for its transaction was to commit;
//! - a read that begins after a commit marker was acknowledged sees all records of that transaction between
//!   the log start and the last stable offset;
//! - the last stable offset that readers see never decreases;
//! - at the end no transaction is open, and every replica shows exactly the committed records.

use std::collections::BTreeMap;
use std::sync::Arc;

use chronik_log::LogConfig;
use chronik_replica::testing::*;
use chronik_replica::*;
use chronik_wire::types::Offset;
use tokio::sync::oneshot::error::TryRecvError;

/// How long a client waits for a response.
const TIMEOUT_MS: u64 = 400;

#[derive(Default)]
struct Transaction {
    /// The decision: commit, abort, or `None` while undecided. Readers may see the records only after a
    /// decision to commit.
    commit: Option<bool>,
    /// Whether a marker for the transaction was acknowledged.
    ended: bool,
    /// The offsets and values of the acknowledged records.
    records: Vec<(i64, String)>,
}

/// A batch that is not acknowledged yet. It is either unsent, delayed after its verification, or sent.
struct PendingWrite {
    epoch: i16,
    sequence: i32,
    value: String,
    guard: Option<VerificationGuard>,
    /// Whether the batch's transaction has already been decided, so that the coordinator no longer verifies
    /// it.
    is_late: bool,
    /// The number of steps that remain between the verification and the append.
    delay: u64,
    response: Option<AppendReceiver>,
}

struct Producer {
    id: i64,
    epoch: i16,
    next_sequence: i32,
    /// Whether every marker bumps the producer epoch (KIP-890).
    bumps_epoch: bool,
    coordinator_epoch: i32,
    transaction: usize,
    write: Option<PendingWrite>,
    marker: Option<(EndMarker, Option<AppendReceiver>)>,
}

/// The state that all producers share: every transaction, and the delayed batches and markers that are still
/// in flight.
#[derive(Default)]
struct Workload {
    transactions: Vec<Transaction>,
    late_writes: Vec<(i64, PendingWrite)>,
    late_markers: Vec<(u64, EndMarker)>,
    is_draining: bool,
    ended_count: u64,
}

/// Returns the node for the next request: usually the leader, and sometimes a random node.
fn pick_node(world: &mut World) -> i32 {
    let known = world.established_leader(KEY).map(|leader| leader.0);
    match known {
        Some(leader) if world.random_below(8) > 0 => leader,
        _ => 1 + world.random_below(3) as i32,
    }
}

impl PendingWrite {
    /// Advances the write by one step. Returns the offset once the batch is acknowledged, the error if it is
    /// not retriable, and otherwise `None`.
    fn step(&mut self, world: &mut World, producer: i64) -> Option<Result<i64, AppendError>> {
        match self.response.as_mut().map(AppendReceiver::try_recv) {
            Some(Ok(Ok(appended))) => return Some(Ok(appended.base_offset.0)),
            Some(Ok(Err(
                error @ (AppendError::InvalidProducerEpoch { .. }
                | AppendError::InvalidTransactionState { .. }),
            ))) => return Some(Err(error)),
            // Retry all other errors, including a sequence gap: a deposed leader may not have the earlier
            // batches.
            Some(Ok(Err(_)) | Err(TryRecvError::Closed)) => (self.response, self.guard) = (None, None),
            Some(Err(TryRecvError::Empty)) => return None,
            None => {}
        }
        let node = pick_node(world);
        let deadline_ms = world.now_ms + TIMEOUT_MS;
        let delay = world.random_below(6);
        let host = world.node(node).host.as_mut()?;
        if self.guard.is_none() {
            self.guard = host.begin_transaction_verification(KEY, producer, self.epoch);
            if self.guard.is_some() && self.is_late {
                return Some(Err(AppendError::Unverified { producer }));
            }
            if self.guard.is_some() {
                self.delay = delay;
                return None;
            }
        }
        if self.delay > 0 {
            self.delay -= 1;
            return None;
        }
        let batch = transactional_batch(producer, self.epoch, self.sequence, &self.value);
        self.response = Some(host.submit(KEY, verified_request(batch, deadline_ms, self.guard, true)));
        None
    }
}

impl Producer {
    fn new(id: i64, workload: &mut Workload) -> Producer {
        workload.transactions.push(Transaction::default());
        Producer {
            id,
            epoch: 0,
            next_sequence: 0,
            bumps_epoch: id % 2 == 0,
            coordinator_epoch: 1,
            transaction: workload.transactions.len() - 1,
            write: None,
            marker: None,
        }
    }

    fn step(&mut self, world: &mut World, workload: &mut Workload, seed: u64) {
        if self.marker.is_some() {
            return self.send_marker(world, workload, seed);
        }
        let Some(write) = &mut self.write else {
            return self.write_or_decide(world, workload);
        };
        match write.step(world, self.id) {
            None if world.random_below(40) == 0 && !workload.is_draining => {
                // The client gives up or times out and aborts. Its batch stays in flight.
                let write = self.write.take().unwrap();
                workload.late_writes.push((self.id, PendingWrite { is_late: true, ..write }));
                self.begin_commit_or_abort(world, workload, false);
            }
            None => {}
            Some(Ok(offset)) => {
                let value = self.write.take().unwrap().value;
                workload.transactions[self.transaction].records.push((offset, value));
                self.next_sequence += 1;
            }
            Some(Err(error)) => panic!("seed {seed}: producer {} was rejected: {error}", self.id),
        }
    }

    fn write_or_decide(&mut self, world: &mut World, workload: &mut Workload) {
        let written = workload.transactions[self.transaction].records.len();
        if written >= 5 || (written > 0 && (workload.is_draining || world.random_below(4) == 0)) {
            let commit = world.random_below(2) == 0;
            return self.begin_commit_or_abort(world, workload, commit);
        }
        if !workload.is_draining {
            let value = format!("{}-{}-{}", self.id, self.transaction, written);
            let (epoch, sequence) = (self.epoch, self.next_sequence);
            self.write = Some(PendingWrite {
                epoch,
                sequence,
                value,
                guard: None,
                is_late: false,
                delay: 0,
                response: None,
            });
        }
    }

    fn begin_commit_or_abort(&mut self, world: &mut World, workload: &mut Workload, commit: bool) {
        workload.transactions[self.transaction].commit = Some(commit);
        // If an abandoned batch may still be in flight, the next transaction needs a new epoch even if
        // markers do not bump it.
        let has_abandoned_batch = !commit
            && workload.late_writes.iter().any(|(id, write)| (*id, write.epoch) == (self.id, self.epoch));
        let marker_epoch = self.epoch + i16::from(self.bumps_epoch);
        if self.bumps_epoch || has_abandoned_batch {
            self.epoch += 1;
            self.next_sequence = 0;
        }
        let marker = EndMarker {
            producer: self.id,
            epoch: marker_epoch,
            commit,
            coordinator_epoch: self.coordinator_epoch,
            bumps_epoch: self.bumps_epoch,
            timestamp_ms: world.now_ms as i64,
        };
        self.marker = Some((marker, None));
    }

    fn send_marker(&mut self, world: &mut World, workload: &mut Workload, seed: u64) {
        let (marker, response) = self.marker.as_mut().unwrap();
        match response.as_mut().map(AppendReceiver::try_recv) {
            Some(Ok(Ok(_))) => {
                let marker = *marker;
                self.marker = None;
                // With an epoch bump, a duplicate marker is recognisable and may arrive at any time. Without
                // one, only a replaced coordinator sends duplicates.
                if self.bumps_epoch && world.random_below(3) == 0 {
                    workload.late_markers.push((1 + world.random_below(60), marker));
                }
                workload.transactions[self.transaction].ended = true;
                workload.transactions.push(Transaction::default());
                workload.ended_count += 1;
                self.transaction = workload.transactions.len() - 1;
                return;
            }
            Some(Ok(Err(
                error @ (AppendError::InvalidProducerEpoch { .. } | AppendError::CoordinatorFenced { .. }),
            ))) => panic!("seed {seed}: a marker of producer {} was rejected: {error}", self.id),
            Some(Ok(Err(_)) | Err(TryRecvError::Closed)) => *response = None,
            Some(Err(TryRecvError::Empty)) if world.random_below(30) == 0 => {
                // Another coordinator takes over and writes the marker again. The previous coordinator's
                // marker may still be in flight.
                workload.late_markers.push((1 + world.random_below(60), *marker));
                self.coordinator_epoch += 1;
                marker.coordinator_epoch = self.coordinator_epoch;
                *response = None;
            }
            Some(Err(TryRecvError::Empty)) => return,
            None => {}
        }
        let (node, deadline_ms) = (pick_node(world), world.now_ms + TIMEOUT_MS);
        if let Some(host) = &mut world.node(node).host {
            *response = Some(host.append_marker(KEY, *marker, deadline_ms));
        }
    }
}

impl Workload {
    /// Advances the delayed batches and markers by one step. Their results are ignored.
    fn step(&mut self, world: &mut World) {
        self.late_writes.retain_mut(|(producer, write)| {
            let is_over = write.step(world, *producer).is_some();
            !is_over && world.random_below(60) > 0
        });
        let deadline_ms = world.now_ms + TIMEOUT_MS;
        let mut due = Vec::new();
        self.late_markers.retain_mut(|(delay, marker)| {
            *delay -= 1;
            if *delay == 0 {
                due.push(*marker);
            }
            *delay > 0
        });
        for marker in due {
            let node = pick_node(world);
            if let Some(host) = &mut world.node(node).host {
                drop(host.append_marker(KEY, marker, deadline_ms));
            }
        }
    }

    /// Returns the indexes of the transactions whose commit was acknowledged. A later read must see their
    /// records between its log start and its last stable offset.
    fn committed_transactions(&self) -> Vec<usize> {
        let is_committed =
            |index: &usize| self.transactions[*index].ended && self.transactions[*index].commit == Some(true);
        (0..self.transactions.len()).filter(is_committed).collect()
    }

    /// Checks that `node` shows only committed records, each once, and that it includes the transactions in
    /// `must_see`, which were committed before the read began.
    fn check_committed_read(&self, world: &mut World, node: i32, must_see: &[usize], seed: u64) {
        let view = world.view(node);
        // Committed records that follow the start of an open transaction are not visible yet.
        let shown = view.log_start.0..view.last_stable_offset.0;
        let mut seen = BTreeMap::new();
        for value in world.committed_values(node) {
            let transaction: usize = value.split('-').nth(1).unwrap().parse().unwrap();
            let decided = self.transactions[transaction].commit;
            assert_eq!(decided, Some(true), "seed {seed}: node {node} shows {value}");
            assert!(seen.insert(value.clone(), ()).is_none(), "seed {seed}: {value} is there twice");
        }
        for (offset, value) in must_see.iter().flat_map(|index| &self.transactions[*index].records) {
            let is_there = seen.contains_key(value) || !shown.contains(offset);
            assert!(is_there, "seed {seed}: node {node} lacks {value}, which was committed at {offset}");
        }
    }
}

/// A pending read: the node, the incarnation of its process, the minimum last stable offset, the transactions
/// that the read must see, and the read gate's result.
type Reader = (i32, u64, i64, Vec<usize>, GateReceiver);

#[derive(Default)]
struct Readers {
    pending: Vec<Reader>,
    max_observed_lso: i64,
    passes: u64,
}

impl Readers {
    fn step(&mut self, world: &mut World, workload: &Workload, seed: u64) {
        let node = 1 + world.random_below(3) as i32;
        let deadline_ms = world.now_ms + 300;
        if world.node(node).host.is_some() {
            let gate = world.enter_gate_until(node, deadline_ms);
            let incarnation = world.node(node).config.incarnation;
            self.pending.push((
                node,
                incarnation,
                self.max_observed_lso,
                workload.committed_transactions(),
                gate,
            ));
        }
        for (node, incarnation, stable, must_see, mut gate) in std::mem::take(&mut self.pending) {
            match gate.try_recv() {
                Ok(Ok(_)) => {
                    let is_alive = world.node(node).host.is_some();
                    if is_alive && world.node(node).config.incarnation == incarnation {
                        let shown = world.view(node).last_stable_offset.0;
                        assert!(shown >= stable, "seed {seed}: node {node} shows {shown} after {stable}");
                        self.max_observed_lso = self.max_observed_lso.max(shown);
                        workload.check_committed_read(world, node, &must_see, seed);
                        self.passes += 1;
                    }
                }
                Err(TryRecvError::Empty) => self.pending.push((node, incarnation, stable, must_see, gate)),
                Ok(Err(_)) | Err(TryRecvError::Closed) => {}
            }
        }
    }
}

fn run(seed: u64, sync: SyncMode) -> (u64, u64) {
    let mut world = World::with_config(3, |config| HostConfig { sync, seed, ..config });
    world.log_config = Arc::new(LogConfig { segment_bytes: 2 * 1024, ..LogConfig::default() });
    world.create_on_all_nodes(KEY, TopicSettings { replica_lag_max_ms: 200, ..TopicSettings::default() });
    world.seed(seed);
    let (mut workload, mut readers) = (Workload::default(), Readers::default());
    let mut producers: Vec<Producer> = (0..4).map(|id| Producer::new(id, &mut workload)).collect();
    for step in 0..600 {
        if step % 40 == 39 {
            crate::random_faults::inject_random(&mut world);
        }
        for producer in &mut producers {
            producer.step(&mut world, &mut workload, seed);
        }
        workload.step(&mut world);
        readers.step(&mut world, &workload, seed);
        world.tick();
    }
    heal_and_check(&mut world, &mut workload, &mut producers, seed);
    (readers.passes, workload.ended_count)
}

fn heal_and_check(world: &mut World, workload: &mut Workload, producers: &mut [Producer], seed: u64) {
    crate::random_faults::heal(world);
    workload.is_draining = true;
    let is_idle = |producer: &Producer, workload: &Workload| {
        producer.write.is_none()
            && producer.marker.is_none()
            && workload.transactions[producer.transaction].records.is_empty()
    };
    for _ in 0..1_000 {
        for producer in producers.iter_mut() {
            producer.step(world, workload, seed);
        }
        workload.step(world);
        world.tick();
        let is_done = workload.late_writes.is_empty() && workload.late_markers.is_empty();
        if is_done && producers.iter().all(|producer| is_idle(producer, workload)) {
            break;
        }
    }
    assert!(producers.iter().all(|producer| is_idle(producer, workload)), "seed {seed}: not finished");
    world.run_ticks(50);
    let must_see = workload.committed_transactions();
    for node in 1..=3 {
        world
            .pass_gate(node)
            .unwrap_or_else(|error| panic!("seed {seed}: node {node} did not recover: {error}"));
        let view = world.view(node);
        assert!(!view.stopped, "seed {seed}");
        assert_eq!(view.last_stable_offset, view.high_watermark, "seed {seed}: a transaction is still open");
        workload.check_committed_read(world, node, &must_see, seed);
        let known = world.host(node).producers(KEY).unwrap();
        assert!(known.iter().all(|producer| producer.open_transaction_start.is_none()), "seed {seed}");
        let aborted = |world: &mut World, node| {
            world.host(node).aborted_transactions(KEY, Offset(0), Offset(i64::MAX)).unwrap()
        };
        assert_eq!(aborted(world, node), aborted(world, 1), "seed {seed}");
        assert_eq!(known, world.host(1).producers(KEY).unwrap(), "seed {seed}");
    }
}

#[test]
#[ignore = "long; `make test-rust-long` runs it"]
fn transactions_stay_atomic_under_random_faults() {
    let (mut passes, mut ended) = (0, 0);
    for seed in 1..=20 {
        for sync in [SyncMode::Inline, SyncMode::Deferred] {
            let (seed_passes, seed_ended) = run(seed, sync);
            passes += seed_passes;
            ended += seed_ended;
        }
    }
    assert!(
        passes > 5_000 && ended > 2_000,
        "too few operations completed: {passes} passes, {ended} transactions"
    );
}

#[test]
fn transactions_stay_atomic_for_one_seed() {
    let (passes, ended) = run(1, SyncMode::Deferred);
    assert!(passes > 0 && ended > 0);
}

#[cfg(feature = "mutants")]
#[test]
fn scenarios_kill_their_mutants() {
    use chronik_mutants::Mutant;
    for mutant in [
        Mutant::OpenTransactionsVisible,
        Mutant::AbortedListLost,
        Mutant::MarkerRepeated,
        Mutant::LateBatchOpens,
        Mutant::OpenTransactionsNotSaved,
    ] {
        let mutant_guard = chronik_mutants::inject(mutant);
        let outcome = std::panic::catch_unwind(transactions_stay_atomic_under_random_faults);
        drop(mutant_guard);
        assert!(outcome.is_err(), "{} survives", mutant.name());
    }
}
