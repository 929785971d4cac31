"""Server processes with TLS and SASL, each of which can run any binary."""

import secrets
import ssl
import subprocess
from collections.abc import Mapping
from pathlib import Path

from chronik._kafka.connection import credential_registry
from tests.support.certificates import CertificateAuthority
from tests.support.listeners import HOST
from tests.support.ports import free_ports
from tests.support.servers import ENVIRONMENT, NODES, Servers, server_cluster, to_toml

TIMEOUT_SECONDS = 90.0
USER = "admin"


class SecuredServers(Servers):
    """The server processes. The configuration, data directory and log of every node are under one folder."""

    def __init__(self, folder: Path) -> None:
        self._authority = CertificateAuthority(folder / "authority")
        self._password, self._secret = secrets.token_hex(8), secrets.token_hex(32)
        self._folder = folder
        context = ssl.create_default_context(cafile=self._authority.certificate)
        # The test certificates lack extensions that Python 3.13 requires by default.
        context.verify_flags &= ~ssl.VERIFY_X509_STRICT
        self._credentials = credential_registry.Credentials(USER, self._password, context)
        self.add(*NODES)
        self.join_flag = f"--join={HOST}:{self[1].ports['raft']}"

    def add(self, *ids: int) -> None:
        """Prepares nodes whose configuration files list only each other as peers."""
        ports = {id: dict(zip(("kafka", "raft"), free_ports(2), strict=True)) for id in ids}
        self.update(server_cluster(self._folder, lambda node: self._config(node, ports[node]["kafka"]), ports=ports))
        for id in ids:
            credential_registry.register(self[id].address, lambda _, known=self._credentials: known)

    def close(self) -> None:
        self.kill()
        for address in self.addresses.values():
            credential_registry.unregister(address)

    def client_settings(self) -> dict[str, str]:
        """Returns the settings for a librdkafka client."""
        return {
            "bootstrap.servers": self.bootstrap_servers,
            "security.protocol": "SASL_SSL",
            "ssl.ca.location": str(self._authority.certificate),
            "sasl.mechanism": "PLAIN",
            "sasl.username": USER,
            "sasl.password": self._password,
            # Every restart makes the client log that it lost a connection.
            "log_level": "0",
        }

    def replace_peer_security(self, id: int, settings: Mapping[str, str]) -> None:
        """Replaces the settings of the Raft port in a node's file, whose last table is `[config]`."""
        file = self._folder / f"node{id}.toml"
        kept = [line for line in file.read_text().splitlines(keepends=True) if not line.startswith('"chronik.raft.')]
        file.write_text("".join(kept) + to_toml(settings))

    def command(self, binary: Path, id: int, *arguments: str) -> list[str | Path]:
        return [binary, "--config", self._folder / f"node{id}.toml", *arguments]

    def run(self, binary: Path, id: int, *arguments: str, status: int) -> str:
        """Runs a command with the configuration of a node, checks its exit status, and returns all output."""
        command = self.command(binary, id, *arguments)
        result = subprocess.run(
            command, env=ENVIRONMENT, capture_output=True, text=True, timeout=TIMEOUT_SECONDS, check=False
        )
        assert result.returncode == status, f"status {result.returncode}: {result.stdout}{result.stderr}"
        return result.stdout + result.stderr

    def spawn(self, id: int, binary: Path, *flags: str) -> None:
        self[id].command = self.command(binary, id, *flags)
        self[id].spawn()

    def stop(self, id: int) -> None:
        status = self[id].terminate()
        assert status == 0, f"node {id} exited with status {status}"

    def wait_until_in_sync(self) -> None:
        """Waits until all replicas are in sync, as an operator does before stopping the next node."""
        self.wait_until_healthy(topics=None)

    def check_logs(self) -> None:
        lines = [line for server in self.values() for line in server.log().splitlines()]
        errors = [line for line in lines if any(word in line for word in ("ERROR", "panicked", "decode"))]
        assert not errors, "\n".join(errors)

    def _config(self, id: int, port: int) -> dict[str, object]:
        keystore = str(self._authority.issue(f"node{id}"))
        module = "org.apache.kafka.common.security.plain.PlainLoginModule"
        config = {
            "listeners": f"CLIENTS://{HOST}:{port}",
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
        return {"shards": 2, "replication_factor": 3, "min_insync_replicas": 2, "config": config}
