"""`--control` offers the methods of a cluster over HTTP, and rejects bad requests without changing anything."""

import base64
import json
import re
import socket
import subprocess
import sys
from annotationlib import Format, get_annotations
from concurrent.futures import ThreadPoolExecutor

import pytest
from kafka import KafkaConsumer, KafkaProducer, TopicPartition

import chronik
from chronik._control import limits
from chronik._control.routes import ROUTES
from chronik.testing import Connection, wait_for
from tests.support.cli import CHRONIK, ENVIRONMENT, run_in_background, wait_for_text
from tests.support.control import Control, control_of
from tests.support.ports import is_listening
from tests.support.tiers import slow

CALLER = """
import os, urllib.request
url = os.environ.get("CHRONIK_CONTROL_URL")
print(url and urllib.request.build_opener(urllib.request.ProxyHandler({})).open(url + "/nodes", b"").read().decode())
"""


@pytest.fixture
def cluster():
    with chronik.Cluster(3, topics=["orders"], schema_registry=True) as cluster:
        yield cluster


@pytest.fixture
def control(cluster):
    with control_of(cluster) as control:
        yield control


@pytest.mark.parametrize(("flags", "output"), [(["--control"], '{"result": [1, 2]}'), ([], "None")])
def test_run_gives_its_command_the_url_only_on_request(flags, output):
    command = [*CHRONIK, "run", "--port", "auto,auto", *flags, "--", sys.executable, "-c", CALLER]
    environment = ENVIRONMENT | {"CHRONIK_CONTROL_URL": "inherited"}
    result = subprocess.run(command, env=environment, capture_output=True, text=True, timeout=60, check=False)
    assert (result.returncode, result.stdout.strip()) == (0, output), result.stderr


def test_cluster_start_prints_the_url(tmp_path):
    with run_in_background(["cluster", "start", "--nodes", "1", "--control"], tmp_path / "output"):
        wait_for_text(tmp_path / "output", "Press Ctrl-C")
        url = re.search(r"CHRONIK_CONTROL_URL=(http://127\.0\.0\.1:\d+/\w{32})\s", (tmp_path / "output").read_text())
        assert Control(url[1])("nodes") == [1]


def test_nodes_are_their_ids(cluster, control):
    leader = control("leader", topic="orders")
    assert leader == cluster.leader("orders").id
    crash = control(f"nodes/{leader}/crash", unsynced="torn")
    assert (control(f"nodes/{leader}/is_running"), cluster.node(leader).is_running) == (False, False)
    assert leader in control("followers", topic="orders")
    control("mark", text="<b>crashed</b>")
    assert f"crash of node {leader}" in control("timeline_html")
    control(f"handles/{crash}/remove")
    assert cluster.node(leader).is_running
    assert control("logs")["1"][0].keys() == {"at_ms", "level", "target", "text"}


def test_records_round_trip_as_text_bytes_and_schemas(cluster, control):
    binary = base64.b64encode(b"\xff\x00").decode()
    headers = [{"name": "raw", "value_base64": binary}, {"name": "source", "value": "wéb"}]
    first = control("produce", topic="orders", key_base64=binary, value={"id": 1}, headers=headers, timestamp=5)
    expected = {"topic": "orders", "partition": 0, "offset": 0, "timestamp": 5, "headers": headers}
    assert first == expected | {"key_base64": binary, "value": '{"id":1}'}
    schema = {"type": "record", "name": "Order", "fields": [{"name": "id", "type": "int"}]}
    control("produce", topic="orders", value={"id": 2}, schema=schema)
    control("produce_many", topic="binary", values=["dGVzdA==", None], schema='"bytes"')
    assert [record.decode() for record in cluster.records("binary")] == [b"test", None]
    control("produce_many", topic="orders", values_base64=[binary])
    records = control("wait_for_records", topic="orders", count=3)
    assert (records[0], records[1]["value_decoded"], records[2]["value_base64"]) == (first, {"id": 2}, binary)
    assert cluster.records("orders")[0].key == b"\xff\x00"
    assert control("end_offsets", topic="orders") == {"0": 3}


def test_records_are_read_at_a_chosen_node(cluster, control):
    follower, written = cluster.followers("orders")[0], control("produce", topic="orders", value="a")
    for method in ("records", "wait_for_records"):
        assert control(method, topic="orders", node=follower.id, partition=0) == [written]
    assert control("end_offsets", topic="orders", node=follower.id) == {"0": 1}
    settings = control(f"nodes/{follower.id}/client_config", client="java")
    assert settings["bootstrap.servers"] == follower.pinned_bootstrap_servers
    follower.kill()
    assert control.post("records", json.dumps({"topic": "orders", "node": follower.id}).encode())[0] == 409


def test_produce_many_copies_records_in_the_form_of_results(cluster, control):
    cluster.create_topic("copies", partitions=2)
    original = cluster.produce("orders", b"\xff", key="alice", headers={"trace": b"\xfe"})
    records = [*control("records", topic="orders"), {"value": {"id": 1}, "headers": {"hop": "2"}}]
    control("produce_many", topic="copies", records=records, partition=1)
    assert [(copy.key, copy.value, copy.headers) for copy in cluster.records("copies", partition=1)] == [
        (original.key, original.value, original.headers),
        (None, b'{"id":1}', (("hop", b"2"),)),
    ]
    schema = {"type": "record", "name": "Order", "fields": [{"name": "id", "type": "int"}]}
    (encoded,) = control("produce_many", topic="copies", records=records[1:], schema=schema)
    assert encoded["value_decoded"] == {"id": 1}
    assert control("produce_many", topic="copies", records=[encoded])[0]["value_decoded"] == {"id": 1}
    for bad in ({"records": ["a"]}, {"records": [{"valeu": "a"}]}, {"records": "a"}, {"records": [], "values": []}):
        assert control.post("produce_many", json.dumps({"topic": "copies", **bad}).encode())[0] == 400


def test_committed_offsets_are_nested_by_topic(cluster, control):
    with KafkaConsumer(bootstrap_servers=cluster.bootstrap_servers, group_id="billing") as consumer:
        consumer.assign([TopicPartition("orders", 0)])
        consumer.seek(TopicPartition("orders", 0), 7)
        consumer.commit()
    assert control("committed", group="billing") == {"orders": {"0": 7}}


def test_an_interception_is_read_and_removed_by_its_id(cluster, control):
    handle = control("intercept", api="Produce", error="NOT_ENOUGH_REPLICAS")
    with KafkaProducer(bootstrap_servers=cluster.bootstrap_servers, client_id="shop") as producer:
        sent = producer.send("orders", b"v")
        control(f"handles/{handle}/wait", timeout=60)
        assert control("records", topic="orders") == []
        control(f"handles/{handle}/remove")
        sent.get(timeout=60)
    control(f"handles/{handle}/remove")
    assert control(f"handles/{handle}/is_active") is False
    requests = control(f"handles/{handle}/requests")
    assert (len(requests), requests[0]["client_id"]) == (control(f"handles/{handle}/count"), "shop")


def test_removing_an_outage_that_had_no_effect_is_an_error(control):
    status, content = control.post(f"handles/{control('unreachable', client_id='misspelt')}/remove")
    assert (status, "had no effect" in content["error"]["message"]) == (404, True)


def test_a_snapshot_is_restored_by_its_id_until_it_is_removed(control):
    snapshot = control("snapshot")
    control("delete_topic", name="orders")
    control("restore", snapshot=snapshot)
    assert control("topics") == ["orders"]
    control(f"handles/{snapshot}/remove")
    assert control.post("restore", json.dumps({"snapshot": snapshot}))[0] == 404


def test_a_scope_shows_only_new_records_and_ends_its_faults(cluster, control):
    cluster.produce("orders", "earlier")
    scope = f"handles/{control('scope')}"
    cluster.produce("orders", "own")
    fault = control(f"{scope}/intercept", error="NOT_LEADER_OR_FOLLOWER")
    control(f"{scope}/nodes/2/kill")
    assert [record["value"] for record in control(f"{scope}/records", topic="orders")] == ["own"]
    assert (control(f"{scope}/nodes"), control(f"handles/{fault}/count")) == ([1, 2, 3], 0)
    control(f"{scope}/remove")
    assert (cluster.node(2).is_running, control(f"handles/{fault}/is_active")) == (True, False)
    assert control.post(f"{scope}/nodes/2/kill")[0] == 404


def test_users_and_acls():
    with chronik.Cluster(1, security="SASL_SSL", acls=[]) as cluster, control_of(cluster) as control:
        control("set_password", user="alice", password="secret")
        control("add_acls", acls=[{"user": "alice", "operation": "read", "topic": "orders"}])
        cluster.remove_acls([chronik.Acl("alice", "read", topic="orders")])
        assert control("client_config", user="alice", client="java") == cluster.client_config("alice", "java")
        status, content = control.post("client_config", '{"user": "alice", "client": "aiokafka"}')
        assert (status, "SSLContext" in content["error"]["message"]) == (400, True)


def test_a_wait_does_not_block_other_calls(cluster, control):
    with ThreadPoolExecutor(1) as pool:
        requests = cluster.stats()["requests"]
        waiting = pool.submit(control, "wait_for_records", topic="orders", timeout=60)
        wait_for(lambda: cluster.stats()["requests"] > requests, 60)
        control("produce", topic="orders", value="late")
        assert [record["value"] for record in waiting.result()] == ["late"]


def test_a_warning_is_in_the_response_and_on_standard_error(control, capsys):
    status, content = control.post("remove_node", '{"node": 3}')
    assert status == 200
    assert f"chronik: warning: {content['warnings'][0]}" in capsys.readouterr().err


def test_a_chunked_body_is_accepted(control):
    assert control.post("end_offsets", iter([b'{"topic":', b' "orders"}'])) == (200, {"result": {"0": 0}})


def test_no_route_takes_a_path_or_a_function():
    annotations = [
        get_annotations(row.definition(), format=Format.STRING)[name]
        for rows in ROUTES.values()
        for row in rows
        for name in row.parameters()
        # The server builds this function itself, from a key and a value. `BAD_CALLS` has the other forms.
        if name != "where"
    ]
    assert "Node | int" in annotations
    assert [text for text in annotations if "Path" in text or text.startswith("Callable")] == []


BAD_CALLS = [
    ("leeder", "{}", 404, "unknown method 'leeder'; did you mean 'leader'?"),
    ("", "{}", 404, "unknown method ''"),
    ("load", '{"topic": "orders", "path": "x"}', 404, "does not offer the method 'load'"),
    ("stop", "{}", 404, "does not offer the method 'stop'"),
    ("_runtime", "{}", 404, "unknown method"),
    ("engine/kill", '{"arguments": [1]}', 404, "unknown method"),
    ("nodes/9/kill", "{}", 404, "expected one of 1, 2, 3"),
    ("nodes/one/kill", "{}", 404, "'one' in the path is not the id of a node"),
    ("nodes/1/kil", "{}", 404, "did you mean 'kill'?"),
    ("handles/9/remove", "{}", 404, "there is no handle 9"),
    ("nodes/1/kill?now=1", "{}", 400, "the URL has a query"),
    ("nodes/1/kill", '{"now": true}', 400, "kill has no argument 'now'"),
    ("nodes/1/crash", '{"unsynced": "lose"}', 400, "unsynced='lose' is unknown"),
    ("nodes/1/kill", "{", 400, "not valid JSON"),
    ("nodes/1/kill", b"\xff", 400, "not valid JSON"),
    ("nodes/1/kill", "[]", 400, "not a JSON object"),
    ("nodes/1/kill", "[" * 200_000, 400, "nested too deeply"),
    ("isolate", '{"node": 1, "node": 2}', 400, "'node' occurs twice"),
    ("isolate", "{}", 400, "needs the argument 'node'"),
    ("isolate", '{"node": "1"}', 400, "node='1' is not a Node or a node ID"),
    ("cut", '{"a": 1, "b": 2, "one_way": "false"}', 400, "one_way='false' is not a bool"),
    ("advance", '{"seconds": NaN}', 400, "NaN is not a number"),
    ("advance", '{"seconds": 1' + "0" * 400 + "}", 400, "an argument of advance is invalid"),
    ("create_topic", '{"name": "\\ud800"}', 400, "an argument of create_topic is invalid"),
    ("create_topic", '{"name": "orders"}', 409, "already exists"),
    ("create_topic", '{"name": "a b"}', 422, "a b"),
    ("create_topic", json.dumps({"name": ["x" * 100_000]}), 400, "is not a str"),
    ("produce", '{"topic": "orders", "value_base64": "!"}', 400, "value_base64='!' is not Base64"),
    ("produce", '{"topic": "orders", "value": 1, "value_base64": ""}', 400, "exclude each other"),
    ("produce", '{"topic": "orders", "headers": [{"key": "a"}]}', 400, "a header has no argument 'key'"),
    ("add_acls", '{"acls": ["alice"]}', 400, "expected objects such as"),
    ("set_quota", '{"producer_rate": 1}', 400, "did you mean 'producer_byte_rate'?"),
    ("wait_for_records", '{"topic": "orders", "where": "x"}', 400, "where='x' is invalid"),
    ("intercept", '{"where": {"headers": "x"}}', 400, "where has no argument 'headers'"),
    ("wait_for_records", '{"topic": "orders", "timeout": 0}', 422, "timed out"),
]


def test_a_bad_call_names_its_cause_and_changes_nothing(cluster, control):
    for method, body, expected_status, cause in BAD_CALLS:
        status, content = control.post(method, body)
        assert (status, cause in content["error"]["message"]) == (expected_status, True), (method, content)
        assert content["error"]["type"] in (*chronik.errors.__all__, "RequestError")
        assert len(content["error"]["message"]) < 2 * limits.MESSAGE_CHARACTERS_MAX
    assert (cluster.topics(), cluster.records("orders")) == (["orders"], [])
    assert not re.search(r"(kill|crash|isolation) of node|cut between|advanced by", control("timeline_html"))


def test_a_request_without_the_token_or_from_a_browser_is_rejected(cluster, control):
    path = f"{control.url.path}/nodes/1/kill"
    for verb, target, headers, expected_status, cause in [
        ("POST", "/nodes/1/kill", {}, 403, "token"),
        ("POST", f"/{'0' * 32}/nodes/1/kill", {}, 403, "token"),
        ("POST", path, {"Origin": "null"}, 403, "browser"),
        ("POST", path, {"Sec-Fetch-Site": "cross-site"}, 403, "browser"),
        ("OPTIONS", path, {"Origin": "http://localhost"}, 403, "browser"),
        ("POST", path, {"Host": "rebound.invalid"}, 403, "'rebound.invalid' is not allowed"),
        ("GET", path, {}, 405, "use POST"),
        ("POST", path, {"Content-Length": "-1"}, 400, "Content-Length"),
        ("POST", path, {"Content-Length": str(1 << 40)}, 413, "too large"),
        ("POST", path, {"Content-Length": str(1 << 40), "Expect": "100-continue"}, 413, "too large"),
    ]:
        status, content = control.send(verb, target, b"{}", headers)
        assert (status, cause in content["error"]["message"]) == (expected_status, True), content
    assert cluster.node(1).is_running


@pytest.mark.parametrize(
    ("rest", "cause"),
    [
        (" HTTP/1.1\r\nContent-Length: 9\r\n\r\n{}", "ends 7 bytes before its length"),
        (" HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n2\r\n{}\r\n", "chunked body is malformed"),
        (" HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\nffffffffff\r\n", "too large"),
        (" and more\r\n\r\n", "not valid HTTP"),
    ],
)
def test_malformed_http_is_rejected(cluster, control, rest, cause):
    with socket.create_connection((control.url.hostname, control.url.port), 60) as connection:
        connection.sendall(f"POST {control.url.path}/nodes/1/kill{rest}".encode())
        connection.shutdown(socket.SHUT_WR)
        with connection.makefile() as response:
            assert re.match(rf"(?s)HTTP/1.1 4\d\d .*{cause}", response.read())
    assert cluster.node(1).is_running


@slow("sends megabytes")
def test_the_sender_of_an_oversized_body_receives_the_response(control):
    assert control.post("topics", b" " * (limits.BODY_BYTES_MAX + 1))[0] == 413


def test_open_handles_are_bounded_and_used_up_ones_do_not_count(cluster, control, monkeypatch):
    monkeypatch.setattr(limits, "OPEN_HANDLES_MAX", 1)
    first = control("intercept", api="Metadata", times=1)
    status, content = control.post("intercept", '{"api": "Metadata", "error": "UNKNOWN_SERVER_ERROR"}')
    assert (status, "handles are open" in content["error"]["message"]) == (409, True)
    with Connection(cluster.bootstrap_servers) as connection:
        assert connection.metadata(["orders"]).topics[0].partitions
    assert control("intercept") != first
    assert control(f"handles/{first}/count") == 1


def test_connections_are_bounded_and_the_port_closes_at_the_end(cluster, monkeypatch):
    with control_of(cluster) as control:
        monkeypatch.setattr(limits, "CONNECTIONS_MAX", 0)
        address = (control.url.hostname, control.url.port)
        with socket.create_connection(address, 60) as connection, connection.makefile() as response:
            assert response.readline().startswith("HTTP/1.1 429")
    assert not is_listening(control.url.port)


def test_produce_keeps_numbers_and_takes_a_date(cluster, control):
    control("produce", topic="orders", value={"price": 1.5}, timestamp="2026-03-01T12:00:00Z")
    control("produce", topic="prices", value=1.5, schema='"double"')
    body = b'{"topic": "orders", "key": 1.10, "values": [{"rate": 0.123456789012345678}]}'
    assert control.post("produce_many", body)[0] == 200
    dated, exact = cluster.records("orders")
    assert (dated.value, dated.timestamp_ms) == (b'{"price":1.5}', 1_772_366_400_000)
    assert (exact.key, exact.value) == (b"1.10", b'{"rate":0.123456789012345678}')
    assert cluster.records("prices")[0].decode() == 1.5
