"""The container image, built and run as docs/operating/deploy.md describes."""

import re

import pytest

from tests.tools.deploy.docker import Container, docker
from tests.tools.deploy.packages import INSTALL_SECONDS
from tests.tools.deploy.usage import Orders, logged_setting, manual_scripts

pytestmark = pytest.mark.timeout(2 * INSTALL_SECONDS)

BUILD, RUN = manual_scripts("Container")[0].splitlines()
PUBLISH = "--publish 127.0.0.1:9092:9092"


@pytest.fixture(scope="module")
def engine():
    with docker() as host:
        host.run(BUILD)
        yield host


@pytest.fixture
def host(engine):
    yield engine
    print(engine.run("podman ps --all --quiet | xargs --max-args 1 podman logs", check=False))  # noqa: T201
    engine.run("podman rm --all --force --time 0; podman volume rm --all")


def start(host, options, flags=""):
    return Container(host, host.run(f"docker run --detach {options} chronik {flags}"))


def start_healthy(host, options, flags=""):
    container = start(host, options, flags)
    container.wait_until_healthy()
    return container


@pytest.mark.parametrize("arguments", ["", "--build-arg BINARY=prebuilt"])
def test_a_build_without_the_tests_arguments_starts_from_rusts_image(engine, arguments):
    output = engine.run(f"podman build --pull-never {arguments} --file packaging/Dockerfile .", check=False)
    assert re.search(r"rust:\S+: image not known", output), output


@pytest.mark.parametrize(("command", "signal"), [("stop", "SIGTERM"), ("kill --signal INT", "SIGINT")])
def test_the_node_stops_cleanly_and_a_new_container_has_its_records(host, command, signal):
    first = Container(host, host.run(RUN))
    first.wait_until_healthy()
    assert host.run(f"docker top {first.name} pid user group").split()[3:] == ["1", "65532", "65532"]
    orders = Orders(host)
    orders.produce()
    host.run(f"docker {command} {first.name}")
    assert first.wait_for_exit_code() == 0
    assert f"{signal} received, stopping node 1" in first.log()
    assert "node 1 has stopped" in first.log()

    host.run(f"docker rm --volumes {first.name}")
    Container(host, host.run(RUN)).wait_until_healthy()
    orders.produce()
    orders.check()


@pytest.mark.parametrize(
    "options",
    [
        "--volume data:/var/lib/kafka/data",
        "--volume data:/bitnami",
        "--volume data:/tmp/kraft-combined-logs",
        "--volume data:/var/lib/kafka --env KAFKA_LOG_DIRS=/var/lib/kafka/logs",
    ],
)
def test_a_volume_for_one_of_kafkas_images_keeps_the_records_of_a_killed_container(host, options):
    first = start_healthy(host, f"{PUBLISH} {options}")
    orders = Orders(host)
    orders.produce()
    host.run(f"docker rm --force --time 0 --volumes {first.name}")
    start_healthy(host, f"{PUBLISH} {options}")
    orders.check()


def test_a_mounted_directory_must_belong_to_the_images_user(host):
    directory = host.run("mktemp --directory --tmpdir=/var/lib")
    rejected = start(host, f"--volume {directory}:/var/lib/chronik")
    assert rejected.wait_for_exit_code() != 0
    assert "Permission denied" in rejected.log()

    host.run(f"chown 65532 {directory}")
    start_healthy(host, f"--volume {directory}:/var/lib/chronik")
    assert host.run(f"ls {directory}")


@pytest.mark.parametrize(
    ("options", "flags"),
    [
        ("--env CHRONIK_KAFKA_PORT=19092", ""),
        ("--env KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://127.0.0.1:19092", ""),
        ("", "--kafka-port 19092"),
        ("--volume /run/node.toml:/etc/chronik/node.toml:ro", ""),
    ],
    ids=["variable", "Kafka's variable", "flag", "file"],
)
def test_clients_and_the_health_check_find_a_node_on_another_port(host, options, flags):
    host.run("echo kafka_port = 19092 | cat - packaging/node.toml > /run/node.toml")
    start_healthy(host, f"--publish 127.0.0.1:19092:19092 {options}", flags)
    assert Orders(host, "127.0.0.1:19092").brokers() == {1: "127.0.0.1:19092"}


def test_the_variables_of_a_kafka_container_configure_the_node(host):
    variables = [
        "KAFKA_NODE_ID=7",
        "KAFKA_PROCESS_ROLES=broker,controller",
        "KAFKA_LISTENERS=NETWORK://:9092,HOST://:29092,CONTROLLER://:9093",
        "KAFKA_ADVERTISED_LISTENERS=NETWORK://kafka:9092,HOST://localhost:29092",
        "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=NETWORK:PLAINTEXT,HOST:PLAINTEXT,CONTROLLER:PLAINTEXT",
        "KAFKA_INTER_BROKER_LISTENER_NAME=NETWORK",
        "KAFKA_CONTROLLER_LISTENER_NAMES=CONTROLLER",
        "KAFKA_CONTROLLER_QUORUM_VOTERS=7@kafka:9093",
        "KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR=1",
    ]
    start_healthy(host, "--hostname kafka --publish 127.0.0.1:29092:29092 --env " + " --env ".join(variables))
    orders = Orders(host, "127.0.0.1:29092")
    assert orders.brokers() == {7: "localhost:29092"}
    orders.produce()
    orders.check()


def test_the_node_reads_the_memory_limit_of_its_container_and_serves_more_data_than_that(host):
    container = start_healthy(host, f"{PUBLISH} --memory 128m --memory-swap 128m")
    assert logged_setting(container.log(), "memory_limit") == "128MiB"
    orders = Orders(host)
    orders.produce_megabytes(192)
    orders.check()
    assert container.check_health()
