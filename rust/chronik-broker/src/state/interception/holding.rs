//! Holds client requests until the test process has decided what happens to them.
//!
//! A rule fixes its action in advance. A holder instead receives each request of its APIs, before it is served, after
//! it is served or both, and can change the cluster while the client waits. The requests that it sees are also a
//! complete trace of those APIs. `api::holding` applies the decisions.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::time::Duration;

use bytes::Bytes;
use chronik_metadata::MetaImage;
use chronik_wire::api::ApiKey;
use chronik_wire::types::{NodeId, Offset, TopicId};
use parking_lot::Mutex;
use tokio::sync::oneshot;

use super::faults::InjectedError;
use crate::limits;

/// A client's request, as holders see it at both stages.
#[derive(Debug)]
pub struct Exchange {
    /// Identifies the request within its cluster.
    pub id: u64,
    /// The node that received the request.
    pub node: NodeId,
    /// Identifies the connection within its node.
    pub connection: u64,
    /// Whether the client has connected to the node's pinned address, and so knows no other node.
    pub is_pinned: bool,
    /// The client's end of the connection.
    pub client_port: u16,
    /// The client id in the request header.
    pub client_id: Option<String>,
    /// The API of the request.
    pub api: ApiKey,
    /// The version of the API.
    pub version: i16,
    /// The encoded request, without its header.
    pub body: Bytes,
}

/// How far a held request has come.
#[derive(Debug, Clone)]
pub enum Stage {
    /// The request has had no effect yet.
    Arrived,
    /// The request has been served. Contains the response frame without its length, or `None` for `acks=0`.
    Served(Option<Bytes>),
}

/// What happens to a held request. The default lets it continue unchanged.
#[derive(Debug, Default)]
pub struct Decision {
    /// At [`Stage::Arrived`], an error for the response.
    pub error: Option<InjectedError>,
    /// At [`Stage::Arrived`], the id of a rule that needs a selection, and the topics and partitions that are selected for it.
    pub selection: Option<(u64, Vec<(String, i32)>)>,
    /// Whether the connection closes instead of delivering the response. Later holders do not see the request. At
    /// [`Stage::Arrived`], the request is still served unless `error` prevents that.
    pub drops_response: bool,
    /// At [`Stage::Served`] of a Fetch, the topic, partition and offset from which records are left out.
    pub fetch_ends: Vec<(String, i32, Offset)>,
}

/// A request that waits for a decision. Dropping it lets the request continue unchanged.
#[derive(Debug)]
pub struct HeldRequest {
    /// The request.
    pub exchange: Arc<Exchange>,
    /// Whether it has been served.
    pub stage: Stage,
    image: Arc<MetaImage>,
    decision: oneshot::Sender<Decision>,
}

impl HeldRequest {
    /// Returns the name of a topic that the request or the response identifies by its id.
    pub fn topic_name(&self, id: TopicId) -> Option<&str> {
        self.image.topic_by_id(id).map(|topic| &*topic.name)
    }

    /// Lets the request continue. Does nothing if its connection has closed in the meantime.
    pub fn release(self, decision: Decision) {
        let _ = self.decision.send(decision);
    }
}

/// The brokers' end of a [`RequestHolder`].
#[derive(Debug)]
pub(crate) struct HolderQueue {
    before_serving: Vec<ApiKey>,
    after_serving: Vec<ApiKey>,
    requests: SyncSender<HeldRequest>,
}

impl HolderQueue {
    /// Hands a request to the holder, and returns the receiver of its decision. Returns `None` if the holder does not
    /// take requests of this API and stage, or has too many already.
    pub(crate) fn offer(
        &self,
        exchange: &Arc<Exchange>,
        stage: &Stage,
        image: Arc<MetaImage>,
    ) -> Option<oneshot::Receiver<Decision>> {
        let apis = match stage {
            Stage::Arrived => &self.before_serving,
            Stage::Served(_) => &self.after_serving,
        };
        if !apis.contains(&exchange.api) {
            return None;
        }
        let (decision, receiver) = oneshot::channel();
        let held = HeldRequest { exchange: Arc::clone(exchange), stage: stage.clone(), image, decision };
        self.requests.try_send(held).ok().map(|()| receiver)
    }
}

/// The test's end. Dropping it releases the requests that it has not taken yet, and ends the holding.
#[derive(Debug)]
pub struct RequestHolder {
    queue: Arc<HolderQueue>,
    requests: Receiver<HeldRequest>,
    holders: Arc<Holders>,
}

impl RequestHolder {
    /// Waits up to `limit` for the next request.
    pub fn next_request(&self, limit: Duration) -> Option<HeldRequest> {
        self.requests.recv_timeout(limit).ok()
    }
}

impl Drop for RequestHolder {
    fn drop(&mut self) {
        let mut queues = self.holders.queues.lock();
        queues.retain(|queue| !Arc::ptr_eq(queue, &self.queue));
        self.holders.is_any_active.store(!queues.is_empty(), Ordering::Release);
    }
}

/// The holders of one cluster, oldest first. A request passes them in that order.
#[derive(Debug, Default)]
pub struct Holders {
    /// Whether `queues` is non-empty. While it is empty, requests read only this flag and take no lock.
    is_any_active: AtomicBool,
    queues: Mutex<Vec<Arc<HolderQueue>>>,
    next_exchange_id: AtomicU64,
}

impl Holders {
    /// Adds a holder for the requests that arrive from now on. Returns `None` if there are
    /// [`limits::REQUEST_HOLDERS_MAX`] already.
    pub fn add(
        self: &Arc<Self>,
        before_serving: Vec<ApiKey>,
        after_serving: Vec<ApiKey>,
    ) -> Option<RequestHolder> {
        let mut queues = self.queues.lock();
        if queues.len() >= limits::REQUEST_HOLDERS_MAX {
            return None;
        }
        let (sender, requests) = sync_channel(limits::HELD_REQUESTS_MAX);
        let queue = Arc::new(HolderQueue { before_serving, after_serving, requests: sender });
        queues.push(Arc::clone(&queue));
        self.is_any_active.store(true, Ordering::Release);
        Some(RequestHolder { queue, requests, holders: Arc::clone(self) })
    }

    /// Returns an id for a request and the holders that take its API, or `None` if no holder does.
    pub(crate) fn begin_exchange(&self, api: ApiKey) -> Option<(u64, Vec<Arc<HolderQueue>>)> {
        if !self.is_any_active.load(Ordering::Acquire) {
            return None;
        }
        let mut queues = self.queues.lock().clone();
        queues.retain(|queue| queue.before_serving.contains(&api) || queue.after_serving.contains(&api));
        (!queues.is_empty()).then(|| (self.next_exchange_id.fetch_add(1, Ordering::Relaxed), queues))
    }
}
