//! The table of all broker configuration keys: those of Kafka 4.x and chronik's own.

use chronik_wire::level::Level;

use super::allowed_values;
use super::key::ConflictRule::{False, Intersection, Largest, MostCommon, Own};
use super::key::{
    ConfigKey, ConfigKind, boolean, class, double, int, list, long, short, string, without_default,
};
use crate::command::ConfigRules;

/// The broker keys, grouped by area. The parent module sorts them once for lookups.
pub(super) static BROKER_KEYS: &[&[ConfigKey]] = &[
    CHRONIK,
    GENERAL,
    NETWORK,
    TOPICS,
    LOG,
    LOG_CLEANER,
    REPLICATION,
    QUORUM,
    GROUPS,
    SHARE,
    TRANSACTIONS,
    QUOTAS,
    METRICS,
    REMOTE,
    SSL,
    SASL,
    SECURITY,
];

/// Not a setting, but a key of the stored declarations of the cluster's policy. Its value `false` means that the node
/// applies ACLs to unauthenticated clients, which was optional up to release 0.8.
pub(crate) static ANONYMOUS_BYPASS: ConfigKey =
    without_default("chronik.anonymous.super.user", ConfigKind::Boolean).policy(Own);

static CHRONIK: &[ConfigKey] = &[
    boolean("chronik.auto.replica.rebalance.enable", "false")
        .cluster_wide()
        .needs_level(Level::V4)
        .implemented(),
    boolean("chronik.acls.unconfirmed", "false").cluster_wide().needs_level(Level::V9).implemented(),
    string("chronik.retention.pause", "").cluster_wide().needs_level(Level::V9).implemented(),
    long("chronik.dead.node.timeout.ms", "900000")
        .at_least(1_000)
        .cluster_wide()
        .needs_level(Level::V4)
        .implemented(),
    int("chronik.delegation.token.max.per.user", "1000").at_least(1).unknown_to_controller().implemented(),
    int("chronik.disk.stall.timeout.ms", "3000")
        .between(1_000, 3_600_000)
        .unknown_to_controller()
        .implemented(),
    boolean("chronik.fetch.from.followers", "true").implemented(),
    int("chronik.fetch.follower.max.wait.ms", "5000").between(1, 600_000).implemented(),
    string("chronik.kafka.version", "4.4").one_of(allowed_values::KAFKA_RELEASES).implemented(),
    long("chronik.level.rise.delay.ms", "600000").at_least(-1).unknown_to_controller().implemented(),
    int("chronik.node.heartbeat.interval.ms", "150")
        .between(10, 10_000)
        .unknown_to_controller()
        .implemented(),
    int("chronik.node.timeout.ms", "600").between(100, 60_000).unknown_to_controller().implemented(),
    list("chronik.pinned.listeners", "").implemented(),
    int("chronik.raft.election.timeout.ms", "500").between(100, 30_000).unknown_to_controller().implemented(),
    int("chronik.raft.heartbeat.interval.ms", "100")
        .between(10, 10_000)
        .unknown_to_controller()
        .implemented(),
    without_default("chronik.raft.secret", ConfigKind::Password).implemented(),
    without_default("chronik.raft.secret.previous", ConfigKind::Password)
        .unknown_to_controller()
        .implemented(),
    boolean("chronik.raft.secret.required", "true").implemented(),
    without_default("chronik.raft.ssl.crl.location", ConfigKind::String).implemented(),
    without_default("chronik.raft.ssl.key.location", ConfigKind::String)
        .unknown_to_controller()
        .implemented(),
    without_default("chronik.raft.ssl.key.password", ConfigKind::Password).implemented(),
    without_default("chronik.raft.ssl.keystore.location", ConfigKind::String).implemented(),
    without_default("chronik.raft.ssl.keystore.password", ConfigKind::Password)
        .unknown_to_controller()
        .implemented(),
    boolean("chronik.raft.ssl.required", "true").implemented(),
    without_default("chronik.raft.ssl.truststore.location", ConfigKind::String).implemented(),
    without_default("chronik.raft.ssl.truststore.password", ConfigKind::Password)
        .unknown_to_controller()
        .implemented(),
    string("chronik.read.consistency", "linearizable")
        .one_of(allowed_values::READ_CONSISTENCY)
        .cluster_wide()
        .policy(MostCommon)
        .implemented(),
    boolean("chronik.replication.factor.round.up", "false")
        .cluster_wide()
        .needs_level(Level::V6)
        .policy(MostCommon)
        .implemented(),
    boolean("chronik.replication.throttled.all.topics", "false")
        .cluster_wide()
        .needs_level(Level::V4)
        .implemented(),
    boolean("chronik.sasl.oauthbearer.unsecured", "false").implemented(),
    long("chronik.scrub.bytes.per.second", "8388608").at_least(0).unknown_to_controller().implemented(),
    long("chronik.scrub.interval.ms", "3600000")
        .between(1, 31_536_000_000)
        .unknown_to_controller()
        .implemented(),
    without_default("chronik.ssl.crl", ConfigKind::Password).implemented(),
    without_default("chronik.ssl.crl.location", ConfigKind::String).implemented(),
    without_default("chronik.ssl.key.location", ConfigKind::String).unknown_to_controller().implemented(),
    // `off` disables the read gate, where a read waits until the replica has confirmed the end of the log
    // with the leader. A test uses it to show that it detects the resulting stale reads.
    boolean("chronik.start.with.outdated.acls", "false").unknown_to_controller().implemented(),
    string("chronik.test.gate", "on").one_of(allowed_values::ON_OFF).implemented(),
];

static GENERAL: &[ConfigKey] = &[
    int("background.threads", "10").at_least(1).cluster_wide(),
    int("broker.heartbeat.interval.ms", "2000"),
    int("broker.id", "-1").implemented(),
    without_default("broker.rack", ConfigKind::String).implemented(),
    int("broker.session.timeout.ms", "9000"),
    list("config.providers", ""),
    boolean("controlled.shutdown.enable", "true"),
    int("controlled.shutdown.max.retries", "3"),
    long("controlled.shutdown.retry.backoff.ms", "5000"),
    int("initial.broker.registration.timeout.ms", "60000"),
    int("node.id", "-1").implemented(),
    int("num.io.threads", "8").at_least(1).cluster_wide(),
    int("num.network.threads", "3").at_least(1).cluster_wide(),
    int("num.recovery.threads.per.data.dir", "2").at_least(1).cluster_wide(),
    without_default("num.replica.alter.log.dirs.threads", ConfigKind::Int),
    without_default("process.roles", ConfigKind::List).list_of(allowed_values::ROLES),
    int("request.timeout.ms", "30000"),
    long("server.max.startup.time.ms", "9223372036854775807"),
    boolean("unstable.api.versions.enable", "false"),
    boolean("unstable.feature.versions.enable", "false"),
];

static NETWORK: &[ConfigKey] = &[
    without_default("advertised.listeners", ConfigKind::List).implemented(),
    int("connection.failed.authentication.delay.ms", "100").at_least(0).implemented(),
    long("connections.max.idle.ms", "600000").implemented(),
    long("connections.max.reauth.ms", "0").implemented(),
    without_default("control.plane.listener.name", ConfigKind::String),
    without_default("controller.listener.names", ConfigKind::List).implemented(),
    without_default("early.start.listeners", ConfigKind::List),
    without_default("inter.broker.listener.name", ConfigKind::String),
    string(
        "listener.security.protocol.map",
        "SASL_SSL:SASL_SSL,PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT",
    )
    .implemented(),
    list("listeners", "PLAINTEXT://:9092").implemented(),
    int("max.connection.creation.rate", "2147483647").at_least(0).per_broker(),
    int("max.connections", "2147483647")
        .at_least(0)
        .cluster_wide()
        .dynamic_since(ConfigRules::Connections)
        .implemented(),
    int("max.connections.per.ip", "2147483647")
        .at_least(0)
        .cluster_wide()
        .dynamic_since(ConfigRules::Connections)
        .implemented(),
    string("max.connections.per.ip.overrides", "").cluster_wide().implemented(),
    int("queued.max.requests", "500").at_least(1),
    long("queued.max.request.bytes", "-1"),
    string("security.inter.broker.protocol", "PLAINTEXT").one_of(allowed_values::SECURITY_PROTOCOL),
    long("socket.connection.setup.timeout.max.ms", "30000"),
    long("socket.connection.setup.timeout.ms", "10000"),
    int("socket.listen.backlog.size", "50").at_least(1),
    int("socket.receive.buffer.bytes", "102400"),
    int("socket.request.max.bytes", "104857600").at_least(1).implemented(),
    int("socket.send.buffer.bytes", "102400"),
];

static TOPICS: &[ConfigKey] = &[
    without_default("alter.config.policy.class.name", ConfigKind::Class),
    boolean("auto.create.topics.enable", "true").policy(MostCommon).implemented(),
    int("compression.gzip.level", "-1").minus_one_or_at_least(1).cluster_wide(),
    int("compression.lz4.level", "9").between(1, 17).cluster_wide(),
    string("compression.type", "producer")
        .one_of(allowed_values::COMPRESSION)
        .cluster_wide()
        .policy(MostCommon)
        .implemented(),
    int("compression.zstd.level", "3").between(-131_072, 22).cluster_wide(),
    without_default("create.topic.policy.class.name", ConfigKind::Class),
    // Kafka's default is 1. In chronik, -1 means 3, or the number of brokers if there are fewer.
    short("default.replication.factor", "-1").minus_one_or_at_least(1).policy(MostCommon).implemented(),
    boolean("delete.topic.enable", "true").policy(False).implemented(),
    int("fetch.max.bytes", "57671680").at_least(1_024).implemented(),
    int("max.decompressed.message.bytes", "2147483639")
        .between(1, 2_147_483_639)
        .cluster_wide()
        .needs_level(Level::V7)
        .listed(true)
        .implemented(),
    int("max.incremental.fetch.session.cache.slots", "1000").at_least(0).implemented(),
    int("max.request.partition.size.limit", "2000").at_least(1).implemented(),
    int("message.max.bytes", "1048588").at_least(0).cluster_wide().policy(MostCommon).implemented(),
    int("min.insync.replicas", "1").at_least(1).cluster_wide().policy(MostCommon).implemented(),
    int("num.partitions", "1").at_least(1).policy(MostCommon).implemented(),
    boolean("unclean.leader.election.enable", "false")
        .only_false(allowed_values::NO_UNCLEAN_ELECTIONS)
        .cluster_wide(),
];

static LOG: &[ConfigKey] = &[
    list("cordoned.log.dirs", ""),
    list("log.cleanup.policy", "delete")
        .list_of(allowed_values::CLEANUP_POLICY)
        .cluster_wide()
        .policy(Intersection)
        .implemented(),
    long("log.dir.failure.timeout.ms", "30000").at_least(1),
    string("log.dir", "/tmp/kafka-logs").implemented(),
    without_default("log.dirs", ConfigKind::List).implemented(),
    long("log.flush.interval.messages", "9223372036854775807").at_least(1).cluster_wide(),
    without_default("log.flush.interval.ms", ConfigKind::Long).cluster_wide(),
    int("log.flush.offset.checkpoint.interval.ms", "60000").at_least(0),
    long("log.flush.scheduler.interval.ms", "9223372036854775807"),
    int("log.flush.start.offset.checkpoint.interval.ms", "60000").at_least(0),
    int("log.index.interval.bytes", "4096").at_least(0).cluster_wide().policy(MostCommon).implemented(),
    int("log.index.size.max.bytes", "10485760").at_least(4).cluster_wide(),
    long("log.initial.task.delay.ms", "30000").at_least(0),
    long("log.local.retention.bytes", "-2").at_least(-2).cluster_wide(),
    long("log.local.retention.ms", "-2").at_least(-2).cluster_wide(),
    long("log.message.timestamp.after.max.ms", "3600000")
        .at_least(0)
        .cluster_wide()
        .policy(MostCommon)
        .implemented(),
    long("log.message.timestamp.before.max.ms", "9223372036854775807")
        .at_least(0)
        .cluster_wide()
        .policy(MostCommon)
        .implemented(),
    string("log.message.timestamp.type", "CreateTime")
        .one_of(allowed_values::TIMESTAMP_TYPE)
        .cluster_wide()
        .policy(MostCommon)
        .implemented(),
    boolean("log.preallocate", "false").cluster_wide(),
    long("log.remote.copy.lag.bytes", "-1").at_least(-1).cluster_wide().needs_level(Level::V7).listed(true),
    long("log.remote.copy.lag.ms", "0").at_least(-1).cluster_wide().needs_level(Level::V7).listed(true),
    long("log.retention.bytes", "-1").at_least(-1).cluster_wide().policy(Largest).implemented(),
    long("log.retention.check.interval.ms", "300000").at_least(1).implemented(),
    int("log.retention.hours", "168").policy(Largest).implemented(),
    without_default("log.retention.minutes", ConfigKind::Int).policy(Largest).implemented(),
    without_default("log.retention.ms", ConfigKind::Long)
        .at_least(-1)
        .cluster_wide()
        .policy(Largest)
        .implemented(),
    int("log.roll.hours", "168").at_least(1).policy(Largest).implemented(),
    int("log.roll.jitter.hours", "0").at_least(0),
    without_default("log.roll.jitter.ms", ConfigKind::Long).at_least(0).cluster_wide(),
    without_default("log.roll.ms", ConfigKind::Long).at_least(1).cluster_wide().policy(Largest).implemented(),
    int("log.segment.bytes", "1073741824")
        .at_least(1_048_576)
        .cluster_wide()
        .policy(MostCommon)
        .implemented(),
    long("log.segment.delete.delay.ms", "60000").at_least(0).cluster_wide(),
];

static LOG_CLEANER: &[ConfigKey] = &[
    long("log.cleaner.backoff.ms", "15000").at_least(0).cluster_wide().implemented(),
    long("log.cleaner.dedupe.buffer.size", "134217728").cluster_wide(),
    long("log.cleaner.delete.retention.ms", "86400000")
        .at_least(0)
        .cluster_wide()
        .policy(Largest)
        .implemented(),
    boolean("log.cleaner.enable", "true").implemented(),
    double("log.cleaner.io.buffer.load.factor", "0.9").cluster_wide(),
    int("log.cleaner.io.buffer.size", "524288").at_least(0).cluster_wide(),
    double("log.cleaner.io.max.bytes.per.second", "1.7976931348623157E308").cluster_wide(),
    long("log.cleaner.max.compaction.lag.ms", "9223372036854775807")
        .at_least(1)
        .cluster_wide()
        .policy(Largest)
        .implemented(),
    double("log.cleaner.min.cleanable.ratio", "0.5").fraction().cluster_wide().policy(Largest).implemented(),
    long("log.cleaner.min.compaction.lag.ms", "0").at_least(0).cluster_wide().policy(Largest).implemented(),
    int("log.cleaner.threads", "1").at_least(0).cluster_wide().implemented(),
];

static REPLICATION: &[ConfigKey] = &[
    boolean("auto.leader.rebalance.enable", "true").implemented(),
    int("controller.socket.timeout.ms", "30000"),
    int("fetch.purgatory.purge.interval.requests", "1000"),
    without_default("follower.replication.throttled.rate", ConfigKind::Long)
        .at_least(0)
        .per_broker()
        .listed(false)
        .implemented(),
    long("leader.imbalance.check.interval.seconds", "300").at_least(1).implemented(),
    int("leader.imbalance.per.broker.percentage", "10"),
    without_default("leader.replication.throttled.rate", ConfigKind::Long)
        .at_least(0)
        .per_broker()
        .listed(false)
        .implemented(),
    int("num.replica.fetchers", "1").cluster_wide(),
    int("delete.records.purgatory.purge.interval.requests", "1"),
    int("producer.purgatory.purge.interval.requests", "1000"),
    without_default("replica.alter.log.dirs.io.max.bytes.per.second", ConfigKind::Long)
        .at_least(0)
        .per_broker()
        .listed(false),
    int("replica.fetch.backoff.ms", "1000").at_least(0),
    int("replica.fetch.max.bytes", "1048576").at_least(0),
    int("replica.fetch.min.bytes", "1"),
    int("replica.fetch.response.max.bytes", "10485760").at_least(0),
    int("replica.fetch.wait.max.ms", "500"),
    long("replica.high.watermark.checkpoint.interval.ms", "5000"),
    long("replica.lag.time.max.ms", "30000").implemented(),
    // chronik implements KIP-392 without a selector class: it only needs the client's rack in the Fetch
    // request.
    without_default("replica.selector.class", ConfigKind::String),
    int("replica.socket.receive.buffer.bytes", "65536"),
    int("replica.socket.timeout.ms", "30000"),
    int("reserved.broker.max.id", "1000").at_least(0),
    boolean("broker.id.generation.enable", "true"),
];

static QUORUM: &[ConfigKey] = &[
    long("controller.performance.always.log.threshold.ms", "2000").at_least(0),
    long("controller.performance.sample.period.ms", "60000").at_least(100),
    int("controller.quorum.append.linger.ms", "25").at_least(0),
    boolean("controller.quorum.auto.join.enable", "false"),
    list("controller.quorum.bootstrap.servers", ""),
    int("controller.quorum.election.backoff.max.ms", "1000").at_least(0),
    int("controller.quorum.election.timeout.ms", "1000").at_least(0),
    int("controller.quorum.fetch.max.bytes", "1048576").at_least(0),
    int("controller.quorum.fetch.snapshot.max.bytes", "1048576").at_least(0),
    int("controller.quorum.fetch.timeout.ms", "2000").at_least(0),
    int("controller.quorum.request.timeout.ms", "2000").at_least(0),
    int("controller.quorum.retry.backoff.ms", "20").at_least(0),
    list("controller.quorum.voters", ""),
    without_default("metadata.log.dir", ConfigKind::String),
    long("metadata.log.max.record.bytes.between.snapshots", "20971520").at_least(1),
    long("metadata.log.max.snapshot.interval.ms", "3600000").at_least(0),
    int("metadata.log.segment.bytes", "1073741824").at_least(8_388_608),
    long("metadata.log.segment.ms", "604800000"),
    int("metadata.max.idle.interval.ms", "500").at_least(0),
    long("metadata.max.retention.bytes", "104857600"),
    long("metadata.max.retention.ms", "604800000"),
];

static GROUPS: &[ConfigKey] = &[
    int("group.consumer.assignment.interval.ms", "1000").at_least(0).cluster_wide(),
    boolean("group.consumer.assignor.offload.enable", "true").cluster_wide().listed(false),
    list("group.consumer.assignors", "uniform,range").implemented(),
    int("group.consumer.heartbeat.interval.ms", "5000").at_least(1).implemented(),
    int("group.consumer.max.assignment.interval.ms", "15000").at_least(0),
    int("group.consumer.max.heartbeat.interval.ms", "15000").at_least(1).implemented(),
    int("group.consumer.max.session.timeout.ms", "60000").at_least(1).implemented(),
    // Kafka's default is unlimited.
    int("group.consumer.max.size", "10000").at_least(1).implemented(),
    string("group.consumer.migration.policy", "bidirectional")
        .one_of(allowed_values::MIGRATION_POLICY)
        .implemented(),
    int("group.consumer.min.assignment.interval.ms", "0").at_least(0),
    int("group.consumer.min.heartbeat.interval.ms", "5000").at_least(1).implemented(),
    int("group.consumer.min.session.timeout.ms", "45000").at_least(1).implemented(),
    int("group.consumer.regex.refresh.interval.ms", "600000").at_least(10_000),
    int("group.consumer.session.timeout.ms", "45000").at_least(1).implemented(),
    int("group.coordinator.append.linger.ms", "-1").at_least(-1),
    int("group.coordinator.background.threads", "2").at_least(1),
    int("group.coordinator.cached.buffer.max.bytes", "1048588").at_least(1).cluster_wide(),
    list("group.coordinator.rebalance.protocols", "classic,consumer,streams").implemented(),
    int("group.coordinator.threads", "4").at_least(1),
    int("group.initial.rebalance.delay.ms", "3000").implemented(),
    int("group.max.session.timeout.ms", "1800000").implemented(),
    // Kafka's default is unlimited.
    int("group.max.size", "10000").at_least(1).implemented(),
    int("group.min.session.timeout.ms", "6000").implemented(),
    long("group.streams.acceptable.recovery.lag", "10000")
        .at_least(0)
        .unknown_to_controller()
        .listed(false)
        .implemented(),
    int("group.streams.assignment.interval.ms", "1000").at_least(0).cluster_wide().implemented(),
    boolean("group.streams.assignor.offload.enable", "true").cluster_wide().listed(false),
    list("group.streams.assignors", "sticky").unknown_to_controller(),
    int("group.streams.heartbeat.interval.ms", "5000").at_least(1).implemented(),
    int("group.streams.initial.rebalance.delay.ms", "3000").at_least(0).implemented(),
    int("group.streams.max.assignment.interval.ms", "15000").at_least(0).implemented(),
    int("group.streams.max.heartbeat.interval.ms", "15000").at_least(1).implemented(),
    int("group.streams.max.session.timeout.ms", "60000").at_least(1).implemented(),
    // Kafka's default is unlimited.
    int("group.streams.max.size", "10000").at_least(1).implemented(),
    int("group.streams.max.standby.replicas", "2").at_least(0).implemented(),
    int("group.streams.max.warmup.replicas", "20").at_least(0).unknown_to_controller().listed(false),
    int("group.streams.min.assignment.interval.ms", "0").at_least(0).implemented(),
    int("group.streams.min.heartbeat.interval.ms", "5000").at_least(1).implemented(),
    int("group.streams.min.session.timeout.ms", "45000").at_least(1).implemented(),
    int("group.streams.min.task.offset.interval.ms", "15000").at_least(1).listed(false).implemented(),
    int("group.streams.num.standby.replicas", "0").at_least(0).implemented(),
    int("group.streams.num.warmup.replicas", "2").at_least(0).unknown_to_controller().listed(false),
    list("group.streams.rack.aware.assignment.tags", "").unknown_to_controller(),
    int("group.streams.session.timeout.ms", "45000").at_least(1).implemented(),
    int("group.streams.task.offset.interval.ms", "60000").at_least(1).listed(false).implemented(),
    without_default("group.streams.topology.description.plugin.class", ConfigKind::Class)
        .unknown_to_controller(),
    int("offset.metadata.max.bytes", "4096").implemented(),
    int("offsets.commit.timeout.ms", "5000").at_least(1),
    int("offsets.load.buffer.size", "5242880").at_least(1),
    long("offsets.retention.check.interval.ms", "600000").at_least(1).implemented(),
    int("offsets.retention.minutes", "10080").at_least(1).policy(Largest).implemented(),
    int("offsets.topic.compression.codec", "0"),
    int("offsets.topic.num.partitions", "50").at_least(1).policy(MostCommon).implemented(),
    short("offsets.topic.replication.factor", "3").at_least(1).policy(MostCommon).implemented(),
    int("offsets.topic.segment.bytes", "104857600").at_least(1).implemented(),
];

static SHARE: &[ConfigKey] = &[
    boolean("errors.deadletterqueue.auto.create.topics.enable", "false")
        .cluster_wide()
        .needs_level(Level::V7)
        .listed(true)
        .implemented(),
    string("errors.deadletterqueue.topic.name.prefix", "dlq.")
        .cluster_wide()
        .needs_level(Level::V7)
        .listed(true)
        .implemented(),
    int("group.share.assignment.interval.ms", "1000").at_least(0).cluster_wide(),
    boolean("group.share.assignor.offload.enable", "true").cluster_wide().listed(false),
    list("group.share.assignors", "simple"),
    int("group.share.delivery.count.limit", "5").between(2, 10).implemented(),
    string(
        "group.share.dlq.manager.class.name",
        "org.apache.kafka.server.share.dlq.DefaultShareGroupDLQManager",
    )
    .unknown_to_controller()
    .listed(false),
    int("group.share.heartbeat.interval.ms", "5000").at_least(1).implemented(),
    int("group.share.initialize.retry.interval.ms", "30000").at_least(1).implemented(),
    int("group.share.max.assignment.interval.ms", "15000").at_least(0),
    int("group.share.max.delivery.count.limit", "10").between(5, 25).implemented(),
    int("group.share.max.heartbeat.interval.ms", "15000").at_least(1).implemented(),
    int("group.share.max.partition.max.record.locks", "4000").between(2_000, 10_000).implemented(),
    int("group.share.max.record.lock.duration.ms", "60000").between(30_000, 3_600_000).implemented(),
    int("group.share.max.session.timeout.ms", "60000").at_least(1).implemented(),
    int("group.share.max.share.sessions", "2000").at_least(1).implemented(),
    int("group.share.max.size", "200").between(1, 1_000).implemented(),
    int("group.share.min.assignment.interval.ms", "0").at_least(0),
    int("group.share.min.delivery.count.limit", "2").between(2, 5).implemented(),
    int("group.share.min.heartbeat.interval.ms", "5000").at_least(1).implemented(),
    int("group.share.min.partition.max.record.locks", "100").between(100, 2_000).implemented(),
    int("group.share.min.record.lock.duration.ms", "15000").between(1_000, 30_000).implemented(),
    int("group.share.min.session.timeout.ms", "45000").at_least(1).implemented(),
    int("group.share.partition.max.record.locks", "2000").between(100, 10_000).implemented(),
    class(
        "group.share.persister.class.name",
        "org.apache.kafka.server.share.persister.DefaultStatePersister",
    ),
    int("group.share.record.lock.duration.ms", "30000").between(1_000, 3_600_000).implemented(),
    int("group.share.session.timeout.ms", "45000").at_least(1).implemented(),
    int("share.coordinator.append.linger.ms", "-1").at_least(-1),
    int("share.coordinator.cached.buffer.max.bytes", "1048588").at_least(1),
    int("share.coordinator.cold.partition.snapshot.interval.ms", "300000").at_least(1),
    int("share.coordinator.load.buffer.size", "5242880").at_least(1),
    int("share.coordinator.snapshot.update.records.per.snapshot", "500").between(0, 500).implemented(),
    int("share.coordinator.state.topic.compression.codec", "0"),
    short("share.coordinator.state.topic.min.isr", "2").at_least(1).implemented(),
    int("share.coordinator.state.topic.num.partitions", "50").at_least(1).policy(MostCommon).implemented(),
    int("share.coordinator.state.topic.prune.interval.ms", "300000").at_least(1),
    short("share.coordinator.state.topic.replication.factor", "3")
        .at_least(1)
        .policy(MostCommon)
        .implemented(),
    int("share.coordinator.state.topic.segment.bytes", "104857600").at_least(1).implemented(),
    int("share.coordinator.threads", "1").at_least(1),
    int("share.coordinator.write.timeout.ms", "5000").at_least(1),
    int("share.fetch.purgatory.purge.interval.requests", "1000"),
];

static TRANSACTIONS: &[ConfigKey] = &[
    int("producer.id.expiration.check.interval.ms", "600000").at_least(1).implemented(),
    int("producer.id.expiration.ms", "86400000").at_least(1).cluster_wide().policy(Largest).implemented(),
    int("transaction.abort.timed.out.transaction.cleanup.interval.ms", "10000").at_least(1),
    int("transaction.max.timeout.ms", "900000").at_least(1).implemented(),
    boolean("transaction.partition.verification.enable", "true").cluster_wide().implemented(),
    int("transaction.remove.expired.transaction.cleanup.interval.ms", "3600000").at_least(1),
    int("transaction.state.log.load.buffer.size", "5242880").at_least(1),
    int("transaction.state.log.min.isr", "2").at_least(1).implemented(),
    int("transaction.state.log.num.partitions", "50").at_least(1).policy(MostCommon).implemented(),
    short("transaction.state.log.replication.factor", "3").at_least(1).policy(MostCommon).implemented(),
    int("transaction.state.log.segment.bytes", "104857600").at_least(1).implemented(),
    boolean("transaction.two.phase.commit.enable", "false"),
    int("transactional.id.expiration.ms", "604800000").at_least(1).policy(Largest).implemented(),
    int("add.partitions.to.txn.retry.backoff.max.ms", "100").at_least(0),
    int("add.partitions.to.txn.retry.backoff.ms", "20").at_least(1),
];

static QUOTAS: &[ConfigKey] = &[
    int("alter.log.dirs.replication.quota.window.num", "11").at_least(1),
    int("alter.log.dirs.replication.quota.window.size.seconds", "1").at_least(1),
    without_default("client.quota.callback.class", ConfigKind::Class),
    int("controller.quota.window.num", "11").at_least(1).implemented(),
    int("controller.quota.window.size.seconds", "1").at_least(1).implemented(),
    int("quota.window.num", "11").at_least(1).implemented(),
    int("quota.window.size.seconds", "1").at_least(1).implemented(),
    int("replication.quota.window.num", "11").at_least(1),
    int("replication.quota.window.size.seconds", "1").at_least(1),
];

static METRICS: &[ConfigKey] = &[
    list("kafka.metrics.reporters", ""),
    int("kafka.metrics.polling.interval.secs", "10").at_least(1),
    list("metric.reporters", "org.apache.kafka.common.metrics.JmxReporter").cluster_wide(),
    int("metrics.num.samples", "2").at_least(1),
    string("metrics.recording.level", "INFO").one_of(allowed_values::RECORDING_LEVEL),
    long("metrics.sample.window.ms", "30000").at_least(1),
    int("telemetry.max.bytes", "1048576").at_least(1),
];

static REMOTE: &[ConfigKey] = &[
    boolean("follower.fetch.last.tiered.offset.enable", "false"),
    int("remote.fetch.max.wait.ms", "500").at_least(1).cluster_wide(),
    long("remote.list.offsets.request.timeout.ms", "30000").at_least(1).cluster_wide(),
    long("remote.log.index.file.cache.total.size.bytes", "1073741824").at_least(1).cluster_wide(),
    int("remote.log.manager.copier.thread.pool.size", "10").at_least(1).cluster_wide(),
    long("remote.log.manager.copy.max.bytes.per.second", "9223372036854775807").at_least(1).cluster_wide(),
    int("remote.log.manager.copy.quota.window.num", "11").at_least(1),
    int("remote.log.manager.copy.quota.window.size.seconds", "1").at_least(1),
    int("remote.log.manager.expiration.thread.pool.size", "10").at_least(1).cluster_wide(),
    long("remote.log.manager.fetch.max.bytes.per.second", "9223372036854775807").at_least(1).cluster_wide(),
    int("remote.log.manager.fetch.quota.window.num", "11").at_least(1),
    int("remote.log.manager.fetch.quota.window.size.seconds", "1").at_least(1),
    int("remote.log.manager.follower.thread.pool.size", "2").at_least(1).cluster_wide(),
    long("remote.log.manager.task.interval.ms", "30000").at_least(1),
    long("remote.log.manager.task.retry.backoff.max.ms", "30000").at_least(1),
    long("remote.log.manager.task.retry.backoff.ms", "500").at_least(1),
    double("remote.log.manager.task.retry.jitter", "0.2"),
    int("remote.log.manager.thread.pool.size", "2").at_least(1),
    int("remote.log.metadata.custom.metadata.max.bytes", "128").at_least(0),
    string(
        "remote.log.metadata.manager.class.name",
        "org.apache.kafka.server.log.remote.metadata.storage.TopicBasedRemoteLogMetadataManager",
    ),
    without_default("remote.log.metadata.manager.class.path", ConfigKind::String),
    string("remote.log.metadata.manager.impl.prefix", "rlmm.config."),
    without_default("remote.log.metadata.manager.listener.name", ConfigKind::String),
    int("remote.log.reader.max.pending.tasks", "100").at_least(1),
    int("remote.log.reader.threads", "10").at_least(1).cluster_wide(),
    without_default("remote.log.storage.manager.class.name", ConfigKind::String),
    without_default("remote.log.storage.manager.class.path", ConfigKind::String),
    string("remote.log.storage.manager.impl.prefix", "rsm.config."),
    boolean("remote.log.storage.system.enable", "false").only_false(allowed_values::NO_TIERED_STORAGE),
];

static SSL: &[ConfigKey] = &[
    boolean("ssl.allow.dn.changes", "false"),
    boolean("ssl.allow.san.changes", "false"),
    list("ssl.cipher.suites", ""),
    string("ssl.client.auth", "none").one_of(allowed_values::CLIENT_AUTH).implemented(),
    list("ssl.enabled.protocols", "TLSv1.2,TLSv1.3").implemented(),
    string("ssl.endpoint.identification.algorithm", "https"),
    without_default("ssl.engine.factory.class", ConfigKind::Class),
    without_default("ssl.key.password", ConfigKind::Password).implemented(),
    string("ssl.keymanager.algorithm", "SunX509"),
    without_default("ssl.keystore.certificate.chain", ConfigKind::Password).implemented(),
    without_default("ssl.keystore.key", ConfigKind::Password).implemented(),
    without_default("ssl.keystore.location", ConfigKind::String).implemented(),
    without_default("ssl.keystore.password", ConfigKind::Password).implemented(),
    string("ssl.keystore.type", "JKS").implemented(),
    string("ssl.principal.mapping.rules", "DEFAULT").implemented(),
    string("ssl.protocol", "TLSv1.3"),
    without_default("ssl.provider", ConfigKind::String),
    without_default("ssl.secure.random.implementation", ConfigKind::String),
    string("ssl.trustmanager.algorithm", "PKIX"),
    without_default("ssl.truststore.certificates", ConfigKind::Password).implemented(),
    without_default("ssl.truststore.location", ConfigKind::String).implemented(),
    without_default("ssl.truststore.password", ConfigKind::Password).implemented(),
    string("ssl.truststore.type", "JKS").implemented(),
];

static SASL: &[ConfigKey] = &[
    without_default("sasl.client.callback.handler.class", ConfigKind::Class),
    list("sasl.enabled.mechanisms", "GSSAPI").implemented(),
    without_default("sasl.jaas.config", ConfigKind::Password).implemented(),
    string("sasl.kerberos.kinit.cmd", "/usr/bin/kinit"),
    long("sasl.kerberos.min.time.before.relogin", "60000"),
    list("sasl.kerberos.principal.to.local.rules", "DEFAULT"),
    without_default("sasl.kerberos.service.name", ConfigKind::String),
    double("sasl.kerberos.ticket.renew.jitter", "0.05"),
    double("sasl.kerberos.ticket.renew.window.factor", "0.8"),
    without_default("sasl.login.callback.handler.class", ConfigKind::Class),
    without_default("sasl.login.class", ConfigKind::Class),
    without_default("sasl.login.connect.timeout.ms", ConfigKind::Int),
    without_default("sasl.login.read.timeout.ms", ConfigKind::Int),
    short("sasl.login.refresh.buffer.seconds", "300"),
    short("sasl.login.refresh.min.period.seconds", "60"),
    double("sasl.login.refresh.window.factor", "0.8"),
    double("sasl.login.refresh.window.jitter", "0.05"),
    long("sasl.login.retry.backoff.max.ms", "10000"),
    long("sasl.login.retry.backoff.ms", "100"),
    string("sasl.mechanism.controller.protocol", "GSSAPI"),
    string("sasl.mechanism.inter.broker.protocol", "GSSAPI"),
    boolean("sasl.oauthbearer.allow.unverified.audience", "false").unknown_to_controller(),
    boolean("sasl.oauthbearer.allow.unverified.issuer", "false").unknown_to_controller(),
    without_default("sasl.oauthbearer.assertion.algorithm", ConfigKind::String),
    without_default("sasl.oauthbearer.assertion.claim.aud", ConfigKind::String),
    without_default("sasl.oauthbearer.assertion.claim.exp.seconds", ConfigKind::Int),
    without_default("sasl.oauthbearer.assertion.claim.iss", ConfigKind::String),
    without_default("sasl.oauthbearer.assertion.claim.jti.include", ConfigKind::Boolean),
    without_default("sasl.oauthbearer.assertion.claim.nbf.seconds", ConfigKind::Int),
    without_default("sasl.oauthbearer.assertion.claim.sub", ConfigKind::String),
    without_default("sasl.oauthbearer.assertion.file", ConfigKind::String),
    without_default("sasl.oauthbearer.assertion.private.key.file", ConfigKind::String),
    without_default("sasl.oauthbearer.assertion.private.key.passphrase", ConfigKind::Password),
    without_default("sasl.oauthbearer.assertion.template.file", ConfigKind::String),
    without_default("sasl.oauthbearer.client.credentials.client.id", ConfigKind::String),
    without_default("sasl.oauthbearer.client.credentials.client.secret", ConfigKind::Password),
    int("sasl.oauthbearer.clock.skew.seconds", "30").implemented(),
    without_default("sasl.oauthbearer.expected.audience", ConfigKind::List).implemented(),
    without_default("sasl.oauthbearer.expected.issuer", ConfigKind::String).implemented(),
    boolean("sasl.oauthbearer.header.urlencode", "false"),
    long("sasl.oauthbearer.jwks.endpoint.refresh.ms", "3600000").implemented(),
    long("sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms", "10000").implemented(),
    long("sasl.oauthbearer.jwks.endpoint.retry.backoff.ms", "100"),
    without_default("sasl.oauthbearer.jwks.endpoint.url", ConfigKind::String).implemented(),
    class(
        "sasl.oauthbearer.jwt.retriever.class",
        "org.apache.kafka.common.security.oauthbearer.DefaultJwtRetriever",
    ),
    class(
        "sasl.oauthbearer.jwt.validator.class",
        "org.apache.kafka.common.security.oauthbearer.DefaultJwtValidator",
    ),
    without_default("sasl.oauthbearer.scope", ConfigKind::String),
    string("sasl.oauthbearer.scope.claim.name", "scope"),
    string("sasl.oauthbearer.sub.claim.name", "sub").implemented(),
    without_default("sasl.oauthbearer.token.endpoint.url", ConfigKind::String),
    without_default("sasl.server.callback.handler.class", ConfigKind::Class),
    int("sasl.server.max.receive.size", "524288"),
];

static SECURITY: &[ConfigKey] = &[
    boolean("allow.everyone.if.no.acl.found", "false").policy(Own).implemented(),
    string("authorizer.class.name", "").policy(Own).implemented(),
    long("delegation.token.expiry.check.interval.ms", "3600000").at_least(1).implemented(),
    long("delegation.token.expiry.time.ms", "86400000").at_least(1).implemented(),
    long("delegation.token.max.lifetime.ms", "604800000").at_least(1).implemented(),
    without_default("delegation.token.secret.key", ConfigKind::Password).implemented(),
    without_default("password.encoder.cipher.algorithm", ConfigKind::String),
    without_default("password.encoder.iterations", ConfigKind::Int),
    without_default("password.encoder.key.length", ConfigKind::Int),
    without_default("password.encoder.keyfactory.algorithm", ConfigKind::String),
    without_default("password.encoder.old.secret", ConfigKind::Password),
    without_default("password.encoder.secret", ConfigKind::Password),
    class(
        "principal.builder.class",
        "org.apache.kafka.common.security.authenticator.DefaultKafkaPrincipalBuilder",
    ),
    without_default("security.providers", ConfigKind::String),
    list("super.users", "").policy(Own).implemented(),
];
