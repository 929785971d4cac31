"""Three server processes with TLS and SASL, each of which can run either binary."""

from __future__ import annotations

import json
import os
import secrets
import ssl
import subprocess
from pathlib import Path

import chronik
from chronik._kafka.connection import credential_registry
from chronik.testing import Connection, wait_for
from tests.support.certificates import CertificateAuthority
from tests.support.ports import free_ports

NODES = (1, 2, 3)
TIMEOUT_SECONDS = 90.0
USER = "admin"
ENVIRONMENT = {name: value for name, value in os.environ.items() if not name.startswith(("CHRONIK_", "RUST_LOG"))}


class Servers:
    """The server processes. The configuration, data directory and log of every node are under one folder."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self._authority = CertificateAuthority(folder / "authority")
        self._password, self._secret = secrets.token_hex(8), secrets.token_hex(32)
        self.addresses = {id: f"127.0.0.1:{port}" for id, port in zip(NODES, free_ports(3), strict=True)}
        self.raft_addresses = {id: f"127.0.0.1:{port}" for id, port in zip(NODES, free_ports(3), strict=True)}
        self._running: dict[int, subprocess.Popen[bytes]] = {}
        context = ssl.create_default_context(cafile=self._authority.certificate)
        # The test certificates lack extensions that Python 3.13 requires by default.
        context.verify_flags &= ~ssl.VERIFY_X509_STRICT
        for id in NODES:
            self._write_configuration(id)
            credential_registry.register(
                self.addresses[id], credential_registry.Credentials(USER, self._password, context)
            )

    def close(self) -> None:
        for process in self._running.values():
            process.kill()
            process.wait()
        for address in self.addresses.values():
            credential_registry.unregister(address)

    def client_settings(self) -> dict[str, str]:
        """Returns the settings for a librdkafka client."""
        return {
            "bootstrap.servers": ",".join(self.addresses.values()),
            "security.protocol": "SASL_SSL",
            "ssl.ca.location": str(self._authority.certificate),
            "sasl.mechanism": "PLAIN",
            "sasl.username": USER,
            "sasl.password": self._password,
            # Every restart makes the client log that it lost a connection.
            "log_level": "0",
        }

    def data_dir(self, id: int) -> Path:
        return self.folder / f"data{id}"

    def log(self, id: int) -> str:
        return (self.folder / f"node{id}.log").read_text(errors="replace")

    def command(self, binary: Path, id: int, *arguments: str) -> list[str]:
        return [str(binary), "--config", str(self.folder / f"node{id}.toml"), *arguments]

    def run(self, binary: Path, id: int, *arguments: str) -> tuple[int, str]:
        """Runs a command with the configuration of a node. Returns the exit status and all output."""
        command = self.command(binary, id, *arguments)
        result = subprocess.run(
            command, env=ENVIRONMENT, capture_output=True, text=True, timeout=TIMEOUT_SECONDS, check=False
        )
        return result.returncode, result.stdout + result.stderr

    def start(self, id: int, binary: Path) -> None:
        with (self.folder / f"node{id}.log").open("ab") as log:
            self._running[id] = subprocess.Popen(self.command(binary, id), env=ENVIRONMENT, stdout=log, stderr=log)

    def stop(self, id: int) -> None:
        self._running[id].terminate()
        status = self._running[id].wait(TIMEOUT_SECONDS)
        del self._running[id]
        assert status == 0, f"node {id} exited with status {status}"

    def wait_until_in_sync(self) -> None:
        """Waits until all replicas are in sync, as an operator does before stopping the next node."""
        wait_for(lambda: all(map(self._reports_all_in_sync, NODES)), TIMEOUT_SECONDS, "all replicas to be in sync")

    def _reports_all_in_sync(self, id: int) -> bool:
        assert self._running[id].poll() is None, f"node {id} has exited"
        try:
            with Connection(self.addresses[id]) as connection:
                metadata = connection.metadata()
        except chronik.ChronikError:
            return False
        partitions = [partition for topic in metadata.topics for partition in topic.partitions]
        return len(metadata.brokers) == len(NODES) and all(
            partition.leader > 0 and set(partition.in_sync) == set(partition.replicas) for partition in partitions
        )

    def _write_configuration(self, id: int) -> None:
        keystore = str(self._authority.issue(f"node{id}"))
        module = "org.apache.kafka.common.security.plain.PlainLoginModule"
        config = {
            "listeners": f"CLIENTS://{self.addresses[id]}",
            "listener.security.protocol.map": "CLIENTS:SASL_SSL",
            "ssl.keystore.location": keystore,
            "sasl.enabled.mechanisms": "SCRAM-SHA-256,PLAIN",
            "listener.name.clients.plain.sasl.jaas.config": f'{module} required user_{USER}="{self._password}";',
            "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            "super.users": f"User:{USER}",
            "delegation.token.secret.key": self._secret,
            "chronik.raft.secret": self._secret,
            "chronik.raft.ssl.keystore.location": keystore,
            "chronik.raft.ssl.truststore.location": str(self._authority.certificate),
            "offsets.topic.num.partitions": "3",
            "transaction.state.log.num.partitions": "3",
            "share.coordinator.state.topic.num.partitions": "3",
        }
        lines = [f"node_id = {id}", f'data_dir = "{self.data_dir(id)}"', "shards = 2"]
        lines += ["replication_factor = 3", "min_insync_replicas = 2"]
        for peer in NODES:
            lines += ["[[peers]]", f"id = {peer}", f'addr = "{self.addresses[peer]}"']
            lines += [f'raft = "{self.raft_addresses[peer]}"']
        lines += ["[config]", *(f'"{name}" = {json.dumps(value)}' for name, value in config.items())]
        (self.folder / f"node{id}.toml").write_text("\n".join(lines) + "\n")
