//! The subject of a certificate, and its text as Java's `X500Principal.getName()` returns it (RFC 2253).

use std::fmt::{self, Write};

const SEQUENCE: u8 = 0x30;
const SET: u8 = 0x31;
const OBJECT_IDENTIFIER: u8 = 0x06;
/// The tag of a certificate's optional version field.
const VERSION: u8 = 0xa0;
const UTF8_STRING: u8 = 0x0c;
const PRINTABLE_STRING: u8 = 0x13;
const TELETEX_STRING: u8 = 0x14;
const IA5_STRING: u8 = 0x16;
const GENERAL_STRING: u8 = 0x1b;
const BMP_STRING: u8 = 0x1e;
/// The ASN.1 string types that Java prints as text.
const TEXT_TAGS: [u8; 6] =
    [UTF8_STRING, PRINTABLE_STRING, TELETEX_STRING, IA5_STRING, GENERAL_STRING, BMP_STRING];

/// The attribute types that RFC 2253 has a keyword for. All others are printed as `OID=#hex`.
pub(super) const KEYWORDS: [(&str, &str); 9] = [
    ("CN", "2.5.4.3"),
    ("C", "2.5.4.6"),
    ("L", "2.5.4.7"),
    ("ST", "2.5.4.8"),
    ("STREET", "2.5.4.9"),
    ("O", "2.5.4.10"),
    ("OU", "2.5.4.11"),
    ("DC", "0.9.2342.19200300.100.1.25"),
    ("UID", "0.9.2342.19200300.100.1.1"),
];

/// An X.500 name, as a list of relative distinguished names. They are in the order of the text form, which is
/// the reverse of the DER order.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DistinguishedName(Vec<Vec<Attribute>>);

/// One `type=value` of a name.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Attribute {
    /// The attribute type, in dotted decimal form.
    oid: String,
    tag: u8,
    value: Vec<u8>,
}

impl DistinguishedName {
    /// Returns the subject of a DER certificate; `None` if the encoding is invalid.
    pub fn from_certificate(certificate: &[u8]) -> Option<DistinguishedName> {
        let mut fields = Der(certificate).read_nested(SEQUENCE)?.read_nested(SEQUENCE)?;
        // The serial number, signature algorithm, issuer and validity precede the subject (RFC 5280, section 4.1).
        for _ in 0..4 + usize::from(fields.0.first() == Some(&VERSION)) {
            fields.next_element()?;
        }
        DistinguishedName::from_der(fields.0)
    }

    /// Parses the name at the start of `der`; `None` if the encoding is invalid.
    pub fn from_der(der: &[u8]) -> Option<DistinguishedName> {
        let mut rdns = Der(der).read_nested(SEQUENCE)?.read_all(|name| {
            let attributes = name.read_nested(SET)?.read_all(|rdn| {
                let mut attribute = rdn.read_nested(SEQUENCE)?;
                let oid = format_oid(attribute.read_nested(OBJECT_IDENTIFIER)?.0)?;
                let (tag, value) = attribute.next_element()?;
                attribute.0.is_empty().then(|| Attribute { oid, tag, value: value.to_vec() })
            });
            attributes.filter(|attributes| !attributes.is_empty())
        })?;
        rdns.reverse();
        Some(DistinguishedName(rdns))
    }
}

impl fmt::Display for DistinguishedName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let rdn = |attributes: &Vec<Attribute>| {
            attributes.iter().map(Attribute::to_string).collect::<Vec<_>>().join("+")
        };
        f.write_str(&self.0.iter().map(rdn).collect::<Vec<_>>().join(","))
    }
}

impl Attribute {
    fn keyword(&self) -> Option<&'static str> {
        KEYWORDS.iter().find(|(_, oid)| *oid == self.oid).map(|(keyword, _)| *keyword)
    }

    /// Returns the value as text; `None` unless it has a string type and is valid UTF-8.
    ///
    /// Java 17 decodes every string type as UTF-8 and replaces invalid bytes, which gives "Müller" and
    /// "Möller" in a TeletexString the same name. Here such values are printed in hexadecimal, so they remain
    /// distinct.
    fn text(&self) -> Option<&str> {
        std::str::from_utf8(&self.value).ok().filter(|_| TEXT_TAGS.contains(&self.tag))
    }

    /// Formats the value as `#` followed by its DER encoding in hexadecimal.
    fn to_hex(&self) -> String {
        let mut header = vec![self.tag];
        let length: Vec<u8> =
            self.value.len().to_be_bytes().into_iter().skip_while(|byte| *byte == 0).collect();
        if !(1..0x80).contains(&self.value.len()) {
            header.push(if length.is_empty() { 0 } else { 0x80 | length.len() as u8 });
        }
        let bytes = header.iter().chain(&length).chain(&self.value);
        bytes.fold("#".to_owned(), |text, byte| text + &format!("{byte:02x}"))
    }
}

impl fmt::Display for Attribute {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self.keyword(), self.text()) {
            (Some(keyword), Some(text)) => write!(f, "{keyword}={}", Escaped(text)),
            (keyword, _) => write!(f, "{}={}", keyword.unwrap_or(&self.oid), self.to_hex()),
        }
    }
}

/// Displays an attribute's text with Java's escapes. Escaping `=` prevents a mapping rule from mistaking part
/// of a value for an attribute.
pub(super) struct Escaped<'a>(pub(super) &'a str);

impl fmt::Display for Escaped<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const BLANKS: [char; 2] = [' ', '\r'];
        let inner =
            self.0.len() - self.0.trim_start_matches(BLANKS).len()..self.0.trim_end_matches(BLANKS).len();
        for (index, c) in self.0.char_indices() {
            match c {
                '\0' => f.write_str("\\00")?,
                _ if ",=+<>#;\"\\".contains(c) || !inner.contains(&index) => write!(f, "\\{c}")?,
                _ => f.write_char(c)?,
            }
        }
        Ok(())
    }
}

/// A reader of DER elements. The `der` crate is unsuitable here: it rejects some string types and large OIDs,
/// and it sorts the attributes of a set, whose order Java keeps.
pub(super) struct Der<'a>(pub(super) &'a [u8]);

impl<'a> Der<'a> {
    /// Reads the next element, and returns its tag and content.
    pub(super) fn next_element(&mut self) -> Option<(u8, &'a [u8])> {
        let (&[tag, first], rest) = self.0.split_first_chunk()?;
        let (length, rest) = match first {
            0..=0x7f => (usize::from(first), rest),
            0x81..=0x83 => {
                let (length, rest) = rest.split_at_checked(usize::from(first & 0x7f))?;
                (length.iter().fold(0, |length, byte| (length << 8) | usize::from(*byte)), rest)
            }
            _ => return None,
        };
        let (content, rest) = rest.split_at_checked(length)?;
        self.0 = rest;
        Some((tag, content))
    }

    fn read_nested(&mut self, expected: u8) -> Option<Der<'a>> {
        self.next_element().filter(|(tag, _)| *tag == expected).map(|(_, content)| Der(content))
    }

    fn read_all<T>(mut self, read: impl Fn(&mut Der<'a>) -> Option<T>) -> Option<Vec<T>> {
        std::iter::from_fn(|| (!self.0.is_empty()).then(|| read(&mut self))).collect()
    }
}

/// Formats an object identifier in dotted decimal form (X.690, section 8.19). An arc can be a 128-bit UUID.
fn format_oid(encoded: &[u8]) -> Option<String> {
    encoded.last().filter(|last| **last < 0x80)?;
    let mut arcs = encoded.split_inclusive(|byte| *byte < 0x80).map(|arc| {
        arc.first().filter(|first| **first != 0x80)?;
        arc.iter().try_fold(0_u128, |arc, byte| Some(arc.checked_mul(0x80)? | u128::from(byte & 0x7f)))
    });
    let first_two = arcs.next()??;
    let root = (first_two / 40).min(2);
    arcs.try_fold(format!("{root}.{}", first_two - root * 40), |text, arc| Some(text + &format!(".{}", arc?)))
}
