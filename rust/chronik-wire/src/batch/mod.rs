//! Record batches in message format 2, the unit that is produced, replicated, stored and fetched.
//!
//! This module defines the layout of the 61-byte header and of the records that follow it. Records are
//! normally stored exactly as the producer sent them. The broker only writes `base_offset` and
//! `partition_leader_epoch`, which the CRC does not cover, and sets `max_timestamp` and the timestamp type
//! where needed.
//!
//! - [`BatchView`] is a zero-copy view of one batch; [`split_batches`] splits a records field into batches.
//! - [`validate_produced`] validates the header of a produced batch, and [`validate_records`] its records.
//! - [`stamp`] writes the base offset and leader epoch in place.
//! - [`BatchView::records`] decompresses the records, up to a size limit, and iterates over them.
//!   [`RecordStream`] holds only one of them at a time.
//! - [`EndTransaction`] parses a commit or abort marker.
//! - [`BatchBuilder`] builds batches.
//! - [`retain_records`] and [`recompress`] rewrite batches, for compaction and for topics that set
//!   `compression.type`.

mod builder;
mod compression;
mod compression_type;
mod decoders;
mod decompressed_stream;
mod end_transaction;
mod error;
mod fast_path;
mod header;
mod key_fingerprint;
mod lz4;
mod produced;
mod record_stream;
mod record_validation;
mod records;
mod reused;
mod rewrite;
mod selection;
mod snappy;
mod stamp;
mod uniform;
mod varint;
mod view;

pub use builder::{BatchBuilder, BuildError, ControlMarker};
pub use compression::release_codec_contexts;
pub use compression_type::Compression;
pub use end_transaction::EndTransaction;
pub use error::BatchError;
pub use header::{
    Attributes, BatchHeader, HEADER_BYTES, MAGIC, OVERHEAD_BYTES, assert_batches_in_range,
    truncated_batch_start,
};
pub use key_fingerprint::KeyFingerprint;
pub use produced::{BatchLimits, validate_produced};
pub use record_stream::RecordStream;
pub use record_validation::{
    RecordRules, RecordViolation, RecordsSummary, find_first_record_since, validate_records,
    validate_records_up_to,
};
pub use records::{Headers, Record, RecordHeader, RecordIter, RecordParts};
pub use rewrite::{
    Retained, empty_marker_as_data, recompress, records_before, retain_records, visit_records,
    without_records,
};
pub use stamp::{into_mutable, stamp_append_time, stamp_create_time, stamp_offset_and_epoch};
pub use view::{BatchView, SplitBatches, split_batches};
