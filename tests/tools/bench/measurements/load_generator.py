"""Runs the scenarios of `chronik-bench` (rust/dev/bench), and selects the figures that the manual shows."""

from __future__ import annotations

import json
import re
import subprocess
from typing import NamedTuple

from tests.support.paths import ROOT

from ..brokers import build_kfake
from ..run import Run
from ..tables import CHRONIK, SECONDS_PER_UNIT, Sample, Samples

CARGO_RUN = ("cargo", "run", "--locked", "--quiet", "--profile", "pip", "-p", "chronik-bench", "--")
QUANTITY = re.compile(r"(-?[\d.]+) ?(?:acks)?([mµn]s|MB/s|/s|B|% of a core|(?=\())")


class Figure(NamedTuple):
    scenario: str
    title: str
    """A pattern that matches the title of one row in the scenario's report."""
    field: str = "reached"


TABLES = {
    "in-process": {
        "Rebalance of 50 members, classic protocol": Figure("groups", "rebalance.*assignment"),
        "Rebalance of 50 members, KIP-848": Figure("groups", "KIP-848"),
        "1,000 groups join, sync and commit": Figure("groups", "groups join"),
        "Single-record transactions from one producer": Figure("transactions", "AddPartitions"),
        "The same with the KIP-890 protocol": Figure("transactions", "KIP-890"),
        "Creating 10,000 partitions, until every node knows all leaders": Figure("idle", "create 10000"),
        "CPU use of 10,000 idle partitions": Figure("idle", "10000 .*CPU"),
        "Compaction at all three nodes concurrently": Figure("compaction", "^compaction"),
        "Producer p99 latency during compaction, relative to none": Figure("compaction", "p99", "ratio"),
        "Offset lookup by timestamp in 400 segments, relative to the earliest": Figure("timestamps", "p50", "ratio"),
        "One authorization decision": Figure("authorization", "decision"),
    },
    "replication": {
        "CPU time of a small produce over TCP, all nodes together": Figure("latency", "tcp.*CPU time"),
        "Throughput of 1 MiB batches over TCP, one thread per node": Figure("throughput", "a thread for each"),
        "Produce requests from 64 connections, on disk with fsync": Figure("fsync", "^files"),
        "The same, relative to sequential `fdatasync` calls": Figure("fsync", "^files", "ratio"),
    },
    "follower-reads": {
        "Read throughput from three racks, relative to the leader only": Figure("read-scaling", "racks", "ratio"),
    },
    "observability": {
        "Throughput with a timeline, 1 connection, single records": Figure("watching", " 1 connection", "ratio"),
        "The same with 64 connections": Figure("watching", "64 connections", "ratio"),
        "The same with 8 connections and batches of 16 KB": Figure("watching", "8 connections", "ratio"),
        "CPU time of a metrics scrape": Figure("watching", "scrape", "limit"),
    },
    "registry": {
        "Lookup by id, p50": Figure("registry", "lookup"),
        "Registration with 10,000 schemas, p50": Figure("registry", "registration"),
        "The same, relative to 1,000 schemas": Figure("registry", "registration", "ratio"),
        "Memory per schema with 10,000 schemas, all three nodes": Figure("registry", "memory"),
        "Time that the registry adds to a start, p50": Figure("registry", "start"),
    },
}


def measure(figures: dict[str, Figure], run: Run) -> Samples:
    """Runs each round in a new process, because a report has only the median of most figures."""
    scenarios = dict.fromkeys(figure.scenario for figure in figures.values())
    for _ in range(run.rounds):
        reports = {scenario: _one_round(run, scenario) for scenario in scenarios}
        for label, (scenario, title, field) in figures.items():
            found = [QUANTITY.search(row[field]) for row in reports[scenario] if re.search(title, row["what"])]
            if len(found) != 1 or found[0] is None:
                raise LookupError(f"expected one figure for {title!r} from {scenario}, got {reports[scenario]}")
            number, unit = found[0].groups()
            if unit in SECONDS_PER_UNIT:
                yield Sample(label, CHRONIK, float(number) * SECONDS_PER_UNIT[unit], "s")
            else:
                yield Sample(label, CHRONIK, float(number), unit)


def _one_round(run: Run, scenario: str) -> list[dict[str, str]]:
    rows = json.loads(subprocess.check_output([*_command(run, scenario), "--rounds=1", "--json"], cwd=ROOT))["rows"]
    for row in rows:
        if row["reached"].startswith("FAILED"):
            raise RuntimeError(f"{row['what']}: {row['reached']}")
    return rows


def print_report(run: Run, scenario: str, *, strict: bool) -> None:
    """Prints all figures of a scenario, with their baselines and targets."""
    command = [*_command(run, scenario), f"--rounds={run.rounds}", *(["--strict"] if strict else [])]
    if scenario in ("all", "kfake") and (kfake := build_kfake(run)):
        command.append(f"--kfake={kfake}")
    subprocess.run(command, cwd=ROOT, check=True)


def _command(run: Run, scenario: str) -> list[str]:
    program = [str(run.load_generator.resolve())] if run.load_generator else CARGO_RUN
    return [*program, scenario, f"--data-dir={run.folder}"]
