//! Carries messages between nodes. It schedules their delivery as the model in `network` decides, and holds
//! back the messages on blackholed links.

use std::collections::BTreeMap;
use std::rc::Rc;

use bytes::Bytes;
use chronik_broker::PeerMessage;
use chronik_transport::peers::{CHECKSUMS_BYTES, Framing};

use crate::coverage::CoverageCounters;
use crate::engine::Trace;
use crate::environment::{Environment, Event, Incarnation};
use crate::network::{Link, Network};
use crate::plan::{Noise, Strays};

/// Maximum number of messages held back per blackhole. Further ones are dropped, as by a full queue.
const HELD_MAX: usize = 5_000;

/// The links between all nodes.
pub(super) struct Links {
    network: Network,
    env: Rc<Environment>,
    coverage: CoverageCounters,
    /// The deliveries that each blackhole holds back, by fault.
    held: BTreeMap<usize, Vec<Event>>,
    /// Time of the last restore of a cluster snapshot. Messages sent before it are dropped.
    restored_us: u64,
    /// The latest arrival time of a stray message, which can be long after its fault has ended.
    last_stray_us: u64,
}

impl Links {
    pub(super) fn new(network: Network, env: &Rc<Environment>, coverage: &CoverageCounters) -> Links {
        Links {
            network,
            env: Rc::clone(env),
            coverage: coverage.clone(),
            held: BTreeMap::new(),
            restored_us: 0,
            last_stray_us: 0,
        }
    }

    /// Sends a message to the incarnation `receiver` of another node.
    pub(super) fn send(&mut self, link: Link, receiver: Incarnation, message: &PeerMessage) {
        let sent_us = self.env.now_us();
        let mut arrivals = self.network.draw_arrival_times(link, sent_us);
        if self.network.is_cut(link) {
            return;
        }
        let frame = Framing::Checked.encode(message).concat();
        if arrivals.is_empty() {
            return self.corrupt(link, frame);
        }
        let frame = Bytes::from(frame);
        if self.network.apply_strays(frame[CHECKSUMS_BYTES], &mut arrivals) {
            self.coverage.record_rare_path("stray_messages");
            self.last_stray_us = arrivals.iter().copied().fold(self.last_stray_us, u64::max);
        }
        for at_us in arrivals {
            let event = Event::Deliver { link, sent_us, receiver, frame: frame.clone() };
            self.env.event_queue.borrow_mut().schedule(at_us, event);
        }
    }

    /// Noise loses a message by flipping one of its bits, which the receiver must detect.
    fn corrupt(&self, (from, to): Link, mut frame: Vec<u8>) {
        let bit = (Trace::digest(&frame) % (8 * frame.len() as u64)) as usize;
        frame[bit / 8] ^= 1 << (bit % 8);
        self.coverage.record_rare_path("bits_flipped_in_transit");
        if Framing::Checked.decode(frame.into()).is_ok() {
            self.env.findings.report(
                "corruption",
                format!("node {to} accepts a message of node {from} with a flipped bit"),
            );
        }
    }

    /// Returns the frame of a message that is due, or `None` if the message is lost or held back.
    pub(super) fn try_deliver(
        &mut self,
        link: Link,
        sent_us: u64,
        receiver: Incarnation,
        frame: Bytes,
    ) -> Option<Bytes> {
        if sent_us < self.restored_us || !self.network.should_deliver(link, sent_us) {
            return None;
        }
        let Some((fault, survives)) = self.network.blackholing_fault(link) else { return Some(frame) };
        let held = self.held.entry(fault).or_default();
        if survives && held.len() < HELD_MAX {
            held.push(Event::Deliver { link, sent_us, receiver, frame });
        }
        None
    }

    /// Drops all messages in flight, after a cluster snapshot was restored.
    pub(super) fn drop_in_flight(&mut self) {
        self.restored_us = self.env.now_us();
    }

    /// Cuts links until `fault` is healed. Returns false if `links` is empty.
    pub(super) fn cut(&mut self, fault: usize, links: Vec<Link>) -> bool {
        let any = !links.is_empty();
        self.network.cut(fault, links, self.env.now_us());
        any
    }

    pub(super) fn is_cut(&self, link: Link) -> bool {
        self.network.is_cut(link)
    }

    /// Whether a link is neither cut nor blackholed.
    pub(super) fn is_open(&self, link: Link) -> bool {
        !self.is_cut(link) && self.network.blackholing_fault(link).is_none()
    }

    /// Blackholes links until `fault` is healed. Returns false if `links` is empty.
    pub(super) fn blackhole(&mut self, fault: usize, links: Vec<Link>) -> bool {
        let any = !links.is_empty();
        self.network.blackhole(fault, links, self.env.now_us());
        any
    }

    /// Returns the time at which `fault` started to blackhole a link, if it does.
    pub(super) fn blackholed_since_us(&self, link: Link, fault: usize) -> Option<u64> {
        self.network.blackholed_since_us(link, fault)
    }

    /// Adds noise to all links until `fault` is healed.
    pub(super) fn add_noise(&mut self, fault: usize, noise: Noise) {
        self.network.add_noise(fault, noise);
    }

    pub(super) fn has_strays_in_flight(&self) -> bool {
        self.env.now_us() < self.last_stray_us
    }

    pub(super) fn add_strays(&mut self, fault: usize, strays: Strays) {
        self.network.add_strays(fault, strays);
    }

    /// Ends a fault, and schedules the delivery of the messages that it held back.
    pub(super) fn heal(&mut self, fault: usize) {
        self.network.heal(fault);
        let now_us = self.env.now_us();
        for message in self.held.remove(&fault).unwrap_or_default() {
            self.coverage.record_rare_path("messages_after_silence");
            let at_us = self.network.release_time_us(now_us);
            self.env.event_queue.borrow_mut().schedule(at_us, message);
        }
    }

    pub(super) fn set_background_noise(&mut self, noise: Noise) {
        self.network.set_background_noise(noise);
    }

    /// Removes all network faults and the background noise.
    pub(super) fn heal_all(&mut self) {
        self.network.heal_all();
    }
}
