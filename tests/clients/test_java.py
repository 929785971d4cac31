"""The client scenarios with the Java client, for classic groups, KIP-848 groups and share groups."""

import subprocess
from pathlib import Path

import pytest

import chronik

from .builds import ToolMissingError, java
from .client_settings import write_properties
from .program import JOB_SECONDS
from .scenarios import (
    FAST_HEARTBEATS,
    CertificateAuth,
    Client,
    ConsumerGroups,
    ExactlyOnceCopy,
    ProduceConsume,
    RackFollowerReads,
    SaslAuth,
    ShareGroups,
    TopicAdmin,
    Transactions,
)

pytestmark = [
    pytest.mark.extended(reason="needs a JDK and Maven"),
    pytest.mark.timeout(900),  # the first test may have to build the program
]


@pytest.fixture(scope="module")
def class_archive(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The classes that the `copy` job loads, archived for class data sharing, which halves the cost of a start."""
    try:
        launcher, *options = java().build()
    except ToolMissingError as missing:
        pytest.skip(str(missing))
    archive = tmp_path_factory.mktemp("java") / "client.jsa"
    job = ["copy", "topic=a", "target=b", "group=copy", "id=copy", "count=1", "end=commit"]
    with chronik.Cluster(1, topics=["a", "b"]) as cluster:
        cluster.produce("a", "value")
        command = [launcher, f"-XX:ArchiveClassesAtExit={archive}", *options, *job]
        # Some JDKs cannot write an archive. A JVM ignores a missing one.
        subprocess.run(
            [*command, f"bootstrap={cluster.bootstrap_servers}"], capture_output=True, timeout=JOB_SECONDS, check=False
        )
    return archive


class JavaClient(Client):
    @pytest.fixture(autouse=True)
    def _share_classes(self, _build_program: None, class_archive: Path) -> None:
        # The JVM would log its warnings to standard output, among the program's events.
        self.command[1:1] = [f"-XX:SharedArchiveFile={class_archive}", "-Xlog:disable"]


class TestJava(
    JavaClient,
    ProduceConsume,
    RackFollowerReads,
    ConsumerGroups,
    Transactions,
    ExactlyOnceCopy,
    TopicAdmin,
    SaslAuth,
    CertificateAuth,
):
    name, version = "Java kafka-clients", "4.4.0"
    recipe = java()
    write_settings = staticmethod(write_properties)


@FAST_HEARTBEATS
class TestJavaConsumerProtocol(JavaClient, ConsumerGroups, ExactlyOnceCopy, ShareGroups):
    name, version = "Java kafka-clients, KIP-848", "4.4.0"
    recipe = java("consumer")
