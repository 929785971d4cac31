//! One request from its bytes to the bytes of its response: decoded, intercepted, authorized, handled, encoded.

use std::any::Any;
use std::future::Future;
use std::sync::Arc;

use bytes::Bytes;
use chronik_metadata::MetaImage;
use chronik_wire::api::Request;
use chronik_wire::codec::{EncodeError, Message, Reader};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::error_response::Named;
use chronik_wire::header::{RequestHeader, decode_request, response_chunks};

use crate::authorization::{Authorized, authorize_and_handle};
use crate::connection::CloseReason;
use crate::counters::{BrokerCounters, count};
use crate::interception::Interceptor;
use crate::request::{Context, HandlerResult};
use crate::timeline::RequestTrace;

/// The pieces of an answer, if there is one, and the first error that it tells of.
pub(crate) type Encoded = Result<(Option<Vec<Bytes>>, ErrorCode), CloseReason>;

pub(crate) const UNENCODABLE: CloseReason = CloseReason::CannotRespond("the response cannot be encoded");

/// Decodes, handles, encodes. The frame's buffer is released before the handler runs, so that a produced batch can
/// have it to itself. There is a copy of this for every API, so it holds only what depends on the request's type.
pub(crate) async fn run<Q, F>(
    context: Context,
    header: RequestHeader,
    reader: Reader,
    handler: impl FnOnce(Context, Q) -> F,
) -> Encoded
where
    Q: Authorized<Response: 'static> + 'static,
    F: Future<Output = HandlerResult<Q::Response>>,
{
    let request = decode::<Q>(&context, &header, reader)?;
    let observer = Observer::of(&context, &request, &|| request.topics_named(header.version));
    encode(&header, observer, authorize_and_handle(context, request, handler).await?)
}

/// As [`run`], for requests that an interception can only fail as a whole.
pub(crate) async fn run_intercepted<Q, F>(
    mut context: Context,
    header: RequestHeader,
    reader: Reader,
    handler: impl FnOnce(Context, Q) -> F,
) -> Encoded
where
    Q: Authorized<Response: 'static> + 'static,
    F: Future<Output = HandlerResult<Q::Response>>,
{
    let mut interceptor = Interceptor::new(&context, &reader);
    let request = decode::<Q>(&context, &header, reader)?;
    let observer = Observer::of(&context, &request, &|| request.topics_named(header.version));
    let is_rejected = match &mut interceptor {
        Some(active) => {
            active.rejects(&mut context, Q::KEY, &request, request.topics_named(header.version)).await
        }
        None => false,
    };
    let mut response =
        if is_rejected { None } else { authorize_and_handle(context, request, handler).await? };
    if let Some(interceptor) = interceptor
        && let Some((code, body)) = interceptor.finish()?
        && let Ok(request) = decode_request::<Q>(body, header.version)
    {
        response = Some(request.error_response(header.version, code));
    }
    encode(&header, observer, response)
}

fn decode<Q: Request>(context: &Context, header: &RequestHeader, reader: Reader) -> Result<Q, CloseReason> {
    decode_request(reader, header.version).map_err(|error| malformed(&context.broker.node.counters, &error))
}

fn encode<R: Message + 'static>(header: &RequestHeader, observer: Observer, response: Option<R>) -> Encoded {
    let Some(response) = response else { return Ok((None, ErrorCode::NONE)) };
    observer.note_response(&response);
    let chunks = response_chunks(header.api, header.version, header.correlation_id, &response);
    chunks.map(|(chunks, error)| (Some(chunks), error)).map_err(|error| unencodable(header, &error))
}

fn unencodable(header: &RequestHeader, error: &EncodeError) -> CloseReason {
    tracing::error!(api = %header.api, version = header.version, %error, "cannot encode response");
    UNENCODABLE
}

pub(crate) fn malformed(counters: &BrokerCounters, error: &dyn std::fmt::Display) -> CloseReason {
    count(&counters.requests_malformed);
    CloseReason::Malformed(error.to_string())
}

/// Shows a request and its response to the timeline, where there is one, with the metadata that names their topics.
struct Observer(Option<(RequestTrace, Arc<MetaImage>)>);

impl Observer {
    #[inline(never)]
    fn of(context: &Context, request: &dyn Any, named: &dyn Fn() -> Named) -> Observer {
        let observing = context.trace.clone().map(|trace| (trace, context.broker.node.image()));
        Observer(observing.inspect(|(trace, image)| trace.note_request(image, request, named)))
    }

    #[inline(never)]
    fn note_response(self, response: &dyn Any) {
        if let Some((trace, image)) = self.0 {
            trace.note_response(&image, response);
        }
    }
}
