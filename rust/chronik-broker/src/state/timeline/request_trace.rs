//! Records one request on a timeline, from its arrival to its response.

use std::any::Any;
use std::sync::Arc;

use chronik_metadata::MetaImage;
use chronik_wire::error_code::ErrorCode;
use chronik_wire::error_response::{RequestedTopics, TopicNameOrId};
use chronik_wire::header::RequestHeader;
use chronik_wire::messages::fetch::PartitionData;
use chronik_wire::types::NodeId;
use smallvec::SmallVec;

use super::buffer::Timeline;
use super::event::{InlineName, Request, RequestDetails, truncate_name};
use super::messages;
use super::requests::RequestKey;
use crate::limits;
use crate::state::runtime::Runtime;

/// Why a request has no response if its handler was cancelled.
pub(super) const ABANDONED: &str = "the connection ended or the node stopped";

/// A handle through which a handler records the progress of its request. Clones refer to the same request.
#[derive(Clone)]
pub(crate) struct RequestTrace {
    pub(super) timeline: Arc<Timeline>,
    pub(super) key: RequestKey,
}

/// A guard that keeps a request listed as in flight. Dropping it records the end of the request.
pub(crate) struct InFlightRequest<'a> {
    timeline: &'a Arc<Timeline>,
    runtime: &'a dyn Runtime,
    key: RequestKey,
    /// The end time, with either the first error code of the response or the reason why there is no response.
    end: Option<(u64, Result<ErrorCode, String>)>,
    is_discarded_on_failure: bool,
}

impl<'a> InFlightRequest<'a> {
    /// Records that a request has arrived at `node` on the connection with the id `connection`.
    pub(crate) fn begin(
        timeline: &'a Arc<Timeline>,
        runtime: &'a dyn Runtime,
        at_us: u64,
        (node, connection): (NodeId, u64),
        header: &RequestHeader,
    ) -> InFlightRequest<'a> {
        let key = timeline.with_requests(|requests| {
            requests.begin(Request {
                at_us,
                node,
                api: header.api.into(),
                version: Some(header.version),
                connection: Some(connection),
                client: InlineName::new(header.client_id.as_deref().unwrap_or_default()),
                details: RequestDetails::default(),
                end_us: None,
                error: ErrorCode::NONE,
                registry_error: None,
                closed: None,
                steps: SmallVec::new(),
            })
        });
        InFlightRequest { timeline, runtime, key, end: None, is_discarded_on_failure: false }
    }

    /// Keeps the request on the timeline only if it succeeds.
    pub(crate) fn discard_on_failure(&mut self) {
        self.is_discarded_on_failure = true;
    }

    pub(crate) fn trace(&self) -> RequestTrace {
        RequestTrace { timeline: Arc::clone(self.timeline), key: self.key }
    }

    /// Ends the request. `outcome` is the first error code of its response, or the reason why its connection
    /// was closed.
    pub(crate) fn end(mut self, end_us: u64, outcome: Result<ErrorCode, String>) {
        self.end = Some((end_us, outcome));
    }
}

impl Drop for InFlightRequest<'_> {
    fn drop(&mut self) {
        let no_response = || (self.runtime.now_us(), Err(ABANDONED.to_owned()));
        let (end_us, outcome) = self.end.take().unwrap_or_else(no_response);
        self.timeline.with_requests(|requests| {
            if self.is_discarded_on_failure && outcome != Ok(ErrorCode::NONE) {
                return requests.discard(self.key);
            }
            let Some(request) = requests.get(self.key) else { return };
            request.end_us = Some(end_us);
            match outcome {
                Ok(error) => request.error = error,
                Err(reason) => request.closed = Some(reason),
            }
            requests.end(self.key);
        });
    }
}

impl RequestTrace {
    /// Modifies the request's record. Does nothing once the request has ended.
    fn update(&self, update: impl FnOnce(&mut Request)) {
        self.timeline.with_requests(|requests| requests.get(self.key).map(update));
    }

    /// Records what the request does or waits for from `at_us` on.
    pub(crate) fn add_step(&self, at_us: u64, text: &'static str) {
        self.update(|request| {
            if request.steps.len() < limits::TIMELINE_STEPS_MAX {
                request.steps.push((at_us, text));
            }
        });
    }

    /// Attaches a named text, such as the user, to the request.
    pub(crate) fn add_text_field(&self, name: &'static str, text: &str) {
        self.update(|request| request.details.texts.push((name, truncate_name(text).into())));
    }

    /// Records the relevant fields of the request and the topics that it names.
    pub(crate) fn record_request_details(
        &self,
        image: &MetaImage,
        message: &dyn Any,
        requested_topics: &dyn Fn() -> RequestedTopics,
    ) {
        self.update(|request| {
            messages::record_request_details(&mut request.details, image, message, requested_topics)
        });
    }

    /// Records the relevant fields of the response.
    pub(crate) fn record_response_details(&self, image: &MetaImage, message: &dyn Any) {
        self.update(|request| messages::record_response_details(&mut request.details, image, message));
    }

    /// Records the current result and the fetch offset of each partition of a Fetch. The messages are not
    /// sufficient for this, because within a fetch session they omit unchanged partitions. `total` includes
    /// the partitions that the caller leaves out.
    pub(crate) fn record_fetch_results<'p>(
        &self,
        image: &MetaImage,
        partitions: impl Iterator<Item = (&'p TopicNameOrId, i32, i64, &'p PartitionData)> + Clone,
        total: usize,
    ) {
        self.update(|Request { details, .. }| {
            details.partitions.clear();
            details.numbers.retain(|(name, _)| *name != "preferred_read_replica");
            // Partitions with records or an error come first, so that the others are omitted if the list is
            // full.
            let has_records_or_error =
                |data: &PartitionData| data.error_code.is_error() || !data.records.is_empty();
            let others = partitions.clone().filter(|(.., data)| !has_records_or_error(data));
            for (topic, index, offset, data) in
                partitions.filter(|(.., data)| has_records_or_error(data)).chain(others)
            {
                messages::record_fetched_partition(details, image, (topic, index, offset), data);
            }
            details.partitions_left_out = total.saturating_sub(details.partitions.len());
        });
    }
}
