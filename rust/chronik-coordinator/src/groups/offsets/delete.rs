//! OffsetDelete.
//!
//! A classic group whose members are not consumers rejects the request while it has members
//! (NON_EMPTY_GROUP). Other groups reject it for the topics that they subscribe to
//! (GROUP_SUBSCRIBED_TO_TOPIC). A share group has no offsets (GROUP_ID_NOT_FOUND). A partition that does not
//! exist gets UNKNOWN_TOPIC_OR_PARTITION. Deleting an offset that was never committed succeeds.

use std::sync::Arc;

use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::offset_delete::{OffsetDeleteResponsePartition, OffsetDeleteResponseTopic};
use chronik_wire::messages::{OffsetDeleteRequest, OffsetDeleteResponse};
use chronik_wire::types::PartitionIndex;

use crate::groups::classic::ClassicState;
use crate::groups::classic_groups::ClassicGroups;
use crate::groups::context::Context;
use crate::groups::record::GroupRecord;
use crate::groups::state::{GroupsState, Membership};

/// Handles an OffsetDelete request.
pub(crate) fn delete(
    ctx: &mut Context<'_>,
    classics: &mut ClassicGroups,
    request: OffsetDeleteRequest,
) -> OffsetDeleteResponse {
    let group: Arc<str> = Arc::from(request.group_id.as_str());
    if let Err(error_code) = check_delete(ctx.state, classics, &group) {
        return OffsetDeleteResponse { error_code, ..Default::default() };
    }
    let mut response = OffsetDeleteResponse::default();
    let mut records = Vec::new();
    for topic in request.topics {
        let subscribed = is_subscribed(ctx.state, classics, &group, &topic.name);
        let existing = ctx.config.topics.topic(&topic.name).map(Arc::clone);
        let name: Arc<str> = topic.name.as_str().into();
        let mut partitions = Vec::new();
        for partition in topic.partitions {
            let partition_index = partition.partition_index;
            let key = (name.clone(), partition_index);
            let has_offset = ctx
                .state
                .group(&group)
                .is_some_and(|group| group.offsets.get(&key).is_some() || group.offsets.is_unstable(&key));
            let exists = existing
                .as_ref()
                .is_some_and(|topic| topic.partition(PartitionIndex(partition_index)).is_some());
            if has_offset && exists && !subscribed {
                records.push(GroupRecord::Offset {
                    group: group.clone(),
                    topic: name.clone(),
                    partition: partition_index,
                    value: None,
                });
            }
            let error_code = match (exists, subscribed) {
                (false, _) => ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
                (true, true) => ErrorCode::GROUP_SUBSCRIBED_TO_TOPIC,
                (true, false) => ErrorCode::NONE,
            };
            partitions.push(OffsetDeleteResponsePartition { partition_index, error_code });
        }
        response.topics.push(OffsetDeleteResponseTopic { name: topic.name, partitions });
    }
    // A group that consists only of offsets would vanish with its last offset. Write an empty classic group
    // record, so that the group exists until it is deleted or expires.
    let is_simple = classics.get(&group).is_none()
        && ctx.state.group(&group).is_some_and(|group| group.membership == Membership::None);
    if is_simple && !records.is_empty() {
        classics.update_or_create(ctx, &group, |group, ctx| ctx.write(group.to_record()));
    }
    records.into_iter().for_each(|record| ctx.write(record));
    response
}

fn check_delete(state: &GroupsState, classics: &ClassicGroups, group: &Arc<str>) -> Result<(), ErrorCode> {
    if state.share_group(group).is_some() {
        return Err(ErrorCode::GROUP_ID_NOT_FOUND);
    }
    match classics.get(group) {
        Some(classic) if classic.state() != ClassicState::Empty && !classic.has_consumer_protocol_type() => {
            Err(ErrorCode::NON_EMPTY_GROUP)
        }
        Some(_) => Ok(()),
        None if state.group(group).is_some() => Ok(()),
        None => Err(ErrorCode::GROUP_ID_NOT_FOUND),
    }
}

/// Whether the group subscribes to `topic`. Classic consumers whose subscriptions are unknown are assumed to
/// do so.
fn is_subscribed(state: &GroupsState, classics: &ClassicGroups, group: &str, topic: &str) -> bool {
    if let Some(streams) = state.streams_group(group) {
        return streams.subscribed_topics().contains(topic);
    }
    match (state.consumer_group(group), classics.get(group)) {
        (Some(consumer), _) => consumer.is_subscribed_to(topic),
        (None, Some(classic)) => classic.is_subscribed_to(topic),
        (None, None) => false,
    }
}
