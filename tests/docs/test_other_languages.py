"""Runs the examples of docs/testing/other-languages.md with their own test commands, and with `chronik run`."""

import os
import re
import shlex
import shutil
import subprocess
import sysconfig
from pathlib import Path

import pytest

from tests.clients import builds
from tests.support.cli import CHRONIK, ENVIRONMENT
from tests.support.jdk import JAVAC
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


def run(folder: Path, *command: str, status: int = 0, **variables: str) -> str:
    """Runs a command with `chronik` on its PATH, and returns its output."""
    environment = ENVIRONMENT | variables | {"PATH": sysconfig.get_path("scripts") + os.pathsep + os.environ["PATH"]}
    result = subprocess.run(command, cwd=folder, env=environment, capture_output=True, text=True, check=False)
    assert result.returncode == status, result.stdout + result.stderr
    return result.stdout


def explore_and_replay(folder: Path, *command: str) -> tuple[str, str]:
    """Returns the report of the first schedule, and the output of its replay command. Both commands must fail."""
    report = run(
        folder, *CHRONIK, "run", "--explore", "--explore-runs", "1", *CLUSTER_OPTIONS, "--", *command, status=1
    )
    assert "failed 3 of 3 times; passes without it" in report, report
    (replay,) = re.findall(r"^  Replay: chronik (.*)", report, re.MULTILINE)
    return report, run(folder, *CHRONIK, *shlex.split(replay), status=1)


def compile_java(folder: Path, **sources: str) -> None:
    for name, text in sources.items():
        (folder / f"{name}.java").write_text(text)
    compiler = [*JAVAC, *(f"-J{option}" for option in builds.JVM_OPTIONS)]
    subprocess.run([*compiler, "-cp", builds.JUNIT_JARS, *(f"{name}.java" for name in sources)], cwd=folder, check=True)


def write_go_module(folder: Path) -> None:
    for name in ("go.mod", "go.sum"):
        shutil.copy(builds.HERE / "go" / name, folder)
    (folder / "orders_test.go").write_text(example("Go", "go"))


def test_curl_prints_what_the_page_shows(tmp_path):
    shell = build(builds.Recipe(("sh", "-ec"), tools=("curl",)))
    output = run(tmp_path, *CHRONIK, "run", *CLUSTER_OPTIONS, "--", *shell, example("Call a method", "sh"))
    assert output == example("Call a method", "text")


def test_junit(tmp_path):
    command = build(builds.junit())
    compile_java(tmp_path, FailoverTest=example("JUnit", "java"))
    assert " 1 tests successful" in run(tmp_path, *command, "--select-class", "FailoverTest")


def test_go(tmp_path):
    command = build(builds.Recipe(("go", "test", "-v", "./..."), tools=("go",)))
    write_go_module(tmp_path)
    assert "--- PASS" in run(tmp_path, *command)


def test_node(tmp_path):
    build(builds.kafkajs())
    (tmp_path / "orders.test.js").write_text(example("Node.js", "js"))
    modules = str(builds.BUILD_DIR / "kafkajs" / "node_modules")
    assert " pass 1\n" in run(tmp_path, "node", "--test", NODE_PATH=modules)


def test_exploring_finds_the_duplicate_in_go(tmp_path):
    # Compiled once, because `go test` would link the binary for every run.
    compile_tests = build(builds.Recipe(("go", "test", "-c", "-o", "orders.test"), tools=("go",)))
    write_go_module(tmp_path)
    (tmp_path / "billing_test.go").write_text(example("A duplicate in Go", "go"))
    subprocess.run(compile_tests, cwd=tmp_path, check=True)
    report, replay = explore_and_replay(tmp_path, "./orders.test", "-test.run", "TestBilling")
    assert "orders/0 offsets 0 to 2 were delivered again" in report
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
