//! A randomized model test with producers, zombie producers and coordinator failovers.
//!
//! The model has these parts:
//!
//! - One coordinator. Its log is committed with a delay, and a failover may drop uncommitted batches.
//! - Marker writes, which are delayed and may come from a deposed coordinator.
//! - Minimal partitions, which track only epochs and open transactions.
//! - Producers, which retry requests that got no response.
//!
//! It checks these properties:
//!
//! - A transaction is committed in all of its partitions or aborted in all of them.
//! - When EndTxn is acknowledged, the outcome is visible in every partition.
//! - A fenced producer never succeeds again.
//! - No request gets two replies, and no producer is left waiting at the end.

use std::collections::{BTreeMap, BTreeSet};

use chronik_coordinator::coordinator::{
    Coordinator, CoordinatorBatch, CoordinatorState, MarkerRequest, Output, RequestId,
};
use chronik_coordinator::transactions::{
    TransactionCoordinator, TransactionReply, TransactionRequest, TransactionStatus, TransactionsConfig,
    TransactionsState,
};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::types::Offset;
use proptest::collection::vec;
use proptest::prelude::*;

use super::harness::*;

const IDS: [&str; 2] = ["pay", "ship"];
const PARTITIONS: i32 = 3;
const CLIENTS_MAX: usize = 6;

/// Counts the events that the model is meant to exercise.
#[derive(Debug, Default)]
struct Coverage {
    commits: usize,
    aborts: usize,
    fenced: usize,
    failovers_while_prepared: usize,
    deposed_marker_writes: usize,
    timeouts: usize,
    new_ids: usize,
}

/// A unique number for one transaction of one producer, with which its data is tagged.
type TransactionUid = usize;

#[derive(Debug)]
enum Entry {
    Data { producer: i64, uid: TransactionUid },
    Marker { producer: i64, commit: bool },
}

/// A partition's state for one producer id. `leader_epoch` is the coordinator epoch of the latest marker.
#[derive(Debug, Default)]
struct ProducerState {
    epoch: i16,
    leader_epoch: u32,
    in_transaction: bool,
}

#[derive(Debug, Default)]
struct Partition {
    producers: BTreeMap<i64, ProducerState>,
    log: Vec<Entry>,
}

impl Partition {
    /// Writes a marker, which ends the producer's open transaction, if any. Returns false if the marker is
    /// fenced by a newer coordinator epoch or producer epoch.
    fn write_marker(&mut self, marker_request: &MarkerRequest, leader_epoch: u32) -> bool {
        let state = self.producers.entry(marker_request.producer_id).or_default();
        if leader_epoch < state.leader_epoch || marker_request.producer_epoch < state.epoch {
            return false;
        }
        (state.leader_epoch, state.epoch) = (leader_epoch, marker_request.producer_epoch);
        if state.in_transaction {
            state.in_transaction = false;
            self.log
                .push(Entry::Marker { producer: marker_request.producer_id, commit: marker_request.commit });
        }
        true
    }

    /// Returns the outcome of the transaction of each data entry: `Some(true)` if committed, `Some(false)` if
    /// aborted, `None` if still open.
    fn transaction_outcomes(&self) -> Vec<(TransactionUid, Option<bool>)> {
        let entries = self.log.iter().enumerate();
        let data = entries.filter_map(|(index, entry)| match entry {
            Entry::Data { producer, uid } => Some((index, *producer, *uid)),
            Entry::Marker { .. } => None,
        });
        data.map(|(index, producer, uid)| {
            let end = self.log[index..].iter().find_map(|entry| match entry {
                Entry::Marker { producer: ended, commit } if *ended == producer => Some(*commit),
                _ => None,
            });
            (uid, end)
        })
        .collect()
    }
}

#[derive(Debug, Clone, PartialEq)]
enum Stage {
    Uninitialized,
    Ready(Producer),
    Adding { producer: Producer, uid: TransactionUid, partition: i32, added: BTreeSet<i32> },
    Open { producer: Producer, uid: TransactionUid, added: BTreeSet<i32> },
    Ending { producer: Producer, uid: TransactionUid, commit: bool },
    Fenced,
}

#[derive(Debug)]
struct Client {
    id: &'static str,
    uses_epoch_bump: bool,
    stage: Stage,
    in_flight: Option<RequestId>,
    /// Whether another client had taken over the transactional id before this client's latest request was
    /// sent.
    replaced: bool,
}

/// A marker to be written to one partition.
#[derive(Debug, Clone)]
struct MarkerWrite {
    leader_epoch: u32,
    marker_request: MarkerRequest,
    partition: i32,
}

struct Simulation {
    machine: TransactionCoordinator,
    leader_epoch: u32,
    committed: TransactionsState,
    log: Vec<CoordinatorBatch>,
    /// Replies that are withheld until `committed_batches` reaches the given count.
    pending_replies: Vec<(usize, RequestId, TransactionReply)>,
    pending_marker_requests: Vec<(usize, MarkerRequest)>,
    committed_batches: usize,
    marker_writes: Vec<MarkerWrite>,
    reports: Vec<MarkerWrite>,
    partitions: Vec<Partition>,
    clients: Vec<Client>,
    requests: BTreeMap<RequestId, (usize, TransactionRequest)>,
    owners: BTreeMap<&'static str, usize>,
    commit_requested: BTreeSet<TransactionUid>,
    acknowledged: BTreeMap<TransactionUid, bool>,
    replied: BTreeSet<RequestId>,
    last_request_id: u64,
    last_producer_id: i64,
    last_uid: TransactionUid,
    now_ms: i64,
    coverage: Coverage,
}

impl Simulation {
    fn new() -> Simulation {
        let now_ms = 1_000_000;
        let config = TransactionsConfig::default();
        Simulation {
            machine: TransactionCoordinator::activate(
                TransactionsState::default(),
                config,
                inputs_at(now_ms),
            ),
            leader_epoch: 1,
            committed: TransactionsState::default(),
            log: Vec::new(),
            pending_replies: Vec::new(),
            pending_marker_requests: Vec::new(),
            committed_batches: 0,
            marker_writes: Vec::new(),
            reports: Vec::new(),
            partitions: (0..PARTITIONS).map(|_| Partition::default()).collect(),
            clients: Vec::new(),
            requests: BTreeMap::new(),
            owners: BTreeMap::new(),
            commit_requested: BTreeSet::new(),
            acknowledged: BTreeMap::new(),
            replied: BTreeSet::new(),
            last_request_id: 0,
            last_producer_id: 0,
            last_uid: 0,
            now_ms,
            coverage: Coverage::default(),
        }
    }

    fn step(&mut self, choice: u16) {
        let (kind, random) = (choice % 16, usize::from(choice / 16));
        match kind {
            0..=6 if !self.clients.is_empty() => self.step_client(random % self.clients.len(), random / 7),
            7..=9 => self.commit_log_batches(random % (self.log.len() + 1)),
            10 | 11 if !self.marker_writes.is_empty() => {
                let write = self.marker_writes.remove(random % self.marker_writes.len());
                self.write_marker(write);
            }
            12 if !self.reports.is_empty() => {
                let report = self.reports.remove(random % self.reports.len());
                self.report_marker(&report);
            }
            13 => self.advance_clock(random as i64 * 5),
            14 if random.is_multiple_of(3) => self.fail_over(random),
            15 if self.clients.len() < CLIENTS_MAX => self.clients.push(Client {
                id: IDS[random % IDS.len()],
                uses_epoch_bump: random / 2 % 2 == 0,
                stage: Stage::Uninitialized,
                in_flight: None,
                replaced: false,
            }),
            15 => {
                let count = self.clients.len();
                self.abandon_request(random % count);
            }
            _ => {}
        }
    }

    // The coordinator.

    fn apply_output(&mut self, output: Output<TransactionReply>) {
        self.log.extend(output.batches);
        let required_batches = self.committed_batches + self.log.len();
        for (request_id, reply) in output.replies {
            assert!(self.replied.insert(request_id), "duplicate reply");
            self.pending_replies.push((required_batches, request_id, reply));
        }
        let marker_requests = self.machine.take_marker_requests();
        self.pending_marker_requests
            .extend(marker_requests.into_iter().map(|marker_request| (required_batches, marker_request)));
        self.release_committed();
    }

    fn commit_log_batches(&mut self, batches: usize) {
        for batch in self.log.drain(..batches) {
            for record in &batch.records {
                self.committed.apply(record, Offset(0), 0, None).expect("a valid record");
            }
            self.committed_batches += 1;
        }
        self.release_committed();
    }

    /// Releases the marker requests and replies whose batches have been committed.
    fn release_committed(&mut self) {
        let committed = self.committed_batches;
        let (released, pending) =
            std::mem::take(&mut self.pending_marker_requests).into_iter().partition(|o| o.0 <= committed);
        self.pending_marker_requests = pending;
        let released: Vec<(usize, MarkerRequest)> = released;
        for (_, marker_request) in released {
            for (_, partition) in &marker_request.partitions {
                let write = MarkerWrite {
                    leader_epoch: self.leader_epoch,
                    marker_request: marker_request.clone(),
                    partition: partition.0,
                };
                self.marker_writes.push(write);
            }
        }
        while let Some(index) = self.pending_replies.iter().position(|pending| pending.0 <= committed) {
            let (_, request_id, reply) = self.pending_replies.remove(index);
            self.deliver_reply(request_id, reply);
        }
    }

    fn fail_over(&mut self, random: usize) {
        let kept = random % (self.log.len() + 1);
        self.pending_replies.clear();
        self.commit_log_batches(kept);
        self.log.clear();
        self.pending_marker_requests.clear();
        // Markers that were already requested may still be written, but their reports are lost with the old
        // coordinator.
        self.reports.clear();
        for (_, (client, _)) in std::mem::take(&mut self.requests) {
            self.clients[client].in_flight = None;
        }
        if self.committed.iter().any(|(_, transaction)| transaction.status().is_prepared()) {
            self.coverage.failovers_while_prepared += 1;
        }
        self.leader_epoch += 1;
        let config = TransactionsConfig::default();
        self.machine =
            TransactionCoordinator::activate(self.committed.clone(), config, inputs_at(self.now_ms));
        self.apply_output(Output::default());
    }

    fn advance_clock(&mut self, ms: i64) {
        self.now_ms += ms;
        if self.machine.next_deadline_ms().is_some_and(|deadline_ms| deadline_ms <= self.now_ms) {
            let output = self.machine.on_time(inputs_at(self.now_ms));
            self.coverage.timeouts += output.batches.len();
            self.apply_output(output);
        }
    }

    // The partitions.

    fn write_marker(&mut self, write: MarkerWrite) {
        if write.leader_epoch < self.leader_epoch {
            self.coverage.deposed_marker_writes += 1;
        }
        let written =
            self.partitions[write.partition as usize].write_marker(&write.marker_request, write.leader_epoch);
        if write.leader_epoch == self.leader_epoch {
            assert!(written, "a marker of the active coordinator was fenced");
            self.reports.push(write);
        }
    }

    fn report_marker(&mut self, write: &MarkerWrite) {
        self.last_request_id += 1;
        let request_id = RequestId(self.last_request_id);
        let request = TransactionRequest::MarkersWritten {
            transactional_id: write.marker_request.transactional_id.to_string(),
            producer_id: write.marker_request.producer_id,
            producer_epoch: write.marker_request.producer_epoch,
            partitions: vec![("t".to_owned(), chronik_wire::types::PartitionIndex(write.partition))],
        };
        let output = self.machine.handle(request_id, request, inputs_at(self.now_ms));
        self.apply_output(output);
    }

    /// Writes a producer's data to a partition, and returns whether it was accepted. The first write of a
    /// transaction is verified with the coordinator (KIP-890).
    fn produce(&mut self, id: &str, producer: Producer, uid: TransactionUid, partition: i32) -> bool {
        let includes_partition = |state: &TransactionsState| {
            state.get(id).is_some_and(|transaction| {
                transaction.status() == TransactionStatus::Ongoing
                    && transaction.producer_id_and_epoch() == producer
                    && transaction.partitions().any(|(_, index)| index.0 == partition)
            })
        };
        let verified = includes_partition(&self.committed) && includes_partition(self.machine.state());
        let partition = &mut self.partitions[partition as usize];
        let state = partition.producers.entry(producer.0).or_default();
        if producer.1 < state.epoch || !(state.in_transaction || verified) {
            return false;
        }
        state.epoch = producer.1;
        state.in_transaction = true;
        partition.log.push(Entry::Data { producer: producer.0, uid });
        true
    }

    // The producers.

    fn send(&mut self, client: usize, request: TransactionRequest) {
        self.last_request_id += 1;
        let request_id = RequestId(self.last_request_id);
        let id = self.clients[client].id;
        self.clients[client].replaced = self.owners.get(id).is_some_and(|owner| *owner != client);
        self.clients[client].in_flight = Some(request_id);
        self.requests.insert(request_id, (client, request.clone()));
        let output = self.machine.handle(request_id, request, inputs_at(self.now_ms));
        self.apply_output(output);
    }

    fn abandon_request(&mut self, client: usize) {
        let Some(request_id) = self.clients[client].in_flight.take() else { return };
        self.requests.remove(&request_id);
    }

    fn step_client(&mut self, client: usize, random: usize) {
        let Client { id, uses_epoch_bump, ref stage, in_flight: None, .. } = self.clients[client] else {
            return;
        };
        let (stage, end_version) = (stage.clone(), if uses_epoch_bump { END_TXN_V5 } else { END_TXN_V4 });
        let partition = random as i32 % PARTITIONS;
        match stage {
            Stage::Fenced => {}
            Stage::Uninitialized => self.send(client, init_request(id, None)),
            Stage::Ready(producer) => {
                self.last_uid += 1;
                let (uid, added) = (self.last_uid, BTreeSet::new());
                self.clients[client].stage = Stage::Adding { producer, uid, partition, added };
            }
            Stage::Adding { producer, partition, .. } => {
                let version = if uses_epoch_bump { 5 } else { 3 };
                self.send(client, add_partitions_request(id, producer, &[("t", partition)], version));
            }
            Stage::Open { producer, uid, added } => match random % 5 {
                0 => {
                    self.clients[client].stage = Stage::Adding { producer, uid, partition, added };
                }
                1 | 2 => {
                    let partitions: Vec<i32> = added.iter().copied().collect();
                    let partition = partitions[random / 5 % partitions.len()];
                    if !self.produce(id, producer, uid, partition) {
                        self.clients[client].stage = Stage::Ending { producer, uid, commit: false };
                    }
                }
                outcome => {
                    let commit = outcome == 3;
                    if commit {
                        self.commit_requested.insert(uid);
                    }
                    self.clients[client].stage = Stage::Ending { producer, uid, commit };
                }
            },
            Stage::Ending { producer, commit, .. } => {
                self.send(client, end_txn_request(id, producer, commit, end_version))
            }
        }
    }

    fn deliver_reply(&mut self, request_id: RequestId, reply: TransactionReply) {
        let Some((client, request)) = self.requests.remove(&request_id) else { return };
        self.clients[client].in_flight = None;
        if reply == TransactionReply::ProducerIdNeeded {
            self.last_producer_id += 1;
            self.coverage.new_ids += 1;
            let fresh = Some(self.last_producer_id);
            let request = match request {
                TransactionRequest::InitProducerId { request, version, .. } => {
                    TransactionRequest::InitProducerId { request, version, fresh_producer_id: fresh }
                }
                TransactionRequest::EndTxn { request, version, .. } => {
                    TransactionRequest::EndTxn { request, version, fresh_producer_id: fresh }
                }
                other => panic!("unexpected ProducerIdNeeded for {other:?}"),
            };
            return self.send(client, request);
        }
        let stage = self.clients[client].stage.clone();
        let error = error_code(reply.clone());
        let zombie = self.clients[client].replaced && stage != Stage::Uninitialized;
        assert!(!(zombie && error == ErrorCode::NONE), "{stage:?} of a fenced producer succeeded");
        self.clients[client].stage = match (stage, error) {
            (stage, ErrorCode::CONCURRENT_TRANSACTIONS) => stage,
            // A producer that uses EndTxn version 5 tries to abort even after it has been fenced.
            (Stage::Adding { producer, uid, .. }, ErrorCode::PRODUCER_FENCED)
                if self.clients[client].uses_epoch_bump =>
            {
                Stage::Ending { producer, uid, commit: false }
            }
            (Stage::Uninitialized, ErrorCode::NONE) => {
                self.owners.insert(self.clients[client].id, client);
                Stage::Ready(producer_from(reply).expect("no error"))
            }
            (Stage::Adding { producer, uid, partition, mut added }, ErrorCode::NONE) => {
                added.insert(partition);
                Stage::Open { producer, uid, added }
            }
            (Stage::Ending { producer, uid, commit }, ErrorCode::NONE) => {
                self.on_end_txn_acknowledged(uid, commit);
                let next =
                    if self.clients[client].uses_epoch_bump { producer_from(reply) } else { Ok(producer) };
                Stage::Ready(next.expect("no error"))
            }
            (
                _,
                ErrorCode::PRODUCER_FENCED
                | ErrorCode::INVALID_PRODUCER_ID_MAPPING
                | ErrorCode::INVALID_TXN_STATE,
            ) => {
                self.coverage.fenced += 1;
                Stage::Fenced
            }
            (stage, code) => panic!("unexpected {code} in stage {stage:?}"),
        };
    }

    /// Records an acknowledged EndTxn, and asserts that its outcome is already visible in every partition.
    fn on_end_txn_acknowledged(&mut self, uid: TransactionUid, commit: bool) {
        if commit {
            self.coverage.commits += 1;
        } else {
            self.coverage.aborts += 1;
        }
        self.acknowledged.insert(uid, commit);
        for partition in &self.partitions {
            for (_, outcome) in
                partition.transaction_outcomes().into_iter().filter(|(written, _)| *written == uid)
            {
                assert_eq!(
                    outcome,
                    Some(commit),
                    "transaction {uid} was acknowledged, but its outcome is not visible"
                );
            }
        }
    }

    /// Runs until all pending work is done and all open transactions have timed out.
    fn drain(&mut self) {
        for _ in 0..8 {
            self.commit_log_batches(self.log.len());
            while let Some(write) = self.marker_writes.pop() {
                self.write_marker(write);
            }
            while let Some(report) = self.reports.pop() {
                self.report_marker(&report);
            }
            self.advance_clock(i64::from(TIMEOUT_MS));
        }
        for (id, transaction) in self.committed.iter() {
            let status = transaction.status();
            assert!(!status.is_prepared() && status != TransactionStatus::Ongoing, "{id} is {status:?}");
        }
        assert!(self.requests.is_empty(), "a request never got a reply");
    }

    fn check_outcomes(&self) {
        let mut outcomes: BTreeMap<TransactionUid, bool> = BTreeMap::new();
        for partition in &self.partitions {
            for (uid, outcome) in partition.transaction_outcomes() {
                let commit = outcome.unwrap_or_else(|| panic!("transaction {uid} hangs"));
                assert_eq!(
                    *outcomes.entry(uid).or_insert(commit),
                    commit,
                    "transaction {uid} is both committed and aborted"
                );
            }
        }
        for (uid, commit) in &outcomes {
            assert!(
                !commit || self.commit_requested.contains(uid),
                "transaction {uid} was committed without a request"
            );
            let acknowledged = self.acknowledged.get(uid).copied().unwrap_or(*commit);
            assert_eq!(*commit, acknowledged, "transaction {uid} was acknowledged with the opposite outcome");
        }
    }
}

fn run(choices: impl IntoIterator<Item = u16>) -> Coverage {
    let mut simulation = Simulation::new();
    for choice in choices {
        simulation.step(choice);
    }
    simulation.drain();
    simulation.check_outcomes();
    simulation.coverage
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 300, failure_persistence: None, ..Default::default() })]

    #[test]
    fn transactions_are_atomic_and_fenced_producers_never_succeed(choices in vec(any::<u16>(), 0..600)) {
        run(choices);
    }
}

#[test]
fn model_covers_all_events_of_interest() {
    let mut total = Coverage::default();
    let mut random = 0x9e37_79b9_7f4a_7c15_u64;
    for _ in 0..200 {
        let choices: Vec<u16> = (0..2_000)
            .map(|_| {
                random ^= random << 13;
                random ^= random >> 7;
                random ^= random << 17;
                (random >> 24) as u16
            })
            .collect();
        let coverage = run(choices);
        total.commits += coverage.commits;
        total.aborts += coverage.aborts;
        total.fenced += coverage.fenced;
        total.failovers_while_prepared += coverage.failovers_while_prepared;
        total.deposed_marker_writes += coverage.deposed_marker_writes;
        total.timeouts += coverage.timeouts;
        total.new_ids += coverage.new_ids;
    }
    let Coverage {
        commits,
        aborts,
        fenced,
        failovers_while_prepared,
        deposed_marker_writes,
        timeouts,
        new_ids,
    } = total;
    for (event, count) in [
        ("commits", commits),
        ("aborts", aborts),
        ("fenced producers", fenced),
        ("failovers while prepared", failovers_while_prepared),
        ("marker writes of a deposed coordinator", deposed_marker_writes),
        ("timeouts", timeouts),
        ("new producer ids", new_ids),
    ] {
        assert!(count >= 100, "{event}: {count}");
    }
}
