"""The report of a failed test shows the data first, is bounded in size, and never aborts the pytest run."""

import re
from types import SimpleNamespace

import pytest

import chronik
from chronik._cluster.base import runtime_of
from chronik._cluster.timeline import events_of
from chronik._plugin import data_report
from chronik._plugin.data_report import DataReport
from chronik._plugin.report import ClusterWatch
from chronik.testing import Connection

FAILING = r"""
import socket
from chronik._cluster.base import runtime_of
from chronik.testing import Connection

def test_data(chronik_cluster):
    chronik_cluster.create_topic("bills")
    chronik_cluster.produce_many("orders", range(7))
    chronik_cluster.produce("orders.dlq", "bad\n\x1b[2J", key="alice")
    chronik_cluster.intercept(api="Produce", error="NOT_ENOUGH_REPLICAS", probability=1.0, seed=42)
    with Connection(chronik_cluster.leader("bills").bootstrap_servers, client_id="app") as client:
        client.produce("bills", [b"a"])
        client.produce("bills", [b"b"])
    topics = [{"name": "orders", "partitions": [{"committed_offset": 4}]}]
    def is_committed():
        found = runtime_of(chronik_cluster).connect(30).request_any("FindCoordinator", key="billing")
        if found["error_code"]:
            return False
        with Connection(f"{found['host']}:{found['port']}") as client:
            response = client.ask("OffsetCommit", 5, group_id="billing", topics=topics)
        return response["topics"][0]["partitions"][0]["error_code"] == 0
    chronik_cluster.wait_for(is_committed, 30)
    assert False

def test_broken_report(chronik_cluster, monkeypatch):
    import pytest
    monkeypatch.setattr("chronik._plugin.data_report.DataReport.topics", lambda self: 1 / 0)
    monkeypatch.setattr("chronik._plugin.report.describe_group_members", lambda cluster: pytest.fail("blocked"))
    monkeypatch.setattr("chronik._plugin.timelines.Timelines.report", lambda *arguments: {}["timeline"])
    assert False

def test_without_sockets(chronik_cluster, monkeypatch):
    monkeypatch.setattr(socket, "socket", None)
    chronik_cluster.produce("offline", "v")
    assert False

def test_the_run_continues():
    pass
"""


def test_a_report_starts_with_the_data_and_survives_its_own_errors(pytester: pytest.Pytester):
    pytester.makepyfile(FAILING)
    result = pytester.runpytest_subprocess("-p", "no:randomly")
    result.assert_outcomes(failed=3, passed=1)
    result.stdout.fnmatch_lines(
        [
            "*- chronik topics -*",
            "bills: 0 records",
            "orders: 7 records; the last 5:",
            "  partition 0 offset 2: value=b'2'",
            "  partition 0 offset 6: value=b'6'",
            "orders.dlq: 1 record",
            r"  partition 0 offset 0: key=b'alice' value=b'bad\n\x1b?2J'",
            "*- chronik consumer groups -*",
            "billing: Empty, 0 members, lag 3",
            "  orders/0: committed 4, end 7, lag 3",
            "*- chronik errors sent to clients -*",
            "2 x Produce NOT_ENOUGH_REPLICAS: client 'app', topic 'bills'",
            "*- chronik interception seeds -*",
            "*seed=42*",
            "*- chronik timeline -*",
            "*- chronik cluster -*",
            "*_ test_broken_report _*",
            "this section could not be written: ZeroDivisionError*",
            "this section could not be written: KeyError*",
            "this section could not be written: Failed: blocked",
            "*_ test_without_sockets _*",
            "offline: 1 record",
        ]
    )


def test_topics_and_values_are_bounded(chronik_cluster: chronik.Cluster, monkeypatch):
    monkeypatch.setattr(data_report, "TOPICS_MAX", 1)
    monkeypatch.setattr(data_report, "COUNTED_OFFSETS_MAX", 20)
    chronik_cluster.produce("earlier")
    runtime_of(chronik_cluster).begin_timeline()
    chronik_cluster.produce_many("large", ["€" * 1000] * 30)

    title, *records, rest = DataReport(chronik_cluster).topics()

    assert (title, len(records), rest) == ("large: about 30 records; the last 5:", 5, "and 1 other topic")
    assert records[-1] == f"  partition 0 offset 29: value={('€' * 1000).encode()[:200]!r}... (3,000 bytes)"


def test_a_dropped_response_is_an_error_but_a_closed_consumer_is_not(chronik_cluster: chronik.Cluster):
    chronik_cluster.create_topic("orders")
    leader = chronik_cluster.leader("orders")
    with Connection(leader.bootstrap_servers, client_id="app") as client:
        topics = [{"topic": "orders", "partitions": [{"partition_max_bytes": 100}]}]
        parked = chronik_cluster.stats()["fetches_parked"]
        client.start("Fetch", 11, max_wait_ms=60_000, min_bytes=1, topics=topics)
        chronik_cluster.wait_for(lambda: chronik_cluster.stats()["fetches_parked"] > parked, 30)
    chronik_cluster.wait_for(lambda: '"closed"' in events_of(chronik_cluster).lines, 30)
    assert DataReport(chronik_cluster).client_errors() == []

    chronik_cluster.intercept(api="Produce", drop_response=True)
    with Connection(leader.bootstrap_servers, client_id="app") as client, pytest.raises(chronik.AddressError):
        client.produce("orders", [b"v"])
    (line,) = DataReport(chronik_cluster).client_errors()
    assert line.startswith("1 x Produce no response (")
    assert line.endswith("client 'app', topic 'orders'")


def test_cluster_with_all_nodes_frozen_is_reported_as_unreadable(chronik_cluster: chronik.Cluster):
    for node in chronik_cluster.nodes:
        node.freeze()
    report = DataReport(chronik_cluster)
    assert [line.partition(":")[0] for line in report.topics() + report.groups()] == ["the topics cannot be read"]


def test_each_error_is_reported_once_unless_the_test_that_caused_it_allows_it(chronik_cluster_factory, monkeypatch):
    cluster = chronik_cluster_factory(1)
    watch, lines, now = ClusterWatch(cluster, []), [], 2**60

    def lines_since(node, since_ms):
        return [line for line in lines if line.at_ms >= since_ms]

    with monkeypatch.context() as patch:
        patch.setattr(runtime_of(cluster), "latest_engine", lambda: SimpleNamespace(node_logs=lines_since))
        watch.begin(["disk"], now)
        watch.begin([], now + 2)
        lines += [chronik.LogLine(now + at, "ERROR", "log", f"disk {at}") for at in (1, 3)]
        lines += [chronik.LogLine(now + 3, "WARN", "log", "slow"), chronik.LogLine(1, "ERROR", "log", "earlier")]
        assert (watch.new_errors(), watch.new_errors()) == (["node 1: ERROR log: disk 3"], [])
        lines.clear()
        assert (watch.new_errors(), watch._seen) == ([], set())


def test_a_report_has_no_empty_logs_and_no_counters(chronik_cluster: chronik.Cluster):
    watch = ClusterWatch(chronik_cluster, [])
    watch.begin([], 2**60)
    assert watch.cluster_sections() == [("chronik cluster", repr(chronik_cluster))]


READABLE = """
import asyncio, chronik, pytest
from chronik.testcontainers import KafkaContainer
ORDER = {"type": "record", "name": "Order", "fields": [{"name": "id", "type": "long"}]}

@pytest.fixture
def kafka():
    with KafkaContainer() as container:
        yield container

@pytest.mark.chronik(nodes=1, schema_registry=True)
def test_two_clusters(chronik_cluster, kafka):
    chronik_cluster.produce("orders", {"id": 40 + 2}, schema=ORDER)
    kafka.cluster.produce("sweets", "marzipan")
    chronik_cluster.wait_for_records("bills", timeout=0)

def test_async(kafka):
    async def wait():
        await kafka.cluster.as_async().wait_for_records("bills", timeout=0)
    asyncio.run(wait())

def test_predicate(kafka):
    kafka.cluster.produce("sweets", "marzipan")
    kafka.cluster.wait_for_records("sweets", where=lambda record: record.json())
"""


def test_a_report_decodes_records_covers_every_cluster_and_hides_own_frames(pytester: pytest.Pytester):
    pytester.makepyfile(READABLE)
    result = pytester.runpytest_subprocess("-p", "no:randomly")
    result.assert_outcomes(failed=3)
    result.stdout.fnmatch_lines(
        [
            '> * chronik_cluster.wait_for_records("bills", timeout=0)',
            "E *ClusterTimeoutError: timed out after 0 s *",
            "*- chronik topics, cluster * -*",
            "  partition 0 offset 0: value={'id': 42}",
            "*- chronik topics, cluster * -*",
            "  partition 0 offset 0: value=b'marzipan'",
            '> * await kafka.cluster.as_async().wait_for_records("bills", timeout=0)',
            "*_ test_predicate _*",
            "> * where=lambda record: record.json())",
        ]
    )
    result.stdout.no_re_match_line(r".*chronik[/\\][\w/\\]+\.py:\d+")
    whole = pytester.runpytest_subprocess("-k", "test_predicate", "--full-trace", "--tb=short")
    whole.stdout.fnmatch_lines(["*record_waits.py:*"])


FAILING_UNDER_FAULTS = """
import asyncio, chronik, pytest

def test_nested(chronik_cluster):
    with chronik_cluster.delay(1, 2, ms=7), chronik_cluster.delay(1, 3, ms=8):
        raise KeyError

def test_caught(chronik_cluster):
    try:
        with chronik_cluster.delay(1, 2, ms=7):
            raise KeyError
    except KeyError:
        assert False

def test_caught_inside(chronik_cluster):
    with chronik_cluster.delay(1, 3, ms=8):
        with pytest.raises(KeyError), chronik_cluster.delay(1, 2, ms=7):
            raise KeyError
        pytest.fail("failed")

def test_scope(chronik_cluster):
    with chronik_cluster.scope() as scoped:
        scoped.delay(1, 2, ms=7)
        raise KeyError

def test_async(chronik_cluster):
    async def fail():
        async with chronik_cluster.as_async().delay(1, 2, ms=7):
            raise KeyError
    try:
        asyncio.run(fail())
    except KeyError as error:
        raise ExceptionGroup("tasks", [error])

def test_own_cluster():
    with chronik.Cluster(2) as cluster, cluster.delay(1, 2, ms=7):
        raise KeyError

def test_interception(chronik_cluster):
    with chronik_cluster.intercept(api="Produce", error="NOT_ENOUGH_REPLICAS"):
        raise KeyError
"""


def test_the_report_names_the_faults_at_the_time_of_the_failure(pytester: pytest.Pytester):
    pytester.makepyfile(FAILING_UNDER_FAULTS)
    result = pytester.runpytest_subprocess()
    result.assert_outcomes(failed=7)
    _, *parts = re.split(r"(?m)^_+ test_(\w+) _+$", result.stdout.str())
    named = {name: re.findall("(?m)^in effect: (.*)", text) for name, text in zip(parts[::2], parts[1::2], strict=True)}
    first, second = "delay of 7 ms between nodes 1 and 2", "delay of 8 ms between nodes 1 and 3"
    (interception,) = named.pop("interception")
    assert re.match("interception of .*Produce", interception)
    assert named == {
        "nested": [first, second],
        "caught": [],
        "caught_inside": [second],
        "scope": [first],
        "async": [first],
        "own_cluster": [first],
    }
