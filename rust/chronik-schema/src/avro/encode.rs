//! Writes a [`Value`] in Avro's binary encoding.
//!
//! Besides the values that the decoder produces, the encoder accepts their JSON forms: ISO 8601 text for dates and
//! times, base64 for bytes if the value comes from JSON, and so on.
//! Unless a value names its branch of a union, the encoder tries the branches
//! in the order of their [`Fit`] and keeps the first that succeeds.

use std::borrow::Cow;

use base64::Engine as _;
use indexmap::IndexMap;

use super::logical::{Logical, Unit};
use super::model::{Body, Field, Model, Primitive, Type, abbreviated};
use super::{decimal, names};
use crate::budget::Budget;
use crate::error::{RecordError, quoted};
use crate::limits::{AVRO_TEXT_BYTES_PER_VALUE, MAX_RECORD_DEPTH, MAX_RECORD_VALUES};
use crate::value::{Source, Value, number};
use crate::varint;

type Result<T> = std::result::Result<T, RecordError>;

pub(super) fn write(model: &Model, root: &Type, value: &Value, source: Source) -> Result<Vec<u8>> {
    let mut encoder = Encoder::new(model, source);
    match root {
        // Confluent's serializers write top-level bytes without their length.
        Type::Primitive(Primitive::Bytes, logical) => {
            let value =
                if let Value::Named(_, inner) | Value::Member(_, inner) = value { inner } else { value };
            encoder
                .bytes_of(value, *logical, None)
                .map(Cow::into_owned)
                .ok_or_else(|| encoder.mismatch(root, value))
        }
        _ => encoder.write_value(root, value, 0).map(|()| encoder.output),
    }
}

/// How well a branch of a union suits a value, best first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Fit {
    /// The decoder produces this kind of value for the branch.
    Exact,
    /// A record or map for an object: the keys that are not fields, then the fields that are not keys.
    Object { unknown: usize, missing: usize },
    /// The value has another type of the same kind, or is the text of a logical type.
    Converted,
    /// The value becomes another kind of number, or its text is taken as base64.
    LastResort,
}

/// The index of a branch, with the value to write into it.
type Candidate<'v> = (Fit, usize, &'v Value);

pub(super) struct Encoder<'a> {
    model: &'a Model,
    source: Source,
    output: Vec<u8>,
    /// Bounds the expansion of defaults and the search among the branches of nested unions.
    budget: Budget,
    /// Whether the value is a default from the schema, in which bytes are strings of code points up to 255.
    in_default: bool,
    /// The number of floats and times in the output that have lost precision.
    roundings: usize,
}

impl<'a> Encoder<'a> {
    pub(super) fn new(model: &'a Model, source: Source) -> Self {
        let budget = Budget::new(MAX_RECORD_VALUES);
        Self { model, source, output: Vec::new(), budget, in_default: false, roundings: 0 }
    }

    /// Whether a decoded value of the branch `index` would be written into another one. Two plain types of number count
    /// as the same branch. All calls share one budget, after which every value that has a choice needs its name.
    pub(super) fn needs_name(&mut self, branches: &[Type], index: usize, value: &Value) -> bool {
        use Primitive::{Double, Float, Int, Long, Null};

        let is_null = |ty: &Type| matches!(ty, Type::Primitive(Null, _));
        if *value == Value::Null
            || (branches.len() <= 2 && (branches.len() == 1 || branches.iter().any(is_null)))
        {
            return false;
        }
        let is_number =
            |index: usize| matches!(branches[index], Type::Primitive(Int | Long | Float | Double, None));
        let chosen = self.branch_of(branches, value);
        !chosen.is_some_and(|chosen| chosen == index || (is_number(chosen) && is_number(index)))
    }

    fn branch_of(&mut self, branches: &[Type], value: &Value) -> Option<usize> {
        self.spend(branches.len()).ok()?;
        self.output.clear();
        let reread;
        let value = if self.source == Source::Json {
            let text = value.to_json();
            self.spend(text.len() / AVRO_TEXT_BYTES_PER_VALUE).ok()?;
            reread = Value::from_json_record(&text).ok()?;
            &reread
        } else {
            value
        };
        let candidates = self.candidates(branches, value).ok()?;
        if let [(_, only, _)] = candidates[..] {
            return Some(only);
        }
        self.write_best(branches, candidates, 0).ok().flatten()
    }

    fn spend(&mut self, steps: usize) -> Result<()> {
        (self.budget.spend(steps as u64)).map_err(|_| {
            RecordError::new(format!("the record is too large to encode: over {MAX_RECORD_VALUES} values"))
        })
    }

    fn mismatch(&self, ty: &Type, value: &Value) -> RecordError {
        let mut expected = self.model.describe(ty);
        let body = if let Type::Named(index) = ty { Some(&self.model.definition(*index).body) } else { None };
        match (ty, body) {
            (_, Some(Body::Enum { symbols, .. })) => {
                expected += &format!(" ({})", abbreviated(symbols.iter().map(String::as_str)));
            }
            (_, Some(Body::Fixed { logical: Some(logical), .. })) => {
                expected += &format!(" ({})", logical.describe())
            }
            (_, Some(Body::Fixed { .. })) | (Type::Primitive(Primitive::Bytes, None), _) => {
                match (self.source, value) {
                    (Source::Json, _) => expected += " (base64 in JSON)",
                    (Source::Program, Value::String(_)) => expected += " (encode the text first)",
                    (Source::Program, _) => {}
                }
            }
            (Type::Primitive(Primitive::Float | Primitive::Double, _), _)
                if number::to_float(value, false, Source::Json).is_some() =>
            {
                expected += " (which cannot hold this number exactly)";
            }
            _ => {}
        }
        let origin = if self.in_default { " as the schema's default" } else { "" };
        RecordError::new(format!("expected {expected}, found {}{origin}", value.describe()))
    }

    fn write_value(&mut self, ty: &Type, value: &Value, depth: usize) -> Result<()> {
        self.spend(1 + value.as_str().map_or(0, |text| text.len() / AVRO_TEXT_BYTES_PER_VALUE))?;
        if depth > MAX_RECORD_DEPTH {
            return Err(RecordError::new(format!(
                "the record is nested more than {MAX_RECORD_DEPTH} levels deep"
            )));
        }
        let written = match (ty, value) {
            (_, Value::Member(name, inner)) => return self.write_member(ty, name, inner, depth),
            (Type::Union(branches), _) => return self.write_union(ty, branches, value, depth),
            (_, Value::Named(_, inner)) => return self.write_value(ty, inner, depth),
            (Type::Primitive(primitive, logical), _) => {
                self.roundings += usize::from(is_rounded(*primitive, *logical, value));
                self.write_primitive(*primitive, *logical, value)
            }
            (Type::Array(ty), Value::List(items)) => {
                return self.write_block(items, |encoder, index, item| {
                    encoder.write_value(ty, item, depth + 1).map_err(|error| error.in_item(index))
                });
            }
            (Type::Map(ty), Value::Object(members)) => {
                return self.write_block(members, |encoder, _, (key, value)| {
                    encoder.spend(key.len() / AVRO_TEXT_BYTES_PER_VALUE)?;
                    encoder.write_with_length(key.as_bytes());
                    encoder.write_value(ty, value, depth + 1).map_err(|error| error.in_field(key))
                });
            }
            (Type::Named(index), _) => match (&self.model.definition(*index).body, value) {
                (Body::Record(fields), Value::Object(members)) => {
                    return self.write_record(self.model.full_name(*index), fields, members, depth + 1);
                }
                (Body::Enum { symbols, .. }, Value::String(symbol)) => {
                    symbols.get_index_of(symbol).map(|index| varint::write(&mut self.output, index as i64))
                }
                (Body::Fixed { size, logical }, _) => {
                    self.spend(size / AVRO_TEXT_BYTES_PER_VALUE)?;
                    self.bytes_of(value, *logical, Some(*size))
                        .map(|bytes| self.output.extend_from_slice(&bytes))
                }
                _ => None,
            },
            _ => None,
        };
        written.ok_or_else(|| self.mismatch(ty, value))
    }

    /// Returns `None` if the value does not have the type.
    fn write_primitive(
        &mut self,
        primitive: Primitive,
        logical: Option<Logical>,
        value: &Value,
    ) -> Option<()> {
        match (primitive, value) {
            (Primitive::Null, Value::Null) => {}
            (Primitive::Boolean, Value::Bool(value)) => self.output.push(u8::from(*value)),
            // The time of day would change with the offset.
            (_, Value::Timestamp(_)) if matches!(logical, Some(Logical::LocalTimestamp(_))) => return None,
            (Primitive::Int | Primitive::Long, _) => {
                let number = match logical.and_then(|logical| logical.encode(value)).as_ref().unwrap_or(value)
                {
                    Value::Int(number) => *number,
                    Value::UInt(number) => i64::try_from(*number).ok()?,
                    _ => return None,
                };
                if primitive == Primitive::Int {
                    i32::try_from(number).ok()?;
                }
                varint::write(&mut self.output, number);
            }
            (Primitive::Float, _) => self.output.extend((self.float_of(value, true)? as f32).to_le_bytes()),
            (Primitive::Double, _) => self.output.extend(self.float_of(value, false)?.to_le_bytes()),
            (Primitive::Bytes, _) => self.write_with_length(&self.bytes_of(value, logical, None)?),
            (Primitive::String, Value::String(text)) => self.write_with_length(text.as_bytes()),
            (Primitive::String, _) => self.write_with_length(value.logical_text()?.as_bytes()),
            (Primitive::Null | Primitive::Boolean, _) => return None,
        }
        Some(())
    }

    fn float_of(&self, value: &Value, is_single: bool) -> Option<f64> {
        match value {
            _ if self.in_default => number::to_float(value, is_single, Source::Json),
            Value::String(text) if !matches!(&**text, "NaN" | "Infinity" | "-Infinity") => None,
            _ => number::to_float(value, is_single, self.source),
        }
    }

    /// The content of a `bytes`, or of a `fixed` with the given size.
    fn bytes_of<'v>(
        &self,
        value: &'v Value,
        logical: Option<Logical>,
        size: Option<usize>,
    ) -> Option<Cow<'v, [u8]>> {
        let bytes: Cow<'v, [u8]> = match (value, logical) {
            (Value::Bytes(bytes), _) => bytes.into(),
            (Value::String(text), _) if self.in_default => {
                text.chars().map(|c| u8::try_from(c).ok()).collect::<Option<Vec<u8>>>()?.into()
            }
            (Value::String(text), None) if self.source == Source::Json => {
                base64::engine::general_purpose::STANDARD.decode(text).ok()?.into()
            }
            _ => match logical?.encode(value)? {
                Value::Uuid(bytes) => bytes.to_vec().into(),
                Value::Bytes(unscaled) => {
                    let padding = size.unwrap_or(0).saturating_sub(unscaled.len());
                    [vec![decimal::sign_byte(unscaled[0]); padding], unscaled].concat().into()
                }
                _ => return None,
            },
        };
        size.is_none_or(|size| size == bytes.len()).then_some(bytes)
    }

    fn write_with_length(&mut self, bytes: &[u8]) {
        varint::write(&mut self.output, bytes.len() as i64);
        self.output.extend_from_slice(bytes);
    }

    fn write_block<T>(
        &mut self,
        items: &[T],
        write_item: impl Fn(&mut Self, usize, &T) -> Result<()>,
    ) -> Result<()> {
        if !items.is_empty() {
            varint::write(&mut self.output, items.len() as i64);
            items.iter().enumerate().try_for_each(|(index, item)| write_item(self, index, item))?;
        }
        self.output.push(0);
        Ok(())
    }

    fn write_record(
        &mut self,
        record_name: &str,
        fields: &IndexMap<String, Field>,
        members: &[(String, Value)],
        depth: usize,
    ) -> Result<()> {
        let mut values = vec![None; fields.len()];
        for (name, value) in members {
            match fields.get_index_of(name) {
                Some(index) => values[index] = Some(value),
                None if self.in_default => self.spend(1)?,
                None => {
                    let known = abbreviated(fields.keys().map(String::as_str));
                    let message =
                        format!("record {record_name} has no field {}; it has {known}", quoted(name));
                    return Err(RecordError::new(message).in_field(name));
                }
            }
        }
        for ((name, field), value) in fields.iter().zip(values) {
            let written = match value {
                Some(value) => self.write_value(&field.ty, value, depth),
                None => self.write_omitted(field, depth),
            };
            written.map_err(|error| error.in_field(name))?;
        }
        Ok(())
    }

    /// Writes the field's default, or else null if its type allows that.
    fn write_omitted(&mut self, field: &Field, depth: usize) -> Result<()> {
        let is_nullable = || field.ty.branches().contains(&Type::Primitive(Primitive::Null, None));
        let Some(default) = field.default.as_ref().or_else(|| is_nullable().then_some(&Value::Null)) else {
            let expected = self.model.describe(&field.ty);
            return Err(RecordError::new(format!(
                "the field is missing and has no default; expected {expected}"
            )));
        };
        let in_default = std::mem::replace(&mut self.in_default, true);
        let written = self.write_value(&field.ty, default, depth);
        self.in_default = in_default;
        written
    }

    /// Writes the name if it is a symbol of the type, or else the value, or else the name in place of a value that is
    /// not text.
    fn write_member(&mut self, ty: &Type, name: &str, value: &Value, depth: usize) -> Result<()> {
        let is_symbol = ty.branches().iter().any(|branch| {
            matches!(branch, Type::Named(index)
                if matches!(&self.model.definition(*index).body, Body::Enum { symbols, .. } if symbols.contains(name)))
        });
        if !is_symbol {
            let start = self.output.len();
            let written = self.write_value(ty, value, depth);
            if written.is_ok() || value.as_str().is_some() {
                return written;
            }
            self.output.truncate(start);
        }
        self.write_value(ty, &Value::String(name.to_owned()), depth)
    }

    fn write_union(&mut self, union: &Type, branches: &[Type], value: &Value, depth: usize) -> Result<()> {
        let candidates = self.candidates(branches, value)?;
        self.write_best(branches, candidates, depth)?.map(drop).ok_or_else(|| self.mismatch(union, value))
    }

    /// The branches to try, best first.
    fn candidates<'v>(&mut self, branches: &[Type], value: &'v Value) -> Result<Vec<Candidate<'v>>> {
        if let Value::Named(name, inner) = value {
            let named = self.branches_named(branches, name, inner);
            return if named.is_empty() { self.candidates(branches, inner) } else { Ok(named) };
        }
        let mut candidates = Vec::new();
        for (index, branch) in branches.iter().enumerate() {
            candidates.extend(self.fit(branch, value)?.map(|fit| (fit, index, value)));
            // Avro's JSON encoding selects a branch by name: `{"string": "a"}`.
            if let Value::Object(members) = value
                && let [(name, inner)] = &members[..]
                && name == self.model.name_of(branch)
            {
                candidates.push((Fit::Object { unknown: 0, missing: usize::MAX }, index, inner));
            }
        }
        // A default has the first type that it fits.
        if !self.in_default {
            candidates.sort_by_key(|(fit, ..)| *fit);
        }
        // fastavro selects a named type with a pair: `("Cancelled", {"id": 1})`.
        if let (Source::Program, Value::List(items)) = (self.source, value)
            && let [Value::String(name), inner] = &items[..]
        {
            let named = self.branches_named(branches, name, inner).into_iter();
            let named = named.filter(|(_, index, _)| matches!(branches[*index], Type::Named(_)));
            candidates.extend(named.map(|(_, index, inner)| (Fit::LastResort, index, inner)));
        }
        Ok(candidates)
    }

    /// The branch with this full name, or else those with this name in any namespace.
    fn branches_named<'v>(&self, branches: &[Type], name: &str, value: &'v Value) -> Vec<Candidate<'v>> {
        let all = || branches.iter().map(|branch| self.model.name_of(branch)).enumerate();
        let is_full = all().any(|(_, own)| own == name);
        let named = all().filter(|(_, own)| name == if is_full { *own } else { names::split(own).1 });
        named.map(|(index, _)| (Fit::Exact, index, value)).collect()
    }

    /// Writes the first candidate that succeeds, unless it loses precision and one with the same fit does not. Returns
    /// its branch, or `None` if there are no candidates.
    fn write_best(
        &mut self,
        branches: &[Type],
        candidates: Vec<Candidate<'_>>,
        depth: usize,
    ) -> Result<Option<usize>> {
        let (start, roundings) = (self.output.len(), self.roundings);
        let mut best_error = None;
        let mut rounded: Option<(Fit, usize, Vec<u8>)> = None;
        for (fit, index, value) in candidates {
            if rounded.as_ref().is_some_and(|(best, ..)| *best != fit) {
                break;
            }
            varint::write(&mut self.output, index as i64);
            match self.write_value(&branches[index], value, depth) {
                Ok(()) if self.roundings == roundings || self.in_default => return Ok(Some(index)),
                Ok(()) => rounded = rounded.or_else(|| Some((fit, index, self.output[start..].to_vec()))),
                Err(error) => best_error = best_error.or(Some(error)),
            }
            self.output.truncate(start);
            self.roundings = roundings;
            self.spend(1)?;
        }
        let Some((_, index, bytes)) = rounded else { return best_error.map_or(Ok(None), Err) };
        self.output.extend(bytes);
        self.roundings += 1;
        Ok(Some(index))
    }

    /// Rates a branch by the kind of the value, without checking its content. `None` if it cannot succeed.
    fn fit(&mut self, branch: &Type, value: &Value) -> Result<Option<Fit>> {
        Ok(match (branch, value) {
            (Type::Primitive(primitive, logical), _) => scalar_fit(*primitive, *logical, value),
            (Type::Array(_), Value::List(_)) => Some(Fit::Exact),
            // After a record that has exactly these keys, and before one that needs defaults.
            (Type::Map(_), Value::Object(_)) => Some(Fit::Object { unknown: 0, missing: 0 }),
            (Type::Named(index), _) => match (&self.model.definition(*index).body, value) {
                (Body::Record(fields), Value::Object(members)) => {
                    self.spend(1 + members.len())?;
                    let known = members.iter().filter(|(name, _)| fields.contains_key(name)).count();
                    Some(match (members.len() - known, fields.len().saturating_sub(known)) {
                        (0, 0) => Fit::Exact,
                        (unknown, missing) => Fit::Object { unknown, missing },
                    })
                }
                (Body::Enum { .. }, Value::String(_)) => Some(Fit::Exact),
                (Body::Fixed { logical, .. }, _) => scalar_fit(Primitive::Bytes, *logical, value),
                _ => None,
            },
            _ => None,
        })
    }
}

fn is_rounded(primitive: Primitive, logical: Option<Logical>, value: &Value) -> bool {
    match (logical, value) {
        (_, Value::Float(number)) => {
            primitive == Primitive::Float && number.is_finite() && f64::from(*number as f32) != *number
        }
        (
            Some(
                Logical::Time(Unit::Millis)
                | Logical::Timestamp(Unit::Millis)
                | Logical::LocalTimestamp(Unit::Millis),
            ),
            Value::Time(micros) | Value::Timestamp(micros) | Value::LocalTimestamp(micros),
        ) => micros % 1000 != 0,
        _ => false,
    }
}

fn scalar_fit(primitive: Primitive, logical: Option<Logical>, value: &Value) -> Option<Fit> {
    use Primitive::{Boolean, Bytes, Double, Float, Int, Long, Null, String};

    Some(match (primitive, logical, value) {
        // Another branch may keep the microseconds.
        (_, Some(Logical::Time(Unit::Millis)), Value::Time(micros)) if micros % 1000 != 0 => Fit::Converted,
        (Null, _, Value::Null)
        | (Boolean, _, Value::Bool(_))
        | (Int | Long, None, Value::Int(_) | Value::UInt(_))
        | (Double, _, Value::Float(_))
        | (Bytes, None, Value::Bytes(_))
        | (String, _, Value::String(_))
        | (_, Some(Logical::Date), Value::Date(_))
        | (_, Some(Logical::Time(_)), Value::Time(_))
        | (_, Some(Logical::Timestamp(_)), Value::Timestamp(_))
        | (_, Some(Logical::LocalTimestamp(_)), Value::LocalTimestamp(_))
        | (_, Some(Logical::Uuid), Value::Uuid(_)) => Fit::Exact,
        (_, Some(Logical::Decimal { scale, .. }), Value::Decimal(number)) => {
            let places = number.split_once('.').map_or(0, |(_, fraction)| fraction.len());
            if places == scale { Fit::Exact } else { Fit::Converted }
        }
        (Double, _, Value::Int(_) | Value::UInt(_) | Value::String(_))
        | (Int | Long, Some(_), Value::Int(_) | Value::UInt(_) | Value::String(_))
        | (Float, _, Value::Float(_))
        | (Int | Long, Some(_), Value::Timestamp(_) | Value::LocalTimestamp(_))
        | (
            Bytes,
            Some(_),
            Value::Bytes(_) | Value::String(_) | Value::Int(_) | Value::UInt(_) | Value::BigInt(_),
        ) => Fit::Converted,
        (Float, _, Value::Int(_) | Value::UInt(_) | Value::String(_))
        | (Bytes, Some(_), Value::Float(_))
        | (Float | Double, _, Value::Decimal(_) | Value::BigInt(_))
        | (Bytes, None, Value::String(_)) => Fit::LastResort,
        (String, ..) if value.logical_text().is_some() => Fit::Converted,
        _ => return None,
    })
}
