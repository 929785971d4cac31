//! Tracks the nodes and the controller of a cluster, and retries requests when either changes.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use chronik_wire::api::Request;
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::metadata::{
    MetadataRequest, MetadataRequestTopic, MetadataResponse, MetadataResponseBroker, MetadataResponseTopic,
};

use crate::console::Console;
use crate::error::{Error, Result, check_code};
use crate::limits;
use crate::transport::{EncodedRequest, Transport, decode_response};

/// A Metadata response has an error code but no error message.
const TOPIC_NAME_RULE: &str =
    "expected 1 to 249 ASCII letters, digits, '.', '_' or '-', and not '.' or '..' alone";

/// What a command knows about its cluster, and its means of reaching the cluster and the user.
pub struct Client<'a> {
    transport: &'a mut dyn Transport,
    pub(crate) console: &'a dyn Console,
    pub(crate) timeout: Duration,
    /// The running nodes, from the latest Metadata response.
    pub(crate) nodes: BTreeMap<i32, MetadataResponseBroker>,
    /// The controller's id from the latest Metadata response, or -1.
    pub(crate) controller: i32,
}

impl<'a> Client<'a> {
    /// Does not connect yet. A command gives up after `timeout` without progress.
    pub fn new(transport: &'a mut dyn Transport, console: &'a dyn Console, timeout: Duration) -> Client<'a> {
        Client { transport, console, timeout, nodes: BTreeMap::new(), controller: -1 }
    }

    pub(crate) fn is_running(&self, node: i32) -> bool {
        self.nodes.contains_key(&node)
    }

    pub(crate) fn members(&self) -> Vec<i32> {
        self.transport.members()
    }

    pub(crate) fn rack(&self, node: i32) -> Option<String> {
        self.nodes.get(&node)?.rack.clone()
    }

    pub(crate) fn request_any<R: Request>(&mut self, request: &R) -> Result<R::Response> {
        self.call(None, request, None)
    }

    pub(crate) fn request<R: Request>(&mut self, node: i32, request: &R) -> Result<R::Response> {
        if !self.is_running(node) {
            return Err(Error::Unavailable(format!("node {node} is down")));
        }
        self.call(Some(node), request, None)
    }

    /// Sends one request to the controller. `build` gets the value for the request's timeout field.
    ///
    /// Waits for a controller first, because a broker knows none during an election and just after its start.
    pub(crate) fn request_controller<R: Request>(
        &mut self,
        build: impl FnOnce(i32) -> R,
    ) -> Result<R::Response> {
        let mut backoff = self.backoff();
        loop {
            self.read_nodes()?;
            if self.is_running(self.controller) {
                break;
            }
            backoff.wait(Error::Unavailable("the cluster has no controller".to_owned()))?;
        }
        let request = build(i32::try_from(self.timeout.as_millis()).unwrap_or(i32::MAX));
        self.call(Some(self.controller), &request, Some(self.timeout + limits::BEST_EFFORT_TIMEOUT))
    }

    pub(crate) fn call<R: Request>(
        &mut self,
        node: Option<i32>,
        request: &R,
        timeout: Option<Duration>,
    ) -> Result<R::Response> {
        decode_response::<R>(self.transport.call(node, &EncodedRequest::new(request)?, timeout)?)
    }

    /// Returns a backoff that expires after the command's timeout.
    pub(crate) fn backoff(&self) -> Backoff<'a> {
        let Client { console, timeout, .. } = *self;
        Backoff { console, timeout, started_at: Instant::now(), delay: limits::BACKOFF_MIN }
    }

    /// Calls `attempt` until it succeeds. Retriable errors are retried for the command's timeout.
    pub(crate) fn retry<T>(&mut self, mut attempt: impl FnMut(&mut Client<'a>) -> Result<T>) -> Result<T> {
        let mut backoff = self.backoff();
        loop {
            match attempt(self) {
                Ok(value) => return Ok(value),
                Err(error) => backoff.wait(error)?,
            }
        }
    }

    /// Requests the metadata of no topic, which even a node without a quorum serves.
    pub(crate) fn read_nodes(&mut self) -> Result<MetadataResponse> {
        self.read_metadata(Some(Vec::new()))
    }

    pub(crate) fn read_all_topics(&mut self) -> Result<MetadataResponse> {
        self.read_metadata(None)
    }

    /// Returns the metadata of a topic, with retries.
    pub(crate) fn find_topic(&mut self, name: &str) -> Result<MetadataResponseTopic> {
        self.retry(|client| {
            let requested = MetadataRequestTopic { name: Some(name.to_owned()), ..Default::default() };
            let found = client.read_metadata(Some(vec![requested]))?.topics.pop();
            let topic = found.filter(|topic| topic.error_code != ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
            let topic = topic.ok_or_else(|| Error::UnknownTopic(name.to_owned()))?;
            let remedy = (topic.error_code == ErrorCode::INVALID_TOPIC_EXCEPTION).then_some(TOPIC_NAME_RULE);
            // A node that cannot confirm its metadata lists no controller and no leaders.
            let is_unconfirmed =
                client.controller < 0 && topic.partitions.iter().all(|listed| listed.leader_id < 0);
            let code = topic
                .partitions
                .first()
                .filter(|_| is_unconfirmed)
                .map_or(topic.error_code, |listed| listed.error_code);
            check_code(code, &format!("looking up topic '{name}'"), remedy)?;
            Ok(topic)
        })
    }

    fn read_metadata(&mut self, topics: Option<Vec<MetadataRequestTopic>>) -> Result<MetadataResponse> {
        let request = MetadataRequest { topics, allow_auto_topic_creation: false, ..Default::default() };
        let response = self.request_any(&request)?;
        if !response.brokers.is_empty() {
            self.transport.set_brokers(&response.brokers)?;
            self.nodes = response.brokers.iter().map(|broker| (broker.node_id, broker.clone())).collect();
        }
        self.controller = response.controller_id;
        Ok(response)
    }
}

/// Exponential backoff between attempts, with a deadline.
pub(crate) struct Backoff<'a> {
    console: &'a dyn Console,
    timeout: Duration,
    started_at: Instant,
    delay: Duration,
}

impl Backoff<'_> {
    pub(crate) fn is_expired(&self) -> bool {
        self.started_at.elapsed() >= self.timeout
    }

    /// Sleeps until the next attempt. Fails if `error` is not retriable, or if the deadline has passed.
    pub(crate) fn wait(&mut self, error: Error) -> Result {
        if !error.is_retriable() {
            return Err(error);
        }
        if self.is_expired() {
            return Err(Error::Failed(format!(
                "{error}; gave up after {} s: check `{} cluster describe`, or increase --timeout",
                self.timeout.as_secs_f64(),
                self.console.program()
            )));
        }
        self.console.sleep(self.delay)?;
        self.delay = limits::BACKOFF_MAX.min(2 * self.delay);
        Ok(())
    }
}
