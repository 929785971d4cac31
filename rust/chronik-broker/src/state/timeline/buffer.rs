//! The bounded buffer that holds the newest events of a cluster.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use chronik_coordinator::CoordinatorChange;
use chronik_metadata::MetaImage;
use chronik_replica::LeaderChange;
use chronik_wire::types::{NodeId, PartitionKey};
use parking_lot::Mutex;

use super::event::{Event, EventKind, NodeStatus, truncate_name};
use super::json;
use super::requests::Requests;
use crate::limits;

/// Kafka's name of the metadata log.
const METADATA_TOPIC: &str = "__cluster_metadata";

/// A class of changes with its own capacity. A change evicts only older changes of the same class.
#[derive(Debug, Clone, Copy)]
enum ChangeClass {
    Coordinators,
    NodesAndLeaders,
}

const CLASSES: usize = ChangeClass::NodesAndLeaders as usize + 1;

/// The event history of a cluster, shared by all its nodes. Times are those of
/// [`Runtime::now_us`](crate::state::runtime::Runtime::now_us).
#[derive(Debug, Default)]
pub struct Timeline(Mutex<Events>);

#[derive(Debug, Default)]
struct Events {
    began_us: u64,
    newest: [VecDeque<Event>; CLASSES],
    requests: Requests,
    /// The evicted events that were still in effect before the oldest retained one: each node's status
    /// (without a partition in the key), and its leadership of each partition.
    baseline: BTreeMap<(NodeId, Option<PartitionKey>), Event>,
    changes_left_out: u64,
}

impl Timeline {
    /// Restarts the timeline at `now_us`. Only the current node statuses and leaderships are kept.
    pub fn reset(&self, now_us: u64) {
        let mut events = self.0.lock();
        for event in std::mem::take(&mut events.newest).into_iter().flatten() {
            events.evict(event);
        }
        events.requests.clear();
        (events.began_us, events.changes_left_out) = (now_us, 0);
    }

    /// Records that a node has started, was frozen or has stopped.
    pub fn record_node_status(&self, at_us: u64, node: NodeId, status: NodeStatus, text: &'static str) {
        self.0
            .lock()
            .add(ChangeClass::NodesAndLeaders, Event { at_us, node, kind: EventKind::Node(status, text) });
    }

    /// Records that a node has gained or lost the leadership of partitions, or that their ISR has changed.
    pub(crate) fn record_leader_changes(
        &self,
        at_us: u64,
        node: NodeId,
        image: &MetaImage,
        changes: &[LeaderChange],
    ) {
        let mut events = self.0.lock();
        for change in changes {
            let topic = match image.topic_by_id(change.key.topic) {
                Some(topic) => Arc::clone(&topic.name),
                None if change.key == PartitionKey::META => METADATA_TOPIC.into(),
                None => continue,
            };
            let kind = EventKind::Leader(topic, Box::new(change.clone()));
            events.add(ChangeClass::NodesAndLeaders, Event { at_us, node, kind });
        }
    }

    /// Records that a node has removed its replica of a partition that it led.
    pub(crate) fn record_leader_replica_removal(
        &self,
        at_us: u64,
        node: NodeId,
        topic: &str,
        change: LeaderChange,
    ) {
        let kind = EventKind::Leader(topic.into(), Box::new(change));
        self.0.lock().add(ChangeClass::NodesAndLeaders, Event { at_us, node, kind });
    }

    /// Records a change of a group or transaction by a coordinator.
    pub(crate) fn record_coordinator_change(&self, at_us: u64, node: NodeId, mut change: CoordinatorChange) {
        if let CoordinatorChange::Generation(_, _, members) = &mut change {
            let first = members.iter().take(limits::TIMELINE_MEMBERS_MAX);
            *members =
                first.map(|(id, client)| (truncate_name(id).into(), truncate_name(client).into())).collect();
        }
        self.0.lock().add(
            ChangeClass::Coordinators,
            Event { at_us, node, kind: EventKind::Coordinator(Box::new(change)) },
        );
    }

    pub(super) fn with_requests<R>(&self, change: impl FnOnce(&mut Requests) -> R) -> R {
        change(&mut self.0.lock().requests)
    }

    /// Returns all events as JSON lines, with times relative to the start of the timeline.
    pub fn to_json_lines(&self, now_us: u64) -> String {
        let events = self.0.lock();
        let Events {
            began_us, changes_left_out, requests: Requests { left_out: requests_left_out, .. }, ..
        } = *events;
        let changes: Vec<_> =
            events.baseline.values().chain(events.newest.iter().flatten()).cloned().collect();
        let requests: Vec<_> = events.requests.all().cloned().collect();
        // Release the lock, so that formatting does not block the nodes.
        drop(events);
        let mut lines =
            json::header_line(now_us.saturating_sub(began_us), requests_left_out, changes_left_out);
        lines.extend(changes.iter().map(|event| json::change_line(event, began_us)));
        lines.extend(requests.iter().map(|request| json::request_line(request, began_us)));
        lines
    }
}

impl Events {
    fn add(&mut self, class: ChangeClass, event: Event) {
        let newest = &mut self.newest[class as usize];
        let oldest =
            if newest.len() >= limits::TIMELINE_EVENTS_PER_CLASS_MAX { newest.pop_front() } else { None };
        newest.push_back(event);
        if let Some(oldest) = oldest {
            self.evict(oldest);
        }
    }

    fn evict(&mut self, event: Event) {
        let node = event.node;
        let is_lost = match &event.kind {
            EventKind::Coordinator(_) => true,
            EventKind::Node(status, _) => {
                if matches!(status, NodeStatus::Down | NodeStatus::Removed) {
                    self.baseline
                        .retain(|(entry_node, partition), _| *entry_node != node || partition.is_none());
                }
                self.baseline.insert((node, None), event).is_some()
            }
            EventKind::Leader(_, change) => {
                let key = (node, Some(change.key));
                let replaces = self.baseline.remove(&key).is_some();
                let is_retained =
                    change.leader == Some(node) && self.baseline.len() < limits::TIMELINE_LEADERS_MAX;
                if is_retained {
                    self.baseline.insert(key, event);
                }
                replaces || !is_retained
            }
        };
        self.changes_left_out += u64::from(is_lost);
    }
}
