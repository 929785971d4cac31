//! Fuzzes certificate subjects and principal mapping rules. In a formatted name, an attribute value must
//! never be mistaken for another attribute.

use chronik_broker::security::{DistinguishedName, PrincipalRules, is_outdated_principal};

use crate::FuzzOutcome;

/// Parses the input as a list of mapping rules if it starts with `RULE:`, and as a DER-encoded name
/// otherwise.
pub fn run(data: &[u8]) -> FuzzOutcome {
    let text = String::from_utf8_lossy(data);
    is_outdated_principal(&format!("User:{text}"), true);
    DistinguishedName::from_certificate(data);
    if text.starts_with("RULE:") {
        let rules = PrincipalRules::parse(&text);
        return FuzzOutcome::accepted_if(
            rules.is_ok_and(|rules| rules.map_formatted_name("CN=Jürgen,OU=a\\=b,O=Acme").is_ok()),
        );
    }
    let Some(name) = DistinguishedName::from_der(data) else { return FuzzOutcome::Rejected };
    let text = name.to_string();
    let (mut separators, mut chars) = (String::new(), text.chars());
    while let Some(c) = chars.next() {
        match c {
            '\\' => _ = chars.next(),
            '=' | ',' | '+' => separators.push(c),
            _ => {}
        }
    }
    assert!(text.is_empty() || separators.split([',', '+']).all(|attribute| attribute == "="), "{text}");
    FuzzOutcome::Accepted
}

/// Returns a name with several string types and a multi-valued RDN, the name `CN=admin`, and rules that use
/// most of the syntax.
pub fn seeds() -> Vec<Vec<u8>> {
    let der = |tag: u8, content: &[u8]| [&[tag, content.len() as u8], content].concat();
    let attribute =
        |arc, tag, value: &[u8]| der(0x30, &[der(0x06, &[0x55, 0x04, arc]), der(tag, value)].concat());
    let first = der(0x31, &[attribute(11, 0x0c, b" CN=admin,#"), attribute(5, 0x13, b"42")].concat());
    let second = der(0x31, &attribute(3, 0x1e, b"\0a\0l"));
    vec![
        der(0x30, &[first, second].concat()),
        der(0x30, &der(0x31, &attribute(3, 0x0c, b"admin"))),
        br"RULE:^CN=(?<user>[\w-.\p{L}&&[^x]]+),(?i)ou=(?!b)(.{1,9}?)\Q,\E.*$/${user}@$2/L,DEFAULT".to_vec(),
    ]
}
