"""The internal client behind methods such as `Cluster.produce` uses no socket and is exempt from client faults."""

import json
import socket

import pytest

import chronik
from chronik._cluster.base import runtime_of
from chronik._cluster.timeline import events_of
from chronik.testing import Connection
from tests.support.interpreter import run_python
from tests.support.platforms import needs_fork


def call_every_method(cluster: chronik.Cluster) -> None:
    cluster.produce("orders", "a")
    cluster.produce_many("orders", ["b"])
    assert cluster.wait_for_records("orders", 2) == cluster.records("orders")
    assert (cluster.topics(), cluster.end_offsets("orders")) == (["orders"], {0: 2})
    assert cluster.records("absent", missing_ok=True) == []
    for call in (cluster.committed, cluster.lag):
        with pytest.raises(chronik.NotFoundError):
            call("billing")
    for wait in (cluster.wait_for_group, cluster.wait_for_members):
        with pytest.raises(TimeoutError, match="group 'billing'"):
            wait("billing", timeout=0)


def test_internal_requests_are_not_intercepted(chronik_cluster):
    apis = ["Produce", "Fetch", "Metadata", "ListOffsets", "OffsetFetch", "FindCoordinator", "DescribeGroups"]
    interceptions = [chronik_cluster.intercept(api=api, error="UNKNOWN_SERVER_ERROR") for api in apis]
    call_every_method(chronik_cluster)
    assert [interception.count for interception in interceptions] == [0] * len(apis)
    with Connection(chronik_cluster.leader("orders").bootstrap_servers) as client:
        assert client.produce("orders", [b"c"]).error_code == -1


@pytest.mark.chronik(nodes=1, security="SASL_SSL", users={"alice": "secret"}, acls=[])
def test_internal_requests_need_no_socket_certificate_or_acl(chronik_cluster, monkeypatch):
    chronik_cluster.use_certificate("expired")
    monkeypatch.setattr(socket, "socket", None)
    call_every_method(chronik_cluster)


def test_internal_requests_are_not_throttled(chronik_cluster):
    with Connection(chronik_cluster.bootstrap_servers) as client:
        entry = {"entity": [{"entity_type": "client-id"}], "ops": [{"key": "consumer_byte_rate", "value": 1.0}]}
        assert client.ask("AlterClientQuotas", 0, entries=[entry])["entries"][0]["error_code"] == 0
    chronik_cluster.produce("orders", bytes(10_000))
    brokers = runtime_of(chronik_cluster).connect(30)
    leader = brokers.partitions("orders")[0]["leader_id"]
    topics = [{"topic": "orders", "partitions": [{"partition_max_bytes": 1 << 20}]}]
    assert brokers.request(leader, "Fetch", topics=topics)["throttle_time_ms"] == 0


def test_timeline_shows_only_the_successful_writes_of_the_internal_client(chronik_cluster):
    fetches = chronik_cluster.stats()["fetches_served_as_leader"]
    call_every_method(chronik_cluster)
    with pytest.raises(chronik.KafkaError):
        chronik_cluster.produce("orders", bytes(2 << 20))
    events = map(json.loads, events_of(chronik_cluster).lines.splitlines())
    requests = [(event["api"], event["client"], event.get("error")) for event in events if event["kind"] == "request"]
    assert requests == [("Produce", "cluster", None)] * 2
    assert chronik_cluster.stats()["fetches_served_as_leader"] == fetches


def test_internal_requests_fail_immediately_when_all_nodes_are_frozen(chronik_cluster):
    for node in chronik_cluster.nodes:
        node.freeze()
    with pytest.raises(chronik.ClusterStateError, match="thaw"):
        chronik_cluster.topics()


@needs_fork
def test_the_child_of_a_fork_uses_sockets_and_its_own_producer_id():
    done = run_python(
        """
        import os, warnings
        warnings.simplefilter("ignore", DeprecationWarning)
        import chronik

        with chronik.Cluster(1, security="SASL_PLAINTEXT") as cluster:
            cluster.produce("orders", "before")
            if os.fork() == 0:
                cluster.produce("orders", "child")
                os._exit(len(cluster.records("orders")))
            assert os.waitstatus_to_exitcode(os.wait()[1]) == 2
            cluster.produce("orders", "parent")
            print(*(record.text for record in cluster.records("orders")))
        """
    )
    assert done.stdout == "before child parent\n", done.stderr
