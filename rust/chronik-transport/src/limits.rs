//! The size limits and timeouts of connections and peer queues.

use std::time::Duration;

// ---- client connections ------------------------------------------------------------------------------------------

/// The initial and minimum size of a read from a client connection.
pub const READ_BUFFER_BYTES: usize = 4 << 10;
/// A read buffer larger than this is freed when its connection becomes idle. Small frames do not grow a
/// buffer of [`READ_BUFFER_BYTES`] this far, so a client that sends small requests keeps its buffer.
pub const READ_BUFFER_BYTES_KEPT: usize = 4 * READ_BUFFER_BYTES;
/// The maximum size of a read into the shared read buffer. Busy connections grow to it, and peer connections
/// start with it.
pub const READ_BUFFER_BYTES_MAX: usize = 64 << 10;
/// Frames up to this size are split off the shared read buffer. A larger frame gets its own buffer.
pub const SHARED_FRAME_BYTES_MAX: usize = 16 << 10;
/// The initial allocation for a large frame. The buffer grows by `LARGE_FRAME_GROWTH` only when it is full,
/// so a declared length alone cannot cause a large allocation.
pub const LARGE_FRAME_BYTES_INITIAL: usize = 64 << 10;
/// The factor by which the full buffer of a large frame grows.
pub const LARGE_FRAME_GROWTH: usize = 16;
/// The maximum number of requests of one connection that execute concurrently. Produce requests and commits overlap.
pub const REQUESTS_EXECUTING_MAX: usize = 256;
/// The maximum number of requests of one connection that are received but not yet started. At this limit, the
/// socket is not read.
pub const REQUESTS_WAITING_MAX: usize = 64;
/// The maximum total size of one connection's requests that await a response. At this limit, the socket is
/// not read.
pub const REQUEST_BYTES_MAX: usize = 16 << 20;
/// How long a client may make no progress with a request or response while other clients lack memory.
pub const STALL_TIMEOUT: Duration = Duration::from_secs(2);
/// How often a connection that has stalled for that long checks whether other clients lack memory.
pub const STALL_CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// The size of one connection's unsent responses from which it starts no further request. The socket's buffer keeps
/// the network busy meanwhile.
pub const RESPONSE_BYTES_MAX: usize = 32 << 10;
/// A buffer for small responses that has grown larger than this is freed after they have been written.
pub const WRITE_BUFFER_BYTES_KEPT: usize = 1 << 10;
/// The maximum number of chunks in one vectored write.
pub const WRITE_CHUNKS_MAX: usize = 64;
/// The bytes that a connection reads and writes before it lets its shard do other work, and the maximum size of a
/// vectored write.
pub const CONNECTION_BYTES_PER_TURN: usize = 256 << 10;
/// The timeout for a client's TLS handshake and, separately, for its SASL authentication.
pub const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// The maximum time between the first and the last byte of a request frame.
pub const FRAME_TIMEOUT: Duration = Duration::from_secs(30);
/// The idle timeout that represents "no timeout". It is long enough never to expire, and short enough not to
/// overflow an `Instant`.
pub const IDLE_TIMEOUT_UNLIMITED: Duration = Duration::from_secs(10 * 365 * 86_400);

// ---- peers -------------------------------------------------------------------------------------------------------

/// The maximum size of a peer frame, which is that of the largest message between replicas.
pub const PEER_FRAME_BYTES_MAX: usize = chronik_replica::limits::MESSAGE_BYTES_MAX;
const _: () = {
    assert!(chronik_broker::limits::NODE_MESSAGE_BYTES_MAX < PEER_FRAME_BYTES_MAX);
    // Requests and responses that one node forwards to another must fit in a peer frame too.
    assert!(chronik_wire::limits::MAX_FRAME_BYTES < PEER_FRAME_BYTES_MAX);
    assert!(chronik_broker::limits::FETCH_RESPONSE_BYTES_MAX < PEER_FRAME_BYTES_MAX);
};
/// The maximum total size of the non-urgent messages queued for one peer. Further ones are dropped, and Raft
/// retransmits what is still needed. An empty queue accepts one larger message.
pub const PEER_QUEUE_BYTES_MAX: usize = 64 << 20;
/// The size of that queue from which leaders send the peer fewer appends at a time.
pub const PEER_CONGESTED_BYTES: usize = 8 << 20;
/// Queued bytes are charged divided by this number, because they usually share their buffers with the log's cache and
/// with the queues of other followers.
pub const PEER_QUEUE_SHARING: usize = 2;
/// The queued bytes up to which a partition is served before the busier ones.
pub const LIGHT_FLOW_BYTES_MAX: usize = 64 << 10;
/// The bytes by which the messages of such partitions may exceed [`PEER_QUEUE_BYTES_MAX`].
pub const LIGHT_FLOWS_RESERVE_BYTES: usize = 16 << 20;
/// The number of bytes handed to a peer connection at a time, which bounds how long an urgent message waits
/// behind other messages.
pub const PEER_WRITE_BYTES: usize = 256 << 10;
/// The maximum number of messages in each of the two queues for one peer, the urgent and the normal one.
pub const PEER_QUEUE_MESSAGES_MAX: usize = 65_536;
