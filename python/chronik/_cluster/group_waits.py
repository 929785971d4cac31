"""Waits for consumer groups. The conditions need only standard Kafka requests, so they work with any cluster."""

import threading
from collections.abc import Callable
from typing import Final

from .._common import clock
from .._common.counts import format_count
from .._common.durations import Duration, duration
from .._common.false_passes import warn_of_false_pass
from .._common.suggestions import did_you_mean
from .._kafka.client.brokers import Brokers
from .._kafka.client.coordinator import coordinator_of, read_group_at
from .._kafka.client.progress import read_progress, read_topics
from .._kafka.connection.groups import describe_group
from .._waiting.blocking import poll_intervals
from .._waiting.event_loops import describe_blocked_loop
from ..errors import ChronikError, ClusterTimeoutError, FalsePassError
from . import options, summaries
from .base import RuntimeHandle, runtime_of
from .internal_client import WAIT_RESPONSE_SECONDS
from .misleading_results import reject_unread_records
from .positions import Positions

_REASONS_SHOWN_MAX: Final = 10
_MEMBERS_MAX: Final = 10_000
# How long `wait_for_members` waits for positions. A member that is paused or does not poll never looks them up.
POSITIONS_SECONDS_MAX: Final = 2.0
# Without a timeline, the wait allows that fixed time. A warning would also reach every correct test.
_NOT_OBSERVABLE: Final = "the cluster has no timeline"
_POSITIONS_REMEDY: Final = (
    "with auto.offset.reset=latest, such a member skips the records that are produced now; keep the consumer polling "
    "on another thread, or first poll it until assignment() is not empty and, with kafka-python, call position() for "
    "each partition"
)

Connect = Callable[[float], Brokers]
"""A function that returns a client with the given timeout in seconds."""


class GroupWait:
    """Polls a consumer group until a condition holds. The checks may run on different threads, one at a time."""

    def __init__(
        self,
        connect: Connect,
        group: str,
        missing: Callable[[Brokers], list[str]],
        timeout: float,
        failure: str,
        unsettled: Callable[[Brokers], list[str]] = lambda _: [],
        remedy: str = "",
    ) -> None:
        """Starts the timeout.

        ``missing`` returns the reasons why the condition does not hold yet, or an empty list once it holds.
        ``failure`` is the beginning of the timeout's error message. Once the condition holds, the wait continues
        until ``unsettled`` returns no reasons either, but only briefly. From then on, it ends with a warning that
        includes ``remedy`` instead of a timeout.
        """
        self._group = group
        self._missing = missing
        self._unsettled = unsettled
        self._remedy = remedy
        self._settle_deadline: float | None = None
        self._has_held = False
        self._timeout = timeout
        self._failure = failure
        self._deadline = clock.wait_time() + timeout
        self._brokers = connect(WAIT_RESPONSE_SECONDS)
        self._lock = threading.Lock()

    def is_satisfied(self) -> bool:
        """Checks the condition once. Raises ClusterTimeoutError if it does not hold and the timeout has expired."""
        with self._lock:
            unsettled: list[str] = []
            try:
                missing, has_response = self._missing(self._brokers), True
                if not missing:
                    self._has_held = True
                    unsettled = self._unsettled(self._brokers)
            except ChronikError as error:
                # Treated as transient, because a leader or the coordinator may be changing, or the group may be new.
                missing, has_response = [str(error)], isinstance(error, FalsePassError)
            if not missing and not unsettled:
                return True
            now = clock.wait_time()
            if missing:
                # After another rebalance, the members need the full time again.
                self._settle_deadline = None
            elif self._settle_deadline is None:
                self._settle_deadline = now + POSITIONS_SECONDS_MAX
            if now < min(self._deadline, self._settle_deadline or self._deadline):
                return False
            if unsettled == [_NOT_OBSERVABLE]:
                return True
            if self._has_held:
                remedy = self._remedy if unsettled else "check that its members keep running, or raise timeout="
                warn_of_false_pass(
                    f"{self._failure}, but the wait has ended: {_join(missing or unsettled)}; {remedy}"
                    f"{describe_blocked_loop()}"
                )
                return True
            groups = summaries.group_names(self._brokers) if has_response else []
            suggestion = "" if self._group in groups else did_you_mean(self._group, groups)
            raise ClusterTimeoutError(
                f"{self._failure} after {self._timeout:g} s: {_join(missing)}{suggestion}{describe_blocked_loop()}"
            )

    def close(self) -> None:
        """Closes the connections. A check that is running on another thread fails."""
        self._brokers.abort()
        with self._lock:
            self._brokers.close()

    def run(self) -> None:
        """Blocks until the condition holds, and then closes the connections."""
        try:
            for pause in poll_intervals():
                if self.is_satisfied():
                    return
                clock.sleep(pause)
        finally:
            self.close()


def create_commit_wait(connect: Connect, group: str, topic: str | None, timeout: Duration) -> GroupWait:
    """Returns a wait that ends when the group has committed the end offset of every partition."""
    seconds = _validate_arguments(group, topic, timeout)

    def describe_lag(brokers: Brokers) -> list[str]:
        with coordinator_of(brokers, group) as coordinator:
            state = read_group_at(coordinator, group)
        topics = read_topics(brokers, state) if topic is None else {topic}
        if not topics:
            return ["it has no members and has committed nothing"]
        progress = read_progress(brokers, state, topics)
        missing = _describe_missing_topics(topics - {name for name, _ in progress}) + [
            f"{name}/{number} committed {'nothing' if committed is None else committed}, end {end}"
            for (name, number), (committed, end, lag) in progress.items()
            if lag
        ]
        if not missing:
            reject_unread_records(brokers, state, progress)
        return missing

    return GroupWait(connect, group, describe_lag, seconds, f"group {group!r} has not read everything")


def create_members_wait(
    connect: Connect, group: str, count: int, topic: str | None, timeout: Duration, cluster: object = None
) -> GroupWait:
    """Returns a wait that ends when the group is stable, has at least ``count`` members, and is fully assigned.

    It also waits for the members' positions. Unless ``cluster`` has a timeline that shows them, it allows a fixed time.
    """
    seconds = _validate_arguments(group, topic, timeout)
    options.integer("count", count, 1, _MEMBERS_MAX)

    def describe_unmet_conditions(brokers: Brokers) -> list[str]:
        with coordinator_of(brokers, group) as coordinator:
            description = describe_group(coordinator, group)
        if description.state == "Dead":
            return ["no consumer has joined it; check that the consumer is polling and uses this group id"]
        missing = []
        if len(description.members) < count:
            missing.append(f"it has {len(description.members)} of {format_count(count, 'member')}")
        if description.state != "Stable":
            missing.append(f"its state is {description.state}")
        if missing:
            return missing
        topics = description.topics if topic is None else {topic}
        if not topics:
            return ["its members have no partition and name no topic"]
        partitions = set(brokers.leaders(topics))
        assigned = {partition for member in description.members for partition in member.partitions}
        unassigned = [
            f"{name}/{number} is not assigned to any member" for name, number in sorted(partitions - assigned)
        ]
        return _describe_missing_topics(topics - {name for name, _ in partitions}) + unassigned

    has_timeline = isinstance(cluster, RuntimeHandle) and runtime_of(cluster).options.timeline
    positions = Positions(cluster) if isinstance(cluster, RuntimeHandle) and has_timeline else None

    def describe_unknown_positions(brokers: Brokers) -> list[str]:
        with coordinator_of(brokers, group) as coordinator:
            state = read_group_at(coordinator, group)
        leaders = brokers.leaders(state.group.topics if topic is None else {topic})
        # A member continues at the committed offset, however late it starts to read.
        uncommitted = {key: leader for key, leader in leaders.items() if key not in state.offsets}
        if not uncommitted:
            return []
        return [_NOT_OBSERVABLE] if positions is None else positions.describe_unknown(state.group, uncommitted)

    failure = f"group {group!r} is not ready"
    return GroupWait(
        connect, group, describe_unmet_conditions, seconds, failure, describe_unknown_positions, _POSITIONS_REMEDY
    )


def _validate_arguments(group: str, topic: str | None, timeout: Duration) -> float:
    options.text("group", group)
    if topic is not None:
        options.text("topic", topic)
    return duration("timeout", timeout, 0.0, options.TIMEOUT_SECONDS_MAX)


def _join(reasons: list[str]) -> str:
    more = [f"and {len(reasons) - _REASONS_SHOWN_MAX} more"] if len(reasons) > _REASONS_SHOWN_MAX else []
    return "; ".join(reasons[:_REASONS_SHOWN_MAX] + more)


def _describe_missing_topics(topics: set[str]) -> list[str]:
    return [f"topic {name!r} does not exist" for name in sorted(topics)]
