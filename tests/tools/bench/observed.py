"""Three servers with default settings, whose messages to each other can be counted and delayed."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from itertools import permutations
from pathlib import Path
from typing import NamedTuple

from chronik.testing import wait_for
from tests.support.listeners import HOST
from tests.support.servers import Servers, free_node_ports, server_cluster
from tests.support.web import Scrape, WebClient
from tests.tools.chaos.network import Network

from .clients import TIMEOUT_SECONDS
from .machine import cpu_seconds


class CpuUsage(NamedTuple):
    seconds: float
    """The duration of the load."""
    by_node: dict[int, float]

    @property
    def total(self) -> float:
        return sum(self.by_node.values())


def cpu_usage(servers: Servers, load: Callable[[], object]) -> CpuUsage:
    """Runs a load, and returns the CPU time of the servers during it. They can also be Apache Kafka's."""
    began, before = time.monotonic(), {id: cpu_seconds(server.process.pid) for id, server in servers.items()}
    load()

    def used() -> dict[int, float]:
        return {id: cpu_seconds(server.process.pid) - before[id] for id, server in servers.items()}

    # Idle servers can sleep through a short round, and callers divide by the result.
    wait_for(lambda: any(used().values()), TIMEOUT_SECONDS, "a server to use CPU time")
    return CpuUsage(time.monotonic() - began, used())


class Usage(NamedTuple):
    cpu: CpuUsage
    peer_messages: int
    peer_bytes: int


class Increase(NamedTuple):
    """The change of the servers' counters between two scrapes."""

    before: Scrape
    after: Scrape

    def of(self, metric: str, **labels: object) -> int:
        return round(self.after.sum(metric, **labels) - self.before.sum(metric, **labels))

    @property
    def fetches(self) -> int:
        return self.of("kafka_network_requestmetrics_requests_total", request="Fetch")

    @property
    def failed_fetches(self) -> int:
        return self.of("chronik_request_errors_total", request="Fetch")


@dataclass
class ObservedCluster:
    servers: Servers
    network: Network

    def pinned_address(self, node: int) -> str:
        return f"{HOST}:{self.servers[node].ports['pinned']}"

    def set_rtt(self, ms: float) -> None:
        for a, b in permutations(self.servers, 2):
            self.network.delay(a, b, ms / 2)

    def usage(self, load: Callable[[], object]) -> Usage:
        before = self.network.peer_traffic()
        cpu = cpu_usage(self.servers, load)
        after = self.network.peer_traffic()
        return Usage(cpu, after.messages - before.messages, after.bytes - before.bytes)

    def scrape(self) -> Scrape:
        """Reads the metrics of all nodes, in the order of their ids.

        A scrape wakes the partitions of `__consumer_offsets`, so let them hibernate again before calling `usage`.
        """
        clients = [WebClient(f"http://{HOST}:{server.ports['metrics']}") for server in self.servers.values()]
        return Scrape([family for client in clients for family in client.scrape().families])


def rack_of(node: int) -> str:
    """Returns the rack of a node. The nodes of `kafka_cluster` have the same racks."""
    return f"rack-{node}"


@contextmanager
def observed_cluster(folder: Path) -> Iterator[ObservedCluster]:
    """Runs the cluster. Only the traffic between nodes passes through the proxy."""
    ports = free_node_ports("kafka", "pinned", "raft", "metrics")
    addresses = {id: f"{HOST}:{own['kafka']}" for id, own in ports.items()}
    network = Network(ports)

    def config(id: int) -> dict[str, object]:
        return {
            "rack": rack_of(id),
            "pinned_port": ports[id]["pinned"],
            "metrics_port": ports[id]["metrics"],
            "bind": {name: f"{HOST}:{ports[id][name]}" for name in ("kafka", "raft")},
            "peers": network.peers(id, addresses),
        }

    try:
        with server_cluster(folder, config, ports=ports) as servers:
            for server in servers.values():
                server.timeout = TIMEOUT_SECONDS
            yield ObservedCluster(servers, network)
    finally:
        network.stop()
