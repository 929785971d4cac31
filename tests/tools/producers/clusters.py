"""Clusters of three chronik or Apache Kafka processes."""

from __future__ import annotations

import itertools
import subprocess
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path

import chronik
from chronik.testing import Connection, wait_for
from tests.support.ports import free_ports
from tests.tools.scale.brokers import cpu_seconds, resident_bytes
from tests.tools.scale.measurements import create_topic
from tests.tools.scale.nodes import NODES, START_SECONDS, kafka_nodes

_topic_numbers = itertools.count()


@dataclass(frozen=True)
class Brokers:
    """The addresses and process IDs of a running cluster."""

    addresses: list[str]
    pids: list[int]

    @property
    def bootstrap_servers(self) -> str:
        return ",".join(self.addresses)

    def cpu_seconds(self) -> float:
        return sum(map(cpu_seconds, self.pids))

    def resident_bytes(self) -> int:
        return sum(map(resident_bytes, self.pids))

    def new_topic(self, partitions: int) -> str:
        """Creates a topic with a replica on every node, and returns its name once all replicas are in sync."""
        topic = f"load-{next(_topic_numbers)}"
        create_topic(self.addresses[0], topic, partitions, {"min.insync.replicas": "2"}, len(NODES))

        def is_in_sync(address: str) -> bool:
            with Connection(address) as connection:
                (found,) = connection.metadata([topic]).topics
            return [len(partition.in_sync) for partition in found.partitions] == [len(NODES)] * partitions

        wait_for(lambda: all(map(is_in_sync, self.addresses)), START_SECONDS, f"the replicas of {topic}")
        return topic


@contextmanager
def chronik_brokers(binary: Path, durability: str, folder: Path) -> Iterator[Brokers]:
    """Runs three servers with their default settings, except for the durability."""
    ports = (f"127.0.0.1:{port}" for port in free_ports(2 * len(NODES)))
    addresses = {id: next(ports) for id in NODES}
    peers = "".join(f'[[peers]]\nid = {id}\naddr = "{addresses[id]}"\nraft = "{next(ports)}"\n' for id in NODES)
    folder.mkdir(parents=True)
    with ExitStack() as stack:
        pids = []
        for id in NODES:
            config = folder / f"node{id}.toml"
            config.write_text(f"node_id = {id}\n{peers}")
            command = [binary, "--config", config, "--data-dir", folder / f"data{id}", "--durability", durability]
            with (folder / f"node{id}.log").open("wb") as log:
                process = stack.enter_context(subprocess.Popen(command, stdout=log, stderr=log))
            stack.callback(process.kill)
            pids.append(process.pid)
        wait_for(lambda: all(map(_lists_all_nodes, addresses.values())), START_SECONDS, f"three nodes of {binary}")
        yield Brokers(list(addresses.values()), pids)


@contextmanager
def kafka_brokers(folder: Path) -> Iterator[Brokers]:
    """Runs three nodes of Apache Kafka with their default settings, so they do not sync."""
    folder.mkdir(parents=True)
    with kafka_nodes(folder) as nodes:
        yield Brokers(list(nodes.addresses.values()), nodes.pids)


def _lists_all_nodes(address: str) -> bool:
    with suppress(chronik.ChronikError), Connection(address) as connection:
        return len(connection.metadata([]).brokers) == len(NODES)
    return False
