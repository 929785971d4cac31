//! Encodes a [`Value`] as a record. It accepts what decoding returns, and the forms of Protobuf's JSON mapping: JSON
//! names, numbers as strings, and bytes in base64 if the value comes from JSON.
//!
//! The encoder of `prost-reflect` writes maps in random order. This one keeps the order given, so that equal keys of
//! records are equal bytes.

use std::collections::{BTreeMap, HashMap, HashSet};

use base64::Engine as _;
use prost::encoding::{WireType, encode_key, encode_varint};
use prost_reflect::{ExtensionDescriptor, FieldDescriptor, Kind, MessageDescriptor};

use super::validate::too_deep;
use super::{names, well_known};
use crate::error::{RecordError, quoted};
use crate::limits::MAX_RECORD_DEPTH;
use crate::value::{Source, Value, number};

pub(super) fn encode(
    message: &MessageDescriptor,
    value: &Value,
    source: Source,
) -> Result<Vec<u8>, RecordError> {
    encode_message(message, value, Context { source, depth: 0 })
}

#[derive(Clone, Copy)]
struct Context {
    source: Source,
    depth: usize,
}

impl Context {
    fn nested(self) -> Self {
        Self { depth: self.depth + 1, ..self }
    }
}

/// What encoding needs to know of a field or an extension.
struct Field {
    number: u32,
    kind: Kind,
    is_group: bool,
    is_list: bool,
    is_map: bool,
    is_packed: bool,
    /// Whether the default value is omitted, as for a proto3 scalar without `optional`.
    omits_default: bool,
}

macro_rules! field_from {
    ($($descriptor:ty),*) => {$(
        impl From<&$descriptor> for Field {
            fn from(field: &$descriptor) -> Self {
                Self {
                    number: field.number(),
                    kind: field.kind(),
                    is_group: field.is_group(),
                    is_list: field.is_list(),
                    is_map: field.is_map(),
                    // `is_packed()` alone misses the option if the file was parsed from text.
                    is_packed: (field.field_descriptor_proto().options.as_ref())
                        .and_then(|options| options.packed)
                        .map_or(field.is_packed(), |packed| packed && field.is_list() && is_number(&field.kind())),
                    omits_default: !field.supports_presence() && !field.is_list(),
                }
            }
        }
    )*};
}
field_from!(FieldDescriptor, ExtensionDescriptor);

fn is_number(kind: &Kind) -> bool {
    kind.wire_type() != WireType::LengthDelimited
}

fn mismatch(expected: &str, value: &Value) -> RecordError {
    RecordError::new(format!("expected {expected}, found {}", value.describe()))
}

fn encode_message(
    message: &MessageDescriptor,
    value: &Value,
    context: Context,
) -> Result<Vec<u8>, RecordError> {
    if context.depth >= MAX_RECORD_DEPTH {
        return Err(too_deep());
    }
    if let Value::Member(name, inner) = value {
        return encode_message(message, inner, context).or_else(|error| match inner.as_str() {
            Some(_) => Err(error),
            None => encode_message(message, &Value::String(name.to_string()), context),
        });
    }
    let mut storage = Vec::new();
    let members = (well_known::expand(message, value, &mut storage))
        .ok_or_else(|| mismatch(message.full_name(), value))?;
    let mut encoded = BTreeMap::new();
    let mut oneofs = HashMap::new();
    for (name, value) in members {
        let member = message.get_field_by_name(name).or_else(|| message.get_field_by_json_name(name));
        let field = (member.as_ref().map(Field::from))
            .or_else(|| message.get_extension_by_json_name(name).as_ref().map(Field::from))
            .ok_or_else(|| {
                RecordError::new(format!("{} has no such field", message.full_name())).in_field(name)
            })?;
        // Null leaves a field unset, except where it is a value of its type.
        if *value == Value::Null && (field.is_list || !well_known::accepts_null(&field.kind)) {
            continue;
        }
        if let Some(oneof) = member.and_then(|member| member.containing_oneof())
            && let Some(other) = oneofs.insert(oneof.name().to_owned(), name)
        {
            let message = format!(
                "oneof {} is already set by {}; set only one of its fields",
                oneof.name(),
                quoted(other)
            );
            return Err(RecordError::new(message).in_field(name));
        }
        let bytes = field.encode(value, context).map_err(|error| error.in_field(name))?;
        if encoded.insert(field.number, bytes).is_some() {
            return Err(RecordError::new("the field is given twice").in_field(name));
        }
    }
    Ok(encoded.into_values().flatten().collect())
}

impl Field {
    fn encode(&self, value: &Value, context: Context) -> Result<Vec<u8>, RecordError> {
        let mut output = Vec::new();
        match (value, &self.kind) {
            (Value::Object(members), Kind::Message(entry)) if self.is_map => {
                let has_bool_keys = entry.map_entry_key_field().kind() == Kind::Bool;
                let entries = members.iter().map(|(name, value)| match name.parse() {
                    Ok(key) if has_bool_keys => (Value::Bool(key), value),
                    _ => (Value::String(name.clone()), value),
                });
                self.write_map(entry, entries, context, &mut output)?;
            }
            (Value::Map(entries), Kind::Message(entry)) if self.is_map => {
                self.write_map(
                    entry,
                    entries.iter().map(|(key, value)| (key.clone(), value)),
                    context,
                    &mut output,
                )?;
            }
            _ if self.is_map => return Err(mismatch("an object", value)),
            (Value::List(items), _) if self.is_packed => {
                let mut packed = Vec::new();
                for (index, item) in items.iter().enumerate() {
                    packed.extend(self.content(item, context).map_err(|error| error.in_item(index))?);
                }
                if !packed.is_empty() {
                    self.write_delimited(&packed, &mut output);
                }
            }
            (Value::List(items), _) if self.is_list => {
                for (index, item) in items.iter().enumerate() {
                    self.write(item, context, &mut output).map_err(|error| error.in_item(index))?;
                }
            }
            _ if self.is_list => return Err(mismatch("a list", value)),
            _ => self.write(value, context, &mut output)?,
        }
        Ok(output)
    }

    fn write_map<'a>(
        &self,
        entry: &MessageDescriptor,
        entries: impl Iterator<Item = (Value, &'a Value)>,
        context: Context,
        output: &mut Vec<u8>,
    ) -> Result<(), RecordError> {
        let [key_field, value_field] = [entry.map_entry_key_field(), entry.map_entry_value_field()]
            .map(|field| Self { omits_default: false, ..Self::from(&field) });
        let mut keys = HashSet::new();
        for (key, value) in entries {
            let (mut entry, locate) = (Vec::new(), |error: RecordError| error.in_field(&key.key_text()));
            key_field.write(&key, context.nested(), &mut entry).map_err(locate)?;
            if !keys.insert(entry.clone()) {
                return Err(locate(RecordError::new("the key is given twice")));
            }
            value_field.write(value, context.nested(), &mut entry).map_err(locate)?;
            self.write_delimited(&entry, output);
        }
        Ok(())
    }

    /// Writes one value with its tag.
    fn write(&self, value: &Value, context: Context, output: &mut Vec<u8>) -> Result<(), RecordError> {
        let content = self.content(value, context)?;
        match self.kind.wire_type() {
            _ if self.is_group => {
                encode_key(self.number, WireType::StartGroup, output);
                output.extend(content);
                encode_key(self.number, WireType::EndGroup, output);
            }
            WireType::LengthDelimited if self.omits_default && content.is_empty() => {}
            WireType::LengthDelimited => self.write_delimited(&content, output),
            _ if self.omits_default && content.iter().all(|byte| *byte == 0) => {}
            wire_type => {
                encode_key(self.number, wire_type, output);
                output.extend(content);
            }
        }
        Ok(())
    }

    fn write_delimited(&self, content: &[u8], output: &mut Vec<u8>) {
        encode_key(self.number, WireType::LengthDelimited, output);
        encode_varint(content.len() as u64, output);
        output.extend_from_slice(content);
    }

    /// One value without its tag and length.
    fn content(&self, value: &Value, context: Context) -> Result<Vec<u8>, RecordError> {
        match &self.kind {
            Kind::Message(message) => encode_message(message, value, context.nested()),
            kind => scalar(kind, value, context.source).ok_or_else(|| {
                let hint = match (kind, context.source) {
                    (Kind::Bytes, Source::Json) => " or a base64 string",
                    (Kind::Bytes, Source::Program) if value.as_str().is_some() => " (encode the text first)",
                    (Kind::Float | Kind::Double, _)
                        if number::to_float(value, false, Source::Json).is_some() =>
                    {
                        " (which cannot hold this number exactly)"
                    }
                    _ => "",
                };
                mismatch(&[names::of_kind(kind), hint].concat(), value)
            }),
        }
    }
}

fn scalar(kind: &Kind, value: &Value, source: Source) -> Option<Vec<u8>> {
    Some(match (kind, value) {
        (_, Value::Member(name, inner)) => {
            let by_name = || scalar(kind, &Value::String(name.to_string()), source);
            match (kind, inner.as_str()) {
                // The numbers of a program's enumeration need not be those of the schema.
                (Kind::Enum(_), text) => {
                    by_name().or_else(|| text.and_then(|_| scalar(kind, inner, source)))?
                }
                (_, Some(_)) => scalar(kind, inner, source)?,
                (_, None) => scalar(kind, inner, source).or_else(by_name)?,
            }
        }
        (Kind::Bool, Value::Bool(value)) => vec![u8::from(*value)],
        (Kind::String, Value::String(text)) => text.clone().into_bytes(),
        (Kind::String, _) => value.logical_text()?.into_bytes(),
        (Kind::Bytes, Value::Bytes(bytes)) => bytes.clone(),
        (Kind::Bytes, Value::String(text)) if source == Source::Json => {
            base64::engine::general_purpose::STANDARD.decode(text).ok()?
        }
        (Kind::Enum(_), Value::Null) if well_known::accepts_null(kind) => vec![0],
        (Kind::Enum(enumeration), Value::String(name)) => {
            signed(enumeration.get_value_by_name(name)?.number().into())
        }
        (Kind::Enum(_) | Kind::Int32, _) => signed(integer::<i32>(value)?.into()),
        (Kind::Int64, _) => signed(integer(value)?),
        (Kind::Uint32, _) => varint(integer::<u32>(value)?.into()),
        (Kind::Uint64, _) => varint(integer(value)?),
        (Kind::Sint32, _) => zigzag(integer::<i32>(value)?.into()),
        (Kind::Sint64, _) => zigzag(integer(value)?),
        (Kind::Fixed32, _) => integer::<u32>(value)?.to_le_bytes().into(),
        (Kind::Fixed64, _) => integer::<u64>(value)?.to_le_bytes().into(),
        (Kind::Sfixed32, _) => integer::<i32>(value)?.to_le_bytes().into(),
        (Kind::Sfixed64, _) => integer::<i64>(value)?.to_le_bytes().into(),
        (Kind::Double, _) => number::to_float(value, false, source)?.to_le_bytes().into(),
        (Kind::Float, _) => (number::to_float(value, true, source)? as f32).to_le_bytes().into(),
        _ => return None,
    })
}

fn integer<T: TryFrom<i128>>(value: &Value) -> Option<T> {
    let number: i128 = match value {
        Value::Int(number) => (*number).into(),
        Value::UInt(number) => (*number).into(),
        Value::String(text) => text.parse().ok()?,
        _ => return None,
    };
    number.try_into().ok()
}

fn varint(number: u64) -> Vec<u8> {
    let mut bytes = Vec::new();
    encode_varint(number, &mut bytes);
    bytes
}

fn signed(number: i64) -> Vec<u8> {
    varint(number as u64)
}

fn zigzag(number: i64) -> Vec<u8> {
    signed((number << 1) ^ (number >> 63))
}
