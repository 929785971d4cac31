//! Copiers run an exactly-once consume-transform-produce loop. Each is a group member that reads records, and
//! writes a copy of each record in the same transaction as its offset commit. Every record must be copied
//! exactly once, whatever happens to the copiers and their coordinators.

use std::collections::BTreeMap;
use std::rc::Rc;

use chronik_history::{Call, EARLIEST, Isolation, Operation, Text, TxnOffsetCommitArgs};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::add_offsets_to_txn::AddOffsetsToTxnRequest;
use chronik_wire::types::NodeId;

use super::group_requests::build_txn_offset_commit_request;
use super::members::{
    AssignmentStatus, GroupMember, commit_status, fetch_committed_offset, history_error_code, is_fenced,
};
use super::transactions::{ProducerIdentity, StepOutcome, TransactionalProducer, is_non_retriable};
use super::{Client, TopicPartition, Workload};
use crate::random::Random;

/// The output topic of the copiers.
pub(super) const COPIES_TOPIC: &str = "copies";
/// Number of partitions of the output topic.
pub(super) const COPIES_PARTITIONS: i32 = 2;
/// The consumer group of the copiers.
pub(crate) const COPIERS_GROUP: &str = "copiers";

const ADD_OFFSETS_VERSION: i16 = 3;
/// The TxnOffsetCommit versions for a producer that sends AddOffsetsToTxn first, and for one that leaves that
/// to the broker (KIP-890).
const COMMIT_VERSIONS: (i16, i16) = (3, 5);
/// Maximum time for which a copier stalls inside a transaction, in microseconds. It exceeds the session
/// timeout.
const STALL_US_MAX: u64 = 3_000_000;
/// Maximum number of records copied in one transaction.
const RECORDS_MAX: usize = 8;

fn value_of_copy(partition: &TopicPartition, offset: i64) -> Text {
    Text::from(format!("copy:{}:{offset}", partition.key))
}

/// Copies the records of the partitions assigned to `member` until the workload closes. Each copier has its
/// own transactional ID.
pub(super) async fn run_copier(
    mut member: GroupMember,
    mut producer: TransactionalProducer,
    outputs: Vec<TopicPartition>,
) {
    while !producer.client.is_closing() {
        let Some(mut identity) = producer.init_producer_id().await else {
            producer.client.back_off().await;
            continue;
        };
        let mut positions: BTreeMap<Text, i64> = BTreeMap::new();
        let mut can_continue = true;
        while can_continue && !producer.client.is_closing() {
            match member.join_or_heartbeat().await {
                AssignmentStatus::Unchanged => {}
                AssignmentStatus::Changed => positions.clear(),
                AssignmentStatus::Lost => {
                    positions.clear();
                    member.client.back_off().await;
                    continue;
                }
            }
            if let Some(partition) = member.client.random.pick(member.owned_partitions()).cloned() {
                can_continue = copy_batch(
                    &mut member,
                    &mut producer,
                    &mut identity,
                    &partition,
                    &outputs,
                    &mut positions,
                )
                .await;
            }
            if member.client.random.chance(15) {
                member.discard_membership();
            }
            member.client.pause_between_requests().await;
        }
    }
    member.leave().await;
}

/// Copies the next records of a partition in one transaction. Returns false if the producer must be
/// initialized again, in which case the cached positions are no longer valid.
async fn copy_batch(
    member: &mut GroupMember,
    producer: &mut TransactionalProducer,
    identity: &mut ProducerIdentity,
    partition: &TopicPartition,
    outputs: &[TopicPartition],
    positions: &mut BTreeMap<Text, i64>,
) -> bool {
    let position = match positions.get(&partition.key) {
        Some(position) => *position,
        None => match member.query_committed_offset(partition, true).await {
            None => return true,
            Some(..0) => {
                match member.client.list_offset(partition, member.client.random_node(), EARLIEST).await {
                    Some(start) => start,
                    None => return true,
                }
            }
            Some(committed) => committed,
        },
    };
    let node = member.client.random_node();
    let fetched =
        member.client.fetch_with_isolation(partition, node, position, 0, "", Isolation::ReadCommitted).await;
    let Ok(fetched) = fetched else { return true };
    let records = fetched.records.get(..fetched.records.len().min(RECORDS_MAX)).unwrap_or_default();
    let next = match records.last() {
        Some(last) if records.len() < fetched.records.len() => last.offset + 1,
        _ => fetched.next,
    };
    positions.insert(partition.key.clone(), position);
    let Some(output) = outputs.get(partition.index as usize % outputs.len().max(1)) else { return false };
    if records.is_empty() {
        return true;
    }
    let values: Vec<Text> = records.iter().map(|record| value_of_copy(partition, record.offset)).collect();
    let name = producer.begin_transaction();
    if let StepOutcome::Failed = producer.write_values(identity, &name, output, values, &mut Vec::new()).await
    {
        return false;
    }
    if let StepOutcome::Failed =
        commit_offset_in_transaction(member, producer, identity, &name, partition, next).await
    {
        producer.end_transaction(identity, &name, false).await;
        return false;
    }
    if member.client.random.chance(60) {
        let for_us = member.client.random.below(STALL_US_MAX);
        member.client.sleep(for_us).await;
    }
    if !member.client.is_closing() && !member.client.workload.plan.steady && member.client.random.chance(50) {
        return false;
    }
    let should_commit = member.client.random.chance(850);
    if !producer.end_transaction(identity, &name, should_commit).await {
        return false;
    }
    if should_commit {
        member.client.workload.observations.record_rare_path("records_copied");
        positions.insert(partition.key.clone(), next);
    }
    true
}

/// Commits the group's offset as part of the transaction, with TxnOffsetCommit.
async fn commit_offset_in_transaction(
    member: &mut GroupMember,
    producer: &mut TransactionalProducer,
    identity: &ProducerIdentity,
    name: &Text,
    topic_partition: &TopicPartition,
    offset: i64,
) -> StepOutcome {
    if !producer.uses_transaction_v2
        && let StepOutcome::Failed = add_offsets_to_transaction(member, producer, identity).await
    {
        return StepOutcome::Failed;
    }
    let version = if producer.uses_transaction_v2 { COMMIT_VERSIONS.1 } else { COMMIT_VERSIONS.0 };
    let identity_in_group = member.identity().clone();
    let producer_fields = (&*producer.transactional_id, identity.id, identity.epoch);
    let request =
        build_txn_offset_commit_request(producer_fields, &identity_in_group, topic_partition, offset);
    for _ in 0..producer.attempts_max() {
        let node = member.find_coordinator().await;
        let args = TxnOffsetCommitArgs {
            transaction: name.clone(),
            group: Text::from(&*identity_in_group.group),
            generation: identity_in_group.generation,
            offset,
            bound_ms: None,
        };
        let pending = member.client.record_invocation(
            node,
            &topic_partition.key,
            Operation::TxnOffsetCommit(Call::new(args)),
        );
        let response = member.client.send_request(node, false, version, &request).await.ok();
        let code = response
            .and_then(|response| response.topics.into_iter().next()?.partitions.into_iter().next())
            .map_or(ErrorCode::NETWORK_EXCEPTION, |partition| partition.error_code);
        member.client.record_completion(&pending, history_error_code(code), commit_status(code), |_| ());
        member.handle_error(code);
        if code.is_none() {
            return StepOutcome::Done;
        }
        if is_fenced(code) {
            member.client.workload.observations.record_rare_path("positions_fenced");
        }
        if is_fenced(code) || code == ErrorCode::REBALANCE_IN_PROGRESS || is_non_retriable(code) {
            return StepOutcome::Failed;
        }
        member.client.back_off().await;
    }
    StepOutcome::Failed
}

/// Adds the group to the transaction with AddOffsetsToTxn.
async fn add_offsets_to_transaction(
    member: &GroupMember,
    producer: &mut TransactionalProducer,
    identity: &ProducerIdentity,
) -> StepOutcome {
    let request = AddOffsetsToTxnRequest {
        transactional_id: producer.transactional_id.to_string(),
        producer_id: identity.id,
        producer_epoch: identity.epoch,
        group_id: member.identity().group.clone(),
    };
    for _ in 0..producer.attempts_max() {
        let node = producer.find_coordinator().await;
        let response = producer.client.send_request(node, false, ADD_OFFSETS_VERSION, &request).await.ok();
        let code = response.map_or(ErrorCode::NETWORK_EXCEPTION, |response| response.error_code);
        if code.is_none() {
            return StepOutcome::Done;
        }
        if is_non_retriable(code) {
            return StepOutcome::Failed;
        }
        producer.handle_error(code);
        producer.client.back_off().await;
    }
    StepOutcome::Failed
}

/// Reports every duplicate copy, and every record below the group's committed offset that has no copy. Call
/// this only if retention and DeleteRecords cannot have removed any records.
pub(crate) async fn check_copies(
    workload: Rc<Workload>,
    replicas: Vec<(TopicPartition, Vec<NodeId>)>,
    random: Random,
) {
    let client = Client::new(&workload, "auditor-of-copies", None, random);
    let first_replicas = |copies: bool| {
        let of_kind =
            replicas.iter().filter(move |(partition, _)| (&*partition.topic == COPIES_TOPIC) == copies);
        of_kind.filter_map(|(partition, nodes)| Some((partition, *nodes.first()?)))
    };
    let mut copies: BTreeMap<Text, u64> = BTreeMap::new();
    for (partition, node) in first_replicas(true) {
        for (_, value) in read_committed_records(&client, partition, node).await {
            *copies.entry(value).or_default() += 1;
        }
    }
    for (copy, times) in copies.iter().filter(|(_, times)| **times > 1) {
        client.report_violation(&format!("{copy} was written {times} times"));
    }
    for (partition, node) in first_replicas(false) {
        let position = loop {
            match fetch_committed_offset(&client, COPIERS_GROUP, partition, (node, true), true).await {
                Ok(position) => break position,
                Err(_) => client.back_off().await,
            }
        };
        for (offset, _) in read_committed_records(&client, partition, node).await {
            if offset < position && !copies.contains_key(&value_of_copy(partition, offset)) {
                client.report_violation(&format!(
                    "record {offset} of {} was not copied, although the committed offset is {position}",
                    partition.key
                ));
            }
        }
    }
}

/// Returns the offsets and values of all committed records of a partition at `node`. Waits for open
/// transactions to end.
async fn read_committed_records(
    client: &Client,
    partition: &TopicPartition,
    node: NodeId,
) -> Vec<(i64, Text)> {
    let mut records = Vec::new();
    let mut position = loop {
        match client.list_offset(partition, node, EARLIEST).await {
            Some(start) => break start,
            None => client.back_off().await,
        }
    };
    loop {
        match client.fetch_with_isolation(partition, node, position, 0, "", Isolation::ReadCommitted).await {
            Ok(fetched) => {
                let is_blocked = fetched.next == position;
                position = fetched.next;
                records.extend(fetched.records.into_iter().map(|record| (record.offset, record.value)));
                if position >= fetched.high_watermark {
                    return records;
                }
                if is_blocked {
                    // An abandoned transaction holds back the last stable offset until it times out.
                    client.back_off().await;
                }
            }
            Err(_) => client.back_off().await,
        }
    }
}
