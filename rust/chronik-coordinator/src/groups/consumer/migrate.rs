//! Converts groups between types. A classic group is upgraded to a consumer group (KIP-848) when a KIP-848
//! member joins, and a consumer group is downgraded when only classic members remain. A streams group can
//! replace an empty classic group, and vice versa. Share groups are never converted.
//!
//! A conversion keeps the members, their assignments and the committed offsets. Classic members of a consumer
//! group are told to rejoin with the classic protocol's error codes. An empty group is converted regardless
//! of the migration policy.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use chronik_metadata::MetaImage;
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::consumer_protocol::{ConsumerProtocolAssignment, TopicPartition};
use chronik_wire::messages::group_records::{
    ClassicMemberMetadata, ClassicProtocol, ConsumerGroupMemberMetadataValue, ConsumerGroupMetadataValue,
    ConsumerGroupTargetAssignmentMetadataValue,
};

use super::restart_session;
use super::update::target_assignment_value;
use crate::groups::classic::{ClassicGroup, ClassicMember};
use crate::groups::classic_groups::{ClassicGroups, group_exists};
use crate::groups::consumer_protocol;
use crate::groups::context::Context;
use crate::groups::limits;
use crate::groups::offsets;
use crate::groups::partitions::Partitions;
use crate::groups::record::GroupRecord;
use crate::groups::state::{Member, MemberState, Membership};

/// Prepares a group for a heartbeat from a KIP-848 member, upgrading it if it is a classic group.
///
/// # Errors
/// [`ErrorCode::GROUP_ID_NOT_FOUND`] if there is no consumer group and the member is not joining, or the id
/// belongs to a group that cannot be upgraded. [`ErrorCode::GROUP_MAX_SIZE_REACHED`] if the limit on the
/// number of groups is reached.
pub(crate) fn ensure_consumer_group(
    ctx: &mut Context<'_>,
    classics: &mut ClassicGroups,
    group: &Arc<str>,
    is_joining: bool,
) -> Result<(), (ErrorCode, String)> {
    if ctx.state.consumer_group(group).is_some() {
        return Ok(());
    }
    let not_found = |message: String| Err((ErrorCode::GROUP_ID_NOT_FOUND, message));
    let cannot_upgrade = |reason: &str| {
        not_found(format!("Cannot upgrade classic group {group} to consumer group because {reason}."))
    };
    if !is_joining {
        return not_found(format!("Consumer group {group} not found. Join it with epoch 0."));
    }
    if ctx.state.share_group(group).is_some() || ctx.state.streams_group(group).is_some() {
        return not_found(format!("Group {group} is not a consumer group."));
    }
    if !group_exists(ctx.state, classics, group) {
        check_group_limit(ctx, classics)?;
    }
    let members = match classics.get(group) {
        None => Vec::new(),
        Some(classic) if classic.members().is_empty() => Vec::new(),
        Some(_) if !ctx.config.consumer.migration.allows_upgrade() => {
            return cannot_upgrade("online upgrade is disabled");
        }
        Some(classic) if classic.members().len() > ctx.config.consumer.members_max => {
            return cannot_upgrade("the group size exceeds the consumer group maximum size");
        }
        Some(classic) => match convert_to_consumer_members(&ctx.config.topics, classic) {
            Some(members) => members,
            None if classic.has_consumer_protocol_type() => {
                return cannot_upgrade(
                    "an unsupported custom assignor is in use. Please refer to the documentation or switch to a \
                     default assignor before re-attempting the upgrade",
                );
            }
            None => return cannot_upgrade("the group does not use the consumer embedded protocol"),
        },
    };
    let generation = classics.get(group).map_or(0, ClassicGroup::generation);
    delete_classic_group(ctx, classics, group);
    if !members.is_empty() {
        write_upgraded_group(ctx, group, generation, members);
    }
    Ok(())
}

/// Deletes the classic group with this id, if there is one, but keeps its offsets. Parked requests fail with
/// REBALANCE_IN_PROGRESS, so that their members rejoin.
pub(crate) fn delete_classic_group(ctx: &mut Context<'_>, classics: &mut ClassicGroups, group: &Arc<str>) {
    if let Some(mut classic) = classics.remove(group) {
        classic.reject_parked_requests(ctx, ErrorCode::REBALANCE_IN_PROGRESS);
        ctx.timers.cancel_group(group);
    }
    if ctx.state.group(group).is_some_and(|group| matches!(group.membership, Membership::Classic(_))) {
        ctx.write(GroupRecord::Classic { group: group.clone(), value: None });
    }
}

/// Checks that another group may be created on this partition.
///
/// # Errors
/// [`ErrorCode::GROUP_MAX_SIZE_REACHED`] if the limit on the number of groups is reached.
pub(crate) fn check_group_limit(
    ctx: &Context<'_>,
    classics: &ClassicGroups,
) -> Result<(), (ErrorCode, String)> {
    if ctx.state.group_count() + classics.count() < limits::GROUPS_MAX {
        return Ok(());
    }
    let message =
        "The coordinator has reached its limit on the number of groups. Delete unused groups.".to_owned();
    Err((ErrorCode::GROUP_MAX_SIZE_REACHED, message))
}

/// Converts the members of a classic group to consumer group members. Returns `None` if they are not
/// consumers, if a subscription or assignment does not decode, or if an assignment has user data from a
/// custom assignor, which the conversion would lose.
fn convert_to_consumer_members(image: &MetaImage, classic: &ClassicGroup) -> Option<Vec<(Arc<str>, Member)>> {
    if !classic.has_consumer_protocol_type() {
        return None;
    }
    let epoch = classic.generation();
    let mut members = Vec::new();
    for (id, member) in classic.members() {
        let (_, first) = member.protocols.first()?;
        let subscription = consumer_protocol::decode_subscription(first)?;
        let assigned = consumer_protocol::decode_assignment(&member.assignment)?;
        if assigned.user_data.as_ref().is_some_and(|data| !data.is_empty()) {
            return None;
        }
        let metadata = ConsumerGroupMemberMetadataValue {
            instance_id: member.instance_id.clone(),
            rack_id: subscription.rack_id,
            client_id: member.client_id.clone(),
            client_host: member.client_host.clone(),
            subscribed_topic_names: sort_and_dedup(subscription.topics),
            subscribed_topic_regex: None,
            rebalance_timeout_ms: member.rebalance_timeout_ms,
            server_assignor: None,
            classic_member_metadata: Some(classic_member_metadata(
                member.session_timeout_ms,
                &member.protocols,
            )),
        };
        let assigned = resolve_topic_ids(image, &assigned.assigned_partitions);
        let converted = Member { metadata, epoch, ..Member::default() };
        let converted =
            converted.with_assignment(epoch, MemberState::Stable, assigned, Partitions::default());
        members.push((id.clone(), converted));
    }
    Some(members)
}

/// Returns the metadata that is stored for a classic member of a consumer group.
pub(crate) fn classic_member_metadata(
    session_timeout_ms: i32,
    protocols: &[(String, Bytes)],
) -> ClassicMemberMetadata {
    let protocol = |(name, metadata): &(String, Bytes)| ClassicProtocol {
        name: name.clone(),
        metadata: metadata.clone(),
    };
    ClassicMemberMetadata {
        session_timeout_ms,
        supported_protocols: protocols.iter().map(protocol).collect(),
    }
}

/// Sorts topic names and removes duplicates, which is the form in which they are stored.
pub(crate) fn sort_and_dedup(mut names: Vec<String>) -> Vec<String> {
    names.sort();
    names.dedup();
    names
}

/// Converts partitions from topic names to topic ids, omitting topics that do not exist.
pub(crate) fn resolve_topic_ids(image: &MetaImage, partitions: &[TopicPartition]) -> Partitions {
    let lists = partitions
        .iter()
        .filter_map(|list| image.topic(&list.topic).map(|topic| (topic.id, list.partitions.as_slice())));
    Partitions::from_lists(lists)
}

/// Encodes a classic member's assignment in the consumer protocol version that the member uses.
pub(crate) fn encode_classic_assignment(image: &MetaImage, member: &Member) -> Bytes {
    let list = |(topic, partitions): (_, &std::collections::BTreeSet<i32>)| {
        image.topic_by_id(topic).map(|topic| TopicPartition {
            topic: topic.name.to_string(),
            partitions: partitions.iter().copied().collect(),
        })
    };
    let assignment = ConsumerProtocolAssignment {
        assigned_partitions: member.assigned.iter_by_topic().filter_map(list).collect(),
        user_data: None,
    };
    let classic = member.metadata.classic_member_metadata.as_ref();
    let protocol = classic.and_then(|classic| classic.supported_protocols.first());
    let version = protocol.map_or(0, |protocol| consumer_protocol::subscription_version(&protocol.metadata));
    consumer_protocol::encode_assignment(&assignment, version)
}

fn write_upgraded_group(
    ctx: &mut Context<'_>,
    group: &Arc<str>,
    epoch: i32,
    members: Vec<(Arc<str>, Member)>,
) {
    let ids: Vec<Arc<str>> = members.iter().map(|(id, _)| id.clone()).collect();
    for (id, member) in members {
        let group = || group.clone();
        let (target, current) = (target_assignment_value(&member.assigned), member.to_record());
        let value = Some(member.metadata);
        ctx.write(GroupRecord::Member { group: group(), member: id.clone(), value });
        ctx.write(GroupRecord::Target { group: group(), member: id.clone(), value: Some(target) });
        ctx.write(GroupRecord::Current { group: group(), member: id, value: Some(current) });
    }
    // Leave the metadata hash at 0, so that the first check of the topics bumps the group epoch. The classic
    // group's leader may have left partitions unassigned, and a new target assignment covers them.
    let value = Some(ConsumerGroupMetadataValue { epoch, metadata_hash: 0 });
    ctx.write(GroupRecord::Epoch { group: group.clone(), value });
    let value = Some(ConsumerGroupTargetAssignmentMetadataValue { assignment_epoch: epoch });
    ctx.write(GroupRecord::TargetEpoch { group: group.clone(), value });
    for id in ids {
        restart_session(ctx, group, &id);
    }
}

/// Whether to downgrade the consumer group once the `leaving` members are removed: some members remain, all
/// of them are classic members, and the migration policy and `group.max.size` allow it.
pub(crate) fn should_downgrade_without(ctx: &Context<'_>, group: &Arc<str>, leaving: &[Arc<str>]) -> bool {
    let Some(consumer) = ctx.state.consumer_group(group) else { return false };
    let mut remaining = consumer.members.iter().filter(|(id, _)| !leaving.contains(id)).peekable();
    let count = consumer.members.keys().filter(|id| !leaving.contains(id)).count();
    remaining.peek().is_some()
        && remaining.all(|(_, member)| member.is_classic())
        && ctx.config.consumer.migration.allows_downgrade()
        && count <= ctx.config.classic.members_max
}

/// Converts a consumer group to a classic group without the `leaving` members, and starts a rebalance unless
/// the assignment is complete. All other members must be classic members.
pub(crate) fn downgrade_to_classic(
    ctx: &mut Context<'_>,
    classics: &mut ClassicGroups,
    group: &Arc<str>,
    leaving: &[Arc<str>],
) {
    let Some(consumer) = ctx.state.consumer_group(group) else { return };
    let generation = consumer.epoch;
    let is_reconciled = |member: &Member| member.epoch == generation && member.state == MemberState::Stable;
    let is_stable = leaving.is_empty() && consumer.members.values().all(is_reconciled);
    let members: BTreeMap<Arc<str>, ClassicMember> = consumer
        .members
        .iter()
        .filter(|(id, _)| !leaving.contains(id))
        .map(|(id, member)| (id.clone(), to_classic_member(&ctx.config.topics, member)))
        .collect();
    let records = consumer.tombstones(group);
    records.into_iter().for_each(|record| ctx.write(record));
    ctx.timers.cancel_group(group);
    ctx.checked_image_offsets.remove(group);
    ctx.pattern_filters.remove(group);
    let wall_ms = ctx.inputs.wall_ms;
    let mut classic = ClassicGroup::from_members(group.clone(), generation, members, wall_ms);
    ctx.write(classic.to_record());
    classic.restart_session_timers(ctx);
    if !is_stable {
        classic.prepare_rebalance(ctx);
    }
    classics.insert(group.clone(), classic);
}

fn to_classic_member(image: &MetaImage, member: &Member) -> ClassicMember {
    let classic = member.metadata.classic_member_metadata.clone().unwrap_or_default();
    let protocols =
        classic.supported_protocols.into_iter().map(|protocol| (protocol.name, protocol.metadata)).collect();
    ClassicMember {
        instance_id: member.metadata.instance_id.clone(),
        client_id: member.metadata.client_id.clone(),
        client_host: member.metadata.client_host.clone(),
        rebalance_timeout_ms: member.metadata.rebalance_timeout_ms,
        session_timeout_ms: classic.session_timeout_ms,
        protocols,
        assignment: encode_classic_assignment(image, member),
        is_new: false,
        join: None,
        sync: None,
    }
}

/// Deletes an empty consumer group so that a classic group can use its id. The offsets are kept.
pub(crate) fn delete_empty_consumer_group(ctx: &mut Context<'_>, group: &Arc<str>) {
    let Some(existing) = ctx.state.group(group) else { return };
    let records = offsets::group_tombstones(group, existing);
    records.into_iter().for_each(|record| ctx.write(record));
    ctx.timers.cancel_group(group);
    ctx.checked_image_offsets.remove(group);
}
