//! Parses and runs test scripts with golden traces. `tests/scripts/README.md` describes the commands and the
//! trace format.
//!
//! A script consists of prose (lines that begin with `#`) and blocks. A block has one command per line, then
//! a line `----`, and then the expected trace of those commands, up to an empty line. `UPDATE_SCRIPTS=1`
//! regenerates the traces.

mod runner;
mod trace;

use std::fmt::Write;
use std::path::Path;

pub(crate) use runner::RunOptions;
use runner::ScriptRunner;

/// A section of a script file: a paragraph of prose, or a block of commands with its trace.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Section {
    Prose(String),
    Block { line: usize, commands: Vec<String>, trace: String },
}

/// A parsed script file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Script {
    sections: Vec<Section>,
}

const SEPARATOR: &str = "----";

impl Script {
    pub(crate) fn read(path: &Path) -> Script {
        let text =
            std::fs::read_to_string(path).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
        Script::parse(&text)
    }

    fn parse(text: &str) -> Script {
        let mut sections = Vec::new();
        let mut lines = text.lines().enumerate().peekable();
        while let Some((at, first)) = lines.next() {
            if first.is_empty() {
                continue;
            }
            let mut section = vec![first.to_owned()];
            while let Some((_, line)) = lines.next_if(|(_, line)| !line.is_empty()) {
                section.push(line.to_owned());
            }
            if first.starts_with('#') {
                sections.push(Section::Prose(join_lines(&section)));
                continue;
            }
            let separator = section.iter().position(|line| line == SEPARATOR);
            let separator =
                separator.unwrap_or_else(|| panic!("line {}: no {SEPARATOR} after `{first}`", at + 1));
            let trace = join_lines(&section.split_off(separator)[1..]);
            sections.push(Section::Block { line: at + 1, commands: section, trace });
        }
        Script { sections }
    }

    /// Runs the commands and returns a copy of the script with the traces that they produced.
    pub(crate) fn run(&self, options: RunOptions) -> Script {
        let mut runner = ScriptRunner::new(options);
        let run_section = |section: &Section| match section {
            Section::Prose(_) => section.clone(),
            Section::Block { line, commands, .. } => {
                Section::Block { line: *line, commands: commands.clone(), trace: runner.run(commands) }
            }
        };
        Script { sections: self.sections.iter().map(run_section).collect() }
    }

    pub(crate) fn to_text(&self) -> String {
        let text = |section: &Section| match section {
            Section::Prose(text) => text.clone(),
            Section::Block { commands, trace, .. } => format!("{}{SEPARATOR}\n{trace}", join_lines(commands)),
        };
        self.sections.iter().map(text).collect::<Vec<_>>().join("\n")
    }

    /// Describes the first section that differs from `actual`, as a line diff. Returns `None` if no section
    /// differs.
    pub(crate) fn first_difference(&self, name: &str, actual: &Script) -> Option<String> {
        let pairs = self.sections.iter().zip(&actual.sections);
        let (expected, found) = pairs.into_iter().find(|(expected, found)| expected != found)?;
        let (Section::Block { line, commands, trace: expected }, Section::Block { trace: found, .. }) =
            (expected, found)
        else {
            return Some(format!("{name}: the prose changed"));
        };
        let mut text = format!(
            "{name}:{line}: `{}` produced a different trace (- expected, + found)\n",
            commands.join("`, `")
        );
        for (sign, line) in
            diff_lines(&expected.lines().collect::<Vec<_>>(), &found.lines().collect::<Vec<_>>())
        {
            writeln!(text, "{sign} {line}").unwrap();
        }
        text.push_str("if the new trace is correct, rerun with UPDATE_SCRIPTS=1 to record it");
        Some(text)
    }
}

fn join_lines(lines: &[String]) -> String {
    lines.iter().map(|line| format!("{line}\n")).collect()
}

/// Computes a line diff from the longest common subsequence. Each line is marked as unchanged (a space),
/// removed (`-`) or added (`+`).
fn diff_lines<'a>(old: &[&'a str], new: &[&'a str]) -> Vec<(char, &'a str)> {
    let mut common = vec![vec![0_usize; new.len() + 1]; old.len() + 1];
    for (i, before) in old.iter().enumerate().rev() {
        for (j, after) in new.iter().enumerate().rev() {
            common[i][j] = if before == after {
                common[i + 1][j + 1] + 1
            } else {
                common[i + 1][j].max(common[i][j + 1])
            };
        }
    }
    let (mut i, mut j) = (0, 0);
    let mut lines = Vec::new();
    while i < old.len() || j < new.len() {
        if i < old.len() && j < new.len() && old[i] == new[j] {
            lines.push((' ', old[i]));
            (i, j) = (i + 1, j + 1);
        } else if j == new.len() || (i < old.len() && common[i + 1][j] >= common[i][j + 1]) {
            lines.push(('-', old[i]));
            i += 1;
        } else {
            lines.push(('+', new[j]));
            j += 1;
        }
    }
    lines
}

#[test]
fn a_script_round_trips_and_trace_differences_are_reported() {
    let text = "# Prose\n# of two lines.\n\ntick 1\ntick 3\n----\none\ntwo\n\ntick 2\n----\n";
    let script = Script::parse(text);
    assert_eq!(script.to_text(), text);
    assert_eq!(script.first_difference("x", &script), None);
    let other = Script::parse(&text.replace("two\n\n", "three\n\n"));
    let difference = script.first_difference("x", &other).unwrap();
    assert!(difference.starts_with("x:4: `tick 1`, `tick 3` produced a different trace"), "{difference}");
    assert!(difference.contains("\n  one\n- two\n+ three\n"), "{difference}");
}
