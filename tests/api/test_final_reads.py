"""The final reads of a history recording time out on a node that makes no progress, but not on a slow node."""

import pytest

from chronik.errors import ClusterTimeoutError
from chronik.testing import _readers

STALL_TIMEOUT_SECONDS = 0.2


@pytest.fixture
def history(chronik_cluster, monkeypatch):
    with chronik_cluster.history() as history:
        history.wait_for_writes(1)
    monkeypatch.setattr(_readers, "STALL_TIMEOUT_SECONDS", STALL_TIMEOUT_SECONDS)
    return history


def test_time_spent_reading_one_node_does_not_count_against_the_next(chronik_cluster, history):
    with chronik_cluster.intercept(api="Fetch", delay=2 * STALL_TIMEOUT_SECONDS) as slow:
        history.finish()
    assert slow.count >= len(chronik_cluster.nodes)


def test_timeout_names_the_node_that_rejects_fetches(chronik_cluster, history):
    rejecting = chronik_cluster.intercept(api="Fetch", node=3, error="NOT_LEADER_OR_FOLLOWER")
    with rejecting, pytest.raises(ClusterTimeoutError, match="node 3 served history/0 only up to offset 0 "):
        history.finish()


def test_timeout_names_the_node_that_lacks_the_last_record(history):
    history._shared.observe_end_offset(0, history._shared.end_offset(0) + 1_000)
    with pytest.raises(ClusterTimeoutError, match="node 1 served history/0 only up to"):
        history.finish()


@pytest.mark.chronik(nodes=5)
def test_nodes_without_a_replica_are_skipped(chronik_cluster):
    with chronik_cluster.history(partitions=2) as history:
        history.wait_for_writes(10)
    history.check()
