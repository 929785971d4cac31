"""The files in packaging/: the static binary, the container image, the compose file and the systemd unit.

The tests need neither a Docker engine nor a running systemd. They replay the last stage of the Dockerfile in a folder
and run its entry point there as PID 1 of a new namespace. The nodes of the compose file run on local ports.
"""

import os
import re
import shlex
import shutil
import signal
import socket
import subprocess
from collections.abc import Generator, Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import NamedTuple

import pytest
import yaml

from chronik.testing import Connection, wait_for
from tests.support.paths import ROOT
from tests.support.ports import free_ports
from tests.support.servers import server_cluster
from tests.tools.bench.brokers import create_topic
from tests.tools.bench.clients import fill
from tests.tools.bench.machine import resident_bytes

PACKAGING = ROOT / "packaging"
TARGET = Path(os.environ.get("CARGO_TARGET_DIR", ROOT / "target"))
STATIC_BINARY = ROOT / "target" / "server" / "chronik-server"
PATH_ONLY_ENVIRONMENT = {"PATH": os.environ["PATH"]}
"""An environment with only PATH, so that no other variable of the test process affects the command."""


@pytest.fixture(scope="module")
def binary() -> Path:
    """The server binary that cargo built most recently, in any profile."""
    built = [path for path in TARGET.glob("*/chronik-server") if path != STATIC_BINARY]
    if not built:
        pytest.skip(f"there is no chronik-server under {TARGET}; `make test-rust` builds it")
    return max(built, key=lambda path: path.stat().st_mtime)


@pytest.fixture
def static_binary() -> Path:
    if not STATIC_BINARY.exists():
        pytest.skip("target/server/chronik-server is missing; packaging/build-server builds it")
    newest = max(path.stat().st_mtime for path in (ROOT / "rust").rglob("*.rs"))
    if STATIC_BINARY.stat().st_mtime < newest:
        pytest.skip("target/server/chronik-server is older than the sources; packaging/build-server builds it")
    return STATIC_BINARY


class BackgroundProcess:
    """A background process whose output goes to a file."""

    def __init__(self, command: list[str | Path], environment: dict[str, str], log: Path) -> None:
        self._log = log
        with log.open("wb") as output:
            self.process = subprocess.Popen(command, env=environment, stdout=output, stderr=output)

    def log(self) -> str:
        return self._log.read_text(errors="replace")

    def wait_for_line(self, text: str) -> None:
        wait_for(lambda: text in self.log() or self.process.poll() is not None, 30, f"the line {text!r}")
        assert text in self.log(), self.log()

    def close(self) -> None:
        self.process.kill()
        self.process.wait(10)


@contextmanager
def run_in_background(command: list[str | Path], environment: dict[str, str], log: Path) -> Iterator[BackgroundProcess]:
    started = BackgroundProcess(command, environment, log)
    try:
        yield started
    finally:
        started.close()


def run(command: list[str | Path], environment: dict[str, str]) -> subprocess.CompletedProcess[str]:
    return subprocess.run(command, env=environment, capture_output=True, text=True, timeout=30, check=False)


# The static binary.


def test_the_static_binary_returns_memory_when_the_load_ends(static_binary, tmp_path):
    with server_cluster(tmp_path, lambda _: {"durability": "os"}, binary=static_binary) as servers:

        def memory():
            return sum(resident_bytes(server.process.pid) for server in servers.values())

        create_topic(servers, "orders", partitions=20)
        idle = memory()
        fill(servers.bootstrap_servers, "orders", gigabytes=0.3, partitions=20)
        growth = memory() - idle
        wait_for(lambda: memory() - idle < growth / 4, 30, f"most of {growth} bytes to be returned")


# The image.


class Image(NamedTuple):
    """The last stage of a Dockerfile."""

    instructions: list[tuple[str, str]]

    @classmethod
    def read(cls, dockerfile: Path) -> Image:
        text = re.sub(r"^#.*\n", "", dockerfile.read_text(), flags=re.MULTILINE).replace("\\\n", " ")
        stages = re.split(r"^(?=FROM )", text, flags=re.MULTILINE)
        return cls([(line.split()[0], line.partition(" ")[2].strip()) for line in stages[-1].splitlines() if line])

    def instruction_value(self, name: str) -> str:
        [value] = [value for instruction, value in self.instructions if instruction == name]
        return value

    def environment(self) -> dict[str, str]:
        return dict(setting.split("=", 1) for setting in shlex.split(self.instruction_value("ENV")))

    def user(self) -> int:
        user, _, group = self.instruction_value("USER").partition(":")
        assert user == group
        return int(user)

    def command(self, name: str) -> list[str]:
        """Returns the arguments of an instruction, which must be in exec form because the image has no shell."""
        words = re.search(r"\[.*\]$", self.instruction_value(name))
        assert words, name
        return re.findall(r'"([^"]*)"', words[0])

    def populate_root(self, root: Path, binary: Path) -> None:
        """Replays every COPY instruction into `root`, and adds `/proc` and `/etc/hosts` as a container engine would."""
        built = {"/src/target/server/chronik-server": binary, "/empty": None}
        built["/etc/ssl/certs/ca-certificates.crt"] = Path(os.devnull)  # these tests download no JWKS
        built["/usr/share/doc/ca-certificates/copyright"] = Path(os.devnull)
        for value in (value for name, value in self.instructions if name == "COPY"):
            *options, source, destination = value.split()
            installed = root / destination.lstrip("/")
            installed.parent.mkdir(parents=True, exist_ok=True)
            path = built[source] if "--from=build" in options else ROOT / source
            if path is None:
                installed.mkdir()
            else:
                shutil.copy(path, installed)
            for owner in (option.partition("=")[2] for option in options if option.startswith("--chown=")):
                os.chown(installed, *map(int, owner.split(":")))
        (root / "proc").mkdir()
        (root / "etc" / "hosts").write_text("127.0.0.1 node1\n")


IMAGE = Image.read(PACKAGING / "Dockerfile")


def test_the_image_has_the_licenses_and_its_build_context_has_every_copied_file():
    copied = {value.split()[-2] for name, value in IMAGE.instructions if name == "COPY" and "--from=" not in value}
    assert {"LICENSE", "NOTICE", "THIRD-PARTY-NOTICES"} <= copied
    assert {f"!{name}" for name in copied} <= set((ROOT / ".dockerignore").read_text().splitlines())


def test_the_images_user_owns_every_directory_in_which_the_server_looks_for_a_volume():
    source = (ROOT / "rust/chronik-server/src/settings/kafka_volumes.rs").read_text()
    paths = {path for pair in re.findall(r'\("(/.*)", "(/.*)"\)', source) for path in pair}
    owned = {value.split()[-1] for _, value in IMAGE.instructions if f"--chown={IMAGE.user()}:" in value}
    assert paths
    assert paths | {"/tmp"} <= owned


def copy_libraries(binary: Path, root: Path) -> None:
    """Copies the shared libraries that a dynamically linked binary needs into `root`."""
    for library in re.findall(r"(/\S+) \(0x", run(["ldd", binary], PATH_ONLY_ENVIRONMENT).stdout):
        installed = root / library.lstrip("/")
        installed.parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(library, installed)
    # The loader needs its cache to find a library outside the default directories, such as that of a newer GCC.
    shutil.copy("/etc/ld.so.cache", root / "etc")


@pytest.fixture
def namespaces() -> None:
    if os.geteuid() != 0:
        pytest.skip("a PID namespace needs root")
    if shutil.which("unshare") is None or run(["unshare", "--pid", "--fork", "--mount-proc", "true"], {}).returncode:
        pytest.skip("a PID namespace needs unshare, and a kernel that allows it")


class Container:
    """Runs the image's entry point as PID 1, in a root directory that holds the image's files."""

    def __init__(self, root: Path, port: int, log: Path) -> None:
        self._root = root
        self._user = [f"--setgid={IMAGE.user()}", f"--setuid={IMAGE.user()}"]
        self._environment = IMAGE.environment() | {"CHRONIK_KAFKA_PORT": str(port), "CHRONIK_BIND_ADDR": "node1"}
        isolated = ["unshare", "--pid", "--fork", "--kill-child", "--mount-proc=/proc", f"--root={root}", *self._user]
        self.running = BackgroundProcess(
            [shutil.which("unshare") or "", *isolated[1:], *IMAGE.command("ENTRYPOINT")], self._environment, log
        )

    def init_pid(self) -> int:
        """Returns the host PID of the container's PID 1."""
        [child] = Path(f"/proc/{self.running.process.pid}/task/{self.running.process.pid}/children").read_text().split()
        return int(child)

    def run_health_check(self) -> subprocess.CompletedProcess[str]:
        inside = [shutil.which("nsenter") or "", f"--target={self.init_pid()}", "--pid", "--mount", "--root"]
        return run([*inside, *self._user, *IMAGE.command("HEALTHCHECK")], self._environment)


@pytest.fixture(params=["binary", "static_binary"])
def container(request: pytest.FixtureRequest, namespaces: None, tmp_path: Path) -> Generator[Container]:
    binary: Path = request.getfixturevalue(request.param)
    root = tmp_path / "root"
    root.mkdir()
    IMAGE.populate_root(root, binary)
    if request.param == "binary":
        copy_libraries(binary, root)
    [port] = free_ports(1)
    # The image's unprivileged user must be able to enter the root directory, whatever the umask is.
    os.chmod(root, 0o755)
    started = Container(root, port, tmp_path / "log")
    try:
        started.running.wait_for_line("is ready")
        yield started
    finally:
        started.running.close()


@pytest.mark.parametrize("name", [IMAGE.instruction_value("STOPSIGNAL"), "SIGINT"])
@pytest.mark.extended(reason="needs root and unshare")
def test_the_image_is_healthy_and_pid_1_shuts_down_cleanly(container: Container, name: str):
    checked = container.run_health_check()
    assert (checked.returncode, checked.stdout, checked.stderr) == (0, "node 1 is ready\n", "")
    os.kill(container.init_pid(), signal.Signals[name])
    assert container.running.process.wait(15) == 0, container.running.log()
    assert f"{name} received, stopping node 1" in container.running.log()
    assert "node 1 has stopped" in container.running.log()


def test_the_image_stores_data_in_its_volume_and_listens_on_its_exposed_port(binary: Path):
    environment = IMAGE.environment() | {"CHRONIK_CLUSTER_CONFIG": str(PACKAGING / "node.toml")}
    table = run([binary, "--check"], environment).stdout
    assert re.search(rf"^data_dir +{IMAGE.instruction_value('VOLUME')} ", table, re.MULTILINE)
    assert re.search(
        rf"^kafka listener +0\.0\.0\.0:{IMAGE.instruction_value('EXPOSE').split()[0]} ", table, re.MULTILINE
    )


# The compose file.


class Service(NamedTuple):
    """A node of the compose file."""

    environment: dict[str, str]
    published: str
    """The host port that is mapped to the node's Kafka listener."""


def compose_services() -> dict[int, Service]:
    text = re.sub(r"\$\{\w+:-([^}]*)\}", r"\1", (PACKAGING / "compose.yaml").read_text())
    text = re.sub(r"\$\{CHRONIK_RAFT_SECRET:\?[^}]*\}", "0123456789abcdef" * 4, text)
    common = dict(re.findall(r"^  (CHRONIK_\w+): (.+)$", text, re.MULTILINE))
    found = {}
    for id, service in re.findall(r"^  node(\d):\n((?:    .*\n)+)", text, re.MULTILINE):
        [port] = re.findall(r"^      - 127\.0\.0\.1:(\d+):9092$", service, re.MULTILINE)
        found[int(id)] = Service(common | dict(re.findall(r"^      (CHRONIK_\w+): (.+)$", service, re.MULTILINE)), port)
    return found


def test_one_service_of_the_compose_file_builds_the_image_and_none_pulls_it():
    services = yaml.safe_load((PACKAGING / "compose.yaml").read_text())["services"].values()
    assert sum("build" in service for service in services) == 1
    assert {(service["image"], service["pull_policy"]) for service in services} == {("chronik", "never")}


def test_the_nodes_of_the_compose_file_become_healthy_together(binary: Path, tmp_path: Path):
    nodes = compose_services()
    assert list(nodes) == [1, 2, 3]
    assert all("CHRONIK_RAFT_SECRET" in service.environment for service in nodes.values())
    kafka, raft = (dict(zip(nodes, free_ports(len(nodes)), strict=True)) for _ in range(2))
    published = {service.published: kafka[id] for id, service in nodes.items()}

    def to_local_addresses(id: int, value: str) -> str:
        """Replaces container host names and published ports in a setting with loopback addresses and free ports."""
        value = re.sub(r"node(\d):9092:5001", lambda n: f"127.0.0.1:{kafka[int(n[1])]}:{raft[int(n[1])]}", value)
        value = re.sub(r"^0\.0\.0\.0:5001$", f"127.0.0.1:{raft[id]}", value)
        return re.sub(r"^127\.0\.0\.1:(\d{4})$", lambda port: f"127.0.0.1:{published.get(port[1], port[1])}", value)

    environments = {
        id: IMAGE.environment()
        | {name: to_local_addresses(id, value) for name, value in service.environment.items()}
        | {
            "CHRONIK_CLUSTER_CONFIG": str(PACKAGING / "node.toml"),
            "CHRONIK_DATA_DIR": str(tmp_path / f"data{id}"),
            "CHRONIK_BIND_ADDR": "127.0.0.1",
        }
        for id, service in nodes.items()
    }

    def run_health_check(id: int) -> tuple[int, str]:
        result = run([binary, *IMAGE.command("HEALTHCHECK")[1:]], environments[id])
        assert len((result.stdout + result.stderr).splitlines()) == 1, result
        return result.returncode, result.stdout + result.stderr

    with ExitStack() as stack:

        def start(id: int) -> BackgroundProcess:
            return stack.enter_context(run_in_background([binary], environments[id], tmp_path / f"log{id}"))

        code, reason = run_health_check(1)
        assert (code, "refused" in reason) == (1, True), reason
        first = start(1)
        first.wait_for_line("is listening")
        code, reason = run_health_check(1)
        assert (code, "a majority" in reason) == (1, True), reason
        for node in (first, start(2), start(3)):
            node.wait_for_line("is ready")
        assert [run_health_check(id) for id in nodes] == [(0, f"node {id} is ready\n") for id in nodes]
        with Connection(f"127.0.0.1:{kafka[2]}") as connection:
            brokers = connection.metadata([]).brokers
        assert {broker.node_id: (broker.host, broker.port) for broker in brokers} == {
            id: ("127.0.0.1", port) for id, port in kafka.items()
        }


# The systemd unit.

UNIT = PACKAGING / "chronik-server.service"


@pytest.mark.extended(reason="needs systemd")
def test_systemd_accepts_the_unit_without_warnings(tmp_path: Path):
    units = Path("/usr/lib/systemd/system")
    if shutil.which("systemd-analyze") is None or not units.exists():
        pytest.skip("systemd is not installed")
    shutil.copytree(units, tmp_path / units.relative_to("/"), symlinks=True)
    shutil.copy(UNIT, tmp_path / units.relative_to("/"))
    [binary] = re.findall(r"^ExecStart=(\S+)", UNIT.read_text(), re.MULTILINE)
    installed = tmp_path / binary.lstrip("/")
    installed.parent.mkdir(parents=True)
    installed.touch(0o755)
    result = run(["systemd-analyze", "verify", f"--root={tmp_path}", UNIT.name], PATH_ONLY_ENVIRONMENT)
    assert (result.returncode, result.stdout, result.stderr) == (0, "", "")


def test_the_server_notifies_the_service_manager(binary: Path, tmp_path: Path):
    assert "\nType=notify\n" in UNIT.read_text()
    [port] = free_ports(1)
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as manager:
        manager.bind(str(tmp_path / "notify"))
        manager.settimeout(30)
        environment = {"NOTIFY_SOCKET": str(tmp_path / "notify"), "CHRONIK_DATA_DIR": str(tmp_path / "data")}
        with run_in_background([binary, "--kafka-port", str(port)], environment, tmp_path / "log") as server:
            assert manager.recv(4096).splitlines()[0] == b"READY=1"
            Connection(f"127.0.0.1:{port}").close()
            assert manager.recv(4096) == b"STATUS=ready"
            server.process.terminate()
            assert manager.recv(4096).splitlines()[0] == b"STOPPING=1"
            assert server.process.wait(15) == 0
