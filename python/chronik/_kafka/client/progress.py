"""Computes the lag of a group from its committed offsets and the end offsets of its topics, without retrying."""

from collections.abc import Iterable
from typing import NamedTuple

from .. import limits
from ..exceptions import raise_for_error
from ..protocol.messages import EARLIEST, LATEST, READ_COMMITTED
from .brokers import Brokers
from .coordinator import GroupState
from .fetcher import classify_batches
from .offsets import TopicPartition, try_list_offsets


class Progress(NamedTuple):
    """The position of a group in one partition."""

    committed: int | None
    end: int
    lag: int


def read_topics(brokers: Brokers, state: GroupState) -> set[str]:
    """Returns the topics that a group has committed offsets for, subscribes to or is assigned, in any state."""
    is_hidden = state.group.state != "Stable" and (state.group.members or state.offsets)
    hidden = brokers.hidden_subscription(state.group) if is_hidden else set()
    return {topic for topic, _ in state.offsets} | state.group.topics | hidden


def partition_lag(state: GroupState, key: TopicPartition, start: int, end: int) -> int:
    """Returns how many offsets a group has yet to read. It is negative if the committed offset is beyond the end."""
    return state.lags.get(key, end - max(start, state.offsets.get(key, 0)))


def read_progress(brokers: Brokers, state: GroupState, topics: Iterable[str]) -> dict[TopicPartition, Progress]:
    """Returns the group's committed offset, the end offset and the lag of each partition of the topics, sorted.

    Topics that do not exist are omitted.
    """
    leaders = brokers.leaders(topics)
    starts, ends = (try_list_offsets(brokers, leaders, timestamp) for timestamp in (EARLIEST, LATEST))
    progress = {}
    for key, end in sorted(ends.items()):
        committed = state.offsets.get(key)
        position = max(starts[key], committed or 0)
        lag = max(0, partition_lag(state, key, starts[key], end))
        if lag and _has_no_committed_record(brokers, leaders[key], key, position, end):
            lag = 0
        progress[key] = Progress(committed, end, lag)
    return progress


def _has_no_committed_record(brokers: Brokers, leader: int, key: TopicPartition, position: int, end: int) -> bool:
    """Whether the offsets from ``position`` to ``end`` contain only transaction markers and aborted records.

    Some clients commit the offset after their last record, and never move past what follows it.
    """
    topic, partition_id = key
    while position < end:
        part = {"partition": partition_id, "fetch_offset": position, "partition_max_bytes": limits.MARKER_FETCH_BYTES}
        topics = [{"topic": topic, "partitions": [part]}]
        response = brokers.request(
            leader, "Fetch", max_bytes=limits.FETCH_BYTES, isolation_level=READ_COMMITTED, topics=topics
        )
        raise_for_error(response.get("error_code", 0), f"reading {topic}/{partition_id}")
        results = (result for found in response["responses"] for result in found["partitions"])
        remedy = brokers.settings.hints.unreadable_batch
        batches = [each for result in results for each in classify_batches(result, remedy)]
        if not batches or any(is_visible for _, is_visible in batches):
            return False
        position = batches[-1][0].offsets.stop
    return True
