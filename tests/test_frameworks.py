"""The examples of docs/frameworks.md, each as its reader runs it: in an environment with the frameworks."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import pytest

from clients.builds import MADE, ToolMissingError, streams
from environments import link_chronik, python_with
from support import ROOT
from test_docs import DOCS, Block, blocks_of

REQUIREMENTS = ROOT / "tests" / "frameworks.txt"
EXAMPLES = [block for block in blocks_of(DOCS / "frameworks.md") if block.language == "python"]

pytestmark = pytest.mark.timeout(900)  # the first test may install the frameworks


@pytest.mark.skipif(sys.version_info >= (3, 13), reason="bytewax is not there for Python 3.13 and newer")
@pytest.mark.parametrize("block", EXAMPLES, ids=lambda block: block.heading)
def test_an_application_of_a_framework_is_tested(block: Block, tmp_path: Path):
    if block.heading == "Kafka Streams":
        try:
            streams().make()
        except ToolMissingError as missing:
            pytest.skip(str(missing))
        for name in ("billing.jar", "lib"):
            (tmp_path / name).symlink_to(MADE / "streams" / name)
    requirements = [line for line in REQUIREMENTS.read_text().splitlines() if not line.startswith("#")]
    python = python_with(requirements, "frameworks")
    (tmp_path / "test_block.py").write_text(block.text)
    environment = {name: value for name, value in os.environ.items() if not name.startswith(("PYTEST", "PYTHON"))}
    done = subprocess.run(
        [python, "-m", "pytest", "-q", "-p", "no:cacheprovider", "test_block.py"],
        cwd=tmp_path,
        env=environment | {"PYTHONPATH": str(link_chronik(tmp_path / "package"))},
        capture_output=True,
        text=True,
        timeout=120,
        check=False,
    )
    assert done.returncode == 0, done.stdout + done.stderr
