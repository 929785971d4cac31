"""The scripts and workflows that make a release, as far as they can be checked without building one."""

import re
import subprocess
from typing import Any

import pytest
import yaml

import chronik
from tests.support.paths import ROOT

RUST_ACTION = "./.github/actions/rust"


def jobs(workflow: str) -> dict[str, Any]:
    return yaml.safe_load((ROOT / ".github" / "workflows" / workflow).read_text())["jobs"]


@pytest.mark.parametrize(
    ("pattern", "files"),
    [
        (r"(?:RUST_VERSION: | rust:)([\d.]+)", [f"{RUST_ACTION}/action.yml", "packaging/Dockerfile"]),
        (r"(?:ZIGLANG_VERSION=|ziglang==)([\d.]+)", [".ci/release", "Makefile", "packaging/Dockerfile"]),
        (r"(?:ZIGBUILD_VERSION=|cargo-zigbuild==)([\d.]+)", [".ci/release", "Makefile", "packaging/Dockerfile"]),
    ],
    ids=["rust", "zig", "cargo-zigbuild"],
)
def test_all_builds_pin_the_same_version_of_a_tool(pattern: str, files: list[str]):
    versions = {file: re.findall(pattern, (ROOT / file).read_text()) for file in files}
    [version] = versions[files[0]]
    assert re.fullmatch(r"\d+\.\d+\.\d+", version)
    assert versions == {file: [version] for file in files}


@pytest.mark.parametrize("workflow", ["checks.yml", "release.yml"])
def test_every_job_that_compiles_installs_the_pinned_toolchain(workflow: str):
    # Only the jobs that compile need Python.
    actions = {name: [step.get("uses", "") for step in job.get("steps", [])] for name, job in jobs(workflow).items()}
    compiling = [name for name in actions if any(action.startswith("actions/setup-python") for action in actions[name])]
    assert compiling
    assert [name for name in compiling if RUST_ACTION not in actions[name]] == []


def release(*arguments: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(["bash", ROOT / ".ci" / "release", *arguments], capture_output=True, text=True, check=False)


def test_the_workflow_builds_every_artifact_and_publishes_only_after_all_other_jobs():
    workflow = jobs("release.yml")
    assert [name for name in release("--list").stdout.split() if name not in str(workflow)] == []
    assert workflow["checks"]["uses"] == "./.github/workflows/checks.yml"
    assert workflow["checks"]["needs"] == "version"
    assert set(workflow["publish"]["needs"]) == set(workflow) - {"version", "publish", "publish-server"}
    assert workflow["publish-server"]["needs"] == "publish"


def test_a_tag_must_match_the_version():
    assert release("--check-tag", f"v{chronik.__version__}").returncode == 0
    rejected = release("--check-tag", f"v{chronik.__version__}1")
    assert rejected.returncode == 1
    assert rejected.stderr.endswith(f"expected v{chronik.__version__}\n")


def test_the_profile_check_finds_the_symbols_of_its_crate():
    symbol = "_RNvNtCs6Xq2lB9fTkW_15chronik_replica4gate4open"
    [function] = re.findall(r"^symbols\(\) .*", (ROOT / "packaging" / "build-pgo-wheel").read_text(), re.MULTILINE)
    # The lines have the formats of llvm-profdata and llvm-nm.
    lines = f"  chronik_replica.1f-cgu.0;{symbol}:\n-------- T {symbol}\n  {symbol.replace('replica', 'history')}:\n"
    result = subprocess.run(
        ["bash", "-c", f"{function}; symbols"], input=lines, capture_output=True, text=True, check=True
    )
    assert result.stdout.split() == [symbol]
