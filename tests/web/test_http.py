"""The HTTP API behind the web UI, and its access control. test_page.py tests the web UI in a browser."""

import base64
import http.client
import socket
from contextlib import ExitStack, closing
from urllib.parse import urlsplit

import pytest
from confluent_kafka import Consumer, TopicPartition

import chronik
from chronik import Acl
from chronik.testing import Connection, wait_for
from tests.support.paths import ROOT
from tests.support.tiers import slow
from tests.support.web import WebClient


@pytest.fixture
def cluster():
    with chronik.Cluster(3, http=True) as cluster:
        cluster.create_topic("orders")
        yield cluster


@pytest.fixture
def web(cluster):
    return WebClient(cluster.http_url)


def write(cluster, values, topic="orders"):
    with Connection(cluster.leader(topic).bootstrap_servers, timeout=60) as connection:
        assert connection.produce(topic, values, timeout_ms=60_000).error_code == 0


def test_api_reports_a_stalled_disk():
    with chronik.Cluster(3, http=True, config={"chronik.disk.stall.timeout.ms": 1000}) as cluster:
        cluster.create_topic("orders")
        web, follower = WebClient(cluster.http_url), cluster.followers("orders")[0]
        follower.stall_disk()
        write(cluster, [b"a"])
        wait_for(
            lambda: [node["id"] for node in web.api("cluster")["nodes"] if node["disk_stalled"]] == [follower.id], 30
        )


def test_every_web_ui_file_is_served(web):
    for file in (ROOT / "rust" / "chronik-http" / "page").iterdir():
        assert web.request(f"/{file.name}")[::2] == (200, file.read_text())


@slow("waits for requests without a quorum to time out")
def test_api_reports_a_down_replica_and_still_responds_without_a_quorum(cluster, web):
    write(cluster, [b"a", b"b"])
    first, second = cluster.followers("orders")
    first.kill()
    wait_for(lambda: web.api("cluster")["under_replicated_partitions"] == 1, 30)
    [partition] = web.api("topic", name="orders")["partitions"]
    assert (partition["end_offset"], first.id in partition["in_sync"]) == (2, False)
    assert {replica["node"] for replica in partition["replicas"] if replica["lag"] is None} == {first.id}
    second.kill()
    wait_for(lambda: web.api("cluster")["offline_partitions"] == 1 and web.status("/readyz") == 503, 30)
    assert "majority" in web.request("/readyz")[2]
    assert (web.status("/healthz"), web.status("/metrics"), web.status("/api/records?topic=orders")) == (200, 200, 503)


def test_hibernating_controller_without_a_quorum_is_not_reported_as_controller(cluster, web):
    with Connection(cluster.bootstrap_servers) as connection:
        connection.ask("FindCoordinator", 1, key="billing")
    wait_for(lambda: (now := cluster.stats())["group_sleeps"] - now["group_wakes"] == now["replicas_opened"], 30)
    for node in set(cluster.nodes) - {cluster.controller()}:
        node.kill()
    found = web.api("cluster")
    assert (web.status("/readyz"), found["controller"], found["offline_partitions"]) == (503, None, found["partitions"])
    assert web.api("groups")["note"].startswith("groups may be missing")
    assert web.status("/api/group?name=billing") == 503


def test_a_partition_behind_a_cut_link_is_not_reported_as_offline(cluster, web):
    placement = [{"partition_index": node.id - 1, "broker_ids": [node.id]} for node in cluster.nodes]
    topic = {"name": "single", "num_partitions": -1, "replication_factor": -1, "assignments": placement}
    with Connection(cluster.bootstrap_servers) as connection:
        assert connection.ask("CreateTopics", 4, topics=[topic], timeout_ms=30_000)["topics"][0]["error_code"] == 0
    cluster.cut(1, 3)
    wait_for(lambda: "peer is down" in str(cluster.node(1).logs()), 30)
    wait_for(lambda: web.api("cluster")["offline_partitions"] == 0, 30)


def test_oldest_idle_connection_is_closed_at_the_connection_limit(web):
    with ExitStack() as stack:
        address = ("127.0.0.1", urlsplit(web.url).port)
        first, *_, last = [stack.enter_context(socket.create_connection(address, timeout=30)) for _ in range(64)]
        assert web.status("/healthz") == 200
        assert first.recv(1) == b""
        last.sendall(b"GET /healthz HTTP/1.1\r\n\r\n")
        assert last.recv(12) == b"HTTP/1.1 200"


def test_connection_is_kept_alive_and_every_response_has_the_security_headers(web):
    with closing(http.client.HTTPConnection(urlsplit(web.url).netloc, timeout=60)) as connection:
        connection.connect()
        first_socket = connection.sock
        for method, path, body in [("GET", "/readyz", b"ready\n"), ("HEAD", "/", b""), ("GET", "/healthz", b"alive\n")]:
            connection.request(method, path)
            response = connection.getresponse()
            assert (response.status, response.read(), connection.sock) == (200, body, first_socket)
            assert int(response.headers["Content-Length"]) > 0
            assert response.headers["X-Content-Type-Options"] == "nosniff"
            assert "frame-ancestors 'none'" in response.headers["Content-Security-Policy"]


def test_http_1_0_client_that_closes_its_side_gets_the_response(web):
    with socket.create_connection(("127.0.0.1", urlsplit(web.url).port), timeout=30) as client:
        client.sendall(b"GET /healthz HTTP/1.0\r\n\r\n")
        client.shutdown(socket.SHUT_WR)
        response = b"".join(iter(lambda: client.recv(65536), b""))
    assert response.startswith(b"HTTP/1.0 200")
    assert response.endswith(b"\r\n\r\nalive\n")


def test_address_blocked_for_kafka_clients_is_also_blocked_for_http():
    with chronik.Cluster(1, http=True, config={"max.connections.per.ip.overrides": "127.0.0.1:0"}) as cluster:
        assert WebClient(cluster.http_url).status("/api/topics") == 403


def test_records_are_paginated_and_read_from_a_remote_leader(cluster, web):
    cluster.transfer_leader("orders", 0, 3)
    write(cluster, [b"%d" % number for number in range(120)])
    last, middle = web.api("records", topic="orders"), web.api("records", topic="orders", offset=7)
    assert (last["served_by"], last["offset"], last["next_offset"], middle["next_offset"]) == (3, 70, 120, 57)
    assert [int(base64.b64decode(record["value"]["base64"])) for record in middle["records"]] == list(range(7, 57))
    assert web.api("records", topic="orders", timestamp=1)["offset"] == 0
    assert web.api("records", topic="orders", offset=10**15)["records"] == []
    assert cluster.stats()["fetches_served_as_leader"] == 0, "web UI reads must not count as client fetches"


@slow("writes 50 MB")
def test_record_of_50_mb_is_truncated():
    with chronik.Cluster(1, http=True) as cluster:
        cluster.create_topic("films", config={"max.message.bytes": 60_000_000})
        write(cluster, [bytes(50_000_000)], "films")
        write(cluster, [b"credits"], "films")
        found = WebClient(cluster.http_url).api("records", topic="films")
    [film] = found["records"]
    assert (film["value"]["size"], len(base64.b64decode(film["value"]["base64"]))) == (50_000_000, 64 << 10)
    assert (found["next_offset"], found["note"]) == (1, "reading stopped after 47 MiB, at offset 0")


@pytest.mark.parametrize("protocol", ["classic", "consumer"])
def test_groups_have_members_and_lag(cluster, web, protocol):
    write(cluster, [b"v"] * 10)
    settings = {"group.id": "a b/ü", "group.protocol": protocol, "client.id": "biller", "enable.auto.commit": False}
    consumer = Consumer({"bootstrap.servers": cluster.bootstrap_servers, **settings})
    consumer.subscribe(["orders"])
    wait_for(lambda: consumer.poll(0.05) or consumer.assignment(), 30)
    consumer.commit(offsets=[TopicPartition("orders", 0, 3)], asynchronous=False)
    group, [listed] = web.api("group", name="a b/ü"), web.api("groups", search="B/Ü")["groups"]
    consumer.commit(offsets=[TopicPartition("orders", 0, 12)], asynchronous=False)
    beyond_the_end = web.api("group", name="a b/ü")
    consumer.close()
    assert (beyond_the_end["lag"], beyond_the_end["offsets"][0]["lag"]) == (0, -2)
    assert (listed["type"], listed["members"], listed["lag"]) == (protocol, 1, 7)
    assert group["members"][0]["assignment"] == [{"topic": "orders", "partitions": [0]}]
    assert group["offsets"] == [{"topic": "orders", "partition": 0, "committed": 3, "end_offset": 10, "lag": 7}]


@pytest.mark.parametrize(
    ("api", "version", "fields"),
    [
        ("ShareGroupHeartbeat", 1, {"subscribed_topic_names": ["orders"]}),
        (
            "StreamsGroupHeartbeat",
            0,
            {
                "rebalance_timeout_ms": 60_000,
                "process_id": "p",
                "topology": {"subtopologies": [{"subtopology_id": "0", "source_topics": ["orders"]}]},
                **{f"{kind}_tasks": [] for kind in ("active", "standby", "warmup")},
            },
        ),
    ],
    ids=["share", "streams"],
)
def test_share_and_streams_groups_show_their_members(cluster, web, api, version, fields):
    with Connection(cluster.node(1).pinned_bootstrap_servers) as connection:

        def is_assigned():
            connection.ask("FindCoordinator", 1, key="g")
            if connection.ask(api, version, group_id="g", member_id="m", **fields)["error_code"]:
                return False
            return web.api("group", name="g")["members"][0]["assignment"] == [{"topic": "orders", "partitions": [0]}]

        wait_for(is_assigned, 30)
    assert api.lower().startswith(web.api("group", name="g")["type"])


def test_api_rejects_cross_site_requests_and_is_read_only(web):
    for path in ("/api/topics", "/metrics"):
        assert web.status(path, Sec_Fetch_Site="same-origin") == web.status(path, Host="localhost:1") == 200
        assert web.status(path, Sec_Fetch_Site="cross-site") == web.status(path, Sec_Fetch_Site="same-site") == 403
        assert web.status(path, Origin="http://other.test") == web.status(path, Host="rebound.test:80") == 403
    assert web.status("/", Sec_Fetch_Site="cross-site") == 200
    assert web.request("/api/topic?name=orders", "DELETE", body=bytes(100_000))[0] == 405
    assert web.status("/api/records?topic=new") == web.status("/api/configs?kind=topic&name=new") == 404
    assert [topic["name"] for topic in web.api("topics", internal="true")["topics"]] == ["orders"]


@pytest.mark.parametrize(
    ("sent", "status"),
    [
        (b"\0\0\0\x0a\0\x12\0\0\0\0\0\x01\0\0", 400),
        (b"GET / HTTP/1.1\r\nCookie: " + b"x" * 100_000, 431),
        (b"GET /../Cargo.toml HTTP/1.1\r\n\r\n", 404),
        (b"GET /api/topics?start=-1&search=%ff%zz HTTP/1.1\r\n\r\n", 400),
        (b"GET /api/records?topic=orders&partition=4294967296 HTTP/1.1\r\n\r\n", 404),
        (b"GET /api/topic HTTP/1.1\r\n\r\n", 400),
    ],
    ids=range(6),
)
def test_bad_request_gets_an_error_response_while_another_client_is_idle(web, sent, status):
    address = ("127.0.0.1", urlsplit(web.url).port)
    with socket.create_connection(address), socket.create_connection(address, timeout=30) as client:
        client.sendall(sent)
        response = b"".join(iter(lambda: client.recv(65536), b""))
    assert response.startswith(b"HTTP/1.1 %d" % status)
    assert b'{"error":' in response


def test_http_port_in_use_is_reported_and_is_released_on_stop(cluster):
    port = urlsplit(cluster.http_url).port
    with pytest.raises(chronik.AddressError, match=str(port)):
        chronik.Cluster(1, http=port).start()
    cluster.stop()
    with chronik.Cluster(1, http=port) as other:
        assert WebClient(other.http_url).status("/readyz") == 200


def test_http_uses_the_users_and_acls_of_the_kafka_listener():
    read_acl = Acl("alice", "read", topic="orders")
    acls = [read_acl, Acl("alice", "describe", topic="prices"), Acl("watcher", "describe", cluster=True)]
    users = {"alice": "sec:ret", "watcher": "other"}
    with chronik.Cluster(3, http=True, security="SASL_SSL", users=users, acls=acls) as cluster:
        for topic in ("orders", "prices", "plans"):
            cluster.create_topic(topic)
            cluster.transfer_leader(topic, 0, 3)
        anonymous = WebClient(cluster.http_url, cluster.client_config("alice", "aiokafka")["ssl_context"])
        alice, watcher = anonymous.with_credentials("alice", "sec:ret"), anonymous.with_credentials("watcher", "other")
        assert [anonymous.status(path) for path in ("/", "/api/cluster", "/metrics", "/readyz")] == [401, 401, 401, 200]
        assert anonymous.with_credentials("alice", "guess").status("/api/cluster") == 401
        assert anonymous.status("/api/cluster", Authorization=f"Bearer {cluster.token('alice')}") == 200
        assert anonymous.status("/api/cluster", Authorization=f"Bearer {cluster.token('alice', -3600)}") == 401

        assert [topic["name"] for topic in alice.api("topics")["topics"]] == ["orders", "prices"]
        assert alice.api("records", topic="orders")["records"] == []
        write(cluster, [b"v"], "prices")
        listed = alice.api("topics", search="prices")["topics"][0]
        assert (listed["records"], listed["bytes"]) == (1, None), "sizes require DESCRIBE on the cluster"
        write(cluster, [b"v"])
        assert len(alice.api("scan", topic="orders", search="v")["records"]) == 1
        forbidden_paths = [
            "records?topic=prices",
            "scan?topic=prices",
            "scan?topic=prices&search=v",
            "scan?topic=plans",
            "topic?name=plans",
            "topic?name=none",
            "quotas",
            "configs?kind=broker&name=2",
        ]
        assert {alice.status(f"/api/{path}") for path in forbidden_paths} == {alice.status("/metrics")} == {403}
        assert watcher.scrape().sum("chronik_ready") == 3
        assert "plans" not in watcher.request("/metrics")[2]

        cluster.remove_acls([read_acl])
        assert alice.status("/api/records?topic=orders") == alice.status("/api/scan?topic=orders") == 403
        cluster.set_password("alice", "new")
        assert alice.status("/api/cluster") == 401


def test_client_certificate_identifies_the_user_and_secret_configs_are_hidden():
    acls = [Acl("alice", "describe_configs", cluster=True)]
    with chronik.Cluster(1, http=True, security="SSL", acls=acls) as cluster:
        alice, bob = (
            WebClient(cluster.http_url, cluster.client_config(user, "aiokafka")["ssl_context"])
            for user in ("alice", "bob")
        )
        assert bob.status("/api/configs?kind=broker&name=1") == 403
        configs = alice.api("configs", kind="broker", name=1)["configs"]
    [key] = [config for config in configs if config["name"] == "ssl.keystore.key"]
    assert (key["value"], key["source"]) == (None, "STATIC_BROKER_CONFIG")
    assert "PRIVATE KEY" not in str(configs)
