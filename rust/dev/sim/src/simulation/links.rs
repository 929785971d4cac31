//! Messages between nodes: from the moment one sends them until they reach the other, or do not.

use std::collections::BTreeMap;
use std::rc::Rc;

use bytes::Bytes;
use chronik_broker::PeerMessage;

use crate::coverage::CoverageCounters;
use crate::environment::{Environment, Event, Incarnation};
use crate::network::{Link, Network};
use crate::plan::Noise;

/// Messages that a silent node's connections hold; what comes later is lost, as where queues are full.
const HELD_MAX: usize = 5_000;

/// The links between all nodes.
pub(super) struct Links {
    network: Network,
    env: Rc<Environment>,
    coverage: CoverageCounters,
    /// What is held back by nodes that fell silent, by fault.
    held: BTreeMap<usize, Vec<Event>>,
    /// When the state of the cluster was last put back: whatever is older arrives nowhere.
    restored_us: u64,
}

impl Links {
    pub(super) fn new(network: Network, env: &Rc<Environment>, coverage: &CoverageCounters) -> Links {
        Links {
            network,
            env: Rc::clone(env),
            coverage: coverage.clone(),
            held: BTreeMap::new(),
            restored_us: 0,
        }
    }

    /// A node sends a message to the present incarnation of another.
    pub(super) fn send(&mut self, link: Link, receiver: Incarnation, message: &PeerMessage) {
        let sent_us = self.env.now_us();
        let arrivals = self.network.send(link, sent_us);
        if arrivals.is_empty() {
            return;
        }
        let frame = Bytes::from(message.encode().concat());
        for at_us in arrivals {
            let event = Event::Deliver { link, sent_us, receiver, frame: frame.clone() };
            self.env.event_queue.borrow_mut().schedule(at_us, event);
        }
    }

    /// A message should arrive. Returns it if it does so now.
    pub(super) fn try_deliver(
        &mut self,
        link: Link,
        sent_us: u64,
        receiver: Incarnation,
        frame: Bytes,
    ) -> Option<Bytes> {
        if sent_us < self.restored_us || !self.network.is_delivered(link, sent_us) {
            return None;
        }
        let Some((fault, survives)) = self.network.blackhole_of(link) else { return Some(frame) };
        let held = self.held.entry(fault).or_default();
        if survives && held.len() < HELD_MAX {
            held.push(Event::Deliver { link, sent_us, receiver, frame });
        }
        None
    }

    /// The state of the cluster was put back: nothing that is under way arrives.
    pub(super) fn drop_in_flight(&mut self) {
        self.restored_us = self.env.now_us();
    }

    /// A fault takes links away. False if there are none.
    pub(super) fn cut(&mut self, fault: usize, links: Vec<Link>) -> bool {
        let any = !links.is_empty();
        self.network.cut(fault, links, self.env.now_us());
        any
    }

    /// A fault keeps links silent. False if there are none.
    pub(super) fn blackhole(&mut self, fault: usize, links: Vec<Link>) -> bool {
        let any = !links.is_empty();
        self.network.blackhole(fault, links, self.env.now_us());
        any
    }

    /// Since when a fault keeps a link silent, if it does.
    pub(super) fn blackholed_since_us(&self, link: Link, fault: usize) -> Option<u64> {
        self.network.blackholed_since_us(link, fault)
    }

    /// A fault makes links worse.
    pub(super) fn add_noise(&mut self, fault: usize, noise: Noise) {
        self.network.add_noise(fault, noise);
    }

    /// A fault has ended: what it held back is on its way.
    pub(super) fn heal(&mut self, fault: usize) {
        self.network.heal(fault);
        let now_us = self.env.now_us();
        for message in self.held.remove(&fault).unwrap_or_default() {
            self.coverage.record_path("messages_after_silence");
            let at_us = self.network.release_time_us(now_us);
            self.env.event_queue.borrow_mut().schedule(at_us, message);
        }
    }

    /// Everything works from now on.
    pub(super) fn heal_all(&mut self) {
        self.network.heal_all();
    }
}
