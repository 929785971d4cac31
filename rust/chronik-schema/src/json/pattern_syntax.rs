//! What has to be known or changed in the text of a regular expression (ECMA-262) before it is compiled.

use crate::limits::MAX_PATTERN_DEPTH;

/// Bounds the depth of the syntax tree, which grows with nested groups and with quantifiers of quantifiers.
pub(super) fn check_nesting(source: &str) -> Result<(), String> {
    let (mut depth, mut quantifiers) = (0_usize, 0);
    let (mut is_in_class, mut is_in_braces) = (false, false);
    // Dialects disagree on where a class that starts with `]` ends, so after one, no group counts as closed.
    let mut is_ambiguous = false;
    let mut rest = source.as_bytes();
    while let [byte, tail @ ..] = rest {
        rest = tail;
        let before = std::mem::take(&mut quantifiers);
        match byte {
            b'\\' => rest = rest.get(1..).unwrap_or_default(),
            b']' => is_in_class = false,
            _ if is_in_class => {}
            b'[' => {
                is_ambiguous |= rest.starts_with(b"]") || rest.starts_with(b"^]");
                is_in_class = !is_ambiguous;
            }
            b'(' if starts_with_verbose_flag(rest) => {
                return Err(
                    "uses the flag x, which ECMA-262 lacks; remove it with its whitespace and comments"
                        .to_owned(),
                );
            }
            b'(' => depth += 1,
            b')' if !is_ambiguous => depth = depth.saturating_sub(1),
            b'*' | b'+' | b'?' | b'}' => quantifiers = before + 1,
            _ if *byte == b'{' || is_in_braces => quantifiers = before,
            _ => {}
        }
        is_in_braces = *byte == b'{'
            || (is_in_braces && (byte.is_ascii_digit() || !byte.is_ascii_graphic() || *byte == b','));
        if depth > MAX_PATTERN_DEPTH {
            return Err(format!(
                "nests groups more than {MAX_PATTERN_DEPTH} levels deep; reduce the nesting"
            ));
        }
        // The longest valid run is that of `\p{L}{2}?`.
        if quantifiers > 3 {
            return Err("applies a quantifier to a quantifier; remove one of them".to_owned());
        }
    }
    Ok(())
}

/// Whether the text after `(` sets flags that include `x`, whose comments could hide the structure of a pattern.
fn starts_with_verbose_flag(group: &[u8]) -> bool {
    let flags = group.strip_prefix(b"?").unwrap_or_default();
    flags.iter().take_while(|flag| flag.is_ascii_alphabetic() || **flag == b'-').any(|flag| *flag == b'x')
}

/// An upper estimate of the parts that the backtracking engine compiles separately, each up to the size limit.
pub(super) fn parts(source: &str) -> usize {
    let is_separator =
        |pair: &&[u8]| matches!(pair, [b'(' | b'|', _] | [b'\\', b'1'..=b'9' | b'b' | b'B' | b'k']);
    1 + 2 * source.as_bytes().windows(2).filter(is_separator).count()
}

/// Splits a pattern into characters and escapes, each with whether it is between the brackets of a class.
fn tokens(mut rest: &str) -> impl Iterator<Item = (&str, bool)> {
    let mut is_in_class = false;
    std::iter::from_fn(move || {
        let is_property = rest.starts_with(r"\p{") || rest.starts_with(r"\P{");
        let length = match rest.find(|c| is_property && c == '}') {
            Some(end) => end + 1,
            None => rest.chars().take(if rest.starts_with('\\') { 2 } else { 1 }).map(char::len_utf8).sum(),
        };
        let token;
        (token, rest) = rest.split_at(length);
        let is_inside = is_in_class && token != "]";
        is_in_class = is_inside || token == "[";
        (length > 0).then_some((token, is_inside))
    })
}

/// Escapes a hyphen next to a class escape, as in `[\w-.]`. It is a literal in Java and in annex B of ECMA-262.
pub(super) fn escape_hyphens(source: &str) -> String {
    let tokens: Vec<_> = tokens(source).collect();
    let is_class_escape = |token: &str| {
        token
            .strip_prefix('\\')
            .is_some_and(|name| name.starts_with(['d', 'D', 's', 'S', 'w', 'W', 'p', 'P']))
    };
    let escaped = tokens.iter().enumerate().map(|(index, &(token, is_in_class))| {
        let neighbours = || tokens[index - 1..].iter().step_by(2).take(2).map(|(token, _)| *token);
        // The library already handles two hyphens in a row.
        let is_literal = is_in_class
            && token == "-"
            && neighbours().any(is_class_escape)
            && neighbours().all(|other| other != "-");
        if is_literal { r"\-" } else { token }
    });
    escaped.collect()
}

/// Turns `^(?=a)(?!b)c` into `^(?:a)`, `^(?:b)` and `^c`, each with whether it must match. `None` unless the pattern
/// starts with lookaheads that apply only at the start of the text.
pub(super) fn split_lookaheads(source: &str) -> Option<Vec<(String, bool)>> {
    let (mut parts, mut is_anchored, mut rest) = (Vec::new(), false, source);
    loop {
        if let Some(after) = rest.strip_prefix('^') {
            (is_anchored, rest) = (true, after);
        } else if let Some(body) = rest.strip_prefix("(?=").or_else(|| rest.strip_prefix("(?!")) {
            let end = find_outside_groups(body, ")")?;
            parts.push((format!("^(?:{})", &body[..end]), rest.starts_with("(?=")));
            rest = &body[end + 1..];
        } else {
            break;
        }
    }
    let is_conjunction = !rest.starts_with(['*', '+', '?', '{']) && find_outside_groups(rest, "|").is_none();
    (is_anchored && is_conjunction && !parts.is_empty())
        .then(|| [parts, vec![(format!("^{rest}"), true)]].concat())
}

/// The offset of the first token `wanted` that is in no group and no class.
fn find_outside_groups(source: &str, wanted: &str) -> Option<usize> {
    let (mut offset, mut depth) = (0, 0);
    for (token, is_in_class) in tokens(source) {
        match token {
            _ if is_in_class => {}
            _ if token == wanted && depth == 0 => return Some(offset),
            "(" => depth += 1,
            ")" => depth -= 1,
            _ => {}
        }
        offset += token.len();
    }
    None
}

/// Rewrites what annex B of ECMA-262 allows and the engines reject: `[^]` for any character, and a literal `{`.
pub(super) fn rewrite_web_syntax(source: &str) -> String {
    rewrite(source, |token, rest| match token {
        "[" if rest.starts_with("^]") => Some((r"[\s\S]", 2)),
        "{" if repetition_length(rest).is_none() => Some((r"\{", 0)),
        _ => None,
    })
}

/// The pattern with every repetition count set to one, which is valid if the pattern is, but compiles to little.
pub(super) fn without_counts(source: &str) -> String {
    rewrite(source, |token, rest| {
        let length = (token == "{").then(|| repetition_length(rest))??;
        let counts: Vec<u64> = rest[..length - 1].split(',').filter_map(|count| count.parse().ok()).collect();
        counts.is_sorted().then_some(("{1}", length))
    })
}

/// `replace` gets each token outside a class and the text after it. It may return a replacement, and how many bytes of
/// that text are replaced too.
fn rewrite(source: &str, replace: impl Fn(&str, &str) -> Option<(&'static str, usize)>) -> String {
    let (mut output, mut end, mut replaced_end, mut previous) = (String::new(), 0, 0, "");
    for (token, is_in_class) in tokens(source) {
        end += token.len();
        if end > replaced_end {
            let is_kept = is_in_class || matches!(previous, r"\u" | r"\x");
            let (text, length) = replace(token, &source[end..]).filter(|_| !is_kept).unwrap_or((token, 0));
            output += text;
            replaced_end = end + length;
        }
        previous = token;
    }
    output
}

/// The length of `2,5}` and the like at the start of the text after a `{`.
fn repetition_length(rest: &str) -> Option<usize> {
    let (counts, _) = rest.split_once('}')?;
    let (low, high) = counts.split_once(',').unwrap_or((counts, ""));
    let is_count = !low.is_empty() && low.bytes().chain(high.bytes()).all(|byte| byte.is_ascii_digit());
    is_count.then_some(counts.len() + 1)
}
