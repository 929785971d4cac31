//! The allowed values of the configuration keys that are enumerations.

pub(super) static CLEANUP_POLICY: &[&str] = &["compact", "delete"];
pub(super) static CLIENT_AUTH: &[&str] = &["required", "requested", "none"];
pub(super) static COMPRESSION: &[&str] = &["uncompressed", "zstd", "lz4", "snappy", "gzip", "producer"];
pub(super) static ISOLATION_LEVEL: &[&str] = &["read_committed", "read_uncommitted"];
pub(super) static KAFKA_RELEASES: &[&str] = &[
    "2.1", "2.2", "2.3", "2.4", "2.5", "2.6", "2.7", "2.8", "3.0", "3.1", "3.2", "3.3", "3.4", "3.5", "3.6",
    "3.7", "3.8", "3.9", "4.0", "4.1", "4.2", "4.3", "4.4",
];
pub(super) static MIGRATION_POLICY: &[&str] = &["disabled", "downgrade", "upgrade", "bidirectional"];
pub(super) static ON_OFF: &[&str] = &["on", "off"];
pub(super) static READ_CONSISTENCY: &[&str] = &["linearizable", "tail", "local"];
pub(super) static RECORDING_LEVEL: &[&str] = &["INFO", "DEBUG", "TRACE"];
pub(super) static ROLES: &[&str] = &["broker", "controller"];
pub(super) static SECURITY_PROTOCOL: &[&str] = &["PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"];
pub(super) static SUBJECT_NAME_STRATEGY: &[&str] = &[
    "TopicNameStrategy",
    "RecordNameStrategy",
    "TopicRecordNameStrategy",
    "io.confluent.kafka.serializers.subject.TopicNameStrategy",
    "io.confluent.kafka.serializers.subject.RecordNameStrategy",
    "io.confluent.kafka.serializers.subject.TopicRecordNameStrategy",
];
pub(super) static TIMESTAMP_TYPE: &[&str] = &["CreateTime", "LogAppendTime"];

/// Why a setting must be `false`.
pub(super) const NO_UNCLEAN_ELECTIONS: &str = "chronik never holds an unclean election automatically";
pub(super) const NO_TIERED_STORAGE: &str = "chronik has no tiered storage";
