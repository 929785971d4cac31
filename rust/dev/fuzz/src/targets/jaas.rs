//! Fuzzes the JAAS parser. Any password must survive quoting, and text in a comment must never define a user.

use chronik_broker::security::parse_plain_users;

use crate::FuzzOutcome;

const MODULE: &str = "org.apache.kafka.common.security.plain.PlainLoginModule";

/// Parses the input as a quoted password, as a comment and as a complete entry.
pub fn run(data: &[u8]) -> FuzzOutcome {
    let text = String::from_utf8_lossy(data);
    let quoted = text.replace('\\', r"\\").replace('"', "\\\"").replace('\n', r"\n").replace('\r', r"\r");
    let (block, line) = (text.replace("*/", "* /"), text.replace(['\n', '\r'], " "));
    let entry = format!("{MODULE} required /* {block} */ user_a=\"x{quoted}\" // {line}\n;");
    let users = parse_plain_users(&entry).expect("a valid entry");
    assert_eq!(users.keys().collect::<Vec<_>>(), ["a"]);
    assert!(users["a"].matches(&format!("x{text}")));
    FuzzOutcome::accepted_if(parse_plain_users(&text).is_ok())
}

/// Returns entries that contain every kind of token.
pub fn seeds() -> Vec<Vec<u8>> {
    let options = [r#"user_a="x\"\101" user_b='y' user_c=z"#, "/* user_a=x */ -1.5=a // b\n \"user_d@e\"=f"];
    options.map(|options| format!("{MODULE} required {options};").into_bytes()).into()
}
