"""Downloads the test jars of a Kafka release, compiles the shim against them and rewrites Kafka's server classes."""

import hashlib
import os
import shutil
import subprocess
import tempfile
from pathlib import Path

from tests.support import jdk
from tests.support.paths import ROOT

FOLDER = ROOT / "target" / "kafka-tests"
SHIM = Path(__file__).with_name("shim")
STEP_TIMEOUT_SECONDS = 900.0
# The JVMs mostly wait, so the optimizing compiler and a concurrent collector cost more than they save.
FRUGAL_JVM = ("-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-XX:-UsePerfData")

# Artifacts of `org.apache.kafka`, as `name` or `name:classifier`.
COMMON_ARTIFACTS = (
    "kafka_2.13",
    "kafka_2.13:test",
    "kafka-clients:test",
    "kafka-group-coordinator:test",
    "kafka-metadata:test",
    "kafka-server:test",
    "kafka-server-common:test",
    "kafka-streams",
    "kafka-streams:test",
    "kafka-test-common-runtime",
    "kafka-tools",
)
ARTIFACTS = {
    "4.3.1": (
        "kafka-clients-integration-tests:test",
        "kafka-streams-integration-tests:test",
        "kafka-streams-test-utils",
    ),
    "4.4.0": (
        "kafka-clients:test-fixtures",
        "kafka-group-coordinator:test-fixtures",
        "kafka-metadata:test-fixtures",
        "kafka-server:test-fixtures",
        "kafka-server-common:test-fixtures",
        "kafka-streams:test-fixtures",
        "kafka-tools:test",
    ),
}
# The published POMs omit the dependencies of tests. The shim needs Javassist and Objenesis.
LIBRARIES = (
    "junit:junit:4.13.2",
    "org.apache.logging.log4j:log4j-slf4j-impl:2.25.5",  # must match the log4j-core that Kafka depends on
    "org.bouncycastle:bcpkix-jdk18on:1.87",
    "org.hamcrest:hamcrest:3.0",
    "org.javassist:javassist:3.33.0-GA",
    # Kafka's tests are compiled against JUnit 5, on which kafka-test-common-runtime depends.
    "org.junit.jupiter:junit-jupiter:5.14.5",
    "org.junit.platform:junit-platform-launcher:1.14.5",
    "org.mockito:mockito-junit-jupiter:5.25.0",
    "org.objenesis:objenesis:3.6",
)


def class_path(version: str) -> str:
    """Returns the class path for the tests of a release, and first prepares whatever is missing or out of date."""
    jars = _download(version)
    sources = sorted(SHIM.iterdir())
    shim = jars.with_name(f"shim-{_digest(jars.name, *(source.read_text() for source in sources))}.jar")
    if not shim.exists():
        print(f"compiling the shim for Kafka {version}", flush=True)
        with tempfile.TemporaryDirectory(dir=jars.parent) as scratch:
            launcher = [f"-J{option}" for option in FRUGAL_JVM]
            _run(scratch, *jdk.JAVAC, *launcher, "-cp", jars / "*", "-d", "classes", *SHIM.glob("*.java"))
            _run(scratch, "java", *FRUGAL_JVM, "-cp", f"classes{os.pathsep}{jars}/*", "shim.Patcher", "classes")
            shutil.copy(SHIM / "log4j2.properties", f"{scratch}/classes")
            Path(shutil.make_archive(f"{scratch}/shim", "zip", f"{scratch}/classes")).rename(shim)
    return os.pathsep.join(map(str, [shim, *sorted(jars.iterdir())]))


def _download(version: str) -> Path:
    dependencies = ""
    for artifact in (*COMMON_ARTIFACTS, *ARTIFACTS[version]):
        name, _, classifier = artifact.partition(":")
        dependencies += _dependency("org.apache.kafka", name, version, classifier)
    dependencies += "".join(_dependency(*library.split(":")) for library in LIBRARIES)
    jars = FOLDER / version / f"jars-{_digest(dependencies)}"
    if not jars.is_dir():
        print(f"downloading the tests of Kafka {version}", flush=True)
        jars.parent.mkdir(parents=True, exist_ok=True)
        with tempfile.TemporaryDirectory(dir=jars.parent) as scratch:
            Path(scratch, "pom.xml").write_text(
                "<project><modelVersion>4.0.0</modelVersion><groupId>chronik</groupId><artifactId>tests</artifactId>"
                f"<version>1</version><dependencies>{dependencies}</dependencies></project>"
            )
            _run(scratch, *jdk.copy_dependencies("jars"))
            Path(scratch, "jars").rename(jars)
    return jars


def _dependency(group: str, name: str, version: str, classifier: str = "") -> str:
    return (
        f"<dependency><groupId>{group}</groupId><artifactId>{name}</artifactId><version>{version}</version>"
        f"<classifier>{classifier}</classifier></dependency>"
    )


def _digest(*texts: str) -> str:
    return hashlib.sha256("".join(texts).encode()).hexdigest()[:12]


def _run(folder: str, *command: str | Path) -> None:
    environment = {"MAVEN_OPTS": " ".join(FRUGAL_JVM)} | os.environ
    subprocess.run(
        command, cwd=folder, env=environment, check=True, timeout=STEP_TIMEOUT_SECONDS, stdin=subprocess.DEVNULL
    )
