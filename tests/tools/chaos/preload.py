"""Data that is written before the first fault, to test with gigabytes in thousands of partitions.

Restarting nodes have to open this data, and a wiped node has to replicate it again. No record may be lost.
"""

import os
import random
from contextlib import suppress

from confluent_kafka import Consumer, KafkaError, KafkaException, Message, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic, OffsetSpec

from chronik.testing import wait_for
from tests.support.servers import NODES

PARTITIONS_PER_TOPIC = 1_000
VALUE_BYTES = 100_000
SAMPLED_PARTITIONS = 20
"""How many partitions are read in full. For the others, only the end offset is checked."""
END_OFFSETS_SECONDS = 120.0
READ_SECONDS = 30.0
SECONDS_PER_GIGABYTE = 60.0
SECONDS_PER_PARTITION = 0.1


class PreloadedData:
    """Records that are acknowledged before the first fault and verified after the last."""

    def __init__(self, gigabytes: float, partitions: int) -> None:
        """`gigabytes` is the total over all replicas. Every partition gets at least one record."""
        partitions = max(partitions, 1)
        self._records = max(partitions, int(gigabytes * 1e9 / len(NODES) / VALUE_BYTES))
        self.refill_seconds = gigabytes / len(NODES) * SECONDS_PER_GIGABYTE + partitions * SECONDS_PER_PARTITION
        """How long a wiped node may take to replicate all of the data again."""
        full_topics, rest = divmod(partitions, PARTITIONS_PER_TOPIC)
        sizes = [PARTITIONS_PER_TOPIC] * full_topics + [rest] * bool(rest)
        self._topics = {f"stock-{number}": size for number, size in enumerate(sizes)}
        self._acknowledged: dict[tuple[str, int], int] = {
            (topic, partition): 0 for topic, size in self._topics.items() for partition in range(size)
        }

    def write(self, bootstrap_servers: str) -> None:
        admin = AdminClient(client_settings(bootstrap_servers))
        for topic, size in self._topics.items():
            admin.create_topics([NewTopic(topic, size, len(NODES))])[topic].result()
        failed: list[KafkaError] = []

        def on_delivery(error: KafkaError | None, message: Message) -> None:
            if error is None:
                self._acknowledged[message.topic(), message.partition()] += 1
            else:
                failed.append(error)

        limits = {"linger.ms": 5, "queue.buffering.max.kbytes": 64_000}
        producer = Producer({**client_settings(bootstrap_servers), "enable.idempotence": True, **limits})
        partitions, value = list(self._acknowledged), os.urandom(VALUE_BYTES)
        for number in range(self._records):
            # Fill one partition after another, so that requests are large. Apache Kafka would otherwise take hours.
            topic, partition = partitions[number * len(partitions) // self._records]
            while True:
                try:
                    producer.produce(topic, value, partition=partition, on_delivery=on_delivery)
                    break
                except BufferError:
                    producer.poll(0.05)
            producer.poll(0)
        producer.flush()
        if failed:
            raise AssertionError(f"{len(failed)} records were rejected before any fault: {failed[0]}")

    def find_problems(self, bootstrap_servers: str, seed: int) -> list[str]:
        """Returns a message for each partition with a wrong end offset.

        If all end offsets are correct, reads a random sample of partitions and reports those that cannot be read.
        """
        end_offsets: dict[tuple[str, int], int] = {}

        def fetch_end_offsets() -> bool:
            # Leaders have just moved, and a client with stale metadata gets errors. Each attempt therefore uses a new
            # client.
            admin = AdminClient(client_settings(bootstrap_servers))
            pending = {
                TopicPartition(*key): OffsetSpec.latest() for key in self._acknowledged if key not in end_offsets
            }
            for key, future in admin.list_offsets(pending, request_timeout=READ_SECONDS).items():
                with suppress(KafkaException):
                    # If a request gets no response, its partitions have neither an offset nor an error.
                    if (end := future.result().offset) >= 0:
                        end_offsets[key.topic, key.partition] = end
            return len(end_offsets) == len(self._acknowledged)

        wait_for(fetch_end_offsets, END_OFFSETS_SECONDS, "the end offsets of all partitions")
        problems = [
            f"{topic}/{partition} ends at {end_offsets[topic, partition]}, and {count} records were acknowledged"
            for (topic, partition), count in self._acknowledged.items()
            if end_offsets[topic, partition] != count
        ]
        if problems:
            return problems
        sample = random.Random(seed).sample(list(self._acknowledged), min(SAMPLED_PARTITIONS, len(self._acknowledged)))
        return [problem for key in sample for problem in self._check_readable(bootstrap_servers, *key)]

    def _check_readable(self, bootstrap_servers: str, topic: str, partition: int) -> list[str]:
        settings = {**client_settings(bootstrap_servers), "group.id": "stock", "check.crcs": True}
        consumer = Consumer({**settings, "enable.auto.commit": False})
        try:
            consumer.assign([TopicPartition(topic, partition, 0)])
            for offset in range(self._acknowledged[topic, partition]):
                message = consumer.poll(READ_SECONDS)
                if message is None or message.error() or message.offset() != offset:
                    found = "nothing" if message is None else message.error() or f"offset {message.offset()}"
                    return [f"{topic}/{partition}: expected offset {offset}, got {found}"]
            return []
        finally:
            consumer.close()


def client_settings(bootstrap_servers: str) -> dict[str, str | int]:
    """Returns client settings with logging off, because every connection that a fault breaks would log a line."""
    return {"bootstrap.servers": bootstrap_servers, "log_level": 0}
