"""``chronik cluster``: running one, and describing one with its troubles and its long work."""

from __future__ import annotations

import re

from chronik._cli import cluster as command
from chronik._cli.background_tasks import read_storage
from chronik.testing import Connection, wait_for
from tests.support.cli import command_arguments, data, run, running, wait_for_text


def test_watching_shows_a_node_go_down_and_its_partitions(chronik_cluster, topic, tmp_path):
    at, output = chronik_cluster, tmp_path / "output"
    state = data(at, "cluster")
    assert (state["controller"], state["voters"]) == (at.controller().id, [1, 2, 3])
    assert [(node["state"], node["rack"]) for node in state["nodes"]] == [("up", node.rack) for node in at.nodes]
    with running(command_arguments(at, "cluster --watch"), output):
        wait_for_text(output, "all in sync")
        at.node(1).kill()
        wait_for_text(output, "1  down")
        wait_for_text(output, "under-replicated")
    assert topic in [row["topic"] for row in data(at, "cluster describe")["partitions_in_trouble"]]


def test_a_cluster_without_a_majority_is_described_as_far_as_it_can_be(chronik_cluster):
    chronik_cluster.node(1).kill()
    chronik_cluster.node(2).kill()
    wait_for(lambda: "topics and partitions: unknown" in run(chronik_cluster, "cluster").lines, 30)


def test_a_replica_on_the_move_shows_how_far_it_is(chronik_cluster, monkeypatch):
    at = chronik_cluster
    at.create_topic("orders", replication_factor=1)
    run(at, "produce orders", input=b"record\n" * 1000)
    controller = at.controller()
    source, target = (node for node in at.nodes if node.id != controller.id)

    def move_to(node):
        with Connection(controller.bootstrap_servers) as connection:
            topics = [{"name": "orders", "partitions": [{"replicas": [node.id]}]}]
            connection.ask("AlterPartitionReassignments", 0, topics=topics)

    def background_tasks():
        return [(one["node"], one["kind"], one["topic"], one["unit"]) for one in data(controller, "cluster")["work"]]

    move_to(source)
    wait_for(lambda: data(at, "topics describe orders")["partitions"][0]["replicas"] == [source.id], 30)
    at.cut(source, target)
    move_to(target)
    wait_for(lambda: background_tasks() == [(target.id, "moving", "orders", "entries")], 30)
    assert any(line.startswith(f"{target.id} moving orders/0 [") for line in run(controller, "cluster").lines)
    # As at a broker that knows only Kafka's fields.
    monkeypatch.setattr(command, "read_storage", lambda *arguments: read_storage(*arguments)._replace(tasks=[]))
    wait_for(lambda: background_tasks() == [(target.id, "moving", "orders", "bytes")], 30)


def test_a_cluster_runs_with_a_live_page_that_tells_of_long_work(tmp_path):
    output = tmp_path / "output"
    with running(["cluster", "--http", "--nodes", "1"], output) as process:
        wait_for_text(output, "Press Ctrl-C")
        at, url = re.findall(r"(?:bootstrap servers|web UI): (\S+)", output.read_text())
        assert len(data(at, "cluster")["nodes"]) == 1
        assert data(at, f"cluster describe --http {url}") == {"total": 0, "work": []}
        assert "returned HTTP 404" in run(at, f"cluster describe --http {url}/elsewhere", code=1).errors
        assert "use https://" in run(at, f"cluster describe --http {url} -X security.protocol=SSL", code=2).errors
        process.terminate()
        assert process.wait(60) == 0


def test_a_cluster_runs_from_a_saved_snapshot(chronik_cluster, tmp_path):
    saved, output = tmp_path / "orders.chronik", tmp_path / "output"
    run(chronik_cluster, "produce orders", input=b"paid")
    chronik_cluster.snapshot().save(saved)
    with running(["cluster", "--open", str(saved)], output):
        wait_for_text(output, "Press Ctrl-C")
        (at,) = re.findall(r"bootstrap servers: (\S+)", output.read_text())
        assert run(at, "consume orders").lines == ["paid"]
