"""Measures chronik and other brokers, and prints tables. docs/reference/benchmarks.md shows some of their rows."""

import argparse
import os
import shutil
import sys
import tempfile
import time
import traceback
from contextlib import closing
from pathlib import Path

import chronik
from tests.support.paths import ROOT

from . import headlines, machine
from .comparison import Comparison
from .measurements import TABLES, Compared, explore
from .page import PAGE, Table, update_published_rows
from .run import Run
from .tables import exceeded_limits, summarize

# The caption marks a table if other processes used more than this share of the CPUs.
BUSY_SHARE = 0.1


def main() -> int:
    options = parse_arguments()
    options.data_dir.mkdir(parents=True, exist_ok=True)
    failed = []
    with closing(Comparison()) as comparison:
        for name in options.names:
            print(f"measuring {name} ...", file=sys.stderr)
            folder = Path(tempfile.mkdtemp(prefix="run-", dir=options.data_dir.resolve()))
            try:
                measure(name, folder, options, comparison)
                shutil.rmtree(folder)
            except Exception:
                # One failure must not cost the remaining results of a long run.
                traceback.print_exc()
                comparison.close(move_files_to=folder / "clusters")
                failed.append(f"{name} (its logs and data are in {folder})")
    if failed:
        print(f"failed: {', '.join(failed)}", file=sys.stderr)
    return 1 if failed else 0


def measure(name: str, folder: Path, options: argparse.Namespace, comparison: Comparison) -> None:
    source = TABLES[name]
    run = Run(
        folder=folder,
        rounds=options.rounds or source.rounds,
        scale=options.scale,
        with_kafka=not options.no_kafka,
        baseline=options.baseline,
        must_be_complete=options.write,
        explore_only=options.explore_only,
    )
    if not isinstance(source, Compared):
        comparison.close()
    began, foreign_before = time.monotonic(), machine.foreign_cpu_seconds(comparison.process_ids())
    samples = list(comparison.measure(run, source.loads) if isinstance(source, Compared) else source.measure(run))
    foreign_seconds = machine.foreign_cpu_seconds(comparison.process_ids()) - foreign_before
    foreign_cores = foreign_seconds / (time.monotonic() - began)
    table = Table(name, caption(run, is_busy=foreign_cores > BUSY_SHARE * (os.cpu_count() or 1)), summarize(samples))
    print(table, flush=True)
    if options.write:
        headlines.publish(update_published_rows(PAGE.read_text(), table))
    if isinstance(source, Compared) and source.ends_clusters:
        comparison.close()
    if exceeded := "; ".join(exceeded_limits(samples)):
        if options.strict:
            raise RuntimeError(exceeded)
        print(f"warning: {exceeded}", file=sys.stderr)


def caption(run: Run, *, is_busy: bool) -> str:
    release = chronik.__version__.removesuffix(".0")
    rounds = "1 round" if run.rounds == 1 else f"{run.rounds} rounds"
    return f"release {release} on {machine.describe()}; {rounds}{' on a busy machine' if is_busy else ''}"


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="python -m tests.tools.bench", description=__doc__)
    add = parser.add_argument
    names = ", ".join(TABLES)
    add("names", nargs="*", metavar="NAME", help=f"{names} (default: all)")
    add("--write", action="store_true", help="update the figures that the manual, the README and the charts show")
    add("--rounds", type=int, help="how often to measure each figure (default: 5, and fewer for slow tables)")
    add("--scale", type=float, default=1.0, help="multiply data sizes and durations")
    add("--no-kafka", action="store_true", help="leave Apache Kafka out")
    add("--baseline", type=Path, metavar="BINARY", help="the other chronik-server for `builds` and `read-latency`")
    add("--data-dir", type=Path, default=ROOT / "target" / "bench-data", help="a directory on the disk to measure")
    parts = "measure only this bug or row of `explore`; can be repeated: %(choices)s"
    add("--explore-only", action="append", default=[], choices=explore.part_names(), metavar="PART", help=parts)
    add("--strict", action="store_true", help="exit with 1 if a figure exceeds its limit")
    options = parser.parse_intermixed_args()
    if not options.names:
        options.names = [name for name in TABLES if name != "builds" or options.baseline]
    for name in options.names:
        if name not in TABLES:
            parser.error(f"unknown name {name!r}; expected {names}")
    if "builds" in options.names and not options.baseline:
        parser.error("the table `builds` needs --baseline")
    if options.scale <= 0 or (options.rounds is not None and options.rounds <= 0):
        parser.error("--scale and --rounds must be positive")
    if options.write and (options.scale != 1 or options.no_kafka or options.explore_only):
        parser.error("--write needs complete tables; remove --scale, --no-kafka and --explore-only")
    if options.write and Path(chronik.__file__).is_relative_to(ROOT / "python"):
        parser.error("--write needs the optimized wheel, but the development build is installed; run `make install`")
    return options


if __name__ == "__main__":
    sys.exit(main())
