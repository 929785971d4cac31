//! Every bound of this crate in one place. Each one has a test at the limit and one past it.

/// Largest request frame an authenticated connection may send, in bytes.
pub const MAX_FRAME_BYTES: usize = 100 * 1024 * 1024;

/// Largest replicated state of one partition that is stored and read back, in bytes. The limits of every crate that
/// writes, sends or decodes such state are derived from it.
pub const MAX_STORED_STATE_BYTES: usize = 1 << 30;

/// Size of one partition's replicated state above which new groups, offsets and the like are rejected, in bytes. The
/// distance to [`MAX_STORED_STATE_BYTES`] is for growth that cannot be rejected, and for state that release 0.1 wrote.
pub const MAX_STATE_BYTES: usize = MAX_STORED_STATE_BYTES / 8;

/// Largest request frame before authentication, in bytes.
pub const MAX_FRAME_BYTES_BEFORE_AUTHENTICATION: usize = 64 * 1024;

/// Largest SaslAuthenticate frame before authentication, in bytes.
pub const MAX_SASL_FRAME_BYTES: usize = 512 * 1024;

/// Most tagged fields one structure may carry.
pub const MAX_TAGGED_FIELDS: u32 = 1_024;

/// Memory a decoded message may take, per byte of its frame. Empty strings take one byte on the wire and 24 in memory,
/// so that the length check alone would let a frame grow by that factor.
pub const DECODE_BYTES_PER_FRAME_BYTE: usize = 12;

/// Memory every decoded message may take, whatever the size of its frame, in bytes.
pub const DECODE_BYTES_FLOOR: usize = 64 * 1024;

/// Room set aside at once for the small fields of an answer or a frame: most need no more.
pub const SMALL_MESSAGE_BYTES: usize = 256;

/// Byte strings from this length on are shared with the writer instead of copied into it.
pub const ZERO_COPY_MIN_BYTES: usize = 512;

/// Default of `max.message.bytes`: largest batch a producer may send, in bytes.
pub const MAX_BATCH_BYTES: usize = 1_048_588;

/// Most plain bytes of one batch that are held in memory, for compaction.
pub const MAX_DECOMPRESSED_BYTES: usize = 64 * 1024 * 1024;

/// Most plain bytes one batch of a producer may have. Real batches stay below: a mebibyte of equal records comes to
/// some hundred. Nobody holds them in memory, but time is spent on each.
pub const MAX_STREAMED_BYTES: usize = 512 * 1024 * 1024;

/// Largest ratio of plain to compressed bytes of a snappy block; the format cannot reach it.
pub const MAX_SNAPPY_RATIO: usize = 32;

/// Largest zstd window, as a power of two: 128 MiB, which the highest level takes.
pub const MAX_ZSTD_WINDOW_LOG: u32 = 27;

/// Most records of one batch that an answer refuses by name; a batch of the usual size has no more.
pub const MAX_REJECTED_RECORDS: usize = 150_000;
