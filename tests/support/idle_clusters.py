"""Stops the clusters that chronik's plugin keeps for reuse as soon as they are unlikely to be reused.

The plugin keeps several of them until the session ends. In an unoptimized build, the heartbeats of an idle cluster use
as much CPU time in two seconds as the start of a new one.
"""

import gc
from collections.abc import Generator

import pytest

from chronik.pytest_plugin import _session


def uses_the_pool(item: pytest.Item | None) -> bool:
    return "chronik_cluster" in getattr(item, "fixturenames", ())


@pytest.hookimpl(wrapper=True)
def pytest_runtest_protocol(item: pytest.Item, nextitem: pytest.Item | None) -> Generator[None, object, object]:
    result = yield
    if uses_the_pool(item):
        pool = _session(item.config).pool
        clusters = [cluster for cluster, _, _ in pool.left_behind()]
        if len(clusters) > 1 or not uses_the_pool(nextitem):
            # A cluster with a client keeps running, and confluent-kafka's clients disconnect only when they are freed.
            if any(map(pool.is_quarantined, clusters)):
                gc.collect()
            pool.close()
    return result
