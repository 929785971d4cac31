"""`snapshot`, `restore` and `reset`, which capture and replace the state of a whole cluster."""

from collections.abc import Callable
from pathlib import Path

import pytest
from kafka import KafkaAdminClient, KafkaProducer

import chronik
from chronik.testing import Connection
from tests.support.readers import read_all_values


@pytest.fixture
def cluster(chronik_cluster_factory: Callable[..., chronik.Cluster]) -> chronik.Cluster:
    """A dedicated cluster, because these tests replace its state."""
    return chronik_cluster_factory(3)


def send(cluster: chronik.Cluster, value: bytes) -> None:
    producer = KafkaProducer(bootstrap_servers=cluster.bootstrap_servers)
    producer.send("t", value, partition=0).get(timeout=10)
    producer.close()


def values(cluster: chronik.Cluster, node: chronik.Node) -> list[bytes]:
    return read_all_values(node.pinned_bootstrap_servers, "t")


def topics(cluster: chronik.Cluster) -> list[str]:
    admin = KafkaAdminClient(bootstrap_servers=cluster.bootstrap_servers)
    names = sorted(admin.list_topics())
    admin.close()
    return names


def test_restore_discards_changes_made_after_the_snapshot(cluster: chronik.Cluster) -> None:
    cluster.create_topic("t", partitions=1, replication_factor=3)
    send(cluster, b"before")
    snapshot = cluster.snapshot()
    send(cluster, b"after")
    cluster.create_topic("later", partitions=1, replication_factor=3)
    for _ in range(2):
        cluster.restore(snapshot)
        assert topics(cluster) == ["t"]
        for node in cluster.nodes:
            assert values(cluster, node) == [b"before"]
        send(cluster, b"other")
        assert values(cluster, cluster.followers("t")[0]) == [b"before", b"other"]


def test_restore_stops_the_nodes_that_were_down_in_the_snapshot(cluster: chronik.Cluster) -> None:
    cluster.create_topic("t", partitions=1, replication_factor=3)
    cluster.node(3).kill()
    snapshot = cluster.snapshot()
    cluster.node(3).restart()
    cluster.restore(snapshot)
    assert [node.is_running for node in cluster.nodes] == [True, True, False]
    send(cluster, b"v")
    cluster.node(3).restart()
    assert values(cluster, cluster.node(3)) == [b"v"]


def test_reset_removes_all_topics_and_records(cluster: chronik.Cluster) -> None:
    cluster.create_topic("t", partitions=1, replication_factor=3)
    send(cluster, b"v")
    cluster.reset()
    assert topics(cluster) == []
    cluster.create_topic("t", partitions=1, replication_factor=3)
    send(cluster, b"w")
    assert values(cluster, cluster.node(1)) == [b"w"]


def test_snapshot_and_reset_raise_for_a_cluster_with_a_data_directory(tmp_path: Path) -> None:
    with chronik.Cluster(1, data_dir=tmp_path) as cluster:
        with pytest.raises(chronik.ClusterStateError, match="data_dir=None"):
            cluster.snapshot()
        with pytest.raises(chronik.ClusterStateError, match="data_dir=None"):
            cluster.reset()


def test_restore_rejects_an_argument_that_is_not_a_snapshot(cluster: chronik.Cluster) -> None:
    with pytest.raises(chronik.InvalidTypeError, match="snapshot="):
        cluster.restore("yesterday")  # type: ignore[arg-type]


def test_restore_discards_the_messages_on_delayed_links(cluster: chronik.Cluster) -> None:
    cluster.create_topic("t")
    cluster.produce("t", b"one")
    snapshot = cluster.snapshot()
    leader = cluster.leader("t")
    follower, third = cluster.followers("t")
    cluster.delay(leader, follower, 600_000)
    with Connection(leader.bootstrap_servers) as connection:
        assert connection.produce("t", [b"discarded"]).error_code == 0
    # A link delivers in order, so a delayed message that survived the restore would block the link for ten minutes.
    cluster.delay(leader, follower, 0)
    cluster.restore(snapshot)
    third.crash()
    assert values(cluster, follower) == [b"one"]
