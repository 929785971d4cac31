//! Markdown descriptions of the settings that have an effect, for the settings page of the manual.

use super::{ConfigEffect, ConfigKey, broker_keys, broker_synonyms, group_bounds, group_keys, topic_keys};

/// Describes a topic setting.
pub(super) fn describe_topic_key(name: &str) -> Option<String> {
    find(TOPICS, name)
}

/// Describes a group setting.
pub(super) fn describe_group_key(name: &str) -> Option<String> {
    find(GROUPS, name)
}

/// Describes a broker setting. If it is only the default or a bound of another setting, the description
/// refers to that setting.
pub(super) fn describe_broker_key(name: &str) -> Option<String> {
    find(BROKERS, name)
        .or_else(|| describe_topic_default(name))
        .or_else(|| describe_group_default_or_bound(name))
}

fn describe_topic_default(name: &str) -> Option<String> {
    let key = topic_keys().iter().find(|key| broker_synonyms(key.name).any(|synonym| synonym == name))?;
    Some(format!("The default of the topic setting `{}`.", key.name))
}

fn describe_group_default_or_bound(name: &str) -> Option<String> {
    group_keys().iter().find_map(|key| {
        let bounds = group_bounds(key.name)?;
        let roles = [(Some(bounds.broker), "default"), (bounds.min, "minimum"), (bounds.max, "maximum")];
        let (_, role) = roles.into_iter().find(|(broker_key, _)| *broker_key == Some(name))?;
        Some(format!("The {role} of the group setting `{}`.", key.name))
    })
}

fn find(descriptions: &[(&str, &str)], name: &str) -> Option<String> {
    descriptions.iter().find(|(key, _)| *key == name).map(|(_, description)| (*description).to_owned())
}

static TOPICS: &[(&str, &str)] = &[
    (
        "chronik.read.consistency",
        "Whether a read confirms the end of the log with the leader: always (`linearizable`), only when it \
         reaches the replica's own end (`tail`), or never (`local`). The \
         [guarantees](../concepts/guarantees.md) require `linearizable`.",
    ),
    (
        "chronik.schema.validation.content",
        "Whether [schema validation](../operating/schema-registry.md#schema-validation) also decodes each \
         key or value that it checks, and rejects data that does not match its schema.",
    ),
    (
        "cleanup.policy",
        "`delete` removes old segments according to the retention settings, and `compact` keeps the latest \
         record of each key. The two can be combined.",
    ),
    (
        "compression.type",
        "The codec of stored batches. `producer` stores each batch as it was sent; any other value \
         recompresses batches that use a different codec.",
    ),
    (
        "confluent.key.schema.validation",
        "Whether the broker rejects a record whose key does not name a schema that is registered under its \
         subject. See [schema validation](../operating/schema-registry.md#schema-validation).",
    ),
    (
        "confluent.key.subject.name.strategy",
        "How [schema validation](../operating/schema-registry.md#schema-validation) derives the subject of a key.",
    ),
    (
        "confluent.value.schema.validation",
        "Whether the broker rejects a record whose value does not name a schema that is registered under \
         its subject. See [schema validation](../operating/schema-registry.md#schema-validation).",
    ),
    (
        "confluent.value.subject.name.strategy",
        "How [schema validation](../operating/schema-registry.md#schema-validation) derives the subject of a value.",
    ),
    (
        "delete.retention.ms",
        "How long a compacted topic keeps tombstones, so that consumers can see the deletion.",
    ),
    (
        "errors.deadletterqueue.group.enable",
        "Whether share groups may use this topic as their dead-letter queue (KIP-1191).",
    ),
    (
        "follower.replication.throttled.replicas",
        "The replicas that `follower.replication.throttled.rate` applies to: `*`, or a list of \
         `PARTITION:NODE`.",
    ),
    (
        "index.interval.bytes",
        "The number of bytes of log between two entries of a segment's index. A smaller value makes lookups \
         faster and the index larger.",
    ),
    (
        "leader.replication.throttled.replicas",
        "The replicas that `leader.replication.throttled.rate` applies to: `*`, or a list of \
         `PARTITION:NODE`.",
    ),
    (
        "max.compaction.lag.ms",
        "The age at which a record becomes due for compaction regardless of `min.cleanable.dirty.ratio`. \
         Segments of a compacted topic are rolled at least this often.",
    ),
    (
        "max.decompressed.message.bytes",
        "The size of the largest record in a compressed batch, after decompression.",
    ),
    ("max.message.bytes", "The size of the largest record batch that the topic accepts, after compression."),
    (
        "message.timestamp.after.max.ms",
        "How far a record's timestamp may be ahead of the broker's clock. It applies only with `CreateTime`.",
    ),
    (
        "message.timestamp.before.max.ms",
        "How far a record's timestamp may be behind the broker's clock. It applies only with `CreateTime`.",
    ),
    (
        "message.timestamp.type",
        "Whether records keep the producer's timestamp (`CreateTime`) or get the time of the append \
         (`LogAppendTime`).",
    ),
    ("min.cleanable.dirty.ratio", "The fraction of a log that must be uncompacted before compaction runs."),
    ("min.compaction.lag.ms", "The minimum age of a record before compaction may remove it."),
    (
        "min.insync.replicas",
        "The number of in-sync replicas that a write with `acks=all` requires. A majority of the replicas is \
         always required, even if this value is lower. \
         It is capped at the replication factor.",
    ),
    (
        "retention.bytes",
        "The size of a partition above which its oldest segments are deleted. -1 means no limit.",
    ),
    ("retention.ms", "The age at which records may be deleted. -1 keeps them permanently."),
    ("segment.bytes", "The size at which the active segment is closed and a new one begins."),
    (
        "segment.ms",
        "The age at which the active segment is closed even if it is not full. Only closed segments are \
         compacted.",
    ),
];

static GROUPS: &[(&str, &str)] = &[
    (
        "consumer.heartbeat.interval.ms",
        "How often the members of a consumer group (KIP-848) are told to send heartbeats.",
    ),
    (
        "consumer.session.timeout.ms",
        "How long a member of a consumer group (KIP-848) may go without a heartbeat before it is removed.",
    ),
    (
        "errors.deadletterqueue.copy.record.enable",
        "Whether a dead-letter record has the key and value of the original record. Otherwise it has only \
         headers that identify the original.",
    ),
    (
        "errors.deadletterqueue.topic.name",
        "The topic to which a share group writes the records that are rejected or reach the delivery limit \
         (KIP-1191). If it is empty, the group has no dead-letter queue.",
    ),
    (
        "share.auto.offset.reset",
        "Where a share group starts in a partition that it has not read before: at the first record, at the \
         end, or at the first record that is no older than an ISO 8601 duration.",
    ),
    (
        "share.delivery.count.limit",
        "How many times a share group delivers a record before it gives up on it.",
    ),
    ("share.heartbeat.interval.ms", "How often the members of a share group are told to send heartbeats."),
    (
        "share.isolation.level",
        "Whether a share group delivers only committed transactional records, or all records.",
    ),
    (
        "share.partition.max.record.locks",
        "How many records of one partition a share group can have in flight.",
    ),
    (
        "share.record.lock.duration.ms",
        "How long a member of a share group can hold a record without acknowledging it. After that, the \
         record is delivered again.",
    ),
    (
        "share.renew.acknowledge.enable",
        "Whether the members of a share group may extend a record's lock with a renew acknowledgement.",
    ),
    (
        "share.session.timeout.ms",
        "How long a member of a share group may go without a heartbeat before it is removed.",
    ),
    (
        "streams.acceptable.recovery.lag",
        "The changelog lag, in offsets, up to which the members of a streams group are told to treat a task \
         as caught up.",
    ),
    (
        "streams.assignment.interval.ms",
        "The minimum time between two task assignments of a streams group (KIP-1071).",
    ),
    (
        "streams.heartbeat.interval.ms",
        "How often the members of a streams group are told to send heartbeats.",
    ),
    (
        "streams.initial.rebalance.delay.ms",
        "How long an empty streams group waits for more members before its first assignment.",
    ),
    (
        "streams.num.standby.replicas",
        "The number of standby replicas of each stateful task of a streams group.",
    ),
    (
        "streams.session.timeout.ms",
        "How long a member of a streams group may go without a heartbeat before it is removed.",
    ),
    (
        "streams.task.offset.interval.ms",
        "How often the members of a streams group are told to report the changelog offsets of their tasks.",
    ),
];

static BROKERS: &[(&str, &str)] = &[
    (
        "advertised.listeners",
        "The address of each listener as it is reported to clients, written as `NAME://HOST:PORT`.",
    ),
    (
        "allow.everyone.if.no.acl.found",
        "Whether a resource without any ACL is open to all users. It applies only with an authorizer.",
    ),
    (
        "authorizer.class.name",
        "`org.apache.kafka.metadata.authorizer.StandardAuthorizer`, or one of its predecessors in Apache Kafka, \
         enables the built-in ACL authorizer. Any other class is an error.",
    ),
    (
        "auto.create.topics.enable",
        "Whether a Metadata request for an unknown topic creates that topic, if the client allows it.",
    ),
    (
        "auto.leader.rebalance.enable",
        "Whether a node [takes back](../operating/scaling.md#leaders) the partitions of which it is the preferred \
         leader.",
    ),
    ("broker.id", "The same as `node.id`."),
    (
        "broker.rack",
        "The rack of a server that does not set `rack`, or of every node of an in-process cluster that does \
         not set `racks`.",
    ),
    (
        "chronik.retention.pause",
        "The period that does not count toward the age of records, as `FROM..TO` in milliseconds since 1970. A \
         [restore](../operating/restore.md#retention) sets it.",
    ),
    (
        "chronik.acls.unconfirmed",
        "Whether only super users have access. A repair or a restore sets it, and you unset it to \
         [confirm the ACLs](../operating/restore.md#confirm-the-acls).",
    ),
    (
        "chronik.auto.replica.rebalance.enable",
        "Whether the controller [balances replicas continuously](../operating/scaling.md#continuous-balancing).",
    ),
    (
        "chronik.dead.node.timeout.ms",
        "How long a node must be down before continuous balancing moves its replicas to other nodes.",
    ),
    ("chronik.delegation.token.max.per.user", "The number of delegation tokens that one user can own."),
    (
        "chronik.disk.stall.timeout.ms",
        "How long one disk operation may take before the disk counts as [stalled](../operating/slow-parts.md).",
    ),
    (
        "chronik.fetch.follower.max.wait.ms",
        "The longest that a read waits for the leader to confirm the end of the log before it fails with a retriable \
         error.",
    ),
    ("chronik.fetch.from.followers", "Whether followers serve Fetch requests."),
    (
        "chronik.kafka.version",
        "The Apache Kafka release whose [API versions and feature levels](kafka-apis.md) clients are offered.",
    ),
    (
        "chronik.level.rise.delay.ms",
        "How long after all nodes support the next [cluster level](versioning.md#cluster-levels) this node allows the \
         rise, which ends the rollback. -1 holds the level until it is raised by hand. Unless this is set, a single \
         node does not wait.",
    ),
    (
        "chronik.node.heartbeat.interval.ms",
        "The interval at which a node sends a heartbeat to every other node; 40 in a test cluster. It must be at most \
         a third of `chronik.node.timeout.ms` on every node.",
    ),
    (
        "chronik.node.timeout.ms",
        "The time without a message after which a node treats another one as down; 160 in a test cluster.",
    ),
    (
        "chronik.pinned.listeners",
        "The names of listeners that act as pinned addresses. A client that connects through one reads from \
         that node, whichever node is the leader.",
    ),
    (
        "chronik.raft.election.timeout.ms",
        "The minimum time without a message from its leader after which a replica starts an election; 150 in a test \
         cluster. The actual timeout is random and up to twice as long.",
    ),
    (
        "chronik.raft.heartbeat.interval.ms",
        "The interval at which the leader of a partition in use sends heartbeats; 30 in a test cluster. It must be at \
         most a third of `chronik.raft.election.timeout.ms` on every node.",
    ),
    (
        "chronik.raft.secret",
        "A shared secret with which nodes authenticate each other. It must have at least 16 characters and be \
         the same on all nodes. It does not encrypt traffic.",
    ),
    (
        "chronik.raft.secret.previous",
        "The secret that is being [replaced](../operating/security.md#replace-the-peer-secret). The node also accepts \
         peers that still have it.",
    ),
    (
        "chronik.raft.secret.required",
        "Whether peers must know the shared secret. Set it to `false` only while introducing a secret to a \
         running cluster.",
    ),
    (
        "chronik.raft.ssl.crl.location",
        "A file of certificate revocation lists that new connections between nodes are checked against.",
    ),
    (
        "chronik.raft.ssl.key.location",
        "A PEM file with the private key, if `chronik.raft.ssl.keystore.location` has only the certificates.",
    ),
    (
        "chronik.raft.ssl.key.password",
        "The password of the private key in `chronik.raft.ssl.keystore.location`.",
    ),
    (
        "chronik.raft.ssl.keystore.location",
        "A PEM or PKCS #12 file with the node's private key and certificate chain for mutual TLS between nodes.",
    ),
    (
        "chronik.raft.ssl.keystore.password",
        "The password of a PKCS #12 `chronik.raft.ssl.keystore.location`.",
    ),
    (
        "chronik.raft.ssl.required",
        "Whether peers must use TLS. Set it to `false` only while introducing TLS to a running cluster.",
    ),
    (
        "chronik.raft.ssl.truststore.location",
        "A PEM or PKCS #12 file with the certificate authorities that sign the nodes' certificates.",
    ),
    (
        "chronik.raft.ssl.truststore.password",
        "The password of a PKCS #12 `chronik.raft.ssl.truststore.location`.",
    ),
    (
        "chronik.replication.factor.round.up",
        "Whether a topic that is requested with \
         [replication factor 2](../concepts/differences.md#replication-factor-2) is created with 3, if the \
         cluster has three nodes.",
    ),
    (
        "chronik.replication.throttled.all.topics",
        "Whether the [replication throttles](../operating/scaling.md#throttles) apply to all replicas of all topics.",
    ),
    (
        "chronik.sasl.oauthbearer.unsecured",
        "Whether OAUTHBEARER accepts unsigned tokens. Any client can then claim to be any user, so only test \
         clusters allow `true`.",
    ),
    (
        "chronik.scrub.bytes.per.second",
        "The maximum rate at which a node reads its files to [scrub](../concepts/durability.md#scrubbing) \
         them. 0 disables scrubbing.",
    ),
    ("chronik.scrub.interval.ms", "The minimum time between the starts of two scrubs of a node's files."),
    ("chronik.ssl.crl", "Certificate revocation lists for client certificates, as text."),
    ("chronik.ssl.crl.location", "A file of certificate revocation lists for client certificates."),
    (
        "chronik.ssl.key.location",
        "A PEM file with the private key, if `ssl.keystore.location` has only the certificates.",
    ),
    (
        "chronik.start.with.outdated.acls",
        "Whether a server starts although a deny ACL has an \
         [outdated principal](../operating/security.md#outdated-principals), so that a super user can replace the ACL.",
    ),
    (
        "chronik.test.gate",
        "`off` disables the read gate and thereby breaks the [guarantees](../concepts/guarantees.md). It \
         exists to show that a test detects stale reads, and only test clusters allow it.",
    ),
    (
        "connection.failed.authentication.delay.ms",
        "How long the broker waits before it reports a failed authentication and closes the connection.",
    ),
    (
        "connections.max.idle.ms",
        "How long a client connection may be idle before the broker closes it. A negative value means no \
         limit.",
    ),
    (
        "connections.max.reauth.ms",
        "How long a SASL session lasts before the client must authenticate again. 0 means no limit other than \
         the expiry of a token.",
    ),
    (
        "controller.listener.names",
        "The entries of `listeners` that chronik ignores, because Kafka would use them for its controllers.",
    ),
    (
        "controller.quota.window.num",
        "The number of time windows over which `controller_mutation_rate` is measured. Together with the \
         window size, it determines the largest burst.",
    ),
    ("controller.quota.window.size.seconds", "The length of one window of `controller.quota.window.num`."),
    (
        "default.replication.factor",
        "The replication factor of a topic that is created without one, at most the number of nodes at that \
         time. -1 means 3.",
    ),
    (
        "delegation.token.expiry.check.interval.ms",
        "The minimum time for which an expired delegation token is remembered before it is removed.",
    ),
    (
        "delegation.token.expiry.time.ms",
        "How long a delegation token is valid after it is created or renewed.",
    ),
    ("delegation.token.max.lifetime.ms", "The age beyond which a delegation token cannot be renewed."),
    (
        "delegation.token.secret.key",
        "Enables delegation tokens and signs them. It must be the same on all nodes, and changing it \
         invalidates all tokens.",
    ),
    ("delete.topic.enable", "Whether topics can be deleted."),
    (
        "errors.deadletterqueue.auto.create.topics.enable",
        "Whether a share group's dead-letter topic is created if it does not exist.",
    ),
    (
        "errors.deadletterqueue.topic.name.prefix",
        "The prefix that the name of a dead-letter topic must have. If it is empty, any name is allowed.",
    ),
    (
        "fetch.max.bytes",
        "The limit on the size of the records in one Fetch response. The first batch is returned even if it \
         is larger.",
    ),
    (
        "follower.replication.throttled.rate",
        "The bytes per second that a node receives for its [throttled](../operating/scaling.md#throttles) followers. \
         Followers in the ISR are exempt.",
    ),
    (
        "group.consumer.assignors",
        "The server-side assignors that consumer groups (KIP-848) can use: `uniform`, `range` or both. The \
         first is the default.",
    ),
    ("group.consumer.max.size", "The maximum number of members of a consumer group (KIP-848)."),
    (
        "group.consumer.migration.policy",
        "Whether a group with members can change from the classic protocol to the consumer protocol \
         (`upgrade`), back (`downgrade`), in both directions or not at all.",
    ),
    (
        "group.coordinator.rebalance.protocols",
        "The group protocols that the broker serves. Omit `consumer` or `streams` to disable that protocol; \
         classic groups are always served.",
    ),
    (
        "group.initial.rebalance.delay.ms",
        "How long an empty classic group waits for more members before its first rebalance.",
    ),
    (
        "group.max.session.timeout.ms",
        "The longest session timeout that a member of a classic group can request.",
    ),
    ("group.max.size", "The maximum number of members of a classic group."),
    (
        "group.min.session.timeout.ms",
        "The shortest session timeout that a member of a classic group can request.",
    ),
    (
        "group.share.initialize.retry.interval.ms",
        "How long the group coordinator waits before it retries initializing the state of a share group's \
         partition.",
    ),
    (
        "group.share.max.share.sessions",
        "The maximum number of share sessions on one broker. Values above 2,000 count as 2,000.",
    ),
    ("group.share.max.size", "The maximum number of members of a share group."),
    ("group.streams.max.size", "The maximum number of members of a streams group."),
    (
        "leader.imbalance.check.interval.seconds",
        "How often a node checks for partitions that it should lead.",
    ),
    (
        "leader.replication.throttled.rate",
        "The bytes per second that a node sends from its [throttled](../operating/scaling.md#throttles) leaders. \
         Followers in the ISR are exempt.",
    ),
    (
        "listener.security.protocol.map",
        "The security protocol of each listener, written as `NAME:PROTOCOL` pairs.",
    ),
    ("listeners", "The addresses on which the broker accepts clients, written as `NAME://HOST:PORT`."),
    (
        "log.cleaner.backoff.ms",
        "How often the broker checks for partitions to compact. Values below 100 count as 100.",
    ),
    ("log.cleaner.enable", "Whether this broker compacts its replicas."),
    ("log.cleaner.threads", "0 is the same as `log.cleaner.enable=false`. All other values are equivalent."),
    ("log.dir", "The data directory of a server that sets neither `data_dir` nor `log.dirs`."),
    (
        "log.dirs",
        "The data directory of a server that does not set `data_dir`. Only the first entry is used.",
    ),
    ("log.retention.check.interval.ms", "How often the broker checks for records that retention can delete."),
    (
        "log.retention.hours",
        "The default of the topic setting `retention.ms`, in hours. `log.retention.ms` and \
         `log.retention.minutes` take precedence.",
    ),
    (
        "log.retention.minutes",
        "The default of the topic setting `retention.ms`, in minutes. `log.retention.ms` takes precedence.",
    ),
    (
        "log.roll.hours",
        "The default of the topic setting `segment.ms`, in hours. `log.roll.ms` takes precedence.",
    ),
    (
        "max.connections",
        "The maximum number of client connections to one broker. Further connections wait until one closes.",
    ),
    (
        "max.connections.per.ip",
        "The maximum number of connections from one IP address. Further connections are closed.",
    ),
    (
        "max.connections.per.ip.overrides",
        "Limits that replace `max.connections.per.ip` for single addresses, written as \
         `127.0.0.1:20,[::1]:5`.",
    ),
    (
        "max.incremental.fetch.session.cache.slots",
        "The maximum number of incremental fetch sessions (KIP-227) that each shard keeps.",
    ),
    (
        "max.request.partition.size.limit",
        "The maximum number of partitions in one DescribeTopicPartitions response.",
    ),
    (
        "node.id",
        "The ID of the first node of an in-process cluster, unless `first_node_id` is set. A server takes \
         its ID from `node_id`, and warns if this setting differs.",
    ),
    ("num.partitions", "The number of partitions of a topic that is created without one."),
    ("offset.metadata.max.bytes", "The maximum size of the metadata of a committed offset."),
    ("offsets.retention.check.interval.ms", "How often the group coordinator checks for expired offsets."),
    (
        "offsets.retention.minutes",
        "How long committed offsets are kept after their group becomes empty or stops subscribing to the \
         topic.",
    ),
    (
        "offsets.topic.num.partitions",
        "The number of partitions that `__consumer_offsets` is created with. That topic stores groups and \
         their offsets.",
    ),
    (
        "offsets.topic.replication.factor",
        "The replication factor of `__consumer_offsets`. In a smaller cluster, the topic grows to it as \
         nodes join.",
    ),
    ("offsets.topic.segment.bytes", "The segment size that `__consumer_offsets` is created with."),
    (
        "producer.id.expiration.check.interval.ms",
        "How often the broker checks for idle producers, if that is shorter than `log.cleaner.backoff.ms`.",
    ),
    (
        "producer.id.expiration.ms",
        "How long a partition remembers an idle producer. A later retry is stored again, so keep it above the \
         clients' `delivery.timeout.ms`.",
    ),
    (
        "quota.window.num",
        "The number of time windows over which byte-rate quotas are measured. Together with the window size, \
         it determines the largest burst.",
    ),
    ("quota.window.size.seconds", "The length of one window of `quota.window.num`."),
    ("replica.lag.time.max.ms", "How long a follower can lag behind its leader before it leaves the ISR."),
    (
        "sasl.enabled.mechanisms",
        "The SASL mechanisms that a listener offers. chronik supports PLAIN, SCRAM-SHA-256, SCRAM-SHA-512 and \
         OAUTHBEARER.",
    ),
    (
        "sasl.jaas.config",
        "The users and passwords of the PLAIN mechanism, as `user_NAME` options of a JAAS entry. \
         It needs the prefix `listener.name.NAME.plain.`.",
    ),
    (
        "sasl.oauthbearer.clock.skew.seconds",
        "The clock difference that is tolerated when a token's validity period is checked.",
    ),
    (
        "sasl.oauthbearer.expected.audience",
        "The audiences of which a token's `aud` claim must contain at least one. If unset, tokens with an \
         `aud` claim are rejected.",
    ),
    ("sasl.oauthbearer.expected.issuer", "The value that a token's `iss` claim must have."),
    ("sasl.oauthbearer.jwks.endpoint.refresh.ms", "How often the JSON Web Key Set is downloaded."),
    (
        "sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms",
        "The time before the key set is downloaded again after a failure, or after a token with an unknown \
         key.",
    ),
    (
        "sasl.oauthbearer.jwks.endpoint.url",
        "The `https`, `http` or `file` URL of the JSON Web Key Set that verifies token signatures.",
    ),
    ("sasl.oauthbearer.sub.claim.name", "The claim of a token that holds the user's name."),
    (
        "share.coordinator.snapshot.update.records.per.snapshot",
        "The number of updates of a share partition's state after which the coordinator writes the complete \
         state again.",
    ),
    (
        "share.coordinator.state.topic.min.isr",
        "The `min.insync.replicas` of a new `__share_group_state`, if it exceeds a majority.",
    ),
    (
        "share.coordinator.state.topic.num.partitions",
        "The number of partitions that `__share_group_state` is created with. That topic stores the delivery \
         state of share groups.",
    ),
    (
        "share.coordinator.state.topic.replication.factor",
        "The replication factor of `__share_group_state`. In a smaller cluster, the topic grows to it as \
         nodes join.",
    ),
    (
        "share.coordinator.state.topic.segment.bytes",
        "The segment size that `__share_group_state` is created with.",
    ),
    ("socket.request.max.bytes", "The size of the largest request. A larger request closes the connection."),
    (
        "ssl.client.auth",
        "Whether TLS clients must present a certificate (`required`), may present one (`requested`) or are \
         not asked for one (`none`). \
         A SASL_SSL listener reads it only with its own prefix.",
    ),
    (
        "ssl.enabled.protocols",
        "The TLS versions that a listener accepts. chronik supports TLSv1.2 and TLSv1.3.",
    ),
    (
        "ssl.key.password",
        "The password of an encrypted private key. In a PKCS #12 store it defaults to `ssl.keystore.password`.",
    ),
    (
        "ssl.keystore.certificate.chain",
        "The listener's certificate chain as PEM text, as an alternative to `ssl.keystore.location`.",
    ),
    (
        "ssl.keystore.key",
        "The listener's private key as PEM text, as an alternative to `ssl.keystore.location`.",
    ),
    (
        "ssl.keystore.location",
        "A PEM or PKCS #12 file with the listener's private key and certificate chain. The file is reloaded \
         when it changes.",
    ),
    ("ssl.keystore.password", "The password of a PKCS #12 key store."),
    (
        "ssl.keystore.type",
        "`PEM`, `PKCS12` or `JKS`. The format is detected from the file, which must not be JKS.",
    ),
    (
        "ssl.principal.mapping.rules",
        "The rules that map the distinguished name of a client certificate to a user name.",
    ),
    (
        "ssl.truststore.certificates",
        "The certificate authorities of client certificates as PEM text, as an alternative to \
         `ssl.truststore.location`.",
    ),
    (
        "ssl.truststore.location",
        "A PEM or PKCS #12 file with the certificate authorities that sign client certificates, or with \
         self-signed client certificates.",
    ),
    ("ssl.truststore.password", "The password of a PKCS #12 trust store."),
    (
        "ssl.truststore.type",
        "`PEM`, `PKCS12` or `JKS`. The format is detected from the file, which must not be JKS.",
    ),
    (
        "super.users",
        "The principals that bypass ACLs, separated by semicolons, such as `User:admin;User:ops`.",
    ),
    ("transaction.max.timeout.ms", "The longest transaction timeout that a producer can request."),
    (
        "transaction.partition.verification.enable",
        "Whether a broker verifies with the transaction coordinator that a partition belongs to the \
         transaction before it appends (KIP-890). Producers that use transaction version 2 are always \
         verified.",
    ),
    (
        "transaction.state.log.min.isr",
        "The `min.insync.replicas` of a new `__transaction_state`, if it exceeds a majority.",
    ),
    (
        "transaction.state.log.num.partitions",
        "The number of partitions that `__transaction_state` is created with. That topic stores the state of \
         transactions.",
    ),
    (
        "transaction.state.log.replication.factor",
        "The replication factor of `__transaction_state`. In a smaller cluster, the topic grows to it as \
         nodes join.",
    ),
    ("transaction.state.log.segment.bytes", "The segment size that `__transaction_state` is created with."),
    ("transactional.id.expiration.ms", "How long the coordinator remembers an idle transactional ID."),
];

#[test]
fn only_settings_with_an_effect_are_described() {
    for (descriptions, keys) in [(TOPICS, topic_keys()), (GROUPS, group_keys()), (BROKERS, broker_keys())] {
        for (name, _) in descriptions {
            let is_described = |key: &ConfigKey| key.name == *name && key.effect == ConfigEffect::Implemented;
            assert!(keys.iter().any(is_described), "{name} has a description but no effect");
        }
    }
}
