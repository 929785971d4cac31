"""Runs three `chronik-server` processes with the configuration files in `examples/`."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
from pathlib import Path

import chronik
from chronik.testing import Connection, wait_for
from tests.support.paths import ROOT
from tests.support.platforms import IS_WINDOWS, OWN_CONSOLE, request_stop
from tests.support.ports import free_ports, is_free

EXAMPLE_PORTS = {9092: 9092, 9093: 9093, 9094: 9094, 5001: 5001, 5002: 5002, 5003: 5003}
SERVER = Path(sys.executable).parent / "chronik-server"


class ServerProcesses:
    """Three server processes, started with the command `standalone` and a file in `CHRONIK_CLUSTER_CONFIG`.

    `ports` maps each port in the example files to the port to use instead.
    """

    def __init__(self, folder: Path, ports: dict[int, int]) -> None:
        self._folder = folder
        self._ports = ports
        self._running: dict[int, subprocess.Popen[bytes]] = {}
        self.addresses = {id: f"127.0.0.1:{ports[9091 + id]}" for id in (1, 2, 3)}
        self.bootstrap_servers = ",".join(self.addresses.values())
        for id in self.addresses:
            text = (ROOT / "examples" / f"node{id}.toml").read_text()
            for original, replacement in ports.items():
                text = text.replace(str(original), str(replacement))
            (folder / f"node{id}.toml").write_text(text)
            self.start(id)

    def peer_port(self, id: int) -> int:
        return self._ports[5000 + id]

    def start(self, id: int) -> None:
        environment = {name: value for name, value in os.environ.items() if not name.startswith("CHRONIK_")}
        environment |= {
            "CHRONIK_CLUSTER_CONFIG": str(self._folder / f"node{id}.toml"),
            "CHRONIK_DATA_DIR": str(self._folder / f"data{id}"),
            "CHRONIK_RACK": f"rack-{id}",
            "RUST_LOG": "info,chronik_server::fetch_handler=debug,chronik_raft::read_index=debug",
        }
        with (self._folder / f"node{id}.log").open("ab") as log:
            self._running[id] = subprocess.Popen(
                [SERVER, "standalone"], env=environment, stdout=log, stderr=log, creationflags=OWN_CONSOLE
            )

    def start_and_wait(self, id: int) -> None:
        """Starts a node that already has a configuration file, and waits until it logs that it is ready."""
        starts = self.log(id).count("is ready")
        self.start(id)
        wait_for(lambda: self.log(id).count("is ready") > starts, 30)

    def join(self, id: int) -> None:
        """Starts an additional node that joins the cluster through node 1."""
        kafka, raft = free_ports(2)
        self.addresses[id] = f"127.0.0.1:{kafka}"
        seed = self._raft_address(1)
        text = f'node_id = {id}\nkafka_port = {kafka}\njoin = "{seed}"\n[bind]\nraft = "127.0.0.1:{raft}"\n'
        (self._folder / f"node{id}.toml").write_text(text)
        self.start(id)

    def remove(self, id: int) -> int:
        """Removes a node from the cluster permanently, through node 1. Returns the exit code of the removed node."""
        command = [SERVER, "remove", "--node-id", str(id), "--join", self._raft_address(1)]
        subprocess.run(command, check=True, capture_output=True, timeout=60)
        del self.addresses[id]
        return self._running.pop(id).wait(15)

    def _raft_address(self, id: int) -> str:
        return f"127.0.0.1:{self._ports[5000 + id]}"

    def kill(self, id: int) -> None:
        self._running[id].kill()
        self._running[id].wait(10)
        if IS_WINDOWS:
            # That was only the launcher. The server itself exits a moment later.
            port = int(self.addresses[id].rpartition(":")[2])
            wait_for(lambda: is_free(port), 10, f"node {id} to exit")

    def move(self, id: int) -> None:
        """Assigns a new Raft port to a stopped node. The configuration files of the other nodes keep the old port."""
        file = self._folder / f"node{id}.toml"
        (new,) = free_ports(1)
        file.write_text(file.read_text().replace(str(self._ports[5000 + id]), str(new)))
        self._ports[5000 + id] = new

    def configure(self, id: int, config: dict[str, object]) -> None:
        """Replaces the Kafka settings in a node's configuration file. They take effect at its next start."""
        file = self._folder / f"node{id}.toml"
        lines = "".join(
            f'"{name}" = "{value.as_posix() if isinstance(value, Path) else value}"\n' for name, value in config.items()
        )
        file.write_text(f"{file.read_text().partition('[config]')[0]}\n[config]\n{lines}")

    def wipe(self, id: int) -> None:
        shutil.rmtree(self._folder / f"data{id}")

    def terminate(self, id: int) -> int:
        request_stop(self._running[id])
        return self._running[id].wait(15)

    def log(self, id: int) -> str:
        return (self._folder / f"node{id}.log").read_text(errors="replace")

    def wait_for_all_brokers(self) -> None:
        wait_for(lambda: all(self._lists_all_brokers(address) for address in self.addresses.values()), 30)

    def leader(self, topic: str) -> int:
        """Returns the leader of partition 0 according to the first node that knows one, or -1 if no node does."""
        for address in self.addresses.values():
            try:
                with Connection(address, timeout=5) as connection:
                    found = connection.metadata([topic]).topics[0]
            except chronik.ChronikError:
                continue
            if found.error_code == 0 and found.partitions[0].leader > 0:
                return found.partitions[0].leader
        return -1

    def controller(self, at: int) -> int:
        """Returns the controller according to node `at`, or -1 if that node knows none or is unreachable."""
        try:
            with Connection(self.addresses[at], timeout=5) as connection:
                return connection.metadata([]).controller_id
        except chronik.ChronikError:
            return -1

    def stop(self) -> None:
        for process in self._running.values():
            process.kill()
        for process in self._running.values():
            process.wait(10)

    def _lists_all_brokers(self, address: str) -> bool:
        try:
            with Connection(address, timeout=5) as connection:
                return len(connection.metadata([]).brokers) == len(self.addresses)
        except chronik.ChronikError:
            return False
