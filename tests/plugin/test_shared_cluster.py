"""pytest-xdist workers have faults, schemas and failure reports on the cluster that they share."""

import contextlib
import json

import pytest
from kafka import KafkaProducer

import chronik
from chronik._cluster.base import runtime_of
from chronik._cluster.members import client_requests
from chronik._cluster.timeline import events_of
from chronik._control.engine import EngineCalls
from chronik._control.server import ControlServer
from chronik._plugin.shared import SharedCluster
from chronik.testing import Connection
from tests.support.control import Control
from tests.support.tiers import slow


@pytest.fixture
def url(chronik_cluster):
    with contextlib.closing(ControlServer(EngineCalls(chronik_cluster).dispatch)) as server:
        yield server.url


@pytest.fixture
def shared(url):
    """The cluster as a worker sees it, but in this process."""
    return SharedCluster(url)


@pytest.mark.chronik(topics=["orders"])
def test_faults_take_effect_and_do_not_apply_to_the_clusters_own_methods(chronik_cluster, shared):
    # Only `chronik_cluster` subtracts the counts of the earlier tests that have used this cluster.
    appended = shared.stats()["records_appended"]
    leader = shared.leader("orders")
    leader.kill()
    assert not chronik_cluster.node(leader.id).is_running
    shared.heal()
    with KafkaProducer(bootstrap_servers=shared.bootstrap_servers, client_id="shop") as producer:
        with shared.intercept(api="Produce", error="NOT_ENOUGH_REPLICAS") as rejected:
            sent = producer.send("orders", b"\xff")
            rejected.wait(timeout=60)
            assert shared.records("orders") == []
        sent.get(timeout=60)
    assert (rejected.is_active, rejected.requests[0].client_id) == (False, "shop")
    with shared.unreachable() as outage:
        assert shared.wait_for_records("orders", where=lambda record: record.value == b"\xff")
        assert outage.count == 0
    assert shared.stats()["records_appended"] - appended == chronik_cluster.stats()["records_appended"]


def test_the_next_test_sees_a_node_that_another_worker_has_added(url, shared):
    added = SharedCluster(url).add_node()
    runtime_of(shared).begin_timeline()
    assert shared.nodes[-1].id == added.id


def test_errors_keep_their_types(shared):
    with pytest.raises(chronik.NotFoundError, match="orders"):
        shared.leader("orders")
    with pytest.raises(chronik.KafkaError) as caught:
        shared.create_topic("orders", replication_factor=9)
    assert caught.value.code == 38
    with pytest.raises(TypeError):
        shared.add_node(rack=object())
    with pytest.raises(chronik.ClusterTimeoutError, match="does not exist"):
        shared.wait_for_records("orders", timeout=0.01)


def test_the_server_itself_rejects_the_methods_that_end_the_shared_state(chronik_cluster, url):
    assert [Control(url).post(f"engine/{name}")[0] for name in ("stop", "start", "__class__")] == [404] * 3
    assert chronik_cluster.topics() == []


@pytest.mark.chronik(topics=["orders"])
def test_a_workers_timeline_begins_with_its_test_and_leaves_the_others_complete(chronik_cluster, shared):
    def events(cluster, kind):
        return [event for line in events_of(cluster).lines.splitlines() if (event := json.loads(line))["kind"] == kind]

    old_leader = shared.leader("orders")
    shared.produce("orders", "earlier test")
    old_leader.kill()
    new_leader = shared.leader("orders")
    runtime_of(shared).begin_timeline()
    with Connection(new_leader.bootstrap_servers) as connection:
        connection.metadata()
    assert "Produce" in {event["api"] for event in events(chronik_cluster, "request")}
    assert {event["api"] for event in client_requests(shared)} & {"Produce", "Metadata"} == {"Metadata"}
    assert [event["node"] for event in events(shared, "node") if event["state"] != "running"] == [old_leader.id]
    assert {event["node"] for event in events(shared, "leader") if event["topic"] == "orders"} == {new_leader.id}


@slow("starts pytest-xdist workers")
def test_a_worker_has_schemas_faults_and_a_failure_report(pytester):
    pytester.makepyfile(
        """
import asyncio, os
from chronik.testing import Connection

def test_schema(chronik_session_cluster, chronik_topic):
    chronik_session_cluster.produce(chronik_topic, 7, schema={"type": "int"})
    assert [record.decode() for record in chronik_session_cluster.records(chronik_topic)] == [7]

def test_async_scope(chronik_session_cluster, chronik_topic):
    chronik_session_cluster.produce(chronik_topic, "earlier")
    with chronik_session_cluster.scope() as scoped:
        fault = scoped.intercept(topic=chronik_topic, error="NOT_LEADER_OR_FOLLOWER")
        asyncio.run(scoped.as_async().produce(chronik_topic, "own"))
        assert [record.text for record in asyncio.run(scoped.as_async().wait_for_records(chronik_topic))] == ["own"]
        assert fault.count == 0
    assert not fault.is_active

def test_failure(chronik_session_cluster):
    chronik_session_cluster.produce("orders", "evidence")
    with chronik_session_cluster.intercept(api="Metadata", topic="orders", error="LEADER_NOT_AVAILABLE"):
        with Connection(os.environ["SERVERS"]) as connection:
            connection.metadata(["orders"])
    assert False
"""
    )
    result = pytester.runpytest_subprocess("--chronik-env=SERVERS", "--chronik-schema-registry=auto", "-n", "2")
    result.assert_outcomes(passed=2, failed=1)
    result.stdout.fnmatch_lines(["orders: 1 record", "*value=b'evidence'", "1 x Metadata LEADER_NOT_AVAILABLE*"])
    result.stdout.fnmatch_lines(["*- chronik timeline -*", "file://*test_failure*.html", "*, shared by the *"])
