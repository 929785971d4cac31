"""Servers that start with the configuration of Apache Kafka, and what they report about topics that come from it."""

import re
import subprocess
import urllib.request

import pytest

import chronik
from chronik.testing import Connection, wait_for
from tests.support.paths import ROOT
from tests.support.ports import free_ports
from tests.support.servers import ENVIRONMENT, SERVER, Server, Servers

GUIDE = ROOT / "docs" / "operating" / "kafka-configuration.md"
TOPIC, BROKER = 2, 4
SET, DELETE = 0, 1


def describe(address, kind, name):
    with Connection(address) as connection:
        resource = {"resource_type": kind, "resource_name": name, "configuration_keys": None}
        [result] = connection.ask("DescribeConfigs", 4, resources=[resource])["results"]
    return {config["name"]: config["value"] for config in result["configs"]}


def create_topic(address, name, factor, **configs):
    topic = {"name": name, "num_partitions": 1, "replication_factor": factor, "assignments": []}
    topic["configs"] = [{"name": key, "value": value} for key, value in configs.items()]
    with Connection(address) as connection:
        [result] = connection.ask("CreateTopics", 5, topics=[topic], timeout_ms=30_000)["topics"]
    assert result["error_code"] == 0, result


def server_with(folder, name, port, arguments, variables):
    command = [SERVER, *arguments]
    return Server(command, {"kafka": port}, folder / name, folder / f"{name}.log", ENVIRONMENT | variables)


def test_three_kraft_configurations_form_one_cluster_that_reports_replication_factor_two(tmp_path):
    """Node 1 has the file of the manual, node 2 Apache's variables and node 3 Bitnami's."""
    [template] = re.findall(r"```properties\n(.*?)```", GUIDE.read_text(), re.DOTALL)
    *ports, metrics = free_ports(7)
    kafka, raft = ports[:3], ports[3:]
    servers = Servers()
    for id, prefix in enumerate((None, "KAFKA_", "KAFKA_CFG_"), 1):
        text = template.replace("node.id=1", f"node.id={id}")
        text = text.replace("//localhost:9092", f"//127.0.0.1:{kafka[id - 1]}")
        text = text.replace("//localhost:5001", f"//127.0.0.1:{raft[id - 1]}")
        text = re.sub(r"@localhost:500(\d)", lambda port: f"@127.0.0.1:{raft[int(port[1]) - 1]}", text)
        arguments, variables = ["--data-dir", str(tmp_path / str(id))], {}
        if prefix is None:
            (tmp_path / "server.properties").write_text(text)
            arguments += ["--config", str(tmp_path / "server.properties"), "--metrics-port", str(metrics)]
        else:
            settings = (line.split("=", 1) for line in text.splitlines())
            variables = {prefix + name.upper().replace(".", "_"): value for name, value in settings}
        servers[id] = server_with(tmp_path, str(id), kafka[id - 1], arguments, variables)
    with servers:
        servers.wait_until_healthy()
        for id, server in servers.items():
            assert describe(server.address, BROKER, str(id))["log.retention.hours"] == "-1"
            assert server.log_lines("(no effect)")
        create_topic(servers[1].address, "mirrored", 2, **{"message.format.version": "2.8-IV1"})
        create_topic(servers[1].address, "safe", 3)
        servers[1].wait_for_log("--topic mirrored")
        [warning] = servers[1].log_lines("replication factor 2 tolerates no failure")
        assert "--topic mirrored" in warning
        with urllib.request.urlopen(f"http://127.0.0.1:{metrics}/metrics", timeout=30) as response:
            assert re.search(rb"^chronik_topics_with_two_replicas\S* 1$", response.read(), re.MULTILINE)


def test_variables_keep_the_directory_of_an_earlier_release_from_starting_until_the_operator_chooses(tmp_path):
    [port] = free_ports(1)
    arguments = ["--data-dir", str(tmp_path / "data"), "--kafka-port", str(port)]

    def retention(**variables):
        with server_with(tmp_path, "data", port, arguments, {"KAFKA_LOG_RETENTION_HOURS": "1"} | variables) as server:
            return describe(server.address, BROKER, "1")["log.retention.hours"]

    assert (retention(), retention()) == ("1", "1")
    (tmp_path / "data" / "node" / "reads-kafka-variables").unlink()
    command, variables = [SERVER, *arguments], ENVIRONMENT | {"KAFKA_LOG_RETENTION_HOURS": "1"}
    rejected = subprocess.run(command, env=variables, capture_output=True, text=True, timeout=60, check=False)
    assert rejected.returncode == 2
    assert "remove it, or set CHRONIK_KAFKA_VARIABLES to apply or ignore" in rejected.stderr
    assert retention(CHRONIK_KAFKA_VARIABLES="ignore") == "168"
    assert retention(CHRONIK_KAFKA_VARIABLES="apply") == "1"


@pytest.mark.parametrize("below", ["", "chronik"])
def test_nothing_is_written_to_a_directory_of_apache_kafka(tmp_path, below):
    (tmp_path / "meta.properties").write_text("version=1\n")
    command = [SERVER, "--kafka-port=0", f"--set=log.dirs={tmp_path / below}"]
    result = subprocess.run(command, capture_output=True, text=True, timeout=60, check=False)
    assert (result.returncode, "belongs to Apache Kafka" in result.stderr) == (2, True)
    if not below:
        with pytest.raises(chronik.ChronikError, match="belongs to Apache Kafka"):
            chronik.Cluster(1, data_dir=tmp_path).start()
    assert [path.name for path in tmp_path.iterdir()] == ["meta.properties"]


def test_health_finds_a_node_that_has_flags_and_ignores_settings_that_it_does_not_need(tmp_path):
    [port] = free_ports(1)
    variables = {"CHRONIK_DEFAULT_DATA_DIR": str(tmp_path / "data")}

    def health(*flags):
        result = subprocess.run(
            [SERVER, "health", *flags], env=ENVIRONMENT | variables, capture_output=True, check=False
        )
        return result.stdout.strip()

    with server_with(tmp_path, "data", port, ["--kafka-port", str(port), "--node-id", "7"], variables):
        assert health() == b"node 7 is ready"
        assert health(f"--kafka-port={port}", "--set=num.partition=3", "--durability=x") == b"node 7 is ready"


def test_only_a_stored_topic_setting_is_reported_as_without_effect(caplog):
    with chronik.Cluster(1) as cluster, Connection(cluster.bootstrap_servers) as connection:
        cluster.create_topic("orders")
        for name, operation, value in (("flush.ms", DELETE, None), ("preallocate", SET, "true")):
            change = {"name": name, "config_operation": operation, "value": value}
            resource = {"resource_type": TOPIC, "resource_name": "orders", "configs": [change]}
            connection.ask("IncrementalAlterConfigs", 1, resources=[resource])
        wait_for(lambda: "no effect topic=orders settings=preallocate" in caplog.text, 30, "the warning")
        assert "flush.ms" not in caplog.text


@pytest.mark.parametrize(("release", "version"), [("3.9", 3), ("4.3", 4)])
def test_committed_offsets_have_the_record_version_of_the_emulated_release(release, version):
    with chronik.Cluster(1, kafka_version=release) as cluster, Connection(cluster.bootstrap_servers) as connection:
        cluster.create_topic("orders")
        topics = [{"name": "orders", "partitions": [{"partition_index": 0, "committed_offset": 0}]}]

        def is_committed():
            connection.ask("FindCoordinator", 2, key="billing")
            response = connection.ask("OffsetCommit", 7, group_id="billing", topics=topics)
            return response["topics"][0]["partitions"][0]["error_code"] == 0

        wait_for(is_committed, 30, "a committed offset")
        assert {record.value[:2] for record in cluster.records("__consumer_offsets")} == {bytes([0, version])}
