//! DescribeTopicPartitions (key 75), version 0.
//!
//! Passes the metadata read gate and describes topics in name order, one page at a time. The cursor names the
//! first partition of the next page. If the cursor's topic has been deleted in the meantime, the page starts
//! at the following topic. A cursor with a negative partition index gets INVALID_REQUEST.
//!
//! If the gate fails, the requested topics get LEADER_NOT_AVAILABLE, and a request for all topics closes the
//! connection.
//!
//! Not supported: eligible leader replicas (KIP-966). The lists are always empty, because the Raft log alone
//! determines which replica may lead.
//!
//! Tests: tests/metadata.rs.

use std::collections::BTreeSet;

use chronik_metadata::Topic;
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::describe_topic_partitions::{
    Cursor, DescribeTopicPartitionsRequest, DescribeTopicPartitionsResponse,
    DescribeTopicPartitionsResponsePartition, DescribeTopicPartitionsResponseTopic,
};

use super::{Context, HandlerResult};
use crate::api::authorization::operations::authorized_topic_operations;
use crate::api::metadata_view::{ListedPartition, MetadataView};
use crate::limits;
use crate::shard::metadata::topics::missing_topic_error;
use crate::state::connection::CloseReason;

pub(crate) async fn handle(
    context: Context,
    request: DescribeTopicPartitionsRequest,
) -> HandlerResult<DescribeTopicPartitionsResponse> {
    if request.topics.len() > limits::METADATA_TOPICS_MAX {
        return Err(CloseReason::TooManyItems("too many topics in one request"));
    }
    if request.cursor.as_ref().is_some_and(|cursor| cursor.partition_index < 0) {
        return Ok(Some(invalid_cursor_response(request)));
    }
    let metadata = MetadataView::for_request(&context).await;
    let is_all_topics = request.topics.is_empty();
    if is_all_topics && !metadata.has_passed_gate {
        return Err(CloseReason::CannotRespond(
            "cannot confirm that the topic list is current; use another node",
        ));
    }
    let server_limit = context.broker.node.settings().request_partitions_max;
    let client_limit = usize::try_from(request.response_partition_limit).unwrap_or(0);
    let mut page = ResponsePage {
        context: &context,
        metadata: &metadata,
        capacity: client_limit.min(server_limit).max(1),
        topics: Vec::new(),
    };

    let (first_topic, first_partition) = match &request.cursor {
        Some(cursor) => (cursor.topic_name.as_str(), cursor.partition_index as usize),
        None => ("", 0),
    };
    let start_partition_of = |name: &str| if name == first_topic { first_partition } else { 0 };
    let next_cursor = if is_all_topics {
        let topics = metadata.image.topics_from(first_topic);
        // Remove unauthorized topics before paging, because the cursor would otherwise reveal their names.
        let mut topics = topics.filter(|topic| context.permissions.can_describe_topic(&topic.name));
        topics.find_map(|topic| page.add_topic(topic, start_partition_of(&topic.name)))
    } else {
        let names: BTreeSet<&str> = request.topics.iter().map(|topic| topic.name.as_str()).collect();
        names.range(first_topic..).find_map(|name| match metadata.image.topic(name) {
            Some(topic) if metadata.has_passed_gate => page.add_topic(topic, start_partition_of(name)),
            _ => page.add_topic_error(name),
        })
    };
    Ok(Some(DescribeTopicPartitionsResponse { topics: page.topics, next_cursor, ..Default::default() }))
}

/// Builds the response to a request whose cursor has a negative partition index.
fn invalid_cursor_response(request: DescribeTopicPartitionsRequest) -> DescribeTopicPartitionsResponse {
    let topic = |name| DescribeTopicPartitionsResponseTopic {
        error_code: ErrorCode::INVALID_REQUEST,
        name: Some(name),
        ..DescribeTopicPartitionsResponseTopic::default()
    };
    let topics = request.topics.into_iter().map(|requested| topic(requested.name)).collect();
    DescribeTopicPartitionsResponse { topics, ..DescribeTopicPartitionsResponse::default() }
}

/// The page of the response that is being filled.
struct ResponsePage<'a> {
    context: &'a Context,
    metadata: &'a MetadataView,
    /// The number of partitions that still fit on the page.
    capacity: usize,
    topics: Vec<DescribeTopicPartitionsResponseTopic>,
}

impl ResponsePage<'_> {
    /// Adds as many of the topic's partitions as fit, starting at index `from`. Returns the cursor of the
    /// next page if some do not fit.
    fn add_topic(&mut self, topic: &Topic, from: usize) -> Option<Cursor> {
        let remaining = topic.partitions.len().saturating_sub(from);
        let taken = remaining.min(self.capacity);
        if taken > 0 || remaining == 0 {
            let partitions = self
                .context
                .broker
                .node
                .view
                .with(|view| self.metadata.list_partitions(view, topic, from, taken));
            self.topics.push(DescribeTopicPartitionsResponseTopic {
                error_code: ErrorCode::NONE,
                name: Some(topic.name.to_string()),
                topic_id: topic.id,
                is_internal: topic.is_internal(),
                partitions: partitions.into_iter().map(Into::into).collect(),
                topic_authorized_operations: authorized_topic_operations(
                    &self.context.permissions,
                    true,
                    &topic.name,
                ),
            });
            self.capacity -= taken;
        }
        (taken < remaining).then(|| Cursor {
            topic_name: topic.name.to_string(),
            partition_index: i32::try_from(from + taken).unwrap_or(i32::MAX),
        })
    }

    /// Adds an error for a topic that cannot be described. It does not count toward the partition limit.
    fn add_topic_error(&mut self, name: &str) -> Option<Cursor> {
        let error_code = if self.metadata.has_passed_gate {
            missing_topic_error(name)
        } else {
            ErrorCode::LEADER_NOT_AVAILABLE
        };
        self.topics.push(DescribeTopicPartitionsResponseTopic {
            error_code,
            name: Some(name.to_owned()),
            topic_authorized_operations: authorized_topic_operations(&self.context.permissions, true, name),
            ..DescribeTopicPartitionsResponseTopic::default()
        });
        None
    }
}

impl From<ListedPartition> for DescribeTopicPartitionsResponsePartition {
    fn from(listed: ListedPartition) -> Self {
        DescribeTopicPartitionsResponsePartition {
            error_code: listed.error_code,
            partition_index: listed.index,
            leader_id: listed.leader_id,
            leader_epoch: listed.leader_epoch,
            replica_nodes: listed.replicas,
            isr_nodes: listed.isr,
            eligible_leader_replicas: Some(Vec::new()),
            last_known_elr: Some(Vec::new()),
            offline_replicas: listed.offline,
        }
    }
}
