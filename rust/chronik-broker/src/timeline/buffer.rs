//! The newest events of a cluster. Each class has room of its own: a flood of empty fetches must not push out the one
//! error that somebody looks for.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex};

use chronik_coord::{CoordinatorChange, MetaImage};
use chronik_replica::LeaderChange;
use chronik_wire::types::{NodeId, PartitionKey};

use super::event::{Event, NodeStatus, What, shortened};
use super::json;
use crate::limits;
use crate::lock::lock;

/// Kafka's name of the metadata log.
const METADATA_TOPIC: &str = "__cluster_metadata";

/// Events that push each other out.
#[derive(Debug, Clone, Copy)]
pub(super) enum Class {
    /// Requests that clients repeat while nothing happens.
    Polls,
    /// Requests that wrote or read records.
    Records,
    Errors,
    OtherRequests,
    Coordinators,
    NodesAndLeaders,
}

const CLASSES: usize = Class::NodesAndLeaders as usize + 1;

/// What happened in a cluster; one for all its nodes. Times are those of [`Runtime::now_us`](crate::Runtime::now_us).
#[derive(Debug, Default)]
pub struct Timeline(Mutex<Events>);

#[derive(Debug, Default)]
struct Events {
    began_us: u64,
    newest: [VecDeque<Event>; CLASSES],
    /// Requests without an answer so far, by their numbers. Connections bound how many there are.
    under_way: BTreeMap<u64, Event>,
    requests: u64,
    /// Of the events that have gone, those that still held then: each node's status, and what it led.
    before: BTreeMap<(NodeId, Option<PartitionKey>), Event>,
    requests_left_out: u64,
    changes_left_out: u64,
}

impl Timeline {
    /// Begins anew: of the past only stays who runs and who leads.
    pub fn begin(&self, now_us: u64) {
        let mut events = lock(&self.0);
        for event in std::mem::take(&mut events.newest).into_iter().flatten() {
            events.leave_out(event);
        }
        events.under_way.clear();
        (events.began_us, events.requests_left_out, events.changes_left_out) = (now_us, 0, 0);
    }

    /// A node has started, stands still or has ended.
    pub fn note_node(&self, at_us: u64, node: NodeId, status: NodeStatus, text: &'static str) {
        lock(&self.0).add(Class::NodesAndLeaders, Event { at_us, node, what: What::Node(status, text) });
    }

    /// A node has come to lead partitions, leads them with other replicas in sync, or leads them no longer.
    pub(crate) fn note_leaders(&self, at_us: u64, node: NodeId, image: &MetaImage, changes: &[LeaderChange]) {
        let mut events = lock(&self.0);
        for change in changes {
            let topic = match image.topic_by_id(change.key.topic) {
                Some(topic) => Arc::clone(&topic.name),
                None if change.key == PartitionKey::META => METADATA_TOPIC.into(),
                None => continue,
            };
            let what = What::Leader(topic, Box::new(change.clone()));
            events.add(Class::NodesAndLeaders, Event { at_us, node, what });
        }
    }

    /// A node has removed its replica of a partition that it led.
    pub(crate) fn note_removed_leader(&self, at_us: u64, node: NodeId, topic: &str, change: LeaderChange) {
        let what = What::Leader(topic.into(), Box::new(change));
        lock(&self.0).add(Class::NodesAndLeaders, Event { at_us, node, what });
    }

    /// A coordinator has decided something.
    pub(crate) fn note_coordinator(&self, at_us: u64, node: NodeId, mut change: CoordinatorChange) {
        if let CoordinatorChange::Generation(_, _, members) = &mut change {
            let first = members.iter().take(limits::TIMELINE_MEMBERS_MAX);
            *members = first.map(|(id, client)| (shortened(id).into(), shortened(client).into())).collect();
        }
        lock(&self.0)
            .add(Class::Coordinators, Event { at_us, node, what: What::Coordinator(Box::new(change)) });
    }

    /// A request has arrived; its number.
    pub(super) fn begin_request(&self, event: Event) -> u64 {
        let mut events = lock(&self.0);
        events.requests += 1;
        let number = events.requests;
        events.under_way.insert(number, event);
        number
    }

    pub(super) fn end_request(&self, number: u64, class: Class) {
        let mut events = lock(&self.0);
        if let Some(event) = events.under_way.remove(&number) {
            events.add(class, event);
        }
    }

    /// All events as lines of JSON, with times that count from the timeline's beginning.
    pub fn to_json_lines(&self, now_us: u64) -> String {
        let events = lock(&self.0);
        let Events { began_us, requests_left_out, changes_left_out, .. } = *events;
        let all =
            events.before.values().chain(events.newest.iter().flatten()).chain(events.under_way.values());
        let all: Vec<Event> = all.cloned().collect();
        // The nodes go on while the text is made.
        drop(events);
        let mut lines = json::header(now_us.saturating_sub(began_us), requests_left_out, changes_left_out);
        lines.extend(all.iter().map(|event| json::line(event, began_us)));
        lines
    }
}

impl Events {
    fn add(&mut self, class: Class, event: Event) {
        let newest = &mut self.newest[class as usize];
        let oldest =
            if newest.len() >= limits::TIMELINE_EVENTS_PER_CLASS_MAX { newest.pop_front() } else { None };
        newest.push_back(event);
        if let Some(oldest) = oldest {
            self.leave_out(oldest);
        }
    }

    fn leave_out(&mut self, event: Event) {
        let node = event.node;
        let is_lost = match &event.what {
            What::Request(_) => return self.requests_left_out += 1,
            What::Coordinator(_) => true,
            What::Node(status, _) => {
                if matches!(status, NodeStatus::Down | NodeStatus::Removed) {
                    self.before.retain(|(of, led), _| *of != node || led.is_none());
                }
                self.before.insert((node, None), event).is_some()
            }
            What::Leader(_, change) => {
                let key = (node, Some(change.key));
                let replaces = self.before.remove(&key).is_some();
                let stays = change.leader == Some(node) && self.before.len() < limits::TIMELINE_LEADERS_MAX;
                if stays {
                    self.before.insert(key, event);
                }
                replaces || !stays
            }
        };
        self.changes_left_out += u64::from(is_lost);
    }
}
