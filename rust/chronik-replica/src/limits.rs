//! The limits and fixed timeouts of this crate. Every queue, map, message and wait that could grow without
//! bound has its limit here.

use chronik_log::limits::{ENTRY_DATA_BYTES_MAX, PREFIX_CHUNK_BYTES_MAX};
use chronik_wire::limits::{MAX_STATE_BYTES, MAX_STORED_STATE_BYTES};

/// Maximum size of a Raft append message, in bytes. A single larger entry is sent in a message of its own.
pub const APPEND_MESSAGE_BYTES_MAX: u64 = 1024 * 1024;
/// Maximum number of append messages in flight to one follower, and in total to the followers that one shard
/// catches up from disk.
pub const APPEND_MESSAGES_IN_FLIGHT_MAX: usize = 32;
/// The same limit for a follower whose link is congested. Further entries wait in the log instead of the send queue.
pub const CONGESTED_APPENDS_IN_FLIGHT_MAX: usize = 2;
/// The size of a chunk of a compacted prefix once a turn has read its budget for followers.
pub const PREFIX_CHUNK_BYTES_MIN: usize = 8 * 1024;

/// Maximum bytes of committed entries in one Raft `Ready`, so that a replica that catches up does not load
/// its whole log into memory.
pub const COMMITTED_BYTES_PER_READY_MAX: u64 = 8 * 1024 * 1024;

/// Maximum number of batches that a partition proposes per Raft `Ready`. The others wait for the next one.
pub const PROPOSALS_PER_READY_MAX: usize = 1024;
/// Maximum bytes that a partition proposes per Raft `Ready`. One batch of any size is always allowed.
pub const PROPOSAL_BYTES_PER_READY_MAX: usize = 8 * 1024 * 1024;
/// Maximum number of batches per partition that are proposed and not yet applied.
pub const PROPOSALS_IN_FLIGHT_MAX: usize = 16 * 1024;
/// Maximum bytes per partition that are proposed and not yet applied. One batch of any size is always
/// allowed.
pub const PROPOSAL_BYTES_IN_FLIGHT_MAX: usize = 64 * 1024 * 1024;
/// The bytes that wait to be proposed in a partition, above which it drops the batches whose callers have gone. The other
/// batches are never rejected. They count toward the request memory of the nodes that have received them, whose connections
/// stop reading at its limit.
pub const ABANDONED_APPEND_BYTES_MAX: usize = 64 * 1024 * 1024;

/// Maximum number of replicas that a host processes in one turn, in addition to the metadata group. The
/// others wait for later turns.
pub const REPLICAS_PER_TURN_MAX: usize = 256;
/// Number of awake replicas per host above which idle replicas receive only every second tick. Above twice
/// this number they receive every third tick, and so on, as far as the election timeout allows.
pub const IDLE_REPLICAS_PER_TICK_MAX: usize = 128;
/// Maximum number of idle logs in one sync job; further ones wait for the next job. A topic partition's log
/// is idle if no client has used it within [`IN_USE_TIMEOUTS`].
pub const IDLE_LOGS_PER_SYNC_MAX: usize = 64;
/// Maximum number of Raft `Ready`s that one replica processes per turn. If more are pending, the replica
/// stays dirty.
pub const READIES_PER_TURN_MAX: usize = 8;

/// Maximum number of requests that wait at the read gate of one replica. Further requests are rejected
/// immediately.
pub const GATE_WAITERS_MAX: usize = 16 * 1024;
/// Maximum number of ReadIndex requests pending at the leader of one partition, including those that wait for
/// it to commit an entry of its own term.
pub const READ_INDEX_REQUESTS_MAX: usize = 4 * 1024;
/// Maximum number of unconfirmed read contexts at the leader of one partition.
pub const READ_INDEX_CONTEXTS_MAX: usize = 32;
/// Maximum time for which a leader keeps a ReadIndex request, and for which a request waits at the read gate,
/// in milliseconds.
pub const READ_INDEX_WAIT_MS_MAX: u64 = 60_000;
/// Minimum timeout after which a ReadIndex round or a request for a chunk of a compacted prefix is retried,
/// in milliseconds.
pub const ROUND_TIMEOUT_MS_MIN: u64 = 100;
/// Maximum timeout after which a ReadIndex round or a request for a chunk of a compacted prefix is retried,
/// in milliseconds.
pub const ROUND_TIMEOUT_MS_MAX: u64 = 2_000;
/// Maximum number of ReadIndex rounds of one replica whose late responses are still accepted. Timeouts and leader
/// changes start fewer within the default wait of the read gate.
pub const UNANSWERED_ROUNDS_MAX: usize = 32;
/// Maximum number of status requests to one peer that await a response.
pub const STATUS_REQUESTS_IN_FLIGHT_MAX: usize = 32;
/// Maximum number of peers whose status requests a host answers in one turn; more than a cluster can have.
pub const STATUS_REQUESTERS_MAX: usize = 1_024;
/// How much longer than a round trip a read waits for statuses before it falls back to a ReadIndex round, in
/// milliseconds.
pub const STATUS_WAIT_MS_MAX: u64 = 1_000;
/// Maximum number of withdrawn statuses that a node remembers. Beyond it, each peer is sent all statuses once.
pub const WITHDRAWN_STATUSES_MAX: usize = 4 * 1024;
/// Minimum time without a heartbeat or status response after which reads no longer count on a peer, in
/// milliseconds. A node with a longer peer timeout than the default waits longer in proportion.
pub const PEER_SILENCE_MS: u64 = 250;
/// How long a leader redirects no consumers to a follower that has failed a read, in milliseconds.
pub const REDIRECT_PAUSE_MS_MIN: u64 = 5_000;
/// The limit up to which repeated failures double that pause, in milliseconds.
pub const REDIRECT_PAUSE_MS_MAX: u64 = 60_000;
/// Maximum lag of a follower to which its leader redirects consumers, in milliseconds. Reads there wait for as
/// long as it lags.
pub const REDIRECT_LAG_MS_MAX: u64 = 2_000;

/// Maximum time before a leader treats a follower as unresponsive, in election timeouts. The time exceeds one
/// election timeout only on a busy host whose ticks are late or skipped.
pub const UNRESPONSIVE_TIMEOUT_FACTOR_MAX: u64 = 20;

/// Maximum number of messages buffered for groups that do not exist on this host yet. A node that creates a
/// topic with 10,000 partitions just before its peers sends each of them that many vote requests.
pub const EARLY_MESSAGES_MAX: usize = 32 * 1024;
/// Maximum bytes of messages buffered for groups that do not exist on this host yet.
pub const EARLY_BYTES_MAX: usize = 8 * 1024 * 1024;
/// How long a message is buffered for a group that does not exist on this host yet, in milliseconds.
pub const EARLY_AGE_MS_MAX: u64 = 1_000;

/// Maximum number of producers tracked per partition. New ones are rejected until others have expired.
pub const PRODUCERS_MAX: usize = 100_000;
/// Number of producers that a partition admits even if the node's memory for producers is used up.
pub const PRODUCERS_GUARANTEED: usize = 64;
/// The same for open and aborted transactions.
pub const ABORTED_TRANSACTIONS_GUARANTEED: usize = 4_096;
/// How long a producer must be idle before it is evicted for new ones, in milliseconds. It is three times librdkafka's
/// default delivery timeout, the longest of the clients, so that a last retry can also be delayed on its way.
pub const PRODUCER_EVICTION_IDLE_MS: u64 = 900_000;
/// Number of producers that one control entry removes.
pub const PRODUCERS_EXPIRED_PER_ENTRY: u16 = 256;
/// Number of recent batches kept per producer to detect duplicates. An idempotent client has at most this
/// many in flight.
pub const PRODUCER_BATCHES_MAX: usize = 5;
/// Maximum number of open transactions per partition. New ones are rejected until one ends.
pub const OPEN_TRANSACTIONS_MAX: usize = 16 * 1024;
/// Maximum number of aborted and open transactions tracked per partition. At the limit, new transactions are
/// rejected until retention or compaction has removed some aborted ones.
pub const ABORTED_TRANSACTIONS_MAX: usize = 1_000_000;
/// Maximum number of producers per partition whose transaction is being verified with its coordinator. Beyond
/// it, the oldest verification is evicted.
pub const VERIFICATIONS_MAX: usize = 16 * 1024;
/// Maximum size of the state machine's part of a snapshot that is accepted when decoding, in bytes.
pub const SNAPSHOT_BYTES_MAX: usize = MAX_STORED_STATE_BYTES;
/// Default and maximum size of a snapshot chunk, in bytes.
pub const SNAPSHOT_CHUNK_BYTES_MAX: usize = 256 * 1024;
/// Maximum number of chunks of one snapshot that a follower has requested and not yet reassembled.
pub const SNAPSHOT_CHUNKS_IN_FLIGHT_MAX: usize = 8;
/// Number of election timeouts without a chunk after which a follower discards an incomplete snapshot.
pub const SNAPSHOT_RETRIES_MAX: u32 = 16;
/// Maximum bytes of snapshots that one shard holds in memory for sending in chunks; the same limit applies
/// separately to receiving. One snapshot of any size is always allowed. The others wait for the leader's next
/// attempt.
pub const SNAPSHOT_TRANSFER_BYTES_MAX: usize = 2 * MAX_STATE_BYTES;

/// Number of entries by which the stored commit index may lag before it is written without waiting for the
/// next tick.
pub const COMMIT_WRITE_LAG: u64 = 1_024;
/// Maximum number of topic partitions in use that store a smaller advance of their commit index per tick.
pub const COMMIT_WRITES_PER_TICK_MAX: usize = 4;

/// How long a failed write is reported, in milliseconds. It exceeds the pause between its retries.
pub const FAILED_WRITE_REPORT_MS: u64 = 3_000;
/// How much older than two round trips the confirmation of a continuing read may be.
pub const CONTINUATION_SLACK_MS: u64 = 250;
/// The age from which that confirmation is renewed. Between close nodes, every fetch would otherwise renew it.
pub const CONTINUATION_RENEWAL_MS: u64 = 25;

/// The free space that the copy of a replica leaves, as a multiple of the disk reserve.
pub const COPY_RESERVE_FACTOR: u64 = 2;
/// Maximum number of members in one group, including those without a vote.
pub const RAFT_MEMBERS_MAX: usize = 192;
/// Maximum number of new members on one node that catch up at the same time with the groups that one shard
/// leads. The others wait. Unthrottled members, throttled repairs and throttled moves are counted separately.
pub const NEW_MEMBERS_PER_NODE_MAX: usize = 8;
/// Maximum number of new members that catch up at the same time with the groups that one shard leads. Members
/// on nodes that are down or unresponsive do not count. It applies to each of the same three kinds.
pub const NEW_MEMBERS_MAX: usize = 4 * NEW_MEMBERS_PER_NODE_MAX;
/// How long a reassignment waits for a member that is down or unresponsive before it logs a warning, in
/// milliseconds.
pub const REASSIGNMENT_LOG_DELAY_MS: u64 = 10_000;
/// Minimum time between two warnings of one shard about reassignments that wait for the same node, in
/// milliseconds.
pub const REASSIGNMENT_LOG_INTERVAL_MS: u64 = 60_000;
/// Number of catch-up slots per shard: how many followers are sent entries from disk at the same time (see
/// `catch_up`).
pub const CATCH_UP_FOLLOWERS_MAX: usize = 8;
/// Maximum bytes in flight to those followers, unless the memory limit allows fewer.
pub const CATCH_UP_BYTES_MAX: usize = APPEND_MESSAGES_IN_FLIGHT_MAX * APPEND_MESSAGE_BYTES_MAX as usize;
/// How long a follower may keep its catch-up slot while others are waiting, in milliseconds.
pub const CATCH_UP_SLOT_MS: u64 = 1_000;
/// How long a catch-up slot may be unused before it goes to a waiting follower, in milliseconds.
pub const CATCH_UP_IDLE_TIMEOUT_MS: u64 = 500;
/// For how long a replication throttle accumulates unused budget, in milliseconds. It covers several ticks.
pub const THROTTLE_BURST_MS: u64 = 250;
/// One message to a throttled follower carries the budget of at most this many milliseconds.
pub const THROTTLE_CHUNK_MS: u64 = 100;
/// The size that a message to a throttled follower may have at any rate, in bytes.
pub const THROTTLE_CHUNK_BYTES_MIN: u64 = 1024;
/// Maximum number of entries in one encoded Raft message.
pub const MESSAGE_ENTRIES_MAX: usize = 64 * 1024;
/// Maximum size of one encoded replica message, including its partition key, in bytes. Peer frames have the
/// same limit.
pub const MESSAGE_BYTES_MAX: usize = 160 * 1024 * 1024;
/// Allowance for the header of a replica message, in bytes. The headers of an append's entries count as
/// payload.
const MESSAGE_HEADER_BYTES_MAX: usize = 16 * 1024;
const _: () = {
    let payload_max = MESSAGE_BYTES_MAX - MESSAGE_HEADER_BYTES_MAX;
    assert!(ENTRY_DATA_BYTES_MAX + APPEND_MESSAGE_BYTES_MAX as usize <= payload_max);
    assert!(PREFIX_CHUNK_BYTES_MAX <= payload_max);
    assert!(SNAPSHOT_CHUNK_BYTES_MAX <= payload_max);
};
/// Maximum size of the `context` field of a Raft message, which holds a read context or a campaign type, in
/// bytes.
pub const MESSAGE_CONTEXT_BYTES_MAX: usize = 64;

/// Maximum number of unused groups per shard that wake in one tick because the state of a node or disk has changed.
pub const IDLE_WAKES_PER_TICK_MAX: usize = 256;
/// How long a group has priority over unused ones after a write or a ReadIndex round, in election timeouts.
pub const IN_USE_TIMEOUTS: u64 = 10;
/// Number of times a replica campaigns ahead of its election timeout after the leader's node is known to be
/// down.
pub const CAMPAIGN_TRIES_MAX: u8 = 4;

/// Default free disk space below which produce requests are rejected, in bytes.
pub const DISK_RESERVE_BYTES: u64 = 64 * 1024 * 1024;
/// The leader of a metadata or coordinator partition may append until the free space falls to the disk
/// reserve divided by this number. After that, it can only use the preallocated reserve.
pub const DISK_RESERVE_DIVISOR: u64 = 16;

/// Space that a server preallocates on its volume, in bytes. If the rest of the volume fills up, it is
/// released for essential writes, mainly those of the metadata and coordinator partitions (see
/// `replica/disk_budget`).
pub const PREALLOCATED_RESERVE_BYTES: u64 = 16 << 20;

/// Bytes released from the preallocated reserve in addition to the size of the entries to be written. They
/// cover rounding to file system blocks and the creation of a new file.
pub const RESERVE_RELEASE_OVERHEAD_BYTES: u64 = 32 << 10;

/// Number of election timeouts without a leader for which a member with a full or stalled disk does not campaign.
pub const DISK_CAMPAIGN_DELAY_TIMEOUTS: usize = 2;
/// Number of election timeouts for which a leader accepts writes after a failed leadership transfer. A transfer
/// blocks them for up to one timeout until the successor has caught up, and another one for its election.
pub const TRANSFER_PAUSE_TIMEOUTS: u64 = 3;

/// Default time after which a disk operation that has not returned counts as a stall, in milliseconds.
pub const DISK_STALL_TIMEOUT_MS: u64 = 3_000;
/// How many times faster than a stalled disk another one must be to take over. One step of a sync job can wait for
/// two or three syncs, so equally slow disks may seem to differ by that factor.
pub const FASTER_DISK_FACTOR: u64 = 4;
/// Number of stall timeouts for which a node stays ready if the disks of most nodes are as slow as its own.
pub const SHARED_STALL_TIMEOUTS_MAX: u64 = 10;
/// Maximum grace period of a member that has voted, in election timeouts (see `raft_member/election_grace`).
pub const ELECTION_GRACE_TIMEOUTS_MAX: u32 = 20;
/// Number of Raft `Ready`s that wait for a sync, above which a follower no longer responds to empty appends. The
/// leader repeats those for as long as the follower's disk hangs.
pub const UNSYNCED_PROBE_RESPONSES_MAX: usize = 64;
/// Number of Raft `Ready`s that wait for a sync, at which Raft is paused. A busy leader has up to three for each
/// proposal in flight.
pub const UNSYNCED_READIES_MAX: usize = 4 * PROPOSALS_IN_FLIGHT_MAX;

/// Minimum time between two log lines of a host about stalled writes, in milliseconds.
pub const STALL_LOG_INTERVAL_MS: u64 = 10_000;

/// How long a measurement of the free disk space is reused, in milliseconds.
pub const FREE_SPACE_CACHE_MS: u64 = 100;
/// Safety margin for a cached measurement of the free disk space, in bytes. Other writers may use up this
/// much meanwhile, so the disk is queried for every write once less than the margin would be left.
pub const FREE_SPACE_CACHE_MARGIN_BYTES: u64 = 2 << 30;

/// Maximum number of sends per partition that wait for their entries to be prefetched from disk.
pub const COLD_READS_MAX: usize = 64;
/// Number of times the same entries are prefetched before the leader falls back to a blocking read.
pub const COLD_READ_TRIES_MAX: u32 = 3;
/// Bytes that one prefetch reads from disk for a lagging follower.
pub const COLD_READ_BYTES: usize = 4 * 1024 * 1024;

/// Default total size of the recent entries that the logs of a host cache in memory, in bytes.
pub const TAIL_BYTES_MAX: usize = 256 * 1024 * 1024;

/// How long a log that does not sync postpones the index file of a closed segment, in milliseconds, unless
/// too many bytes are waiting for one.
///
/// Indexing syncs the segment, which is cheap once Linux has written it back after 30 s.
pub const WRITEBACK_WAIT_MS: u64 = 35_000;

/// A compaction's key map gets at least the node's share for compaction divided by this number.
pub const COMPACTION_MAP_DIVISOR_MAX: usize = 16;
/// Maximum target size of a file in a compacted prefix, regardless of the segment size, in bytes. A follower
/// that fetches the prefix verifies each file in a single step.
pub const COMPACTED_FILE_BYTES_MAX: u64 = 64 * 1024 * 1024;
/// Number of times a follower requests a chunk of a compacted prefix again before it gives up and waits for
/// another snapshot.
pub const PREFIX_REQUEST_RETRIES_MAX: u32 = 8;

/// Number of recent applied entries whose log checksums an awake replica keeps, so that it can compare a
/// peer's checksum at an index that it has already applied past.
pub const RECENT_CHECKSUMS_MAX: usize = 512;
/// Maximum number of checkpoints (the leader's log checksums, each at one index) that a follower keeps until
/// it has applied those indexes. At the limit, a new one replaces the newest.
pub const PENDING_CHECKPOINTS_MAX: usize = 8;
/// Maximum number of messages that a restarted host buffers until their senders have checked its disk for a
/// rollback. Further ones are dropped.
pub const HELD_MESSAGES_MAX: usize = EARLY_MESSAGES_MAX;
/// Maximum total size of the messages that [`HELD_MESSAGES_MAX`] counts, in bytes.
pub const HELD_BYTES_MAX: usize = EARLY_BYTES_MAX;
/// The interval at which a host releases cached entries that nothing has used since the previous release, in
/// milliseconds.
pub const TAIL_RELEASE_INTERVAL_MS: u64 = 1_000;
/// The smallest index whose segment is closed for lack of memory. Such a segment has at least 0.7 MB by default.
pub const ROLLED_INDEX_BYTES_MIN: usize = 4 << 10;
