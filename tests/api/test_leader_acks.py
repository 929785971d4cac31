"""A test's next step applies to a write with `acks=1`, although its commit is still in flight."""

from __future__ import annotations

import pytest

from chronik.testing import Connection, encode_batch, fetch_at

# Delayed messages must not cause an election, which may lose the write.
STABLE_LEADERS = {"chronik.node.timeout.ms": 60_000, "chronik.raft.election.timeout.ms": 30_000}


@pytest.fixture
def cluster(chronik_cluster_factory):
    return chronik_cluster_factory(3, config=STABLE_LEADERS | {"auto.leader.rebalance.enable": False})


def write_with_late_commit(cluster, topic_config):
    """Creates the topic `orders`, and writes two records with the same key to it."""
    cluster.create_topic("orders", config=topic_config)
    leader = cluster.leader("orders")
    for follower in cluster.followers("orders"):
        cluster.delay(leader, follower, ms=100)
    with Connection(leader.bootstrap_servers) as connection:
        batch = encode_batch([b"old", b"new"], key=b"alice")
        assert connection.finish_produce(connection.start_produce("orders", batch, acks=1)).base_offset == 0


def test_retention_deletes_the_write(cluster):
    write_with_late_commit(cluster, {"retention.ms": 3_600_000})
    cluster.advance(7_200)
    assert cluster.records("orders") == []


def test_compaction_includes_the_write(cluster):
    write_with_late_commit(cluster, {"cleanup.policy": "compact"})
    cluster.compact("orders")
    assert [record.value for record in cluster.records("orders")] == [b"new"]


def test_a_snapshot_is_taken_after_the_commit(cluster):
    # With this consistency, a fetch returns what is committed and does not wait.
    write_with_late_commit(cluster, {"chronik.read.consistency": "local"})
    leader = cluster.leader("orders")
    cluster.snapshot()
    assert fetch_at(leader, "orders", wait_ms=0).high_watermark == 2
