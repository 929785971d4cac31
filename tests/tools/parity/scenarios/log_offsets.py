"""Log offsets: lookups by timestamp and by leader epoch, and the log start offset, which DeleteRecords advances."""

from typing import Any

from kafka.protocol.admin import DeleteRecordsRequest
from kafka.protocol.consumer import ListOffsetsRequest, OffsetForLeaderEpochRequest

from ..batches import batch
from ..broker import Broker
from ..normalize import ask_normalized, normalize
from ..partition import (
    DAY_MS,
    fetch,
    leader_epoch,
    list_offsets,
    now_ms,
    offset_for_leader_epoch,
    produce,
    valid_batch,
)
from ..transactions import TransactionalProducer

SPECIAL_TIMESTAMPS = {"latest": -1, "earliest": -2, "max_timestamp": -3, "earliest_local": -4, "latest_tiered": -5}
TIMESTAMPS_WITHOUT_OFFSET = {"earliest_pending_upload": -6, "minus_7": -7, "least": -(1 << 63)}


def special_timestamps(broker: Broker) -> Any:
    """Each special timestamp, in an empty log and then in a log whose highest timestamp is not in the last batch."""
    topic, base_ms = broker.create_topic(), now_ms()
    names = SPECIAL_TIMESTAMPS | TIMESTAMPS_WITHOUT_OFFSET
    empty = {name: normalize(list_offsets(broker, topic, number)) for name, number in names.items()}
    for delay in (0, 5000, 1000):
        produce(broker, topic, valid_batch(2, base_ms + delay))
    return {"empty": empty} | {name: _lookup_offset(broker, topic, number, base_ms) for name, number in names.items()}


def special_timestamps_in_old_versions(broker: Broker) -> Any:
    """Each special timestamp in older request versions, because most were introduced by a later version."""
    topic, base_ms = broker.create_topic(), now_ms()
    produce(broker, topic, valid_batch(2, base_ms))
    return {
        f"{name}_in_{version}": _lookup_offset(broker, topic, number, base_ms, version=version)
        for name, number in (SPECIAL_TIMESTAMPS | TIMESTAMPS_WITHOUT_OFFSET).items()
        for version in (1, 6, 7, 8, 9, 10)
    }


def times(broker: Broker) -> Any:
    """Timestamp lookups among out-of-order timestamps, before and after the first two records are deleted."""
    topic, base_ms = broker.create_topic(), now_ms() - DAY_MS
    for delays in ((0, 30, 10), (5, 20)):
        produce(broker, topic, batch((b"k", b"v", base_ms + delay) for delay in delays))

    def lookups() -> Any:
        return {
            delay: _lookup_offset(broker, topic, base_ms + delay, base_ms) for delay in (-1, 0, 1, 10, 15, 20, 30, 31)
        }

    return {"all": lookups(), "deleted": _delete_records(broker, topic, 2), "left": lookups()}


def an_open_transaction(broker: Broker) -> Any:
    """ListOffsets at each isolation level while a transaction is open."""
    topic, base_ms = broker.create_topic(), now_ms()
    produce(broker, topic, valid_batch(1, base_ms))
    TransactionalProducer(broker).write(topic, base_ms + 10)
    return {
        f"{name}_level_{level}": _lookup_offset(broker, topic, number, base_ms, isolation_level=level)
        for level in (0, 1, 2)
        for name, number in {"latest": -1, "earliest": -2, "max_timestamp": -3, "by_time": base_ms + 5}.items()
    }


def lists_of_wrong_places(broker: Broker) -> Any:
    """ListOffsets for unknown topics and partitions, a future leader epoch and a duplicate partition."""
    topic = broker.create_topic()
    epoch = leader_epoch(broker, topic)
    partitions = {"partition_9": 9, "partition_negative": -1}
    return {
        name: normalize(list_offsets(broker, topic, -1, partition_index=number)) for name, number in partitions.items()
    } | {
        "topic": normalize(list_offsets(broker, broker.unique_name(), -1)),
        "topic_without_a_name": normalize(list_offsets(broker, "", -1)),
        "epoch": normalize(list_offsets(broker, topic, -1, current_leader_epoch=epoch)),
        "epoch_to_come": normalize(list_offsets(broker, topic, -1, current_leader_epoch=epoch + 1)),
        "nothing": ask_normalized(broker, ListOffsetsRequest, isolation_level=0, topics=[], timeout_ms=1000),
        "partition_twice": _list_partition_twice(broker, topic),
    }


def leader_epochs(broker: Broker) -> Any:
    topic = broker.create_topic()
    produce(broker, topic, valid_batch(3))
    epoch = leader_epoch(broker, topic)
    return {
        "current": normalize(offset_for_leader_epoch(broker, topic, epoch)),
        "to_come": normalize(offset_for_leader_epoch(broker, topic, epoch + 1)),
        "none": normalize(offset_for_leader_epoch(broker, topic, -1)),
        "least": normalize(offset_for_leader_epoch(broker, topic, -5)),
        "as_known": normalize(offset_for_leader_epoch(broker, topic, epoch, current=epoch)),
        "known_to_come": normalize(offset_for_leader_epoch(broker, topic, epoch, current=epoch + 1)),
        "partition_9": normalize(offset_for_leader_epoch(broker, topic, epoch, partition=9)),
        "unknown_topic": normalize(offset_for_leader_epoch(broker, broker.unique_name(), 0)),
        "nothing": ask_normalized(broker, OffsetForLeaderEpochRequest, replica_id=-1, topics=[]),
    }


def deletion(broker: Broker) -> Any:
    """DeleteRecords on five records in two batches, with the log start offset after each step."""
    topic = broker.create_topic()
    for count in (3, 2):
        produce(broker, topic, valid_batch(count))
    steps = {"none": 0, "in_a_batch": 1, "back": 0, "negative": -2, "beyond": 6, "all": -1}
    results = {}
    for name, offset in steps.items():
        results[name] = _delete_records(broker, topic, offset)
        results[name + "_leaves"] = list_offsets(broker, topic, -2).offset
    return results | {"read_before": normalize(fetch(broker, topic, 1)), "read_on": normalize(fetch(broker, topic, 5))}


def deletion_without_waiting(broker: Broker) -> Any:
    """DeleteRecords with a timeout of 0, once per record, because a timing bug may affect only some requests."""
    topic = broker.create_topic()
    produce(broker, topic, valid_batch(200))
    offsets = range(1, 201)
    results = [_delete_records(broker, topic, offset, timeout_ms=0) for offset in offsets]
    return {"all_deleted": results == [{"low_watermark": offset} for offset in offsets]}


def deletion_in_wrong_places(broker: Broker) -> Any:
    """DeleteRecords for compacted, internal and unknown topics, and for unknown partitions."""
    topic, compacted = broker.create_topic(), broker.create_topic({"cleanup.policy": "compact"})
    both = broker.create_topic({"cleanup.policy": "compact,delete"})
    for name in (compacted, both):
        produce(broker, name, valid_batch(2))
    return {
        "compacted": _delete_records(broker, compacted, 1),
        "compacted_and_deleted": _delete_records(broker, both, 1),
        "partition_9": _delete_records(broker, topic, 0, partition=9),
        "partition_negative": _delete_records(broker, topic, 0, partition=-1),
        "unknown_topic": _delete_records(broker, broker.unique_name(), 0),
        "topic_without_a_name": _delete_records(broker, "", 0),
        "internal": _delete_records(broker, "__consumer_offsets", 0),
        "nothing": ask_normalized(broker, DeleteRecordsRequest, topics=[], timeout_ms=1000),
    }


def _lookup_offset(broker: Broker, topic: str, timestamp: int, base_ms: int, **options: Any) -> Any:
    """Returns the normalized ListOffsets result, with its timestamp relative to `base_ms`."""
    try:
        found = list_offsets(broker, topic, timestamp, **options)
    except ConnectionError:
        return "closed"
    if found.timestamp > 0:
        found.timestamp -= base_ms
    return normalize(found)


def _delete_records(broker: Broker, topic: str, offset: int, *, partition: int = 0, timeout_ms: int = 10_000) -> Any:
    topics = [{"name": topic, "partitions": [{"partition_index": partition, "offset": offset}]}]
    return normalize(broker.ask(DeleteRecordsRequest, topics=topics, timeout_ms=timeout_ms).topics[0].partitions[0])


def _list_partition_twice(broker: Broker, topic: str) -> Any:
    partition_entry = {"partition_index": 0, "timestamp": -1}
    topics = [{"name": topic, "partitions": [partition_entry, partition_entry]}]
    return ask_normalized(broker, ListOffsetsRequest, isolation_level=0, topics=topics, timeout_ms=1000)
