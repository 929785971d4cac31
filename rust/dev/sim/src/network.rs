//! The model of the links between nodes. It decides whether a message is lost, delayed or duplicated.
//!
//! The model stores no messages. `simulation::links` consults it when a message is sent, and again when the
//! message is due.
//!
//! Faults affect links in three ways. A cut drops messages. A blackhole delivers nothing while it lasts, but
//! if the connection survives, its messages arrive when the blackhole ends. Noise raises the rates of loss,
//! duplication and delay. Strays are single messages of some kinds that are lost, repeated or late, on any link.
//! Faults are identified by their index in the plan.

use std::collections::BTreeMap;

use chronik_wire::types::NodeId;

use crate::plan::{NetworkPlan, Noise, Strays};
use crate::random::Random;

/// Longest extra delay of a late message, in microseconds.
pub(crate) const LATE_US_MAX: u64 = 3_000_000;

/// Probability, in thousandths, that a connection survives a blackhole and then delivers the messages it
/// held.
const BLACKHOLE_SURVIVAL_PER_MILLE: u64 = 600;

/// A directed link: the sender and the receiver.
pub(crate) type Link = (NodeId, NodeId);

/// The links of a cluster.
#[derive(Debug)]
pub(crate) struct Network {
    plan: NetworkPlan,
    random: Random,
    /// Additional noise, by fault.
    fault_noise: BTreeMap<usize, Noise>,
    /// The rules for strays, by fault.
    strays: BTreeMap<usize, Strays>,
    /// The start time of each cut, by link and fault.
    cuts: BTreeMap<(Link, usize), u64>,
    /// The start time of each blackhole and whether the connection survives it, by link and fault.
    blackholes: BTreeMap<(Link, usize), (u64, bool)>,
    /// Arrival time of the last message sent on each ordered link, in microseconds.
    last_arrival_us: BTreeMap<Link, u64>,
    /// Number of messages dropped by cuts and noise.
    pub(crate) lost: u64,
}

impl Network {
    pub(crate) fn new(plan: NetworkPlan, random: Random) -> Network {
        Network {
            plan,
            random,
            fault_noise: BTreeMap::new(),
            strays: BTreeMap::new(),
            cuts: BTreeMap::new(),
            blackholes: BTreeMap::new(),
            last_arrival_us: BTreeMap::new(),
            lost: 0,
        }
    }

    /// Returns the arrival times of a message sent at `now_us`: none if it is lost, and two if it is
    /// duplicated.
    pub(crate) fn draw_arrival_times(&mut self, link: Link, now_us: u64) -> Vec<u64> {
        let noise = self.effective_noise();
        if self.is_cut(link) || self.random.chance(noise.loss_per_mille) {
            self.lost += 1;
            return Vec::new();
        }
        let mut arrivals = vec![self.draw_arrival_us(link, now_us, noise)];
        if self.random.chance(noise.repeat_per_mille) {
            // The duplicate has its own delay, and may arrive much later than the original.
            let copy_us = now_us
                + self.distance_us(link)
                + self.draw_latency_us()
                + self.random.below(LATE_US_MAX / 10);
            arrivals.push(copy_us);
        }
        arrivals
    }

    /// Removes, repeats or postpones the arrival of a message whose first byte is `kind`. Returns whether it did.
    pub(crate) fn apply_strays(&mut self, kind: u8, arrivals: &mut Vec<u64>) -> bool {
        let Some(strays) = self.strays.values().find(|strays| strays.kinds >> (kind % 63) & 1 == 1) else {
            return false;
        };
        let Some(&at_us) = arrivals.first() else { return false };
        let late_us = at_us + self.random.between(1, strays.late_ms_max * 1_000);
        if self.random.chance(strays.noise.loss_per_mille) {
            arrivals.clear();
        } else if self.random.chance(strays.noise.repeat_per_mille) {
            arrivals.push(late_us);
        } else if self.random.chance(strays.noise.late_per_mille) {
            arrivals[0] = late_us;
        } else {
            return false;
        }
        true
    }

    fn draw_arrival_us(&mut self, link: Link, now_us: u64, noise: Noise) -> u64 {
        let mut at_us = now_us + self.distance_us(link) + self.draw_latency_us();
        // On an ordered link, a late message delays all later ones, so it must be rarer there.
        let late_per_million = noise.late_per_mille * if self.plan.ordered { 20 } else { 1_000 };
        if self.random.below(1_000_000) < late_per_million {
            at_us += self.random.below(LATE_US_MAX);
        }
        if self.plan.ordered {
            let last_us = self.last_arrival_us.entry(link).or_default();
            at_us = at_us.max(*last_us);
            *last_us = at_us;
        }
        at_us
    }

    fn distance_us(&self, (from, to): Link) -> u64 {
        let is_distant = self.plan.remote_node.is_none_or(|remote| from.0 == remote || to.0 == remote);
        if is_distant { self.plan.distance_us } else { 0 }
    }

    fn draw_latency_us(&mut self) -> u64 {
        let mean_us = self.plan.latency_us;
        mean_us / 2 + self.random.exponential(mean_us / 2)
    }

    /// Decides whether a message that was sent at `sent_us` and is due now arrives. If the link was cut in
    /// the meantime, only some messages do.
    pub(crate) fn should_deliver(&mut self, link: Link, sent_us: u64) -> bool {
        let cut_since = self.cuts.range((link, 0)..=(link, usize::MAX)).any(|(_, since)| *since >= sent_us);
        let is_delivered = !cut_since || self.random.chance(self.plan.survive_per_mille);
        self.lost += u64::from(!is_delivered);
        is_delivered
    }

    /// Returns the fault that blackholes a link, if any, and whether messages that are due now are delivered
    /// when it ends.
    pub(crate) fn blackholing_fault(&self, link: Link) -> Option<(usize, bool)> {
        let mut blackholes = self.blackholes.range((link, 0)..=(link, usize::MAX));
        blackholes.next().map(|((_, fault), (_, survives))| (*fault, *survives))
    }

    /// Returns the time at which `fault` started to blackhole a link, if it does.
    pub(crate) fn blackholed_since_us(&self, link: Link, fault: usize) -> Option<u64> {
        self.blackholes.get(&(link, fault)).map(|(since_us, _)| *since_us)
    }

    /// Returns the arrival time of a message that a blackhole releases now. On an ordered link, it precedes
    /// all new messages.
    pub(crate) fn release_time_us(&mut self, now_us: u64) -> u64 {
        if self.plan.ordered { now_us } else { now_us + self.draw_latency_us() }
    }

    fn effective_noise(&self) -> Noise {
        let max_of = |of: fn(&Noise) -> u64| {
            self.fault_noise.values().chain([&self.plan.noise]).map(of).max().unwrap_or_default()
        };
        Noise {
            loss_per_mille: max_of(|noise| noise.loss_per_mille),
            repeat_per_mille: max_of(|noise| noise.repeat_per_mille),
            late_per_mille: max_of(|noise| noise.late_per_mille),
        }
    }

    /// Whether a link is currently cut.
    pub(crate) fn is_cut(&self, link: Link) -> bool {
        self.cuts.range((link, 0)..=(link, usize::MAX)).next().is_some()
    }

    /// Cuts links until `fault` is healed.
    pub(crate) fn cut(&mut self, fault: usize, links: impl IntoIterator<Item = Link>, now_us: u64) {
        self.cuts.extend(links.into_iter().map(|link| ((link, fault), now_us)));
    }

    /// Blackholes links until `fault` is healed, and decides for each link whether its connection survives.
    pub(crate) fn blackhole(&mut self, fault: usize, links: impl IntoIterator<Item = Link>, now_us: u64) {
        for link in links {
            self.blackholes.insert((link, fault), (now_us, self.random.chance(BLACKHOLE_SURVIVAL_PER_MILLE)));
        }
    }

    /// Adds noise to all links until `fault` is healed.
    pub(crate) fn add_noise(&mut self, fault: usize, noise: Noise) {
        self.fault_noise.insert(fault, noise);
    }

    /// Adds strays until `fault` is healed. Messages that are late by then still arrive.
    pub(crate) fn add_strays(&mut self, fault: usize, strays: Strays) {
        self.strays.insert(fault, strays);
    }

    /// Removes the cuts, blackholes, strays and noise of one fault.
    pub(crate) fn heal(&mut self, fault: usize) {
        self.cuts.retain(|(_, cause), _| *cause != fault);
        self.blackholes.retain(|(_, cause), _| *cause != fault);
        self.fault_noise.remove(&fault);
        self.strays.remove(&fault);
    }

    pub(crate) fn set_background_noise(&mut self, noise: Noise) {
        self.plan.noise = noise;
    }

    /// Removes all faults, and the plan's background noise too.
    pub(crate) fn heal_all(&mut self) {
        self.cuts.clear();
        self.blackholes.clear();
        self.fault_noise.clear();
        self.strays.clear();
        self.plan.noise = Noise::default();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn network_with_noise(noise: Noise, ordered: bool) -> Network {
        let plan = NetworkPlan {
            latency_us: 100,
            distance_us: 0,
            remote_node: None,
            ordered,
            noise,
            survive_per_mille: 500,
        };
        Network::new(plan, Random::new(1))
    }

    const LINK: Link = (NodeId(1), NodeId(2));

    #[test]
    fn only_unordered_links_reorder_messages() {
        let arrivals = |ordered| {
            let mut network = network_with_noise(Noise { late_per_mille: 300, ..Noise::default() }, ordered);
            (0..2_000).flat_map(|sent| network.draw_arrival_times(LINK, sent)).collect::<Vec<_>>()
        };
        assert!(arrivals(true).is_sorted());
        assert!(!arrivals(false).is_sorted());
    }

    #[test]
    fn distance_delays_only_the_links_of_the_remote_node() {
        let mut network = network_with_noise(Noise::default(), true);
        (network.plan.distance_us, network.plan.remote_node) = (150_000, Some(3));
        assert!(network.draw_arrival_times(LINK, 0)[0] < 150_000);
        assert!(network.draw_arrival_times((NodeId(1), NodeId(3)), 0)[0] > 150_000);
        assert!(network.draw_arrival_times((NodeId(3), NodeId(2)), 0)[0] > 150_000);
    }

    #[test]
    fn cut_drops_new_messages_and_some_messages_in_flight() {
        let mut network = network_with_noise(Noise::default(), true);
        network.cut(7, [LINK], 1_000);
        assert!(network.draw_arrival_times(LINK, 1_001).is_empty() && network.is_cut(LINK));
        assert!(!network.draw_arrival_times((NodeId(2), NodeId(1)), 1_001).is_empty());
        let survived = (0..1_000).filter(|_| network.should_deliver(LINK, 900)).count();
        assert!((300..700).contains(&survived), "{survived}");
        network.heal(7);
        assert!(network.should_deliver(LINK, 900) && !network.draw_arrival_times(LINK, 2_000).is_empty());
    }

    #[test]
    fn ordered_link_keeps_its_order_after_blackhole_ends() {
        let mut network = network_with_noise(Noise::default(), true);
        network.blackhole(7, [LINK], 900);
        assert_eq!(network.blackholing_fault(LINK).map(|(fault, _)| fault), Some(7));
        assert!(
            !network.draw_arrival_times(LINK, 1_000).is_empty(),
            "a blackhole does not drop messages when they are sent"
        );
        network.heal(7);
        assert_eq!(network.blackholing_fault(LINK), None);
        assert!(
            network.draw_arrival_times(LINK, 2_000).iter().all(|next| *next > network.release_time_us(2_000))
        );
    }

    #[test]
    fn noise_drops_and_duplicates_messages() {
        let mut network = network_with_noise(
            Noise { loss_per_mille: 200, repeat_per_mille: 200, late_per_mille: 0 },
            false,
        );
        let counts: Vec<usize> =
            (0..1_000).map(|sent| network.draw_arrival_times(LINK, sent).len()).collect();
        for expected in 0..=2 {
            assert!(counts.iter().filter(|count| **count == expected).count() > 50);
        }
    }
}
