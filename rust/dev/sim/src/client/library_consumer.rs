//! A consumer that reacts as one of the [libraries](super::libraries) does. It fetches from the cached leader or from a
//! preferred read replica (KIP-392), and moves only when its library would. The libraries also refresh their metadata
//! every five minutes, which is longer than a schedule.

use std::rc::Rc;

use chronik_history::{EARLIEST, Isolation};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::types::NodeId;

use super::libraries::{FetchReaction, Library};
use super::reads::FetchOptions;
use super::route::Route;
use super::{Client, TopicPartition};
use crate::finding::Fact;

/// The `max_wait_ms` of all three libraries.
const WAIT_MS: u64 = 500;
/// Mean time between two rebalances, in which a group's leader computes an assignment from fresh metadata, in microseconds.
const REBALANCE_INTERVAL_US: u64 = 20_000_000;
/// The time for which a node may keep a consumer with errors while another node acknowledges writes, in microseconds.
const STUCK_US_MAX: u64 = 8_000_000;

struct LibraryConsumer {
    client: Client,
    library: &'static Library,
    rack: String,
    route: Route,
    preferred: Option<NodeId>,
    position: Option<i64>,
    /// The node whose latest responses were errors that did not move the consumer, and the time of the first one.
    failing: Option<(NodeId, u64)>,
}

/// Reads one random partition from its log start offset until the workload closes.
pub(super) async fn consume(client: Client, partitions: Rc<[TopicPartition]>) {
    let Some(partition) = client.random.pick(&partitions).cloned() else { return };
    let rack =
        if client.random.chance(400) { format!("rack-{}", client.random_node().0) } else { String::new() };
    let (library, route) = (client.draw_library(), Route::new(partition));
    let mut consumer =
        LibraryConsumer { client, library, rack, route, preferred: None, position: None, failing: None };
    let mut rebalance_us = 0;
    while !consumer.client.is_closing() {
        let now_us = consumer.client.workload.env.now_us();
        let is_rebalancing = now_us >= rebalance_us;
        if is_rebalancing {
            rebalance_us = now_us + consumer.client.random.exponential(REBALANCE_INTERVAL_US);
        }
        consumer.refresh(is_rebalancing).await;
        if consumer.poll().await {
            consumer.client.pause_between_requests().await;
        } else {
            consumer.client.back_off().await;
        }
    }
}

impl LibraryConsumer {
    /// Refreshes stale metadata, and reports a response after which a group would not assign the partition.
    async fn refresh(&mut self, is_rebalancing: bool) {
        let (library, earlier_leader) = (self.library, self.route.leader);
        self.route.is_stale |= is_rebalancing;
        let is_refreshed = self.route.is_stale;
        if let Err((code, node)) = self.route.refresh(&self.client, library.forgets_partitions).await
            && (library.forgets_partitions || is_rebalancing)
        {
            let text = format!(
                "node {node} returned {code} and no partitions for the topic of {}, so a group of {} assigns none",
                self.route.partition.key, library.name
            );
            self.client.report("lost-partitions", vec![Fact::Error(code)], &text);
        }
        self.preferred = self.preferred.filter(|node| {
            self.route.leader == earlier_leader && (!is_refreshed || self.route.online.contains(node))
        });
    }

    /// Sends one request. Returns whether it succeeded.
    async fn poll(&mut self) -> bool {
        let (client, partition) = (&self.client, &self.route.partition);
        let Some(node) = self.preferred.or(self.route.leader) else { return false };
        let Some(offset) = self.position else {
            self.position = client.list_offset(partition, node, EARLIEST).await;
            self.position.into_iter().for_each(|start| client.record_position(partition, start));
            self.route.is_stale |= self.position.is_none();
            return self.position.is_some();
        };
        let options = FetchOptions {
            wait_ms: WAIT_MS,
            rack: &self.rack,
            isolation: Isolation::ReadUncommitted,
            version: self.library.fetch_version,
        };
        match client.fetch_with_options(partition, node, offset, options).await {
            Ok(fetched) => {
                (self.position, self.failing) = (Some(fetched.next), None);
                self.preferred = fetched.preferred.or(self.preferred);
                true
            }
            Err(code) => {
                self.handle_error(node, code);
                false
            }
        }
    }

    fn handle_error(&mut self, node: NodeId, code: ErrorCode) {
        let reaction = self.library.on_fetch_error(code);
        match reaction {
            FetchReaction::Retry => {}
            FetchReaction::Refresh => self.route.is_stale = true,
            FetchReaction::ReturnToLeader => self.preferred = None,
            FetchReaction::RefreshAndReturn => (self.route.is_stale, self.preferred) = (true, None),
            FetchReaction::Reset => (self.position, self.preferred) = (None, None),
            FetchReaction::Fail => {
                let (name, key) = (self.library.name, &self.route.partition.key);
                let text = format!("{name} passes {code} from a fetch of {key} to the application");
                self.client.report("fatal-error", vec![Fact::Error(code)], &text);
                self.route.is_stale = true;
            }
        }
        let stays = self.preferred.is_some() || (!self.route.is_stale && self.route.leader == Some(node));
        // A node cannot move a consumer that it does not respond to, or that knows no other address.
        if stays && code != ErrorCode::NETWORK_EXCEPTION && !self.client.is_pinned {
            self.check_progress(node, code);
        } else {
            self.failing = None;
        }
    }

    /// Reports a node that keeps the consumer from reading although the partition works elsewhere.
    fn check_progress(&mut self, node: NodeId, code: ErrorCode) {
        let (workload, partition) = (&self.client.workload, &self.route.partition);
        self.failing.take_if(|(failing, _)| *failing != node);
        let (_, since_us) = *self.failing.get_or_insert((node, workload.env.now_us()));
        let Some(writes) = workload.observations.latest_leader(partition) else { return };
        let stuck_us = writes.until_us.saturating_sub(writes.since_us.max(since_us));
        if writes.node == node || stuck_us <= workload.observations.on_slowest_clock(STUCK_US_MAX) {
            return;
        }
        let place = if self.preferred.is_some() { Fact::AtPreferredReplica } else { Fact::AtFormerLeader };
        let text = format!(
            "{} stays at node {node} after {code}, although node {} has acknowledged writes to {} for {} ms",
            self.library.name,
            writes.node,
            partition.key,
            stuck_us / 1_000
        );
        self.client.report("stuck-consumer", vec![place, Fact::Error(code)], &text);
        (self.route.is_stale, self.preferred, self.failing) = (true, None, None);
    }
}
