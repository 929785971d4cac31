"""``chronik cluster rebalance`` spreads replicas and leaders over the nodes, and changes replication factors."""

import pytest

import chronik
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
    assert "nothing was changed; pass --yes" in run(cluster, "cluster rebalance", code=2).errors
    assert counts(cluster, "replicas") == {1: 8, 2: 8, 3: 8, 4: 0}

    assert run(cluster, "cluster rebalance --yes").lines[-1] == "the cluster is balanced"
    assert counts(cluster, "replicas") == {1: 6, 2: 6, 3: 6, 4: 6}
    wait_for(lambda: counts(cluster, "leaders") == {1: 2, 2: 2, 3: 2, 4: 2}, 30)
    assert len(cluster.records("orders")) == 8
    assert run_json(cluster, "cluster rebalance")["moves"] == []


def test_replicas_leave_a_dead_node(cluster):
    cluster.node(3).kill()
    survivor = cluster.node(1)
    wait_for(lambda: counts(survivor, "state")[3] == "down", 30)
    assert "node 3 is down" in run(survivor, "cluster rebalance --yes").errors
    assert counts(survivor, "replicas") == {1: 8, 2: 8, 3: 0, 4: 8}


@pytest.mark.extended(reason="waits for a progress message")
def test_a_throttled_run_shows_progress_and_can_be_resumed(cluster, tmp_path):
    run(cluster, "configs set --cluster chronik.replication.throttled.all.topics=true")
    run(cluster, "configs set --broker 4 follower.replication.throttled.rate=0")
    arguments, output = command_arguments(cluster, "cluster rebalance --yes"), tmp_path / "output"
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
    errors = run(survivor, "cluster rebalance --yes --exclude 3", code=1).errors
    assert f"balanced except for 1 partition: single/{index} has no leader (replicas 3)" in errors
    assert "chronik-server repair" in errors
    assert counts(survivor, "replicas") == {1: 9, 2: 9, 3: 1, 4: 9}

    cluster.node(3).restart()
    wait_for(lambda: counts(survivor, "state")[3] != "down", 30)
    assert run(survivor, "cluster rebalance --yes").lines[-1] == "the cluster is balanced"


def test_replicas_of_partitions_without_a_leader_count_towards_the_balance():
    with chronik.Cluster(4) as cluster:
        survivor = cluster.node(1)
        placement = enumerate([[1, 4], [1, 4], [2, 3], [3, 2]])
        topic = {"name": "pairs", "num_partitions": -1, "replication_factor": -1}
        topic["assignments"] = [{"partition_index": index, "broker_ids": nodes} for index, nodes in placement]
        with Connection(survivor.bootstrap_servers, timeout=30) as connection:
            connection.ask("CreateTopics", 4, topics=[topic], timeout_ms=30_000)
        cluster.node(4).kill()
        wait_for(lambda: counts(survivor, "state")[4] == "down", 30)
        wait_for(lambda: len(run_json(survivor, "cluster rebalance --dry-run")["stuck"]) == 2, 30)
        assert run_json(survivor, "cluster rebalance --dry-run")["moves"] == []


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
    errors = run(survivor, "cluster rebalance --yes --timeout 3", code=1).errors
    assert f"single/0 is moving to node {target}, which is down. Start or remove" in errors
    assert counts(survivor, "replicas")[target] == 1


def replicas_of(target, topic):
    return [row["replicas"] for row in run_json(target, "topics describe", topic)["partitions"]]


def test_a_topic_raised_from_two_to_three_replicas_survives_a_stopped_node(cluster):
    cluster.create_topic("pairs", partitions=4, replication_factor=2)
    cluster.produce("pairs", b"before", partition=0)
    before, others = replicas_of(cluster, "pairs"), replicas_of(cluster, "orders")
    line = "cluster rebalance --yes --topic pairs --replication-factor"
    assert run(cluster, line, 3, "--dry-run").lines[-1].startswith("4 replicas to move")
    assert replicas_of(cluster, "pairs") == before

    assert run(cluster, line, 3).lines[-1] == "the replication factor of pairs is 3"
    after = replicas_of(cluster, "pairs")
    assert [replicas[:2] for replicas in after] == before
    assert all(len(replicas) == 3 and 4 in replicas for replicas in after)
    assert replicas_of(cluster, "orders") == others

    cluster.node(before[0][0]).stop()
    for partition in range(4):
        cluster.produce("pairs", b"after", partition=partition)
    assert len(cluster.records("pairs")) == 5


def test_several_topics_get_one_factor_and_internal_topics_can_too():
    config = {"offsets.topic.replication.factor": 2, "offsets.topic.num.partitions": 1}
    with chronik.Cluster(3, config=config) as cluster:
        cluster.create_topic("orders", replication_factor=1)
        cluster.produce("orders", b"record")
        run(cluster, "groups reset billing --topic orders --to latest")
        line = "cluster rebalance --yes --topic orders --topic __consumer_offsets --replication-factor"
        for factor, copies in [(3, 3), (2, 0)]:
            assert sum(len(move["copy_to"]) for move in run_json(cluster, line, factor)["moves"]) == copies
            assert [len(replicas_of(cluster, topic)[0]) for topic in ("orders", "__consumer_offsets")] == [factor] * 2
        assert "below offsets.topic.replication.factor=2" in run(cluster, line, 1, code=1).errors
        assert cluster.committed("billing") == {("orders", 0): 1}


def test_an_impossible_replication_factor_is_rejected(chronik_cluster):
    chronik_cluster.create_topic("orders", replication_factor=3)
    run(chronik_cluster, "configs set --topic orders min.insync.replicas=2")
    for options, code, message in [
        ("--topic orders --replication-factor 4", 1, "4 exceeds the number of available nodes, which is 3"),
        ("--topic orders --replication-factor 1", 1, "1 of topic 'orders' would be below min.insync.replicas=2"),
        ("--topic order --replication-factor 3", 1, "did you mean 'orders'"),
        ("--topic orders", 2, "--topic requires --replication-factor"),
        ("--replication-factor 3", 2, "--replication-factor requires --topic"),
    ]:
        assert message in run(chronik_cluster, f"cluster rebalance {options}", code=code).errors
