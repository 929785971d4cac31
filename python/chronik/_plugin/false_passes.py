"""Decides which clusters a test checks, and collects the reasons why it may have passed although it is wrong."""

from __future__ import annotations

import functools
import inspect
from collections.abc import Sequence
from typing import TYPE_CHECKING, Final

from .._cluster.base import runtime_of
from .._cluster.members import groups_with_members
from ..cluster import Cluster
from .other_clusters import OtherCluster, StrayClients, has_had_clients
from .report import Section, section

if TYPE_CHECKING:
    import pytest

    from .pool import Pool

_SESSION_REMEDY: Final = (
    "check the application with chronik_scoped_cluster, or give it this test's cluster with the marker's env=; a test "
    "that uses both clusters on purpose takes chronik_session_cluster as an argument"
)


class FalsePassCheck:
    """Observes one test, from before its fixtures are set up until its teardown.

    The ``clusters`` argument of a method holds all clusters that the test uses, which may include the session cluster.
    """

    def __init__(self, item: pytest.Item, *, is_session_shared: bool) -> None:
        function = getattr(item, "function", None)
        arguments = () if function is None else inspect.signature(function).parameters
        # A test that takes the session cluster as an argument can check it. One that only has a fixture with it cannot.
        self._checks_session = "chronik_session_cluster" in arguments or "chronik_scoped_cluster" in arguments
        self._has_variables = any("env" in marker.kwargs for marker in item.iter_markers("chronik"))
        self._is_session_shared = is_session_shared
        self._session: Cluster | None = None
        self._strays = StrayClients()

    def watch_pool(self, pool: Pool) -> None:
        """Starts to watch the clusters of earlier tests."""
        for other in pool.other_clusters(has_variables=self._has_variables):
            self._strays.watch(other)

    def watch_session(self, cluster: Cluster) -> None:
        """Starts to watch the session cluster, in case the test gets a cluster of its own."""
        self._session = cluster
        # The writes to a shared cluster may be those of any worker.
        if not self._checks_session and not self._is_session_shared:
            groups = functools.partial(groups_with_members, cluster)
            self._strays.watch(OtherCluster(cluster, "the session cluster", _SESSION_REMEDY, groups))

    def unwatch(self, cluster: Cluster) -> None:
        """Stops watching a cluster that the test has received, so that nothing is added to it."""
        self._strays.unwatch([cluster])

    def close(self) -> None:
        """Stops watching."""
        self._strays.close()

    def warnings(self, clusters: Sequence[Cluster]) -> list[str]:
        """Returns the warnings for the test, which has passed."""
        own = self._own(clusters)
        texts = list(self._strays.find(own or clusters).values())
        may_use_session = self._is_session_shared and not self._checks_session and not self._has_variables
        if own and may_use_session and not has_had_clients(own):
            texts.append(
                "no client connected to this test's cluster, so the application may be using the session cluster of "
                f"chronik_listen or chronik_env; {_SESSION_REMEDY}"
            )
        checks = [check for cluster in clusters for check in list(runtime_of(cluster).fault_checks)]
        return texts + [text for check in checks if (text := check())]

    def sections(self, clusters: Sequence[Cluster]) -> list[Section]:
        """Returns the sections of a failure report that show what the application has done in other clusters."""

        def lines() -> list[str]:
            from .data_report import DataReport

            found = self._strays.find(self._own(clusters) or clusters)
            return [line for cluster, text in found.items() for line in (text, *DataReport(cluster).topics())]

        return section("chronik clients of other clusters", lines)

    def _own(self, clusters: Sequence[Cluster]) -> list[Cluster]:
        return [cluster for cluster in clusters if cluster is not self._session]
