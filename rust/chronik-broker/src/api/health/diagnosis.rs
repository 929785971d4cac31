//! What this node reports to `cluster describe` and `repair`: its problems, and the state of each of its replicas.
//!
//! It reads only local state, so it also works without a controller.

use std::collections::BTreeSet;

use chronik_log::SetAsideReason;
use chronik_metadata::Assignment;
use chronik_replica::{Host, ReachedLimits, Replica, ReplicaError};
use chronik_wire::messages::describe_log_dirs::{Finding, METADATA_TOPIC, ReplicaReport};
use chronik_wire::types::PartitionKey;
use futures_util::future::join_all;

use super::replicas::assigned_partitions;
use super::{readiness, readmission};
use crate::api::inspection::ReplicaSummary;
use crate::api::parts::BrokerParts;
use crate::state::config::LEVEL_RISE_DELAY;
use crate::state::node_state::NodeState;

/// Returns the problems that this node knows. They include the values of settings only if `may_see_settings`.
pub(crate) fn findings(broker: &BrokerParts, may_see_settings: bool) -> Vec<Finding> {
    let node = &*broker.node;
    let (id, image, mut findings) = (node.config.node.0, node.image(), Vec::new());
    let mut add = |kind: &str, node, cause| findings.push(Finding { kind: kind.to_owned(), node, cause });
    if let Some(cause) = write_failure(broker) {
        add(Finding::FULL_DISK, id, cause);
    }
    if let Some(latency) = Some(node.disk.latency()).filter(|latency| node.disk.is_stall(latency.ms)) {
        add(Finding::STALLED_DISK, id, format!("node {id} has a stalled disk: {latency}"));
    }
    for (kind, problem) in node.readiness.io_problems() {
        add(kind, id, format!("node {id} {problem}"));
    }
    if node.clock.deviates() {
        let seconds = node.clock.deviation_ms() / 1_000;
        let direction = if seconds > 0 { "ahead of" } else { "behind" };
        add(
            Finding::CLOCK_DEVIATION,
            id,
            format!("the clock of node {id} is {} s {direction} the others", seconds.abs()),
        );
    }
    if node.membership.is_recovering_from_rollback() {
        let cause = format!(
            "node {id} runs on an older copy of its disk or metadata log, so its replicas do not all vote yet"
        );
        add(Finding::DISK_ROLLBACK, id, cause);
    } else if node.membership.has_stopped_uncleanly() {
        add(
            Finding::UNCLEAN_STOP,
            id,
            format!("node {id} did not stop cleanly, so its replicas do not all vote yet"),
        );
    }
    if let Some(reason) = readiness::not_serving_reason(node) {
        add(Finding::NOT_SERVING, id, reason);
        // The remaining findings need current metadata.
        return findings;
    }
    if let Some(delay_ms) = node.config.level_rise_delay_ms().filter(|_| node.membership.holds_level()) {
        let level = node.membership.active_level();
        let end =
            if delay_ms < 0 { "" } else { ", and allows the rise that long after all nodes are upgraded" };
        let cause =
            format!("node {id} holds the cluster at level {level} with {LEVEL_RISE_DELAY}={delay_ms}{end}");
        add(Finding::LEVEL_HELD, id, cause);
    }
    // Such a node may receive no metadata, and then cannot report this itself.
    for other in readmission::waiting_nodes(&image) {
        let cause = format!("node {other} has no vote: its disk has changed and has not been readmitted");
        add(Finding::NEEDS_READMISSION, other.0, cause);
    }
    let assignments = image.topics().flat_map(|topic| &topic.partitions);
    let vacated: BTreeSet<_> = assignments.flat_map(Assignment::vacancies).collect();
    for former in vacated.into_iter().filter(|former| !image.brokers.contains_key(former)) {
        add(Finding::MISSING_REPLICAS, former.0, format!("node {former} is no longer a member"));
    }
    for disagreement in image.policy.disagreements() {
        let mut cause = format!("the nodes disagree on {}", disagreement.setting);
        if may_see_settings {
            let values: Vec<_> =
                disagreement.values.iter().map(|(node, value)| format!("node {node} has {value}")).collect();
            let applied = disagreement.applied.as_deref().unwrap_or("each node's own value");
            cause += &format!(": {}; {applied} applies", values.join(", "));
        }
        add(Finding::SETTING_DISAGREEMENT, -1, cause);
    }
    findings
}

/// Returns why the node cannot write records, if it cannot.
pub(crate) fn write_failure(broker: &BrokerParts) -> Option<String> {
    let (node, id) = (&*broker.node, broker.node.config.node);
    let mut host = broker.hosts.own_host().borrow_mut();
    host.check_disk(broker.runtime.now_ms());
    if host.is_disk_full() {
        return Some(format!(
            "node {id} has a full disk, and rejects produce requests{}",
            set_aside_remedy(node)
        ));
    }
    let error = node.disk.failed_write(broker.runtime.now_ms())?;
    Some(format!(
        "node {id} cannot write to its disk: {error}; check the free space, the free inodes (`df -i`), the quota \
         and the limit on open files"
    ))
}

/// Returns the end of a finding about disk space, with its remedy. It is empty unless the node has set data aside.
fn set_aside_remedy(node: &NodeState) -> String {
    match SetAsideReason::ALL.iter().map(|reason| node.set_aside.totals(*reason).1).sum::<u64>() {
        0 => String::new(),
        bytes => format!(
            ", and {} MiB are set aside; add space, or delete them on node {} with `chronik-server set-aside \
             --remove all --force`",
            bytes.div_ceil(1 << 20),
            node.config.node
        ),
    }
}

/// Returns the conditions under which this node rejects or delays work although its replicas are intact.
pub(crate) fn rejections(broker: &BrokerParts, replicas: &[ReplicaSummary]) -> Vec<Finding> {
    let (node, id, image) = (&*broker.node, broker.node.config.node.0, broker.node.image());
    let finding = |kind: &str, cause| Finding { kind: kind.to_owned(), node: id, cause };
    let limits = node.config.reached_limits.lasting(broker.runtime.now_ms()).into_iter();
    let mut findings: Vec<_> = limits
        .map(|(limit, message)| {
            let more =
                if limit == ReachedLimits::COPY_SPACE { set_aside_remedy(node) } else { String::new() };
            let message =
                if more.is_empty() { &*message } else { message.split(';').next().unwrap_or_default() };
            finding(
                Finding::LIMIT_REACHED,
                format!("node {id} has reached the limit {limit}: {message}{more}"),
            )
        })
        .collect();
    let mut below =
        replicas.iter().filter(|replica| replica.isr_size(node).is_some_and(|size| size < replica.min_isr));
    if let Some(ReplicaSummary { key, .. }) = below.next() {
        let topic = image.topic_by_id(key.topic).map_or("", |topic| &topic.name);
        let others = Some(below.count()).filter(|count| *count > 0).map(|count| format!(" and {count} more"));
        let cause = format!(
            "node {id} rejects writes with acks=all to {topic}/{}{}, because the ISR is below min.insync.replicas",
            key.partition,
            others.unwrap_or_default()
        );
        findings.push(finding(Finding::BELOW_MIN_ISR, cause));
    }
    findings
}

pub(crate) async fn replica_reports(broker: &BrokerParts) -> Vec<ReplicaReport> {
    let (node, image) = (&*broker.node, &broker.node.image());
    let keys = assigned_partitions(image, node.config.node);
    let reports = keys.iter().map(|&key| async move {
        let member = image.assignment(key).and_then(|assignment| assignment.member(node.config.node));
        let generation = member.map(|member| member.generation);
        ReplicaReport {
            topic: image.topic_by_id(key.topic).map_or(METADATA_TOPIC, |topic| &topic.name).to_owned(),
            partition: key.partition.0,
            is_corrupt: node.scrub.has_finding(key) || node.replicas.is_corrupt(key),
            ..broker
                .hosts
                .run_on_host(key, move |host| inspect(host, key, generation))
                .await
                .unwrap_or_default()
        }
    });
    join_all(reports).await
}

/// `generation` is the assigned one. A replica of another generation is about to be replaced.
fn inspect(host: &Host, key: PartitionKey, generation: Option<u32>) -> ReplicaReport {
    let stopped =
        |stop_reason| ReplicaReport { state: ReplicaReport::STOPPED, stop_reason, ..Default::default() };
    let is_assigned =
        |replica: &&Replica| generation.is_none_or(|assigned| assigned == replica.member_id().generation);
    let Some(replica) = host.replica(key).filter(is_assigned) else {
        return match host.view(key) {
            Err(ReplicaError::Stopped { reason, .. }) => stopped(reason),
            _ => ReplicaReport { state: ReplicaReport::OPENING, ..Default::default() },
        };
    };
    let Some(voting) = host.voting_state(key) else {
        return stopped(replica.stop_reason().unwrap_or_default().to_owned());
    };
    let (log, voters) = (replica.log(), replica.membership().voters);
    let state = match voters.contains(&replica.member_id()) {
        true if voting.can_vote => ReplicaReport::VOTING,
        true if voting.is_only_suspended => ReplicaReport::SUSPENDED,
        _ => ReplicaReport::NOT_VOTING,
    };
    ReplicaReport {
        state,
        voters: voters.iter().map(|voter| voter.node.0).collect(),
        last_term: log.term(log.last_index()).map_or(0, |term| term.0 as i64),
        last_index: log.last_index().0 as i64,
        ..Default::default()
    }
}
