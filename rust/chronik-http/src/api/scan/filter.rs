//! Case-insensitive substring search in the keys, values and headers of records. A key or value with a schema is
//! searched both as bytes and as the JSON text that the web UI shows. A key also matches as a whole.

use chronik_wire::batch::Record;

use super::whole_key::WholeKey;
use crate::api::decoder::{Decoder, Part};
use crate::limits;
use crate::request::Request;
use crate::response::{HttpError, Status};

/// The length of `\uXXXX`.
const ESCAPE_BYTES: usize = 6;

pub(super) struct Filter {
    /// In lower case. An empty text matches every record.
    text: String,
    /// The text without the spaces that the web UI adds after the names in JSON, if it has any.
    compact: Option<String>,
    /// `None` if keys are not searched.
    whole_key: Option<WholeKey>,
    /// The parts in which the text may occur.
    parts: &'static [Part],
    in_headers: bool,
    /// Describes the first record that did not match as bytes and could not be decoded.
    note: Option<String>,
}

impl Filter {
    /// Reads the query parameters `search` and `in`.
    pub(super) fn from_request(request: &Request) -> Result<Filter, HttpError> {
        let (parts, in_headers, in_key): (&[Part], _, _) = match request.query_param("in").as_deref() {
            None | Some("") => (&[Part::Key, Part::Value], true, true),
            Some("key") => (&[Part::Key], false, true),
            Some("whole-key") => (&[], false, true),
            Some("value") => (&[Part::Value], false, false),
            Some("headers") => (&[], true, false),
            Some(other) => {
                return Err(Status::BAD_REQUEST.with_message(format!(
                    "invalid in={other:?}; expected key, whole-key, value or headers, or omit it to search all"
                )));
            }
        };
        let search = request.query_param("search").unwrap_or_default();
        // Pasted text often ends with a space.
        let text = search.trim().to_lowercase();
        let compact = text.contains("\": ").then(|| text.replace("\": ", "\":"));
        let whole_key = in_key.then(|| WholeKey::new(&search));
        Ok(Filter { text, compact, whole_key, parts, in_headers, note: None })
    }

    /// Whether the record matches the search. A non-empty search never matches a transaction marker, because
    /// its key and value are not user data.
    pub(super) async fn matches(
        &mut self,
        record: &Record,
        is_marker: bool,
        decoder: &mut Decoder<'_>,
    ) -> bool {
        if self.text.is_empty() || is_marker {
            return self.text.is_empty();
        }
        if self.matches_bytes(record) {
            return true;
        }
        if let Some(whole_key) = &self.whole_key
            && let Some(key) = &record.key
        {
            // A search in a part of the key decodes it below.
            let decoded =
                if self.parts.is_empty() { decoder.decode_to_text(record, Part::Key).await } else { None };
            if whole_key.is(key) || decoded.and_then(Result::ok).is_some_and(|json| whole_key.is_json(&json))
            {
                return true;
            }
        }
        for part in self.parts {
            match decoder.decode_to_text(record, *part).await {
                Some(Ok(text)) if self.occurs_in(text.as_bytes()) => return true,
                Some(Err(problem)) if self.note.is_none() => {
                    self.note = Some(format!("some records were searched only as bytes: {problem}"));
                }
                _ => {}
            }
        }
        false
    }

    /// Explains why the search may have missed records.
    pub(super) fn note(&self) -> Option<&str> {
        self.note.as_deref()
    }

    /// A header is searched as `name=value`, so that a search can name either or both.
    fn matches_bytes(&self, record: &Record) -> bool {
        self.parts.iter().filter_map(|part| part.data(record)).any(|bytes| self.occurs_in(bytes))
            || self.in_headers
                && record.headers.iter().any(|header| {
                    self.occurs_in(
                        &[&header.key[..], &b"="[..], header.value.as_deref().unwrap_or_default()].concat(),
                    )
                })
    }

    fn occurs_in(&self, bytes: &[u8]) -> bool {
        let text = String::from_utf8_lossy(bytes.get(..limits::SEARCHED_BYTES_MAX).unwrap_or(bytes));
        let occurs = |text: &str| {
            let text = text.to_lowercase();
            text.contains(&self.text) || self.compact.as_ref().is_some_and(|compact| text.contains(compact))
        };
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
