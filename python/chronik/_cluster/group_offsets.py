"""Reads the committed offsets and the lag of a consumer group."""

from typing import Final

from .._common.suggestions import did_you_mean
from .._kafka.client.brokers import Brokers
from .._kafka.client.coordinator import GroupState, read_group
from .._kafka.client.progress import read_progress, read_topics
from ..errors import FalsePassError, InvalidValueError, NotFoundError
from . import misleading_results, summaries

_GROUPS_SHOWN_MAX: Final = 10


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
