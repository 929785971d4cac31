//! Every bound of this crate, in one place. A queue, map, frame or wait that is not named here does not grow.

use chronik_log::limits::{ENTRY_DATA_BYTES_MAX, PREFIX_CHUNK_BYTES_MAX};
use chronik_wire::limits::{MAX_STATE_BYTES, MAX_STORED_STATE_BYTES};

/// Largest raft append message in bytes, one entry apart that is larger by itself.
pub const APPEND_MESSAGE_BYTES_MAX: u64 = 1024 * 1024;
/// Append messages a leader may have in flight to one follower, and a shard to all followers that it feeds from the
/// disk. Raft reads all of them at once, so they are in memory.
pub const APPEND_MESSAGES_IN_FLIGHT_MAX: usize = 32;
/// Bytes of committed entries handed out by one `ready()`, so that catching up does not hold a whole log in memory.
pub const COMMITTED_BYTES_PER_READY_MAX: u64 = 8 * 1024 * 1024;

/// Batches proposed for one ready of one partition; the rest waits for the next ready.
pub const PROPOSALS_PER_READY_MAX: usize = 1024;
/// Bytes proposed for one ready of one partition (at least one batch always passes).
pub const PROPOSAL_BYTES_PER_READY_MAX: usize = 8 * 1024 * 1024;
/// Batches of one partition that are proposed and not yet applied.
pub const PROPOSALS_IN_FLIGHT_MAX: usize = 16 * 1024;
/// Bytes of one partition that are proposed and not yet applied (at least one batch always passes).
pub const PROPOSAL_BYTES_IN_FLIGHT_MAX: usize = 64 * 1024 * 1024;
/// Batches of one partition that wait to be proposed; one more is refused.
pub const APPENDS_QUEUED_MAX: usize = 16 * 1024;
/// Bytes of one partition that wait to be proposed; more is refused (at least one batch always passes).
pub const APPEND_BYTES_QUEUED_MAX: usize = 64 * 1024 * 1024;

/// Replicas that one turn of a host looks at; the others have theirs in the next.
pub const REPLICAS_PER_TURN_MAX: usize = 256;
/// Replicas of a host that are awake before idle ones get only every second tick; with twice as many every third, and
/// so on, as far as the election timeout has room for it.
pub const IDLE_REPLICAS_PER_TICK_MAX: usize = 128;
/// Logs that nobody uses in one sync job; the others wait for the next.
pub const IDLE_LOGS_PER_SYNC_MAX: usize = 64;
/// Readies of one group handled in one turn; what is left keeps the group dirty.
pub const READIES_PER_TURN_MAX: usize = 8;

/// Requests of one partition that may wait in the read gate; one more is refused at once.
pub const GATE_WAITERS_MAX: usize = 16 * 1024;
/// Barrier requests a leader holds for one partition, those waiting for its own term included.
pub const READ_INDEX_REQUESTS_MAX: usize = 4 * 1024;
/// Read contexts one leader may have open in raft at once, per partition.
pub const READ_INDEX_CONTEXTS_MAX: usize = 32;
/// Longest time a barrier request may ask its leader to hold it, in milliseconds.
pub const READ_INDEX_WAIT_MS_MAX: u64 = 60_000;
/// Shortest time after which a lost round is sent again, in milliseconds.
pub const ROUND_TIMEOUT_MS_MIN: u64 = 100;
/// Longest time after which a lost round is sent again, in milliseconds.
pub const ROUND_TIMEOUT_MS_MAX: u64 = 2_000;

/// How many times as long as it should an election timeout may take on a busy host before a silent member is doubted.
pub const UNRESPONSIVE_TIMEOUT_FACTOR_MAX: u64 = 20;

/// Messages kept for groups that do not exist here yet. Whoever creates a topic of ten thousand partitions a moment
/// before the others asks each of them for as many votes.
pub const EARLY_MESSAGES_MAX: usize = 32 * 1024;
/// Bytes of messages kept for groups that do not exist here yet.
pub const EARLY_BYTES_MAX: usize = 8 * 1024 * 1024;
/// How long a message is kept for a group that does not exist here yet, in milliseconds.
pub const EARLY_AGE_MS_MAX: u64 = 1_000;

/// Waiters parked on one partition.
pub const PARKED_WAITERS_MAX: usize = 16 * 1024;

/// Producers remembered by one partition; the one unused for longest makes room.
pub const PRODUCERS_MAX: usize = 100_000;
/// Batches remembered per producer: as many as an idempotent client may have in flight.
pub const PRODUCER_BATCHES_MAX: usize = 5;
/// Transactions open in one partition at once; one more is refused until another has ended.
pub const OPEN_TRANSACTIONS_MAX: usize = 16 * 1024;
/// Aborted transactions one partition remembers: as long as it holds so many, no transaction is opened in it, until the
/// log start has passed some.
pub const ABORTED_TRANSACTIONS_MAX: usize = 1_000_000;
/// Producers of one partition whose coordinator is being asked; the one asked about longest ago makes room.
pub const VERIFICATIONS_MAX: usize = 16 * 1024;
/// Producers of one partition that were refused before they had begun; more are not remembered.
pub const EXPECTED_RETRIES_MAX: usize = 1_024;
/// How long a refused batch is expected to come again, in milliseconds. Clients wait at most a second before they
/// repeat.
pub const EXPECTED_RETRY_TIMEOUT_MS: u64 = 10_000;
/// Largest state of a machine in a snapshot that is decoded, in bytes.
pub const SNAPSHOT_BYTES_MAX: usize = MAX_STORED_STATE_BYTES;
/// Largest snapshot that is sent as one message, in bytes. Only level 1, which has no chunks, needs so much.
pub const SNAPSHOT_MESSAGE_BYTES_MAX: usize = MESSAGE_BYTES_MAX - MESSAGE_HEADER_BYTES_MAX;
/// Size of a snapshot chunk unless configured otherwise, and the largest one, in bytes.
pub const SNAPSHOT_CHUNK_BYTES_MAX: usize = 256 * 1024;
/// Chunks of one snapshot that a follower has requested and not yet put in order.
pub const SNAPSHOT_CHUNKS_IN_FLIGHT_MAX: usize = 8;
/// Election timeouts without a chunk after which a follower discards an incomplete snapshot.
pub const SNAPSHOT_RETRIES_MAX: u32 = 16;
/// Bytes of snapshots that one shard holds for sending in chunks, and as many for receiving. One snapshot always
/// passes, whatever its size; the others wait for the leader's next attempt.
pub const SNAPSHOT_TRANSFER_BYTES_MAX: usize = 2 * MAX_STATE_BYTES;
/// Shortest time between two log lines of a host about limits that were reached, in milliseconds.
pub const LIMIT_LOG_INTERVAL_MS: u64 = 10_000;

/// How far the commit index written down may stay behind between two ticks, in entries.
pub const COMMIT_WRITE_LAG: u64 = 1_024;

/// Members of one group, with and without a vote.
pub const VOTERS_MAX: usize = 192;
/// Entries that a new member may still miss when it gets its vote.
pub const PROMOTION_LAG_MAX: u64 = 256;
/// Groups led on one shard whose new members on the same node catch up at the same time; the others wait.
pub const NEW_MEMBERS_PER_NODE_MAX: usize = 8;
/// The same over all nodes that are not known to be down.
pub const NEW_MEMBERS_MAX: usize = 4 * NEW_MEMBERS_PER_NODE_MAX;
/// How long a membership change waits for a member that has not responded before that is logged, in milliseconds.
pub const REASSIGNMENT_LOG_DELAY_MS: u64 = 10_000;
/// Time between two log lines of one shard about changes that wait for the same node, in milliseconds.
pub const REASSIGNMENT_LOG_INTERVAL_MS: u64 = 60_000;
/// Followers of groups led on one shard that are sent entries from the disk at the same time; the others wait.
pub const CATCH_UP_FOLLOWERS_MAX: usize = 8;
/// How long such a follower may go on while others wait, in milliseconds.
pub const CATCH_UP_SLOT_MS: u64 = 1_000;
/// How long such a follower may be sent nothing before another one gets its turn, in milliseconds.
pub const CATCH_UP_IDLE_TIMEOUT_MS: u64 = 500;
/// Entries in one raft message on the wire.
pub const MESSAGE_ENTRIES_MAX: usize = 64 * 1024;
/// Bytes of one replica message on the wire, with the key of its partition. Peer frames have the same limit.
pub const MESSAGE_BYTES_MAX: usize = 160 * 1024 * 1024;
/// Bytes of a replica message that are not payload; the heads of an append's entries count as payload.
const MESSAGE_HEADER_BYTES_MAX: usize = 16 * 1024;
const _: () = {
    let payload_max = MESSAGE_BYTES_MAX - MESSAGE_HEADER_BYTES_MAX;
    assert!(ENTRY_DATA_BYTES_MAX + APPEND_MESSAGE_BYTES_MAX as usize <= payload_max);
    assert!(PREFIX_CHUNK_BYTES_MAX <= payload_max);
    assert!(SNAPSHOT_CHUNK_BYTES_MAX <= payload_max);
    // State within its limit reaches a follower at level 1 too.
    assert!(MAX_STATE_BYTES < SNAPSHOT_MESSAGE_BYTES_MAX);
};
/// Bytes of a raft message's own context: a read context or a campaign mark.
pub const MESSAGE_CONTEXT_BYTES_MAX: usize = 64;

/// Sleeping groups of one shard that hear with each tick that a node went down or came back.
pub const PEER_EVENTS_PER_TICK_MAX: usize = 64;
/// Periodic checks at which a stopped replica wakes the other members of its group again.
pub const STOP_NOTICES_MAX: u8 = 3;
/// Times a group campaigns ahead of its election timeout after a peer certainly went down.
pub const CAMPAIGN_TRIES_MAX: u8 = 4;

/// Free disk space below which appends are refused unless configured otherwise, in bytes.
pub const DISK_RESERVE_BYTES: u64 = 64 * 1024 * 1024;
/// The reserve has so many parts, and the cluster's own groups write until one is left, unless space is set aside.
pub const DISK_RESERVE_DIVISOR: u64 = 16;

/// Space that a server sets aside on its volume for the cluster's own groups, should others take the rest, in bytes.
pub const PREALLOCATED_RESERVE_BYTES: u64 = 16 << 20;

/// What is given up of it beyond the entries that are to be written, in bytes: blocks, and those of a new file.
pub const RESERVE_RELEASE_OVERHEAD_BYTES: u64 = 32 << 10;

/// Election timeouts without a leader for which a member with a full disk does not campaign.
pub const FULL_DISK_CAMPAIGN_DELAY_TIMEOUTS: usize = 2;
/// Election timeouts between two attempts of a leader with a full disk to transfer its leadership. A transfer blocks
/// proposals for up to one timeout.
pub const FULL_DISK_TRANSFER_INTERVAL_TIMEOUTS: u64 = 4;

/// Shortest time between two log lines of a host about writes that have to wait, in milliseconds.
pub const STALL_LOG_INTERVAL_MS: u64 = 10_000;

/// How long the disk's word on its free space holds where there is much, in milliseconds, and how much that is, in
/// bytes.
pub const FREE_SPACE_CACHE_MS: u64 = 100;
/// See [`FREE_SPACE_CACHE_MS`].
pub const FREE_SPACE_CACHE_MARGIN_BYTES: u64 = 2 << 30;

/// Sends to members that wait until the leader has read their entries from the disk.
pub const COLD_READS_MAX: usize = 64;
/// Times that the same entries are fetched before the leader waits for the disk itself.
pub const COLD_READ_TRIES_MAX: u32 = 3;
/// Bytes read ahead from the disk for a member that lags.
pub const COLD_READ_BYTES: usize = 4 * 1024 * 1024;

/// Bytes of recent entries that the logs of a host keep in memory, unless configured otherwise.
pub const TAIL_BYTES_MAX: usize = 256 * 1024 * 1024;

/// How long a closed segment that nobody syncs waits for its index file at least, in milliseconds: Linux writes what is
/// 30 s old by itself.
pub const WRITEBACK_WAIT_MS: u64 = 35_000;

/// Size at which a file of a compacted prefix is closed, whatever the segment size: a member that fetches one checks
/// each file in one go, in bytes.
pub const COMPACTED_FILE_BYTES_MAX: u64 = 64 * 1024 * 1024;
/// Times a member asks again for a piece of a compacted prefix before it waits for another snapshot.
pub const PREFIX_REQUEST_RETRIES_MAX: u32 = 8;

/// Applied entries of an awake replica whose checksums it keeps, to compare a checkpoint that it has already passed.
pub const RECENT_CHECKSUMS_MAX: usize = 512;
/// Checkpoints that wait until a follower has applied their entries; one more replaces the newest.
pub const PENDING_CHECKPOINTS_MAX: usize = 8;
/// Messages that a restarted host holds until their senders have confirmed its disk; more are dropped.
pub const HELD_MESSAGES_MAX: usize = EARLY_MESSAGES_MAX;
/// Bytes of these messages.
pub const HELD_BYTES_MAX: usize = EARLY_BYTES_MAX;
