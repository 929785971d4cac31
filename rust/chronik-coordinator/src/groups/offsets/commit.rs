//! OffsetCommit and TxnOffsetCommit.
//!
//! Members commit with their generation or member epoch. Any client may commit to a group without members by
//! sending a negative generation. OFFSET_METADATA_TOO_LARGE fails only the partition concerned. An offset
//! committed in a transaction takes effect when the commit marker is applied.

use std::sync::Arc;

use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::group_records::OffsetCommitValue;
use chronik_wire::messages::offset_commit::{
    OffsetCommitRequestPartition, OffsetCommitResponsePartition, OffsetCommitResponseTopic,
};
use chronik_wire::messages::txn_offset_commit::{
    TxnOffsetCommitRequestPartition, TxnOffsetCommitResponsePartition, TxnOffsetCommitResponseTopic,
};
use chronik_wire::messages::{
    OffsetCommitRequest, OffsetCommitResponse, TxnOffsetCommitRequest, TxnOffsetCommitResponse,
};
use chronik_wire::types::TopicId;

use crate::coordinator::OpenTransaction;
use crate::groups::classic_groups::ClassicGroups;
use crate::groups::config::GroupsConfig;
use crate::groups::context::Context;
use crate::groups::limits;
use crate::groups::record::GroupRecord;
use crate::groups::request::{Caller, commit_error_response, txn_commit_error_response};
use crate::groups::state::GroupsState;

/// The first TxnOffsetCommit version with the errors of KIP-848 (KIP-1319).
const TXN_GROUP_ERRORS_FROM: i16 = 6;
/// The first OffsetCommit version that supports member epochs.
pub(crate) const MEMBER_EPOCH_FROM: i16 = 9;
/// The `retention_time_ms` with which old clients select the broker's retention.
const DEFAULT_RETENTION: i64 = -1;

/// One partition's offset from an OffsetCommit or TxnOffsetCommit request.
struct PartitionCommit<'a> {
    topic: &'a Arc<str>,
    topic_id: TopicId,
    partition: i32,
    offset: i64,
    leader_epoch: i32,
    metadata: Option<String>,
}

/// The identity with which a client commits offsets.
pub(crate) struct Committer<'a> {
    pub(crate) member_id: &'a str,
    pub(crate) instance_id: Option<&'a str>,
    /// The generation in a classic group, or the member epoch in a consumer or streams group.
    pub(crate) generation: i32,
    pub(crate) version: i16,
    pub(crate) transactional: bool,
}

impl Committer<'_> {
    /// Whether the client knows GROUP_ID_NOT_FOUND and STALE_MEMBER_EPOCH. Older clients get ILLEGAL_GENERATION, because
    /// they treat an unknown error as fatal.
    pub(crate) fn knows_new_group_errors(&self) -> bool {
        self.version >= if self.transactional { TXN_GROUP_ERRORS_FROM } else { MEMBER_EPOCH_FROM }
    }
}

/// Handles an OffsetCommit request.
pub(crate) fn commit(
    ctx: &mut Context<'_>,
    classics: &ClassicGroups,
    request: OffsetCommitRequest,
    caller: &Caller,
) -> OffsetCommitResponse {
    let group: Arc<str> = Arc::from(request.group_id.as_str());
    let committer = Committer {
        member_id: &request.member_id,
        instance_id: request.group_instance_id.as_deref(),
        generation: request.generation_id_or_member_epoch,
        version: caller.version,
        transactional: false,
    };
    let count = request.topics.iter().map(|topic| topic.partitions.len()).sum();
    let partitions = request.topics.iter().flat_map(|topic| {
        let id = resolve_topic_id(ctx.config, &topic.name, topic.topic_id);
        topic.partitions.iter().map(move |partition| (id, partition.partition_index))
    });
    let checked = check_commit(ctx, classics, &group, &committer, partitions)
        .and_then(|()| check_offset_count_limit(ctx.state, &group, count))
        .or_else(|error| {
            let is_full = error == ErrorCode::INVALID_COMMIT_OFFSET_SIZE;
            if is_full && only_replaces_offsets(ctx.state, &request) { Ok(()) } else { Err(error) }
        });
    if let Err(error) = checked {
        return commit_error_response(&request, error);
    }
    let expire_timestamp = match request.retention_time_ms {
        DEFAULT_RETENTION => -1,
        retention_ms => ctx.inputs.wall_ms.saturating_add(retention_ms),
    };
    if let Some(classic) = classics.get(&group) {
        classic.extend_session_on_commit(ctx, &request.member_id);
    }
    let mut response = OffsetCommitResponse::default();
    for topic in request.topics {
        let name: Arc<str> = topic.name.as_str().into();
        let topic_id = resolve_topic_id(ctx.config, &name, topic.topic_id);
        let commit_partition = |partition: OffsetCommitRequestPartition| {
            let partition_index = partition.partition_index;
            let commit = PartitionCommit {
                topic: &name,
                topic_id,
                partition: partition_index,
                offset: partition.committed_offset,
                leader_epoch: partition.committed_leader_epoch,
                metadata: partition.committed_metadata,
            };
            let error_code = write_offset(ctx, &group, commit, expire_timestamp, None);
            OffsetCommitResponsePartition { partition_index, error_code }
        };
        let partitions = topic.partitions.into_iter().map(commit_partition).collect();
        let (name, topic_id) = (topic.name, topic.topic_id);
        response.topics.push(OffsetCommitResponseTopic { name, topic_id, partitions });
    }
    response
}

/// Handles a TxnOffsetCommit request.
pub(crate) fn commit_in_transaction(
    ctx: &mut Context<'_>,
    classics: &ClassicGroups,
    request: TxnOffsetCommitRequest,
    caller: &Caller,
) -> TxnOffsetCommitResponse {
    let group: Arc<str> = Arc::from(request.group_id.as_str());
    let transaction = OpenTransaction { producer: request.producer_id, epoch: request.producer_epoch };
    let committer = Committer {
        member_id: &request.member_id,
        instance_id: request.group_instance_id.as_deref(),
        generation: request.generation_id,
        version: caller.version,
        transactional: true,
    };
    let count = request.topics.iter().map(|topic| topic.partitions.len()).sum();
    let partitions = request.topics.iter().flat_map(|topic| {
        let id = resolve_topic_id(ctx.config, &topic.name, topic.topic_id);
        topic.partitions.iter().map(move |partition| (id, partition.partition_index))
    });
    let checked = check_transaction(ctx.state, &group, transaction)
        .and_then(|()| check_commit(ctx, classics, &group, &committer, partitions))
        .and_then(|()| check_offset_count_limit(ctx.state, &group, count));
    if let Err(error) = checked {
        return txn_commit_error_response(&request, error);
    }
    let mut response = TxnOffsetCommitResponse::default();
    for topic in request.topics {
        let name: Arc<str> = topic.name.as_str().into();
        let topic_id = resolve_topic_id(ctx.config, &name, topic.topic_id);
        let commit_partition = |partition: TxnOffsetCommitRequestPartition| {
            let partition_index = partition.partition_index;
            let commit = PartitionCommit {
                topic: &name,
                topic_id,
                partition: partition_index,
                offset: partition.committed_offset,
                leader_epoch: partition.committed_leader_epoch,
                metadata: partition.committed_metadata,
            };
            let error_code = write_offset(ctx, &group, commit, -1, Some(transaction));
            TxnOffsetCommitResponsePartition { partition_index, error_code }
        };
        let partitions = topic.partitions.into_iter().map(commit_partition).collect();
        response.topics.push(TxnOffsetCommitResponseTopic {
            name: topic.name,
            topic_id: topic.topic_id,
            partitions,
        });
    }
    response
}

fn check_commit(
    ctx: &Context<'_>,
    classics: &ClassicGroups,
    group: &Arc<str>,
    committer: &Committer<'_>,
    partitions: impl Iterator<Item = (TopicId, i32)>,
) -> Result<(), ErrorCode> {
    let &Committer { member_id, instance_id, generation, transactional, .. } = committer;
    if ctx.state.share_group(group).is_some() {
        return Err(ErrorCode::GROUP_ID_NOT_FOUND);
    }
    if let Some(consumer) = ctx.state.consumer_group(group) {
        return consumer.check_commit(committer, partitions);
    }
    if let Some(streams) = ctx.state.streams_group(group) {
        return streams.check_commit(committer, partitions, &ctx.config.topics);
    }
    if let Some(classic) = classics.get(group) {
        return classic.check_offset_commit(member_id, instance_id, generation, transactional);
    }
    let exists = ctx.state.group(group).is_some();
    match generation {
        ..0 => Ok(()),
        // The group has committed offsets but no members.
        _ if exists => Err(ErrorCode::UNKNOWN_MEMBER_ID),
        _ if committer.knows_new_group_errors() => Err(ErrorCode::GROUP_ID_NOT_FOUND),
        _ => Err(ErrorCode::ILLEGAL_GENERATION),
    }
}

/// Checks the limits on offsets per group and on groups. Kafka has no such limits and no error for them, so
/// INVALID_COMMIT_OFFSET_SIZE is used as the closest match.
fn check_offset_count_limit(
    state: &GroupsState,
    group: &Arc<str>,
    partitions: usize,
) -> Result<(), ErrorCode> {
    let fits = match state.group(group) {
        Some(group) => group.offsets.len() + partitions <= limits::OFFSETS_PER_GROUP_MAX,
        None => state.group_count() < limits::GROUPS_MAX && partitions <= limits::OFFSETS_PER_GROUP_MAX,
    };
    if fits { Ok(()) } else { Err(ErrorCode::INVALID_COMMIT_OFFSET_SIZE) }
}

/// Whether the group already has an offset for every partition in the request, so that the number of offsets
/// stays the same.
fn only_replaces_offsets(state: &GroupsState, request: &OffsetCommitRequest) -> bool {
    state.group(&request.group_id).is_some_and(|group| {
        request.topics.iter().all(|topic| {
            let name: Arc<str> = topic.name.as_str().into();
            topic
                .partitions
                .iter()
                .all(|partition| group.offsets.get(&(name.clone(), partition.partition_index)).is_some())
        })
    })
}

fn check_transaction(
    state: &GroupsState,
    group: &Arc<str>,
    transaction: OpenTransaction,
) -> Result<(), ErrorCode> {
    if transaction.producer < 0 || transaction.epoch < 0 {
        return Err(ErrorCode::INVALID_PRODUCER_ID_MAPPING);
    }
    let Some(group) = state.group(group) else { return Ok(()) };
    if group.offsets.is_fenced(transaction) {
        return Err(ErrorCode::INVALID_PRODUCER_EPOCH);
    }
    let is_full = group.offsets.open_transaction_count() >= limits::OPEN_TRANSACTIONS_PER_GROUP_MAX;
    if is_full && !group.offsets.contains_transaction(transaction) {
        return Err(ErrorCode::INVALID_COMMIT_OFFSET_SIZE);
    }
    Ok(())
}

/// Returns the topic id from the request or, if it has none, the id that the topic has in the metadata image.
fn resolve_topic_id(config: &GroupsConfig, name: &str, requested: TopicId) -> TopicId {
    match requested {
        TopicId::ZERO => config.topics.topic(name).map_or(TopicId::ZERO, |topic| topic.id),
        requested => requested,
    }
}

fn write_offset(
    ctx: &mut Context<'_>,
    group: &Arc<str>,
    commit: PartitionCommit<'_>,
    expire_timestamp: i64,
    transaction: Option<OpenTransaction>,
) -> ErrorCode {
    if commit.topic.len() > limits::NAME_BYTES_MAX {
        return ErrorCode::INVALID_TOPIC_EXCEPTION;
    }
    let metadata = commit.metadata.unwrap_or_default();
    // Kafka measures the limit in UTF-16 code units. In addition, the record's string field holds at most
    // 32,767 bytes.
    let too_long = metadata.encode_utf16().count() > ctx.config.offset_metadata_bytes_max;
    if too_long || i16::try_from(metadata.len()).is_err() {
        return ErrorCode::OFFSET_METADATA_TOO_LARGE;
    }
    // Only version 1 of the record has an expiry time, and it has neither a leader epoch nor a topic id.
    let expires = expire_timestamp != -1;
    let value = OffsetCommitValue {
        offset: commit.offset,
        leader_epoch: if expires { -1 } else { commit.leader_epoch },
        metadata,
        commit_timestamp: ctx.inputs.wall_ms,
        expire_timestamp,
        topic_id: if expires || !ctx.config.stores_topic_ids { TopicId::ZERO } else { commit.topic_id },
    };
    let record = GroupRecord::Offset {
        group: group.clone(),
        topic: commit.topic.clone(),
        partition: commit.partition,
        value: Some(value),
    };
    match transaction {
        Some(transaction) => ctx.write_in_transaction(transaction, record),
        None => ctx.write(record),
    }
    ErrorCode::NONE
}
