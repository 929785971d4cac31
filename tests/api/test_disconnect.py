"""The faults ``disconnect`` and ``unreachable``, as individual client connections observe them."""

import asyncio
import json
import socket
from contextlib import ExitStack

import pytest

import chronik
from chronik._cluster.timeline import events_of
from chronik._plugin.pool import Pool
from chronik.testing import Connection, encode_batch, wait_for

SECONDS = 60
HOUR_MS = 3_600_000


@pytest.fixture
def cluster():
    with chronik.Cluster(1, topics={"orders": 1}) as cluster:
        yield cluster


def connect(address, client_id):
    """Returns a connection whose client id the broker has seen."""
    with ExitStack() as on_error:
        connection = on_error.enter_context(Connection(address, client_id=client_id, timeout=SECONDS))
        connection.api_versions()
        on_error.pop_all()
    return connection


def assert_closed(connection):
    with pytest.raises(chronik.AddressError) as raised:
        connection.receive(0)
    assert not isinstance(raised.value.__cause__, TimeoutError)


@pytest.mark.parametrize("security", [None, "SASL_SSL"])
def test_idle_parked_and_pipelined_connections_close_on_all_nodes_and_shards(security):
    with chronik.Cluster(2, shards=2, security=security, topics={"orders": 1}) as cluster, ExitStack() as stack:
        leader = cluster.leader("orders")
        addresses = [node.bootstrap_servers for node in cluster.nodes for _ in range(2)]
        addresses += [leader.pinned_bootstrap_servers, leader.bootstrap_servers]
        *idle, parked, pipelined = (stack.enter_context(connect(address, "shop")) for address in addresses)
        other = stack.enter_context(connect(leader.bootstrap_servers, "audit"))
        without_requests = stack.enter_context(socket.create_connection((leader.host, leader.port), timeout=SECONDS))

        topics = [{"topic": "orders", "partitions": [{"partition": 0, "partition_max_bytes": 1000}]}]
        parked.start("Fetch", 11, max_wait_ms=HOUR_MS, min_bytes=1, max_bytes=1000, topics=topics)
        delayed = cluster.intercept(api="Produce", delay=600)
        for value in (b"a", b"b", b"c"):
            pipelined.start_produce("orders", encode_batch([value]))
        delayed.wait(timeout=SECONDS)
        wait_for(lambda: (cluster.stats()["fetches_parked"], cluster.stats()["connections_open"]) == (1, 8), SECONDS)

        assert cluster.disconnect("shop") == 6
        assert cluster.stats()["connections_open"] == 2
        for connection in (*idle, parked, pipelined):
            assert_closed(connection)
        assert other.api_versions()
        assert cluster.records("orders") == []

        assert cluster.disconnect() == 2
        assert_closed(other)
        assert without_requests.recv(1) == b""

        with cluster.unreachable("shop"), pytest.raises(chronik.AddressError):
            connect(leader.bootstrap_servers, "shop")
        connect(leader.bootstrap_servers, "shop").close()


def test_a_frozen_node_loses_its_connections_too(cluster):
    with connect(cluster.bootstrap_servers, "shop") as connection:
        cluster.node(1).freeze()
        assert cluster.disconnect("shop") == 1
        assert_closed(connection)


@pytest.mark.parametrize("client_id", ["shop", None])
def test_an_unreachable_cluster_serves_no_request_until_the_block_ends(cluster, client_id):
    produces = cluster.intercept(api="Produce")
    with connect(cluster.bootstrap_servers, "shop") as old, cluster.unreachable(client_id) as outage:
        assert cluster.stats()["connections_open"] == 0
        assert_closed(old)
        cluster.node(1).kill()
        cluster.node(1).restart()
        with Connection(cluster.bootstrap_servers, client_id="shop") as new:
            new.start_produce("orders", encode_batch([b"rejected"]))
            assert_closed(new)
    assert [(request.api, request.client_id) for request in outage.requests] == [("Produce", "shop")]
    assert (produces.count, cluster.records("orders")) == (0, [])
    connect(cluster.bootstrap_servers, "shop").close()


def test_nested_outages_end_independently(cluster):
    with cluster.unreachable("shop"):
        with cluster.unreachable(), pytest.raises(chronik.AddressError):
            connect(cluster.bootstrap_servers, "audit")
        connect(cluster.bootstrap_servers, "audit").close()
        with pytest.raises(chronik.AddressError):
            connect(cluster.bootstrap_servers, "shop")


def test_a_reset_ends_an_outage(cluster):
    with cluster.unreachable("shop") as outage:
        cluster.reset()
        assert not outage.is_active
        connect(cluster.bootstrap_servers, "shop").close()
        assert outage.count == 0


def test_a_misspelt_client_id_is_an_error(cluster):
    connect(cluster.bootstrap_servers, "billing").close()
    with pytest.raises(chronik.NotFoundError, match=r"client_id='biling' .* did you mean 'billing'\?"):
        cluster.disconnect("biling")
    outage = cluster.unreachable("shop")
    with pytest.raises(chronik.NotFoundError, match=r"had no effect: .* known client ids: 'billing'"), outage:
        pass
    assert not outage.is_active
    # An exception raised inside the block is not masked by the error about the unknown client id.
    with pytest.raises(KeyError), cluster.unreachable("shop"):
        raise KeyError
    cluster.disconnect("billing")
    assert cluster.disconnect("billing") == 0


def test_the_timeline_shows_the_outage_and_the_failed_attempt(cluster):
    with cluster.unreachable("shop"), pytest.raises(chronik.AddressError):
        connect(cluster.bootstrap_servers, "shop")
    with connect(cluster.bootstrap_servers, "other"):
        cluster.disconnect()
    events = [json.loads(line) for line in events_of(cluster).lines.splitlines()]
    faults = sorted((event for event in events if event["kind"] == "fault"), key=lambda event: event["at_us"])
    assert [fault["text"] for fault in faults] == [
        'disconnection of client "shop"',
        'cluster unreachable for client "shop"',
        "disconnection of all clients",
    ]
    assert faults[1]["at_us"] < faults[1]["end_us"] <= faults[2]["at_us"]
    (attempt,) = (event for event in events if event["kind"] == "request" and event["client"] == "shop")
    assert attempt["closed"] == "the test made the cluster unreachable for this client"


@pytest.mark.parametrize(
    ("fault", "is_reused"),
    [
        (lambda cluster: cluster.intercept(error="NETWORK_EXCEPTION"), True),
        # Clients that the following faults disconnected could reconnect during the next test, so the cluster is not
        # reused.
        (lambda cluster: cluster.intercept(drop_response=True), False),
        (lambda cluster: cluster.unreachable(), False),
        (lambda cluster: cluster.disconnect(), False),
    ],
)
def test_the_next_test_gets_a_cluster_without_faults(fault, is_reused):
    pool, options = Pool(), {"nodes": 1}
    first = pool.acquire(options)
    with connect(first.bootstrap_servers, "other"):
        fault(first)
    pool.release(first, options, "first")
    with ExitStack() as stack:
        stack.callback(pool.close)
        second = pool.acquire(options)
        stack.callback(second.stop)
        assert (second is first) == is_reused
        connect(second.bootstrap_servers, "shop").close()
        assert '"fault"' not in events_of(second).lines


def test_the_async_cluster_has_the_same_faults():
    async def main():
        async with chronik.AsyncCluster(1) as cluster:
            with connect(cluster.bootstrap_servers, "shop") as connection:
                assert await cluster.disconnect("shop") == 1
                assert_closed(connection)
            async with await cluster.unreachable("shop") as outage:
                with pytest.raises(chronik.AddressError):
                    connect(cluster.bootstrap_servers, "shop")
                await outage.wait()
            async with await cluster.intercept(client_id="shop", drop_response=True, probability=1, seed=5) as lost:
                with pytest.raises(chronik.AddressError):
                    connect(cluster.bootstrap_servers, "shop")
                with pytest.raises(chronik.ClusterTimeoutError, match="1 matched"):
                    await lost.wait(2, timeout=0)
            assert (lost.seed, lost.requests[0].api) == (5, "ApiVersions")
            with pytest.raises(chronik.NotFoundError, match="did you mean 'shop'"):
                async with await cluster.unreachable("shpo"):
                    pass

    asyncio.run(main())
