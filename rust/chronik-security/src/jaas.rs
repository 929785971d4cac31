//! Parses the SASL/PLAIN users from the JAAS entry in `sasl.jaas.config`.
//!
//! Kafka splits the text with Java's `StreamTokenizer`, whose rules therefore apply here, including the
//! surprising ones: a single `/` starts a comment, a line break ends a quoted string, and an unquoted value
//! cannot begin with a digit.

use std::collections::BTreeMap;
use std::iter::Peekable;
use std::str::Chars;

use crate::printable::Printable;
use crate::secret::Secret;

const USER_OPTION: &str = "user_";
const CONTROL_FLAGS: [&str; 4] = ["required", "requisite", "sufficient", "optional"];

/// Returns the users and passwords in a JAAS entry such as
/// `org.apache.kafka.common.security.plain.PlainLoginModule required user_alice="secret";`.
///
/// # Errors
/// The text is not exactly one valid entry. The message contains no password.
pub fn parse_plain_users(jaas: &str) -> Result<BTreeMap<String, Secret>, String> {
    let mut tokens = Tokens(jaas.chars().peekable());
    let module = tokens.next().and_then(Token::into_text).filter(|module| module.ends_with("LoginModule"));
    let module = module.ok_or("does not begin with a login module; expected ...PlainLoginModule required")?;
    let flag = tokens.next().and_then(Token::into_text).unwrap_or_default();
    if !CONTROL_FLAGS.contains(&flag.to_lowercase().as_str()) {
        return Err("has no control flag after the login module; add `required`".to_owned());
    }
    let mut users = BTreeMap::new();
    for position in 1_usize.. {
        let name = match tokens.next() {
            Some(Token::Symbol(';')) => break,
            Some(name) => name.into_text().unwrap_or_default(),
            None => {
                return Err("does not end in a semicolon; add one outside of quotes and comments".to_owned());
            }
        };
        // Errors give the position instead of the name, which may be the rest of a badly quoted password.
        let (Some(Token::Symbol('=')), Some(Token::Text(value))) = (tokens.next(), tokens.next()) else {
            return Err(format!(
                "option {position} is not of the form name=\"value\"; quote every value, and every name with \
                 special characters, as in \"user_alice@example.org\"=\"password\""
            ));
        };
        if let Some(user) = name.strip_prefix(USER_OPTION) {
            if value.is_empty() {
                return Err(format!("user {} has no password; set one, or remove the user", Printable(user)));
            }
            users.insert(user.to_owned(), Secret::new(value));
        }
    }
    if tokens.next().is_some() {
        return Err("continues after its semicolon; list all users in one entry".to_owned());
    }
    if !users.is_empty() && !module.ends_with("PlainLoginModule") {
        return Err("defines users for another login module; use ...PlainLoginModule".to_owned());
    }
    Ok(users)
}

enum Token {
    /// A word or a quoted string.
    Text(String),
    Number,
    Symbol(char),
}

impl Token {
    fn into_text(self) -> Option<String> {
        if let Token::Text(text) = self { Some(text) } else { None }
    }
}

struct Tokens<'a>(Peekable<Chars<'a>>);

impl Iterator for Tokens<'_> {
    type Item = Token;

    fn next(&mut self) -> Option<Token> {
        loop {
            match self.0.next()? {
                '\0'..=' ' => {}
                '/' if self.0.next_if_eq(&'*').is_some() => {
                    while self.0.next()? != '*' || self.0.next_if_eq(&'/').is_none() {}
                }
                '/' => while self.0.next_if(|c| !is_line_break(*c)).is_some() {},
                quote @ ('"' | '\'') => return Some(Token::Text(self.read_quoted(quote))),
                '-' if !self.0.peek().is_some_and(|c| matches!(c, '0'..='9' | '.')) => {
                    return Some(Token::Symbol('-'));
                }
                first @ ('0'..='9' | '.' | '-') => {
                    let mut has_point = first == '.';
                    while let Some(c) = self.0.next_if(|c| c.is_ascii_digit() || (*c == '.' && !has_point)) {
                        has_point |= c == '.';
                    }
                    return Some(Token::Number);
                }
                first if is_word_part(first) => {
                    let rest = std::iter::from_fn(|| self.0.next_if(|c| is_word_part(*c)));
                    return Some(Token::Text(std::iter::once(first).chain(rest).collect()));
                }
                symbol => return Some(Token::Symbol(symbol)),
            }
        }
    }
}

impl Tokens<'_> {
    fn read_quoted(&mut self, quote: char) -> String {
        let mut text = String::new();
        while let Some(c) = self.0.next().filter(|c| *c != quote && !is_line_break(*c)) {
            text.extend(if c == '\\' { self.read_escape() } else { Some(c) });
        }
        text
    }

    /// Reads the escape sequence after a backslash, and returns the character that it denotes.
    fn read_escape(&mut self) -> Option<char> {
        Some(match self.0.next()? {
            'a' => '\x07',
            'b' => '\x08',
            'f' => '\x0c',
            'n' => '\n',
            'r' => '\r',
            't' => '\t',
            'v' => '\x0b',
            first @ '0'..='7' => {
                let more_digits = if first <= '3' { 2 } else { 1 };
                let rest = std::iter::from_fn(|| self.0.next_if(|c| c.is_digit(8))).take(more_digits);
                char::from(rest.fold(first as u8 - b'0', |code, digit| code * 8 + (digit as u8 - b'0')))
            }
            other => other,
        })
    }
}

fn is_line_break(c: char) -> bool {
    matches!(c, '\n' | '\r')
}

fn is_word_part(c: char) -> bool {
    c.is_ascii_alphanumeric() || matches!(c, '_' | '$' | '.' | '-' | '\u{a0}'..)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn users_are_parsed_and_errors_do_not_reveal_passwords() {
        let text = "org.apache.kafka.common.security.plain.PlainLoginModule required\n  username=\"admin\" \
                    password=\"x\" user_alice=\"a \\\"b\\\"\"\n user_bob=plain;";
        let users = parse_plain_users(text).unwrap();
        assert_eq!(users.keys().collect::<Vec<_>>(), ["alice", "bob"]);
        assert!(users["alice"].matches("a \"b\"") && users["bob"].matches("plain"));
        for (invalid, expected) in [
            ("x.PlainLoginModule required user_a=\"tiger\"", "semicolon"),
            ("user_a=\"tiger\";", "login module"),
            ("PlainLoginModule tiger;", "control flag"),
            ("PlainLoginModule required user_a=\"tiger;", "outside of quotes"),
            ("PlainLoginModule required user_a=\"x\"tiger\";", "option 2"),
            ("PlainLoginModule required; user_a=tiger;", "one entry"),
            ("ScramLoginModule required user_a=tiger;", "another login module"),
        ] {
            let error = parse_plain_users(invalid).unwrap_err();
            assert!(error.contains(expected) && !error.contains("tiger"), "{invalid}: {error}");
        }
    }
}
