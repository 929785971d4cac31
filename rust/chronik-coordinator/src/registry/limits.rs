//! The limits of the Schema Registry's state.

/// Maximum size of the registry, as the bytes of the keys and values of its current records. The whole state must fit
/// into one message to a node that has no replica.
pub const STATE_BYTES_MAX: usize = 64 << 20;
/// Maximum size of one record, in bytes. It exceeds the size of a request, because JSON escapes the schema text and a
/// Protobuf descriptor grows when it is printed.
pub const RECORD_BYTES_MAX: usize = 4 << 20;
/// Maximum length of a subject, including its context, in bytes.
pub const SUBJECT_BYTES_MAX: usize = 1_024;
/// Maximum number of schemas that one schema refers to, directly or indirectly.
pub const DEPENDENCIES_MAX: usize = 256;
/// Maximum total size of the schemas that one schema refers to, in bytes.
pub const DEPENDENCY_BYTES_MAX: usize = 8 << 20;
/// Number of changes whose keys a replica remembers. A node without a replica that is further behind gets the whole
/// state.
pub const RECENT_CHANGES_MAX: usize = 1_024;
/// Maximum characters of a client's text that an error message repeats.
pub const QUOTED_CHARS_MAX: usize = 256;
/// Number of schema ids that a recovered or restored cluster skips in each context, because the lost cluster may have
/// assigned them.
pub const LOST_IDS_MAX: i32 = 1_000_000;
/// The highest id that a client may import without AlterConfigs on the cluster. A billion ids remain above it.
pub const UNRESERVED_ID_MAX: i32 = 1 << 30;
/// Size of the registry from which only small topics may grow without AlterConfigs on the cluster.
pub const UNRESERVED_BYTES_MAX: usize = 48 << 20;
/// Size of the versions, settings and associations of a topic below which it counts as small.
pub const SMALL_TOPIC_BYTES_MAX: usize = 4 << 20;
/// Number of contexts, including deleted ones, from which a new one needs AlterConfigs on the cluster.
pub const UNRESERVED_CONTEXTS_MAX: usize = 1_000;
