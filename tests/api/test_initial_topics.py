"""`Cluster(topics=...)` creates topics when the cluster starts and after each reset."""

import pytest

import chronik
from chronik.testing import Connection
from tests.support.cli import run


def topic_layouts(cluster: chronik.Cluster) -> dict[str, tuple[int, int]]:
    """Returns the partition count and the replication factor of each topic."""
    with Connection(cluster.bootstrap_servers) as connection:
        topics = connection.metadata().topics
    return {topic.name: (len(topic.partitions), len(topic.partitions[0].replicas)) for topic in topics}


def test_topics_exist_after_the_start_and_are_empty_after_a_reset():
    state = {"replication_factor": 1, "config": {"cleanup.policy": "compact"}}
    with chronik.Cluster(2, topics={"orders": 3, "state": state}) as cluster:
        assert topic_layouts(cluster) == {"orders": (3, 2), "state": (1, 1)}
        run(cluster, "produce orders", input=b"hello\n")
        cluster.delete_topic("state")
        cluster.create_topic("other")
        cluster.reset()
        assert topic_layouts(cluster) == {"orders": (3, 2), "state": (1, 1)}
        assert run(cluster, "consume orders").lines == []
        assert "compact" in run(cluster, "configs --topic state").output.decode()


def test_a_topic_in_a_snapshot_is_left_unchanged(tmp_path):
    with chronik.Cluster(1, topics={"orders": 2}) as cluster:
        cluster.snapshot().save(tmp_path / "saved")
    with chronik.Cluster.open(tmp_path / "saved", topics=["orders", "bills"]) as cluster:
        assert topic_layouts(cluster) == {"orders": (2, 1), "bills": (1, 1)}


@pytest.mark.parametrize(
    ("topics", "message"),
    [
        ("orders", "must be a dict or a list"),
        ({"orders": 0}, r"topics\['orders'\]"),
        ({"orders": "3"}, r"topics\['orders'\]"),
        ([3], "a name in topics"),
        ({"orders": {"partition": 3}}, "did you mean 'partitions'"),
        ({"orders": {"cleanup.policy": "compact"}}, 'under the key "config"'),
    ],
)
def test_invalid_topics_are_rejected_by_the_constructor(topics, message):
    with pytest.raises(chronik.ChronikError, match=message):
        chronik.Cluster(1, topics=topics)


def test_a_topic_that_cannot_be_created_leaves_no_cluster_running():
    cluster = chronik.Cluster(1, topics=["no spaces"])
    with pytest.raises(chronik.ChronikError, match="no spaces"):
        cluster.start()
    assert not cluster.is_running
