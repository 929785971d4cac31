//! A randomized test of one partition, run with many seeds. An idempotent producer pipelines and retries
//! batches, and every node serves reads. The faults include network partitions, message loss, leadership
//! transfers, and crashes that drop unsynced bytes, with or without a notification to the peers. Idle periods
//! let the group hibernate.
//!
//! The test checks that:
//!
//! - no acknowledged batch is lost, and no batch is duplicated or reordered;
//! - a read that passes the read gate never sees a lower high watermark than a read that completed before it
//!   began;
//! - once the faults end, the group recovers without intervention and all replicas have the same records.

use std::collections::VecDeque;
use std::sync::Arc;

use chronik_log::LogConfig;
use chronik_replica::testing::*;
use chronik_replica::*;

const PRODUCER: i64 = 4;
const IN_FLIGHT_MAX: usize = 5;

/// An idempotent producer that behaves like a Kafka client: it keeps up to five batches in flight, and
/// resends them in order when one fails.
#[derive(Default)]
struct Client {
    next_sequence: i32,
    /// The sequence numbers of the unacknowledged batches, oldest first. The receiver is `None` if the batch
    /// must be sent or resent.
    unacked: VecDeque<(i32, Option<AppendReceiver>)>,
    acked: Vec<(i32, i64)>,
    target: i32,
    fatal: Option<AppendError>,
}

impl Client {
    fn step(&mut self, world: &mut World, send_new_batches: bool) {
        let mut failed = None;
        while let Some((sequence, response)) = self.unacked.front_mut() {
            match response.as_mut().map(AppendReceiver::try_recv) {
                Some(Ok(Ok(appended))) => {
                    self.acked.push((*sequence, appended.base_offset.0));
                    self.unacked.pop_front();
                }
                Some(Ok(Err(error))) => {
                    failed = Some(Some(error));
                    break;
                }
                Some(Err(tokio::sync::oneshot::error::TryRecvError::Closed)) => {
                    failed = Some(None);
                    break;
                }
                _ => break,
            }
        }
        if let Some(error) = failed {
            // After a failure, all unacknowledged batches are resent to the last known leader, oldest first.
            if let Some(AppendError::InvalidProducerEpoch { .. } | AppendError::InvalidBatch) = &error {
                self.fatal = error;
            }
            self.unacked.iter_mut().for_each(|(_, response)| *response = None);
        }
        while send_new_batches && self.unacked.len() < IN_FLIGHT_MAX {
            self.unacked.push_back((self.next_sequence, None));
            self.next_sequence += 1;
        }
        if let Some(leader) = world.established_leader(KEY) {
            self.target = leader.0;
        }
        let deadline_ms = world.now_ms + 500;
        for (sequence, response) in self.unacked.iter_mut().filter(|(_, response)| response.is_none()) {
            let batch = idempotent_batch(PRODUCER, 0, *sequence, &sequence.to_string());
            *response = world.try_append(self.target, batch, deadline_ms);
        }
    }
}

/// A pending read: the node, the incarnation of its process, the highest high watermark observed before the
/// read began, and the read gate's result.
type Reader = (i32, u64, i64, GateReceiver);

#[derive(Default)]
struct Readers {
    pending: Vec<Reader>,
    passes: u64,
    rejections: u64,
    /// The highest high watermark that any read has seen after passing the read gate.
    max_observed_end: i64,
}

impl Readers {
    fn step(&mut self, world: &mut World, seed: u64) {
        for node in 1..=3 {
            let min_end = self.max_observed_end;
            let deadline_ms = world.now_ms + 300;
            if world.node(node).host.is_some() {
                let gate = world.enter_gate_until(node, deadline_ms);
                let incarnation = world.node(node).config.incarnation;
                self.pending.push((node, incarnation, min_end, gate));
            }
        }
        let mut still_pending = Vec::new();
        for (node, incarnation, min_end, mut gate) in std::mem::take(&mut self.pending) {
            match gate.try_recv() {
                Ok(Ok(_)) => {
                    // Skip the check if the node has crashed since the read began, because the reader would
                    // have died with the process.
                    let alive = world.node(node).host.is_some();
                    if alive && world.node(node).config.incarnation == incarnation {
                        let end = world.view(node).high_watermark.0;
                        assert!(
                            end >= min_end,
                            "seed {seed}: node {node} shows {end}, {min_end} was observed before the read began"
                        );
                        self.max_observed_end = self.max_observed_end.max(end);
                    }
                    self.passes += 1;
                }
                Ok(Err(_)) => self.rejections += 1,
                Err(tokio::sync::oneshot::error::TryRecvError::Closed) => {}
                Err(_) => still_pending.push((node, incarnation, min_end, gate)),
            }
        }
        self.pending = still_pending;
    }
}

fn run(seed: u64, sync: SyncMode) -> (u64, u64) {
    let mut world = World::with_config(3, |config| HostConfig { sync, seed, ..config });
    world.log_config = Arc::new(LogConfig { segment_bytes: 2 * 1024, ..LogConfig::default() });
    world.create_on_all_nodes(KEY, TopicSettings { replica_lag_max_ms: 200, ..TopicSettings::default() });
    world.seed(seed);
    let (mut client, mut readers) = (Client::default(), Readers::default());
    client.target = 1;
    for step in 0..800 {
        if step % 40 == 39 {
            crate::random_faults::inject_random(&mut world);
        }
        if sync == SyncMode::Deferred {
            for node in 1..=3 {
                world.node(node).hold_syncs = world.random_below(3) == 0;
            }
        }
        // Idle periods let the group hibernate.
        let busy = step % 160 < 110;
        client.step(&mut world, busy);
        if busy {
            readers.step(&mut world, seed);
        }
        world.tick();
    }
    heal_and_drain(&mut world, &mut client, seed);
    check_logs(&mut world, &client, seed);
    (readers.passes, client.acked.len() as u64)
}

fn heal_and_drain(world: &mut World, client: &mut Client, seed: u64) {
    crate::random_faults::heal(world);
    for _ in 0..500 {
        client.step(world, false);
        if client.unacked.is_empty() {
            break;
        }
        world.tick();
    }
    assert!(
        client.unacked.is_empty(),
        "seed {seed}: the client never finished: {:?}",
        client.unacked.front()
    );
    for node in 1..=3 {
        world
            .pass_gate(node)
            .unwrap_or_else(|error| panic!("seed {seed}: node {node} did not recover: {error}"));
    }
}

fn check_logs(world: &mut World, client: &Client, seed: u64) {
    assert_eq!(client.fatal, None, "seed {seed}");
    for node in 1..=3 {
        assert!(
            !world.view(node).stopped,
            "seed {seed}: {:?}",
            world.host(node).replica(KEY).unwrap().stop_reason()
        );
    }
    world.tick_until("all nodes have the same applied index", |world| {
        let ends: Vec<Index> = (1..=3).map(|node| world.view(node).applied).collect();
        ends.iter().all(|end| *end == ends[0])
    });
    let start = world.view(1).log_start.0;
    let values = world.record_values(1);
    for (sequence, offset) in &client.acked {
        assert_eq!(*offset, i64::from(*sequence), "seed {seed}: one record per batch, no duplicate, no gap");
    }
    let expected: Vec<String> =
        (start..i64::from(client.next_sequence)).map(|sequence| sequence.to_string()).collect();
    assert!(values == expected, "seed {seed}: log differs from what was sent");
    for node in [2, 3] {
        assert_eq!(world.view(node).log_start.0, start, "seed {seed}");
        assert!(world.record_values(node) == values, "seed {seed}: node {node} differs");
    }
}

#[test]
#[ignore = "long; `make test-rust-long` runs it"]
fn random_faults_cause_no_loss_duplication_or_stale_read() {
    let (mut passes, mut acked) = (0, 0);
    // Seed 417 covers a crash that loses a move of the log start which a later snapshot already includes.
    for seed in (1..=15).chain([417]) {
        for sync in [SyncMode::Inline, SyncMode::Deferred] {
            let (seed_passes, seed_acked) = run(seed, sync);
            passes += seed_passes;
            acked += seed_acked;
        }
    }
    assert!(
        passes > 15_000 && acked > 5_000,
        "too few operations completed: {passes} passes, {acked} batches"
    );
}

#[test]
fn one_seed_causes_no_loss_duplication_or_stale_read() {
    let (passes, acked) = run(1, SyncMode::Deferred);
    assert!(passes > 0 && acked > 0);
}

#[test]
fn the_same_seed_gives_the_same_run() {
    assert_eq!(run(3, SyncMode::Inline), run(3, SyncMode::Inline));
}
