"""`python -m tests.tools.chaos`: several runs, and whether they hold their limits.

Exit status 0: no anomaly, no failed idempotent produce, enough operations, quick failovers. Else 1; the folder of a
failed run keeps its history, its timeline and the logs of its servers.
"""

from __future__ import annotations

import argparse
import random
import shutil
import sys
import tempfile
from pathlib import Path

from tests.tools.parity.reference import missing_tool

from .apache_kafka import run_kafka
from .run import HISTORY_FILE, TIMELINE_FILE, Outcome, failover_times, quantile, run_for
from .stock import Stock

OPERATIONS_PER_SECOND_MIN = 200_000 / 600
FAILOVER_P99_SECONDS_MAX = 2.0
SEED_MAX = 2**32


def main() -> int:
    options = arguments()
    # A run takes minutes; what it found is to be seen also where the output goes to a file.
    sys.stdout.reconfigure(line_buffering=True)
    if options.kafka:
        for number in range(options.runs):
            with tempfile.TemporaryDirectory(prefix="chronik-chaos-", dir=options.dir) as name:
                run_kafka(Path(name), options.seed + number, options.seconds, stock_of(options))
        return 0
    folder = Path(tempfile.mkdtemp(prefix="chronik-chaos-", dir=options.dir))
    outcomes = []
    for number in range(options.runs):
        stock = stock_of(options)
        outcome = run_for(
            folder / f"run-{number}", options.seed + number, options.seconds, stock, timeline=options.timeline
        )
        outcomes.append(outcome)
        if outcome.problems:
            print(f"seed {outcome.seed}: kept {outcome.folder / HISTORY_FILE} and the logs beside it")
            print(f"seed {outcome.seed}: timeline {outcome.folder / TIMELINE_FILE}")
        else:
            if options.timeline:
                page = (outcome.folder / TIMELINE_FILE).rename(folder / f"seed-{outcome.seed}.html")
                print(f"seed {outcome.seed}: timeline {page}")
            shutil.rmtree(outcome.folder)
    failures = check_limits(outcomes, options.runs * options.seconds)
    for failure in failures:
        print(f"chaos: {failure}")
    if not any(folder.iterdir()):
        folder.rmdir()
    return 1 if failures else 0


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="python -m tests.tools.chaos", description="Chaos on three chronik-server processes."
    )
    parser.add_argument("--runs", type=int, default=5)
    parser.add_argument("--seconds", type=float, default=120.0, help="of faults, per run")
    parser.add_argument("--gigabytes", type=float, default=0.0, help="on the disks before the first fault")
    parser.add_argument("--partitions", type=int, default=0, help="with records in them before the first fault")
    parser.add_argument("--seed", type=int, default=random.randrange(SEED_MAX), help="of the first run; then one more")
    parser.add_argument(
        "--dir", type=Path, default=None, help="where the servers keep their files (a temporary folder)"
    )
    parser.add_argument("--timeline", action="store_true", help="keep a timeline of every run, not only of failed ones")
    parser.add_argument("--kafka", action="store_true", help="time the failovers of Apache Kafka instead")
    options = parser.parse_args()
    if options.kafka and (tool := missing_tool()):
        parser.error(f"{tool} is missing; --kafka needs a JDK and Maven")
    return options


def stock_of(options: argparse.Namespace) -> Stock | None:
    return Stock(options.gigabytes, options.partitions) if options.gigabytes or options.partitions else None


def check_limits(outcomes: list[Outcome], seconds: float) -> list[str]:
    """The limits that were not held; prints the sums."""
    operations = sum(outcome.operations for outcome in outcomes)
    failovers = [second for outcome in outcomes for second in outcome.failovers_seconds]
    p99 = quantile(failovers, 0.99)
    problems = sum(len(outcome.problems) for outcome in outcomes)
    seeds = " ".join(str(outcome.seed) for outcome in outcomes)
    print(f"chaos: seeds {seeds}; {operations} operations, {problems} anomalies; {failover_times(failovers)}")
    failures = [f"seed {outcome.seed} failed" for outcome in outcomes if outcome.problems]
    if operations < OPERATIONS_PER_SECOND_MIN * seconds:
        failures.append(f"{operations} operations; at least {OPERATIONS_PER_SECOND_MIN * seconds:.0f} must be checked")
    if p99 > FAILOVER_P99_SECONDS_MAX:
        failures.append(f"failover p99 is {p99:.2f} s; at most {FAILOVER_P99_SECONDS_MAX} s is promised")
    return failures


if __name__ == "__main__":
    sys.exit(main())
