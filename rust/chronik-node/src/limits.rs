//! Every bound of this crate, named. What grows anywhere in the I/O layer is bounded by a line here.

use std::time::Duration;

// ---- client connections ------------------------------------------------------------------------------------------

/// Client connections of one process, over all of its nodes.
pub const CONNECTIONS_MAX: usize = 10_000;
/// One descriptor in so many is for files of logs. Those of idle partitions are closed when others need theirs.
pub const LOG_DESCRIPTORS_DIVISOR: usize = 4;
/// Descriptors that neither client connections nor logs may take: peers and listeners live on them.
pub const DESCRIPTORS_RESERVED: usize = 64;
/// Addresses of one name that a node listens at.
pub const LISTEN_ADDRESSES_MAX: usize = 8;
/// Ports that are tried when the system chooses one that has to be free at several addresses.
pub const PORT_BIND_ATTEMPTS_MAX: usize = 16;
/// Connections the kernel may hold for us before they are accepted.
pub const ACCEPT_BACKLOG: i32 = 1_024;
/// Time after which a client that waits for `max.connections` to let it in is looked at again, should the setting have
/// changed.
pub const ADMISSION_RECHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Pause after `accept` failed for want of descriptors or memory.
pub const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// Shortest time between two log lines of a listener about clients it could not take.
pub const ACCEPT_WARNING_INTERVAL: Duration = Duration::from_secs(1);

/// What an idle connection keeps ready to read into.
pub const READ_BUFFER_BYTES: usize = 4 << 10;
/// A read buffer that has grown beyond this is given back when the connection falls silent. Above what small frames
/// make of [`READ_BUFFER_BYTES`], so that a client of small requests keeps its buffer.
pub const READ_BUFFER_BYTES_KEPT: usize = 4 * READ_BUFFER_BYTES;
/// What a connection with much to say is given per read.
pub const READ_BUFFER_BYTES_MAX: usize = 64 << 10;
/// Frames up to this size are cut out of the shared read buffer; larger ones get a buffer of their own.
pub const SHARED_FRAME_BYTES_MAX: usize = 16 << 10;
/// First allocation for a large frame. It grows by `LARGE_FRAME_GROWTH` as bytes arrive, never ahead of them.
pub const LARGE_FRAME_BYTES_INITIAL: usize = 64 << 10;
/// How many times the bytes already received a frame's buffer may be.
pub const LARGE_FRAME_GROWTH: usize = 16;

/// Requests of one connection executing at a time (only produces overlap).
pub const REQUESTS_EXECUTING_MAX: usize = 64;
/// Requests of one connection received and not yet started. Beyond it the socket is not read.
pub const REQUESTS_WAITING_MAX: usize = 64;
/// Bytes of requests received and not yet answered, per connection. Beyond it the socket is not read.
pub const REQUEST_BYTES_MAX: usize = 16 << 20;
/// Memory assumed where the system does not say how much there is, in bytes.
pub const MEMORY_BYTES_ASSUMED: u64 = 4 << 30;
/// One byte in so many is for requests received and not yet answered.
pub const REQUESTS_MEMORY_DIVISOR: usize = 4;
/// One byte in so many is for recent entries of logs.
pub const TAILS_MEMORY_DIVISOR: usize = 8;
/// Most bytes of requests received and not yet answered, per node. Beyond it no client socket is read.
pub const NODE_REQUEST_BYTES_MAX: usize = 512 << 20;
/// Bytes of answers not yet taken by the client. Beyond it no further request of the connection starts.
pub const RESPONSE_BYTES_MAX: usize = 8 << 20;
/// A buffer of small answers that has grown beyond this is given back when they are written.
pub const WRITE_BUFFER_BYTES_KEPT: usize = 1 << 10;
/// Pieces handed to one vectored write.
pub const WRITE_CHUNKS_MAX: usize = 64;

/// Longest time a client may take for its TLS handshake, and again for its login.
pub const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// Longest download of a key set.
pub const KEY_SET_TIMEOUT: Duration = Duration::from_secs(10);
/// Shortest pause between two downloads of a key set, whatever is configured.
pub const KEY_SET_REFRESH_INTERVAL_MIN: Duration = Duration::from_millis(100);
/// Size of a key set that is downloaded, in bytes.
pub const KEY_SET_BYTES_MAX: u64 = 1 << 20;
/// Certificate subjects that a listener remembers, in order to warn about each only once.
pub(crate) const SUBJECTS_REMEMBERED_MAX: usize = 1_000;
/// How long the end of an encrypted connection may take to be told to its client.
pub const TLS_SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(1);
/// Longest time a frame may take from its first byte to its last.
pub const FRAME_TIMEOUT: Duration = Duration::from_secs(30);
/// What stands for no limit of silence: far enough not to matter, near enough not to overflow.
pub const IDLE_TIMEOUT_UNLIMITED: Duration = Duration::from_secs(10 * 365 * 86_400);

// ---- peers -------------------------------------------------------------------------------------------------------

/// Bytes of one peer frame: the largest message between replicas.
pub const PEER_FRAME_BYTES_MAX: usize = chronik_replica::limits::MESSAGE_BYTES_MAX;
const _: () = {
    assert!(chronik_broker::limits::NODE_MESSAGE_BYTES_MAX < PEER_FRAME_BYTES_MAX);
    // Requests and responses that one node forwards to another.
    assert!(chronik_wire::limits::MAX_FRAME_BYTES < PEER_FRAME_BYTES_MAX);
    assert!(chronik_broker::limits::FETCH_RESPONSE_BYTES_MAX < PEER_FRAME_BYTES_MAX);
};
/// Bytes of the first frame in either direction, before the other side is known.
pub const PEER_HANDSHAKE_BYTES_MAX: usize = 1 << 10;
/// Bytes queued towards one peer. What does not fit is dropped: Raft repeats what matters.
pub const PEER_QUEUE_BYTES_MAX: usize = 64 << 20;
/// Bytes given to a peer's connection at a time: what urgent messages wait for.
pub const PEER_WRITE_BYTES: usize = 256 << 10;
/// Bytes read from a peer before the shard gets a turn. A whole window of small entries in one turn would keep a node
/// that catches up from its heartbeats.
pub const PEER_READ_BYTES: usize = 2 << 20;
/// Messages queued towards one peer.
pub const PEER_QUEUE_MESSAGES_MAX: usize = 65_536;
/// How long a leader that appends all the time may keep what no acknowledgement waits for, so that it goes with the
/// next append: word of what is committed, and entries for followers beyond the majority.
pub const PEER_APPEND_LINGER: Duration = Duration::from_millis(1);
/// Time for a connection to one address of a peer.
pub const PEER_CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// Time for exchanging hellos over a connection that is there.
pub const PEER_HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(3);
/// Addresses of one name that are tried, and different ones at which a peer may be called.
pub const PEER_ADDRESSES_MAX: usize = 8;
/// Time for looking up a name. The system asks a second name server after 5 seconds.
pub const DNS_LOOKUP_TIMEOUT: Duration = Duration::from_secs(15);
/// Names being looked up at a time. One that the name server does not answer occupies a thread until the system gives
/// up.
pub const DNS_LOOKUPS_MAX: usize = 64;
/// A peer that has been silent, or has taken no bytes, for so many of its time-outs is called anew.
pub const PEER_INACTIVITY_TIMEOUT_FACTOR: u64 = 5;
/// Looks at a silent peer before it is judged.
pub const PEER_INACTIVITY_CHECKS: u32 = 4;
/// A connection that has lasted that long was a good one: the next pause is the first again.
pub const PEER_CONNECTION_STABLE_AFTER: Duration = Duration::from_millis(100);
/// First and longest pause between attempts to reach a peer.
pub const PEER_RECONNECT_BACKOFF: (Duration, Duration) =
    (Duration::from_millis(10), Duration::from_millis(1_000));
/// Inbound peer connections of one node, those still saying hello included.
pub const PEER_CONNECTIONS_MAX: usize = 256;
/// Nodes that have called and are not registered yet. Further ones are refused until one of them is, or leaves.
pub const PEERS_JOINING_MAX: usize = 64;
/// Nodes that are remembered after they were removed, so that they can be told.
pub const PEERS_REMOVED_MAX: usize = 1_024;
/// Bytes of one question to a node of a running cluster, and of its answer.
pub const PEER_ADMIN_FRAME_BYTES_MAX: usize = 1 << 20;
/// Time for the answer of one node of a running cluster about who belongs to it.
pub const PEER_ADMIN_REQUEST_TIMEOUT: Duration = Duration::from_secs(3);
/// Time for all nodes to store a new cluster level, when `chronik-server level` raises it.
pub const RAISE_LEVEL_TIMEOUT: Duration = Duration::from_secs(30);
/// Pause before the same nodes are asked again.
pub const JOIN_RETRY_BACKOFF: Duration = Duration::from_millis(250);
/// Pause between two looks around by a node that is not registered yet.
pub const PEER_DISCOVERY_INTERVAL: Duration = Duration::from_secs(1);
/// Addresses at which a node looks for the cluster it joins.
pub const JOIN_ADDRESSES_MAX: usize = 64;
/// How long a node that joins a cluster looks for one of its nodes.
pub const JOIN_TIMEOUT: Duration = Duration::from_secs(30);
/// Messages a frozen node's peers leave for it. The oldest make room.
pub const BACKLOG_MESSAGES_MAX: usize = 100_000;
/// Messages travelling on delayed links of one shard. What does not fit is dropped.
pub const DELAYED_MESSAGES_MAX: usize = 200_000;

// ---- shards ------------------------------------------------------------------------------------------------------

/// Passes over the hosts of a shard before the turn lets connections in again.
pub const TURN_PASSES_MAX: usize = 16;
/// Shards of one process.
pub const SHARDS_MAX: usize = 64;
/// Nodes of one in-process cluster.
pub const NODES_MAX: usize = 64;
/// Events waiting at a shard above which messages between nodes are lost, as on a network. Whatever else waits there
/// is bounded by who hands it over: one sync report per node, and tasks by the requests executing.
pub const SHARD_EVENTS_MAX: usize = 100_000;
/// Threads of one shard that wait for the disk while it reads.
pub const DISK_READERS_MAX: usize = 8;
/// Threads that sync the logs of one job.
pub const SYNC_THREADS_MAX: usize = 16;
/// Sync jobs waiting for a node's disk thread.
pub const SYNC_JOBS_MAX: usize = 1_024;

// ---- control -----------------------------------------------------------------------------------------------------

/// Longest time `start` may take.
pub const START_TIMEOUT: Duration = Duration::from_secs(30);
/// Time between two log lines of a node that still reads its logs.
pub const START_LOG_INTERVAL: Duration = Duration::from_secs(5);
/// How long a node that stops may write index files for its next start.
pub const SHUTDOWN_INDEX_TIMEOUT: Duration = Duration::from_secs(5);
/// Longest time `stop` waits for a shard to end.
pub const STOP_TIMEOUT: Duration = Duration::from_secs(10);
/// Longest time a dropped cluster is waited for.
pub const DROP_TIMEOUT: Duration = Duration::from_secs(2);
/// Longest time a control call may take, the cluster's own work included.
pub const CONTROL_TIMEOUT: Duration = Duration::from_secs(30);
/// Log lines kept per node; the oldest make room.
pub const LOG_LINES_PER_NODE: usize = 2_000;
/// Bytes of one captured log line.
pub const LOG_LINE_BYTES_MAX: usize = 4 << 10;
/// Log lines waiting for the subscriber outside; further ones are counted and dropped.
pub const LOG_FEED_LINES_MAX: usize = 10_000;
/// Longest time to wait for the election of a leader that somebody asks for.
pub const LEADER_TIMEOUT: Duration = Duration::from_secs(10);
/// Longest time an administrative request may take.
pub const ADMIN_TIMEOUT: Duration = Duration::from_secs(15);
/// Time after which a leader transfer is asked for again.
pub const TRANSFER_RETRY_INTERVAL: Duration = Duration::from_millis(500);
/// Longest time a stopping node waits for others to take over what it leads.
pub const SHUTDOWN_TRANSFER_TIMEOUT: Duration = Duration::from_millis(500);

/// Longest time `advance` and `compact` wait for coordinators and replicas to finish what is due.
pub const SETTLE_TIMEOUT: Duration = Duration::from_secs(30);
/// The same for `advance` while a link has a fault. Such a link may prevent all progress, so it then returns normally.
pub const SETTLE_WITH_FAULTS_TIMEOUT: Duration = Duration::from_secs(5);
/// First pause between two checks of such a wait. Each further pause is twice as long.
pub const SETTLE_PAUSE_MIN: Duration = Duration::from_micros(250);
/// Longest pause between two checks.
pub const SETTLE_PAUSE_MAX: Duration = Duration::from_millis(20);
/// Client ids that an error message lists.
pub const CLIENT_IDS_SHOWN_MAX: usize = 10;

/// How long the replicas of a node that leaves the cluster may take to move away.
pub const DRAIN_TIMEOUT: Duration = Duration::from_secs(120);
/// How long a node waits for a removal to finish before it reports the progress.
pub const REMOVAL_PROGRESS_INTERVAL: Duration = Duration::from_secs(2);
/// How often `remove` repeats a progress line that has not changed.
pub const REMOVAL_REPEAT_INTERVAL: Duration = Duration::from_secs(30);

/// Time between two looks at the space left on a node's volume.
pub const SPACE_CHECK_INTERVAL: Duration = Duration::from_secs(2);

// ---- work on logs --------------------------------------------------------------------------------------------------

/// What a task reads and writes before it pauses and looks whether it may go on.
pub const LOG_TASK_STEP_BYTES: u64 = 256 << 10;
/// Bytes that the compactions of one node and shard read and write per second at most. A log is read twice, and what
/// stays of it is written once.
pub const LOG_TASK_BYTES_PER_SECOND_MAX: u64 = 320 << 20;
/// Bytes that are read per second at most to find damage before a reader does. Nobody waits for that, and readers may
/// wait for the disk.
pub const VERIFY_BYTES_PER_SECOND_MAX: u64 = 32 << 20;
/// Of so many parts of the time a check works one at most.
pub const VERIFY_TIME_DIVISOR: u32 = 10;
/// Longest pause after a step, which may have stood still with the whole process.
pub const LOG_TASK_PAUSE_MAX: Duration = Duration::from_secs(2);

/// Time between the log lines that say how far long work is.
pub const PROGRESS_LOG_INTERVAL: Duration = Duration::from_secs(10);
/// Connections that one HTTP listener serves at a time; the oldest makes room.
pub const HTTP_CONNECTIONS_MAX: usize = 64;
/// How long such a connection is served before it has to.
pub const HTTP_CONNECTION_TIME_MIN: Duration = Duration::from_millis(500);
/// Size of a key store, a trust store or a file of revocation lists.
pub const STORE_BYTES_MAX: u64 = 64 << 20;
/// Iterations of a password-based key derivation; Java has the same limit.
pub const KEY_DERIVATION_ITERATIONS_MAX: i64 = 5_000_000;
/// How long before its expiry a certificate causes a warning.
pub const CERTIFICATE_EXPIRY_NOTICE: Duration = Duration::from_secs(30 * 24 * 60 * 60);
/// How often that warning is repeated.
pub const CERTIFICATE_WARNING_INTERVAL: Duration = Duration::from_secs(24 * 60 * 60);
/// Length of the shortest peer secret. Any caller can obtain an HMAC made with it and test guesses offline.
pub const PEER_SECRET_BYTES_MIN: usize = 16;
/// Bytes that all nodes of a snapshot file hold together; all of it is in memory when the file is opened.
pub const SNAPSHOT_FILE_BYTES_MAX: u64 = 4 << 30;
