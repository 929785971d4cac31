"""``chronik cluster rebalance`` spreads replicas and leaders over the running nodes."""

from __future__ import annotations

import pytest

import chronik
from chronik._cli import limits
from chronik.testing import Connection, wait_for
from tests.support.cli import command_arguments, run, run_in_background, run_json, wait_for_text
from tests.support.tiers import slow


@pytest.fixture
def cluster():
    """Three nodes with 24 replicas, and a fourth without any."""
    with chronik.Cluster(3) as cluster:
        cluster.create_topic("orders", partitions=8)
        for partition in range(8):
            cluster.produce("orders", b"record", partition=partition)
        cluster.add_node()
        yield cluster


def counts(target, name):
    return {node["node"]: node[name] for node in run_json(target, "cluster describe")["nodes"]}


def test_dry_run_prints_the_plan_that_fills_a_new_node(cluster):
    lines = run(cluster, "cluster rebalance --dry-run").lines
    assert lines[0] == "TOPIC PARTITION REPLICAS NEW-REPLICAS COPY-TO SIZE"
    assert lines[-1].startswith("6 replicas to move")
    assert counts(cluster, "replicas") == {1: 8, 2: 8, 3: 8, 4: 0}

    assert run(cluster, "cluster rebalance").lines[-1] == "the cluster is balanced"
    assert counts(cluster, "replicas") == {1: 6, 2: 6, 3: 6, 4: 6}
    wait_for(lambda: counts(cluster, "leaders") == {1: 2, 2: 2, 3: 2, 4: 2}, 30)
    assert len(cluster.records("orders")) == 8
    assert run_json(cluster, "cluster rebalance")["moves"] == []


def test_replicas_leave_a_dead_node(cluster):
    cluster.node(3).kill()
    survivor = cluster.node(1)
    wait_for(lambda: counts(survivor, "state")[3] == "down", 30)
    assert "node 3 is down" in run(survivor, "cluster rebalance").errors
    assert counts(survivor, "replicas") == {1: 8, 2: 8, 4: 8}


@pytest.mark.extended(reason="waits for a progress message")
def test_a_throttled_run_shows_progress_and_can_be_resumed(cluster, tmp_path):
    run(cluster, "configs set --cluster chronik.replication.throttled.all.topics=true")
    run(cluster, "configs set --broker 4 follower.replication.throttled.rate=0")
    arguments, output = command_arguments(cluster, "cluster rebalance"), tmp_path / "output"
    with run_in_background(arguments, output):
        wait_for_text(output, "moving 6 partitions")
    assert "6 reassignments in progress" in run(cluster, "cluster rebalance --dry-run", code=1).errors
    with run_in_background(arguments, output):
        wait_for_text(output, "waiting for 6 reassignments")
        run(cluster, "configs unset --broker 4 follower.replication.throttled.rate")
        wait_for_text(output, "the cluster is balanced")
    assert counts(cluster, "replicas") == {1: 6, 2: 6, 3: 6, 4: 6}


def test_unsatisfiable_plans_change_nothing(cluster):
    errors = run(cluster, "cluster rebalance --exclude 1,2", code=1).errors
    assert "orders/0 has replication factor 3, but the number of available nodes is 2" in errors
    assert "unknown node 9" in run(cluster, "cluster rebalance --exclude 9", code=2).errors
    assert counts(cluster, "replicas") == {1: 8, 2: 8, 3: 8, 4: 0}


def test_a_partition_without_a_leader_does_not_block_the_others(cluster):
    cluster.create_topic("single", partitions=4, replication_factor=1)
    (index,) = (index for index in range(4) if cluster.leader("single", index).id == 3)
    cluster.node(3).kill()
    survivor = cluster.node(1)
    wait_for(lambda: counts(survivor, "state")[3] == "down", 30)
    assert [row["partition"] for row in run_json(survivor, "cluster rebalance --dry-run")["stuck"]] == [index]
    errors = run(survivor, "cluster rebalance --exclude 3", code=1).errors
    assert f"balanced except for 1 partition: single/{index} has no leader (replicas 3)" in errors
    assert "--allow-empty" in errors
    assert counts(survivor, "replicas") == {1: 9, 2: 9, 3: 1, 4: 9}

    cluster.node(3).restart()
    wait_for(lambda: counts(survivor, "state")[3] != "down", 30)
    assert run(survivor, "cluster rebalance").lines[-1] == "the cluster is balanced"


@slow("waits for the timeout")
def test_a_move_to_a_dead_node_does_not_block_the_others(cluster):
    cluster.create_topic("single", replication_factor=1)
    target = 2 if cluster.leader("single").id == 3 else 3
    cluster.node(target).kill()
    survivor = cluster.node(1)
    move = {"name": "single", "partitions": [{"partition_index": 0, "replicas": [target]}]}
    with Connection(survivor.bootstrap_servers, timeout=30) as connection:
        connection.ask("AlterPartitionReassignments", 0, timeout_ms=30_000, topics=[move])
    wait_for(lambda: counts(survivor, "state")[target] == "down", 30)
    errors = run(survivor, "cluster rebalance --timeout 3", code=1).errors
    assert f"single/0 is moving to node {target}, which is down. Start or remove" in errors
    assert counts(survivor, "replicas")[target] == 1


def test_a_plan_that_would_fill_a_disk_is_rejected(tmp_path, monkeypatch):
    monkeypatch.setattr(limits, "REBALANCE_FREE_BYTES_MIN", 1 << 60)
    with chronik.Cluster(1, data_dir=tmp_path) as cluster:
        cluster.create_topic("orders", partitions=2)
        cluster.add_node()
        assert "free some space, or use --exclude 2" in run(cluster, "cluster rebalance", code=1).errors
        assert counts(cluster, "replicas") == {1: 2, 2: 0}
