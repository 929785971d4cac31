//! Builds the ShareGroupDescribe result for one group.

use std::collections::BTreeSet;
use std::sync::Arc;

use chronik_metadata::MetaImage;
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::share_group_describe::{
    Assignment, DescribedGroup, Member as DescribedMember, TopicPartitions,
};
use chronik_wire::types::TopicId;

use super::assignor;
use crate::groups::partitions::Partitions;
use crate::groups::state::{GroupsState, ShareMember};

/// Describes a share group. The result has `GROUP_ID_NOT_FOUND` if the group does not exist or is of another
/// type.
pub(crate) fn describe(state: &GroupsState, image: &MetaImage, group_id: String) -> DescribedGroup {
    let Some(share) = state.share_group(&group_id) else {
        return DescribedGroup {
            error_code: ErrorCode::GROUP_ID_NOT_FOUND,
            error_message: Some(match state.group(&group_id) {
                Some(_) => format!("Group {group_id} is not a share group."),
                None => format!("Group {group_id} not found."),
            }),
            group_id,
            ..Default::default()
        };
    };
    DescribedGroup {
        group_state: share.state_name().to_owned(),
        group_epoch: share.epoch,
        assignment_epoch: share.target_epoch,
        assignor_name: assignor::NAME.to_owned(),
        members: share.members.iter().map(|(id, member)| describe_member(image, id, member)).collect(),
        group_id,
        ..Default::default()
    }
}

fn describe_member(image: &MetaImage, id: &Arc<str>, member: &ShareMember) -> DescribedMember {
    DescribedMember {
        member_id: id.to_string(),
        rack_id: member.metadata.rack_id.clone(),
        member_epoch: member.epoch,
        client_id: member.metadata.client_id.clone(),
        client_host: member.metadata.client_host.clone(),
        subscribed_topic_names: member.metadata.subscribed_topic_names.clone(),
        assignment: describe_assignment(image, &member.assigned),
    }
}

/// Converts `partitions` to the response format, which includes topic names. Deleted topics have no name and
/// are omitted.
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
