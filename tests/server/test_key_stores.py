"""Keys and certificates as keytool and OpenSSL write them, and the commands that convert the unsupported ones."""

import ctypes.util
import re
import shutil
import ssl
import subprocess
import sys
import time
import urllib.request

import pytest

import chronik
from chronik.testing import Connection, wait_for
from tests.support.certificates import NEW_KEY, CertificateAuthority, needs_openssl, openssl
from tests.support.ports import free_ports
from tests.support.servers import SERVER, set_flags, single_server

pytestmark = [pytest.mark.extended(reason="needs openssl and a JDK"), needs_openssl]
needs_keytool = pytest.mark.skipif(not shutil.which("keytool"), reason="keytool is missing")
TIMEOUT = 60
PASSWORD = "tiger-lily"
PASSWORDS = {"ssl.keystore.password": PASSWORD, "ssl.truststore.password": PASSWORD}
EXPORT = f"pkcs12 -export -passout pass:{PASSWORD}"


@pytest.fixture
def authority(tmp_path):
    return CertificateAuthority(tmp_path / "ca")


def keytool(folder, command):
    words = ["keytool", "-J-XX:TieredStopAtLevel=1", *command.split(), "-noprompt"]
    return subprocess.run(words, cwd=folder, capture_output=True, check=True).stdout


def listener_config(store, **overrides):
    return {"listeners": "SSL://127.0.0.1:9093", "ssl.keystore.location": store} | overrides


def check(config):
    """Runs `chronik-server --check` and returns its exit code and standard error."""
    command = [SERVER, "--check", *set_flags(config)]
    result = subprocess.run(command, capture_output=True, text=True, check=False)
    assert PASSWORD not in result.stdout + result.stderr
    return result.returncode, result.stderr


def convert(error, folder, options, **names):
    """Runs the conversion command that an error message suggests, with its placeholders replaced by `names`."""
    [command] = re.findall(r"with: (.+)", error)
    words = [str(names.get(word, word)) for word in command.split()]
    subprocess.run([*words, *options.split()], cwd=folder, capture_output=True, check=True)


def tls_server(folder, key_store, trust_store, **overrides):
    """Prepares a node that requires client certificates."""
    port, metrics_port = free_ports(2)
    config = listener_config(key_store, **overrides) | {
        "listeners": f"SSL://127.0.0.1:{port}",
        "ssl.truststore.location": trust_store,
        "ssl.client.auth": "required",
    }
    server = single_server(folder / "data", f"--metrics-port={metrics_port}", settings=config)
    server.ports |= {"metrics": metrics_port}
    return server


def accepts(server, client, trusted=None):
    with Connection(server.address) as connection:
        try:
            connection.socket = context(client, trusted).wrap_socket(connection.socket)
            return bool(connection.metadata().brokers)
        except chronik.ChronikError, ssl.SSLError:
            return False


def certificate_expiry(server, client):
    https = urllib.request.HTTPSHandler(context=context(client))
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}), https)
    with opener.open(f"https://127.0.0.1:{server.ports['metrics']}/metrics") as response:
        text = response.read().decode()
    [seconds] = re.findall(r'expiry_timestamp_seconds\{.*listener="SSL",store="keystore"\} (\d+)', text)
    return int(seconds)


def context(client, trusted=None):
    ssl_context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    ssl_context.check_hostname = False
    ssl_context.set_ciphers("DEFAULT:@SECLEVEL=0")
    if trusted:
        ssl_context.load_verify_locations(trusted)
    else:
        ssl_context.verify_mode = ssl.CERT_NONE
    ssl_context.load_cert_chain(client)
    return ssl_context


def create_self_signed_store(folder, name, options=""):
    openssl(folder, f"req -x509 {NEW_KEY} -subj /CN={name} -days 365 -keyout {name}.key -out {name}.crt {options}")
    return concatenate_files(folder / f"{name}.pem", folder / f"{name}.key", folder / f"{name}.crt")


def concatenate_files(path, *parts):
    path.write_text("".join(part.read_text() for part in parts))
    return path


@needs_keytool
@pytest.mark.parametrize(("key", "options"), [("EC", ""), ("RSA -keysize 2048", "-J-Dkeystore.pkcs12.legacy")])
def test_the_stores_of_a_kafka_broker_work_unchanged(authority, key, options):
    folder = authority.folder
    node_store, trust_store = (f"-keystore {name}.p12 -storepass {PASSWORD} {options}" for name in ("node", "trust"))
    keytool(folder, f"-genkeypair -alias node -keyalg {key} -dname CN=node {node_store}")
    (folder / "extensions").write_text("subjectAltName=DNS:localhost")
    sign = "x509 -req -days 365 -CA ca.pem -CAkey ca.key -extfile extensions -out node.crt"
    openssl(folder, sign, keytool(folder, f"-certreq -alias node {node_store}"))
    keytool(folder, f"-importcert -alias CARoot -file ca.pem {node_store}")
    keytool(folder, f"-importcert -alias node -file node.crt {node_store}")
    keytool(folder, f"-importcert -alias CARoot -file ca.pem {trust_store}")
    with tls_server(folder, folder / "node.p12", folder / "trust.p12", **PASSWORDS) as server:
        assert accepts(server, authority.issue("alice"), authority.certificate)
        assert not accepts(server, CertificateAuthority(folder / "other").issue("alice"))
    openssl(folder, f"pkcs12 -in node.p12 -legacy -nodes -passin pass:{PASSWORD} -out converted.pem")
    assert check(listener_config(folder / "converted.pem")) == (0, "")


@pytest.mark.parametrize(
    "options", ["", "-legacy", "-legacy -descert", "-macalg sha512", "-nomac", "-keypbe NONE -certpbe NONE"]
)
def test_stores_written_by_openssl_need_their_password(authority, options):
    folder = authority.folder
    openssl(folder, f"{EXPORT} -in {authority.issue('node').name} -certfile ca.pem -out node.p12 {options}")
    openssl(folder, f"{EXPORT} -nokeys -in ca.pem -out trust.p12 {options}")
    config = listener_config(folder / "node.p12") | {"ssl.truststore.location": folder / "trust.p12"}
    config |= {"ssl.client.auth": "required", "ssl.keystore.type": "PKCS12"}
    assert check(config | PASSWORDS) == (0, "")
    assert "is encrypted; set ssl.keystore.password" in check(config)[1]
    if "-keypbe NONE" not in options:
        assert "check ssl.key.password" in check(config | PASSWORDS | {"ssl.key.password": "wrong"})[1]
    assert "check ssl.keystore.password" in check(config | PASSWORDS | {"ssl.keystore.password": "wrong"})[1]


def legacy_store(pem: bytes, password: bytes | None) -> bytes:
    """Makes a store with OpenSSL's library, whose command cannot distinguish a missing password from an empty one."""
    crypto = ctypes.CDLL(ctypes.util.find_library("crypto"))

    def call(name, *arguments):
        function = getattr(crypto, name)
        function.restype = ctypes.c_void_p
        return ctypes.c_void_p(function(*arguments))

    key, certificate = (
        call(reader, call("BIO_new_mem_buf", pem, len(pem)), None, None, None)
        for reader in ("PEM_read_bio_PrivateKey", "PEM_read_bio_X509")
    )
    triple_des = crypto.OBJ_sn2nid(b"PBE-SHA1-3DES")
    store = call("PKCS12_create", password, None, key, certificate, None, triple_des, triple_des, 0, 0, 0)
    encoded = ctypes.c_void_p()
    length = crypto.i2d_PKCS12(store, ctypes.byref(encoded))
    return ctypes.string_at(encoded, length)


@pytest.mark.skipif(sys.platform != "linux", reason="loads OpenSSL's library")
@pytest.mark.parametrize("password", [b"", None])
def test_store_without_a_password_opens_however_it_encodes_that(authority, password):
    store = authority.folder / "node.p12"
    store.write_bytes(legacy_store(authority.issue("node").read_bytes(), password))
    assert check(listener_config(store)) == (0, "")


def test_intermediate_ca_is_sent_but_a_key_entrys_chain_is_not_a_trust_anchor(authority):
    folder = authority.folder
    authority.issue("middle", extension="basicConstraints=CA:TRUE")
    (folder / "extensions").write_text("subjectAltName=DNS:localhost")
    request = openssl(folder, f"req {NEW_KEY} -subj /CN=node -keyout node.key")
    openssl(folder, "x509 -req -CA middle.pem -extfile extensions -out node.crt", request)
    concatenate_files(folder / "cas.pem", authority.certificate, folder / "middle.pem")
    openssl(folder, f"{EXPORT} -in node.crt -inkey node.key -certfile cas.pem -out node.p12")
    alice = authority.issue("alice")
    with tls_server(folder, folder / "node.p12", authority.certificate, **PASSWORDS) as server:
        assert accepts(server, alice, authority.certificate)
    with tls_server(folder, folder / "node.p12", folder / "node.p12", **PASSWORDS) as server:
        assert not accepts(server, alice)


def test_client_certificate_settings_warn_on_a_listener_without_client_auth(authority):
    listener_settings = {
        "listener.name.ssl.chronik.ssl.crl.location": authority.revoke(authority.issue("earlier")),
        "listener.name.ssl.ssl.truststore.location": authority.certificate,
        "listener.name.ssl.ssl.principal.mapping.rules": "RULE:^CN=(.*)$/$1/",
    }
    config = listener_config(authority.issue("node")) | listener_settings
    code, messages = check(config)
    assert code == 0
    for name in listener_settings:
        assert f"{name} has no effect: listener SSL does not ask for client certificates" in messages
    assert "has no effect" not in check(config | {"ssl.client.auth": "required"})[1]


def test_peer_connections_work_with_pkcs12_stores(authority):
    folder = authority.folder
    openssl(folder, f"{EXPORT} -in {authority.issue('node').name} -out node.p12")
    openssl(folder, f"{EXPORT} -nokeys -in ca.pem -out trust.p12")
    stores = {"ssl.keystore.location": folder / "node.p12", "ssl.truststore.location": folder / "trust.p12"}
    config = {f"chronik.raft.{name}": str(value) for name, value in (stores | PASSWORDS).items()}
    with chronik.Cluster(2, transport="tcp", config=config) as cluster:
        cluster.create_topic("orders")


@needs_keytool
def test_suggested_commands_convert_jks_and_multi_key_stores(tmp_path):
    store = f"-keystore node.jks -storetype JKS -storepass {PASSWORD} -keypass {PASSWORD}"
    for alias in ("one", "two"):
        keytool(tmp_path, f"-genkeypair -alias {alias} -keyalg EC -dname CN={alias} {store}")
    passwords = f"-srcstorepass {PASSWORD} -deststorepass {PASSWORD}"
    _, error = check(listener_config(tmp_path / "node.jks") | PASSWORDS)
    assert "JKS and JCEKS stores are not supported" in error
    convert(error, tmp_path, passwords, STORE="node.jks", FILE="both.p12")
    _, error = check(listener_config(tmp_path / "both.p12") | PASSWORDS)
    convert(error, tmp_path, passwords, STORE="both.p12", ALIAS="two", FILE="node.p12")
    assert check(listener_config(tmp_path / "node.p12") | PASSWORDS) == (0, "")


def test_suggested_commands_convert_stores_with_unsupported_encryption(authority):
    folder, node = authority.folder, authority.issue("node")
    openssl(folder, f"{EXPORT} -in node.pem -legacy -certpbe PBE-SHA1-RC4-128 -out rc4.p12")
    _, error = check(listener_config(folder / "rc4.p12") | PASSWORDS)
    convert(error, folder, f"-passin pass:{PASSWORD}", STORE="rc4.p12", FILE="converted.pem")
    assert check(listener_config(folder / "converted.pem")) == (0, "")
    openssl(folder, f"x509 -in {node.name} -out node.crt")
    openssl(folder, f"ec -in node.key -aes256 -passout pass:{PASSWORD} -out old.key")
    password = {"ssl.key.password": PASSWORD}
    _, error = check(listener_config(concatenate_files(node, folder / "old.key", folder / "node.crt")) | password)
    convert(error, folder, f"-passin pass:{PASSWORD} -passout pass:{PASSWORD}", KEY="old.key", FILE="new.key")
    assert check(listener_config(concatenate_files(node, folder / "new.key", folder / "node.crt")) | password) == (
        0,
        "",
    )


def test_mismatched_or_unsupported_keys_are_reported(authority, tmp_path):
    bare = authority.issue("bare", convert="ec -no_public")
    assert check(listener_config(bare)) == (0, "")
    swapped = concatenate_files(tmp_path / "swapped.pem", authority.folder / "ca.key", bare)
    assert "does not match the certificate" in check(listener_config(swapped))[1]
    p521 = create_self_signed_store(tmp_path, "p521", "-pkeyopt ec_paramgen_curve:P-521")
    assert "an EC key on P-256 or P-384" in check(listener_config(p521))[1]


def test_pem_on_a_single_line_is_accepted(authority):
    line = authority.issue("node").read_text().replace("\n", " ")
    key, begin, chain = line.partition("-----BEGIN CERTIFICATE")
    inline = {"ssl.keystore.key": key, "ssl.keystore.certificate.chain": begin + chain}
    assert check({"listeners": "SSL://127.0.0.1:9093"} | inline) == (0, "")


def test_x509_v1_and_sha_1_certificates_are_rejected_with_the_cause_logged(authority):
    folder = authority.folder
    request = openssl(folder, f"req {NEW_KEY} -subj /CN=old -keyout old.key")
    # Without extensions, OpenSSL before 3.2 writes version 1.
    openssl(folder, "x509 -req -CA ca.pem -CAkey ca.key -out old.crt", request)
    old = concatenate_files(folder / "old.pem", folder / "old.key", folder / "old.crt")
    is_version_1 = b"Version: 1" in openssl(folder, "x509 -in old.crt -text")
    with tls_server(folder, authority.issue("node"), authority.certificate) as server:
        assert accepts(server, old) != is_version_1
        if is_version_1:
            server.wait_for_log("is X.509 version 1")
            (folder / "old.csr").write_bytes(request)
            names = {"REQUEST": "old.csr", "CA_CERT": "ca.pem", "CA_KEY": "ca.key", "EXTENSIONS": "extensions"}
            convert(check(listener_config(old))[1], folder, "", **names, FILE="new.crt")
            assert accepts(server, concatenate_files(old, folder / "old.key", folder / "new.crt"))
        openssl(folder, "x509 -req -sha1 -CA ca.pem -CAkey ca.key -extfile extensions -out sha1.crt", request)
        assert not accepts(server, concatenate_files(old, folder / "old.key", folder / "sha1.crt"))
        server.wait_for_log("such as SHA-1")


def test_trusted_self_signed_client_certificate_cannot_act_as_a_ca(authority):
    folder = authority.folder
    # `openssl req -x509` sets the CA flag, and keytool does not.
    (folder / "plain.cnf").write_text("[req]\ndistinguished_name=dn\n[dn]\n")
    alice = create_self_signed_store(folder, "alice")
    bob = create_self_signed_store(folder, "bob", "-config plain.cnf -addext basicConstraints=CA:FALSE")
    server_only = create_self_signed_store(folder, "web", "-addext extendedKeyUsage=serverAuth")
    openssl(folder, "x509 -in alice.crt -key alice.key -days -1 -out expired.crt")
    trust_store = concatenate_files(
        folder / "trust.pem", *(folder / f"{name}.crt" for name in ("alice", "bob", "web", "expired"))
    )
    node = authority.issue("node")
    request = openssl(folder, f"req {NEW_KEY} -subj /CN=admin -keyout admin.key")
    openssl(folder, "x509 -req -CA bob.crt -CAkey bob.key -extfile extensions -out admin.crt", request)
    with tls_server(folder, node, trust_store) as server:
        assert accepts(server, alice)
        assert accepts(server, bob)
        assert not accepts(server, server_only)
        assert not accepts(
            server, concatenate_files(folder / "expired.pem", folder / "alice.key", folder / "expired.crt")
        )
        assert not accepts(server, concatenate_files(folder / "admin.pem", folder / "admin.key", folder / "admin.crt"))
        assert not accepts(server, create_self_signed_store(folder, "alice"))


def test_a_revocation_applies_while_the_key_store_is_broken(authority):
    node, alice, bob = (authority.issue(name) for name in ("node", "alice", "bob"))
    crl_config = {"chronik.ssl.crl.location": authority.revoke(authority.issue("earlier"))}
    with tls_server(authority.folder, node, authority.certificate, **crl_config) as server:
        assert accepts(server, alice)
        node.write_text("half written")
        wait_for(lambda: accepts(server, bob) and "cannot reload" in server.log(), TIMEOUT)
        authority.revoke(alice)
        wait_for(lambda: not accepts(server, alice), TIMEOUT)
        assert accepts(server, bob)


def test_certificate_expiry_is_reported_by_a_warning_and_a_metric(authority):
    code, warning = check(listener_config(authority.issue("soon", days=7)))
    assert code == 0
    assert re.search(r'"CN=soon" in the keystore expires on \S+, within 7 day', warning)
    node, alice = authority.issue("node"), authority.issue("alice")
    with tls_server(authority.folder, node, authority.certificate) as server:
        assert certificate_expiry(server, alice) > time.time() + 300 * 86_400
        assert "expire" not in server.log()
        authority.issue("node", days=-1)
        wait_for(lambda: certificate_expiry(server, alice) < time.time(), TIMEOUT)
        server.wait_for_log('"CN=node" in the keystore expired on')


def test_a_certificate_that_peers_would_reject_fails_the_check(authority):
    for store, error in [
        (authority.issue("node", extension="extendedKeyUsage=serverAuth"), "lacks serverAuth or clientAuth"),
        (create_self_signed_store(authority.folder, "root"), "is a CA certificate"),
    ]:
        code, text = check({f"chronik.raft.ssl.{kind}store.location": store for kind in ("key", "trust")})
        assert code == 2
        assert error in text
