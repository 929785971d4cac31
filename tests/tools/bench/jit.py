"""Keeps the JIT compilation of Apache Kafka out of its results.

A JVM compiles its code while it runs, for minutes on a small machine. Its throughput has plateaus meanwhile, so only
the CPU time of its compiler threads shows when it has finished.
"""

import sys
import time
from collections.abc import Callable, Iterable
from contextlib import suppress
from pathlib import Path

from .run import Run

# Linux truncates the names of threads to 15 bytes.
COMPILER_THREADS = ("C1 CompilerThre", "C2 CompilerThre")
# The limit for the compiler threads of all brokers together.
COMPILER_CORES_MAX = 0.1
# A warm-up needs a longer window than a round, because the compiler also pauses before it has finished.
WINDOW_SECONDS, COMPILATION_SECONDS_MAX = 15, 1_200

# The latest CPU time of each compiler thread, by process. A JVM ends surplus threads, whose time must still count.
_seen: dict[int, dict[str, float]] = {}


def compiler_cpu_seconds(pid: int) -> float:
    """Returns the CPU time of a process's compiler threads, which is 0 unless it is a JVM."""
    threads = _seen.setdefault(pid, {})
    for thread in Path(f"/proc/{pid}/task").iterdir():
        with suppress(FileNotFoundError, ProcessLookupError):
            if (thread / "comm").read_text().startswith(COMPILER_THREADS):
                threads[thread.name] = int((thread / "schedstat").read_text().split()[0]) / 1e9
    return sum(threads.values())


def warm_up(run: Run, pids: Iterable[int], load: Callable[[], object]) -> None:
    """Repeats a load until the compiler threads have stayed below their limit for a whole window."""

    def window() -> None:
        end = time.monotonic() + WINDOW_SECONDS * run.scale
        while time.monotonic() < end:
            load()

    without_compilation(run, pids, window)


def without_compilation[Result](run: Run, pids: Iterable[int], measure: Callable[[], Result]) -> Result:
    """Returns the result of the first call during which the compiler threads stayed below their limit."""
    pids, deadline = list(pids), time.monotonic() + COMPILATION_SECONDS_MAX
    while True:
        run.write_back()
        began, before = time.monotonic(), sum(map(compiler_cpu_seconds, pids))
        result = measure()
        cores = (sum(map(compiler_cpu_seconds, pids)) - before) / (time.monotonic() - began)
        if cores < COMPILER_CORES_MAX:
            return result
        if time.monotonic() > deadline:
            raise TimeoutError(
                f"Apache Kafka's compiler threads still use {cores:.2f} cores after {COMPILATION_SECONDS_MAX} s; "
                "use a machine without other load"
            )
        print(f"repeating a load, because Apache Kafka's compiler threads used {cores:.2f} cores", file=sys.stderr)
