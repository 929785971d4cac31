"""Detects that the application uses another cluster than the one that the test checks.

An application that caches its client or its address keeps using the cluster of an earlier test. One that is configured
by ``chronik_env`` uses the session cluster, even in a test with ``chronik_cluster``. In both cases the test's cluster
stays empty, so an assertion that nothing was written passes.
"""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Iterable, Sequence
from typing import Final, NamedTuple

from .._cluster import summaries
from .._cluster.base import runtime_of
from .._cluster.internal_client import WAIT_RESPONSE_SECONDS
from .._kafka.connection.groups import Group
from ..cluster import Cluster
from ..errors import ChronikError
from ..interception import Interception

NAMES_SHOWN_MAX: Final = 5


class OtherCluster(NamedTuple):
    """A running cluster that the current test does not check.

    Attributes:
        cluster: The cluster.
        name: How a warning refers to it.
        remedy: What the warning advises.
        groups: Returns the groups that have members on it.
    """

    cluster: Cluster
    name: str
    remedy: str
    groups: Callable[[], Iterable[Group]]


class StrayClients:
    """Watches other clusters for the duration of one test."""

    def __init__(self) -> None:
        """Starts without clusters."""
        self._watched: dict[Cluster, tuple[OtherCluster, Interception]] = {}

    def watch(self, other: OtherCluster) -> None:
        """Counts the writes of clients to a cluster from now on."""
        if other.cluster not in self._watched and _is_usable(other.cluster):
            # The cluster may already have the maximum number of interceptions.
            with contextlib.suppress(ChronikError):
                self._watched[other.cluster] = other, other.cluster.intercept(api="Produce")

    def unwatch(self, clusters: Iterable[Cluster]) -> None:
        """Stops counting in these clusters."""
        for cluster in self._watched.keys() & clusters:
            self._watched.pop(cluster)[1].remove()

    def close(self) -> None:
        """Stops counting."""
        self.unwatch(list(self._watched))

    def find(self, own: Sequence[Cluster]) -> dict[Cluster, str]:
        """Returns a warning for each other cluster that has a client which the test expects on one of ``own``."""
        others = [entry for cluster, entry in self._watched.items() if cluster not in own and _is_usable(cluster)]
        if not own or not others:
            return {}
        unread = _topics_without_clients(own)
        return {
            other.cluster: summaries.printable(f"{problem}; {other.remedy}")
            for other, writes in others
            if (problem := _describe_writes(other, writes) or _describe_readers(other, unread))
        }


def has_had_clients(clusters: Iterable[Cluster]) -> bool:
    """Whether a client has sent a request to any of the clusters since its start or its last reset."""
    return any(not _is_usable(cluster) or runtime_of(cluster).running_engine().client_ids() for cluster in clusters)


def _is_usable(cluster: Cluster) -> bool:
    return cluster.is_running and runtime_of(cluster).is_in_own_process


def _topics_without_clients(own: Sequence[Cluster]) -> set[str]:
    """Returns the topics that the test has written to, if no client has connected that could have read them."""
    topics: set[str] = set()
    for cluster in [] if has_had_clients(own) else own:
        with (
            contextlib.suppress(ChronikError),
            contextlib.closing(runtime_of(cluster).connect(WAIT_RESPONSE_SECONDS)) as brokers,
        ):
            ranges = summaries.offset_ranges(brokers, brokers.leaders())
            topics.update(name for name, partitions in ranges.items() if any(partitions.values()))
    return topics


def _describe_writes(other: OtherCluster, writes: Interception) -> str | None:
    if not writes.count:
        return None
    requests = writes.requests
    clients = _list_names(request.client_id or "" for request in requests)
    topics = _list_names(topic for request in requests for topic in request.topics)
    return f"client {clients} wrote to topic {topics} of {other.name}, not to this test's cluster"


def _describe_readers(other: OtherCluster, unread: set[str]) -> str | None:
    for group in other.groups() if unread else ():
        if topics := group.topics & unread:
            clients = _list_names(member.client_id for member in group.members)
            return (
                f"no client connected to this test's cluster, while client {clients} of group {group.name!r} reads "
                f"topic {_list_names(topics)} of {other.name}"
            )
    return None


def _list_names(names: Iterable[str]) -> str:
    distinct = sorted(set(names))
    return ", ".join(map(repr, distinct[:NAMES_SHOWN_MAX])) + (", ..." if len(distinct) > NAMES_SHOWN_MAX else "")
