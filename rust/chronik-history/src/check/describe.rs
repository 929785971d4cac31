//! Formats an event as one human-readable line, for anomaly reports and timelines.

use std::fmt::Write;

use crate::event::{Event, Role, Status};
use crate::limits::{RECORDS_DESCRIBED_MAX, VALUE_CHARACTERS_DESCRIBED_MAX};
use crate::operation::{
    Call, Consistency, EARLIEST, FetchArgs, FetchResult, Isolation, LATEST, ListArgs, Operation, Record,
    SendArgs,
};
use crate::text::Text;

/// Formats a time as seconds with six decimal places.
pub(super) fn format_seconds(time_ns: u64) -> String {
    format!("{}.{:06} s", time_ns / 1_000_000_000, time_ns % 1_000_000_000 / 1_000)
}

/// Formats a record value in quotes, truncated to `VALUE_CHARACTERS_DESCRIBED_MAX` characters.
pub(super) fn format_value(text: &Text) -> String {
    if text.chars().count() <= VALUE_CHARACTERS_DESCRIBED_MAX {
        return format!("{text:?}");
    }
    let head: String = text.chars().take(VALUE_CHARACTERS_DESCRIBED_MAX).collect();
    format!("{head:?}...")
}

/// Formats an event as one line with its number, times, client, node, request and response.
pub fn describe(event: &Event) -> String {
    let mut line = format!("#{} {}", event.number, format_seconds(event.invoked_ns));
    match event.returned_ns {
        Some(returned_ns) => line.push_str(&format!(" to {}", format_seconds(returned_ns))),
        None => line.push_str(" with no response"),
    }
    if !event.client.is_empty() {
        line.push_str(&format!(", {}", event.client));
    }
    if let Some(node) = event.node {
        line.push_str(&format!(" at node {node}"));
    }
    match event.role {
        Some(Role::Leader) => line.push_str(" (leader)"),
        Some(Role::Follower) => line.push_str(" (follower)"),
        None => {}
    }
    line.push_str(&format!(": {}", describe_request(&event.operation)));
    if !event.key.is_empty() {
        line.push_str(&format!(" on {}", event.key));
    }
    let response = describe_response(&event.operation);
    match event.status {
        Status::Ok if event.error == 0 && response.is_empty() => line.push_str(" -> ok"),
        Status::Ok if event.error == 0 => line.push_str(&format!(" -> {response}")),
        Status::Ok | Status::Fail if event.error != 0 => {
            line.push_str(&format!(" -> error {}", event.error));
            if !response.is_empty() {
                line.push_str(&format!(" with {response}"));
            }
        }
        Status::Ok | Status::Fail => line.push_str(" -> failed before it was sent"),
        Status::Info if event.error != 0 => {
            line.push_str(&format!(" -> error {}, outcome unknown", event.error))
        }
        Status::Info => line.push_str(" -> outcome unknown"),
    }
    line
}

/// Describes the arguments of an operation.
pub(crate) fn describe_request(operation: &Operation) -> String {
    match operation {
        Operation::Send(call) => describe_send_request(&call.args),
        Operation::Fetch(call) => describe_fetch_request(&call.args),
        Operation::List(call) => describe_list_request(&call.args),
        Operation::EpochEnd(call) => format!("end of epoch {}", call.args.epoch),
        Operation::Create(call) => format!("create topic {:?}", call.args.name),
        Operation::Delete(call) => format!("delete topic {}", call.args.topic_id),
        Operation::Meta(call) => match &call.args.topics {
            None => "metadata of all topics".to_owned(),
            Some(topics) => format!("metadata of topics {}", format_list(topics, Text::to_string)),
        },
        Operation::Init(call) => match &call.args.transactional_id {
            None => "init producer".to_owned(),
            Some(id) => format!("init producer of transactional id {id:?}"),
        },
        Operation::Begin(call) => format!("begin transaction {:?}", call.args.transaction),
        Operation::End(call) => {
            format!(
                "{} transaction {:?}",
                if call.args.commit { "commit" } else { "abort" },
                call.args.transaction
            )
        }
        Operation::TxnOffsetCommit(call) => format!(
            "commit offset {} of group {:?} in transaction {:?}",
            call.args.offset, call.args.group, call.args.transaction
        ),
        Operation::Join(call) => format!("join group {:?}", call.args.group),
        Operation::Commit(call) => {
            let mut text = format!("commit offset {} of group {:?}", call.args.offset, call.args.group);
            if call.args.generation >= 0 {
                text.push_str(&format!(" in generation {}", call.args.generation));
            }
            text
        }
        Operation::OffsetFetch(call) => format!("committed offset of group {:?}", call.args.group),
        Operation::Assign(call) => match call.args.position {
            Some(position) => format!("resumes reading at {position}"),
            None => "stops reading".to_owned(),
        },
        Operation::Fault(call) => format!("fault: {}", call.args.text),
        Operation::Phase(call) => format!("phase {:?} begins", call.args.name),
        Operation::Dump(_) => "dump of the log".to_owned(),
        Operation::State(_) => "hash of the state".to_owned(),
    }
}

fn describe_send_request(args: &SendArgs) -> String {
    let mut text = format!("send {}", format_list(&args.values, format_value));
    if args.acks != -1 {
        let _ = write!(text, " acks={}", args.acks);
    }
    if let Some(producer) = args.producer {
        let _ = write!(text, " by producer {} epoch {}", producer.id, producer.epoch);
        if let Some(sequence) = producer.sequence {
            let _ = write!(text, " sequence {sequence}");
        }
    }
    if let Some(transaction) = &args.transaction {
        let _ = write!(text, " in transaction {transaction:?}");
    }
    text
}

fn describe_fetch_request(args: &FetchArgs) -> String {
    let mut text = format!("fetch from {}", args.offset);
    if args.isolation == Isolation::ReadCommitted {
        text.push_str(" read_committed");
    }
    match args.consistency {
        Consistency::Linearizable => {}
        Consistency::Tail => text.push_str(" (tail)"),
        Consistency::Local => text.push_str(" (local)"),
    }
    if let Some(transaction) = &args.transaction {
        let _ = write!(text, " in transaction {transaction:?}");
    }
    text
}

fn describe_list_request(args: &ListArgs) -> String {
    let what = match args.timestamp {
        LATEST => "latest offset".to_owned(),
        EARLIEST => "earliest offset".to_owned(),
        timestamp => format!("offset of time {timestamp}"),
    };
    if args.isolation == Isolation::ReadCommitted { format!("{what} read_committed") } else { what }
}

/// Describes the result of an operation. Returns an empty string if there is no result.
pub(crate) fn describe_response(operation: &Operation) -> String {
    match operation {
        Operation::Send(Call { result: Some(result), .. }) => match result.offset {
            Some(offset) => format!("offset {offset}"),
            None => String::new(),
        },
        Operation::Fetch(Call { result: Some(result), .. }) => describe_fetch_response(result),
        Operation::List(Call { result: Some(result), .. }) => format!("offset {}", result.offset),
        Operation::EpochEnd(Call { result: Some(result), .. }) => {
            format!("epoch {} ends at {}", result.epoch, result.offset)
        }
        Operation::Create(Call { result: Some(result), .. }) => format!("topic id {}", result.topic_id),
        Operation::Meta(Call { result: Some(result), .. }) => {
            format!("topics {}", format_list(&result.topics, Text::to_string))
        }
        Operation::Init(Call { result: Some(result), .. }) => {
            format!("producer {} epoch {}", result.id, result.epoch)
        }
        Operation::Join(Call { result: Some(result), .. }) => format!("generation {}", result.generation),
        Operation::OffsetFetch(Call { result: Some(result), .. }) => format!("offset {}", result.offset),
        Operation::Dump(Call { result: Some(result), .. }) => {
            format!("log start {}, HW {}, {}", result.log_start, result.hw, format_records(&result.records))
        }
        Operation::State(Call { result: Some(result), .. }) => {
            format!("hash {:016x} at index {}", result.hash, result.applied)
        }
        _ => String::new(),
    }
}

fn describe_fetch_response(result: &FetchResult) -> String {
    let mut text = format_records(&result.records);
    for (name, watermark) in [("HW", result.hw), ("LSO", result.lso), ("log start", result.log_start)] {
        if let Some(watermark) = watermark {
            let _ = write!(text, ", {name} {watermark}");
        }
    }
    if let Some(next) = result.next {
        let _ = write!(text, ", next {next}");
    }
    if let Some(node) = result.preferred {
        let _ = write!(text, ", prefer node {node}");
    }
    text
}

fn format_records(records: &[Record]) -> String {
    if records.is_empty() {
        return "no records".to_owned();
    }
    format_list(records, |record| format!("{}={}", record.offset, format_value(&record.value)))
}

/// Formats a list. A list of more than `RECORDS_DESCRIBED_MAX` items is abbreviated to its first items, its
/// last item and its length.
fn format_list<T>(items: &[T], format_item: impl Fn(&T) -> String) -> String {
    if items.len() <= RECORDS_DESCRIBED_MAX {
        return format!("[{}]", items.iter().map(format_item).collect::<Vec<_>>().join(", "));
    }
    let head = items.iter().take(RECORDS_DESCRIBED_MAX - 1).map(&format_item).collect::<Vec<_>>().join(", ");
    let last = items.last().map(format_item).unwrap_or_default();
    format!("[{head}, ... {last}; {} in total]", items.len())
}
