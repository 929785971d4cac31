"""`python -m tests.tools.chaos`: performs several chaos runs and checks them against the limits below.

The exit status is 0 if there was no anomaly, no idempotent produce failed, enough operations were checked and
failovers were fast enough. Otherwise it is 1. The directory of a failed run is kept, with the history, the
timeline and the server logs.
"""

from __future__ import annotations

import argparse
import random
import shutil
import sys
import tempfile
from pathlib import Path

from tests.support.apache_kafka import missing_tool
from tests.support.disks import NO_DISK_FAULTS, can_delay_disks

from .apache_kafka import run_kafka
from .preload import PreloadedData
from .run import HISTORY_FILE, TIMELINE_FILE, RunResult, format_failovers, quantile, run_random_faults

OPERATIONS_PER_SECOND_MIN = 200_000 / 600
FAILOVER_P99_SECONDS_MAX = 2.0
SEED_MAX = 2**32


def main() -> int:
    options = parse_arguments()
    # A run takes minutes, so show its results immediately even if the output is redirected to a file.
    sys.stdout.reconfigure(line_buffering=True)
    if options.kafka:
        for number in range(options.runs):
            with tempfile.TemporaryDirectory(prefix="chronik-chaos-", dir=options.dir) as name:
                run_kafka(Path(name), options.seed + number, options.seconds, preload_from_options(options))
        return 0
    if not can_delay_disks():
        print(f"chaos: no disk will stall or be slow, because {NO_DISK_FAULTS}")
    folder = Path(tempfile.mkdtemp(prefix="chronik-chaos-", dir=options.dir))
    results = []
    for number in range(options.runs):
        preload = preload_from_options(options)
        result = run_random_faults(
            folder / f"run-{number}",
            options.seed + number,
            options.seconds,
            preload,
            timeline=options.timeline,
            leader_kills=options.leader_kills,
        )
        results.append(result)
        if result.problems:
            print(f"seed {result.seed}: kept {result.folder / HISTORY_FILE} and the logs next to it")
            print(f"seed {result.seed}: timeline {result.folder / TIMELINE_FILE}")
        else:
            if options.timeline:
                page = (result.folder / TIMELINE_FILE).rename(folder / f"seed-{result.seed}.html")
                print(f"seed {result.seed}: timeline {page}")
            shutil.rmtree(result.folder)
    failures = check_limits(results, options.runs * options.seconds)
    for failure in failures:
        print(f"chaos: {failure}")
    if not any(folder.iterdir()):
        folder.rmdir()
    return 1 if failures else 0


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="python -m tests.tools.chaos", description="Chaos on three chronik-server processes."
    )
    parser.add_argument("--runs", type=int, default=5)
    parser.add_argument("--seconds", type=float, default=120.0, help="how long each run injects faults")
    parser.add_argument("--gigabytes", type=float, default=0.0, help="data to write before the first fault")
    parser.add_argument("--partitions", type=int, default=0, help="partitions to fill before the first fault")
    parser.add_argument(
        "--seed", type=int, default=random.randrange(SEED_MAX), help="the first run's seed; each later run adds 1"
    )
    parser.add_argument(
        "--dir", type=Path, default=None, help="where the servers keep their files (default: a temporary folder)"
    )
    parser.add_argument("--timeline", action="store_true", help="keep a timeline of every run, not only of failed ones")
    mode = parser.add_mutually_exclusive_group()
    mode.add_argument("--leader-kills", action="store_true", help="only kill leaders, to time more failovers per run")
    mode.add_argument("--kafka", action="store_true", help="time the failovers of Apache Kafka instead")
    options = parser.parse_args()
    if options.kafka and (tool := missing_tool()):
        parser.error(f"{tool} is missing; --kafka needs a JDK and Maven")
    return options


def preload_from_options(options: argparse.Namespace) -> PreloadedData | None:
    return PreloadedData(options.gigabytes, options.partitions) if options.gigabytes or options.partitions else None


def check_limits(results: list[RunResult], seconds: float) -> list[str]:
    """Prints the totals of all runs, and returns a message for each failed run and each violated limit."""
    operations = sum(result.operations for result in results)
    failovers = [second for result in results for second in result.failovers_seconds]
    p99 = quantile(failovers, 0.99)
    problems = sum(len(result.problems) for result in results)
    seeds = " ".join(str(result.seed) for result in results)
    print(f"chaos: seeds {seeds}; {operations} operations, {problems} anomalies; {format_failovers(failovers)}")
    failures = [f"seed {result.seed} failed" for result in results if result.problems]
    if operations < OPERATIONS_PER_SECOND_MIN * seconds:
        failures.append(f"{operations} operations; at least {OPERATIONS_PER_SECOND_MIN * seconds:.0f} must be checked")
    if p99 > FAILOVER_P99_SECONDS_MAX:
        failures.append(f"failover p99 is {p99:.2f} s; the limit is {FAILOVER_P99_SECONDS_MAX} s")
    return failures


if __name__ == "__main__":
    sys.exit(main())
