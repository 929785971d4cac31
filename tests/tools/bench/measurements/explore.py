"""Measures which published bugs `pytest --chronik-explore` finds, whether it blames correct code, and what it costs."""

import os
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

from tests.support.paths import ROOT

from ..published_bugs import Bug, prepare, read_bugs
from ..run import Run
from ..searches import Finding, NotExploredError, replay_passes, search
from ..tables import Sample, Samples

APPLICATIONS = Path(__file__).parent.parent / "applications"
# The parts of the table in addition to the bugs, by their names for `--explore-only`.
CORRECTED, CPU_TIME, FIRST_REPORT = "corrected", "cpu-time", "first-report"
BUDGET_SECONDS = 30
ALL = "Published bugs found"
IN_BUDGET = f"Published bugs found with `--chronik-explore-time {BUDGET_SECONDS}`"
RESULT, RUN = "Result", "Run of the finding"
TOLD_APART_PERCENT_MIN, FIRST_REPORT_SECONDS_MAX = 75, 15
# A fifth of the 1.9 s that a new pytest for each run takes on a Xeon at 2 GHz.
CPU_SECONDS_MAX = 0.38

# A run is mostly idle, so more pytest processes than cores can work concurrently.
PYTEST_PROCESSES_MAX = 10
# Each of those processes would otherwise start as many runs as the whole machine can carry.
_SERIAL = "--chronik-explore-jobs=1"
# The runs of a corrected version share no state, and their order is not reported.
CORRECTED_JOBS = 2


def part_names() -> list[str]:
    return [*(bug.name for bug in read_bugs()), CORRECTED, CPU_TIME, FIRST_REPORT]


def measure(run: Run) -> Samples:
    parts = run.explore_only or part_names()
    bugs = [bug for bug in read_bugs() if bug.name in parts]
    bugs = bugs[: run.scaled(len(bugs))]
    files = sorted(APPLICATIONS.glob("test_*.py")) if CORRECTED in parts else []
    files = files[: run.scaled(len(files))]
    before = [prepare(bug, bug.before) for bug in bugs]
    after = [prepare(bug, bug.after) for bug in bugs]
    for _ in range(run.rounds):
        with ThreadPoolExecutor(PYTEST_PROCESSES_MAX) as pool:
            findings = pool.map(partial(tell_apart, run), bugs, before, after)
            in_budget = pool.map(partial(tell_apart, run, seconds=BUDGET_SECONDS), bugs, before, after)
            false_findings = pool.map(partial(_count_false_findings, run), files)
        if bugs:
            names = [bug.name for bug in bugs]
            yield from summarize_bugs(dict(zip(names, findings, strict=True)))
            yield from summarize_count(IN_BUDGET, list(in_budget))
        if files:
            yield Sample(f"Findings in {len(files)} corrected applications", RESULT, sum(false_findings), limit=0)
        # These are timed, so they run alone.
        if CPU_TIME in parts:
            yield Sample("CPU time per run with `chronik_env`", RESULT, _cpu_seconds_per_run(run), "s", CPU_SECONDS_MAX)
        if FIRST_REPORT in parts:
            row = "Time until `-x` reports the bug of `test_billing.py`"
            yield Sample(row, RESULT, _seconds_to_first_report(run), "s", FIRST_REPORT_SECONDS_MAX)


def summarize_bugs(findings: dict[str, Finding | None]) -> Samples:
    yield from summarize_count(ALL, list(findings.values()))
    for name, finding in findings.items():
        yield Sample(f"`{name}`", RESULT, 1 if finding else 0)
        if finding:
            yield Sample(f"`{name}`", RUN, finding.run)


def summarize_count(row: str, findings: list[Finding | None]) -> Samples:
    total, runs = len(findings), [finding.run for finding in findings if finding]
    yield Sample(row, RESULT, len(runs), f"of {total}", minimum=total * TOLD_APART_PERCENT_MIN / 100)
    yield from (Sample(row, RUN, run) for run in runs)


def tell_apart(
    run: Run, bug: Bug, before: dict[str, str], after: dict[str, str], seconds: int | None = None
) -> Finding | None:
    """Returns the earliest finding with the variables in `before` whose replay passes with those in `after`.

    `seconds` is the time budget of the search.
    """
    name, options = (f"{bug.name}-{seconds}s", [f"--chronik-explore-time={seconds}"]) if seconds else (bug.name, [])
    try:
        findings = search(run.folder / name, bug.file, before, _SERIAL, *options)
    except NotExploredError as error:
        run.skip(f"the search of {name}", str(error))
        return None
    for number, finding in enumerate(findings):
        stem = run.folder / f"{name}-replay-{number}"
        if replay_passes(stem, bug.file, after, finding.token):
            print(f"{name}: told apart by '{finding.token}' (run {finding.run})", file=sys.stderr)
            return finding
        print(f"{name}: '{finding.token}' does not pass on {bug.after} either", file=sys.stderr)
    print(f"{name}: missed; its trigger is: {bug.trigger}", file=sys.stderr)
    return None


def _count_false_findings(run: Run, file: Path) -> int:
    findings = search(run.folder / file.stem, file, {}, "-k", "[fixed]", f"--chronik-explore-jobs={CORRECTED_JOBS}")
    for finding in findings:
        print(f"{file.name}: '{finding.token}' fails the corrected version", file=sys.stderr)
    return len({finding.run for finding in findings})


def _cpu_seconds_per_run(run: Run) -> float:
    """Divides the CPU time of pytest, and of the processes that it waits for, by the number of runs."""
    runs, probe = run.folder / "runs.txt", APPLICATIONS / "environment_probe.py"
    runs.write_text("")
    began = os.times()
    search(run.folder / CPU_TIME, probe, {"RUNS_FILE": str(runs)}, "-o", "chronik_env=KAFKA_BOOTSTRAP_SERVERS")
    ended = os.times()
    seconds = ended.children_user + ended.children_system - began.children_user - began.children_system
    return seconds / len(runs.read_text().splitlines())


def _seconds_to_first_report(run: Run) -> float:
    """Returns the time from the start of pytest to its exit."""
    stem, began = run.folder / FIRST_REPORT, time.monotonic()
    if not search(stem, ROOT / "examples" / "test_billing.py::test_total", {}, "-x"):
        raise RuntimeError(f"the search did not find the bug of test_billing.py; see {stem}.log")
    return time.monotonic() - began
