"""Downloads Apache Kafka from Maven Central and runs it as the reference broker, a single node on loopback."""

from __future__ import annotations

import shutil
import subprocess
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from signal import SIGKILL

from chronik.testing import wait_for
from tests.support.paths import ROOT
from tests.support.ports import free_ports

from .broker import wait_for_coordinators
from .listeners import Listeners

VERSION = "4.3.1"
FOLDER = ROOT / "target" / "parity"
START_SECONDS = 60.0
DOWNLOAD_SECONDS = 900.0
CLUSTER_ID = "MkU3OEVBNTcwNTJENDM2Qk"
JAVA = ("java", "-Xmx1G", "-XX:+UseSerialGC", "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn")
POM = f"""<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion><groupId>chronik</groupId><artifactId>parity</artifactId><version>1</version>
  <dependencies>
    <dependency><groupId>org.apache.kafka</groupId><artifactId>kafka_2.13</artifactId><version>{VERSION}</version></dependency>
    <dependency><groupId>org.apache.kafka</groupId><artifactId>kafka-tools</artifactId><version>{VERSION}</version></dependency>
    <dependency><groupId>org.slf4j</groupId><artifactId>slf4j-simple</artifactId><version>1.7.36</version></dependency>
  </dependencies>
</project>
"""


def missing_tool() -> str | None:
    """Returns the first of `java` and `mvn` that is not installed, or None."""
    return next((tool for tool in ("java", "mvn") if shutil.which(tool) is None), None)


def java(*arguments: str) -> list[str]:
    """Returns the command that runs a Java class with Apache Kafka on the class path."""
    return [*JAVA, "-cp", f"{_ensure_jars()}/*", *arguments]


def format_storage(properties: Path, settings: Mapping[str, str]) -> None:
    """Writes a node's settings to `properties` and formats its data directory."""
    command = java("kafka.tools.StorageTool", "format", "-t", CLUSTER_ID, "-c", str(properties))
    properties.write_text("".join(f"{name}={value}\n" for name, value in settings.items()))
    subprocess.run(command, check=True, timeout=START_SECONDS, stdout=subprocess.DEVNULL)


def cluster_node_settings(
    id: int, data: Path, controllers: Mapping[int, str], *, brokers: str, clients: str, advertised: str
) -> dict[str, str]:
    """Returns the settings of one node of a cluster in which every node is both broker and controller.

    `brokers` and `clients` are the addresses of its inter-broker and client listeners, and `advertised` is the address
    that it advertises to clients.
    """
    internal_listeners = f"BROKERS://{brokers},CONTROLLER://{controllers[id]}"
    return {
        "process.roles": "broker,controller",
        "node.id": str(id),
        "broker.rack": f"rack-{id}",
        "log.dirs": str(data),
        "min.insync.replicas": "2",
        "controller.quorum.voters": ",".join(f"{other}@{address}" for other, address in controllers.items()),
        "controller.listener.names": "CONTROLLER",
        "inter.broker.listener.name": "BROKERS",
        "listener.security.protocol.map": "CLIENTS:PLAINTEXT,BROKERS:PLAINTEXT,CONTROLLER:PLAINTEXT",
        "listeners": f"CLIENTS://{clients},{internal_listeners}",
        "advertised.listeners": f"CLIENTS://{advertised},{internal_listeners}",
    }


class ApacheKafka:
    """A single Kafka node that is its own controller. Its output is kept in `target/parity/kafka.log`."""

    def __init__(self, settings: Mapping[str, str], data: Path = FOLDER / "data") -> None:
        self._port, controller_port = free_ports(2)
        self.address = f"127.0.0.1:{self._port}"
        self.data = data
        self._process: subprocess.Popen[bytes] | None = None
        self._properties = FOLDER / "server.properties"
        self.listeners = Listeners(settings, PLAINTEXT=self._port, CONTROLLER=controller_port)
        properties = {
            "process.roles": "broker,controller",
            "node.id": "1",
            "controller.quorum.voters": f"1@127.0.0.1:{controller_port}",
            "controller.listener.names": "CONTROLLER",
            "log.dirs": str(data),
            "broker.rack": "rack-1",  # the rack of the first node of an embedded chronik cluster
            "offsets.topic.replication.factor": "1",
            "transaction.state.log.replication.factor": "1",
            "transaction.state.log.min.isr": "1",
            "share.coordinator.state.topic.replication.factor": "1",
            "share.coordinator.state.topic.min.isr": "1",
        } | self.listeners.settings
        shutil.rmtree(data, ignore_errors=True)
        format_storage(self._properties, properties)

    def start(self) -> int:
        """Starts the broker, waits until its listeners accept connections, and returns its process id."""
        with (FOLDER / "kafka.log").open("wb") as log:
            command = java("kafka.Kafka", str(self._properties))
            process = self._process = subprocess.Popen(command, stdout=log, stderr=log)
        wait_for(lambda: process.poll() is not None or self.listeners.are_listening(), START_SECONDS, "Apache Kafka")
        if process.poll() is not None:
            raise RuntimeError(f"Apache Kafka exited during startup; see {FOLDER / 'kafka.log'}")
        return process.pid

    def end(self, signal: int = SIGKILL) -> None:
        if self._process is not None:
            self._process.send_signal(signal)
            self._process.wait()


@contextmanager
def apache_kafka(settings: Mapping[str, str]) -> Iterator[str]:
    """Runs a broker for the duration of the `with` block and yields its address."""
    kafka = ApacheKafka(settings)
    try:
        kafka.start()
        wait_for_coordinators(kafka.address)
        yield kafka.address
    finally:
        kafka.end()
        shutil.rmtree(kafka.data, ignore_errors=True)


def _ensure_jars() -> Path:
    """Returns the directory with Kafka's jars, and downloads them first if it does not exist."""
    jars = FOLDER / f"kafka-and-tools-{VERSION}"
    if not jars.is_dir():
        download_dir = FOLDER / "download"
        shutil.rmtree(download_dir, ignore_errors=True)
        download_dir.mkdir(parents=True)
        (download_dir / "pom.xml").write_text(POM)
        command = ("mvn", "--quiet", "--batch-mode", "dependency:copy-dependencies", "-DoutputDirectory=jars")
        subprocess.run(command, cwd=download_dir, check=True, timeout=DOWNLOAD_SECONDS, stdin=subprocess.DEVNULL)
        (download_dir / "jars").rename(jars)
    return jars
