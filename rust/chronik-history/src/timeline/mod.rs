//! Renders the timeline of a test run as one self-contained HTML file.
//!
//! The input events are JSON lines in the format that `page/types.d.ts` describes, and the page's scripts lay
//! them out. This module adds the events that are derived from client histories, and combines events, style
//! sheet and scripts into one file. Tests: `tests/timeline.rs`, and `tests/web/test_timeline_page.py` in a
//! browser.

mod error_names;
mod history_events;
mod requests;

use std::collections::BTreeSet;

use serde::Deserialize;

use crate::event::History;
use crate::limits::TIMELINE_OPERATIONS_MAX;

const TEMPLATE: &str = include_str!("page/page.html");
const STYLE: &str = include_str!("page/page.css");
/// The page's scripts, each listed after the scripts that it imports. They are concatenated into one module,
/// so their top-level names must be unique.
const SCRIPTS: &[&str] = &[
    include_str!("page/helpers.js"),
    include_str!("page/events.js"),
    include_str!("page/leaders.js"),
    include_str!("page/coordinators.js"),
    include_str!("page/topics.js"),
    include_str!("page/lanes.js"),
    include_str!("page/details.js"),
    include_str!("page/draw.js"),
    include_str!("page/input.js"),
    include_str!("page/main.js"),
];

/// Renders the page for `events`, which are JSON lines, and for the anomalies that the checker finds in
/// `histories`.
///
/// Each history is paired with the start time of the timeline on that history's clock, in nanoseconds. If
/// `events` contains no requests, the page shows the operations of the histories instead. In that case it
/// also shows their faults and their leaders, each unless `events` has events of that kind.
pub fn render_page(events: &str, histories: &[(&History, i64)]) -> String {
    let mut lines = format!("{events}\n");
    if !histories.is_empty() {
        let kinds = event_kinds(events);
        let operations_max = TIMELINE_OPERATIONS_MAX / histories.len();
        for &(history, began_ns) in histories {
            history_events::append_history_events(&mut lines, history, began_ns, &kinds, operations_max);
        }
    }
    let script: String = SCRIPTS.iter().map(|script| strip_imports(script)).collect();
    // The events are inserted last and with `<` escaped, so that no text in them can be mistaken for a
    // placeholder or close their `script` element.
    TEMPLATE
        .replacen("<!-- style -->", &format!("<style>\n{STYLE}</style>"), 1)
        .replacen("<!-- script -->", &format!("<script type=\"module\">\n{script}</script>"), 1)
        .replacen("<!-- events -->", &render_events_element(&lines), 1)
}

fn render_events_element(lines: &str) -> String {
    let lines = lines.replace('<', "\\u003c");
    format!("<script id=\"events\" type=\"application/x-ndjson\">\n{lines}</script>")
}

/// Returns the distinct values of the `kind` field in `events`.
fn event_kinds(events: &str) -> BTreeSet<&str> {
    #[derive(Deserialize)]
    struct Line<'a> {
        kind: &'a str,
    }
    let mut kinds = BTreeSet::new();
    kinds.extend(events.lines().filter_map(|line| Some(serde_json::from_str::<Line<'_>>(line).ok()?.kind)));
    kinds
}

fn strip_imports(script: &str) -> String {
    let mut in_import = false;
    let is_kept = |line: &&str| {
        let is_import = in_import || line.starts_with("import ");
        in_import = is_import && !line.trim_end().ends_with(';');
        !is_import
    };
    script.split_inclusive('\n').filter(is_kept).collect()
}
