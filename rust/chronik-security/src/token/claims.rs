//! Typed access to the claims of a JWT (RFC 7519, section 4.1).

use serde::Deserialize;
use serde_json::{Map, Value};

use crate::printable::Printable;

/// The claims of a token. A claim of the wrong type is an error instead of being treated as absent, because
/// ignoring `"nbf": "4000000000"` would skip a check.
#[derive(Deserialize)]
pub(super) struct Claims(Map<String, Value>);

impl Claims {
    pub(super) fn string_claim(&self, name: &str) -> Result<Option<&str>, String> {
        self.get(name, "a string", Value::as_str)
    }

    /// Returns a time claim in milliseconds. The claim holds seconds since the Unix epoch and may have a
    /// fraction.
    pub(super) fn time_claim_ms(&self, name: &str) -> Result<Option<i64>, String> {
        self.get(name, "a number", |seconds| {
            let integer_ms = seconds.as_i64().map(|seconds| seconds.saturating_mul(1_000));
            integer_ms.or_else(|| seconds.as_f64().map(|seconds| (seconds * 1_000.0) as i64))
        })
    }

    pub(super) fn audiences(&self) -> Result<Option<Vec<&str>>, String> {
        self.get("aud", "a string or an array of strings", |value| match value {
            Value::Array(values) => values.iter().map(Value::as_str).collect(),
            single => single.as_str().map(|single| vec![single]),
        })
    }

    fn get<'a, T>(
        &'a self,
        name: &str,
        expected: &str,
        convert: impl FnOnce(&'a Value) -> Option<T>,
    ) -> Result<Option<T>, String> {
        let Some(value) = self.0.get(name).filter(|value| !value.is_null()) else { return Ok(None) };
        let mistyped = || {
            format!("the token's {name} claim is {}; it must be {expected}", Printable(&value.to_string()))
        };
        convert(value).map(Some).ok_or_else(mistyped)
    }
}
