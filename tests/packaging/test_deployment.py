"""Quick checks of the static binary, the Dockerfile, the Compose file and the systemd unit.

`make deploy-test` runs these files with Podman and systemd; its tests are in tests/deploy.
"""

import os
import re
import shlex
import shutil
import subprocess
from pathlib import Path
from typing import NamedTuple

import pytest
import yaml

from chronik.testing import wait_for
from tests.support.paths import ROOT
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


def test_the_image_stores_data_in_its_volume_and_listens_on_its_exposed_port(binary: Path):
    environment = IMAGE.environment() | {"CHRONIK_CLUSTER_CONFIG": str(PACKAGING / "node.toml")}
    table = run([binary, "--check"], environment).stdout
    assert re.search(rf"^data_dir +{IMAGE.instruction_value('VOLUME')} ", table, re.MULTILINE)
    assert re.search(
        rf"^kafka listener +0\.0\.0\.0:{IMAGE.instruction_value('EXPOSE').split()[0]} ", table, re.MULTILINE
    )


# The compose file.


def test_one_service_of_the_compose_file_builds_the_image_and_none_pulls_it():
    services = yaml.safe_load((PACKAGING / "compose.yaml").read_text())["services"].values()
    assert sum("build" in service for service in services) == 1
    assert {(service["image"], service["pull_policy"]) for service in services} == {("chronik", "never")}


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
