//! The table of all broker configuration keys: those of Kafka 4.x and chronik's own.

use chronik_wire::level::Level;

use super::allowed_values;
use super::config_rules::ConfigRules;
use super::key::ConflictRule::{False, Intersection, Largest, MostCommon, Own};
use super::key::{
    ConfigKey, ConfigKind, ServerNames, boolean, class, double, int, list, long, short, string,
    without_default,
};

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
        .described(
            "Whether the controller [balances replicas \
             continuously](../operating/scaling.md#continuous-balancing).",
        ),
    boolean("chronik.acls.unconfirmed", "false").cluster_wide().needs_level(Level::V9).described(
        "Whether only super users have access. A repair or a restore sets it, and you unset it to \
         [confirm the ACLs](../operating/recovery.md#confirm-the-acls).",
    ),
    string("chronik.retention.pause", "").cluster_wide().needs_level(Level::V9).described(
        "The period that does not count toward the age of records, as `FROM..TO` in milliseconds since \
         1970. A [restore](../operating/recovery.md#retention-after-a-restore) sets it.",
    ),
    long("chronik.dead.node.timeout.ms", "900000")
        .at_least(1_000)
        .cluster_wide()
        .needs_level(Level::V4)
        .described(
            "How long a node must be down before continuous balancing moves its replicas to other nodes.",
        ),
    int("chronik.delegation.token.max.per.user", "1000")
        .at_least(1)
        .unknown_to_controller()
        .described("The number of delegation tokens that one user can own."),
    int("chronik.disk.stall.timeout.ms", "3000").between(1_000, 3_600_000).unknown_to_controller().described(
        "How long one disk operation may take before the disk counts as \
         [stalled](../concepts/durability.md#slow-disks).",
    ),
    boolean("chronik.fetch.from.followers", "true")
        .also_named(ServerNames {
            flag: None,
            variable: Some("CHRONIK_FETCH_FROM_FOLLOWERS"),
            key: Some("fetch_from_followers"),
        })
        .described("Whether followers serve Fetch requests."),
    int("chronik.fetch.follower.max.wait.ms", "5000")
        .also_named(ServerNames {
            flag: None,
            variable: Some("CHRONIK_FETCH_FOLLOWER_MAX_WAIT_MS"),
            key: Some("fetch_follower_max_wait_ms"),
        })
        .between(1, 600_000)
        .described(
            "The longest that a read waits for the leader to confirm the end of the log before it fails \
             with a retriable error.",
        ),
    string("chronik.kafka.version", "4.4").one_of(allowed_values::KAFKA_RELEASES).described(
        "The Apache Kafka release whose [API versions and feature levels](kafka-apis.md) clients are \
         offered.",
    ),
    long("chronik.level.rise.delay.ms", "600000").at_least(-1).unknown_to_controller().described(
        "How long after all nodes support the next [cluster level](versioning.md#cluster-levels) this \
         node allows the rise, which ends the rollback. -1 holds the level until it is raised by hand. \
         Unless this is set, a single node does not wait.",
    ),
    int("chronik.node.heartbeat.interval.ms", "150").between(10, 10_000).unknown_to_controller().described(
        "The interval at which a node sends a heartbeat to every other node; 40 in a test cluster. It \
         must be at most a third of `chronik.node.timeout.ms` on every node.",
    ),
    int("chronik.node.timeout.ms", "600").between(100, 60_000).unknown_to_controller().described(
        "The time without a message after which a node treats another one as down; 160 in a test \
         cluster.",
    ),
    list("chronik.pinned.listeners", "").described(
        "The names of listeners that act as pinned addresses. A client that connects through one reads \
         from that node, whichever node is the leader.",
    ),
    int("chronik.raft.election.timeout.ms", "500").between(100, 30_000).unknown_to_controller().described(
        "The minimum time without a message from its leader after which a replica starts an election; \
         150 in a test cluster. The actual timeout is random and up to twice as long.",
    ),
    int("chronik.raft.heartbeat.interval.ms", "100").between(10, 10_000).unknown_to_controller().described(
        "The interval at which the leader of a partition in use sends heartbeats; 30 in a test cluster. \
         It must be at most a third of `chronik.raft.election.timeout.ms` on every node.",
    ),
    without_default("chronik.raft.secret", ConfigKind::Password).described(
        "A shared secret with which nodes authenticate each other. It must have at least 16 characters \
         and be the same on all nodes. It does not encrypt traffic.",
    ),
    without_default("chronik.raft.secret.previous", ConfigKind::Password).unknown_to_controller().described(
        "The secret that is being [replaced](../operating/security.md#replace-the-peer-secret). The \
         node also accepts peers that still have it.",
    ),
    boolean("chronik.raft.secret.required", "true").described(
        "Whether peers must know the shared secret. Set it to `false` only while introducing a secret \
         to a running cluster.",
    ),
    without_default("chronik.raft.ssl.crl.location", ConfigKind::String).described(
        "A file of certificate revocation lists that new connections between nodes are checked against.",
    ),
    without_default("chronik.raft.ssl.key.location", ConfigKind::String).unknown_to_controller().described(
        "A PEM file with the private key, if `chronik.raft.ssl.keystore.location` has only the \
         certificates.",
    ),
    without_default("chronik.raft.ssl.key.password", ConfigKind::Password)
        .described("The password of the private key in `chronik.raft.ssl.keystore.location`."),
    without_default("chronik.raft.ssl.keystore.location", ConfigKind::String).described(
        "A PEM or PKCS #12 file with the node's private key and certificate chain for mutual TLS \
         between nodes.",
    ),
    without_default("chronik.raft.ssl.keystore.password", ConfigKind::Password)
        .unknown_to_controller()
        .described("The password of a PKCS #12 `chronik.raft.ssl.keystore.location`."),
    boolean("chronik.raft.ssl.required", "true").described(
        "Whether peers must use TLS. Set it to `false` only while introducing TLS to a running cluster.",
    ),
    without_default("chronik.raft.ssl.truststore.location", ConfigKind::String).described(
        "A PEM or PKCS #12 file with the certificate authorities that sign the nodes' certificates.",
    ),
    without_default("chronik.raft.ssl.truststore.password", ConfigKind::Password)
        .unknown_to_controller()
        .described("The password of a PKCS #12 `chronik.raft.ssl.truststore.location`."),
    string("chronik.read.consistency", "linearizable")
        .one_of(allowed_values::READ_CONSISTENCY)
        .cluster_wide()
        .policy(MostCommon)
        .implemented(),
    boolean("chronik.replication.factor.round.up", "false")
        .cluster_wide()
        .needs_level(Level::V6)
        .policy(MostCommon)
        .described(
            "Whether a topic that is requested with [replication factor \
             2](../concepts/differences.md#replication-factor-2) is created with 3, if the cluster has \
             three nodes.",
        ),
    boolean("chronik.replication.throttled.all.topics", "false")
        .cluster_wide()
        .needs_level(Level::V4)
        .described(
            "Whether the [replication throttles](../operating/scaling.md#throttles) apply to all replicas \
             of all topics.",
        ),
    boolean("chronik.sasl.oauthbearer.unsecured", "false").described(
        "Whether OAUTHBEARER accepts unsigned tokens. Any client can then claim to be any user, so only \
         test clusters allow `true`.",
    ),
    long("chronik.scrub.bytes.per.second", "8388608").at_least(0).unknown_to_controller().described(
        "The maximum rate at which a node reads its files to \
         [scrub](../concepts/durability.md#scrubbing) them. 0 disables scrubbing.",
    ),
    long("chronik.scrub.interval.ms", "3600000")
        .between(1, 31_536_000_000)
        .unknown_to_controller()
        .described("The minimum time between the starts of two scrubs of a node's files."),
    without_default("chronik.ssl.crl", ConfigKind::Password)
        .described("Certificate revocation lists for client certificates, as text."),
    without_default("chronik.ssl.crl.location", ConfigKind::String)
        .described("A file of certificate revocation lists for client certificates."),
    without_default("chronik.ssl.key.location", ConfigKind::String)
        .unknown_to_controller()
        .described("A PEM file with the private key, if `ssl.keystore.location` has only the certificates."),
    boolean("chronik.start.with.outdated.acls", "false").unknown_to_controller().described(
        "Whether a server starts although a deny ACL has an [outdated \
         principal](../operating/security.md#outdated-principals), so that a super user can replace the \
         ACL.",
    ),
    string("chronik.test.gate", "on").one_of(allowed_values::ON_OFF).described(
        "`off` disables the read gate and thereby breaks the [guarantees](../concepts/guarantees.md). \
         It exists to show that a test detects stale reads, and only test clusters allow it.",
    ),
];

static GENERAL: &[ConfigKey] = &[
    int("background.threads", "10").at_least(1).cluster_wide(),
    int("broker.heartbeat.interval.ms", "2000"),
    int("broker.id", "-1").described("The same as `node.id`."),
    without_default("broker.rack", ConfigKind::String).described(
        "The rack of a server that does not set `rack`, or of every node of an in-process cluster that \
         does not set `racks`.",
    ),
    int("broker.session.timeout.ms", "9000"),
    list("config.providers", ""),
    boolean("controlled.shutdown.enable", "true"),
    int("controlled.shutdown.max.retries", "3"),
    long("controlled.shutdown.retry.backoff.ms", "5000"),
    int("initial.broker.registration.timeout.ms", "60000"),
    int("node.id", "-1").described(
        "The ID of the first node of an in-process cluster, unless `first_node_id` is set. A server \
         takes its ID from `node_id`, and warns if this setting differs.",
    ),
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
    without_default("advertised.listeners", ConfigKind::List).described(
        "The address of each listener as it is reported to clients, written as `NAME://HOST:PORT`.",
    ),
    int("connection.failed.authentication.delay.ms", "100").at_least(0).described(
        "How long the broker waits before it reports a failed authentication and closes the connection.",
    ),
    long("connections.max.idle.ms", "600000").described(
        "How long a client connection may be idle before the broker closes it. A negative value means \
         no limit.",
    ),
    long("connections.max.reauth.ms", "0").described(
        "How long a SASL session lasts before the client must authenticate again. 0 means no limit \
         other than the expiry of a token.",
    ),
    without_default("control.plane.listener.name", ConfigKind::String),
    without_default("controller.listener.names", ConfigKind::List).described(
        "The entries of `listeners` that chronik ignores, because Kafka would use them for its \
         controllers.",
    ),
    without_default("early.start.listeners", ConfigKind::List),
    without_default("inter.broker.listener.name", ConfigKind::String),
    string(
        "listener.security.protocol.map",
        "SASL_SSL:SASL_SSL,PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT",
    )
    .described("The security protocol of each listener, written as `NAME:PROTOCOL` pairs."),
    list("listeners", "PLAINTEXT://:9092")
        .described("The addresses on which the broker accepts clients, written as `NAME://HOST:PORT`."),
    int("max.connection.creation.rate", "2147483647").at_least(0).per_broker(),
    int("max.connections", "2147483647")
        .at_least(0)
        .cluster_wide()
        .dynamic_since(ConfigRules::Connections)
        .described(
            "The maximum number of client connections to one broker. Further connections wait until one \
             closes.",
        ),
    int("max.connections.per.ip", "2147483647")
        .at_least(0)
        .cluster_wide()
        .dynamic_since(ConfigRules::Connections)
        .described("The maximum number of connections from one IP address. Further connections are closed."),
    string("max.connections.per.ip.overrides", "").cluster_wide().described(
        "Limits that replace `max.connections.per.ip` for single addresses, written as \
         `127.0.0.1:20,[::1]:5`.",
    ),
    int("queued.max.requests", "500").at_least(1),
    long("queued.max.request.bytes", "-1"),
    string("security.inter.broker.protocol", "PLAINTEXT").one_of(allowed_values::SECURITY_PROTOCOL),
    long("socket.connection.setup.timeout.max.ms", "30000"),
    long("socket.connection.setup.timeout.ms", "10000"),
    int("socket.listen.backlog.size", "50").at_least(1),
    int("socket.receive.buffer.bytes", "102400"),
    int("socket.request.max.bytes", "104857600")
        .at_least(1)
        .described("The size of the largest request. A larger request closes the connection."),
    int("socket.send.buffer.bytes", "102400"),
];

static TOPICS: &[ConfigKey] = &[
    without_default("alter.config.policy.class.name", ConfigKind::Class),
    boolean("auto.create.topics.enable", "true").policy(MostCommon).described(
        "Whether a Metadata request for an unknown topic creates that topic, if the client allows it.",
    ),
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
    short("default.replication.factor", "-1").minus_one_or_at_least(1).policy(MostCommon).described(
        "The replication factor of a topic that is created without one, at most the number of nodes at \
         that time. -1 means 3.",
    ),
    boolean("delete.topic.enable", "true").policy(False).described("Whether topics can be deleted."),
    int("fetch.max.bytes", "57671680").at_least(1_024).described(
        "The limit on the size of the records in one Fetch response. The first batch is returned even \
         if it is larger.",
    ),
    int("max.decompressed.message.bytes", "2147483639")
        .between(1, 2_147_483_639)
        .cluster_wide()
        .needs_level(Level::V7)
        .listed(true)
        .implemented(),
    int("max.incremental.fetch.session.cache.slots", "1000")
        .at_least(0)
        .described("The maximum number of incremental fetch sessions (KIP-227) that each shard keeps."),
    int("max.request.partition.size.limit", "2000")
        .at_least(1)
        .described("The maximum number of partitions in one DescribeTopicPartitions response."),
    int("message.max.bytes", "1048588").at_least(0).cluster_wide().policy(MostCommon).implemented(),
    int("min.insync.replicas", "1").at_least(1).cluster_wide().policy(MostCommon).implemented(),
    int("num.partitions", "1")
        .at_least(1)
        .policy(MostCommon)
        .described("The number of partitions of a topic that is created without one."),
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
    string("log.dir", "/tmp/kafka-logs")
        .described("The data directory of a server that sets neither `data_dir` nor `log.dirs`."),
    without_default("log.dirs", ConfigKind::List).described(
        "The data directory of a server that does not set `data_dir`. Only the first entry is used.",
    ),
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
    long("log.retention.check.interval.ms", "300000")
        .at_least(1)
        .described("How often the broker checks for records that retention can delete."),
    int("log.retention.hours", "168").policy(Largest).described(
        "The default of the topic setting `retention.ms`, in hours. `log.retention.ms` and \
         `log.retention.minutes` take precedence.",
    ),
    without_default("log.retention.minutes", ConfigKind::Int).policy(Largest).described(
        "The default of the topic setting `retention.ms`, in minutes. `log.retention.ms` takes \
         precedence.",
    ),
    without_default("log.retention.ms", ConfigKind::Long)
        .at_least(-1)
        .cluster_wide()
        .policy(Largest)
        .implemented(),
    int("log.roll.hours", "168").at_least(1).policy(Largest).described(
        "The default of the topic setting `segment.ms`, in hours. `log.roll.ms` takes precedence.",
    ),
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
    long("log.cleaner.backoff.ms", "15000")
        .at_least(0)
        .cluster_wide()
        .described("How often the broker checks for partitions to compact. Values below 100 count as 100."),
    long("log.cleaner.dedupe.buffer.size", "134217728").cluster_wide(),
    long("log.cleaner.delete.retention.ms", "86400000")
        .at_least(0)
        .cluster_wide()
        .policy(Largest)
        .implemented(),
    boolean("log.cleaner.enable", "true").described("Whether this broker compacts its replicas."),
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
    int("log.cleaner.threads", "1")
        .at_least(0)
        .cluster_wide()
        .described("0 is the same as `log.cleaner.enable=false`. All other values are equivalent."),
];

static REPLICATION: &[ConfigKey] = &[
    boolean("auto.leader.rebalance.enable", "true").described(
        "Whether a node [takes back](../operating/scaling.md#leaders) the partitions of which it is the \
         preferred leader.",
    ),
    int("controller.socket.timeout.ms", "30000"),
    int("fetch.purgatory.purge.interval.requests", "1000"),
    without_default("follower.replication.throttled.rate", ConfigKind::Long)
        .at_least(0)
        .per_broker()
        .listed(false)
        .described(
            "The bytes per second that a node receives for its \
             [throttled](../operating/scaling.md#throttles) followers. Followers in the ISR are exempt.",
        ),
    long("leader.imbalance.check.interval.seconds", "300")
        .at_least(1)
        .described("How often a node checks for partitions that it should lead."),
    int("leader.imbalance.per.broker.percentage", "10"),
    without_default("leader.replication.throttled.rate", ConfigKind::Long)
        .at_least(0)
        .per_broker()
        .listed(false)
        .described(
            "The bytes per second that a node sends from its [throttled](../operating/scaling.md#throttles) \
             leaders. Followers in the ISR are exempt.",
        ),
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
    long("replica.lag.time.max.ms", "30000")
        .described("How long a follower can lag behind its leader before it leaves the ISR."),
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
    list("group.consumer.assignors", "uniform,range").described(
        "The server-side assignors that consumer groups (KIP-848) can use: `uniform`, `range` or both. \
         The first is the default.",
    ),
    int("group.consumer.heartbeat.interval.ms", "5000").at_least(1).implemented(),
    int("group.consumer.max.assignment.interval.ms", "15000").at_least(0),
    int("group.consumer.max.heartbeat.interval.ms", "15000").at_least(1).implemented(),
    int("group.consumer.max.session.timeout.ms", "60000").at_least(1).implemented(),
    // Kafka's default is unlimited.
    int("group.consumer.max.size", "10000")
        .at_least(1)
        .described("The maximum number of members of a consumer group (KIP-848)."),
    string("group.consumer.migration.policy", "bidirectional")
        .one_of(allowed_values::MIGRATION_POLICY)
        .described(
            "Whether a group with members can change from the classic protocol to the consumer protocol \
             (`upgrade`), back (`downgrade`), in both directions or not at all.",
        ),
    int("group.consumer.min.assignment.interval.ms", "0").at_least(0),
    int("group.consumer.min.heartbeat.interval.ms", "5000").at_least(1).implemented(),
    int("group.consumer.min.session.timeout.ms", "45000").at_least(1).implemented(),
    int("group.consumer.regex.refresh.interval.ms", "600000").at_least(10_000),
    int("group.consumer.session.timeout.ms", "45000").at_least(1).implemented(),
    int("group.coordinator.append.linger.ms", "-1").at_least(-1),
    int("group.coordinator.background.threads", "2").at_least(1),
    int("group.coordinator.cached.buffer.max.bytes", "1048588").at_least(1).cluster_wide(),
    list("group.coordinator.rebalance.protocols", "classic,consumer,streams").described(
        "The group protocols that the broker serves. Omit `consumer` or `streams` to disable that \
         protocol; classic groups are always served.",
    ),
    int("group.coordinator.threads", "4").at_least(1),
    int("group.initial.rebalance.delay.ms", "3000")
        .described("How long an empty classic group waits for more members before its first rebalance."),
    int("group.max.session.timeout.ms", "1800000")
        .described("The longest session timeout that a member of a classic group can request."),
    // Kafka's default is unlimited.
    int("group.max.size", "10000").at_least(1).described("The maximum number of members of a classic group."),
    int("group.min.session.timeout.ms", "6000")
        .described("The shortest session timeout that a member of a classic group can request."),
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
    int("group.streams.max.size", "10000")
        .at_least(1)
        .described("The maximum number of members of a streams group."),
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
    int("offset.metadata.max.bytes", "4096")
        .described("The maximum size of the metadata of a committed offset."),
    int("offsets.commit.timeout.ms", "5000").at_least(1),
    int("offsets.load.buffer.size", "5242880").at_least(1),
    long("offsets.retention.check.interval.ms", "600000")
        .at_least(1)
        .described("How often the group coordinator checks for expired offsets."),
    int("offsets.retention.minutes", "10080").at_least(1).policy(Largest).described(
        "How long committed offsets are kept after their group becomes empty or stops subscribing to \
         the topic.",
    ),
    int("offsets.topic.compression.codec", "0"),
    int("offsets.topic.num.partitions", "50").at_least(1).policy(MostCommon).described(
        "The number of partitions that `__consumer_offsets` is created with. That topic stores groups \
         and their offsets.",
    ),
    short("offsets.topic.replication.factor", "3").at_least(1).policy(MostCommon).described(
        "The replication factor of `__consumer_offsets`. In a smaller cluster, the topic grows to it as \
         nodes join.",
    ),
    int("offsets.topic.segment.bytes", "104857600")
        .at_least(1)
        .described("The segment size that `__consumer_offsets` is created with."),
];

static SHARE: &[ConfigKey] = &[
    boolean("errors.deadletterqueue.auto.create.topics.enable", "false")
        .cluster_wide()
        .needs_level(Level::V7)
        .listed(true)
        .described("Whether a share group's dead-letter topic is created if it does not exist."),
    string("errors.deadletterqueue.topic.name.prefix", "dlq.")
        .cluster_wide()
        .needs_level(Level::V7)
        .listed(true)
        .described(
            "The prefix that the name of a dead-letter topic must have. If it is empty, any name is \
             allowed.",
        ),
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
    int("group.share.initialize.retry.interval.ms", "30000").at_least(1).described(
        "How long the group coordinator waits before it retries initializing the state of a share \
         group's partition.",
    ),
    int("group.share.max.assignment.interval.ms", "15000").at_least(0),
    int("group.share.max.delivery.count.limit", "10").between(5, 25).implemented(),
    int("group.share.max.heartbeat.interval.ms", "15000").at_least(1).implemented(),
    int("group.share.max.partition.max.record.locks", "4000").between(2_000, 10_000).implemented(),
    int("group.share.max.record.lock.duration.ms", "60000").between(30_000, 3_600_000).implemented(),
    int("group.share.max.session.timeout.ms", "60000").at_least(1).implemented(),
    int("group.share.max.share.sessions", "2000")
        .at_least(1)
        .described("The maximum number of share sessions on one broker. Values above 2,000 count as 2,000."),
    int("group.share.max.size", "200")
        .between(1, 1_000)
        .described("The maximum number of members of a share group."),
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
    int("share.coordinator.snapshot.update.records.per.snapshot", "500").between(0, 500).described(
        "The number of updates of a share partition's state after which the coordinator writes the \
         complete state again.",
    ),
    int("share.coordinator.state.topic.compression.codec", "0"),
    short("share.coordinator.state.topic.min.isr", "2")
        .at_least(1)
        .described("The `min.insync.replicas` of a new `__share_group_state`, if it exceeds a majority."),
    int("share.coordinator.state.topic.num.partitions", "50").at_least(1).policy(MostCommon).described(
        "The number of partitions that `__share_group_state` is created with. That topic stores the \
         delivery state of share groups.",
    ),
    int("share.coordinator.state.topic.prune.interval.ms", "300000").at_least(1),
    short("share.coordinator.state.topic.replication.factor", "3").at_least(1).policy(MostCommon).described(
        "The replication factor of `__share_group_state`. In a smaller cluster, the topic grows to it \
         as nodes join.",
    ),
    int("share.coordinator.state.topic.segment.bytes", "104857600")
        .at_least(1)
        .described("The segment size that `__share_group_state` is created with."),
    int("share.coordinator.threads", "1").at_least(1),
    int("share.coordinator.write.timeout.ms", "5000").at_least(1),
    int("share.fetch.purgatory.purge.interval.requests", "1000"),
];

static TRANSACTIONS: &[ConfigKey] = &[
    int("producer.id.expiration.check.interval.ms", "600000").at_least(1).described(
        "How often the broker checks for idle producers, if that is shorter than \
         `log.cleaner.backoff.ms`.",
    ),
    int("producer.id.expiration.ms", "86400000").at_least(1).cluster_wide().policy(Largest).described(
        "How long a partition remembers an idle producer. A later retry is stored again, so keep it \
         above the clients' `delivery.timeout.ms`.",
    ),
    int("transaction.abort.timed.out.transaction.cleanup.interval.ms", "10000").at_least(1),
    int("transaction.max.timeout.ms", "900000")
        .at_least(1)
        .described("The longest transaction timeout that a producer can request."),
    boolean("transaction.partition.verification.enable", "true").cluster_wide().described(
        "Whether a broker verifies with the transaction coordinator that a partition belongs to the \
         transaction before it appends (KIP-890). Producers that use transaction version 2 are always \
         verified.",
    ),
    int("transaction.remove.expired.transaction.cleanup.interval.ms", "3600000").at_least(1),
    int("transaction.state.log.load.buffer.size", "5242880").at_least(1),
    int("transaction.state.log.min.isr", "2")
        .at_least(1)
        .described("The `min.insync.replicas` of a new `__transaction_state`, if it exceeds a majority."),
    int("transaction.state.log.num.partitions", "50").at_least(1).policy(MostCommon).described(
        "The number of partitions that `__transaction_state` is created with. That topic stores the \
         state of transactions.",
    ),
    short("transaction.state.log.replication.factor", "3").at_least(1).policy(MostCommon).described(
        "The replication factor of `__transaction_state`. In a smaller cluster, the topic grows to it \
         as nodes join.",
    ),
    int("transaction.state.log.segment.bytes", "104857600")
        .at_least(1)
        .described("The segment size that `__transaction_state` is created with."),
    boolean("transaction.two.phase.commit.enable", "false"),
    int("transactional.id.expiration.ms", "604800000")
        .at_least(1)
        .policy(Largest)
        .described("How long the coordinator remembers an idle transactional ID."),
    int("add.partitions.to.txn.retry.backoff.max.ms", "100").at_least(0),
    int("add.partitions.to.txn.retry.backoff.ms", "20").at_least(1),
];

static QUOTAS: &[ConfigKey] = &[
    int("alter.log.dirs.replication.quota.window.num", "11").at_least(1),
    int("alter.log.dirs.replication.quota.window.size.seconds", "1").at_least(1),
    without_default("client.quota.callback.class", ConfigKind::Class),
    int("controller.quota.window.num", "11").at_least(1).described(
        "The number of time windows over which `controller_mutation_rate` is measured. Together with \
         the window size, it determines the largest burst.",
    ),
    int("controller.quota.window.size.seconds", "1")
        .at_least(1)
        .described("The length of one window of `controller.quota.window.num`."),
    int("quota.window.num", "11").at_least(1).described(
        "The number of time windows over which byte-rate quotas are measured. Together with the window \
         size, it determines the largest burst.",
    ),
    int("quota.window.size.seconds", "1")
        .at_least(1)
        .described("The length of one window of `quota.window.num`."),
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
    string("ssl.client.auth", "none").one_of(allowed_values::CLIENT_AUTH).described(
        "Whether TLS clients must present a certificate (`required`), may present one (`requested`) or \
         are not asked for one (`none`). A SASL_SSL listener reads it only with its own prefix.",
    ),
    list("ssl.enabled.protocols", "TLSv1.2,TLSv1.3")
        .described("The TLS versions that a listener accepts. chronik supports TLSv1.2 and TLSv1.3."),
    string("ssl.endpoint.identification.algorithm", "https"),
    without_default("ssl.engine.factory.class", ConfigKind::Class),
    without_default("ssl.key.password", ConfigKind::Password).described(
        "The password of an encrypted private key. In a PKCS #12 store it defaults to \
         `ssl.keystore.password`.",
    ),
    string("ssl.keymanager.algorithm", "SunX509"),
    without_default("ssl.keystore.certificate.chain", ConfigKind::Password).described(
        "The listener's certificate chain as PEM text, as an alternative to `ssl.keystore.location`.",
    ),
    without_default("ssl.keystore.key", ConfigKind::Password)
        .described("The listener's private key as PEM text, as an alternative to `ssl.keystore.location`."),
    without_default("ssl.keystore.location", ConfigKind::String).described(
        "A PEM or PKCS #12 file with the listener's private key and certificate chain. The file is \
         reloaded when it changes.",
    ),
    without_default("ssl.keystore.password", ConfigKind::Password)
        .described("The password of a PKCS #12 key store."),
    string("ssl.keystore.type", "JKS")
        .described("`PEM`, `PKCS12` or `JKS`. The format is detected from the file, which must not be JKS."),
    string("ssl.principal.mapping.rules", "DEFAULT")
        .described("The rules that map the distinguished name of a client certificate to a user name."),
    string("ssl.protocol", "TLSv1.3"),
    without_default("ssl.provider", ConfigKind::String),
    without_default("ssl.secure.random.implementation", ConfigKind::String),
    string("ssl.trustmanager.algorithm", "PKIX"),
    without_default("ssl.truststore.certificates", ConfigKind::Password).described(
        "The certificate authorities of client certificates as PEM text, as an alternative to \
         `ssl.truststore.location`.",
    ),
    without_default("ssl.truststore.location", ConfigKind::String).described(
        "A PEM or PKCS #12 file with the certificate authorities that sign client certificates, or with \
         self-signed client certificates.",
    ),
    without_default("ssl.truststore.password", ConfigKind::Password)
        .described("The password of a PKCS #12 trust store."),
    string("ssl.truststore.type", "JKS")
        .described("`PEM`, `PKCS12` or `JKS`. The format is detected from the file, which must not be JKS."),
];

static SASL: &[ConfigKey] = &[
    without_default("sasl.client.callback.handler.class", ConfigKind::Class),
    list("sasl.enabled.mechanisms", "GSSAPI").described(
        "The SASL mechanisms that a listener offers. chronik supports PLAIN, SCRAM-SHA-256, \
         SCRAM-SHA-512 and OAUTHBEARER.",
    ),
    without_default("sasl.jaas.config", ConfigKind::Password).described(
        "The users and passwords of the PLAIN mechanism, as `user_NAME` options of a JAAS entry. It \
         needs the prefix `listener.name.NAME.plain.`.",
    ),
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
    int("sasl.oauthbearer.clock.skew.seconds", "30")
        .described("The clock difference that is tolerated when a token's validity period is checked."),
    without_default("sasl.oauthbearer.expected.audience", ConfigKind::List).described(
        "The audiences of which a token's `aud` claim must contain at least one. If unset, tokens with \
         an `aud` claim are rejected.",
    ),
    without_default("sasl.oauthbearer.expected.issuer", ConfigKind::String)
        .described("The value that a token's `iss` claim must have."),
    boolean("sasl.oauthbearer.header.urlencode", "false"),
    long("sasl.oauthbearer.jwks.endpoint.refresh.ms", "3600000")
        .described("How often the JSON Web Key Set is downloaded."),
    long("sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms", "10000").described(
        "The time before the key set is downloaded again after a failure, or after a token with an \
         unknown key.",
    ),
    long("sasl.oauthbearer.jwks.endpoint.retry.backoff.ms", "100"),
    without_default("sasl.oauthbearer.jwks.endpoint.url", ConfigKind::String).described(
        "The `https`, `http` or `file` URL of the JSON Web Key Set that verifies token signatures.",
    ),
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
    string("sasl.oauthbearer.sub.claim.name", "sub")
        .described("The claim of a token that holds the user's name."),
    without_default("sasl.oauthbearer.token.endpoint.url", ConfigKind::String),
    without_default("sasl.server.callback.handler.class", ConfigKind::Class),
    int("sasl.server.max.receive.size", "524288"),
];

static SECURITY: &[ConfigKey] = &[
    boolean("allow.everyone.if.no.acl.found", "false").policy(Own).described(
        "Whether a resource without any ACL is open to all users. It applies only with an authorizer.",
    ),
    string("authorizer.class.name", "").policy(Own).described(
        "`org.apache.kafka.metadata.authorizer.StandardAuthorizer`, or one of its predecessors in \
         Apache Kafka, enables the built-in ACL authorizer. Any other class is an error.",
    ),
    long("delegation.token.expiry.check.interval.ms", "3600000").at_least(1).described(
        "The minimum time for which an expired delegation token is remembered before it is removed.",
    ),
    long("delegation.token.expiry.time.ms", "86400000")
        .at_least(1)
        .described("How long a delegation token is valid after it is created or renewed."),
    long("delegation.token.max.lifetime.ms", "604800000")
        .at_least(1)
        .described("The age beyond which a delegation token cannot be renewed."),
    without_default("delegation.token.secret.key", ConfigKind::Password).described(
        "Enables delegation tokens and signs them. It must be the same on all nodes, and changing it \
         invalidates all tokens.",
    ),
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
    list("super.users", "").policy(Own).described(
        "The principals that bypass ACLs, separated by semicolons, such as `User:admin;User:ops`.",
    ),
];
