//! Extracts the topics, partitions, groups and transactional ids of a request.
//!
//! One table per field lists the requests that have it. The same table is used to extract the field and to
//! determine whether an API has it, so the two cannot disagree. Requests are passed as `dyn Any`, so that
//! none of this is compiled per API.

use std::any::Any;

use chronik_metadata::MetaImage;
use chronik_wire::api::{ApiKey, Request};
use chronik_wire::error_response::{RequestedTopics, TopicNameOrId};
use chronik_wire::messages::*;
use chronik_wire::types::TopicId;

/// Key types of FindCoordinator.
const GROUP_KEY: i8 = 0;
const TRANSACTION_KEY: i8 = 1;
/// Kafka's resource type of a group in the configuration APIs.
const GROUP_RESOURCE: i8 = 32;

/// A field that rules can filter by and that only some APIs have.
#[derive(Debug, Clone, Copy)]
pub(super) enum Field {
    Topic,
    Partition,
    Group,
    TransactionalId,
}

impl Field {
    pub(super) fn name(self) -> &'static str {
        match self {
            Field::Topic => "topic",
            Field::Partition => "partition",
            Field::Group => "group",
            Field::TransactionalId => "transactional_id",
        }
    }

    /// Whether requests of `api` can have this field.
    pub(super) fn exists_in_api(self, api: ApiKey) -> bool {
        match self {
            Field::Topic => WITH_TOPICS_ONLY.contains(&api) || Field::Partition.exists_in_api(api),
            // The Fetch handler supplies the partitions of the fetch session.
            Field::Partition => api == ApiKey::Fetch || WITH_PARTITIONS.contains(&api),
            Field::Group => WITH_GROUPS.contains(&api),
            Field::TransactionalId => WITH_TRANSACTIONAL_IDS.contains(&api),
        }
    }
}

/// The topics, partitions, groups and transactional ids that a request refers to.
#[derive(Debug, Default)]
pub(crate) struct Subject {
    /// Whether the request is for all topics and partitions, without listing them.
    is_for_all_topics: bool,
    /// Topic names, each with the partitions that the request lists. A topic may occur more than once.
    topics: Vec<(String, Vec<i32>)>,
    pub(super) groups: Vec<String>,
    pub(super) transactional_ids: Vec<String>,
}

impl Subject {
    /// Extracts the subject of a request. `requested_topics` supplies the topics of a request that lists no
    /// partitions.
    pub(crate) fn from_request(
        image: &MetaImage,
        request: &dyn Any,
        requested_topics: &RequestedTopics,
    ) -> Subject {
        let mut subject = Subject {
            is_for_all_topics: *requested_topics == RequestedTopics::AllTopics,
            topics: Vec::new(),
            groups: groups(request).unwrap_or_default(),
            transactional_ids: transactional_ids(request).unwrap_or_default(),
        };
        if let Some(listed) = partitions(request) {
            for (topic, partitions) in listed {
                subject.add_partitions(image, &topic, partitions);
            }
        } else if let RequestedTopics::Topics(topics) = requested_topics {
            topics.iter().for_each(|topic| subject.add_partitions(image, topic, Vec::new()));
        }
        subject
    }

    /// Returns the subject of a request that names at most a topic.
    pub(super) fn for_topic(topic: Option<String>) -> Subject {
        Subject { topics: topic.into_iter().map(|name| (name, Vec::new())).collect(), ..Subject::default() }
    }

    /// Adds partitions of a topic.
    pub(crate) fn add_partitions(&mut self, image: &MetaImage, topic: &TopicNameOrId, partitions: Vec<i32>) {
        let name = topic_name(image, topic);
        match self.topics.last_mut().filter(|(last, _)| last == name) {
            Some((_, known)) => known.extend(partitions),
            None => self.topics.push((name.to_owned(), partitions)),
        }
    }

    /// Whether the request is for this topic and partition; `None` matches any.
    pub(super) fn includes(&self, topic: Option<&str>, partition: Option<i32>) -> bool {
        let is_match = |(name, partitions): &(String, Vec<i32>)| {
            topic.is_none_or(|topic| topic == name)
                && partition.is_none_or(|partition| partitions.contains(&partition))
        };
        (topic.is_none() && partition.is_none()) || self.is_for_all_topics || self.topics.iter().any(is_match)
    }

    /// Returns the first `max` distinct topic names.
    pub(super) fn topic_names(&self, max: usize) -> Vec<String> {
        let mut names = Vec::new();
        for (name, _) in &self.topics {
            if names.len() < max && !name.is_empty() && !names.contains(name) {
                names.push(name.clone());
            }
        }
        names
    }
}

/// Returns the name of a topic that a request identifies by name or by id; empty for an unknown id.
pub(crate) fn topic_name<'a>(image: &'a MetaImage, topic: &'a TopicNameOrId) -> &'a str {
    match topic {
        TopicNameOrId::Name(name) => name,
        TopicNameOrId::Id(id) => image.topic_by_id(*id).map_or("", |topic| &topic.name),
    }
}

/// APIs that name topics but no partitions.
const WITH_TOPICS_ONLY: &[ApiKey] = &[
    ApiKey::AlterConfigs,
    ApiKey::CreatePartitions,
    ApiKey::CreateTopics,
    ApiKey::DeleteShareGroupOffsets,
    ApiKey::DeleteTopics,
    ApiKey::DescribeConfigs,
    ApiKey::DescribeTopicPartitions,
    ApiKey::IncrementalAlterConfigs,
    ApiKey::Metadata,
];

/// Defines the list of APIs that have a field, and the function that extracts it (`None` for any other request).
macro_rules! field {
    ($apis:ident, fn $name:ident($request:ident) -> $item:ty { $($($type:ident)|+ => $value:expr,)* }) => {
        const $apis: &[ApiKey] = &[$($(<$type as Request>::KEY,)+)*];

        fn $name(message: &dyn Any) -> Option<Vec<$item>> {
            $($(if let Some($request) = message.downcast_ref::<$type>() {
                return Some($value);
            })+)*
            None
        }
    };
}

/// Lists the partitions of each topic. `$partitions` is a list of numbers, or of structures with the number in `$index`.
macro_rules! by_topic {
    ($topics:expr, |$topic:ident| $name:expr, $partitions:ident $(. $index:ident)?) => {{
        let mut listed = Vec::new();
        for $topic in $topics {
            let mut numbers = Vec::new();
            for partition in &$topic.$partitions {
                numbers.push(i32::clone(&(*partition) $(.$index)?));
            }
            listed.push(($name, numbers));
        }
        listed
    }};
}

field! {
    WITH_PARTITIONS,
    fn partitions(request) -> (TopicNameOrId, Vec<i32>) {
        ProduceRequest =>
            by_topic!(&request.topic_data, |topic| name_or_id(&topic.name, topic.topic_id), partition_data.index),
        ListOffsetsRequest | OffsetDeleteRequest | DeleteRecordsRequest | AlterPartitionReassignmentsRequest =>
            by_topic!(&request.topics, |topic| name(&topic.name), partitions.partition_index),
        OffsetCommitRequest | TxnOffsetCommitRequest =>
            by_topic!(&request.topics, |topic| name_or_id(&topic.name, topic.topic_id), partitions.partition_index),
        OffsetFetchRequest => [
            by_topic!(request.topics.iter().flatten(), |topic| name(&topic.name), partition_indexes),
            by_topic!(
                request.groups.iter().flat_map(|group| group.topics.iter().flatten()),
                |topic| name_or_id(&topic.name, topic.topic_id),
                partition_indexes
            ),
        ].concat(),
        OffsetForLeaderEpochRequest => by_topic!(&request.topics, |topic| name(&topic.topic), partitions.partition),
        AddPartitionsToTxnRequest => by_topic!(
            request.transactions.iter().flat_map(|entry| &entry.topics).chain(&request.v3_and_below_topics),
            |topic| name(&topic.name),
            partitions
        ),
        WriteTxnMarkersRequest => by_topic!(
            request.markers.iter().flat_map(|marker| &marker.topics), |topic| name(&topic.name), partition_indexes
        ),
        AlterReplicaLogDirsRequest =>
            by_topic!(request.dirs.iter().flat_map(|dir| &dir.topics), |topic| name(&topic.name), partitions),
        DescribeLogDirsRequest => by_topic!(request.topics.iter().flatten(), |topic| name(&topic.topic), partitions),
        ElectLeadersRequest =>
            by_topic!(request.topic_partitions.iter().flatten(), |topic| name(&topic.topic), partitions),
        ListPartitionReassignmentsRequest =>
            by_topic!(request.topics.iter().flatten(), |topic| name(&topic.name), partition_indexes),
        DescribeProducersRequest => by_topic!(&request.topics, |topic| name(&topic.name), partition_indexes),
        DescribeQuorumRequest | AlterShareGroupOffsetsRequest =>
            by_topic!(&request.topics, |topic| name(&topic.topic_name), partitions.partition_index),
        DescribeShareGroupOffsetsRequest => by_topic!(
            request.groups.iter().flat_map(|group| group.topics.iter().flatten()),
            |topic| name(&topic.topic_name),
            partitions
        ),
        ShareFetchRequest | ShareAcknowledgeRequest =>
            by_topic!(&request.topics, |topic| TopicNameOrId::Id(topic.topic_id), partitions.partition_index),
        InitializeShareGroupStateRequest | ReadShareGroupStateRequest | WriteShareGroupStateRequest
        | DeleteShareGroupStateRequest | ReadShareGroupStateSummaryRequest =>
            by_topic!(&request.topics, |topic| TopicNameOrId::Id(topic.topic_id), partitions.partition),
    }
}

// A field that the request's version does not have is empty. It never matches, because filters are never
// empty.
field! {
    WITH_GROUPS,
    fn groups(request) -> String {
        JoinGroupRequest | SyncGroupRequest | HeartbeatRequest | LeaveGroupRequest | OffsetCommitRequest
        | OffsetDeleteRequest | AddOffsetsToTxnRequest | TxnOffsetCommitRequest | ConsumerGroupHeartbeatRequest
        | ShareGroupHeartbeatRequest | StreamsGroupHeartbeatRequest | AlterShareGroupOffsetsRequest
        | DeleteShareGroupOffsetsRequest | InitializeShareGroupStateRequest | ReadShareGroupStateRequest
        | WriteShareGroupStateRequest | DeleteShareGroupStateRequest | ReadShareGroupStateSummaryRequest =>
            vec![request.group_id.clone()],
        ShareFetchRequest | ShareAcknowledgeRequest => request.group_id.as_slice().to_vec(),
        ConsumerGroupDescribeRequest | ShareGroupDescribeRequest | StreamsGroupDescribeRequest =>
            request.group_ids.clone(),
        DescribeGroupsRequest => request.groups.clone(),
        DeleteGroupsRequest => request.groups_names.clone(),
        OffsetFetchRequest =>
            request.groups.iter().map(|group| &group.group_id).chain([&request.group_id]).cloned().collect(),
        DescribeShareGroupOffsetsRequest => request.groups.iter().map(|group| group.group_id.clone()).collect(),
        FindCoordinatorRequest => coordinator_keys(request, GROUP_KEY),
        DescribeConfigsRequest | AlterConfigsRequest | IncrementalAlterConfigsRequest => {
            let groups = request.resources.iter().filter(|resource| resource.resource_type == GROUP_RESOURCE);
            groups.map(|resource| resource.resource_name.clone()).collect()
        },
    }
}

field! {
    WITH_TRANSACTIONAL_IDS,
    fn transactional_ids(request) -> String {
        ProduceRequest | InitProducerIdRequest => request.transactional_id.as_slice().to_vec(),
        AddOffsetsToTxnRequest | TxnOffsetCommitRequest | EndTxnRequest => vec![request.transactional_id.clone()],
        AddPartitionsToTxnRequest => {
            let batched = request.transactions.iter().map(|entry| &entry.transactional_id);
            batched.chain([&request.v3_and_below_transactional_id]).cloned().collect()
        },
        DescribeTransactionsRequest => request.transactional_ids.clone(),
        FindCoordinatorRequest => coordinator_keys(request, TRANSACTION_KEY),
    }
}

fn coordinator_keys(request: &FindCoordinatorRequest, key_type: i8) -> Vec<String> {
    if request.key_type != key_type {
        return Vec::new();
    }
    request.coordinator_keys.iter().chain([&request.key]).cloned().collect()
}

fn name(name: &str) -> TopicNameOrId {
    TopicNameOrId::Name(name.to_owned())
}

fn name_or_id(name: &str, id: TopicId) -> TopicNameOrId {
    TopicNameOrId::new(name.is_empty(), name, id)
}
