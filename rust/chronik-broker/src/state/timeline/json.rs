//! Serializes events as JSON lines, from which the timeline page is rendered.

use chronik_coordinator::CoordinatorChange;
use chronik_wire::error_code::ErrorCode;
use serde_json::{Map, Value};

use super::event::{Event, EventKind, NodeStatus, Partition, Request};

/// A builder for a JSON object that omits null values.
#[derive(Default)]
struct Object(Map<String, Value>);

impl Object {
    #[inline(never)]
    fn with(mut self, name: &str, value: impl Into<Value>) -> Object {
        let value = value.into();
        if !value.is_null() {
            self.0.insert(name.to_owned(), value);
        }
        self
    }

    fn with_non_empty(self, name: &str, objects: Vec<Object>) -> Object {
        if objects.is_empty() { self } else { self.with(name, objects) }
    }

    fn into_line(self) -> String {
        format!("{}\n", Value::from(self))
    }
}

impl From<Object> for Value {
    fn from(object: Object) -> Value {
        Value::Object(object.0)
    }
}

pub(super) fn header_line(end_us: u64, requests_left_out: u64, changes_left_out: u64) -> String {
    let header = Object::default().with("kind", "timeline").with("end_us", end_us);
    header.with("requests_left_out", requests_left_out).with("changes_left_out", changes_left_out).into_line()
}

pub(super) fn change_line(event: &Event, began_us: u64) -> String {
    let object =
        Object::default().with("at_us", event.at_us.saturating_sub(began_us)).with("node", event.node.0);
    let object = match &event.kind {
        EventKind::Coordinator(change) => with_coordinator_change(object, change),
        EventKind::Leader(topic, change) => object
            .with("kind", "leader")
            .with("topic", &**topic)
            .with("partition", change.key.partition.0)
            .with("epoch", change.epoch.0)
            .with("leads", change.leader == Some(event.node))
            .with("in_sync", change.isr.iter().map(|node| node.0).collect::<Value>()),
        EventKind::Node(status, text) => {
            let state = match status {
                NodeStatus::Running => "running",
                NodeStatus::Frozen => "frozen",
                NodeStatus::Down => "down",
                NodeStatus::Removed => "removed",
            };
            object.with("kind", "node").with("state", state).with("text", *text)
        }
    };
    object.into_line()
}

pub(super) fn request_line(request: &Request, began_us: u64) -> String {
    let details = &request.details;
    let facts =
        details.numbers.iter().fold(Object::default(), |facts, (name, number)| facts.with(name, *number));
    let facts = details.texts.iter().fold(facts, |facts, (name, text)| facts.with(name, &**text));
    let step = |(at_us, text): &(u64, &str)| {
        Object::default().with("at_us", at_us.saturating_sub(began_us)).with("text", *text)
    };
    Object::default()
        .with("kind", "request")
        .with("at_us", request.at_us.saturating_sub(began_us))
        .with("node", request.node.0)
        .with("end_us", request.end_us.map(|end_us| end_us.saturating_sub(began_us)))
        .with("client", request.client.as_str())
        .with("connection", request.connection)
        .with("api", request.api.name())
        .with("version", request.version)
        .with("group", details.group.as_deref())
        .with("transaction", details.transaction.as_deref())
        .with("error", error_name(request.error).or(request.registry_error.map(|code| code.to_string())))
        .with("closed", request.closed.as_deref())
        .with("facts", Some(facts).filter(|facts| !facts.0.is_empty()))
        .with_non_empty("partitions", details.partitions.iter().map(partition_object).collect())
        .with("partitions_left_out", Some(details.partitions_left_out as u64).filter(|count| *count > 0))
        .with_non_empty("steps", request.steps.iter().map(step).collect())
        .into_line()
}

fn partition_object(partition: &Partition) -> Object {
    let known = |number: i64| u64::try_from(number).ok();
    Object::default()
        .with("topic", partition.topic.as_str())
        .with("partition", known(partition.index.into()))
        .with("offset", known(partition.offset))
        .with("records", known(partition.records))
        .with("high_watermark", known(partition.high_watermark))
        .with("error", error_name(partition.error))
}

fn with_coordinator_change(object: Object, change: &CoordinatorChange) -> Object {
    match change {
        CoordinatorChange::Generation(group, generation, members) => {
            let member = |(id, client): &(String, String)| {
                Object::default().with("id", &**id).with("client", &**client)
            };
            object
                .with("kind", "members")
                .with("group", &**group)
                .with("generation", *generation)
                .with("members", members.iter().map(member).collect::<Vec<_>>())
        }
        CoordinatorChange::GroupEpoch(group, epoch) => {
            object.with("kind", "group_epoch").with("group", &**group).with("epoch", *epoch)
        }
        CoordinatorChange::Member(group, id, client) => object
            .with("kind", "member")
            .with("group", &**group)
            .with("id", &**id)
            .with("client", client.as_deref())
            .with("present", client.is_some()),
        CoordinatorChange::Transaction(id, status, producer_id, producer_epoch) => object
            .with("kind", "transaction")
            .with("transaction", &**id)
            .with("state", status.name())
            .with("producer_id", *producer_id)
            .with("producer_epoch", i32::from(*producer_epoch)),
        CoordinatorChange::Schema { subject, change, version, id } => object
            .with("kind", "schema")
            .with("subject", &**subject)
            .with("change", *change)
            .with("version", *version)
            .with("id", *id),
    }
}

fn error_name(code: ErrorCode) -> Option<String> {
    code.is_error().then(|| code.name().map_or_else(|| code.to_string(), str::to_owned))
}
