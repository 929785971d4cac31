//! Protocol Buffers: proto2 and proto3 files, as `.proto` text or as a base64 `FileDescriptorProto`.
//!
//! `protox-parse` parses text and `prost-reflect` resolves names and options. The stored text is printed from the
//! result, so the text and the descriptor of one file are the same schema.

mod built_in;
mod check;
mod compatibility;
mod decode;
mod encode;
mod link;
mod literals;
mod names;
mod print;
mod prune;
mod source;
#[cfg(test)]
mod tests;
mod validate;
mod well_known;

use base64::Engine as _;
use prost::Message as _;
use prost_reflect::prost_types::field_descriptor_proto::Type;
use prost_reflect::{DescriptorPool, FileDescriptor, MessageDescriptor};

use self::link::LinkedFile;
use self::print::Style;
use self::validate::Validator;
use crate::budget::Budget;
use crate::error::{Incompatibility, RecordError, SchemaError, quoted};
use crate::format::Dependency;
use crate::import_cache::ImportCache;
use crate::limits::{MAX_RECORD_VALUES, MAX_SEARCHED_FIELD_NAMES};
use crate::value::{Source, Value};

/// A Protobuf file together with the imported types that it uses. The texts need all imports, so they are printed
/// before the others are dropped.
#[derive(Debug)]
pub(crate) struct ProtobufSchema {
    file: FileDescriptor,
    /// The `FileDescriptorSet` with all imports, if a message of an earlier version may have moved to one of them.
    unpruned: Option<Vec<u8>>,
    text: String,
    normalized_text: String,
    canonical_text: String,
    /// The encoded `FileDescriptorProto`.
    descriptor: Vec<u8>,
    validator: Validator,
}

impl ProtobufSchema {
    pub(crate) fn parse(
        input: &str,
        dependencies: &[Dependency<'_>],
        cache: &ImportCache,
    ) -> Result<Self, SchemaError> {
        let mut linked = LinkedFile::new(input, dependencies, cache)?;
        let text = print::print(&linked, Style::Stored);
        if text != input {
            // Later readers get only the stored text, so it must be valid, and it defines the schema. A descriptor
            // can express files that the language forbids.
            linked = LinkedFile::new(&text, dependencies, cache).map_err(|error| {
                SchemaError::new(format!("the file cannot be written as .proto text: {}", error.message))
            })?;
        }
        let file = prune::prune(&linked.file);
        let pool = linked.file.parent_pool();
        let shares_package =
            pool.files().any(|other| other != linked.file && other.package_name() == file.package_name());
        Ok(Self {
            validator: Validator::new(file.parent_pool()),
            file,
            unpruned: shares_package.then(|| pool.encode_to_vec()),
            text,
            normalized_text: print::print(&linked, Style::Normalized),
            canonical_text: print::print(&linked, Style::Canonical),
            descriptor: linked.descriptor().encode_to_vec(),
        })
    }

    pub(crate) fn memory_bytes(&self) -> usize {
        let texts = [&self.text, &self.normalized_text, &self.canonical_text].map(String::capacity);
        texts.iter().sum::<usize>()
            + self.descriptor.capacity()
            + self.unpruned.as_ref().map_or(0, Vec::capacity)
            + prune::memory_bytes(self.file.parent_pool())
    }

    pub(crate) fn text(&self) -> &str {
        &self.text
    }

    pub(crate) fn normalized_text(&self) -> String {
        self.normalized_text.clone()
    }

    pub(crate) fn serialized(&self) -> String {
        base64::engine::general_purpose::STANDARD.encode(&self.descriptor)
    }

    pub(crate) fn is_equivalent(&self, other: &Self, normalize: bool) -> bool {
        let mut pairs = self.file.messages().zip(other.file.messages());
        self.canonical_text == other.canonical_text
            && (normalize || pairs.all(|(own, other)| has_same_field_order(&own, &other)))
    }

    pub(crate) fn may_be_equivalent(&self, text: &str) -> bool {
        let messages = &self.file.file_descriptor_proto().message_type;
        let fields = messages.iter().flat_map(|message| message.field.iter().rev());
        // The text of a group has only the name of its type.
        let mut fields = fields.filter(|field| field.r#type() != Type::Group).take(MAX_SEARCHED_FIELD_NAMES);
        // An import stores its text as it was sent, which may be base64 or another release of `descriptor.proto`.
        fields.all(|field| text.contains(field.name()))
            || !text.contains('{')
            || self.file.package_name() == "google.protobuf"
    }

    pub(crate) fn incompatibilities(&self, writer: &Self) -> Vec<Incompatibility> {
        let found = compatibility::compare(&self.file, &writer.file);
        let unpruned =
            self.unpruned.as_deref().filter(|_| found.iter().any(|it| it.kind == "MESSAGE_REMOVED"));
        let file =
            unpruned.and_then(|set| DescriptorPool::decode(set).ok()?.get_file_by_name(self.file.name()));
        file.map_or(found, |file| compatibility::compare(&file, &writer.file))
    }

    pub(crate) fn record_name(&self, indexes: &[i32]) -> Option<String> {
        self.message_at(indexes).ok().map(|message| message.full_name().to_owned())
    }

    pub(crate) fn validate(&self, indexes: &[i32], payload: &[u8]) -> Result<(), RecordError> {
        // Validation keeps no values, and each step consumes input.
        self.validator.validate(&self.message_at(indexes)?, payload, Budget::new(u64::MAX))
    }

    pub(crate) fn decode(&self, indexes: &[i32], payload: &[u8]) -> Result<Value, RecordError> {
        let message = self.message_at(indexes)?;
        self.validator.validate(&message, payload, Budget::new(MAX_RECORD_VALUES))?;
        decode::decode(message, payload)
    }

    pub(crate) fn encode(
        &self,
        name: Option<&str>,
        value: &Value,
        source: Source,
    ) -> Result<(Vec<i32>, Vec<u8>), RecordError> {
        let message = name.map_or_else(|| self.message_at(&[0]), |name| self.message_named(name))?;
        let payload = encode::encode(&message, value, source)?;
        self.validator.validate(&message, &payload, Budget::new(MAX_RECORD_VALUES))?;
        // A descriptor's path alternates between field numbers of `descriptor.proto` and indexes.
        Ok((message.path().iter().copied().skip(1).step_by(2).collect(), payload))
    }

    /// Indexes count as in the descriptor, where the entry type of a map is a nested message. `[]` means `[0]`.
    fn message_at(&self, indexes: &[i32]) -> Result<MessageDescriptor, RecordError> {
        let (first, nested) = indexes.split_first().unwrap_or((&0, &[]));
        let find = || {
            let outer = self.file.messages().nth(usize::try_from(*first).ok()?)?;
            nested
                .iter()
                .try_fold(outer, |outer, index| outer.child_messages().nth(usize::try_from(*index).ok()?))
        };
        find()
            .ok_or_else(|| RecordError::new(format!("the schema has no message at the indexes {indexes:?}")))
    }

    /// Finds a message of the file by its full name, or by its name within the package.
    fn message_named(&self, name: &str) -> Result<MessageDescriptor, RecordError> {
        let file = &self.file;
        [name.to_owned(), names::join(file.package_name(), name)]
            .iter()
            .filter_map(|name| file.parent_pool().get_message_by_name(name))
            .find(|message| message.parent_file() == *file)
            .ok_or_else(|| {
                let names: Vec<String> =
                    file.messages().map(|message| message.full_name().to_owned()).collect();
                let (name, names) = (quoted(name), quoted(&names.join(", ")));
                RecordError::new(format!(
                    "the schema has no message {name}; its top-level messages are {names}"
                ))
            })
    }
}

/// Compares messages that have the same canonical text. Java clients print plain fields, then oneofs, then groups, so
/// only the order within each of these counts.
fn has_same_field_order(own: &MessageDescriptor, other: &MessageDescriptor) -> bool {
    let numbers = |message: &MessageDescriptor| {
        let mut fields: Vec<_> = message.descriptor_proto().field.iter().collect();
        fields.sort_by_key(|field| {
            (field.r#type() == Type::Group, field.oneof_index.filter(|_| !field.proto3_optional()))
        });
        fields.iter().map(|field| field.number()).collect::<Vec<_>>()
    };
    numbers(own) == numbers(other)
        && own.child_messages().all(|child| {
            let twin = other.parent_pool().get_message_by_name(child.full_name());
            twin.is_some_and(|twin| has_same_field_order(&child, &twin))
        })
}
