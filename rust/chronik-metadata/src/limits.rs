//! Every bound of the controller, by name. Nothing here grows without one of these.

use chronik_wire::limits::{MAX_STATE_BYTES, MAX_STORED_STATE_BYTES};

/// Encoded size of one command, in bytes: fits a record batch of Kafka's default `message.max.bytes`.
pub const COMMAND_BYTES_MAX: usize = 1_000_000;
/// Encoded size of one reply, in bytes.
pub const REPLY_BYTES_MAX: usize = 16 * 1024 * 1024;
/// Size of a snapshot that is read, in bytes.
pub const SNAPSHOT_BYTES_MAX: usize = MAX_STORED_STATE_BYTES;
/// Size of all configuration overrides, ACLs, quotas, SCRAM credentials and delegation tokens together, in bytes. The
/// rest of the state is topics and brokers, whose numbers are limited, and the kept replies.
pub const SETTINGS_BYTES_MAX: usize = MAX_STATE_BYTES / 2;
/// Length of any string in a command, in bytes.
pub const STRING_BYTES_MAX: usize = 32 * 1024;
/// Topics, resources or operations in one command.
pub const ITEMS_PER_COMMAND_MAX: usize = 10_000;

/// Replies kept for the proposers and against applying a command twice.
pub const CACHED_REPLIES_MAX: usize = 1_024;
/// Items (topics, resources) over all kept replies: the memory bound of the ring. The newest reply
/// stays whatever its size.
pub const CACHED_REPLY_ITEMS_MAX: usize = 16_384;
/// Encoded size of all kept replies from level 2 on, in bytes. The newest reply stays whatever its size.
pub const CACHED_REPLY_BYTES_MAX: usize = MAX_STATE_BYTES / 8;

/// Registered brokers.
pub const BROKERS_MAX: usize = 128;
/// Most brokers that are remembered after they left.
pub const REMOVED_BROKERS_MAX: usize = 1_024;
/// Listeners of one broker beside its first.
pub const LISTENERS_PER_BROKER_MAX: usize = 16;
/// Length of a host name, in bytes.
pub const HOST_BYTES_MAX: usize = 255;
/// Length of a rack name, in bytes.
pub const RACK_BYTES_MAX: usize = 249;
/// Voters of the metadata group; further brokers follow it.
pub const METADATA_VOTERS_MAX: usize = 7;
/// Topics in the cluster.
pub const TOPICS_MAX: usize = 20_000;
/// Partitions of one topic.
pub const PARTITIONS_PER_TOPIC_MAX: usize = 10_000;
/// Partitions in the cluster.
pub const PARTITIONS_MAX: usize = 50_000;
/// Replicas of one partition.
pub const REPLICAS_MAX: usize = 15;
/// Length of a topic name, in bytes (Kafka's).
pub const TOPIC_NAME_BYTES_MAX: usize = 249;
/// Overrides on one topic, broker or group.
pub const CONFIGS_PER_RESOURCE_MAX: usize = 256;
/// Length of a group id, in bytes.
pub const GROUP_ID_BYTES_MAX: usize = 4_096;
/// Groups with overrides.
pub const CONFIGURED_GROUPS_MAX: usize = 10_000;
/// Length of a configuration value, in bytes.
pub const CONFIG_VALUE_BYTES_MAX: usize = 16 * 1024;

/// Entities with quotas.
pub const QUOTA_ENTITIES_MAX: usize = 10_000;

/// Access control entries.
pub const ACLS_MAX: usize = 10_000;

/// SCRAM credentials of users.
pub const SCRAM_CREDENTIALS_MAX: usize = 10_000;
/// Delegation tokens.
pub const DELEGATION_TOKENS_MAX: usize = 10_000;
/// Owner, requester and renewers of one delegation token together, in bytes.
pub const DELEGATION_TOKEN_PRINCIPAL_BYTES_MAX: usize = 4_096;

/// Length of a cluster id: a uuid in base64 without padding.
pub const CLUSTER_ID_BYTES: usize = 22;
/// Producer ids handed out at a time.
pub const PRODUCER_ID_BLOCK: i32 = 1_000;

/// Partitions that one error or warning lists by name; the others are only counted.
pub const PARTITIONS_NAMED_MAX: usize = 5;
