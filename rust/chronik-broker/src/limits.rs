//! The size limits and timeouts of this crate. Every collection in the broker that can grow is bounded by one
//! of these constants.

/// The segment size of the metadata log, and how much of it is kept for nodes that lag. A snapshot replaces the rest.
pub const METADATA_SEGMENT_BYTES: u64 = 4 << 20;

/// Maximum bytes of records in one Fetch or ShareFetch response, whatever the client requests.
pub const FETCH_RESPONSE_BYTES_MAX: usize = 64 << 20;
/// Bytes read ahead from the disk when a read finds that its data is not in memory. Doubles with each further
/// attempt.
pub const COLD_READ_BYTES: usize = 256 << 10;
/// Maximum non-blocking attempts of a cold read. After them, the read blocks its shard on the disk.
pub const COLD_READ_TRIES_MAX: u32 = 10;
/// Maximum partitions in one Fetch request or fetch session.
pub const FETCH_PARTITIONS_MAX: usize = 10_000;
/// Default maximum of fetch sessions per shard. Also the maximum connections per shard whose partitions are kept
/// between sessionless fetches.
pub const FETCH_SESSIONS_MAX: usize = 1_000;
/// Time without a request after which a full cache may evict a fetch session, as in Kafka.
pub const FETCH_SESSION_IDLE_MS: u64 = 120_000;
/// Minimum time between two searches of a full cache for idle sessions.
pub const FETCH_SESSION_SCAN_MS: u64 = 1_000;
/// Measured memory of one partition in a fetch session, without the name of its topic.
pub const FETCH_SESSION_PARTITION_BYTES: usize = 850;
/// Record bytes that a fetch may return however short memory is. A socket accepts this much immediately.
pub const FETCH_RESPONSE_BYTES_MIN: usize = 32 << 10;
/// One response may have the spare memory for responses divided by this number.
pub const FETCH_MEMORY_DIVISOR: usize = 16;
/// Memory that is charged per byte of a response. Its batches are slices, which keep larger read buffers alive.
pub const RESPONSE_MEMORY_FACTOR: usize = 2;
/// The number of directories after which a task that labels them takes no further topic.
pub const LABELS_PER_TASK: usize = 256;
/// The number of topics or users that the plan of a repair names.
pub const PLAN_NAMES_MAX: usize = 50;
/// The number of Raft terms that a rebuilt metadata log skips, because its lost entries may have used them.
pub const LOST_TERMS_MAX: u64 = 1_000;
/// The arrays and strings of a request may take the memory limit divided by this number. Handlers copy them, and a small
/// item takes many times its encoded size.
pub const DECODED_REQUEST_DIVISOR: usize = 16;
/// They may always take this much, which is enough for the most items that a request may have.
pub const DECODED_REQUEST_BYTES_MIN: usize = 4 << 20;
/// An OffsetFetch for more partitions of a group gets only one result for a repeated partition.
pub const REPEATED_OFFSETS_MAX: usize = 256;
/// Memory that is charged per encoded byte of a response that is still being built from structures and strings.
pub const RESPONSE_ITEM_MEMORY_FACTOR: usize = 6;
/// The memory that such a response gets even if other responses have used up their share.
pub const RESPONSE_ITEMS_GUARANTEED_BYTES: usize = 1 << 20;
/// Maximum size of a buffer into which a log reads several batches.
pub const LOG_READ_BUFFER_BYTES: usize = 1 << 20;
/// Record bytes after which a fetch lets its shard do other work.
pub const FETCH_BYTES_PER_TURN: usize = 256 << 10;
/// Record bytes that a streamed fetch reads, verifies and sends at a time. They fit in the CPU cache.
pub const FETCH_CHUNK_BYTES: usize = 128 << 10;
/// Time for which a fetch may wait for the memory of its first batch, even if its `max_wait_ms` is shorter.
pub const FETCH_MEMORY_WAIT_MS: u64 = 5_000;
/// The same for a forwarded fetch, whose response must arrive before the other node's deadline.
pub const FORWARDED_FETCH_MEMORY_WAIT_MS: u64 = 2_500;
/// Number of partitions from which the state of a fetch in progress is charged as request memory.
pub const WIDE_FETCH_PARTITIONS: usize = 32;
/// Measured memory of one partition in such a fetch.
pub const WIDE_FETCH_PARTITION_BYTES: usize = 1_400;
/// Maximum wait of such a fetch for records while memory is short, so that other fetches get their turn.
pub const WIDE_FETCH_TURN_MS: i32 = 500;
/// Maximum wait of such a fetch for memory. Clients give up after this time by default.
pub const WIDE_FETCH_ADMISSION_MS: u64 = 30_000;
/// Interval at which a fetch that waits for memory checks it.
pub const FETCH_MEMORY_CHECK_MS: u64 = 20;
/// Number of redirects in a row after which a leader serves a consumer that keeps fetching the partition from it.
pub const IGNORED_REDIRECTS_MAX: u32 = 32;
/// How long the leader then serves that consumer before it redirects it again. Redirects that are further apart do not
/// count as being in a row.
pub const IGNORED_REDIRECTS_PAUSE_MS: u64 = 5_000;
/// Maximum time for which a Fetch or ShareFetch waits for records, whatever its `max_wait_ms`.
pub const FETCH_WAIT_MS_MAX: u64 = 300_000;
/// Minimum timeout of a fetch at the read gate of a replica that is cut off from its leader, even if its
/// `max_wait_ms` is 0. A lower `gate_cap_ms` takes precedence.
pub const GATE_WAIT_MS_MIN: u64 = 250;
/// Timeout at the metadata read gate for requests that describe the cluster, as a multiple of the peer
/// timeout (after which a silent node counts as down). It applies only while the node has no contact with the
/// controller, and so may be partitioned.
pub const METADATA_GATE_PEER_TIMEOUTS: u64 = 6;
/// Time for which a request keeps waiting after the deadline of a read gate. The gate normally responds by its
/// deadline, so this only limits the wait for a stalled shard.
pub const GATE_GRACE_MS: u64 = 500;
/// Maximum bytes of records that a forwarded fetch requests from one node. Other forwarded requests queue behind its
/// response.
pub const FORWARDED_FETCH_BYTES_MAX: usize = 4 << 20;
/// The time after its `max_wait_ms` in which a share fetch at a pinned address may still acquire records. franz-go discards a
/// response that is 5 s late, and the records would count as delivered.
pub const SHARE_FETCH_LATE_MS_MAX: u64 = 4_000;
/// How often failures can halve the size of a forwarded share fetch. A response always has at least one batch.
pub const FORWARDED_FETCH_HALVINGS_MAX: u32 = 8;
/// Maximum wait of a forwarded long poll, which cannot be cancelled. It is repeated while the client waits.
pub const FORWARDED_POLL_MS_MAX: u64 = 5_000;
/// Maximum time for which a pending read gate may delay a response that already has results from other
/// partitions.
pub const GATE_STRAGGLER_MS_MAX: u64 = 250;
/// The same limit while the gate waits for the response of a leader that is in contact, but may be distant. A
/// longer round-trip time raises it.
pub const GATE_DISTANT_STRAGGLER_MS_MAX: u64 = 1_000;
/// Maximum partitions in one request such as Produce, ListOffsets or OffsetForLeaderEpoch. Also the maximum
/// keys in one FindCoordinator request.
pub const REQUEST_PARTITIONS_MAX: usize = 10_000;
/// Minimum timeout of Produce and DeleteRecords. These requests wait for a majority of the replicas, so one
/// with a timeout of 0 could otherwise never succeed.
pub const QUORUM_WAIT_MS_MIN: i32 = 100;
/// Maximum records of a rejected batch that get an error message; the others are listed by index only.
pub const RECORD_ERROR_MESSAGES_MAX: usize = 100;
/// Maximum distinct authorization denials and warnings whose repetitions are counted. Beyond that, all counts
/// restart.
pub const AUDIT_EVENTS_MAX: usize = 10_000;
/// Number of identical denials that are each logged.
pub const DENIALS_ALWAYS_LOGGED: u64 = 10;
/// After the first [`DENIALS_ALWAYS_LOGGED`], one log line is written per this many identical denials.
pub const DENIALS_PER_LINE: u64 = 100;
/// Maximum topics in one Metadata, DescribeTopicPartitions or DeleteShareGroupOffsets request, and maximum
/// resources in one DescribeConfigs request.
pub const METADATA_TOPICS_MAX: usize = 10_000;
/// Maximum timeout of a Produce or admin request.
pub const REQUEST_TIMEOUT_MS_MAX: u64 = 300_000;
/// Maximum time for which WriteTxnMarkers waits for a marker to commit, before it returns an error and the
/// coordinator retries.
pub const MARKER_WAIT_MS_MAX: u64 = 30_000;
/// Timeout of an admin request that has no timeout field.
pub const ADMIN_TIMEOUT_MS: u64 = 15_000;
/// How long a confirmation of a node's users and ACLs is valid (see `shard/access_lease`).
pub const ACCESS_LEASE_MS: u64 = 3_000;
/// The age from which a request renews that lease. The rest of the lease covers an election of the controller.
pub const ACCESS_RENEWAL_MS: u64 = 500;
/// How much longer than the lease a revocation waits, because the clocks of two nodes can run at different rates.
pub const ACCESS_LEASE_MARGIN_MS: u64 = 300;
/// Maximum throttle time for a client that exceeds its quota. Any remaining excess counts against its later
/// requests.
pub const QUOTA_THROTTLE_MS_MAX: u64 = 30_000;
/// Maximum quota buckets that one node tracks; the least recently used one is dropped.
pub const QUOTA_BUCKETS_MAX: usize = 10_000;
/// Timeout of an internal call, such as automatic topic creation or registration.
pub const INTERNAL_CALL_TIMEOUT_MS: u64 = 5_000;
/// How long DeleteTopics waits for nodes that are down, before it reports that they block the deletion.
pub const DELETION_WAIT_MS: u64 = 5_000;
/// Pause between the controller's attempts to complete the pending deletions.
pub const DELETION_RETRY_MS: u64 = 1_000;
/// Timeout for allocating a producer id, after which the producer gets a retriable error. It is well below
/// the shortest request timeout that a client may have, because kafka-python treats its own timeout here as
/// fatal but retries an error response indefinitely.
pub const PRODUCER_ID_TIMEOUT_MS: u64 = 2_000;
/// Maximum calls to other nodes that are waiting for a response.
pub const PENDING_CALLS_MAX: usize = 10_000;
/// Interval at which a node checks that a forwarded request without a response is still being served.
pub const CALL_PROBE_MS: u64 = 500;
/// Number of forwarded requests that a node remembers, so that it does not serve a duplicate.
pub const FORWARDS_REMEMBERED_MAX: usize = 4_096;
/// Number of subjects whose last request a node remembers at least, and half of the most (see `state/fences`). A request
/// that is older than all of these needs a new fence.
pub const FENCED_SUBJECTS_MAX: usize = 7_000;
/// The same for the producers and members whose newest connection a node remembers (see `state/fences/owners`). A connection
/// that is older than all of these must be proven again.
pub const FENCED_OWNERS_MAX: usize = 57_000;
/// The turns of its shard for which a request with a stale fence waits until its connection is found open. One is enough,
/// unless the client sends more at that moment.
pub const FENCE_RENEWAL_TURNS_MAX: usize = 8;
/// How often a waiting request checks whether the node's disk has stalled.
pub const DISK_STALL_CHECK_MS: u64 = 100;
/// Delay before a call to the controller or another node is resent if it got no response. Also the maximum
/// backoff after a failed attempt to call the controller.
pub const CALL_RESEND_MS: u64 = 500;
/// Number of peer timeouts for which the controller needs a detour to a peer before it transfers its leadership, and
/// between two attempts to do so (see `shard::cluster::detours`).
pub const CONTROLLER_DETOUR_PEER_TIMEOUTS: u64 = 3;
/// The maximum number of duplicate processes, and of avoided addresses, that a node remembers for one peer.
pub const PEER_DUPLICATES_MAX: usize = 16;
/// How often a request to raise the cluster level checks the reports of the other nodes.
pub const LEVEL_POLL_MS: u64 = 10;
/// The interval between two checks whether the cluster level is due to rise.
pub const LEVEL_RISE_POLL_MS: u64 = 100;
/// The default of `chronik.level.rise.delay.ms` in a cluster of several nodes.
pub const LEVEL_RISE_DELAY_MS: u64 = 600_000;
/// Pause between the retries of each step of a node removal: catching up with the metadata, the safety check,
/// and querying whether the metadata group has reached its target members.
pub const QUORUM_POLL_MS: u64 = 50;
/// How long a health check waits at the metadata read gate, and then for the other nodes' reports.
pub const HEALTH_QUERY_TIMEOUT_MS: u64 = 1_500;
/// How long readiness allows for an election, before it treats a Raft group as offline.
pub const ELECTION_GRACE_MS: u64 = 3_000;
/// Longest pause between a starting node's checks of whether its replicas have caught up.
pub const CATCH_UP_POLL_MS: u64 = 100;
/// Pause between the checks of whether a new disk can be readmitted safely.
pub const READMISSION_POLL_MS: u64 = 1_000;
/// Maximum node messages queued for the transport between two turns. Further messages are dropped.
pub const NODE_OUTBOX_MAX: usize = 100_000;
/// Maximum partitions, over all topics, whose leader one node tracks.
pub const LEADER_TABLE_MAX: usize = 1_000_000;
/// Maximum bytes of the command or reply in a `ControllerCall` or `ControllerReply` message.
pub const NODE_MESSAGE_BYTES_MAX: usize = chronik_metadata::limits::REPLY_BYTES_MAX;
const _: () = assert!(chronik_metadata::limits::COMMAND_BYTES_MAX <= NODE_MESSAGE_BYTES_MAX);
// A node's list of leaderships is one message. An entry of 320 bytes has an ISR of more than 64 replicas.
const _: () = assert!(chronik_metadata::limits::PARTITIONS_MAX * 320 <= NODE_MESSAGE_BYTES_MAX);
/// Maximum size of a record batch, whatever `max.message.bytes` allows. A batch must fit into one log entry.
pub const BATCH_BYTES_MAX: usize = chronik_log::limits::ENTRY_DATA_BYTES_MAX;
/// The largest window or block that the decoder of a stored batch fills. A batch that needs more is recompressed.
pub const STORED_WINDOW_BYTES_MAX: usize = 4 << 20;
/// The factor by which a batch may grow beyond `max.message.bytes` when it is recompressed with the same codec.
pub const PORTABLE_BATCH_GROWTH_MAX: usize = 4;
const _: () = assert!(chronik_metadata::limits::BROKERS_MAX <= chronik_log::limits::IDENTITY_MEMBERS_MAX);
const _: () = assert!(chronik_metadata::limits::BROKERS_MAX <= chronik_replica::limits::RAFT_MEMBERS_MAX);
/// Maximum groups in one request.
pub const REQUEST_GROUPS_MAX: usize = 10_000;
/// Timeout for finding a coordinator, including the creation of its topic, after which the client gets a
/// retriable error.
pub const COORDINATOR_SEARCH_MS: u64 = 5_000;
/// How long a client may keep asking a node that is cut off for a coordinator on one connection. It outlasts an election,
/// and keeps the client's reconnection backoff short if every node is cut off.
pub const CUT_OFF_COORDINATOR_SEARCH_MS: u64 = 2_000;
/// Maximum time for which a request waits for a coordinator that is starting, before the client gets a
/// retriable error. No longer than [`PRODUCER_ID_TIMEOUT_MS`], because InitProducerId is one of these
/// requests.
pub const COORDINATOR_START_MS: u64 = 2_000;
/// Maximum time for which a request waits for its coordinator's reply, unless it waits for other members of a group. It is half
/// of the clients' default request timeout.
pub const COORDINATOR_REPLY_MS: u64 = 15_000;
/// How long the record that completes a transaction waits to share the sync of another record.
pub const COORDINATOR_LINGER_MS: u64 = 20;
/// Capacity of one coordinator's inbox. A request that finds it full fails with a retriable error.
pub const COORDINATOR_REQUESTS_QUEUED_MAX: usize = 10_000;
/// Maximum requests that one coordinator has accepted but not replied to, because they wait for other members
/// or for the log.
pub const COORDINATOR_REQUESTS_WAITING_MAX: usize = 100_000;
/// Number of pending appends and read gate passes at which a coordinator postpones further timeouts.
/// Thousands of transactions may time out together, and would overflow the append queue of the partition.
pub const COORDINATOR_PENDING_BEFORE_EXPIRY_MAX: usize = 1_000;
/// The pause between two steps of a cleanup, or of handling many expired deadlines.
pub const COORDINATOR_STEP_PAUSE_MS: i64 = 1;
/// Backoff before a coordinator that failed, or could not confirm its leadership, is started again. Also the
/// backoff between attempts to reach a share coordinator.
pub const COORDINATOR_RETRY_MS: u64 = 50;
/// Time after which a read or a registration that another node has not responded to is sent again. It allows for the
/// transfer of the whole Schema Registry to a node without a replica.
pub const REGISTRY_RESEND_MS: u64 = 2_000;
/// Maximum memory of the parsed schemas that one node caches; the least recently used are evicted.
pub const PARSED_SCHEMA_BYTES_MAX: usize = 128 << 20;
/// Memory that the caches of parsed schemas keep when the registry's state fills their share. Without it, a full registry
/// would make schema validation parse a schema for each batch.
pub const SCHEMA_CACHES_BYTES_MIN: usize = 1 << 20;
/// Bytes that a cache entry counts toward [`PARSED_SCHEMA_BYTES_MAX`] for the schema and for each dependency, in addition
/// to the parsed form.
pub const PARSED_SCHEMA_OVERHEAD_BYTES: usize = 512;
/// The memory that schema validation reserves for a decompressed record at first.
pub const VALIDATED_RECORD_BYTES_USUAL: usize = 1 << 20;
/// Maximum schemas that the validation of one batch holds for its keys, and for its values. Beyond that, it looks them
/// up again.
pub const SCHEMAS_CACHED_PER_BATCH_MAX: usize = 32;
/// The work that a Produce request may do on its shard without a pause, in bytes of uncompressed batches. A batch that
/// exceeds it goes to a worker thread.
pub const PRODUCE_COST_PER_TURN: usize = 2 << 20;
/// The cost of a byte that must be decompressed, relative to one that is only validated.
pub const DECOMPRESSION_COST: usize = 32;
/// The same for a byte that must be compressed.
pub const COMPRESSION_COST: usize = 512;
/// The compression ratio beyond which a small batch goes to a worker thread too.
pub const SMALL_BATCH_RATIO_MAX: usize = 128;
/// Maximum large batches that a node prepares concurrently, for each of its shards. One topic gets half of them.
pub const BATCH_WORKERS_PER_SHARD: usize = 4;
/// Maximum batches that a shard validates concurrently with parsed schemas, and separately by ids alone.
pub const VALIDATIONS_MAX: usize = 6;
/// The share of one topic in [`VALIDATIONS_MAX`].
pub const VALIDATIONS_PER_TOPIC_MAX: usize = 2;
/// Timeout for all share coordinator calls that one share group request needs.
pub const SHARE_STATE_MS: u64 = 5_000;
/// Maximum concurrent calls to share coordinators or partition leaders for one share group request.
pub const SHARE_CALLS_IN_FLIGHT_MAX: usize = 64;
/// Timeout of one WriteTxnMarkers request to one node, and of the metadata read gate if a partition that
/// needs a marker is unknown.
pub const MARKER_CALL_MS: u64 = 5_000;
/// Backoff before markers that could not be written are retried.
pub const MARKER_RETRY_MS: u64 = 100;
/// Maximum length of a share group member id in bytes, which is that of a UUID in text form.
pub const SHARE_MEMBER_BYTES_MAX: usize = 36;
/// Maximum share sessions on one node. `group.share.max.share.sessions` can only lower it.
pub const SHARE_SESSIONS_MAX: usize = 2_000;
/// Maximum share sessions of one connection; opening another one closes the oldest.
pub const SHARE_SESSIONS_PER_CONNECTION_MAX: usize = 16;
/// Maximum partitions in one share session.
pub const SHARE_SESSION_PARTITIONS_MAX: usize = 10_000;
/// Capacity of the inbox of one share-partition leader.
pub const SHARE_REQUESTS_QUEUED_MAX: usize = 1_000;
/// Maximum log reads of one share fetch for one partition. A fetch reads again if it found only records that
/// cannot be delivered, such as markers or aborted records.
pub const SHARE_READS_PER_FETCH_MAX: usize = 32;
/// Timeout for a share-partition leader to load its state from the share coordinator.
pub const SHARE_LOAD_MS: u64 = 10_000;
/// Timeout for persisting a share-partition's state at the share coordinator, including retries.
pub const SHARE_WRITE_MS: u64 = 5_000;
/// Timeout of a single request to a share coordinator on another node.
pub const SHARE_CALL_MS: u64 = 1_000;
/// How long a share session of another node may stay unused after its acquisition locks have expired.
pub const FORWARDED_SHARE_SESSION_IDLE_MS: u64 = 60_000;
/// How often a node tries to close a share session that it has opened at another node.
pub const FORWARDED_SHARE_CLOSE_ATTEMPTS_MAX: usize = 10;
/// Maximum records in one write to a dead-letter queue.
pub const DEAD_LETTER_RECORDS_MAX: usize = 1_000;
/// Maximum bytes that one such write reads and writes, unless a single batch or record is larger.
pub const DEAD_LETTER_BYTES_MAX: usize = 1 << 20;
/// The pause after a failed write to a dead-letter queue.
pub const DEAD_LETTER_RETRY_MS: u64 = 250;
/// The consecutive failures of that write at which it is first reported. An election causes fewer.
pub const DEAD_LETTER_FAILURES_BEFORE_REPORT: u64 = 6;
/// The failures between two reports, and after which a group without members leaves the write to its next fetch.
pub const DEAD_LETTER_FAILURES_MAX: u64 = 240;
/// Backoff before retrying to open a replica that failed for lack of file descriptors or disk space.
pub const REOPEN_MS: u64 = 1_000;
/// Maximum logs that one shard opens concurrently. It is lower than the number of the shard's disk threads,
/// so that some remain for reads.
pub const LOGS_OPENING_MAX: usize = 6;
/// Replicas that a shard creates, or closes for deleted topics, before it lets its other work run.
pub const REPLICA_CHANGES_PER_TURN: usize = 64;

/// The traffic counters of deleted topics are dropped when there are this many more counters than topics.
pub const DELETED_TOPIC_COUNTERS_MAX: usize = 1_000;

/// Maximum corrupt replicas that one controller command replaces.
pub const REPAIRS_PER_COMMAND_MAX: usize = 1_000;
/// Maximum partitions in one survey of replicas, and in the command that records their unclean elections.
pub const UNCLEAN_ELECTIONS_PER_COMMAND_MAX: usize = 1_000;
/// How long a node waits for the election of a replica that it has just salvaged.
pub const SALVAGE_ELECTION_TIMEOUT_MS: u64 = 30_000;
/// Time for which a corrupt replica's partition must have had the same leader on another node before the
/// replica is replaced, as a multiple of the peer timeout. It keeps the copying away from a group that is still failing over.
pub const REPAIR_DELAY_PEER_TIMEOUTS: u64 = 20;
/// Maximum interval between checks of whether a corrupt replica's partition works without it.
pub const REPAIR_POLL_MS: u64 = 1_000;
/// Maximum suspect files that a node verifies concurrently.
pub const SUSPECTS_VERIFYING_MAX: usize = 16;
/// The first and the longest pause between two checks of whether set-aside directories can be deleted.
pub const SET_ASIDE_REVIEW_PAUSE_MS: (u64, u64) = (100, 5_000);
/// Bytes of a segment that scrubbing verifies between two pauses.
pub const SCRUB_STEP_BYTES: u64 = 1 << 20;
/// Minimum bytes that a step counts toward the scrubbing rate, which also limits the seeks for small files.
pub const SCRUB_CHARGED_BYTES_MIN: u64 = 128 << 10;
/// Number of consecutive verifications that a file must fail to count as corrupt.
pub const SCRUB_ATTEMPTS: usize = 3;
/// Pause before a failed verification is repeated.
pub const SCRUB_RETRY_MS: u64 = 100;
/// How often a pass of scrubbing stores its position.
pub const SCRUB_POSITION_INTERVAL_MS: u64 = 10_000;
/// Length of the time slot in which one replica of a partition may stop because scrubbing found it corrupt.
pub const SCRUB_STOP_SLOT_MS: u64 = 2 * REPAIR_POLL_MS;
/// Maximum time that a corrupt replica waits for another one to show that it is up to date.
pub const SCRUB_PROBE_TIMEOUT_MS: u64 = 500;

/// The difference up to which two wall clocks agree.
pub const CLOCK_DEVIATION_MS_MAX: u64 = 60_000;
/// How often a node compares its clock with the others', in addition to before each retention or compaction check.
pub const CLOCK_COMPARISON_INTERVAL_MS: u64 = 5_000;
/// Maximum bytes read from the file `node/accept-data-loss`.
pub const ACCEPT_DATA_LOSS_BYTES_MAX: usize = 64;
/// Maximum completed reassignments that are reported in one controller command.
pub const COMPLETIONS_PER_REPORT_MAX: usize = 1_000;
/// How long ElectLeaders repeats the transfers that fail although the preferred replica is alive.
pub const ELECTION_RETRIES_MS: u64 = 5_000;
/// The interval between those attempts. The last attempt has the rest of the request's timeout.
pub const ELECTION_ATTEMPT_MS: u64 = 500;
/// Maximum leaderships that a node takes back at the same time.
pub const LEADER_BALANCE_BATCH_MAX: usize = 64;
/// A preferred replica takes back its leadership only if it passes the read gate within this time.
pub const LEADER_BALANCE_CATCH_UP_MS: u64 = 500;
/// Interval at which the controller checks whether replicas must be added or moved.
pub const BALANCE_CHECK_INTERVAL_MS: u64 = 1_000;
/// Interval at which the controller plans again although only the free disk space can have changed.
pub const BALANCE_REPLAN_INTERVAL_MS: u64 = 30_000;
/// Maximum partitions that continuous balancing copies at the same time.
pub const BALANCE_MOVES_MAX: usize = 32;
/// Maximum partitions in one controller command that grows internal topics or changes preferred leaders.
pub const BALANCE_PARTITIONS_PER_COMMAND_MAX: usize = 500;
/// Disk space that continuous balancing leaves free on a node that receives replicas.
pub const BALANCE_FREE_BYTES_MIN: u64 = chronik_metadata::limits::RECEIVER_FREE_BYTES_MIN;
/// Minimum interval at which a node recomputes its shares of the other nodes' follower throttles.
pub const THROTTLE_SHARE_INTERVAL_MS: u64 = 100;
/// Maximum pairs of producer and partition per connection whose failed batch awaits its retry (see `state/batch_streams`).
/// Above it, the next Produce request closes the connection, and the client continues in order on a new one.
pub const FAILED_STREAMS_MAX: usize = REQUEST_PARTITIONS_MAX;
/// The number of such pairs for which a connection without any keeps its memory.
pub const IDLE_CONNECTION_STREAMS: usize = 16;
/// How long a connection's backlog may hide where the retries of a producer without sequence numbers begin. After that, the
/// next Produce request closes the connection.
pub const RETRY_DOUBT_MS_MAX: u64 = 1_000;
/// Number of forwarded batches whose result a leader remembers at least, and half of the most. A batch whose predecessor is
/// older than all of these gets a retriable error, unless its producer is idempotent.
pub const FORWARDED_BATCHES_MAX: usize = PENDING_CALLS_MAX;
/// Maximum interception rules that are active at the same time.
pub const INTERCEPTIONS_MAX: usize = 1_024;
/// Maximum holders of requests that are active at the same time.
pub const REQUEST_HOLDERS_MAX: usize = 64;
/// Maximum requests that wait to be taken by one holder. Further requests are not held.
pub const HELD_REQUESTS_MAX: usize = 4_096;
/// How long a request waits for a holder's decision before it continues unchanged.
pub const HOLD_MS_MAX: u64 = 30_000;
/// The timeline shows that a request was held if that took at least this long.
pub const HOLD_SHOWN_MS_MIN: u64 = 100;
/// Maximum delay of an interception rule.
pub const INTERCEPTION_DELAY_MS_MAX: u64 = 600_000;
/// Maximum intercepted requests that one rule keeps; the oldest are dropped.
pub const INTERCEPTED_REQUESTS_MAX: usize = 1_000;
/// Maximum topic names that are kept of one intercepted request.
pub const INTERCEPTED_TOPICS_MAX: usize = 64;
/// Maximum client ids that a cluster remembers in order to detect a misspelt one; the oldest are dropped.
pub const KNOWN_CLIENT_IDS_MAX: usize = 1_024;
/// Maximum groups whose last subscription a test cluster remembers; the oldest are dropped.
pub const REMEMBERED_SUBSCRIPTIONS_MAX: usize = 10_000;
/// Maximum length of a remembered client id, in bytes.
pub const KNOWN_CLIENT_ID_BYTES_MAX: usize = 1_024;

/// Maximum events that a timeline (a test cluster's event history) keeps in each of its six classes; the
/// oldest are evicted.
pub const TIMELINE_EVENTS_PER_CLASS_MAX: usize = 4_096;
/// Maximum evicted leadership events that a timeline retains because they were still in effect.
pub const TIMELINE_LEADERS_MAX: usize = 16_384;
/// Maximum partitions of one request that a timeline keeps.
pub const TIMELINE_PARTITIONS_MAX: usize = 16;
/// Maximum steps of one request that a timeline keeps.
pub const TIMELINE_STEPS_MAX: usize = 8;
/// Maximum members of one group generation that a timeline keeps.
pub const TIMELINE_MEMBERS_MAX: usize = 128;
/// Maximum bytes of a name or message that a timeline keeps. The longest valid topic name fits.
pub const TIMELINE_NAME_BYTES_MAX: usize = 256;

/// Interval at which the epoch of a disk that is being written advances, in milliseconds (see
/// `shard::cluster::rollback`). Peers cannot detect that a disk was restored from a copy if the node stopped within
/// this time after the copy was taken.
pub const DISK_HISTORY_INTERVAL_MS: u64 = 1_000;
/// Maximum replicas of a rolled-back disk that wait at the read gate at the same time.
pub const REPLICAS_RECOVERING_MAX: usize = 64;
/// Longest pause between two passes over the suspended replicas, in milliseconds.
pub const ROLLBACK_RECOVERY_PAUSE_MS: u64 = 500;

/// Maximum time for which one pause of a backup delays transaction commits and DeleteRecords requests, in milliseconds.
pub const BACKUP_PAUSE_MS_MAX: u64 = 5_000;
/// Maximum time for which a backup waits for the commits that began before its pause, in milliseconds.
pub const BACKUP_DRAIN_MS_MAX: u64 = 1_000;
/// Maximum time for which one request of a backup waits at the read gates, in milliseconds.
pub const BACKUP_GATE_MS_MAX: u64 = 1_000;
/// Pause before a backup enters the read gate of a replica again, in milliseconds.
pub const BACKUP_GATE_RETRY_MS: u64 = 10;
/// Maximum partitions in one request of a backup.
pub const BACKUP_PARTITIONS_MAX: usize = 8_192;
/// Maximum size of one read of a backup, in bytes.
pub const BACKUP_READ_BYTES_MAX: usize = 1 << 20;
/// Interval at which a node checks whether a backup keeps deleted files without reading, in milliseconds.
pub(crate) const BACKUP_STALL_CHECK_MS: u64 = 5_000;

/// Maximum number of records in one batch with which a coordinator adjusts to a loss.
pub const LOSS_RECORDS_PER_BATCH_MAX: usize = 100;
/// How long an unclean election waits for the coordinators to adjust. One that is offline does so when it returns.
pub const LOSS_SETTLE_WAIT_MS: u64 = 1_000;
/// How often a node of a cluster that has lost records looks for transactions that no coordinator will end.
pub const ABANDONED_TRANSACTIONS_CHECK_MS: u64 = 2_000;
/// Maximum number of open transactions about which one request asks a coordinator.
pub const TRANSACTIONS_PER_QUERY_MAX: usize = 1_000;
/// For how many round trips the responses that continue a backlog may leave the consumer's other partitions out. Their
/// gates then take one more.
pub const LEFT_OUT_ROUND_TRIPS_MAX: u64 = 3;
