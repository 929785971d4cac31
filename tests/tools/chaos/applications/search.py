"""Performs runs concurrently, each in a process of its own, and reports their findings."""

import shutil
import time
from collections import Counter
from collections.abc import Iterable
from concurrent.futures import FIRST_COMPLETED, Future, ProcessPoolExecutor, wait
from pathlib import Path

from .checks import Finding
from .known import known_fault_of
from .plan import Plan
from .run import run_plan


def search(plans: Iterable[Plan], folder: Path, jobs: int, *, keep: bool = False, on_kafka: bool = False) -> list[int]:
    """Returns the seeds of the runs that have a finding which no known fault explains.

    It keeps the evidence of those runs, and of the first run that shows each known fault.
    """
    started, failed = time.monotonic(), []
    first_seen: dict[str, tuple[float, int]] = {}
    counts: Counter[str] = Counter()

    def report(plan: Plan, findings: list[Finding]) -> None:
        clients = ", ".join(sorted({client.library for client in plan.clients}))
        where = "Apache Kafka" if on_kafka else "servers" if plan.on_servers else "a test cluster"
        print(f"seed {plan.seed}, applications: {clients} on {where}; faults: {', '.join(sorted(plan.kinds))}")
        faults = [None if on_kafka else known_fault_of(finding, folder_of(plan)) for finding in findings]
        for finding, fault in zip(findings, faults, strict=True):
            print(f"seed {plan.seed}: {f'expected ({fault}): ' if fault else ''}{finding}")
        known = set(filter(None, faults))
        counts.update(known)
        new = known - first_seen.keys()
        first_seen.update(dict.fromkeys(new, (time.monotonic() - started, plan.seed)))
        if None in faults:
            failed.append(plan.seed)
        if keep or new or None in faults:
            print(f"seed {plan.seed}: kept the evidence in {folder_of(plan)}")
        else:
            shutil.rmtree(folder_of(plan))

    def folder_of(plan: Plan) -> Path:
        return folder / f"applications-{plan.seed}"

    running: dict[Future[list[Finding]], Plan] = {}

    def collect() -> None:
        for future in wait(running, return_when=FIRST_COMPLETED).done:
            report(running.pop(future), future.result())

    with ProcessPoolExecutor(jobs, max_tasks_per_child=1) as pool:
        for plan in plans:
            running[pool.submit(run_plan, plan, folder_of(plan), on_kafka=on_kafka)] = plan
            if len(running) == jobs:
                collect()
        while running:
            collect()
    for fault, (seconds, seed) in first_seen.items():
        print(f"chaos: known fault in {counts[fault]} runs, first after {seconds:.0f} s with seed {seed}: {fault}")
    return failed
