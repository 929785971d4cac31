"""Dead-letter queues of share groups (KIP-1191). They need `share.version` 2, which a new cluster has."""

from typing import Any

from kafka.record import MemoryRecords

from chronik.testing import wait_for

from ..broker import READY_SECONDS, Broker
from ..configs import GROUP, TOPIC, probe_values, read_configs
from ..normalize import UNIQUE_SUFFIX
from ..partition import fetch
from ..share_reader import ACCEPT, GAP, REJECT, RELEASE, ShareReader

SETTINGS = {"errors.deadletterqueue.auto.create.topics.enable": "true"}
NAME_KEY, COPY_KEY = "errors.deadletterqueue.topic.name", "errors.deadletterqueue.copy.record.enable"
ENABLE_KEY = "errors.deadletterqueue.group.enable"


def topic_names(broker: Broker) -> Any:
    names = ("", "dlq.unknown", broker.create_topic(name="dlq.not-enabled"), "no-prefix", "__reserved", "dlq.a b")
    return probe_values(broker, GROUP, broker.unique_name(), {NAME_KEY: names})


def rejection(broker: Broker) -> Any:
    queue = _create_queue(broker)
    reader = ShareReader(broker, {NAME_KEY: queue})
    reader.fetch(0)
    reader.fetch(1)
    acknowledged = reader.acknowledge(2, (0, 2, [ACCEPT, GAP, REJECT]))
    return {"acknowledged": acknowledged, "letters": _read_letters(broker, queue)}


def delivery_limit(broker: Broker) -> Any:
    queue = _create_queue(broker)
    reader = ShareReader(broker, {NAME_KEY: queue, "share.delivery.count.limit": "2"})
    reader.fetch(0)
    for epoch in (1, 3):
        reader.fetch(epoch)
        reader.acknowledge(epoch + 1, (4, 4, [RELEASE]))
    return {"letters": _read_letters(broker, queue), "afterwards": reader.fetch(5)}


def copying(broker: Broker) -> Any:
    queue = _create_queue(broker)
    _reject_one(ShareReader(broker, {NAME_KEY: queue, COPY_KEY: "true"}))
    return _read_letters(broker, queue)


def partition_choice(broker: Broker) -> Any:
    """The partition is that of the original record, modulo the number of partitions of the queue."""
    queue = _create_queue(broker, partitions=3)
    _reject_one(ShareReader(broker, {NAME_KEY: queue}, partition=4))
    return _read_letters(broker, queue, partition=1)


def auto_creation(broker: Broker) -> Any:
    queue = broker.unique_name("dlq.queue")
    _reject_one(ShareReader(broker, {NAME_KEY: queue}))
    letters = _read_letters(broker, queue)
    return {"letters": letters, "settings": read_configs(broker, TOPIC, queue, ENABLE_KEY, "message.timestamp.type")}


def _create_queue(broker: Broker, partitions: int = 1) -> str:
    return broker.create_topic({ENABLE_KEY: "true"}, partitions, broker.unique_name("dlq.queue"))


def _reject_one(reader: ShareReader) -> None:
    reader.fetch(0)
    reader.fetch(1)
    reader.acknowledge(2, (3, 3, [REJECT]))


def _read_letters(broker: Broker, queue: str, partition: int = 0) -> Any:
    """Waits until a partition of the queue has records, and returns them by offset."""
    wait_for(lambda: fetch(broker, queue, partition=partition).records, READY_SECONDS, f"records in {queue}")
    return {
        record.offset: {
            "key": record.key and record.key.decode(),
            "value": record.value and record.value.decode(),
            "headers": [f"{name}={UNIQUE_SUFFIX.sub('', value.decode())}" for name, value in record.headers],
        }
        for batch in MemoryRecords(bytes(fetch(broker, queue, partition=partition).records))
        for record in batch
    }
