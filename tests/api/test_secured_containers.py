"""`KafkaContainer` and the variables of a compose file give the security protocol that they ask for."""

import re

import pytest
from confluent_kafka import Producer

import chronik
from chronik.testcontainers import KafkaContainer, RedpandaContainer, kafka_config
from tests.support.certificates import CertificateAuthority, needs_openssl, openssl
from tests.support.ports import free_ports

MAP = "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP"
JAAS = 'org.apache.kafka.common.security.plain.PlainLoginModule required user_alice="se//cr;et";'
ALICE = {
    "security.protocol": "SASL_PLAINTEXT",
    "sasl.mechanism": "PLAIN",
    "sasl.username": "alice",
    "sasl.password": "se//cr;et",
}


def assert_can_write(address: str | None, settings: dict[str, str]) -> None:
    producer = Producer(settings | ({"bootstrap.servers": address} if address else {}))
    errors = []
    producer.produce("orders", b"paid", on_delivery=lambda error, _: errors.append(error))
    assert (producer.flush(30), errors) == (0, [None])


def compose_section(port: int, protocol: str = "SASL_PLAINTEXT", **more: str) -> dict[str, str]:
    return {
        "KAFKA_ADVERTISED_LISTENERS": f"HOST://localhost:{port}",
        MAP: f"HOST:{protocol}",
        "KAFKA_LISTENER_NAME_HOST_PLAIN_SASL_JAAS_CONFIG": JAAS,
        **more,
    }


@pytest.mark.parametrize("ports", ["published", "auto", "none"])
def test_a_secured_listener_takes_the_published_port(ports):
    (port,) = free_ports(1)
    given = {"published": [port], "auto": [0], "none": None}[ports]
    with chronik.Cluster(1, ports=given, config=compose_section(port)) as cluster:
        assert cluster.bootstrap_servers == f"127.0.0.1:{port}"
        assert_can_write(cluster.bootstrap_servers, ALICE)


def test_a_secured_listener_keeps_its_port_if_the_cluster_has_another():
    port, other = free_ports(2)
    with chronik.Cluster(1, ports=[other], config=compose_section(port)) as cluster:
        assert_can_write(f"127.0.0.1:{port}", ALICE)
        cluster.set_password("bob", "secret")
        assert_can_write(None, cluster.client_config("bob"))


@pytest.mark.parametrize("protocol", ["SASL_PLAINTEXT", "SASL_SSL"])
def test_a_listener_without_plain_takes_the_published_port(protocol):
    (port,) = free_ports(1)
    config = compose_section(port, protocol, KAFKA_SASL_ENABLED_MECHANISMS="SCRAM-SHA-512")
    del config["KAFKA_LISTENER_NAME_HOST_PLAIN_SASL_JAAS_CONFIG"]
    with chronik.Cluster(1, ports=[port], config=config) as cluster:
        cluster.set_password("bob", "secret")
        settings = cluster.client_config("bob", mechanism="SCRAM-SHA-512")
        assert (settings["security.protocol"], cluster.nodes[0].port) == (protocol, port)
        assert_can_write(None, settings)


@pytest.mark.filterwarnings("ignore::chronik.ChronikWarning")
@pytest.mark.parametrize(
    ("listeners", "protocols", "expected"),
    [
        ("OPEN://localhost:1,HOST://localhost:{port}", "OPEN:PLAINTEXT,HOST:SSL", "SSL"),
        ("HOST://localhost:1,OPEN://localhost:{port}", "OPEN:PLAINTEXT,HOST:SSL", "PLAINTEXT"),
        ("INSIDE://kafka:1,HOST://host.docker.internal:{port}", "INSIDE:PLAINTEXT,HOST:SSL", "SSL"),
        ("INSIDE://kafka:1,HOST://host.docker.internal:{port}", "INSIDE:SSL,HOST:PLAINTEXT", "PLAINTEXT"),
        (None, "PLAINTEXT:SSL", "SSL"),
    ],
)
def test_the_protocol_is_that_of_the_listener_that_clients_use(listeners, protocols, expected):
    (port,) = free_ports(1)
    config = {MAP: protocols} | ({"KAFKA_ADVERTISED_LISTENERS": listeners.format(port=port)} if listeners else {})
    with chronik.Cluster(1, ports=[port], config=config) as cluster:
        assert cluster.client_config()["security.protocol"] == expected
        assert_can_write(None, cluster.client_config())


def test_a_misspelt_or_contradicted_protocol_is_rejected():
    with pytest.raises(chronik.InvalidValueError, match="unknown security protocol SASL_PLAIN for listener HOST"):
        chronik.Cluster(1, config=compose_section(1, "SASL_PLAIN")).start()
    with pytest.raises(chronik.InvalidValueError, match="unknown security protocol TLS"):
        KafkaContainer().with_env(MAP, "PLAINTEXT:TLS").start()
    with pytest.raises(chronik.InvalidValueError, match="remove security="):
        chronik.Cluster(1, ports=[1], security="SSL", config=compose_section(1)).start()


@pytest.mark.filterwarnings("error::chronik.ChronikWarning")
@pytest.mark.parametrize("source", ["variable", "file"])
def test_a_container_takes_sasl_from_the_map(source):
    container = KafkaContainer().with_env(MAP, "BROKER:PLAINTEXT,PLAINTEXT:SASL_PLAINTEXT").with_tmpfs_mount("/data")
    if source == "variable":
        container.with_env("KAFKA_LISTENER_NAME_PLAINTEXT_PLAIN_SASL_JAAS_CONFIG", JAAS)
    else:
        other = JAAS.replace("alice", "other")
        text = f"Client {{ {other} }};\n// KafkaServer {{ }}\nKafkaServer {{\n/* {other} */ {JAAS}\n}};"
        container.with_copy_into_container(text.encode(), "/etc/kafka/jaas.conf")
        container.with_env("KAFKA_OPTS", "-Djava.security.auth.login.config=/etc/kafka/jaas.conf")
    with container:
        assert_can_write(container.get_bootstrap_server(), ALICE)


@needs_openssl
@pytest.mark.extended(reason="needs openssl")
@pytest.mark.filterwarnings("error::chronik.ChronikWarning")
@pytest.mark.parametrize("style", ["map", "argument"])
def test_a_container_serves_tls_with_a_mounted_certificate_for_localhost(tmp_path, style):
    ca = CertificateAuthority(tmp_path / "secrets")
    ca.issue("broker", "DNS:localhost")
    openssl(ca.folder, "pkcs12 -export -in broker.pem -out broker.p12 -passout pass:changeit")
    (ca.folder / "password").write_text("changeit\n")
    container = (
        KafkaContainer(security_protocol="SSL") if style == "argument" else KafkaContainer(env={MAP: "PLAINTEXT:SSL"})
    )
    container.with_volume_mapping(ca.folder, "/etc/kafka/secrets").with_copy_into_container(ca.certificate, "/ca.pem")
    container.with_envs(KAFKA_SSL_KEYSTORE_FILENAME="broker.p12", KAFKA_SSL_KEYSTORE_CREDENTIALS="password")
    container.with_envs(KAFKA_SSL_TRUSTSTORE_LOCATION="/ca.pem", KAFKA_SSL_TRUSTSTORE_TYPE="PEM")
    with container:
        settings = {"security.protocol": "SSL", "ssl.ca.location": str(ca.certificate)}
        assert_can_write(container.get_bootstrap_server(), settings)


def test_a_container_with_generated_certificates_requires_one_of_its_clients():
    with KafkaContainer(security_protocol="SSL") as container:
        assert_can_write(None, container.cluster.client_config("alice"))
        with pytest.raises(chronik.InvalidValueError, match="user is required"):
            container.cluster.client_config()


@pytest.mark.parametrize(
    ("kind", "pattern"),
    [
        (KafkaContainer, r".*\[KafkaServer id=\d+\] started.*"),
        (KafkaContainer, r".*Kafka Server started.*"),
        (RedpandaContainer, r".*Started Kafka API server.*"),
    ],
)
def test_a_container_has_what_wait_for_logs_uses(kind, pattern, monkeypatch):
    monkeypatch.setattr(kafka_config, "limit_broker_to_first_host", True)
    with kind() as container:
        wrapped = container.get_wrapped_container()
        wrapped.reload()
        assert wrapped.status == "running"
        assert re.search(pattern, container.get_logs()[0].decode())
        with pytest.raises(chronik.ClusterStateError, match=r"pause needs a Docker container.*freeze"):
            wrapped.pause()
