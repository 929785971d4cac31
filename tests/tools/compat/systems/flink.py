"""Flink copies a topic with its exactly-once Kafka source and sink. The job is `tests/clients/flink/CopyTopic.java`."""

from tests.support.jdk import JAVAC

from .copying import TOPICS, copying
from .java import JAVA, build, download, pinned_version
from .pipeline import Guarantee, System

VERSION = pinned_version("flink/pom.xml", "flink-clients")
CONNECTOR_VERSION = pinned_version("flink/pom.xml", "flink-connector-kafka")


def install() -> list[str]:
    folder = build("flink", *download("jars"), (*JAVAC, "-d", "classes", "-cp", "jars/*", "CopyTopic.java"))
    return [*JAVA, "-Djava.io.tmpdir=.", "-cp", f"{folder / 'classes'}:{folder / 'jars' / '*'}", "CopyTopic"]


FLINK = System(
    "Flink", f"{VERSION}, Kafka connector {CONNECTOR_VERSION}", Guarantee.EXACTLY_ONCE, TOPICS, install, copying
)
