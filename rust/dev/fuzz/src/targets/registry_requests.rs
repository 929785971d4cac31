//! Fuzzes the parser of Schema Registry requests. The input is a line with the method, the target and optionally the
//! content type, followed by the body. A rejection must be a short client error in the registry's format.

use chronik_registry::{Request, reject_malformed};

use crate::FuzzOutcome;

/// The maximum size of an error response, however large the request is.
const ERROR_BYTES_MAX: usize = 4 << 10;

/// Parses the input as a request.
pub fn run(data: &[u8]) -> FuzzOutcome {
    let mut parts = data.splitn(2, |byte| *byte == b'\n');
    let (head, body) =
        (String::from_utf8_lossy(parts.next().unwrap_or_default()), parts.next().unwrap_or_default());
    let mut words = head.splitn(3, ' ');
    let (method, target) = (words.next().unwrap_or_default(), words.next().unwrap_or_default());
    let (path, query) = target.split_once('?').unwrap_or((target, ""));
    let request = Request { method, path, query, content_type: words.next(), accept: None, body };
    let Some(response) = reject_malformed(&request) else { return FuzzOutcome::Accepted };
    let error: serde_json::Value = serde_json::from_slice(&response.body).expect("an error is JSON");
    assert!((400..500).contains(&response.status), "{error}");
    assert!(error["error_code"].to_string().starts_with(&response.status.to_string()), "{error}");
    assert!(error["message"].is_string() && response.body.len() <= ERROR_BYTES_MAX, "{error}");
    FuzzOutcome::Rejected
}

/// Returns a request for each kind of path and body.
pub fn seeds() -> Vec<Vec<u8>> {
    let schema = concat!(
        r#"{"schema":"\"int\"","schemaType":"AVRO","references":[{"name":"n","subject":"s","version":-1}],"#,
        r#""metadata":{"tags":{"f":["PII"]},"properties":{"k":"v"}},"ruleSet":{"domainRules":[{"name":"r"}]},"id":1}"#
    );
    let association = concat!(
        r#"{"resourceName":"t","resourceNamespace":"n","resourceId":"r","#,
        r#""associations":[{"subject":"s","associationType":"key","lifecycle":"WEAK"}]}"#
    );
    [
        ("POST /contexts/.team/subjects/a%2Fb/versions?normalize=True application/json", schema),
        ("POST /compatibility/subjects/s/versions/latest?verbose=true", schema),
        ("GET /schemas/guids/00000000-0000-0000-0000-000000000007/ids?offset=1&limit=-1", ""),
        ("DELETE /subjects/:.team:s/versions/3?permanent=true", ""),
        ("PUT /config/s", r#"{"compatibility":"full","defaultRuleSet":{"domainRules":null}}"#),
        ("PUT /mode?force=true", r#"{"mode":"IMPORT"}"#),
        ("POST /associations", association),
    ]
    .map(|(head, body)| format!("{head}\n{body}").into_bytes())
    .into()
}
