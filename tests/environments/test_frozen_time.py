"""Timeouts expire, and timelines keep the real time, under freezegun and time-machine."""

import pytest

pytestmark = [
    pytest.mark.extended(reason="installs the libraries under test from PyPI"),
    pytest.mark.timeout(900),  # the first test may install them
]

FREEZERS = {
    "freezegun": "from freezegun import freeze_time as freeze\n",
    "time-machine": "import time_machine\nfreeze = lambda day: time_machine.travel(day, tick=False)\n",
}

TIMEOUTS = """
import asyncio, pathlib, re, time
import pytest
import chronik
from chronik._cluster.timeline import events_of

def check_timeouts(cluster):
    assert time.gmtime().tm_year == 2001
    cluster.produce("orders", "first")
    assert [record.text for record in cluster.wait_for_records("orders")] == ["first"]
    with pytest.raises(TimeoutError):
        cluster.wait_for_records("orders", 2, timeout=0.05)
    with pytest.raises(TimeoutError):
        cluster.wait_for_group("nobody", timeout=0.05)
    with pytest.raises(TimeoutError):
        cluster.wait_for(lambda: False, 0.05)
    began_ms = int(re.search(r'"unix_ms": (\\d+)', events_of(cluster).lines)[1])
    assert time.gmtime(began_ms / 1000).tm_year > 2020
"""
TESTS = """
from chronik.testing import Connection

LEFT_OPEN = []

@pytest.fixture(autouse=True)
def frozen():
    with freeze("2001-01-01 12:00Z"):
        yield

def test_timeouts(chronik_cluster):
    check_timeouts(chronik_cluster)

def test_teardown_with_an_open_connection(chronik_cluster):
    LEFT_OPEN.append(Connection(chronik_cluster.nodes[0].bootstrap_servers))
    LEFT_OPEN[0].api_versions()

def test_async_timeouts():
    async def main():
        async with chronik.AsyncCluster(1) as cluster:
            for wait in (
                lambda: cluster.wait_for(lambda: False, 0.05),
                lambda: cluster.wait_for_group("nobody", timeout=0.05),
                lambda: cluster.wait_for_records("orders", timeout=0.05),
            ):
                with pytest.raises(TimeoutError):
                    await wait()

    asyncio.run(main())
"""


@pytest.mark.parametrize("library", FREEZERS)
def test_the_fixture_works_while_the_time_is_frozen(project, library):
    project.write(test_frozen=FREEZERS[library] + TIMEOUTS + TESTS)
    assert "3 passed" in project.pytest()


@pytest.mark.parametrize("library", FREEZERS)
def test_chronik_can_be_imported_while_the_time_is_frozen(project, library):
    run = "with chronik.Cluster(1) as cluster:\n    check_timeouts(cluster)\n"
    project.write(program=FREEZERS[library] + 'freeze("2001-01-01 12:00Z").start()\n' + TIMEOUTS + run)
    project.python("program.py")
