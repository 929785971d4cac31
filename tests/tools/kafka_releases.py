"""Generates the table of API versions behind ``Cluster(kafka_version=...)`` from Apache Kafka's own sources.

    python -m tests.tools.kafka_releases

Maven downloads kafka-clients for each release. To add a release, append it to ``RELEASES`` here, to
``KAFKA_RELEASES`` in the configuration catalogue and to ``KafkaVersion`` in the Python package, and add its feature
levels to ``rust/chronik-broker/src/api/features.rs``.
"""

import argparse
import json
import re
import subprocess
import zipfile
from collections.abc import Iterator
from pathlib import Path

from tests.support.jdk import DEPENDENCY_PLUGIN, MAVEN
from tests.support.paths import ROOT

RELEASES = (
    *("2.1.1", "2.2.2", "2.3.1", "2.4.1", "2.5.1", "2.6.3", "2.7.2", "2.8.2"),
    *("3.0.2", "3.1.2", "3.2.3", "3.3.2", "3.4.1", "3.5.2", "3.6.2", "3.7.2", "3.8.1", "3.9.1"),
    *("4.0.1", "4.1.1", "4.2.0", "4.3.1", "4.4.0"),
)
TABLE = ROOT / "rust/chronik-broker/src/state/release/table.rs"
DOWNLOAD_SECONDS = 300
# KRaft became ready for production in 3.3. Earlier releases are described as brokers that use ZooKeeper.
KRAFT_FROM = (3, 3)
# Kafka 2.7 defines the Raft APIs but disables them. Its definitions have no `listeners` field to indicate that.
RAFT_APIS = ("Vote", "BeginQuorumEpoch", "EndQuorumEpoch", "DescribeQuorum")
# From this release on, the definitions are read from the binary jar, so that no sources jar is needed.
BINARY_FROM = (4, 4)
NOT_OFFERED = -1
HEADER = """\
//! The highest version of each API that each Apache Kafka release offers to clients.
//!
//! Generated from Kafka's message definitions by `python -m tests.tools.kafka_releases`. Do not edit.

/// From the release `(major, minor)` on, the highest version is the third number; -1 means that the API is not offered.
pub(super) type Change = (u8, u8, i16);

/// The changes of each API in release order, indexed by API key.
#[rustfmt::skip]
pub(super) static CHANGES: &[&[Change]] = &[
"""

# An API's key, its name and its highest version.
Api = tuple[int, str, int]


def fetch_jar(release: str, directory: Path, *, sources: bool) -> Path:
    """Returns a jar of kafka-clients at a release, and downloads it if the directory does not have it."""
    jar = directory / f"kafka-clients-{release}{'-sources' if sources else ''}.jar"
    if not jar.exists():
        artifact = f"-Dartifact=org.apache.kafka:kafka-clients:{release}:jar{':sources' if sources else ''}"
        command = [*MAVEN, f"{DEPENDENCY_PLUGIN}:copy", artifact, f"-DoutputDirectory={directory}"]
        subprocess.run(command, check=True, timeout=DOWNLOAD_SECONDS)
    return jar


def apis_from_definitions(jar: zipfile.ZipFile, release: tuple[int, ...]) -> Iterator[Api]:
    """Reads the JSON message definitions, which exist from Kafka 2.2 on."""
    listener = "broker" if release >= KRAFT_FROM else "zkBroker"
    for path in jar.namelist():
        if not re.fullmatch(r"common/message/\w+Request\.json", path):
            continue
        text = re.sub(r"^\s*//.*$", "", jar.read(path).decode(), flags=re.MULTILINE)
        # One definition of Kafka 2.8 has text after its closing brace.
        definition, _ = json.JSONDecoder().raw_decode(text.lstrip())
        name = definition["name"].removesuffix("Request")
        listeners = definition.get("listeners", [] if name in RAFT_APIS else [listener])
        highest = NOT_OFFERED
        if listener in listeners and definition["validVersions"] != "none":
            lowest, highest = (int(definition["validVersions"].split("-")[end]) for end in (0, -1))
            if definition.get("latestVersionUnstable"):
                highest = highest - 1 if highest > lowest else NOT_OFFERED
        yield definition["apiKey"], name, highest


def apis_from_schemas(jar: zipfile.ZipFile) -> Iterator[Api]:
    """Counts the Java schemas of each request, which are all that Kafka 2.1 has."""
    keys = jar.read("org/apache/kafka/common/protocol/ApiKeys.java").decode()
    for key, name, request in re.findall(r'\((\d+), "(\w+)",[^()]*?(\w+Request)\.schemaVersions\(\)', keys):
        source = jar.read(f"org/apache/kafka/common/requests/{request}.java").decode()
        (schemas,) = re.findall(r"schemaVersions\(\)\s*\{\s*return new Schema\s*\[\]\s*\{([^}]*)\}", source)
        yield int(key), name, len(re.findall(r"\w+", schemas)) - 1


def render_table(directory: Path) -> str:
    """Returns the Rust source of the table."""
    names: dict[int, str] = {}
    changes: dict[int, list[tuple[int, ...]]] = {}
    for text in RELEASES:
        release = tuple(int(part) for part in text.split(".")[:2])
        with zipfile.ZipFile(fetch_jar(text, directory, sources=release < BINARY_FROM)) as jar:
            apis = list(apis_from_definitions(jar, release)) or list(apis_from_schemas(jar))
        for key, name, highest in apis:
            names[key] = name
            history = changes.setdefault(key, [])
            if highest != (history[-1][-1] if history else NOT_OFFERED):
                history.append((*release, highest))
    rows = (f"    // {key}: {names[key]}\n    &{changes[key]},\n" for key in range(max(names) + 1))
    return f"{HEADER}{''.join(rows)}];\n"


def main() -> None:
    parser = argparse.ArgumentParser(description="Generates the table of API versions of Apache Kafka releases.")
    parser.add_argument("--jars", type=Path, default=ROOT / "target/kafka-sources", help="the download directory")
    TABLE.write_text(render_table(parser.parse_args().jars))


if __name__ == "__main__":
    main()
