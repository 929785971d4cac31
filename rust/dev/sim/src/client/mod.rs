//! Clients: they speak the protocol to nodes over the switchboard and write down what they saw.
//!
//! A client knows what a Kafka client can know, apart from the ids of the topics. It does not judge what it sees: that
//! is for a checker that knows no broker.

mod admin;
mod batches;
mod connection;
mod consumer;
mod copiers;
mod crowd;
mod final_reads;
mod group_consumers;
mod group_requests;
mod known_leader;
mod members;
mod observations;
mod producer;
mod readers;
mod reads;
mod requests;
mod sessions;
mod transactions;
mod users;

use std::rc::Rc;

use chronik_history::{Operation, Status, Text};
use chronik_wire::api::Request;
use chronik_wire::types::{NodeId, PartitionIndex, PartitionKey, TopicId};

use crate::random::{Random, SharedRandom};
use crate::switchboard::CallError;
use connection::Connection;
use observations::Pending;

pub(crate) use admin::{Topic, create_topics};
pub(crate) use copiers::check_copies;
pub(crate) use crowd::Crowd;
pub(crate) use final_reads::read_everything;
pub(crate) use observations::Remembered;
pub(crate) use users::create_users;

/// Time after which a client stops waiting for an answer, in microseconds: more than any answer may take.
const REQUEST_TIMEOUT_US: u64 = 15_000_000;
/// Time from one rest to the next, in microseconds. All clients rest together, so that raft groups hibernate.
const REST_EVERY_US: u64 = 6_000_000;
/// Pause after a failure, in microseconds.
const BACKOFF_US: u64 = 100_000;

/// Longest pause after a topic was created anew, in microseconds.
const REST_US: u64 = 1_000_000;

/// One partition that clients use.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct TopicPartition {
    pub(crate) topic: Rc<str>,
    pub(crate) id: TopicId,
    pub(crate) partition: i32,
    /// `topic id/partition`, as histories name it.
    pub(crate) key: Text,
}

impl TopicPartition {
    /// The partition as brokers name it.
    pub(crate) fn partition_key(&self) -> PartitionKey {
        PartitionKey::new(self.id, PartitionIndex(self.partition))
    }

    pub(crate) fn new(topic: &Rc<str>, id: TopicId, partition: i32) -> TopicPartition {
        TopicPartition {
            topic: Rc::clone(topic),
            id,
            partition,
            key: Text::from(format!("{topic}-{:x}/{partition}", id.0 >> 96)),
        }
    }
}

/// One client: a name, a connection and a random generator of its own.
pub(crate) struct Client {
    crowd: Rc<Crowd>,
    name: Text,
    /// The node it always asks, if there is one.
    home: Option<NodeId>,
    random: SharedRandom,
    connection: Connection,
}

impl Client {
    fn new(crowd: &Rc<Crowd>, name: &str, home: Option<NodeId>, random: Random) -> Client {
        let name = Text::from(name);
        let connection = Connection::new(&crowd.board, &name);
        Client { crowd: Rc::clone(crowd), name, home, random: SharedRandom::new(random), connection }
    }

    fn is_closing(&self) -> bool {
        self.crowd.is_closing()
    }

    fn some_node(&self) -> NodeId {
        self.random.pick(&self.crowd.known_nodes()).copied().unwrap_or(NodeId(1))
    }

    fn complain(&self, text: &str) {
        self.crowd.observations.complain(&self.name, text);
    }

    async fn sleep(&self, for_us: u64) {
        self.crowd.board.sleep(for_us).await;
    }

    async fn pause(&self) {
        let mean_us = self.crowd.plan.pause_ms * 1_000;
        let for_us = 1 + self.random.around(mean_us);
        let in_round_us = self.crowd.board.now_us() % REST_EVERY_US;
        let rest_us = (self.crowd.plan.rest_ms * 1_000).saturating_sub(in_round_us);
        self.sleep(for_us + if self.is_closing() { 0 } else { rest_us }).await;
    }

    async fn rest(&self) {
        self.sleep(self.random.below(REST_US)).await;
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

    /// Writes down that an operation begins. Complete it with [`Client::returned`].
    fn invoked(&self, node: NodeId, key: &Text, operation: Operation) -> Pending {
        self.crowd.observations.invoked(&self.name, node, key, operation)
    }

    /// Writes down how an operation ended.
    fn returned(&self, pending: &Pending, error: i16, status: Status, change: impl FnOnce(&mut Operation)) {
        self.crowd.observations.returned(pending, error, status, change);
    }
}
