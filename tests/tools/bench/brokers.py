"""Runs one measurement on chronik and then on Apache Kafka, and builds kfake."""

import shutil
import subprocess
from collections.abc import Callable, Iterable, Iterator, Mapping
from pathlib import Path

from chronik.testing import Connection
from tests.support import apache_kafka, jdk
from tests.support.paths import ROOT
from tests.support.servers import SERVER, Server, Servers, server_cluster, single_server

from .clients import TIMEOUT_SECONDS, connected_producer, write_at_rate
from .machine import wait_for_idle_disk
from .run import Run
from .tables import CHRONIK, KAFKA, KFAKE, Sample, Samples

# Kafka runs without this limit, because it keeps several file descriptors open per segment.
LIMITED_SERVER = ("prlimit", "--nofile=1024", SERVER)
# By default, Kafka only renames deleted files and removes them a minute later, after a measurement has ended.
IMMEDIATE_DELETION = {"log.segment.delete.delay.ms": "0"}
TOPIC_RESOURCE = 2
# chronik creates its journal after 1,000 syncs, and a follower can cover several writes with one.
JOURNAL_WRITES = 1_500

# The samples of one broker, each as its row, its value and its unit.
Column = Iterator[tuple[str, float, str]]


def has_kafka(run: Run) -> bool:
    if run.with_kafka and (tool := jdk.missing_tool()):
        run.skip(KAFKA, f"{tool} is not installed")
        return False
    return run.with_kafka


def build_kfake(run: Run) -> Path | None:
    if shutil.which("go") is None:
        run.skip(KFAKE, "go is not installed")
        return None
    binary = ROOT / "target" / "kfake"
    subprocess.run(["go", "build", "-buildvcs=false", "-o", binary], cwd=Path(__file__).with_name("kfake"), check=True)
    return binary


def on_one_node(
    measure: Callable[[Run, Server], Column], *flags: str, settings: Mapping[str, str] | None = None
) -> Callable[[Run], Samples]:
    """Turns the measurement of a running node into a comparison of both brokers. Only chronik gets the `flags`."""
    return _compare(
        measure,
        lambda folder: single_server(folder / "data", *flags, settings=settings, program=LIMITED_SERVER),
        lambda folder: apache_kafka.single_kafka(folder / "data", {**IMMEDIATE_DELETION, **(settings or {})}),
    )


def on_three_nodes(measure: Callable[[Run, Servers], Column]) -> Callable[[Run], Samples]:
    """Turns the measurement of a running cluster into a comparison of both brokers."""
    return _compare(measure, server_cluster, apache_kafka.kafka_cluster)


def _compare[Broker: (Server, Servers)](
    measure: Callable[[Run, Broker], Column], chronik: Callable[[Path], Broker], kafka: Callable[[Path], Broker]
) -> Callable[[Run], Samples]:
    def compare(run: Run) -> Samples:
        for column, prepare in ({CHRONIK: chronik, KAFKA: kafka} if has_kafka(run) else {CHRONIK: chronik}).items():
            wait_for_idle_disk(run)
            with prepare(run.folder / "broker") as broker:
                yield from (Sample(row, column, value, unit) for row, value, unit in measure(run, broker))
            shutil.rmtree(run.folder / "broker")

    return compare


def create_topic(
    broker: Server | Servers, topic: str, partitions: int = 1, config: Mapping[str, str] | None = None
) -> None:
    """Creates a topic with a replica on every node, and waits until every node reports all replicas in sync."""
    nodes = broker if isinstance(broker, Servers) else Servers({1: broker})
    with Connection(nodes[1].address, timeout=TIMEOUT_SECONDS) as connection:
        connection.create_topic(topic, partitions, len(nodes), config, timeout_ms=TIMEOUT_SECONDS * 1_000)
    nodes.wait_until_healthy([topic])


def delete_topics(run: Run, clusters: Iterable[Servers]) -> None:
    """Deletes the topics of earlier loads. Kafka's followers would otherwise keep fetching their idle partitions."""
    for servers in clusters:
        with Connection(servers[1].address, timeout=TIMEOUT_SECONDS) as connection:
            for topic in connection.metadata().topics:
                if not topic.name.startswith("__"):
                    connection.delete_topic(topic.name, timeout_ms=TIMEOUT_SECONDS * 1_000)
    wait_for_idle_disk(run)


def create_journals(run: Run, broker: Server | Servers) -> None:
    """Writes single records, so that new nodes create their journals before a measurement instead of during it."""
    create_topic(broker, "journaled")
    address = broker.bootstrap_servers if isinstance(broker, Servers) else broker.address
    producer = connected_producer(address, "journaled", {"linger.ms": 0})
    write_at_rate(producer, "journaled", b"x", run.scaled(JOURNAL_WRITES))


def follower_of(servers: Servers, topic: str) -> int:
    """Returns a node that does not lead partition 0."""
    leader = servers.leader(topic)
    return next(id for id in servers if id != leader)


def configure_topic(server: Server, topic: str, name: str, value: str) -> None:
    resource = {"resource_type": TOPIC_RESOURCE, "resource_name": topic, "configs": [{"name": name, "value": value}]}
    with Connection(server.address, timeout=TIMEOUT_SECONDS) as connection:
        (response,) = connection.ask("IncrementalAlterConfigs", 1, resources=[resource])["responses"]
    if response["error_code"]:
        raise RuntimeError(f"cannot set {name} of {topic} to {value}: {response['error_message']}")


def set_consistency(servers: Servers, topic: str, consistency: str) -> None:
    configure_topic(servers[1], topic, "chronik.read.consistency", consistency)
    # Metadata passes the read gate, so every node has applied the change when it responds.
    servers.wait_until_healthy()
