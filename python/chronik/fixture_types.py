"""The types of the pytest fixtures, for annotations in tests. This module does not import pytest."""

import os
from typing import Protocol, Unpack

lazy from .cluster import Cluster
lazy from .cluster_options import ClusterOptions


class ClusterFactory(Protocol):
    """The type of the ``chronik_cluster_factory`` fixture.

    Example:
        def test_mirroring(chronik_cluster_factory: chronik.ClusterFactory) -> None:
            source, target = chronik_cluster_factory(1), chronik_cluster_factory(3, topics=["orders"])
    """

    def __call__(
        self,
        nodes: int | None = None,
        *,
        snapshot: str | os.PathLike[str] | None = None,
        **options: Unpack[ClusterOptions],
    ) -> Cluster:
        """Starts a cluster, which the fixture stops after the test.

        Args:
            nodes: The number of nodes. The default is three, or the number in the snapshot.
            snapshot: A snapshot file to start from, relative to the test file.
            **options: The options of :class:`chronik.Cluster`.

        Returns:
            The running cluster.
        """
        ...
