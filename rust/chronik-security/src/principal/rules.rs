//! `ssl.principal.mapping.rules`: Kafka's rules that map a distinguished name to a user (KIP-371).

use fancy_regex::{Captures, Regex, RegexBuilder};

use super::outdated::find_outdated_keyword;
use super::pattern::translate_java_regex;
use crate::printable::Printable;
use crate::{USER, limits};

const RULE: &str = "RULE:";
const DEFAULT: &str = "DEFAULT";

/// The rules of `ssl.principal.mapping.rules`; the first that matches applies.
#[derive(Debug, Default)]
pub struct PrincipalRules(Vec<Rule>);

/// Why a distinguished name cannot be mapped to a principal.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum MappingError {
    /// No rule matches the name.
    #[error(
        "no rule in ssl.principal.mapping.rules matches \"{}\"; add DEFAULT to use distinguished names unchanged",
        Printable(.0)
    )]
    NoMatch(String),
    /// A rule exceeded the backtracking limit. Trying the next rule instead could yield a different user.
    #[error(
        "a rule in ssl.principal.mapping.rules backtracks too much on \"{}\"; simplify its pattern",
        Printable(.0)
    )]
    TooComplex(String),
}

#[derive(Debug)]
enum Rule {
    /// `DEFAULT`, which uses the distinguished name unchanged.
    Default,
    Replace(Box<Replacement>),
}

/// `RULE:pattern/replacement/[LU]`.
#[derive(Debug)]
struct Replacement {
    /// The pattern anchored at both ends, which decides whether the rule applies.
    full_match: Regex,
    /// The unanchored pattern, used for the replacement. Kafka calls `replaceAll`, which can match less than
    /// the whole name, or several times.
    search: Regex,
    parts: Vec<Part>,
    convert_case: fn(&str) -> String,
}

#[derive(Debug)]
enum Part {
    Literal(char),
    Group(usize),
}

impl PrincipalRules {
    /// Parses rules such as `RULE:^CN=(.*?),.*$/$1/L,DEFAULT`.
    ///
    /// # Errors
    /// A rule is invalid.
    pub fn parse(text: &str) -> Result<PrincipalRules, String> {
        let (mut rules, mut rest) = (Vec::new(), text);
        loop {
            rest = rest.trim_start_matches(|c: char| c == ',' || c.is_whitespace());
            let (rule, after) = if let Some(after) = rest.strip_prefix(DEFAULT) {
                (Rule::Default, after)
            } else if let Some(body) = rest.strip_prefix(RULE) {
                let (replacement, after) = Replacement::parse(body)?;
                (Rule::Replace(Box::new(replacement)), after)
            } else if rest.is_empty() {
                return Ok(PrincipalRules(rules));
            } else {
                return Err(format!(
                    "{rest:?} is not a valid rule; expected RULE:pattern/replacement/ or DEFAULT"
                ));
            };
            rules.push(rule);
            rest = after.trim_start();
            if !rest.is_empty() && !rest.starts_with(',') {
                return Err(format!("unexpected {rest:?} after a rule; separate rules with commas"));
            }
        }
    }

    /// Maps a formatted distinguished name to a principal.
    ///
    /// # Errors
    /// No rule matches, or a rule exceeds the backtracking limit.
    pub fn map_formatted_name(&self, name: &str) -> Result<String, MappingError> {
        for rule in &self.0 {
            let Rule::Replace(rule) = rule else { return Ok(format!("{USER}{name}")) };
            if let Some(user) = rule.apply(name).map_err(|_| MappingError::TooComplex(name.to_owned()))? {
                return Ok(format!("{USER}{user}"));
            }
        }
        Err(MappingError::NoMatch(name.to_owned()))
    }
}

impl Replacement {
    /// Parses the rule that follows `RULE:`, and returns it with the rest of the text.
    fn parse(text: &str) -> Result<(Replacement, &str), String> {
        let (source, rest) =
            split_at_slash(text).ok_or("a RULE has no replacement; expected RULE:pattern/replacement/")?;
        let (replacement, rest) = split_at_slash(rest)
            .ok_or("a RULE does not end in a slash; expected RULE:pattern/replacement/")?;
        let (convert_case, rest): (fn(&str) -> String, _) = match rest.split_at_checked(1) {
            Some(("L", rest)) => (str::to_lowercase, rest),
            Some(("U", rest)) => (str::to_uppercase, rest),
            _ => (str::to_owned, rest),
        };
        // Such a rule would silently stop matching, and its clients would escape the DENY ACLs of their mapped names.
        if let Some((keyword, oid)) = find_outdated_keyword(source) {
            return Err(format!(
                "the pattern {source} contains {keyword}=, which never appears in a subject; match {oid}=# and the \
                 hexadecimal value instead, or remove the rule, and update the ACLs of the principals that change"
            ));
        }
        let invalid =
            |reason| format!("invalid pattern {source}: {reason}; use Java's regular-expression syntax");
        let compile = |pattern: &str| {
            let regex = RegexBuilder::new(pattern).backtrack_limit(limits::RULE_BACKTRACK_MAX).build();
            regex.map_err(|error| invalid(error.to_string()))
        };
        let pattern = translate_java_regex(source).map_err(invalid)?;
        let (search, full_match) = (compile(&pattern)?, compile(&format!(r"\A(?:{pattern})\z"))?);
        let parts = parse_replacement(replacement, &search).ok_or_else(|| {
            format!(
                "the replacement {replacement} refers to no group of {source}; write $1 or ${{name}} for a \
                 group, and \\$ for a dollar sign"
            )
        })?;
        Ok((Replacement { full_match, search, parts, convert_case }, rest))
    }

    fn apply(&self, name: &str) -> fancy_regex::Result<Option<String>> {
        if !self.full_match.is_match(name)? {
            return Ok(None);
        }
        let (mut user, mut copied, mut from) = (String::new(), 0, 0);
        // Unlike Rust's `replace_all`, Java also replaces an empty match directly after another match.
        while from <= name.len()
            && let Some(captures) = self.search.captures_from_pos(name, from)?
            && let Some(found) = captures.get(0)
        {
            user.push_str(&name[copied..found.start()]);
            self.expand(&captures, &mut user);
            (copied, from) = (found.end(), found.end());
            if found.range().is_empty() {
                from += name[from..].chars().next().map_or(1, char::len_utf8);
            }
        }
        user.push_str(&name[copied..]);
        Ok(Some((self.convert_case)(&user)))
    }

    fn expand(&self, captures: &Captures<'_, str>, user: &mut String) {
        for part in &self.parts {
            match part {
                Part::Literal(c) => user.push(*c),
                Part::Group(index) => user.extend(captures.get(*index).map(|group| group.as_str())),
            }
        }
    }
}

/// Parses a replacement in Java's syntax; `None` if a `$` refers to no group or the text ends in a backslash.
fn parse_replacement(replacement: &str, pattern: &Regex) -> Option<Vec<Part>> {
    let groups = pattern.captures_len();
    let (mut parts, mut chars) = (Vec::new(), replacement.chars().peekable());
    let digit = |c: &char| c.to_digit(10).map(|digit| digit as usize);
    while let Some(c) = chars.next() {
        parts.push(match c {
            '\\' => Part::Literal(chars.next()?),
            '$' if chars.next_if_eq(&'{').is_some() => {
                let name: String = std::iter::from_fn(|| chars.next_if(|c| *c != '}')).collect();
                chars.next()?;
                Part::Group(pattern.capture_names().position(|known| known == Some(name.as_str()))?)
            }
            // Kafka takes a reference beyond the last group literally, provided that the pattern has groups.
            '$' if digit(chars.peek()?)? >= groups => (groups > 1).then_some(Part::Literal('$'))?,
            '$' => {
                // Further digits belong to the reference for as long as such a group exists.
                let mut index = 0;
                while let Some(longer) = chars.peek().and_then(digit).map(|digit| index * 10 + digit)
                    && longer < groups
                {
                    index = longer;
                    chars.next();
                }
                Part::Group(index)
            }
            c => Part::Literal(c),
        });
    }
    Some(parts)
}

/// Splits the text at the first unescaped slash.
fn split_at_slash(text: &str) -> Option<(&str, &str)> {
    let mut is_escaped = false;
    text.split_once(|c| {
        let ends = c == '/' && !is_escaped;
        is_escaped = c == '\\' && !is_escaped;
        ends
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn first_matching_rule_maps_the_name() {
        let rules =
            "RULE:^CN=(.*?),OU=ServiceUsers.*$/$1/, RULE:^CN=(.*?),OU=(.*?),O=(.*?)$/$1@$2/L, DEFAULT";
        let rules = PrincipalRules::parse(rules).unwrap();
        let user = |name| rules.map_formatted_name(name).unwrap();
        assert_eq!(user("CN=kafka,OU=ServiceUsers,O=x"), "User:kafka");
        assert_eq!(user("CN=Adam,OU=Admin,O=x"), "User:adam@admin");
        assert_eq!(user("CN=eve"), "User:CN=eve");
        let unmapped = PrincipalRules::parse("RULE:^CN=(a)$/$1/").unwrap().map_formatted_name("CN=eve");
        assert_eq!(unmapped, Err(MappingError::NoMatch("CN=eve".to_owned())));
    }

    #[test]
    fn invalid_rules_are_rejected() {
        for text in [
            "RULE:a",
            "RULE:a/b",
            "SOMETHING",
            "DEFAULT DEFAULT",
            "RULE:(/a/",
            "RULE:[[:alpha:]]/a/",
            "RULE:(?P<a>b)/c/",
        ] {
            assert!(PrincipalRules::parse(text).is_err(), "{text}");
        }
    }

    #[test]
    fn excessive_backtracking_rejects_the_name_instead_of_trying_the_next_rule() {
        let rules = PrincipalRules::parse(r"RULE:CN=((?=a)a+)+\1b/x/,DEFAULT").unwrap();
        let name = format!("CN={}cb", "a".repeat(40));
        assert_eq!(rules.map_formatted_name(&name), Err(MappingError::TooComplex(name)));
    }
}
