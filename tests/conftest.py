"""Fixtures that are available to all tests. The cluster fixtures come from chronik's own pytest plugin."""

import functools
from collections.abc import Generator

import pytest

import chronik
from tests.support.environments import PLUGIN_PATH, QUICK_START
from tests.support.example_servers import ExampleServers
from tests.support.platforms import IS_WINDOWS
from tests.support.replicas import Replicas

pytest_plugins = ["pytester", "tests.support.idle_clusters", "tests.support.leaks", "tests.support.skips"]
# The benchmark runs its applications and the tests of published bugs as separate pytest projects.
collect_ignore = ["tools/bench/applications", "tools/bench/published", *([] if IS_WINDOWS else ["windows"])]


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption(
        "--all-pinned",
        action="store_true",
        help="repeat the scenarios of all clients in tests/clients through pinned addresses, not only a selection",
    )
    parser.addoption(
        "--all-examples",
        action="store_true",
        help="run the whole search of all corrected examples of the manual in tests/explore, not only a selection",
    )


@pytest.fixture
def pytester(pytester: pytest.Pytester, monkeypatch: pytest.MonkeyPatch) -> pytest.Pytester:
    """pytest's own fixture, with a quick start of the runs in subprocesses."""
    monkeypatch.setenv("PYTHONPATH", PLUGIN_PATH)
    monkeypatch.setattr(
        pytester, "runpytest_subprocess", functools.partial(pytester.runpytest_subprocess, *QUICK_START)
    )
    return pytester


@pytest.fixture
def topic(chronik_cluster: chronik.Cluster, chronik_topic: str) -> str:
    """A topic with one partition and three replicas."""
    chronik_cluster.create_topic(chronik_topic, partitions=1, replication_factor=3)
    return chronik_topic


@pytest.fixture
def replicas(chronik_cluster: chronik.Cluster, topic: str) -> Generator[Replicas]:
    """A raw connection to every replica of the topic. The connections are closed after the test."""
    with Replicas(chronik_cluster, topic) as opened:
        yield opened


@pytest.fixture
def processes(tmp_path):
    """Three running `chronik-server` processes on free ports."""
    with ExampleServers(tmp_path) as servers:
        yield servers
