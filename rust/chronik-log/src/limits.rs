//! The size and count limits of this crate.

use chronik_wire::limits::{MAX_FRAME_BYTES, MAX_STORED_STATE_BYTES};

/// Maximum payload size of an entry. It exceeds the largest request frame (100 MiB), so a greater length on
/// disk indicates corruption.
pub const ENTRY_DATA_BYTES_MAX: usize = 128 << 20;
const _: () = assert!(MAX_FRAME_BYTES <= ENTRY_DATA_BYTES_MAX);

/// Upper bound for the configured segment size. The sparse index stores byte positions in 32 bits.
pub const SEGMENT_BYTES_MAX: u64 = 2 << 30;
const _: () = assert!(SEGMENT_BYTES_MAX + 2 * ENTRY_DATA_BYTES_MAX as u64 <= u32::MAX as u64);

/// Lower bound for the configured segment size. It is small because tests roll tiny segments.
pub const SEGMENT_BYTES_MIN: u64 = 128;

/// Maximum size of a snapshot file: the largest replica state, plus space for the header.
pub const SNAPSHOT_BYTES_MAX: u64 = MAX_STORED_STATE_BYTES as u64 + (1 << 10);

/// Maximum size of a snapshot that a leader sends: the stored snapshot plus the manifest of the compacted
/// prefix.
pub const SENT_SNAPSHOT_BYTES_MAX: u64 = SNAPSHOT_BYTES_MAX + MANIFEST_BYTES_MAX;

/// Read size for lookups, and the minimum read size for fetches and replication. It is somewhat larger than
/// the default distance between two points of the sparse index.
pub(crate) const LOOKUP_WINDOW_BYTES: usize = 8 << 10;

/// Read size for sequential scans of a file, as in recovery, and the maximum read-ahead for fetches and
/// replication.
pub(crate) const SCAN_WINDOW_BYTES: usize = 1 << 20;

/// Read size when searching backwards for the last entry of a segment.
pub(crate) const TAIL_WINDOW_BYTES: u64 = 16 << 10;

/// Maximum number of times that an inspection reads a partition's files before it reports corruption. A
/// concurrent writer can make a single read look inconsistent.
pub(crate) const INSPECTION_ATTEMPTS_MAX: usize = 3;

/// Without fsync, the maximum total size of recently closed segments whose index files are postponed. Older
/// segments are indexed regardless, because recovery must scan every segment that has no index file.
pub(crate) const UNSETTLED_BYTES_MAX: u64 = if cfg!(test) { 2_500 } else { 2 << 30 };

/// The active segment gets a new index file only if more than this many bytes, or an eighth of the segment
/// size if that is less, are unindexed. Recovery must scan these bytes.
pub(crate) const ACTIVE_UNINDEXED_BYTES_MAX: u64 = 64 << 10;

/// While the active segment has recent writes, it gets a new index file only if its unindexed bytes exceed
/// its indexed bytes divided by this number.
pub(crate) const ACTIVE_GROWTH_DIVISOR: u64 = 4;

/// Maximum number of entries that an inspection reads at either end of a segment to find a timestamp.
pub(crate) const ENTRIES_WITHOUT_BATCH_MAX: usize = 16;

/// Maximum size of an index file's part before the blocks. It allows for more terms than a segment
/// realistically has.
pub(crate) const INDEX_HEAD_BYTES_MAX: usize = 32 << 20;

/// Size of a disk sector, the unit that is assumed to be written atomically.
pub(crate) const SECTOR_BYTES: u64 = 512;

/// Alignment of the position, length and buffer of a read or write with `O_DIRECT`. It is a multiple of the
/// common logical block sizes.
pub(crate) const DIRECT_IO_ALIGNMENT_BYTES: usize = 4096;

/// Maximum number of unsynced directory operations that `MemDisk` tracks. Beyond it, the oldest become
/// durable, as when a file system commits its journal.
pub(crate) const UNSYNCED_DIRECTORY_OPERATIONS_MAX: usize = 1024;

/// Maximum number of unsynced overwrites per file that `MemDisk` can undo. Beyond it, the oldest become
/// durable.
pub(crate) const UNSYNCED_OVERWRITES_MAX: usize = 1024;

/// `MemDisk` copies appends up to this size into a slab, so that a small append does not keep a whole network
/// buffer alive.
pub(crate) const PACKED_APPEND_BYTES_MAX: usize = 1 << 10;

/// Maximum number of snapshots per log that wait in memory to be written.
pub(crate) const PENDING_SNAPSHOTS_MAX: usize = 16;

/// Size at which `MemDisk` closes a slab of packed appends and starts a new one.
pub(crate) const SLAB_BYTES: usize = 64 << 10;

/// Maximum number of buffers in one vectored write, which is `IOV_MAX` on Linux.
#[cfg(unix)]
pub(crate) const VECTORED_CHUNKS_MAX: usize = 1024;

/// Size of the buffer in which small writes are joined, and files are copied, on Windows.
#[cfg(windows)]
pub(crate) const WRITE_BUFFER_BYTES: usize = 256 << 10;

/// The pauses between attempts to rename or remove a file that another Windows program, such as a virus
/// scanner, has opened exclusively.
#[cfg(windows)]
pub(crate) const SHARING_RETRY_PAUSES_MS: [u64; 7] = [1, 4, 15, 30, 100, 250, 600];

/// Maximum number of fault plans that a `MemDisk` holds at a time.
pub(crate) const FAULT_PLANS_MAX: usize = 256;

/// Maximum number of times that a backup tries to capture the files of a log that drops some of them meanwhile.
pub(crate) const FREEZE_ATTEMPTS_MAX: usize = 32;

/// Maximum number of bytes that are read from the report of an interrupted recovery.
pub(crate) const RECOVERY_REPORT_BYTES_MAX: u64 = 64 << 20;

/// Maximum number of initial members in a disk's identity, which is the maximum number of nodes in a cluster.
pub const IDENTITY_MEMBERS_MAX: usize = 128;

/// Maximum size of the replica registry file. It holds two million records, far more than a node needs.
pub(crate) const REGISTRY_BYTES_MAX: usize = 64 << 20;

/// The replica registry is rewritten when it has more than two records per replica plus this many.
pub(crate) const REGISTRY_OBSOLETE_RECORDS_MAX: usize = 1024;

/// Shortest time between two checks of whether the active segment was hard-linked (as by a backup) or
/// deleted, in milliseconds. The interval is per file, so it must be long enough to span many appends on a
/// node with many partitions.
pub(crate) const LINK_CHECK_INTERVAL_MS: u64 = 1_000;

/// Maximum size of a compaction's key map, which then holds 1.8 million keys. A larger map would save few passes, and
/// keep other partitions waiting for longer.
pub(crate) const COMPACTION_MAP_BYTES_MAX: usize = 50 << 20;

/// On a full disk, a compaction may still write the disk reserve divided by this number. It could otherwise not
/// remove even a segment without surviving records, which takes an empty batch.
pub(crate) const COMPACTION_ALLOWANCE_DIVISOR: u64 = 256;

/// Size of a compaction's reads and writes.
pub(crate) const COMPACTION_IO_BYTES: usize = 256 << 10;

/// Maximum number of files in a compacted prefix. The last file takes all remaining data, regardless of its
/// size.
pub(crate) const COMPACTED_FILES_MAX: usize = 64 << 10;

/// Maximum number of terms in the manifest of a compacted prefix.
pub(crate) const MANIFEST_TERMS_MAX: usize = 1 << 20;

/// Maximum size of a manifest, whether it is read from disk or received from a peer.
pub(crate) const MANIFEST_BYTES_MAX: u64 = 32 << 20;

/// The largest label of a log. It holds the overrides of a topic.
pub const LABEL_BYTES_MAX: u64 = 8 << 20;

/// A larger batch is verified in chunks of this size when its bytes are not needed.
pub const VERIFIED_CHUNK_BYTES: usize = 256 << 10;

/// Maximum size of one chunk when a compacted prefix is sent to another replica.
pub const PREFIX_CHUNK_BYTES_MAX: usize = 1 << 20;

/// Number of node starts that a disk's history records. A rollback is not detected unless a peer reports it
/// within this many starts.
pub const HISTORY_STARTS_MAX: usize = 64;
/// Maximum number of peer disks whose newest epoch is recorded. The least recently updated one is dropped
/// first.
pub const HISTORY_PEERS_MAX: usize = 256;

/// Size of a node's journal, which also bounds the memory for queued records and for a replay. Each half of it costs one
/// sync per written segment.
pub const JOURNAL_BYTES_MAX: u64 = 64 << 20;
/// The number of syncs after which a node creates its journal. Most test clusters stop before that.
pub const JOURNAL_SYNCS_MIN: u64 = 1_000;
/// A journal is created only if the free space is at least this multiple of its size.
pub(crate) const JOURNAL_FREE_SPACE_FACTOR: u64 = 16;
/// Maximum size of the appends of one log that one sync writes to the journal. Writing more bytes twice would take longer
/// than syncing the segment.
pub const JOURNAL_APPEND_BYTES_MAX: usize = 256 << 10;
/// The writeback of a journaled segment starts when this many of its bytes wait for the next checkpoint.
pub const JOURNAL_WRITEBACK_BYTES: usize = 256 << 10;
/// A segment's journaled appends are written when this many bytes of them are in memory.
pub const WRITE_BEHIND_CHUNK_BYTES: usize = 512 << 10;
/// The journal's size divided by this number bounds the appends of all segments that are only in memory.
pub const WRITE_BEHIND_RING_DIVISOR: u64 = 4;
/// Maximum number of threads with which a checkpoint or a replay syncs files, and the fewest files for each.
pub(crate) const FILE_SYNC_THREADS_MAX: usize = 16;
pub(crate) const FILES_PER_SYNC_THREAD_MIN: usize = 32;
/// The number of segments that a replay keeps open to sync them together.
pub(crate) const REPLAY_SYNC_FILES_MAX: usize = 512;
/// Maximum size of one read or write of the journal.
pub(crate) const JOURNAL_IO_BYTES_MAX: usize = 1 << 20;
/// How often a read-only tool reads the journal before it reports a fault.
pub(crate) const JOURNAL_CHECK_ATTEMPTS_MAX: usize = 5;

/// The attempts to read a sector before it counts as unreadable, which is treated like corruption.
pub const READ_ATTEMPTS_MAX: usize = 3;

/// Maximum number of write times that a log keeps for records without timestamps. Such records expire at most about
/// 3% late.
pub const WRITE_TIMES_MAX: usize = 64;

/// Snapshots up to this size are kept at every segment boundary, and all of them are verified when the log is opened.
pub(crate) const SMALL_SNAPSHOT_BYTES_MAX: u64 = 16 << 10;

/// A larger snapshot is kept only if the segments since the previous one are this many times its size.
pub(crate) const SEGMENT_BYTES_PER_SNAPSHOT_BYTE: u64 = 8;
