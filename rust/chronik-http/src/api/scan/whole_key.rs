//! Compares a search with a whole key. The search may spell the key as text, in hex or as a number.

use serde_json::Value;

pub(super) struct WholeKey {
    text: String,
    hex: Option<Vec<u8>>,
    /// Kafka's `IntegerSerializer` and `LongSerializer` write a number in big-endian order.
    number: Option<i64>,
    json: Option<Value>,
}

impl WholeKey {
    pub(super) fn new(search: &str) -> WholeKey {
        let digits: String = search.split_whitespace().collect();
        let byte = |index| u8::from_str_radix(digits.get(index..index + 2)?, 16).ok();
        WholeKey {
            text: search.to_owned(),
            hex: (0..digits.len()).step_by(2).map(byte).collect(),
            // With leading zeros, the digits are hex.
            number: search.trim().parse().ok().filter(|number: &i64| number.to_string() == search.trim()),
            json: serde_json::from_str(search).ok(),
        }
    }

    pub(super) fn is(&self, key: &[u8]) -> bool {
        let number = (key.try_into().map(i64::from_be_bytes))
            .or_else(|_| key.try_into().map(|bytes| i32::from_be_bytes(bytes).into()));
        // The search "3130" must not find the key "10", so hex needs its spaces to match a key that is text.
        let may_be_hex = || {
            self.text.trim().contains(' ')
                || str::from_utf8(key).ok().is_none_or(|text| text.contains(char::is_control))
        };
        key == self.text.as_bytes()
            || key == self.text.trim().as_bytes()
            || number.is_ok_and(|number| Some(number) == self.number)
            || self.hex.as_deref() == Some(key) && may_be_hex()
    }

    /// Compares the JSON text of a key that has a schema. A string needs no quotes in the search.
    pub(super) fn is_json(&self, json: &str) -> bool {
        serde_json::from_str::<Value>(json)
            .is_ok_and(|key| key == self.text.trim() || Some(&key) == self.json.as_ref())
    }
}
