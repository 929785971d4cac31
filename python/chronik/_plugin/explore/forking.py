"""Prepares the exploring process so that a fork is a complete copy of it. Only the calling thread exists in a fork."""

import contextlib
import os
import random
import socket
import sys
import threading
import warnings
from collections.abc import Iterator
from pathlib import Path
from typing import Any, Final, NamedTuple

import pytest

from ..._cluster.base import runtime_of
from ..._common import hooks
from ...cluster import Cluster
from ...errors import ChronikError

# The threads of clusters, which are stopped before the fork, and that of an allocator that works without it.
_DISPENSABLE_THREADS: Final = ("chronik", "tokio-", "jemalloc_bg")
# The Mersenne Twister replaces its state after each block. Imports that draw more blocks count as having set a seed.
_RANDOM_BLOCK_BITS: Final = 624 * 32
_RANDOM_BLOCKS_MAX: Final = 200


class Forking(NamedTuple):
    """How the runs can start.

    Attributes:
        obstacle: Why they cannot be forks, or None.
        clusters: The clusters that were running, and that a fork starts again with the same data and ports.
        fixed_ports: The ports that the user has chosen, or ``""``.
    """

    obstacle: str | None
    clusters: list[Cluster]
    fixed_ports: str


@contextlib.contextmanager
def suspend_clusters(config: pytest.Config) -> Iterator[Forking]:
    """Stops the clusters whose ports the runs need, such as that of ``chronik_listen``.

    They start again afterwards, because ``atexit`` handlers may flush their clients.
    """
    running = [cluster for cluster in hooks.started if cluster.is_running]
    fixed = [cluster for cluster in running if runtime_of(cluster).options.fixed_ports]
    obstacle = _find_obstacle(config, running)
    ports = ", ".join(str(port) for cluster in fixed for port in runtime_of(cluster).options.fixed_ports)
    forking = Forking(obstacle, fixed if obstacle else running, ports)
    with contextlib.ExitStack() as stack:
        for cluster in forking.clusters:
            stack.enter_context(_stopped(cluster) if obstacle else _suspended(cluster))
        yield forking


def fork() -> int:
    """Calls ``os.fork``, without Python's warning about the threads that are known to be harmless."""
    if sys.platform != "linux":
        raise AssertionError("runs are forked only on Linux")
    state = random.getstate()
    with warnings.catch_warnings():
        warnings.simplefilter("ignore", DeprecationWarning)
        pid = os.fork()
    # CPython reseeds in every fork. Without a seed that is right, because random names must differ between runs.
    if pid == 0 and _is_seeded(state):
        random.setstate(state)
    return pid


def _is_seeded(state: tuple[Any, ...]) -> bool:
    """Whether the initial state of ``random`` does not lead to this one, whose last item is only a position."""
    generator = random.Random()
    generator.setstate(hooks.INITIAL_RANDOM_STATE)
    for _ in range(_RANDOM_BLOCKS_MAX):
        if generator.getstate()[1][:-1] == state[1][:-1]:
            return False
        generator.getrandbits(_RANDOM_BLOCK_BITS)
    return True


def resume(cluster: Cluster) -> None:
    """Starts a suspended cluster. Its first start has shown its warnings."""
    with warnings.catch_warnings():
        warnings.simplefilter("ignore")
        cluster.start()


@contextlib.contextmanager
def _stopped(cluster: Cluster) -> Iterator[None]:
    cluster.stop()
    try:
        yield
    finally:
        with contextlib.suppress(ChronikError):
            resume(cluster)


@contextlib.contextmanager
def _suspended(cluster: Cluster) -> Iterator[None]:
    runtime = runtime_of(cluster)
    ports = [node.port for node in runtime.nodes.values()]
    registry = int(cluster.schema_registry_url.rpartition(":")[2]) if runtime.has_schema_registry else None
    runtime.options = runtime.options._replace(ports=ports, schema_registry=registry)
    cluster._initial_snapshot = cluster.snapshot()  # noqa: SLF001
    with _stopped(cluster), contextlib.ExitStack() as sockets:
        # Linux gives a bound port to no other program by chance. The forks can still listen on it.
        for port in filter(None, [*ports, registry]):
            reservation = sockets.enter_context(socket.socket())
            reservation.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            with contextlib.suppress(OSError):
                reservation.bind((runtime.options.host, port))
        yield


def _find_obstacle(config: pytest.Config, clusters: list[Cluster]) -> str | None:
    if sys.platform != "linux":
        return "forking is safe only on Linux"
    for cluster in clusters:
        runtime = runtime_of(cluster)
        if runtime.options.security not in (None, "PLAINTEXT") or runtime.options.data_dir or runtime.applications:
            return "a cluster with security, a data directory or an application was started before the tests"
    if thread := _find_thread(config):
        return f"an import has started the thread {thread!r}; create clients and threads in fixtures"
    if any(cluster.stats()["connections_open"] for cluster in clusters):
        return "an import has connected a client; create it in a fixture"
    return None


def _find_thread(config: pytest.Config) -> str | None:
    """Returns the name of a thread that the tests may need. Those of pytest's plugins serve only its reports."""
    # Libraries such as OpenBLAS end their threads before a fork, and start them again when they need them.
    if (pid := fork()) == 0:
        os._exit(0)
    os.waitpid(pid, 0)
    known = {str(thread.native_id): thread for thread in threading.enumerate()}
    for id in set(os.listdir("/proc/self/task")) - {str(os.getpid())}:
        with contextlib.suppress(OSError):
            name = known[id].name if id in known else Path(f"/proc/self/task/{id}/comm").read_text().strip()
            if not name.startswith(_DISPENSABLE_THREADS) and not (id in known and _is_of_plugin(config, known[id])):
                return name
    return None


def _is_of_plugin(config: pytest.Config, thread: threading.Thread) -> bool:
    module = str(getattr(getattr(thread, "_target", None) or thread, "__module__", ""))
    plugins = {getattr(plugin, "__name__", None) for plugin, _ in config.pluginmanager.list_plugin_distinfo()}
    return module.startswith("pytest_") or module in plugins
