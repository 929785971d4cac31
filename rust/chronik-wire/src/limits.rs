//! The size and count limits of this crate.

/// Largest request frame on a connection that is authenticated or needs no authentication, in bytes.
pub const MAX_FRAME_BYTES: usize = 100 * 1024 * 1024;

/// Largest replicated state of one partition (not its log, but state such as a coordinator's groups and
/// offsets) that is stored and read back, in bytes. The limits of every crate that writes, sends or decodes
/// such state are derived from it.
pub const MAX_STORED_STATE_BYTES: usize = 1 << 30;

/// Size of one partition's replicated state above which new groups, offsets and the like are rejected, in bytes. The
/// distance to [`MAX_STORED_STATE_BYTES`] is for growth that cannot be rejected, and for state that release 0.1 wrote.
pub const MAX_STATE_BYTES: usize = MAX_STORED_STATE_BYTES / 8;

/// Largest response frame that the health check accepts, in bytes.
pub const MAX_HEALTH_CHECK_FRAME_BYTES: usize = 64 * 1024;

/// Largest request frame that a client may send before authentication, in bytes. It must hold a SASL token.
pub const MAX_SASL_FRAME_BYTES: usize = 512 * 1024;

/// Maximum number of tagged fields in one structure.
pub const MAX_TAGGED_FIELDS: u32 = 1_024;

/// The memory budget for decoding a message, per byte of its frame. An empty string takes one byte on the
/// wire and 24 in memory, so length checks alone would allow a frame to expand by a factor of 24.
pub const DECODE_BYTES_PER_FRAME_BYTE: usize = 12;

/// The memory budget that every message gets in addition, regardless of the size of its frame, in bytes.
pub const DECODE_BYTES_FLOOR: usize = 64 * 1024;

/// The initial buffer capacity for the small fields of a response or frame. Most messages need no more.
pub const SMALL_MESSAGE_BYTES: usize = 256;

/// Byte strings of at least this length are shared with the writer instead of copied into it.
pub const ZERO_COPY_MIN_BYTES: usize = 512;

/// Default of `max.message.bytes`: largest batch a producer may send, in bytes.
pub const MAX_BATCH_BYTES: usize = 1_048_588;

/// Maximum size of a batch, or of one record of a stream, that is decompressed in memory.
pub const MAX_DECOMPRESSED_BYTES: usize = 64 * 1024 * 1024;

/// Maximum decompressed size of a batch whose records are streamed, as in validation, compaction and timestamp
/// search. It bounds CPU time rather than memory. Real batches are smaller: 1 MiB of compressed identical
/// records expands to a few hundred MiB.
pub const MAX_STREAMED_BYTES: usize = 512 * 1024 * 1024;

/// How much compaction may enlarge a batch beyond twice its size, in bytes. The broker may compress less well than the
/// producer did.
pub const MAX_REWRITE_GROWTH_BYTES: usize = 4 * 1024 * 1024;

/// Maximum ratio of uncompressed to compressed size that a Snappy block may declare. No valid block reaches
/// it.
pub const MAX_SNAPPY_RATIO: usize = 32;

/// Maximum size of a codec's buffer or context that a thread keeps for the next batch. It covers zstd's default level.
pub const MAX_REUSED_CODEC_BYTES: usize = 4_000_000;

/// Maximum zstd window size, as a power of two: 128 MiB, which the highest compression level uses.
pub const MAX_ZSTD_WINDOW_LOG: u32 = 27;

/// Maximum number of invalid records of one batch that a Produce response lists. An uncompressed batch of the
/// default maximum size cannot hold more records.
pub const MAX_REJECTED_RECORDS: usize = 150_000;

/// The maximum length of a string in chronik's own encoding (see `coded`).
pub const STRING_BYTES_MAX: usize = 32 * 1024;
