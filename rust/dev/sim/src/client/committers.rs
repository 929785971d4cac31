//! A consumer that commits asynchronously: its commits and heartbeats share one connection, and it sends them without
//! waiting for earlier responses.
//!
//! The history checker lets a commit with an unknown outcome take effect at any later time. This client is alone in its
//! group and commits ever higher offsets, so it can be stricter: the stored offset is never below an acknowledged one (P8).

use std::rc::Rc;

use chronik_history::Rule;
use chronik_wire::error_code::ErrorCode;

use super::join_all::join_all;
use super::members::GroupMember;
use super::{Client, TopicPartition};

/// The default session timeout of Kafka's consumers, in milliseconds. The member outlives most faults with it.
const SESSION_TIMEOUT_MS: i32 = 45_000;
/// Maximum number of requests in flight.
const BURST_MAX: u64 = 5;

pub(super) async fn commit_asynchronously(client: Client, partition: TopicPartition) {
    let group = format!("group-of-{}", client.name);
    let mut member = GroupMember::new(client, &group, false, Rc::from([partition.clone()]));
    member.session_timeout_ms = SESSION_TIMEOUT_MS;
    let (mut sent, mut acknowledged) = (0, -1);
    while !member.client.is_closing() {
        if member.owned_partitions().is_empty() {
            member.join_or_heartbeat().await;
        } else {
            acknowledged = send_burst(&mut member, &partition, &mut sent).await.max(acknowledged);
        }
        member.client.pause_between_requests().await;
        if let Some(stored) = member.query_committed_offset(&partition, false).await
            && stored < acknowledged
        {
            let Client { name, workload, is_pinned, .. } = &member.client;
            let address = if *is_pinned { "pinned" } else { "normal" };
            let (env, at_ms) = (&workload.env, workload.env.now_us() / 1_000);
            let text = format!(
                "{name} at {address} addresses: at {at_ms} ms, the committed offset went back \
                 from {acknowledged} to {stored}"
            );
            return env.findings.report(Rule::OffsetRegress.name(), text);
        }
    }
    member.leave().await;
}

/// Pipelines commits of the offsets after `sent`, and heartbeats. Returns the highest acknowledged offset, or -1.
async fn send_burst(member: &mut GroupMember, partition: &TopicPartition, sent: &mut i64) -> i64 {
    let node = member.find_coordinator().await;
    let (sender, random) = (&*member, &member.client.random);
    let mut requests = Vec::new();
    for _ in 0..random.between(1, BURST_MAX) {
        *sent += 1;
        let (offset, is_heartbeat) = (*sent, random.chance(250));
        requests.push(Box::pin(async move {
            if is_heartbeat {
                return (sender.send_heartbeat(node).await, -1);
            }
            (sender.send_commit(node, partition, offset).await, offset)
        }));
    }
    let results = join_all(&mut requests).await;
    drop(requests);
    results.iter().for_each(|(code, _)| member.handle_error(*code));
    let acknowledged = results.iter().rfind(|(code, offset)| *code == ErrorCode::NONE && *offset >= 0);
    acknowledged.map_or(-1, |(_, offset)| *offset)
}
