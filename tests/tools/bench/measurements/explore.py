"""Measures which bugs `pytest --chronik-explore` finds in the applications of `../applications`, and how reliably."""

from __future__ import annotations

import json
import os
import signal
import subprocess
import sys
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path
from typing import NamedTuple

from ..run import Run
from ..tables import Sample, Samples

APPLICATIONS = Path(__file__).parent.parent / "applications"
ALL = "All applications"
FOUND, SECONDS, RUN = "Bugs found", "Time to the first finding", "Run of the first finding"
FALSE_FINDINGS, SAME_REPLAYS = "Findings in the corrected version", "Replays that fail the same way"
FOUND_PERCENT_MIN, SAME_REPLAYS_PERCENT_MIN, SECONDS_MAX = 80, 99, 10

# A run is mostly idle, so more pytest processes than cores can work concurrently.
PYTEST_PROCESSES_MAX = 8
# The search of a corrected version is not timed, so it need not be serial.
CORRECTED_JOBS = 2
REPLAYS = 8
SEARCH_SECONDS_MAX, REPLAY_SECONDS_MAX, INTERRUPT_SECONDS_MAX = 1800, 120, 30


class Finding(NamedTuple):
    test: str
    token: str
    run: int
    seconds: float


class Result(NamedTuple):
    name: str
    first: Finding | None
    """The first finding in the version with the bug."""
    false_findings: int
    failures: list[str | None]
    """The exception type and line of each replay of `first`, or None for a replay that did not fail in the test."""

    @property
    def same_failures(self) -> int:
        return max(Counter(filter(None, self.failures)).values(), default=0)


def measure(run: Run) -> Samples:
    files = sorted(APPLICATIONS.glob("test_*.py"))
    with ThreadPoolExecutor(PYTEST_PROCESSES_MAX) as pool:
        for _ in range(run.rounds):
            yield from summarize_results(list(pool.map(partial(_examine, run), files[: run.scaled(len(files))])))


def summarize_results(results: list[Result]) -> Samples:
    found = [result for result in results if result.first]
    total = len(results)
    yield Sample(ALL, FOUND, len(found), f"of {total}", minimum=total * FOUND_PERCENT_MIN / 100)
    yield Sample(ALL, FALSE_FINDINGS, sum(result.false_findings for result in results), limit=0)
    if found:
        # Rounds down, so that a single different replay is never shown as 100 %.
        percent = 100 * sum(result.same_failures for result in found) // sum(len(result.failures) for result in found)
        yield Sample(ALL, SAME_REPLAYS, percent, "%", minimum=SAME_REPLAYS_PERCENT_MIN)
    for result in results:
        row = f"`{result.name}`"
        yield Sample(row, FOUND, 1 if result.first else 0)
        yield Sample(row, FALSE_FINDINGS, result.false_findings)
        if result.first:
            yield Sample(row, SAME_REPLAYS, result.same_failures, f"of {len(result.failures)}")
            yield Sample(row, SECONDS, result.first.seconds, "s")
            yield Sample(row, RUN, result.first.run)
            yield Sample(ALL, SECONDS, result.first.seconds, "s", SECONDS_MAX)
            yield Sample(ALL, RUN, result.first.run)


def _examine(run: Run, file: Path) -> Result:
    name = file.stem.removeprefix("test_")
    findings = _search(run.folder / f"{name}-buggy", file, "buggy", jobs=1)
    false_findings = _search(run.folder / f"{name}-fixed", file, "fixed", jobs=CORRECTED_JOBS)
    for finding in false_findings:
        print(f"finding in a corrected version: {finding.test} --chronik-replay '{finding.token}'", file=sys.stderr)
    first = min(findings, key=lambda finding: finding.seconds, default=None)
    replays = range(run.scaled(REPLAYS) if first else 0)
    failures = [_replay(run.folder / f"{name}-replay-{number}", first) for number in replays]
    return Result(name, first, len(false_findings), failures)


def _search(stem: Path, file: Path, version: str, jobs: int) -> list[Finding]:
    report = stem.with_suffix(".jsonl")
    report.unlink(missing_ok=True)
    options = ["--chronik-explore", f"--chronik-explore-jobs={jobs}", f"--chronik-explore-report={report}"]
    _pytest(stem, [file.name, "-k", f"[{version}]", *options], SEARCH_SECONDS_MAX)
    entries = [json.loads(line) for line in report.read_text().splitlines()] if report.exists() else []
    # A corrected version that was not explored would otherwise count as one without findings.
    if len(entries) != 1 or entries[0]["skipped"]:
        reason = entries[0]["skipped"] if len(entries) == 1 else f"the report has {len(entries)} tests instead of 1"
        raise RuntimeError(f"{file.name} [{version}] was not explored: {reason}; see {stem}.log")
    (entry,) = entries
    return [Finding(entry["test"], found["token"], found["run"], found["seconds"]) for found in entry["findings"]]


def _replay(stem: Path, finding: Finding) -> str | None:
    failure = stem.with_suffix(".failure")
    failure.unlink(missing_ok=True)
    options = [f"--chronik-replay={finding.token}", f"--failure-file={failure}"]
    try:
        output = _pytest(stem, [finding.test, *options], REPLAY_SECONDS_MAX)
    except subprocess.TimeoutExpired:
        return None
    return failure.read_text() if failure.exists() and "point not reached" not in output else None


def _pytest(stem: Path, arguments: list[str], timeout: float) -> str:
    """Runs pytest, and returns its output, which is also kept in a file."""
    log, cache = stem.with_suffix(".log"), stem.with_suffix(".cache")
    # The search tries the tokens in pytest's cache first, so each one starts with an empty cache.
    options = ["-o", f"cache_dir={cache}", "--cache-clear", f"--basetemp={stem}"]
    with (
        log.open("w") as output,
        subprocess.Popen(
            [sys.executable, "-m", "pytest", *arguments, *options],
            cwd=APPLICATIONS,
            env={name: value for name, value in os.environ.items() if not name.startswith("PYTEST_")},
            stdout=output,
            stderr=subprocess.STDOUT,
        ) as process,
    ):
        try:
            process.wait(timeout)
        except subprocess.TimeoutExpired:
            # On an interrupt, chronik stops the processes that it has started.
            process.send_signal(signal.SIGINT)
            try:
                process.wait(INTERRUPT_SECONDS_MAX)
            finally:
                process.kill()
            raise
    return log.read_text()
