"""Observes and controls the Linux machine under a measurement: its CPUs, its page cache and its disk."""

import os
import re
import time
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import NamedTuple

from tests.support.servers import Servers

from .jit import compiler_cpu_seconds
from .run import Run

IDLE_SECONDS, BUSY_SECONDS_MAX, SLOW_SYNC_SECONDS = 5.0, 120.0, 0.02
BLKIO_CGROUP = Path("/sys/fs/cgroup/blkio")


class Work(NamedTuple):
    """An amount, such as bytes or batches, with the time and the CPU time that it took."""

    amount: int
    seconds: float
    broker_cpu_seconds: float
    client_cpu_seconds: float

    @property
    def per_second(self) -> float:
        return self.amount / self.seconds

    @property
    def cpu_per_unit(self) -> float:
        return self.broker_cpu_seconds / self.amount

    @property
    def client_cpu_per_unit(self) -> float:
        return self.client_cpu_seconds / self.amount


def describe() -> str:
    model = re.search(r"^model name\s*: (.*)", Path("/proc/cpuinfo").read_text(), re.MULTILINE)
    return f"{model[1] if model else os.uname().machine}, {len(os.sched_getaffinity(0))} cores"


def cpu_seconds(pid: int) -> float:
    """Returns the user and system time of a process, without the time of a JVM's compiler threads."""
    # `/proc/PID/stat` counts in 10 ms, which is too coarse for an idle process. Python lacks clock_getcpuclockid(3),
    # and this is the id that it returns on Linux.
    return time.clock_gettime(~pid << 3 | 2) - compiler_cpu_seconds(pid)


def total_cpu_seconds(servers: Servers) -> float:
    return sum(cpu_seconds(server.process.pid) for server in servers.values())


def start_stopwatch(servers: Servers) -> Callable[[int], Work]:
    """Returns a function that takes the amount of work done since this call."""
    brokers, client, began = total_cpu_seconds(servers), _client_cpu_seconds(), time.monotonic()

    def stop(amount: int) -> Work:
        seconds, client_seconds = time.monotonic() - began, _client_cpu_seconds() - client
        return Work(amount, seconds, total_cpu_seconds(servers) - brokers, client_seconds)

    return stop


def _client_cpu_seconds() -> float:
    """Returns the CPU time of this process and of its children that have exited."""
    own = os.times()
    return time.process_time() + own.children_user + own.children_system


def foreign_cpu_seconds(running_children: Iterable[int]) -> float:
    """Returns the user time of all processes except this one, its children that have exited, and the given ones."""
    _, user, nice, *_ = Path("/proc/stat").read_text().split()
    running = sum(int(Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[11]) for pid in running_children)
    own = os.times()
    return (int(user) + int(nice) - running) / os.sysconf("SC_CLK_TCK") - own.user - own.children_user


def written_bytes(pid: int) -> int:
    """Returns the bytes that a process has caused to be written to disk. A page counts each time it becomes dirty."""
    return int(Path(f"/proc/{pid}/io").read_text().partition("\nwrite_bytes:")[2].split()[0])


def resident_bytes(pid: int) -> int:
    return int(Path(f"/proc/{pid}/statm").read_text().split()[1]) * os.sysconf("SC_PAGE_SIZE")


def evict_from_page_cache(folder: Path) -> None:
    """Evicts the files under `folder` from the OS page cache, so that they have to be read from disk again."""
    # Only pages that have been written back can be evicted.
    os.sync()
    for directory, _, names in os.walk(folder):
        for name in names:
            # A running broker may remove a file at any time.
            with suppress(FileNotFoundError), Path(directory, name).open("rb") as file:
                os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


def wait_for_idle_disk(run: Run, seconds_min: float = 0.0) -> None:
    """Waits until fsync has been fast for `IDLE_SECONDS`, and for at least `seconds_min` in total.

    A disk can stay busy for a while after files were deleted. The wait ends after `BUSY_SECONDS_MAX` in any case.
    """
    began = idle_since = time.monotonic()
    with (run.folder / "sync-probe").open("wb", buffering=0) as file:
        while (now := time.monotonic()) - began < BUSY_SECONDS_MAX * run.scale:
            if now - idle_since >= IDLE_SECONDS * run.scale and now - began >= seconds_min * run.scale:
                break
            file.write(b"x")
            os.fdatasync(file.fileno())
            if time.monotonic() - now > SLOW_SYNC_SECONDS:
                idle_since = time.monotonic()
            time.sleep(SLOW_SYNC_SECONDS / 10)


@contextmanager
def slow_reads(run: Run, pid: int, bytes_per_second: int) -> Iterator[None]:
    """Limits the disk reads of a process, to simulate a cloud volume that has used up its burst credits."""
    group = BLKIO_CGROUP / f"chronik-bench-{pid}"
    try:
        group.mkdir()
    except OSError as error:
        run.skip("the slow disk", f"its cgroup cannot be created: {error}")
        yield
        return
    try:
        device = run.folder.stat().st_dev
        limit = f"{os.major(device)}:{os.minor(device)} {bytes_per_second}"
        (group / "blkio.throttle.read_bps_device").write_text(limit)
        (group / "cgroup.procs").write_text(str(pid))
        yield
    finally:
        (BLKIO_CGROUP / "cgroup.procs").write_text(str(pid))
        group.rmdir()
