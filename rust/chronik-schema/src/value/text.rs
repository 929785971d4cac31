//! Dates, times and UUIDs as text: ISO 8601 in the proleptic Gregorian calendar, and RFC 9562.

pub(crate) const MICROS_PER_DAY: i64 = 86_400_000_000;

/// The days from 0001-01-01 to 1970-01-01.
const EPOCH_DAY: i64 = 719_162;

/// The days from 0001-01-01 to the first day of `year`.
fn days_before_year(year: i64) -> i64 {
    let years = year - 1;
    years * 365 + years.div_euclid(4) - years.div_euclid(100) + years.div_euclid(400)
}

fn month_lengths(year: i64) -> [i64; 12] {
    let february = days_before_year(year + 1) - days_before_year(year) - 337;
    [31, february, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31]
}

pub(super) fn format_date(days: i64) -> String {
    let days = days + EPOCH_DAY;
    // 400 years have 146,097 days. The estimate is never too low.
    let mut year = (days * 400).div_euclid(146_097) + 2;
    while days_before_year(year) > days {
        year -= 1;
    }
    let (mut month, mut day) = (1, days - days_before_year(year));
    for length in month_lengths(year) {
        if day < length {
            break;
        }
        (month, day) = (month + 1, day - length);
    }
    format!("{year:04}-{month:02}-{:02}", day + 1)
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
