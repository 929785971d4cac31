"""The scenario: a shop moves from one Apache Kafka node to three chronik servers and back, all with SASL and ACLs."""

import contextlib
import json
import subprocess
from pathlib import Path

import chronik
from tests.support import apache_kafka, cli
from tests.support.listeners import HOST, PROTOCOL_MAP_KEY
from tests.support.servers import ENVIRONMENT, PEER_SECRET, Servers, free_node_ports, server_cluster

from . import shop
from .guide import JVM_OPTIONS, Guide

ADMIN_PASSWORD = "change-me"
_JAAS = "org.apache.kafka.common.security.{} required{};"
SECURITY = {
    PROTOCOL_MAP_KEY: "CLIENTS:SASL_PLAINTEXT",
    "sasl.enabled.mechanisms": "PLAIN,SCRAM-SHA-512",
    "listener.name.clients.plain.sasl.jaas.config": _JAAS.format(
        "plain.PlainLoginModule", f' user_admin="{ADMIN_PASSWORD}"'
    ),
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
}
KAFKA_SETTINGS = {
    **SECURITY,
    "listener.name.clients.scram-sha-512.sasl.jaas.config": _JAAS.format("scram.ScramLoginModule", ""),
    # The broker's own connections are not authenticated.
    "super.users": "User:admin;User:ANONYMOUS",
    "log.retention.hours": -1,
    "min.insync.replicas": 2,
    "auto.create.topics.enable": "false",
    "group.initial.rebalance.delay.ms": 0,
    "offsets.topic.num.partitions": 3,
    "transaction.state.log.num.partitions": 3,
}


def run(folder: Path) -> None:
    shell = folder / "operator"
    with contextlib.ExitStack() as stack:
        guide = stack.enter_context(contextlib.closing(Guide(shell, {"BILLING_PASSWORD": shop.PASSWORD})))
        kafka = apache_kafka.single_kafka(folder / "kafka", KAFKA_SETTINGS)
        kafka.environment |= JVM_OPTIONS
        stack.enter_context(kafka)
        # Apache Kafka has no registry, so that of a separate cluster stands for the old one.
        old_registry = stack.enter_context(chronik.Cluster(1, schema_registry=True)).schema_registry_url
        servers = stack.enter_context(contextlib.closing(_prepare_chronik(folder, guide)))
        for server in servers.values():
            server.spawn()
        for server in servers.values():
            server.wait_for_log(server.ready_text)

        on_kafka, on_chronik = f"{HOST}:{kafka.ports['CLIENTS']}", servers[1].address
        new_registry = f"http://{HOST}:{servers[1].ports['registry']}"
        guide.replacements = {
            "kafka.example:9092": on_kafka,
            "chronik.example:9092": on_chronik,
            "https://registry.example:8081": old_registry,
            "https://chronik.example:8081": new_registry,
            "SASL_SSL": "SASL_PLAINTEXT",
        }
        client = guide.block("Prepare the clusters", "properties")
        (shell / "kafka.properties").write_text(client)
        (shell / "chronik.properties").write_text(client.replace(on_kafka, on_chronik))
        guide.follow("Prepare the clusters")

        admin = {"sasl.mechanism": "PLAIN", "sasl.username": "admin", "sasl.password": ADMIN_PASSWORD}
        shop.provision({"bootstrap.servers": on_kafka, "security.protocol": "SASL_PLAINTEXT", **admin})
        application = shop.Shop(on_kafka)
        # Older than chronik's default retention.
        application.write(days_ago=30)
        application.resume("billing")
        application.resume("reports")
        application.write()
        ids = {"orders-value": _register(shell, old_registry, "orders-value")}

        guide.follow("Match the broker defaults", status=1, prints=0)
        guide.follow("Match the broker defaults", 1)
        assert shop.USER in guide.follow("Create the users")
        _copy(guide, application)
        ids["prices-value"] = _register(shell, old_registry, "prices-value")
        _switch(guide, application, on_chronik, has_lagging_group=True)
        assert _schema_ids(shell, new_registry) == ids
        # The way back also copies this topic, which Kafka has never had.
        _chronik(shell, "topics", "create", "pairs", "--replication-factor", "2", "--json")
        topics = _chronik(shell, "topics", "--json")
        assert {topic["replicas"] for topic in topics} == {3}, topics

        ids["audit-value"] = _register(shell, new_registry, "audit-value")
        guide.follow("Go back")
        guide.follow("Go back", 1)
        guide.follow("Match the broker defaults")
        # This Kafka cluster has one node.
        guide.replacements["replication.factor = 3"] = "replication.factor = 1"
        _copy(guide, application)
        application.resume("reports")
        _switch(guide, application, on_kafka, has_lagging_group=False)
        assert _schema_ids(shell, old_registry) == ids
        assert not guide.unused, f"blocks that were not used: {', '.join(map(str, guide.unused))}"


def _prepare_chronik(folder: Path, guide: Guide) -> Servers:
    ports = free_node_ports("kafka", "raft", "registry")

    def config(id: int) -> dict[str, object]:
        settings = {
            **SECURITY,
            **PEER_SECRET,
            "listeners": f"CLIENTS://{HOST}:{ports[id]['kafka']}",
            "super.users": "User:admin",
            "group.initial.rebalance.delay.ms": 0,
            # A record that is past its retention must disappear before it is checked.
            "log.retention.check.interval.ms": 1000,
        }
        return {"schema_registry": ports[id]["registry"], "config": settings}

    servers = server_cluster(folder / "chronik", config, ports=ports)
    for server in servers.values():
        # `[config]` is the last table of the file.
        with Path(server.command[-1]).open("a") as file:
            file.write(guide.block("Prepare the clusters", "toml").removeprefix("[config]\n"))
    return servers


def _copy(guide: Guide, application: shop.Shop) -> None:
    """Starts the copy, and lets the application run during it."""
    guide.follow("Copy the ACLs")
    guide.follow("Copy the schemas")
    (guide.folder / "mm2.properties").write_text(guide.block("Copy the topics and groups", "properties"))
    guide.follow("Copy the topics and groups")
    application.write()
    application.resume("billing")


def _switch(guide: Guide, application: shop.Shop, servers: str, *, has_lagging_group: bool) -> None:
    """Moves the application to `servers`, and checks its records and groups there."""
    if not has_lagging_group:
        guide.replacements[" --exclude-group reports"] = ""
    guide.follow("Switch")
    if has_lagging_group:
        guide.follow("Switch", 1)
    guide.follow("Copy the ACLs")
    guide.follow("Copy the schemas")
    guide.follow("Switch", 2, status=1, prints=0)
    assert guide.follow("Switch", 3).endswith(guide.block("Switch", "text", 1))
    application.servers = servers
    application.check_records()
    application.write(partitions=3)
    application.resume("billing")
    application.resume("reports")
    application.check_records()


def _chronik(folder: Path, *words: str, input: str = ""):
    """Runs a command with the credentials of `chronik.properties`, and returns its JSON."""
    command = [*cli.CHRONIK, *words, "--command-config", "chronik.properties"]
    output = subprocess.check_output(command, input=input.encode(), cwd=folder, env=ENVIRONMENT, timeout=120)
    return json.loads(output)


def _register(folder: Path, registry: str, subject: str) -> int:
    schema = json.dumps({"type": "record", "name": subject.partition("-")[0], "fields": []})
    return _chronik(folder, "schemas", "register", subject, "-", "--schema-registry", registry, "--json", input=schema)[
        "id"
    ]


def _schema_ids(folder: Path, registry: str) -> dict[str, int]:
    return {row["subject"]: row["id"] for row in _chronik(folder, "schemas", "--schema-registry", registry, "--json")}
