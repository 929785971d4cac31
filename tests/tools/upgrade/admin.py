"""Sends every kind of request to a node, and checks that all nodes agree on the resulting metadata."""

import uuid
from collections.abc import Iterator
from contextlib import suppress
from typing import Any

import chronik
from chronik.testing import Connection, wait_for
from tests.support.servers import NODES
from tests.tools.parity.broker import Broker
from tests.tools.parity.every_request import RequestCatalog
from tests.tools.parity.secured import Operation, Resource, acl, credential

from .servers import TIMEOUT_SECONDS, SecuredServers

TOPIC, BROKER, GROUP = 2, 4, 32
DYNAMIC_SOURCES = {1, 2, 3, 8}
ELECTION_NOT_NEEDED, PREFERRED_LEADER_NOT_AVAILABLE = 84, 80
TIMEOUT = {"timeout_ms": 60_000}
ANY_ACL = {"resource_type_filter": 1, "pattern_type_filter": 1, "operation": 1, "permission_type": 1}
ANY_ACL |= dict.fromkeys(("resource_name_filter", "principal_filter", "host_filter"))


class SecuredBroker(Broker):
    """The parity tool's raw broker client, connected with TLS and SASL."""

    def on_connect(self) -> None:
        self.close()
        self._socket = Connection(self.address, timeout=TIMEOUT_SECONDS).socket


def error_codes(response: Any) -> Iterator[int]:
    """Yields all error codes in a response, at any depth."""
    if isinstance(response, dict):
        yield from (value for name, value in response.items() if name == "error_code")
        response = list(response.values())
    if isinstance(response, list):
        for part in response:
            yield from error_codes(part)


def request_ok(
    connection: Connection, api: str, version: int, /, tolerated: tuple[int, ...] = (), **fields: Any
) -> Any:
    response = connection.ask(api, version, **fields)
    assert set(error_codes(response)) <= {0, *tolerated}, f"{api} at {connection.address}: {response}"
    return response


class Admin:
    """Sends admin requests and remembers the acknowledged changes, to detect a node that skips or reverts one."""

    def __init__(self, servers: SecuredServers) -> None:
        self._servers = servers
        self._retention: dict[str, str] = {}

    def send_all_requests(self, id: int) -> None:
        """Changes every kind of metadata through this node, then sends it one request of every other kind."""
        name = f"admin-{len(self._retention)}"
        with Connection(self._servers.addresses[id], timeout=TIMEOUT_SECONDS) as connection:
            self._change_topics(connection, name)
            self._change_settings(connection, name)
            self._change_security(connection, name)
            connection.create_topic(f"{name}-scratch", 1, 3, **TIMEOUT)
            for api in ("ListGroups", "ListTransactions", "ListPartitionReassignments"):
                request_ok(connection, api, 0)
            offered = {api["api_key"]: api["max_version"] for api in connection.ask("ApiVersions", 0)["api_keys"]}
        with SecuredBroker(self._servers.addresses[id]) as broker:
            topics: dict[str, uuid.UUID] = {f"{name}-scratch": broker.topic_id(f"{name}-scratch")}
            # Many of these requests name resources that do not exist. The node must respond and must not log an error.
            for request in RequestCatalog(name, topics).all():
                request.ask(broker, min(request.version or request.kind.max_version, offered[request.kind.API_KEY]))

    def _change_topics(self, connection: Connection, name: str) -> None:
        for topic in (name, f"{name}-deleted"):
            connection.create_topic(topic, 1, 2, **TIMEOUT)
        request_ok(connection, "DeleteTopics", 3, topic_names=[f"{name}-deleted"], **TIMEOUT)
        new_partitions = {"name": name, "count": 2, "assignments": None}
        request_ok(connection, "CreatePartitions", 1, topics=[new_partitions], **TIMEOUT)
        reassignment = {"name": name, "partitions": [{"partition_index": 0, "replicas": list(NODES)}]}
        request_ok(connection, "AlterPartitionReassignments", 0, topics=[reassignment], **TIMEOUT)
        tolerated = (ELECTION_NOT_NEEDED, PREFERRED_LEADER_NOT_AVAILABLE)
        elected = [{"topic": name, "partitions": [1]}]
        request_ok(connection, "ElectLeaders", 1, tolerated, topic_partitions=elected, **TIMEOUT)

    def _change_settings(self, connection: Connection, name: str) -> None:
        def resource(kind: int, name: str, key: str, value: object) -> dict[str, Any]:
            return {"resource_type": kind, "resource_name": name, "configs": [{"name": key, "value": str(value)}]}

        count = len(self._retention)
        request_ok(connection, "AlterConfigs", 1, resources=[resource(TOPIC, name, "segment.ms", 600_000)])
        changes = [
            resource(TOPIC, name, "retention.ms", 10**9 + count),
            resource(BROKER, "", "log.retention.ms", 10**9 + count),
            resource(GROUP, "configured", "consumer.session.timeout.ms", 50_000 + count),
        ]
        request_ok(connection, "IncrementalAlterConfigs", 1, resources=changes)
        self._retention[name] = str(10**9 + count)
        quota = {"entity": [{"entity_type": "user", "entity_name": name}]}
        quota["ops"] = [{"key": "producer_byte_rate", "value": 1e6}]
        request_ok(connection, "AlterClientQuotas", 0, entries=[quota])

    def _change_security(self, connection: Connection, name: str) -> None:
        request_ok(connection, "AlterUserScramCredentials", 0, upsertions=[credential(name)])
        operations = (Operation.READ, Operation.WRITE)
        acls = [acl(operation, Resource.TOPIC, name, principal=f"User:{name}") for operation in operations]
        request_ok(connection, "CreateAcls", 1, creations=acls)
        deleted = ANY_ACL | {"resource_name_filter": name, "operation": int(Operation.WRITE)}
        request_ok(connection, "DeleteAcls", 1, filters=[deleted])
        renewed, expired = (request_ok(connection, "CreateDelegationToken", 1)["hmac"] for _ in range(2))
        request_ok(connection, "RenewDelegationToken", 1, hmac=renewed, renew_period_ms=3_600_000)
        request_ok(connection, "ExpireDelegationToken", 1, hmac=expired, expiry_time_period_ms=-1)

    def compare_metadata(self) -> None:
        """Waits until all nodes report the same metadata, which must contain every acknowledged change."""
        views: list[dict[str, Any]] = []

        def nodes_agree() -> bool:
            with suppress(chronik.ChronikError):
                views[:] = [self._metadata_at(id) for id in self._servers]
                return all(view == views[0] for view in views)
            return False

        try:
            wait_for(nodes_agree, TIMEOUT_SECONDS, "equal metadata on all nodes")
        except chronik.ClusterTimeoutError as timeout:
            differing = {part: [view[part] for view in views] for part in (views[0] if views else ())}
            differing = {
                part: values for part, values in differing.items() if any(value != values[0] for value in values)
            }
            raise AssertionError(f"the nodes differ in {differing}") from timeout
        view, names = views[0], set(self._retention)
        assert {name: view["settings"][TOPIC, name].get("retention.ms") for name in names} == self._retention
        assert names <= {entry["entity"][0]["entity_name"] for entry in view["quotas"]}
        assert names <= {user["user"] for user in view["users"]}
        assert names <= {resource["resource_name"] for resource in view["acls"]}
        assert len(view["tokens"]) == len(names)

    def _metadata_at(self, id: int) -> dict[str, Any]:
        with Connection(self._servers.addresses[id], timeout=TIMEOUT_SECONDS) as connection:
            metadata = connection.ask("Metadata", 12, topics=None, allow_auto_topic_creation=False)
            topics = {
                topic["name"]: (topic["topic_id"], [partition["replica_nodes"] for partition in topic["partitions"]])
                for topic in metadata["topics"]
            }
            resources = [(BROKER, ""), (GROUP, "configured"), *((TOPIC, name) for name in topics)]
            requested = [
                {"resource_type": kind, "resource_name": name, "configuration_keys": None} for kind, name in resources
            ]
            settings = {
                (result["resource_type"], result["resource_name"]): {
                    entry["name"]: entry["value"]
                    for entry in result["configs"]
                    if entry["config_source"] in DYNAMIC_SOURCES
                }
                for result in connection.ask("DescribeConfigs", 4, resources=requested)["results"]
            }
            return {
                "cluster": (metadata["cluster_id"], metadata["brokers"]),
                "topics": topics,
                "settings": settings,
                "quotas": connection.ask("DescribeClientQuotas", 0)["entries"],
                "users": connection.ask("DescribeUserScramCredentials", 0, users=None)["results"],
                "acls": connection.ask("DescribeAcls", 1, **ANY_ACL)["resources"],
                "tokens": connection.ask("DescribeDelegationToken", 1, owners=None)["tokens"],
            }
