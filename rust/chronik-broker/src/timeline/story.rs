//! One request on a timeline, from its arrival to its answer.

use std::any::Any;
use std::rc::Rc;
use std::sync::{Arc, Mutex};

use chronik_coord::MetaImage;
use chronik_wire::api::ApiKey;
use chronik_wire::error_code::ErrorCode;
use chronik_wire::error_response::{Named, TopicName};
use chronik_wire::header::RequestHeader;
use chronik_wire::messages::fetch::PartitionData;
use chronik_wire::types::NodeId;

use super::buffer::{Class, Timeline};
use super::event::{About, Event, Request, What, shortened};
use super::messages;
use crate::limits;
use crate::lock::lock;
use crate::runtime::Runtime;

/// Where a handler tells what becomes of its request. Clones are the same story.
#[derive(Clone)]
pub(crate) struct Story {
    request: Arc<Mutex<Request>>,
    runtime: Rc<dyn Runtime>,
}

/// Keeps a request among those without an answer, until it is dropped.
pub(crate) struct UnderWay<'a> {
    timeline: &'a Timeline,
    number: u64,
    pub(crate) story: Story,
}

impl<'a> UnderWay<'a> {
    /// A request has arrived at a node, over the connection with this id.
    pub(crate) fn begin(
        timeline: &'a Timeline,
        runtime: Rc<dyn Runtime>,
        at_us: u64,
        (node, connection): (NodeId, u64),
        header: &RequestHeader,
    ) -> UnderWay<'a> {
        let request = Arc::new(Mutex::new(Request {
            api: header.api,
            version: header.version,
            connection,
            client: shortened(header.client_id.as_deref().unwrap_or_default()),
            about: About::default(),
            end_us: None,
            error: ErrorCode::NONE,
            closed: None,
            steps: Vec::new(),
        }));
        let number = timeline.begin_request(Event { at_us, node, what: What::Request(Arc::clone(&request)) });
        UnderWay { timeline, number, story: Story { request, runtime } }
    }

    /// It was answered, with this as its first error, or its connection is closed for this reason.
    pub(crate) fn end(self, end_us: u64, outcome: Result<ErrorCode, String>) {
        let mut request = lock(&self.story.request);
        request.end_us = Some(end_us);
        match outcome {
            Ok(error) => request.error = error,
            Err(reason) => request.closed = Some(reason),
        }
    }
}

impl Drop for UnderWay<'_> {
    fn drop(&mut self) {
        let mut request = lock(&self.story.request);
        if request.end_us.is_none() {
            request.end_us = Some(self.story.runtime.now_us());
            request.closed = Some("the connection or the node ended first".to_owned());
        }
        let class = class_of(&request);
        drop(request);
        self.timeline.end_request(self.number, class);
    }
}

fn class_of(request: &Request) -> Class {
    match request.api {
        _ if request.error.is_error() || request.closed.is_some() => Class::Errors,
        _ if request.about.partitions.iter().any(|partition| partition.records > 0) => Class::Records,
        ApiKey::Fetch
        | ApiKey::ShareFetch
        | ApiKey::ListOffsets
        | ApiKey::Metadata
        | ApiKey::Heartbeat
        | ApiKey::ConsumerGroupHeartbeat
        | ApiKey::ShareGroupHeartbeat
        | ApiKey::StreamsGroupHeartbeat => Class::Polls,
        _ => Class::OtherRequests,
    }
}

impl Story {
    /// From now on the request does this, or waits for this.
    pub(crate) fn step(&self, text: &'static str) {
        let mut request = lock(&self.request);
        if request.steps.len() < limits::TIMELINE_STEPS_MAX {
            request.steps.push((self.runtime.now_us(), text));
        }
    }

    /// Something to know about it.
    pub(crate) fn note(&self, name: &'static str, text: &str) {
        lock(&self.request).about.texts.push((name, shortened(text)));
    }

    /// What the request says, and the topics that it names.
    pub(crate) fn note_request(&self, image: &MetaImage, message: &dyn Any, named: &dyn Fn() -> Named) {
        messages::note_request(&mut lock(&self.request).about, image, message, named);
    }

    /// What its response says.
    pub(crate) fn note_response(&self, image: &MetaImage, message: &dyn Any) {
        messages::note_response(&mut lock(&self.request).about, image, message);
    }

    /// What a fetch has for each partition so far, with the offset asked for. Its messages do not say it all: those of
    /// a session leave out what has not changed.
    pub(crate) fn note_fetch<'p>(
        &self,
        image: &MetaImage,
        partitions: impl Iterator<Item = (&'p TopicName, i32, i64, &'p PartitionData)> + Clone,
    ) {
        let about = &mut lock(&self.request).about;
        about.partitions.clear();
        about.partitions_left_out = 0;
        // Where there is no room for all, those that have nothing to say are left out.
        let has_news = |data: &PartitionData| data.error_code.is_error() || !data.records.is_empty();
        let others = partitions.clone().filter(|(.., data)| !has_news(data));
        for (topic, index, offset, data) in partitions.filter(|(.., data)| has_news(data)).chain(others) {
            messages::note_fetched(about, image, (topic, index, offset), data);
        }
    }
}
