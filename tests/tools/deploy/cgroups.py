"""A temporary cgroup in every hierarchy of this machine."""

import os
import uuid
from collections.abc import Generator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

from chronik.testing import wait_for

REMOVAL_SECONDS = 60


def own_cgroups() -> list[Path]:
    """Returns the cgroup of this process in each mounted hierarchy."""
    memberships = [line.split(":", 2)[1:] for line in Path("/proc/self/cgroup").read_text().splitlines()]
    mounts = [line.split()[1:4] for line in Path("/proc/self/mounts").read_text().splitlines()]
    return [
        Path(mount_point + path)
        for mount_point, kind, options in mounts
        for controllers, path in memberships
        if (kind == "cgroup2" and not controllers)
        or (kind == "cgroup" and set(controllers.split(",")) <= set(options.split(",")))
    ]


def remove(cgroup: Path) -> None:
    """Removes a cgroup and its descendants. The kernel rejects that until their last process has exited."""

    def is_removed() -> bool:
        for folder, _, _ in os.walk(cgroup, topdown=False):
            with suppress(OSError):
                os.rmdir(folder)
        return not cgroup.exists()

    wait_for(is_removed, REMOVAL_SECONDS, f"the removal of {cgroup}")


@contextmanager
def temporary_cgroups() -> Generator[list[Path]]:
    """Creates the cgroups below those of this process, so that the limits of this process still apply."""
    name = f"chronik-deploy-{uuid.uuid4().hex[:8]}"
    cgroups = [parent / name for parent in own_cgroups()]
    with ExitStack() as stack:
        for cgroup in cgroups:
            cgroup.mkdir()
            stack.callback(remove, cgroup)
            # In cgroup v1, a new cpuset accepts no process until it has CPUs and memory nodes.
            for setting in ("cpuset.cpus", "cpuset.mems"):
                if (cgroup / setting).exists():
                    (cgroup / setting).write_text((cgroup.parent / setting).read_text())
        yield cgroups
