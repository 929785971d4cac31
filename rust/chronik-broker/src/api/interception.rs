//! Applies the rules to a request, and records their effects in the request's trace.

use std::any::Any;
use std::cell::Cell;
use std::rc::Rc;

use chronik_metadata::MetaImage;
use chronik_wire::api::ApiKey;
use chronik_wire::codec::Reader;
use chronik_wire::error_code::ErrorCode;
use chronik_wire::error_response::{RequestedTopics, TopicNameOrId};
use chronik_wire::messages::ShareFetchRequest;

use crate::api::request::Context;
use crate::state::connection::CloseReason;
use crate::state::interception::faults::Faults;
use crate::state::interception::rule::Envelope;
use crate::state::interception::subject::Subject;
use crate::state::share_groups::sessions::ShareMember;
use crate::state::share_groups::table::ShareTable;

/// Fails if the test has made the cluster unreachable for the client of this request.
pub(crate) fn check_reachable(context: &Context, api: ApiKey) -> Result<(), CloseReason> {
    if may_intercept(context)
        && context.broker.node.config.interceptions.should_close(&build_envelope(context, api))
    {
        return Err(CloseReason::Unreachable);
    }
    Ok(())
}

/// Applies the rules to a request, waits for its holders and delays, and returns the resulting faults. The
/// caller injects their errors and calls [`finish_interception`].
///
/// A delay counts from the receipt of the request, so the delays of pipelined writes and commits overlap. They stay
/// in order, because each holds the connection's write order lock. The request's timeout starts after the delay.
pub(crate) async fn intercept(
    context: &mut Context,
    api: ApiKey,
    subject: &dyn Fn(&MetaImage) -> Subject,
) -> Faults {
    if !may_intercept(context) {
        return Faults::default();
    }
    let node = &context.broker.node;
    let (envelope, subject) = (build_envelope(context, api), subject(&node.image()));
    let mut faults = node.config.interceptions.apply_rules(&envelope, &subject);
    let runtime = Rc::clone(&context.broker.runtime);
    // The waits are boxed, so that these rare cases do not enlarge the future of every request.
    if let Some(hold) = &context.hold {
        Box::pin(hold.before_serving(&envelope, &subject, &mut faults)).await;
    }
    if faults.delays.total_ms() > 0 {
        context.add_trace_step("is delayed by the test");
        let begins_ms = Cell::new(Some(context.received_ms));
        let sleep = |delay_ms| runtime.sleep_until(begins_ms.take().unwrap_or(runtime.now_ms()) + delay_ms);
        Box::pin(faults.delays.wait(sleep)).await;
    }
    if faults.total_delay_ms() > 0 {
        context.arrived_ms = runtime.now_ms();
        context.connection.end_delay(context.arrived_ms);
    }
    if faults.has_rejection() {
        context.add_trace_step("is rejected by the test");
    }
    faults
}

/// Completes an interception once the response is ready. Fails if the response must be dropped.
pub(crate) async fn finish_interception(context: &Context, faults: &Faults) -> Result<(), CloseReason> {
    if faults.response_delays.total_ms() > 0 {
        context.add_trace_step("has its response delayed by the test");
        let runtime = &context.broker.runtime;
        Box::pin(faults.response_delays.wait(|delay_ms| runtime.sleep_until(runtime.now_ms() + delay_ms)))
            .await;
    }
    if faults.has_error_after_serving() {
        context.add_trace_step("gets an error from the test after it was served");
    }
    if faults.closes_connection { Err(CloseReason::ResponseDropped) } else { Ok(()) }
}

/// Intercepts a request that can only fail as a whole. It is created only for a client's request, and only
/// while there are rules or holders.
pub(crate) struct Interceptor {
    /// A copy, because the handler consumes the original.
    context: Context,
    /// The handler consumes the request too, so an error response is built from a second decoding of its body.
    body: Reader,
    faults: Faults,
}

impl Interceptor {
    pub(crate) fn new(context: &Context, body: &Reader) -> Option<Box<Interceptor>> {
        may_intercept(context).then(|| {
            Box::new(Interceptor { context: context.clone(), body: body.clone(), faults: Faults::default() })
        })
    }

    /// Counts and delays the request. Returns true if it must not be served.
    pub(crate) async fn apply_rules(
        &mut self,
        context: &mut Context,
        api: ApiKey,
        request: &dyn Any,
        requested_topics: RequestedTopics,
    ) -> bool {
        let share = &self.context.broker.node.share;
        self.faults =
            intercept(context, api, &|image| subject_of(image, share, request, &requested_topics)).await;
        self.faults.has_rejection()
    }

    /// Returns the error that replaces the response, if any, together with the body of the request. Fails if
    /// the response must be dropped.
    pub(crate) async fn finish(&self) -> Result<Option<(ErrorCode, Reader)>, CloseReason> {
        finish_interception(&self.context, &self.faults).await?;
        Ok(self.faults.whole_request_error().map(|code| (code, self.body.clone())))
    }
}

fn may_intercept(context: &Context) -> bool {
    let has_rules = !context.broker.node.config.interceptions.is_empty();
    (has_rules && context.connection.is_client()) || context.hold.is_some()
}

fn build_envelope(context: &Context, api: ApiKey) -> Envelope<'_> {
    Envelope {
        api: api.into(),
        version: context.version,
        client_id: context.client_id.as_deref(),
        node: context.broker.node.config.node,
        wall_ms: context.broker.runtime.wall_ms(),
        now_us: context.broker.runtime.now_us(),
    }
}

/// Returns the topics, partitions, groups and transactional ids that a request refers to. An incremental
/// share fetch lists only the partitions that have changed, so its session supplies the rest.
fn subject_of(
    image: &MetaImage,
    share: &ShareTable,
    request: &dyn Any,
    requested_topics: &RequestedTopics,
) -> Subject {
    let mut subject = Subject::from_request(image, request, requested_topics);
    if let Some(ShareFetchRequest { group_id, member_id, .. }) = request.downcast_ref()
        && let Ok(member) = ShareMember::from_ids(group_id.as_ref(), member_id.as_ref())
    {
        for (topic, partition) in share.session_partitions(&member) {
            subject.add_partitions(image, &TopicNameOrId::Id(topic), vec![partition]);
        }
    }
    subject
}
