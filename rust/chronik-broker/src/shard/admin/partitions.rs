//! Adds partitions to topics, for the CreatePartitions handler and for code that embeds a broker.
//!
//! As with a new topic, success is reported only after every live node knows the leader of each partition of
//! the topic.

use chronik_metadata::{Action, CreatePartitions, ItemError, MetaImage, MorePartitions, ReplyBody};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::types::TopicId;

use crate::shard::admin::topics::TopicAdmin;
use crate::shard::errors;
use crate::shard::internal_rpc::controller::ControllerError;
use crate::shard::metadata::topics::is_internal;
use crate::state::fences::requester::Requester;

impl TopicAdmin {
    /// Adds partitions to each topic independently, and waits until every live node can serve them. With
    /// `validate_only`, nothing is changed or proposed. Returns one result per request, in the same order.
    ///
    /// A topic gets REQUEST_TIMED_OUT if its partitions were added but some live node does not know their
    /// leaders by `deadline_ms`.
    pub(crate) async fn create_partitions(
        &self,
        requester: &Requester,
        requests: Vec<MorePartitions>,
        validate_only: bool,
        deadline_ms: u64,
    ) -> Vec<Result<(), ItemError>> {
        let image = self.metadata.image();
        let precheck: Vec<Option<ItemError>> =
            requests.iter().map(|request| reject_internal_topic(&image, request)).collect();
        let valid: Vec<MorePartitions> = requests
            .into_iter()
            .zip(&precheck)
            .filter(|(_, precheck)| precheck.is_none())
            .map(|(request, _)| request)
            .collect();
        let valid_count = valid.len();
        let outcomes = if valid_count == 0 {
            Vec::new()
        } else {
            let result = self.submit_create_partitions(requester, valid, validate_only, deadline_ms).await;
            result.unwrap_or_else(|error| vec![Err(error); valid_count])
        };
        let mut outcomes = outcomes.into_iter();
        let outcome = |precheck: Option<ItemError>| match precheck {
            Some(error) => Err(error),
            None => outcomes.next().unwrap_or_else(|| Err(missing_result_error())),
        };
        precheck.into_iter().map(outcome).collect()
    }

    async fn submit_create_partitions(
        &self,
        requester: &Requester,
        topics: Vec<MorePartitions>,
        validate_only: bool,
        deadline_ms: u64,
    ) -> Result<Vec<Result<(), ItemError>>, ItemError> {
        let live = self.view.with(|view| view.live_nodes());
        let action = Action::CreatePartitions(CreatePartitions { topics, live });
        let reply = if validate_only {
            self.controller.dry_run(action, deadline_ms).await
        } else {
            self.controller.call_for(requester, action, deadline_ms).await
        };
        let reply = reply.map_err(|error| errors::to_item_error(&error))?;
        let ReplyBody::PartitionsCreated(outcomes) = reply.body else {
            return Err(errors::to_item_error(&ControllerError::from_unexpected_reply(&reply.body)));
        };
        let topic_ids: Vec<TopicId> =
            outcomes.iter().filter_map(|outcome| outcome.as_ref().ok().copied()).collect();
        let is_propagated = validate_only
            || topic_ids.is_empty()
            || self.controller.await_topics_on_live_nodes(reply.offset, &topic_ids, deadline_ms).await;
        let to_result = |outcome: Result<TopicId, ItemError>| match outcome {
            Ok(_) if !is_propagated => Err(propagation_timeout_error()),
            outcome => outcome.map(|_| ()),
        };
        Ok(outcomes.into_iter().map(to_result).collect())
    }
}

/// Returns an error for an internal topic. Its partition count must not change, because the count determines
/// the coordinator of each group and transactional id.
fn reject_internal_topic(image: &MetaImage, request: &MorePartitions) -> Option<ItemError> {
    let message = || format!("Cannot change the number of partitions of internal topic {}.", request.name);
    is_internal(image, &request.name)
        .then(|| ItemError { code: ErrorCode::INVALID_TOPIC_EXCEPTION, message: message() })
}

fn propagation_timeout_error() -> ItemError {
    let message =
        "The request timed out. The partitions were added, but not every broker knows their leaders yet."
            .to_owned();
    ItemError { code: ErrorCode::REQUEST_TIMED_OUT, message }
}

fn missing_result_error() -> ItemError {
    let message = "The controller returned no result for this topic.".to_owned();
    ItemError { code: ErrorCode::UNKNOWN_SERVER_ERROR, message }
}
