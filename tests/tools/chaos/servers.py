"""Three `chronik-server` processes that store their data on disk with fsync.

The nodes reach each other, and the clients under test reach the nodes, only through the proxies.
"""

import shutil
import signal
import threading
from collections.abc import Callable, Mapping
from pathlib import Path

from tests.support.disks import SYNC, WRITE, Disk, can_delay_disks
from tests.support.listeners import HOST, PROTOCOL_MAP_KEY, format_listeners
from tests.support.platforms import IS_WINDOWS
from tests.support.servers import NODES, Servers, free_node_ports, kill_all, server_cluster

from .network import Network
from .timeline import Timeline

if not IS_WINDOWS:
    import resource

DEFAULT_SHARDS = dict.fromkeys(NODES, 2)


class ProxiedServers:
    """Running servers and their network. Records each change of a node's state in the timeline."""

    recovery_seconds = 30.0
    """How long a node may take to stop, and the cluster to recover from a fault."""
    status_after_sigterm = 0

    def __init__(
        self,
        folder: Path,
        settings: Mapping[str, str] | None = None,
        shards: Mapping[int, int] = DEFAULT_SHARDS,
        *,
        pinned: bool = False,
        options: Callable[[int], Mapping[str, object]] = lambda _: {},
    ) -> None:
        """Set `pinned` if client libraries use the pinned addresses. The nodes then advertise those proxies too.

        `options` returns further keys for the configuration file of a node.
        """
        self._options = options
        self._advertises_pinned = pinned
        self.timeline = Timeline()
        self._shards = shards
        self.disks: dict[int, Disk] = {}
        """Delays the syncs and writes of each node. Empty on a system that does not support it."""
        self._ports = free_node_ports("kafka", "pinned", "raft")
        self.network = Network(self._ports)
        self.addresses = {id: f"{HOST}:{self.network.kafka_port(id)}" for id in NODES}
        self.pinned_addresses = {id: f"{HOST}:{self.network.pinned_port(id)}" for id in NODES}
        self.bootstrap_servers = ",".join(self.addresses.values())
        self.nodes = Servers()
        """The processes. Their own addresses bypass the proxies."""
        self._expected_running: set[int] = set()
        self._removal: threading.Thread | None = None
        try:
            self.nodes = self._prepare_nodes(folder, settings or {})
            for id in NODES:
                self.start(id)
            self.nodes.wait_until_healthy()
        except BaseException:
            self.close()
            raise
        for node in self.nodes.values():
            node.timeout = self.recovery_seconds

    def close(self) -> None:
        self.nodes.kill()
        self.network.stop()
        if self._removal:
            self._removal.join()

    # Process and disk control.

    def start(self, id: int) -> None:
        self.nodes[id].spawn()
        self._expected_running.add(id)
        self.timeline.record_node_state(id, "running", "started")

    def kill(self, *ids: int) -> None:
        """Sends SIGKILL to all the given nodes, then waits until they have exited."""
        for id in ids:
            self._expected_running.discard(id)
            self.timeline.record_node_state(id, "down", "kill -9")
        kill_all([self.nodes[id] for id in ids])

    def terminate(self, id: int) -> int:
        """Stops a node with SIGTERM, as in a rolling restart, and returns its exit status."""
        self._expected_running.discard(id)
        status = self.nodes[id].terminate()
        self.timeline.record_node_state(id, "down", "SIGTERM")
        return status

    def freeze(self, id: int) -> None:
        self.nodes[id].process.send_signal(signal.SIGSTOP)
        self.timeline.record_node_state(id, "frozen", "SIGSTOP")

    def thaw(self, id: int) -> None:
        self.nodes[id].process.send_signal(signal.SIGCONT)
        self.timeline.record_node_state(id, "running", "SIGCONT")

    def fill_disk(self, id: int, file_bytes_max: int) -> None:
        """Simulates a full disk: the node's writes beyond `file_bytes_max` in any file fail (RLIMIT_FSIZE)."""
        pid = self.nodes[id].process.pid
        resource.prlimit(pid, resource.RLIMIT_FSIZE, (file_bytes_max, resource.RLIM_INFINITY))

    def lift_file_size_limit(self, id: int) -> None:
        pid = self.nodes[id].process.pid
        resource.prlimit(pid, resource.RLIMIT_FSIZE, (resource.RLIM_INFINITY, resource.RLIM_INFINITY))

    def wipe(self, id: int) -> None:
        """Removes the data directory of a stopped node.

        Deleting many gigabytes takes a minute, so the directory is renamed and then deleted in the background.
        """
        lost = self.nodes[id].data.with_name(f"lost{id}")
        self.nodes[id].data.rename(lost)
        self._removal = threading.Thread(target=shutil.rmtree, args=[lost])
        self._removal.start()

    # Status queries.

    def largest_file_bytes(self, id: int) -> int:
        """Returns the size of the largest file in a node's data directory."""
        files = [path.stat().st_size for path in self.nodes[id].data.rglob("*") if path.is_file()]
        return max(files, default=0)

    def unexpected_exits(self) -> list[str]:
        """Returns a message for each process that exited without being killed or terminated."""
        return [
            f"node {id} exited unexpectedly with status {node.process.returncode}"
            for id, node in self.nodes.items()
            if id in self._expected_running and not node.is_running()
        ]

    # Configuration.

    def _prepare_nodes(self, folder: Path, settings: Mapping[str, str]) -> Servers:
        def config(id: int) -> dict[str, object]:
            return {
                "enabled": True,
                "replication_factor": 3,
                "min_insync_replicas": 2,
                "rack": f"rack-{id}",
                "durability": "fsync",
                "shards": self._shards[id],
                "peers": self.network.peers(id, self.addresses),
                **self._listener_config(id, settings),
                **self._options(id),
            }

        nodes = server_cluster(folder, config, ports=self._ports)
        if can_delay_disks():
            self.disks = {id: Disk(node, (SYNC, WRITE)) for id, node in nodes.items()}
        return nodes

    def _listener_config(self, id: int, settings: Mapping[str, str]) -> dict[str, object]:
        ports = self._ports[id]
        bind = {name: f"{HOST}:{ports[name]}" for name in ("kafka", "raft")}
        if not self._advertises_pinned:
            advertise = {"kafka": self.addresses[id]}
            return {"bind": bind, "advertise": advertise, "pinned_port": ports["pinned"], "config": settings}
        # `pinned_port` advertises the port that it binds, so a client that follows the metadata would bypass the proxy.
        proxies = {"PLAINTEXT": self.network.kafka_port(id), "PINNED": self.network.pinned_port(id)}
        listeners = {
            "listeners": format_listeners({"PLAINTEXT": ports["kafka"], "PINNED": ports["pinned"]}),
            "advertised.listeners": format_listeners(proxies),
            PROTOCOL_MAP_KEY: "PLAINTEXT:PLAINTEXT,PINNED:PLAINTEXT",
            "chronik.pinned.listeners": "PINNED",
        }
        return {"bind": {"raft": bind["raft"]}, "config": {**settings, **listeners}}
