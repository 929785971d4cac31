//! The limits of the controller. Every collection and string in the metadata is bounded by one of these
//! constants.

use chronik_wire::limits::{MAX_STATE_BYTES, MAX_STORED_STATE_BYTES};

/// The maximum encoded size of one command. It fits in a record batch under Kafka's default
/// `message.max.bytes`.
pub const COMMAND_BYTES_MAX: usize = 1_000_000;
/// The maximum encoded size of one reply.
pub const REPLY_BYTES_MAX: usize = 16 * 1024 * 1024;
/// The maximum size of a snapshot that can be decoded.
pub const SNAPSHOT_BYTES_MAX: usize = MAX_STORED_STATE_BYTES;
/// The maximum total size of all configuration overrides, ACLs, quotas, SCRAM credentials and delegation
/// tokens. The rest of the state consists of topics and brokers, which are limited by number, and the reply
/// cache.
pub const SETTINGS_BYTES_MAX: usize = MAX_STATE_BYTES / 2;
/// The memory limit that settings need, as a multiple of their size. A change or a snapshot holds several copies.
pub const SETTINGS_MEMORY_FACTOR: usize = 32;
/// The memory limit that each replica needs. An idle one takes a quarter of it.
pub const REPLICA_LIMIT_BYTES: usize = 48 << 10;
/// Longer error messages are truncated to this length.
pub use chronik_wire::limits::STRING_BYTES_MAX;
/// The maximum number of items, such as topics, partitions, config resources or ACLs, in one command.
pub const ITEMS_PER_COMMAND_MAX: usize = 10_000;

/// The maximum number of replies in the reply cache, from which proposers read their results and which
/// deduplicates retried commands.
pub const CACHED_REPLIES_MAX: usize = 1_024;
/// The maximum total number of items (such as topics or resources) in the reply cache, which bounds its
/// memory. The newest reply is kept regardless of its size.
pub const CACHED_REPLY_ITEMS_MAX: usize = 16_384;
/// The maximum encoded size of the reply cache, enforced from cluster level 2. The newest reply is kept
/// regardless of its size.
pub const CACHED_REPLY_BYTES_MAX: usize = MAX_STATE_BYTES / 8;

/// The maximum number of registered brokers.
pub const BROKERS_MAX: usize = 128;
/// The maximum number of removed brokers that keep a tombstone in the metadata.
pub const REMOVED_BROKERS_MAX: usize = 1_024;
/// The maximum number of named listeners of one broker, in addition to its default listener.
pub const LISTENERS_PER_BROKER_MAX: usize = 16;
/// The maximum length of a host name or listener name.
pub const HOST_BYTES_MAX: usize = 255;
/// The maximum length of a rack name.
pub const RACK_BYTES_MAX: usize = 249;
/// The maximum number of voters in the metadata Raft group. Additional brokers are learners.
pub const METADATA_VOTERS_MAX: usize = 7;
/// The maximum number of topics in the cluster.
pub const TOPICS_MAX: usize = 20_000;
pub const PARTITIONS_PER_TOPIC_MAX: usize = 10_000;
/// The maximum number of partitions in the cluster.
pub const PARTITIONS_MAX: usize = 50_000;
/// The number of distinct replica sets in pending deletions from which no further topic can be deleted.
pub const PENDING_QUORUMS_MAX: usize = PARTITIONS_MAX;
/// The maximum number of replicas of one partition.
pub const REPLICAS_MAX: usize = 15;
/// The replication factor when both the request and `default.replication.factor` are -1. It is capped at the
/// number of brokers.
pub const REPLICATION_FACTOR_DEFAULT: usize = 3;
/// The maximum number of equally good moves that the planner compares to find one that keeps a preferred leader.
pub const PLANNER_SWAP_CANDIDATES_MAX: usize = 4;

/// How far an unclean election raises a partition's Raft term. Unreachable replicas may have had later terms
/// than the surveyed ones, and clients and nodes follow the highest leader epoch that they have seen.
pub const UNCLEAN_ELECTION_TERM_GAP: u64 = 1_000_000;

/// Highest term of an unclean election. Later terms must still fit into the 31 bits of a leader epoch.
pub const UNCLEAN_ELECTION_TERM_MAX: u64 = 2_000_000_000;
/// The maximum length of a topic name, which is the same as in Kafka.
pub const TOPIC_NAME_BYTES_MAX: usize = 249;
/// The maximum number of configuration overrides on one topic, broker or group.
pub const CONFIGS_PER_RESOURCE_MAX: usize = 256;
/// The maximum length of a group id.
pub const GROUP_ID_BYTES_MAX: usize = 4_096;
/// The maximum number of groups with configuration overrides.
pub const CONFIGURED_GROUPS_MAX: usize = 10_000;
/// The maximum length of a configuration value.
pub const CONFIG_VALUE_BYTES_MAX: usize = 16 * 1024;

/// The maximum number of entities with quotas.
pub const QUOTA_ENTITIES_MAX: usize = 10_000;

/// The maximum number of ACLs in the cluster.
pub const ACLS_MAX: usize = 10_000;

/// The maximum number of SCRAM credentials in the cluster. Each mechanism of a user counts separately.
pub const SCRAM_CREDENTIALS_MAX: usize = 10_000;
/// The maximum number of stored delegation tokens.
pub const DELEGATION_TOKENS_MAX: usize = 10_000;
/// The maximum total length of the owner, requester and renewers of one delegation token.
pub const DELEGATION_TOKEN_PRINCIPAL_BYTES_MAX: usize = 4_096;

/// The length of a cluster id, which is a UUID in unpadded base64.
pub const CLUSTER_ID_BYTES: usize = 22;
/// The number of producer ids that a broker reserves at a time.
pub const PRODUCER_ID_BLOCK: i32 = 1_000;

/// The number of producer ids that a recovered cluster skips, because the lost cluster may have assigned them.
pub(crate) const LOST_PRODUCER_IDS_MAX: i64 = 1_000_000_000;
/// Maximum number of losses that wait for coordinators. Further ones are merged.
pub(crate) const LOSSES_PENDING_MAX: usize = 64;

/// Disk space that a removal or continuous balancing leaves free on a node that receives replicas.
pub const RECEIVER_FREE_BYTES_MIN: u64 = 128 << 20;

/// The maximum number of partitions that one error or warning lists by name. The others are only counted.
pub const PARTITIONS_NAMED_MAX: usize = 5;
