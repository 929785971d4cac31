//! The keywords that constrain a single value, which the `jsonschema` crate checks.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::OnceLock;

use jsonschema::{Draft, ValidationOptions, Validator};
use serde_json::{Map, Number, Value as Json};

use super::graph::BYTES_PER_STEP;
use crate::error::truncated;
use crate::memory;
use crate::value::Value;

/// A compiled validator without the values of its `enum`.
const VALIDATOR_BYTES: usize = 2_048;

#[derive(Debug, Default)]
pub(super) struct Assertions {
    /// The canonical text of each value that both `enum` and `const` allow.
    values: Option<BTreeSet<String>>,
    /// The bounds on numbers and on the length of strings, and `multipleOf`, as in draft 2020-12.
    numbers: BTreeMap<&'static str, Number>,
    unique_items: bool,
    /// The steps of one check, apart from those that depend on the value.
    steps: u64,
    /// Compiled on first use, because most schemas are only stored and compared.
    validator: OnceLock<Box<Validator>>,
}

impl Assertions {
    pub(super) fn new(
        values: Option<BTreeSet<String>>,
        numbers: BTreeMap<&'static str, Number>,
        unique_items: bool,
    ) -> Self {
        // Most values of an `enum` differ from the checked one in their length or their first bytes.
        let bytes: usize = values.iter().flatten().map(String::len).sum();
        let steps = 1 + (bytes / (16 * BYTES_PER_STEP)) as u64;
        Self { values, numbers, unique_items, steps, validator: OnceLock::new() }
    }

    pub(super) fn values(&self) -> Option<&BTreeSet<String>> {
        self.values.as_ref()
    }

    pub(super) fn number(&self, keyword: &str) -> Option<&Number> {
        self.numbers.get(keyword)
    }

    pub(super) fn unique_items(&self) -> bool {
        self.unique_items
    }

    /// Includes the validator, whether or not it has been compiled yet.
    pub(super) fn memory_bytes(&self) -> usize {
        if *self == Self::default() {
            return 0;
        }
        // The validator has two copies of each value, in which a nested object takes a tree of its own.
        let values = self.values.iter().flatten().map(|text| {
            let (objects, items) = (text.matches('{').count(), text.matches([',', '[']).count());
            3 * memory::of_text(text) + 4 * (objects * memory::BYTES_PER_TREE + items * size_of::<Json>())
        });
        VALIDATOR_BYTES + values.sum::<usize>()
    }

    /// Whether any of the keywords concerns this value.
    pub(super) fn apply_to(&self, value: &Value) -> bool {
        self.values.is_some()
            || match value {
                Value::Null | Value::Bool(_) | Value::Object(_) => false,
                Value::List(_) => self.unique_items,
                _ => !self.numbers.is_empty(),
            }
    }

    /// The steps that checking this value takes.
    pub(super) fn steps(&self, value: &Value) -> u64 {
        self.steps + weight(value)
    }

    pub(super) fn accept(&self, value: &Value) -> bool {
        self.validator().is_valid(&to_json(value))
    }

    /// The reason why [`Self::accept`] is false.
    pub(super) fn explain(&self, value: &Value) -> String {
        let json = to_json(value);
        let error = self.validator().validate(&json).err();
        error
            .map(|error| truncated(&error.masked_with(value.describe()).to_string(), 400))
            .unwrap_or_default()
    }

    fn validator(&self) -> &Validator {
        self.validator.get_or_init(|| {
            let numbers =
                self.numbers.iter().map(|(keyword, number)| ((*keyword).to_owned(), number.clone().into()));
            let mut schema: Map<String, Json> = numbers.collect();
            schema.insert("uniqueItems".to_owned(), self.unique_items.into());
            if let Some(values) = &self.values {
                schema.insert(
                    "enum".to_owned(),
                    values.iter().map(|text| to_json(&parse_canonical(text))).collect(),
                );
            }
            Box::new(options().build(&schema.into()).expect("the parser has checked these keywords"))
        })
    }
}

impl PartialEq for Assertions {
    fn eq(&self, other: &Self) -> bool {
        self.values == other.values
            && self.numbers == other.numbers
            && self.unique_items == other.unique_items
    }
}

pub(super) fn options() -> ValidationOptions<'static> {
    jsonschema::options().with_draft(Draft::Draft202012).offline()
}

/// Converts a value to the type of `serde_json`, whose objects have sorted keys.
pub(super) fn to_json(value: &Value) -> Json {
    serde_json::to_value(value).expect("all keys are strings")
}

/// A text that is the same for values that JSON Schema considers equal, such as `1` and `1.0`.
pub(super) fn canonical_text(value: &Json) -> String {
    fn canonicalize(value: &mut Json) {
        match value {
            Json::Number(number) => *number = canonical_number(number),
            Json::Array(items) => items.iter_mut().for_each(canonicalize),
            Json::Object(members) => members.values_mut().for_each(canonicalize),
            _ => {}
        }
    }
    let mut value = value.clone();
    canonicalize(&mut value);
    value.to_string()
}

pub(super) fn parse_canonical(text: &str) -> Value {
    Value::from_json(text).expect("canonical text is JSON")
}

/// Represents a number as an integer if it is one and has at most 64 bits.
pub(super) fn canonical_number(number: &Number) -> Number {
    let whole = number.as_f64().filter(|float| number.is_f64() && float.fract() == 0.0);
    whole.and_then(|float| Number::from_i128(float as i128)).unwrap_or_else(|| number.clone())
}

/// The steps that it takes to copy a value.
fn weight(value: &Value) -> u64 {
    let text = |text: &str| (text.len() / BYTES_PER_STEP) as u64;
    1 + match value {
        Value::String(string) => text(string),
        Value::List(items) => items.iter().map(weight).sum(),
        Value::Object(members) => members.iter().map(|(name, value)| text(name) + weight(value)).sum(),
        _ => 0,
    }
}
