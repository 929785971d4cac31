//! The fixed limits of the group coordinator. Limits that Kafka makes configurable are in
//! [`super::GroupsConfig`].

/// Maximum number of groups on one coordinator partition, including groups that have only offsets.
pub const GROUPS_MAX: usize = 100_000;
/// Maximum length of a group id, member id, protocol type, or topic name in an offset commit, in bytes.
pub const NAME_BYTES_MAX: usize = chronik_metadata::limits::GROUP_ID_BYTES_MAX;
/// Maximum length of a client id, client host, instance id or rack, and of a streams member's process id,
/// endpoint host or client tags, in bytes. It is below [`NAME_BYTES_MAX`] because a generated member id is a
/// client id or instance id plus a UUID.
pub const CLIENT_BYTES_MAX: usize = 2_048;
/// Maximum total size of the protocol metadata of a classic group's members, in bytes. The group leader
/// receives the metadata in a single JoinGroup response.
pub const GROUP_METADATA_BYTES_MAX: usize = 32 * 1024 * 1024;
/// Maximum total size of one member's protocol metadata or subscribed topic names, in bytes.
pub const MEMBER_METADATA_BYTES_MAX: usize = 1024 * 1024;
/// The size that the key or value of an offset record rarely exceeds, in bytes.
pub const TYPICAL_RECORD_PART_BYTES: usize = 96;
/// Maximum number of protocols in a JoinGroup request.
pub const PROTOCOLS_PER_MEMBER_MAX: usize = 100;
/// Maximum number of offsets in one group, including those of open transactions.
pub const OFFSETS_PER_GROUP_MAX: usize = 100_000;
/// Maximum number of open transactions with offsets in one group.
pub const OPEN_TRANSACTIONS_PER_GROUP_MAX: usize = 10_000;
/// The size at which records are split into a new batch, in bytes of keys and values. It is well below the
/// default `max.message.bytes`.
pub const BATCH_BYTES: usize = 512 * 1024;
/// Maximum size of a record's key and value, in bytes: Kafka's default `max.message.bytes`, less a margin for
/// the batch overhead.
pub const RECORD_BYTES_MAX: usize = 1_000_000;
/// How long a new classic member may wait for its first rebalance, in milliseconds. It replaces the session
/// timeout, because the client sends no heartbeats yet.
pub const NEW_MEMBER_JOIN_TIMEOUT_MS: i64 = 5 * 60 * 1000;
/// Maximum size of a snapshot that can be restored, in bytes.
pub const SNAPSHOT_BYTES_MAX: usize = chronik_wire::limits::MAX_STORED_STATE_BYTES;
/// Maximum number of expired groups whose former members are still told to rejoin. The oldest group is
/// dropped first.
pub const EXPIRED_GROUPS_REMEMBERED_MAX: usize = 1_000;
/// Maximum number of subtopologies in a Kafka Streams topology.
pub const SUBTOPOLOGIES_MAX: usize = 1_000;
/// Maximum number of tasks in a streams group. All tasks of a member must fit in one record.
pub const TASKS_PER_GROUP_MAX: i64 = 50_000;
