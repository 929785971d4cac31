//! Parses the syntax of `java.util.Properties`, in which Kafka's `server.properties` and the
//! properties files of its clients are written.

/// The characters that Java treats as white space in a properties file.
const WHITE_SPACE: [char; 3] = [' ', '\t', '\x0c'];

/// One entry of a properties file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Property {
    pub name: String,
    pub value: String,
    /// The line on which the entry begins, counted from 1.
    pub line: usize,
}

/// A line with a `\u` that is not followed by four hexadecimal digits, which is the only possible syntax error.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MalformedEscape {
    pub line: usize,
}

impl MalformedEscape {
    pub const MESSAGE: &str =
        r"malformed \uxxxx escape; write four hexadecimal digits, or \\ for a backslash";
}

/// Returns the entries in the order of the file. A name may occur several times.
pub fn parse(text: &str) -> Result<Vec<Property>, MalformedEscape> {
    parse_with_literals(text, &[])
}

/// Like [`parse`], but a backslash has no special meaning in the values of the names in `literal`.
pub fn parse_with_literals(text: &str, literal: &[String]) -> Result<Vec<Property>, MalformedEscape> {
    let text = text.replace("\r\n", "\n");
    let mut lines = text.split(['\n', '\r']).map(|line| line.trim_start_matches(WHITE_SPACE)).zip(1..);
    let mut properties = Vec::new();
    while let Some((first, line)) = lines.next() {
        if first.is_empty() || first.starts_with(['#', '!']) {
            continue;
        }
        let (name, value) = split_entry(first);
        if literal.iter().any(|literal| literal == name) {
            properties.push(Property { name: name.to_owned(), value: value.to_owned(), line });
            continue;
        }
        let (mut logical, mut last) = (first.to_owned(), first);
        // An odd number of backslashes at the end continues the line.
        while (last.len() - last.trim_end_matches('\\').len()) % 2 == 1 {
            logical.pop();
            last = lines.next().map_or("", |(next, _)| next);
            logical.push_str(last);
        }
        let (name, value) = split_entry(&logical);
        let (name, value) = unescape(name).zip(unescape(value)).ok_or(MalformedEscape { line })?;
        properties.push(Property { name, value, line });
    }
    Ok(properties)
}

/// Splits a line at its first unescaped `=`, `:` or white space.
fn split_entry(line: &str) -> (&str, &str) {
    let mut is_escaped = false;
    let end = line.find(|character| {
        let is_separator =
            !is_escaped && (matches!(character, '=' | ':') || WHITE_SPACE.contains(&character));
        is_escaped = !is_escaped && character == '\\';
        is_separator
    });
    let (name, rest) = line.split_at(end.unwrap_or(line.len()));
    let rest = rest.trim_start_matches(WHITE_SPACE);
    (name, rest.trim_prefix(['=', ':']).trim_start_matches(WHITE_SPACE))
}

fn unescape(text: &str) -> Option<String> {
    // Escapes are UTF-16 code units, so one character can take two of them.
    let mut units = Vec::new();
    let mut characters = text.chars();
    while let Some(character) = characters.next() {
        let character = match (character, (character == '\\').then(|| characters.next()).flatten()) {
            (_, Some('u')) => {
                let mut digit = || characters.next()?.to_digit(16);
                units.push((0..4).try_fold(0, |unit, _| Some(unit << 4 | digit()? as u16))?);
                continue;
            }
            (_, Some('t')) => '\t',
            (_, Some('n')) => '\n',
            (_, Some('r')) => '\r',
            (_, Some('f')) => '\x0c',
            (_, Some(other)) | (other, None) => other,
        };
        units.extend_from_slice(character.encode_utf16(&mut [0; 2]));
    }
    Some(String::from_utf16_lossy(&units))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn separators_continuations_comments_and_escapes_are_those_of_java() {
        let text = "# one \\\n! two\r\n  a = 1 \rb:2\nc\t3\nd\ne==5\nf\\ g\\=h=x\\\\\nlist=one,\\\r\n   #two,\\\n\n\
                    path=C:\\\\kafka\\logs\\t\\u00e9\\ud83d\\ude00 # text\nlast=\\";
        let entries: Vec<_> =
            parse(text).unwrap().into_iter().map(|it| (it.line, it.name, it.value)).collect();
        let expected = [
            (3, "a", "1 "),
            (4, "b", "2"),
            (5, "c", "3"),
            (6, "d", ""),
            (7, "e", "=5"),
            (8, "f g=h", "x\\"),
            (9, "list", "one,#two,"),
            (12, "path", "C:\\kafkalogs\té😀 # text"),
            (13, "last", ""),
        ];
        assert_eq!(entries, expected.map(|(line, name, value)| (line, name.to_owned(), value.to_owned())));
    }

    #[test]
    fn a_malformed_escape_is_reported_with_its_line() {
        for value in [r"C:\users", r"\u12", r"\u+123"] {
            assert_eq!(parse(&format!("a=1\nb={value}")), Err(MalformedEscape { line: 2 }), "{value}");
        }
    }
}
