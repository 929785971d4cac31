//! ShareAcknowledge (key 79), versions 1-2.
//!
//! A member of a share group acknowledges records that it has acquired. The acknowledgements for one
//! partition are applied atomically, and the response is sent once the share coordinator has committed them.
//! Closing the share session releases the records that the member still holds.
//!
//! Version 2 can renew acquisition locks (KIP-1222).
//!
//! On the pinned address, partitions with another leader are forwarded (see `api/share_groups/forwarding`).
//!
//! Tests: tests/share_fetches.rs, tests/clients/test_java.py.

use chronik_wire::error_code::ErrorCode;
use chronik_wire::error_response::TopicNameOrId;
use chronik_wire::messages::share_acknowledge::{
    PartitionData, ShareAcknowledgeRequest, ShareAcknowledgeResponse, ShareAcknowledgeTopicResponse,
};
use futures_util::future::join_all;

use super::{Context, HandlerResult};
use crate::api::share_groups::forwarding::{RemoteLeader, group_by_node};
use crate::api::share_groups::partitions::leader_hints;
use crate::limits;
use crate::shard::share_groups::acknowledgements::PartitionAcknowledgements;
use crate::shard::share_groups::rules::ShareRules;
use crate::state::connection::CloseReason;
use crate::state::share_groups::sessions::ShareMember;

const RENEWALS_FROM: i16 = 2;

pub(crate) async fn handle(
    context: Context,
    request: ShareAcknowledgeRequest,
) -> HandlerResult<ShareAcknowledgeResponse> {
    let error_response =
        |code| Ok(Some(ShareAcknowledgeResponse { error_code: code, ..ShareAcknowledgeResponse::default() }));
    let member = match ShareMember::from_ids(request.group_id.as_ref(), request.member_id.as_ref()) {
        Ok(member) => member,
        Err(code) => return error_response(code),
    };
    if request.topics.iter().map(|topic| topic.partitions.len()).sum::<usize>()
        > limits::REQUEST_PARTITIONS_MAX
    {
        return Err(CloseReason::TooManyItems("too many partitions in ShareAcknowledge request"));
    }
    let plan = match context.broker.node.share.begin_acknowledge(&member, request.share_session_epoch) {
        Ok(plan) => plan,
        Err(code) => return error_response(code),
    };
    let renews = context.version >= RENEWALS_FROM && request.is_renew_ack;
    let topics = request.topics.into_iter();
    let partitions =
        topics.flat_map(|topic| topic.partitions.into_iter().map(move |entry| (topic.topic_id, entry)));
    let acknowledgements: Vec<PartitionAcknowledgements> = partitions
        .map(|(topic, entry)| ((topic, entry.partition_index), entry.acknowledgement_batches))
        .collect();
    let acknowledged: Vec<_> = acknowledgements.iter().map(|(partition, _)| *partition).collect();
    let codes = submit_acknowledgements(&context, member.clone(), acknowledgements, renews).await;
    if plan.closes_session {
        context.broker.node.share.close_session(&member, None);
    }
    let image = context.broker.node.image();
    // Acknowledgements for a deleted topic get UNKNOWN_TOPIC_ID, whatever their result was.
    let check_topic_exists = |((topic, partition), code)| match image.topic_by_id(topic) {
        Some(_) => ((topic, partition), code),
        None => ((topic, partition), ErrorCode::UNKNOWN_TOPIC_ID),
    };
    let results: Vec<_> = acknowledged.into_iter().zip(codes).map(check_topic_exists).collect();
    let (hints, node_endpoints) = leader_hints(&context, results.iter().copied());
    let node = &context.broker.node;
    let lock_ms = ShareRules::resolve(&node.config, &node.image(), &member.group).delivery.lock_duration_ms;
    let mut response = ShareAcknowledgeResponse {
        error_code: ErrorCode::NONE,
        acquisition_lock_timeout_ms: i32::try_from(lock_ms).unwrap_or(i32::MAX),
        node_endpoints,
        ..ShareAcknowledgeResponse::default()
    };
    for (((topic_id, partition_index), error_code), current_leader) in results.into_iter().zip(hints) {
        let data = PartitionData { partition_index, error_code, error_message: None, current_leader };
        match response.responses.last_mut().filter(|last| last.topic_id == topic_id) {
            Some(last) => last.partitions.push(data),
            None => {
                let partitions = vec![data];
                response.responses.push(ShareAcknowledgeTopicResponse { topic_id, partitions });
            }
        }
    }
    Ok(Some(response))
}

/// Passes a member's acknowledgements to the share-partition leaders, except for topics that it is not
/// authorized to read. Returns one error code per partition, in order.
pub(super) async fn submit_acknowledgements(
    context: &Context,
    member: ShareMember,
    acknowledgements: Vec<PartitionAcknowledgements>,
    renews: bool,
) -> Vec<ErrorCode> {
    let mut codes = vec![ErrorCode::UNKNOWN_SERVER_ERROR; acknowledgements.len()];
    let mut allowed = Vec::new();
    for (position, (partition, batches)) in acknowledgements.into_iter().enumerate() {
        match context.permissions.authorize_topic_name_or_id(&TopicNameOrId::Id(partition.0)) {
            Ok(()) => allowed.push((position, (partition, batches))),
            Err(code) => codes[position] = code,
        }
    }
    let (member, by_node) = (&member, group_by_node(context, allowed, |(_, (partition, _))| *partition));
    let results = join_all(by_node.into_iter().map(|(node, entries)| async move {
        let (positions, entries): (Vec<usize>, _) = entries.into_iter().unzip();
        let codes = if node == context.broker.node.config.node {
            context.broker.share_leaders.acknowledge(member.clone(), entries, renews).await
        } else {
            RemoteLeader { context, member, node }.acknowledge(entries, renews).await
        };
        positions.into_iter().zip(codes)
    }));
    results.await.into_iter().flatten().for_each(|(position, code)| codes[position] = code);
    codes
}
