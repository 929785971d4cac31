//! The operations that a history can contain. These types define the `op`, `args` and `result` fields of the
//! JSON schema.

use serde::{Deserialize, Serialize};

use crate::text::Text;

/// The arguments and the result of one operation.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Call<A, R> {
    /// The content of the request.
    pub args: A,
    /// The content of the response, or `None` if there was no response or it had no content.
    pub result: Option<R>,
}

impl<A, R> Call<A, R> {
    /// Creates a call that has no result yet.
    pub fn new(args: A) -> Self {
        Self { args, result: None }
    }
}

/// One operation. The description of each variant begins with its `op` name in JSON.
#[derive(Debug, Clone, PartialEq)]
pub enum Operation {
    /// `send`: one batch of records, which must be stored atomically.
    Send(Call<SendArgs, SendResult>),
    /// `fetch`: one partition of a Fetch request, or one poll of a consumer.
    Fetch(Call<FetchArgs, FetchResult>),
    /// `list`: ListOffsets.
    List(Call<ListArgs, ListResult>),
    /// `epoch_end`: OffsetForLeaderEpoch.
    EpochEnd(Call<EpochEndArgs, EpochEndResult>),
    /// `create`: one topic of a CreateTopics request.
    Create(Call<CreateArgs, CreateResult>),
    /// `delete`: one topic of a DeleteTopics request.
    Delete(Call<DeleteArgs, NoFields>),
    /// `meta`: the topics that a Metadata response lists.
    Meta(Call<MetaArgs, MetaResult>),
    /// `init`: InitProducerId.
    Init(Call<InitArgs, InitResult>),
    /// `begin`: the client begins a transaction. No request is sent.
    Begin(Call<BeginArgs, NoFields>),
    /// `end`: EndTxn.
    End(Call<EndArgs, NoFields>),
    /// `txn_offset_commit`: TxnOffsetCommit of one partition.
    TxnOffsetCommit(Call<TxnOffsetCommitArgs, NoFields>),
    /// `join`: a group member is assigned a partition, by SyncGroup or by ConsumerGroupHeartbeat.
    Join(Call<JoinArgs, JoinResult>),
    /// `commit`: OffsetCommit of one partition.
    Commit(Call<CommitArgs, NoFields>),
    /// `offset_fetch`: OffsetFetch of one partition.
    OffsetFetch(Call<OffsetFetchArgs, OffsetFetchResult>),
    /// `assign`: the client starts or stops reading the partition. From the given position on, each of its
    /// fetches must continue where the previous one ended.
    Assign(Call<AssignArgs, NoFields>),
    /// `fault`: a fault was injected into the cluster between the event's invocation and its return.
    Fault(Call<FaultArgs, NoFields>),
    /// `phase`: a new phase of the test run begins.
    Phase(Call<PhaseArgs, NoFields>),
    /// `dump`: the committed log of one replica, read directly instead of through the Kafka protocol.
    Dump(Call<NoFields, DumpResult>),
    /// `state`: a hash of one replica's state.
    State(Call<NoFields, StateResult>),
}

impl Operation {
    /// Returns the operation's `op` name in JSON.
    pub fn name(&self) -> &'static str {
        match self {
            Self::Send(_) => "send",
            Self::Fetch(_) => "fetch",
            Self::List(_) => "list",
            Self::EpochEnd(_) => "epoch_end",
            Self::Create(_) => "create",
            Self::Delete(_) => "delete",
            Self::Meta(_) => "meta",
            Self::Init(_) => "init",
            Self::Begin(_) => "begin",
            Self::End(_) => "end",
            Self::TxnOffsetCommit(_) => "txn_offset_commit",
            Self::Join(_) => "join",
            Self::Commit(_) => "commit",
            Self::OffsetFetch(_) => "offset_fetch",
            Self::Assign(_) => "assign",
            Self::Fault(_) => "fault",
            Self::Phase(_) => "phase",
            Self::Dump(_) => "dump",
            Self::State(_) => "state",
        }
    }

    /// Sets the result to `None`.
    pub(crate) fn discard_result(&mut self) {
        match self {
            Self::Send(call) => call.result = None,
            Self::Fetch(call) => call.result = None,
            Self::List(call) => call.result = None,
            Self::EpochEnd(call) => call.result = None,
            Self::Create(call) => call.result = None,
            Self::Meta(call) => call.result = None,
            Self::Init(call) => call.result = None,
            Self::Join(call) => call.result = None,
            Self::OffsetFetch(call) => call.result = None,
            Self::Dump(call) => call.result = None,
            Self::State(call) => call.result = None,
            Self::Delete(call) => call.result = None,
            Self::Begin(call) => call.result = None,
            Self::End(call) => call.result = None,
            Self::TxnOffsetCommit(call) => call.result = None,
            Self::Commit(call) => call.result = None,
            Self::Assign(call) => call.result = None,
            Self::Fault(call) => call.result = None,
            Self::Phase(call) => call.result = None,
        }
    }

    /// Returns the maximum allowed response time, or `None` if the response time is not checked.
    pub fn latency_bound_ms(&self) -> Option<u64> {
        match self {
            Self::Send(call) => call.args.bound_ms,
            Self::Fetch(call) => call.args.bound_ms,
            Self::List(call) => call.args.bound_ms,
            Self::EpochEnd(call) => call.args.bound_ms,
            Self::Create(call) => call.args.bound_ms,
            Self::Delete(call) => call.args.bound_ms,
            Self::Meta(call) => call.args.bound_ms,
            Self::Init(call) => call.args.bound_ms,
            Self::End(call) => call.args.bound_ms,
            Self::TxnOffsetCommit(call) => call.args.bound_ms,
            Self::Join(call) => call.args.bound_ms,
            Self::Commit(call) => call.args.bound_ms,
            Self::OffsetFetch(call) => call.args.bound_ms,
            Self::Begin(_)
            | Self::Assign(_)
            | Self::Fault(_)
            | Self::Phase(_)
            | Self::Dump(_)
            | Self::State(_) => None,
        }
    }
}

/// An empty JSON object, for operations without arguments or without a result.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NoFields {}

/// The isolation level of a read, as in Kafka's `isolation.level`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Isolation {
    /// All records below the high watermark.
    #[default]
    ReadUncommitted,
    /// Non-transactional records and records of committed transactions, below the last stable offset.
    ReadCommitted,
}

/// The read consistency mode of the topic (`chronik.read.consistency`).
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Consistency {
    /// Every response that reports the end of the log has passed the read gate (the wait for a Raft
    /// ReadIndex), so it is never stale.
    #[default]
    Linearizable,
    /// A fetch never implies that there are no records at its offset if readable ones exist, but its
    /// watermarks may be stale, and so may the earliest offset from ListOffsets. All other ListOffsets
    /// requests, OffsetForLeaderEpoch and `OFFSET_OUT_OF_RANGE` are still linearizable.
    Tail,
    /// Like [`Consistency::Tail`], but a fetch may also return no records because the replica is behind.
    Local,
}

/// One record as a consumer sees it. In JSON it is the array `[offset, value]`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "(i64, Text)", into = "(i64, Text)")]
pub struct Record {
    pub offset: i64,
    /// The record's value, which identifies the record within its partition.
    pub value: Text,
}

impl From<(i64, Text)> for Record {
    fn from((offset, value): (i64, Text)) -> Self {
        Self { offset, value }
    }
}

impl From<Record> for (i64, Text) {
    fn from(record: Record) -> Self {
        (record.offset, record.value)
    }
}

/// The producer id, epoch and sequence number that identify an idempotent batch.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Producer {
    pub id: i64,
    #[serde(default)]
    pub epoch: i16,
    /// The sequence number of the first record. Absent if the client library does not expose it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sequence: Option<i32>,
}

/// The value of `acks=all` in a Produce request.
pub const ACKS_ALL: i16 = -1;

/// The value of `acks=1` in a Produce request.
pub const ACKS_LEADER: i16 = 1;

/// Arguments of `send`. A retry that is recorded as a separate event repeats the same `values` and
/// `producer`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct SendArgs {
    /// The values of the batch, in order. No other batch for the same partition may contain any of them.
    pub values: Vec<Text>,
    /// -1 (all), 1 or 0. Only an acknowledgement with -1 guarantees that the records are stored. With 1, later
    /// reads must include the records unless they are lost.
    #[serde(default = "acks_all")]
    pub acks: i16,
    /// Whether reads may miss the records until they are committed, although they were acknowledged with `acks=1`. This
    /// holds for Apache Kafka.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub ungated: bool,
    /// Present if the producer is idempotent, in which case retries must not store the batch twice.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub producer: Option<Producer>,
    /// Whether the client library may resend the batch without idempotence, so that a value may be stored at
    /// several offsets.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub may_repeat: bool,
    /// The name of the batch's transaction. The name is unique in the history and is not the transactional
    /// id.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub transaction: Option<Text>,
    /// The maximum allowed response time. If absent, the response time is not checked.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bound_ms: Option<u64>,
}

fn acks_all() -> i16 {
    ACKS_ALL
}

impl Default for SendArgs {
    fn default() -> Self {
        Self {
            values: Vec::new(),
            acks: ACKS_ALL,
            ungated: false,
            producer: None,
            may_repeat: false,
            transaction: None,
            bound_ms: None,
        }
    }
}

/// Result of `send`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SendResult {
    /// The offset of the first record. Absent or negative if the broker did not report it.
    #[serde(default)]
    pub offset: Option<i64>,
}

/// Arguments of `fetch`.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct FetchArgs {
    /// The fetch offset.
    pub offset: i64,
    #[serde(default)]
    pub isolation: Isolation,
    /// The read consistency mode of the topic.
    #[serde(default)]
    pub consistency: Consistency,
    /// How long the broker may wait for records.
    #[serde(default)]
    pub max_wait_ms: u64,
    /// The maximum allowed response time. If absent, the response time is not checked.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bound_ms: Option<u64>,
    /// The name of the transaction that this read belongs to, in a consume-transform-produce loop.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub transaction: Option<Text>,
}

/// Result of `fetch`. A watermark is absent if the client did not record it, and -1 if the broker did not
/// report it.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct FetchResult {
    /// High watermark.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hw: Option<i64>,
    /// Last stable offset.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lso: Option<i64>,
    /// Log start offset.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub log_start: Option<i64>,
    /// The records as the application sees them: without records below the fetch offset, without control
    /// records, and under `read_committed` without aborted records.
    #[serde(default)]
    pub records: Vec<Record>,
    /// The producer id and first offset of each aborted transaction in the fetched range. The checker does
    /// not use this field.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub aborted: Vec<(i64, i64)>,
    /// The offset from which the consumer fetches next: the end of the last batch received, including records
    /// that the application does not see. If absent, it is the offset after the last record, or the fetch
    /// offset if there are no records.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next: Option<i64>,
    /// The preferred read replica (KIP-392). A response that has one and no records only redirects the
    /// client; it does not imply that the fetch offset is the end of the log.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub preferred: Option<i32>,
    /// Whether the records of other partitions may have left too little of the request's size limits for this
    /// partition's next batch (KIP-74). If so, only the watermarks report the end of the log.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub size_limited: bool,
}

/// The ListOffsets `timestamp` that requests the end offset.
pub const LATEST: i64 = -1;
/// The ListOffsets `timestamp` that requests the log start offset.
pub const EARLIEST: i64 = -2;

/// Arguments of `list`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListArgs {
    /// -1 for the latest offset, -2 for the earliest, -3 for the largest timestamp; otherwise milliseconds
    /// since the Unix epoch.
    pub timestamp: i64,
    /// Determines whether the latest offset is the high watermark or the last stable offset.
    #[serde(default)]
    pub isolation: Isolation,
    /// The read consistency mode of the topic.
    #[serde(default)]
    pub consistency: Consistency,
    /// The maximum allowed response time. If absent, the response time is not checked.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bound_ms: Option<u64>,
}

/// Result of `list`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListResult {
    /// The returned offset, or -1 if no record has the requested timestamp or a later one.
    pub offset: i64,
}

/// Arguments of `epoch_end`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct EpochEndArgs {
    /// The leader epoch whose end offset is requested.
    pub epoch: i32,
    /// The read consistency mode of the topic.
    #[serde(default)]
    pub consistency: Consistency,
    /// The maximum allowed response time. If absent, the response time is not checked.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bound_ms: Option<u64>,
}

/// Result of `epoch_end`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct EpochEndResult {
    /// The largest leader epoch that does not exceed the requested one, or -1 if there is none.
    pub epoch: i32,
    /// The end offset of that epoch, or -1 if there is none.
    pub offset: i64,
}

/// Arguments of `create`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CreateArgs {
    /// The topic's name. It is used only in explanations and timelines.
    #[serde(default)]
    pub name: Text,
    /// Whether the topic is compacted, so that records may disappear from the middle of its logs.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub compacted: bool,
    /// The maximum allowed response time. If absent, the response time is not checked.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bound_ms: Option<u64>,
}

/// Result of `create`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CreateResult {
    /// The topic id, in the form that is used in the `key` of events.
    pub topic_id: Text,
}

/// Arguments of `delete`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeleteArgs {
    pub topic_id: Text,
    /// The maximum allowed response time. If absent, the response time is not checked.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bound_ms: Option<u64>,
}

/// Arguments of `meta`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MetaArgs {
    /// The ids of the topics that were requested, whether by id or by name. If absent, all topics were
    /// requested.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub topics: Option<Vec<Text>>,
    /// The maximum allowed response time. If absent, the response time is not checked.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bound_ms: Option<u64>,
}

/// Result of `meta`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MetaResult {
    /// The ids of the topics that the response listed without an error. A recorder must omit a topic from
    /// `args.topics` if the response had the retriable error LEADER_NOT_AVAILABLE for it.
    pub topics: Vec<Text>,
}

/// Arguments of `init`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct InitArgs {
    /// The transactional id; absent for a producer that is only idempotent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub transactional_id: Option<Text>,
    /// The maximum allowed response time. If absent, the response time is not checked.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bound_ms: Option<u64>,
}

/// Result of `init`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct InitResult {
    /// Producer id.
    pub id: i64,
    /// Producer epoch.
    pub epoch: i16,
}

/// Arguments of `begin`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BeginArgs {
    /// Name of the transaction, unique in the history.
    pub transaction: Text,
    /// The producer's transactional id. A later `init` with the same id ends the transaction.
    #[serde(default)]
    pub transactional_id: Text,
}

/// Arguments of `end`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct EndArgs {
    /// Name of the transaction.
    pub transaction: Text,
    /// True to commit the transaction, false to abort it.
    pub commit: bool,
    /// The maximum allowed response time. If absent, the response time is not checked.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bound_ms: Option<u64>,
}

/// Arguments of `txn_offset_commit`; the partition is the event's key.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TxnOffsetCommitArgs {
    /// Name of the transaction.
    pub transaction: Text,
    pub group: Text,
    /// Generation or member epoch; -1 if none.
    #[serde(default = "no_generation")]
    pub generation: i32,
    /// The committed offset.
    pub offset: i64,
    /// The maximum allowed response time. If absent, the response time is not checked.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bound_ms: Option<u64>,
}

/// Arguments of `join`; the assigned partition is the event's key.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct JoinArgs {
    pub group: Text,
    /// The maximum allowed response time. If absent, the response time is not checked.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bound_ms: Option<u64>,
}

/// Result of `join`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct JoinResult {
    /// The generation or member epoch in which the member was assigned the partition.
    pub generation: i32,
}

/// Arguments of `commit`; the partition is the event's key.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CommitArgs {
    pub group: Text,
    /// Generation or member epoch; -1 if none.
    #[serde(default = "no_generation")]
    pub generation: i32,
    /// The committed offset.
    pub offset: i64,
    /// The maximum allowed response time. If absent, the response time is not checked.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bound_ms: Option<u64>,
}

fn no_generation() -> i32 {
    -1
}

/// Arguments of `offset_fetch`; the partition is the event's key.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct OffsetFetchArgs {
    pub group: Text,
    /// The maximum allowed response time. If absent, the response time is not checked.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bound_ms: Option<u64>,
}

/// Result of `offset_fetch`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct OffsetFetchResult {
    /// The committed offset; -1 if there is none.
    pub offset: i64,
}

/// Arguments of `assign`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AssignArgs {
    /// The offset at which the client starts reading the partition. If absent, the client stops reading it.
    #[serde(default)]
    pub position: Option<i64>,
}

/// Arguments of `fault`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FaultArgs {
    /// A description of the fault, for explanations and timelines.
    #[serde(default)]
    pub text: Text,
    /// The nodes that were paused between the event's invocation and its return. Their responses may be late
    /// by the length of the pause.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub paused: Vec<i32>,
}

/// The name of the phase in which all faults have been removed and every partition is read from start to end.
pub const FINAL_PHASE: &str = "final";

/// Arguments of `phase`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PhaseArgs {
    /// The name of the phase. `final` means that every replica of every partition is now read from start to
    /// end.
    pub name: Text,
}

/// Result of `dump`: committed records only.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DumpResult {
    /// The log start offset.
    pub log_start: i64,
    /// The high watermark, at which the dump ends.
    pub hw: i64,
    /// The data records in `log_start..hw`, in offset order.
    pub records: Vec<Record>,
}

/// Result of `state`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct StateResult {
    /// Raft index of the last applied entry.
    pub applied: u64,
    /// Hash of the replica's state at that index.
    pub hash: u64,
}
