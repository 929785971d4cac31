//! The replication throttles of a node (KIP-73): which replicas they cover, and how many bytes may be sent now.
//!
//! In Raft the leader decides when to send, so the leader's node enforces both of Kafka's limits, each with a
//! token bucket that all its shards share. `replica/throttling` selects the followers to throttle, and
//! `replica/raft_member/pacing` delays their entries.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};

use chronik_wire::types::{NodeId, PartitionIndex, PartitionKey, TopicId};
use parking_lot::Mutex;

use crate::limits;

/// The replicas of a topic that a throttle covers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ThrottledReplicas {
    /// Every replica.
    All,
    /// The replicas of these partitions on these nodes.
    Listed(BTreeSet<(PartitionIndex, NodeId)>),
}

impl ThrottledReplicas {
    /// Whether the throttle covers the replica of `partition` on `node`.
    pub fn contains(&self, partition: PartitionIndex, node: NodeId) -> bool {
        match self {
            ThrottledReplicas::All => true,
            ThrottledReplicas::Listed(replicas) => replicas.contains(&(partition, node)),
        }
    }
}

/// The limits on what one node sends to lagging followers. Rates are in bytes per second.
#[derive(Clone, Debug, Default)]
pub struct ThrottleRules {
    /// The limit on what this node's replicas in `leaders` send in total.
    pub leader_rate: Option<u64>,
    pub leaders: BTreeMap<TopicId, ThrottledReplicas>,
    /// For each other node, the limit on what this node sends to that node's replicas in `followers`.
    pub follower_rates: BTreeMap<NodeId, u64>,
    pub followers: BTreeMap<TopicId, ThrottledReplicas>,
}

/// The replication of one partition from this node to one follower.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Route {
    pub(crate) key: PartitionKey,
    pub(crate) leader: NodeId,
    pub(crate) follower: NodeId,
    /// Whether the group has all its voters without this follower. Such a route yields its budget to the others.
    pub(crate) is_move: bool,
}

impl ThrottleRules {
    /// Returns the limits that apply to a route, each with the node that it protects.
    fn rates_for(&self, route: Route) -> impl Iterator<Item = (NodeId, u64)> + use<> {
        let Route { key, leader, follower, .. } = route;
        let limit = |topics: &BTreeMap<TopicId, ThrottledReplicas>, node, rate: Option<u64>| {
            topics.get(&key.topic)?.contains(key.partition, node).then_some((node, rate?))
        };
        let follower_limit = limit(&self.followers, follower, self.follower_rates.get(&follower).copied());
        limit(&self.leaders, leader, self.leader_rate).into_iter().chain(follower_limit)
    }
}

/// A token bucket. Its balance may become negative, so that an entry of any size can be sent.
#[derive(Debug)]
struct Bucket {
    /// In thousandths of a byte, so that frequent refills lose nothing to rounding.
    balance: i128,
    refilled_ms: u64,
    /// Until when moves get no budget, because a repair has been waiting for it. The groups ask in a fixed order, so
    /// the first move would otherwise take all of it.
    held_for_repairs_until_ms: u64,
}

impl Bucket {
    fn refill(&mut self, rate: u64, now_ms: u64) {
        let earned_in = |ms: u64| i128::from(rate) * i128::from(ms);
        let earned = earned_in(now_ms.saturating_sub(self.refilled_ms));
        self.balance = (self.balance + earned).min(earned_in(limits::THROTTLE_BURST_MS));
        self.refilled_ms = self.refilled_ms.max(now_ms);
    }
}

#[derive(Debug, Default)]
struct ThrottleState {
    rules: ThrottleRules,
    buckets: BTreeMap<NodeId, Bucket>,
}

/// The replication throttles of one node.
#[derive(Debug, Default)]
pub struct ReplicationThrottle {
    /// Whether the rules cover any replica. Leaders check this in every turn, without taking the lock.
    is_active: AtomicBool,
    state: Mutex<ThrottleState>,
}

impl ReplicationThrottle {
    /// Replaces the rules. Leaders apply them from their next turn or tick.
    pub fn set_rules(&self, rules: ThrottleRules) {
        let is_active = !(rules.leaders.is_empty() && rules.followers.is_empty());
        let mut state = self.state.lock();
        state.rules = rules;
        if !is_active {
            state.buckets.clear();
        }
        self.is_active.store(is_active, Ordering::Relaxed);
    }

    pub(crate) fn is_active(&self) -> bool {
        self.is_active.load(Ordering::Relaxed)
    }

    /// Whether a throttle covers the route.
    pub(crate) fn covers(&self, route: Route) -> bool {
        self.is_active() && self.state.lock().rules.rates_for(route).next().is_some()
    }

    /// Returns the maximum size of one message on a route, or `None` if no throttle covers the route.
    pub(crate) fn chunk_bytes(&self, route: Route) -> Option<u64> {
        let rate = self.state.lock().rules.rates_for(route).map(|(_, rate)| rate).min()?;
        let bytes = rate.saturating_mul(limits::THROTTLE_CHUNK_MS) / 1_000;
        Some(bytes.clamp(limits::THROTTLE_CHUNK_BYTES_MIN, limits::APPEND_MESSAGE_BYTES_MAX))
    }

    /// Whether every limit on the route allows another message now.
    pub(crate) fn has_budget(&self, route: Route, now_ms: u64) -> bool {
        let ThrottleState { rules, buckets } = &mut *self.state.lock();
        rules.rates_for(route).all(|(node, rate)| {
            let bucket = buckets.entry(node).or_insert(Bucket {
                balance: 0,
                refilled_ms: now_ms,
                held_for_repairs_until_ms: 0,
            });
            bucket.refill(rate, now_ms);
            if !route.is_move && bucket.balance <= 0 {
                // The repair asks again on its next tick, and no budget is lost within this time.
                bucket.held_for_repairs_until_ms = now_ms + limits::THROTTLE_BURST_MS;
            }
            bucket.balance > 0 && (!route.is_move || now_ms >= bucket.held_for_repairs_until_ms)
        })
    }

    /// Counts `bytes` against every limit on the route.
    pub(crate) fn charge(&self, route: Route, bytes: u64) {
        let ThrottleState { rules, buckets } = &mut *self.state.lock();
        for (node, _) in rules.rates_for(route) {
            buckets.entry(node).and_modify(|bucket| bucket.balance -= 1_000 * i128::from(bytes));
        }
    }
}
