//! Converts a valid record to a [`Value`].
//!
//! Fields have their `.proto` names and are ordered by number. A field without presence (a proto3 scalar, a list or a
//! map) always appears; other fields appear only if they are set. Unknown fields are omitted.

use prost_reflect::{DynamicMessage, Kind, MapKey, MessageDescriptor, ReflectMessage as _, Value as Dynamic};

use super::validate::{SKIPS_PER_VALUE, too_many_values};
use super::{names, well_known};
use crate::budget::Budget;
use crate::error::RecordError;
use crate::limits::MAX_RECORD_VALUES;
use crate::value::Value;

/// A name of this many bytes takes as much memory as a value.
const NAME_BYTES_PER_VALUE: usize = 32;

pub(super) fn decode(message: MessageDescriptor, payload: &[u8]) -> Result<Value, RecordError> {
    let message =
        DynamicMessage::decode(message, payload).map_err(|error| RecordError::new(error.to_string()))?;
    Decoder { budget: Budget::new(MAX_RECORD_VALUES) }.message(&message)
}

/// Default values and names take no bytes in the record, so the output needs its own bound.
struct Decoder {
    budget: Budget,
}

impl Decoder {
    fn spend(&mut self, values: usize) -> Result<(), RecordError> {
        self.budget.spend(values as u64).map_err(|_| too_many_values())
    }

    fn name(&mut self, name: &str) -> Result<String, RecordError> {
        self.spend(name.len() / NAME_BYTES_PER_VALUE)?;
        Ok(name.to_owned())
    }

    fn message(&mut self, message: &DynamicMessage) -> Result<Value, RecordError> {
        let descriptor = message.descriptor();
        // Unset fields take no memory, but the time to skip them.
        self.spend(descriptor.fields().len() / SKIPS_PER_VALUE)?;
        let mut members = Vec::new();
        for field in
            descriptor.fields().filter(|field| !field.supports_presence() || message.has_field(field))
        {
            members.push((self.name(field.name())?, self.value(&message.get_field(&field), &field.kind())?));
        }
        for (extension, value) in message.extensions() {
            members.push((self.name(extension.json_name())?, self.value(value, &extension.kind())?));
        }
        Ok(well_known::simplify(&descriptor, members))
    }

    fn value(&mut self, value: &Dynamic, kind: &Kind) -> Result<Value, RecordError> {
        self.spend(1)?;
        Ok(match value {
            Dynamic::Bool(value) => Value::Bool(*value),
            Dynamic::I32(value) => Value::Int((*value).into()),
            Dynamic::I64(value) => Value::Int(*value),
            Dynamic::U32(value) => Value::Int((*value).into()),
            Dynamic::U64(value) => i64::try_from(*value).map_or(Value::UInt(*value), Value::Int),
            Dynamic::F32(value) => Value::Float((*value).into()),
            Dynamic::F64(value) => Value::Float(*value),
            Dynamic::String(text) => Value::String(text.clone()),
            Dynamic::Bytes(bytes) => Value::Bytes(bytes.to_vec()),
            Dynamic::EnumNumber(number) => {
                self.spend(names::alias_search_steps(kind) / SKIPS_PER_VALUE)?;
                match names::of_enum_value(kind, *number) {
                    Some(name) => Value::String(self.name(&name)?),
                    None => Value::Int((*number).into()),
                }
            }
            Dynamic::Message(message) => self.message(message)?,
            Dynamic::List(items) => {
                Value::List(items.iter().map(|item| self.value(item, kind)).collect::<Result<_, _>>()?)
            }
            Dynamic::Map(entries) => {
                let entry = kind.as_message().expect("the type of a map is its entry");
                let (key_kind, kind) =
                    (entry.map_entry_key_field().kind(), entry.map_entry_value_field().kind());
                let mut entries: Vec<_> = entries.iter().collect();
                entries.sort_by_key(|(key, _)| *key);
                let entries =
                    entries.into_iter().map(|(key, value)| Ok((key_value(key), self.value(value, &kind)?)));
                let entries: Vec<_> = entries.collect::<Result<_, RecordError>>()?;
                if key_kind == Kind::String {
                    Value::Object(entries.into_iter().map(|(key, value)| (key.key_text(), value)).collect())
                } else {
                    Value::Map(entries)
                }
            }
        })
    }
}

fn key_value(key: &MapKey) -> Value {
    match key {
        MapKey::Bool(key) => Value::Bool(*key),
        MapKey::I32(key) => Value::Int((*key).into()),
        MapKey::I64(key) => Value::Int(*key),
        MapKey::U32(key) => Value::Int((*key).into()),
        MapKey::U64(key) => i64::try_from(*key).map_or(Value::UInt(*key), Value::Int),
        MapKey::String(key) => Value::String(key.clone()),
    }
}
