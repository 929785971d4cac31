"""Computes the lag of a group from its committed offsets and the end offsets of its topics, without retrying."""

from collections.abc import Iterable
from typing import NamedTuple

from .. import limits
from ..exceptions import raise_for_error
from ..protocol.batch import end_offset_if_only_markers
from ..protocol.messages import EARLIEST, LATEST
from .brokers import Brokers
from .coordinator import GroupState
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
        lag = state.lags.get(key, max(0, end - position))
        if lag and _has_only_markers(brokers, leaders[key], key, position, end):
            lag = 0
        progress[key] = Progress(committed, end, lag)
    return progress


def _has_only_markers(brokers: Brokers, leader: int, key: TopicPartition, position: int, end: int) -> bool:
    """Whether the offsets from ``position`` to ``end`` contain only transaction markers.

    Some clients commit the offset after their last record and never move past the marker that follows it. That marker
    must not count as lag.
    """
    topic, partition_id = key
    partition = {"partition": partition_id, "fetch_offset": position, "partition_max_bytes": limits.MARKER_FETCH_BYTES}
    response = brokers.request(
        leader, "Fetch", max_bytes=limits.FETCH_BYTES, topics=[{"topic": topic, "partitions": [partition]}]
    )
    raise_for_error(response.get("error_code", 0), f"reading {topic}/{partition_id}")
    results = [result for topic in response["responses"] for result in topic["partitions"]]
    return any(end_offset_if_only_markers(result["records"] or b"") == end for result in results)
