//! Records the data for a run's HTML timeline. Recording does not affect the run.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::sync::Arc;

use chronik_broker::Timeline;
use chronik_history::{History, timeline};
use chronik_wire::types::NodeId;
use serde_json::{Value, json};

/// The timeline events of one run.
#[derive(Default)]
pub(crate) struct TimelineRecording {
    /// The events that the nodes record themselves.
    pub(crate) node_events: Arc<Timeline>,
    /// The faults, by their index in the plan.
    faults: RefCell<BTreeMap<usize, Value>>,
    /// One history for each restore of a cluster snapshot, plus the final one.
    histories: RefCell<Vec<History>>,
}

impl TimelineRecording {
    pub(crate) fn begin_fault(&self, number: usize, at_us: u64, name: &str, victims: &[NodeId]) {
        let nodes: Vec<i32> = victims.iter().map(|node| node.0).collect();
        let fault = json!({ "kind": "fault", "at_us": at_us, "text": name, "nodes": nodes });
        self.faults.borrow_mut().insert(number, fault);
    }

    pub(crate) fn end_fault(&self, number: usize, at_us: u64) {
        if let Some(fault) = self.faults.borrow_mut().get_mut(&number) {
            fault["end_us"] = at_us.into();
        }
    }

    pub(crate) fn add_history(&self, history: &History) {
        self.histories.borrow_mut().push(history.clone());
    }

    /// Renders the HTML page. `failure` is the rule and the text of the first finding.
    pub(crate) fn render_page(&self, seed: u64, end_us: u64, failure: Option<(&str, &str)>) -> String {
        let node_events = self.node_events.to_json_lines(end_us);
        let (header, node_events) = node_events.split_once('\n').unwrap_or_default();
        let mut header: Value = serde_json::from_str(header).unwrap_or_default();
        header["title"] = format!("seed {seed}").into();
        let failure = failure
            .map(|(rule, text)| json!({ "kind": "failure", "at_us": end_us, "text": rule, "details": text }));
        let simulator_events = [header].into_iter().chain(self.faults.take().into_values()).chain(failure);
        let events: String = simulator_events.map(|event| format!("{event}\n")).collect();
        let histories = self.histories.borrow();
        timeline::render_page(
            &(events + node_events),
            &histories.iter().map(|history| (history, 0)).collect::<Vec<_>>(),
        )
    }
}
