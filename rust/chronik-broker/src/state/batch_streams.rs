//! The order of the batches on one client connection.
//!
//! A *stream* is the batches that one producer sends to one partition on the connection. After a retriable error, the
//! later batches of the stream fail in the same way, until the client begins its retries. Each batch is linked to the one
//! before it, and the partition's leader checks the link (`replica/appends/order` in `chronik-replica`). This module makes
//! the links, and decides where the retries begin:
//!
//! - An idempotent producer begins them with a batch whose sequence number is not above the previous one.
//! - Any other producer may have begun them with the first request that this node receives after it has sent the first error.
//!   If the connection has a backlog at that time, its requests were sent earlier too. The retries themselves can keep a
//!   backlog from ending, so the connection closes if it lasts.
//!
//! A stream exists only while it has a batch in flight or a failure that the client has not retried. It ends with the
//! connection, because a client sends its earliest unacknowledged batch first on a new connection.

use std::collections::hash_map::Entry;
use std::collections::{HashMap, VecDeque};

use chronik_replica::{BatchOrder, BatchState, BatchStatus};
use chronik_wire::batch::BatchHeader;
use chronik_wire::error_code::ErrorCode;
use chronik_wire::error_response::TopicNameOrId;
use parking_lot::Mutex;

use crate::limits;
use crate::state::fences::subject::hash_of;

/// The streams of one connection.
#[derive(Debug, Default)]
pub(crate) struct BatchStreams(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    /// The key is a hash of the topic, the partition and the producer id. The topic's name can have any length.
    streams: HashMap<u64, Stream>,
    /// The number of streams that remain only for their failure.
    idle_count: usize,
    batch_count: u64,
    /// Whether a backlog has hidden the beginning of a producer's retries for too long.
    is_stuck: bool,
    /// The number of Produce requests whose responses have been sent.
    answered: u64,
    /// Whether each later request has finished. Its response then waits for the earlier ones.
    finished: VecDeque<bool>,
    /// The value of `answered` when the connection began to fall behind the client.
    answered_before_backlog: Option<u64>,
}

#[derive(Debug)]
struct Stream {
    last: Option<Link>,
    /// The producer epoch and the sequence number of the last batch, if the producer is idempotent.
    position: Option<(i16, i32)>,
    /// The number of the batch with which the client last began its retries.
    first_number: u64,
    in_flight: usize,
    /// The first retriable error since that batch.
    failure: Option<Failure>,
}

#[derive(Debug, Clone, Copy)]
struct Failure {
    code: ErrorCode,
    request: u64,
    /// When the first batch arrived that may be a retry, but is part of a backlog.
    in_doubt_since_ms: Option<u64>,
}

/// A batch, as the next one refers to it.
#[derive(Debug, Clone)]
struct Link {
    number: u64,
    status: BatchStatus,
}

/// A Produce request in progress.
pub(crate) struct StreamRequest<'a> {
    streams: &'a BatchStreams,
    number: u64,
    /// The client cannot have read the responses from this request on when it sent this one.
    first_unanswered: u64,
    arrived_ms: u64,
}

/// The position of a batch in its stream.
#[derive(Debug, Clone)]
pub(crate) struct StreamPosition {
    stream: u64,
    /// Unique on the connection.
    pub(crate) number: u64,
    pub(crate) previous_number: Option<u64>,
    pub(crate) order: BatchOrder,
    is_idempotent: bool,
    has_several_records: bool,
}

impl BatchStreams {
    /// Must be called in the order of the connection's requests.
    pub(crate) fn begin_request(&self, arrived_ms: u64) -> StreamRequest<'_> {
        let mut state = self.0.lock();
        let number = state.answered + state.finished.len() as u64;
        state.finished.push_back(false);
        StreamRequest {
            streams: self,
            number,
            first_unanswered: state.answered_before_backlog.unwrap_or(state.answered),
            arrived_ms,
        }
    }

    /// Records whether the client has sent requests that have not started yet.
    pub(crate) fn set_backlog(&self, has_backlog: bool) {
        let mut state = self.0.lock();
        state.answered_before_backlog =
            has_backlog.then(|| state.answered_before_backlog.unwrap_or(state.answered));
    }

    pub(crate) fn has_backlog(&self) -> bool {
        self.0.lock().answered_before_backlog.is_some()
    }

    /// Whether failed batches await their retry in such numbers, or for so long, that the connection must close.
    pub(crate) fn must_close(&self) -> bool {
        let state = self.0.lock();
        state.is_stuck || state.idle_count > limits::FAILED_STREAMS_MAX
    }
}

impl StreamRequest<'_> {
    /// Appends a batch to its stream. The caller must hold the connection's write order, and later call
    /// [`StreamRequest::finish`].
    pub(crate) fn push(&self, topic: &TopicNameOrId, partition: i32, batch: Option<&[u8]>) -> StreamPosition {
        let header = batch.and_then(|batch| BatchHeader::parse(batch).ok());
        let sequenced = header.as_ref().filter(|header| header.has_producer() && header.base_sequence >= 0);
        let position = sequenced.map(|header| (header.producer_epoch, header.base_sequence));
        let key = hash_of((topic, partition, sequenced.map(|header| header.producer_id)));

        let state = &mut *self.streams.0.lock();
        state.batch_count += 1;
        let own = Link { number: state.batch_count, status: BatchStatus::default() };
        let stream = match state.streams.entry(key) {
            Entry::Occupied(entry) => {
                state.idle_count -= usize::from(entry.get().in_flight == 0);
                entry.into_mut()
            }
            Entry::Vacant(entry) => entry.insert(Stream {
                last: None,
                position,
                first_number: own.number,
                in_flight: 0,
                failure: None,
            }),
        };
        let is_retry = match stream.position.zip(position) {
            Some((last, next)) => !is_later(next, last),
            None => stream.failure.is_some_and(|failure| failure.request < self.first_unanswered),
        };
        if is_retry {
            (stream.last, stream.first_number, stream.failure) = (None, own.number, None);
        } else if position.is_none()
            && let Some(failure) = stream.failure.as_mut().filter(|failure| failure.request < state.answered)
        {
            let since_ms = *failure.in_doubt_since_ms.get_or_insert(self.arrived_ms);
            state.is_stuck |= self.arrived_ms >= since_ms + limits::RETRY_DOUBT_MS_MAX;
        }
        (stream.position, stream.in_flight) = (position, stream.in_flight + 1);
        let (previous_number, previous) =
            stream.last.replace(own.clone()).map(|last| (last.number, last.status)).unzip();
        StreamPosition {
            stream: key,
            number: own.number,
            previous_number,
            order: BatchOrder { own: own.status, previous },
            is_idempotent: position.is_some(),
            has_several_records: header.is_some_and(|header| header.record_count > 1),
        }
    }

    /// Removes a batch that will not be retried from its stream, so that the next one follows its predecessor. The caller
    /// must hold the connection's write order.
    pub(crate) fn skip(&self, batch: &StreamPosition) {
        batch.order.skip();
        if let Some(stream) = self.streams.0.lock().streams.get_mut(&batch.stream)
            && stream.last.as_ref().is_some_and(|last| last.number == batch.number)
        {
            let previous = batch.previous_number.zip(batch.order.previous.clone());
            stream.last = previous.map(|(number, status)| Link { number, status });
        }
    }

    /// Returns the error for a batch whose predecessor has failed.
    pub(crate) fn error_behind_failure(&self, batch: &StreamPosition) -> ErrorCode {
        match self.streams.0.lock().streams.get(&batch.stream).and_then(|stream| stream.failure) {
            Some(Failure { code, .. })
                if code.is_retriable()
                    && !matches!(
                        code,
                        ErrorCode::NOT_ENOUGH_REPLICAS_AFTER_APPEND | ErrorCode::CORRUPT_MESSAGE
                    ) =>
            {
                code
            }
            // The others do not apply to this batch. Clients retry on this code without further steps.
            Some(_) => ErrorCode::NOT_ENOUGH_REPLICAS,
            None => ErrorCode::NOT_LEADER_OR_FOLLOWER,
        }
    }

    /// Records the result of a batch. `retried_error` is its error, if the client may send it again.
    pub(crate) fn finish(&self, batch: &StreamPosition, retried_error: Option<ErrorCode>) {
        let state = &mut *self.streams.0.lock();
        let Entry::Occupied(mut entry) = state.streams.entry(batch.stream) else { return };
        let stream = entry.get_mut();
        if let Some(code) = retried_error.filter(|_| batch.number >= stream.first_number)
            && stream.failure.is_none_or(|failure| self.number < failure.request)
        {
            stream.failure = Some(Failure { code, request: self.number, in_doubt_since_ms: None });
        }
        stream.in_flight -= 1;
        if stream.in_flight > 0 {
            return;
        }
        if stream.failure.is_some()
            && stream.last.as_ref().is_some_and(|last| last.status.get() != BatchState::Stored)
        {
            state.idle_count += 1;
        } else {
            entry.remove();
        }
    }
}

impl Drop for StreamRequest<'_> {
    fn drop(&mut self) {
        let state = &mut *self.streams.0.lock();
        state.finished[(self.number - state.answered) as usize] = true;
        while state.finished.pop_front_if(|is_finished| *is_finished).is_some() {
            state.answered += 1;
        }
        if state.streams.is_empty() {
            state.streams.shrink_to(limits::IDLE_CONNECTION_STREAMS);
        }
    }
}

impl StreamPosition {
    pub(crate) fn is_idempotent(&self) -> bool {
        self.is_idempotent
    }

    /// Whether the client may send the batch's records again after `code`.
    pub(crate) fn is_retried_after(&self, code: ErrorCode) -> bool {
        match code {
            // The Java client splits the batch (KIP-126).
            ErrorCode::MESSAGE_TOO_LARGE => self.is_idempotent && self.has_several_records,
            // Clients retry with a new producer epoch (KIP-360).
            ErrorCode::UNKNOWN_PRODUCER_ID | ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER => true,
            _ => code.is_retriable(),
        }
    }
}

/// Whether a batch comes after another in the same producer epoch. Sequence numbers wrap from `i32::MAX` to 0.
fn is_later((epoch, sequence): (i16, i32), (last_epoch, last): (i16, i32)) -> bool {
    epoch == last_epoch && (1..=i32::MAX / 2).contains(&(sequence.wrapping_sub(last) & i32::MAX))
}

#[cfg(test)]
mod tests {
    use chronik_wire::batch::BatchBuilder;

    use super::*;

    const ERROR: Option<ErrorCode> = Some(ErrorCode::NOT_ENOUGH_REPLICAS);

    fn push(request: &StreamRequest<'_>, partition: i32, sequence: Option<i32>) -> StreamPosition {
        let batch = BatchBuilder::new().record(0, None, None);
        let batch =
            sequence.map_or(batch.clone(), |sequence| batch.producer(7, 0, sequence)).build().unwrap();
        request.push(&TopicNameOrId::Name("t".to_owned()), partition, Some(&batch))
    }

    /// Sends a request whose batch fails, and returns whether that batch was linked to an earlier one.
    fn fail(streams: &BatchStreams, partition: i32, sequence: Option<i32>) -> bool {
        let request = streams.begin_request(0);
        let batch = push(&request, partition, sequence);
        request.finish(&batch, ERROR);
        batch.order.previous.is_some()
    }

    #[test]
    fn idempotent_batches_follow_a_failed_one_until_the_sequence_goes_back() {
        let streams = BatchStreams::default();
        let linked = [4, 5, 9, 9, 4, 5, i32::MAX, 0].map(|sequence| fail(&streams, 0, Some(sequence)));
        assert_eq!(linked, [false, true, true, false, false, true, false, true]);
        assert!(!fail(&streams, 1, Some(6)), "another partition");
    }

    #[test]
    fn other_batches_follow_a_failed_one_until_its_response_is_sent() {
        let streams = BatchStreams::default();
        let slow = streams.begin_request(0);
        assert_eq!([(); 2].map(|()| fail(&streams, 0, None)), [false, true]);
        drop(slow);
        assert!(!fail(&streams, 0, None));
    }

    #[test]
    fn a_backlog_counts_as_sent_before_the_response() {
        let streams = BatchStreams::default();
        streams.set_backlog(true);
        assert_eq!([(); 2].map(|()| fail(&streams, 0, None)), [false, true]);
        streams.set_backlog(false);
        assert!(!fail(&streams, 0, None));
    }

    #[test]
    fn only_failed_streams_remain_and_their_number_is_bounded() {
        let streams = BatchStreams::default();
        for partition in 0..=limits::FAILED_STREAMS_MAX as i32 {
            assert!(!streams.must_close());
            fail(&streams, partition, Some(0));
        }
        assert!(streams.must_close());
        let request = streams.begin_request(0);
        let retry = push(&request, 0, Some(0));
        retry.order.own.set(BatchState::Stored);
        request.finish(&retry, None);
        assert!(!streams.must_close());
        assert_eq!(streams.0.lock().streams.len(), limits::FAILED_STREAMS_MAX);
    }
}
