"""Runs pytest sessions in a new environment, and measures what the plugin costs at their start and as they grow.

Each session has 5,000 tests that write one record, and the medians of its first and last 100 are compared. A new
environment has the installed bytecode and no cache of pytest. The memory includes pytest's own reports.
"""

import compileall
import json
import os
import shutil
import subprocess
import sys
from pathlib import Path
from statistics import median
from typing import NamedTuple

import chronik

from ..run import Run
from ..tables import CHRONIK, Sample, Samples

TESTS, WINDOW = 5_000, 100
EMPTY_TESTS, SHORT_SESSIONS = 2_000, 3
SESSION_SECONDS_MAX = 1_800
EARLY = "Time of an early test"

_ONE_RECORD = "{cluster}.produce({topic}, 'x'); assert len({cluster}.records({topic})) == 1"
# The body of a small test, by its fixtures.
BODIES = {
    "chronik_cluster": _ONE_RECORD.format(cluster="chronik_cluster", topic="'orders'"),
    "chronik_async_cluster": "asyncio.run(chronik_async_cluster.produce('orders', 'x'))",
    "chronik_session_cluster": "assert chronik_session_cluster.produce('orders', 'x').offset == number",
    "chronik_scoped_cluster": _ONE_RECORD.format(cluster="chronik_scoped_cluster", topic="'orders'"),
    "chronik_scoped_cluster, chronik_topic": _ONE_RECORD.format(
        cluster="chronik_scoped_cluster", topic="chronik_topic"
    ),
    "chronik_cluster_factory": "chronik_cluster_factory().produce('orders', 'x')",
}
# Records the start of each test and the end of the last, the resident memory at those times, and each setup's duration.
CONFTEST = """
import json, os, pathlib, time

starts, resident, setups = [], [], []
statm = os.open("/proc/self/statm", os.O_RDONLY)

def pytest_runtest_logstart():
    starts.append(time.perf_counter())
    resident.append(int(os.pread(statm, 100, 0).split()[1]) * os.sysconf("SC_PAGE_SIZE"))

def pytest_runtest_logreport(report):
    if report.when == "setup":
        setups.append(report.duration)

def pytest_sessionfinish():
    pytest_runtest_logstart()
    seconds = [later - earlier for earlier, later in zip(starts, starts[1:])]
    pathlib.Path("session.json").write_text(json.dumps([seconds, resident, setups]))
"""


class Session(NamedTuple):
    seconds: list[float]
    resident_bytes: list[int]
    setup_seconds: list[float]


def measure(run: Run) -> Samples:
    _install(run.folder / "packages")
    (run.folder / "pytest.ini").write_text("[pytest]\n")
    (run.folder / "conftest.py").write_text(CONFTEST)
    count, window = max(2, run.scaled(TESTS)), run.scaled(WINDOW)
    for _ in range(run.rounds):
        for _ in range(run.scaled(SHORT_SESSIONS)):
            (first,) = _run_session(run, "chronik_cluster", "pass", 1).setup_seconds
            yield Sample("The first `chronik_cluster` in a new environment", CHRONIK, first, "s", limit=0.04)
            own, other = (
                median(_run_session(run, "", "pass", run.scaled(EMPTY_TESTS), has_plugin=has_plugin).seconds)
                for has_plugin in (True, False)
            )
            yield Sample("An empty test without chronik, relative to no plugin", CHRONIK, own / other, limit=1.1)
        for fixtures, body in BODIES.items():
            session = _run_session(run, fixtures, body, count)
            early, late = median(session.seconds[:window]), median(session.seconds[-window:])
            names = " and ".join(f"`{name}`" for name in fixtures.split(", "))
            row = f"Test {count:,} relative to test {window // 2 or 1}, {names}"
            yield Sample(row, CHRONIK, late / early, limit=1.2)
            yield Sample(row, EARLY, early, "s")
            if fixtures == "chronik_cluster_factory":
                # The first half warms up the allocators.
                kept = session.resident_bytes[count // 2 :]
                growth = max(0, kept[-1] - kept[0]) / (len(kept) - 1)
                yield Sample("Memory kept per test with a stopped cluster", CHRONIK, growth / 1_000, "kB", limit=20)


def _install(folder: Path) -> None:
    """Copies the package as pip leaves it: with Python's bytecode, and without that of pytest's assertion rewriter."""
    shutil.copytree(Path(chronik.__file__).parent, folder / "chronik", ignore=shutil.ignore_patterns("__pycache__"))
    compileall.compile_dir(folder, quiet=1)


def _run_session(run: Run, fixtures: str, body: str, count: int, *, has_plugin: bool = True) -> Session:
    (run.folder / "test_small.py").write_text(
        ("import asyncio\n" if "asyncio" in body else "")
        + f"import pytest\n@pytest.mark.parametrize('number', range({count}))\n"
        + f"def test_small(number, {fixtures}):\n    {body}\n"
    )
    variables = {name: value for name, value in os.environ.items() if not name.startswith("PYTEST")}
    variables |= {"PYTHONPATH": "packages", "PYTHONDONTWRITEBYTECODE": "1", "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
    # `-p chronik` loads the entry point, and marks the package for assertion rewriting as autoloading does.
    options = ["-qx", "--basetemp=tmp", "-p", "no:cacheprovider", *(["-p", "chronik"] if has_plugin else [])]
    with (run.folder / "pytest.log").open("w") as log:
        command = [sys.executable, "-m", "pytest", *options, "test_small.py"]
        subprocess.run(command, cwd=run.folder, env=variables, stdout=log, timeout=SESSION_SECONDS_MAX, check=True)
    return Session(*json.loads((run.folder / "session.json").read_text()))
