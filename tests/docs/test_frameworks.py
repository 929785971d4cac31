"""Runs the framework examples in docs/testing/integrations.md as a reader would, in an environment of their own."""

import os
import re
import subprocess
import warnings
from pathlib import Path

import pytest

from tests.clients.builds import BUILD_DIR, ToolMissingError, streams
from tests.support.environments import (
    FROZEN_IMPORTS,
    NESTED_PYTEST,
    framework_environment,
    link_application_environments,
    link_chronik,
)
from tests.support.markdown import Block, framework_blocks

EXAMPLES = [block for block in framework_blocks() if block.language == "python"]
CHRONIK_FRAME = re.compile(r"chronik/[\w/]+\.py:\d+: in ")

pytestmark = [
    pytest.mark.extended(reason="installs the frameworks from PyPI"),
    pytest.mark.timeout(900),  # the first test may install the frameworks
]


@pytest.mark.parametrize("block", EXAMPLES, ids=lambda block: block.heading)
def test_framework_example_passes(block: Block, tmp_path: Path):
    if block.heading == "Kafka Streams":
        try:
            streams().build()
        except ToolMissingError as missing:
            pytest.skip(str(missing))
        for name in ("billing.jar", "lib"):
            (tmp_path / name).symlink_to(BUILD_DIR / "streams" / name)
    python = framework_environment()
    link_application_environments(block.text, tmp_path)
    (tmp_path / "test_block.py").write_text(block.text)
    packages = link_chronik(tmp_path / "package")
    result = run_example(python, tmp_path / "test_block.py", packages)
    if is_a_race_outside_chronik(result.stdout):
        warnings.warn(f"the example ran a second time after this:\n{result.stdout}", stacklevel=1)
        result = run_example(python, tmp_path / "test_block.py", packages)
    assert result.returncode == 0, result.stdout + result.stderr


def run_example(python: Path, example: Path, packages: Path) -> subprocess.CompletedProcess[str]:
    environment = {name: value for name, value in os.environ.items() if not name.startswith(("PYTEST", "PYTHON"))}
    options = ["-q", "--tb=short", "--disable-warnings", "-p", "no:cacheprovider"]
    return subprocess.run(
        [python, *NESTED_PYTEST, *FROZEN_IMPORTS, *options, example.name],
        cwd=example.parent,
        env=environment | {"PYTHONPATH": str(packages)},
        capture_output=True,
        text=True,
        timeout=120,
        check=False,
    )


def is_a_race_outside_chronik(report: str) -> bool:
    """Whether pytest's output shows a dictionary modified during iteration, with no chronik frame in the traceback."""
    return "dictionary changed size during iteration" in report and not CHRONIK_FRAME.search(report)
