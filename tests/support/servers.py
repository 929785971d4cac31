"""Runs `chronik-server` processes on loopback. `apache_kafka.py` runs Apache Kafka with the same two classes.

The functions only prepare the processes. A `with` block starts them, waits until they are ready, and kills them at its
end. Use `contextlib.closing` instead to control the start yourself.
"""

import json
import os
import subprocess
import sys
from collections.abc import Callable, Mapping, Sequence
from contextlib import ExitStack, suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import chronik
from chronik.testing import Connection, MetadataResult, wait_for
from tests.support.listeners import HOST, PROTOCOL_MAP_KEY, listener_ports, with_listeners
from tests.support.platforms import IS_WINDOWS, OWN_CONSOLE, request_stop
from tests.support.ports import free_ports, is_free

SERVER = Path(sys.executable).parent / "chronik-server"
NODES = (1, 2, 3)
# A developer's settings could point to a real cluster, or hide the log lines that tests wait for.
ENVIRONMENT = {
    name: value for name, value in os.environ.items() if not name.startswith(("CHRONIK_", "KAFKA_", "RUST_LOG"))
}
# The cluster stores ACLs, but does not restrict unauthenticated clients.
UNRESTRICTED_ACLS = {"authorizer.class.name": "StandardAuthorizer", "super.users": "User:ANONYMOUS"}
# A node with a Raft port needs this if it has ACLs or authenticates clients.
PEER_SECRET = {"chronik.raft.secret": "the secret of a test cluster"}
# Short, because a frozen process accepts connections but never responds.
METADATA_SECONDS = 1.0


@dataclass
class Server:
    """A broker process that can be restarted. Changes to `command` and `environment` apply at the next start."""

    command: list[str | Path]
    ports: Mapping[str, int]
    """The ports by listener name. The first one is the port of `address`."""
    data: Path
    log_file: Path
    environment: dict[str, str] = field(default_factory=ENVIRONMENT.copy, repr=False)
    ready_text: str = "is ready"
    timeout: float = 90.0
    """The deadline of every wait, in seconds."""
    _process: subprocess.Popen[bytes] | None = field(default=None, init=False)
    _earlier_log_length: int = field(default=0, init=False)

    def __enter__(self) -> Server:
        with ExitStack() as on_failure:
            on_failure.callback(self.close)
            self.start()
            on_failure.pop_all()
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    @property
    def port(self) -> int:
        return next(iter(self.ports.values()))

    @property
    def address(self) -> str:
        return f"{HOST}:{self.port}"

    @property
    def process(self) -> subprocess.Popen[bytes]:
        """The most recently started process."""
        assert self._process is not None, "the server has not been started"
        return self._process

    def is_running(self) -> bool:
        return self._process is not None and self._process.poll() is None

    def spawn(self) -> None:
        """Starts the process and returns immediately."""
        assert not self.is_running(), "the server is already running"
        self.log_file.parent.mkdir(parents=True, exist_ok=True)
        with self.log_file.open("ab" if self._process else "wb") as log:
            self._earlier_log_length = len(self.log())
            self._process = subprocess.Popen(
                self.command, env=self.environment, stdout=log, stderr=log, creationflags=OWN_CONSOLE
            )

    def start(self) -> None:
        """Starts the process and waits until it is ready, for which a majority of its cluster must be running."""
        self.spawn()
        self.wait_for_log(self.ready_text)

    def terminate(self) -> int:
        """Shuts the process down gracefully and returns its exit status."""
        request_stop(self.process)
        return self.process.wait(self.timeout)

    def kill(self) -> None:
        """Sends SIGKILL, if the process is running, and waits until it has exited."""
        kill_all([self])

    close = kill

    def log(self) -> str:
        """Returns the output of all starts."""
        return self.log_file.read_text(errors="replace")

    def log_lines(self, text: str) -> list[str]:
        return [line for line in self.log().splitlines() if text in line]

    def wait_for_log(self, text: str) -> None:
        """Waits until the most recently started process has logged `text`. Fails as soon as it exits instead."""

        def is_logged() -> bool:
            return text in self.log()[self._earlier_log_length :]

        wait_for(lambda: is_logged() or not self.is_running(), self.timeout, f"{text!r} in {self.log_file}")
        if not is_logged():
            raise RuntimeError(f"exited with status {self.process.returncode} before logging {text!r}:\n{self.log()}")

    def metadata(self, topics: Sequence[str] | None = ()) -> MetadataResult | None:
        """Requests the metadata of `topics`, or of all topics for None. Returns None if the node does not respond."""
        if self.is_running():
            with suppress(chronik.ChronikError), Connection(self.address, timeout=METADATA_SECONDS) as connection:
                return connection.metadata(topics)
        return None


def kill_all(servers: Sequence[Server]) -> None:
    """Signals all processes before it waits for any, so that none of them reacts to the loss of another."""
    running = [server for server in servers if server.is_running()]
    for server in running:
        server.process.kill()
    for server in running:
        server.process.wait(server.timeout)
    if IS_WINDOWS:
        # Those were only the launchers. The servers themselves exit a moment later.
        wait_for(lambda: all(is_free(server.port) for server in running), Server.timeout, "the servers to exit")


class Servers(dict[int, Server]):
    """The nodes of a cluster, by id."""

    def __enter__(self) -> Servers:
        with ExitStack() as on_failure:
            on_failure.callback(self.close)
            self.start()
            on_failure.pop_all()
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    @property
    def addresses(self) -> dict[int, str]:
        return {id: server.address for id, server in self.items()}

    @property
    def bootstrap_servers(self) -> str:
        return ",".join(self.addresses.values())

    def process_ids(self) -> list[int]:
        return [server.process.pid for server in self.values()]

    def start(self) -> None:
        for server in self.values():
            server.spawn()
        self.wait_until_healthy()

    def kill(self) -> None:
        kill_all(list(self.values()))

    close = kill

    def leader(self, topic: str) -> int:
        """Returns the leader of partition 0 in the highest epoch that any node reports, or -1 if there is none."""
        responses = filter(None, (server.metadata([topic]) for server in self.values()))
        partitions = [found.partitions[0] for metadata in responses for found in metadata.topics if found.partitions]
        return max(((partition.leader_epoch, partition.leader) for partition in partitions), default=(-1, -1))[1]

    def wait_until_healthy(self, topics: Sequence[str] | None = ()) -> None:
        """Waits until every node lists all nodes, and reports leaders and full ISRs for `topics` (None: all topics)."""

        def is_healthy() -> bool:
            for id, server in self.items():
                if not server.is_running():
                    raise RuntimeError(f"node {id} is not running; see {server.log_file}")
            return all(self._is_healthy(server.metadata(topics)) for server in self.values())

        wait_for(is_healthy, max(server.timeout for server in self.values()), "all nodes to be registered and in sync")

    def _is_healthy(self, metadata: MetadataResult | None) -> bool:
        if metadata is None or len(metadata.brokers) != len(self):
            return False
        return all(topic.partitions for topic in metadata.topics) and all(
            partition.leader > 0 and set(partition.in_sync) == set(partition.replicas)
            for topic in metadata.topics
            for partition in topic.partitions
        )


def set_flags(settings: Mapping[str, object]) -> list[str]:
    """Returns the flags that pass Kafka settings to `chronik-server`."""
    return [f"--set={name}={value}" for name, value in settings.items()]


def single_server(
    data: Path,
    *flags: str,
    settings: Mapping[str, object] | None = None,
    port: int | None = None,
    program: Sequence[str | Path] = (SERVER,),
) -> Server:
    """Prepares a node without peers. Its log is stored next to `data`.

    Unless `settings` has `listeners`, the node has a PLAINTEXT listener, on `port` if given, and one more for each
    entry of `listener.security.protocol.map`. `program` starts the command, as in `["prlimit", "-n256", SERVER]`.
    """
    settings, ports = settings or {}, {"PLAINTEXT": port or free_ports(1)[0]}
    if PROTOCOL_MAP_KEY in settings and "listeners" not in settings:
        settings = with_listeners(settings, ports)
    if "listeners" in settings:
        ports = listener_ports(settings)
    else:
        flags = (f"--kafka-port={ports['PLAINTEXT']}", *flags)
    return Server([*program, "--data-dir", data, *flags, *set_flags(settings)], ports, data, data.with_suffix(".log"))


def free_node_ports(*names: str) -> dict[int, dict[str, int]]:
    """Returns a free port for each of three nodes and each name."""
    return {id: dict(zip(names, free_ports(len(names)), strict=True)) for id in NODES}


def server_cluster(
    folder: Path,
    config: Callable[[int], Mapping[str, object]] = lambda _: {},
    *,
    ports: Mapping[int, Mapping[str, int]] | None = None,
    binary: Path = SERVER,
) -> Servers:
    """Prepares three nodes, with their configuration files, data directories and logs in `folder`.

    `config` returns the keys to add to, or replace in, the TOML file of a node. `ports` has each node's `kafka` and
    `raft` port.
    """
    ports = ports or free_node_ports("kafka", "raft")
    peers = [{"id": id, "addr": f"{HOST}:{own['kafka']}", "raft": f"{HOST}:{own['raft']}"} for id, own in ports.items()]
    folder.mkdir(parents=True, exist_ok=True)
    servers = Servers()
    for id, own in ports.items():
        file, data = folder / f"node{id}.toml", folder / f"data{id}"
        file.write_text(to_toml({"node_id": id, "data_dir": data, "peers": peers, **config(id)}), encoding="utf-8")
        servers[id] = Server([binary, "--config", file], own, data, file.with_suffix(".log"))
    return servers


def to_toml(document: Mapping[str, Any]) -> str:
    """Formats values, tables of values and lists of such tables."""
    values, tables = "", ""
    for key, value in document.items():
        if isinstance(value, Mapping):
            tables += f"[{key}]\n{to_toml(value)}"
        elif isinstance(value, list):
            tables += "".join(f"[[{key}]]\n{to_toml(table)}" for table in value)
        else:
            values += f'"{key}" = {json.dumps(value, default=os.fspath, ensure_ascii=False)}\n'
    return values + tables
