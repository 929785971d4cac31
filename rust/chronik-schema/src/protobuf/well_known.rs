//! The types under `google/protobuf/` that have a plain form, mostly as in Protobuf's JSON mapping.
//!
//! A `Timestamp` becomes [`Value::Timestamp`], truncated to microseconds. A value that has no plain form, such as a
//! timestamp after the year 9999, stays an object with the message's fields. `Any` always does.

use std::ops::RangeInclusive;

use prost_reflect::{Kind, MessageDescriptor};

use crate::value::{Value, text};

const NANOS_PER_SECOND: i64 = 1_000_000_000;

/// The years 1 to 9999.
const TIMESTAMP_SECONDS: RangeInclusive<i64> = -62_135_596_800..=253_402_300_799;

type Members = Vec<(String, Value)>;

#[derive(Clone, Copy)]
enum WellKnown {
    Timestamp,
    Duration,
    /// A message that stands for its only field, which has this name.
    Wrapper(&'static str),
    /// `google.protobuf.Value`, which holds any JSON value.
    Json,
}

impl WellKnown {
    fn of(message: &MessageDescriptor) -> Option<Self> {
        let name = message.full_name().strip_prefix("google.protobuf.")?;
        Some(match (message.parent_file().name().strip_prefix("google/protobuf/")?, name) {
            ("timestamp.proto", _) => Self::Timestamp,
            ("duration.proto", _) => Self::Duration,
            ("wrappers.proto", _) => Self::Wrapper("value"),
            ("struct.proto", "Struct") => Self::Wrapper("fields"),
            ("struct.proto", "ListValue") => Self::Wrapper("values"),
            ("struct.proto", "Value") => Self::Json,
            _ => return None,
        })
    }
}

pub(super) fn accepts_null(kind: &Kind) -> bool {
    matches!(super::names::of_kind(kind), "google.protobuf.Value" | "google.protobuf.NullValue")
}

/// The value of a decoded message with these fields.
pub(super) fn simplify(message: &MessageDescriptor, mut members: Members) -> Value {
    let plain = match (WellKnown::of(message), members.as_slice()) {
        (Some(WellKnown::Timestamp), &[(_, Value::Int(seconds)), (_, Value::Int(nanos))]) => {
            let is_valid = TIMESTAMP_SECONDS.contains(&seconds) && (0..NANOS_PER_SECOND).contains(&nanos);
            is_valid.then(|| Value::Timestamp(seconds * 1_000_000 + nanos / 1_000))
        }
        (Some(WellKnown::Duration), &[(_, Value::Int(seconds)), (_, Value::Int(nanos))]) => {
            format_duration(seconds, nanos)
        }
        (Some(WellKnown::Json), []) => Some(Value::Null),
        (Some(WellKnown::Json), [(name, _)]) if name == "null_value" => Some(Value::Null),
        (Some(WellKnown::Json | WellKnown::Wrapper(_)), [_]) => members.pop().map(|(_, value)| value),
        _ => None,
    };
    plain.unwrap_or(Value::Object(members))
}

/// The fields of the message that `value` stands for, or `None` if it has the wrong form. `storage` holds the values
/// of fields that are computed.
pub(super) fn expand<'a>(
    message: &MessageDescriptor,
    value: &'a Value,
    storage: &'a mut Vec<Value>,
) -> Option<Vec<(&'a str, &'a Value)>> {
    let (seconds, nanos) = match (WellKnown::of(message), value) {
        (Some(WellKnown::Wrapper(field)), _) => return Some(vec![(field, value)]),
        (Some(WellKnown::Json), _) => return Some(vec![(json_field(value), value)]),
        (_, Value::Object(members)) => {
            return Some(members.iter().map(|(name, value)| (name.as_str(), value)).collect());
        }
        (Some(WellKnown::Timestamp), Value::Timestamp(micros)) => split_micros(*micros),
        (Some(WellKnown::Timestamp), Value::String(timestamp)) => {
            split_micros(text::parse_timestamp(timestamp)?)
        }
        (Some(WellKnown::Duration), Value::String(duration)) => parse_duration(duration)?,
        _ => return None,
    };
    storage.extend([Value::Int(seconds), Value::Int(nanos)]);
    Some(["seconds", "nanos"].into_iter().zip(storage.iter()).collect())
}

fn json_field(value: &Value) -> &'static str {
    match value {
        Value::Null => "null_value",
        Value::Bool(_) => "bool_value",
        Value::Int(_) | Value::UInt(_) | Value::BigInt(_) | Value::Float(_) => "number_value",
        Value::List(_) => "list_value",
        Value::Object(_) | Value::Map(_) => "struct_value",
        _ => "string_value",
    }
}

fn split_micros(micros: i64) -> (i64, i64) {
    (micros.div_euclid(1_000_000), micros.rem_euclid(1_000_000) * 1_000)
}

/// Such as `-1.5s`.
fn format_duration(seconds: i64, nanos: i64) -> Option<Value> {
    if nanos.abs() >= NANOS_PER_SECOND || seconds.signum() * nanos.signum() < 0 || seconds == i64::MIN {
        return None;
    }
    let sign = if seconds < 0 || nanos < 0 { "-" } else { "" };
    let fraction = format!(".{:09}", nanos.abs());
    let fraction = fraction.trim_end_matches('0').trim_end_matches('.');
    Some(Value::String(format!("{sign}{}{fraction}s", seconds.abs())))
}

fn parse_duration(text: &str) -> Option<(i64, i64)> {
    let text = text.strip_suffix('s')?;
    let (sign, text) = text.strip_prefix('-').map_or((1, text), |text| (-1, text));
    let (seconds, fraction) = text.split_once('.').unwrap_or((text, ""));
    if fraction.len() > 9 || !seconds.bytes().chain(fraction.bytes()).all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    Some((sign * seconds.parse::<i64>().ok()?, sign * format!("{fraction:0<9}").parse::<i64>().ok()?))
}
