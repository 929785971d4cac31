//! Parses JSON from clients with a bounded stack.
//!
//! serde_json limits nesting, with one exception. With its `raw_value` feature, a `Value` treats an object whose key is
//! [`RESERVED_KEY`] as a string of JSON, and parses that string with a new limit. Such strings can contain each other,
//! so a small document could overflow the stack.

use serde::de::{DeserializeOwned, Error};

const RESERVED_KEY: &str = "$serde_json::private::RawValue";

/// Like [`serde_json::from_slice`], but rejects a document that has serde_json's reserved key as a string.
///
/// # Errors
/// The bytes are not JSON of the expected type, or have the reserved key.
pub fn parse_untrusted_json<T: DeserializeOwned>(json: &[u8]) -> serde_json::Result<T> {
    let mut after_quotes = (0..json.len()).filter(|at| json[*at] == b'"').map(|at| &json[at + 1..]);
    if after_quotes.any(starts_with_reserved_key) {
        return Err(Error::custom(format_args!("the string \"{RESERVED_KEY}\" is not allowed")));
    }
    serde_json::from_slice(json)
}

/// Whether the content of a JSON string begins with the key. Each character may be written as `\u00XX`.
fn starts_with_reserved_key(mut content: &[u8]) -> bool {
    RESERVED_KEY.bytes().all(|expected| {
        let (found, rest) = match content {
            [b'\\', b'u', b'0', b'0', high, low, rest @ ..] => {
                let digit = |byte: &u8| char::from(*byte).to_digit(16);
                (digit(high).zip(digit(low)).map(|(high, low)| 16 * high + low), rest)
            }
            [byte, rest @ ..] => (Some(u32::from(*byte)), rest),
            [] => return false,
        };
        content = rest;
        found == Some(u32::from(expected))
    })
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::*;

    #[test]
    fn reserved_key_is_rejected_in_any_spelling() {
        for key in [RESERVED_KEY, r"\u0024serde\u005Fjson::private::RawValu\u0065"] {
            let json = format!(r#"{{"a": {{"{key}": "[1]"}}}}"#);
            let unguarded: Value = serde_json::from_str(&json).expect("the document is valid");
            assert_eq!(unguarded["a"][0], 1, "serde_json no longer reserves the key");
            assert!(parse_untrusted_json::<Value>(json.as_bytes()).is_err());
        }
        assert!(parse_untrusted_json::<Value>(br#"{"$serde_json": "\u0024"}"#).is_ok());
    }
}
