"""Servers secured with an operator's own certificates, keys and OAuth identity provider."""

import base64
import contextlib
import hashlib
import http.server
import os
import ssl
import subprocess
import threading

import pytest
from confluent_kafka import Consumer, Producer

import chronik
from chronik.testing import Connection, fetch_at, wait_for
from tests.support.certificates import CertificateAuthority, TokenKey, needs_openssl, openssl
from tests.support.idempotent import BackgroundProducer
from tests.support.ports import free_ports
from tests.support.servers import SERVER, set_flags

pytestmark = [pytest.mark.extended(reason="needs openssl"), needs_openssl]
TIMEOUT = 60
PASSWORD = "tiger-lily"
ENCRYPT = f"pkcs8 -topk8 -passout pass:{PASSWORD}"
KEY_SET = "sasl.oauthbearer.jwks.endpoint"
# ASN.1 tags, and object identifiers in DER.
INTEGER, OCTETS, SEQUENCE = 0x02, 0x04, 0x30
PBES2 = bytes.fromhex("06092a864886f70d01050d")
PBKDF2 = bytes.fromhex("06092a864886f70d01050c")
SCRYPT = bytes.fromhex("06092b06010401da47040b")
AES_256_CBC = bytes.fromhex("060960864801650304012a")


@pytest.fixture
def authority(tmp_path):
    return CertificateAuthority(tmp_path / "ours")


# TLS between nodes, and listeners with custom stores.


def peer_tls_config(authority, store):
    return {"chronik.raft.ssl.keystore.location": store, "chronik.raft.ssl.truststore.location": authority.certificate}


def test_rolling_migration_to_peer_tls_loses_no_records(processes, authority):
    with Connection(processes[1].address) as connection:
        connection.create_topic("orders", 1, 3)
    with BackgroundProducer(processes.bootstrap_servers, "orders") as sends:
        for required in ("false", "true"):
            for id in processes:
                processes[id].terminate()
                config = peer_tls_config(authority, authority.issue(f"node{id}"))
                processes.configure(id, config | {"chronik.raft.ssl.required": required})
                processes[id].start()
                goal = len(sends.acknowledged()) + 20
                wait_for(lambda goal=goal: len(sends.acknowledged()) >= goal, TIMEOUT)
        sent = sends.finish()
    for address in processes.addresses.values():
        wait_for(lambda at=address: fetch_at(at, "orders", max_bytes=1 << 26).values == sent, TIMEOUT)


def test_nodes_accept_only_peers_with_a_valid_certificate_from_the_trusted_ca(processes, authority, tmp_path):
    def restart(id, config):
        processes[id].kill()
        processes.configure(id, config)
        processes[id].spawn()

    stolen = authority.issue("stolen")
    trusted_config = peer_tls_config(authority, authority.issue("node")) | {
        "chronik.raft.ssl.crl.location": authority.revoke(stolen)
    }
    processes[3].wait_for_log("is ready")
    restart(1, trusted_config)
    restart(2, trusted_config)
    for config, logged in [
        ({}, "does not use TLS"),
        (peer_tls_config(authority, CertificateAuthority(tmp_path / "theirs").issue("node")), "UnknownIssuer"),
        (peer_tls_config(authority, stolen), "Revoked"),
        (peer_tls_config(authority, authority.issue("elsewhere", "DNS:elsewhere.invalid")), "BadCertificate"),
    ]:
        restart(3, config)
        wait_for(lambda logged=logged: logged in processes[1].log() + processes[3].log(), TIMEOUT)
    assert processes[3].log().count("is ready") == 1
    restart(3, trusted_config)
    wait_for(lambda: processes[3].log().count("is ready") == 2, TIMEOUT)


def test_large_batches_replicate_with_peer_tls_and_a_shared_secret(authority):
    config = peer_tls_config(authority, authority.issue("node")) | {"chronik.raft.secret": PASSWORD * 2}
    value = os.urandom(900_000)
    with chronik.Cluster(3, transport="tcp", config={name: str(text) for name, text in config.items()}) as cluster:
        cluster.create_topic("orders")
        with Connection(cluster.nodes[0].pinned_bootstrap_servers) as connection:
            wait_for(lambda: connection.produce("orders", [value]).base_offset >= 20, TIMEOUT)
        for node in cluster.nodes:
            wait_for(lambda node=node: fetch_at(node, "orders", 20).values == [value], TIMEOUT)


@pytest.mark.parametrize("prefix", ["", "listener.name.ssl."])
def test_a_test_cluster_with_its_own_stores_requires_a_client_certificate(authority, prefix):
    config = {
        "ssl.keystore.location": str(authority.issue("node")),
        f"{prefix}ssl.truststore.location": str(authority.certificate),
    }
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    with (
        chronik.Cluster(1, security="SSL", config=config) as cluster,
        Connection(f"localhost:{cluster.nodes[0].port}") as connection,
    ):
        connection.socket = context.wrap_socket(connection.socket)
        with pytest.raises(chronik.ChronikError):
            connection.metadata()
        wait_for(lambda: "the client sent no certificate" in str(cluster.nodes[0].logs()), TIMEOUT)


def test_a_test_cluster_trusts_the_applications_ca_in_addition_to_its_own(authority):
    config = peer_tls_config(authority, authority.issue("node")) | {"ssl.truststore.location": authority.certificate}
    with chronik.Cluster(1, security="SSL", config={name: str(text) for name, text in config.items()}) as cluster:
        context = cluster.client_config("alice", "kafka-python")["ssl_context"]
        context.load_cert_chain(authority.issue("application"))
        with Connection(f"localhost:{cluster.nodes[0].port}") as connection:
            connection.socket = context.wrap_socket(connection.socket, server_hostname="localhost")
            assert connection.metadata().brokers


def test_pinned_listener_can_use_its_own_security_protocol(processes, authority):
    with Connection(processes[1].address) as connection:
        connection.create_topic("orders", 1, 3)
    (port,) = free_ports(1)
    processes[3].terminate()
    listeners = f"PLAINTEXT://{processes[3].address},SSL://127.0.0.1:{port}"
    store = authority.issue("node")
    processes.configure(3, ssl_listener_config(store) | {"listeners": listeners, "chronik.pinned.listeners": "SSL"})
    processes[3].start()
    client = {
        "bootstrap.servers": f"127.0.0.1:{port}",
        "security.protocol": "SSL",
        "ssl.ca.location": str(authority.certificate),
    }
    producer = Producer(client)
    assert [(broker.id, broker.port) for broker in producer.list_topics(timeout=TIMEOUT).brokers.values()] == [
        (3, port)
    ]
    producer.produce("orders", b"paid")
    assert producer.flush(TIMEOUT) == 0
    with contextlib.closing(Consumer(client | {"group.id": "g", "auto.offset.reset": "earliest"})) as consumer:
        consumer.subscribe(["orders"])
        assert consumer.poll(TIMEOUT).value() == b"paid"


# Key files and configuration errors.


def check(config, **environment):
    """Runs `chronik-server --check` and returns its standard error, which must be empty or a single error line."""
    result = subprocess.run(
        [SERVER, "--check", *set_flags(config)], env=environment, capture_output=True, text=True, check=False
    )
    assert PASSWORD not in result.stdout + result.stderr
    assert (result.returncode, len(result.stderr.splitlines())) in {(0, 0), (2, 1)}, result.stderr
    return result.stderr


def ssl_listener_config(store):
    return {"listeners": "SSL://127.0.0.1:9093", "ssl.keystore.location": store}


@pytest.mark.parametrize(
    "cipher",
    [
        "-v2 aes256",
        "-v2 des3",
        "-v2 aes128 -v2prf hmacWithSHA1",
        "-v2 aes192 -v2prf hmacWithSHA224",
        "-v2 aes256 -v2prf hmacWithSHA384",
        "-v2 aes256 -v2prf hmacWithSHA512",
        "-scrypt -scrypt_N 256",
        "-v1 PBE-SHA1-3DES",
    ],
)
def test_an_encrypted_key_needs_its_password(authority, cipher):
    store = authority.issue("node", convert=f"{ENCRYPT} {cipher}")
    assert "the key is encrypted; set ssl.key.password" in check(ssl_listener_config(store))
    assert "cannot decrypt" in check(ssl_listener_config(store) | {"ssl.key.password": f"not-{PASSWORD}"})
    assert check(ssl_listener_config(store) | {"ssl.key.password": PASSWORD}) == ""
    store.write_text(store.read_text(), encoding="utf-8-sig", newline="\r\n")
    assert check(ssl_listener_config(store) | {"ssl.key.password": PASSWORD}) == ""


def der(tag, *parts):
    body = b"".join(parts)
    length = len(body).to_bytes(1 if len(body) < 256 else 2)
    return bytes([tag] if len(body) < 128 else [tag, 0x80 + len(length)]) + length + body


def write_pbes2_key(store, kdf, key):
    """Replaces the key of a PEM store with a PBES2 key. OpenSSL's own command cannot choose every parameter."""
    iv = bytes(16)
    plain = openssl(store.parent, f"pkcs8 -topk8 -nocrypt -outform DER -in {store.name}")
    encrypted = openssl(store.parent, f"enc -aes-256-cbc -K {key.hex()} -iv {iv.hex()}", plain)
    scheme = der(SEQUENCE, PBES2, der(SEQUENCE, kdf, der(SEQUENCE, AES_256_CBC, der(OCTETS, iv))))
    text = base64.b64encode(der(SEQUENCE, scheme, der(OCTETS, encrypted))).decode()
    certificate = openssl(store.parent, f"x509 -in {store.name}").decode()
    store.write_text(
        f"-----BEGIN ENCRYPTED PRIVATE KEY-----\n{text}\n-----END ENCRYPTED PRIVATE KEY-----\n{certificate}"
    )


def test_a_key_can_have_a_long_salt(authority):
    store, salt = authority.issue("node"), os.urandom(64)
    kdf = der(SEQUENCE, PBKDF2, der(SEQUENCE, der(OCTETS, salt), der(INTEGER, bytes([100]))))
    write_pbes2_key(store, kdf, hashlib.pbkdf2_hmac("sha1", PASSWORD.encode(), salt, 100, 32))
    assert check(ssl_listener_config(store) | {"ssl.key.password": PASSWORD}) == ""


def test_a_key_whose_derivation_needs_a_terabyte_is_rejected(authority):
    store, numbers = authority.issue("node"), [(1 << 30).to_bytes(4), bytes([8]), bytes([1])]
    kdf = der(SEQUENCE, SCRYPT, der(SEQUENCE, der(OCTETS, b"salt"), *(der(INTEGER, number) for number in numbers)))
    write_pbes2_key(store, kdf, bytes(32))
    assert "unsupported format" in check(ssl_listener_config(store) | {"ssl.key.password": PASSWORD})


def test_each_security_config_error_is_reported_in_one_line(authority, tmp_path):
    store, mismatched = authority.issue("node"), tmp_path / "mismatched.pem"
    mismatched.write_text(authority.certificate.read_text() + store.read_text())
    old = authority.issue("old", convert=f"ec -aes256 -passout pass:{PASSWORD}")
    plain = {"listeners": "SASL_PLAINTEXT://127.0.0.1:9093", "sasl.enabled.mechanisms": "PLAIN"}
    users = f'PlainLoginModule required user_alice="{PASSWORD}" user_bob="";'
    for config, message in [
        (ssl_listener_config(tmp_path / "missing.pem"), "missing.pem: No such file"),
        (ssl_listener_config(authority.certificate), "contains no private key"),
        (ssl_listener_config(mismatched), "does not match the certificate"),
        (ssl_listener_config(old) | {"ssl.key.password": PASSWORD}, "openssl pkcs8 -topk8"),
        (ssl_listener_config(store) | {"listeners": "CLIENTS://127.0.0.1:9093"}, "listener.security.protocol.map"),
        (plain | {"listener.name.sasl_plaintext.plain.sasl.jaas.config": users}, "user bob has no password"),
        (plain | {"sasl.enabled.mechanisms": "OAUTHBEARER"}, "has no keys"),
        ({f"{KEY_SET}.url": f"http://me:{PASSWORD}@127.0.0.1/keys"}, "the URL contains credentials"),
        ({"chronik.raft.ssl.keystore.location": store}, "set both"),
        ({"chronik.raft.ssl.required": "true"}, "chronik.raft.ssl.keystore.location is not set"),
    ]:
        assert message in check(config)


# Token signing keys (JWKS).


class JwksHandler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        key_set = self.server.key_set
        self.server.request_count += 1
        self.send_response(200 if key_set else 503)
        self.send_header("Content-Length", str(len(key_set)))
        self.end_headers()
        with contextlib.suppress(OSError):
            self.wfile.write(key_set.encode())


@contextlib.contextmanager
def identity_provider(key_set, store=None):
    with http.server.HTTPServer(("127.0.0.1", 0), JwksHandler) as server:
        server.key_set, server.request_count = key_set, 0
        server.url = f"{'https' if store else 'http'}://127.0.0.1:{server.server_port}/keys"
        if store:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(store)
            server.socket = context.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, args=(0.02,), daemon=True).start()
        try:
            yield server
        finally:
            server.shutdown()


def authenticate(connection, key):
    assert connection.ask("SaslHandshake", 1, mechanism="OAUTHBEARER")["error_code"] == 0
    message = f"n,,\x01auth=Bearer {key.token('alice')}\x01\x01".encode()
    return connection.ask("SaslAuthenticate", 1, auth_bytes=message)["session_lifetime_ms"] > 0


def test_signing_keys_survive_a_provider_outage_and_follow_key_rotation(tmp_path, monkeypatch):
    def is_key_accepted(key):
        with Connection(address) as connection:
            return authenticate(connection, key)

    monkeypatch.setenv("NO_PROXY", "127.0.0.1")
    old, new = TokenKey(tmp_path, "old"), TokenKey(tmp_path, "new")
    with identity_provider(old.key_set) as provider:
        config = {f"{KEY_SET}.url": provider.url, f"{KEY_SET}.retry.backoff.max.ms": 100}
        with chronik.Cluster(1, security="SASL_PLAINTEXT", config=config) as cluster:
            # Connect through "localhost". At the cluster's own address, `Connection` would authenticate automatically
            # as the internal user.
            address = f"localhost:{cluster.nodes[0].port}"
            with Connection(address) as long_lived:
                assert authenticate(long_lived, old)
                assert provider.request_count == 1
                provider.key_set = ""
                assert not is_key_accepted(new)
                wait_for(lambda: provider.request_count > 2, TIMEOUT)
                assert is_key_accepted(old)
                provider.key_set = new.key_set
                wait_for(lambda: is_key_accepted(new), TIMEOUT)
                assert authenticate(long_lived, new)
                assert not is_key_accepted(old)


def test_jwks_download_requires_a_trusted_certificate_and_a_valid_response(authority, tmp_path):
    with identity_provider(TokenKey(tmp_path, "key").key_set, authority.issue("issuer")) as provider:
        config = {
            "listeners": "SASL_PLAINTEXT://127.0.0.1:9093",
            "sasl.enabled.mechanisms": "OAUTHBEARER",
            f"{KEY_SET}.url": provider.url,
        }
        assert "UnknownIssuer" in check(config)
        assert check(config, SSL_CERT_FILE=authority.certificate) == ""
        for provider.key_set, message in [
            ("", "503"),
            ("<html>", "not a valid JSON Web Key Set"),
            (" " * (2 << 20), "limit"),
        ]:
            assert message in check(config, SSL_CERT_FILE=authority.certificate)
