//! ConsumerGroupDescribe, for one group.

use std::collections::BTreeSet;
use std::sync::Arc;

use chronik_metadata::MetaImage;
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::consumer_group_describe::{
    Assignment, DescribedGroup, Member as DescribedMember, TopicPartitions,
};
use chronik_wire::types::TopicId;

use super::update;
use crate::groups::classic_groups::{ClassicGroups, group_exists};
use crate::groups::context::Context;
use crate::groups::partitions::Partitions;
use crate::groups::state::{ConsumerGroup, Member};

/// The values of `member_type` in the response (KIP-1099).
const CLASSIC_MEMBER: i8 = 0;
const CONSUMER_MEMBER: i8 = 1;

/// Describes a consumer group (KIP-848).
pub(crate) fn describe(ctx: &Context<'_>, classics: &ClassicGroups, group_id: String) -> DescribedGroup {
    let Some(consumer) = ctx.state.consumer_group(&group_id) else {
        // Admin clients send ConsumerGroupDescribe first for a group of any type, and fall back to
        // DescribeGroups after this error.
        let message = if group_exists(ctx.state, classics, &group_id) {
            format!("Group {group_id} is not a consumer group.")
        } else {
            format!("Group {group_id} not found.")
        };
        return DescribedGroup {
            error_code: ErrorCode::GROUP_ID_NOT_FOUND,
            error_message: Some(message),
            group_id,
            ..Default::default()
        };
    };
    let config = ctx.config;
    let member = |(id, member): (&Arc<str>, &Member)| describe_member(&config.topics, consumer, id, member);
    DescribedGroup {
        group_state: consumer.state_name().to_owned(),
        group_epoch: consumer.epoch,
        assignment_epoch: consumer.target_epoch,
        assignor_name: update::most_requested_assignor(consumer, &config.consumer.assignors),
        members: consumer.members.iter().map(member).collect(),
        group_id,
        ..Default::default()
    }
}

fn describe_member(
    image: &MetaImage,
    consumer: &ConsumerGroup,
    id: &Arc<str>,
    member: &Member,
) -> DescribedMember {
    let metadata = &member.metadata;
    let target = consumer.targets.get(id).map(|target| describe_assignment(image, target));
    DescribedMember {
        member_id: id.to_string(),
        instance_id: metadata.instance_id.clone(),
        rack_id: metadata.rack_id.clone(),
        member_epoch: member.epoch,
        client_id: metadata.client_id.clone(),
        client_host: metadata.client_host.clone(),
        subscribed_topic_names: metadata.subscribed_topic_names.clone(),
        // Kafka returns an empty string, not null, for a member without a pattern.
        subscribed_topic_regex: Some(metadata.subscribed_topic_regex.clone().unwrap_or_default()),
        // A member that blocks a rebalance still owns the partitions that it must revoke.
        assignment: describe_assignment(image, &member.assigned.union(&member.revoking)),
        target_assignment: target.unwrap_or_default(),
        member_type: if member.is_classic() { CLASSIC_MEMBER } else { CONSUMER_MEMBER },
    }
}

/// Converts partitions to the response format, which includes topic names. Partitions of deleted topics are
/// omitted.
fn describe_assignment(image: &MetaImage, partitions: &Partitions) -> Assignment {
    let list = |(topic_id, partitions): (TopicId, &BTreeSet<i32>)| {
        image.topic_by_id(topic_id).map(|topic| TopicPartitions {
            topic_id,
            topic_name: topic.name.to_string(),
            partitions: partitions.iter().copied().collect(),
        })
    };
    Assignment { topic_partitions: partitions.iter_by_topic().filter_map(list).collect() }
}
