"""The scope of ``chronik_scoped_cluster``, and the lag with which it begins."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator
from typing import Final, TypeVar

from .._cluster.internal_client import WAIT_RESPONSE_SECONDS
from .._cluster.records import Records, connect_function, scopes_of
from .._cluster.summaries import printable
from .._kafka.client.brokers import Brokers
from .._kafka.client.coordinator import GroupState, read_group
from .._kafka.client.offsets import Offsets
from .._kafka.client.progress import read_progress, topics_of
from ..errors import ChronikError

C = TypeVar("C", bound=Records)

# Each group costs a few requests before every test.
GROUPS_MAX: Final = 20
# The lag only adds to a failure report, so a coordinator that does not respond must not fail the test.
_TOLERATED: Final = (ChronikError, UnicodeDecodeError)


@contextlib.contextmanager
def scope_for_test(cluster: C) -> Iterator[tuple[C, list[str]]]:
    """Yields a scope, and a line for the failure report for each group that had lag when the scope began."""
    with contextlib.closing(connect_function(cluster)(WAIT_RESPONSE_SECONDS)) as brokers:
        # The groups are read first. A group that has no lag then cannot write the result of earlier records later.
        groups = _read_groups(brokers)
        with cluster.scope() as scoped:
            starts = scopes_of(cluster).open[-1].offsets()
            lines = [line for group in groups if (line := _describe_lag(brokers, group, starts))]
            brokers.close()
            yield scoped, lines


def _read_groups(brokers: Brokers) -> list[GroupState]:
    """Reads the groups, first those that have members."""
    groups = []
    with contextlib.suppress(*_TOLERATED):
        brokers.metadata([])
        responses = brokers.request_all("ListGroups", [(node, {}) for node in brokers.nodes])
        listed = [group for response in responses for group in response["groups"]]
        for group in sorted(listed, key=lambda group: group.get("group_state") == "Empty")[:GROUPS_MAX]:
            groups.append(read_group(brokers, group["group_id"]))
    return groups


def _describe_lag(brokers: Brokers, state: GroupState, starts: Offsets) -> str | None:
    topics = topics_of(state)
    behind = {key[0] for key, start in starts.items() if key[0] in topics and state.offsets.get(key, 0) < start}
    lags = {}
    with contextlib.suppress(*_TOLERATED):
        # This excludes transaction markers and deleted records, at the cost of more requests.
        progress = read_progress(brokers, state, behind) if behind else {}
        lags = {key: partition.lag for key, partition in progress.items() if partition.lag}
    if not lags:
        return None
    names = ", ".join(sorted({repr(topic) for topic, _ in lags}))
    return printable(
        f"group {state.group.name!r} still had lag {sum(lags.values()):,} in {names} when the scope began, so this "
        f"test may see the results of earlier records; end the earlier test with wait_for_group({state.group.name!r})"
    )
