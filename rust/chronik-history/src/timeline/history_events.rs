//! Converts a history into timeline events: its anomalies and phases, and its requests, faults and leaders if
//! the timeline has no other source for them.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

use super::requests::{Request, TimelineConverter, api_name};
use crate::check::check;
use crate::event::{Event, History};
use crate::limits::{TIMELINE_AROUND_ANOMALY_NS, TIMELINE_CHANGES_MAX};
use crate::operation::{ACKS_ALL, Operation};
use crate::report::{Anomaly, Rule};

#[derive(Debug, Serialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
enum Line<'a> {
    Request(Request<'a>),
    Anomaly { at_us: i64, rule: &'a str, meaning: &'a str, text: String, proof: Vec<Request<'a>> },
    Fault { at_us: i64, end_us: Option<i64>, text: &'a str, nodes: &'a [i32] },
    Mark { at_us: i64, text: String },
    Leader { at_us: i64, node: i32, topic: &'a str, partition: Option<i32>, leads: bool },
    History { operations_left_out: usize, changes_left_out: usize, anomalies_left_out: u64 },
}

/// Appends the timeline events of one history to `out` as JSON lines. `kinds` are the kinds of events that
/// the timeline already has. At most `operations_max` operations are added, besides those that an anomaly
/// cites.
pub(super) fn append_history_events(
    out: &mut String,
    history: &History,
    began_ns: i64,
    kinds: &BTreeSet<&str>,
    operations_max: usize,
) {
    let converter = TimelineConverter::new(history, began_ns);
    let is_shown = |event: &&Event| converter.to_timeline_us(event.invoked_ns) >= 0;
    let shown: Vec<&Event> = history.events.iter().filter(is_shown).collect();
    if shown.is_empty() {
        return;
    }
    let shows_operations = !kinds.contains("request");
    let mut lines = phase_and_fault_lines(&converter, &shown, shows_operations && !kinds.contains("fault"));
    if shows_operations && !kinds.contains("leader") {
        lines.extend(infer_leadership_lines(&converter, &shown));
    }
    let changes_left_out = lines.len().saturating_sub(TIMELINE_CHANGES_MAX);
    lines.truncate(TIMELINE_CHANGES_MAX);

    let report = check(history);
    let cited = cited_events(history, &report.anomalies);
    lines.extend(report.anomalies.iter().map(|found| anomaly_line(&converter, found, &cited)));
    let anomalies_left_out = report.total_violations() - report.anomalies.len() as u64;

    let mut operations_left_out = 0;
    if shows_operations {
        let mut others = shown;
        others.retain(|event| api_name(&event.operation).is_some() && !cited.contains_key(&event.number));
        let kept = sample_events(&others, &cited, operations_max);
        operations_left_out = others.len() - kept.len();
        lines.extend(kept.iter().map(|event| Line::Request(converter.convert_request(event))));
    }
    lines.push(Line::History { operations_left_out, changes_left_out, anomalies_left_out });
    for line in lines {
        out.push_str(&serde_json::to_string(&line).expect("a line has only texts and numbers"));
        out.push('\n');
    }
}

/// Returns a line for each phase and, if `with_faults` is set, for each fault.
fn phase_and_fault_lines<'a>(
    converter: &TimelineConverter<'a>,
    events: &[&'a Event],
    with_faults: bool,
) -> Vec<Line<'a>> {
    let to_line = |event: &&'a Event| {
        let at_us = converter.to_timeline_us(event.invoked_ns);
        match &event.operation {
            Operation::Phase(call) => Some(Line::Mark { at_us, text: format!("{} phase", call.args.name) }),
            Operation::Fault(call) if with_faults => {
                let end_us = event.returned_ns.map(|time_ns| converter.to_timeline_us(time_ns));
                Some(Line::Fault { at_us, end_us, text: &call.args.text, nodes: &call.args.paused })
            }
            _ => None,
        }
    };
    events.iter().filter_map(to_line).collect()
}

/// Infers leadership periods from `acks=all` writes: the node that acknowledged a write was the leader. The
/// writes are ordered by invocation time, because the response of a former leader may arrive late.
fn infer_leadership_lines<'a>(converter: &TimelineConverter<'a>, events: &[&'a Event]) -> Vec<Line<'a>> {
    let mut writes = BTreeMap::new();
    for &event in events {
        if let (Operation::Send(call), Some(node)) = (&event.operation, event.node)
            && event.is_ok()
            && call.args.acks == ACKS_ALL
        {
            writes.insert((event.key.as_str(), event.invoked_ns), (node, event));
        }
    }
    let writes: Vec<(i32, &Event)> = writes.into_values().collect();
    let mut lines = Vec::new();
    for run in writes.chunk_by(|previous, next| previous.0 == next.0 && previous.1.key == next.1.key) {
        let (node, first) = run[0];
        let partition = converter.convert_partition(first);
        let last_ns = run.iter().filter_map(|(_, event)| event.returned_ns).max().unwrap_or(first.invoked_ns);
        for (time_ns, leads) in [(first.invoked_ns, true), (last_ns, false)] {
            let at_us = converter.to_timeline_us(time_ns);
            lines.push(Line::Leader {
                at_us,
                node,
                topic: partition.topic,
                partition: partition.partition,
                leads,
            });
        }
    }
    lines
}

/// Returns the events that any of the anomalies cites, by event number.
fn cited_events<'a>(history: &'a History, anomalies: &[Anomaly]) -> BTreeMap<u64, &'a Event> {
    let mut numbers = BTreeSet::<u64>::new();
    numbers.extend(anomalies.iter().flat_map(|anomaly| &anomaly.events));
    let mut cited = BTreeMap::new();
    for event in history.events.iter().filter(|event| numbers.contains(&event.number)) {
        cited.insert(event.number, event);
    }
    cited
}

/// Converts an anomaly into a line, positioned at the time when the last cited event returned. A `wrong-code`
/// anomaly is positioned at the error response instead, because the event that disproves the error may come
/// much later.
fn anomaly_line<'a>(
    converter: &TimelineConverter<'a>,
    found: &Anomaly,
    cited: &BTreeMap<u64, &'a Event>,
) -> Line<'a> {
    let proof = || found.events.iter().filter_map(|number| cited.get(number));
    let error_response = proof().find(|event| found.rule == Rule::WrongCode && event.error != 0);
    let end_us = |event: &&Event| converter.to_timeline_us(event.returned_ns.unwrap_or(event.invoked_ns));
    // Drop the indented event lines: they repeat `proof`, and their times are on the history's clock.
    let sentences: Vec<&str> = found.explanation.lines().filter(|line| !line.starts_with("  #")).collect();
    Line::Anomaly {
        at_us: error_response.map(end_us).or(proof().map(end_us).max()).unwrap_or(0),
        rule: found.rule.name(),
        meaning: found.rule.description(),
        text: sentences.join("\n"),
        proof: proof().map(|event| converter.convert_request(event)).collect(),
    }
}

/// Selects at most `operations_max` events.
///
/// There are three classes: events near an anomaly, unsuccessful events, and all others. Each class gets a
/// third of the limit, plus whatever the other classes do not use. Each class is sampled evenly, so that a
/// gap on the page corresponds to a real gap in the run.
fn sample_events<'a>(
    events: &[&'a Event],
    cited: &BTreeMap<u64, &Event>,
    operations_max: usize,
) -> Vec<&'a Event> {
    let mut cited_times = BTreeSet::new();
    cited_times.extend(cited.values().map(|event| event.invoked_ns));
    let mut classes = [Vec::new(), Vec::new(), Vec::new()];
    let [near_anomaly, failed, rest] = &mut classes;
    for &event in events {
        let from = event.invoked_ns.saturating_sub(TIMELINE_AROUND_ANOMALY_NS);
        let to = event.invoked_ns.saturating_add(TIMELINE_AROUND_ANOMALY_NS);
        match cited_times.range(from..=to).next() {
            Some(_) => near_anomaly.push(event),
            None if event.is_ok() => rest.push(event),
            None => failed.push(event),
        }
    }
    classes.sort_unstable_by_key(Vec::len);
    let mut kept = Vec::new();
    for (done, class) in classes.iter().enumerate() {
        let count = class.len().min((operations_max - kept.len()) / (classes.len() - done));
        kept.extend((0..count).map(|index| class[index * class.len() / count]));
    }
    kept
}
