//! The requests of one connection: in order in, in order out.
//!
//! A produce may start behind an unfinished produce, since produces of a connection append in the order in which they
//! started; everything else starts when all before it are done. Answers leave in the order of the requests.

use std::collections::VecDeque;
use std::future::Future;
use std::pin::Pin;
use std::task::{Context, Poll};

use bytes::Bytes;
use chronik_broker::{CloseReason, RequestClass};

use crate::limits;

/// What a request came to: the pieces of its answer, no answer at all, or a reason to close.
pub(crate) type RequestOutcome = Result<Option<Vec<Bytes>>, CloseReason>;

/// A request being executed.
pub(crate) type RequestFuture = Pin<Box<dyn Future<Output = RequestOutcome>>>;

/// The requests of one connection that have been received and not yet answered.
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
    /// A request has arrived.
    pub(crate) fn push(&mut self, class: RequestClass, frame: Bytes) {
        self.bytes += frame.len();
        self.waiting.push_back((class, frame));
    }

    /// Whether more requests may be received.
    pub(crate) fn has_capacity(&self) -> bool {
        self.waiting.len() < limits::REQUESTS_WAITING_MAX && self.bytes < limits::REQUEST_BYTES_MAX
    }

    /// Bytes of requests received and not yet answered.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    /// True when every request has been answered.
    pub(crate) fn is_empty(&self) -> bool {
        self.waiting.is_empty() && self.started.is_empty()
    }

    /// The next request that may start now.
    pub(crate) fn take_startable(&mut self) -> Option<(RequestClass, Bytes)> {
        let (class, _) = self.waiting.front()?;
        let can_overlap = *class == RequestClass::Produce
            && self.started.len() < limits::REQUESTS_EXECUTING_MAX
            && self.started.iter().all(|started| started.class == RequestClass::Produce);
        if !self.started.is_empty() && !can_overlap {
            return None;
        }
        self.waiting.pop_front()
    }

    /// Executes the request taken last, up to its first suspension: this is what keeps overlapping produces in order.
    pub(crate) fn start(
        &mut self,
        context: &mut Context<'_>,
        class: RequestClass,
        bytes: usize,
        execution: RequestFuture,
    ) {
        let mut started = StartedRequest { class, bytes, state: RequestState::Running(execution) };
        started.drive(context);
        self.started.push_back(started);
    }

    /// Drives everything that has been started, once.
    pub(crate) fn drive(&mut self, context: &mut Context<'_>) {
        for started in &mut self.started {
            started.drive(context);
        }
    }

    /// The outcome of the oldest request, once it is known.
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

    /// The client has gone: what only it was waiting for is dropped, produces it had sent are still carried out.
    pub(crate) fn cancel_all_but_produces(&mut self) {
        self.waiting.retain(|(class, _)| *class == RequestClass::Produce);
        self.started.retain(|started| started.class == RequestClass::Produce);
        self.bytes = self.waiting.iter().map(|(_, frame)| frame.len()).sum::<usize>()
            + self.started.iter().map(|started| started.bytes).sum::<usize>();
    }
}

impl StartedRequest {
    fn drive(&mut self, context: &mut Context<'_>) {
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

    /// Starts everything that may start; executions end when their sender is used.
    fn start(pipeline: &mut Pipeline) -> Vec<(u8, oneshot::Sender<RequestOutcome>)> {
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

    fn drain(pipeline: &mut Pipeline) -> Vec<u8> {
        let mut context = Context::from_waker(Waker::noop());
        let mut responses = Vec::new();
        pipeline.drive(&mut context);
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
        let mut senders = start(&mut pipeline);
        assert_eq!(senders.len(), 3);
        let (_, last) = senders.pop().unwrap();
        last.send(response(3)).unwrap();
        assert!(drain(&mut pipeline).is_empty(), "the third response waits for the first");
        for (byte, sender) in senders {
            sender.send(response(byte)).unwrap();
        }
        assert_eq!(drain(&mut pipeline), [1, 2, 3]);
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
            let mut senders = start(&mut pipeline);
            assert_eq!(senders.len(), 1);
            let (started, sender) = senders.pop().unwrap();
            assert_eq!(started, byte);
            sender.send(response(byte)).unwrap();
            assert_eq!(drain(&mut pipeline), [byte]);
        }
    }

    #[test]
    fn disconnect_cancels_all_requests_except_produces() {
        let mut pipeline = Pipeline::default();
        pipeline.push(RequestClass::Ordered, frame(1));
        pipeline.push(RequestClass::Produce, frame(2));
        let senders = start(&mut pipeline);
        pipeline.cancel_all_but_produces();
        assert!(senders[0].1.is_closed(), "the parked request was dropped");
        let senders = start(&mut pipeline);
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
