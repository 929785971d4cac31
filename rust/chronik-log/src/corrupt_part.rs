//! Names the part of a file that a verification has found corrupt, so that a repair can replace only that part.

use bytes::Bytes;
use chronik_wire::types::Offset;

use crate::Index;

/// The first invalid part of a file with records.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CorruptPart {
    /// The file's header, which should be these bytes.
    FileHeader(Bytes),
    /// The entry of a segment.
    Entry { position: u64, index: Index, base_offset: Offset },
    /// The entry of a compacted file.
    CompactedEntry { position: u64 },
}
