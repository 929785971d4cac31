//! Clients: they speak the protocol to nodes over the switchboard and write down what they saw.
//!
//! A client knows what a Kafka client can know, apart from the ids of the topics. It does not judge what it sees: that
//! is for a checker that knows no broker.

mod admin;
mod batches;
mod connection;
mod consumer;
mod copiers;
mod final_reads;
mod group_consumers;
mod group_requests;
mod leader_cache;
mod members;
mod observations;
mod producer;
mod readers;
mod reads;
mod requests;
mod sessions;
mod transactions;
mod users;
mod workload;

use std::rc::Rc;

use chronik_history::{Operation, Status, Text};
use chronik_wire::api::Request;
use chronik_wire::types::{NodeId, PartitionIndex, PartitionKey, TopicId};

use crate::environment::CallError;
use crate::random::{Random, SharedRandom};
use connection::Connection;
use observations::PendingOperation;

pub(crate) use admin::{Topic, create_topics};
pub(crate) use copiers::check_copies;
pub(crate) use final_reads::read_all_replicas;
pub(crate) use observations::HistoryCheckpoint;
pub(crate) use users::create_users;
pub(crate) use workload::Workload;

/// Time after which a client stops waiting for an answer, in microseconds: more than any answer may take.
const REQUEST_TIMEOUT_US: u64 = 15_000_000;
/// Time from one rest to the next, in microseconds. All clients rest together, so that raft groups hibernate.
const IDLE_INTERVAL_US: u64 = 6_000_000;
/// Pause after a failure, in microseconds.
const BACKOFF_US: u64 = 100_000;

/// Longest pause after a topic was created anew, in microseconds.
const LONG_PAUSE_US_MAX: u64 = 1_000_000;

/// One partition that clients use.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct TopicPartition {
    pub(crate) topic: Rc<str>,
    pub(crate) topic_id: TopicId,
    pub(crate) index: i32,
    /// `topic id/partition`, as histories name it.
    pub(crate) key: Text,
}

impl TopicPartition {
    /// The partition as brokers name it.
    pub(crate) fn partition_key(&self) -> PartitionKey {
        PartitionKey::new(self.topic_id, PartitionIndex(self.index))
    }

    pub(crate) fn new(topic: &Rc<str>, topic_id: TopicId, index: i32) -> TopicPartition {
        TopicPartition {
            topic: Rc::clone(topic),
            topic_id,
            index,
            key: Text::from(format!("{topic}-{:x}/{index}", topic_id.0 >> 96)),
        }
    }
}

/// One client: a name, a connection and a random generator of its own.
pub(crate) struct Client {
    workload: Rc<Workload>,
    name: Text,
    /// The node it always asks, if there is one.
    home: Option<NodeId>,
    random: SharedRandom,
    connection: Connection,
}

impl Client {
    fn new(workload: &Rc<Workload>, name: &str, home: Option<NodeId>, random: Random) -> Client {
        let name = Text::from(name);
        let connection = Connection::new(&workload.env, &name);
        Client { workload: Rc::clone(workload), name, home, random: SharedRandom::new(random), connection }
    }

    fn is_closing(&self) -> bool {
        self.workload.is_closing()
    }

    fn random_node(&self) -> NodeId {
        self.random.pick(&self.workload.known_nodes()).copied().unwrap_or(NodeId(1))
    }

    fn report_violation(&self, text: &str) {
        self.workload.observations.report_violation(&self.name, text);
    }

    async fn sleep(&self, for_us: u64) {
        self.workload.env.sleep(for_us).await;
    }

    async fn pause(&self) {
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

    /// Sends a request and waits for its answer. A connection that failed is replaced.
    async fn send_request<R: Request>(
        &self,
        node: NodeId,
        pinned: bool,
        version: i16,
        request: &R,
    ) -> Result<Option<R::Response>, CallError> {
        self.connection.send_request(REQUEST_TIMEOUT_US, node, pinned, version, request).await
    }

    /// Writes down that an operation begins. Complete it with [`Client::record_completion`].
    fn record_invocation(&self, node: NodeId, key: &Text, operation: Operation) -> PendingOperation {
        self.workload.observations.record_invocation(&self.name, node, key, operation)
    }

    /// Writes down how an operation ended.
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
