//! The timeline of a run as one HTML file that needs nothing else.
//!
//! Events come as JSON lines, which `page/types.d.ts` describes; the page itself lays them out. This module adds what
//! histories know, and puts events, style and scripts together. Tests: `tests/timeline.rs`, and in a browser
//! `tests/web/test_timeline_page.py`.

mod error_names;
mod history_events;
mod requests;

use std::collections::BTreeSet;

use serde::Deserialize;

use crate::event::History;
use crate::limits::TIMELINE_OPERATIONS_MAX;

const TEMPLATE: &str = include_str!("page/page.html");
const STYLE: &str = include_str!("page/page.css");
/// Each after those that it imports. They become one module, so their top-level names must differ.
const SCRIPTS: &[&str] = &[
    include_str!("page/helpers.js"),
    include_str!("page/events.js"),
    include_str!("page/leaders.js"),
    include_str!("page/coordinators.js"),
    include_str!("page/topics.js"),
    include_str!("page/lanes.js"),
    include_str!("page/story.js"),
    include_str!("page/draw.js"),
    include_str!("page/input.js"),
    include_str!("page/main.js"),
];

/// The page of these events, JSON lines, and of what the checker finds in these histories.
///
/// Each history comes with the time on its clock, in nanoseconds, at which the timeline began. Where the events hold
/// no requests, those of the histories fill the lanes, and so do their faults and leaders unless the events have some.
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
    // The events go in last and without a `<`: no name in them is taken for a placeholder or ends their element.
    TEMPLATE
        .replacen("<!-- style -->", &format!("<style>\n{STYLE}</style>"), 1)
        .replacen("<!-- script -->", &format!("<script type=\"module\">\n{script}</script>"), 1)
        .replacen("<!-- events -->", &data_element(&lines), 1)
}

fn data_element(lines: &str) -> String {
    let lines = lines.replace('<', "\\u003c");
    format!("<script id=\"events\" type=\"application/x-ndjson\">\n{lines}</script>")
}

/// The kinds of events that occur.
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
