"""Looks up the start and end offsets of partitions, and resolves positions to offsets."""

import contextlib
from collections.abc import Collection, Iterable
from typing import Literal, NamedTuple

from ...errors import AddressError, ChronikError, KafkaError
from .. import limits
from ..exceptions import RetryTimeoutError, kafka_error
from ..protocol.messages import EARLIEST, LATEST, FieldDict
from .brokers import Brokers

TopicPartition = tuple[str, int]
Offsets = dict[TopicPartition, int]


class Position(NamedTuple):
    """A position in each partition: an offset, a distance before the end, or the first record at or after a time."""

    kind: Literal["offset", "before_end", "time"]
    value: int


BEGINNING = Position("offset", 0)
END = Position("before_end", 0)


def group_by_topic(entries: Iterable[tuple[TopicPartition, FieldDict]], name: str = "name") -> list[FieldDict]:
    """Groups per-partition fields by topic, as requests nest them. ``name`` is the field for the topic name."""
    topics: dict[str, list[FieldDict]] = {}
    for (topic, partition), fields in entries:
        topics.setdefault(topic, []).append({"partition_index": partition, **fields})
    return [{name: topic, "partitions": partitions} for topic, partitions in topics.items()]


def list_offsets(
    brokers: Brokers,
    partitions: Collection[TopicPartition],
    timestamp: int,
    isolation: int = 0,
    node: int | None = None,
) -> Offsets:
    """Returns the offset of each partition for a timestamp, ``EARLIEST`` or ``LATEST``, at ``node`` or at the leaders.

    The offset is -1 if the partition has no record at or after the timestamp.
    """
    found: Offsets = {}
    brokers.retry(lambda: _query_leaders(brokers, partitions, timestamp, isolation, found, node))
    return found


def try_list_offsets(
    brokers: Brokers,
    partitions: Collection[TopicPartition],
    timestamp: int,
    isolation: int = 0,
    node: int | None = None,
) -> Offsets:
    """Like ``list_offsets``, but makes a single attempt."""
    found: Offsets = {}
    _query_leaders(brokers, partitions, timestamp, isolation, found, node)
    return found


def list_available_offsets(brokers: Brokers, partitions: Collection[TopicPartition], timestamp: int) -> Offsets:
    """Like ``list_offsets``, but leaves out the partitions whose offsets are not available within a short timeout."""
    found: Offsets = {}
    with contextlib.suppress(RetryTimeoutError, KafkaError):
        brokers.retry(lambda: _query_leaders(brokers, partitions, timestamp, 0, found), limits.BEST_EFFORT_SECONDS)
    return found


def resolve_position(
    brokers: Brokers, partitions: Collection[TopicPartition], position: Position, isolation: int = 0
) -> Offsets:
    """Returns the offset of a position in each partition, clamped to the start and end of the log."""
    starts, ends = (list_offsets(brokers, partitions, timestamp, isolation) for timestamp in (EARLIEST, LATEST))
    if position.kind == "time":
        found = list_offsets(brokers, partitions, position.value, isolation)
        offsets = {key: ends[key] if offset < 0 else offset for key, offset in found.items()}
    elif position.kind == "before_end":
        offsets = {key: end - position.value for key, end in ends.items()}
    else:
        offsets = dict.fromkeys(partitions, position.value)
    return {key: max(starts[key], min(offsets[key], ends[key])) for key in partitions}


def _query_leaders(
    brokers: Brokers,
    partitions: Collection[TopicPartition],
    timestamp: int,
    isolation: int,
    found: Offsets,
    node: int | None = None,
) -> None:
    """Queries the leaders, or only ``node``, for the offsets that ``found`` lacks, and adds them.

    Raises if any is still missing.
    """
    missing = set(partitions) - found.keys()
    described = brokers.metadata({topic for topic, _ in missing})["topics"] if node is None else ()
    leaders = {
        (topic["name"], partition["partition_index"]): partition["leader_id"]
        for topic in described
        for partition in topic["partitions"]
    }
    by_leader: dict[int, list[TopicPartition]] = {}
    for key in missing:
        by_leader.setdefault(leaders.get(key, -1) if node is None else node, []).append(key)
    failure: ChronikError | None = None
    for leader, keys in by_leader.items():
        if leader < 0:
            failure = AddressError(f"{'/'.join(map(str, min(keys)))} has no leader")
            continue
        topics = group_by_topic((key, {"timestamp": timestamp}) for key in keys)
        try:
            response = brokers.request(leader, "ListOffsets", isolation_level=isolation, topics=topics)
        except ChronikError as error:
            failure = error
            continue
        for topic in response["topics"]:
            for partition in topic["partitions"]:
                name, partition_id = topic["name"], partition["partition_index"]
                if partition["error_code"]:
                    failure = kafka_error(partition["error_code"], f"looking up an offset of {name}/{partition_id}")
                else:
                    found[name, partition_id] = partition["offset"]
    if failure is not None:
        raise failure
