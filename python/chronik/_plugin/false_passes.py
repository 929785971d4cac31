"""Detects that the application uses another cluster than the one that the test checks.

An application that caches its client or its address keeps using the cluster of an earlier test. One that is configured
by ``chronik_env`` uses the session cluster, even in a test with ``chronik_cluster``. In both cases the test's cluster
stays empty, so an assertion that nothing was written passes.

Clients of other clusters may have nothing to do with the test, so a warning needs a topic that connects them to it.
"""

import contextlib
import functools
import json
import re
from collections.abc import Callable, Iterable, Sequence
from typing import Final

import pytest

from .._cluster.base import runtime_of
from .._cluster.internal_client import WAIT_RESPONSE_SECONDS
from .._cluster.records import scopes_of
from ..errors import ChronikError
from .report import Section, section
lazy from .._cluster.members import groups_with_members
lazy from .._cluster.summaries import offset_ranges
lazy from .._kafka.connection.groups import Group
lazy from ..cluster import Cluster
lazy from .data_report import DataReport
lazy from .pool import Pool

NAMES_SHOWN_MAX: Final = 5
_RACK_FIELD: Final = re.compile(r'"rack":("(?:[^"\\]|\\.)+")')
_POOL_REMEDY: Final = (
    "create the application's clients and settings again in each test, or let it outlive the tests with chronik_env "
    "and chronik_scoped_cluster"
)
_SESSION_REMEDY: Final = (
    "check the application with chronik_scoped_cluster, or give it this test's cluster with the marker's env=; a test "
    "that uses both clusters on purpose takes chronik_session_cluster as an argument"
)


class _OtherCluster:
    """A running cluster that the test does not check. ``groups`` returns the groups that have members on it."""

    def __init__(self, cluster: Cluster, name: str, remedy: str, groups: Callable[[], Iterable[Group]]) -> None:
        self.name, self.remedy, self.groups = name, remedy, groups
        self.writes = cluster.intercept(api="Produce")

    def describe_writes(self, topics: set[str] | None = None) -> str | None:
        """Describes the writes of clients during the test, to any of ``topics`` if it is given."""
        writes = [(request.client_id or "", topic) for request in self.writes.requests for topic in request.topics]
        if not (writes := [write for write in writes if topics is None or write[1] in topics]):
            return None
        clients, names = map(_list_names, zip(*writes, strict=True))
        return f"client {clients} wrote to topic {names} of {self.name}, not to this test's cluster; {self.remedy}"

    def describe_readers(self, topics: set[str]) -> str | None:
        """Describes the first group that reads any of the topics."""
        for group in self.groups() if topics else ():
            if common := group.topics & topics:
                clients = _list_names(member.client_id for member in group.members)
                return (
                    f"no client connected to this test's cluster, while client {clients} of group {group.name!r} "
                    f"reads topic {_list_names(common)} of {self.name}; {self.remedy}"
                )
        return None


class FalsePassCheck:
    """Observes one test, from before its fixtures are set up until its last report.

    The ``clusters`` argument of a method holds all clusters that the test uses, which may include the session cluster.
    """

    def __init__(self, item: pytest.Item) -> None:
        self._item = item
        self._has_variables = any("env" in marker.kwargs for marker in item.iter_markers("chronik"))
        self._session: Cluster | None = None
        self._others: dict[Cluster, _OtherCluster] = {}

    def watch_pool(self, pool: Pool) -> None:
        """Starts to watch the clusters of earlier tests."""
        for cluster, test, groups in pool.left_behind():
            # Without `env=`, a consumer that was left running is no sign of an application that the test relies on.
            readers = functools.partial(_still_connected, cluster, groups if self._has_variables else [])
            self._watch(cluster, f"the cluster that {test} left behind", _POOL_REMEDY, readers)

    def watch_session(self, cluster: Cluster, *, is_used: bool) -> None:
        """Starts to watch the session cluster, if the test gets a cluster of its own."""
        self._session = cluster
        fixtures, function = getattr(self._item, "fixturenames", ()), getattr(self._item, "function", None)
        has_fixture = "chronik_cluster" in fixtures or "chronik_cluster_factory" in fixtures
        if not function or not (has_fixture or (self._has_variables and not is_used)):
            return
        # A test that takes the session cluster as an argument can check it. One that only has a fixture with it cannot.
        # pytest has no public API for the arguments, and `inspect.signature` would evaluate the test's annotations.
        arguments = getattr(getattr(self._item, "_fixtureinfo", None), "argnames", ())
        if {"chronik_session_cluster", "chronik_scoped_cluster"}.isdisjoint(arguments):
            self._watch(cluster, "the session cluster", _SESSION_REMEDY, lambda: groups_with_members(cluster))

    def unwatch(self, cluster: Cluster) -> None:
        """Stops watching a cluster, for example because the test has received it."""
        if other := self._others.pop(cluster, None):
            other.writes.remove()

    def close(self) -> None:
        """Stops watching."""
        for cluster in list(self._others):
            self.unwatch(cluster)

    def warnings(self, clusters: Sequence[Cluster]) -> list[str]:
        """Returns the warnings for the test, which has passed."""
        others = [self._describe_shared_topics(), *map(_describe_unknown_racks, filter(_is_usable, clusters))]
        return [*self._find(clusters, has_failed=False).values(), *filter(None, others)]

    def sections(self, clusters: Sequence[Cluster]) -> list[Section]:
        """Returns the sections of a failure report that show what clients have done in other clusters."""

        def lines() -> list[str]:
            found = self._find(clusters, has_failed=True)
            return [line for cluster, text in found.items() for line in (text, *DataReport(cluster).topics())]

        return section("chronik clients of other clusters", lines)

    def _describe_shared_topics(self) -> str | None:
        """Names the topics in which a scope may show the records of other pytest-xdist workers."""
        session, fixtures = self._session, getattr(self._item, "fixturenames", ())
        worker = getattr(self._item.config, "workerinput", {})
        if session is None or not runtime_of(session).is_shared or worker.get("workercount", 1) == 1:
            return None
        if "chronik_scoped_cluster" not in fixtures or "chronik_topic" in fixtures:
            return None
        scope = scopes_of(session).reported()
        # A topic is the test's own if it is new, or named after the worker.
        topics = [
            topic
            for topic, is_unfiltered in list(runtime_of(session).topics_read.items())
            if is_unfiltered and scope and scope.topic_id(topic) is not None and worker["workerid"] not in topic
        ]
        if not topics:
            return None
        return (
            f"the test has read topic {_list_names(topics)} of a cluster that pytest-xdist workers share, so it can "
            "see the records of other tests; select its own with where=, use chronik_topic, or run with -n 0"
        )

    def _watch(self, cluster: Cluster, name: str, remedy: str, groups: Callable[[], Iterable[Group]]) -> None:
        if cluster not in self._others and _is_usable(cluster):
            # The cluster may already have the maximum number of interceptions.
            with contextlib.suppress(ChronikError):
                self._others[cluster] = _OtherCluster(cluster, name, remedy, groups)

    def _find(self, clusters: Sequence[Cluster], *, has_failed: bool) -> dict[Cluster, str]:
        """Describes the clients of other clusters that the test expects on its own. A failure needs less evidence."""
        own = [cluster for cluster in clusters if cluster is not self._session] or clusters
        others = {cluster: other for cluster, other in self._others.items() if _is_usable(cluster)}
        if not others or not (own := list(filter(_is_usable, own))):
            return {}
        has_clients = any(runtime_of(cluster).running_engine().client_ids() for cluster in own)
        # Finding the written topics costs requests, and the session cluster may have thousands of them.
        may_have_readers = not has_clients and self._session not in own
        if not may_have_readers and not any(other.writes.count for other in others.values()):
            return {}
        read = {topic for cluster in own for topic in list(runtime_of(cluster).topics_read)}
        try:
            written = {
                topic for cluster in own for topic in _written_topics(cluster, None if may_have_readers else read)
            }
        except ChronikError:
            written = read
        empty = read - written
        # Records that a test writes and does not read are input for an application, if the test has one.
        expects_reader = may_have_readers and (has_failed or self._has_variables or bool(empty))
        found = {}
        for cluster, other in others.items():
            topics = None if has_failed else empty
            if runtime_of(cluster).is_shared:
                # The tests of other pytest-xdist workers write to the same topics all the time.
                topics = set() if has_clients else empty
            text = other.describe_writes(topics) or other.describe_readers(written - read if expects_reader else set())
            if text:
                found[cluster] = text
        return found


def _describe_unknown_racks(cluster: Cluster) -> str | None:
    runtime = runtime_of(cluster)
    engine = runtime.running_engine()
    if runtime.is_shared or not engine.client_ids():
        return None
    racks = {node.rack for node in runtime.nodes.values()}
    if not (unknown := set(map(json.loads, set(_RACK_FIELD.findall(engine.timeline_events() or "")))) - racks):
        return None
    return (
        f"no node has the client.rack {_list_names(unknown)}, so the leaders have served that consumer; use one of "
        f"{_list_names(racks)}, or pass racks="
    )


def _is_usable(cluster: Cluster) -> bool:
    return cluster.is_running and runtime_of(cluster).is_in_own_process


def _still_connected(cluster: Cluster, groups: list[Group]) -> list[Group]:
    return groups if groups and cluster.stats()["connections_open"] else []


def _written_topics(cluster: Cluster, among: set[str] | None) -> list[str]:
    with contextlib.closing(runtime_of(cluster).connect(WAIT_RESPONSE_SECONDS)) as brokers:
        ranges = offset_ranges(brokers, brokers.leaders(among))
    return [name for name, partitions in ranges.items() if any(offsets.stop for offsets in partitions.values())]


def _list_names(names: Iterable[str]) -> str:
    distinct = sorted(set(names))
    return ", ".join(map(repr, distinct[:NAMES_SHOWN_MAX])) + (", ..." if len(distinct) > NAMES_SHOWN_MAX else "")
