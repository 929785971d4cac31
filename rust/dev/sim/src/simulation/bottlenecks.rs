//! Links with a limited bandwidth. Their messages wait in the production [`SendQueue`], which is charged to the sender's
//! memory, merges appends and drops what does not fit. Urgent messages overtake the queue.

use std::collections::BTreeMap;

use chronik_broker::PeerMessage;
use chronik_transport::peers::{SendMode, SendQueue};
use chronik_wire::types::NodeId;

use super::Simulation;
use crate::environment::{Environment, Event, Incarnation};
use crate::network::Link;

/// The messages that wait for one link.
struct Backlog {
    /// The process that the messages are lost with.
    sender: Incarnation,
    queue: SendQueue,
    carried: Option<PeerMessage>,
    /// When `carried` will have passed, in simulated microseconds.
    due_us: u64,
}

#[derive(Default)]
pub(super) struct Bottlenecks {
    /// The bytes per second, by link and fault.
    rates: BTreeMap<(Link, usize), u64>,
    backlogs: BTreeMap<Link, Backlog>,
}

impl Bottlenecks {
    /// Limits links until `fault` is healed. Returns false if `links` is empty.
    pub(super) fn limit(&mut self, fault: usize, links: &[Link], bytes_per_second: u64) -> bool {
        self.rates.extend(links.iter().map(|link| ((*link, fault), bytes_per_second)));
        !links.is_empty()
    }

    pub(super) fn heal(&mut self, fault: usize, env: &Environment) {
        for (link, backlog) in
            self.backlogs.iter_mut().filter(|(link, _)| self.rates.contains_key(&(**link, fault)))
        {
            backlog.due_us = env.now_us();
            env.schedule_after(0, Event::Carried(*link));
        }
        self.rates.retain(|(_, cause), _| *cause != fault);
    }

    fn rate(&self, link: Link) -> Option<u64> {
        self.rates.range((link, 0)..=(link, usize::MAX)).map(|(_, rate)| *rate).min()
    }

    pub(super) fn applies_to(&self, link: Link, message: &PeerMessage) -> bool {
        (self.backlogs.contains_key(&link) || self.rate(link).is_some()) && !message.is_urgent()
    }

    pub(super) fn congested_peers(&self, from: NodeId) -> Vec<NodeId> {
        let congested =
            self.backlogs.iter().filter(|(link, backlog)| link.0 == from && backlog.queue.is_congested());
        congested.map(|(link, _)| link.1).collect()
    }
}

impl Simulation {
    pub(super) fn queue_at_bottleneck(&mut self, link: Link, message: PeerMessage) {
        let Some(node) = self.servers.node(link.0) else { return };
        let backlogs = &mut self.bottlenecks.backlogs;
        if backlogs.get(&link).is_none_or(|backlog| backlog.sender != node.incarnation) {
            let queue = SendQueue::charged_to(&node.broker.node().config, link.1);
            backlogs.insert(
                link,
                Backlog { sender: node.incarnation, queue, carried: None, due_us: self.env.now_us() },
            );
            self.env.schedule_after(0, Event::Carried(link));
        }
        let Some(backlog) = backlogs.get_mut(&link) else { return };
        if !backlog.queue.push(message, SendMode::Immediate) {
            self.coverage.record_rare_path("peer_queues_full");
        }
    }

    /// Sends the message that a link has carried, and starts on the next one.
    pub(super) fn on_carried(&mut self, link: Link) {
        let (now_us, rate) = (self.env.now_us(), self.bottlenecks.rate(link));
        let backlogs = &mut self.bottlenecks.backlogs;
        let Some(backlog) = backlogs.get_mut(&link).filter(|backlog| backlog.due_us == now_us) else {
            return;
        };
        let is_running = self.servers.node_in_incarnation(link.0, backlog.sender).is_some();
        let carried = backlog.carried.take().filter(|_| is_running);
        if let Some((next, bytes)) = backlog.queue.pop_data().filter(|_| is_running) {
            let for_us = rate.map_or(0, |rate| bytes as u64 * 1_000_000 / rate);
            (backlog.carried, backlog.due_us) = (Some(next), now_us + for_us);
            self.env.schedule_after(for_us, Event::Carried(link));
        } else {
            backlogs.remove(&link);
        }
        if let Some(message) = carried {
            self.transmit(link, &message);
        }
    }
}
