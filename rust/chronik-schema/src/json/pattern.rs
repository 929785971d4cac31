//! Regular expressions (ECMA-262) with bounded memory and bounded backtracking.

use std::collections::BTreeMap;
use std::sync::Arc;

use jsonschema::error::ValidationErrorKind;
use jsonschema::{PatternOptions, Validator};
use serde_json::json;

use super::assertions::options;
use crate::budget::{Budget, Exhausted};
use crate::error::quoted;
use crate::limits::{
    MAX_COMPILED_PATTERNS_BYTES, MAX_PATTERN_BACKTRACKS, MAX_PATTERN_BYTES, MAX_PATTERN_DEPTH,
};

/// The regex engines do not report the size of a compiled pattern, so it is measured by the lowest of these limits
/// under which the pattern compiles.
const SIZE_LIMITS: [usize; 4] = [32 << 10, 256 << 10, 2 << 20, 16 << 20];

#[derive(Debug)]
pub(super) struct Pattern {
    source: String,
    validator: Validator,
    /// Whether the pattern has lookaround or backreferences, which the linear-time engine lacks.
    backtracks: bool,
    bytes: usize,
}

impl Pattern {
    pub(super) fn source(&self) -> &str {
        &self.source
    }

    /// The forward and the reverse automaton can each reach the size limit.
    pub(super) fn memory_bytes(&self) -> usize {
        2 * self.bytes
    }

    /// Fails if the budget or the backtracking limit is reached.
    pub(super) fn is_match(&self, text: &str, budget: &mut Budget) -> Result<bool, Exhausted> {
        // A lookaround can scan the rest of the text at every position.
        let length = text.len() as u64;
        budget.spend(if self.backtracks { 16 + length + length * length / 1024 } else { 1 + length / 8 })?;
        let text = text.into();
        if !self.backtracks {
            return Ok(self.validator.is_valid(&text));
        }
        match self.validator.validate(&text) {
            Ok(()) => Ok(true),
            Err(error) if matches!(error.kind(), ValidationErrorKind::Pattern { .. }) => Ok(false),
            Err(_) => Err(Exhausted),
        }
    }
}

impl PartialEq for Pattern {
    fn eq(&self, other: &Self) -> bool {
        self.source == other.source
    }
}

/// Compiles each distinct pattern of a schema once, and bounds their total size.
#[derive(Default)]
pub(super) struct PatternCompiler {
    compiled: BTreeMap<String, Arc<Pattern>>,
    bytes: usize,
}

impl PatternCompiler {
    pub(super) fn compile(&mut self, source: &str) -> Result<Arc<Pattern>, String> {
        if let Some(pattern) = self.compiled.get(source) {
            return Ok(Arc::clone(pattern));
        }
        if source.len() > MAX_PATTERN_BYTES {
            return Err(format!(
                "the pattern has {} bytes, but at most {MAX_PATTERN_BYTES} are allowed; shorten it",
                source.len()
            ));
        }
        check_nesting(source).map_err(|problem| format!("the pattern {} {problem}", quoted(source)))?;
        let schema = json!({ "pattern": source });
        for limit in SIZE_LIMITS {
            for backtracks in [false, true] {
                let bytes = limit * if backtracks { parts(source) } else { 1 };
                if self.bytes + bytes > MAX_COMPILED_PATTERNS_BYTES {
                    continue;
                }
                let options = if backtracks {
                    let engine = PatternOptions::fancy_regex().backtrack_limit(MAX_PATTERN_BACKTRACKS);
                    options().with_pattern_options(engine.size_limit(limit).dfa_size_limit(limit))
                } else {
                    options()
                        .with_pattern_options(PatternOptions::regex().size_limit(limit).dfa_size_limit(limit))
                };
                if let Ok(validator) = options.build(&schema) {
                    let pattern =
                        Arc::new(Pattern { source: source.to_owned(), validator, backtracks, bytes });
                    self.compiled.insert(source.to_owned(), Arc::clone(&pattern));
                    self.bytes += bytes;
                    return Ok(pattern);
                }
            }
        }
        Err(format!(
            "the pattern {} is not a valid regular expression, or the schema's patterns compile to more than \
             {MAX_COMPILED_PATTERNS_BYTES} bytes; correct it, or replace large repetition counts with \"maxLength\"",
            quoted(source)
        ))
    }
}

/// Bounds the depth of the syntax tree, which grows with nested groups and with quantifiers of quantifiers.
fn check_nesting(source: &str) -> Result<(), String> {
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
fn parts(source: &str) -> usize {
    let is_separator =
        |pair: &&[u8]| matches!(pair, [b'(' | b'|', _] | [b'\\', b'1'..=b'9' | b'b' | b'B' | b'k']);
    1 + 2 * source.as_bytes().windows(2).filter(is_separator).count()
}
