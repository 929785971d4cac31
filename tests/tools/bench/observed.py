"""Three servers whose messages to each other can be counted and delayed, and whose disks can be slowed down."""

import time
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from itertools import permutations
from pathlib import Path
from typing import NamedTuple

from chronik.testing import Connection, wait_for
from tests.support.disks import Disk
from tests.support.listeners import HOST
from tests.support.servers import Servers, free_node_ports, server_cluster
from tests.support.web import Scrape, WebClient
from tests.tools.chaos.network import Network

from .clients import TIMEOUT_SECONDS
from .machine import cpu_seconds

ACTIVE_CONTROLLERS = "kafka_controller_kafkacontroller_activecontrollercount"
REQUEST_MS = 30_000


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

    @property
    def elections(self) -> int:
        return self.of("chronik_raft_elections_started_total")

    @property
    def leaderships_lost(self) -> int:
        return self.of("chronik_raft_leaderships_lost_total")


@dataclass
class ObservedCluster:
    servers: Servers
    network: Network
    disks: dict[int, Disk]

    def web(self, node: int) -> WebClient:
        """Returns a client for a node's metrics and health checks."""
        return WebClient(f"http://{HOST}:{self.servers[node].ports['metrics']}")

    def controller(self, among: Iterable[int] | None = None) -> int:
        """Waits until exactly one of the nodes reports that it is the controller, and returns that node."""
        nodes, found = list(among or self.servers), []

        def is_elected() -> bool:
            found[:] = [id for id in nodes if self.web(id).scrape().sum(ACTIVE_CONTROLLERS)]
            return len(found) == 1

        wait_for(is_elected, self.servers[nodes[0]].timeout, f"a controller among the nodes {nodes}")
        return found[0]

    def leaders(self, topic: str, seen_from: int) -> list[int]:
        """Returns the leader of each partition in a node's Metadata response, or nothing if it does not respond."""
        metadata = self.servers[seen_from].metadata([topic])
        return [partition.leader for partition in metadata.topics[0].partitions] if metadata else []

    def create_topic(self, topic: str, leaders: Sequence[int]) -> None:
        """Creates one partition for each of `leaders`, with a replica on every node, and waits until they lead."""
        assignments = [
            {"partition_index": index, "broker_ids": [leader, *(id for id in self.servers if id != leader)]}
            for index, leader in enumerate(leaders)
        ]
        request = {"name": topic, "num_partitions": -1, "replication_factor": -1, "assignments": assignments}
        server = self.servers[leaders[0]]
        with Connection(server.address, timeout=server.timeout) as connection:
            (response,) = connection.ask("CreateTopics", 4, topics=[request], timeout_ms=REQUEST_MS)["topics"]
        if response["error_code"]:
            raise RuntimeError(f"cannot create the topic {topic}: {response['error_message']}")
        # On a busy machine, another replica can win the first election.
        self.elect_preferred_leaders(topic, leaders)

    def elect_preferred_leaders(self, topic: str, leaders: Sequence[int]) -> None:
        """Waits until all replicas are in sync and every node reports `leaders`, which must be the preferred ones."""
        server, partitions = self.servers[leaders[0]], [{"topic": topic, "partitions": list(range(len(leaders)))}]

        def are_elected() -> bool:
            self.servers.wait_until_healthy([topic])
            if all(self.leaders(topic, id) == list(leaders) for id in self.servers):
                return True
            with Connection(server.address, timeout=server.timeout) as connection:
                connection.ask("ElectLeaders", 2, election_type=0, topic_partitions=partitions, timeout_ms=REQUEST_MS)
            return False

        wait_for(are_elected, server.timeout, f"the preferred leaders of {topic}")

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
        return Scrape([family for id in self.servers for family in self.web(id).scrape().families])


def rack_of(node: int) -> str:
    """Returns the rack of a node. The nodes of `kafka_cluster` have the same racks."""
    return f"rack-{node}"


@contextmanager
def observed_cluster(
    folder: Path,
    own_config: Callable[[int], Mapping[str, object]] = lambda _: {},
    *,
    disk_operations: Collection[str] = (),
    timeout: float = TIMEOUT_SECONDS,
) -> Iterator[ObservedCluster]:
    """Runs the cluster. Only the traffic between nodes passes through the proxy.

    `own_config` returns additional keys for the TOML file of a node. The cluster's `disks` can delay `disk_operations`.
    """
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
            **own_config(id),
        }

    try:
        servers = server_cluster(folder, config, ports=ports)
        disks = {id: Disk(server, disk_operations) for id, server in servers.items() if disk_operations}
        with servers:
            for server in servers.values():
                server.timeout = timeout
            yield ObservedCluster(servers, network, disks)
    finally:
        network.stop()
