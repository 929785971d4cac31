"""`chronik.testcontainers.KafkaContainer` as a replacement for the Testcontainers class of the same name."""

import gc
import socket
import subprocess
import sys
import weakref

import pytest
from kafka import KafkaConsumer, KafkaProducer

import chronik
from chronik.testcontainers import KafkaContainer
from chronik.testing import Connection
from tests.support.ports import free_ports, is_listening


def partitions(address: str) -> dict[str, int]:
    with Connection(address) as connection:
        return {topic.name: len(topic.partitions) for topic in connection.metadata().topics}


@pytest.mark.filterwarnings("error::chronik.ChronikWarning")
def test_a_test_written_for_testcontainers_passes():
    with KafkaContainer("confluentinc/cp-kafka:7.6.0").with_kraft() as container:
        address = container.get_bootstrap_server()
        assert address == f"{container.get_container_host_ip()}:{container.get_exposed_port(9093)}"
        with KafkaProducer(bootstrap_servers=address) as producer:
            producer.send("orders", b"hello").get(timeout=60)
        options = {"group_id": "billing", "auto_offset_reset": "earliest", "consumer_timeout_ms": 60_000}
        with KafkaConsumer("orders", bootstrap_servers=address, **options) as consumer:
            assert next(consumer).value == b"hello"
        assert partitions(address) == {"orders": 1, "__consumer_offsets": 1}
        assert [node.id for node in container.cluster.nodes] == [1]
    stdout, stderr = container.get_logs()
    assert (b"stopped" in stdout, stderr, container.status) == (True, b"", "exited")


def test_variables_and_the_bound_port_take_effect(tmp_path):
    (port,) = free_ports(1)
    (tmp_path / ".env").write_text("# the id\nexport KAFKA_BROKER_ID='0'  # as in production\n")
    container = KafkaContainer().with_env_file(tmp_path / ".env").with_bind_ports("9093/tcp", port)
    container.with_envs(KAFKA_NUM_PARTITIONS="3").with_env("KAFKA_LISTENERS", "BROKER://kafka:29092")
    with pytest.warns(chronik.ChronikWarning, match="KAFKA_LISTENERS has no effect"), container:
        assert [(node.id, node.port) for node in container.cluster.nodes] == [(0, port)]
        with KafkaProducer(bootstrap_servers=container.get_bootstrap_server()) as producer:
            assert producer.partitions_for("orders") == {0, 1, 2}
    assert not is_listening(port)


ENV_FILE = r"""A=1
  export B = two words # comment
C='it\'s #1\n'
D="first
second\t\"x\"" # comment
E=${A}-${FROM_SHELL}-${UNSET:-default}-${env:KEPT}
F= # comment
G=a#b
"""


@pytest.mark.filterwarnings("error")
@pytest.mark.parametrize(("encoding", "newline"), [("utf-8", "\n"), ("utf-8-sig", "\r\n"), ("utf-16", "\r\n")])
def test_an_env_file_has_the_syntax_of_dotenv(tmp_path, monkeypatch, encoding, newline):
    monkeypatch.setenv("FROM_SHELL", "shell")
    (tmp_path / ".env").write_text(ENV_FILE, encoding=encoding, newline=newline)
    env = KafkaContainer().with_env_file(tmp_path / ".env", interpolate=True).env
    expected = ["1", "two words", "it's #1\\n", 'first\nsecond\t"x"', "1-shell-default-${env:KEPT}", "", "a#b"]
    assert [env[name] for name in "ABCDEFG"] == expected


def test_references_in_an_env_file_are_not_expanded_by_default(tmp_path):
    (tmp_path / ".env").write_text("A=1\nPASSWORD=x${A}")
    assert KafkaContainer().with_env_file(tmp_path / ".env").env["PASSWORD"] == "x${A}"


def test_invalid_lines_of_an_env_file_cause_a_warning_without_their_text(tmp_path):
    (tmp_path / ".env").write_text('A: secret\nB="x\ny"\n\n# note\n\nC\nD="secret\nE=5')
    with pytest.warns(chronik.ChronikWarning, match="ignoring lines 1, 7, 8 of") as caught:
        assert KafkaContainer().with_env_file(tmp_path / ".env").env["E"] == "5"
    assert "secret" not in str(caught[0].message)


def test_python_dotenv_is_imported_only_for_an_env_file():
    program = "import sys, chronik.testcontainers as t; t.KafkaContainer(); sys.exit('dotenv' in sys.modules)"
    subprocess.run([sys.executable, "-c", program], check=True)


def test_a_compose_section_creates_its_topics_and_gives_one_warning():
    ignored = {"KAFKA_HEAP_OPTS": "-Xmx1g", "KAFKA_LISTENERS": "A://kafka:1", "KAFKA_LOG_DIRS": "/data"}
    container = KafkaContainer().with_envs(KAFKA_CREATE_TOPICS="orders:3:1", **ignored)
    with pytest.warns(chronik.ChronikWarning) as caught, container:
        assert partitions(container.get_bootstrap_server())["orders"] == 3
    (warning,) = caught
    assert all(name in str(warning.message) for name in ignored)


def test_users_of_a_named_listener_can_authenticate():
    container = KafkaContainer(listener_name="CLIENTS", security_protocol="SASL_PLAINTEXT")
    jaas = 'org.apache.kafka.common.security.plain.PlainLoginModule required user_alice="secret";'
    credentials = {"sasl_mechanism": "PLAIN", "sasl_plain_username": "alice", "sasl_plain_password": "secret"}
    with container.with_env("KAFKA_LISTENER_NAME_CLIENTS_PLAIN_SASL_JAAS_CONFIG", jaas):
        address = container.get_bootstrap_server()
        with KafkaProducer(bootstrap_servers=address, security_protocol="SASL_PLAINTEXT", **credentials) as producer:
            assert producer.send("orders", b"hello").get(timeout=60).offset == 0


def test_the_broker_keeps_running_without_a_reference_to_the_container():
    cluster = weakref.ref(KafkaContainer().start().cluster)
    gc.collect()
    assert cluster().is_running
    cluster().stop()


def test_misuse_names_the_remedy():
    container = KafkaContainer()
    container.stop()
    with pytest.raises(chronik.ClusterStateError, match="has not been started"):
        container.get_bootstrap_server()
    with pytest.warns(chronik.ChronikWarning, match="with_network"):
        container.with_network(object())
    with container:
        with pytest.raises(chronik.ClusterStateError, match="already running"):
            container.start()
        with pytest.raises(chronik.NotFoundError, match="9093"):
            container.get_exposed_port(8081)
        with pytest.raises(chronik.ClusterStateError, match="create_topic"):
            container.exec("kafka-topics --list")
    with socket.create_server(("127.0.0.1", 0)) as busy, pytest.raises(chronik.AddressError, match="with_bind_ports"):
        container.with_bind_ports(9093, busy.getsockname()[1]).start()
