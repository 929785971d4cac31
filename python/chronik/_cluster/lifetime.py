"""Handles clusters that are still running at interpreter exit or during a fork.

- At exit, clusters are left running and end with the process, as with ``kill -9``. Clients on daemon threads or in C
  libraries can therefore use them until the very end.
- The child of a fork closes the ports and files that it has inherited from the parent's clusters, because their
  threads exist only in the parent.
"""

import atexit
import os

from .. import _chronik
from .._platform import system
from ..errors import ForkError
from . import logs

running: set[object] = set()
"""The runtimes of the running clusters. Clients may use a cluster to which the program has no reference."""
_installed = False


def install_hooks() -> None:
    """Installs the exit and fork hooks, once.

    Must be called before a cluster starts, because another thread may fork as soon as the cluster has opened a port.
    """
    global _installed
    if not _installed:
        _installed = True
        atexit.register(_at_exit)
        _chronik.install_fork_handlers()
        system.call_after_fork(_after_fork_in_child)


def check_process(pid: int) -> None:
    """Raises ForkError unless the current process is ``pid``, the process that started the cluster."""
    if os.getpid() != pid:
        raise ForkError(
            f"this cluster was started by process {pid} and cannot be used in its child {os.getpid()}: threads do not "
            "survive fork(); start a cluster in the child, or pass only cluster.bootstrap_servers to it"
        )


def _after_fork_in_child() -> None:
    _chronik.reset_after_fork()
    logs.forget_after_fork()


def _at_exit() -> None:
    _chronik.mark_interpreter_exiting()
    logs.shut_down()
