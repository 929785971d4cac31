"""The examples of read-your-writes fail without the read gate, at the assertion that makes their claim.

`test_pages.py` and the test of the demo check that they pass with it.
"""

import os
import re
import subprocess
import sys
from pathlib import Path
from xml.etree import ElementTree

import pytest

from tests.support.environments import FROZEN_IMPORTS, NESTED_PYTEST, PLUGIN_PATH
from tests.support.markdown import code_blocks, prose
from tests.support.paths import DOCS, ROOT

GUIDE = DOCS / "testing" / "read-your-writes.md"
GUIDE_TESTS = [block for block in code_blocks(GUIDE) if block.language == "python"]
(COMPARISON,) = [block for block in GUIDE_TESTS if block.heading == "Compare with a Kafka follower"]
LOCAL = 'config={"chronik.read.consistency": "local"}'
HELD_FOLLOWER = ROOT / "tests" / "support" / "held_follower.py"
GATE_OFF = "chronik.test.gate=off"
GATE_ON = "chronik.test.gate=on"
ENVIRONMENT = {name: value for name, value in os.environ.items() if not name.startswith(("CHRONIK_", "PYTEST_"))}
ENVIRONMENT["PYTHONPATH"] = PLUGIN_PATH


def first_block(page: Path, language: str) -> str:
    return next(block.text for block in code_blocks(page) if block.language == language)


def run_python(*arguments: str | Path, folder: Path, typed: str = "") -> subprocess.CompletedProcess[str]:
    command = [sys.executable, *arguments]
    return subprocess.run(
        command, input=typed, capture_output=True, text=True, timeout=120, check=False, cwd=folder, env=ENVIRONMENT
    )


def failures_with(setting: str, folder: Path) -> dict[str, str]:
    """Runs the tests in a folder with a held follower, and returns the report of each failure by its module."""
    options = [*FROZEN_IMPORTS, "-p", "no:cacheprovider", "--junit-xml=report.xml", "--chronik-timeline-dir=."]
    result = run_python(HELD_FOLLOWER, setting, *NESTED_PYTEST, *options, folder=folder)
    assert result.returncode == 1, result.stdout + result.stderr
    cases = ElementTree.parse(folder / "report.xml").iter("testcase")
    return {case.attrib["classname"]: report for case in cases if (report := "".join(case.itertext()))}


def test_the_readmes_program_can_be_pasted_into_the_interpreter(tmp_path: Path):
    # With piped input, every Python version uses the basic REPL, which needs a blank line after a block.
    result = run_python("-i", folder=tmp_path, typed=first_block(ROOT / "README.md", "python") + "\nprint('done')\n")
    assert "Error" not in result.stderr, result.stderr
    assert "Traceback" not in result.stderr, result.stderr
    assert result.stdout.endswith("done\n")


def test_the_readmes_program_fails_without_the_read_gate(tmp_path: Path):
    (tmp_path / "program.py").write_text(first_block(ROOT / "README.md", "python"))
    result = run_python(HELD_FOLLOWER, GATE_OFF, "program.py", folder=tmp_path)
    assert result.returncode == 1
    assert re.search(r"assert consumer.end_offsets.*\n([ ^~]+\n)?AssertionError", result.stderr), result.stderr


def test_the_demo_fails_without_the_read_gate(tmp_path: Path):
    result = run_python(HELD_FOLLOWER, GATE_OFF, "-m", "chronik", "demo", folder=tmp_path)
    assert result.returncode == 1
    assert "!! 5 of 5 follower reads missed the preceding write" in result.stdout, result.stdout + result.stderr


def test_the_tests_that_read_to_the_end_fail_without_the_read_gate(tmp_path: Path):
    # They share one process, because starting pytest and importing the clients takes longer than all of them.
    sources = {
        "first": first_block(DOCS / "start" / "first-test.md", "python"),
        "example": (ROOT / "examples" / "test_read_your_writes.py").read_text(),
        **{f"guide_{block.line}": block.text for block in GUIDE_TESTS if block != COMPARISON},
    }
    for name, source in sources.items():
        (tmp_path / f"test_{name}.py").write_text(source)
    failures = failures_with(GATE_OFF, tmp_path)
    assert set(failures) == {f"test_{name}" for name in sources}
    for report in failures.values():
        assert "AssertionError: assert [] == [b'apples']" in report


@pytest.mark.parametrize(
    ("setting", "marker"), [(GATE_OFF, ""), (GATE_ON, f", {LOCAL}")], ids=["gate-off", "local-consistency"]
)
def test_the_comparison_with_a_kafka_follower_fails_as_the_guide_shows(setting: str, marker: str, tmp_path: Path):
    assert f"`{LOCAL}`" in prose(GUIDE)
    (tmp_path / "test_guide.py").write_text(COMPARISON.text.replace('topics=["orders"]', f'topics=["orders"]{marker}'))
    (report,) = failures_with(setting, tmp_path).values()
    assert first_block(GUIDE, "text") in report
    (timeline,) = tmp_path.glob("*.html")
    assert '"api":"Fetch"' in timeline.read_text()
