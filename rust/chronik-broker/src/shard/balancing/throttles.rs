//! Derives this node's replication throttles from the configuration and the cluster view.
//!
//! `follower.replication.throttled.rate` limits what a node receives in total, but the senders enforce it. Each
//! takes an equal share, and counts the senders from the leaders and ISRs that all nodes announce.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use chronik_metadata::{MetaImage, Topic};
use chronik_replica::{ThrottleRules, ThrottledReplicas};
use chronik_wire::types::{NodeId, PartitionIndex};

use crate::limits;
use crate::shard::context::ShardContext;
use crate::state::config::BrokerConfig;
use crate::state::node_state::NodeState;

/// Updates the throttles whenever their inputs change, until the node stops.
pub(crate) async fn update_forever(ShardContext { node, runtime, .. }: ShardContext) {
    let (mut images, mut views) = (node.subscribe_image(), node.view.subscribe());
    loop {
        let image = Arc::clone(&images.borrow_and_update());
        views.borrow_and_update();
        let mut rules = configured_rules(&image, &node.config);
        share_follower_rates(&mut rules, &image, &node);
        let depends_on_view = !rules.followers.is_empty();
        node.replication_throttle.set_rules(rules);
        let view_changed = async {
            runtime.sleep_until(runtime.now_ms() + limits::THROTTLE_SHARE_INTERVAL_MS).await;
            views.changed().await
        };
        let changed = tokio::select! {
            biased;
            changed = images.changed() => changed,
            changed = view_changed, if depends_on_view => changed,
        };
        if changed.is_err() {
            return;
        }
    }
}

fn configured_rules(image: &MetaImage, config: &BrokerConfig) -> ThrottleRules {
    let rate = |name: &str, node: NodeId| {
        image.resolve_broker_config(name, node, &config.broker_config)?.value?.trim().parse::<u64>().ok()
    };
    let covered = |name: &str| {
        let covers_all = config.settings(image).balancing.throttles_all_topics;
        let replicas = |topic: &Topic| {
            if covers_all { Some(ThrottledReplicas::All) } else { parse_replicas(topic.configs.get(name)?) }
        };
        image.topics().filter_map(|topic| Some((topic.id, replicas(topic)?))).collect()
    };
    let follower_rate = |node: &NodeId| Some((*node, rate("follower.replication.throttled.rate", *node)?));
    let mut rules = ThrottleRules {
        leader_rate: rate("leader.replication.throttled.rate", config.node),
        follower_rates: image.brokers.keys().filter_map(follower_rate).collect(),
        ..ThrottleRules::default()
    };
    if rules.leader_rate.is_some() {
        rules.leaders = covered("leader.replication.throttled.replicas");
    }
    if !rules.follower_rates.is_empty() {
        rules.followers = covered("follower.replication.throttled.replicas");
    }
    rules
}

/// Parses `*` or a list such as `0:1,0:2`, which was validated when it was set. Returns `None` for an empty list.
fn parse_replicas(list: &str) -> Option<ThrottledReplicas> {
    let parse = |replica: &str| {
        let (partition, node) = replica.split_once(':')?;
        Some((PartitionIndex(partition.trim().parse().ok()?), NodeId(node.trim().parse().ok()?)))
    };
    match list.trim() {
        "" => None,
        "*" => Some(ThrottledReplicas::All),
        list => Some(ThrottledReplicas::Listed(list.split(',').filter_map(parse).collect())),
    }
}

/// Divides each follower rate between this node and the others that lead a throttled, lagging replica there.
fn share_follower_rates(rules: &mut ThrottleRules, image: &MetaImage, node: &NodeState) {
    let mut other_senders: BTreeMap<NodeId, BTreeSet<NodeId>> = BTreeMap::new();
    for (topic, covered) in &rules.followers {
        let Some(topic) = image.topic_by_id(*topic) else { continue };
        node.with_cluster_view(|view| {
            for (key, assignment) in topic.keyed_partitions() {
                let Some(((leader, _), known)) = view.live_leader(key).zip(view.leadership(key)) else {
                    continue;
                };
                let lagging = assignment.replicas.iter().filter(|replica| !known.isr.contains(replica));
                for &follower in lagging {
                    if leader != node.config.node && covered.contains(key.partition, follower) {
                        other_senders.entry(follower).or_default().insert(leader);
                    }
                }
            }
        });
    }
    for (follower, senders) in other_senders {
        rules
            .follower_rates
            .entry(follower)
            .and_modify(|rate| *rate = rate.div_ceil(1 + senders.len() as u64));
    }
}
