//! Dates, times and UUIDs as text: ISO 8601 in the proleptic Gregorian calendar, and RFC 9562.

use time::{Date, Month, UtcDateTime};

pub(crate) const MICROS_PER_DAY: i64 = 86_400_000_000;

/// The years 1 to 9999, in days since 1970-01-01.
pub(crate) const DAYS: std::ops::RangeInclusive<i64> = -719_162..=2_932_896;

const EPOCH: Date = UtcDateTime::UNIX_EPOCH.date();

/// Formats a date as `YYYY-MM-DD`. A date after the year 9999, or as far before the year 0, is shown as that limit.
pub(super) fn format_date(days: i64) -> String {
    EPOCH.saturating_add(time::Duration::days(days)).to_string()
}

pub(super) fn format_time(micros: i64) -> String {
    let seconds = micros / 1_000_000;
    let whole = format!("{:02}:{:02}:{:02}", seconds / 3600, seconds / 60 % 60, seconds % 60);
    match micros % 1_000_000 {
        0 => whole,
        fraction if fraction % 1000 == 0 => format!("{whole}.{:03}", fraction / 1000),
        fraction => format!("{whole}.{fraction:06}"),
    }
}

pub(super) fn format_timestamp(micros: i64) -> String {
    let date = format_date(micros.div_euclid(MICROS_PER_DAY));
    format!("{date}T{}", format_time(micros.rem_euclid(MICROS_PER_DAY)))
}

pub(crate) fn format_uuid(bytes: &[u8; 16]) -> String {
    let hex = format!("{:032x}", u128::from_be_bytes(*bytes));
    [&hex[..8], &hex[8..12], &hex[12..16], &hex[16..20], &hex[20..]].join("-")
}

/// A number of exactly `digits` digits that is less than `bound`.
fn parse_number(text: &str, digits: usize, bound: i64) -> Option<i64> {
    let is_plain = text.len() == digits && text.bytes().all(|byte| byte.is_ascii_digit());
    text.parse().ok().filter(|number| is_plain && *number < bound)
}

/// The days since 1970 of `YYYY-MM-DD`.
pub(crate) fn parse_date(text: &str) -> Option<i64> {
    let (year, rest) = text.split_once('-')?;
    let (month, day) = rest.split_once('-')?;
    let month = Month::try_from(parse_number(month, 2, 13)? as u8).ok()?;
    let (year, day) = (parse_number(year, 4, 10_000)? as i32, parse_number(day, 2, 32)? as u8);
    Some((Date::from_calendar_date(year, month, day).ok()? - EPOCH).whole_days())
}

/// The microseconds since midnight of `HH:MM`, `HH:MM:SS` or `HH:MM:SS.ffffff`.
pub(crate) fn parse_time(text: &str) -> Option<i64> {
    let (hour, rest) = text.split_once(':')?;
    let (minute, second) = rest.split_once(':').unwrap_or((rest, "00"));
    let (second, fraction) = second.split_once('.').unwrap_or((second, "0"));
    let seconds =
        parse_number(hour, 2, 24)? * 3600 + parse_number(minute, 2, 60)? * 60 + parse_number(second, 2, 60)?;
    Some(seconds * 1_000_000 + parse_number(&format!("{fraction:0<6}"), 6, 1_000_000)?)
}

/// The microseconds since 1970 of a date and a time, followed by `Z`, an offset such as `+02:00`, or nothing for UTC.
pub(crate) fn parse_timestamp(text: &str) -> Option<i64> {
    let (date, time) = text.split_once(['T', ' '])?;
    let (time, offset) = match time.split_once(['+', '-']) {
        Some((local, offset)) => (local, parse_time(offset)? * if time.contains('-') { -1 } else { 1 }),
        None => (time.trim_suffix('Z'), 0),
    };
    Some(parse_date(date)? * MICROS_PER_DAY + parse_time(time)? - offset)
}

pub(crate) fn parse_uuid(text: &str) -> Option<[u8; 16]> {
    if !text.split('-').map(str::len).eq([8, 4, 4, 4, 12]) {
        return None;
    }
    let mut digits = text.chars().filter(|c| *c != '-');
    digits
        .try_fold(0u128, |uuid, digit| Some(uuid << 4 | u128::from(digit.to_digit(16)?)))
        .map(u128::to_be_bytes)
}
