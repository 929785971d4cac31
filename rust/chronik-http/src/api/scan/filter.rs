//! Case-insensitive substring search in record keys and values.

use chronik_wire::batch::Record;

use crate::limits;
use crate::request::Request;
use crate::response::{HttpError, Status};

/// The length of `\uXXXX`.
const ESCAPE_BYTES: usize = 6;

pub(super) struct Filter {
    /// In lower case. An empty text matches every record.
    text: String,
    in_key: bool,
    in_value: bool,
}

impl Filter {
    /// Reads the query parameters `search` and `in`.
    pub(super) fn from_request(request: &Request) -> Result<Filter, HttpError> {
        let (in_key, in_value) = match request.query_param("in").as_deref() {
            None | Some("") => (true, true),
            Some("key") => (true, false),
            Some("value") => (false, true),
            Some(other) => {
                let text = format!("invalid in={other:?}; expected key or value, or omit it to search both");
                return Err(Status::BAD_REQUEST.with_message(text));
            }
        };
        Ok(Filter {
            text: request.query_param("search").unwrap_or_default().to_lowercase(),
            in_key,
            in_value,
        })
    }

    /// Whether the record matches the search. A non-empty search never matches a transaction marker, because
    /// its key and value are not user data.
    pub(super) fn matches(&self, record: &Record, is_marker: bool) -> bool {
        let found_in = |bytes: Option<&[u8]>| bytes.is_some_and(|bytes| self.occurs_in(bytes));
        self.text.is_empty()
            || !is_marker
                && (self.in_key && found_in(record.key.as_deref())
                    || self.in_value && found_in(record.value.as_deref()))
    }

    fn occurs_in(&self, bytes: &[u8]) -> bool {
        let text = String::from_utf8_lossy(bytes.get(..limits::SEARCHED_BYTES_MAX).unwrap_or(bytes));
        let occurs = |text: &str| text.to_lowercase().contains(&self.text);
        // Python's json module writes "ë" as \u00eb. The web UI shows the letter, so users search for the letter.
        occurs(&text) || text.contains("\\u") && occurs(&decode_unicode_escapes(&text))
    }
}

/// Replaces the `\uXXXX` escapes of JSON, including surrogate pairs, and leaves all other escapes as they are.
fn decode_unicode_escapes(mut text: &str) -> String {
    let mut decoded = String::with_capacity(text.len());
    while let Some(backslash) = text.find('\\') {
        decoded.push_str(&text[..backslash]);
        text = &text[backslash..];
        let mut units = Vec::new();
        while let Some(unit) = parse_unicode_escape(text) {
            units.push(unit);
            text = &text[ESCAPE_BYTES..];
        }
        if units.is_empty() {
            // An escaped backslash is skipped as a whole: the "u" in `\\u00eb` does not begin an escape.
            let (kept, rest) = text.split_at(if text.starts_with("\\\\") { 2 } else { 1 });
            decoded.push_str(kept);
            text = rest;
        }
        decoded.push_str(&String::from_utf16_lossy(&units));
    }
    decoded + text
}

/// Returns the UTF-16 code unit of the escape at the beginning of `text`, if there is one.
fn parse_unicode_escape(text: &str) -> Option<u16> {
    let digits = text.get(..ESCAPE_BYTES)?.strip_prefix("\\u")?;
    u16::from_str_radix(digits, 16).ok().filter(|_| !digits.starts_with('+'))
}
