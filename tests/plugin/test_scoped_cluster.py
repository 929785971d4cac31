"""The fixture `chronik_scoped_cluster`, and the failure reports of scopes."""

import pytest

from tests.support.tiers import slow

TESTS = """
import os
import pytest
from confluent_kafka import Consumer, TopicPartition

def test_first(chronik_scoped_cluster):
    assert os.environ["BROKERS"] == chronik_scoped_cluster.bootstrap_servers
    chronik_scoped_cluster.produce_many("orders", ["first-a", "first-b", "first-c"])
    for group, offset in (("billing", 1), ("shipping", 3)):
        consumer = Consumer({"bootstrap.servers": os.environ["BROKERS"], "group.id": group})
        consumer.commit(offsets=[TopicPartition("orders", 0, offset)], asynchronous=False)
        consumer.close()
    chronik_scoped_cluster.nodes[0].kill()

def test_second(chronik_scoped_cluster):
    assert chronik_scoped_cluster.records("orders") == []
    chronik_scoped_cluster.produce("orders", "second")
    assert False

def test_own_scope(chronik_session_cluster):
    with chronik_session_cluster.scope() as scoped:
        scoped.produce("orders", "third")
        assert False

def test_no_scope(chronik_session_cluster):
    assert False
"""


def test_each_test_and_its_report_see_only_its_own_records(pytester: pytest.Pytester):
    pytester.makepyfile(TESTS)
    result = pytester.runpytest_subprocess("--chronik-env=BROKERS", "--tb=short", "-p", "no:randomly")
    result.assert_outcomes(passed=1, failed=3)
    second, _, rest = result.stdout.str().partition("_ test_own_scope _")
    own, _, unscoped = rest.partition("_ test_no_scope _")
    assert "group 'billing' still had lag 2 in 'orders' when the scope began" in second
    assert "group 'shipping' still" not in second
    assert "since the scope began:\norders: 1 record\n  partition 0 offset 3: value=b'second'" in second
    assert "since the scope began:\norders: 1 record\n  partition 0 offset 4: value=b'third'" in own
    assert "orders: 5 records" in unscoped


ORDER = """
import pytest

@pytest.fixture(scope="module")
def seeded(chronik_session_cluster):
    chronik_session_cluster.produce("dlq", "module")

@pytest.fixture(autouse=True)
def automatic(chronik_session_cluster):
    chronik_session_cluster.produce("dlq", "autouse")
    yield
    assert OUTAGES.pop().is_active

@pytest.fixture
def placed_order(chronik_session_cluster):
    chronik_session_cluster.produce("dlq", "argument")

@pytest.fixture
def indirect(chronik_scoped_cluster):
    return chronik_scoped_cluster

OUTAGES = []

def check(scoped):
    OUTAGES.append(scoped.intercept(api="Fetch"))
    assert [record.text for record in scoped.records("dlq")] == ["autouse", "argument"]

@pytest.mark.parametrize("run", [1, 2], scope="module")
def test_direct(placed_order, run, chronik_scoped_cluster, seeded):
    check(chronik_scoped_cluster)

def test_indirect(placed_order, indirect):
    check(indirect)
"""


def test_the_scope_encloses_the_other_function_scoped_fixtures(pytester: pytest.Pytester):
    pytester.makepyfile(ORDER)
    pytester.runpytest_subprocess().assert_outcomes(passed=3)


SHARING = """
def test_it(chronik_scoped_cluster, chronik_topic):
    chronik_scoped_cluster.produce(chronik_topic, "a")
    with chronik_scoped_cluster.scope() as inner:
        assert inner.records(chronik_topic) == []
    assert len(chronik_scoped_cluster.records(chronik_topic)) == 1

def test_shared_topic(chronik_scoped_cluster):
    chronik_scoped_cluster.records("orders")

def test_own_records(chronik_scoped_cluster, worker_id):
    chronik_scoped_cluster.records("orders", where=lambda record: record.key == b"own")
    chronik_scoped_cluster.records(f"orders-{worker_id}")
    chronik_scoped_cluster.produce("new", "a")
    chronik_scoped_cluster.records("new")
"""


@slow("starts pytest-xdist workers")
@pytest.mark.parametrize("listen", ["auto", "off"])
def test_workers_are_warned_only_if_they_read_a_shared_topic(pytester: pytest.Pytester, listen: str):
    pytester.makepyfile(SHARING)
    topics = [f"--chronik-topic={name}" for name in ("orders", "orders-gw0", "orders-gw1")]
    result = pytester.runpytest_subprocess(f"--chronik-listen={listen}", *topics, "-n", "2")
    result.assert_outcomes(passed=3, warnings=int(listen == "auto"))
    assert ("has read topic 'orders' of a cluster that" in result.stdout.str()) == (listen == "auto")
