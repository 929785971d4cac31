//! OffsetFetch (key 9), versions 1-10.
//!
//! Returns the committed offsets of groups, each from its coordinator. The result is never older than an
//! acknowledged commit.
//!
//! A partition without a committed offset has offset -1 and no error. The same applies to an unknown group,
//! because every new group starts with this request, and to a topic that was deleted and created again under
//! the same name. With `require_stable`, a partition with offsets in an open transaction gets
//! UNSTABLE_OFFSET_COMMIT.
//!
//! Versions:
//!
//! - 2: a null topic list requests all topics.
//! - 5: leader epoch.
//! - 6: flexible.
//! - 7: `require_stable`.
//! - 8: several groups per request.
//! - 9: member id and epoch (KIP-848).
//! - 10: topic ids.
//!
//! Tests: tests/groups.rs, tests/broker/test_groups.py.

use std::collections::{BTreeMap, BTreeSet};

use chronik_coordinator::groups::{GroupCall, GroupReply, Groups};
use chronik_metadata::MetaImage;
use chronik_wire::error_code::ErrorCode;
use chronik_wire::error_response::ErrorResponse;
use chronik_wire::messages::offset_fetch::{
    OffsetFetchRequest, OffsetFetchRequestGroup, OffsetFetchRequestTopics, OffsetFetchResponse,
    OffsetFetchResponseGroup, OffsetFetchResponsePartition, OffsetFetchResponsePartitions,
    OffsetFetchResponseTopic, OffsetFetchResponseTopics,
};
use chronik_wire::types::TopicId;

use super::{Context, HandlerResult};
use crate::api::response_items::ResponseItems;
use crate::limits;

const BATCHED_GROUPS_FROM: i16 = 8;
const BY_ID_FROM: i16 = 10;
/// The first version with a group-level error code.
const GROUP_ERROR_FROM: i16 = 2;
const NO_OFFSET: i64 = -1;
const NO_EPOCH: i32 = -1;

pub(crate) async fn handle(
    context: Context,
    request: OffsetFetchRequest,
) -> HandlerResult<OffsetFetchResponse> {
    let (version, require_stable) = (context.version, request.require_stable);
    if version < BATCHED_GROUPS_FROM {
        let mut response = match context.forward_if_pinned::<Groups, _>(&request.group_id, &request).await {
            Some(forwarded) => forwarded,
            None => {
                let group = to_batched_request(&request);
                let fetched = fetch_group_offsets(&context, group.clone(), require_stable).await;
                to_legacy_response(version, &group, fetched)
            }
        };
        if require_stable && needs_unstable_partitions(response.error_code) {
            response.topics = request.error_response(version, ErrorCode::UNSTABLE_OFFSET_COMMIT).topics;
        } else if let Some(code) = partition_error(response.error_code) {
            response.topics = request.error_response(GROUP_ERROR_FROM - 1, code).topics;
        }
        return Ok(Some(response));
    }
    context.check_group_count(request.groups.len())?;
    let mut response = OffsetFetchResponse::default();
    let mut items = ResponseItems::new(&context, request.groups.len());
    for group in request.groups {
        let single_group_request =
            OffsetFetchRequest { groups: vec![group.clone()], require_stable, ..Default::default() };
        let fetched =
            match context.forward_if_pinned::<Groups, _>(&group.group_id, &single_group_request).await {
                Some(forwarded) => forwarded.groups.into_iter().next(),
                None => Some(fetch_group_offsets(&context, group, require_stable).await),
            };
        let Some(mut fetched) = fetched else { continue };
        if require_stable && needs_unstable_partitions(fetched.error_code) {
            let unstable = single_group_request.error_response(version, ErrorCode::UNSTABLE_OFFSET_COMMIT);
            fetched.topics = unstable.groups.into_iter().flat_map(|group| group.topics).collect();
        }
        response.groups.push(items.admit(fetched)?);
    }
    Ok(Some(response))
}

/// After these errors of a group, librdkafka looks for the coordinator, but repeats the request only if a partition is
/// unstable. Otherwise it never reads the partitions, and cannot give them up in a rebalance. The other clients that request
/// stable offsets ignore the partitions of a group that has an error.
fn needs_unstable_partitions(group_error: ErrorCode) -> bool {
    matches!(group_error, ErrorCode::NOT_COORDINATOR | ErrorCode::COORDINATOR_NOT_AVAILABLE)
}

/// Returns the error with which each partition repeats a retriable error of its group. aiokafka reads only the partitions, and
/// takes a missing one for a partition without a committed offset. It retries only after these two codes.
fn partition_error(group_error: ErrorCode) -> Option<ErrorCode> {
    match group_error {
        ErrorCode::COORDINATOR_LOAD_IN_PROGRESS => Some(group_error),
        ErrorCode::NOT_COORDINATOR | ErrorCode::COORDINATOR_NOT_AVAILABLE => Some(ErrorCode::NOT_COORDINATOR),
        _ => None,
    }
}

async fn fetch_group_offsets(
    context: &Context,
    mut group: OffsetFetchRequestGroup,
    require_stable: bool,
) -> OffsetFetchResponseGroup {
    let by_id = context.version >= BY_ID_FROM;
    remove_repeated_partitions(&mut group);
    let unknown = if by_id { resolve_topic_ids(context, &mut group).await } else { Some(Vec::new()) };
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
            // Without current metadata, the offsets could belong to a deleted topic. Return a retriable
            // error.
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
    let Some(unknown) = unknown else {
        // The unknown topic ids may exist, because the metadata read gate failed, so return a retriable
        // error. An error of the coordinator takes precedence, because NOT_COORDINATOR makes the client leave
        // this node.
        if response.error_code.is_none() {
            response.error_code = ErrorCode::COORDINATOR_LOAD_IN_PROGRESS;
        }
        response.topics.clear();
        return response;
    };
    if by_id {
        let image = context.broker.node.image();
        // Omit deleted topics, because they have no id for the response.
        response.topics.retain_mut(|topic| try_set_topic_id(&image, topic));
        response.topics.extend(unknown);
    }
    response
}

/// The coordinator would copy a partition's metadata for each time that the request names it. A small request gets
/// a result for each time, as in Kafka.
fn remove_repeated_partitions(group: &mut OffsetFetchRequestGroup) {
    let count: usize = group.topics.iter().flatten().map(|topic| topic.partition_indexes.len()).sum();
    if count <= limits::REPEATED_OFFSETS_MAX {
        return;
    }
    let mut seen = BTreeMap::<_, BTreeSet<i32>>::new();
    for topic in group.topics.iter_mut().flatten() {
        let seen = seen.entry((topic.name.clone(), topic.topic_id)).or_default();
        topic.partition_indexes.retain(|index| seen.insert(*index));
    }
}

/// Sets the names of the topics that are requested by id. Removes the unknown topics from `group` and returns
/// their error results, or `None` if the metadata read gate could not confirm that they do not exist.
async fn resolve_topic_ids(
    context: &Context,
    group: &mut OffsetFetchRequestGroup,
) -> Option<Vec<OffsetFetchResponseTopics>> {
    let Some(topics) = &mut group.topics else { return Some(Vec::new()) };
    let knows_all = |image: &MetaImage, topics: &[OffsetFetchRequestTopics]| {
        topics.iter().all(|topic| image.topic_by_id(topic.topic_id).is_some())
    };
    let mut has_gate_failed = false;
    if !knows_all(&context.broker.node.image(), topics) {
        has_gate_failed =
            context.broker.controller.pass_metadata_gate(context.gate_deadline_ms()).await.is_err();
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
    (unknown.is_empty() || !has_gate_failed).then_some(unknown)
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

/// Sets the topic's id from its name. Returns whether the topic exists.
fn try_set_topic_id(image: &MetaImage, topic: &mut OffsetFetchResponseTopics) -> bool {
    topic.topic_id = image.topic(&topic.name).map_or(TopicId::ZERO, |known| known.id);
    topic.topic_id != TopicId::ZERO
}

/// Converts a single-group request (before version 8) to one group of the batched format.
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

/// Converts one group's result to the single-group format (before version 8). Version 1 has no group-level
/// error code, so such an error is set on every requested partition.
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
