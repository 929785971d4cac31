//! Detects principals and mapping rules in the spelling of release 0.1, which matched up to release 0.8. A DENY ACL in
//! that spelling no longer matches its client, so it must be found in order to reject the client.
//!
//! That spelling has keywords for more attribute types (`EMAIL=`, `SERIALNUMBER=`), escapes neither `=` nor an inner
//! `#`, and differs in the escapes of blanks and control characters. Nothing in this file grants a permission.

use x509_cert::der::oid::ObjectIdentifier;
use x509_cert::der::oid::db::DB;

use super::name::{Der, Escaped, KEYWORDS};
use crate::USER;

/// Whether `principal` is spelled as release 0.1 spelled a certificate's subject, and not as Kafka does.
///
/// With `may_be_mapped`, this includes a result of a mapping rule, such as `User:team#1` for `User:team\#1`. Such a name
/// can also be the valid name of a SASL user.
pub fn is_outdated_principal(principal: &str, may_be_mapped: bool) -> bool {
    let Some(user) = principal.strip_prefix(USER) else { return false };
    split_unescaped(user, &[',', '+']).any(|part| match split_attribute(part) {
        Some((kind, oid, value)) => {
            let keyword = KEYWORDS.iter().find(|(_, known)| *known == oid);
            let is_hex = decode_hex(value).is_some();
            match keyword {
                Some((keyword, _)) if keyword.eq_ignore_ascii_case(kind) => {
                    !is_hex && Escaped(&unescape(value)).to_string() != value
                }
                Some(_) => true,
                None => kind != oid,
            }
        }
        None => may_be_mapped && split_unescaped(part, &['=', '#']).nth(1).is_some(),
    })
}

/// Whether release 0.1 may have spelled a client's principal differently.
pub(crate) fn may_have_changed(principal: &str) -> bool {
    principal.contains(|c: char| c == '\\' || c.is_ascii_control()) || principal.contains("=#")
}

/// Returns a text that is the same for both spellings of a principal. It ignores letter case, because a mapping rule
/// with `/L` or `/U` does not convert the characters of a hexadecimal value.
pub(crate) fn spelling_independent_key(principal: &str) -> String {
    let parts =
        split_unescaped(principal.trim_prefix(USER), &[',', '+']).map(|part| match split_attribute(part) {
            Some((_, oid, value)) => {
                format!("{oid}={}", decode_hex(value).unwrap_or_else(|| unescape(value)))
            }
            None => unescape(part),
        });
    parts.collect::<Vec<_>>().join(",").to_lowercase()
}

/// Returns a keyword of release 0.1 in the pattern of a mapping rule, with the OID that Kafka prints in its place.
pub(super) fn find_outdated_keyword(pattern: &str) -> Option<(&str, String)> {
    pattern.match_indices('=').find_map(|(end, _)| {
        let before = &pattern[..end];
        // Some keywords contain digits or hyphens.
        let mut starts = (0..end).filter(|start| {
            before.get(..*start).is_some_and(|text| !text.ends_with(|c: char| c.is_ascii_alphabetic()))
        });
        starts.find_map(|start| {
            let (word, oid) = (&before[start..], *DB.by_name(&before[start..])?);
            let shortest = DB.find_names_for_oid(oid).min_by_key(|name| name.len())?;
            let oid = oid.to_string();
            let is_outdated =
                shortest.eq_ignore_ascii_case(word) && KEYWORDS.iter().all(|(_, known)| *known != oid);
            is_outdated.then_some((word, oid))
        })
    })
}

/// Splits `type=value`, and returns the type, its OID and the value; `None` unless the type is a keyword or an OID.
fn split_attribute(part: &str) -> Option<(&str, String, &str)> {
    let (kind, value) = part.split_once('=')?;
    let oid = match KEYWORDS.iter().find(|(keyword, _)| keyword.eq_ignore_ascii_case(kind)) {
        Some((_, oid)) => (*oid).to_owned(),
        None if kind.contains('.') && kind.chars().all(|c| c == '.' || c.is_ascii_digit()) => kind.to_owned(),
        None => DB.by_name(kind).map(ObjectIdentifier::to_string)?,
    };
    Some((kind, oid, value))
}

/// Returns the text of a value that is written as `#` and its DER encoding in hexadecimal.
fn decode_hex(value: &str) -> Option<String> {
    let hex = value.strip_prefix('#')?;
    let byte = |at| u8::from_str_radix(hex.get(at..at + 2)?, 16).ok();
    let der: Vec<u8> = (0..hex.len()).step_by(2).map(byte).collect::<Option<_>>()?;
    Some(String::from_utf8_lossy(Der(&der).next_element()?.1).into_owned())
}

/// Removes the escapes of both spellings, including those of control characters, such as `\0a`.
fn unescape(text: &str) -> String {
    let (mut plain, mut chars) = (String::new(), text.chars());
    while let Some(c) = chars.next() {
        let code = || u8::from_str_radix(chars.as_str().get(..2)?, 16).ok();
        plain.extend(match c {
            '\\' => match code().filter(u8::is_ascii_control) {
                Some(code) if !chars.as_str().starts_with('+') => chars.nth(1).map(|_| char::from(code)),
                _ => chars.next(),
            },
            _ => Some(c),
        });
    }
    plain
}

fn split_unescaped<'a>(text: &'a str, separators: &'a [char]) -> impl Iterator<Item = &'a str> {
    let mut is_escaped = false;
    text.split(move |c| {
        let splits = separators.contains(&c) && !is_escaped;
        is_escaped = c == '\\' && !is_escaped;
        splits
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::PrincipalRules;

    #[test]
    fn only_the_old_spelling_is_outdated_and_both_have_one_key() {
        for (current, old) in [
            ("1.2.840.113549.1.9.1=#16074140622e6f7267,CN=Al", "EMAIL=A@b.org,CN=Al"),
            ("1.2.840.113549.1.9.1=#16074140622e6f7267,cn=al", "email=a@b.org,cn=al"),
            (r"2.5.4.5=#13023432+CN=a\,b", r"SERIALNUMBER=42+CN=a\,b"),
            (r"CN=alice,OU=a\=b\#c", "CN=alice,OU=a=b#c"),
            (r"CN=\00a\00l", "2.5.4.3=#1e040061006c"),
            ("CN=#14024dfc", "2.5.4.3=#14024dfc"),
            (r"CN=\ \ a\+1", r"CN=\  a\+1"),
            ("CN=a\nb", r"CN=a\0ab"),
            (r"team\#1", "team#1"),
            (r"YWw\=", "YWw="),
        ] {
            let (current, old) = (format!("{USER}{current}"), format!("{USER}{old}"));
            assert!(is_outdated_principal(&old, true) && !is_outdated_principal(&current, true), "{old}");
            assert!(may_have_changed(&current), "{current}");
            assert_eq!(spelling_independent_key(&current), spelling_independent_key(&old));
        }
        for unchanged in ["*", "alice", "CN=alice,O=Acme", r"CN=Doe\, John", r"DOMAIN\alice", "Doe, John"] {
            assert!(!is_outdated_principal(&format!("{USER}{unchanged}"), true), "{unchanged}");
        }
        assert!(!is_outdated_principal("User:team#1", false));
    }

    #[test]
    fn a_rule_with_an_outdated_keyword_is_rejected() {
        for rule in ["RULE:^EMAIL=([^,]+),.*$/$1/L,DEFAULT", "RULE:(?i)^CN=(.*),email=.*$/$1/"] {
            let error = PrincipalRules::parse(rule).unwrap_err();
            assert!(error.contains("match 1.2.840.113549.1.9.1=#"), "{error}");
        }
        for rule in ["RULE:^CN=(.*?),OU=(?=a).*,ST=ü,UID=.*$/$1/", "RULE:^.*[Cc][Nn]=(.*)$/email=$1/"] {
            assert!(PrincipalRules::parse(rule).is_ok(), "{rule}");
        }
    }
}
