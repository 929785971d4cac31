"""The application that is migrated. It authenticates with SCRAM, and depends on its ACLs."""

import contextlib
import time
from collections import defaultdict

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, Producer, TopicPartition
from confluent_kafka.admin import (
    AclBinding,
    AclOperation,
    AclPermissionType,
    AdminClient,
    NewTopic,
    ResourcePatternType,
    ResourceType,
    ScramCredentialInfo,
    ScramMechanism,
    UserScramCredentialUpsertion,
)

USER, PASSWORD = "billing", "billing-secret"
TIMEOUT_SECONDS = 120
RECORDS_PER_PARTITION = 150
# The last partition of `orders` stays empty until the switch.
TOPICS = {
    "orders": (3, {"unclean.leader.election.enable": "true"}),
    "prices": (1, {"cleanup.policy": "compact"}),
    "audit": (1, {"message.timestamp.type": "LogAppendTime", "retention.ms": "31536000000"}),
}
# MirrorMaker would copy none of these unchanged.
ACLS = [
    (ResourceType.TOPIC, "ord", ResourcePatternType.PREFIXED, AclOperation.ALL),
    (ResourceType.TOPIC, "prices", ResourcePatternType.LITERAL, AclOperation.ALL),
    (ResourceType.TOPIC, "audit", ResourcePatternType.LITERAL, AclOperation.ALL),
    (ResourceType.GROUP, "*", ResourcePatternType.LITERAL, AclOperation.READ),
    (ResourceType.TRANSACTIONAL_ID, "shop", ResourcePatternType.LITERAL, AclOperation.WRITE),
]


def provision(admin_settings: dict[str, str]) -> None:
    """Creates the topics, the user and its ACLs."""
    admin = AdminClient(admin_settings)
    topics = [NewTopic(name, partitions, config=config) for name, (partitions, config) in TOPICS.items()]
    acls = [
        AclBinding(kind, name, pattern, f"User:{USER}", "*", operation, AclPermissionType.ALLOW)
        for kind, name, pattern, operation in ACLS
    ]
    user = UserScramCredentialUpsertion(
        USER, ScramCredentialInfo(ScramMechanism.SCRAM_SHA_512, 4096), PASSWORD.encode()
    )
    for futures in (admin.alter_user_scram_credentials([user]), admin.create_acls(acls), admin.create_topics(topics)):
        for future in futures.values():
            future.result(TIMEOUT_SECONDS)


class Shop:
    """Writes numbered records, and remembers which are committed and how far each group has read."""

    def __init__(self, servers: str) -> None:
        self.servers = servers
        self._written: dict[tuple[str, int], list[tuple[object, ...]]] = defaultdict(list)
        self._read: dict[tuple[str, int], int] = defaultdict(int)
        self._count = 0

    def write(self, *, days_ago: int = 0, partitions: int = 2) -> None:
        """Commits records to each topic, between two aborted transactions, so that the offsets have gaps."""
        targets = [*(("orders", index) for index in range(partitions)), ("prices", 0), ("audit", 0)]
        timestamp = int((time.time() - days_ago * 86_400) * 1000)
        messages = []
        with Producer(self._settings() | {"transactional.id": "shop"}) as producer:
            producer.init_transactions(TIMEOUT_SECONDS)
            for is_committed in (False, True, False):
                producer.begin_transaction()
                on_delivery = (lambda _, message: messages.append(message)) if is_committed else lambda *_: None
                for topic, partition in targets * RECORDS_PER_PARTITION:
                    self._count += 1
                    key = str(self._count)
                    producer.produce(
                        topic, f"value {key}", key, partition, on_delivery=on_delivery, timestamp=timestamp
                    )
                assert producer.flush(TIMEOUT_SECONDS) == 0
                (producer.commit_transaction if is_committed else producer.abort_transaction)(TIMEOUT_SECONDS)
        for message in messages:
            self._written[message.topic(), message.partition()].append(_contents(message))

    def resume(self, group: str) -> None:
        """Reads `orders` to its end and commits. The group must get exactly the records that it has not read."""
        keys = [("orders", index) for index in range(TOPICS["orders"][0])]
        with contextlib.closing(self._consumer(group)) as consumer:
            consumer.subscribe(["orders"])
            found = _read_to_end(consumer, keys)
            consumer.commit(asynchronous=False)
        for key in keys:
            expected = self._written[key][self._read[group, key[1]] :]
            assert found[key] == expected, f"{group} read {len(found[key])} records of {key}, not {len(expected)}"
            self._read[group, key[1]] = len(self._written[key])

    def check_records(self) -> None:
        """Every partition has exactly the committed records, in order and with their timestamps."""
        keys = [(topic, index) for topic, (partitions, _) in TOPICS.items() for index in range(partitions)]
        with contextlib.closing(self._consumer("check")) as consumer:
            consumer.assign([TopicPartition(*key, OFFSET_BEGINNING) for key in keys])
            found = _read_to_end(consumer, keys)
        for key in keys:
            assert found[key] == self._written[key], f"{key} has {len(found[key])} of {len(self._written[key])} records"

    def _settings(self) -> dict[str, object]:
        sasl = {"sasl.mechanism": "SCRAM-SHA-512", "sasl.username": USER, "sasl.password": PASSWORD}
        return {"bootstrap.servers": self.servers, "security.protocol": "SASL_PLAINTEXT", **sasl}

    def _consumer(self, group: str) -> Consumer:
        reading = {"auto.offset.reset": "earliest", "enable.auto.commit": False, "enable.partition.eof": True}
        return Consumer(self._settings() | reading | {"group.id": group})


def _contents(message) -> tuple[object, ...]:
    return message.key(), message.value(), message.timestamp()[1]


def _read_to_end(consumer: Consumer, keys: list[tuple[str, int]]) -> dict[tuple[str, int], list[tuple[object, ...]]]:
    found, unfinished = {key: [] for key in keys}, set(keys)
    while unfinished:
        message = consumer.poll(TIMEOUT_SECONDS)
        assert message is not None, f"timed out reading {unfinished}"
        key = message.topic(), message.partition()
        if message.error() is None:
            found[key].append(_contents(message))
        else:
            assert message.error().code() == KafkaError._PARTITION_EOF, message.error()
            unfinished.discard(key)
    return found
