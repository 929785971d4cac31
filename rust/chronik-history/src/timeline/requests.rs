//! Converts an operation of a history into a `request` event of a timeline.

use std::collections::BTreeMap;

use serde::Serialize;

use super::error_names::error_name;
use crate::check::{describe_request, describe_response};
use crate::event::{Event, History, Status};
use crate::operation::{Call, Operation};

/// A timeline event of the kind `request`. `page/types.d.ts` describes its fields.
#[derive(Debug, Serialize)]
pub(super) struct Request<'a> {
    number: u64,
    at_us: i64,
    end_us: Option<i64>,
    node: Option<i32>,
    client: &'a str,
    api: &'a str,
    asked: String,
    answered: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    group: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    closed: Option<&'a str>,
    partitions: Vec<Partition<'a>>,
}

/// The partition of an operation, and the number of records that the operation sent or fetched.
#[derive(Debug, Serialize)]
pub(super) struct Partition<'a> {
    pub(super) topic: &'a str,
    pub(super) partition: Option<i32>,
    records: Option<usize>,
}

/// Converts the times and topic ids of one history into timeline times and topic names.
#[derive(Debug)]
pub(super) struct TimelineConverter<'a> {
    began_ns: i64,
    topic_names: BTreeMap<&'a str, &'a str>,
}

impl<'a> TimelineConverter<'a> {
    pub(super) fn new(history: &'a History, began_ns: i64) -> Self {
        let mut topic_names = BTreeMap::new();
        for event in &history.events {
            if let Operation::Create(Call { args, result: Some(result) }) = &event.operation
                && !args.name.is_empty()
            {
                topic_names.insert(result.topic_id.as_str(), args.name.as_str());
            }
        }
        Self { began_ns, topic_names }
    }

    /// Converts a time of the history into microseconds since the start of the timeline. The result is
    /// negative for earlier times.
    pub(super) fn to_timeline_us(&self, time_ns: u64) -> i64 {
        i64::try_from(time_ns).unwrap_or(i64::MAX).saturating_sub(self.began_ns) / 1_000
    }

    pub(super) fn convert_partition(&self, event: &'a Event) -> Partition<'a> {
        let (id, number) = event.key.rsplit_once('/').unwrap_or((&event.key, ""));
        let records = match &event.operation {
            Operation::Send(call) => Some(call.args.values.len()),
            Operation::Fetch(call) => call.result.as_ref().map(|result| result.records.len()),
            _ => None,
        };
        Partition { topic: self.topic_names.get(id).unwrap_or(&id), partition: number.parse().ok(), records }
    }

    pub(super) fn convert_request(&self, event: &'a Event) -> Request<'a> {
        let closed = match event.status {
            Status::Info if event.error == 0 => Some("the outcome is unknown"),
            Status::Fail if event.error == 0 => Some("the request failed before it was sent"),
            _ => None,
        };
        Request {
            number: event.number,
            at_us: self.to_timeline_us(event.invoked_ns),
            end_us: event.returned_ns.map(|time_ns| self.to_timeline_us(time_ns)),
            node: event.node,
            client: &event.client,
            api: api_name(&event.operation).unwrap_or(event.operation.name()),
            asked: describe_request(&event.operation),
            answered: describe_response(&event.operation),
            group: group_id(&event.operation),
            error: (event.error != 0).then(|| error_name(event.error)),
            closed,
            partitions: if event.key.is_empty() { Vec::new() } else { vec![self.convert_partition(event)] },
        }
    }
}

/// Returns the name of the Kafka API that the operation uses, or `None` if the operation sends no request.
pub(super) fn api_name(operation: &Operation) -> Option<&'static str> {
    Some(match operation {
        Operation::Send(_) => "Produce",
        Operation::Fetch(_) => "Fetch",
        Operation::List(_) => "ListOffsets",
        Operation::EpochEnd(_) => "OffsetForLeaderEpoch",
        Operation::Create(_) => "CreateTopics",
        Operation::Delete(_) => "DeleteTopics",
        Operation::Meta(_) => "Metadata",
        Operation::Init(_) => "InitProducerId",
        Operation::End(_) => "EndTxn",
        Operation::TxnOffsetCommit(_) => "TxnOffsetCommit",
        Operation::Join(_) => "JoinGroup",
        Operation::Commit(_) => "OffsetCommit",
        Operation::OffsetFetch(_) => "OffsetFetch",
        Operation::Begin(_)
        | Operation::Assign(_)
        | Operation::Fault(_)
        | Operation::Phase(_)
        | Operation::Dump(_)
        | Operation::State(_) => return None,
    })
}

fn group_id(operation: &Operation) -> Option<&str> {
    match operation {
        Operation::TxnOffsetCommit(call) => Some(&call.args.group),
        Operation::Join(call) => Some(&call.args.group),
        Operation::Commit(call) => Some(&call.args.group),
        Operation::OffsetFetch(call) => Some(&call.args.group),
        _ => None,
    }
}
