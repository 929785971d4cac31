"""Installing with pip from the source archive and from a git URL, and the check for missing build tools."""

import os
import re
import shlex
import shutil
import subprocess
import sys
import tarfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.support.markdown import code_blocks
from tests.support.paths import DOCS, ROOT, rust_crates
from tests.support.tiers import long

BIN = Path(sys.executable).parent
CARGO = shutil.which("cargo")
WHEEL_BUILD = ROOT / os.environ.get("CARGO_TARGET_DIR", "target") / "pip"
# A git hook that gives each unchanged file of a new clone the modification time that it has in the checkout.
RESTORE_TIMES_HOOK = """#!/bin/sh
git ls-files | while read -r file; do
  if cmp -s "$CHECKOUT/$file" "$file"; then touch -r "$CHECKOUT/$file" "$file"; fi
done
"""
# Only a bound on hangs: without `make wheel`, pip compiles the whole workspace while other tests compete for the cores.
BUILD_TIMEOUT_SECONDS = 1800
DEMO_VERDICT = "verified: a follower served the reads"


@pytest.fixture(scope="module")
def archive(tmp_path_factory) -> Path:
    folder = tmp_path_factory.mktemp("archive")
    subprocess.run([BIN / "maturin", "sdist", "--out", folder], cwd=ROOT, check=True, capture_output=True)
    return next(folder.glob("chronik-*.tar.gz"))


@pytest.fixture
def build_variables(tmp_path: Path) -> Iterator[dict[str, str]]:
    """Environment variables with which pip reuses the crates that `make wheel` compiled, except for the binding.

    Cargo reuses a crate only if every file that the compiler read exists and is older than the build, so a source that
    lacks a file still fails. The files in the source archive have a fixed time in the past; a clone needs the hook.
    """
    target, template = tmp_path / "target", tmp_path / "git-template"
    # Use a copy, or the next `make wheel` could package a crate that was compiled without the uncommitted changes.
    if WHEEL_BUILD.is_dir():
        shutil.copytree(WHEEL_BUILD, target / WHEEL_BUILD.name, symlinks=True)
    hook = template / "hooks" / "post-checkout"
    hook.parent.mkdir(parents=True)
    hook.write_text(RESTORE_TIMES_HOOK)
    hook.chmod(0o755)
    yield {"CARGO_TARGET_DIR": str(target), "GIT_TEMPLATE_DIR": str(template), "CHECKOUT": str(ROOT)}
    shutil.rmtree(target, ignore_errors=True)


def check_package(source: str, variables: dict[str, str]) -> str:
    """Installs `source`, runs the examples and the demo with `.ci/check-package`, and returns the output.

    The same script checks every wheel of a release.
    """
    command = ["bash", str(ROOT / ".ci" / "check-package"), source, sys.executable]
    environment = {name: value for name, value in os.environ.items() if not name.startswith(("CHRONIK_", "PYTEST_"))}
    result = subprocess.run(command, env=environment | variables, capture_output=True, text=True, check=False)
    assert result.returncode == 0, result.stdout + result.stderr
    assert "1 passed" in result.stdout
    return result.stdout


@pytest.mark.extended(reason="builds the source archive")
def test_source_archive_contains_every_crate_and_no_build_artifacts(archive):
    with tarfile.open(archive) as files:
        names = {name.partition("/")[2] for name in files.getnames()}
    crates = {str((crate / "Cargo.toml").relative_to(ROOT)) for crate in rust_crates()}
    assert len(crates) > 10
    assert crates <= names
    assert {"Cargo.lock", "LICENSE", "NOTICE", "THIRD-PARTY-NOTICES", "README.md", ".ci/check-tools"} <= names
    assert "CHANGELOG.md" in names
    assert not [name for name in names if name.startswith(("target/", ".venv/")) or name.endswith(".so")]


@pytest.mark.extended(reason="builds the source archive")
def test_unpacked_source_archive_builds_the_same_archive_without_a_git_checkout(archive, tmp_path):
    subprocess.run(["tar", "-xf", archive, "--strip-components=1"], cwd=tmp_path, check=True)
    (tmp_path / "python" / "chronik" / "_chronik.abi3t.so").touch()
    command = [sys.executable, "-c", "import build_backend; build_backend.build_sdist('dist')"]
    environment = os.environ | {"PYTHONPATH": "packaging", "PATH": f"{BIN}{os.pathsep}{os.environ['PATH']}"}
    result = subprocess.run(command, env=environment, cwd=tmp_path, capture_output=True, text=True, check=False)
    assert result.returncode == 0, result.stderr
    with tarfile.open(archive) as first, tarfile.open(tmp_path / "dist" / archive.name) as second:
        assert sorted(second.getnames()) == sorted(first.getnames())
    assert not (tmp_path / ".git").exists()


def test_uv_watches_every_source_of_the_wheel_and_no_build_output():
    patterns = re.findall(r'{ file = "(.+)" }', (ROOT / "pyproject.toml").read_text())
    watched = {path for pattern in patterns for path in ROOT.glob(pattern)}
    package = {
        path for path in (ROOT / "python").rglob("[!.]*") if path.is_file() and path.parent.name != "__pycache__"
    }
    assert watched & package == {path for path in package if path.suffix not in (".pyd", ".so")}
    manifests = {crate / "Cargo.toml" for crate in rust_crates() if not crate.is_relative_to(ROOT / "rust" / "dev")}
    assert manifests | {ROOT / "Cargo.toml", ROOT / "Cargo.lock", ROOT / "pyproject.toml"} <= watched


@pytest.mark.timeout(BUILD_TIMEOUT_SECONDS)
@pytest.mark.skipif(not (ROOT / ".git").exists(), reason="not a git checkout")
@long("compiles and installs the package")
def test_git_url_and_source_archive_install_and_run_the_demo(archive, build_variables):
    # The clone comes last, because it lacks uncommitted changes and the archive would reuse whatever it compiles.
    assert DEMO_VERDICT in check_package(str(archive), build_variables)
    assert DEMO_VERDICT in check_package(f"git+file://{ROOT}", build_variables)


@pytest.mark.skipif(not (ROOT / ".git").exists(), reason="not a git checkout")
@pytest.mark.extended(reason="downloads maturin")
@pytest.mark.parametrize("installer", ["pip", "uv"])
def test_documented_quick_install_selects_the_unoptimized_profile(installer, tmp_path):
    # The build itself would take minutes, so it stops where cargo would compile. `make check-install` completes it.
    cargo = tmp_path / "cargo"
    cargo.write_text(f'#!/bin/sh\n[ "$1" != rustc ] || {{ echo "$@" >"$0.arguments"; exit 1; }}\nexec {CARGO} "$@"\n')
    cargo.chmod(0o755)
    commands = [command for block in code_blocks(DOCS / "start" / "install.md") for command in block.commands()]
    [command] = [command for command in commands if command.startswith(installer) and "git+URL" in command]
    # pip would build nothing in an environment that already has this version.
    venv = tmp_path / "venv"
    subprocess.run([sys.executable, "-m", "venv", "--without-pip", venv], check=True)
    environment = os.environ | {
        "PATH": os.pathsep.join([str(tmp_path), str(BIN), os.environ["PATH"]]),
        "PIP_PYTHON": str(venv),
        "CARGO": str(cargo),
        "VIRTUAL_ENV": str(venv),
        "UV_CACHE_DIR": str(tmp_path / "cache"),
    }
    words = shlex.split(command.replace("git+URL", f"git+file://{ROOT}"))
    result = subprocess.run(words, env=environment, cwd=tmp_path, capture_output=True, text=True, check=False)
    arguments = tmp_path / "cargo.arguments"
    assert arguments.exists(), result.stdout + result.stderr
    assert re.findall(r"--profile[ =](\w+)", arguments.read_text()) == ["quick"]
    assert '\n[profile.quick]\ninherits = "test"\n' in (ROOT / "Cargo.toml").read_text()


class StubToolchain:
    """A PATH with stub build tools, which a test can remove or replace to simulate an incomplete toolchain."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        for name in ("bash", "dirname", "sed", "uname"):
            (folder / name).symlink_to(shutil.which(name) or "")
        self.add_stub("cargo", "exit 99")
        self.add_stub("rustc", "echo 'rustc 1.100.1 (20ddd0171 2026-11-25)'")
        self.add_stub("cc", "exit 99")
        self.environment = {"PATH": str(folder), "HOME": str(folder), "PYTHON": sys.executable}

    def add_stub(self, name: str, script: str) -> None:
        (self.folder / name).write_text(f"#!/bin/sh\n{script}\n")
        (self.folder / name).chmod(0o755)

    def build_errors(self) -> list[str]:
        """Returns the error lines that the build backend prints before a pip build. Empty if no tool is missing."""
        command = [sys.executable, "-c", "import build_backend; build_backend.get_requires_for_build_wheel()"]
        environment = self.environment | {"PYTHONPATH": str(ROOT / "packaging")}
        result = subprocess.run(command, env=environment, cwd=ROOT, capture_output=True, text=True, check=False)
        assert (result.returncode != 0) == bool(result.stderr), result.stderr
        return result.stderr.splitlines()


@pytest.fixture
def tools(tmp_path) -> StubToolchain:
    return StubToolchain(tmp_path)


def test_complete_toolchain_reports_no_errors(tools):
    assert tools.build_errors() == []


def test_missing_c_compiler_is_reported_in_one_line_with_the_install_command(tools):
    (tools.folder / "cc").unlink()
    [line] = tools.build_errors()
    assert line.startswith("missing: a C compiler")
    assert "install" in line


def test_outdated_rust_is_reported_in_one_line_with_the_update_command(tools):
    tools.add_stub("rustc", "echo 'rustc 1.99.0'")
    [line] = tools.build_errors()
    assert line.startswith("missing: Rust 1.100 or newer; rustc 1.99.0")
    assert line.endswith("rustup update stable")


def test_unwritable_cargo_home_is_reported_in_one_line_with_an_alternative(tools):
    tools.environment["CARGO_HOME"] = "/dev/null/cargo"
    [line] = tools.build_errors()
    assert "/dev/null/cargo cannot be written: export CARGO_HOME=" in line


def test_outdated_python_is_reported_in_one_line_with_how_to_select_another(tools):
    tools.add_stub("python3.14", "if [ \"$1\" = --version ]; then echo 'Python 3.14.8'; else exit 1; fi")
    command = ["bash", str(ROOT / ".ci" / "check-tools")]
    environment = tools.environment | {"PYTHON": "python3.14"}
    result = subprocess.run(command, env=environment, capture_output=True, text=True, check=False)
    assert result.returncode == 1
    assert result.stderr == (
        "missing: Python 3.15 or newer; Python 3.14.8 is too old; name another: make PYTHON=python3.15\n"
    )
