"""One table of Kafka's variables, which must mean the same to a server and to a test cluster."""

import socket
import ssl
import struct
import subprocess
import warnings
from contextlib import contextmanager

import pytest
from confluent_kafka.admin import AdminClient

import chronik
from chronik._cluster.listeners import without_fixed_ports
from chronik.testcontainers import KafkaContainer
from chronik.testing import Connection
from tests.support.certificates import CertificateAuthority, needs_openssl
from tests.support.ports import free_ports
from tests.support.servers import ENVIRONMENT, SERVER, Server

PLAIN = "org.apache.kafka.common.security.plain.PlainLoginModule required"
FILES = {"count": "7\n", "jaas.conf": f'KafkaServer {{ {PLAIN} user_alice="secret"; }};'}
SASL = {"KAFKA_LISTENERS": "OUT://127.0.0.1:PORT", "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP": "OUT:SASL_PLAINTEXT"}
STORES = {
    "KAFKA_SSL_KEYSTORE_LOCATION": "FOLDER/ca/broker.pem",
    "KAFKA_SSL_KEYSTORE_TYPE": "PEM",
    "KAFKA_SSL_TRUSTSTORE_LOCATION": "FOLDER/ca/ca.pem",
    "KAFKA_SSL_TRUSTSTORE_TYPE": "PEM",
}


def partitions(port):
    with Connection(f"127.0.0.1:{port}") as connection:
        resource = {"resource_type": 4, "resource_name": "1", "configuration_keys": ["num.partitions"]}
        [result] = connection.ask("DescribeConfigs", 4, resources=[resource])["results"]
    return int(result["configs"][0]["value"])


def accepts_alice(port):
    settings = {"bootstrap.servers": f"127.0.0.1:{port}", "security.protocol": "SASL_PLAINTEXT"}
    settings |= {"sasl.mechanism": "PLAIN", "sasl.username": "alice", "sasl.password": "secret"}
    return bool(AdminClient(settings).list_topics(timeout=30).brokers)


def requires_certificate(port):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    with socket.create_connection(("127.0.0.1", port), timeout=30) as plain:
        try:
            with context.wrap_socket(plain) as connection:
                connection.sendall(struct.pack(">ihhih", 10, 18, 0, 1, -1))  # ApiVersions
                return not connection.recv(1)
        except ssl.SSLError, ConnectionError:
            return True


def with_tls(variables, expected):
    marks = [needs_openssl, pytest.mark.extended(reason="needs openssl")]
    return pytest.param(STORES | variables, requires_certificate, expected, None, marks=marks)


# The variables, what to observe, the result, and a part of the warning if there is one.
ACCEPTED = {
    "precedence": ({"KAFKA_CFG_NUM_PARTITIONS": "5", "KAFKA_NUM_PARTITIONS": "2"}, partitions, 5, "overrides it"),
    "empty": ({"KAFKA_NUM_PARTITIONS": "2", "KAFKA_CFG_NUM_PARTITIONS": ""}, partitions, 2, "its value is empty"),
    "quotes": ({"KAFKA_NUM_PARTITIONS": '"3"'}, partitions, 3, None),
    "env": ({"KAFKA_NUM_PARTITIONS": "${env:COUNT}", "COUNT": "4"}, partitions, 4, None),
    "file": ({"KAFKA_NUM_PARTITIONS": "${directory:FOLDER:count}"}, partitions, 7, None),
    "service": ({"KAFKA_NUM_PARTITIONS": "2", "KAFKA_PORT": "tcp://kafka:9092"}, partitions, 2, None),
    "users": (
        SASL | {"KAFKA_CLIENT_USERS": "bob,alice", "KAFKA_CLIENT_PASSWORDS": "other,secret"},
        accepts_alice,
        True,
        "only with PLAIN",
    ),
    "jaas": (
        SASL
        | {"KAFKA_OPTS": "-Djava.security.auth.login.config=FOLDER/jaas.conf"}
        | {"KAFKA_SASL_ENABLED_MECHANISMS": "PLAIN"},
        accepts_alice,
        True,
        None,
    ),
    "bitnami-tls": with_tls({"KAFKA_CFG_LISTENERS": "SSL://127.0.0.1:PORT"}, True),
    "bitnami-none": with_tls({"KAFKA_CFG_LISTENERS": "SSL://127.0.0.1:PORT", "KAFKA_TLS_CLIENT_AUTH": "none"}, False),
    "apache-tls": with_tls({"KAFKA_LISTENERS": "SSL://127.0.0.1:PORT"}, False),
}
# The variables, a part of the message, and whether a test cluster starts nevertheless.
REJECTED = {
    "misspelt": ({"KAFKA_AUTHORIZER_CLASSNAME": "StandardAuthorizer"}, "did you mean authorizer.class.name?", True),
    "tiered": ({"KAFKA_REMOTE_LOG_STORAGE_SYSTEM_ENABLE": "true"}, "no tiered storage", True),
    "passwords": (SASL | {"KAFKA_CLIENT_USERS": "alice"}, "1 users but 0 passwords", True),
    "unmapped": (SASL | {"KAFKA_LISTENERS": "UOT://127.0.0.1:PORT"}, "no security protocol is defined", True),
    "unset-text": ({"KAFKA_BROKER_RACK": "${env:UNSET_ZONE}"}, "${env:...} has no value", True),
    "unset-number": ({"KAFKA_NUM_PARTITIONS": "${env:UNSET_COUNT}"}, "${env:...} has no value", False),
}


def prepare(variables, folder):
    """Creates the files that the variables name. Returns the variables without placeholders, and the port."""
    (port,) = free_ports(1)
    for name, text in FILES.items():
        (folder / name).write_text(text)
    if variables.keys() & STORES:
        CertificateAuthority(folder / "ca").issue("broker")
    filled = {name: text.replace("PORT", str(port)).replace("FOLDER", str(folder)) for name, text in variables.items()}
    return filled, port


def server_command(variables, port, folder):
    has_listeners = any(name.endswith("_LISTENERS") for name in variables)
    return [SERVER, "--data-dir", folder / "data", *([] if has_listeners else ["--kafka-port", str(port)])]


@contextmanager
def run_server(variables, port, folder):
    command, environment = server_command(variables, port, folder), ENVIRONMENT | variables
    with Server(command, {"kafka": port}, folder / "data", folder / "log", environment) as server:
        yield "\n".join(line for line in server.log_lines("WARN") if "KAFKA_" in line)


@contextmanager
def run_cluster(variables, port, folder):
    with warnings.catch_warnings(record=True) as caught:
        warnings.simplefilter("always", chronik.ChronikWarning)
        with chronik.Cluster(1, ports=[port], config=variables):
            yield "\n".join(str(warning.message) for warning in caught)


@pytest.mark.parametrize("run", [run_server, run_cluster])
@pytest.mark.parametrize(("variables", "observe", "expected", "warning"), ACCEPTED.values(), ids=ACCEPTED)
def test_variables_have_the_same_effect_and_warning(tmp_path, run, variables, observe, expected, warning):
    variables, port = prepare(variables, tmp_path)
    with run(variables, port, tmp_path) as reported:
        assert observe(port) == expected
    assert warning in reported if warning else not reported


@pytest.mark.parametrize(("variables", "message", "starts"), REJECTED.values(), ids=REJECTED)
def test_a_test_cluster_reports_what_a_server_rejects(tmp_path, variables, message, starts):
    variables, port = prepare(variables, tmp_path)
    command, environment = [*server_command(variables, port, tmp_path), "--check"], ENVIRONMENT | variables
    checked = subprocess.run(command, env=environment, capture_output=True, text=True, timeout=60, check=False)
    assert (checked.returncode, message in checked.stderr) == (2, True)
    if starts:
        with run_cluster(variables, port, tmp_path) as reported:
            assert message in reported.partition("chronik-server would not start")[2]
    else:
        with pytest.raises(chronik.InvalidValueError) as caught:
            chronik.Cluster(1, config=variables).start()
        assert message in str(caught.value)


@pytest.mark.filterwarnings("ignore:KAFKA_CFG_LISTENERS has no effect")
def test_containers_and_further_fixture_clusters_keep_the_client_authentication_of_bitnami():
    variables = {"KAFKA_CFG_LISTENERS": "SSL://:9093"}
    with KafkaContainer(env=variables) as container:
        assert requires_certificate(container.get_exposed_port(9093))
    with chronik.Cluster(1, config=without_fixed_ports(variables, 9093, None)) as cluster:
        assert requires_certificate(cluster.nodes[0].port)


@needs_openssl
@pytest.mark.extended(reason="needs openssl")
def test_a_key_store_without_a_trust_store_causes_a_warning_instead_of_client_authentication(tmp_path):
    key_store = {name: value for name, value in STORES.items() if "KEYSTORE" in name}
    variables, port = prepare(key_store | {"KAFKA_CFG_LISTENERS": "SSL://127.0.0.1:PORT"}, tmp_path)
    with run_cluster(variables, port, tmp_path) as reported:
        assert ("there is no trust store" in reported, requires_certificate(port)) == (True, False)


@pytest.mark.filterwarnings("error::chronik.ChronikWarning")
def test_a_container_reads_the_variables_and_files_of_a_server():
    container = KafkaContainer(listener_name="OUT", security_protocol="SASL_PLAINTEXT")
    container.with_copy_into_container(f'{PLAIN} user_alice="secret";'.encode(), "/run/secrets/users")
    container.with_env("KAFKA_LISTENER_NAME_OUT_PLAIN_SASL_JAAS_CONFIG", "${directory:/run/secrets:users}")
    with container.with_env("KAFKA_CFG_OFFSETS_TOPIC_NUM_PARTITIONS", "'2'"):
        assert accepts_alice(container.get_exposed_port(9093))
