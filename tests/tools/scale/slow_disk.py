"""A disk that reads slowly, for one process: what a rented volume gives when its credit is used up."""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

BYTES_PER_SECOND = 20_000_000
BLKIO_CGROUP = Path("/sys/fs/cgroup/blkio")


@contextmanager
def slow_reads(pid: int, folder: Path) -> Iterator[str]:
    """Bounds what the process reads from the disk of `folder`, where the machine lets us; says what disk that is."""
    group = BLKIO_CGROUP / f"chronik-scale-{pid}"
    try:
        group.mkdir()
    except OSError:
        yield "this machine's disk"
        return
    try:
        device = os.stat(folder).st_dev
        limit = f"{os.major(device)}:{os.minor(device)} {BYTES_PER_SECOND}"
        (group / "blkio.throttle.read_bps_device").write_text(limit)
        (group / "cgroup.procs").write_text(str(pid))
        yield f"a disk of {BYTES_PER_SECOND / 1e6:.0f} MB/s"
    finally:
        (BLKIO_CGROUP / "cgroup.procs").write_text(str(pid))
        group.rmdir()
