//! Shrinks the Unicode classes of a regular expression.
//!
//! An automaton spells out the UTF-8 of a class once per repetition, so `\p{L}{1,255}` takes megabytes. But a pattern
//! distinguishes only a few groups of characters, such as letters and the rest. Replacing each character outside ASCII
//! with one member of its group, in the pattern and in the text, leaves the result of a match unchanged.

use std::borrow::Cow;
use std::collections::{BTreeSet, HashMap};

use regex_syntax::hir::{Class, ClassUnicode, ClassUnicodeRange, Hir, HirKind, Literal, Repetition};

const FIRST_NON_ASCII: char = '\u{80}';

/// Inclusive ranges of characters, in ascending order.
type Ranges = Vec<(char, char)>;

/// The first character of each run outside ASCII, in ascending order, and the character that stands for the run.
#[derive(Debug)]
pub(super) struct Alphabet(Vec<(char, char)>);

impl Alphabet {
    /// Returns the alphabet, and the expression for texts that were translated with it.
    pub(super) fn reduce(expression: &Hir) -> (Self, Hir) {
        let mut sets = BTreeSet::new();
        collect_sets(expression, &mut sets);
        if expression.properties().look_set().contains_word_unicode() {
            collect_sets(&regex_syntax::parse(r"\w").expect("the pattern is valid"), &mut sets);
        }
        let bounds =
            sets.iter().flatten().flat_map(|&(first, last)| [Some(first), (last..=char::MAX).nth(1)]);
        let starts: BTreeSet<char> = bounds.flatten().chain([FIRST_NON_ASCII]).collect();
        let mut runs: Vec<_> =
            starts.range(FIRST_NON_ASCII..).map(|start| (*start, FIRST_NON_ASCII)).collect();
        // Each set splits the groups into their members inside and outside it. A group's first character stands for it.
        for set in &sets {
            let mut groups = HashMap::new();
            for (start, group) in &mut runs {
                let next = set.get(set.partition_point(|(_, last)| last < start));
                let is_inside = next.is_some_and(|(first, _)| first <= start);
                *group = *groups.entry((*group, is_inside)).or_insert(*start);
            }
        }
        let kept = runs.iter().map(|&(_, group)| (group, group)).chain([('\0', '\x7f')]);
        let kept = ClassUnicode::new(kept.map(|(first, last)| ClassUnicodeRange::new(first, last)));
        (Self(runs), restrict(expression, &kept))
    }

    pub(super) fn translate<'a>(&self, text: &'a str) -> Cow<'a, str> {
        if text.is_ascii() {
            return text.into();
        }
        let group_of = |c: char| self.0[self.0.partition_point(|(start, _)| *start <= c) - 1].1;
        text.chars().map(|c| if c.is_ascii() { c } else { group_of(c) }).collect()
    }

    pub(super) fn memory_bytes(&self) -> usize {
        self.0.capacity() * size_of::<(char, char)>()
    }
}

/// Each character of a literal is a set of its own, so it stands for itself.
fn collect_sets(expression: &Hir, sets: &mut BTreeSet<Ranges>) {
    match expression.kind() {
        HirKind::Literal(Literal(bytes)) => {
            sets.extend(
                String::from_utf8_lossy(bytes).chars().filter(|c| !c.is_ascii()).map(|c| vec![(c, c)]),
            );
        }
        HirKind::Class(Class::Unicode(class)) => {
            sets.insert(class.iter().map(|range| (range.start(), range.end())).collect());
        }
        other => other.subs().iter().for_each(|sub| collect_sets(sub, sets)),
    }
}

fn restrict(expression: &Hir, kept: &ClassUnicode) -> Hir {
    let all = |subs: &[Hir]| subs.iter().map(|sub| restrict(sub, kept)).collect();
    match expression.kind() {
        HirKind::Class(Class::Unicode(class)) => {
            let mut class = class.clone();
            class.intersect(kept);
            Hir::class(Class::Unicode(class))
        }
        HirKind::Repetition(repetition) => {
            let Repetition { min, max, greedy, .. } = *repetition;
            Hir::repetition(Repetition { min, max, greedy, sub: Box::new(restrict(&repetition.sub, kept)) })
        }
        HirKind::Capture(capture) => restrict(&capture.sub, kept),
        HirKind::Concat(subs) => Hir::concat(all(subs)),
        HirKind::Alternation(subs) => Hir::alternation(all(subs)),
        _ => expression.clone(),
    }
}
