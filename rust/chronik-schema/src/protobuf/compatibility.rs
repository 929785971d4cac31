//! Whether a reader's file can read what was written with a writer's file.
//!
//! Messages are matched by full name and fields by number. An imported message may also have moved to another package.
//! Each pair of messages is compared once, from a queue, so recursive types need no stack.

use std::collections::{HashSet, VecDeque};

use prost_reflect::{
    Cardinality, FieldDescriptor, FileDescriptor, Kind, MessageDescriptor, OneofDescriptor, Syntax,
};

use super::names;
use crate::budget::Budget;
use crate::error::{Incompatibility, quoted};
use crate::limits::{MAX_COMPARISON_STEPS, MAX_INCOMPATIBILITIES};

pub(super) fn compare(reader: &FileDescriptor, writer: &FileDescriptor) -> Vec<Incompatibility> {
    if reader.package_name() != writer.package_name() {
        let (reader, writer) = (quoted(reader.package_name()), quoted(writer.package_name()));
        let reason = format!("the package is {reader} in the reader's schema and {writer} in the writer's");
        return vec![Incompatibility::new("PACKAGE_CHANGED", "", reason)];
    }
    let mut comparison =
        Comparison { reader, writer, queue: VecDeque::new(), enqueued: HashSet::new(), found: Vec::new() };
    let mut budget = Budget::new(MAX_COMPARISON_STEPS);
    writer.messages().for_each(|message| comparison.enqueue(message.full_name(), &message));
    while let Some((name, written)) = comparison.queue.pop_front() {
        let Some(read) = reader.parent_pool().get_message_by_name(&name) else {
            let reason = "the writer's schema has this message and the reader's does not";
            comparison.report("MESSAGE_REMOVED", written.full_name(), reason.to_owned());
            continue;
        };
        // Messages of one name in many packages can form a quadratic number of pairs.
        if budget.spend((1 + read.fields().len() + written.fields().len()) as u64).is_err() {
            return vec![Incompatibility::too_complex()];
        }
        comparison.messages(&read, &written);
        // A record can have any message of the file as its type, but only those of an import that a field uses.
        if written.parent_file() == *writer && name == written.full_name() {
            written
                .child_messages()
                .filter(|child| !child.is_map_entry())
                .for_each(|child| comparison.enqueue(child.full_name(), &child));
        }
    }
    comparison.found
}

struct Comparison<'a> {
    reader: &'a FileDescriptor,
    writer: &'a FileDescriptor,
    /// The writer's messages that remain to be compared, each with the full name of the reader's.
    queue: VecDeque<(String, MessageDescriptor)>,
    enqueued: HashSet<(String, String)>,
    found: Vec<Incompatibility>,
}

impl Comparison<'_> {
    fn enqueue(&mut self, read: &str, written: &MessageDescriptor) {
        if self.enqueued.insert((read.to_owned(), written.full_name().to_owned())) {
            self.queue.push_back((read.to_owned(), written.clone()));
        }
    }

    /// Whether the messages have the same full name, or are both imported and differ only in their package.
    fn is_same_message(&self, read: &MessageDescriptor, written: &MessageDescriptor) -> bool {
        let are_imported = read.parent_file() != *self.reader && written.parent_file() != *self.writer;
        read.full_name() == written.full_name()
            || (are_imported && name_in_package(read) == name_in_package(written))
    }

    fn report(&mut self, kind: &'static str, path: &str, reason: String) {
        if self.found.len() < MAX_INCOMPATIBILITIES {
            self.found.push(Incompatibility::new(kind, path, reason));
        }
    }

    fn messages(&mut self, reader: &MessageDescriptor, writer: &MessageDescriptor) {
        for written in writer.fields() {
            match reader.get_field(written.number()) {
                Some(read) => self.fields(&read, &written),
                None if written.is_required() => {
                    let reason = format!("the reader's schema lacks required field {}", written.number());
                    self.report("REQUIRED_FIELD_REMOVED", written.full_name(), reason);
                }
                None => {}
            }
        }
        for read in
            reader.fields().filter(|read| read.is_required() && writer.get_field(read.number()).is_none())
        {
            let reason =
                format!("the writer's schema lacks required field {}; make it optional", read.number());
            self.report("REQUIRED_FIELD_ADDED", read.full_name(), reason);
        }
        self.oneofs(reader, writer);
    }

    fn fields(&mut self, read: &FieldDescriptor, written: &FieldDescriptor) {
        let change = |reader: &str, writer: &str| {
            let number = read.number();
            format!(
                "field {number} is {reader} in the reader's schema and {writer} in the writer's; use a new field number"
            )
        };
        let rule = if (read.is_map(), read.is_group()) != (written.is_map(), written.is_group()) {
            Some("FIELD_KIND_CHANGED")
        } else if let (Some((read_key, read_value)), Some((key, value))) =
            (map_kinds(read), map_kinds(written))
        {
            self.kinds(&read_key, &key).or_else(|| self.kinds(&read_value, &value))
        } else {
            self.kinds(&read.kind(), &written.kind())
        };
        if let Some(rule) = rule {
            self.report(rule, read.full_name(), change(&describe(read), &describe(written)));
        } else if let (Some(reader), Some(writer)) = (explicit_label(read), explicit_label(written))
            && reader != writer
            && !matches!(read.kind(), Kind::String | Kind::Bytes | Kind::Message(_))
        {
            self.report("FIELD_NUMERIC_LABEL_CHANGED", read.full_name(), change(reader, writer));
        }
    }

    /// The rule that the pair of types violates, if any.
    fn kinds(&mut self, read: &Kind, written: &Kind) -> Option<&'static str> {
        match (read, written) {
            (Kind::Message(read), Kind::Message(written)) if self.is_same_message(read, written) => {
                self.enqueue(read.full_name(), written);
                None
            }
            (Kind::Message(_), Kind::Message(_)) => Some("FIELD_NAMED_TYPE_CHANGED"),
            (Kind::Message(_), _) | (_, Kind::Message(_)) => Some("FIELD_KIND_CHANGED"),
            _ => (encoding(read) != encoding(written)).then_some("FIELD_SCALAR_KIND_CHANGED"),
        }
    }

    fn oneofs(&mut self, reader: &MessageDescriptor, writer: &MessageDescriptor) {
        let mut kept = HashSet::new();
        for oneof in reader.oneofs().filter(|oneof| !oneof.is_synthetic()) {
            kept.insert(oneof.name().to_owned());
            let written: Vec<_> =
                oneof.fields().filter_map(|field| writer.get_field(field.number())).collect();
            // A renamed oneof is recognized by its fields.
            kept.extend(written.iter().filter_map(declared_oneof).map(|oneof| oneof.name().to_owned()));
            let Some((first, others)) = written.split_first() else { continue };
            let origin = declared_oneof(first);
            if let Some(other) =
                others.iter().find(|other| origin.is_none() || declared_oneof(other) != origin)
            {
                let (first, other) = (first.name(), other.name());
                let reason = format!(
                    "the writer's schema can set both {first} and {other}, and the reader's keeps only one"
                );
                self.report("MULTIPLE_FIELDS_MOVED_TO_ONEOF", oneof.full_name(), reason);
            }
        }
        for oneof in writer.oneofs().filter(|oneof| kept.contains(oneof.name())) {
            for field in oneof.fields().filter(|field| reader.get_field(field.number()).is_none()) {
                let (number, name) = (field.number(), oneof.name());
                let reason = format!(
                    "the reader's schema lacks field {number} of oneof {name}, which would appear unset"
                );
                self.report("ONEOF_FIELD_REMOVED", field.full_name(), reason);
            }
        }
    }
}

fn name_in_package(message: &MessageDescriptor) -> &str {
    message.full_name()[message.package_name().len()..].trim_start_matches('.')
}

/// The field's oneof, unless it is the one that proto3 generates for `optional`.
fn declared_oneof(field: &FieldDescriptor) -> Option<OneofDescriptor> {
    field.containing_oneof().filter(|_| !field.field_descriptor_proto().proto3_optional())
}

fn map_kinds(field: &FieldDescriptor) -> Option<(Kind, Kind)> {
    let kind = field.kind();
    let entry = kind.as_message().filter(|_| field.is_map())?;
    Some((entry.map_entry_key_field().kind(), entry.map_entry_value_field().kind()))
}

/// A representative of the scalar types that can read each other's values.
fn encoding(kind: &Kind) -> Kind {
    match kind {
        Kind::Int32 | Kind::Uint32 | Kind::Uint64 | Kind::Bool | Kind::Enum(_) => Kind::Int64,
        Kind::Sint32 => Kind::Sint64,
        Kind::Sfixed32 => Kind::Fixed32,
        Kind::Sfixed64 => Kind::Fixed64,
        Kind::String => Kind::Bytes,
        other => other.clone(),
    }
}

/// The label that the field has in `.proto` text.
fn explicit_label(field: &FieldDescriptor) -> Option<&'static str> {
    match field.cardinality() {
        Cardinality::Repeated => Some("repeated"),
        Cardinality::Required => Some("required"),
        Cardinality::Optional if field.parent_file().syntax() == Syntax::Proto2 => {
            field.containing_oneof().is_none().then_some("optional")
        }
        Cardinality::Optional => field.field_descriptor_proto().proto3_optional().then_some("optional"),
    }
}

fn describe(field: &FieldDescriptor) -> String {
    match map_kinds(field) {
        Some((key, value)) => format!("map<{}, {}>", names::of_kind(&key), names::of_kind(&value)),
        None => format!("{}{}", if field.is_group() { "group " } else { "" }, names::of_kind(&field.kind())),
    }
}
