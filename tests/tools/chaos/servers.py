"""Three `chronik-server` processes that store their data on disk with fsync.

The nodes reach each other, and the clients under test reach the nodes, only through the proxies.
"""

from __future__ import annotations

import os
import shutil
import signal
import subprocess
import sys
import threading
from pathlib import Path

import chronik
from chronik.testing import Connection, wait_for
from tests.support.platforms import IS_WINDOWS, OWN_CONSOLE, request_stop
from tests.support.ports import free_ports

from .network import ListenAddresses, Network
from .timeline import Timeline

if not IS_WINDOWS:
    import resource

NODES = (1, 2, 3)
LISTENERS = ("kafka", "pinned", "raft")
UNREACHABLE_ADDRESS = "127.0.0.1:1"
SERVER_BINARY = Path(sys.executable).parent / "chronik-server"


class Servers:
    """The server processes and their network. All configuration, data and logs are stored under one folder."""

    start_seconds = 60.0
    recovery_seconds = 30.0
    """How long a node may take to stop, and the cluster to recover from a fault."""
    status_after_sigterm = 0

    def __init__(self, folder: Path, *, read_gate: bool = True) -> None:
        self._folder = folder
        self._read_gate = read_gate
        self.timeline = Timeline()
        ports = iter(free_ports(len(NODES) * len(LISTENERS)))
        self._listen_addresses = {id: ListenAddresses(*(f"127.0.0.1:{next(ports)}" for _ in LISTENERS)) for id in NODES}
        self.network = Network(self._listen_addresses)
        self.addresses = {id: f"127.0.0.1:{self.network.kafka_port(id)}" for id in NODES}
        self.pinned_addresses = {id: f"127.0.0.1:{self.network.pinned_port(id)}" for id in NODES}
        self.bootstrap_servers = ",".join(self.addresses.values())
        self._lock = threading.Lock()
        self._running: dict[int, subprocess.Popen[bytes]] = {}
        self._removal: threading.Thread | None = None
        try:
            for id in NODES:
                self._write_config(id)
                self.start(id)
            self.wait_until_healthy()
        except BaseException:
            self.close()
            raise

    def close(self) -> None:
        self.kill(*list(self._running))
        self.network.stop()
        if self._removal:
            self._removal.join()

    # Process and disk control.

    def start(self, id: int) -> None:
        environment = {name: value for name, value in os.environ.items() if not name.startswith("CHRONIK_")}
        with (self._folder / f"node{id}.log").open("ab") as log:
            process = subprocess.Popen(
                self._command(id), env=environment, stdout=log, stderr=log, creationflags=OWN_CONSOLE
            )
        with self._lock:
            self._running[id] = process
        self.timeline.record_node_state(id, "running", "started")

    def kill(self, *ids: int) -> None:
        """Sends SIGKILL to all the given nodes, then waits until they have exited."""
        with self._lock:
            processes = [process for id in ids if (process := self._running.pop(id, None)) is not None]
        for process in processes:
            process.kill()
        for id in ids:
            self.timeline.record_node_state(id, "down", "kill -9")
        for process in processes:
            process.wait(10)

    def terminate(self, id: int) -> int:
        """Stops a node with SIGTERM, as in a rolling restart, and returns its exit status."""
        with self._lock:
            process = self._running.pop(id)
        request_stop(process)
        status = process.wait(self.recovery_seconds)
        self.timeline.record_node_state(id, "down", "SIGTERM")
        return status

    def freeze(self, id: int) -> None:
        self._running[id].send_signal(signal.SIGSTOP)
        self.timeline.record_node_state(id, "frozen", "SIGSTOP")

    def thaw(self, id: int) -> None:
        self._running[id].send_signal(signal.SIGCONT)
        self.timeline.record_node_state(id, "running", "SIGCONT")

    def fill_disk(self, id: int, file_bytes_max: int) -> None:
        """Simulates a full disk: the node's writes beyond `file_bytes_max` in any file fail (RLIMIT_FSIZE)."""
        pid = self._running[id].pid
        resource.prlimit(pid, resource.RLIMIT_FSIZE, (file_bytes_max, resource.RLIM_INFINITY))

    def lift_file_size_limit(self, id: int) -> None:
        pid = self._running[id].pid
        resource.prlimit(pid, resource.RLIMIT_FSIZE, (resource.RLIM_INFINITY, resource.RLIM_INFINITY))

    def wipe(self, id: int) -> None:
        """Removes the data directory of a stopped node.

        Deleting many gigabytes takes a minute, so the directory is renamed and then deleted in the background.
        """
        lost = self._folder / f"lost{id}"
        (self._folder / f"data{id}").rename(lost)
        self._removal = threading.Thread(target=shutil.rmtree, args=[lost])
        self._removal.start()

    # Status queries.

    def largest_file_bytes(self, id: int) -> int:
        """Returns the size of the largest file in a node's data directory."""
        files = [path.stat().st_size for path in (self._folder / f"data{id}").rglob("*") if path.is_file()]
        return max(files, default=0)

    def is_running(self, id: int) -> bool:
        process = self._running.get(id)
        return process is not None and process.poll() is None

    def unexpected_exits(self) -> list[str]:
        """Returns a message for each process that exited without being killed or terminated."""
        with self._lock:
            statuses = {id: process.poll() for id, process in self._running.items()}
        return [
            f"node {id} exited unexpectedly with status {status}"
            for id, status in statuses.items()
            if status is not None
        ]

    def log(self, id: int) -> str:
        return (self._folder / f"node{id}.log").read_text(errors="replace")

    def leader(self, topic: str) -> int:
        """Returns the leader of partition 0 in the highest epoch that a running node reports, or -1 if none."""
        known = [(-1, -1)]
        for id, listen in self._listen_addresses.items():
            if not self.is_running(id):
                continue
            try:
                with Connection(listen.kafka, timeout=1) as connection:
                    found = connection.metadata([topic]).topics[0]
            except (chronik.ChronikError, IndexError):
                continue
            if found.error_code == 0 and found.partitions:
                known.append((found.partitions[0].leader_epoch, found.partitions[0].leader))
        return max(known)[1]

    def is_healthy(self, topic: str | None = None) -> bool:
        """Whether every node responds and lists all nodes, and reports a leader and a full ISR for `topic`, if any."""
        return all(self._is_healthy_at(id, topic) for id in NODES)

    def wait_until_healthy(self, topic: str | None = None, timeout: float | None = None) -> None:
        wait_for(lambda: self.is_healthy(topic), timeout or self.start_seconds, "all nodes see each other")

    def _is_healthy_at(self, id: int, topic: str | None) -> bool:
        try:
            with Connection(self._listen_addresses[id].kafka, timeout=1) as connection:
                metadata = connection.metadata([] if topic is None else [topic])
        except chronik.ChronikError:
            return False
        in_sync = all(
            len(partition.in_sync) == len(NODES) for found in metadata.topics for partition in found.partitions
        )
        has_leaders = all(partition.leader > 0 for found in metadata.topics for partition in found.partitions)
        return len(metadata.brokers) == len(NODES) and in_sync and has_leaders

    def _command(self, id: int) -> list[str]:
        return [str(SERVER_BINARY), "--config", str(self._folder / f"node{id}.toml")]

    def _write_config(self, id: int) -> None:
        listen = self._listen_addresses[id]
        peers = "\n".join(self._peer_config(id, other) for other in NODES)
        text = f"""
            enabled = true
            node_id = {id}
            replication_factor = 3
            min_insync_replicas = 2
            rack = "rack-{id}"
            durability = "fsync"
            shards = 2
            data_dir = "{(self._folder / f"data{id}").as_posix()}"
            pinned_port = {listen.pinned.rpartition(":")[2]}
            bind = {{ kafka = "{listen.kafka}", raft = "{listen.raft}" }}
            advertise = {{ kafka = "{self.addresses[id]}" }}
        """
        config = "" if self._read_gate else '\n[config]\n"chronik.test.gate" = "off"\n'
        (self._folder / f"node{id}.toml").write_text(text + peers + config)

    def _peer_config(self, seen_from: int, id: int) -> str:
        # A node's own Raft address is unreachable on purpose. Its peers learn that address from the node, and would use
        # a real one to bypass a link that is cut.
        raft = UNREACHABLE_ADDRESS if id == seen_from else f"127.0.0.1:{self.network.raft_port(seen_from, id)}"
        return f"""
            [[peers]]
            id = {id}
            addr = "{self.addresses[id]}"
            raft = "{raft}"
        """
