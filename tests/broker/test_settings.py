"""Broker settings that affect clients: listeners, connection limits, size limits and the log cleaner's interval."""

import socket
from pathlib import Path

import pytest
from kafka import KafkaConsumer, KafkaProducer

import chronik
from chronik.errors import ChronikError
from chronik.testing import Connection, fetch_at, wait_for
from tests.support.ports import free_ports
from tests.support.servers import free_node_ports, server_cluster

# An ApiVersions v0 request, including its length prefix.
API_VERSIONS_REQUEST = b"\0\0\0\x0a" + b"\0\x12" + b"\0\0" + b"\0\0\0\x07" + b"\xff\xff"


def connect(cluster: chronik.Cluster) -> socket.socket:
    host, port = cluster.node(1).bootstrap_servers.split(":")
    return socket.create_connection((host, int(port)), timeout=5)


def is_served(client: socket.socket) -> bool:
    """Whether the broker responds to a request instead of closing the connection."""
    try:
        client.sendall(API_VERSIONS_REQUEST)
        return client.recv(8) != b""
    except ConnectionError:
        return False


def find_consecutive_ports() -> int:
    """Returns the first of two consecutive free ports."""
    first, second = free_ports(2)
    while second != first + 1:
        first, second = second, free_ports(1)[0]
    return first


def test_metadata_advertises_the_listener_that_the_client_connected_to():
    port = find_consecutive_ports()
    listeners = {"listeners": f"APP://127.0.0.1:{port}", "advertised.listeners": f"APP://localhost:{port}"}
    with chronik.Cluster(2, config=listeners) as cluster:
        cluster.create_topic("orders", partitions=4)
        with Connection(f"127.0.0.1:{port + 1}") as connection:
            advertised = {(broker.host, broker.port) for broker in connection.metadata().brokers}
        assert advertised == {("localhost", port), ("localhost", port + 1)}
        with Connection(cluster.node(1).bootstrap_servers) as connection:
            advertised = {f"{broker.host}:{broker.port}" for broker in connection.metadata().brokers}
        assert advertised == {node.bootstrap_servers for node in cluster.nodes}
        cluster.node(2).kill()
        cluster.node(2).restart()
        with KafkaProducer(bootstrap_servers=f"localhost:{port}") as producer:
            for partition in range(4):
                producer.send("orders", b"%d" % partition, partition=partition).get(timeout=20)
        consumer = KafkaConsumer(
            "orders", bootstrap_servers=f"localhost:{port}", auto_offset_reset="earliest", consumer_timeout_ms=20_000
        )
        assert {next(consumer).value for _ in range(4)} == {b"0", b"1", b"2", b"3"}
        consumer.close()


def test_servers_may_list_their_listeners_in_different_orders(tmp_path: Path):
    ports = free_node_ports("kafka", "host", "raft")

    def config(id: int) -> dict[str, object]:
        listeners = [f"NETWORK://127.0.0.1:{ports[id]['kafka']}", f"HOST://127.0.0.1:{ports[id]['host']}"]
        return {"config": {"listeners": ",".join(reversed(listeners) if id == 2 else listeners)}}

    with server_cluster(tmp_path, config, ports=ports):
        for name in ("kafka", "host"):
            group = {own[name] for own in ports.values()}
            for port in group:
                wait_for(lambda port=port, group=group: advertised_ports(port) == group, 30)


def advertised_ports(port: int) -> set[int]:
    try:
        with Connection(f"127.0.0.1:{port}", timeout=5) as connection:
            return {broker.port for broker in connection.metadata().brokers}
    except ChronikError:
        return set()


@pytest.mark.parametrize(
    ("config", "expected"),
    [
        ({"listeners": "kafka:9092"}, "expected NAME://host:port"),
        ({"listeners": "A://127.0.0.1:0", "listener.security.protocol.map": "A:TLS"}, "unknown security protocol"),
        ({"listeners": "A://127.0.0.1:0", "advertised.listeners": "B://x:1"}, "B is not defined in listeners"),
        ({"listeners": "A://127.0.0.1"}, "has no port"),
        ({"listeners": "A://127.0.0.1:0", "advertised.listeners": "A://0.0.0.0:1"}, "not a routable address"),
        ({"listeners": "A://127.0.0.1:29092,B://127.0.0.1:29093"}, "choose ports that are further apart"),
    ],
)
def test_invalid_listener_config_is_rejected_with_a_reason(config, expected):
    with pytest.raises(ChronikError, match=expected):
        chronik.Cluster(2, config=config).start()


def test_max_connections_per_ip_is_enforced():
    with chronik.Cluster(1, config={"max.connections.per.ip": 2}) as cluster:
        clients = [connect(cluster) for _ in range(2)]
        assert all(map(is_served, clients))
        with connect(cluster) as third:
            assert not is_served(third)
        clients.pop().close()
        cluster.wait_for(lambda: cluster.stats()["connections_open"] == 1)
        with connect(cluster) as next_client:
            assert is_served(next_client)
        clients.pop().close()


def test_client_waits_when_max_connections_is_reached():
    with chronik.Cluster(1, config={"max.connections": 1}) as cluster:
        first, second = connect(cluster), connect(cluster)
        assert is_served(first)
        second.settimeout(0.3)
        with pytest.raises(TimeoutError):
            is_served(second)
        first.close()
        second.settimeout(10)
        assert second.recv(8)
        second.close()


def test_idle_connection_is_closed_after_connections_max_idle_ms():
    with chronik.Cluster(1, config={"connections.max.idle.ms": 300}) as cluster, connect(cluster) as client:
        assert is_served(client)
        # The default is ten minutes, so without the setting `recv` would raise TimeoutError.
        client.settimeout(60)
        while client.recv(1_000):
            pass


def test_request_above_socket_request_max_bytes_closes_the_connection():
    with chronik.Cluster(1, config={"socket.request.max.bytes": 1_000}) as cluster:
        with connect(cluster) as client:
            assert is_served(client)
        with connect(cluster) as client:
            client.sendall((1_001).to_bytes(4, "big"))
            assert client.recv(1) == b""


def test_fetch_response_is_limited_by_broker_fetch_max_bytes():
    with chronik.Cluster(1, config={"fetch.max.bytes": 2_000}) as cluster:
        cluster.create_topic("t")
        with Connection(cluster.bootstrap_servers) as connection:
            for _ in range(10):
                connection.produce("t", [b"x" * 500])
            assert 0 < len(connection.fetch("t", 0).data) <= 2_000


def test_short_log_cleaner_backoff_starts_compaction_promptly():
    topic = {"cleanup.policy": "compact", "min.cleanable.dirty.ratio": 0.01, "internal.segment.bytes": 1_000}
    with chronik.Cluster(1, config={"log.cleaner.backoff.ms": 100}) as cluster:
        cluster.create_topic("t", config=topic)
        with KafkaProducer(bootstrap_servers=cluster.bootstrap_servers, linger_ms=0) as producer:
            for number in range(60):
                producer.send("t", b"%d" % number + b"x" * 100, key=b"k").get(timeout=20)
        cluster.wait_for(lambda: fetch_at(cluster.node(1), "t").records[0].offset > 20, timeout=20)
