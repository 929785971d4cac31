//! Wide readers: long-lived consumers that fetch many partitions from one node in each request.
//!
//! A reader either keeps an incremental fetch session (KIP-227), or repeats full fetches without a session on
//! one connection and rotates their order, as librdkafka does. It adds and forgets partitions, seeks, and
//! varies the options of its requests. It keeps polling while the other clients rest, so that groups
//! hibernate under it.
//!
//! By omitting a partition from an incremental response, the broker claims that the partition is unchanged.
//! The reader records that claim as an empty success with the watermarks last sent, so the checker detects a
//! session that misses a change. A response that continues a backlog makes no such claim.
//! The rules that concern a response as a whole are in [`response`].

mod partition;
mod request;
mod response;

use std::rc::Rc;

use chronik_history::{Consistency, Status};
use chronik_wire::level::Level;
use chronik_wire::messages::fetch::{FetchRequest, FetchResponse};
use chronik_wire::types::NodeId;

use super::backlogs::Backlogs;
use super::observations::PendingOperation;
use super::reads::fetch_bound_ms;
use super::{Client, TopicPartition};
use partition::{AssignedPartition, PartitionResult};
use request::{FetchOptions, Session};
use response::WideResponse;

/// Mean pause between two fetches, in microseconds. It is much shorter than the time until a group hibernates.
const PAUSE_US: u64 = 120_000;
/// Maximum time for which pending read gates delay a response that has records, in milliseconds.
const GATE_STRAGGLER_MS: u64 = 1_000;
/// Latency bound of a fetch with records that need no gate, in milliseconds. The fetch may wait for the
/// metadata gate first, and then for the gates of its other partitions.
const UNGATED_BOUND_MS: u64 = 2 * GATE_STRAGGLER_MS;

/// Polls the partitions until the workload closes. The reader occasionally starts again with other options,
/// sometimes at another node than its home node, so that nodes that have joined are read too.
pub(super) async fn poll_many_partitions(client: Client, partitions: Rc<[TopicPartition]>) {
    let Some(mut node) = client.home else { return };
    let probe = Client::new(&client.workload, &format!("{}-probe", client.name), None, client.random.fork(1));
    // The readers share their connections, which keep the reads that have begun.
    let mut backlogs = Backlogs::default();
    while !client.is_closing() {
        let mut reader = WideReader::new(&client, &probe, node, &partitions, &mut backlogs);
        while !client.is_closing() && !client.random.chance(8) {
            reader.change_assignment().await;
            reader.fetch().await;
            client.sleep(1 + client.random.exponential(PAUSE_US)).await;
        }
        node = client.home.filter(|_| client.random.chance(600)).unwrap_or_else(|| client.random_node());
    }
}

struct WideReader<'a> {
    client: &'a Client,
    /// A client with a connection of its own, which shows what the node returns outside of the session.
    probe: &'a Client,
    node: NodeId,
    backlogs: &'a mut Backlogs,
    options: FetchOptions,
    session: Session,
    /// The partitions that the reader fetches, in the order of a full request.
    assigned: Vec<AssignedPartition>,
    unassigned: Vec<TopicPartition>,
    /// The time at which the previous fetch was sent, in microseconds.
    last_sent_us: u64,
    /// The node's cluster level at the previous response.
    last_level: Option<Level>,
}

impl<'a> WideReader<'a> {
    fn new(
        client: &'a Client,
        probe: &'a Client,
        node: NodeId,
        partitions: &[TopicPartition],
        backlogs: &'a mut Backlogs,
    ) -> Self {
        let options = FetchOptions::draw(&client.random);
        WideReader {
            client,
            probe,
            node,
            backlogs,
            session: Session::new(options.uses_session),
            options,
            assigned: partitions.iter().map(|partition| AssignedPartition::new(client, partition)).collect(),
            unassigned: Vec::new(),
            last_sent_us: 0,
            last_level: None,
        }
    }

    fn count(&self, path: &'static str) {
        self.client.workload.observations.record_rare_path(path);
    }

    /// Randomly adds, forgets and seeks partitions. Most calls change nothing, because an unchanged request is
    /// the case that a broker optimizes.
    async fn change_assignment(&mut self) {
        let (client, random) = (self.client, &self.client.random);
        // A partition is added before another is forgotten, so that no request does both to the same one.
        if !self.unassigned.is_empty() && random.chance(100) {
            let partition = self.unassigned.swap_remove(random.below(self.unassigned.len() as u64) as usize);
            self.assigned.push(AssignedPartition::new(client, &partition));
        }
        // A partition that keeps failing would end every long poll immediately.
        let failed =
            self.assigned.iter().position(AssignedPartition::has_failed).filter(|_| random.chance(300));
        let index = random.below(self.assigned.len() as u64) as usize;
        if let Some(index) = failed.or(random.chance(30).then_some(index)).filter(|_| self.assigned.len() > 1)
        {
            let forgotten = self.assigned.remove(index);
            self.session.forget(&forgotten);
            self.unassigned.push(forgotten.partition);
        } else if let Some(state) = self.assigned.get_mut(index).filter(|_| random.chance(100)) {
            state.seek(client, self.node).await;
        }
        if !self.options.uses_session {
            self.assigned.rotate_left(1);
        }
        self.options.vary(random);
    }

    /// Sends one fetch, and records its result for every assigned partition.
    async fn fetch(&mut self) {
        let (client, node) = (self.client, self.node);
        let replica_end = self.probe_lagging_local_partition().await;
        let request = self.session.build_request(&self.options, &self.assigned);
        let sent_us = client.workload.env.now_us();
        let pending: Vec<PendingOperation> =
            self.assigned.iter().map(|state| state.record_invocation(client, node, &self.options)).collect();
        let response = client.send_request(node, self.options.pinned, self.options.version, &request).await;
        match response.ok().filter(|response| response.error_code.is_none()) {
            Some(response) => {
                self.session.on_response(&response);
                self.count_request(&request);
                self.record_response(&request, response, &pending, sent_us);
                if let Some((index, end)) = replica_end {
                    self.check_local_partition(index, end);
                }
            }
            None => {
                pending.iter().for_each(|pending| client.record_completion(pending, 0, Status::Info, |_| ()));
                self.session.reset();
                self.assigned.iter_mut().for_each(AssignedPartition::forget_responses);
                client.back_off().await;
            }
        }
        self.last_sent_us = sent_us;
    }

    fn record_response(
        &mut self,
        request: &FetchRequest,
        response: FetchResponse,
        pending: &[PendingOperation],
        sent_us: u64,
    ) {
        let (client, node, options) = (self.client, self.node, &self.options);
        let mut response =
            WideResponse::new(request, response, options, &self.assigned, client.workload.size_limits);
        for (index, state) in self.assigned.iter().enumerate() {
            let continues = response.data(index).is_some_and(|data| {
                self.backlogs.record((node, &state.partition), state.position(), options.isolation, data)
            });
            response.may_leave_out |= continues && request.session_epoch != 0 && options.wait_ms > 0;
        }
        // After a restart, a replica may have applied less than it last reported.
        let is_same_process = !client.workload.env.was_impaired_since(node, self.last_sent_us);
        let backlogs: Vec<bool> = self
            .assigned
            .iter()
            .map(|state| is_same_process && state.has_backlog(options.isolation))
            .collect();
        response.find_violations(&backlogs).iter().for_each(|text| client.report_violation(text));
        let has_ungated_records =
            self.assigned.iter().zip(&backlogs).enumerate().any(|(index, (state, backlog))| {
                *backlog
                    && state.partition.consistency != Consistency::Linearizable
                    && response.has_records(index)
            });
        let wait_ms = if has_ungated_records || response.has_left_out() {
            UNGATED_BOUND_MS
        } else {
            fetch_bound_ms(options.wait_ms)
        };
        let partition_count = self.assigned.len() + self.unassigned.len();
        for (index, (state, pending)) in self.assigned.iter_mut().zip(pending).enumerate() {
            if response.may_leave_out && response.data(index).is_none() {
                let certain_since_us = response.is_left_out(index).then_some(sent_us);
                state.record_left_out(client, pending, certain_since_us, options.wait_ms);
                continue;
            }
            let result = PartitionResult {
                data: response.data(index),
                size_limited: response.is_size_limited(index),
                bound_ms: client.workload.observations.latency_bound_ms(pending, wait_ms),
            };
            state.record_result(client, pending, &result, options.isolation);
            // A broker without a free slot grants no session, and then does not rotate the partitions.
            if request.session_epoch > 0 {
                state.check_not_starved(client, partition_count);
            }
            let mut watch = client.workload.env.replica_watch.borrow_mut();
            if !state.has_failed()
                && watch.on_read(node, state.partition.partition_key(), sent_us)
                && state.partition.consistency == Consistency::Linearizable
            {
                client.workload.observations.record_rare_path("hibernating_replicas_read");
            }
        }
    }

    /// Picks a `local` partition whose last high watermark is behind, and fetches it on another connection.
    /// Returns its index and the replica's high watermark. The history cannot show that a session misses a
    /// change of such a partition, because its replica is allowed to lag.
    async fn probe_lagging_local_partition(&self) -> Option<(usize, i64)> {
        let observations = &self.client.workload.observations;
        let lagging = self.assigned.iter().enumerate().filter_map(|(index, state)| {
            let last =
                state.high_watermark().filter(|_| state.partition.consistency == Consistency::Local)?;
            (last < observations.observed_end_offset(&state.partition)).then_some((index, state, last))
        });
        let (index, state, last) = *self.probe.random.pick(&lagging.collect::<Vec<_>>())?;
        let fetched = self.probe.fetch(&state.partition, self.node, last, 0, "").await.ok()?;
        (fetched.high_watermark > last).then_some((index, fetched.high_watermark))
    }

    /// Checks that the session has reported the change that the probe saw before the request.
    fn check_local_partition(&self, index: usize, replica_end: i64) {
        let Some(state) = self.assigned.get(index) else { return };
        self.count("local_sessions_compared");
        if state.is_unchanged() && !self.client.workload.env.was_impaired_since(self.node, self.last_sent_us)
        {
            self.client.report_violation(&format!(
                "node {} reported {} as unchanged, although it had returned the higher HW {replica_end} before",
                self.node, state.partition.key
            ));
        }
    }

    fn count_request(&mut self, request: &FetchRequest) {
        let level = self.client.workload.env.replica_watch.borrow().level(self.node);
        let is_incremental = request.session_epoch > 0;
        let has_level_risen = is_incremental && level > self.last_level;
        self.last_level = level;
        let paths = [
            ("sessionless_fetches_repeated", !self.options.uses_session),
            ("session_partitions_forgotten", !request.forgotten_topics_data.is_empty()),
            (
                "session_partitions_added",
                is_incremental && self.assigned.iter().any(AssignedPartition::is_new),
            ),
            ("wide_fetches_at_latest_level", level == Some(Level::LATEST)),
            ("wide_fetches_at_previous_level", level == Some(Level::OLDEST)),
            ("sessions_across_level_rise", has_level_risen),
        ];
        paths.into_iter().filter(|(_, is_taken)| *is_taken).for_each(|(path, _)| self.count(path));
    }
}
