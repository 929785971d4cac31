"""Reads and sets the committed offsets of a consumer group, and reads its lag."""

from collections.abc import Mapping
from typing import Final

from .._common.suggestions import did_you_mean
from .._kafka.client.brokers import Brokers, require_partitions
from .._kafka.client.coordinator import GroupState, commit, read_group
from .._kafka.client.progress import read_progress, read_topics
from ..errors import ClusterStateError, FalsePassError, InvalidTypeError, InvalidValueError, NotFoundError
from . import misleading_results, options, summaries

_GROUPS_SHOWN_MAX: Final = 10
_PARTITION_MAX: Final = 2**31 - 1
_OFFSET_MAX: Final = 2**63 - 1


def write_offsets(brokers: Brokers, group: str, offsets: Mapping[tuple[str, int], int]) -> None:
    """Implements ``Cluster.commit``."""
    if not (isinstance(offsets, Mapping) and offsets and all(type(key) is tuple and len(key) == 2 for key in offsets)):
        raise InvalidTypeError(f"offsets={offsets!r} names no partitions; expected a dict such as {{('orders', 0): 2}}")
    counts = {topic: len(brokers.partitions(options.text("topic", topic))) for topic in {key[0] for key in offsets}}
    for (topic, partition), offset in offsets.items():
        require_partitions(topic, [options.integer("partition", partition, 0, _PARTITION_MAX)], counts[topic])
        options.integer("offset", offset, 0, _OFFSET_MAX)
    if (found := read_group(brokers, group).group).members:
        raise ClusterStateError(f"group {group!r} has members, which would overwrite its offsets; close them first")
    commit(brokers, found, dict(offsets))


def read_lag(brokers: Brokers, group: str, topic: str | None) -> int:
    """Implements ``Cluster.lag``."""
    state, topics = brokers.retry(lambda: _read_group_with_topics(brokers, group, topic))
    progress = brokers.retry(lambda: read_progress(brokers, state, topics))
    if topic is not None and not progress:
        raise brokers.unknown_topic_error(topic)
    if not progress:
        raise FalsePassError(
            f"lag({group!r}) would be 0 because the group reads no topic that exists; its topics are "
            f"{sorted(topics)}; check their names, or create them"
        )
    misleading_results.reject_unread_records(brokers, state, progress)
    return sum(partition.lag for partition in progress.values())


def _read_group_with_topics(brokers: Brokers, group: str, topic: str | None) -> tuple[GroupState, set[str]]:
    state = read_existing_group(brokers, group)
    topics = read_topics(brokers, state) if topic is None else {topic}
    if not topics and not state.group.members:
        raise InvalidValueError(
            f"the topics of group {group!r} are unknown, because it has no members and has committed nothing; "
            f"pass topic=, as in lag({group!r}, topic='orders')"
        )
    return state, topics


def read_existing_group(brokers: Brokers, group: str) -> GroupState:
    """Reads a group, or raises ``NotFoundError`` with a suggestion."""
    state = read_group(brokers, group)
    if state.group.state != "Dead" or state.offsets:
        return state
    # The first member may have joined since the group was read.
    names = [name for name in summaries.group_names(brokers) if name != group]
    known = f"; the groups are {', '.join(map(repr, names))}" if 0 < len(names) <= _GROUPS_SHOWN_MAX else ""
    remedy = did_you_mean(group, names) or f"{known}; use wait_for_members() to wait until a consumer has joined it"
    raise NotFoundError(f"group {group!r} does not exist{remedy}")
