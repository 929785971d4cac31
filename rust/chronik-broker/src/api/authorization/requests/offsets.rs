//! Authorization of requests that commit, fetch or delete consumer offsets.

use chronik_wire::error_code::ErrorCode;
use chronik_wire::error_response::{ErrorResponse, TopicNameOrId};
use chronik_wire::messages::*;

use crate::api::authorization::enforcement::{
    AuthorizableRequest, DeniedItems, extract_denied_by_error, take_denied_items,
};
use crate::api::permissions::{AuthorizationResult, Permissions};

/// The first version of OffsetCommit and OffsetFetch that identifies topics by id.
const COMMIT_BY_ID_FROM: i16 = 10;
/// The first version of OffsetFetch with several groups in one request.
const FETCH_GROUPS_FROM: i16 = 8;

impl AuthorizableRequest for OffsetCommitRequest {
    fn authorize(&self, _version: i16, permissions: &Permissions) -> AuthorizationResult {
        permissions.authorize_group(&self.group_id)
    }

    authorize_each!(topics => topics, |version, permissions, topic| {
        let name = TopicNameOrId::new(version >= COMMIT_BY_ID_FROM, &topic.name, topic.topic_id);
        permissions.authorize_topic_name_or_id(&name)
    });
}

impl AuthorizableRequest for TxnOffsetCommitRequest {
    fn authorize(&self, _version: i16, permissions: &Permissions) -> AuthorizationResult {
        permissions.authorize_transactional_id(&self.transactional_id)?;
        permissions.authorize_group(&self.group_id)
    }

    authorize_each!(topics => topics, |version, permissions, topic| {
        permissions.authorize_topic_name_or_id(&topic.name_or_id(version))
    });
}

impl AuthorizableRequest for OffsetFetchRequest {
    fn authorize(&self, version: i16, permissions: &Permissions) -> AuthorizationResult {
        if version >= FETCH_GROUPS_FROM { Ok(()) } else { permissions.authorize_group(&self.group_id) }
    }

    fn take_denied(
        &mut self,
        version: i16,
        permissions: &Permissions,
    ) -> Option<DeniedItems<OffsetFetchResponse>> {
        let respond = |groups, code| {
            OffsetFetchRequest { groups, ..OffsetFetchRequest::default() }.error_response(version, code)
        };
        let authorize_group =
            |group: &offset_fetch::OffsetFetchRequestGroup| permissions.authorize_group(&group.group_id);
        let denied = take_denied_items(&mut self.groups, authorize_group, respond, Self::merge_denied);
        let (mut response, is_whole_request) = match denied {
            Some(denied) => (denied.response, denied.is_whole_request),
            None => (OffsetFetchResponse::default(), false),
        };
        for group in &mut self.groups {
            let Some(topics) = &mut group.topics else { continue };
            let authorize_topic = |topic: &offset_fetch::OffsetFetchRequestTopics| {
                let name = TopicNameOrId::new(version >= COMMIT_BY_ID_FROM, &topic.name, topic.topic_id);
                permissions.authorize_topic_name_or_id(&name)
            };
            let denied =
                extract_denied_by_error(topics, authorize_topic).into_iter().flat_map(|(code, topics)| {
                    topics.into_iter().map(move |topic| denied_topic_response(topic, code))
                });
            let topics: Vec<_> = denied.collect();
            if !topics.is_empty() {
                let group_id = group.group_id.clone();
                let error_code = ErrorCode::NONE;
                response.groups.push(offset_fetch::OffsetFetchResponseGroup { group_id, topics, error_code });
            }
        }
        let authorize_topic =
            |topic: &offset_fetch::OffsetFetchRequestTopic| permissions.authorize_topic(&topic.name);
        for (code, topics) in self
            .topics
            .as_mut()
            .map(|topics| extract_denied_by_error(topics, authorize_topic))
            .unwrap_or_default()
        {
            let request = OffsetFetchRequest { topics: Some(topics), ..OffsetFetchRequest::default() };
            // Build the error as for version 1, which reports it on each partition instead of at the top
            // level.
            response.topics.extend(request.error_response(1, code).topics);
        }
        let is_nothing_denied = response.groups.is_empty() && response.topics.is_empty();
        (!is_nothing_denied).then_some(DeniedItems {
            response,
            code: ErrorCode::TOPIC_AUTHORIZATION_FAILED,
            is_whole_request,
        })
    }

    /// Merges denied topics into their group's entry, so that each group appears only once in the response.
    fn merge_denied(response: &mut OffsetFetchResponse, denied: OffsetFetchResponse) {
        response.topics.extend(denied.topics);
        for group in denied.groups {
            match response.groups.iter_mut().find(|existing| existing.group_id == group.group_id) {
                Some(existing) if existing.error_code == ErrorCode::NONE => {
                    existing.topics.extend(group.topics)
                }
                Some(_) => {}
                None => response.groups.push(group),
            }
        }
    }

    fn filter_response(response: &mut OffsetFetchResponse, permissions: &Permissions) {
        response.topics.retain(|topic| permissions.can_describe_topic(&topic.name));
        for group in &mut response.groups {
            group.topics.retain(|topic| {
                let name = TopicNameOrId::new(topic.name.is_empty(), &topic.name, topic.topic_id);
                permissions.can_describe_topic_name_or_id(&name)
            });
        }
    }
}

/// Returns the OffsetFetch result for a denied topic: `error_code` and offset -1 for each partition.
fn denied_topic_response(
    topic: offset_fetch::OffsetFetchRequestTopics,
    error_code: ErrorCode,
) -> offset_fetch::OffsetFetchResponseTopics {
    let partition = |partition_index| offset_fetch::OffsetFetchResponsePartitions {
        partition_index,
        committed_offset: -1,
        metadata: Some(String::new()),
        error_code,
        ..Default::default()
    };
    offset_fetch::OffsetFetchResponseTopics {
        name: topic.name,
        topic_id: topic.topic_id,
        partitions: topic.partition_indexes.into_iter().map(partition).collect(),
    }
}

impl AuthorizableRequest for OffsetDeleteRequest {
    fn authorize(&self, _version: i16, permissions: &Permissions) -> AuthorizationResult {
        permissions.authorize_group(&self.group_id)
    }

    fn take_denied(
        &mut self,
        _version: i16,
        permissions: &Permissions,
    ) -> Option<DeniedItems<OffsetDeleteResponse>> {
        let respond = |topics: Vec<offset_delete::OffsetDeleteRequestTopic>, error_code| {
            let topic = |topic: offset_delete::OffsetDeleteRequestTopic| {
                let partitions = topic.partitions.into_iter().map(|partition| {
                    let partition_index = partition.partition_index;
                    offset_delete::OffsetDeleteResponsePartition { partition_index, error_code }
                });
                offset_delete::OffsetDeleteResponseTopic {
                    name: topic.name,
                    partitions: partitions.collect(),
                }
            };
            let topics = topics.into_iter().map(topic).collect();
            OffsetDeleteResponse { topics, ..OffsetDeleteResponse::default() }
        };
        take_denied_items(
            &mut self.topics,
            |topic| permissions.authorize_topic(&topic.name),
            respond,
            Self::merge_denied,
        )
    }

    fn merge_denied(response: &mut OffsetDeleteResponse, denied: OffsetDeleteResponse) {
        response.topics.extend(denied.topics);
    }
}
