//! What was measured: a table for people, JSON for programs.

use std::fmt::Write;

/// Verdict on a target.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TargetStatus {
    /// Reached.
    Ok,
    /// Not reached.
    Missed,
    /// There is no target, or nothing to compare with.
    None,
    /// Not measured; the row says why.
    Skipped,
}

impl TargetStatus {
    /// Reached or not.
    pub fn from_met(is_met: bool) -> TargetStatus {
        if is_met { TargetStatus::Ok } else { TargetStatus::Missed }
    }

    fn label(self) -> &'static str {
        match self {
            TargetStatus::Ok => "ok",
            TargetStatus::Missed => "MISSED",
            TargetStatus::None => "-",
            TargetStatus::Skipped => "skipped",
        }
    }
}

/// One line of the table.
#[derive(Debug, Clone)]
pub struct Row {
    /// What was measured.
    pub title: String,
    /// What came out.
    pub measured: String,
    /// The limit or peer of the same run.
    pub limit: String,
    /// How the two relate: median and range over the rounds.
    pub ratio: String,
    /// What was to be reached.
    pub target: String,
    /// Whether it was.
    pub status: TargetStatus,
    /// Cores used by generator and server; empty where that says nothing.
    pub cpu: String,
    /// What makes the number doubtful: `busy`, `client-bound`.
    pub marks: Vec<&'static str>,
}

impl Row {
    /// A row for something that could not be measured here.
    pub fn skipped(title: &str, target: &str, reason: &str) -> Row {
        Row {
            title: title.into(),
            measured: reason.into(),
            limit: String::new(),
            ratio: String::new(),
            target: target.into(),
            status: TargetStatus::Skipped,
            cpu: String::new(),
            marks: Vec::new(),
        }
    }

    /// A number by itself, without a target.
    pub fn new(title: &str, measured: String) -> Row {
        Row { measured, status: TargetStatus::None, ..Row::skipped(title, "", "") }
    }

    fn cells(&self) -> [String; 8] {
        [
            self.title.clone(),
            self.measured.clone(),
            self.limit.clone(),
            self.ratio.clone(),
            self.target.clone(),
            self.status.label().to_owned(),
            self.cpu.clone(),
            self.marks.join(", "),
        ]
    }
}

/// A run's rows and the circumstances they were measured in.
#[derive(Debug, Clone, Default)]
pub struct Report {
    /// Name and value: machine, versions, command line.
    pub environment: Vec<(String, String)>,
    /// The rows in order.
    pub rows: Vec<Row>,
}

const COLUMNS: [&str; 8] =
    ["what", "measured", "baseline", "ratio (range)", "target", "", "cores client/server", "marks"];
const JSON_NAMES: [&str; 8] = ["what", "reached", "limit", "ratio", "target", "verdict", "cpu", "marks"];

impl Report {
    /// The table.
    pub fn to_table(&self) -> String {
        let rows: Vec<[String; 8]> =
            std::iter::once(COLUMNS.map(str::to_owned)).chain(self.rows.iter().map(Row::cells)).collect();
        let mut widths = [0; 8];
        for row in &rows {
            for (width, cell) in widths.iter_mut().zip(row) {
                *width = (*width).max(cell.chars().count());
            }
        }
        let mut text = String::new();
        for (name, value) in &self.environment {
            // Writing to a string cannot fail.
            let _ = writeln!(text, "{name}: {value}");
        }
        for row in &rows {
            let cells = row.iter().zip(widths).map(|(cell, width)| format!("{cell:<width$}"));
            let line = cells.collect::<Vec<_>>().join("  ");
            let _ = writeln!(text, "{}", line.trim_end());
        }
        text
    }

    /// The same as JSON: an object with `environment` and `rows`, all values being strings.
    pub fn to_json(&self) -> String {
        let pair =
            |(name, value): &(String, String)| format!("{}: {}", json_string(name), json_string(value));
        let environment: Vec<String> = self.environment.iter().map(pair).collect();
        let rows = self.rows.iter().map(|row| {
            let pairs = JSON_NAMES.iter().zip(row.cells()).map(|(name, cell)| (name.to_string(), cell));
            let pairs: Vec<String> = pairs.map(|named| pair(&named)).collect();
            format!("    {{{}}}", pairs.join(", "))
        });
        let rows: Vec<String> = rows.collect();
        format!(
            "{{\n  \"circumstances\": {{{}}},\n  \"rows\": [\n{}\n  ]\n}}\n",
            environment.join(", "),
            rows.join(",\n")
        )
    }

    /// Whether any target was missed in a run without marks.
    pub fn has_missed_target(&self) -> bool {
        self.rows.iter().any(|row| row.status == TargetStatus::Missed && row.marks.is_empty())
    }
}

fn json_string(text: &str) -> String {
    let mut quoted = String::from("\"");
    for character in text.chars() {
        match character {
            '"' => quoted.push_str("\\\""),
            '\\' => quoted.push_str("\\\\"),
            control if control.is_control() => {
                let _ = write!(quoted, "\\u{:04x}", u32::from(control));
            }
            other => quoted.push(other),
        }
    }
    quoted.push('"');
    quoted
}

#[cfg(test)]
mod tests {
    use super::*;

    fn row(status: TargetStatus, marks: Vec<&'static str>) -> Row {
        Row { status, marks, ..Row::skipped("a \"b\"", "≥ 1", "2 µs") }
    }

    #[test]
    fn table_has_aligned_columns_after_the_environment() {
        let report = Report {
            environment: vec![("cpu".into(), "test".into())],
            rows: vec![row(TargetStatus::Ok, vec!["busy"])],
        };
        let table = report.to_table();
        let lines: Vec<&str> = table.lines().collect();
        assert_eq!(lines[0], "cpu: test");
        let column = |line: &str, word: &str| line.find(word).map(|at| line[..at].chars().count());
        assert_eq!(column(lines[1], "marks"), column(lines[2], "busy"));
    }

    #[test]
    fn json_escapes_quotes_backslashes_and_control_characters() {
        let report = Report {
            environment: vec![("tab\t".into(), "\\".into())],
            rows: vec![row(TargetStatus::None, vec![])],
        };
        let json = report.to_json();
        assert!(json.contains(r#""tab\u0009": "\\""#) && json.contains(r#""a \"b\"""#), "{json}");
    }

    #[test]
    fn missed_target_counts_only_without_marks() {
        let report = |marks| Report { rows: vec![row(TargetStatus::Missed, marks)], ..Report::default() };
        assert!(report(vec![]).has_missed_target());
        assert!(!report(vec!["busy"]).has_missed_target());
    }
}
