"""What a user does with a deployment: follow the manual, write and read records, and read the node's settings."""

import re
from typing import Any

from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic

from chronik.testing import wait_for
from tests.support.markdown import code_blocks
from tests.support.paths import DOCS
from tests.tools.deploy.sandbox import Sandbox

WAIT_SECONDS = 120
LARGE_RECORD_BYTES = 512 << 10


def manual_scripts(heading: str) -> list[str]:
    """Returns the `sh` blocks under a heading of the deployment guide."""
    blocks = code_blocks(DOCS / "operating/deploy.md")
    return [block.text for block in blocks if (block.heading, block.language) == (heading, "sh")]


def logged_setting(log: str, name: str) -> str:
    """Returns a value from the table of settings that a node printed at its latest start."""
    values = re.findall(rf"^{name} +(\S+)", log, re.MULTILINE)
    assert values, log
    return values[-1]


class Orders:
    """A new topic, and the records that the cluster has acknowledged. The clients run in the network of `host`."""

    def __init__(self, host: Sandbox, address: str = "127.0.0.1:9092", nodes: int = 1) -> None:
        self._host = host
        self._settings: dict[str, Any] = {"bootstrap.servers": address}
        self._partitions = range(nodes)
        self._acknowledged: list[bytes] = []
        with host.network(), AdminClient(self._settings) as admin:
            topic = NewTopic("orders", num_partitions=nodes, replication_factor=nodes)
            admin.create_topics([topic], request_timeout=WAIT_SECONDS)["orders"].result()

    def brokers(self) -> dict[int, str]:
        """Returns the address that each node advertises."""
        with self._host.network(), AdminClient(self._settings) as admin:
            brokers = admin.list_topics(timeout=WAIT_SECONDS).brokers
        return {id: f"{broker.host}:{broker.port}" for id, broker in brokers.items()}

    def produce(self, count: int = 30, size: int = 0) -> None:
        """Writes numbered records of `size` bytes to all partitions. No write may fail."""
        errors = []
        keys = [b"%d" % (len(self._acknowledged) + number) for number in range(count)]
        with self._host.network(), Producer(self._settings | {"enable.idempotence": True}) as producer:
            for number, key in enumerate(keys):
                partition = number % len(self._partitions)
                producer.produce("orders", bytes(size), key, partition, lambda error, _: errors.append(error))
            assert (producer.flush(WAIT_SECONDS), errors) == (0, [None] * count)
        self._acknowledged += keys

    def produce_megabytes(self, megabytes: int) -> None:
        self.produce((megabytes << 20) // LARGE_RECORD_BYTES, LARGE_RECORD_BYTES)

    def check(self) -> None:
        """The topic has each acknowledged record exactly once."""
        keys, ended = [], set()
        settings = self._settings | {"group.id": "check", "enable.auto.commit": False, "enable.partition.eof": True}
        with self._host.network(), Consumer(settings) as consumer:
            consumer.assign([TopicPartition("orders", partition, 0) for partition in self._partitions])

            def has_read_all() -> bool:
                for message in consumer.consume(100, 0.1):
                    if (error := message.error()) is None:
                        keys.append(message.key())
                    else:
                        assert error.name() == "_PARTITION_EOF", error
                        ended.add(message.partition())
                return len(ended) == len(self._partitions)

            wait_for(has_read_all, WAIT_SECONDS, "the end of every partition")
        assert sorted(keys) == sorted(self._acknowledged)
