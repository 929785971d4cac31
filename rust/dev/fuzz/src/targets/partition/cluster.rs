//! The clients and faults of the fuzzed partition, on the replica crate's simulated cluster. Nothing happens
//! unless the caller drives it.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use chronik_log::{LogConfig, UnsyncedPolicy};
use chronik_replica::testing::{GateReceiver, KEY, World};
use chronik_replica::{AppendError, AppendReceiver, EndMarker, Faults, HostConfig, SyncMode, TopicSettings};
use chronik_wire::batch::{BatchBuilder, BatchView};
use chronik_wire::types::{NodeId, Offset};
use tokio::sync::oneshot;
use tokio::sync::oneshot::error::TryRecvError;

use super::model::{AppendOutcome, Batch, LogContent, MARKER, ObservedOffsets, ReadResult};
use super::transactions::TransactionEnd;

/// The timeout of client requests, in milliseconds.
const TIMEOUT_MS: u64 = 400;

/// A read that is waiting at a node's read gate.
struct PendingRead {
    node: i32,
    lower_bounds: ObservedOffsets,
    gate: GateReceiver,
}

#[derive(Default)]
struct Reads {
    pending: Vec<PendingRead>,
    completed: Vec<ReadResult>,
}

/// The nodes that replicate the partition, numbered from 1, and the client requests in flight.
pub(super) struct Cluster {
    pub(super) world: World,
    produces: Vec<(u32, AppendReceiver)>,
    marker_writes: Vec<(TransactionEnd, AppendReceiver)>,
    reads: Reads,
}

impl Cluster {
    /// Starts `count` nodes with empty disks.
    pub(super) fn new(count: i32, segment_bytes: u64, faults: Faults) -> Cluster {
        let mut world =
            World::with_config(count, |config| HostConfig { sync: SyncMode::Deferred, faults, ..config });
        world.log_config = Arc::new(LogConfig { segment_bytes, tail_bytes: 2_000, ..LogConfig::default() });
        for node in world.node_ids() {
            world.open_replica(node, KEY, TopicSettings::default());
        }
        Cluster { world, produces: Vec::new(), marker_writes: Vec::new(), reads: Reads::default() }
    }

    // ---- faults

    /// Crashes a node. `policy` decides what happens to its unsynced writes.
    pub(super) fn crash(&mut self, node: i32, policy: UnsyncedPolicy) {
        self.world.crash(node, policy);
        self.reads.pending.retain(|read| read.node != node);
    }

    pub(super) fn start_if_down(&mut self, node: i32) {
        if self.world.node(node).host.is_none() {
            self.world.restart(node);
        }
    }

    /// Stalls the node's syncs and the background tasks on its partition log, or resumes them if they are
    /// stalled.
    pub(super) fn toggle_sync_stall(&mut self, node: i32) {
        let node = self.world.node(node);
        node.hold_syncs ^= true;
        (node.hold_snapshots, node.hold_compactions) = (node.hold_syncs, node.hold_syncs);
    }

    /// Ends all faults: reconnects the nodes, resumes their syncs and restarts those that are down.
    pub(super) fn heal(&mut self) {
        self.world.heal_network();
        for NodeId(node) in self.world.node_ids() {
            if self.world.node(node).hold_syncs {
                self.toggle_sync_stall(node);
            }
            self.start_if_down(node);
        }
    }

    // ---- clients

    /// Sends a batch to a node. If the node is down, the outcome is unknown.
    pub(super) fn produce(&mut self, node: i32, batch: Batch) {
        let deadline_ms = self.world.now_ms + TIMEOUT_MS;
        let receiver = self.world.try_append(node, encode_batch(batch), deadline_ms);
        // The sender is dropped, as if the connection had been closed.
        let receiver = receiver.unwrap_or_else(|| oneshot::channel().1);
        self.produces.push((batch.number, receiver));
    }

    /// Asks a node to write a transaction marker. If the node is down, the outcome is unknown.
    pub(super) fn write_marker(&mut self, node: i32, end: TransactionEnd) {
        let deadline_ms = self.world.now_ms + TIMEOUT_MS;
        let marker = EndMarker {
            producer: transactional_producer_id(end.producer),
            epoch: end.epoch + 1,
            commit: end.commit,
            coordinator_epoch: 0,
            bumps_epoch: true,
            timestamp_ms: 1_000,
        };
        let receiver = match &mut self.world.node(node).host {
            Some(host) => host.append_marker(KEY, marker, deadline_ms),
            // The sender is dropped, as if the connection had been closed.
            None => oneshot::channel().1,
        };
        self.marker_writes.push((end, receiver));
    }

    /// Starts a read at a node's read gate, unless the node is down. The read must not return offsets below
    /// `lower_bounds`, which clients have already observed.
    pub(super) fn read(&mut self, node: i32, lower_bounds: ObservedOffsets) {
        let deadline_ms = self.world.now_ms + TIMEOUT_MS;
        if let Some(host) = &mut self.world.node(node).host {
            self.reads.pending.push(PendingRead {
                node,
                lower_bounds,
                gate: host.enter_gate(KEY, deadline_ms),
            });
        }
    }

    /// Asks a node to advance the log start offset by `fraction / 255` of the distance to the high watermark.
    pub(super) fn move_log_start(&mut self, node: i32, fraction: u8) {
        let Some(host) = &mut self.world.node(node).host else { return };
        let Ok(view) = host.view(KEY) else { return };
        let to = view.log_start.0 + (view.high_watermark.0 - view.log_start.0) * i64::from(fraction) / 255;
        // A node that is not the leader rejects the request.
        let _ = host.move_log_start(KEY, Offset(to));
    }

    /// Transfers leadership from `node` to `to`, if `node` is the leader.
    pub(super) fn transfer_leader(&mut self, node: i32, to: i32) {
        if let Some(host) = &mut self.world.node(node).host {
            let _ = host.transfer_leader(KEY, NodeId(to));
        }
    }

    /// Returns the outcomes of the produce requests that completed since the last call, with their batch
    /// numbers.
    pub(super) fn take_produce_outcomes(&mut self) -> Vec<(u32, AppendOutcome)> {
        take_outcomes(&mut self.produces)
    }

    /// Returns the outcomes of the marker writes that completed since the last call.
    pub(super) fn take_marker_outcomes(&mut self) -> Vec<(TransactionEnd, AppendOutcome)> {
        take_outcomes(&mut self.marker_writes)
    }

    /// Returns the reads that succeeded since the last call.
    pub(super) fn take_completed_reads(&mut self) -> Vec<ReadResult> {
        std::mem::take(&mut self.reads.completed)
    }

    // ---- time and messages

    /// Runs one turn on every node, then delivers at most `deliveries` messages.
    pub(super) fn step(&mut self, deliveries: usize) {
        for node in self.world.node_ids() {
            self.world.run_node(node);
            observe_node(&mut self.world, node, &mut self.reads);
        }
        for _ in 0..deliveries {
            let Some(envelope) = self.world.queue.pop_front() else { break };
            self.world.deliver(envelope);
        }
    }

    /// Runs turns and delivers messages until the cluster is idle.
    pub(super) fn run_until_idle(&mut self) {
        self.world.settle_with(&mut |world, node| observe_node(world, node, &mut self.reads));
    }

    /// Advances time by `count` ticks, and runs the cluster until it is idle after each.
    pub(super) fn advance_ticks(&mut self, count: usize) {
        for _ in 0..count {
            self.world.advance_clock();
            self.run_until_idle();
        }
    }

    // ---- inspection

    pub(super) fn leader(&self) -> Option<i32> {
        self.world.established_leader(KEY).map(|node| node.0)
    }

    /// Whether there is a leader, all replicas have applied the same entries, and no request is pending.
    pub(super) fn has_converged(&self) -> bool {
        let applied: BTreeSet<_> = self
            .world
            .nodes
            .values()
            .map(|node| node.host.as_ref().and_then(|host| host.view(KEY).ok()).map(|view| view.applied))
            .collect();
        self.leader().is_some()
            && applied.len() == 1
            && self.produces.is_empty()
            && self.marker_writes.is_empty()
            && self.reads.pending.is_empty()
    }

    /// Describes the pending requests and the state of each replica, for failure messages.
    pub(super) fn format_state(&self) -> String {
        let views = self.world.nodes.values().map(|node| node.host.as_ref().map(|host| host.view(KEY)));
        format!(
            "{} produces, {} reads pending; {:?}",
            self.produces.len(),
            self.reads.pending.len(),
            views.collect::<Vec<_>>()
        )
    }

    /// Returns all records that are visible at a node.
    pub(super) fn visible_records(&mut self, node: i32) -> LogContent {
        self.read_local(node, ObservedOffsets::default()).content
    }

    /// Reads a node's log directly, without passing the read gate.
    pub(super) fn read_local(&mut self, node: i32, lower_bounds: ObservedOffsets) -> ReadResult {
        read_log(&mut self.world, node, lower_bounds)
    }
}

/// Checks that a node's replica is running, and completes its reads that have passed the read gate.
fn observe_node(world: &mut World, NodeId(node): NodeId, reads: &mut Reads) {
    let stopped = world.node(node).host.as_ref().and_then(|host| host.replica(KEY)?.stop_reason());
    assert_eq!(stopped, None, "a replica stopped without a disk failure");
    reads.pending.retain_mut(|read| {
        if read.node != node {
            return true;
        }
        match read.gate.try_recv() {
            Err(TryRecvError::Empty) => return true,
            Ok(Ok(_)) => reads.completed.push(read_log(world, node, read.lower_bounds)),
            // A read may fail; it must only never return stale data.
            Ok(Err(_)) | Err(TryRecvError::Closed) => {}
        }
        false
    });
}

fn read_log(world: &mut World, node: i32, lower_bounds: ObservedOffsets) -> ReadResult {
    let view = world.view(node);
    let all = world.host(node).read(KEY, view.log_start, view.high_watermark, usize::MAX, true);
    let visible = |batches: Vec<Bytes>| -> LogContent {
        batches
            .into_iter()
            .flat_map(decode_records)
            .filter(|(offset, _)| *offset >= view.log_start.0)
            .collect()
    };
    ReadResult {
        lower_bounds,
        end: view.high_watermark.0,
        log_start: view.log_start.0,
        stable: view.last_stable_offset.0,
        content: visible(all.expect("the disk works")),
        committed: visible(world.committed_batches(node)),
    }
}

fn take_outcomes<T: Copy>(requests: &mut Vec<(T, AppendReceiver)>) -> Vec<(T, AppendOutcome)> {
    let mut outcomes = Vec::new();
    requests.retain_mut(|(request, receiver)| match receiver.try_recv() {
        Err(TryRecvError::Empty) => true,
        result => {
            outcomes.push((*request, result.map_or(AppendOutcome::Unknown, to_outcome)));
            false
        }
    });
    outcomes
}

/// Returns the producer id of a transactional producer. Idempotent producers use lower ids.
fn transactional_producer_id(producer: usize) -> i64 {
    producer as i64 + 1_000
}

fn to_outcome(result: Result<chronik_replica::Appended, AppendError>) -> AppendOutcome {
    match result {
        Ok(appended) => AppendOutcome::Acknowledged(appended.base_offset.0),
        Err(AppendError::TimedOut | AppendError::NotEnoughReplicasAfterAppend) => AppendOutcome::Unknown,
        Err(AppendError::InvalidBatch) => panic!("a valid batch was rejected as invalid"),
        Err(_) => AppendOutcome::Rejected,
    }
}

fn encode_batch(batch: Batch) -> BytesMut {
    let mut builder = BatchBuilder::new();
    match (batch.sequence, batch.transaction) {
        (Some((producer, first)), Some(epoch)) => {
            builder = builder.producer(transactional_producer_id(producer), epoch, first).transactional();
        }
        (Some((producer, first)), None) => builder = builder.producer(producer as i64 + 100, 0, first),
        (None, _) => {}
    }
    for _ in 0..batch.count {
        builder = builder.record(1_000, None, Some(&batch.number.to_be_bytes()));
    }
    builder.build_mut().expect("a small batch can be written")
}

fn decode_records(bytes: Bytes) -> Vec<(i64, u32)> {
    let batch = BatchView::parse(bytes).expect("the log holds batches");
    batch.verify_checksum().expect("the checksum is valid");
    let is_control = batch.header().attributes.is_control();
    let records = batch.records().expect("the batch is uncompressed");
    let number = |value: &[u8]| match value.first_chunk() {
        Some(number) if !is_control => u32::from_be_bytes(*number),
        _ => MARKER,
    };
    records
        .map(|record| record.expect("our own records decode"))
        .map(|record| (record.offset.0, number(&record.value.unwrap_or_default())))
        .collect()
}
