//! Translates a regular expression from the syntax of `java.util.regex.Pattern` to that of `fancy_regex`.
//!
//! The dialects give different meanings to the same text. In Java, `\w`, `\p{Alpha}` and `(?i)` cover only
//! ASCII by default, and `.` and `$` recognize five line terminators. The translation therefore spells out
//! every literal and class, and passes on only the structure. A construct without an exact equivalent is an
//! error.

use std::iter::Peekable;
use std::str::Chars;

use crate::limits::RULE_CLASS_DEPTH_MAX;

/// Java's predefined classes: the names, the members, and the members with the flag `U`.
const CLASSES: [(&[&str], &str, &str); 21] = [
    (&["\\d", "Digit"], "0-9", r"\d"),
    (&["\\s", "Space"], r"\x09-\x0d\x20", r"\s"),
    (&["\\w"], "0-9A-Z_a-z", r"\w"),
    (&["\\h"], r"\t\x{180e}\p{Zs}", r"\t\x{180e}\p{Zs}"),
    (&["\\v"], r"\x0a-\x0d\x{85}\x{2028}\x{2029}", r"\x0a-\x0d\x{85}\x{2028}\x{2029}"),
    (&["Lower"], "a-z", r"\p{Lowercase}"),
    (&["Upper"], "A-Z", r"\p{Uppercase}"),
    (&["ASCII"], r"\x00-\x7f", r"\x00-\x7f"),
    (&["Alpha"], "A-Za-z", r"\p{Alphabetic}"),
    (&["Alnum"], "0-9A-Za-z", r"\p{Alphabetic}\d"),
    (&["Punct"], r"\x21-\x2f\x3a-\x40\x5b-\x60\x7b-\x7e", r"\p{P}"),
    (&["Graph"], r"\x21-\x7e", r"[^\s\p{Cc}\p{Cn}]"),
    (&["Print"], r"\x20-\x7e", r"[^\p{Zl}\p{Zp}\p{Cc}\p{Cn}]"),
    (&["Blank"], r"\t\x20", r"\t\p{Zs}"),
    (&["Cntrl"], r"\x00-\x1f\x7f", r"\p{Cc}"),
    (&["XDigit"], "0-9A-Fa-f", r"\d\p{Hex_Digit}"),
    (&["javaLowerCase"], r"\p{Lowercase}", r"\p{Lowercase}"),
    (&["javaUpperCase"], r"\p{Uppercase}", r"\p{Uppercase}"),
    (&["javaLetter"], r"\p{L}", r"\p{L}"),
    (&["javaDigit", "IsDigit"], r"\d", r"\d"),
    (&["javaLetterOrDigit"], r"\p{L}\d", r"\p{L}\d"),
];
const LINE_TERMINATORS: &str = r"\n\r\x{85}\x{2028}\x{2029}";

/// Returns the translated pattern, or the reason why it cannot be translated.
pub(super) fn translate_java_regex(pattern: &str) -> Result<String, String> {
    let pattern = expand_quoting(pattern);
    Translator { chars: pattern.chars().peekable(), flags: String::new(), outer_flags: Vec::new() }.run()
}

/// Replaces each `\Q...\E` with escaped characters.
fn expand_quoting(pattern: &str) -> String {
    let (mut result, mut chars) = (String::new(), pattern.chars());
    while let Some(c) = chars.next() {
        match (c, if c == '\\' { chars.next() } else { None }) {
            (_, Some('Q')) => {
                let (quoted, rest) = chars.as_str().split_once(r"\E").unwrap_or((chars.as_str(), ""));
                result.extend(quoted.chars().map(hex_escape));
                chars = rest.chars();
            }
            (c, escaped) => result.extend(std::iter::once(c).chain(escaped)),
        }
    }
    result
}

fn hex_escape(c: char) -> String {
    format!("\\x{{{:x}}}", u32::from(c))
}

/// What an escape sequence or a member of a class matches.
enum Item {
    Char(char),
    /// A translated class, with its brackets.
    Class(String),
}

struct Translator<'a> {
    chars: Peekable<Chars<'a>>,
    /// The letters of the flags that are on.
    flags: String,
    /// The flags to restore at the end of each open group.
    outer_flags: Vec<String>,
}

impl Translator<'_> {
    fn run(mut self) -> Result<String, String> {
        let (mut result, mut can_repeat) = (String::new(), false);
        while let Some(c) = self.next_significant() {
            let is_quantifier = matches!(c, '*' | '+' | '?' | '{');
            result += &match c {
                _ if is_quantifier && !can_repeat => return Err(format!("{c} has nothing to repeat")),
                _ if is_quantifier => self.translate_quantifier(c)?,
                '(' => self.translate_group_start()?,
                ')' => {
                    self.flags = self.outer_flags.pop().ok_or("unmatched closing parenthesis")?;
                    c.to_string()
                }
                '|' => c.to_string(),
                '.' if self.has_flag('s') => "(?s:.)".to_owned(),
                '.' => format!("[^{}]", self.line_terminators()),
                '^' if self.has_flag('m') => {
                    format!(
                        r"(?:(?<![^{}])(?!\z){})",
                        self.line_terminators(),
                        self.not_inside_crlf_pattern()
                    )
                }
                '^' => r"\A".to_owned(),
                '$' => self.end_of_line_pattern(self.has_flag('m')),
                '[' => self.translate_class(0).map(|class| self.translate_atom(Item::Class(class)))?,
                '\\' => self.translate_escape()?,
                _ => self.translate_atom(Item::Char(c)),
            };
            can_repeat = !is_quantifier && !matches!(c, '(' | '|');
        }
        if self.outer_flags.is_empty() { Ok(result) } else { Err("unclosed group".to_owned()) }
    }

    fn has_flag(&self, flag: char) -> bool {
        self.flags.contains(flag)
    }

    fn eat(&mut self, c: char) -> bool {
        self.chars.next_if_eq(&c).is_some()
    }

    /// Returns the next character, skipping white space and comments if the flag `x` is on.
    fn next_significant(&mut self) -> Option<char> {
        loop {
            match self.chars.next()? {
                ' ' | '\t'..='\r' if self.has_flag('x') => {}
                '#' if self.has_flag('x') => {
                    while self.chars.next_if(|c| !matches!(c, '\n' | '\r')).is_some() {}
                }
                c => return Some(c),
            }
        }
    }

    /// Consumes the text up to and including `end`, and returns it without `end`.
    fn read_until(&mut self, end: char) -> Result<String, String> {
        let text = std::iter::from_fn(|| self.chars.next_if(|c| *c != end)).collect();
        self.chars.next().map(|_| text).ok_or_else(|| format!("missing {end}"))
    }

    fn read_group_name(&mut self) -> Result<String, String> {
        let name = self.read_until('>')?;
        let is_valid = name.starts_with(|c: char| c.is_ascii_alphabetic())
            && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
        if is_valid { Ok(name) } else { Err(format!("invalid group name {name:?}")) }
    }

    fn line_terminators(&self) -> &'static str {
        if self.has_flag('d') { r"\n" } else { LINE_TERMINATORS }
    }

    fn not_inside_crlf_pattern(&self) -> &'static str {
        if self.has_flag('d') { "" } else { r"(?!(?<=\r)\n)" }
    }

    fn end_of_line_pattern(&self, is_multiline: bool) -> String {
        let terminators = self.line_terminators();
        let ahead = match (is_multiline, self.has_flag('d')) {
            (true, _) => format!(r"[{terminators}]|\z"),
            (false, true) => r"\n?\z".to_owned(),
            (false, false) => format!(r"(?:\r\n|[{terminators}])?\z"),
        };
        format!("(?:(?={ahead}){})", self.not_inside_crlf_pattern())
    }

    fn translate_quantifier(&mut self, first: char) -> Result<String, String> {
        let mut quantifier = first.to_string();
        if first == '{' {
            let bounds = self.read_until('}')?;
            let (min, max) = bounds.split_once(',').unwrap_or((&bounds, ""));
            let number = |text: &str| text.parse::<u32>().ok().filter(|_| !text.starts_with('+'));
            if !number(min).is_some_and(|min| max.is_empty() || number(max) >= Some(min)) {
                return Err(format!("invalid repetition {{{bounds}}}"));
            }
            quantifier = format!("{{{bounds}}}");
        }
        quantifier.extend(self.chars.next_if(|c| matches!(c, '?' | '+')));
        Ok(quantifier)
    }

    /// Translates what follows an opening parenthesis.
    fn translate_group_start(&mut self) -> Result<String, String> {
        self.outer_flags.push(self.flags.clone());
        if !self.eat('?') {
            return Ok("(".to_owned());
        }
        if let Some(kind) = self.chars.next_if(|c| matches!(c, '=' | '!' | '>')) {
            return Ok(format!("(?{kind}"));
        }
        if self.eat('<') {
            return Ok(match self.chars.next_if(|c| matches!(c, '=' | '!')) {
                Some(kind) => format!("(?<{kind}"),
                None => format!("(?<{}>", self.read_group_name()?),
            });
        }
        let mut enables = true;
        loop {
            match self.chars.next().ok_or("unclosed group")? {
                ':' => return Ok("(?:".to_owned()),
                ')' => {
                    // These flags last until the enclosing group ends.
                    self.outer_flags.pop();
                    return Ok(String::new());
                }
                '-' if enables => enables = false,
                flag @ ('i' | 'd' | 'm' | 's' | 'u' | 'x' | 'U') => {
                    let implied = if flag == 'U' { 'u' } else { flag };
                    self.flags.retain(|on| on != flag && on != implied);
                    self.flags.extend([flag, implied].into_iter().filter(|_| enables));
                }
                other => return Err(format!("unsupported flag {other}")),
            }
        }
    }

    /// Translates what follows a backslash outside of a class.
    fn translate_escape(&mut self) -> Result<String, String> {
        let Some(c) = self.chars.next_if(|c| "AzZbBRk123456789".contains(*c)) else {
            return self.read_escaped_item().map(|item| self.translate_atom(item));
        };
        let case = if self.has_flag('i') { "i" } else { "" };
        Ok(match c {
            'Z' => self.end_of_line_pattern(false),
            'R' => format!(r"(?:\r\n|[\x0b\x0c{LINE_TERMINATORS}])"),
            'k' if self.eat('<') => format!(r"(?{case}:\k<{}>)", self.read_group_name()?),
            'k' => return Err(r"\k must be followed by <name>".to_owned()),
            '1'..='9' if self.chars.peek().is_some_and(char::is_ascii_digit) => {
                return Err(r"a back reference with several digits is not supported; use \k<name>".to_owned());
            }
            '1'..='9' => format!(r"(?{case}:\{c})"),
            _ => format!(r"\{c}"),
        })
    }

    /// Reads an escape sequence that is valid both inside and outside of a class.
    fn read_escaped_item(&mut self) -> Result<Item, String> {
        let c = self.chars.next().ok_or("trailing backslash")?;
        let code = match c {
            'd' | 's' | 'w' | 'h' | 'v' | 'D' | 'S' | 'W' | 'H' | 'V' => {
                return self
                    .translate_named_class(&format!("\\{}", c.to_ascii_lowercase()), c.is_uppercase());
            }
            'p' | 'P' => {
                let name = if self.eat('{') {
                    self.read_until('}')?
                } else {
                    self.chars.next().into_iter().collect()
                };
                return self.translate_named_class(&name, c == 'P');
            }
            'a' => Some(0x07),
            'e' => Some(0x1b),
            'f' => Some(0x0c),
            'n' => Some(0x0a),
            'r' => Some(0x0d),
            't' => Some(0x09),
            'c' => self.chars.next().map(|c| u32::from(c) ^ 0x40),
            'x' if self.eat('{') => u32::from_str_radix(&self.read_until('}')?, 16).ok(),
            'x' => self.read_number(16, 2, 2),
            'u' => self.read_number(16, 4, 4),
            '0' => {
                let max_digits = if self.chars.peek().is_some_and(|first| *first <= '3') { 3 } else { 2 };
                self.read_number(8, 1, max_digits)
            }
            _ => (!c.is_ascii_alphanumeric()).then_some(u32::from(c)),
        };
        code.and_then(char::from_u32)
            .map(Item::Char)
            .ok_or_else(|| format!("unsupported escape sequence \\{c}"))
    }

    fn read_number(&mut self, radix: u32, min_digits: usize, max_digits: usize) -> Option<u32> {
        let digits = std::iter::from_fn(|| self.chars.next_if(|c| c.is_digit(radix)));
        let digits: String = digits.take(max_digits).collect();
        u32::from_str_radix(&digits, radix).ok().filter(|_| digits.len() >= min_digits)
    }

    fn translate_named_class(&self, name: &str, is_negated: bool) -> Result<Item, String> {
        let name = match name {
            "Lower" | "Upper" if self.has_flag('i') => "Alpha",
            "Ll" | "Lu" | "Lt" | "javaLowerCase" | "javaUpperCase" if self.has_flag('i') => "LC",
            _ => name,
        };
        let members = match CLASSES.iter().find(|(names, ..)| names.contains(&name)) {
            Some((_, ascii, unicode)) => (*if self.has_flag('U') { unicode } else { ascii }).to_owned(),
            // General categories, scripts and binary properties have the names that Unicode gives them.
            None if name.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, '_' | '=')) => {
                format!(r"\p{{{}}}", name.trim_prefix("Is"))
            }
            None => return Err(format!("unknown character property {name:?}")),
        };
        Ok(Item::Class(format!("[{}{members}]", if is_negated { "^" } else { "" })))
    }

    /// Translates what follows an opening bracket.
    fn translate_class(&mut self, depth: usize) -> Result<String, String> {
        if depth >= RULE_CLASS_DEPTH_MAX {
            return Err(format!("character classes are nested more than {RULE_CLASS_DEPTH_MAX} deep"));
        }
        if depth > 0 && self.chars.peek() == Some(&':') {
            // Java would read `[[:alpha:]]` as the characters `:alph`, whereas release 0.1 read it as any
            // letter.
            return Err(r"write POSIX classes as \p{Alpha} instead of [:alpha:]".to_owned());
        }
        let negation = if self.eat('^') { "^" } else { "" };
        let mut members = String::new();
        loop {
            let item = match self.next_significant().ok_or("unclosed character class")? {
                ']' if !members.is_empty() => return Ok(format!("[{negation}{members}]")),
                '[' => Item::Class(self.translate_class(depth + 1)?),
                '&' if self.eat('&') => {
                    if !members.is_empty() && self.chars.peek() != Some(&']') {
                        members += "&&";
                    }
                    continue;
                }
                '\\' => self.read_escaped_item()?,
                c => Item::Char(c),
            };
            members += &match item {
                Item::Class(class) => class,
                Item::Char(first) => {
                    let last = self.read_range_end(first)?;
                    self.translate_range(first, last)
                }
            };
        }
    }

    /// Returns the last character of the range that begins with `first`, or `first` itself if no range
    /// follows.
    fn read_range_end(&mut self, first: char) -> Result<char, String> {
        let mut ahead = self.chars.clone();
        if ahead.next() != Some('-') || matches!(ahead.next(), None | Some('[' | ']')) {
            return Ok(first);
        }
        let last = match self.chars.nth(1) {
            Some('\\') => Some(self.read_escaped_item()?),
            other => other.map(Item::Char),
        };
        match last {
            Some(Item::Char(last)) if first <= last => Ok(last),
            _ => Err(format!("invalid character range after {first:?}")),
        }
    }

    /// Returns the class members for a range. With the flag `i`, they include the other case of its ASCII
    /// letters.
    fn translate_range(&self, first: char, last: char) -> String {
        let mut members = format!("{}-{}", hex_escape(first), hex_escape(last));
        if self.has_flag('i') {
            let letters = (first..=last.min('z')).filter(char::is_ascii_alphabetic);
            members.extend(letters.map(|letter| char::from(letter as u8 ^ 0x20)));
        }
        members
    }

    fn translate_atom(&self, item: Item) -> String {
        let class = match item {
            Item::Char(c) => format!("[{}]", self.translate_range(c, c)),
            Item::Class(class) => class,
        };
        if self.has_flag('i') && self.has_flag('u') { format!("(?i:{class})") } else { class }
    }
}
