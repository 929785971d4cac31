//! DescribeShareGroupOffsets (key 90), versions 0-1.
//!
//! Returns the start offsets of share groups, for the requested partitions or for all partitions that a group
//! consumes. A partition without share state, including one of an unknown topic, has start offset -1 and no
//! error. A group that this node does not coordinate gets NOT_COORDINATOR.
//!
//! Version 1 adds the lag: the number of records between the start offset and the end of the partition whose
//! delivery is not complete. It is -1 if the start offset has not been determined yet.
//!
//! Tests: tests/share_groups.rs.

use std::collections::BTreeMap;

use chronik_coordinator::groups::{GroupCall, GroupReply, Groups};
use chronik_coordinator::share::{ShareCall, ShareResponse, ShareSummary};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::error_response::TopicNameOrId;
use chronik_wire::messages::describe_share_group_offsets::{
    DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsRequestGroup,
    DescribeShareGroupOffsetsRequestTopic, DescribeShareGroupOffsetsResponse,
    DescribeShareGroupOffsetsResponseGroup, DescribeShareGroupOffsetsResponsePartition,
    DescribeShareGroupOffsetsResponseTopic,
};
use chronik_wire::messages::group_records::ShareTopicPartitions;
use chronik_wire::messages::list_offsets::{
    LATEST_TIMESTAMP, ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic,
};
use chronik_wire::types::{PartitionIndex, PartitionKey, TopicId};
use futures_util::stream::{self, StreamExt};

use super::{Context, HandlerResult};
use crate::api::response_items::ResponseItems;
use crate::api::share_groups::initialize::UNSET_START_OFFSET;
use crate::api::share_groups::initialize::call_share_coordinators;
use crate::limits;
use crate::shard::metadata::lookup::PartitionLookupError;
use crate::state::connection::CloseReason;

const LAG_FROM: i16 = 1;
/// The ListOffsets version that is used to query a partition's end offset.
const LIST_OFFSETS_VERSION: i16 = 6;

pub(crate) async fn handle(
    context: Context,
    request: DescribeShareGroupOffsetsRequest,
) -> HandlerResult<DescribeShareGroupOffsetsResponse> {
    context.check_group_count(request.groups.len())?;
    let topics = request.groups.iter().flat_map(|group| group.topics.iter().flatten());
    if topics.map(|topic| topic.partitions.len()).sum::<usize>() > limits::REQUEST_PARTITIONS_MAX {
        return Err(CloseReason::TooManyItems("too many partitions in one request"));
    }
    let mut groups = Vec::with_capacity(request.groups.len());
    let mut items = ResponseItems::new(&context, request.groups.len());
    for group in request.groups {
        let single_group_request = DescribeShareGroupOffsetsRequest { groups: vec![group.clone()] };
        let group_response =
            match context.forward_if_pinned::<Groups, _>(&group.group_id, &single_group_request).await {
                Some(response) => response.groups.into_iter().next(),
                None => Some(describe_group(&context, group).await),
            };
        groups.extend(group_response.map(|group| items.admit(group)).transpose()?);
    }
    Ok(Some(DescribeShareGroupOffsetsResponse { groups, ..Default::default() }))
}

async fn describe_group(
    context: &Context,
    group: DescribeShareGroupOffsetsRequestGroup,
) -> DescribeShareGroupOffsetsResponseGroup {
    let group_id = group.group_id;
    let call = GroupCall::ShareListInitialized { group_id: group_id.clone() };
    let initialized = match context.call_group_coordinator(&group_id, call).await {
        GroupReply::ShareListInitialized(initialized) => initialized,
        _ => Err(ErrorCode::UNKNOWN_SERVER_ERROR),
    };
    let requested = match (initialized, group.topics) {
        (Ok(_), Some(topics)) => resolve_topics(context, topics).await,
        (initialized, _) => initialized,
    };
    let requested = match requested {
        Ok(requested) => requested,
        Err(error_code) => {
            let error_message = error_code.name().map(str::to_owned);
            return DescribeShareGroupOffsetsResponseGroup {
                group_id,
                error_code,
                error_message,
                ..Default::default()
            };
        }
    };
    let exists = |topic: &&ShareTopicPartitions| topic.topic_id != TopicId::ZERO;
    let existing: Vec<ShareTopicPartitions> = requested.iter().filter(exists).cloned().collect();
    let replies = call_share_coordinators(context, &group_id, &existing, |_, _| ShareCall::Summarize).await;
    let summaries: BTreeMap<(TopicId, i32), Result<ShareSummary, ErrorCode>> = replies
        .into_iter()
        .map(|(partition_id, reply)| match reply {
            Ok(ShareResponse::Summary(summary)) => (partition_id, Ok(summary)),
            Ok(_) => (partition_id, Err(ErrorCode::UNKNOWN_SERVER_ERROR)),
            Err(code) => (partition_id, Err(code)),
        })
        .collect();
    let lags = if context.version >= LAG_FROM {
        compute_lags(context, &existing, &summaries).await
    } else {
        Lags::new()
    };
    let topics = requested.into_iter().map(|topic| to_topic_response(topic, &summaries, &lags)).collect();
    DescribeShareGroupOffsetsResponseGroup { group_id, topics, ..Default::default() }
}

/// Adds the topic ids to the requested topics. A topic that does not exist gets `TopicId::ZERO`.
///
/// # Errors
/// COORDINATOR_LOAD_IN_PROGRESS if the metadata read gate could not confirm that a topic does not exist.
async fn resolve_topics(
    context: &Context,
    topics: Vec<DescribeShareGroupOffsetsRequestTopic>,
) -> Result<Vec<ShareTopicPartitions>, ErrorCode> {
    // Look up partition 0, which exists in every topic.
    let names: Vec<_> =
        topics.iter().map(|topic| (TopicNameOrId::Name(topic.topic_name.clone()), 0)).collect();
    let deadline_ms = context.gate_deadline_ms();
    let found =
        context.broker.lookup.resolve_partitions(deadline_ms, &names, |_, _, target| target.key.topic).await;
    if found.contains(&Err(PartitionLookupError::Unconfirmed)) {
        return Err(ErrorCode::COORDINATOR_LOAD_IN_PROGRESS);
    }
    let topic =
        |(topic, found): (DescribeShareGroupOffsetsRequestTopic, Result<TopicId, _>)| ShareTopicPartitions {
            topic_id: found.unwrap_or(TopicId::ZERO),
            topic_name: topic.topic_name,
            partitions: topic.partitions,
        };
    Ok(topics.into_iter().zip(found).map(topic).collect())
}

/// The number of records whose delivery is not complete, keyed by topic id and partition index.
type Lags = BTreeMap<(TopicId, i32), Result<i64, ErrorCode>>;

async fn compute_lags(
    context: &Context,
    topics: &[ShareTopicPartitions],
    summaries: &BTreeMap<(TopicId, i32), Result<ShareSummary, ErrorCode>>,
) -> Lags {
    let lookups = topics.iter().flat_map(|topic| {
        topic.partitions.iter().filter_map(move |partition| {
            let partition_id = (topic.topic_id, *partition);
            let summary = summaries.get(&partition_id)?.as_ref().ok()?;
            let has_start = summary.start.0 != UNSET_START_OFFSET && summary.complete_count >= 0;
            let (start, complete_count) = (summary.start.0, i64::from(summary.complete_count));
            let lag = async move {
                let end = fetch_end_offset(context, &topic.topic_name, partition_id).await;
                (partition_id, end.map(|end| (end - start - complete_count).max(0)))
            };
            has_start.then_some(lag)
        })
    });
    stream::iter(lookups).buffered(limits::SHARE_CALLS_IN_FLIGHT_MAX).collect().await
}

/// Requests the end offset of a partition from its leader with ListOffsets.
async fn fetch_end_offset(
    context: &Context,
    topic: &str,
    partition_id: (TopicId, i32),
) -> Result<i64, ErrorCode> {
    let key = PartitionKey::new(partition_id.0, PartitionIndex(partition_id.1));
    let leader =
        context.broker.node.with_cluster_view(|view| view.live_leader(key)).map(|(leader, _)| leader);
    let leader = leader.ok_or(ErrorCode::LEADER_NOT_AVAILABLE)?;
    let partition = ListOffsetsPartition {
        partition_index: partition_id.1,
        timestamp: LATEST_TIMESTAMP,
        ..ListOffsetsPartition::default()
    };
    let topics = vec![ListOffsetsTopic { name: topic.to_owned(), partitions: vec![partition] }];
    let request = ListOffsetsRequest { replica_id: -1, topics, ..ListOffsetsRequest::default() };
    let deadline_ms = context.gate_deadline_ms();
    let served = context.broker.peers.call_node(leader, LIST_OFFSETS_VERSION, &request, deadline_ms).await;
    let topic_responses = served.into_iter().flat_map(|response| response.topics);
    let result = topic_responses.flat_map(|topic| topic.partitions).next();
    match result.ok_or(ErrorCode::LEADER_NOT_AVAILABLE)? {
        result if result.error_code.is_none() => Ok(result.offset),
        result => Err(result.error_code),
    }
}

fn to_topic_response(
    topic: ShareTopicPartitions,
    summaries: &BTreeMap<(TopicId, i32), Result<ShareSummary, ErrorCode>>,
    lags: &Lags,
) -> DescribeShareGroupOffsetsResponseTopic {
    let partition = |partition_index: i32| {
        let unknown = DescribeShareGroupOffsetsResponsePartition {
            partition_index,
            start_offset: UNSET_START_OFFSET,
            ..Default::default()
        };
        let partition_id = (topic.topic_id, partition_index);
        let error = |code: ErrorCode| DescribeShareGroupOffsetsResponsePartition {
            error_code: code,
            error_message: Some(code.to_string()),
            ..unknown.clone()
        };
        match (summaries.get(&partition_id), lags.get(&partition_id)) {
            (None, _) => unknown,
            (Some(Err(code)), _) | (_, Some(Err(code))) => error(*code),
            (Some(Ok(summary)), lag) => DescribeShareGroupOffsetsResponsePartition {
                start_offset: summary.start.0,
                leader_epoch: summary.leader_epoch.0,
                lag: lag.and_then(|lag| lag.as_ref().ok().copied()).unwrap_or(-1),
                ..unknown
            },
        }
    };
    DescribeShareGroupOffsetsResponseTopic {
        partitions: topic.partitions.iter().copied().map(partition).collect(),
        topic_name: topic.topic_name,
        topic_id: topic.topic_id,
    }
}
