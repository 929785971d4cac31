//! Authorization of requests that consume through a share group or manage its offsets.

use chronik_wire::error_code::ErrorCode;
use chronik_wire::error_response::ErrorResponse;
use chronik_wire::messages::describe_share_group_offsets::{
    DescribeShareGroupOffsetsResponseGroup, DescribeShareGroupOffsetsResponsePartition,
    DescribeShareGroupOffsetsResponseTopic,
};
use chronik_wire::messages::*;

use crate::api::authorization::enforcement::{AuthorizableRequest, DeniedItems, take_denied_items};
use crate::api::permissions::{AuthorizationResult, Permissions};

/// Makes requests of these types require Read on their share group. Their handlers authorize the topic of
/// each partition.
macro_rules! authorize_on_share_group {
    ($($request:ident)*) => { $(
        impl AuthorizableRequest for $request {
            fn authorize(&self, _version: i16, permissions: &Permissions) -> AuthorizationResult {
                permissions.authorize_group(self.group_id.as_deref().unwrap_or_default())
            }
        }
    )* };
}

authorize_on_share_group! { ShareFetchRequest ShareAcknowledgeRequest }

impl AuthorizableRequest for DescribeShareGroupOffsetsRequest {
    fn take_denied(
        &mut self,
        version: i16,
        permissions: &Permissions,
    ) -> Option<DeniedItems<Self::Response>> {
        let respond = |groups, code| Self { groups }.error_response(version, code);
        let denied = take_denied_items(
            &mut self.groups,
            |group| permissions.authorize_group(&group.group_id),
            respond,
            Self::merge_denied,
        );
        let mut response = denied.map(|denied| denied.response).unwrap_or_default();
        let code = ErrorCode::TOPIC_AUTHORIZATION_FAILED;
        let partition = |partition_index| DescribeShareGroupOffsetsResponsePartition {
            partition_index,
            start_offset: -1,
            error_code: code,
            ..Default::default()
        };
        for group in &mut self.groups {
            let Some(topics) = &mut group.topics else { continue };
            let denied =
                topics.extract_if(.., |topic| permissions.authorize_topic(&topic.topic_name).is_err());
            let topics = denied.map(|topic| DescribeShareGroupOffsetsResponseTopic {
                topic_name: topic.topic_name,
                partitions: topic.partitions.into_iter().map(partition).collect(),
                ..Default::default()
            });
            let (group_id, topics) = (group.group_id.clone(), topics.collect::<Vec<_>>());
            if !topics.is_empty() {
                response.groups.push(DescribeShareGroupOffsetsResponseGroup {
                    group_id,
                    topics,
                    ..Default::default()
                });
            }
        }
        (!response.groups.is_empty()).then_some(DeniedItems {
            response,
            code,
            is_whole_request: self.groups.is_empty(),
        })
    }

    /// Merges denied topics into their group's entry, so that each group appears only once in the response.
    fn merge_denied(response: &mut Self::Response, denied: Self::Response) {
        for group in denied.groups {
            match response.groups.iter_mut().find(|existing| existing.group_id == group.group_id) {
                Some(existing) => existing.topics.extend(group.topics),
                None => response.groups.push(group),
            }
        }
    }

    fn filter_response(response: &mut DescribeShareGroupOffsetsResponse, permissions: &Permissions) {
        for group in &mut response.groups {
            group.topics.retain(|topic| permissions.can_describe_topic(&topic.topic_name));
        }
    }
}

impl AuthorizableRequest for AlterShareGroupOffsetsRequest {
    fn authorize(&self, _version: i16, permissions: &Permissions) -> AuthorizationResult {
        permissions.authorize_group(&self.group_id)
    }

    fn take_denied(
        &mut self,
        _version: i16,
        permissions: &Permissions,
    ) -> Option<DeniedItems<AlterShareGroupOffsetsResponse>> {
        use alter_share_group_offsets::{
            AlterShareGroupOffsetsRequestTopic, AlterShareGroupOffsetsResponsePartition,
            AlterShareGroupOffsetsResponseTopic,
        };
        let respond = |topics: Vec<AlterShareGroupOffsetsRequestTopic>, error_code| {
            let topic = |topic: AlterShareGroupOffsetsRequestTopic| AlterShareGroupOffsetsResponseTopic {
                topic_name: topic.topic_name,
                partitions: topic
                    .partitions
                    .into_iter()
                    .map(|partition| AlterShareGroupOffsetsResponsePartition {
                        partition_index: partition.partition_index,
                        error_code,
                        error_message: None,
                    })
                    .collect(),
                ..AlterShareGroupOffsetsResponseTopic::default()
            };
            let responses = topics.into_iter().map(topic).collect();
            AlterShareGroupOffsetsResponse { responses, ..AlterShareGroupOffsetsResponse::default() }
        };
        take_denied_items(
            &mut self.topics,
            |topic| permissions.authorize_topic(&topic.topic_name),
            respond,
            Self::merge_denied,
        )
    }

    fn merge_denied(response: &mut AlterShareGroupOffsetsResponse, denied: AlterShareGroupOffsetsResponse) {
        response.responses.extend(denied.responses);
    }
}

impl AuthorizableRequest for DeleteShareGroupOffsetsRequest {
    fn authorize(&self, _version: i16, permissions: &Permissions) -> AuthorizationResult {
        permissions.authorize_group(&self.group_id)
    }

    fn take_denied(
        &mut self,
        _version: i16,
        permissions: &Permissions,
    ) -> Option<DeniedItems<DeleteShareGroupOffsetsResponse>> {
        use delete_share_group_offsets::{
            DeleteShareGroupOffsetsRequestTopic, DeleteShareGroupOffsetsResponseTopic,
        };
        let respond = |topics: Vec<DeleteShareGroupOffsetsRequestTopic>, error_code| {
            let topic = |topic: DeleteShareGroupOffsetsRequestTopic| DeleteShareGroupOffsetsResponseTopic {
                topic_name: topic.topic_name,
                error_code,
                ..DeleteShareGroupOffsetsResponseTopic::default()
            };
            let responses = topics.into_iter().map(topic).collect();
            DeleteShareGroupOffsetsResponse { responses, ..DeleteShareGroupOffsetsResponse::default() }
        };
        take_denied_items(
            &mut self.topics,
            |topic| permissions.authorize_topic(&topic.topic_name),
            respond,
            Self::merge_denied,
        )
    }

    fn merge_denied(response: &mut DeleteShareGroupOffsetsResponse, denied: DeleteShareGroupOffsetsResponse) {
        response.responses.extend(denied.responses);
    }
}
