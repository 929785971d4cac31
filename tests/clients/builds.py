"""The build steps and command line of each client program. `python -m tests.clients.builds` builds them.

Programs in languages other than Python are built under `target/clients`, and rebuilt only when their sources or
build steps change. Manifests next to the sources pin the dependency versions. If a toolchain is not installed,
its clients are skipped with a message that names the missing tool.
"""

import hashlib
import os
import shutil
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from pathlib import Path

from tests.support import jdk
from tests.support.locks import locked
from tests.support.paths import ROOT

HERE = Path(__file__).resolve().parent
BUILD_DIR = ROOT / "target" / "clients"
JUNIT_JARS = str(BUILD_DIR / "junit" / "jars" / "*")
# These JVMs end within seconds, before the optimizing compiler or a parallel garbage collector would pay off.
JVM_OPTIONS = ("-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-XX:-UsePerfData")
JAVA = ("java", *JVM_OPTIONS, "-XX:+UnlockDiagnosticVMOptions", "-XX:-BytecodeVerificationRemote")


class ToolMissingError(Exception):
    """A tool that is needed to build or run a client program is not installed."""


@dataclass(frozen=True)
class Recipe:
    """How to build and run one client program. `language` is the name of its source directory."""

    command: tuple[str, ...]
    language: str = ""
    tools: tuple[str, ...] = ()
    needs_jdk: bool = False
    steps: tuple[tuple[str, ...], ...] = ()
    environment: dict[str, str] = field(default_factory=dict)

    def build(self) -> list[str]:
        """Builds the program unless it is up to date, and returns the command that runs it."""
        for tool in self.tools:
            if shutil.which(tool) is None:
                raise ToolMissingError(f"{tool} is not installed")
        if self.needs_jdk and (missing := jdk.missing_tool()):
            raise ToolMissingError(f"{missing} is not installed")
        if self.steps:
            with locked(self.language):
                self._build_if_outdated()
        return list(self.command)

    def _build_if_outdated(self) -> None:
        stamp = BUILD_DIR / self.language / ".made-of"
        fingerprint = self._fingerprint()
        if stamp.is_file() and stamp.read_text() == fingerprint:
            return
        # Maven adds the jars of a new version next to the old ones, and both would be on the class path.
        for jar in (BUILD_DIR / self.language).glob("*/*.jar"):
            jar.unlink()
        shutil.copytree(HERE / self.language, BUILD_DIR / self.language, dirs_exist_ok=True)
        for step in self.steps:
            result = subprocess.run(
                step,
                cwd=BUILD_DIR / self.language,
                env={"JAVA_TOOL_OPTIONS": " ".join(JVM_OPTIONS)} | os.environ | self.environment,
                stdin=subprocess.DEVNULL,
                capture_output=True,
                text=True,
                check=False,
            )
            if result.returncode != 0:
                raise RuntimeError(f"{' '.join(step)} failed\n{result.stdout[-4000:]}{result.stderr[-4000:]}")
        stamp.write_text(fingerprint)

    def _fingerprint(self) -> str:
        digest = hashlib.sha256(repr(self.steps).encode())
        for path in sorted((HERE / self.language).rglob("*")):
            if path.is_file():
                digest.update(str(path.relative_to(HERE)).encode() + path.read_bytes())
        return digest.hexdigest()


def python(script: str, **environment: str) -> Recipe:
    """Returns the recipe for a script in `python/`, which needs no build."""
    settings = [f"{name}={value}" for name, value in environment.items()]
    return Recipe(("env", *settings, sys.executable, str(HERE / "python" / script)))


def old_kafka_python(version: str) -> Recipe:
    """Returns the recipe for an older kafka-python, which `make venv` installs in a separate directory."""
    folder = ROOT / ".venv" / "clients" / f"kafka-python-{version}"
    return python("with_kafka_python.py", KAFKA_PYTHON=str(folder))


def java(group_protocol: str = "classic", main_class: str = "Client") -> Recipe:
    """Returns the recipe for the Java client."""
    folder = BUILD_DIR / "java"
    return Recipe(
        command=(
            *JAVA,
            "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn",
            f"-Dgroup.protocol={group_protocol}",
            *("-cp", f"{folder / 'client.jar'}:{folder / 'jars' / '*'}", main_class),
        ),
        language="java",
        needs_jdk=True,
        steps=(
            jdk.copy_dependencies("jars"),
            (*jdk.JAVAC, "-d", "classes", "-cp", "jars/*", "Actors.java", "Client.java"),
            # Class data sharing supports only jars.
            ("jar", "--create", "--file", "client.jar", "-C", "classes", "."),
        ),
    )


def java_registry() -> Recipe:
    """Returns the recipe for Confluent's Schema Registry client."""
    folder = BUILD_DIR / "java-registry"
    return Recipe(
        command=(
            *JAVA,
            *("-cp", f"{folder / 'classes'}:{folder / 'jars' / '*'}", "Registry"),
        ),
        language="java-registry",
        needs_jdk=True,
        steps=(
            jdk.copy_dependencies("jars"),
            (*jdk.JAVAC, "-d", "classes", "-cp", "jars/*", "Registry.java"),
        ),
    )


def junit() -> Recipe:
    """Returns the recipe for JUnit's console launcher, which finds compiled tests in the current directory."""
    return Recipe(
        command=(
            *JAVA,
            *("-cp", f".:{JUNIT_JARS}", "org.junit.platform.console.ConsoleLauncher", "execute"),
        ),
        language="junit",
        needs_jdk=True,
        steps=(jdk.copy_dependencies("jars"),),
    )


def streams(application: str = "Billing") -> Recipe:
    """Returns the recipe for a Kafka Streams application, built as a jar with its dependencies in `lib/`."""
    return Recipe(
        command=(
            *JAVA,
            *("-cp", f"{BUILD_DIR / 'streams' / 'billing.jar'}:{BUILD_DIR / 'streams' / 'lib' / '*'}", application),
        ),
        language="streams",
        needs_jdk=True,
        steps=(
            jdk.copy_dependencies("lib"),
            (*jdk.JAVAC, "-d", "classes", "-cp", "lib/*", "Billing.java", "Shop.java"),
            ("jar", "--create", "--file", "billing.jar", "-C", "classes", "."),
        ),
    )


def go(name: str) -> Recipe:
    """Returns the recipe for one of the Go programs."""
    return Recipe(
        command=(str(BUILD_DIR / "go" / "bin" / name),),
        language="go",
        tools=("go",),
        steps=(("go", "build", "-o", "bin/", "./franz", "./sarama", "./sr"),),
    )


def kafkajs(script: str = "client.js") -> Recipe:
    return Recipe(
        command=("node", str(BUILD_DIR / "kafkajs" / script)),
        language="kafkajs",
        tools=("node", "npm"),
        steps=(("npm", "ci", "--engine-strict", "--no-audit", "--no-fund", "--ignore-scripts"),),
    )


def has_openssl() -> bool:
    """Whether OpenSSL's development files are installed. Without them, librdkafka has neither TLS nor SCRAM."""
    return shutil.which("pkg-config") is not None and subprocess.call(["pkg-config", "--exists", "openssl"]) == 0


def rust(name: str) -> Recipe:
    """Returns the recipe for one of the Rust programs."""
    folder = BUILD_DIR / "rust"
    features = ("--features", "openssl") if has_openssl() else ()
    return Recipe(
        command=(str(folder / "target" / "debug" / name),),
        language="rust",
        tools=("cargo", "make"),
        steps=(("cargo", "build", "--quiet", "--locked", *features),),
        # Optimising librdkafka would take most of the build time.
        environment={"CARGO_TARGET_DIR": str(folder / "target"), "CFLAGS": "-O0"},
    )


NON_PYTHON_RECIPES = (go("franz"), kafkajs(), java(), rust("with_rdkafka"))
# The programs that run the job `actors`, which `ACTORS.md` defines.
ACTOR_RECIPES: dict[str, Recipe] = {
    "kafka-python": python("actors_kafka_python.py"),
    "aiokafka": python("actors_aiokafka.py"),
    "confluent-kafka": python("actors_confluent.py"),
    "java": java(main_class="Actors"),
    "franz-go": go("franz"),
}


def main() -> None:
    """Builds the programs concurrently, and prints which are skipped and why."""
    with ThreadPoolExecutor() as pool:
        for recipe, skip_reason in zip(NON_PYTHON_RECIPES, pool.map(_try_build, NON_PYTHON_RECIPES), strict=True):
            if skip_reason:
                print(f"skipped: the clients in {recipe.language}, because {skip_reason}")


def _try_build(recipe: Recipe) -> str:
    """Builds a program. Returns the reason if it is skipped, or an empty string."""
    try:
        recipe.build()
    except ToolMissingError as missing:
        return str(missing)
    return ""


if __name__ == "__main__":
    main()
