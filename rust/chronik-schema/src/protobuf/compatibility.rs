//! Whether a reader's file can read what was written with a writer's file.
//!
//! Messages are matched by full name and fields by number. Each message is compared once, from a queue, so the work is
//! linear in the size of the schemas and recursive types need no stack.

use std::collections::{HashSet, VecDeque};

use prost_reflect::{
    Cardinality, FieldDescriptor, FileDescriptor, Kind, MessageDescriptor, OneofDescriptor, Syntax,
};

use super::names;
use crate::error::{Incompatibility, quoted};
use crate::limits::MAX_INCOMPATIBILITIES;

pub(super) fn compare(reader: &FileDescriptor, writer: &FileDescriptor) -> Vec<Incompatibility> {
    if reader.package_name() != writer.package_name() {
        let (reader, writer) = (quoted(reader.package_name()), quoted(writer.package_name()));
        let reason = format!("the package is {reader} in the reader's schema and {writer} in the writer's");
        return vec![Incompatibility::new("PACKAGE_CHANGED", "", reason)];
    }
    let mut comparison = Comparison::default();
    writer.messages().for_each(|message| comparison.enqueue(message));
    while let Some(written) = comparison.queue.pop_front() {
        let Some(read) = reader.parent_pool().get_message_by_name(written.full_name()) else {
            let reason = "the writer's schema has this message and the reader's does not";
            comparison.report("MESSAGE_REMOVED", written.full_name(), reason.to_owned());
            continue;
        };
        comparison.messages(&read, &written);
        // A record can have any message of the file as its type, but only those of an import that a field uses.
        if written.parent_file() == *writer {
            written
                .child_messages()
                .filter(|child| !child.is_map_entry())
                .for_each(|child| comparison.enqueue(child));
        }
    }
    comparison.found
}

#[derive(Default)]
struct Comparison {
    /// The writer's messages that remain to be compared.
    queue: VecDeque<MessageDescriptor>,
    enqueued: HashSet<String>,
    found: Vec<Incompatibility>,
}

impl Comparison {
    fn enqueue(&mut self, written: MessageDescriptor) {
        if self.enqueued.insert(written.full_name().to_owned()) {
            self.queue.push_back(written);
        }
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
            (Kind::Message(read), Kind::Message(written)) if read.full_name() == written.full_name() => {
                self.enqueue(written.clone());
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
