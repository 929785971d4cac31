//! The named bounds of this crate: what an entry, a segment, a read and a log of un-synced operations may reach.

use chronik_wire::limits::{MAX_FRAME_BYTES, MAX_STORED_STATE_BYTES};

/// Largest payload of one entry. Above the largest request frame (100 MiB), so that a length beyond it on
/// disk can only be damage.
pub const ENTRY_DATA_BYTES_MAX: usize = 128 << 20;
const _: () = assert!(MAX_FRAME_BYTES <= ENTRY_DATA_BYTES_MAX);

/// Largest segment whatever the configuration says: positions inside a segment are 32 bits wide.
pub const SEGMENT_BYTES_MAX: u64 = 2 << 30;
const _: () = assert!(SEGMENT_BYTES_MAX + 2 * ENTRY_DATA_BYTES_MAX as u64 <= u32::MAX as u64);

/// Smallest configured segment size that is taken as is. Tests roll with tiny segments.
pub const SEGMENT_BYTES_MIN: u64 = 128;

/// Largest snapshot that is stored and read back, in bytes of its file: the largest state, and a header.
pub const SNAPSHOT_BYTES_MAX: u64 = MAX_STORED_STATE_BYTES as u64 + (1 << 10);

/// Largest snapshot that a leader sends, in bytes: the stored one and the manifest of the compacted prefix.
pub const SENT_SNAPSHOT_BYTES_MAX: u64 = SNAPSHOT_BYTES_MAX + MANIFEST_BYTES_MAX;

/// What a lookup reads at once: a bit more than one stretch of the sparse index.
pub(crate) const LOOKUP_WINDOW_BYTES: usize = 8 << 10;

/// What a sequential read of a closed segment, recovery included, reads at once.
pub(crate) const SCAN_WINDOW_BYTES: usize = 1 << 20;

/// What a look for the last entry of a segment reads at once, from the end.
pub(crate) const TAIL_WINDOW_BYTES: u64 = 16 << 10;

/// Looks at a partition's files whose writer may be at work, until what seems to be damage counts as such.
pub(crate) const INSPECTION_ATTEMPTS_MAX: usize = 3;

/// Bytes in closed segments that rest before they get their index files; what lies before them does not. All of them
/// are read when the log is opened.
pub(crate) const UNSETTLED_BYTES_MAX: u64 = if cfg!(test) { 2_500 } else { 2 << 30 };

/// Bytes of the active segment that its index file may lack while nothing is written; at most an eighth of a segment.
/// All of them are read when the log is opened.
pub(crate) const ACTIVE_UNINDEXED_BYTES_MAX: u64 = 64 << 10;

/// While a log is written to, its active segment gets a new index file when it has grown by this part of what the old
/// one describes.
pub(crate) const ACTIVE_GROWTH_DIVISOR: u64 = 4;

/// Entries at either end of a segment that are looked at for one with a timestamp.
pub(crate) const ENTRIES_WITHOUT_BATCH_MAX: usize = 16;

/// Largest head of a segment's index file that is read back: room for more terms than a segment sees.
pub(crate) const INDEX_HEAD_BYTES_MAX: usize = 32 << 20;

/// What a disk writes whole or not at all, bytes.
pub(crate) const SECTOR_BYTES: u64 = 512;

/// Directory operations that MemDisk remembers as un-synced; the oldest become durable beyond it, as a file
/// system's journal commits by itself.
pub(crate) const UNSYNCED_DIRECTORY_OPERATIONS_MAX: usize = 1024;

/// In-place changes per file that MemDisk can undo; the oldest become durable beyond it.
pub(crate) const UNSYNCED_OVERWRITES_MAX: usize = 1024;

/// Appends up to this size are packed by MemDisk into a slab, so that 100 bytes do not keep a whole network
/// buffer alive.
pub(crate) const PACKED_APPEND_BYTES_MAX: usize = 1 << 10;

/// Snapshots of one log that wait in memory to be stored.
pub(crate) const PENDING_SNAPSHOTS_MAX: usize = 16;

/// Size at which MemDisk closes a slab of packed appends and begins another.
pub(crate) const SLAB_BYTES: usize = 64 << 10;

/// Pieces handed to one vectored write; Linux takes 1,024.
pub(crate) const VECTORED_CHUNKS_MAX: usize = 1024;

/// Fault plans that a MemDisk holds at a time.
pub(crate) const FAULT_PLANS_MAX: usize = 256;

/// Nodes in the list that a node's identity keeps. As many as a cluster may have.
pub const IDENTITY_MEMBERS_MAX: usize = 128;

/// Largest replica registry that is read back: two million records, far more than a node's replicas leave.
pub(crate) const REGISTRY_BYTES_MAX: usize = 64 << 20;

/// Records that the replica registry may have, beyond two for each replica, before it is rewritten.
pub(crate) const REGISTRY_OBSOLETE_RECORDS_MAX: usize = 1024;

/// Shortest time between two checks of whether the active segment was linked or deleted, milliseconds. The
/// interval is per file, so it must be long enough to span many appends on a node with many partitions.
pub(crate) const LINK_CHECK_INTERVAL_MS: u64 = 1_000;

/// Keys that one pass of a compaction remembers, about 25 to 50 bytes each; a longer log is compacted in several
/// passes.
pub const COMPACTION_KEYS_MAX: usize = if cfg!(test) { 16 } else { 1_800_000 };

/// What a compaction writes at once.
pub(crate) const COMPACTION_WRITE_BYTES: usize = 1 << 20;

/// Files of one compacted prefix; the last one takes what is beyond.
pub(crate) const COMPACTED_FILES_MAX: usize = 64 << 10;

/// Terms in the manifest of a compacted prefix.
pub(crate) const MANIFEST_TERMS_MAX: usize = 1 << 20;

/// Largest manifest that is read back or accepted.
pub(crate) const MANIFEST_BYTES_MAX: u64 = 32 << 20;

/// Bytes of a compacted prefix handed out at once to a member that fetches it.
pub const PREFIX_CHUNK_BYTES_MAX: usize = 1 << 20;

/// Starts of a node that the history of its disk records. A rollback that no peer reports within so many starts is not
/// detected.
pub const HISTORY_STARTS_MAX: usize = 64;
/// Other disks whose newest epoch a disk records; the least recently updated one is dropped.
pub const HISTORY_PEERS_MAX: usize = 256;
