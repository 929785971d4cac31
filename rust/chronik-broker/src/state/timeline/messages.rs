//! Selects the fields of requests and responses that a timeline keeps. For a request that is not listed here,
//! it keeps only the topics.

use std::any::Any;

use bytes::Bytes;
use chronik_metadata::MetaImage;
use chronik_wire::batch::{BatchHeader, split_batches};
use chronik_wire::error_response::{RequestedTopics, TopicNameOrId};
use chronik_wire::messages::fetch::PartitionData;
use chronik_wire::messages::*;

use super::event::{RequestDetails, WHOLE_TOPIC, truncate_name};
use super::topic_errors;
use super::topic_names::{name_of, name_or_lookup_by_id};

const GROUP_KEY: i8 = 0;
const TRANSACTION_KEY: i8 = 1;

pub(super) fn record_request_details(
    details: &mut RequestDetails,
    image: &MetaImage,
    message: &dyn Any,
    requested_topics: &dyn Fn() -> RequestedTopics,
) {
    if let Some(request) = message.downcast_ref::<ProduceRequest>() {
        return record_produce_details(details, image, request);
    }
    if let Some(request) = message.downcast_ref::<FetchRequest>() {
        details.numbers.push(("max_wait_ms", request.max_wait_ms.into()));
        return details.add_text_field("rack", &request.rack_id);
    }
    record_group_request_details(details, image, message);
    record_transaction_request_details(details, message);
    if details.partitions.is_empty()
        && let RequestedTopics::Topics(topics) = requested_topics()
    {
        for topic in &topics {
            details.add_partition(name_of(image, topic), WHOLE_TOPIC);
        }
    }
}

fn record_produce_details(details: &mut RequestDetails, image: &MetaImage, request: &ProduceRequest) {
    details.transaction = request.transactional_id.as_deref().map(|id| truncate_name(id).into());
    details.numbers.push(("acks", request.acks.into()));
    let mut first = None;
    for topic in &request.topic_data {
        for data in &topic.partition_data {
            let name = name_or_lookup_by_id(image, &topic.name, topic.topic_id);
            let Some(partition) = details.add_partition(name, data.index) else { continue };
            let Some(Ok(header)) = data.records.as_deref().map(BatchHeader::parse) else { continue };
            partition.records = header.record_count.into();
            first.get_or_insert(header);
        }
    }
    if let Some(header) = first.filter(|header| header.producer_id >= 0) {
        details.record_producer(header.producer_id, header.producer_epoch);
        details.numbers.push(("sequence", header.base_sequence.into()));
    }
}

fn record_group_request_details(details: &mut RequestDetails, image: &MetaImage, message: &dyn Any) {
    if let Some(request) = message.downcast_ref::<OffsetCommitRequest>() {
        details.record_group_member(
            &request.group_id,
            &request.member_id,
            request.generation_id_or_member_epoch,
        );
        for topic in &request.topics {
            let name = name_or_lookup_by_id(image, &topic.name, topic.topic_id);
            for committed in &topic.partitions {
                if let Some(partition) = details.add_partition(name, committed.partition_index) {
                    partition.offset = committed.committed_offset;
                }
            }
        }
    } else if let Some(request) = message.downcast_ref::<OffsetFetchRequest>() {
        details.record_group_member(
            request.groups.first().map_or(&request.group_id, |group| &group.group_id),
            "",
            -1,
        );
    } else if let Some(request) = message.downcast_ref::<JoinGroupRequest>() {
        details.record_group_member(&request.group_id, &request.member_id, -1);
        details.add_text_field("reason", request.reason.as_deref().unwrap_or_default());
    } else if let Some(request) = message.downcast_ref::<SyncGroupRequest>() {
        details.record_group_member(&request.group_id, &request.member_id, request.generation_id);
    } else if let Some(request) = message.downcast_ref::<HeartbeatRequest>() {
        details.record_group_member(&request.group_id, &request.member_id, request.generation_id);
    } else if let Some(request) = message.downcast_ref::<LeaveGroupRequest>() {
        let member = request.members.first().map_or(&request.member_id, |member| &member.member_id);
        details.record_group_member(&request.group_id, member, -1);
    } else if let Some(request) = message.downcast_ref::<ConsumerGroupHeartbeatRequest>() {
        details.record_group_member(&request.group_id, &request.member_id, request.member_epoch);
    } else if let Some(request) = message.downcast_ref::<ShareGroupHeartbeatRequest>() {
        details.record_group_member(&request.group_id, &request.member_id, request.member_epoch);
    } else if let Some(request) = message.downcast_ref::<StreamsGroupHeartbeatRequest>() {
        details.record_group_member(&request.group_id, &request.member_id, request.member_epoch);
    } else if let Some(ShareFetchRequest { group_id: Some(group), member_id, .. }) = message.downcast_ref() {
        details.record_group_member(group, member_id.as_deref().unwrap_or_default(), -1);
    } else if let Some(ShareAcknowledgeRequest { group_id: Some(group), member_id, .. }) =
        message.downcast_ref()
    {
        details.record_group_member(group, member_id.as_deref().unwrap_or_default(), -1);
    } else if let Some(request @ FindCoordinatorRequest { key_type: GROUP_KEY, .. }) = message.downcast_ref()
    {
        details.record_group_member(request.coordinator_keys.first().unwrap_or(&request.key), "", -1);
    }
}

fn record_transaction_request_details(details: &mut RequestDetails, message: &dyn Any) {
    let id = if let Some(InitProducerIdRequest { transactional_id: Some(id), .. }) = message.downcast_ref() {
        id
    } else if let Some(request) = message.downcast_ref::<AddPartitionsToTxnRequest>() {
        &request.v3_and_below_transactional_id
    } else if let Some(request) = message.downcast_ref::<AddOffsetsToTxnRequest>() {
        details.record_group_member(&request.group_id, "", -1);
        &request.transactional_id
    } else if let Some(request) = message.downcast_ref::<TxnOffsetCommitRequest>() {
        details.record_group_member(&request.group_id, &request.member_id, request.generation_id);
        &request.transactional_id
    } else if let Some(request) = message.downcast_ref::<EndTxnRequest>() {
        details.record_producer(request.producer_id, request.producer_epoch);
        details.add_text_field("result", if request.committed { "commit" } else { "abort" });
        &request.transactional_id
    } else if let Some(request @ FindCoordinatorRequest { key_type: TRANSACTION_KEY, .. }) =
        message.downcast_ref()
    {
        request.coordinator_keys.first().unwrap_or(&request.key)
    } else {
        return;
    };
    details.transaction = Some(truncate_name(id).into());
}

pub(super) fn record_response_details(details: &mut RequestDetails, image: &MetaImage, message: &dyn Any) {
    if let Some(response) = message.downcast_ref::<ProduceResponse>() {
        for topic in &response.responses {
            let name = name_or_lookup_by_id(image, &topic.name, topic.topic_id);
            for result in &topic.partition_responses {
                if result.error_code.is_error() {
                    details.make_space_for_failed_partition(name, result.index);
                }
                if let Some(partition) = details.partition_entry(name, result.index) {
                    (partition.offset, partition.error) = (result.base_offset, result.error_code);
                    details.add_text_field("message", result.error_message.as_deref().unwrap_or_default());
                }
            }
        }
    } else if let Some(response) = message.downcast_ref::<ListOffsetsResponse>() {
        (details.partitions, details.partitions_left_out) = Default::default();
        for topic in &response.topics {
            for result in &topic.partitions {
                if let Some(partition) = details.add_partition(&topic.name, result.partition_index) {
                    (partition.offset, partition.error) = (result.offset, result.error_code);
                }
            }
        }
    } else if let Some(response) = message.downcast_ref::<ShareFetchResponse>() {
        (details.partitions, details.partitions_left_out) = Default::default();
        for topic in &response.responses {
            let name = name_or_lookup_by_id(image, "", topic.topic_id);
            for result in &topic.partitions {
                let Some(partition) = details.add_partition(name, result.partition_index) else { continue };
                let acquired = &result.acquired_records;
                partition.offset = acquired.first().map_or(-1, |first| first.first_offset);
                partition.records = acquired.iter().map(|run| run.last_offset - run.first_offset + 1).sum();
                partition.error = result.error_code;
            }
        }
    } else if let Some(response) = message.downcast_ref::<JoinGroupResponse>() {
        details.add_text_field("member", &response.member_id);
        details.numbers.push(("generation", response.generation_id.into()));
    } else if let Some(response) = message.downcast_ref::<InitProducerIdResponse>() {
        details.record_producer(response.producer_id, response.producer_epoch);
    } else {
        topic_errors::record_response_errors(details, image, message);
    }
}

pub(super) fn record_fetched_partition(
    details: &mut RequestDetails,
    image: &MetaImage,
    (topic, index, offset): (&TopicNameOrId, i32, i64),
    data: &PartitionData,
) {
    let Some(partition) = details.add_partition(name_of(image, topic), index) else { return };
    (partition.offset, partition.high_watermark, partition.error) =
        (offset, data.high_watermark, data.error_code);
    // Derive the record count from the offsets, to avoid parsing every batch.
    partition.records = data.records.chunks().last().and_then(end_offset).map_or(0, |end| end - offset);
    if data.preferred_read_replica >= 0 {
        details.numbers.push(("preferred_read_replica", data.preferred_read_replica.into()));
    }
}

/// Returns the offset after the last of these batches.
fn end_offset(batches: &Bytes) -> Option<i64> {
    let last = split_batches(batches.clone()).map_while(Result::ok).last()?;
    Some(last.header().last_offset().0 + 1)
}

impl RequestDetails {
    #[inline(never)]
    fn add_text_field(&mut self, name: &'static str, text: &str) {
        if !text.is_empty() && self.texts.iter().all(|(known, _)| *known != name) {
            self.texts.push((name, truncate_name(text).into()));
        }
    }

    #[inline(never)]
    fn record_group_member(&mut self, group: &str, member: &str, generation: i32) {
        self.group = Some(truncate_name(group).into());
        self.add_text_field("member", member);
        if generation >= 0 {
            self.numbers.push(("generation", generation.into()));
        }
    }

    fn record_producer(&mut self, id: i64, epoch: i16) {
        self.numbers.extend([("producer_id", id), ("producer_epoch", epoch.into())]);
    }
}
