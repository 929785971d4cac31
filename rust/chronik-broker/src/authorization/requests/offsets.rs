//! Requests about committed offsets.

use chronik_wire::error_code::ErrorCode;
use chronik_wire::error_response::{ErrorResponse, TopicName};
use chronik_wire::messages::*;

use crate::authorization::permissions::{Allowed, Permissions};
use crate::authorization::screen::{Authorized, DeniedItems, screen, split};

/// The first version that names topics by id.
const COMMIT_BY_ID_FROM: i16 = 10;
/// The first version with several groups in one request.
const FETCH_GROUPS_FROM: i16 = 8;

impl Authorized for OffsetCommitRequest {
    fn check(&self, _version: i16, permissions: &Permissions) -> Allowed {
        permissions.group(&self.group_id)
    }

    one_by_one!(topics => topics, |version, permissions, topic| {
        let name = TopicName::new(version >= COMMIT_BY_ID_FROM, &topic.name, topic.topic_id);
        permissions.topic_named(&name)
    });
}

impl Authorized for TxnOffsetCommitRequest {
    fn check(&self, _version: i16, permissions: &Permissions) -> Allowed {
        permissions.transactional_id(&self.transactional_id)?;
        permissions.group(&self.group_id)
    }

    one_by_one!(topics => topics, |version, permissions, topic| permissions.topic(&topic.name));
}

impl Authorized for OffsetFetchRequest {
    fn check(&self, version: i16, permissions: &Permissions) -> Allowed {
        if version >= FETCH_GROUPS_FROM { Ok(()) } else { permissions.group(&self.group_id) }
    }

    fn take_denied(
        &mut self,
        version: i16,
        permissions: &Permissions,
    ) -> Option<DeniedItems<OffsetFetchResponse>> {
        let respond = |groups, code| {
            OffsetFetchRequest { groups, ..OffsetFetchRequest::default() }.error_response(version, code)
        };
        let of_group = |group: &offset_fetch::OffsetFetchRequestGroup| permissions.group(&group.group_id);
        let denied = screen(&mut self.groups, of_group, respond, Self::add);
        let (mut response, is_all) = match denied {
            Some(denied) => (denied.response, denied.is_all),
            None => (OffsetFetchResponse::default(), false),
        };
        for group in &mut self.groups {
            let Some(topics) = &mut group.topics else { continue };
            let of_topic = |topic: &offset_fetch::OffsetFetchRequestTopics| {
                let name = TopicName::new(version >= COMMIT_BY_ID_FROM, &topic.name, topic.topic_id);
                permissions.topic_named(&name)
            };
            let denied = split(topics, of_topic).into_iter().flat_map(|(code, topics)| {
                topics.into_iter().map(move |topic| denied_topic_response(topic, code))
            });
            let topics: Vec<_> = denied.collect();
            if !topics.is_empty() {
                let group_id = group.group_id.clone();
                let error_code = ErrorCode::NONE;
                response.groups.push(offset_fetch::OffsetFetchResponseGroup { group_id, topics, error_code });
            }
        }
        let of_topic = |topic: &offset_fetch::OffsetFetchRequestTopic| permissions.topic(&topic.name);
        for (code, topics) in self.topics.as_mut().map(|topics| split(topics, of_topic)).unwrap_or_default() {
            let request = OffsetFetchRequest { topics: Some(topics), ..OffsetFetchRequest::default() };
            // The version that says it of each partition.
            response.topics.extend(request.error_response(1, code).topics);
        }
        let nothing = response.groups.is_empty() && response.topics.is_empty();
        (!nothing).then_some(DeniedItems { response, code: ErrorCode::TOPIC_AUTHORIZATION_FAILED, is_all })
    }

    /// A group with some of its topics refused is one group in the answer.
    fn add(response: &mut OffsetFetchResponse, denied: OffsetFetchResponse) {
        response.topics.extend(denied.topics);
        for group in denied.groups {
            match response.groups.iter_mut().find(|known| known.group_id == group.group_id) {
                Some(known) if known.error_code == ErrorCode::NONE => known.topics.extend(group.topics),
                Some(_) => {}
                None => response.groups.push(group),
            }
        }
    }

    fn hide(response: &mut OffsetFetchResponse, permissions: &Permissions) {
        response.topics.retain(|topic| permissions.can_describe_topic(&topic.name));
        for group in &mut response.groups {
            group.topics.retain(|topic| {
                let name = TopicName::new(topic.name.is_empty(), &topic.name, topic.topic_id);
                permissions.can_describe_topic_name_or_id(&name)
            });
        }
    }
}

/// The answer to a topic whose offsets are not shown.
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

impl Authorized for OffsetDeleteRequest {
    fn check(&self, _version: i16, permissions: &Permissions) -> Allowed {
        permissions.group(&self.group_id)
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
        screen(&mut self.topics, |topic| permissions.topic(&topic.name), respond, Self::add)
    }

    fn add(response: &mut OffsetDeleteResponse, denied: OffsetDeleteResponse) {
        response.topics.extend(denied.topics);
    }
}
