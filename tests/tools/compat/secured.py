"""A server with a SASL listener and a TLS listener, for the security tests of upstream suites."""

import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from confluent_kafka.admin import AdminClient, ScramCredentialInfo, ScramMechanism, UserScramCredentialUpsertion

from tests.support.ports import free_ports

from .server import server

PROTOCOLS = ("PLAINTEXT", "SASL_PLAINTEXT", "SSL")
SCRAM_ITERATIONS = 4096


def make_certificates(folder: Path) -> Path:
    """Creates the CA certificate `ca-cert`, and with it `node.pem` and `client.crt` (with `client.key`)."""
    folder.mkdir(parents=True, exist_ok=True)
    (folder / "extensions").write_text("subjectAltName=DNS:localhost\n")
    request = "req -newkey rsa:2048 -nodes"
    commands = [f"{request} -x509 -subj /CN=authority -addext keyUsage=keyCertSign -keyout ca.key -out ca-cert"]
    for serial, name in enumerate(("node", "client"), 1):
        signing_options = f"-CA ca-cert -CAkey ca.key -set_serial {serial} -extfile extensions"
        commands += [f"{request} -subj /CN={name} -keyout {name}.key -out {name}.csr"]
        commands += [f"x509 -req -in {name}.csr {signing_options} -out {name}.crt"]
    for command in commands:
        result = subprocess.run(["openssl", *command.split()], cwd=folder, capture_output=True, text=True, check=False)
        if result.returncode != 0:
            raise RuntimeError(f"openssl {command} failed\n{result.stderr}")
    (folder / "node.pem").write_text((folder / "node.key").read_text() + (folder / "node.crt").read_text())
    return folder


@contextmanager
def secured_server(
    folder: Path, certificates: Path, user: str, password: str, **settings: object
) -> Iterator[dict[str, int]]:
    """Runs a server at which the user can authenticate with PLAIN and SCRAM. Yields its ports by protocol."""
    ports = dict(zip(PROTOCOLS, free_ports(len(PROTOCOLS)), strict=True))
    names = {protocol.split("_")[0]: protocol for protocol in PROTOCOLS}  # `server` replaces `_` with `.` in keys
    settings |= {
        "listeners": ",".join(f"{name}://127.0.0.1:{ports[names[name]]}" for name in names),
        "advertised.listeners": ",".join(f"{name}://localhost:{ports[names[name]]}" for name in names),
        "listener.security.protocol.map": ",".join(f"{name}:{names[name]}" for name in names),
        "ssl.keystore.location": certificates / "node.pem",
        "ssl.truststore.location": certificates / "ca-cert",
        "sasl.enabled.mechanisms": "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512",
        "listener.name.sasl.plain.sasl.jaas.config": (
            f'org.apache.kafka.common.security.plain.PlainLoginModule required user_{user}="{password}";'
        ),
    }
    with server(folder, **settings) as port:
        set_scram_credentials(port, user, password)
        yield ports


def set_scram_credentials(port: int, user: str, password: str) -> None:
    admin = AdminClient({"bootstrap.servers": f"127.0.0.1:{port}", "broker.address.family": "v4"})
    for mechanism in (ScramMechanism.SCRAM_SHA_256, ScramMechanism.SCRAM_SHA_512):
        change = UserScramCredentialUpsertion(user, ScramCredentialInfo(mechanism, SCRAM_ITERATIONS), password.encode())
        admin.alter_user_scram_credentials([change])[user].result(timeout=30)
