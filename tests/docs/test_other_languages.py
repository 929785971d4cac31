"""Runs the examples of docs/testing/other-languages.md with `chronik run --control`."""

from __future__ import annotations

import shutil
import subprocess
from pathlib import Path

import pytest

from tests.clients import builds
from tests.support.cli import CHRONIK, ENVIRONMENT
from tests.support.markdown import code_blocks
from tests.support.paths import DOCS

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


def run_with_control(folder: Path, *command: str, **variables: str) -> str:
    words = [*CHRONIK, "run", "--control", "--nodes", "3", "--port", "auto", "--", *command]
    result = subprocess.run(words, cwd=folder, env=ENVIRONMENT | variables, capture_output=True, text=True, check=False)
    assert result.returncode == 0, result.stdout + result.stderr
    return result.stdout


def test_curl_prints_what_the_page_shows(tmp_path):
    shell = build(builds.Recipe(("sh", "-ec"), tools=("curl",)))
    assert run_with_control(tmp_path, *shell, example("Call a method", "sh")) == example("Call a method", "text")


def test_junit(tmp_path):
    command = build(builds.junit())
    (tmp_path / "FailoverTest.java").write_text(example("JUnit", "java"))
    subprocess.run(["javac", "-cp", builds.JUNIT_JARS, "FailoverTest.java"], cwd=tmp_path, check=True)
    assert " 1 tests successful" in run_with_control(tmp_path, *command, "--select-class", "FailoverTest")


def test_go(tmp_path):
    command = build(builds.Recipe(("go", "test", "-v", "./..."), tools=("go",)))
    for name in ("go.mod", "go.sum"):
        shutil.copy(builds.HERE / "go" / name, tmp_path)
    (tmp_path / "orders_test.go").write_text(example("Go", "go"))
    assert "--- PASS" in run_with_control(tmp_path, *command)


def test_node(tmp_path):
    build(builds.kafkajs())
    (tmp_path / "orders.test.js").write_text(example("Node.js", "js"))
    modules = str(builds.BUILD_DIR / "kafkajs" / "node_modules")
    assert " pass 1\n" in run_with_control(tmp_path, "node", "--test", NODE_PATH=modules)
