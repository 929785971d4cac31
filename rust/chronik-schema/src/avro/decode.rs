//! Reads Avro's binary encoding.

use super::encode::Encoder;
use super::logical::Logical;
use super::model::{Body, Model, Primitive, Type};
use crate::budget::Budget;
use crate::error::RecordError;
use crate::limits::{
    AVRO_TEXT_BYTES_PER_VALUE, MAX_AVRO_EXTRA_VALUES, MAX_AVRO_VALUES_PER_BYTE, MAX_RECORD_DEPTH,
    MAX_RECORD_VALUES,
};
use crate::value::{Source, Value};
use crate::varint;

type Result<T> = std::result::Result<T, RecordError>;

/// Reads a whole payload. Without `BUILD` this only validates: it allocates nothing, and the value has no meaning.
/// With a `destination`, the values of unions are named where that is necessary to encode them again.
pub(super) fn read<const BUILD: bool>(
    model: &Model,
    root: &Type,
    payload: &[u8],
    destination: Option<Source>,
) -> Result<Value> {
    let mut decoder = Decoder::<BUILD>::new(model, payload);
    decoder.encoder = destination.map(|source| Encoder::new(model, source));
    let value = match root {
        // Confluent's serializers write top-level bytes without their length.
        Type::Primitive(Primitive::Bytes, logical) => decoder.read_bytes(payload.len(), *logical)?,
        _ => decoder.read_value(root, 0)?,
    };
    decoder.finish(value)
}

/// Reads a payload that consists of `count` values.
pub(super) fn read_sequence(model: &Model, root: &Type, payload: &[u8], count: usize) -> Result<Value> {
    let mut decoder = Decoder::<true>::new(model, payload);
    let read_item = |index| decoder.read_value(root, 0).map_err(|error| error.in_item(index));
    let items = (0..count).map(read_item).collect::<Result<_>>()?;
    decoder.finish(Value::List(items))
}

pub(super) struct Decoder<'a, const BUILD: bool> {
    model: &'a Model,
    input: &'a [u8],
    /// Keeps the time linear in the size of the payload.
    work: Budget,
    /// Bounds the size of the result.
    memory: Budget,
    /// Tells which values of unions need the name of their branch.
    encoder: Option<Encoder<'a>>,
}

impl<'a, const BUILD: bool> Decoder<'a, BUILD> {
    pub(super) fn new(model: &'a Model, input: &'a [u8]) -> Self {
        let work = Budget::new(MAX_AVRO_EXTRA_VALUES + MAX_AVRO_VALUES_PER_BYTE * input.len() as u64);
        Self { model, input, work, memory: Budget::new(MAX_RECORD_VALUES), encoder: None }
    }

    pub(super) fn is_at_end(&self) -> bool {
        self.input.is_empty()
    }

    fn finish(self, value: Value) -> Result<Value> {
        match self.input.len() {
            0 => Ok(value),
            extra => Err(RecordError::new(format!(
                "{extra} bytes remain after the end of the value; the data may have been written with another schema"
            ))),
        }
    }

    fn read_value(&mut self, ty: &Type, depth: usize) -> Result<Value> {
        self.work.spend(1).map_err(|_| {
            RecordError::new(format!(
                "the record has more than {MAX_AVRO_VALUES_PER_BYTE} values per byte, such as a long array of nulls"
            ))
        })?;
        if depth > MAX_RECORD_DEPTH {
            return Err(RecordError::new(format!(
                "the record is nested more than {MAX_RECORD_DEPTH} levels deep"
            )));
        }
        let Type::Union(branches) = ty else { return self.read_branch(ty, depth) };
        let index = self.read_index(branches.len(), "union")?;
        let value = self.read_branch(&branches[index], depth)?;
        if BUILD && self.encoder.as_mut().is_some_and(|encoder| encoder.needs_name(branches, index, &value)) {
            let model = self.model;
            return Ok(Value::Named(
                self.copy_name(model.name_of(&branches[index]))?.into(),
                Box::new(value),
            ));
        }
        Ok(value)
    }

    /// Reads a type that is not a union.
    fn read_branch(&mut self, ty: &Type, depth: usize) -> Result<Value> {
        self.reserve(1)?;
        match ty {
            Type::Primitive(primitive, logical) => self.read_primitive(*primitive, *logical),
            Type::Array(ty) => self.read_array(ty, depth + 1),
            Type::Map(ty) => self.read_map(ty, depth + 1),
            Type::Named(index) => self.read_named(&self.model.definition(*index).body, depth + 1),
            Type::Union(_) => unreachable!("the parser rejects a union in a union"),
        }
    }

    fn read_primitive(&mut self, primitive: Primitive, logical: Option<Logical>) -> Result<Value> {
        let stored = match primitive {
            Primitive::Null => Value::Null,
            Primitive::Boolean => match self.take_array()? {
                [byte @ (0 | 1)] => Value::Bool(byte == 1),
                [byte] => return Err(RecordError::new(format!("invalid boolean {byte}; expected 0 or 1"))),
            },
            Primitive::Int => match self.read_long()? {
                number if i32::try_from(number).is_ok() => Value::Int(number),
                number => return Err(RecordError::new(format!("{number} is out of range for an int"))),
            },
            Primitive::Long => Value::Int(self.read_long()?),
            Primitive::Float => Value::Float(f64::from(f32::from_le_bytes(self.take_array()?))),
            Primitive::Double => Value::Float(f64::from_le_bytes(self.take_array()?)),
            Primitive::Bytes => {
                return self.read_length().and_then(|length| self.read_bytes(length, logical));
            }
            Primitive::String => {
                let text = self.read_string()?;
                if BUILD { Value::String(text.to_owned()) } else { Value::Null }
            }
        };
        self.convert(stored, logical)
    }

    fn read_named(&mut self, body: &Body, depth: usize) -> Result<Value> {
        match body {
            Body::Record(fields) => {
                let mut members = Vec::new();
                if BUILD {
                    members.reserve_exact(fields.len());
                }
                for (name, field) in fields {
                    let value = self.read_value(&field.ty, depth).map_err(|error| error.in_field(name))?;
                    if BUILD {
                        members.push((self.copy_name(name)?, value));
                    }
                }
                Ok(Value::Object(members))
            }
            Body::Enum { symbols, .. } => {
                let index = self.read_index(symbols.len(), "enum")?;
                Ok(if BUILD { Value::String(self.copy_name(&symbols[index])?) } else { Value::Null })
            }
            Body::Fixed { size, logical } => self.read_bytes(*size, *logical),
        }
    }

    fn read_array(&mut self, ty: &Type, depth: usize) -> Result<Value> {
        let mut items = Vec::new();
        self.read_blocks(|decoder, index| {
            let item = decoder.read_value(ty, depth).map_err(|error| error.in_item(index))?;
            if BUILD {
                items.push(item);
            }
            Ok(())
        })?;
        Ok(Value::List(items))
    }

    fn read_map(&mut self, ty: &Type, depth: usize) -> Result<Value> {
        let mut members = Vec::new();
        self.read_blocks(|decoder, _| {
            let key = decoder.read_string()?;
            let value = decoder.read_value(ty, depth).map_err(|error| error.in_field(key))?;
            if BUILD {
                members.push((key.to_owned(), value));
            }
            Ok(())
        })?;
        Ok(Value::Object(members))
    }

    /// Calls `read_item` with the index of each item of an array or map. Nothing is allocated from a block's count.
    pub(super) fn read_blocks(
        &mut self,
        mut read_item: impl FnMut(&mut Self, usize) -> Result<()>,
    ) -> Result<()> {
        let mut index = 0;
        loop {
            let count = self.read_long()?;
            if count == 0 {
                return Ok(());
            }
            // A negative count is followed by the size of the block, which lets other readers skip it.
            if count < 0 {
                self.read_length()?;
            }
            for _ in 0..count.unsigned_abs() {
                read_item(self, index)?;
                index += 1;
            }
        }
    }

    fn read_bytes(&mut self, length: usize, logical: Option<Logical>) -> Result<Value> {
        let bytes = self.take(length)?;
        if BUILD { self.convert(Value::Bytes(bytes.to_vec()), logical) } else { Ok(Value::Null) }
    }

    pub(super) fn read_length_prefixed(&mut self) -> Result<&'a [u8]> {
        self.read_length().and_then(|length| self.take(length))
    }

    fn read_string(&mut self) -> Result<&'a str> {
        std::str::from_utf8(self.read_length_prefixed()?)
            .map_err(|_| RecordError::new("the string is not valid UTF-8"))
    }

    fn read_index(&mut self, count: usize, kind: &str) -> Result<usize> {
        let index = self.read_long()?;
        (usize::try_from(index).ok().filter(|index| *index < count)).ok_or_else(|| {
            RecordError::new(format!("invalid {kind} index {index}; the {kind} has {count} members"))
        })
    }

    pub(super) fn read_length(&mut self) -> Result<usize> {
        let length = self.read_long()?;
        usize::try_from(length).map_err(|_| RecordError::new(format!("invalid length {length}")))
    }

    fn read_long(&mut self) -> Result<i64> {
        varint::read(&mut self.input).ok_or_else(|| match self.input.len() {
            ..10 => RecordError::new("the data ends before the value is complete"),
            _ => RecordError::new("an integer has more than 64 bits"),
        })
    }

    pub(super) fn take(&mut self, length: usize) -> Result<&'a [u8]> {
        let remaining = self.input.len();
        self.input.split_off(..length).ok_or_else(|| {
            RecordError::new(format!(
                "the data ends before the value is complete: {remaining} of {length} bytes"
            ))
        })
    }

    fn take_array<const N: usize>(&mut self) -> Result<[u8; N]> {
        Ok(self.take(N)?.try_into().expect("the slice has N bytes"))
    }

    fn convert(&mut self, stored: Value, logical: Option<Logical>) -> Result<Value> {
        let Some(logical) = logical.filter(|_| BUILD) else { return Ok(stored) };
        if let Logical::Decimal { scale, .. } = logical {
            self.reserve(scale / AVRO_TEXT_BYTES_PER_VALUE)?;
        }
        Ok(logical.decode(&stored).unwrap_or(stored))
    }

    fn copy_name(&mut self, name: &str) -> Result<String> {
        self.reserve(name.len() / AVRO_TEXT_BYTES_PER_VALUE).map(|()| name.to_owned())
    }

    fn reserve(&mut self, values: usize) -> Result<()> {
        if BUILD && self.memory.spend(values as u64).is_err() {
            return Err(RecordError::new(format!(
                "the record is too large to decode: over {MAX_RECORD_VALUES} values"
            )));
        }
        Ok(())
    }
}
