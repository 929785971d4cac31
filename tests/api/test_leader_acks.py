"""A test's next step applies to a write with `acks=1`, although its commit is still in flight."""

import pytest

import chronik
from chronik.testing import Connection, encode_batch, fetch_at
from tests.support.tiers import slow

# Delayed messages must not cause an election, which may lose the write.
STABLE_LEADERS = {"chronik.node.timeout.ms": 60_000, "chronik.raft.election.timeout.ms": 30_000}


@pytest.fixture
def cluster(chronik_cluster_factory):
    return chronik_cluster_factory(3, config=STABLE_LEADERS | {"auto.leader.rebalance.enable": False})


def write_with_late_commit(cluster, topic_config, lag_ms=100):
    """Creates the topic `orders`, and writes two records with the same key to it."""
    cluster.create_topic("orders", config=topic_config)
    leader = cluster.leader("orders")
    for follower in cluster.followers("orders"):
        cluster.delay(leader, follower, ms=lag_ms)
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


@slow("each wait gives up after five seconds")
def test_a_wait_that_a_fault_defeats_raises(cluster):
    write_with_late_commit(cluster, {"retention.ms": 3_600_000}, lag_ms=600_000)
    with pytest.raises(chronik.FalsePassError, match=r"snapshot\(\) timed out .* acks=1.*\(in effect: delay of 600000"):
        cluster.snapshot()
    with pytest.raises(chronik.FalsePassError, match=r"advance\(\) timed out .* acks=1"):
        cluster.advance(7_200)
    cluster.recover()
    cluster.advance(7_200)
    assert cluster.records("orders") == []


@slow("the wait gives up after five seconds")
def test_advance_raises_if_a_fault_delays_retention(cluster):
    cluster.create_topic("orders", config={"retention.ms": 3_600_000})
    cluster.produce("orders", b"old")
    for follower in cluster.followers("orders"):
        cluster.delay(cluster.leader("orders"), follower, ms=600_000)
    with pytest.raises(chronik.FalsePassError, match=r"advance\(\) timed out waiting for retention and compaction"):
        cluster.advance(7_200)
