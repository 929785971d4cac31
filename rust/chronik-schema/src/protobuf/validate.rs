//! Checks the wire format of a record against a message type without building its values.
//!
//! Unknown fields are skipped, as every Protobuf parser does. A known field with the wrong wire type is an error.

use std::collections::{BTreeSet, HashMap};

use prost::encoding::{DecodeContext, WireType, decode_key, decode_varint, skip_field};
use prost_reflect::{DescriptorPool, Kind, MessageDescriptor};

use super::names;
use crate::budget::Budget;
use crate::error::RecordError;
use crate::limits::{MAX_RECORD_DEPTH, MAX_RECORD_VALUES};

/// Passing over this many declarations takes about as long as decoding one value.
pub(super) const SKIPS_PER_VALUE: usize = 16;

#[derive(Debug)]
pub(super) struct Validator {
    /// The sorted numbers of the required fields of each message that has any.
    required: HashMap<String, Vec<u32>>,
}

impl Validator {
    pub(super) fn new(pool: &DescriptorPool) -> Self {
        let required = pool.all_messages().filter_map(|message| {
            let numbers: Vec<u32> =
                message.fields().filter(|field| field.is_required()).map(|field| field.number()).collect();
            (!numbers.is_empty()).then(|| (message.full_name().to_owned(), numbers))
        });
        Self { required: required.collect() }
    }

    /// Each value takes a step from `budget`.
    pub(super) fn validate(
        &self,
        message: &MessageDescriptor,
        mut payload: &[u8],
        budget: Budget,
    ) -> Result<(), RecordError> {
        Walk { required: &self.required, budget, depth: 0 }.message(message, &mut payload, None)
    }
}

pub(super) fn too_deep() -> RecordError {
    RecordError::new(format!("messages are nested more than {MAX_RECORD_DEPTH} levels deep"))
}

pub(super) fn too_many_values() -> RecordError {
    RecordError::new(format!("the record has more than {MAX_RECORD_VALUES} values"))
}

/// What validation needs to know of a field or an extension.
struct Field {
    number: u32,
    kind: Kind,
    is_group: bool,
    is_repeated: bool,
}

struct Walk<'a> {
    required: &'a HashMap<String, Vec<u32>>,
    budget: Budget,
    depth: usize,
}

impl Walk<'_> {
    /// Reads to the end of `input`, or to the end tag of the group with the number `group`.
    fn message(
        &mut self,
        message: &MessageDescriptor,
        input: &mut &[u8],
        group: Option<u32>,
    ) -> Result<(), RecordError> {
        if self.depth >= MAX_RECORD_DEPTH {
            return Err(too_deep());
        }
        self.depth += 1;
        let start = *input;
        let mut present = BTreeSet::new();
        while !input.is_empty() || group.is_some() {
            let offset = start.len() - input.len();
            let (number, wire_type) = decode_key(input).map_err(|_| {
                RecordError::new(format!(
                    "invalid or missing field tag at byte {offset} of {}",
                    message.full_name()
                ))
            })?;
            if wire_type == WireType::EndGroup && group == Some(number) {
                break;
            }
            if let Some(known) = message.get_field(number) {
                let is_repeated = known.is_list() || known.is_map();
                let field = Field { number, kind: known.kind(), is_group: known.is_group(), is_repeated };
                if known.is_required() {
                    present.insert(number);
                }
                // The decoder clears the other fields of a oneof each time it sets one.
                self.spend(
                    known.containing_oneof().map_or(0, |oneof| oneof.fields().len() / SKIPS_PER_VALUE),
                )?;
                self.field(&field, wire_type, input).map_err(|error| {
                    let is_item = is_repeated && !is_packed(&field, wire_type);
                    let error =
                        if is_item { error.in_item(occurrences(&start[..offset], number)) } else { error };
                    error.in_field(known.name())
                })?;
            } else if let Some(known) = message.get_extension(number) {
                let is_repeated = known.is_list() || known.is_map();
                let field = Field { number, kind: known.kind(), is_group: known.is_group(), is_repeated };
                self.field(&field, wire_type, input).map_err(|error| error.in_field(known.full_name()))?;
            } else {
                self.spend(1)?;
                skip_field(wire_type, number, input, DecodeContext::default()).map_err(|_| {
                    RecordError::new(format!(
                        "unknown field {number} of {} is truncated or malformed",
                        message.full_name()
                    ))
                })?;
            }
        }
        self.depth -= 1;
        let mut required = self.required.get(message.full_name()).into_iter().flatten();
        match required.find(|number| !present.contains(number)).and_then(|number| message.get_field(*number))
        {
            Some(missing) => Err(RecordError::new("the required field is missing").in_field(missing.name())),
            None => Ok(()),
        }
    }

    fn spend(&mut self, values: usize) -> Result<(), RecordError> {
        self.budget.spend(values as u64).map_err(|_| too_many_values())
    }

    fn field(&mut self, field: &Field, wire_type: WireType, input: &mut &[u8]) -> Result<(), RecordError> {
        if is_packed(field, wire_type) {
            let mut items = delimited(input)?;
            let mut index = 0;
            while !items.is_empty() {
                self.value(field, &mut items).map_err(|error| error.in_item(index))?;
                index += 1;
            }
            return Ok(());
        }
        let expected = if field.is_group { WireType::StartGroup } else { field.kind.wire_type() };
        if wire_type != expected {
            let (name, expected, found) =
                (names::of_kind(&field.kind), describe(expected), describe(wire_type));
            return Err(RecordError::new(format!(
                "expected {name} with wire type {expected}, found wire type {found}"
            )));
        }
        self.value(field, input)
    }

    fn value(&mut self, field: &Field, input: &mut &[u8]) -> Result<(), RecordError> {
        self.spend(1)?;
        match &field.kind {
            Kind::Message(message) if field.is_group => self.message(message, input, Some(field.number)),
            Kind::Message(message) => self.message(message, &mut delimited(input)?, None),
            Kind::String => std::str::from_utf8(delimited(input)?).map(drop).map_err(|error| {
                RecordError::new(format!("the string is not valid UTF-8 at byte {}", error.valid_up_to()))
            }),
            Kind::Bytes => delimited(input).map(drop),
            Kind::Float | Kind::Fixed32 | Kind::Sfixed32 => take(input, 4).map(drop),
            Kind::Double | Kind::Fixed64 | Kind::Sfixed64 => take(input, 8).map(drop),
            _ => varint(input).map(drop),
        }
    }
}

/// Parsers accept repeated numbers both packed and unpacked, whatever the schema declares.
fn is_packed(field: &Field, wire_type: WireType) -> bool {
    field.is_repeated
        && wire_type == WireType::LengthDelimited
        && field.kind.wire_type() != WireType::LengthDelimited
}

/// How often a field occurs in the valid start of a message.
fn occurrences(mut input: &[u8], wanted: u32) -> usize {
    let numbers = std::iter::from_fn(|| {
        let (number, wire_type) = decode_key(&mut input).ok()?;
        skip_field(wire_type, number, &mut input, DecodeContext::default()).ok().map(|()| number)
    });
    numbers.filter(|number| *number == wanted).count()
}

fn varint(input: &mut &[u8]) -> Result<u64, RecordError> {
    decode_varint(input).map_err(|_| RecordError::new("the varint is truncated or longer than 64 bits"))
}

fn delimited<'a>(input: &mut &'a [u8]) -> Result<&'a [u8], RecordError> {
    let length = varint(input)?;
    take(input, length)
}

fn take<'a>(input: &mut &'a [u8], length: u64) -> Result<&'a [u8], RecordError> {
    let (value, rest) = (usize::try_from(length).ok().and_then(|length| input.split_at_checked(length)))
        .ok_or_else(|| {
            RecordError::new(format!("the value has {length} bytes, but only {} remain", input.len()))
        })?;
    *input = rest;
    Ok(value)
}

/// The names that the specification of the encoding uses.
fn describe(wire_type: WireType) -> &'static str {
    match wire_type {
        WireType::Varint => "VARINT",
        WireType::SixtyFourBit => "I64",
        WireType::LengthDelimited => "LEN",
        WireType::StartGroup => "SGROUP",
        WireType::EndGroup => "EGROUP",
        WireType::ThirtyTwoBit => "I32",
    }
}
