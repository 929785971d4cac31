"""``chronik cluster``: a cluster in this process, until Ctrl-C."""

from __future__ import annotations

import contextlib
import signal
import sys
import threading
from argparse import Namespace
from typing import Any

from .failures import UsageError
from .terminal import say

# The options that go to Cluster; each is None unless it is given.
_OPTIONS = ("nodes", "host", "ports", "data_dir", "durability", "config", "http")


def run_cluster(options: Namespace) -> None:
    """Starts the cluster, prints its addresses and waits."""
    from ..cluster import Cluster

    given: dict[str, Any] = {name: value for name in _OPTIONS if (value := getattr(options, name)) is not None}
    if options.open is not None and given.keys() & {"nodes", "data_dir"}:
        raise UsageError("the snapshot of --open has its own nodes and data; leave --nodes and --data-dir out")
    if "config" in given:
        given["config"] = dict(map(_setting, options.config))
    if "ports" in given:
        given["ports"] = _ports(options.ports) if options.ports else None
    ended = threading.Event()
    signal.signal(signal.SIGTERM, lambda *_: ended.set())
    cluster = Cluster(**given) if options.open is None else Cluster.open(options.open, **given)
    with cluster:
        say(f"bootstrap servers: {cluster.bootstrap_servers}")
        for node in cluster.nodes:
            say(f"node {node.id}: {node.bootstrap_servers}, reads pinned {node.pinned_bootstrap_servers}, {node.rack}")
        if options.http:
            say(f"live page: {cluster.http_url}")
        with contextlib.suppress(KeyboardInterrupt):
            say("Ctrl-C stops the cluster.")
            sys.stdout.flush()
            ended.wait()


def _setting(text: str) -> tuple[str, str]:
    name, equals, value = text.partition("=")
    if not equals:
        raise UsageError(f"--config {text!r} has no value; allowed is NAME=VALUE")
    return name, value


def _ports(text: str) -> list[int]:
    if not all(port.strip().isdecimal() for port in text.split(",")):
        raise UsageError(f"--ports {text!r} is no list of ports; allowed is 9092,9093,...")
    return [int(port) for port in text.split(",")]
