"""HTTP at the Schema Registry's port: bodies, connections, authentication, and protection against web pages."""

import http.client
import json
import resource
import select
import socket
from contextlib import ExitStack, closing
from urllib.parse import urlsplit

import pytest
from confluent_kafka.schema_registry import Schema, SchemaRegistryClient
from confluent_kafka.schema_registry.error import SchemaRegistryError

import chronik
from chronik import Acl
from tests.support.web import WebClient

BODY = json.dumps({"schema": '"string"'}).encode()
JSON = {"Content-Type": "application/json"}
BODY_BYTES_MAX = 1 << 20


@pytest.fixture
def cluster():
    with chronik.Cluster(1, schema_registry=True) as cluster:
        yield cluster


def connect(cluster):
    return closing(http.client.HTTPConnection(urlsplit(cluster.schema_registry_url).netloc, timeout=60))


def open_socket(cluster):
    return socket.create_connection(("127.0.0.1", urlsplit(cluster.schema_registry_url).port), timeout=60)


def exchange(connection, method, path, body=None):
    connection.request(method, path, body, JSON)
    response = connection.getresponse()
    return response.status, json.loads(response.read())


def read_response(client):
    with http.client.HTTPResponse(client) as response:
        response.begin()
        return response.status, json.loads(response.read())


def test_one_connection_carries_chunked_bodies_errors_and_further_requests(cluster):
    with connect(cluster) as connection:
        assert exchange(connection, "GET", "/") == (200, {})
        first_socket = connection.sock
        assert exchange(connection, "POST", "/subjects/a/versions", iter([BODY[:5], BODY[5:]]))[1]["id"] == 1
        assert exchange(connection, "GET", "/subjects/b/versions")[1]["error_code"] == 40401
        assert exchange(connection, "GET", "/subjects") == (200, ["a"])
        assert connection.sock is first_socket


def test_client_that_expects_100_continue_is_asked_only_for_an_acceptable_body(cluster):
    head = b"POST /subjects/a/versions HTTP/1.1\r\nExpect: 100-continue\r\nContent-Length: %d\r\n\r\n"
    interim = b"HTTP/1.1 100 Continue\r\n\r\n"
    with open_socket(cluster) as client:
        client.sendall(head % len(BODY))
        assert client.recv(len(interim)) == interim
        client.sendall(BODY)
        assert read_response(client)[1]["id"] == 1
        client.sendall(head % 10**12)
        assert client.recv(12, socket.MSG_PEEK) == b"HTTP/1.1 422"
        assert read_response(client)[1]["error_code"] == 42209


@pytest.mark.parametrize("is_chunked", [False, True])
def test_body_may_have_exactly_the_maximum_size(cluster, is_chunked):
    def register(size):
        body = BODY.ljust(size)
        with connect(cluster) as connection:
            return exchange(connection, "POST", "/subjects/a/versions", iter([body]) if is_chunked else body)

    status, error = register(BODY_BYTES_MAX + 1)
    assert (status, error["error_code"], str(BODY_BYTES_MAX) in error["advice"]) == (422, 42209, True)
    assert register(BODY_BYTES_MAX)[0] == 200


@pytest.mark.parametrize(
    ("sent", "code"),
    [
        (b"\0\0\0\x0a\0\x12\0\0\0\0\0\x01\0\0", 400),
        (b"GET / HTTP/1.1\r\nCookie: " + b"x" * 100_000, 431),
        (b"POST /subjects/a/versions HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\nnonsense\r\n", 400),
    ],
    ids=["kafka", "long header", "bad chunk"],
)
def test_invalid_http_gets_an_error_in_the_format_of_the_registry(cluster, sent, code):
    with open_socket(cluster) as client:
        client.sendall(sent)
        status, error = read_response(client)
    assert (status, error["error_code"]) == (code, code)


@pytest.mark.extended(reason="waits for the timeouts of 10 and 30 s")
def test_slow_clients_are_disconnected(cluster):
    with open_socket(cluster) as no_head, open_socket(cluster) as no_body, open_socket(cluster) as idle:
        no_head.sendall(b"GET /subj")
        no_body.sendall(b"POST /subjects/a/versions HTTP/1.1\r\nContent-Length: 9\r\n\r\n{")
        idle.sendall(b"GET / HTTP/1.1\r\n\r\n")
        assert (read_response(idle)[0], read_response(no_body)[0]) == (200, 408)
        assert [client.recv(1) for client in (no_head, no_body, idle)] == [b""] * 3


def test_idle_connection_is_evicted_before_an_older_busy_one():
    # A lower descriptor limit keeps the port's limit, an eighth of it, small. A cluster would raise it to 1,024.
    original = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (1024, original[1]))
    with ExitStack() as stack:
        stack.callback(resource.setrlimit, resource.RLIMIT_NOFILE, original)
        cluster = stack.enter_context(chronik.Cluster(1, schema_registry=True))
        delayed = cluster.intercept(api="SchemaRegistry", delay=600, times=1)
        busy = stack.enter_context(open_socket(cluster))
        busy.sendall(b"GET / HTTP/1.1\r\n\r\n")
        delayed.wait(timeout=60)
        idle = [stack.enter_context(connect(cluster)) for _ in range(1024 // 8 - 1)]
        for connection in idle:
            assert exchange(connection, "GET", "/") == (200, {})
        # The first connection has been idle the longest, unless it is used again.
        assert exchange(idle[0], "GET", "/") == (200, {})
        # The node's own port shares the limit with that of the cluster.
        assert WebClient(cluster.node(1).schema_registry_url).status("/") == 200
        assert select.select([idle[1].sock], [], [], 20)[0], "closed by the eviction, not by the idle timeout of 30 s"
        assert exchange(idle[0], "GET", "/") == (200, {})
        assert not select.select([busy], [], [], 0)[0]


def test_web_pages_are_rejected_but_applications_may_use_any_host_name(cluster):
    registry = WebClient(cluster.schema_registry_url)
    rebound = {"Host": "rebound.test:8081"}
    for headers in (
        {"Origin": "http://other.test"},
        {"Origin": "null"},
        {"Sec-Fetch-Site": "cross-site"},
        rebound | {"Origin": "http://rebound.test:8081"},
        rebound | {"Accept-Language": "en"},
        rebound | {"Accept-Language": "*", "User-Agent": "node"},
        rebound | {"Accept-Language": "*", "Sec-Fetch-Mode": "cors", "Sec-Fetch-Site": "same-origin"},
        rebound | {"User-Agent": "Mozilla/5.0"},
    ):
        for method, body in (("POST", BODY), ("GET", None)):
            status, _, text = registry.request("/subjects/a/versions", method, JSON | headers, body)
            assert (status, json.loads(text)["error_code"]) == (403, 40301), headers
    assert json.loads(registry.request("/subjects")[2]) == []
    for host in ("registry:8081", "registry.kafka.svc.cluster.local", "host.docker.internal:8081"):
        assert registry.status("/subjects", Host=host) == 200
        assert registry.status("/subjects", Host=host, Accept_Language="*", Sec_Fetch_Mode="cors") == 200, "Node"
    assert registry.status("/subjects", Sec_Fetch_Site="none", User_Agent="Mozilla/5.0") == 200, "the address bar"


@pytest.mark.parametrize("security", ["SASL_PLAINTEXT", "SASL_SSL", "SSL"])
def test_schema_registry_config_authenticates_the_user(security):
    users = None if security == "SSL" else {"alice": "sec:ret", "bob": "other"}
    acls = [Acl("alice", "write", topic="orders")]
    with chronik.Cluster(1, schema_registry=True, security=security, users=users, acls=acls) as cluster:
        with SchemaRegistryClient(cluster.schema_registry_config("alice")) as alice:
            assert alice.register_schema("orders-value", Schema('"string"', "AVRO")) == 1
        at_node = cluster.schema_registry_config("bob") | {"url": cluster.node(1).schema_registry_url}
        with SchemaRegistryClient(at_node) as bob, pytest.raises(SchemaRegistryError) as denied:
            bob.register_schema("orders-value", Schema('"string"', "AVRO"))
        assert denied.value.http_status_code == 403
        with pytest.raises(chronik.InvalidValueError, match=r"user is required.* schema_registry_config\('alice'\)"):
            cluster.schema_registry_config()


def test_requests_without_valid_credentials_get_401():
    with chronik.Cluster(1, schema_registry=True, security="SASL_PLAINTEXT", users={"alice": "secret"}) as cluster:
        anonymous = WebClient(cluster.schema_registry_url)
        status, headers, text = anonymous.request("/subjects/a/versions", "POST", JSON, BODY)
        assert (status, json.loads(text)["error_code"], headers["WWW-Authenticate"][:5]) == (401, 40101, "Basic")
        assert anonymous.with_credentials("alice", "guess").status("/subjects") == 401
        assert anonymous.status("/subjects", Authorization=f"Bearer {cluster.token('alice', -3600)}") == 401
        bearer = {"Authorization": f"Bearer {cluster.token('alice')}"}
        assert json.loads(anonymous.request("/subjects", headers=bearer)[2]) == []
