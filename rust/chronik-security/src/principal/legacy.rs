//! The form that release 0.1 gave to distinguished names, in which ACLs, quotas and `super.users` may still be written.
//!
//! That form has keywords for more attribute types (`EMAIL=`, `SERIALNUMBER=`), and escapes neither `=` nor an inner `#`.
//! The legacy form of a principal is derived from the principal's text, after the mapping rules. The rules therefore
//! never see an unescaped `=`, and a node that receives a forwarded request needs no certificate.

use std::fmt::Write;

use x509_cert::der::asn1::PrintableStringRef;
use x509_cert::der::oid::ObjectIdentifier;
use x509_cert::der::oid::db::DB;

use super::name::{
    Attribute, BMP_STRING, Der, DistinguishedName, Escaped, IA5_STRING, KEYWORDS, PRINTABLE_STRING,
    TELETEX_STRING, UTF8_STRING,
};
use crate::USER;

/// The name that release 0.1 used for a principal whose format has since changed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LegacyPrincipal {
    /// The legacy principal, as `User:name`. DENY ACLs for this name always apply to the client.
    pub name: String,
    /// Whether the client also gets the permissions granted to this name.
    pub grants: bool,
}

impl LegacyPrincipal {
    /// Returns the legacy form of `principal`, if it differs.
    ///
    /// A complete distinguished name denotes the same subject in both forms. Any other name does so only if
    /// it was mapped from a certificate: the SASL user `a\#b` is not `a#b`.
    pub fn from_principal(principal: &str, is_from_certificate: bool) -> Option<LegacyPrincipal> {
        let user = principal.strip_prefix(USER).filter(|user| user.contains(['=', '\\']))?;
        let (legacy, grants) = match legacy_distinguished_name(user) {
            Some(legacy) => (legacy, true),
            None => {
                let legacy = legacy_mapped_name(user);
                // A certificate whose common name is `CN=admin` must not get the permissions of the subject
                // `CN=admin`.
                let grants = is_from_certificate && attribute_type(legacy.split('=').next()?).is_none();
                (legacy, grants)
            }
        };
        (legacy != user).then(|| LegacyPrincipal { name: format!("{USER}{legacy}"), grants })
    }
}

impl DistinguishedName {
    /// Formats this name as release 0.1 did.
    pub fn to_legacy_string(&self) -> String {
        self.format_with(|attribute| match attribute.legacy_keyword_and_text() {
            Some((keyword, text)) => format!("{keyword}={}", escape_as_legacy(text)),
            None => format!("{}={}", attribute.oid, attribute.to_hex()),
        })
    }

    /// Formats this name with legacy keywords but current escaping, for a mapping rule whose `pattern`
    /// contains one of the name's legacy keywords, such as `EMAIL=`. Returns `None` for other rules.
    pub(super) fn format_for_legacy_pattern(&self, pattern: &str) -> Option<String> {
        let pattern = pattern.to_ascii_uppercase();
        let renamed = self.0.iter().flatten().filter(|attribute| attribute.keyword().is_none());
        renamed.filter_map(Attribute::legacy_keyword_and_text).find(|(keyword, _)| {
            let is_word_start = |at: usize| !pattern[..at].ends_with(|c: char| c.is_ascii_alphabetic());
            pattern.match_indices(&format!("{keyword}=")).any(|(at, _)| is_word_start(at))
        })?;
        Some(self.format_with(|attribute| match attribute.legacy_keyword_and_text() {
            Some((keyword, text)) => format!("{keyword}={}", Escaped(text)),
            None => attribute.to_string(),
        }))
    }

    /// Parses the text that `Display` writes, in any letter case.
    fn parse(text: &str) -> Option<DistinguishedName> {
        let rdn = |rdn| split_unescaped(rdn, '+').map(Attribute::parse).collect::<Option<Vec<_>>>();
        split_unescaped(text, ',').map(rdn).collect::<Option<_>>().map(DistinguishedName)
    }
}

impl Attribute {
    /// Returns the legacy keyword and the value's text; `None` if release 0.1 printed the attribute as
    /// `OID=#hex`.
    fn legacy_keyword_and_text(&self) -> Option<(String, &str)> {
        let text = self.text().filter(|text| match self.tag {
            PRINTABLE_STRING => PrintableStringRef::new(text).is_ok(),
            TELETEX_STRING | IA5_STRING => text.is_ascii(),
            tag => tag == UTF8_STRING,
        })?;
        let keywords = DB.find_names_for_oid(ObjectIdentifier::new(&self.oid).ok()?);
        Some((keywords.min_by_key(|keyword| keyword.len())?.to_ascii_uppercase(), text))
    }

    fn parse(text: &str) -> Option<Attribute> {
        let (kind, value) = text.split_once('=')?;
        let oid = match KEYWORDS.iter().find(|(keyword, _)| keyword.eq_ignore_ascii_case(kind)) {
            Some((_, oid)) => (*oid).to_owned(),
            None => ObjectIdentifier::new(kind).ok().map(|_| kind.to_owned())?,
        };
        if let Some(hex) = value.strip_prefix('#') {
            let byte = |at| u8::from_str_radix(hex.get(at..at + 2)?, 16).ok();
            let der: Vec<u8> = (0..hex.len()).step_by(2).map(byte).collect::<Option<_>>()?;
            let (tag, value) = Der(&der).next_element()?;
            return Some(Attribute { oid, tag, value: value.to_vec() });
        }
        let value = unescape(value).into_bytes();
        let is_utf16 = !value.is_empty() && value.chunks(2).all(|unit| matches!(unit, [0, _]));
        Some(Attribute { oid, tag: if is_utf16 { BMP_STRING } else { UTF8_STRING }, value })
    }
}

/// Returns the legacy form of `user`; `None` unless `user` is exactly a formatted distinguished name,
/// possibly converted to lower or upper case by a rule with `/L` or `/U`.
fn legacy_distinguished_name(user: &str) -> Option<String> {
    let name = DistinguishedName::parse(user)?;
    let conversions: [fn(&str) -> String; 3] = [str::to_owned, str::to_lowercase, str::to_uppercase];
    let text = name.to_string();
    conversions.iter().find(|convert| convert(&text) == user).map(|convert| convert(&name.to_legacy_string()))
}

/// Removes the escapes that release 0.1 did not write.
fn legacy_mapped_name(user: &str) -> String {
    let (mut legacy, mut chars) = (String::new(), user.chars());
    while let Some(c) = chars.next() {
        match (c, if c == '\\' { chars.next() } else { None }) {
            (_, Some('=')) => legacy.push('='),
            (_, Some('#')) if !legacy.is_empty() => legacy.push('#'),
            (c, escaped) => legacy.extend(std::iter::once(c).chain(escaped)),
        }
    }
    legacy
}

/// Returns the attribute type that a keyword or a dotted OID denotes.
fn attribute_type(text: &str) -> Option<ObjectIdentifier> {
    DB.by_name(text).copied().or_else(|| ObjectIdentifier::new(text).ok())
}

fn escape_as_legacy(text: &str) -> String {
    let mut escaped = String::new();
    for (index, c) in text.char_indices() {
        let is_outer = (c == '#' && index == 0) || (c == ' ' && (index == 0 || index + 1 == text.len()));
        // Writing to a `String` cannot fail.
        let _ = match c {
            _ if is_outer || "\"+,;<>\\".contains(c) => write!(escaped, "\\{c}"),
            _ if c.is_ascii_control() => write!(escaped, "\\{:02x}", c as u8),
            _ => escaped.write_char(c),
        };
    }
    escaped
}

fn unescape(text: &str) -> String {
    let (mut plain, mut chars) = (String::new(), text.chars());
    while let Some(c) = chars.next() {
        plain.extend(match c {
            '\\' if chars.as_str().starts_with("00") => chars.nth(1).map(|_| '\0'),
            '\\' => chars.next(),
            _ => Some(c),
        });
    }
    plain
}

fn split_unescaped(text: &str, separator: char) -> impl Iterator<Item = &str> {
    let mut is_escaped = false;
    text.split(move |c| {
        let splits = c == separator && !is_escaped;
        is_escaped = c == '\\' && !is_escaped;
        splits
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::PrincipalRules;

    const EMAIL: &str = "1.2.840.113549.1.9.1=#16074140622e6f7267";

    fn legacy_name_and_grants(user: &str, is_from_certificate: bool) -> Option<(String, bool)> {
        let legacy = LegacyPrincipal::from_principal(&format!("{USER}{user}"), is_from_certificate)?;
        Some((legacy.name[USER.len()..].to_owned(), legacy.grants))
    }

    #[test]
    fn a_distinguished_name_keeps_its_legacy_form() {
        for (user, expected) in [
            (format!("{EMAIL},CN=Al").as_str(), "EMAIL=A@b.org,CN=Al"),
            (format!("{EMAIL},cn=al").as_str(), "email=a@b.org,cn=al"),
            ("2.5.4.5=#13023432+CN=a\\,b", "SERIALNUMBER=42+CN=a\\,b"),
            (r"CN=alice,OU=a\=b\#c", "CN=alice,OU=a=b#c"),
            (r"CN=\00a\00l", "2.5.4.3=#1e040061006c"),
            ("CN=#14024dfc", "2.5.4.3=#14024dfc"),
        ] {
            assert_eq!(legacy_name_and_grants(user, false), Some((expected.to_owned(), true)), "{user}");
        }
        for unchanged in ["alice", "CN=alice,O=Acme", r"CN=a\,b", r"DOMAIN\alice", r"a\\#b"] {
            assert_eq!(legacy_name_and_grants(unchanged, true), None, "{unchanged}");
        }
    }

    #[test]
    fn no_name_is_granted_the_permissions_of_another_subject() {
        assert_eq!(legacy_name_and_grants(r"team\#1", true), Some(("team#1".to_owned(), true)));
        assert_eq!(legacy_name_and_grants(r"team\#1", false), Some(("team#1".to_owned(), false)));
        assert_eq!(legacy_name_and_grants(r"CN\=admin", true), Some(("CN=admin".to_owned(), false)));
        assert_eq!(
            legacy_name_and_grants(r"EMAIL\=a@b.org", true),
            Some(("EMAIL=a@b.org".to_owned(), false))
        );
        for spelling in ["2.5.4.3=#0c0561646d696e", "CN=#0c0561646d696e", r"CN=\admin", "Cn=admin"] {
            assert_eq!(legacy_name_and_grants(spelling, true), None, "{spelling}");
        }
    }

    #[test]
    fn a_rule_with_a_legacy_keyword_still_matches_but_sees_escaped_values() {
        let name = DistinguishedName::parse(&format!(r"{EMAIL},CN=alice,OU=CN\=admin")).unwrap();
        let map = |rules| PrincipalRules::parse(rules).unwrap().map_subject(&name).unwrap();
        assert_eq!(map("RULE:^EMAIL=([^,]+),.*$/$1/L,DEFAULT"), "User:a@b.org");
        assert_eq!(map("RULE:^EMAIL=.*CN=([a-z]*).*$/$1/,DEFAULT"), "User:alice");
        assert_eq!(map("RULE:^.*[Cc][Nn]=([a-zA-Z0-9.]*).*$/$1/L,DEFAULT"), "User:alice");
        assert_eq!(map("RULE:^[A-Z]+=([^,]+),.*$/$1/,DEFAULT"), format!("User:{name}"));
    }
}
