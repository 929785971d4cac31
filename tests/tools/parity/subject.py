"""Runs chronik, the broker under test, as a single node like the reference broker."""

from __future__ import annotations

import subprocess
import sys
import tempfile
import warnings
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager
from pathlib import Path

import chronik
from chronik.testing import wait_for
from tests.support.ports import free_ports

from .broker import READY_SECONDS, wait_for_coordinators
from .listeners import HOST, PROTOCOL_MAP_KEY, Listeners


@contextmanager
def chronik_broker(settings: Mapping[str, str]) -> Iterator[str]:
    """Runs a node for the duration of the `with` block and yields its address.

    The node is embedded unless the settings define additional listeners, which only a server process supports.
    """
    with (_server_process if PROTOCOL_MAP_KEY in settings else _embedded_cluster)(settings) as address:
        wait_for_coordinators(address)
        yield address


@contextmanager
def _embedded_cluster(settings: Mapping[str, str]) -> Iterator[str]:
    cluster = chronik.Cluster(1, config=settings)
    with ExitStack() as stack:
        with warnings.catch_warnings():
            # Some settings apply only to Kafka, and chronik warns about them.
            warnings.simplefilter("ignore", chronik.ChronikWarning)
            stack.enter_context(cluster)
        yield cluster.bootstrap_servers


@contextmanager
def _server_process(settings: Mapping[str, str]) -> Iterator[str]:
    port, raft_port = free_ports(2)
    listeners = Listeners(settings, PLAINTEXT=port)
    with tempfile.TemporaryDirectory(prefix="chronik-parity-") as folder:
        log = Path(folder, "log")
        command = [str(Path(sys.executable).parent / "chronik-server"), "--data-dir", f"{folder}/data"]
        command += ["--raft-addr", f"{HOST}:{raft_port}", "--rack", "rack-1", "--durability", "os"]
        for name, value in listeners.settings.items():
            command += ["--set", f"{name}={value}"]
        with log.open("wb") as output, subprocess.Popen(command, stdout=output, stderr=output) as process:
            try:
                wait_for(
                    lambda: process.poll() is not None or listeners.are_listening(), READY_SECONDS, "chronik-server"
                )
                if process.poll() is not None:
                    raise RuntimeError(f"chronik-server exited during startup: {log.read_text()}")
                yield f"{HOST}:{port}"
            finally:
                process.kill()
