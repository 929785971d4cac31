//! Requests about groups.

use chronik_security::{Operation, ResourceType};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::error_response::ErrorResponse;
use chronik_wire::messages::*;

use crate::authorization::permissions::{Allowed, Permissions};
use crate::authorization::screen::{Authorized, DeniedItems, screen};

/// The first version with several keys in one request.
const COORDINATOR_KEYS_FROM: i16 = 4;

/// Needs to read, as a member, the group that it names.
macro_rules! of_a_member {
    ($($request:ident)*) => { $(
        impl Authorized for $request {
            fn check(&self, _version: i16, permissions: &Permissions) -> Allowed {
                permissions.group(&self.group_id)
            }
        }
    )* };
}

of_a_member! { JoinGroupRequest SyncGroupRequest HeartbeatRequest LeaveGroupRequest }

impl Authorized for FindCoordinatorRequest {
    fn check(&self, version: i16, permissions: &Permissions) -> Allowed {
        if version >= COORDINATOR_KEYS_FROM {
            Ok(())
        } else {
            of_coordinator(permissions, self.key_type, &self.key)
        }
    }

    fn take_denied(
        &mut self,
        version: i16,
        permissions: &Permissions,
    ) -> Option<DeniedItems<FindCoordinatorResponse>> {
        let kind = self.key_type;
        let respond = |coordinator_keys, code| {
            let request = FindCoordinatorRequest { coordinator_keys, ..FindCoordinatorRequest::default() };
            request.error_response(version, code)
        };
        screen(&mut self.coordinator_keys, |key| of_coordinator(permissions, kind, key), respond, Self::add)
    }

    fn add(response: &mut FindCoordinatorResponse, denied: FindCoordinatorResponse) {
        response.coordinators.extend(denied.coordinators);
    }
}

fn of_coordinator(permissions: &Permissions, kind: i8, key: &str) -> Allowed {
    match kind {
        find_coordinator::GROUP => permissions.group(key),
        find_coordinator::TRANSACTION => permissions.transactional_id(key),
        _ => permissions.cluster(),
    }
}

impl Authorized for ListGroupsRequest {
    fn hide(response: &mut ListGroupsResponse, permissions: &Permissions) {
        if !permissions.include_cluster(Operation::Describe) {
            let is_visible = |name: &str| permissions.include(Operation::Describe, ResourceType::Group, name);
            response.groups.retain(|group| is_visible(&group.group_id));
        }
    }
}

impl Authorized for DescribeGroupsRequest {
    one_by_one!(groups => groups, |version, permissions, group| permissions.group(group));
}

impl Authorized for DeleteGroupsRequest {
    one_by_one!(groups_names => results, |version, permissions, group| permissions.group(group));
}

/// Describes groups; one whose members read a topic that the client may not see is refused, as its name would tell.
macro_rules! describes_groups {
    ($($request:ident => $response:ident, |$member:ident| $topics:expr;)*) => { $(
        impl Authorized for $request {
            one_by_one!(group_ids => groups, |version, permissions, group| permissions.group(group));

            fn hide(response: &mut $response, permissions: &Permissions) {
                for group in &mut response.groups {
                    let mut topics = group.members.iter().flat_map(|$member| $topics);
                    if topics.any(|topic| permissions.describe_topic(topic).is_err()) {
                        group.error_code = ErrorCode::TOPIC_AUTHORIZATION_FAILED;
                        group.error_message =
                            Some("The group has described topic(s) that the client is not authorized to describe.".to_owned());
                        group.members.clear();
                    }
                }
            }
        }
    )* };
}

describes_groups! {
    ConsumerGroupDescribeRequest => ConsumerGroupDescribeResponse, |member| {
        let assigned = member.assignment.topic_partitions.iter().chain(&member.target_assignment.topic_partitions);
        member.subscribed_topic_names.iter().chain(assigned.map(|topic| &topic.topic_name))
    };
    ShareGroupDescribeRequest => ShareGroupDescribeResponse, |member| {
        let assigned = member.assignment.topic_partitions.iter().map(|topic| &topic.topic_name);
        member.subscribed_topic_names.iter().chain(assigned)
    };
}

/// The names of all topics of a subtopology, which has different types in requests and responses.
macro_rules! topics_of {
    ($part:ident) => {{
        let internal = $part.repartition_source_topics.iter().chain(&$part.state_changelog_topics);
        $part
            .source_topics
            .iter()
            .chain(&$part.repartition_sink_topics)
            .chain(internal.map(|topic| &topic.name))
    }};
}

impl Authorized for StreamsGroupDescribeRequest {
    one_by_one!(group_ids => groups, |version, permissions, group| permissions.group(group));

    fn hide(response: &mut StreamsGroupDescribeResponse, permissions: &Permissions) {
        for group in &mut response.groups {
            let parts = group.topology.iter().flat_map(|topology| topology.subtopologies.iter().flatten());
            let mut topics = parts.flat_map(|part| topics_of!(part));
            if topics.any(|topic| permissions.describe_topic(topic).is_err()) {
                group.error_code = ErrorCode::TOPIC_AUTHORIZATION_FAILED;
                group.error_message = Some(
                    "The described group uses topics that the client is not authorized to describe."
                        .to_owned(),
                );
                (group.topology, group.members) = (None, Vec::new());
            }
        }
    }
}

/// A member of a group that tells which topics it reads.
fn of_subscriber(permissions: &Permissions, group: &str, topics: Option<&Vec<String>>) -> Allowed {
    permissions.group(group)?;
    topics.into_iter().flatten().try_for_each(|topic| permissions.topic(topic))
}

impl Authorized for ConsumerGroupHeartbeatRequest {
    fn check(&self, _version: i16, permissions: &Permissions) -> Allowed {
        of_subscriber(permissions, &self.group_id, self.subscribed_topic_names.as_ref())
    }
}

impl Authorized for ShareGroupHeartbeatRequest {
    fn check(&self, _version: i16, permissions: &Permissions) -> Allowed {
        of_subscriber(permissions, &self.group_id, self.subscribed_topic_names.as_ref())
    }
}

impl Authorized for StreamsGroupHeartbeatRequest {
    fn check(&self, _version: i16, permissions: &Permissions) -> Allowed {
        permissions.group(&self.group_id)?;
        let parts = self.topology.iter().flat_map(|topology| &topology.subtopologies);
        // The handler checks CREATE whenever it finds an internal topic missing, which can be at any later heartbeat.
        parts.flat_map(|part| topics_of!(part)).try_for_each(|topic| permissions.topic(topic))
    }
}
