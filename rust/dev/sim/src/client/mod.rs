//! Simulated clients, which send Kafka requests to the nodes and record the results in a history.
//!
//! A client knows only what a real Kafka client can know, except that it is given the topic IDs. Clients
//! check very little themselves: `chronik-history` validates the history afterwards, without any knowledge of
//! the broker.

mod admin;
mod anomalies;
mod backlogs;
mod batches;
mod committers;
mod connection;
mod consumer;
mod copiers;
mod deliveries;
mod final_reads;
mod group_consumers;
mod group_requests;
mod join_all;
mod leader_cache;
mod libraries;
mod library_consumer;
mod library_producer;
mod members;
mod observations;
mod probe;
mod producer;
mod rack_reads;
mod readers;
mod reads;
mod requests;
mod route;
mod schema_ledger;
mod schemas;
mod sessions;
mod share_consumer;
mod size_limits;
mod table;
mod transactions;
mod unclean_elections;
mod users;
mod wide;
mod workload;

use std::rc::Rc;

use chronik_history::{Consistency, Operation, Status, Text};
use chronik_wire::api::Request;
use chronik_wire::types::{NodeId, PartitionIndex, PartitionKey, TopicId};

use crate::finding::{Fact, Finding};
use crate::random::{Random, SharedRandom};
use crate::sockets::{CallError, Listener};
use connection::Connections;
use observations::PendingOperation;

pub(crate) use admin::{Topic, create_topics};
pub(crate) use copiers::check_copies;
pub(crate) use final_reads::read_all_replicas;
pub(crate) use observations::HistoryCheckpoint;
pub(crate) use rack_reads::read_from_every_rack;
pub(crate) use users::create_users;
pub(crate) use workload::Workload;

/// The default timeout of a request, in microseconds.
const REQUEST_TIMEOUT_US: u64 = 15_000_000;
/// Time from the start of one idle period to the start of the next, in microseconds. In a plan with
/// `rest_ms`, all clients except the wide readers and the writers of the idle topic are idle at the same
/// time, so that Raft groups hibernate.
const IDLE_INTERVAL_US: u64 = 6_000_000;
/// Mean backoff after a failure, in microseconds.
const BACKOFF_US: u64 = 100_000;

/// Maximum duration of [`Client::long_pause`], in microseconds.
const LONG_PAUSE_US_MAX: u64 = 1_000_000;

/// A partition that clients read or write.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct TopicPartition {
    pub(crate) topic: Rc<str>,
    pub(crate) topic_id: TopicId,
    pub(crate) index: i32,
    /// The partition's key in the history: `name-id/index`, where `id` is the upper 32 bits of the topic ID.
    pub(crate) key: Text,
    /// The read consistency of the topic, which determines what the checker expects of a read.
    pub(crate) consistency: Consistency,
}

impl TopicPartition {
    /// Returns the key by which brokers identify the partition.
    pub(crate) fn partition_key(&self) -> PartitionKey {
        PartitionKey::new(self.topic_id, PartitionIndex(self.index))
    }

    /// Whether the partition belongs to the topic that is written only rarely.
    pub(crate) fn is_idle(&self) -> bool {
        &*self.topic == admin::IDLE_TOPIC
    }

    /// Creates a partition of a linearizable topic.
    pub(crate) fn new(topic: &Rc<str>, topic_id: TopicId, index: i32) -> TopicPartition {
        TopicPartition {
            topic: Rc::clone(topic),
            topic_id,
            index,
            key: Text::from(format!("{topic}-{:x}/{index}", topic_id.0 >> 96)),
            consistency: Consistency::Linearizable,
        }
    }
}

/// A simulated client, with its own name, connections and random generator.
pub(crate) struct Client {
    workload: Rc<Workload>,
    name: Text,
    /// The node to which the client sends all its requests, if it is bound to one.
    home: Option<NodeId>,
    /// Whether the client knows only the pinned addresses.
    is_pinned: bool,
    /// The time after which the client closes a connection and continues, in microseconds.
    timeout_us: u64,
    random: SharedRandom,
    connections: Connections,
    /// Each padded batch in flight holds a clone.
    padded_sends: Rc<()>,
}

impl Client {
    fn new(workload: &Rc<Workload>, name: &str, home: Option<NodeId>, random: Random) -> Client {
        let name = Text::from(name);
        let connections = Connections::new(&workload.env, &name);
        Client {
            workload: Rc::clone(workload),
            name,
            home,
            is_pinned: false,
            timeout_us: REQUEST_TIMEOUT_US,
            random: SharedRandom::new(random),
            connections,
            padded_sends: Rc::default(),
        }
    }

    /// Draws the addresses and the timeout of a client that runs during the faults.
    fn with_drawn_options(mut self) -> Client {
        let plan = &self.workload.plan;
        self.is_pinned = plan.pinned_per_mille > 0 && self.random.chance(plan.pinned_per_mille);
        self.timeout_us =
            plan.timeout_ms.map_or(REQUEST_TIMEOUT_US, |ms| self.random.between(ms, 2 * ms) * 1_000);
        self
    }

    /// Returns how long to wait for a response. After the faults, the default applies, so that the client can finish.
    fn timeout_us(&self) -> u64 {
        if self.is_closing() { REQUEST_TIMEOUT_US } else { self.timeout_us }
    }

    fn is_closing(&self) -> bool {
        self.workload.is_closing()
    }

    fn random_node(&self) -> NodeId {
        self.random.pick(&self.workload.known_nodes()).copied().unwrap_or(NodeId(1))
    }

    fn report_violation(&self, text: &str) {
        self.report("complaint", Vec::new(), text);
    }

    fn address_fact(&self) -> Fact {
        if self.is_pinned { Fact::Pinned } else { Fact::Ordinary }
    }

    fn report(&self, rule: &str, facts: Vec<Fact>, text: &str) {
        let text = format!("{} at {} ms: {text}", self.name, self.workload.env.now_us() / 1_000);
        self.workload.observations.report(Finding::new(rule, text).with_facts(facts));
    }

    async fn sleep(&self, for_us: u64) {
        self.workload.env.sleep(for_us).await;
    }

    /// Sleeps between two requests. During an idle period, it sleeps at least until the period ends.
    async fn pause_between_requests(&self) {
        let mean_us = self.workload.plan.pause_ms * 1_000;
        let for_us = 1 + self.random.exponential(mean_us);
        let in_interval_us = self.workload.env.now_us() % IDLE_INTERVAL_US;
        let idle_us = (self.workload.plan.rest_ms * 1_000).saturating_sub(in_interval_us);
        self.sleep(for_us + if self.is_closing() { 0 } else { idle_us }).await;
    }

    async fn long_pause(&self) {
        self.sleep(self.random.below(LONG_PAUSE_US_MAX)).await;
    }

    async fn back_off(&self) {
        self.sleep(BACKOFF_US / 2 + self.random.below(BACKOFF_US)).await;
    }

    /// Sends a request and waits for the response. The client reconnects after a failure.
    async fn send_request<R: Request>(
        &self,
        node: NodeId,
        pinned: bool,
        version: i16,
        request: &R,
    ) -> Result<R::Response, CallError> {
        self.send_with_timeout(self.timeout_us(), node, pinned || self.is_pinned, version, request).await
    }

    async fn send_with_timeout<R: Request>(
        &self,
        timeout_us: u64,
        node: NodeId,
        pinned: bool,
        version: i16,
        request: &R,
    ) -> Result<R::Response, CallError> {
        let listener = if pinned { Listener::Pinned } else { Listener::Kafka };
        self.connections.send_request(timeout_us, node, listener, version, request).await
    }

    /// Records the start of an operation. Complete it with [`Client::record_completion`].
    fn record_invocation(&self, node: NodeId, key: &Text, operation: Operation) -> PendingOperation {
        self.workload.observations.record_invocation(&self.name, node, key, operation)
    }

    /// Records the result of an operation.
    fn record_completion(
        &self,
        pending: &PendingOperation,
        error: i16,
        status: Status,
        set_result: impl FnOnce(&mut Operation),
    ) {
        self.workload.observations.record_completion(pending, error, status, set_result);
    }
}
