//! A simulated cluster of hosts that replicate one partition, with its network, disks and clock. Nothing
//! happens unless the caller drives it.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use chronik_log::{LogConfig, MemDisk, UnsyncedPolicy};
use chronik_replica::{
    AbortedTransaction, Acks, AppendError, AppendReceiver, EndMarker, Faults, GateError, GatePass, Host,
    HostConfig, LogTaskKind, ReplicaCounters, ReplicaMessage, ReplicaSpec, SyncJob, SyncMode, TopicSettings,
};
use chronik_wire::batch::{BatchBuilder, BatchHeader, BatchView};
use chronik_wire::types::{NodeId, Offset, PartitionIndex, PartitionKey, TopicId};
use tokio::sync::oneshot;
use tokio::sync::oneshot::error::TryRecvError;

use super::model::{AppendOutcome, Batch, LogContent, MARKER, ObservedOffsets, ReadResult};
use super::transactions::TransactionEnd;

const KEY: PartitionKey = PartitionKey::new(TopicId(7), PartitionIndex(0));
const DIR: &str = "topic-0";
const TICK_MS: u64 = 10;
/// The timeout of client requests, in milliseconds.
const TIMEOUT_MS: u64 = 400;
/// The maximum number of passes over all nodes before the cluster must be idle.
const PASSES_MAX: usize = 20_000;

struct Node {
    host: Option<Host>,
    disk: MemDisk,
    job: Option<SyncJob>,
    syncs_stalled: bool,
    start_count: u64,
}

struct InFlightMessage {
    from: usize,
    to: usize,
    message: ReplicaMessage,
}

/// A read that is waiting at a node's read gate.
struct PendingRead {
    node: usize,
    lower_bounds: ObservedOffsets,
    gate: oneshot::Receiver<Result<GatePass, GateError>>,
}

/// The nodes that replicate the partition, and the messages and client requests in flight.
pub(super) struct Cluster {
    now_ms: u64,
    nodes: Vec<Node>,
    in_flight: VecDeque<InFlightMessage>,
    isolated: BTreeSet<usize>,
    log: Arc<LogConfig>,
    faults: Faults,
    produces: Vec<(u32, AppendReceiver)>,
    marker_writes: Vec<(TransactionEnd, AppendReceiver)>,
    reads: Vec<PendingRead>,
    completed_reads: Vec<ReadResult>,
}

impl Cluster {
    /// Starts `count` nodes with empty disks.
    pub(super) fn new(count: usize, segment_bytes: u64, faults: Faults) -> Cluster {
        let node =
            |_| Node { host: None, disk: MemDisk::new(), job: None, syncs_stalled: false, start_count: 0 };
        let mut cluster = Cluster {
            now_ms: 1_000,
            nodes: (0..count).map(node).collect(),
            in_flight: VecDeque::new(),
            isolated: BTreeSet::new(),
            log: Arc::new(LogConfig { segment_bytes, tail_bytes: 2_000, ..LogConfig::default() }),
            faults,
            produces: Vec::new(),
            marker_writes: Vec::new(),
            reads: Vec::new(),
            completed_reads: Vec::new(),
        };
        (0..count).for_each(|node| cluster.start_if_down(node));
        cluster
    }

    /// Returns the simulated time.
    pub(super) fn now_ms(&self) -> u64 {
        self.now_ms
    }

    // ---- faults

    /// Starts the node if it is down.
    pub(super) fn start_if_down(&mut self, node: usize) {
        let voters: Vec<NodeId> = (0..self.nodes.len()).map(node_id).collect();
        let Some(target) = self.nodes.get_mut(node).filter(|target| target.host.is_none()) else { return };
        target.start_count += 1;
        let config = HostConfig {
            incarnation: target.start_count << 8 | node as u64,
            sync: SyncMode::Deferred,
            faults: self.faults,
            ..HostConfig::for_test(node_id(node))
        };
        let counters = Arc::new(ReplicaCounters::default());
        let mut host = Host::new(config, Arc::new(target.disk.clone()), counters, Arc::new(|| {}));
        host.on_tick(self.now_ms);
        let spec = ReplicaSpec {
            key: KEY,
            voters,
            generation: 0,
            successor: None,
            voter_status: None,
            designated: node_id(0),
            dir: DIR.to_owned(),
            log: Arc::clone(&self.log),
            settings: TopicSettings::default(),
            state_machine: None,
        };
        host.create_replica(spec).expect("the log opens after a crash");
        target.host = Some(host);
    }

    /// Crashes a node. `policy` decides what happens to its unsynced writes.
    pub(super) fn crash(&mut self, node: usize, policy: UnsyncedPolicy) {
        let target = &mut self.nodes[node];
        target.host = None;
        target.job = None;
        target.disk.crash(policy);
        self.reads.retain(|pending| pending.node != node);
    }

    /// Drops all messages that are sent to or from the node from now on.
    pub(super) fn isolate(&mut self, node: usize) {
        self.isolated.insert(node);
    }

    /// Ends the isolation of all nodes.
    pub(super) fn reconnect_all(&mut self) {
        self.isolated.clear();
    }

    /// Drops all messages in flight.
    pub(super) fn drop_messages(&mut self) {
        self.in_flight.clear();
    }

    /// Duplicates all messages in flight.
    pub(super) fn duplicate_messages(&mut self) {
        let duplicate =
            |envelope: &InFlightMessage| InFlightMessage { message: envelope.message.clone(), ..*envelope };
        let duplicates: Vec<InFlightMessage> = self.in_flight.iter().map(duplicate).collect();
        self.in_flight.extend(duplicates);
    }

    /// Stalls the node's syncs and the background tasks on its partition log, or resumes them if they are
    /// stalled.
    pub(super) fn toggle_sync_stall(&mut self, node: usize) {
        self.nodes[node].syncs_stalled ^= true;
    }

    /// Ends all faults: reconnects the nodes, resumes their syncs and restarts those that are down.
    pub(super) fn heal(&mut self) {
        self.reconnect_all();
        for node in 0..self.nodes.len() {
            self.nodes[node].syncs_stalled = false;
            self.start_if_down(node);
        }
    }

    // ---- clients

    /// Sends a batch to a node. If the node is down, the outcome is unknown.
    pub(super) fn produce(&mut self, node: usize, batch: Batch) {
        let deadline_ms = self.now_ms + TIMEOUT_MS;
        let receiver = match &mut self.nodes[node].host {
            Some(host) => host.append(KEY, encode_batch(batch), Acks::All, deadline_ms),
            // The sender is dropped, as if the connection had been closed.
            None => oneshot::channel().1,
        };
        self.produces.push((batch.number, receiver));
    }

    /// Asks a node to write a transaction marker. If the node is down, the outcome is unknown.
    pub(super) fn write_marker(&mut self, node: usize, end: TransactionEnd) {
        let deadline_ms = self.now_ms + TIMEOUT_MS;
        let marker = EndMarker {
            producer: transactional_producer_id(end.producer),
            epoch: end.epoch + 1,
            commit: end.commit,
            coordinator_epoch: 0,
            bumps_epoch: true,
            timestamp_ms: 1_000,
        };
        let receiver = match &mut self.nodes[node].host {
            Some(host) => host.append_marker(KEY, marker, deadline_ms),
            // The sender is dropped, as if the connection had been closed.
            None => oneshot::channel().1,
        };
        self.marker_writes.push((end, receiver));
    }

    /// Starts a read at a node's read gate, unless the node is down. The read must not return offsets below
    /// `lower_bounds`, which clients have already observed.
    pub(super) fn read(&mut self, node: usize, lower_bounds: ObservedOffsets) {
        let deadline_ms = self.now_ms + TIMEOUT_MS;
        if let Some(host) = &mut self.nodes[node].host {
            self.reads.push(PendingRead { node, lower_bounds, gate: host.enter_gate(KEY, deadline_ms) });
        }
    }

    /// Asks a node to advance the log start offset by `fraction / 255` of the distance to the high watermark.
    pub(super) fn move_log_start(&mut self, node: usize, fraction: u8) {
        let Some(host) = &mut self.nodes[node].host else { return };
        let Ok(view) = host.view(KEY) else { return };
        let to = view.log_start.0 + (view.high_watermark.0 - view.log_start.0) * i64::from(fraction) / 255;
        // A node that is not the leader rejects the request.
        let _ = host.move_log_start(KEY, Offset(to));
    }

    /// Transfers leadership from `node` to `to`, if `node` is the leader.
    pub(super) fn transfer_leader(&mut self, node: usize, to: usize) {
        if let Some(host) = &mut self.nodes[node].host {
            let _ = host.transfer_leader(KEY, node_id(to));
        }
    }

    /// Returns the outcomes of the produce requests that completed since the last call, with their batch
    /// numbers.
    pub(super) fn take_produce_outcomes(&mut self) -> Vec<(u32, AppendOutcome)> {
        let mut outcomes = Vec::new();
        self.produces.retain_mut(|(number, receiver)| match receiver.try_recv() {
            Err(TryRecvError::Empty) => true,
            result => {
                outcomes.push((*number, result.map_or(AppendOutcome::Unknown, to_outcome)));
                false
            }
        });
        outcomes
    }

    /// Returns the outcomes of the marker writes that completed since the last call.
    pub(super) fn take_marker_outcomes(&mut self) -> Vec<(TransactionEnd, AppendOutcome)> {
        let mut outcomes = Vec::new();
        self.marker_writes.retain_mut(|(end, receiver)| match receiver.try_recv() {
            Err(TryRecvError::Empty) => true,
            result => {
                outcomes.push((*end, result.map_or(AppendOutcome::Unknown, to_outcome)));
                false
            }
        });
        outcomes
    }

    /// Returns the reads that succeeded since the last call.
    pub(super) fn take_completed_reads(&mut self) -> Vec<ReadResult> {
        std::mem::take(&mut self.completed_reads)
    }

    // ---- time and messages

    /// Runs one turn on every node, then delivers at most `deliveries` messages.
    pub(super) fn step(&mut self, deliveries: usize) {
        (0..self.nodes.len()).for_each(|node| {
            self.run_node_turn(node);
        });
        for _ in 0..deliveries {
            let Some(envelope) = self.in_flight.pop_front() else { break };
            self.deliver(envelope);
        }
    }

    /// Runs turns and delivers messages until the cluster is idle.
    pub(super) fn run_until_idle(&mut self) {
        for _ in 0..PASSES_MAX {
            let mut progressed = false;
            for node in 0..self.nodes.len() {
                progressed |= self.run_node_turn(node);
            }
            while let Some(envelope) = self.in_flight.pop_front() {
                self.deliver(envelope);
                progressed = true;
            }
            if !progressed {
                return;
            }
        }
        panic!("the cluster never becomes idle");
    }

    /// Advances time by `count` ticks, and runs the cluster until it is idle after each.
    pub(super) fn advance_ticks(&mut self, count: usize) {
        for _ in 0..count {
            self.now_ms += TICK_MS;
            for host in self.nodes.iter_mut().filter_map(|node| node.host.as_mut()) {
                host.on_tick(self.now_ms);
            }
            self.run_until_idle();
        }
    }

    fn run_node_turn(&mut self, node: usize) -> bool {
        let target = &mut self.nodes[node];
        let Some(host) = &mut target.host else { return false };
        let mut progressed = false;
        if host.needs_turn() {
            progressed = true;
            let output = host.turn(self.now_ms);
            if let Some(job) = output.sync {
                target.job = Some(job);
            }
            for (to, _, message) in output.messages {
                let to = (to.0 - 1) as usize;
                if !self.isolated.contains(&node) && !self.isolated.contains(&to) {
                    self.in_flight.push_back(InFlightMessage { from: node, to, message });
                }
            }
        }
        if let Some(job) = target.job.take_if(|_| !target.syncs_stalled) {
            host.on_synced(job.run());
            progressed = true;
        }
        while !target.syncs_stalled
            && let Some(mut task) = host.take_log_task(LogTaskKind::Short)
        {
            let report = std::iter::repeat_with(|| task.step(u64::MAX)).flatten().next();
            host.on_log_task_done(report.expect("a task ends"));
            progressed = true;
        }
        let stopped = host.replica(KEY).and_then(|replica| replica.stop_reason());
        assert_eq!(stopped, None, "a replica stopped without a disk failure");
        self.complete_reads(node);
        progressed
    }

    /// Completes the node's reads that have passed the read gate. Each reads the whole visible log.
    fn complete_reads(&mut self, node: usize) {
        let mut passed = Vec::new();
        let is_at_node = |pending: &mut PendingRead| pending.node == node;
        for mut pending in self.reads.extract_if(.., is_at_node).collect::<Vec<_>>() {
            match pending.gate.try_recv() {
                Err(TryRecvError::Empty) => self.reads.push(pending),
                Ok(Ok(_)) => passed.push(pending.lower_bounds),
                // A read may fail; it must only never return stale data.
                Ok(Err(_)) | Err(TryRecvError::Closed) => {}
            }
        }
        for lower_bounds in passed {
            let read = self.read_local(node, lower_bounds);
            self.completed_reads.push(read);
        }
    }

    /// Delivers a message after a round trip through its wire encoding.
    fn deliver(&mut self, envelope: InFlightMessage) {
        let bytes = Bytes::from(envelope.message.encode().concat());
        let message = ReplicaMessage::decode(bytes).expect("our own messages decode");
        if let Some(host) = &mut self.nodes[envelope.to].host {
            host.on_message(node_id(envelope.from), KEY, message);
        }
    }

    // ---- inspection

    /// Returns the node with the highest leader epoch among the leaders that have applied an entry of their
    /// own term, if any.
    pub(super) fn leader(&self) -> Option<usize> {
        let views = self.nodes.iter().enumerate().filter_map(|(node, target)| {
            let view = target.host.as_ref()?.view(KEY).ok()?;
            view.is_established_leader.then_some((view.leader_epoch, node))
        });
        views.max().map(|(_, node)| node)
    }

    /// Whether there is a leader, all replicas have applied the same entries, and no request is pending.
    pub(super) fn has_converged(&self) -> bool {
        let applied: BTreeSet<_> = self
            .nodes
            .iter()
            .map(|node| node.host.as_ref().and_then(|host| host.view(KEY).ok()).map(|view| view.applied))
            .collect();
        self.leader().is_some()
            && applied.len() == 1
            && self.produces.is_empty()
            && self.marker_writes.is_empty()
            && self.reads.is_empty()
    }

    /// Describes the pending requests and the state of each replica, for failure messages.
    pub(super) fn format_state(&self) -> String {
        let views = self.nodes.iter().map(|node| node.host.as_ref().map(|host| host.view(KEY)));
        format!(
            "{} produces, {} reads pending; {:?}",
            self.produces.len(),
            self.reads.len(),
            views.collect::<Vec<_>>()
        )
    }

    /// Returns all records that are visible at a node.
    pub(super) fn visible_records(&mut self, node: usize) -> LogContent {
        self.read_local(node, ObservedOffsets::default()).content
    }

    /// Reads a node's log directly, without passing the read gate.
    pub(super) fn read_local(&mut self, node: usize, lower_bounds: ObservedOffsets) -> ReadResult {
        let host = self.nodes[node].host.as_mut().expect("the node runs");
        let view = host.view(KEY).expect("the partition is hosted");
        let mut read_to =
            |end| host.read(KEY, view.log_start, end, usize::MAX, true).expect("the disk works");
        let (all, stable) = (read_to(view.high_watermark), read_to(view.last_stable_offset));
        let aborted = host
            .aborted_transactions(KEY, view.log_start, view.last_stable_offset)
            .expect("the partition is hosted");
        let visible = |records: LogContent| -> LogContent {
            records.into_iter().filter(|(offset, _)| *offset >= view.log_start.0).collect()
        };
        ReadResult {
            lower_bounds,
            end: view.high_watermark.0,
            log_start: view.log_start.0,
            stable: view.last_stable_offset.0,
            content: visible(all.into_iter().flat_map(decode_records).collect()),
            committed: visible(committed_records(stable, aborted)),
        }
    }
}

/// Returns the records that a `read_committed` consumer delivers from these batches, given the aborted
/// transactions among them.
fn committed_records(batches: Vec<Bytes>, mut aborted: Vec<AbortedTransaction>) -> LogContent {
    aborted.sort_by_key(|transaction| transaction.first_offset);
    let mut aborted = aborted.into_iter().peekable();
    let mut ignored = BTreeSet::new();
    let mut content = Vec::new();
    for batch in batches {
        let header = BatchHeader::parse(&batch).expect("the log holds batches");
        while let Some(next) = aborted.next_if(|next| next.first_offset <= header.last_offset()) {
            ignored.insert(next.producer);
        }
        if header.attributes.is_control() {
            ignored.remove(&header.producer_id);
        } else if !header.attributes.is_transactional() || !ignored.contains(&header.producer_id) {
            content.extend(decode_records(batch));
        }
    }
    content
}

/// Returns the producer id of a transactional producer. Idempotent producers use lower ids.
fn transactional_producer_id(producer: usize) -> i64 {
    producer as i64 + 1_000
}

fn node_id(node: usize) -> NodeId {
    NodeId(node as i32 + 1)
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
