"""``chronik cluster elect`` holds preferred and unclean leader elections."""

import chronik
from chronik._cli import terminal
from chronik.testing import wait_for
from tests.support.cli import run, run_json
from tests.support.registry import Registry, record


def describe(target, topic):
    return run_json(target, "topics describe", topic)["partitions"][0]


def wait_until_down(cluster, *dead):
    """Waits until no running node considers the given nodes alive, and the others have a controller."""

    def has_noticed(node):
        state = run_json(node, "cluster describe")
        up = {row["node"] for row in state["nodes"] if row["state"] != "down"}
        return up.isdisjoint(dead) and state["controller"] in up

    wait_for(lambda: all(has_noticed(node) for node in cluster.nodes if node.is_running), 60)


def test_preferred_election_moves_the_leader_back(chronik_cluster, topic):
    preferred, other, _ = describe(chronik_cluster, topic)["replicas"]
    chronik_cluster.transfer_leader(topic, 0, other)
    wait_for(lambda: all(describe(node, topic)["leader"] == other for node in chronik_cluster.nodes), 60)
    assert run(chronik_cluster, "cluster elect -p 0 --topic", topic).lines == [f"{topic}/0: elected"]
    assert chronik_cluster.leader(topic).id == preferred


def test_unclean_election_is_rejected_with_the_reason(chronik_cluster, topic, monkeypatch):
    result = run(chronik_cluster, "cluster elect --unclean --yes --topic", topic, code=1)
    assert "A majority of its voters is alive" in result.lines[0]
    assert "has a live majority" in run(chronik_cluster, "cluster elect --unclean --yes", code=1).errors
    assert "requires --topic" in run(chronik_cluster, "cluster elect --unclean --partition 0", code=2).errors
    assert "does not exist" in run(chronik_cluster, "cluster elect --unclean --topic absent", code=1).errors
    assert "has no partition 9" in run(chronik_cluster, "cluster elect -p 9 --topic", topic, code=1).errors
    monkeypatch.setattr(terminal, "is_interactive", lambda: True)
    monkeypatch.setattr(terminal, "confirm", lambda _: False)
    assert "no election was held" in run(chronik_cluster, "cluster elect --unclean", code=1).errors


def test_unclean_election_without_a_terminal_needs_yes(chronik_cluster, topic):
    line = f"cluster elect --unclean --allow-empty --topic {topic}"
    assert "nothing was changed; pass --yes" in run(chronik_cluster, line, code=2).errors
    assert "--yes" not in run(chronik_cluster, line, "--yes", code=1).errors


def test_unclean_election_rebuilds_topics_and_committed_offsets(tmp_path):
    config = {"offsets.topic.replication.factor": 2, "offsets.topic.num.partitions": 1}
    with chronik.Cluster(3, config=config, data_dir=tmp_path) as cluster:
        cluster.create_topic("orders", partitions=3, replication_factor=2)
        for partition in range(3):
            cluster.produce("orders", "a", partition=partition)
        run(cluster, "groups reset billing --topic orders --to latest")
        dead = cluster.leader("__consumer_offsets")
        dead.kill()
        wait_until_down(cluster, dead.id)

        rows = run_json(cluster, "cluster elect --unclean --yes")
        assert {row["topic"] for row in rows} == {"__consumer_offsets", "orders"}
        assert all(row["elected"] and "with acks=all is lost" in row["message"] for row in rows)
        assert "unclean leader election: Rebuilt from" in str(cluster.logs())
        assert len(cluster.records("orders")) == 3
        assert cluster.committed("billing") == {("orders", partition): 1 for partition in range(3)}
        wait_for(lambda: not run_json(cluster, "cluster describe")["partitions_in_trouble"], 60)

        dead.restart()
        wait_for(lambda: len(list(tmp_path.rglob("diverged"))) == len(rows), 60)


def test_node_without_a_replica_forgets_the_schemas_that_an_election_lost():
    with chronik.Cluster(6, schema_registry=True) as cluster:
        Registry.of(cluster).register("kept", record())
        leader = cluster.leader("__schemas")
        replicas = describe(cluster, "__schemas")["replicas"]
        follower, survivor = (cluster.node(node) for node in replicas if node != leader.id)
        assert Registry.of(survivor).get("/subjects") == ["kept"]
        survivor.stop()
        Registry.of(leader).register("lost", record(name="Lost"))
        others = [Registry.of(node) for node in cluster.nodes if node.id not in replicas]
        assert all(other.get("/subjects") == ["kept", "lost"] for other in others)
        for node in (leader, follower):
            node.kill()
        survivor.restart()
        wait_until_down(cluster, leader.id, follower.id)

        assert "may be lost" in run(cluster, "cluster elect --unclean --yes").lines[0]
        Registry.of(survivor).register("new", record(name="New"))
        wait_for(lambda: all(other.get("/subjects") == ["kept", "new"] for other in others), 60)
