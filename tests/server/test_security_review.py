"""The server does not start if a setting would silently leave a protection disabled, and errors never show secrets."""

import os
import re
import ssl
import stat
import subprocess

import pytest

import chronik
from chronik.testing import Connection, History
from tests.support.platforms import FILE_NOT_FOUND, needs_file_modes
from tests.support.servers import SERVER, set_flags, single_server

SECRET = "tiger-lily-tiger-lily"
AUTHORIZER = {"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer"}
JAAS = f'org.apache.kafka.common.security.plain.PlainLoginModule required user_alice="{SECRET}";'
SASL = {
    "listeners": "CLIENTS://127.0.0.1:9093",
    "listener.security.protocol.map": "CLIENTS:SASL_PLAINTEXT",
    "sasl.enabled.mechanisms": "PLAIN",
    "listener.name.clients.plain.sasl.jaas.config": JAAS,
}
TLS = {"listeners": "SSL://127.0.0.1:9093"}
KEY_SET_URL = "sasl.oauthbearer.jwks.endpoint.url"
RAFT = "--raft-addr=127.0.0.1:5001"
OPTIONAL_SECRET = {"chronik.raft.secret": SECRET, "chronik.raft.secret.required": "false"}
OPTIONAL_TLS = {"chronik.raft.ssl.keystore.location": "node.pem", "chronik.raft.ssl.required": "false"}
TOPIC_AUTHORIZATION_FAILED = 29


def check(config, *arguments, **environment):
    command = [SERVER, "--check", *set_flags(config), *arguments]
    result = subprocess.run(command, env=environment, capture_output=True, text=True, check=False)
    assert SECRET not in result.stdout + result.stderr
    return result


@pytest.mark.parametrize(
    ("config", "error"),
    [
        (TLS | {"listener.name.SSL.ssl.client.auth": "required"}, "write listener.name.ssl"),
        (TLS | {"listener.name.tls.ssl.client.auth": "required"}, "no listener named tls; use one of ssl"),
        (SASL | {"listener.name.clients.ssl.client.auth": "required"}, "which has no TLS"),
        (SASL | {"listener.name.clients.super.users": "User:admin"}, "remove the prefix"),
        (SASL | {"listener.name.clients.plain.sasl.enabled.mechanisms": "PLAIN"}, "not a setting of plain"),
        ({"listeners": "SASL_SSL://127.0.0.1:9093", "ssl.client.auth": "required"}, "reads only its own setting"),
        ({"ssl.keystore.location": "node.pem"}, "no listener uses TLS"),
        ({"sasl.enabled.mechanisms": "PLAIN"}, "no listener uses SASL"),
        ({"authorizer.class.name": "org.openpolicyagent.kafka.OpaAuthorizer"}, "cannot load Java classes"),
        (SASL | {"authorizer.class.name": ""}, "remove the setting to run without ACLs"),
        (SASL | {"listener.name.clients.plain.sasl.jaas.config": JAAS.replace(SECRET, "${env:PW}")}, "placeholder"),
        ({"delegation.token.secret.key": f"${{env:{SECRET}}}"}, "placeholder"),
        ({"chronik.raft.secret": f"${{{SECRET}}}"}, "placeholder"),
        ({KEY_SET_URL: f"https://svc:ab/{SECRET}@127.0.0.1/keys"}, "write any other @ as %40"),
        ({KEY_SET_URL: f"HTTPS://svc:{SECRET}@127.0.0.1/keys"}, "the URL contains credentials"),
        ({"chronik.raft.secret": ""}, "the value is empty"),
        ({"chronik.raft.secret": "x"}, "shorter than 16 characters"),
        (TLS | {"ssl.keystore.location": f"-----BEGIN PRIVATE KEY-----\n{SECRET}"}, "use ssl.keystore.key"),
        (TLS | {"ssl.keystore.location": SECRET}, f"ssl.keystore.location=[hidden]: {FILE_NOT_FOUND}"),
    ],
)
def test_a_setting_that_would_leave_a_protection_off_is_an_error(config, error):
    result = check(config)
    assert (result.returncode, result.stdout) == (2, "")
    assert error in result.stderr


@pytest.mark.parametrize(
    ("name", "value", "default"),
    [
        ("chronik.sasl.oauthbearer.unsecured", "true", "false"),
        ("listener.name.clients.chronik.sasl.oauthbearer.unsecured", "TRUE", "false"),
        ("listener.name.clients.oauthbearer.chronik.sasl.oauthbearer.unsecured", "true", "false"),
        ("chronik.test.gate", "off", "on"),
    ],
)
def test_a_server_rejects_the_settings_of_test_clusters(name, value, default):
    result = check(SASL | {name: value})
    assert (result.returncode, result.stdout) == (2, "")
    assert f"{name}={value} is only for test clusters" in result.stderr
    assert check(SASL | {name: default}).returncode == 0


def test_an_empty_authorizer_is_valid_where_no_listener_authenticates():
    assert check({"authorizer.class.name": ""}).returncode == 0


@pytest.mark.parametrize(
    ("variable", "value"),
    [
        ("KAFKA_AUTHORIZER_CLASS_NAME", "StandardAuthorizer"),
        ("KAFKA_CFG_SUPER_USERS", "User:admin"),
        ("KAFKA_SSL_CLIENT_AUTH", "required"),
        ("KAFKA_SASL_ENABLED_MECHANISMS", "PLAIN"),
        ("KAFKA_LISTENER_NAME_SASL_SSL_PLAIN_SASL_JAAS_CONFIG", JAAS),
        ("KAFKA_LISTENERS", "SSL://:9093"),
        ("KAFKA_LISTENER_SECURITY_PROTOCOL_MAP", "CLIENTS:SASL_SSL"),
    ],
)
def test_a_broker_security_setting_in_an_ignored_kafka_variable_is_an_error(variable, value):
    result = check({}, CHRONIK_KAFKA_VARIABLES="ignore", **{variable: value})
    assert result.returncode == 2
    assert f"{variable}: this variable is ignored" in result.stderr


def test_an_ignored_kafka_variable_is_a_warning_if_its_key_is_set_or_clients_use_it_too():
    variables = {
        "KAFKA_SASL_ENABLED_MECHANISMS": "PLAIN",
        "KAFKA_LISTENER_NAME_CLIENTS_PLAIN_SASL_JAAS_CONFIG": JAAS,
        "KAFKA_SSL_KEYSTORE_LOCATION": "client.pem",
    }
    result = check(SASL, CHRONIK_KAFKA_VARIABLES="ignore", **variables)
    assert result.returncode == 0
    assert result.stderr.count("this variable is ignored") == len(variables)


@pytest.mark.parametrize("flags", [["--set=sasl.enabled.mechanisms=PLAIN"], [RAFT, *set_flags(AUTHORIZER)]])
def test_startup_fails_on_a_configuration_that_check_rejects(tmp_path, flags):
    command = [SERVER, "--data-dir", tmp_path / "data", "--kafka-port=0", *flags]
    assert subprocess.run(command, capture_output=True, timeout=60, check=False).returncode == 2
    assert not (tmp_path / "data").exists()


def test_a_security_setting_outside_the_config_table_is_an_error(tmp_path):
    file = tmp_path / "node.toml"
    file.write_text(
        f'raft_secret = "{SECRET}"\n"num.partitions" = 3\n[security]\nauthorizer.class.name = "StandardAuthorizer"\n'
        '[[peers]]\nid = 1\naddr = "localhost:9092"\nraft_port = 5001\n"listener.name.a.ssl.client.auth" = "required"\n'
    )
    result = check({}, "--config", file, "--node-id=1", CHRONIK_SUPER_USERS="User:a", CHRONIK_RAFT_SECRET="")
    assert result.returncode == 2
    assert sorted(re.findall(r"toml:(\d): \S+ is a security setting", result.stderr)) == ["1", "4", "9"]
    assert "CHRONIK_SUPER_USERS: unknown variable; set super.users" in result.stderr
    assert "CHRONIK_RAFT_SECRET: chronik.raft.secret: the value is empty" in result.stderr


@pytest.mark.parametrize(
    "arguments",
    [[f"chronik.raft.secret: {SECRET}"], [f"chronik.raft.secret: {SECRET}=="], [SECRET], ["ssl.key.password", SECRET]],
)
def test_secret_in_a_malformed_argument_is_not_printed(arguments):
    assert check({}, "--set", *arguments).returncode == 2


@pytest.mark.parametrize(
    ("config", "warning"),
    [
        (SASL | {"sasl.jaas.config": JAAS}, "define PLAIN users in listener.name.NAME.plain"),
        ({"listener.name.other.max.connections": "5"}, "no listener named other"),
        (SASL | {"sasl.enabled.mechanisms": "SCRAM-SHA-512"}, "listener CLIENTS does not enable PLAIN"),
        ({"super.users": "User:admin"}, "without an authorizer"),
    ],
)
def test_other_questionable_security_settings_are_warnings(config, warning):
    result = check(config)
    assert result.returncode == 0
    assert warning in result.stderr


@pytest.mark.parametrize(
    ("config", "protection"),
    [
        (SASL, "listener CLIENTS authenticates clients"),
        (TLS | {"ssl.client.auth": "required"}, "listener SSL authenticates clients"),
        (TLS | {"ssl.client.auth": "requested"}, "listener SSL authenticates clients"),
        (AUTHORIZER, "authorizer.class.name enforces ACLs"),
    ],
)
@pytest.mark.parametrize(
    ("peers", "cause"),
    [
        ({}, "neither chronik.raft.secret nor"),
        (OPTIONAL_SECRET, "chronik.raft.secret.required=false; remove it"),
        (OPTIONAL_TLS, "chronik.raft.ssl.required=false; remove it"),
    ],
)
def test_a_node_that_restricts_its_clients_rejects_an_open_raft_port(config, protection, peers, cause):
    result = check(config | peers, RAFT)
    assert (result.returncode, result.stdout) == (2, "")
    assert re.search(f"{protection}, but .* at the Raft port, because {cause}", result.stderr), result.stderr


@pytest.mark.parametrize("config", [{}, OPTIONAL_SECRET, {"authorizer.class.name": ""}])
def test_a_node_without_security_may_have_an_open_raft_port(config):
    result = check(config, RAFT)
    assert (result.returncode, result.stderr) == (0, "")


def test_the_check_ends_with_a_summary_of_each_port():
    config = SASL | AUTHORIZER | {"super.users": "User:ANONYMOUS"}
    config["listeners"] += ",HEALTH://127.0.0.1:9099"
    config["listener.security.protocol.map"] += ",HEALTH:PLAINTEXT"
    result = check(config, RAFT, "--http=8080", CHRONIK_RAFT_SECRET=SECRET)
    assert result.stderr == ""
    assert [re.split(r"  +", line) for line in result.stdout.rpartition("\n\n")[2].splitlines()] == [
        ["port", "address", "encryption", "authentication", "authorization"],
        ["CLIENTS", "127.0.0.1:9093", "none", "SASL PLAIN", "ACLs"],
        ["HEALTH", "127.0.0.1:9099", "none", "none", "none (User:ANONYMOUS is a super user)"],
        ["http", "127.0.0.1:8080", "none", "SASL PLAIN", "ACLs"],
        ["raft", "127.0.0.1:5001", "none", "shared secret", "none (peers have full access)"],
    ]


@pytest.mark.parametrize(
    ("config", "error_code"),
    [
        ({}, TOPIC_AUTHORIZATION_FAILED),
        ({"super.users": "User:admin"}, TOPIC_AUTHORIZATION_FAILED),
        ({"super.users": "User:admin;User:ANONYMOUS"}, 0),
    ],
)
def test_anonymous_is_a_super_user_only_if_it_is_listed(config, error_code):
    with (
        chronik.Cluster(1, security="PLAINTEXT", config=AUTHORIZER | config) as cluster,
        Connection(cluster.bootstrap_servers) as connection,
    ):
        topic = {"name": "orders", "num_partitions": 1, "replication_factor": 1}
        response = connection.ask("CreateTopics", 5, topics=[topic], timeout_ms=60_000)
        assert response["topics"][0]["error_code"] == error_code


def test_a_test_cluster_rejects_a_prefix_that_names_no_listener():
    with pytest.raises(chronik.InvalidValueError, match="no listener named clients"):
        chronik.Cluster(1, security="SSL", config={"listener.name.clients.ssl.client.auth": "required"}).start()


def test_an_ssl_test_cluster_requires_a_client_certificate():
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    with chronik.Cluster(1, security="SSL") as cluster, Connection(f"localhost:{cluster.nodes[0].port}") as connection:
        connection.socket = context.wrap_socket(connection.socket)
        with pytest.raises(chronik.ChronikError):
            connection.metadata()
        cluster.wait_for(lambda: "the client sent no certificate" in str(cluster.nodes[0].logs()))


def file_mode(path):
    return stat.S_IMODE(path.stat().st_mode)


@pytest.fixture
def permissive_umask():
    """Without this, a strict umask would make the files private even if chronik did not."""
    umask = os.umask(0o022)
    yield
    os.umask(umask)


def start_and_stop_server(data):
    with single_server(data) as server:
        server.terminate()
    return server.log()


@pytest.mark.parametrize("exists", [False, True])
@needs_file_modes
@pytest.mark.usefixtures("permissive_umask")
def test_a_new_data_directory_is_private(tmp_path, exists):
    data = tmp_path / "data"
    if exists:
        data.mkdir()
        data.chmod(0o755)
    assert "chmod" not in start_and_stop_server(data)
    assert {(path.is_dir(), file_mode(path)) for path in [data, *data.rglob("*")]} == {(True, 0o700), (False, 0o600)}


@needs_file_modes
@pytest.mark.usefixtures("permissive_umask")
def test_a_readable_data_directory_still_works_with_a_warning(tmp_path):
    data = tmp_path / "data"
    start_and_stop_server(data)
    subprocess.run(["chmod", "-R", "go+rX", data], check=True)
    [remedy] = re.findall(r"run: (chmod -R go-rwx \S+)", start_and_stop_server(data))
    assert file_mode(data) == 0o755
    subprocess.run(remedy.split(), check=True)
    assert file_mode(data) == 0o700


@needs_file_modes
@pytest.mark.usefixtures("permissive_umask")
def test_the_files_that_a_test_saves_are_private(tmp_path):
    (tmp_path / "overwritten.html").touch()
    with chronik.Cluster(1) as cluster:
        cluster.snapshot().save(tmp_path / "snapshot")
        cluster.timeline(tmp_path / "new.html")
        cluster.timeline(tmp_path / "overwritten.html")
    History().save(tmp_path / "history.jsonl")
    assert [file_mode(file) for file in tmp_path.iterdir()] == [0o600] * 4
