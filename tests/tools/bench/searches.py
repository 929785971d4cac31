"""Runs `pytest --chronik-explore` and `pytest --chronik-replay` on one test, as a user would."""

import json
import os
import signal
import subprocess
import sys
from collections.abc import Mapping
from pathlib import Path
from typing import NamedTuple

SEARCH_SECONDS_MAX, REPLAY_SECONDS_MAX, INTERRUPT_SECONDS_MAX = 3600, 120, 30


class Finding(NamedTuple):
    token: str
    run: int


class NotExploredError(RuntimeError):
    """The search has no result, which must not be mistaken for a result without findings."""


def search(stem: Path, test: Path, environment: Mapping[str, str], *options: str) -> list[Finding]:
    """Explores `test`, which is a file with one test or a node ID. The names of the output files begin with `stem`."""
    report = stem.with_suffix(".jsonl")
    report.write_text("")
    arguments = ["--chronik-explore", f"--chronik-explore-report={report}", *options]
    if _pytest(stem, test, environment, arguments, SEARCH_SECONDS_MAX) is None:
        raise NotExploredError(f"the search timed out after {SEARCH_SECONDS_MAX} s; see {stem}.log")
    return read_findings(report)


def read_findings(report: Path) -> list[Finding]:
    """Returns all tokens, ordered by run. The further tokens of a finding follow its first, and share its run."""
    entries = [json.loads(line) for line in report.read_text().splitlines()]
    if reason := entries[0]["skipped"] if len(entries) == 1 else f"the report has {len(entries)} tests instead of 1":
        raise NotExploredError(f"the test was not explored: {reason}; see {report.with_suffix('.log')}")
    findings = sorted(entries[0]["findings"], key=lambda found: found["run"])
    return [Finding(token, found["run"]) for found in findings for token in (found["token"], *found.get("same", []))]


def replay_passes(stem: Path, test: Path, environment: Mapping[str, str], token: str) -> bool:
    """True if the test passes under the faults of `token`. The plugin fails a test that does not reach them."""
    return _pytest(stem, test, environment, [f"--chronik-replay={token}"], REPLAY_SECONDS_MAX) == 0


def _pytest(stem: Path, test: Path, environment: Mapping[str, str], arguments: list[str], timeout: float) -> int | None:
    """Returns the exit status of pytest, or None after a timeout."""
    # The search tries the tokens in pytest's cache first, so each one starts with an empty cache.
    options = ["-o", f"cache_dir={stem.with_suffix('.cache')}", "--cache-clear", f"--basetemp={stem}"]
    inherited = {name: value for name, value in os.environ.items() if not name.startswith("PYTEST_")}
    with (
        stem.with_suffix(".log").open("w") as output,
        subprocess.Popen(
            [sys.executable, "-m", "pytest", test.name, *arguments, *options],
            cwd=test.parent,
            env={**inherited, **environment},
            stdout=output,
            stderr=subprocess.STDOUT,
        ) as process,
    ):
        try:
            return process.wait(timeout)
        except subprocess.TimeoutExpired:
            # On an interrupt, chronik stops the processes that it has started.
            process.send_signal(signal.SIGINT)
            try:
                process.wait(INTERRUPT_SECONDS_MAX)
            except subprocess.TimeoutExpired:
                process.kill()
            return None
