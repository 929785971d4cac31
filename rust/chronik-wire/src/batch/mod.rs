//! Record batches, format 2: the unit that is produced, replicated, stored and fetched.
//!
//! Owns the layout of the 61-byte header and of the records behind it. Records keep their bytes: a broker writes
//! `base_offset` and `partition_leader_epoch`, which the checksum does not cover, and mends a wrong `max_timestamp`.
//!
//! - [`BatchView`]: a batch without a copy; [`split_batches`] cuts a records field into them.
//! - [`validate_produced`]: what a producer's batch must be; [`validate_records`] looks at each record too.
//! - [`stamp`]: writes offset and epoch in place.
//! - [`BatchView::records`]: decompresses within bounds and walks the records.
//! - [`EndTransaction`]: what the control batch at a transaction's end says.
//! - [`BatchBuilder`]: writes batches.
//! - [`retain`], [`recompress`]: the exceptions, for compaction and a topic's own codec.

mod builder;
mod compression;
mod decompressed_stream;
mod end_transaction;
mod error;
mod fast_path;
mod header;
mod produced;
mod record_validation;
mod records;
mod rewrite;
mod stamp;
mod uniform;
mod varint;
mod view;

pub use builder::{BatchBuilder, BuildError, ControlMarker};
pub use compression::Compression;
pub use end_transaction::EndTransaction;
pub use error::BatchError;
pub use header::{Attributes, BatchHeader, HEADER_BYTES, MAGIC, OVERHEAD_BYTES, assert_readable};
pub use produced::{BatchLimits, validate_produced};
pub use record_validation::{
    RecordRules, RecordViolation, RecordsSummary, first_record_since, validate_records,
};
pub use records::{Headers, Record, RecordHeader, RecordIter};
pub use rewrite::{
    RecordParts, Retained, empty_marker_as_data, recompress, retain, visit_records, without_records,
};
pub use stamp::{into_unique, stamp, stamp_append_time, stamp_create_time};
pub use view::{BatchView, SplitBatches, split_batches};
