"""The plugin warns about tests that check the wrong cluster, lose options or inject a fault that never fires."""

import re

import pytest

from tests.support.tiers import slow

APPLICATION = """
import functools, os
import pytest
from confluent_kafka import Consumer
from chronik.testing import Connection

def send(address, topic):
    with Connection(address, client_id="shop") as connection:
        assert connection.produce(topic, [b"dead letter"]).error_code == 0

@functools.cache
def consumer():
    running = Consumer({"bootstrap.servers": os.environ["BROKERS"], "group.id": "billing", "client.id": "worker"})
    running.subscribe(["orders"])
    return running
"""


def run(pytester: pytest.Pytester, tests: str, *arguments: str) -> dict[str, str]:
    """Runs the tests with the warnings as errors, and returns the report of each test that did not pass."""
    pytester.makepyfile(APPLICATION + tests)
    pytester.makeini("[pytest]\nfilterwarnings = error:possible false pass:chronik.ChronikWarning")
    result = pytester.runpytest_subprocess("--tb=short", "-rN", "-p", "no:randomly", *arguments)
    assert result.parseoutcomes().get("passed"), result.stdout.str()
    parts = re.split(r"^_+ (?:ERROR at \w+ of )?(\S+) _+$", result.stdout.str(), flags=re.MULTILINE)
    return dict(zip(parts[1::2], parts[2::2], strict=True))


CACHED = """
pytestmark = pytest.mark.chronik(nodes=1, env="BROKERS", topics=["orders"])
address = functools.cache(lambda: os.environ["BROKERS"])

def test_first(chronik_cluster):
    send(address(), "orders")
    assert chronik_cluster.stats()["records_appended"] == 1

def test_reuse_hides_earlier_counters_and_logs(chronik_cluster):
    assert chronik_cluster.bootstrap_servers == address()
    assert chronik_cluster.stats()["records_appended"] == 0
    assert [line for line in chronik_cluster.logs()[1] if line.at_ms < BEGAN[0]] == []

@pytest.mark.chronik(name="other", inherit=True)
def test_cached_address(chronik_cluster):
    send(address(), "orders")
    assert chronik_cluster.records("orders") == []

def test_a_cluster_with_stray_records_is_not_reused(chronik_cluster):
    assert chronik_cluster.records("orders") == []
    consumer()
    chronik_cluster.wait_for(lambda: consumer().poll(0.01) or consumer().assignment(), 60)

def test_cached_consumer(chronik_cluster):
    chronik_cluster.produce("orders", "not JSON")

def test_quarantined_cluster_in_the_report(chronik_cluster):
    send(address(), "orders")
    assert chronik_cluster.records("orders")

def test_own_client(chronik_cluster):
    send(os.environ["BROKERS"], "orders")

def test_unfired_fault(chronik_cluster):
    chronik_cluster.intercept(api="Produce", error="NOT_ENOUGH_REPLICAS")
    consumer().close()

BEGAN = []

@pytest.fixture(autouse=True)
def remember_the_first_log_line(chronik_cluster):
    yield
    BEGAN.append(chronik_cluster.logs()[1][0].at_ms + 1)
"""


def test_clients_of_an_earlier_cluster_are_reported(pytester: pytest.Pytester):
    reports = run(pytester, CACHED)
    assert list(reports) == [
        "test_cached_address",
        "test_cached_consumer",
        "test_quarantined_cluster_in_the_report",
        "test_unfired_fault",
    ]
    writes = r"client 'shop' wrote to topic 'orders' of the cluster that \S+::test_reuse_hides\w+ left behind"
    assert re.search(f"ChronikWarning: possible false pass: {writes}", reports["test_cached_address"])
    assert "client 'worker' of group 'billing' reads topic 'orders'" in reports["test_cached_consumer"]
    assert re.search(f"{writes}.*\norders: 2 records", reports["test_quarantined_cluster_in_the_report"])
    assert "a fault never fired" in reports["test_unfired_fault"]


SESSION = """
def test_wrong_cluster(chronik_cluster):
    send(os.environ["BROKERS"], "orders")
    assert chronik_cluster.records("orders") == []

def test_both_on_purpose(chronik_cluster, chronik_session_cluster):
    send(os.environ["BROKERS"], "orders")

@pytest.mark.chronik(env="BROKERS", nodes=1)
def test_redirected(chronik_cluster):
    send(os.environ["BROKERS"], "orders")

def test_no_fixture():
    send(os.environ["BROKERS"], "orders")

def test_heartbeats_in_the_background(chronik_cluster):
    send(os.environ["BROKERS"], "heartbeats")
    assert chronik_cluster.records("orders") == []

def test_same_topic_in_the_background(chronik_cluster):
    send(os.environ["BROKERS"], "orders")
    chronik_cluster.produce("orders", "own")
    assert len(chronik_cluster.records("orders")) == 1

@pytest.fixture
def subscribed():
    from chronik.testing import wait_for
    wait_for(lambda: consumer().poll(0.01) is None and consumer().assignment(), 60)

def test_wrong_reader(subscribed, chronik_cluster):
    chronik_cluster.produce("orders", "not JSON")
    assert chronik_cluster.records("dlq", missing_ok=True) == []

def test_reader_in_the_background(subscribed, chronik_cluster):
    chronik_cluster.produce("orders", "own")
    assert len(chronik_cluster.records("orders")) == 1
    assert chronik_cluster.records("dlq", missing_ok=True) == []

def test_only_writes(subscribed, chronik_cluster):
    assert chronik_cluster.produce("orders", "own").offset == 0

def test_close():
    consumer().close()
"""
SESSION_FLAGS = (
    "--chronik-env=BROKERS",
    "--chronik-listen=auto",
    "--chronik-topic=orders",
    "--chronik-topic=heartbeats",
)


@pytest.mark.parametrize(
    "arguments", [(), pytest.param(("-n", "1"), marks=slow("starts pytest-xdist workers"))], ids=["alone", "xdist"]
)
def test_clients_of_the_session_cluster_are_reported_only_with_a_topic_in_common(pytester: pytest.Pytester, arguments):
    reports = run(pytester, SESSION, *SESSION_FLAGS, *arguments)
    assert list(reports) == ["test_wrong_cluster", "test_wrong_reader"]
    assert "client 'shop' wrote to topic 'orders' of the session cluster" in reports["test_wrong_cluster"]
    assert "value=b'dead letter'" in reports["test_wrong_cluster"]
    assert "group 'billing' reads topic 'orders' of the session cluster" in reports["test_wrong_reader"]


MARKERS = """
pytestmark = pytest.mark.chronik(nodes=1, topics=["orders"], env="BROKERS")

def state(cluster):
    assert os.environ["BROKERS"] == cluster.bootstrap_servers
    return len(cluster.nodes), cluster.topics()

@pytest.mark.chronik(name="own")
def test_dropped(chronik_cluster):
    pass

@pytest.mark.chronik(nodes=2, topics=[])
def test_all_overridden(chronik_cluster):
    assert state(chronik_cluster) == (2, [])

@pytest.mark.chronik(inherit=False)
def test_not_inherited(chronik_cluster):
    assert state(chronik_cluster) == (3, [])

@pytest.mark.chronik(nodes=2)
class TestClass:
    @pytest.mark.chronik(name="own", inherit=True)
    def test_inherited(self, chronik_cluster):
        assert state(chronik_cluster) == (2, ["orders"])

@pytest.mark.chronik(inherit="yes")
def test_invalid(chronik_cluster):
    pass

def test_session_ignores_nodes(chronik_scoped_cluster):
    pass

@pytest.mark.chronik(nodes=3, name="own", inherit=True)
def test_session_has_these_nodes(chronik_scoped_cluster):
    pass

@pytest.mark.chronik(allow_errors=["disk"], nodes=1, topics=[])
class TestHarmless:
    @pytest.mark.chronik(nodes=1, topics=[])
    def test_stricter(self, chronik_cluster):
        pass

@pytest.mark.chronik(topics={"bills": {"partitions": 2, "config": {"cleanup.policy": "compact"}}}, inherit=False)
def test_new_topic(chronik_session_cluster):
    pass

@pytest.mark.chronik(topics={"bills": {"partitions": 3, "config": {"retention.ms": 5}}}, inherit=False)
def test_existing_topic(chronik_session_cluster):
    pass
"""


def test_options_of_markers_are_inherited_or_reported(pytester: pytest.Pytester):
    reports = run(pytester, MARKERS)
    expected = {
        "test_dropped": "drops nodes, topics of an outer marker; add inherit=True",
        "test_invalid": "inherit='yes') must be True or False",
        "test_session_ignores_nodes": "sets nodes for chronik_cluster, which the test does not use",
        "test_existing_topic": "without the marker's retention.ms=5, 3 partitions",
    }
    assert list(reports) == list(expected)
    assert [name for name, text in expected.items() if text not in reports[name]] == []


OUTRANKED = """
@pytest.mark.chronik(nodes=2, topics=["orders"])
class Base:
    def test_nodes(self, chronik_cluster):
        assert (len(chronik_cluster.nodes), chronik_cluster.topics()) == (self.nodes, ["orders"])

@pytest.mark.chronik(nodes=1, inherit=True)
class TestInherits(Base):
    nodes = 1

@pytest.mark.chronik(nodes=1)
class TestLoses(Base):
    nodes = 2

@pytest.mark.chronik(nodes=2, topics=["orders"])
@pytest.mark.parametrize("nodes", [
    pytest.param(1, marks=pytest.mark.chronik(nodes=1, inherit=True)),
    pytest.param(2, marks=pytest.mark.chronik(nodes=1)),
])
def test_parameter(chronik_cluster, nodes):
    assert (len(chronik_cluster.nodes), chronik_cluster.topics()) == (nodes, ["orders"])
"""


def test_the_marker_of_a_subclass_or_a_parameter_applies_or_warns(pytester):
    reports = run(pytester, OUTRANKED)
    assert list(reports) == ["TestLoses.test_nodes", "test_parameter[2]"]
    assert all("sets nodes without effect" in report for report in reports.values())
