"""The Schema Registry of an in-process cluster: its URLs under faults, interceptions, and the timeline."""

import asyncio
import http.client
import json
import select
import socket
from contextlib import suppress
from pathlib import Path
from urllib.parse import urlsplit

import pytest

import chronik
from chronik.testing import Connection, wait_for
from tests.support.group_requests import faults, timeline_events
from tests.support.ports import free_ports, is_listening
from tests.support.tiers import slow
from tests.support.web import WebClient

REGISTRY = "SchemaRegistry"


@pytest.fixture
def cluster():
    with chronik.Cluster(3, schema_registry=True) as cluster:
        yield cluster


def call(target, path, schema=None):
    """Sends a GET, or a POST of a schema, to a cluster or a node. Returns the status and the parsed body."""
    method, body = ("GET", None) if schema is None else ("POST", json.dumps({"schema": json.dumps(schema)}))
    headers = {"Content-Type": "application/json", "User-Agent": "shop/1.0"}
    status, _, text = WebClient(target.schema_registry_url).request(path, method, headers, body)
    return status, json.loads(text)


def call_with_retries(target, path, schema=None):
    """As `call`, but retries after a 5xx response, as clients do. Returns the body."""
    responses = []
    wait_for(lambda: responses.append(call(target, path, schema)) or responses[-1][0] < 500, 60)
    return responses[-1][1]


def register(target, subject, schema="string"):
    return call_with_retries(target, f"/subjects/{subject}/versions", schema)["id"]


def subjects(target):
    return call_with_retries(target, "/subjects")


def port_of(target):
    return urlsplit(target.schema_registry_url).port


def test_registry_is_off_by_default():
    with chronik.Cluster(1) as cluster:
        for use in (
            lambda: cluster.schema_registry_url,
            lambda: cluster.node(1).schema_registry_url,
            cluster.schema_registry_config,
            lambda: cluster.intercept(api=REGISTRY),
        ):
            with pytest.raises(chronik.ClusterStateError, match="create it with schema_registry=True"):
                use()
    with pytest.raises(chronik.InvalidTypeError, match="schema_registry='8081' is not a bool or an int"):
        chronik.Cluster(schema_registry="8081")


def registry_threads():
    threads = set()
    for task in Path("/proc/self/task").iterdir():
        with suppress(OSError):  # the thread has just exited
            if (task / "comm").read_text() == "chronik-schemas\n":
                threads.add(task.name)
    return threads


@pytest.mark.skipif(not Path("/proc/self/task").is_dir(), reason="counts threads and descriptors in /proc")
def test_all_registry_ports_share_one_thread_that_serves_nothing_else():
    others = registry_threads()
    with chronik.Cluster(1, http=True) as cluster:
        assert WebClient(cluster.http_url).status("/healthz") == 200
        assert registry_threads() <= others
    with chronik.Cluster(3, schema_registry=True) as cluster:
        assert subjects(cluster) == subjects(cluster.node(2)) == []
        # A new thread has the name of its parent until it sets its own.
        wait_for(lambda: len(registry_threads() - others) == 1, 60)
    wait_for(lambda: registry_threads() <= others, 60)


def test_fixed_port_is_reported_if_in_use_and_all_ports_are_released_on_stop():
    (port,) = free_ports(1)
    with chronik.Cluster(1, schema_registry=port) as cluster:
        assert cluster.schema_registry_config() == {"url": f"http://127.0.0.1:{port}"}
        ports = [port, port_of(cluster.node(1))]
        assert all(map(is_listening, ports))
        with pytest.raises(chronik.AddressError, match=str(port)):
            chronik.Cluster(1, schema_registry=port).start()
    # Another test may bind a released port for a moment.
    wait_for(lambda: not any(map(is_listening, ports)), 60)


def test_cluster_url_survives_the_loss_of_any_node(cluster):
    register(cluster, "first")
    for node in cluster.nodes:
        with socket.create_connection(("127.0.0.1", port_of(node)), timeout=60) as client:
            client.sendall(b"GET / HTTP/1.1\r\n\r\n")
            with http.client.HTTPResponse(client) as response:
                response.begin()
                assert json.loads(response.read()) == {}
            node.kill()
            assert select.select([client], [], [], 20)[0], "the kill must close the connection"
        with pytest.raises(ConnectionRefusedError):
            call(node, "/subjects")
        register(cluster, f"without-{node.id}")
        node.restart()
        assert f"without-{node.id}" in subjects(node)


def test_frozen_node_responds_only_after_it_is_thawed(cluster):
    register(cluster, "a")
    node = cluster.node(1)
    node.freeze()
    with socket.create_connection(("127.0.0.1", port_of(node)), timeout=60) as client:
        # This route needs no shard, so only the frozen port can hold it up.
        client.sendall(b"GET / HTTP/1.1\r\n\r\n")
        register(cluster, "b")
        assert not select.select([client], [], [], 0)[0]
        node.thaw()
        assert client.recv(12) == b"HTTP/1.1 200"
    assert subjects(node) == ["a", "b"]


@slow("waits for a request to time out")
def test_isolated_node_fails_and_the_cluster_url_avoids_it(cluster):
    register(cluster, "a")
    cluster.isolate(1)
    with cluster.intercept(api=REGISTRY, node=1) as at_isolated_node:
        new_id = register(cluster, "b", "long")
        assert at_isolated_node.count == 0
    assert call(cluster.node(1), f"/schemas/ids/{new_id}")[0] == 500


def test_cluster_url_reports_that_no_node_is_running():
    with chronik.Cluster(1, schema_registry=True) as cluster:
        cluster.node(1).kill()
        status, error = call(cluster, "/subjects")
    assert (status, "no node is running" in error["message"]) == (503, True)


def test_added_node_serves_the_registry_until_it_is_removed(cluster):
    register(cluster, "a")
    node = cluster.add_node()
    assert subjects(node) == ["a"]
    cluster.remove_node(node)
    wait_for(lambda: not is_listening(port_of(node)), 60)


def test_reset_and_snapshots_include_the_schemas_and_keep_the_urls(cluster, tmp_path):
    register(cluster, "a")
    snapshot = cluster.snapshot()
    snapshot.save(tmp_path / "saved.chronik")
    cluster.reset()
    assert [subjects(target) for target in (cluster, *cluster.nodes)] == [[]] * 4
    assert register(cluster, "b", "long") == 1
    cluster.restore(snapshot)
    assert call_with_retries(cluster.node(3), "/schemas/ids/1")["schema"] == '"string"'
    with chronik.Cluster.open(tmp_path / "saved.chronik", schema_registry=True) as opened:
        assert subjects(opened) == subjects(opened.node(2)) == ["a"]


def test_async_cluster_has_the_same_urls():
    async def main():
        async with chronik.AsyncCluster(1, schema_registry=True) as cluster:
            assert await cluster.schema_registry_config() == {"url": cluster.schema_registry_url}
            assert subjects(cluster) == subjects(cluster.nodes[0]) == []

    asyncio.run(main())


def test_interception_rejects_fails_or_drops_requests():
    with chronik.Cluster(1, schema_registry=True) as cluster:
        register(cluster, "first")
        with cluster.intercept(api=REGISTRY, error=50001, times=1) as rejected:
            status, error = call(cluster, "/subjects/rejected/versions", "string")
            assert (status, error["error_code"], rejected.is_active) == (500, 50001, False)
        with cluster.intercept(api=REGISTRY, error=429, after=True):
            assert call(cluster, "/subjects/failed/versions", "string")[0] == 429
        with cluster.intercept(api=REGISTRY, drop_response=True), pytest.raises(ConnectionError):
            call(cluster, "/subjects/dropped/versions", "string")
        with cluster.unreachable(), pytest.raises(ConnectionError):
            call(cluster, "/subjects/unreachable/versions", "string")
        assert subjects(cluster) == ["dropped", "failed", "first"]
        assert "interception of SchemaRegistry requests: 50001, times=1" in faults(cluster)


def test_interception_filters_by_topic_and_node_and_keeps_the_protocols_apart(cluster):
    orders = cluster.intercept(api=REGISTRY, topic="orders", node=2)
    registry, kafka = cluster.intercept(api=REGISTRY), cluster.intercept()
    matching = ["/subjects/orders-key/versions", "/config/:.team:orders-value", "/schemas/ids/1?subject=orders-value"]
    for path in (*matching, "/subjects/bills-value/versions", "/subjects"):
        call(cluster.node(2), path)
    call(cluster.node(1), matching[0])
    assert [(request.api, request.topics, request.node) for request in orders.requests] == [
        (REGISTRY, ["orders"], 2)
    ] * 3
    assert kafka.count == 0
    with Connection(cluster.bootstrap_servers) as connection:
        connection.metadata([])
    assert (registry.count, kafka.count > 0) == (6, True)


def test_invalid_interceptions_are_rejected(cluster):
    for options, message in [
        ({"error": "NOT_COORDINATOR"}, "expected an error code such as 50001"),
        ({"error": 200}, "expected an error code such as 50001"),
        ({"group": "billing"}, "name no group"),
        ({"client_id": "shop"}, "name no client_id"),
    ]:
        with pytest.raises(chronik.InvalidValueError, match=message):
            cluster.intercept(api=REGISTRY, **options)


def test_timeline_shows_requests_with_their_delays_and_errors():
    with chronik.Cluster(1, schema_registry=True) as cluster:
        with cluster.intercept(api=REGISTRY, delay=0.05, times=1):
            call(cluster, "/subjects")
        call(cluster, "/schemas/ids/7")
        requests = [event for event in timeline_events(cluster, "request") if event["api"] == REGISTRY]
    delayed, failed = sorted(requests, key=lambda event: event["at_us"])
    assert (delayed["client"], delayed["node"], delayed["facts"]["route"]) == ("shop", 1, "GET /subjects")
    assert [step["text"] for step in delayed["steps"]] == ["is delayed by the test"]
    assert delayed["end_us"] - delayed["at_us"] >= 50_000
    assert (delayed.get("error"), failed["error"]) == (None, "40403")
