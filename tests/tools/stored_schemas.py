"""Writes and reads the Schema Registry's part of a stored data set; see `stored_data`."""

import json
import urllib.request
from typing import Any

import chronik

TIMEOUT_SECONDS = 20.0
HIGHEST_ID = 6

MONEY = {"type": "fixed", "name": "Money", "size": 8}
ORDER = {"type": "record", "name": "Order", "fields": [{"name": "total", "type": "Money"}]}
# These records are in the replica's snapshot.
COMPACTED_REQUESTS: list[tuple[str, str, Any]] = [
    ("POST", "/subjects/money/versions", {"schema": json.dumps(MONEY)}),
    (
        "POST",
        "/subjects/orders-value/versions",
        {
            "schema": json.dumps(ORDER),
            "references": [{"name": "Money", "subject": "money", "version": 1}],
            "metadata": {"properties": {"owner": "shop"}},
        },
    ),
    ("POST", "/subjects/ping/versions", {"schemaType": "PROTOBUF", "schema": 'syntax = "proto3"; message Ping {}'}),
    ("POST", "/subjects/:.team:note/versions", {"schemaType": "JSON", "schema": '{"type":"string"}'}),
    ("PUT", "/config/orders-value", {"compatibility": "FULL"}),
]
# These are only in the log. The schema with the highest id is deleted permanently.
LATER_REQUESTS: list[tuple[str, str, Any]] = [
    ("POST", "/subjects/count/versions", {"schema": '"int"'}),
    ("POST", "/subjects/count/versions", {"schema": '"long"'}),
    ("DELETE", "/subjects/count/versions/1", None),
    ("PUT", "/mode/money", {"mode": "READONLY"}),
    ("POST", "/subjects/gone/versions", {"schema": '"double"'}),
    ("DELETE", "/subjects/gone", None),
    ("DELETE", "/subjects/gone?permanent=true", None),
]
READS = (
    "/schemas?deleted=true",
    "/schemas?subjectPrefix=:.team:",
    "/subjects/count/versions",
    "/subjects/money/versions/1/referencedby",
    "/config/orders-value",
    "/mode/money",
    "/contexts",
)


def call(cluster: chronik.Cluster, method: str, path: str, body: Any = None) -> Any:
    """Sends a request to the cluster's registry and returns the parsed response."""
    data = None if body is None else json.dumps(body).encode()
    headers = {"Content-Type": "application/json"}
    request = urllib.request.Request(cluster.schema_registry_url + path, data, headers, method=method)
    without_proxies = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with without_proxies.open(request, timeout=TIMEOUT_SECONDS) as response:
        return json.load(response)


def write_schemas(cluster: chronik.Cluster) -> None:
    """Fills the registry, so that its state is partly in a snapshot and partly in the log."""
    for request in COMPACTED_REQUESTS:
        call(cluster, *request)
    cluster.compact("__schemas")
    for request in LATER_REQUESTS:
        call(cluster, *request)


def read_schemas(cluster: chronik.Cluster) -> dict[str, Any]:
    """Returns the response to each of `READS`."""
    return {path: call(cluster, "GET", path) for path in READS}
