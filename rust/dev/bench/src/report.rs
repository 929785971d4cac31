//! The results of a run, formatted as a table or as JSON.

use std::fmt::Write;

/// Whether a measurement met its target.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TargetStatus {
    /// The target was met.
    Ok,
    /// The target was missed, or the measurement failed.
    Missed,
    /// The row has no target.
    None,
    /// The measurement was skipped. The row gives the reason.
    Skipped,
}

impl TargetStatus {
    /// Returns `Ok` if the target is met, and `Missed` otherwise.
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

/// One result in the report. All values are already formatted.
#[derive(Debug, Clone)]
pub struct Row {
    /// The description of the measurement.
    pub title: String,
    /// The measured value, or the reason why there is none.
    pub measured: String,
    /// The baseline from the same run, such as a hardware limit or another broker. Some rows give details
    /// here instead.
    pub baseline: String,
    /// The measured value divided by the baseline: the median and range over the rounds.
    pub ratio: String,
    /// The bound that the value or the ratio must meet.
    pub target: String,
    /// Whether the target was met.
    pub status: TargetStatus,
    /// The cores used by the load generator and the server. Empty if not measured.
    pub cpu: String,
    /// Warnings that the result may be unreliable: `busy`, `client-bound` or `no disk`.
    pub marks: Vec<&'static str>,
}

impl Row {
    /// Creates a row for a measurement that cannot run on this machine.
    pub fn skipped(title: &str, target: &str, reason: &str) -> Row {
        Row {
            title: title.into(),
            measured: reason.into(),
            baseline: String::new(),
            ratio: String::new(),
            target: target.into(),
            status: TargetStatus::Skipped,
            cpu: String::new(),
            marks: Vec::new(),
        }
    }

    /// Creates a row with a measured value. The other columns, including the target, are empty.
    pub fn new(title: &str, measured: String) -> Row {
        Row { measured, status: TargetStatus::None, ..Row::skipped(title, "", "") }
    }

    fn cells(&self) -> [String; 8] {
        [
            self.title.clone(),
            self.measured.clone(),
            self.baseline.clone(),
            self.ratio.clone(),
            self.target.clone(),
            self.status.label().to_owned(),
            self.cpu.clone(),
            self.marks.join(", "),
        ]
    }
}

/// The results of a run and the environment in which they were measured.
#[derive(Debug, Clone, Default)]
pub struct Report {
    /// Name-value pairs that describe the machine, the build and the command line.
    pub environment: Vec<(String, String)>,
    /// The results, in the order of measurement.
    pub rows: Vec<Row>,
}

const COLUMNS: [&str; 8] =
    ["what", "measured", "baseline", "ratio (range)", "target", "", "cores client/server", "marks"];
const JSON_NAMES: [&str; 8] = ["what", "reached", "limit", "ratio", "target", "verdict", "cpu", "marks"];

impl Report {
    /// Formats the report as a text table.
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

    /// Formats the report as a JSON object with the keys "circumstances" (the environment) and "rows". All
    /// values are strings.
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

    /// Whether any row missed its target, not counting rows that are marked as unreliable.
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

    fn row_with_status(status: TargetStatus, marks: Vec<&'static str>) -> Row {
        Row { status, marks, ..Row::skipped("a \"b\"", "≥ 1", "2 µs") }
    }

    #[test]
    fn table_has_aligned_columns_after_the_environment() {
        let report = Report {
            environment: vec![("cpu".into(), "test".into())],
            rows: vec![row_with_status(TargetStatus::Ok, vec!["busy"])],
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
            rows: vec![row_with_status(TargetStatus::None, vec![])],
        };
        let json = report.to_json();
        assert!(json.contains(r#""tab\u0009": "\\""#) && json.contains(r#""a \"b\"""#), "{json}");
    }

    #[test]
    fn missed_target_counts_only_without_marks() {
        let report =
            |marks| Report { rows: vec![row_with_status(TargetStatus::Missed, marks)], ..Report::default() };
        assert!(report(vec![]).has_missed_target());
        assert!(!report(vec!["busy"]).has_missed_target());
    }
}
