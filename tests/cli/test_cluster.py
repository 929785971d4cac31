"""``chronik cluster`` runs a cluster, or describes its nodes, unhealthy partitions and background tasks."""

import re

import pytest

from chronik._cli.arguments import parse
from chronik._cli.failures import UsageError
from chronik._cli.run_cluster import start_options
from chronik._cli.run_setup import Setup
from chronik._kafka.protocol.versions import VERSIONS
from chronik.testing import Connection, wait_for
from tests.support.cli import command_arguments, run, run_in_background, run_json, shared_parser, wait_for_text
from tests.support.platforms import request_stop


def test_watch_shows_a_failed_node_and_the_under_replicated_partitions(chronik_cluster, topic, tmp_path):
    kafka_cluster, output = chronik_cluster, tmp_path / "output"
    state = run_json(kafka_cluster, "cluster")
    assert (state["controller"], state["voters"]) == (kafka_cluster.controller().id, [1, 2, 3])
    assert [(node["state"], node["rack"]) for node in state["nodes"]] == [
        ("up", node.rack) for node in kafka_cluster.nodes
    ]
    with run_in_background(command_arguments(kafka_cluster, "cluster --watch"), output):
        wait_for_text(output, "all in sync")
        kafka_cluster.node(1).kill()
        wait_for_text(output, "1  down")
        wait_for_text(output, "under-replicated")
    assert topic in [row["topic"] for row in run_json(kafka_cluster, "cluster describe")["partitions_in_trouble"]]


def test_cluster_without_a_majority_is_described_with_unknown_partitions(chronik_cluster):
    chronik_cluster.node(1).kill()
    chronik_cluster.node(2).kill()
    wait_for(lambda: "topics and partitions: unknown" in run(chronik_cluster, "cluster").lines, 30)


def test_describe_shows_the_progress_of_a_reassignment(chronik_cluster, monkeypatch):
    kafka_cluster = chronik_cluster
    kafka_cluster.create_topic("orders", replication_factor=1)
    run(kafka_cluster, "produce orders", input=b"record\n" * 1000)
    controller = kafka_cluster.controller()
    source, target = (node for node in kafka_cluster.nodes if node.id != controller.id)

    def reassign_to(node):
        with Connection(controller.bootstrap_servers) as connection:
            topics = [{"name": "orders", "partitions": [{"replicas": [node.id]}]}]
            connection.ask("AlterPartitionReassignments", 0, topics=topics)

    def background_tasks():
        return [
            (task["node"], task["kind"], task["topic"], task["unit"])
            for task in run_json(controller, "cluster")["work"]
        ]

    reassign_to(source)
    wait_for(lambda: run_json(kafka_cluster, "topics describe orders")["partitions"][0]["replicas"] == [source.id], 30)
    kafka_cluster.cut(source, target)
    reassign_to(target)
    wait_for(lambda: background_tasks() == [(target.id, "moving", "orders", "entries")], 30)
    assert any(line.startswith(f"{target.id} moving orders/0 [") for line in run(controller, "cluster").lines)
    # Simulate a broker without chronik's progress field. The command then estimates progress from replica sizes.
    monkeypatch.setitem(VERSIONS, "DescribeLogDirs", (1, 1))
    wait_for(lambda: background_tasks() == [(target.id, "moving", "orders", "bytes")], 30)


def test_cluster_with_a_web_ui_reports_background_tasks_over_http(tmp_path):
    output = tmp_path / "output"
    with run_in_background(["cluster", "--http", "--nodes", "1"], output) as process:
        wait_for_text(output, "Press Ctrl-C")
        servers, url = re.findall(r"(?:bootstrap servers|web UI): (\S+)", output.read_text())
        assert len(run_json(servers, "cluster")["nodes"]) == 1
        assert run_json(servers, f"cluster describe --http {url}") == {"total": 0, "work": []}
        assert "returned HTTP 404" in run(servers, f"cluster describe --http {url}/elsewhere", code=1).errors
        assert "use https://" in run(servers, f"cluster describe --http {url} -X security.protocol=SSL", code=2).errors
        request_stop(process)
        assert process.wait(60) == 0


def test_a_cluster_runs_from_a_saved_snapshot(chronik_cluster, tmp_path):
    saved, output = tmp_path / "orders.chronik", tmp_path / "output"
    run(chronik_cluster, "produce orders", input=b"paid")
    chronik_cluster.snapshot().save(saved)
    with run_in_background(["cluster", "--open", str(saved), "--topic", "bills:2"], output):
        wait_for_text(output, "Press Ctrl-C")
        (servers,) = re.findall(r"bootstrap servers: (\S+)", output.read_text())
        assert run(servers, "consume orders").lines == ["paid"]
        assert len(run_json(servers, "topics describe bills")["partitions"]) == 2
    with Setup(parse(shared_parser(), ["run", "--open", str(saved), "--env", "A", "true"])).create_cluster() as opened:
        assert (len(opened.nodes), run(opened, "consume orders").lines) == (3, ["paid"])


@pytest.mark.parametrize("name", ["cluster", "cluster start", "run"])
@pytest.mark.parametrize(("port", "setting"), [("--port", "--set"), ("--ports", "--config")])
def test_start_and_run_take_the_same_options_in_both_spellings(name, port, setting):
    line = f"{name} {port} 5 --nodes 2 {setting} a=1 --topic t:2 --host ::1 --data-dir d --durability os --http 7"
    assert start_options(parse(shared_parser(), line.split()), "auto") == {
        "nodes": 2,
        "ports": [5, 6],
        "config": {"a": "1"},
        "topics": {"t": 2},
        "host": "::1",
        "data_dir": "d",
        "durability": "os",
        "http": 7,
        "schema_registry": False,
        "schemas": None,
    }


@pytest.mark.parametrize(
    ("words", "message"),
    [
        ("--open saved --nodes 2", "the snapshot defines both"),
        ("--host ::1 --port localhost:5", "give only one"),
        ("--explore --data-dir data", "a new cluster for each run"),
    ],
)
def test_contradictory_start_options_are_rejected(words, message):
    with pytest.raises(UsageError, match=message):
        Setup(parse(shared_parser(), ["run", *words.split(), "--", "true"])).create_cluster()
