//! Executes one request: decodes it, applies interceptions, authorizes it, runs its handler and encodes the
//! response.

use std::any::Any;
use std::future::Future;
use std::sync::Arc;

use bytes::Bytes;
use chronik_metadata::MetaImage;
use chronik_wire::api::Request;
use chronik_wire::codec::{EncodeError, Message, Reader};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::error_response::RequestedTopics;
use chronik_wire::header::{RequestHeader, decode_request, encode_response_without_length};

use crate::api::authorization::enforcement::{AuthorizableRequest, authorize_and_handle};
use crate::api::interception::Interceptor;
use crate::api::request::{Context, HandlerResult};
use crate::limits;
use crate::state::connection::CloseReason;
use crate::state::counters::{BrokerCounters, increment};
use crate::state::timeline::RequestTrace;

/// The chunks of the response frame, if there is a response, and the first error code in it.
pub(crate) type EncodedResponse = Result<(Option<Vec<Bytes>>, ErrorCode), CloseReason>;

pub(crate) const UNENCODABLE: CloseReason = CloseReason::CannotRespond("the response cannot be encoded");

/// Decodes a request, authorizes and handles it, and encodes the response.
///
/// The frame's buffer is released before the handler runs, so that a produced batch can own the buffer
/// exclusively. This function is monomorphized for every API, so it contains only the code that depends on
/// the request type.
pub(crate) async fn run<Q, F>(
    context: Context,
    header: RequestHeader,
    reader: Reader,
    handler: impl FnOnce(Context, Q) -> F,
) -> EncodedResponse
where
    Q: AuthorizableRequest<Response: 'static> + 'static,
    F: Future<Output = HandlerResult<Q::Response>>,
{
    let request = decode::<Q>(&context, &header, reader)?;
    let observer = TimelineObserver::start(&context, &request, &|| request.requested_topics(header.version));
    encode(&header, observer, authorize_and_handle(context, request, handler).await?)
}

/// Like [`run`], but also applies interceptions. Used for requests that an interception can only fail as a
/// whole.
pub(crate) async fn run_intercepted<Q, F>(
    mut context: Context,
    header: RequestHeader,
    reader: Reader,
    handler: impl FnOnce(Context, Q) -> F,
) -> EncodedResponse
where
    Q: AuthorizableRequest<Response: 'static> + 'static,
    F: Future<Output = HandlerResult<Q::Response>>,
{
    let mut interceptor = Interceptor::new(&context, &reader);
    let request = decode::<Q>(&context, &header, reader)?;
    let observer = TimelineObserver::start(&context, &request, &|| request.requested_topics(header.version));
    let is_rejected = match &mut interceptor {
        Some(active) => {
            active.apply_rules(&mut context, Q::KEY, &request, request.requested_topics(header.version)).await
        }
        None => false,
    };
    let mut response =
        if is_rejected { None } else { authorize_and_handle(context, request, handler).await? };
    if let Some(interceptor) = interceptor
        && let Some((code, body)) = interceptor.finish().await?
        && let Ok(request) = decode_request::<Q>(body, header.version)
    {
        response = Some(request.error_response(header.version, code));
    }
    encode(&header, observer, response)
}

fn decode<Q: Request>(
    context: &Context,
    header: &RequestHeader,
    mut reader: Reader,
) -> Result<Q, CloseReason> {
    let share = context.broker.node.config.memory.limit_bytes() / limits::DECODED_REQUEST_DIVISOR;
    reader.limit_memory(share.max(limits::DECODED_REQUEST_BYTES_MIN));
    decode_request(reader, header.version)
        .map_err(|error| report_malformed(&context.broker.node.counters, &error))
}

fn encode<R: Message + 'static>(
    header: &RequestHeader,
    observer: TimelineObserver,
    response: Option<R>,
) -> EncodedResponse {
    let Some(response) = response else { return Ok((None, ErrorCode::NONE)) };
    observer.record_response_details(&response);
    let chunks = encode_response_without_length(header.api, header.version, header.correlation_id, &response);
    chunks.map(|(chunks, error)| (Some(chunks), error)).map_err(|error| report_encode_error(header, &error))
}

fn report_encode_error(header: &RequestHeader, error: &EncodeError) -> CloseReason {
    tracing::error!(api = %header.api, version = header.version, %error, "cannot encode response");
    UNENCODABLE
}

pub(crate) fn report_malformed(counters: &BrokerCounters, error: &dyn std::fmt::Display) -> CloseReason {
    increment(&counters.requests_malformed);
    CloseReason::Malformed(error.to_string())
}

/// Records a request and its response on the timeline (a test cluster's event history), if there is one.
/// Holds the metadata image that resolves their topic ids to names.
struct TimelineObserver(Option<(RequestTrace, Arc<MetaImage>)>);

impl TimelineObserver {
    #[inline(never)]
    fn start(
        context: &Context,
        request: &dyn Any,
        requested_topics: &dyn Fn() -> RequestedTopics,
    ) -> TimelineObserver {
        let trace_and_image = context.trace.clone().map(|trace| (trace, context.broker.node.image()));
        TimelineObserver(
            trace_and_image
                .inspect(|(trace, image)| trace.record_request_details(image, request, requested_topics)),
        )
    }

    #[inline(never)]
    fn record_response_details(self, response: &dyn Any) {
        if let Some((trace, image)) = self.0 {
            trace.record_response_details(&image, response);
        }
    }
}
