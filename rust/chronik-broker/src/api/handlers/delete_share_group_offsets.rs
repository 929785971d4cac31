//! DeleteShareGroupOffsets (key 92), version 0.
//!
//! Deletes a share group's offsets and delivery state for the given topics. A group with members gets
//! NON_EMPTY_GROUP. Topics fail independently: a topic that does not exist or that the group has never
//! consumed gets UNKNOWN_TOPIC_OR_PARTITION. A node that is not the group's coordinator responds with
//! NOT_COORDINATOR.
//!
//! Tests: tests/share_groups.rs.

use chronik_coordinator::groups::Groups;
use chronik_wire::error_code::ErrorCode;
use chronik_wire::error_response::TopicNameOrId;
use chronik_wire::messages::delete_share_group_offsets::{
    DeleteShareGroupOffsetsRequest, DeleteShareGroupOffsetsResponse, DeleteShareGroupOffsetsResponseTopic,
};
use chronik_wire::types::TopicId;

use super::{Context, HandlerResult};
use crate::api::share_groups::initialize::delete_share_states;
use crate::limits;
use crate::state::connection::CloseReason;

pub(crate) async fn handle(
    context: Context,
    request: DeleteShareGroupOffsetsRequest,
) -> HandlerResult<DeleteShareGroupOffsetsResponse> {
    if request.topics.len() > limits::METADATA_TOPICS_MAX {
        return Err(CloseReason::TooManyItems("too many topics in one request"));
    }
    if let Some(response) = context.forward_if_pinned::<Groups, _>(&request.group_id, &request).await {
        return Ok(Some(response));
    }
    if request.group_id.is_empty() {
        return Ok(Some(error_response(ErrorCode::INVALID_GROUP_ID)));
    }
    // Look up partition 0, which exists in every topic.
    let names: Vec<_> =
        request.topics.iter().map(|topic| (TopicNameOrId::Name(topic.topic_name.clone()), 0)).collect();
    let found = context.resolve_topics(&names).await;
    let known: Vec<TopicId> = found.iter().flatten().map(|topic| topic.id).collect();
    let codes = match delete_share_states(&context, &request.group_id, Some(known)).await {
        Ok(codes) => codes,
        Err(error_code) => return Ok(Some(error_response(error_code))),
    };
    let mut response = DeleteShareGroupOffsetsResponse::default();
    for (topic, found) in request.topics.into_iter().zip(found) {
        let (topic_id, error_code) = match found {
            Ok(found) => {
                let code = codes.get(&found.id).copied();
                (found.id, code.unwrap_or(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION))
            }
            Err(code) => (TopicId::ZERO, code),
        };
        let message = match error_code {
            ErrorCode::NONE => None,
            ErrorCode::UNKNOWN_TOPIC_OR_PARTITION => {
                Some("There is no offset information to delete.".to_owned())
            }
            code => Some(code.to_string()),
        };
        response.responses.push(DeleteShareGroupOffsetsResponseTopic {
            topic_name: topic.topic_name,
            topic_id,
            error_code,
            error_message: message,
        });
    }
    Ok(Some(response))
}

fn error_response(error_code: ErrorCode) -> DeleteShareGroupOffsetsResponse {
    let error_message = error_code.name().map(str::to_owned);
    DeleteShareGroupOffsetsResponse { error_code, error_message, ..Default::default() }
}
