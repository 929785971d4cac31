"""`python -m tests.tools.chaos`: performs several chaos runs and checks them against the limits below.

The exit status is 0 if there was no anomaly but those of known faults, no idempotent produce failed, enough
operations were checked and failovers were fast enough. Otherwise it is 1. The directory of a failed run is kept, with
all its logs and data directories.
"""

import argparse
import os
import random
import shutil
import sys
import tempfile
import time
from itertools import count, cycle, islice, takewhile
from pathlib import Path

from tests.support.disks import NO_DISK_FAULTS, can_delay_disks
from tests.support.jdk import missing_tool

from .access import run_access
from .apache_kafka import run_kafka
from .applications.plan import LIBRARIES, Kind, draw_plan
from .applications.search import search
from .preload import PreloadedData
from .reassignments import run_reassignments
from .run import TIMELINE_FILE, RunResult, format_failovers, quantile, run_random_faults

OPERATIONS_PER_SECOND_MIN = 200_000 / 600
FAILOVER_P99_SECONDS_MAX = 2.0
SEED_MAX = 2**32
REGULAR, PINNED, REASSIGNMENTS, ACCESS, APPLICATIONS = "regular", "pinned", "reassignments", "access", "applications"
DEFAULT_MODES = (REGULAR, PINNED, REGULAR, PINNED, REGULAR, REASSIGNMENTS, ACCESS, APPLICATIONS)
DEFAULT_SECONDS = {REGULAR: 120.0, PINNED: 120.0, REASSIGNMENTS: 45.0, ACCESS: 60.0, APPLICATIONS: 300.0}
# A run of applications waits for most of its time.
DEFAULT_JOBS = 2 * (os.process_cpu_count() or 1)
DEFAULT_RUNS_OF_ONE_MODE = 5
# A turn of applications takes many seeds, which must differ from those of the next turn.
APPLICATION_SEEDS_PER_TURN = 10_000


def main() -> int:
    options = parse_arguments()
    # A run takes minutes, so show its results immediately even if the output is redirected to a file.
    sys.stdout.reconfigure(line_buffering=True)
    if options.kafka and options.mode != APPLICATIONS:
        for _, seed, seconds in plan_runs(options):
            with tempfile.TemporaryDirectory(prefix="chronik-chaos-", dir=options.dir) as name:
                run_kafka(Path(name), seed, seconds, preload_from_options(options))
        return 0
    if not can_delay_disks():
        print(f"chaos: no disk will stall or be slow, because {NO_DISK_FAULTS}")
    folder = Path(tempfile.mkdtemp(prefix="chronik-chaos-", dir=options.dir))
    failures, histories, history_seconds = [], [], 0.0
    for mode, seed, seconds in plan_runs(options):
        if mode == APPLICATIONS:
            failures += run_applications(folder, seed, seconds, options)
            continue
        run_folder = folder / f"{mode}-{seed}"
        if mode == REASSIGNMENTS:
            result = run_reassignments(run_folder, seed, seconds)
        elif mode == ACCESS:
            result = run_access(run_folder, seed, seconds)
        else:
            result = run_random_faults(
                run_folder,
                seed,
                seconds,
                preload_from_options(options),
                pinned=mode == PINNED,
                timeline=options.timeline,
                leader_kills=options.leader_kills,
            )
            histories.append(result)
            history_seconds += seconds
        keep_or_remove(result, keep=options.keep)
        if result.problems:
            failures.append(f"seed {seed} failed; repeat its faults with --runs 1 --mode {mode} --seed {seed}")
    if histories:
        failures += check_limits(histories, history_seconds)
    for failure in failures:
        print(f"chaos: {failure}")
    if not any(folder.iterdir()):
        folder.rmdir()
    return 1 if failures else 0


def run_applications(folder: Path, first_seed: int, seconds: float, options: argparse.Namespace) -> list[str]:
    """Starts `--runs` runs, or runs until `seconds` have passed. Returns a message for each one that failed."""
    deadline = time.monotonic() + seconds
    if options.mode == APPLICATIONS and options.runs is not None:
        seeds = islice(count(first_seed), options.runs)
    else:
        seeds = takewhile(lambda _: time.monotonic() < deadline, count(first_seed))
    on_servers = None if can_delay_disks() else False
    libraries, kinds = options.libraries or LIBRARIES, options.faults or tuple(Kind)
    plans = (draw_plan(seed, libraries, kinds, on_servers=on_servers) for seed in seeds)
    failed = search(plans, folder, options.jobs, keep=options.keep, on_kafka=options.kafka)
    restrictions = "".join(
        f" --{name} {' '.join(values)}" for name in ("libraries", "faults") if (values := getattr(options, name))
    )
    arguments = f"--mode {APPLICATIONS} --runs 1{restrictions}{' --kafka' * options.kafka}"
    return [
        f'seed {seed} failed; repeat its schedule with make chaos CHAOS_ARGS="{arguments} --seed {seed}"'
        for seed in failed
    ]


def plan_runs(options: argparse.Namespace) -> list[tuple[str, int, float]]:
    """Returns the mode, the seed and the seconds of each run."""
    if options.mode == APPLICATIONS:
        return [(APPLICATIONS, options.seed, options.seconds or DEFAULT_SECONDS[APPLICATIONS])]
    # These options serve measurements, whose figures must not mix the modes.
    is_measurement = options.kafka or options.leader_kills or options.gigabytes or options.partitions
    modes = [options.mode or REGULAR] * DEFAULT_RUNS_OF_ONE_MODE if options.mode or is_measurement else DEFAULT_MODES
    runs = islice(cycle(modes), len(modes) if options.runs is None else options.runs)
    return [
        (
            mode,
            seed * APPLICATION_SEEDS_PER_TURN if mode == APPLICATIONS else seed,
            DEFAULT_SECONDS[mode] if options.seconds is None else options.seconds,
        )
        for seed, mode in enumerate(runs, options.seed)
    ]


def keep_or_remove(result: RunResult, *, keep: bool) -> None:
    """Removes the folder of a run that found nothing, except for its timeline."""
    page = result.folder / TIMELINE_FILE
    if keep or result.problems or result.notes:
        print(f"seed {result.seed}: kept the evidence in {result.folder}")
    else:
        if page.exists():
            page = page.rename(result.folder.with_name(f"seed-{result.seed}.html"))
        shutil.rmtree(result.folder)
    if page.exists():
        print(f"seed {result.seed}: timeline {page}")


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="python -m tests.tools.chaos", description="Injects faults into clusters, and checks what clients see."
    )
    parser.add_argument(
        "--mode", choices=DEFAULT_SECONDS, help=f"the mode of all runs (default, in turn: {', '.join(DEFAULT_MODES)})"
    )
    parser.add_argument("--runs", type=int, help="the number of runs (default: 8, or 5 of a single mode)")
    parser.add_argument(
        "--seconds",
        type=float,
        help="how long each run injects faults (default: 120, 45 for reassignments, 60 for access), or how long "
        "runs of applications are started (default: 300)",
    )
    parser.add_argument("--jobs", type=int, default=DEFAULT_JOBS, help="concurrent runs of applications")
    parser.add_argument("--libraries", nargs="+", choices=LIBRARIES, help="restrict the libraries of applications")
    parser.add_argument(
        "--faults", nargs="+", type=Kind, choices=list(Kind), help="restrict the faults of applications"
    )
    parser.add_argument("--gigabytes", type=float, default=0.0, help="data to write before the first fault")
    parser.add_argument("--partitions", type=int, default=0, help="partitions to fill before the first fault")
    parser.add_argument(
        "--seed", type=int, default=random.randrange(SEED_MAX), help="the first run's seed; each later run adds 1"
    )
    parser.add_argument(
        "--dir", type=Path, default=None, help="where the servers keep their files (default: a temporary folder)"
    )
    parser.add_argument("--timeline", action="store_true", help="keep a timeline of every run, not only of failed ones")
    parser.add_argument("--keep", action="store_true", help="keep all files of every run, not only of failed ones")
    mode = parser.add_mutually_exclusive_group()
    mode.add_argument("--leader-kills", action="store_true", help="only kill leaders, to time more failovers per run")
    mode.add_argument(
        "--kafka",
        action="store_true",
        help="run Apache Kafka instead, to time its failovers or to compare applications",
    )
    options = parser.parse_args()
    if options.kafka and options.mode not in (None, REGULAR, APPLICATIONS):
        parser.error(f"--kafka does not support --mode {options.mode}; omit one of them")
    for name in ("gigabytes", "partitions", "timeline", "leader_kills"):
        if options.mode in (REASSIGNMENTS, ACCESS, APPLICATIONS) and getattr(options, name):
            parser.error(f"--mode {options.mode} does not support --{name.replace('_', '-')}; omit one of them")
    if options.kafka and (tool := missing_tool()):
        parser.error(f"--kafka needs {tool}, which is not installed")
    return options


def preload_from_options(options: argparse.Namespace) -> PreloadedData | None:
    return PreloadedData(options.gigabytes, options.partitions) if options.gigabytes or options.partitions else None


def check_limits(results: list[RunResult], seconds: float) -> list[str]:
    """Prints the totals of the runs that have a history, and returns a message for each violated limit."""
    operations = sum(result.operations for result in results)
    failovers = [second for result in results for second in result.failovers_seconds]
    p99 = quantile(failovers, 0.99)
    problems = sum(len(result.problems) for result in results)
    seeds = " ".join(str(result.seed) for result in results)
    print(f"chaos: seeds {seeds}; {operations} operations, {problems} anomalies; {format_failovers(failovers)}")
    failures = []
    if operations < OPERATIONS_PER_SECOND_MIN * seconds:
        failures.append(f"{operations} operations; at least {OPERATIONS_PER_SECOND_MIN * seconds:.0f} must be checked")
    if p99 > FAILOVER_P99_SECONDS_MAX:
        failures.append(f"failover p99 is {p99:.2f} s; the limit is {FAILOVER_P99_SECONDS_MAX} s")
    return failures


if __name__ == "__main__":
    sys.exit(main())
