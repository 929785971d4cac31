//! Every bound of this crate, named. What grows anywhere in the broker is bounded by a line here.

/// Bytes a single Fetch response may carry, whatever the client asks for.
pub const FETCH_RESPONSE_BYTES_MAX: usize = 64 << 20;
/// Bytes read ahead from the disk for a read that found something missing in memory; twice as many at each further try.
pub const COLD_READ_BYTES: usize = 256 << 10;
/// Tries before such a read waits for the disk on its shard.
pub const COLD_READ_TRIES_MAX: u32 = 10;
/// Partitions that one Fetch request, or one fetch session, may name.
pub const FETCH_PARTITIONS_MAX: usize = 10_000;
/// Fetch sessions kept per shard; the one unused longest makes room.
pub const FETCH_SESSIONS_MAX: usize = 1_000;
/// Longest time a Fetch may ask to be parked.
pub const FETCH_WAIT_MS_MAX: u64 = 300_000;
/// Shortest deadline of a fetch's read gate, also for `max_wait_ms` of 0.
pub const GATE_WAIT_MS_MIN: u64 = 250;
/// Wait at the metadata gate before a node describes the cluster as one that may be cut off, in peer time-outs.
pub const METADATA_GATE_PEER_TIMEOUTS: u64 = 6;
/// How long a gate still pending may hold back a response that has enough bytes from other partitions.
pub const GATE_STRAGGLER_MS_MAX: u64 = 250;
/// Partitions one Produce, ListOffsets or OffsetForLeaderEpoch request may name.
pub const REQUEST_PARTITIONS_MAX: usize = 10_000;
/// Shortest time for what a majority must agree on: records and the start of a log. A client that names 0 does not want
/// to wait for the other replicas, and would never have an answer.
pub const QUORUM_WAIT_MS_MIN: i32 = 100;
/// Records of a refused batch that are told why; the others are only named.
pub const RECORD_ERROR_MESSAGES_MAX: usize = 100;
/// Distinct denials and warnings whose repetitions are counted. Beyond that, all counts restart.
pub const AUDIT_EVENTS_MAX: usize = 10_000;
/// Identical denials that are each logged.
pub const DENIALS_ALWAYS_LOGGED: u64 = 10;
/// Identical denials per log line after those.
pub const DENIALS_PER_LINE: u64 = 100;
/// Denials that a node logs per window, over all clients. Further denials are only counted.
pub const DENIAL_LINES_PER_WINDOW_MAX: u64 = 100;
/// Shortest duration of that window.
pub const DENIAL_WINDOW_MS: u64 = 1_000;
/// Topics one Metadata request may name.
pub const METADATA_TOPICS_MAX: usize = 10_000;
/// Longest time a produce or admin request may wait for its outcome.
pub const REQUEST_TIMEOUT_MS_MAX: u64 = 300_000;
/// Longest time the marker of a transaction is waited for before its coordinator is told to write it again.
pub const MARKER_WAIT_MS_MAX: u64 = 30_000;
/// Time an administrative request without a time-out of its own may wait for its outcome.
pub const ADMIN_TIMEOUT_MS: u64 = 15_000;
/// Longest time a client over its quota is told to wait. What it still owes then counts against what it sends next.
pub const QUOTA_THROTTLE_MS_MAX: u64 = 30_000;
/// Clients whose quotas one node keeps track of.
pub const QUOTA_BUCKETS_MAX: usize = 10_000;
/// Time an internal call (auto-create, producer ids, registration) may take.
pub const INTERNAL_CALL_TIMEOUT_MS: u64 = 5_000;
/// Time to find an id for a producer before it is told to ask again. Well below the shortest request time-out a client
/// may be given: kafka-python takes its own time-out here for fatal, and repeats an honest "not now" for ever.
pub const PRODUCER_ID_TIMEOUT_MS: u64 = 2_000;
/// Controller calls waiting for an answer from another node.
pub const PENDING_CALLS_MAX: usize = 10_000;
/// Forwarded requests that are remembered so that a copy is not served again.
pub const FORWARDS_REMEMBERED_MAX: usize = 4_096;
/// Pause before a controller call is sent again when nothing was heard of it.
pub const CALL_RESEND_MS: u64 = 500;
/// How often a request to raise the cluster level checks the reports of the other nodes.
pub const LEVEL_POLL_MS: u64 = 10;
/// Pause before the leader of the metadata group is asked again whether its members are who they should be.
pub const QUORUM_POLL_MS: u64 = 50;
/// Node messages queued towards the transport between two turns.
pub const NODE_OUTBOX_MAX: usize = 100_000;
/// Leadership entries in one message; a longer list is split.
pub const LEADERSHIP_PER_MESSAGE_MAX: usize = 4_096;
/// Partitions known to one node, over all topics.
pub const LEADER_TABLE_MAX: usize = 1_000_000;
/// Bytes of one node message on the wire, its command included.
pub const NODE_MESSAGE_BYTES_MAX: usize = chronik_metadata::limits::REPLY_BYTES_MAX;
const _: () = assert!(chronik_metadata::limits::COMMAND_BYTES_MAX <= NODE_MESSAGE_BYTES_MAX);
/// Largest record batch, whatever `max.message.bytes` says: one entry of the log.
pub const BATCH_BYTES_MAX: usize = chronik_log::limits::ENTRY_DATA_BYTES_MAX;
const _: () = assert!(chronik_metadata::limits::BROKERS_MAX <= chronik_log::limits::IDENTITY_MEMBERS_MAX);
const _: () = assert!(chronik_metadata::limits::BROKERS_MAX <= chronik_replica::limits::VOTERS_MAX);
/// Groups one request may name.
pub const REQUEST_GROUPS_MAX: usize = 10_000;
/// Time to find or create a coordinator before the client is told to ask again.
pub const COORDINATOR_SEARCH_MS: u64 = 5_000;
/// Longest time a request waits for a coordinator that is starting, before the client is told to retry. No longer than
/// [`PRODUCER_ID_TIMEOUT_MS`], because InitProducerId is one of these requests.
pub const COORDINATOR_START_MS: u64 = 2_000;
/// Requests that wait to be looked at by one coordinator; whoever finds the queue full asks again.
pub const COORDINATOR_REQUESTS_QUEUED_MAX: usize = 10_000;
/// Requests of one coordinator that wait for others or for the log.
pub const COORDINATOR_REQUESTS_WAITING_MAX: usize = 100_000;
/// Unfinished appends and read gate passes of one coordinator at which it postpones further deadlines. Thousands of
/// transactions may time out together, and would overflow the append queue of the partition.
pub const COORDINATOR_PENDING_BEFORE_EXPIRY_MAX: usize = 1_000;
/// Pause before a coordinator that could not prove its leadership tries again.
pub const COORDINATOR_RETRY_MS: u64 = 50;
/// Time for share coordinators to do what a group's coordinator asks of them within one request.
pub const SHARE_STATE_MS: u64 = 5_000;
/// Questions of one request to share coordinators that are under way at a time.
pub const SHARE_CALLS_IN_FLIGHT_MAX: usize = 64;
/// Time for one node to write the markers of one order.
pub const MARKER_CALL_MS: u64 = 5_000;
/// Pause before markers are written again that could not be.
pub const MARKER_RETRY_MS: u64 = 100;
/// Length of a share group's member id, in bytes: a uuid in text.
pub const SHARE_MEMBER_BYTES_MAX: usize = 36;
/// Share sessions on one node.
pub const SHARE_SESSIONS_MAX: usize = 2_000;
/// Share sessions that one connection may have; the oldest ends for a further one.
pub const SHARE_SESSIONS_PER_CONNECTION_MAX: usize = 16;
/// Partitions of one share session.
pub const SHARE_SESSION_PARTITIONS_MAX: usize = 10_000;
/// Requests that wait for the leader of one share-partition.
pub const SHARE_REQUESTS_QUEUED_MAX: usize = 1_000;
/// How often one fetch goes on behind records that are nobody's.
pub const SHARE_READS_PER_FETCH_MAX: usize = 32;
/// Time for a leader of a share-partition to find out where to go on.
pub const SHARE_LOAD_MS: u64 = 10_000;
/// Time for the share coordinator to write down what members have said.
pub const SHARE_WRITE_MS: u64 = 5_000;
/// Time for another node to answer a question to the share coordinator there.
pub const SHARE_CALL_MS: u64 = 1_000;
/// Pause before a replica that could not be opened for want of descriptors or space is tried again.
pub const REOPEN_MS: u64 = 1_000;
/// Logs that one shard has handed to other threads to be opened: fewer than it has of them, so that readers get one.
pub const LOGS_OPENING_MAX: usize = 6;

/// Damaged replicas that are replaced by one command.
pub const REPAIRS_PER_COMMAND_MAX: usize = 1_000;
/// Time for which a damaged replica must have seen one leader elsewhere before it is replaced, in times of the silence
/// after which a node counts as gone: one that has lost its majority steps down well before, also where thousands of
/// groups hear of it one after the other.
pub const REPAIR_DELAY_PEER_TIMEOUTS: u64 = 20;
/// Pause before it is looked again whether the peers of a damaged replica do without it.
pub const REPAIR_POLL_MS: u64 = 1_000;
/// Bytes that are read of the file `node/accept-data-loss`.
pub const ACCEPT_DATA_LOSS_BYTES_MAX: usize = 64;
/// Reassignments whose end is reported in one command.
pub const COMPLETIONS_PER_REPORT_MAX: usize = 1_000;
/// Rules of a test about requests to count, delay or refuse that are active at a time.
pub const INTERCEPTIONS_MAX: usize = 1_024;
/// Longest delay that such a rule may want.
pub const INTERCEPTION_DELAY_MS_MAX: u64 = 600_000;
/// Intercepted requests that one rule keeps; the oldest are dropped.
pub const INTERCEPTED_REQUESTS_MAX: usize = 1_000;
/// Topics kept of one intercepted request.
pub const INTERCEPTED_TOPICS_MAX: usize = 64;
/// Client ids that a cluster remembers in order to detect a misspelt one; the oldest are dropped.
pub const KNOWN_CLIENT_IDS_MAX: usize = 1_024;
/// Bytes of the longest client id that is remembered.
pub const KNOWN_CLIENT_ID_BYTES_MAX: usize = 1_024;

/// Events of each of its six classes that a timeline keeps; the oldest make room.
pub const TIMELINE_EVENTS_PER_CLASS_MAX: usize = 4_096;
/// Leaders that a timeline remembers of the time before its oldest event.
pub const TIMELINE_LEADERS_MAX: usize = 16_384;
/// Partitions of one request that a timeline keeps.
pub const TIMELINE_PARTITIONS_MAX: usize = 16;
/// Steps of one request that a timeline keeps.
pub const TIMELINE_STEPS_MAX: usize = 8;
/// Members of one generation of a group that a timeline keeps.
pub const TIMELINE_MEMBERS_MAX: usize = 128;
/// Bytes of a name or a message of a request that a timeline keeps: the longest name of a topic fits.
pub const TIMELINE_NAME_BYTES_MAX: usize = 256;

/// Shortest time between two epochs of a disk that is being written, in milliseconds. Peers cannot tell a copy from
/// the original if the node stopped within this time after the copy was taken.
pub const DISK_HISTORY_INTERVAL_MS: u64 = 1_000;
/// Replicas of a rolled-back disk that wait at the read gate at the same time.
pub const REPLICAS_RECOVERING_MAX: usize = 64;
/// Pause between two passes over the replicas of a rolled-back disk, in milliseconds.
pub const ROLLBACK_RECOVERY_PAUSE_MS: u64 = 500;
