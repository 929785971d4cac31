"""Throttles the disk reads of one process, to simulate a cloud volume that has used up its burst credits."""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

BYTES_PER_SECOND = 20_000_000
BLKIO_CGROUP = Path("/sys/fs/cgroup/blkio")


@contextmanager
def slow_reads(pid: int, folder: Path) -> Iterator[str]:
    """Limits the process's read rate on the disk that holds `folder`, and yields a description of the disk.

    If the blkio cgroup cannot be created, reads are not limited, and the description reflects that.
    """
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
