"""Offsets of a log: by time, by leader epoch, and its beginning, which DeleteRecords moves."""

from __future__ import annotations

from typing import Any

from kafka.protocol.admin import DeleteRecordsRequest
from kafka.protocol.consumer import ListOffsetsRequest, OffsetForLeaderEpochRequest

from ..batches import batch
from ..broker import Broker
from ..normalize import normalize, reply
from ..partition import (
    DAY_MS,
    end_of_epoch,
    fetch,
    leader_epoch,
    list_offsets,
    now,
    plain,
    produce,
)
from ..transactions import Transaction

SPECIAL = {"latest": -1, "earliest": -2, "max_timestamp": -3, "earliest_local": -4, "latest_tiered": -5}
NEVER_GIVEN = {"earliest_pending_upload": -6, "minus_7": -7, "least": -(1 << 63)}


def special_timestamps(broker: Broker) -> Any:
    """Each in an empty log, then in one whose latest record is not its last."""
    topic, then = broker.topic(), now()
    names = SPECIAL | NEVER_GIVEN
    empty = {name: normalize(list_offsets(broker, topic, number)) for name, number in names.items()}
    for late in (0, 5000, 1000):
        produce(broker, topic, plain(2, then + late))
    return {"empty": empty} | {name: _position(broker, topic, number, then) for name, number in names.items()}


def special_timestamps_in_old_versions(broker: Broker) -> Any:
    """Each came with a version of its own."""
    topic, then = broker.topic(), now()
    produce(broker, topic, plain(2, then))
    return {
        f"{name}_in_{version}": _position(broker, topic, number, then, version=version)
        for name, number in (SPECIAL | NEVER_GIVEN).items()
        for version in (1, 6, 7, 8, 9, 10)
    }


def times(broker: Broker) -> Any:
    """Records that are not in the order of their times, looked for by time, before and after two are deleted."""
    topic, then = broker.topic(), now() - DAY_MS
    for delays in ((0, 30, 10), (5, 20)):
        produce(broker, topic, batch((b"k", b"v", then + delay) for delay in delays))

    def found() -> Any:
        return {delay: _position(broker, topic, then + delay, then) for delay in (-1, 0, 1, 10, 15, 20, 30, 31)}

    return {"all": found(), "deleted": _delete(broker, topic, 2), "left": found()}


def an_open_transaction(broker: Broker) -> Any:
    """Where the end is for readers of committed records."""
    topic, then = broker.topic(), now()
    produce(broker, topic, plain(1, then))
    Transaction(broker).write(topic, then + 10)
    return {
        f"{wanted}_level_{level}": _position(broker, topic, number, then, isolation_level=level)
        for level in (0, 1, 2)
        for wanted, number in {"latest": -1, "earliest": -2, "max_timestamp": -3, "by_time": then + 5}.items()
    }


def lists_of_wrong_places(broker: Broker) -> Any:
    topic = broker.topic()
    epoch = leader_epoch(broker, topic)
    places = {"partition_9": 9, "partition_negative": -1}
    return {
        name: normalize(list_offsets(broker, topic, -1, partition_index=number)) for name, number in places.items()
    } | {
        "topic": normalize(list_offsets(broker, broker.name(), -1)),
        "topic_without_a_name": normalize(list_offsets(broker, "", -1)),
        "epoch": normalize(list_offsets(broker, topic, -1, current_leader_epoch=epoch)),
        "epoch_to_come": normalize(list_offsets(broker, topic, -1, current_leader_epoch=epoch + 1)),
        "nothing": reply(broker, ListOffsetsRequest, isolation_level=0, topics=[], timeout_ms=1000),
        "partition_twice": _twice(broker, topic),
    }


def leader_epochs(broker: Broker) -> Any:
    topic = broker.topic()
    produce(broker, topic, plain(3))
    epoch = leader_epoch(broker, topic)
    return {
        "current": normalize(end_of_epoch(broker, topic, epoch)),
        "to_come": normalize(end_of_epoch(broker, topic, epoch + 1)),
        "none": normalize(end_of_epoch(broker, topic, -1)),
        "least": normalize(end_of_epoch(broker, topic, -5)),
        "as_known": normalize(end_of_epoch(broker, topic, epoch, current=epoch)),
        "known_to_come": normalize(end_of_epoch(broker, topic, epoch, current=epoch + 1)),
        "partition_9": normalize(end_of_epoch(broker, topic, epoch, partition=9)),
        "unknown_topic": normalize(end_of_epoch(broker, broker.name(), 0)),
        "nothing": reply(broker, OffsetForLeaderEpochRequest, replica_id=-1, topics=[]),
    }


def deletion(broker: Broker) -> Any:
    """Of five records in two batches; what is left after each step."""
    topic = broker.topic()
    for count in (3, 2):
        produce(broker, topic, plain(count))
    steps = {"none": 0, "in_a_batch": 1, "back": 0, "negative": -2, "beyond": 6, "all": -1}
    results = {}
    for name, offset in steps.items():
        results[name] = _delete(broker, topic, offset)
        results[name + "_leaves"] = list_offsets(broker, topic, -2).offset
    return results | {"read_before": normalize(fetch(broker, topic, 1)), "read_on": normalize(fetch(broker, topic, 5))}


def deletion_without_waiting(broker: Broker) -> Any:
    """One record after the other, as not every one need show a fault."""
    topic = broker.topic()
    produce(broker, topic, plain(200))
    offsets = range(1, 201)
    results = [_delete(broker, topic, offset, timeout_ms=0) for offset in offsets]
    return {"all_deleted": results == [{"low_watermark": offset} for offset in offsets]}


def deletion_in_wrong_places(broker: Broker) -> Any:
    topic, compacted = broker.topic(), broker.topic({"cleanup.policy": "compact"})
    both = broker.topic({"cleanup.policy": "compact,delete"})
    for name in (compacted, both):
        produce(broker, name, plain(2))
    return {
        "compacted": _delete(broker, compacted, 1),
        "compacted_and_deleted": _delete(broker, both, 1),
        "partition_9": _delete(broker, topic, 0, partition=9),
        "partition_negative": _delete(broker, topic, 0, partition=-1),
        "unknown_topic": _delete(broker, broker.name(), 0),
        "topic_without_a_name": _delete(broker, "", 0),
        "internal": _delete(broker, "__consumer_offsets", 0),
        "nothing": reply(broker, DeleteRecordsRequest, topics=[], timeout_ms=1000),
    }


def _position(broker: Broker, topic: str, timestamp: int, then: int, **options: Any) -> Any:
    """An offset and its time, counted from `then`."""
    try:
        found = list_offsets(broker, topic, timestamp, **options)
    except ConnectionError:
        return "closed"
    if found.timestamp > 0:
        found.timestamp -= then
    return normalize(found)


def _delete(broker: Broker, topic: str, offset: int, *, partition: int = 0, timeout_ms: int = 10_000) -> Any:
    topics = [{"name": topic, "partitions": [{"partition_index": partition, "offset": offset}]}]
    return normalize(broker.ask(DeleteRecordsRequest, topics=topics, timeout_ms=timeout_ms).topics[0].partitions[0])


def _twice(broker: Broker, topic: str) -> Any:
    partition_entry = {"partition_index": 0, "timestamp": -1}
    topics = [{"name": topic, "partitions": [partition_entry, partition_entry]}]
    return reply(broker, ListOffsetsRequest, isolation_level=0, topics=topics, timeout_ms=1000)
