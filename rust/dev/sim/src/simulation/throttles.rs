//! The controller commands with which an operator sets and lifts replication throttles.

use std::collections::BTreeMap;

use chronik_metadata::{
    Action, AlterConfigs, ConfigChange, ConfigOp, ConfigOpKind, ConfigResource, ConfigUpdate, MetaImage,
};
use chronik_wire::types::NodeId;

const LEADER_RATE: &str = "leader.replication.throttled.rate";
const FOLLOWER_RATE: &str = "follower.replication.throttled.rate";
const ALL_TOPICS: &str = "chronik.replication.throttled.all.topics";

pub(super) fn set_for_all_topics(bytes_per_second: u64) -> Action {
    let rate = bytes_per_second.to_string();
    alter(&[(LEADER_RATE, Some(&rate)), (FOLLOWER_RATE, Some(&rate)), (ALL_TOPICS, Some("true"))])
}

/// Stops the copying of the replicas that a topic's `follower.replication.throttled.replicas` lists.
pub(super) fn block_listed_followers() -> Action {
    alter(&[(FOLLOWER_RATE, Some("0"))])
}

pub(super) fn lift() -> Action {
    alter(&[(LEADER_RATE, None), (FOLLOWER_RATE, None), (ALL_TOPICS, None)])
}

pub(super) fn is_set(image: &MetaImage) -> bool {
    let rate = image.resolve_broker_config(FOLLOWER_RATE, NodeId(1), &BTreeMap::new());
    rate.is_some_and(|rate| rate.value.is_some())
}

fn alter(settings: &[(&str, Option<&str>)]) -> Action {
    let to_op = |(name, value): &(&str, Option<&str>)| ConfigOp {
        name: (*name).to_owned(),
        kind: if value.is_some() { ConfigOpKind::Set } else { ConfigOpKind::Delete },
        value: value.map(str::to_owned),
    };
    let change = ConfigUpdate::Incremental(settings.iter().map(to_op).collect());
    Action::AlterConfigs(AlterConfigs::new(vec![ConfigChange {
        resource: ConfigResource::Broker(None),
        change,
    }]))
}
