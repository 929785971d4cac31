"""Runs the examples of docs/testing/other-languages.md with `chronik run`."""

from __future__ import annotations

import re
import shlex
import shutil
import subprocess
from pathlib import Path

import pytest

from tests.clients import builds
from tests.support.cli import CHRONIK, ENVIRONMENT
from tests.support.markdown import code_blocks
from tests.support.paths import DOCS

CLUSTER_OPTIONS = ("--control", "--nodes", "3", "--port", "auto")

pytestmark = [
    pytest.mark.extended(reason="needs curl, Go, Node.js and Java"),
    pytest.mark.timeout(900),  # a test may have to download its libraries
]


def example(heading: str, language: str) -> str:
    blocks = code_blocks(DOCS / "testing" / "other-languages.md")
    (text,) = (block.text for block in blocks if (block.heading, block.language) == (heading, language))
    return text


def build(recipe: builds.Recipe) -> list[str]:
    try:
        return recipe.build()
    except builds.ToolMissingError as missing:
        pytest.skip(str(missing))


def run_chronik(folder: Path, arguments: list[str], status: int, **variables: str) -> str:
    result = subprocess.run(
        [*CHRONIK, *arguments], cwd=folder, env=ENVIRONMENT | variables, capture_output=True, text=True, check=False
    )
    assert result.returncode == status, result.stdout + result.stderr
    return result.stdout


def run_with_control(folder: Path, *command: str, **variables: str) -> str:
    return run_chronik(folder, ["run", *CLUSTER_OPTIONS, "--", *command], 0, **variables)


def explore_and_replay(folder: Path, *command: str) -> tuple[str, str]:
    """Returns the report of the first schedule, and the output of its replay command. Both commands must fail."""
    report = run_chronik(folder, ["run", "--explore", "--explore-runs", "1", *CLUSTER_OPTIONS, "--", *command], 1)
    assert "failed 3 of 3 times; passes without it" in report, report
    (replay,) = re.findall(r"^  Replay: chronik (.*)", report, re.MULTILINE)
    return report, run_chronik(folder, shlex.split(replay), 1)


def compile_java(folder: Path, **sources: str) -> None:
    for name, text in sources.items():
        (folder / f"{name}.java").write_text(text)
    subprocess.run(["javac", "-cp", builds.JUNIT_JARS, *(f"{name}.java" for name in sources)], cwd=folder, check=True)


def write_go_module(folder: Path) -> None:
    for name in ("go.mod", "go.sum"):
        shutil.copy(builds.HERE / "go" / name, folder)
    (folder / "orders_test.go").write_text(example("Go", "go"))


def test_curl_prints_what_the_page_shows(tmp_path):
    shell = build(builds.Recipe(("sh", "-ec"), tools=("curl",)))
    assert run_with_control(tmp_path, *shell, example("Call a method", "sh")) == example("Call a method", "text")


def test_junit(tmp_path):
    command = build(builds.junit())
    compile_java(tmp_path, FailoverTest=example("JUnit", "java"))
    assert " 1 tests successful" in run_with_control(tmp_path, *command, "--select-class", "FailoverTest")


def test_go(tmp_path):
    command = build(builds.Recipe(("go", "test", "-v", "./..."), tools=("go",)))
    write_go_module(tmp_path)
    assert "--- PASS" in run_with_control(tmp_path, *command)


def test_node(tmp_path):
    build(builds.kafkajs())
    (tmp_path / "orders.test.js").write_text(example("Node.js", "js"))
    modules = str(builds.BUILD_DIR / "kafkajs" / "node_modules")
    assert " pass 1\n" in run_with_control(tmp_path, "node", "--test", NODE_PATH=modules)


def test_exploring_finds_the_duplicate_in_go(tmp_path):
    # Compiled once, because `go test` would link the binary for every run.
    compile_tests = build(builds.Recipe(("go", "test", "-c", "-o", "orders.test"), tools=("go",)))
    write_go_module(tmp_path)
    (tmp_path / "billing_test.go").write_text(example("A duplicate in Go", "go"))
    subprocess.run(compile_tests, cwd=tmp_path, check=True)
    report, replay = explore_and_replay(tmp_path, "./orders.test", "-test.run", "TestBilling")
    assert "  Duplicates: " in report
    assert "--replay 'evict@OffsetCommit:billing#1'" in report
    assert "the total is 120, want 60" in report
    assert "the total is 120, want 60" in replay


def test_exploring_finds_the_crash_in_java(tmp_path):
    command = build(builds.junit())
    compile_java(tmp_path, FailoverTest=example("JUnit", "java"), ShippingTest=example("A crash in Java", "java"))
    report, replay = explore_and_replay(tmp_path, *command, "--select-class", "ShippingTest")
    assert "--replay 'evict@OffsetCommit:shipping#1'" in report
    assert "CommitFailedException" in report
    assert "CommitFailedException" in replay
