//! Every bound of this crate.

use std::time::Duration;

/// Bytes of a request's line and headers: a token and the cookies of other programs on the same host fit.
pub(crate) const HEAD_BYTES_MAX: usize = 64 << 10;
/// Headers of a request.
pub(crate) const HEADERS_MAX: usize = 100;
/// How long a client may take to send its request.
pub(crate) const READ_TIMEOUT: Duration = Duration::from_secs(10);
/// How long the making of an answer may take, and as long its sending.
pub(crate) const RESPONSE_TIMEOUT: Duration = Duration::from_secs(20);
/// How long a client that has its answer may go on sending.
pub(crate) const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);
/// How long a Kafka request may take, in milliseconds.
pub(crate) const KAFKA_TIMEOUT_MS: u64 = 3_000;
/// How long a scrape waits for the lag of a node's groups; Prometheus gives up after 10 s.
pub(crate) const LAG_TIMEOUT: Duration = Duration::from_secs(4);
/// How long a shard may take to do anything.
pub(crate) const SHARD_TIMEOUT: Duration = Duration::from_secs(5);

/// Entries of a list in one answer.
pub(crate) const LIST_MAX: usize = 100;
/// Records in one answer.
pub(crate) const RECORDS_MAX: usize = 50;
/// Bytes of a key or a value that are shown.
pub(crate) const SHOWN_BYTES_MAX: usize = 64 << 10;
/// Headers of a record that are shown.
pub(crate) const RECORD_HEADERS_MAX: usize = 32;
/// Bytes of the name or the value of a record's header that are shown.
pub(crate) const RECORD_HEADER_BYTES_MAX: usize = 1 << 10;
/// Bytes that one fetch asks for; a larger batch comes whole.
pub(crate) const FETCH_BYTES: i32 = 256 << 10;
/// Bytes of records after which one answer reads no further batch.
pub(crate) const READ_BYTES_MAX: usize = 32 << 20;
/// Partitions that one scan merges. Their cursor must fit in [`HEAD_BYTES_MAX`].
pub(crate) const SCAN_PARTITIONS_MAX: usize = 1_000;
/// Time after which a scan stops fetching and returns a cursor.
pub(crate) const SCAN_TIMEOUT: Duration = Duration::from_secs(5);
/// What each record adds to a scan's [`READ_BYTES_MAX`] besides its data, so that empty records are bounded too.
pub(crate) const SCAN_RECORD_OVERHEAD_BYTES: usize = 32;
/// Bytes at the beginning of a key or value that a search examines.
pub(crate) const SEARCHED_BYTES_MAX: usize = 1 << 20;
/// Partitions whose records and bytes one page of the topic list adds up.
pub(crate) const COUNTED_PARTITIONS_MAX: usize = 10_000;
/// Bytes of a record that is looked at for a schema.
pub(crate) const SCHEMA_BYTES_MAX: usize = 1 << 20;

/// Partitions of a node that have series of their own.
pub(crate) const PARTITION_SERIES_MAX: usize = 500;
/// Groups of a node that have series, and the series of each metric of groups.
pub(crate) const GROUP_SERIES_MAX: usize = 1_000;
/// Bytes of the name of a group that has series.
pub(crate) const LABEL_BYTES_MAX: usize = 256;
