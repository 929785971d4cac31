"""chronik together with other pytest plugins, and under coverage."""

import pytest

pytestmark = [
    pytest.mark.extended(reason="installs the libraries under test from PyPI"),
    pytest.mark.timeout(900),  # the first test may install them
]

WITHOUT_SOCKETS = """
import socket
import pytest
from confluent_kafka import Consumer
from pytest_socket import SocketBlockedError

def test_fails(chronik_cluster):
    chronik_cluster.produce("orders", "first")
    assert chronik_cluster.records("orders") == []

def test_passes(chronik_cluster):
    with pytest.raises(SocketBlockedError):
        socket.socket()
    chronik_cluster.produce("orders", "first")
    consumer = Consumer({**chronik_cluster.client_config(), "group.id": "billing", "auto.offset.reset": "earliest"})
    consumer.subscribe(["orders"])
    assert consumer.poll(60).value() == b"first"
    chronik_cluster.wait_for_members("billing")
    consumer.commit(asynchronous=False)
    chronik_cluster.wait_for_group("billing")
    consumer.close()
    assert len(chronik_cluster.wait_for_records("orders")) == 1
"""

ASYNC_TESTS = """
import pytest
import chronik

@async_fixture
async def cluster():
    async with chronik.AsyncCluster(3, topics=["orders"]) as started:
        yield started

async def test_records_and_faults(cluster):
    old = await cluster.leader("orders")
    await cluster.produce("orders", "first")
    await cluster.isolate(old)

    async def has_new_leader():
        return await cluster.leader("orders") != old

    await cluster.wait_for(has_new_leader, 60)
    await cluster.heal()
    assert [record.text for record in await cluster.wait_for_records("orders")] == ["first"]

async def test_errors(cluster):
    with pytest.raises(TimeoutError):
        await cluster.wait_for_group("nobody", timeout=0.05)
    with pytest.raises(TimeoutError):
        await cluster.wait_for_records("orders", timeout=0.05)
    with pytest.raises(TypeError, match="without awaiting"):
        await cluster.wait_for(lambda: cluster.leader("orders") != 1)

async def test_the_blocking_fixture(chronik_cluster):
    chronik_cluster.produce("orders", "first")
    assert len(chronik_cluster.wait_for_records("orders")) == 1
"""
WITH_PYTEST_ASYNCIO = """
import pytest, pytest_asyncio
async_fixture, pytestmark = pytest_asyncio.fixture, pytest.mark.asyncio
"""
WITH_ANYIO = """
import anyio, pytest
async_fixture, pytestmark = pytest.fixture, pytest.mark.anyio

async def test_cancellation_stops_the_cluster():
    with anyio.CancelScope() as scope:
        async with chronik.AsyncCluster(1) as cluster:
            scope.deadline = anyio.current_time() + 0.05
            await cluster.wait_for_group("nobody", timeout=3600)
    assert scope.cancelled_caught and not cluster.is_running
    with anyio.CancelScope() as scope:
        scope.cancel()
        await cluster.start()
    assert scope.cancelled_caught and not cluster.is_running

async def test_other_tasks_run_during_a_wait(cluster):
    async def application():
        await anyio.sleep(0.05)
        await cluster.produce("orders", "first")

    async with anyio.create_task_group() as tasks:
        tasks.start_soon(application)
        await cluster.wait_for_records("orders", timeout=3600)
"""

INDEPENDENT_TESTS = """
import pytest

TOPICS = set()

@pytest.mark.parametrize("number", range(6))
def test_starts_empty(chronik_cluster, chronik_topic, number):
    assert chronik_cluster.topics() == []
    assert chronik_topic not in TOPICS
    TOPICS.add(chronik_topic)
    chronik_cluster.produce(chronik_topic, str(number))
    assert [record.text for record in chronik_cluster.wait_for_records(chronik_topic)] == [str(number)]
    if number % 2:
        chronik_cluster.leader(chronik_topic).kill()
"""


def test_pytest_socket_blocks_neither_the_helpers_nor_the_report(project):
    project.write(test_offline=WITHOUT_SOCKETS)
    output = project.pytest("-p", "pytest_socket", "--disable-socket", status=1)
    assert "1 failed, 1 passed" in output, output
    assert "- chronik cluster -" in output
    assert "INTERNALERROR" not in output


def test_async_cluster_works_with_pytest_asyncio(project):
    project.write(test_async=WITH_PYTEST_ASYNCIO + ASYNC_TESTS)
    assert "3 passed" in project.pytest("-p", "pytest_asyncio.plugin")


@pytest.mark.parametrize("backend", ["asyncio", "trio"])
def test_async_cluster_works_with_anyio(project, backend):
    project.write(test_async=WITH_ANYIO + ASYNC_TESTS)
    assert "5 passed" in project.pytest("-p", "anyio.pytest_plugin", "-k", backend)


def test_fixtures_work_when_pytest_randomly_reorders_tests_and_reseeds_random(project):
    project.write(test_independent=INDEPENDENT_TESTS)
    orders = set()
    for seed in (1, 2):
        output = project.pytest("-p", "pytest_randomly", "-rp", f"--randomly-seed={seed}")
        assert "6 passed" in output
        orders.add(tuple(line for line in output.splitlines() if line.startswith("PASSED")))
    assert len(orders) == 2


def test_coverage_measures_a_suite_that_uses_chronik(project):
    project.write(test_independent=INDEPENDENT_TESTS, test_async=WITH_PYTEST_ASYNCIO + ASYNC_TESTS)
    output = project.pytest("-p", "pytest_asyncio.plugin", under=("-m", "coverage", "run", "--branch"))
    assert "9 passed" in output
    assert "CoverageWarning" not in output
    project.python("-m", "coverage", "report", "--include=test_independent.py", "--fail-under=100")
