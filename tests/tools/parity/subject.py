"""Runs chronik, the broker under test, as a single node like the reference broker."""

import tempfile
import warnings
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager
from pathlib import Path

import chronik
from tests.support.listeners import HOST, PROTOCOL_MAP_KEY, with_listeners
from tests.support.ports import free_ports
from tests.support.servers import PEER_SECRET, single_server

from .broker import wait_for_coordinators


@contextmanager
def chronik_broker(settings: Mapping[str, str]) -> Iterator[str]:
    """Runs a node for the duration of the `with` block and yields its address.

    The node is a server process if the settings define additional listeners, unless it must accept unsigned tokens.
    """
    is_server = PROTOCOL_MAP_KEY in settings and "chronik.sasl.oauthbearer.unsecured" not in settings
    with (_server_process if is_server else _embedded_cluster)(settings) as address:
        wait_for_coordinators(address)
        yield address


@contextmanager
def _embedded_cluster(settings: Mapping[str, str]) -> Iterator[str]:
    config = with_listeners(settings, {}) if PROTOCOL_MAP_KEY in settings else settings
    cluster = chronik.Cluster(1, security="PLAINTEXT", config={name: str(value) for name, value in config.items()})
    with ExitStack() as stack:
        with warnings.catch_warnings():
            # Some settings apply only to Kafka, and chronik warns about them.
            warnings.simplefilter("ignore", chronik.ChronikWarning)
            stack.enter_context(cluster)
        yield cluster.bootstrap_servers


@contextmanager
def _server_process(settings: Mapping[str, str]) -> Iterator[str]:
    flags = [f"--raft-addr={HOST}:{free_ports(1)[0]}", "--rack=rack-1", "--durability=os"]
    with (
        tempfile.TemporaryDirectory(prefix="chronik-parity-") as folder,
        single_server(Path(folder, "data"), *flags, settings={**settings, **PEER_SECRET}) as server,
    ):
        yield server.address
