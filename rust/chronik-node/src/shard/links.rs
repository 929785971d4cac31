//! Injected faults on the links between nodes, per direction. Faults are applied when a message is sent, so
//! they behave the same with the in-process and the TCP transport.

use std::collections::BTreeMap;

use chronik_splitmix::SplitMix;
use chronik_transport::peers::LimitedLinks;
use chronik_wire::types::NodeId;

/// The faults of one direction of a link.
#[derive(Debug, Clone, Copy, PartialEq, Default)]
struct LinkFault {
    cut: bool,
    delay_ms: u64,
    drop_ratio: f64,
}

/// The effect of a link's faults on one message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum LinkDecision {
    /// The message is sent normally.
    Pass,
    /// The message is dropped.
    Drop,
    /// The message is delivered after this many milliseconds, even if the link is cut in the meantime.
    Delay(u64),
}

/// The faults of all links of a cluster.
pub(crate) struct Links {
    /// The bandwidth limits, which apply before the other faults.
    pub(crate) limited: LimitedLinks,
    faults: BTreeMap<(NodeId, NodeId), LinkFault>,
    random: SplitMix,
}

impl Links {
    /// Creates links without faults. `seed` determines which messages a lossy link drops.
    pub(crate) fn new(seed: u64) -> Links {
        Links { limited: LimitedLinks::default(), faults: BTreeMap::new(), random: SplitMix::new(seed) }
    }

    /// Decides whether the next message from `from` to `to` is sent, dropped or delayed.
    pub(crate) fn decide_delivery(&mut self, from: NodeId, to: NodeId) -> LinkDecision {
        if self.faults.is_empty() {
            return LinkDecision::Pass;
        }
        let Some(fault) = self.faults.get(&(from, to)) else { return LinkDecision::Pass };
        if fault.cut || (fault.drop_ratio > 0.0 && self.random.chance(fault.drop_ratio)) {
            LinkDecision::Drop
        } else if fault.delay_ms > 0 {
            LinkDecision::Delay(fault.delay_ms)
        } else {
            LinkDecision::Pass
        }
    }

    /// Drops all further messages from `from` to `to`, or ends that.
    pub(crate) fn set_cut(&mut self, from: NodeId, to: NodeId, is_cut: bool) {
        self.update_fault(from, to, |fault| fault.cut = is_cut);
    }

    /// Whether the link from `from` to `to` is cut.
    pub(crate) fn is_cut(&self, from: NodeId, to: NodeId) -> bool {
        self.faults.get(&(from, to)).is_some_and(|fault| fault.cut)
    }

    /// Returns the delay of the link from `from` to `to`.
    pub(crate) fn delay_ms(&self, from: NodeId, to: NodeId) -> u64 {
        self.faults.get(&(from, to)).map_or(0, |fault| fault.delay_ms)
    }

    /// Returns the links that drop every message, as pairs of sender and receiver.
    pub(crate) fn severed(&self) -> impl Iterator<Item = (NodeId, NodeId)> + '_ {
        self.faults.iter().filter(|(_, fault)| fault.cut || fault.drop_ratio >= 1.0).map(|(link, _)| *link)
    }

    /// Whether any link is faulty.
    pub(crate) fn has_faults(&self) -> bool {
        !self.faults.is_empty() || self.limited.has_limits()
    }

    /// Delays messages from `from` to `to` by `delay_ms`. A value of 0 removes the delay.
    pub(crate) fn set_delay(&mut self, from: NodeId, to: NodeId, delay_ms: u64) {
        self.update_fault(from, to, |fault| fault.delay_ms = delay_ms);
    }

    /// Drops messages from `from` to `to` with the probability `ratio`. A value of 0 removes the loss.
    pub(crate) fn set_drop_ratio(&mut self, from: NodeId, to: NodeId, ratio: f64) {
        self.update_fault(from, to, |fault| fault.drop_ratio = ratio);
    }

    /// Removes all faults from all links.
    pub(crate) fn clear_faults(&mut self) {
        self.faults.clear();
        self.limited.clear();
    }

    fn update_fault(&mut self, from: NodeId, to: NodeId, change: impl FnOnce(&mut LinkFault)) {
        let fault = self.faults.entry((from, to)).or_default();
        change(fault);
        if *fault == LinkFault::default() {
            self.faults.remove(&(from, to));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const A: NodeId = NodeId(1);
    const B: NodeId = NodeId(2);

    #[test]
    fn cut_affects_one_direction_until_faults_are_cleared() {
        let mut links = Links::new(1);
        links.set_cut(A, B, true);
        assert_eq!(links.decide_delivery(A, B), LinkDecision::Drop);
        assert!(links.is_cut(A, B) && !links.is_cut(B, A));
        assert_eq!(links.decide_delivery(B, A), LinkDecision::Pass);
        links.clear_faults();
        assert_eq!(links.decide_delivery(A, B), LinkDecision::Pass);
    }

    #[test]
    fn same_seed_drops_the_same_messages() {
        let lost = |seed| {
            let mut links = Links::new(seed);
            links.set_drop_ratio(A, B, 0.5);
            (0..64).map(|_| links.decide_delivery(A, B) == LinkDecision::Drop).collect::<Vec<_>>()
        };
        assert_eq!(lost(3), lost(3));
        assert_ne!(lost(3), lost(4));
        assert!(lost(3).contains(&true) && lost(3).contains(&false));
    }

    #[test]
    fn clearing_the_last_fault_removes_the_link_entry() {
        let mut links = Links::new(1);
        links.set_delay(A, B, 5);
        assert_eq!(links.decide_delivery(A, B), LinkDecision::Delay(5));
        links.set_delay(A, B, 0);
        assert!(links.faults.is_empty());
    }
}
