"""The cluster of a run: in this process, as chronik's servers, or as Apache Kafka's.

Each fault is a context manager. Faults of different kinds may overlap, and the first one to end on a node or a link can
end the other one too.
"""

import threading
from collections.abc import Callable, Iterator, Mapping
from contextlib import AbstractContextManager, contextmanager
from pathlib import Path

import chronik
from tests.support.disks import SYNC, WRITE
from tests.support.listeners import HOST
from tests.support.ports import free_ports
from tests.support.servers import NODES

from ..apache_kafka import KafkaServers
from ..network import Network
from ..run import draw_shards
from ..servers import ProxiedServers

type Fault = AbstractContextManager[object]

# Small enough that a few dozen slow consumers fill the memory for responses.
MEMORY_LIMIT = "128MiB"


@contextmanager
def _until_exit(undo: Callable[[], object]) -> Iterator[None]:
    try:
        yield
    finally:
        undo()


def _port(address: str) -> int:
    return int(address.rpartition(":")[2])


class InProcess:
    """A test cluster. Clients reach it through the proxy only if `has_proxy` is set, which costs CPU time."""

    def __init__(self, folder: Path, settings: Mapping[str, str], *, has_proxy: bool) -> None:
        self._folder = folder
        self.cluster = chronik.Cluster(len(NODES), config=settings, http=True).start()
        self.direct_addresses = {node.id: node.bootstrap_servers for node in self.cluster.nodes}
        """The addresses for the run's own requests, which bypass the proxy."""
        self.addresses = dict(self.direct_addresses)
        self.pinned_addresses = {node.id: node.pinned_bootstrap_servers for node in self.cluster.nodes}
        self.http_urls = dict.fromkeys(NODES, self.cluster.http_url)
        self.network: Network | None = None
        if has_proxy:
            ports = {
                id: {"kafka": _port(self.addresses[id]), "pinned": _port(self.pinned_addresses[id])} for id in NODES
            }
            self.network = Network(ports, in_process=True)
            self.addresses = {id: f"{HOST}:{self.network.kafka_port(id)}" for id in NODES}
            self.pinned_addresses = {id: f"{HOST}:{self.network.pinned_port(id)}" for id in NODES}

    def cut(self, a: int, b: int, *, one_way: bool = False) -> Fault:
        return self.cluster.cut(a, b, one_way)

    def delay(self, a: int, b: int, ms: float) -> Fault:
        return self.cluster.delay(a, b, round(ms))

    def limit(self, a: int, b: int, bytes_per_second: float) -> Fault:
        return self.cluster.limit_bandwidth(a, b, round(bytes_per_second))

    def kill(self, id: int) -> Fault:
        return self.cluster.node(id).kill()

    def freeze(self, id: int) -> Fault:
        return self.cluster.node(id).freeze()

    def slow_disk(self, id: int, seconds: float) -> Fault:
        return self.cluster.node(id).slow_disk(seconds)

    def stall_disk(self, id: int) -> Fault:
        return self.cluster.node(id).stall_disk()

    def crashes(self) -> list[str]:
        return [f"node {node.id} is not running" for node in self.cluster.nodes if not node.is_running]

    def close(self, *, keeps_evidence: bool) -> None:
        if self.network:
            self.network.stop()
        self.cluster.stop()
        if keeps_evidence:
            self.cluster.timeline(self._folder / "timeline.html")
            for id, lines in self.cluster.logs().items():
                (self._folder / f"node{id}.log").write_text("".join(f"{line}\n" for line in lines))


class OnServers:
    """Server processes with a proxy on every link. Apache Kafka has no pinned addresses, and no HTTP API."""

    def __init__(self, folder: Path, settings: Mapping[str, str], seed: int, *, is_kafka: bool) -> None:
        self._lock = threading.Lock()
        http_ports = dict(zip(NODES, free_ports(len(NODES)), strict=True))
        self.http_urls = {} if is_kafka else {id: f"http://{HOST}:{port}" for id, port in http_ports.items()}
        if is_kafka:
            self._servers: ProxiedServers = KafkaServers(folder, settings)
        else:
            options = {id: {"memory_limit": MEMORY_LIMIT, "http": f"{HOST}:{port}"} for id, port in http_ports.items()}
            self._servers = ProxiedServers(
                folder, settings, draw_shards(seed), pinned=True, options=options.__getitem__
            )
        self.network = self._servers.network
        self.direct_addresses = self._servers.nodes.addresses
        self.addresses = self._servers.addresses
        self.pinned_addresses = self.addresses if is_kafka else self._servers.pinned_addresses

    def cut(self, a: int, b: int, *, one_way: bool = False) -> Fault:
        def restore() -> None:
            # A reset loses the bytes that the proxy has held, as a cut loses them in a test cluster.
            self.network.reset(f"{a}>{b}")
            self._restore(a, b)

        self.network.cut(a, b, one_way=one_way)
        return _until_exit(restore)

    def delay(self, a: int, b: int, ms: float) -> Fault:
        self.network.delay(a, b, ms)
        self.network.delay(b, a, ms)
        return _until_exit(lambda: self._restore(a, b))

    def limit(self, a: int, b: int, bytes_per_second: float) -> Fault:
        def set_limit(rate: float | None) -> None:
            self.network.limit(a, b, rate)
            self.network.limit(b, a, rate)

        set_limit(bytes_per_second)
        return _until_exit(lambda: set_limit(None))

    def kill(self, id: int) -> Fault:
        def start() -> None:
            with self._lock:
                if not self._servers.nodes[id].is_running():
                    self._servers.start(id)
                self.network.refuse_clients(id, is_refused=False)

        with self._lock:
            self._servers.kill(id)
            # Only a refused connection makes franz-go look for another coordinator.
            self.network.refuse_clients(id, is_refused=True)
        return _until_exit(start)

    def freeze(self, id: int) -> Fault:
        self._servers.freeze(id)
        return _until_exit(lambda: self._servers.thaw(id))

    def slow_disk(self, id: int, seconds: float) -> Fault:
        self._servers.disks[id].delay(SYNC, seconds)
        return _until_exit(self._servers.disks[id].recover)

    def stall_disk(self, id: int) -> Fault:
        self._servers.disks[id].stall(SYNC)
        return _until_exit(self._servers.disks[id].recover)

    def pause_shards(self, id: int) -> Fault:
        """Blocks each shard of a node at its next write, in the middle of a turn of its event loop."""
        self._servers.disks[id].stall(WRITE)
        return _until_exit(self._servers.disks[id].recover)

    def crashes(self) -> list[str]:
        panics = [f"node {id} panicked" for id, node in self._servers.nodes.items() if "panicked" in node.log()]
        return self._servers.unexpected_exits() + panics

    def close(self, *, keeps_evidence: bool) -> None:
        self._servers.close()

    def _restore(self, a: int, b: int) -> None:
        self.network.restore(a, b)
        self.network.restore(b, a)


type Target = InProcess | OnServers
