//! Formats counts, sizes, progress bars and tables, for all commands of `chronik` and `chronik-server`.

use std::fmt::Display;

use serde_json::Value;

use crate::limits;

/// Formats a number with thousands separators, such as `2,000`.
pub(crate) fn number(value: impl Display) -> String {
    let mut text = value.to_string();
    let first_digit = usize::from(text.starts_with('-'));
    for position in (first_digit + 1..text.len().saturating_sub(2)).rev().step_by(3) {
        text.insert(position, ',');
    }
    text
}

/// Formats a count with its noun in the singular or plural, such as `1 record` or `2,000 records`.
pub(crate) fn count(count: usize, noun: &str) -> String {
    format!("{} {noun}{}", number(count), if count == 1 { "" } else { "s" })
}

/// Formats a number of bytes in a binary unit, such as `512 B` or `1.5 MiB`.
pub fn size(bytes: impl Into<i128>) -> String {
    const UNITS: [&str; 4] = ["KiB", "MiB", "GiB", "TiB"];
    let bytes: i128 = bytes.into();
    if bytes < 1 << 10 {
        return format!("{bytes} B");
    }
    let exponent = ((bytes.ilog2() / 10) as usize).min(UNITS.len());
    format!("{:.1} {}", bytes as f64 / (1_u64 << (10 * exponent)) as f64, UNITS[exponent - 1])
}

/// Formats a progress bar with a percentage, such as `[#####-----]  50%`.
pub fn bar(done: i64, total: i64, width: usize) -> String {
    let percent =
        if total > 0 { (100 * i128::from(done) / i128::from(total)).clamp(0, 100) as usize } else { 0 };
    format!("[{:-<width$}] {percent:3}%", "#".repeat(width * percent / 100))
}

pub(crate) fn join(items: impl IntoIterator<Item = impl Display>, separator: &str) -> String {
    items.into_iter().map(|item| item.to_string()).collect::<Vec<_>>().join(separator)
}

/// Names the first items and counts the others, such as `a, b and 3 more`.
pub(crate) fn first_of(mut items: impl Iterator<Item = impl Display>) -> String {
    let named = join(items.by_ref().take(limits::PARTITIONS_NAMED_MAX), ", ");
    match items.count() {
        0 => named,
        more => format!("{named} and {} more", number(more)),
    }
}

/// The alignment of a table column.
#[derive(Debug, Clone, Copy)]
pub enum Align {
    Left,
    Right,
}

/// Returns the lines of a table with a header row. `columns` gives the heading and the alignment of each column.
pub fn table(columns: &[(impl AsRef<str>, Align)], rows: &[Vec<String>]) -> Vec<String> {
    let mut lines = vec![String::new(); rows.len() + 1];
    for (index, (heading, align)) in columns.iter().enumerate() {
        let body = rows.iter().map(|row| row.get(index).map_or("", String::as_str));
        let cells: Vec<&str> = std::iter::once(heading.as_ref()).chain(body).collect();
        let width = cells.iter().map(|cell| cell.chars().count()).max().unwrap_or(0);
        for (line, cell) in lines.iter_mut().zip(cells) {
            *line += &match align {
                Align::Left => format!("{cell:<width$}  "),
                Align::Right => format!("{cell:>width$}  "),
            };
        }
    }
    lines.iter().map(|line| line.trim_end().to_owned()).collect()
}

/// Returns the [`table`] of the fields `names` of JSON objects. Columns with numbers are aligned to the right.
pub(crate) fn json_table(rows: &[Value], names: &[&str]) -> Vec<String> {
    let to_column = |name: &&str| {
        let align = if rows.iter().any(|row| row[name].is_number()) { Align::Right } else { Align::Left };
        (name.to_uppercase().replace('_', "-"), align)
    };
    let columns: Vec<(String, Align)> = names.iter().map(to_column).collect();
    let cells: Vec<Vec<String>> =
        rows.iter().map(|row| names.iter().map(|name| cell(&row[name])).collect()).collect();
    table(&columns, &cells)
}

fn cell(value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        Value::Array(items) if !items.is_empty() => join(items, ","),
        Value::Null | Value::Array(_) => "-".to_owned(),
        other => other.to_string(),
    }
}
