//! The size limits, timeouts and intervals of this crate. Every queue and buffer of the I/O layer is bounded
//! by a constant in this file.

use std::time::Duration;

// ---- client connections ------------------------------------------------------------------------------------------

/// The maximum number of client connections of one process, summed over all of its nodes.
pub const CONNECTIONS_MAX: usize = 10_000;
/// Log files may use the process's file descriptor limit divided by this number. The files of idle partitions
/// are closed when other partitions need descriptors.
pub const LOG_DESCRIPTORS_DIVISOR: usize = 4;
/// The number of file descriptors reserved for peers and listeners, which neither client connections nor logs
/// may use.
pub const DESCRIPTORS_RESERVED: usize = 64;
/// The unused descriptors of client connections that log files leave free, for peers and new clients.
pub(crate) const DESCRIPTORS_NOT_SHARED: usize = 2 * PEER_CONNECTIONS_MAX;
/// The maximum number of addresses to which a listener binds when its host name resolves to several.
pub const LISTEN_ADDRESSES_MAX: usize = 8;
/// The maximum number of attempts to find a system-chosen port that is free on all addresses of a listener.
pub const PORT_BIND_ATTEMPTS_MAX: usize = 16;
/// The `listen` backlog: the number of connections that the kernel queues until they are accepted.
pub const ACCEPT_BACKLOG: i32 = 1_024;
/// How often a connection that waits because of `max.connections` is checked again, in case the setting has
/// changed.
pub const ADMISSION_RECHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The pause after `accept` has failed, for example for lack of file descriptors or memory.
pub const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// The amount of memory that is assumed if the system does not report it.
pub const MEMORY_BYTES_ASSUMED: u64 = 4 << 30;
/// The unsent bytes in the kernel's buffer of one client socket may use the memory limit divided by this number.
pub const SOCKET_MEMORY_DIVISOR: usize = 4_096;

/// The timeout for downloading a key set (JWKS).
pub const KEY_SET_TIMEOUT: Duration = Duration::from_secs(10);
/// The minimum time between two downloads of a key set, regardless of the configuration.
pub const KEY_SET_REFRESH_INTERVAL_MIN: Duration = Duration::from_millis(100);
/// The maximum size of a downloaded key set.
pub const KEY_SET_BYTES_MAX: u64 = 1 << 20;
/// The timeout for sending the TLS `close_notify` alert to a client.
pub const TLS_SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(1);
/// The size of a read from the socket of a busy TLS connection.
pub const TLS_READ_AHEAD_BYTES: usize = 32 << 10;

// ---- peers -------------------------------------------------------------------------------------------------------

/// The maximum size of the handshake frame, which is read before the other side is identified.
pub const PEER_HANDSHAKE_BYTES_MAX: usize = 1 << 10;
/// How long heartbeats and votes avoid a lane after it had a full write queued. The socket buffers may hold those bytes
/// for much longer than the queue does.
pub const LANE_BUSY_TIME: Duration = Duration::from_secs(2);
/// The maximum number of lanes that a node opens to all its peers together.
pub const PEER_LANES_MAX: usize = 256;
/// Those lanes may also use at most the process's file descriptor limit divided by this number.
pub const LANE_DESCRIPTORS_DIVISOR: usize = 32;
/// The number of bytes read from a peer before the reader yields to the shard. Handling a whole replication
/// window of small entries in one turn would delay the heartbeats of a node that is catching up.
pub const PEER_READ_BYTES: usize = 2 << 20;
/// How long a busy leader may delay messages on which no acknowledgement depends, in order to send them with
/// the next append. These are commit index updates, and entries for followers that no acknowledgement
/// depends on.
pub const PEER_APPEND_LINGER: Duration = Duration::from_millis(1);
/// The timeout for connecting to one address of a peer.
pub const PEER_CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// The timeout for setting up an established peer connection: TLS, the secret exchange and the handshake. A
/// dialer applies it to each step. It also bounds the wait for the admin request that follows a handshake,
/// and how long a dial attempt continues after the peer has connected to this node.
pub const PEER_HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(3);
/// How long a node waits for a response at a peer's known addresses before it admits a new process with the peer's ID.
/// That process waits meanwhile, so this is shorter than the handshake timeout.
pub const PEER_PROBE_TIMEOUT: Duration = Duration::from_secs(1);
/// The minimum time between two log lines of one kind about a node ID that two processes use.
pub const PEER_DUPLICATE_LOG_INTERVAL: Duration = Duration::from_secs(60);
/// The maximum number of resolved addresses that are tried for one host name, and of alternative addresses
/// that are tried for one peer.
pub const PEER_ADDRESSES_MAX: usize = 8;
/// The timeout for resolving a host name. The system resolver tries the next name server after 5 seconds.
pub const DNS_LOOKUP_TIMEOUT: Duration = Duration::from_secs(15);
/// The maximum number of concurrent DNS lookups. A lookup without a response occupies a thread until the
/// system resolver gives up.
pub const DNS_LOOKUPS_MAX: usize = 64;
/// A peer connection is closed and reopened when the peer has sent nothing, or has accepted no bytes, for
/// this multiple of the peer timeout.
pub const PEER_INACTIVITY_TIMEOUT_FACTOR: u64 = 5;
/// The number of consecutive checks without activity after which a peer counts as unresponsive. A pause of
/// this process, however long, counts as only one check.
pub const PEER_INACTIVITY_CHECKS: u32 = 4;
/// A peer connection that has lasted this long resets the reconnect backoff.
pub const PEER_CONNECTION_STABLE_AFTER: Duration = Duration::from_millis(100);
/// The initial and the maximum backoff between attempts to connect to a peer.
pub const PEER_RECONNECT_BACKOFF: (Duration, Duration) =
    (Duration::from_millis(10), Duration::from_millis(1_000));
/// How long a node that founds a cluster alone, with a Raft listener, waits before it serves clients. It exceeds the
/// longest reconnect backoff of any former peers.
pub const FORMER_PEERS_WAIT: Duration = Duration::from_millis(1_500);
/// How long after the bootstrap a cluster of several nodes stops if another cluster knows its nodes as members.
pub const NEW_CLUSTER_AGE_MAX: Duration = Duration::from_secs(600);
/// The maximum number of inbound peer connections of one node, including lanes and those still in the handshake.
pub const PEER_CONNECTIONS_MAX: usize = 256 + 2 * PEER_LANES_MAX;
/// The maximum number of nodes that have connected but are not yet registered. Further nodes are rejected
/// until one of them registers or disconnects.
pub const PEERS_JOINING_MAX: usize = 64;
/// The maximum number of removed nodes that are remembered, so that they can be notified of their removal.
pub const PEERS_REMOVED_MAX: usize = 1_024;
/// The maximum size of an admin request on the peer port, and of its response.
pub const PEER_ADMIN_FRAME_BYTES_MAX: usize = 1 << 20;
/// The timeout for the response to a join request. Other admin requests on the peer port get this much time
/// in addition to the timeout of their operation.
pub const PEER_ADMIN_REQUEST_TIMEOUT: Duration = Duration::from_secs(3);
/// The maximum size of the response to a Kafka request on the peer port. The largest one lists every partition.
pub const PEER_KAFKA_RESPONSE_BYTES_MAX: usize = 64 << 20;
/// How long a node waits for such a request to arrive, and for its response to be read.
pub const PEER_KAFKA_TRANSFER_TIMEOUT: Duration = Duration::from_secs(30);
/// The maximum size of a response in a backup session. The largest one lists the files of a log.
pub const BACKUP_RESPONSE_BYTES_MAX: usize = 16 << 20;
/// How long a backup waits for the response to a request that needs no disk.
pub const BACKUP_REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a backup waits for the response to a request that reads the disk.
pub const BACKUP_READ_TIMEOUT: Duration = Duration::from_secs(60);
/// How long a node keeps a backup session, and the files that it has pinned, without a request.
pub const BACKUP_IDLE_TIMEOUT: Duration = Duration::from_secs(600);
/// The interval at which a backup that makes progress keeps all its sessions open.
pub const BACKUP_PING_INTERVAL: Duration = Duration::from_secs(30);
/// The maximum number of connections to a node's local backup endpoint. A backup needs one per node of the cluster.
pub const BACKUP_LOCAL_CONNECTIONS_MAX: usize = 256;
/// The timeout for all nodes to store a new cluster level when `chronik-server level` raises it.
pub const RAISE_LEVEL_TIMEOUT: Duration = Duration::from_secs(30);
/// The pause before a joining node sends its join request to the same addresses again.
pub const JOIN_RETRY_BACKOFF: Duration = Duration::from_millis(250);
/// How often a node that is not yet registered requests the member list from other nodes.
pub const PEER_DISCOVERY_INTERVAL: Duration = Duration::from_secs(1);
/// The maximum number of addresses at which a joining node or a removal contacts the cluster.
pub const JOIN_ADDRESSES_MAX: usize = 64;
/// How long a joining node tries to reach a node of the cluster.
pub const JOIN_TIMEOUT: Duration = Duration::from_secs(30);
/// The maximum number of peer messages queued for a frozen node. At this limit, a new message displaces the
/// oldest one from the same sender.
pub const BACKLOG_MESSAGES_MAX: usize = 100_000;
/// The maximum number of messages in flight on the delayed links of one shard. Further messages are dropped.
pub const DELAYED_MESSAGES_MAX: usize = 200_000;

// ---- shards ------------------------------------------------------------------------------------------------------

/// The maximum number of passes over a shard's hosts before the turn yields to connections.
pub const TURN_PASSES_MAX: usize = 16;
/// The number of polls of other tasks after which a shard schedules a turn, even if its replicas have no work.
pub const POLLS_BEFORE_TURN_MAX: u32 = 32;
/// The minimum interval at which a shard reads its CPU time, and so the error of the longest turn.
pub const TURN_RESOLUTION: Duration = Duration::from_millis(1);
/// How long the longest turn of a shard is reported.
pub const LONGEST_TURN_WINDOW: Duration = Duration::from_secs(60);
/// The maximum number of shards of a server or an embedded cluster.
pub const SHARDS_MAX: usize = 64;
/// The maximum number of nodes of an embedded cluster.
pub const NODES_MAX: usize = 64;
/// The number of queued events at which a shard drops further peer messages, as a network would. The other
/// events are bounded by their senders: there is one sync report per node, and tasks are limited by the
/// number of executing requests.
pub const SHARD_EVENTS_MAX: usize = 100_000;
/// The interval at which a server checks that its shards run. It is a quarter of the shortest disk stall timeout.
pub const WATCHDOG_INTERVAL: Duration = Duration::from_millis(250);
/// The maximum number of threads that run blocking work for one shard. Eight remain for disk reads while both queues
/// of schema validation are full.
pub const BLOCKING_THREADS_MAX: usize =
    8 + chronik_broker::limits::BATCH_WORKERS_PER_SHARD + 2 * chronik_broker::limits::VALIDATIONS_MAX;
/// The amount of freed memory from which a node returns it to the operating system.
pub const RETURNED_BYTES_MIN: usize = 4 << 20;
/// The interval at which a node checks for such memory, and at which a server compares its replicas with its limit.
pub const MEMORY_CHECK_INTERVAL_MS: u64 = 1_000;
/// A heap of glibc may keep free memory at its end up to a server's memory limit divided by this number.
pub const HEAP_SLACK_DIVISOR: usize = 64;
/// The maximum of that amount. It holds the buffers of several large requests or responses.
pub const HEAP_SLACK_BYTES_MAX: usize = 32 << 20;
/// A server slows clients down when less than this part of its memory limit is left.
pub const MEMORY_MARGIN_DIVISOR: usize = 8;
/// How long it does so before it measures again.
pub const MEMORY_SQUEEZE_MS: u64 = 100;
/// A server measures its memory again before it can have reached that margin at this rate.
pub const MEMORY_GROWTH_BYTES_PER_MS: usize = 1 << 20;
/// The shortest interval between two such measurements.
pub const MEMORY_CHECK_INTERVAL_MS_MIN: u64 = 10;
/// The memory limit that each client connection needs. One with a waiting fetch takes half of it.
pub const CONNECTION_LIMIT_BYTES: usize = 96 << 10;
/// The client connections that a node accepts however little memory it has, so that it can still be administered.
pub const CONNECTIONS_GUARANTEED: usize = 128;
/// The approximate memory of a server without shards and replicas.
pub const SERVER_BASE_BYTES: usize = 24 << 20;
/// The same for each shard.
pub const SHARD_BASE_BYTES: usize = 1 << 20;
/// The same for each replica.
pub const REPLICA_BASE_BYTES: usize = 12 << 10;
/// The batches that a shard holds at a time in order to make progress, even if they exceed their shares of the memory.
pub const SHARD_BATCHES_MAX: usize = 3;
/// The size from which an in-memory disk returns its memory to the operating system when it is released. That takes
/// milliseconds, and the next cluster can reuse the memory of a smaller disk.
pub const RETURNED_DISK_BYTES_MIN: u64 = 16 << 20;
/// The maximum number of threads that sync the logs of one sync job in parallel.
pub const SYNC_THREADS_MAX: usize = 16;
/// The same limit while the disk is slow. Each further round of syncs then delays all writes and elections of the shard.
pub const SLOW_DISK_SYNC_THREADS_MAX: usize = 64;
/// The stack of each such thread. With the default size, the stacks of a few shards would exceed a small memory limit.
pub const SYNC_THREAD_STACK_BYTES: usize = 256 << 10;
/// The duration of a sync job from which the disk counts as slow for the next job.
pub const SLOW_SYNC_JOB_TIME: Duration = Duration::from_millis(100);
/// The maximum time between two checkpoints of a journal. A journal that is unused for a whole interval is removed.
pub const JOURNAL_CHECKPOINT_INTERVAL: Duration = Duration::from_secs(30);
/// The interval at which all journaled appends are written to their segments, however few they are.
pub const WRITE_BEHIND_INTERVAL: Duration = Duration::from_secs(1);
/// The maximum number of sync jobs queued for a node's disk thread.
pub const SYNC_JOBS_MAX: usize = 1_024;

// ---- control -----------------------------------------------------------------------------------------------------

/// The timeout for the nodes of an embedded cluster to join each other at startup or after a restore. Time
/// spent loading logs does not count.
pub const START_TIMEOUT: Duration = Duration::from_secs(30);
/// How often a starting server logs that it is still loading its logs. An embedded cluster waits for its logs
/// in steps of this length.
pub const START_LOG_INTERVAL: Duration = Duration::from_secs(5);
/// How long a stopping node may write the index files that speed up its next start.
pub const SHUTDOWN_INDEX_TIMEOUT: Duration = Duration::from_secs(5);
/// The interval at which a server checks that its TLS files can be loaded.
pub const CERTIFICATE_CHECK_INTERVAL: Duration = Duration::from_secs(2);
/// How long `stop` waits for the shard threads to exit.
pub const STOP_TIMEOUT: Duration = Duration::from_secs(10);
/// How long dropping a cluster or server waits for the shard threads to exit.
pub const DROP_TIMEOUT: Duration = Duration::from_secs(2);
/// The timeout for a call from a cluster or server handle to a shard, including the work on the shard. It
/// also bounds how long an embedded cluster waits for an added or restarted node to join, and for the
/// partitions of a readmitted node to catch up.
pub const CONTROL_TIMEOUT: Duration = Duration::from_secs(30);
/// The number of log lines kept per node. The oldest lines are discarded first.
pub const LOG_LINES_PER_NODE: usize = 2_000;
/// The size at which a captured log line is truncated.
pub const LOG_LINE_BYTES_MAX: usize = 4 << 10;
/// The maximum number of log lines queued for the receiver from `subscribe_logs`. Further lines are counted
/// and dropped.
pub const LOG_FEED_LINES_MAX: usize = 10_000;
/// The maximum number of log lines queued for standard error. Further lines are counted and dropped.
pub const LOG_OUTPUT_LINES_MAX: usize = 8_192;
/// How long an exiting process waits for its queued log lines to be written.
pub const LOG_FLUSH_TIMEOUT: Duration = Duration::from_millis(1_200);
/// The maximum lines per [`LOG_RATE_WINDOW`] of a log statement that has the given field. One line about a limit is
/// enough, because a metric counts the rest. Lines about a principal form the audit log, so they get the most.
pub const LOG_LINES_PER_WINDOW_MAX: [(&str, u32); 3] = [("limit", 1), ("principal", 1_000), ("client", 100)];
/// The period of [`LOG_LINES_PER_WINDOW_MAX`], and of the reports of suppressed lines.
pub const LOG_RATE_WINDOW: Duration = Duration::from_secs(10);
/// How long a query for a partition's leader waits for an election.
pub const LEADER_TIMEOUT: Duration = Duration::from_secs(10);
/// The timeout for an admin operation, such as a topic change, a leader transfer, a call to a coordinator or
/// the start of a node removal.
pub const ADMIN_TIMEOUT: Duration = Duration::from_secs(15);
/// The time after which an incomplete leader transfer is requested again.
pub const TRANSFER_RETRY_INTERVAL: Duration = Duration::from_millis(500);
/// How long a stopping node waits for other nodes to take over its leaderships.
pub const SHUTDOWN_TRANSFER_TIMEOUT: Duration = Duration::from_secs(10);
/// How long it waits if no further transfer completes.
pub const SHUTDOWN_TRANSFER_PAUSE_MAX: Duration = Duration::from_millis(500);

/// How long `advance` and `compact` wait for coordinators and replicas to finish the work that is due.
pub const DUE_WORK_TIMEOUT: Duration = Duration::from_secs(30);
/// How long `advance` waits while a link has a fault. The fault may prevent all progress, so this timeout is
/// not an error.
pub const DUE_WORK_WITH_FAULTS_TIMEOUT: Duration = Duration::from_secs(5);
/// The first pause when an embedded cluster polls its coordinators or replicas. Each further pause is twice
/// as long.
pub const POLL_PAUSE_MIN: Duration = Duration::from_micros(250);
/// The longest pause when an embedded cluster polls its coordinators or replicas.
pub const POLL_PAUSE_MAX: Duration = Duration::from_millis(20);
/// The maximum number of client ids that an error message lists.
pub const CLIENT_IDS_SHOWN_MAX: usize = 10;
/// The number of changes of topics that a test cluster remembers. After more, a scope reads all end offsets again.
pub const TOPIC_CHANGES_MAX: usize = 4_096;

/// The timeout for moving all replicas off a node that is being removed, and for a readmitted node to become
/// a voter in the metadata group.
pub const DRAIN_TIMEOUT: Duration = Duration::from_secs(120);
/// How long a node waits for a removal to finish before it reports the progress.
pub const REMOVAL_PROGRESS_INTERVAL: Duration = Duration::from_secs(2);
/// How often `remove` repeats a progress line that has not changed.
pub const REMOVAL_REPEAT_INTERVAL: Duration = Duration::from_secs(30);

/// How often a server checks the free space on its volume.
pub const SPACE_CHECK_INTERVAL: Duration = Duration::from_secs(2);

// ---- background tasks on logs ----------------------------------------------------------------------------

/// The number of bytes that a log task reads and writes in one step, before it pauses and checks for
/// cancellation.
pub const LOG_TASK_STEP_BYTES: u64 = 256 << 10;
/// How long after a sync or a read for clients the log tasks continue to share the disk.
pub const DISK_DEMAND_TIME: Duration = Duration::from_millis(100);
/// The shortest time that a compaction or a large fetch runs between two yields.
pub const YIELD_INTERVAL_MIN: Duration = Duration::from_micros(20);
/// A thread stops yielding when it has yielded this much longer than it has run.
pub const YIELD_DEBT_MAX: Duration = Duration::from_millis(10);
/// While it shares the disk, the background verification pauses this many times as long as it runs. No other work
/// depends on it.
pub const VERIFY_PAUSE_FACTOR: u32 = 9;
/// The longest pause after a step. The pause depends on the step's duration, which is misleadingly long if
/// the whole process was suspended.
pub const LOG_TASK_PAUSE_MAX: Duration = Duration::from_secs(2);

/// How often the progress of background tasks is logged.
pub const PROGRESS_LOG_INTERVAL: Duration = Duration::from_secs(10);
/// The maximum number of connections that one HTTP listener serves concurrently. A new connection evicts
/// another one, preferably an idle one.
pub const HTTP_CONNECTIONS_MAX: usize = 64;
/// The same for a port of the Schema Registry, whose clients keep their connections open.
pub const REGISTRY_CONNECTIONS_MAX: usize = 1_024;
/// A port of the Schema Registry may use at most the process's file descriptor limit divided by this number.
pub const REGISTRY_DESCRIPTORS_DIVISOR: usize = 8;
/// The stack size of an HTTP thread and its workers, on which nested schemas are parsed and compared recursively.
pub const HTTP_STACK_BYTES: usize = 8 << 20;
/// The minimum time for which an HTTP connection is served before it can be evicted.
pub const HTTP_CONNECTION_TIME_MIN: Duration = Duration::from_millis(500);
/// The maximum size of a key store, a trust store or a file of revocation lists.
pub const STORE_BYTES_MAX: u64 = 64 << 20;
/// The maximum iteration count of a password-based key derivation. Java has the same limit.
pub const KEY_DERIVATION_ITERATIONS_MAX: i64 = 5_000_000;
/// How long before its expiry a certificate causes a warning.
pub const CERTIFICATE_EXPIRY_NOTICE: Duration = Duration::from_hours(30 * 24);
/// How often the warning about an expiring certificate is repeated.
pub const CERTIFICATE_WARNING_INTERVAL: Duration = Duration::from_hours(24);
/// How often a connection compares the expiry of its certificates with the system clock, which may be changed.
pub const CERTIFICATE_EXPIRY_CHECK_INTERVAL: Duration = Duration::from_mins(1);
/// The minimum length of the peer secret. Any dialer can obtain an HMAC made with the secret and test guesses
/// offline.
pub const PEER_SECRET_BYTES_MIN: usize = 16;
/// The maximum total size of all nodes' data in a snapshot file. All of it is loaded into memory when the
/// file is opened.
pub const SNAPSHOT_FILE_BYTES_MAX: u64 = 4 << 30;
