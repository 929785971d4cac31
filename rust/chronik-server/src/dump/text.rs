//! Formats timestamps and byte strings for `dump`.

use std::fmt::{Display, Write};

/// The maximum number of characters of a key or value that are printed without `--full`.
pub(super) const VALUE_CHARS_MAX: usize = 120;
/// The maximum number of characters of a decoded internal record that are printed without `--full`. This is
/// enough for an offset commit or a transaction.
pub(super) const DECODED_RECORD_CHARS_MAX: usize = 500;

use time::{Duration, UtcDateTime};

/// The start of the year 10000, the first year that does not fit in four digits.
const YEAR_10000_MS: i64 = 253_402_300_800_000;

/// Formats milliseconds since the Unix epoch as a UTC time. A producer can send any number, so a value
/// outside the years 1970 to 9999 is printed as it is.
pub(crate) fn format_timestamp(ms: i64) -> String {
    if !(0..YEAR_10000_MS).contains(&ms) {
        return ms.to_string();
    }
    let time = UtcDateTime::UNIX_EPOCH + Duration::milliseconds(ms);
    let (hour, minute, second, ms) = time.as_hms_milli();
    format!("{}T{hour:02}:{minute:02}:{second:02}.{ms:03}Z", time.date())
}

/// Quotes bytes as text if they are valid UTF-8, and as escaped ASCII otherwise. Double quotes and control
/// characters are escaped, so the result is an unambiguous single line without terminal escape sequences.
pub(super) fn quote(bytes: &[u8], max_chars: usize) -> String {
    let mut out = String::from("\"");
    let mut shown_bytes = 0;
    match std::str::from_utf8(bytes) {
        Ok(text) => {
            for character in text.chars().take(max_chars) {
                shown_bytes += character.len_utf8();
                match character {
                    '\'' => out.push(character),
                    _ => out.extend(character.escape_debug()),
                }
            }
        }
        Err(_) => {
            shown_bytes = bytes.len().min(max_chars);
            out.extend(bytes.iter().take(shown_bytes).flat_map(|byte| byte.escape_ascii()).map(char::from));
        }
    }
    out.push('"');
    if shown_bytes < bytes.len() {
        // Writing to a string never fails.
        let _ = write!(out, "... of {} bytes", bytes.len());
    }
    out
}

/// Truncates `text` to `max_chars` characters, and appends its full size in bytes if it was longer.
pub(super) fn truncate(text: &str, max_chars: usize) -> String {
    match text.char_indices().nth(max_chars) {
        Some((end, _)) => format!("{}... of {} bytes", &text[..end], text.len()),
        None => text.to_owned(),
    }
}

pub(super) fn or_dash(value: Option<impl Display>) -> String {
    value.map_or_else(|| "-".to_owned(), |value| value.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_readable() {
        for (ms, text) in [
            (0, "1970-01-01T00:00:00.000Z"),
            (951_782_400_000, "2000-02-29T00:00:00.000Z"),
            (1_797_745_267_123, "2026-12-20T05:41:07.123Z"),
            (YEAR_10000_MS - 1, "9999-12-31T23:59:59.999Z"),
            (YEAR_10000_MS, "253402300800000"),
            (-1, "-1"),
        ] {
            assert_eq!(format_timestamp(ms), text);
        }
    }

    #[test]
    fn control_characters_are_escaped_and_long_values_are_truncated() {
        assert_eq!(
            quote("a \"b\" é\n\u{1b}[2J".as_bytes(), VALUE_CHARS_MAX),
            "\"a \\\"b\\\" é\\n\\u{1b}[2J\""
        );
        assert_eq!(quote(&[0xc3, b'x', 0], VALUE_CHARS_MAX), "\"\\xc3x\\x00\"");
        assert_eq!(quote("ééé".as_bytes(), 2), "\"éé\"... of 6 bytes");
        assert_eq!(quote("éé".as_bytes(), 2), "\"éé\"");
        assert_eq!((truncate("ééé", 2), truncate("éé", 2)), ("éé... of 6 bytes".to_owned(), "éé".to_owned()));
    }
}
