//! Builds the StreamsGroupDescribe result for one group.

use std::sync::Arc;

use chronik_metadata::MetaImage;
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::streams_common::{Subtopology, TopicInfo, Topology};
use chronik_wire::messages::streams_group_describe::{
    Assignment as DescribedAssignment, DescribedGroup, DescribedSubtopology, DescribedTopology,
    Member as DescribedMember,
};

use super::topology::{ConfiguredTopology, configure};
use crate::groups::state::{GroupsState, StreamsGroup, StreamsMember};
use crate::groups::streams_tasks::{Assignment, tasks_to_lists};

/// Describes a streams group. The result has `GROUP_ID_NOT_FOUND` if the group does not exist or is of
/// another type.
pub(crate) fn describe(state: &GroupsState, image: &MetaImage, group_id: String) -> DescribedGroup {
    let Some(streams) = state.streams_group(&group_id) else {
        return DescribedGroup {
            error_code: ErrorCode::GROUP_ID_NOT_FOUND,
            error_message: Some(match state.group(&group_id) {
                Some(_) => format!("Group {group_id} is not a streams group."),
                None => format!("Group {group_id} not found."),
            }),
            group_id,
            ..Default::default()
        };
    };
    let topology = streams.topology.as_ref().map(|topology| {
        let configured = configure(topology, image).unwrap_or_default();
        describe_topology(topology, &configured)
    });
    DescribedGroup {
        group_state: streams.state_name().to_owned(),
        group_epoch: streams.metadata.epoch,
        assignment_epoch: streams.target_epoch,
        assignor_name: Some("sticky".to_owned()),
        topology,
        members: streams.members.iter().map(|(id, member)| describe_member(streams, id, member)).collect(),
        group_id,
        ..Default::default()
    }
}

/// Describes a topology. Internal topics get their computed partition counts, or the declared ones if the
/// topology could not be configured.
fn describe_topology(topology: &Topology, configured: &ConfiguredTopology) -> DescribedTopology {
    let with_partition_counts = |topics: &[TopicInfo]| {
        let partition_count = |topic: &TopicInfo| {
            configured.partition_counts.get(&topic.name).copied().unwrap_or(topic.partitions)
        };
        let mut topics: Vec<TopicInfo> = topics
            .iter()
            .map(|topic| TopicInfo { partitions: partition_count(topic), ..topic.clone() })
            .collect();
        topics.sort_by(|a, b| a.name.cmp(&b.name));
        topics
    };
    let subtopology = |subtopology: &Subtopology| DescribedSubtopology {
        subtopology_id: subtopology.subtopology_id.clone(),
        source_topics: sorted(&subtopology.source_topics),
        repartition_sink_topics: sorted(&subtopology.repartition_sink_topics),
        state_changelog_topics: with_partition_counts(&subtopology.state_changelog_topics),
        repartition_source_topics: with_partition_counts(&subtopology.repartition_source_topics),
    };
    let subtopologies = Some(topology.subtopologies.iter().map(subtopology).collect());
    DescribedTopology { epoch: topology.epoch, subtopologies }
}

fn sorted(names: &[String]) -> Vec<String> {
    let mut names = names.to_vec();
    names.sort();
    names
}

fn describe_member(streams: &StreamsGroup, id: &Arc<str>, member: &StreamsMember) -> DescribedMember {
    let metadata = &member.metadata;
    DescribedMember {
        member_id: id.to_string(),
        member_epoch: member.epoch,
        instance_id: metadata.instance_id.clone(),
        rack_id: metadata.rack_id.clone(),
        client_id: metadata.client_id.clone(),
        client_host: metadata.client_host.clone(),
        topology_epoch: metadata.topology_epoch,
        process_id: metadata.process_id.clone(),
        user_endpoint: metadata.user_endpoint.clone(),
        client_tags: metadata.client_tags.clone(),
        assignment: describe_assignment(&member.assigned),
        target_assignment: streams.targets.get(id).map(describe_assignment).unwrap_or_default(),
        ..Default::default()
    }
}

fn describe_assignment(tasks: &Assignment) -> DescribedAssignment {
    DescribedAssignment {
        active_tasks: tasks_to_lists(&tasks.active),
        standby_tasks: tasks_to_lists(&tasks.standby),
        warmup_tasks: tasks_to_lists(&tasks.warmup),
    }
}
