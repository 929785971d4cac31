"""The cluster that the configuration files in `examples/` describe."""

import re
from collections.abc import Mapping
from pathlib import Path

from tests.support.listeners import HOST
from tests.support.paths import ROOT
from tests.support.ports import free_ports
from tests.support.servers import ENVIRONMENT, NODES, SERVER, Server, Servers, free_node_ports, to_toml

EXAMPLE_PORTS = {id: {"kafka": 9091 + id, "raft": 5000 + id} for id in NODES}


class ExampleServers(Servers):
    """Three servers, started with the command `standalone` and a file in `CHRONIK_CLUSTER_CONFIG`.

    `ports` replaces the ports in the example files. The default is free ports.
    """

    def __init__(self, folder: Path, ports: Mapping[int, Mapping[str, int]] | None = None) -> None:
        super().__init__()
        self._folder = folder
        ports = ports or free_node_ports("kafka", "raft")
        replacements = {str(old): str(ports[id][name]) for id in NODES for name, old in EXAMPLE_PORTS[id].items()}
        for id in NODES:
            text = (ROOT / "examples" / f"node{id}.toml").read_text()
            self._add(id, ports[id], re.sub("|".join(replacements), lambda port: replacements[port[0]], text))

    def raft_address(self, id: int) -> str:
        return f"{HOST}:{self[id].ports['raft']}"

    def join(self, id: int) -> None:
        """Starts an additional node that joins the cluster through node 1, and waits until it is ready."""
        kafka, raft = free_ports(2)
        config = {"node_id": id, "kafka_port": kafka, "join": self.raft_address(1), "bind": {"raft": f"{HOST}:{raft}"}}
        self._add(id, {"kafka": kafka, "raft": raft}, to_toml(config))
        self[id].start()

    def remove_command(self, id: int, *flags: str, via: int = 1) -> list[str]:
        """Returns the command that removes a node from the cluster, through node `via`."""
        return [str(SERVER), "remove", "--node-id", str(id), "--join", self.raft_address(via), *flags]

    def move(self, id: int) -> None:
        """Assigns a new Raft port to a stopped node. The configuration files of the other nodes keep the old port."""
        file, server, (new,) = self._file(id), self[id], free_ports(1)
        file.write_text(file.read_text().replace(str(server.ports["raft"]), str(new)))
        server.ports = {**server.ports, "raft": new}

    def configure(self, id: int, settings: Mapping[str, object]) -> None:
        """Replaces the Kafka settings in a node's configuration file. They take effect at its next start."""
        file = self._file(id)
        file.write_text(file.read_text().partition("[config]")[0] + to_toml({"config": settings}))

    def controller(self, at: int) -> int:
        """Returns the controller according to node `at`, or -1 if that node knows none or is unreachable."""
        metadata = self[at].metadata()
        return metadata.controller_id if metadata else -1

    def _file(self, id: int) -> Path:
        return self._folder / f"node{id}.toml"

    def _add(self, id: int, ports: Mapping[str, int], config: str) -> None:
        file, data = self._file(id), self._folder / f"data{id}"
        file.write_text(config)
        environment = ENVIRONMENT | {
            "CHRONIK_CLUSTER_CONFIG": str(file),
            "CHRONIK_DATA_DIR": str(data),
            "CHRONIK_RACK": f"rack-{id}",
            "RUST_LOG": "info,chronik_server::fetch_handler=debug,chronik_raft::read_index=debug",
        }
        self[id] = Server([SERVER, "standalone"], ports, data, file.with_suffix(".log"), environment)
