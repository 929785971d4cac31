//! Logical types: the conversions between their stored form and a [`Value`].
//!
//! A stored value that has no logical form, such as a date after the year 9999, is decoded as its underlying type.

use super::decimal;
use crate::limits::MAX_AVRO_DECIMAL_DIGITS;
use crate::value::Value;
use crate::value::text::{self, DAYS, MICROS_PER_DAY};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Unit {
    Millis,
    Micros,
    Nanos,
}

impl Unit {
    /// `None` for nanoseconds, which a [`Value`] cannot hold without loss.
    fn to_micros(self, count: i64) -> Option<i64> {
        match self {
            Self::Millis => count.checked_mul(1000),
            Self::Micros => Some(count),
            Self::Nanos => None,
        }
    }

    fn count_in(self, micros: i64) -> Option<i64> {
        match self {
            Self::Millis => Some(micros.div_euclid(1000)),
            Self::Micros => Some(micros),
            Self::Nanos => micros.checked_mul(1000),
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Logical {
    Date,
    Time(Unit),
    Timestamp(Unit),
    LocalTimestamp(Unit),
    Decimal { precision: usize, scale: usize },
    Uuid,
}

impl Logical {
    /// The logical type of `schema`. The specification requires that an unknown or invalid one is ignored.
    pub(super) fn of(schema: &Value, underlying: &str) -> Option<Self> {
        Some(match (schema.get("logicalType")?.as_str()?, underlying) {
            ("date", "int") => Self::Date,
            ("time-millis", "int") => Self::Time(Unit::Millis),
            ("time-micros", "long") => Self::Time(Unit::Micros),
            ("timestamp-millis", "long") => Self::Timestamp(Unit::Millis),
            ("timestamp-micros", "long") => Self::Timestamp(Unit::Micros),
            ("timestamp-nanos", "long") => Self::Timestamp(Unit::Nanos),
            ("local-timestamp-millis", "long") => Self::LocalTimestamp(Unit::Millis),
            ("local-timestamp-micros", "long") => Self::LocalTimestamp(Unit::Micros),
            ("local-timestamp-nanos", "long") => Self::LocalTimestamp(Unit::Nanos),
            ("uuid", "string" | "fixed") => Self::Uuid,
            ("decimal", "bytes" | "fixed") => {
                let digits = |value: &Value| match value {
                    Value::Int(digits) => usize::try_from(*digits).ok(),
                    _ => None,
                };
                let precision = digits(schema.get("precision")?)?;
                let scale = schema.get("scale").map_or(Some(0), digits)?;
                let is_valid = (1..=MAX_AVRO_DECIMAL_DIGITS).contains(&precision) && scale <= precision;
                is_valid.then_some(Self::Decimal { precision, scale })?
            }
            _ => return None,
        })
    }

    pub(super) fn describe(self) -> String {
        match self {
            Self::Date => "a date such as 2026-03-01".to_owned(),
            Self::Time(_) => "a time such as 12:00:00".to_owned(),
            Self::Timestamp(_) => "a timestamp such as 2026-03-01T12:00:00Z".to_owned(),
            Self::LocalTimestamp(_) => "a timestamp such as 2026-03-01T12:00:00".to_owned(),
            Self::Decimal { precision, scale } => {
                format!(
                    "a decimal with at most {} digits before the point and {scale} after it",
                    precision - scale
                )
            }
            Self::Uuid => "a UUID".to_owned(),
        }
    }

    /// The logical form of a value of the underlying type.
    pub(super) fn decode(self, stored: &Value) -> Option<Value> {
        let instant = |unit: Unit, count| {
            unit.to_micros(count).filter(|t| DAYS.contains(&t.div_euclid(MICROS_PER_DAY)))
        };
        match (self, stored) {
            (Self::Date, Value::Int(days)) => DAYS.contains(days).then_some(Value::Date(*days as i32)),
            (Self::Time(unit), Value::Int(count)) => {
                unit.to_micros(*count).filter(|micros| (0..MICROS_PER_DAY).contains(micros)).map(Value::Time)
            }
            (Self::Timestamp(unit), Value::Int(count)) => instant(unit, *count).map(Value::Timestamp),
            (Self::LocalTimestamp(unit), Value::Int(count)) => {
                instant(unit, *count).map(Value::LocalTimestamp)
            }
            (Self::Decimal { scale, .. }, Value::Bytes(bytes)) => {
                decimal::to_text(bytes, scale).map(Value::Decimal)
            }
            (Self::Uuid, Value::String(uuid)) => text::parse_uuid(uuid).map(Value::Uuid),
            (Self::Uuid, Value::Bytes(bytes)) => bytes[..].try_into().ok().map(Value::Uuid),
            _ => None,
        }
    }

    /// The stored form of a logical value or of its text: an integer, the bytes of a decimal, or a UUID.
    pub(super) fn encode(self, value: &Value) -> Option<Value> {
        match (self, value) {
            (Self::Date, Value::Date(days)) => Some(Value::Int(i64::from(*days))),
            (Self::Date, Value::String(date)) => text::parse_date(date).map(Value::Int),
            (Self::Time(unit), Value::Time(micros))
            | (
                Self::Timestamp(unit) | Self::LocalTimestamp(unit),
                Value::Timestamp(micros) | Value::LocalTimestamp(micros),
            ) => unit.count_in(*micros).map(Value::Int),
            (Self::Time(unit), Value::String(time)) => unit.count_in(text::parse_time(time)?).map(Value::Int),
            (Self::Timestamp(unit) | Self::LocalTimestamp(unit), Value::String(timestamp)) => {
                unit.count_in(text::parse_timestamp(timestamp)?).map(Value::Int)
            }
            (Self::Decimal { precision, scale }, Value::Decimal(number) | Value::String(number)) => {
                decimal::from_text(number, precision, scale).map(Value::Bytes)
            }
            (
                Self::Decimal { precision, scale },
                Value::Int(_) | Value::UInt(_) | Value::BigInt(_) | Value::Float(_),
            ) => decimal::from_text(&value.to_json(), precision, scale).map(Value::Bytes),
            (Self::Uuid, Value::Uuid(bytes)) => Some(Value::Uuid(*bytes)),
            (Self::Uuid, Value::String(uuid)) => text::parse_uuid(uuid).map(Value::Uuid),
            _ => None,
        }
    }
}
