//! Retrieves the members of groups. Each group type has its own describe request.

use std::collections::BTreeMap;

use chronik_wire::messages::consumer_protocol::{ConsumerProtocolAssignment, read_versioned};
use chronik_wire::messages::{
    ConsumerGroupDescribeRequest, DescribeGroupsRequest, ShareGroupDescribeRequest,
    StreamsGroupDescribeRequest,
};
use chronik_wire::types::NodeId;

use super::group::Member;
use crate::context::RequestContext;
use crate::response::HttpError;

/// Collects the members of each group from a describe response. The four response types differ only in how
/// they represent a member's assignment.
macro_rules! members_by_group {
    ($response:expr, |$group:ident, $member:ident| $assignment:expr) => {{
        let mut found = BTreeMap::new();
        for $group in $response.groups.into_iter().filter(|group| !group.error_code.is_error()) {
            let members = $group.members.into_iter().map(|$member| Member {
                assignment: $assignment.collect(),
                id: $member.member_id,
                client: $member.client_id,
                host: $member.client_host,
            });
            found.insert($group.group_id, members.collect());
        }
        found
    }};
}

/// Returns the members of groups that have the same type and coordinator, by group id. Groups with an error
/// are omitted.
pub(super) async fn describe_members(
    context: &RequestContext<'_>,
    node: NodeId,
    kind: &str,
    group_ids: Vec<String>,
) -> Result<BTreeMap<String, Vec<Member>>, HttpError> {
    let include_authorized_operations = false;
    Ok(match kind {
        "consumer" => {
            let request = ConsumerGroupDescribeRequest { group_ids, include_authorized_operations };
            members_by_group!(context.send_request(node, 1, &request).await?, |group, member| {
                member
                    .assignment
                    .topic_partitions
                    .into_iter()
                    .map(|assigned| (assigned.topic_name, assigned.partitions))
            })
        }
        "share" => {
            let request = ShareGroupDescribeRequest { group_ids, include_authorized_operations };
            members_by_group!(context.send_request(node, 1, &request).await?, |group, member| {
                member
                    .assignment
                    .topic_partitions
                    .into_iter()
                    .map(|assigned| (assigned.topic_name, assigned.partitions))
            })
        }
        "streams" => {
            let request = StreamsGroupDescribeRequest {
                group_ids,
                include_authorized_operations,
                ..Default::default()
            };
            members_by_group!(context.send_request(node, 0, &request).await?, |group, member| {
                // A task reads one partition of each source of its subtopology.
                member.assignment.active_tasks.iter().flat_map(|tasks| {
                    let all =
                        group.topology.iter().flat_map(|topology| topology.subtopologies.iter().flatten());
                    let sources =
                        all.filter(|subtopology| subtopology.subtopology_id == tasks.subtopology_id)
                            .flat_map(|subtopology| {
                                subtopology.source_topics.iter().chain(
                                    subtopology.repartition_source_topics.iter().map(|topic| &topic.name),
                                )
                            });
                    sources.map(|topic| (topic.clone(), tasks.partitions.clone()))
                })
            })
        }
        _ => {
            let request = DescribeGroupsRequest { groups: group_ids, include_authorized_operations };
            members_by_group!(context.send_request(node, 5, &request).await?, |group, member| {
                // The assignment has this format only for the protocol type `consumer`. Other protocols, such
                // as Kafka Connect's, use their own.
                let decoded = read_versioned(member.member_assignment)
                    .ok()
                    .filter(|_| group.protocol_type == "consumer");
                let assignment: ConsumerProtocolAssignment = decoded.unwrap_or_default();
                assignment
                    .assigned_partitions
                    .into_iter()
                    .map(|assigned| (assigned.topic, assigned.partitions))
            })
        }
    })
}
