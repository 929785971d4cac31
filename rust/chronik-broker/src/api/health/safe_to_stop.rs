//! Determines whether stopping this node now would cost a partition or the metadata quorum its majority, or a
//! partition its `min.insync.replicas`.
//!
//! A group tolerates the stop if enough of its voters are on other nodes and in sync. A voter that lags does
//! not count, because writes would stall until it has caught up.

use std::collections::{BTreeMap, BTreeSet};

use chronik_metadata::removal::format_nodes_with_verb;
use chronik_wire::types::NodeId;

use super::peers::ReplicaReports;
use super::problem::{HealthProblem, count_groups};
use super::replicas::{ReplicaHealth, assigned_partitions, voting_replicas};
use crate::api::parts::BrokerParts;
use crate::limits;

/// Returns why this node must keep running, or `None` if it can be stopped.
pub(crate) async fn unsafe_to_stop_reason(broker: &BrokerParts) -> Option<HealthProblem> {
    let (node, own) = (&*broker.node, broker.node.config.node);
    let deadline_ms = broker.runtime.now_ms() + limits::HEALTH_QUERY_TIMEOUT_MS;
    if broker.controller.pass_metadata_gate(deadline_ms).await.is_err() {
        let cause = match node.disk.is_stall(node.disk.latency().ms) {
            true => "its disk has stalled, so it cannot read the metadata",
            false => "it cannot reach a majority of the metadata quorum",
        };
        return Some(format!("node {own} is not known to be safe to stop: {cause}").into());
    }
    let reports = ReplicaReports::collect(broker, own).await;
    let (mut partitions, mut has_small_groups, mut has_high_minimum) = (Vec::new(), false, false);
    let mut unhealthy: BTreeMap<NodeId, ReplicaHealth> = BTreeMap::new();
    for (key, replica) in voting_replicas(broker, assigned_partitions(&node.image(), own)).await {
        let peers = || replica.voters.iter().copied().filter(|voter| *voter != own);
        let others: Vec<ReplicaHealth> = peers().map(|peer| reports.health(node, key, peer)).collect();
        let majority = replica.voters.len() / 2 + 1;
        if falls_below(majority, &others) || falls_below(replica.min_isr, &others) {
            partitions.push(key);
            has_small_groups |= others.len() < 2;
            has_high_minimum |= !falls_below(majority, &others);
            unhealthy.extend(peers().zip(others).filter(|(_, health)| *health != ReplicaHealth::InSync));
        }
    }
    if partitions.is_empty() {
        return None;
    }
    let groups = count_groups(&partitions);
    let mut causes = describe_causes(&unhealthy, has_small_groups);
    if has_high_minimum {
        causes.push("min.insync.replicas requires more replicas than would remain".to_owned());
    }
    let loss = if has_high_minimum { "would reject writes" } else { "would have no in-sync majority" };
    let summary =
        format!("node {own} is not safe to stop: {groups} {loss}, because {}", causes.join(" and "));
    Some(HealthProblem { summary, partitions })
}

/// Whether a group needs this node's voter for `required` replicas, given the health of all its `others`. A group
/// that has too few even with this node has nothing to lose, and must not block every restart.
fn falls_below(required: usize, others: &[ReplicaHealth]) -> bool {
    let at_least = |least| others.iter().filter(|health| **health >= least).count();
    1 + at_least(ReplicaHealth::Unknown) >= required && at_least(ReplicaHealth::InSync) < required
}

fn describe_causes(unhealthy: &BTreeMap<NodeId, ReplicaHealth>, has_small_groups: bool) -> Vec<String> {
    let mut causes = Vec::new();
    for (health, state) in [
        (&[ReplicaHealth::Unreachable, ReplicaHealth::Unknown][..], "down or not responding"),
        (&[ReplicaHealth::NotVoting], "not voting"),
        (&[ReplicaHealth::Lagging], "not in sync"),
    ] {
        let nodes: BTreeSet<NodeId> =
            unhealthy.keys().copied().filter(|node| health.contains(&unhealthy[node])).collect();
        if !nodes.is_empty() {
            causes.push(format!("{} {state}", format_nodes_with_verb(&nodes)));
        }
    }
    if has_small_groups {
        causes.push("fewer than 3 voting replicas tolerate no outage".to_owned());
    }
    causes
}

#[cfg(test)]
mod tests {
    use super::ReplicaHealth::*;
    use super::*;

    fn loses_majority(others: &[ReplicaHealth]) -> bool {
        falls_below(others.len().div_ceil(2) + 1, others)
    }

    #[test]
    fn only_in_sync_voters_replace_this_node() {
        for others in
            [&[][..], &[InSync], &[InSync, Lagging], &[Lagging, Unreachable], &[InSync, InSync, NotVoting]]
        {
            assert!(loses_majority(others), "{others:?}");
        }
        assert!(loses_majority(&[Unknown, Unreachable]));
        assert!(!loses_majority(&[InSync, InSync]));
        assert!(!loses_majority(&[InSync, InSync, InSync, Unreachable]));
    }

    #[test]
    fn an_offline_group_has_no_majority_to_lose() {
        assert!(!loses_majority(&[Unreachable]));
        assert!(!loses_majority(&[NotVoting, Unreachable]));
    }
}
