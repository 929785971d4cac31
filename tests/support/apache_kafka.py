"""Downloads Apache Kafka from Maven Central and runs it on loopback, with every node as both broker and controller.

The functions format the data directories and return the classes of `servers.py`, which start and stop the processes.
"""

import shutil
import subprocess
from collections.abc import Callable, Mapping
from pathlib import Path

from tests.support.jdk import copy_dependencies
from tests.support.listeners import HOST, listener_ports, with_listeners
from tests.support.paths import ROOT
from tests.support.ports import free_ports
from tests.support.servers import Server, Servers, free_node_ports

VERSION = "4.4.0"
JARS = ROOT / "target" / "apache-kafka" / VERSION
MIRROR_MAKER_JARS = JARS.with_name(f"{VERSION}-mirror-maker")
# The artifacts of `org.apache.kafka` that each folder has, with their dependencies.
ARTIFACTS = {
    JARS: ("kafka_2.13", "kafka-tools"),
    MIRROR_MAKER_JARS: ("kafka_2.13", "kafka-tools", "connect-runtime", "connect-mirror"),
}
# Long enough for a download, and for a start after `kill -9`, at which a broker reads all of its unsynced data.
TIMEOUT_SECONDS = 900.0
CLUSTER_ID = "MkU3OEVBNTcwNTJENDM2Qk"
CLUSTER_LISTENERS = ("CLIENTS", "BROKERS", "CONTROLLER")
HEAP = "1G"
# The options of Kafka's own start script, `bin/kafka-run-class.sh`.
JVM_OPTIONS = (
    "-server",
    "-XX:+UseG1GC",
    "-XX:MaxGCPauseMillis=20",
    "-XX:InitiatingHeapOccupancyPercent=35",
    "-XX:+ExplicitGCInvokesConcurrent",
    "-XX:MaxInlineLevel=15",
    "-Djava.awt.headless=true",
)
LOG_LEVELS = (
    "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn",
    "-Dorg.slf4j.simpleLogger.log.kafka.server.KafkaRaftServer=info",  # logs READY_TEXT
)
READY_TEXT = "Kafka Server started"
DEPENDENCY = (
    "<dependency><groupId>org.apache.kafka</groupId><artifactId>{}</artifactId><version>{}</version></dependency>"
)
# slf4j-simple has the version of Kafka's slf4j-api, so that the reference runs with the libraries of its release.
POM = """<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion><groupId>chronik</groupId><artifactId>kafka</artifactId><version>1</version>
  <dependencies>
    {}
    <dependency><groupId>org.slf4j</groupId><artifactId>slf4j-simple</artifactId><version>1.7.36</version></dependency>
  </dependencies>
</project>
"""


def java(*arguments: str, heap: str = HEAP, jars: Path = JARS) -> list[str]:
    """Returns the command that runs a Java class with Apache Kafka on the class path. Downloads Kafka if necessary."""
    if not jars.is_dir():
        _download_jars(jars)
    return ["java", f"-Xmx{heap}", *JVM_OPTIONS, *LOG_LEVELS, "-cp", f"{jars}/*", *arguments]


def single_kafka(data: Path, settings: Mapping[str, object] | None = None) -> Server:
    """Prepares a node without peers in a new directory. Its properties and its log are stored next to `data`.

    The node has a PLAINTEXT listener, and one more for each entry of `listener.security.protocol.map`.
    """
    port, controller_port = free_ports(2)
    properties = {
        "controller.quorum.voters": f"1@{HOST}:{controller_port}",
        "offsets.topic.replication.factor": 1,
        "transaction.state.log.replication.factor": 1,
        "transaction.state.log.min.isr": 1,
        "share.coordinator.state.topic.replication.factor": 1,
        "share.coordinator.state.topic.min.isr": 1,
        **with_listeners(settings or {}, {"PLAINTEXT": port, "CONTROLLER": controller_port}),
    }
    return _format_node(1, data, data.with_suffix(".properties"), properties, HEAP)


def kafka_cluster(
    folder: Path,
    settings: Callable[[int], Mapping[str, object]] = lambda _: {},
    *,
    ports: Mapping[int, Mapping[str, int]] | None = None,
    heap: str = HEAP,
) -> Servers:
    """Prepares three nodes with Kafka's default timeouts, and with their files in `folder`.

    `settings` returns the additional settings of a node. `ports` has each node's ports for `CLUSTER_LISTENERS`.
    """
    ports = ports or free_node_ports(*CLUSTER_LISTENERS)
    common = {
        "controller.quorum.voters": ",".join(f"{id}@{HOST}:{own['CONTROLLER']}" for id, own in ports.items()),
        "inter.broker.listener.name": "BROKERS",
        "min.insync.replicas": 2,
    }
    servers = Servers()
    for id, own in ports.items():
        properties = with_listeners({**common, **settings(id)}, own)
        servers[id] = _format_node(id, folder / f"data{id}", folder / f"node{id}.properties", properties, heap)
    return servers


def _format_node(id: int, data: Path, file: Path, settings: Mapping[str, object], heap: str) -> Server:
    properties = {
        "process.roles": "broker,controller",
        "controller.listener.names": "CONTROLLER",
        "node.id": id,
        "broker.rack": f"rack-{id}",  # as in a `chronik.Cluster`
        "log.dirs": data,
        **settings,
    }
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_text("".join(f"{name}={value}\n" for name, value in properties.items()))
    format_storage = java("kafka.tools.StorageTool", "format", "-t", CLUSTER_ID, "-c", str(file))
    subprocess.run(format_storage, check=True, timeout=TIMEOUT_SECONDS, stdout=subprocess.DEVNULL)
    return Server(
        [*java(f"-Xms{heap}", "kafka.Kafka", heap=heap), file],
        listener_ports(settings),
        data,
        file.with_suffix(".log"),
        ready_text=READY_TEXT,
        timeout=TIMEOUT_SECONDS,
    )


def _download_jars(jars: Path) -> None:
    # The final rename ensures that an interrupted download is not mistaken for a complete one.
    download = JARS.with_name("download")
    shutil.rmtree(download, ignore_errors=True)
    download.mkdir(parents=True)
    (download / "pom.xml").write_text(POM.format("".join(DEPENDENCY.format(name, VERSION) for name in ARTIFACTS[jars])))
    command = copy_dependencies("jars")
    subprocess.run(command, cwd=download, check=True, timeout=TIMEOUT_SECONDS, stdin=subprocess.DEVNULL)
    (download / "jars").rename(jars)
