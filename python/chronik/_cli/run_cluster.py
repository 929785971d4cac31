"""``chronik cluster``: runs a cluster in this process until Ctrl-C."""

from __future__ import annotations

import contextlib
import signal
import sys
import threading
import warnings
from argparse import Namespace
from collections.abc import Iterator
from typing import TYPE_CHECKING, Any

from .._cluster import launch
from .._cluster.base import runtime_of
from .._platform import system
from ..errors import AddressError, ChronikWarning
from .control import CONTROL_VARIABLE, serving_control
from .failures import UsageError
from .terminal import print_lines, print_notice

if TYPE_CHECKING:
    from ..cluster import Cluster

# The options that are passed to Cluster. Each is None unless it is given.
_CLUSTER_OPTIONS = ("nodes", "host", "ports", "data_dir", "durability", "config", "http", "schema_registry", "schemas")


def run_cluster(options: Namespace) -> None:
    """Starts the cluster, prints its addresses and waits."""
    from ..cluster import Cluster

    kwargs: dict[str, Any] = {name: value for name in _CLUSTER_OPTIONS if (value := getattr(options, name)) is not None}
    if options.open is not None and kwargs.keys() & {"nodes", "data_dir"}:
        raise UsageError("--open cannot be combined with --nodes or --data-dir; the snapshot defines both")
    if "config" in kwargs:
        kwargs["config"] = dict(map(_parse_setting, options.config))
    if "ports" in kwargs:
        kwargs["ports"] = _parse_ports(options.ports) if options.ports else None
    terminated = threading.Event()
    signal.signal(system.STOP_SIGNAL, lambda *_: terminated.set())
    cluster = Cluster(**kwargs) if options.open is None else Cluster.open(options.open, **kwargs)
    with running_cluster(cluster, "--ports"), contextlib.ExitStack() as stack:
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


@contextlib.contextmanager
def running_cluster(cluster: Cluster, port_option: str, *, shows_warnings: bool = True) -> Iterator[None]:
    """Runs the cluster for a ``with`` block and prints its startup warnings.

    If a port is in use, the error suggests the command-line option ``port_option`` instead of a Python argument.
    """
    with contextlib.ExitStack() as stack:
        with warnings.catch_warnings(record=True) as caught:
            warnings.simplefilter("always", ChronikWarning)
            try:
                stack.enter_context(cluster)
            except AddressError as error:
                given = runtime_of(cluster).options
                fixed_ports = {port_option: True, "--http": given.http, "--schema-registry": given.schema_registry}
                option = " or ".join(name for name, port in fixed_ports.items() if port)
                remedy = f"stop the process that uses the port, or choose another address with {option}"
                raise AddressError(f"{launch.without_remedy(error)}; {remedy}") from None
        for warning in caught if shows_warnings else ():
            print_notice(f"chronik: warning: {warning.message}")
        yield


def _parse_setting(text: str) -> tuple[str, str]:
    name, equals, value = text.partition("=")
    if not equals:
        raise UsageError(f"--config {text!r} has no value; expected NAME=VALUE")
    return name, value


def _parse_ports(text: str) -> list[int]:
    if not all(port.strip().isdecimal() for port in text.split(",")):
        raise UsageError(f"--ports {text!r} is not a list of ports; expected a list such as 9092,9093,9094")
    return [int(port) for port in text.split(",")]
