//! OffsetFetch (key 9), versions 1-10.
//!
//! Behaviour: committed offsets of groups, each from its coordinator, never older than an acknowledged commit. An
//! unknown group, like a partition nobody has committed, is offset -1 without an error; clients start such a group with
//! this question. So is a topic created anew under the name of a deleted one. UNSTABLE_OFFSET_COMMIT for offsets of
//! open transactions where the client insists on stable ones.
//! Versions: 2 all topics at once · 5 leader epoch · 6 flexible · 7 stable offsets · 8 several groups · 9 members of
//! KIP-848 · 10 topic ids.
//! Tests: tests/groups.rs, tests/broker/test_groups.py.

use chronik_coordinator::groups::{GroupCall, GroupReply, Groups};
use chronik_metadata::MetaImage;
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::offset_fetch::{
    OffsetFetchRequest, OffsetFetchRequestGroup, OffsetFetchRequestTopics, OffsetFetchResponse,
    OffsetFetchResponseGroup, OffsetFetchResponsePartition, OffsetFetchResponsePartitions,
    OffsetFetchResponseTopic, OffsetFetchResponseTopics,
};
use chronik_wire::types::TopicId;

use super::{Context, HandlerResult};

const BATCHED_GROUPS_FROM: i16 = 8;
const BY_ID_FROM: i16 = 10;
/// First version with an error code for the group as a whole.
const GROUP_ERROR_FROM: i16 = 2;
const NO_OFFSET: i64 = -1;
const NO_EPOCH: i32 = -1;

pub(crate) async fn handle(
    context: Context,
    request: OffsetFetchRequest,
) -> HandlerResult<OffsetFetchResponse> {
    if context.version < BATCHED_GROUPS_FROM {
        if let Some(response) = context.forward_if_pinned::<Groups, _>(&request.group_id, &request).await {
            return Ok(Some(response));
        }
        let group = to_batched_request(&request);
        let fetched = fetch_group_offsets(&context, group.clone(), request.require_stable).await;
        return Ok(Some(to_legacy_response(context.version, &group, fetched)));
    }
    context.check_group_count(request.groups.len())?;
    let require_stable = request.require_stable;
    let mut response = OffsetFetchResponse::default();
    for group in request.groups {
        let single_group_request =
            OffsetFetchRequest { groups: vec![group.clone()], require_stable, ..Default::default() };
        let fetched =
            match context.forward_if_pinned::<Groups, _>(&group.group_id, &single_group_request).await {
                Some(forwarded) => forwarded.groups.into_iter().next(),
                None => Some(fetch_group_offsets(&context, group, require_stable).await),
            };
        response.groups.extend(fetched);
    }
    Ok(Some(response))
}

async fn fetch_group_offsets(
    context: &Context,
    mut group: OffsetFetchRequestGroup,
    require_stable: bool,
) -> OffsetFetchResponseGroup {
    let by_id = context.version >= BY_ID_FROM;
    let unknown = if by_id { resolve_topic_ids(context, &mut group).await } else { Vec::new() };
    let name = group.group_id.clone();
    let call = |metadata_is_current| GroupCall::OffsetFetch {
        group: group.clone(),
        require_stable,
        metadata_is_current,
    };
    let mut reply = context.call_group_coordinator(&name, call(false)).await;
    if matches!(reply, GroupReply::OffsetFetch { needs_current_metadata: true, .. }) {
        let gate_result = context.broker.controller.pass_metadata_gate(context.gate_deadline_ms()).await;
        reply = match gate_result {
            Ok(_) => context.call_group_coordinator(&name, call(true)).await,
            // Retriable: the offsets may be those of a topic that is gone.
            Err(_) => call(true).error_reply(ErrorCode::COORDINATOR_LOAD_IN_PROGRESS),
        };
    }
    let mut response = match reply {
        GroupReply::OffsetFetch { response, .. } => response,
        _ => OffsetFetchResponseGroup {
            group_id: name,
            error_code: ErrorCode::UNKNOWN_SERVER_ERROR,
            topics: Vec::new(),
        },
    };
    if by_id {
        let image = context.broker.node.image();
        // A topic that is gone has no id to answer with.
        response.topics.retain_mut(|topic| set_topic_id(&image, topic));
        response.topics.extend(unknown);
    }
    response
}

/// Gives the topics of a request their names; the answers for those that do not exist.
async fn resolve_topic_ids(
    context: &Context,
    group: &mut OffsetFetchRequestGroup,
) -> Vec<OffsetFetchResponseTopics> {
    let Some(topics) = &mut group.topics else { return Vec::new() };
    let knows_all = |image: &MetaImage, topics: &[OffsetFetchRequestTopics]| {
        topics.iter().all(|topic| image.topic_by_id(topic.topic_id).is_some())
    };
    if !knows_all(&context.broker.node.image(), topics) {
        // Whether it is known or not: what is missing behind the gate is said to be missing.
        let _ = context.broker.controller.pass_metadata_gate(context.gate_deadline_ms()).await;
    }
    let image = context.broker.node.image();
    let mut unknown = Vec::new();
    topics.retain_mut(|topic| match image.topic_by_id(topic.topic_id) {
        Some(known) => {
            topic.name = known.name.to_string();
            true
        }
        None => {
            unknown.push(unknown_topic_result(topic));
            false
        }
    });
    unknown
}

fn unknown_topic_result(topic: &OffsetFetchRequestTopics) -> OffsetFetchResponseTopics {
    let partitions = topic.partition_indexes.iter().map(|index| OffsetFetchResponsePartitions {
        partition_index: *index,
        committed_offset: NO_OFFSET,
        committed_leader_epoch: NO_EPOCH,
        metadata: Some(String::new()),
        error_code: ErrorCode::UNKNOWN_TOPIC_ID,
    });
    OffsetFetchResponseTopics {
        name: String::new(),
        topic_id: topic.topic_id,
        partitions: partitions.collect(),
    }
}

fn set_topic_id(image: &MetaImage, topic: &mut OffsetFetchResponseTopics) -> bool {
    topic.topic_id = image.topic(&topic.name).map_or(TopicId::ZERO, |known| known.id);
    topic.topic_id != TopicId::ZERO
}

/// A request for one group in the form of those for several.
fn to_batched_request(request: &OffsetFetchRequest) -> OffsetFetchRequestGroup {
    let topics = request.topics.as_ref().map(|topics| {
        let converted = topics.iter().map(|topic| OffsetFetchRequestTopics {
            name: topic.name.clone(),
            topic_id: TopicId::ZERO,
            partition_indexes: topic.partition_indexes.clone(),
        });
        converted.collect()
    });
    OffsetFetchRequestGroup { group_id: request.group_id.clone(), topics, ..Default::default() }
}

/// An answer for one group in its old form. Version 1 has no place for an error of the group: each partition bears it.
fn to_legacy_response(
    version: i16,
    requested: &OffsetFetchRequestGroup,
    fetched: OffsetFetchResponseGroup,
) -> OffsetFetchResponse {
    let error_code = fetched.error_code;
    let mut topics: Vec<OffsetFetchResponseTopic> =
        fetched.topics.into_iter().map(|topic| to_legacy_topic(topic.name, topic.partitions)).collect();
    if version < GROUP_ERROR_FROM && error_code != ErrorCode::NONE {
        let failed = |index: &i32| OffsetFetchResponsePartitions {
            partition_index: *index,
            committed_offset: NO_OFFSET,
            committed_leader_epoch: NO_EPOCH,
            metadata: Some(String::new()),
            error_code,
        };
        topics = requested
            .topics
            .iter()
            .flatten()
            .map(|topic| {
                to_legacy_topic(topic.name.clone(), topic.partition_indexes.iter().map(failed).collect())
            })
            .collect();
    }
    OffsetFetchResponse { topics, error_code, ..OffsetFetchResponse::default() }
}

fn to_legacy_topic(name: String, partitions: Vec<OffsetFetchResponsePartitions>) -> OffsetFetchResponseTopic {
    let partitions = partitions.into_iter().map(|partition| OffsetFetchResponsePartition {
        partition_index: partition.partition_index,
        committed_offset: partition.committed_offset,
        committed_leader_epoch: partition.committed_leader_epoch,
        metadata: partition.metadata,
        error_code: partition.error_code,
    });
    OffsetFetchResponseTopic { name, partitions: partitions.collect() }
}
