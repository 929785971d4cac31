"""A certificate that has expired opens no connection, and ends the connections that it has opened."""

import contextlib
import ipaddress
import socket
import ssl
import time
from datetime import UTC, datetime
from pathlib import Path

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

import chronik
from chronik.testing import Connection, wait_for
from tests.support.listeners import HOST
from tests.support.ports import free_ports
from tests.support.servers import single_server
from tests.support.tiers import slow

TIMEOUT = 60
# A test must open its connections within this time.
SHORT_SECONDS = 6
DAY_SECONDS = 86_400
API_VERSIONS_REQUEST = bytes.fromhex("0000000a 0012 0000 00000001 ffff")
HTTP_PATHS = {"http": b"/healthz", "metrics-port": b"/healthz", "schema-registry": b"/subjects"}
HTTP_REQUEST = b"GET %s HTTP/1.1\r\nHost: localhost\r\n\r\n"
waits_for_expiry = slow("waits until a certificate expires")


class Identity:
    """A key and its certificate for loopback, which expires in `seconds`. Without an `issuer`, it is a root CA."""

    def __init__(self, name: str, issuer: Identity | None = None, seconds: int = DAY_SECONDS, is_ca: bool = False):
        self.key, self.name = ec.generate_private_key(ec.SECP256R1()), x509.Name.from_rfc4514_string(f"CN={name}")
        self.expiry = int(time.time()) + seconds
        signer = issuer or self
        validity = [datetime.fromtimestamp(self.expiry - age, UTC) for age in (2 * DAY_SECONDS, 0)]
        builder = x509.CertificateBuilder(signer.name, self.name, self.key.public_key(), self.expiry, *validity)
        builder = builder.add_extension(x509.BasicConstraints(is_ca or not issuer, None), critical=True)
        builder = builder.add_extension(
            x509.SubjectAlternativeName([x509.IPAddress(ipaddress.ip_address(HOST))]), False
        )
        self.certificate = builder.sign(signer.key, hashes.SHA256()).public_bytes(serialization.Encoding.PEM)

    def save(self, file: Path, *chain: Identity) -> str:
        key = self.key.private_bytes(
            serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
        )
        file.write_bytes(key + b"".join(identity.certificate for identity in (self, *chain)))
        return str(file)


@pytest.fixture
def root(tmp_path):
    root = Identity("root")
    (tmp_path / "root.pem").write_bytes(root.certificate)
    return root


@pytest.fixture
def server(tmp_path, root):
    names = ("pinned-port", *HTTP_PATHS)
    ports = dict(zip(names, free_ports(len(names)), strict=True))
    settings = {
        "listeners": f"SSL://{HOST}:{free_ports(1)[0]}",
        "ssl.keystore.location": Identity("node", root).save(tmp_path / "node.pem"),
        "ssl.truststore.location": tmp_path / "root.pem",
        "ssl.client.auth": "required",
    }
    flags = [f"--{name}={port}" for name, port in ports.items()]
    with single_server(tmp_path / "data", *flags, settings=settings) as server:
        server.ports |= ports
        yield server


def client_context(store, version=ssl.TLSVersion.TLSv1_3):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode, context.maximum_version = False, ssl.CERT_NONE, version
    context.load_cert_chain(store)
    return context


def connect(server, port_name, context, session=None):
    """Returns a connection on which the server has responded to a request."""
    with contextlib.ExitStack() as on_failure:
        plain = socket.create_connection((HOST, server.ports[port_name]), TIMEOUT)
        connection = on_failure.enter_context(context.wrap_socket(plain, session=session))
        connection.sendall(HTTP_REQUEST % HTTP_PATHS[port_name] if port_name in HTTP_PATHS else API_VERSIONS_REQUEST)
        assert connection.recv(1)
        on_failure.pop_all()
    return connection


@pytest.mark.parametrize("version", [ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3], ids=["1.2", "1.3"])
def test_every_connection_has_to_present_its_certificate(server, root, tmp_path, version):
    context = client_context(Identity("alice", root).save(tmp_path / "alice.pem"), version)
    for port_name in server.ports:
        with connect(server, port_name, context) as first, connect(server, port_name, context, first.session) as second:
            assert not second.session_reused, port_name


@waits_for_expiry
def test_a_client_is_disconnected_when_a_certificate_of_its_chain_expires(server, root, tmp_path):
    issuer, alice = Identity("issuer", root, SHORT_SECONDS, is_ca=True), Identity("alice", root, SHORT_SECONDS)
    expiring = [alice.save(tmp_path / "alice.pem"), Identity("bob", issuer).save(tmp_path / "bob.pem", issuer)]
    # The obsolete CA has no part in the verification.
    valid = Identity("carol", root).save(tmp_path / "carol.pem", Identity("obsolete", seconds=-60))
    contexts = [client_context(store) for store in expiring]
    with contextlib.ExitStack() as stack:
        unaffected = stack.enter_context(Connection(server.address))
        unaffected.socket = client_context(valid).wrap_socket(unaffected.socket)
        opened = {
            (name, context): stack.enter_context(connect(server, name, context))
            for name in server.ports
            for context in contexts
        }
        for (name, context), connection in opened.items():
            session = connection.session
            while connection.recv(1 << 16):
                pass
            assert time.time() > issuer.expiry
            with pytest.raises(ssl.SSLError, match="CERTIFICATE_EXPIRED"):
                connect(server, name, context, session)
        assert unaffected.metadata().brokers
    # An idle timeout would have closed the HTTP connections too.
    wait_for(lambda: len(server.log_lines("or one of its issuers has expired")) == len(opened), TIMEOUT)


@waits_for_expiry
@pytest.mark.parametrize("is_renewed", [False, True])
def test_nodes_stay_connected_only_if_their_certificate_is_renewed(root, tmp_path, is_renewed):
    config = {
        "chronik.raft.ssl.keystore.location": Identity("node", root, SHORT_SECONDS).save(tmp_path / "node.pem"),
        "chronik.raft.ssl.truststore.location": str(tmp_path / "root.pem"),
    }
    with chronik.Cluster(3, transport="tcp", shards=2, config=config) as cluster:

        def wait_for_log(text):
            wait_for(lambda: all(text in str(node.logs()) for node in cluster.nodes), TIMEOUT, text)

        def is_written():
            with Connection(cluster.nodes[0].pinned_bootstrap_servers) as connection:
                return connection.produce("orders", [b"value"], timeout_ms=1000).error_code == 0

        cluster.create_topic("orders")
        if is_renewed:
            Identity("node", root).save(tmp_path / "node.pem")
        wait_for_log("closing a peer connection whose certificate has expired")
        if is_renewed:
            wait_for(is_written, TIMEOUT)
        else:
            wait_for_log("TLS handshake between nodes failed")
            assert not is_written()
