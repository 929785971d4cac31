//! Checks that the default of a field has the field's type.

use std::collections::HashMap;

use super::model::{Body, Field, Model, Primitive, Type};
use crate::budget::{Budget, Exhausted};
use crate::limits::{MAX_AVRO_DEFAULT_STEPS, MAX_RECORD_DEPTH};
use crate::value::Value;

pub(super) struct DefaultChecker<'a> {
    model: &'a Model,
    budget: Budget,
}

impl<'a> DefaultChecker<'a> {
    pub(super) fn new(model: &'a Model) -> Self {
        Self { model, budget: Budget::new(MAX_AVRO_DEFAULT_STEPS) }
    }

    /// Returns the reason if the field has an invalid default.
    pub(super) fn check(&mut self, field: &Field) -> Result<(), String> {
        let Some(default) = &field.default else { return Ok(()) };
        match self.default_fits(field, 0) {
            Ok(true) => Ok(()),
            Ok(false) => {
                Err(format!("{} is not a valid {}", default.describe(), self.model.describe(&field.ty)))
            }
            Err(Exhausted) => Err(format!(
                "with the defaults of its own fields, it has more than {MAX_RECORD_DEPTH} levels or \
                 {MAX_AVRO_DEFAULT_STEPS} values; a default must not contain itself"
            )),
        }
    }

    fn default_fits(&mut self, field: &Field, depth: usize) -> Result<bool, Exhausted> {
        match (&field.ty, &field.default) {
            (_, None) => Ok(false),
            // JSON has no numbers for NaN and infinity.
            (Type::Primitive(Primitive::Float | Primitive::Double, _), Some(Value::String(number))) => {
                self.budget.spend(number.len() as u64)?;
                Ok(number.parse::<f64>().is_ok())
            }
            (ty, Some(default)) => self.fits(ty, default, depth),
        }
    }

    /// Like Java, this accepts any string for an enum or a fixed, and any branch of a union.
    fn fits(&mut self, ty: &Type, value: &Value, depth: usize) -> Result<bool, Exhausted> {
        self.budget.spend(1)?;
        if depth > MAX_RECORD_DEPTH {
            return Err(Exhausted);
        }
        match (ty, value) {
            (Type::Primitive(primitive, _), _) => Ok(match (primitive, value) {
                (Primitive::Int, Value::Int(number)) => i32::try_from(*number).is_ok(),
                (Primitive::Null, Value::Null)
                | (Primitive::Boolean, Value::Bool(_))
                | (Primitive::Long, Value::Int(_))
                | (Primitive::Float | Primitive::Double, Value::Int(_) | Value::UInt(_) | Value::Float(_))
                | (Primitive::Bytes | Primitive::String, Value::String(_)) => true,
                _ => false,
            }),
            (Type::Array(ty), Value::List(items)) => all(items, |item| self.fits(ty, item, depth + 1)),
            (Type::Map(ty), Value::Object(members)) => {
                all(members, |(_, value)| self.fits(ty, value, depth + 1))
            }
            (Type::Union(branches), _) => {
                all(branches, |branch| Ok(!self.fits(branch, value, depth)?)).map(|none_fits| !none_fits)
            }
            (Type::Named(index), _) => match (&self.model.definition(*index).body, value) {
                (Body::Record(fields), Value::Object(members)) => {
                    self.budget.spend(members.len() as u64)?;
                    let members: HashMap<&String, &Value> =
                        members.iter().map(|(name, value)| (name, value)).collect();
                    all(fields, |(name, field)| match members.get(name) {
                        Some(value) => self.fits(&field.ty, value, depth + 1),
                        None => self.default_fits(field, depth + 1),
                    })
                }
                (Body::Enum { .. } | Body::Fixed { .. }, Value::String(_)) => Ok(true),
                _ => Ok(false),
            },
            _ => Ok(false),
        }
    }
}

/// [`Iterator::all`] with a test that can fail.
fn all<T>(
    items: impl IntoIterator<Item = T>,
    mut test: impl FnMut(T) -> Result<bool, Exhausted>,
) -> Result<bool, Exhausted> {
    items.into_iter().map(&mut test).find(|passed| *passed != Ok(true)).unwrap_or(Ok(true))
}
