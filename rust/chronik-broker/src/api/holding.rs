//! Holds a request for the test process, and applies its decisions (see `state::interception::holding`).

use std::rc::Rc;
use std::sync::Arc;

use bytes::Bytes;
use chronik_metadata::MetaImage;
use chronik_wire::api::ApiKey;
use chronik_wire::batch::records_before;
use chronik_wire::codec::Reader;
use chronik_wire::error_response::TopicNameOrId;
use chronik_wire::header::{RequestHeader, decode_response, encode_response_without_length};
use chronik_wire::messages::FetchRequest;
use chronik_wire::types::Offset;

use crate::api::parts::BrokerParts;
use crate::limits;
use crate::state::connection::{CloseReason, Connection};
use crate::state::interception::faults::Faults;
use crate::state::interception::holding::{Decision, Exchange, HolderQueue, Stage};
use crate::state::interception::rule::Envelope;
use crate::state::interception::subject::{Subject, topic_name};
use crate::state::runtime::timeout_at;
use crate::state::timeline::RequestTrace;

/// A request that holders want to see.
pub(crate) struct Hold {
    broker: Rc<BrokerParts>,
    exchange: Arc<Exchange>,
    holders: Vec<Arc<HolderQueue>>,
    trace: Option<RequestTrace>,
}

impl Hold {
    /// Returns `None` unless the request comes from a client and a holder takes its API.
    pub(crate) fn begin(
        broker: &Rc<BrokerParts>,
        connection: &Connection,
        (header, body): (&RequestHeader, &Reader),
        trace: Option<&RequestTrace>,
    ) -> Option<Rc<Hold>> {
        let config = &broker.node.config;
        let (id, holders) =
            config.interceptions.holders.begin_exchange(header.api).filter(|_| connection.is_client())?;
        let exchange = Arc::new(Exchange {
            id,
            node: config.node,
            connection: connection.id,
            is_pinned: connection.pinned,
            client_port: connection.peer.port(),
            client_id: header.client_id.clone(),
            api: header.api,
            version: header.version,
            body: body.clone().take(body.remaining()).ok()?,
        });
        Some(Rc::new(Hold { broker: Rc::clone(broker), exchange, holders, trace: trace.cloned() }))
    }

    /// Holds the request before it is served, and adds the holders' faults and the time that they took to `faults`.
    pub(crate) async fn before_serving(
        &self,
        envelope: &Envelope<'_>,
        subject: &Subject,
        faults: &mut Faults,
    ) {
        let began_ms = self.broker.runtime.now_ms();
        for holder in &self.holders {
            let decision = self.await_decision(holder, &Stage::Arrived).await;
            if let Some(error) = decision.error {
                faults.add_error(error);
            }
            if let Some(selection) = &decision.selection {
                self.broker.node.config.interceptions.apply_to_selected(envelope, subject, selection, faults);
            }
            if decision.drops_response {
                faults.closes_connection = true;
                break;
            }
        }
        faults.held_ms = self.broker.runtime.now_ms().saturating_sub(began_ms);
    }

    /// Holds the response, and returns it as the client is to receive it. Fails if it must be dropped.
    pub(crate) async fn after_serving(
        &self,
        response: Option<Vec<Bytes>>,
    ) -> Result<Option<Vec<Bytes>>, CloseReason> {
        let mut frame = response.map(|chunks| Bytes::from(chunks.concat()));
        for holder in &self.holders {
            let decision = self.await_decision(holder, &Stage::Served(frame.clone())).await;
            if decision.drops_response {
                return Err(CloseReason::ResponseDropped);
            }
            if self.exchange.api == ApiKey::Fetch
                && !decision.fetch_ends.is_empty()
                && let Some(whole) = frame
            {
                self.add_trace_step(self.broker.runtime.now_us(), "has records withheld by the test");
                let image = self.broker.node.image();
                let shortened = end_fetch(whole, self.exchange.version, &image, &decision.fetch_ends);
                frame = Some(shortened.ok_or(CloseReason::CannotRespond("cannot withhold the records"))?);
            }
        }
        Ok(frame.map(|frame| vec![frame]))
    }

    async fn await_decision(&self, holder: &HolderQueue, stage: &Stage) -> Decision {
        let Some(receiver) = holder.offer(&self.exchange, stage, self.broker.node.image()) else {
            return Decision::default();
        };
        let runtime = &*self.broker.runtime;
        let (began_ms, began_us) = (runtime.now_ms(), runtime.now_us());
        let decision = timeout_at(runtime, began_ms + limits::HOLD_MS_MAX, receiver).await;
        if runtime.now_ms() >= began_ms + limits::HOLD_SHOWN_MS_MIN {
            self.add_trace_step(began_us, "is held by the test");
        }
        decision.and_then(Result::ok).unwrap_or_default()
    }

    fn add_trace_step(&self, at_us: u64, text: &'static str) {
        if let Some(trace) = &self.trace {
            trace.add_step(at_us, text);
        }
    }
}

/// Removes the records from the given offsets on. The watermarks stay, as in a response that reaches `max_bytes`. The
/// fetch session needs no correction, because it reads a partition that had records again in the next request.
fn end_fetch(frame: Bytes, version: i16, image: &MetaImage, ends: &[(String, i32, Offset)]) -> Option<Bytes> {
    let (correlation_id, mut response) = decode_response::<FetchRequest>(frame, version).ok()?;
    for topic in &mut response.responses {
        let id = TopicNameOrId::new(topic.topic.is_empty(), &topic.topic, topic.topic_id);
        for (_, partition, end) in ends.iter().filter(|(name, ..)| name == topic_name(image, &id)) {
            for data in topic.partitions.iter_mut().filter(|data| data.partition_index == *partition) {
                data.records = records_before(data.records.to_bytes(), *end).ok()?.into_iter().collect();
                if let Some(aborted) = &mut data.aborted_transactions {
                    aborted.retain(|transaction| transaction.first_offset < end.0);
                }
            }
        }
    }
    let (chunks, _) =
        encode_response_without_length(ApiKey::Fetch, version, correlation_id, &response).ok()?;
    Some(chunks.concat().into())
}
