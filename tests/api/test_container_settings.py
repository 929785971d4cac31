"""chronik accepts settings that were written for a Kafka container or for a single broker."""

import pytest

import chronik
from chronik.testing import Connection, wait_for
from tests.support.cli import run_json
from tests.support.ports import free_ports, is_listening
from tests.support.servers import single_server


def brokers(address: str) -> list[tuple[int, str, int]]:
    with Connection(address) as connection:
        return sorted((broker.node_id, broker.host, broker.port) for broker in connection.metadata().brokers)


def settings_from_cli(cluster: chronik.Cluster) -> dict[str, str]:
    return {row["name"]: row["value"] for row in run_json(cluster, "configs --all")}


def settings_from_describe_configs(cluster: chronik.Cluster) -> dict[str, str]:
    with Connection(cluster.bootstrap_servers) as connection:
        resource = {"resource_type": 4, "resource_name": "1", "configuration_keys": None}
        [result] = connection.ask("DescribeConfigs", 4, resources=[resource])["results"]
    return {config["name"]: config["value"] for config in result["configs"]}


@pytest.mark.filterwarnings("error")
def test_variables_take_effect_and_the_last_spelling_wins():
    config = {"num.partitions": 2, "KAFKA_NUM_PARTITIONS": 3, "KAFKA_CFG_AUTO_CREATE_TOPICS_ENABLE": False}
    with chronik.Cluster(1, config=config) as cluster:
        found = settings_from_cli(cluster)
    assert (found["num.partitions"], found["auto.create.topics.enable"]) == ("3", "false")


@pytest.mark.parametrize(
    ("name", "message"),
    [
        ("KAFKA_ZOOKEEPER_CONNECT", "does not use ZooKeeper"),
        ("KAFKA_HEAP_OPTS", "does not run on a JVM"),
        ("KAFKA_NUM_IO_THREADS", "accepted and ignored"),
        ("ALLOW_PLAINTEXT_LISTENER", "not a broker setting"),
        ("KAFKA_AUTO_CREATE_TOPIC_ENABLE", r"did you mean KAFKA_AUTO_CREATE_TOPICS_ENABLE\?"),
        ("KAFKA_CFG_NUM_PARTITION", r"did you mean KAFKA_CFG_NUM_PARTITIONS\?"),
        ("NUM_PARTITIONS", r"did you mean KAFKA_NUM_PARTITIONS\?"),
        ("log.dirs", "pass data_dir="),
    ],
)
def test_a_setting_without_an_effect_gives_one_warning(name, message):
    with pytest.warns(chronik.ChronikWarning, match=f"^{name} has no effect.*{message}") as caught:
        chronik.Cluster(1, config={name: "1"}).start().stop()
    assert len(caught) == 1


@pytest.mark.filterwarnings("ignore::chronik.ChronikWarning")
@pytest.mark.parametrize("has_ports", [False, True])
@pytest.mark.parametrize(
    "environment",
    [
        """KAFKA_BROKER_ID=7
        KAFKA_ZOOKEEPER_CONNECT=zookeeper:2181
        KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=PLAINTEXT:PLAINTEXT,PLAINTEXT_HOST:PLAINTEXT
        KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://broker:29092,PLAINTEXT_HOST://localhost:{port}
        KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR=1
        KAFKA_TRANSACTION_STATE_LOG_MIN_ISR=1
        KAFKA_JMX_PORT=9101""",
        """KAFKA_CFG_NODE_ID=7
        KAFKA_CFG_PROCESS_ROLES=controller,broker
        KAFKA_CFG_LISTENERS=INTERNAL://kafka:29092,CONTROLLER://:29093,EXTERNAL://:29094
        KAFKA_CFG_ADVERTISED_LISTENERS=INTERNAL://kafka:29092,EXTERNAL://localhost:{port}
        KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP=CONTROLLER:PLAINTEXT,EXTERNAL:PLAINTEXT,INTERNAL:SASL_SSL
        KAFKA_CFG_CONTROLLER_LISTENER_NAMES=CONTROLLER
        KAFKA_CFG_CONTROLLER_QUORUM_VOTERS=7@kafka:29093
        CLUSTER_ID=MkU3OEVBNTcwNTJENDM2Qk""",
    ],
    ids=["zookeeper", "kraft"],
)
def test_compose_file_variables_start_a_broker_at_the_advertised_host_address(environment, has_ports):
    advertised, chosen = free_ports(2)
    config = dict(line.split("=") for line in environment.format(port=advertised).split())
    with chronik.Cluster(1, config=config, ports=[chosen] if has_ports else None):
        port = chosen if has_ports else advertised
        assert brokers(f"127.0.0.1:{port}") == [(7, "localhost", port)]


def test_sasl_listener_from_container_variables_requires_authentication():
    (port,) = free_ports(1)
    config = {
        "KAFKA_ADVERTISED_LISTENERS": f"HOST://localhost:{port}",
        "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP": "HOST:SASL_PLAINTEXT",
    }
    with chronik.Cluster(1, config=config):
        assert is_listening(port)
        with pytest.raises(chronik.ChronikError):
            brokers(f"127.0.0.1:{port}")


def test_per_listener_settings_apply_only_if_their_listener_is_used():
    (port,) = free_ports(1)
    config = {
        "KAFKA_ADVERTISED_LISTENERS": f"INSIDE://kafka:29092,HOST://localhost:{port}",
        "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP": "INSIDE:SASL_SSL,HOST:SASL_PLAINTEXT",
        "KAFKA_LISTENER_NAME_INSIDE_SSL_CLIENT_AUTH": "required",
        "KAFKA_LISTENER_NAME_HOST_SASL_ENABLED_MECHANISMS": "PLAIN",
    }
    with (
        pytest.warns(chronik.ChronikWarning) as caught,
        chronik.Cluster(1, security="SASL_PLAINTEXT", config=config) as cluster,
    ):
        assert (
            settings_from_describe_configs(cluster)["listener.name.sasl_plaintext.sasl.enabled.mechanisms"] == "PLAIN"
        )
    assert any("the listener INSIDE is not used" in str(warning.message) for warning in caught)


def test_advertised_listeners_alone_describes_the_default_listener():
    port, first, second, proxy = free_ports(4)
    with chronik.Cluster(1, config={"advertised.listeners": f"PLAINTEXT://localhost:{port}"}) as cluster:
        assert brokers(cluster.bootstrap_servers) == [(1, "localhost", port)]
        assert cluster.nodes[0].port == port
    with chronik.Cluster(2, ports=[second, first], config={"advertised.listeners": f"A://localhost:{second}"}):
        assert brokers(f"127.0.0.1:{first}") == [(1, "localhost", second), (2, "localhost", first)]
    with chronik.Cluster(2, ports=[0, 0], config={"advertised.listeners": f"A://localhost:{proxy}"}) as cluster:
        assert brokers(cluster.bootstrap_servers) == [(1, "localhost", proxy), (2, "localhost", proxy + 1)]


def test_the_server_accepts_advertised_listeners_alone(tmp_path):
    (proxy,) = free_ports(1)
    settings = {"advertised.listeners": f"PLAINTEXT://localhost:{proxy}"}
    with single_server(tmp_path / "data", settings=settings) as server:
        wait_for(lambda: brokers(server.address) == [(1, "localhost", proxy)], 60)


@pytest.mark.filterwarnings("error")
@pytest.mark.parametrize("name", ["node.id", "broker.id"])
def test_the_node_id_and_the_rack_take_effect(name):
    with chronik.Cluster(2, config={name: 0, "broker.rack": "east"}) as cluster:
        assert [(node.id, node.rack) for node in cluster.nodes] == [(0, "east"), (1, "east")]


def test_an_option_or_a_snapshot_overrides_the_node_id_and_the_rack_with_a_warning(tmp_path):
    config = {"node.id": 0, "broker.rack": "east"}
    with (
        pytest.warns(chronik.ChronikWarning) as caught,
        chronik.Cluster(1, first_node_id=5, racks=["west"], config=config) as cluster,
    ):
        cluster.snapshot().save(tmp_path / "saved")
        with chronik.Cluster.open(tmp_path / "saved", config=config) as opened:
            assert [(node.id, node.rack) for node in opened.nodes] == [(5, "west")]
    causes = ["first_node_id=", "racks=", "the snapshot", "the snapshot"]
    assert all(cause in str(warning.message) for cause, warning in zip(causes, caught, strict=True))


def test_all_settings_without_an_effect_share_one_warning():
    names = ["KAFKA_HEAP_OPTS", "KAFKA_ZOOKEEPER_CONNECT", "KAFKA_NUM_IO_THREADS", "KAFKA_LOG_DIRS"]
    with pytest.warns(chronik.ChronikWarning) as caught:
        chronik.Cluster(1, config=dict.fromkeys(names, "1")).start().stop()
    (warning,) = caught
    assert sorted(line.split()[0] for line in str(warning.message).splitlines()) == sorted(names)


@pytest.mark.filterwarnings("error")
@pytest.mark.parametrize(
    ("topics", "separator", "policy"),
    [
        ("orders:3:1, prices:1:3:compact", None, "compact"),
        ("orders:3:1\nprices:1:3:compact,delete\n", r"$$'\n'", "compact,delete"),
        ("orders:3:1;prices:1:3:compact,delete", ";", "compact,delete"),
        ("orders:3:1,compact,prices:1:3:compact,delete:1:1", None, "compact"),
    ],
)
def test_the_topics_of_a_compose_file_are_created(topics, separator, policy):
    config = {"KAFKA_CREATE_TOPICS": topics} | ({"KAFKA_CREATE_TOPICS_SEPARATOR": separator} if separator else {})
    with chronik.Cluster(2, config=config) as cluster:
        cluster.reset()
        with Connection(cluster.bootstrap_servers) as connection:
            resource = {"resource_type": 2, "resource_name": "prices", "configuration_keys": ["cleanup.policy"]}
            [result] = connection.ask("DescribeConfigs", 4, resources=[resource])["results"]
            found = connection.ask("Metadata", 4, topics=None, allow_auto_topic_creation=False)["topics"]
    replicas = {topic["name"]: [len(one["replica_nodes"]) for one in topic["partitions"]] for topic in found}
    assert (replicas["orders"], replicas["prices"], result["configs"][0]["value"]) == ([1, 1, 1], [2], policy)


@pytest.mark.parametrize(
    ("config", "message"),
    [
        ({"KAFKA_BROKER_ID": "one"}, "KAFKA_BROKER_ID='one' is not a node id"),
        ({"KAFKA_ADVERTISED_LISTENERS": "localhost"}, "expected NAME://HOST:PORT"),
        ({"KAFKA_CREATE_TOPICS": "a:1:1;b:1:1"}, "invalid entry 'a:1:1;b:1:1'.*KAFKA_CREATE_TOPICS_SEPARATOR"),
        ({"KAFKA_CREATE_TOPICS": "a:1:1:compact,delete"}, "topic named 'delete'.*SEPARATOR to ';'"),
        ({"KAFKA_CREATE_TOPICS": "a:1:1:delete, compact,b:1:1"}, "topic named 'compact'"),
        ({"KAFKA_CREATE_TOPICS": "a:0:1"}, "KAFKA_CREATE_TOPICS: the partitions of 'a'"),
        ({"KAFKA_NUM_PARTITIONS": "many"}, "num.partitions"),
    ],
)
def test_an_invalid_value_is_rejected(config, message):
    with pytest.raises(chronik.InvalidValueError, match=message):
        chronik.Cluster(1, config=config).start()
