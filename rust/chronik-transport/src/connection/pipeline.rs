//! Orders the execution of the requests of one connection.
//!
//! A Produce request or a commit may start while earlier ones are still running, because they append in the
//! order in which they started. Any other request starts only when all earlier requests have completed, and
//! blocks the requests after it. Responses are always returned in request order.

use std::collections::VecDeque;
use std::future::Future;
use std::pin::Pin;
use std::task::{Context, Poll};

use bytes::Bytes;
use chronik_broker::{CloseReason, RequestClass};

use crate::limits;

/// The result of a request: the chunks of its response, `None` if it has no response (`acks=0`), or a reason
/// to close the connection.
pub(super) type RequestOutcome = Result<Option<Vec<Bytes>>, CloseReason>;

/// The future that executes a request.
pub type RequestFuture = Pin<Box<dyn Future<Output = RequestOutcome>>>;

/// The outstanding requests of one connection, both waiting and started.
#[derive(Default)]
pub(crate) struct Pipeline {
    waiting: VecDeque<(RequestClass, Bytes)>,
    started: VecDeque<StartedRequest>,
    bytes: usize,
}

struct StartedRequest {
    class: RequestClass,
    bytes: usize,
    state: RequestState,
}

enum RequestState {
    Running(RequestFuture),
    Done(RequestOutcome),
}

impl Pipeline {
    /// Queues a received request.
    pub(crate) fn push(&mut self, class: RequestClass, frame: Bytes) {
        self.bytes += frame.len();
        self.waiting.push_back((class, frame));
    }

    /// Whether the pipeline is below its count and byte limits, so that more requests may be read.
    pub(crate) fn has_capacity(&self) -> bool {
        self.waiting.len() < limits::REQUESTS_WAITING_MAX && self.bytes < limits::REQUEST_BYTES_MAX
    }

    /// Returns the total size of the outstanding requests.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Whether there are no outstanding requests.
    pub(crate) fn is_empty(&self) -> bool {
        self.waiting.is_empty() && self.started.is_empty()
    }

    /// Whether a request has started and has not been taken.
    pub(crate) fn has_started(&self) -> bool {
        !self.started.is_empty()
    }

    /// Whether a request has been received but not started.
    pub(crate) fn has_waiting(&self) -> bool {
        !self.waiting.is_empty()
    }

    /// Removes and returns the oldest waiting request if the ordering rules allow it to start now.
    pub(crate) fn take_startable(&mut self) -> Option<(RequestClass, Bytes)> {
        let (class, _) = self.waiting.front()?;
        let can_overlap = class.may_overlap()
            && self.started.len() < limits::REQUESTS_EXECUTING_MAX
            && self.started.back().is_some_and(|last| last.class.may_overlap());
        if !self.started.is_empty() && !can_overlap {
            return None;
        }
        self.waiting.pop_front()
    }

    /// Starts the request that `take_startable` returned last, and polls it once. That poll takes the
    /// request's position in the connection's write order.
    pub(crate) fn start(
        &mut self,
        context: &mut Context<'_>,
        class: RequestClass,
        bytes: usize,
        execution: RequestFuture,
    ) {
        let mut started = StartedRequest { class, bytes, state: RequestState::Running(execution) };
        started.poll_if_running(context);
        self.started.push_back(started);
    }

    /// Polls every running request once.
    pub(crate) fn poll_running(&mut self, context: &mut Context<'_>) {
        for started in &mut self.started {
            started.poll_if_running(context);
        }
    }

    /// Removes the oldest request and returns its outcome, if it has completed.
    pub(crate) fn take_completed(&mut self) -> Option<RequestOutcome> {
        if !matches!(self.started.front(), Some(StartedRequest { state: RequestState::Done(_), .. })) {
            return None;
        }
        let done = self.started.pop_front()?;
        self.bytes -= done.bytes;
        match done.state {
            RequestState::Done(outcome) => Some(outcome),
            RequestState::Running(_) => None,
        }
    }

    /// Cancels the requests that change nothing. Called when the client has disconnected.
    pub(crate) fn cancel_reads(&mut self) {
        self.waiting.retain(|(class, _)| *class != RequestClass::Read);
        self.started.retain(|started| started.class != RequestClass::Read);
        self.bytes = self.waiting.iter().map(|(_, frame)| frame.len()).sum::<usize>()
            + self.started.iter().map(|started| started.bytes).sum::<usize>();
    }
}

impl StartedRequest {
    fn poll_if_running(&mut self, context: &mut Context<'_>) {
        if let RequestState::Running(execution) = &mut self.state
            && let Poll::Ready(outcome) = execution.as_mut().poll(context)
        {
            self.state = RequestState::Done(outcome);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::task::Waker;
    use tokio::sync::oneshot;

    fn frame(byte: u8) -> Bytes {
        Bytes::from(vec![byte])
    }

    fn response(byte: u8) -> RequestOutcome {
        Ok(Some(vec![frame(byte)]))
    }

    /// Starts every request that may start. Each request completes when its outcome is sent on the returned
    /// sender.
    fn start_ready_requests(pipeline: &mut Pipeline) -> Vec<(u8, oneshot::Sender<RequestOutcome>)> {
        let mut senders = Vec::new();
        while let Some((class, frame)) = pipeline.take_startable() {
            let (sender, receiver) = oneshot::channel::<RequestOutcome>();
            senders.push((frame[0], sender));
            let mut context = Context::from_waker(Waker::noop());
            let execution = Box::pin(async move { receiver.await.unwrap() });
            pipeline.start(&mut context, class, frame.len(), execution);
        }
        senders
    }

    fn take_completed_responses(pipeline: &mut Pipeline) -> Vec<u8> {
        let mut context = Context::from_waker(Waker::noop());
        let mut responses = Vec::new();
        pipeline.poll_running(&mut context);
        while let Some(outcome) = pipeline.take_completed() {
            responses.push(outcome.unwrap().unwrap()[0][0]);
        }
        responses
    }

    #[test]
    fn produces_overlap_and_respond_in_request_order() {
        let mut pipeline = Pipeline::default();
        for byte in 1..=3 {
            pipeline.push(RequestClass::Produce, frame(byte));
        }
        let mut senders = start_ready_requests(&mut pipeline);
        assert_eq!(senders.len(), 3);
        let (_, last) = senders.pop().unwrap();
        last.send(response(3)).unwrap();
        assert!(take_completed_responses(&mut pipeline).is_empty(), "the third response waits for the first");
        for (byte, sender) in senders {
            sender.send(response(byte)).unwrap();
        }
        assert_eq!(take_completed_responses(&mut pipeline), [1, 2, 3]);
        assert!(pipeline.is_empty());
        assert_eq!(pipeline.bytes(), 0);
    }

    #[test]
    fn non_produce_request_does_not_overlap_with_other_requests() {
        let mut pipeline = Pipeline::default();
        pipeline.push(RequestClass::Produce, frame(1));
        pipeline.push(RequestClass::Ordered, frame(2));
        pipeline.push(RequestClass::Produce, frame(3));
        for byte in 1..=3 {
            let mut senders = start_ready_requests(&mut pipeline);
            assert_eq!(senders.len(), 1);
            let (started, sender) = senders.pop().unwrap();
            assert_eq!(started, byte);
            sender.send(response(byte)).unwrap();
            assert_eq!(take_completed_responses(&mut pipeline), [byte]);
        }
    }

    #[test]
    fn disconnect_cancels_only_reads() {
        let mut pipeline = Pipeline::default();
        pipeline.push(RequestClass::Read, frame(1));
        pipeline.push(RequestClass::Ordered, frame(2));
        let senders = start_ready_requests(&mut pipeline);
        pipeline.cancel_reads();
        assert!(senders[0].1.is_closed(), "the parked request was dropped");
        let senders = start_ready_requests(&mut pipeline);
        assert_eq!(senders[0].0, 2);
        assert_eq!(pipeline.bytes(), 1);
    }

    #[test]
    fn pipeline_is_full_at_the_waiting_request_limit() {
        let mut pipeline = Pipeline::default();
        for _ in 0..limits::REQUESTS_WAITING_MAX {
            assert!(pipeline.has_capacity());
            pipeline.push(RequestClass::Produce, frame(0));
        }
        assert!(!pipeline.has_capacity());
    }
}
