"""``chronik cluster start``: runs a cluster in this process until it is stopped. ``chronik run`` uses the same code."""

import contextlib
import os
import signal
import sys
import threading
import warnings
from argparse import Namespace
from collections.abc import Iterator
from typing import Any

from .. import _chronik
from .._cluster import launch
from .._cluster.base import runtime_of
from .._platform import system
from ..errors import AddressError, ChronikWarning, InvalidValueError
from .control import CONTROL_VARIABLE, serving_control
from .failures import UsageError
from .terminal import is_file, print_lines, print_notice, print_result
lazy from ..cluster import Cluster

_DEFAULT_NODES = 3
_DISCARDED_BYTES = 4096


def run_cluster(options: Namespace) -> None:
    """Starts the cluster, prints its addresses and waits."""
    if not (options.port or options.nodes or options.open):
        options.nodes = _DEFAULT_NODES
    if options.child:
        _run_as_child(options)
        return
    terminated = threading.Event()
    signal.signal(system.STOP_SIGNAL, lambda *_: terminated.set())
    cluster = create_cluster(options.open, start_options(options, "auto"))
    with running_cluster(cluster), contextlib.ExitStack() as stack:
        print_lines(f"bootstrap servers: {cluster.bootstrap_servers}")
        for node in cluster.nodes:
            print_lines(
                f"node {node.id}: {node.bootstrap_servers}, pinned at {node.pinned_bootstrap_servers}, {node.rack}"
            )
        if options.http:
            print_lines(f"web UI: {cluster.http_url}")
        if options.schema_registry or options.schemas:
            print_lines(f"Schema Registry: {cluster.schema_registry_url}")
        if options.control:
            print_lines(f"control API: {CONTROL_VARIABLE}={stack.enter_context(serving_control(cluster))}")
        with contextlib.suppress(KeyboardInterrupt):
            print_lines("Press Ctrl-C to stop the cluster.")
            sys.stdout.flush()
            system.wait_interruptibly(terminated)


def _run_as_child(options: Namespace) -> None:
    """Prints the addresses as one line of JSON, and runs the cluster until standard input ends."""
    signal.signal(system.STOP_SIGNAL, signal.default_int_handler)
    cluster = create_cluster(options.open, start_options(options, "auto"))
    with running_cluster(cluster), serving_control(cluster) as url, contextlib.suppress(KeyboardInterrupt):
        ready = {
            "bootstrap_servers": cluster.bootstrap_servers,
            "control_url": url,
            "schema_registry_url": cluster.schema_registry_url if options.schema_registry or options.schemas else None,
            "version": _chronik.__version__,
        }
        print_result(True, ready | ({"http_url": cluster.http_url} if options.http else {}), ())
        for stream in (sys.stdout, sys.stderr):
            stream.flush()
            # The parent may never read again, and a full pipe would block every thread that prints a warning.
            if not (is_file(stream) or system.is_terminal(stream)):
                with open(os.devnull, "wb") as null:
                    os.dup2(null.fileno(), stream.fileno())
        # Node.js connects standard input to a socket, whose reads can fail when the parent dies.
        with contextlib.suppress(OSError):
            while system.read_input(sys.stdin.fileno(), _DISCARDED_BYTES, lambda: None):
                pass


def start_options(options: Namespace, default_port: str) -> dict[str, Any]:
    """Returns the arguments of ``Cluster`` for the options that ``cluster start`` and ``run`` share."""
    nodes = options.nodes
    if options.open is not None:
        if nodes is not None or options.data_dir is not None:
            raise UsageError("--open cannot be combined with --nodes or --data-dir; the snapshot defines both")
        nodes = _chronik.read_snapshot(options.open).node_count
    try:
        arguments = {
            **launch.parse_listen("--port", options.port or default_port, nodes),
            "config": launch.parse_settings("--set", options.settings),
            "topics": launch.parse_topics("--topic", options.topics),
        }
    except InvalidValueError as error:
        raise UsageError(str(error)) from None
    if options.host is not None and arguments.get("host", options.host) != options.host:
        raise UsageError(f"--host {options.host!r} differs from the host in --port {options.port!r}; give only one")
    given = {
        name: value for name in ("host", "data_dir", "durability") if (value := getattr(options, name)) is not None
    }
    services = {"http": options.http or False, "schema_registry": options.schema_registry or False}
    return {**arguments, **given, **services, "schemas": options.schemas}


def create_cluster(snapshot_file: str | None, arguments: dict[str, Any]) -> Cluster:
    """Returns a cluster that has not been started."""
    if snapshot_file is None:
        return Cluster(**arguments)
    return Cluster.open(snapshot_file, **{name: value for name, value in arguments.items() if name != "nodes"})


@contextlib.contextmanager
def running_cluster(cluster: Cluster, *, shows_warnings: bool = True) -> Iterator[None]:
    """Runs the cluster for a ``with`` block and prints its startup warnings.

    If a port is in use, the error suggests a command-line option instead of a Python argument.
    """
    with contextlib.ExitStack() as stack:
        with warnings.catch_warnings(record=True) as caught:
            warnings.simplefilter("always", ChronikWarning)
            try:
                stack.enter_context(cluster)
            except AddressError as error:
                given = runtime_of(cluster).options
                fixed_ports = {"--port": True, "--http": given.http, "--schema-registry": given.schema_registry}
                option = " or ".join(name for name, port in fixed_ports.items() if port)
                remedy = f"stop the process that uses the port, or choose another address with {option}"
                raise AddressError(f"{launch.without_remedy(error)}; {remedy}") from None
        for warning in caught if shows_warnings else ():
            print_notice(f"chronik: warning: {warning.message}")
        yield
