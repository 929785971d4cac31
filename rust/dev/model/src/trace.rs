//! Formats a counterexample.

use std::fmt::Write;

use chronik_replica::gate::{StatusRequest, StatusResponse};
use stateright::Path;

use crate::cluster::{Action, PARTITION, State};
use crate::network::Message;
use crate::reader::Pass;

/// Lists the actions of a path, each with the replicas that it changes and the reads that it releases.
pub(crate) fn describe(path: Path<State, Action>) -> String {
    let steps = path.into_vec();
    let mut text = format!("    the reader is {}\n", steps[0].0.local());
    for (number, ((before, action), (after, _))) in (1..).zip(steps.iter().zip(&steps[1..])) {
        let Some(action) = action else { break };
        _ = writeln!(text, "    {number:2}. {}", describe_action(action, before));
        for (old, new) in before.group.iter().zip(&after.group) {
            if old.to_string() != new.to_string() {
                _ = writeln!(text, "          {new}");
            }
        }
        for Pass { cause, required, applied, acknowledged } in &after.passes {
            _ = writeln!(
                text,
                "          a read that must observe {required} and {acknowledged:?} passes at {applied} ({cause:?})"
            );
        }
    }
    text
}

fn describe_action(action: &Action, state: &State) -> String {
    match action {
        Action::Raft(node, step) => format!("node {node}: {step:?}"),
        Action::Deliver(message) => describe_delivery(message),
        Action::DeliverCopy(message) => {
            format!("{}; a duplicate stays in flight", describe_delivery(message))
        }
        Action::Read => format!("a read arrives; the last committed entry is {}", state.committed),
        other => format!("{other:?}"),
    }
}

fn describe_delivery(message: &Message) -> String {
    match message {
        Message::StatusRequest { peer, request: StatusRequest { ticket, known, .. } } => {
            format!("node {peer} responds to the status request with {ticket:?} and {known:?}")
        }
        Message::StatusResponse { peer, response: StatusResponse { ticket, since, changes, .. } } => {
            let change = match changes.iter().find(|(key, _)| *key == PARTITION) {
                Some((_, Some(status))) => format!("{:?}, {:?}", status.term, status.read_index),
                Some((_, None)) => "withdrawn".to_owned(),
                None => "not listed".to_owned(),
            };
            format!(
                "the reader receives the status of node {peer} for {ticket:?}, since version {since}: {change}"
            )
        }
        other => format!("deliver {other:?}"),
    }
}
