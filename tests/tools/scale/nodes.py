"""Three-node clusters of chronik and Apache Kafka for measurements. Both store their data on disk."""

from __future__ import annotations

import subprocess
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Protocol

import chronik
from chronik.testing import Connection, wait_for
from tests.support.ports import free_ports
from tests.tools.parity.reference import cluster_node_settings, format_storage, java

NODES = (1, 2, 3)
START_SECONDS = 300.0


class Nodes(Protocol):
    """The interface that measurements use to address, kill and restart the nodes of a cluster."""

    addresses: dict[int, str]

    def kill(self, id: int) -> None: ...

    def start(self, id: int) -> None: ...


class ChronikNodes:
    """The nodes of a `chronik.Cluster` that runs in this process."""

    def __init__(self, cluster: chronik.Cluster) -> None:
        self._nodes = {node.id: node for node in cluster.nodes}
        self.addresses = {node.id: node.bootstrap_servers for node in cluster.nodes}

    def kill(self, id: int) -> None:
        self._nodes[id].kill()

    def start(self, id: int) -> None:
        self._nodes[id].restart()


class KafkaNodes:
    """Three Apache Kafka processes with the default timeouts."""

    def __init__(self, folder: Path) -> None:
        self._folder = folder
        self._running: dict[int, subprocess.Popen[bytes]] = {}
        self.addresses, brokers, controllers = (
            {id: f"127.0.0.1:{port}" for id, port in zip(NODES, free_ports(len(NODES)), strict=True)} for _ in range(3)
        )
        for id, address in self.addresses.items():
            addresses = {"brokers": brokers[id], "clients": address, "advertised": address}
            settings = cluster_node_settings(id, folder / f"data{id}", controllers, **addresses)
            format_storage(folder / f"node{id}.properties", settings)

    def kill(self, id: int) -> None:
        if process := self._running.pop(id, None):
            process.kill()
            process.wait()

    def start(self, id: int) -> None:
        command = java("kafka.Kafka", str(self._folder / f"node{id}.properties"))
        self._running[id] = subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)

    @property
    def pids(self) -> list[int]:
        return [process.pid for process in self._running.values()]

    def are_all_registered(self) -> bool:
        with suppress(chronik.ChronikError), Connection(self.addresses[NODES[0]]) as connection:
            return len(connection.metadata([]).brokers) == len(NODES)
        return False


@contextmanager
def chronik_nodes(folder: Path) -> Iterator[Nodes]:
    with chronik.Cluster(len(NODES), data_dir=folder) as cluster:
        yield ChronikNodes(cluster)


@contextmanager
def kafka_nodes(folder: Path) -> Iterator[KafkaNodes]:
    nodes = KafkaNodes(folder)
    try:
        for id in NODES:
            nodes.start(id)
        wait_for(nodes.are_all_registered, START_SECONDS, "three nodes of Apache Kafka")
        yield nodes
    finally:
        for id in NODES:
            nodes.kill(id)
