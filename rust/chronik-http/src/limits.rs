//! All size limits and timeouts of the HTTP endpoints.

use std::time::Duration;

/// The maximum size of the request line and headers. It leaves space for a bearer token and for the cookies
/// of other applications on the same host.
pub(crate) const HEAD_BYTES_MAX: usize = 64 << 10;
/// The maximum size of all request bodies that a listener holds. Further requests wait.
pub(crate) const BODIES_BYTES_MAX: usize = 64 << 20;
/// The share of one client in [`BODIES_BYTES_MAX`].
pub(crate) const BODIES_BYTES_PER_CLIENT_MAX: usize = 16 << 20;
/// The maximum size of all responses that a listener has not sent yet.
pub(crate) const RESPONSES_BYTES_MAX: usize = 256 << 20;
/// The share of one client in [`RESPONSES_BYTES_MAX`].
pub(crate) const RESPONSES_BYTES_PER_CLIENT_MAX: usize = 64 << 20;
/// A request body or response up to this size needs no budget, because the number of connections bounds their sum.
pub(crate) const UNCOUNTED_BYTES_MAX: usize = 32 << 10;
/// The maximum number of Schema Registry requests that a listener runs on worker threads. Further requests wait.
pub(crate) const WORKERS_MAX: usize = 32;
/// The share of one client in [`WORKERS_MAX`].
pub(crate) const WORKERS_PER_CLIENT_MAX: usize = 8;
/// The share of one client's requests for the subjects of one topic in [`WORKERS_MAX`].
pub(crate) const WORKERS_PER_TOPIC_MAX: usize = 2;
/// The timeout of a Schema Registry request, including its waits for a worker and for the budget of responses.
pub(crate) const REGISTRY_TIMEOUT_MS: u64 = 60_000;
/// How long a client may take to send the headers of its first request, or a request body.
pub(crate) const READ_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a client may take to accept more of a response, or to send the headers of its next request.
pub(crate) const IDLE_TIMEOUT: Duration = Duration::from_secs(30);
/// The timeout for producing a response.
pub(crate) const RESPONSE_TIMEOUT: Duration = Duration::from_secs(20);
/// How long the server discards further input after the last response, before it closes the connection.
pub(crate) const CLOSE_TIMEOUT: Duration = Duration::from_secs(5);
/// The timeout of a Kafka request that a handler sends.
pub(crate) const KAFKA_TIMEOUT_MS: u64 = 3_000;
/// How long a scrape waits for the lag of a node's groups. Prometheus times out after 10 s by default.
pub(crate) const LAG_TIMEOUT: Duration = Duration::from_secs(4);
/// How long a Schema Registry request waits for a starting node to open its listeners.
pub(crate) const STARTUP_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a handler waits for a task that it has submitted to a shard.
pub(crate) const SHARD_TIMEOUT: Duration = Duration::from_secs(5);

/// The maximum number of list entries in one response.
pub(crate) const LIST_MAX: usize = 100;
/// The maximum number of records in one response.
pub(crate) const RECORDS_MAX: usize = 50;
/// Keys and values are truncated to this length in a response.
pub(crate) const SHOWN_BYTES_MAX: usize = 64 << 10;
/// A scan truncates a larger record as soon as it matches.
pub(crate) const CANDIDATE_BYTES_MAX: usize = 32 << 10;
/// A larger key or value is not decoded with its schema.
pub(crate) const DECODED_PAYLOAD_BYTES_MAX: usize = 1 << 20;
/// The JSON text of a decoded key or value is truncated to this length.
pub(crate) const DECODED_TEXT_BYTES_MAX: usize = 128 << 10;
/// Time after which the remaining records of a response are returned without being decoded.
pub(crate) const DECODE_TIMEOUT: Duration = Duration::from_secs(5);
/// The maximum number of headers per record in a response.
pub(crate) const RECORD_HEADERS_MAX: usize = 32;
/// The names and values of record headers are truncated to this length in a response.
pub(crate) const RECORD_HEADER_BYTES_MAX: usize = 1 << 10;
/// The maximum size of the key, value and headers of a record that is returned without truncation.
pub(crate) const WHOLE_RECORD_BYTES_MAX: usize = 16 << 20;
/// The maximum number of headers of a record that is returned without truncation.
pub(crate) const WHOLE_RECORD_HEADERS_MAX: usize = 10_000;
/// The maximum number of lookups in the Schema Registry whose results one request keeps.
pub(crate) const RESOLVED_SCHEMAS_MAX: usize = 1_024;
/// The `partition_max_bytes` of each fetch. A larger batch is still returned in full.
pub(crate) const FETCH_BYTES: i32 = 256 << 10;
/// A request reads no further batch after it has decoded this many bytes of records.
pub(crate) const READ_BYTES_MAX: usize = 32 << 20;
/// The maximum number of partitions that one scan merges. Their cursor must fit in [`HEAD_BYTES_MAX`].
pub(crate) const SCAN_PARTITIONS_MAX: usize = 1_000;
/// Time after which a scan stops fetching and returns a cursor.
pub(crate) const SCAN_TIMEOUT: Duration = Duration::from_secs(5);
/// Time after which a search stops decoding in the middle of a batch, and examines the remaining records as bytes.
pub(crate) const SEARCH_DECODE_TIMEOUT: Duration = Duration::from_secs(10);
/// The bytes that each record counts towards a scan's [`READ_BYTES_MAX`] in addition to its data, so that the
/// number of empty records is bounded too.
pub(crate) const SCAN_RECORD_OVERHEAD_BYTES: usize = 32;
/// Bytes at the beginning of a key, value or header that a search examines.
pub(crate) const SEARCHED_BYTES_MAX: usize = 1 << 20;
/// The maximum number of partitions whose record counts and sizes one page of the topic list adds up.
pub(crate) const COUNTED_PARTITIONS_MAX: usize = 10_000;
/// The maximum number of partitions without a commit that one request adds to its groups. The lag of further
/// groups is unknown.
pub(crate) const UNCOMMITTED_PARTITIONS_MAX: usize = 100_000;
/// The maximum number of ids that one response looks up in the topic of an external registry. Arbitrary binary
/// data can appear to have a different id in every record.
pub(crate) const EXTERNAL_SCHEMA_IDS_MAX: usize = 16;
/// Records in the schema registry's topic are ignored if their value is larger than this.
pub(crate) const SCHEMA_BYTES_MAX: usize = 1 << 20;

/// The maximum number of partitions per node that get their own metric series.
pub(crate) const PARTITION_SERIES_MAX: usize = 500;
/// The maximum number of topics per node that get their own metric series.
pub(crate) const TOPIC_SERIES_MAX: usize = 1_000;
/// The maximum number of groups per node that get metric series, and the maximum number of series of each
/// group metric.
pub(crate) const GROUP_SERIES_MAX: usize = 1_000;
/// The maximum number of groups in one request for members or offsets. A shard encodes each response in one step.
pub(crate) const GROUPS_PER_REQUEST_MAX: usize = 32;
/// A group with a longer name gets no metric series.
pub(crate) const LABEL_BYTES_MAX: usize = 256;
