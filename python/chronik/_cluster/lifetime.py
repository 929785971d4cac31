"""What happens to running clusters when nobody stops them: interpreter exit, finalisers, fork.

At exit they are left running: they end with the process, as under ``kill -9``. Until then nobody who uses them, on a
daemon thread or in the C code of a client, sees them go. A cluster dropped while it runs warns and is stopped by a
thread of the extension. In the child of a fork clusters are forgotten, and their ports and files closed: their threads
live in the parent only.
"""

from __future__ import annotations

import atexit
import os

from .. import _chronik
from ..errors import ForkError
from . import logs

is_exiting = False
_installed = False


def install_hooks() -> None:
    """Before a cluster starts: another thread may fork as soon as it has a port."""
    global _installed
    if not _installed:
        _installed = True
        atexit.register(_at_exit)
        _chronik.expect_forks()
        os.register_at_fork(after_in_child=_after_fork_in_child)


def check_process(pid: int) -> None:
    """Raises ForkError when this is not the process that made the cluster."""
    if os.getpid() != pid:
        raise ForkError(
            f"this cluster was started by process {pid} and cannot be used in its child {os.getpid()}: threads do not "
            "survive fork(); start a cluster in the child, or pass only cluster.bootstrap_servers to it"
        )


def _after_fork_in_child() -> None:
    _chronik.forget_parent()
    logs.forget_after_fork()


def _at_exit() -> None:
    global is_exiting
    is_exiting = True
    _chronik.leave_running()
    logs.shut_down()
