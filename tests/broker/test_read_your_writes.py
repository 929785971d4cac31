"""Every replica either returns an acknowledged write immediately or fails the read with a retriable error.

These tests cover the guarantees P2, P3 and P4 in docs/concepts/guarantees.md. The control tests near the end show that
the same checks fail when the read gate is disabled.
"""

import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

import pytest

import chronik
from chronik.errors import HistoryError
from chronik.testing import Connection, FetchPartition, FetchResult, History, fetch_at
from tests.support.replicas import RETRIABLE, CounterDeltas, Replicas, checked_history
from tests.support.tiers import slow

FAULT_ROUNDS = 6
# A fetch without a wait fails once the leader has been silent for 250 ms, which a pause of this process can cause.
PAUSE_SECONDS = 0.2
PAUSES_MAX = 5
ONCE_AND_REPEATEDLY = pytest.mark.parametrize(
    "rounds", [1, pytest.param(FAULT_ROUNDS, marks=slow("repeats the fault"))]
)


def produce_and_read_at_every_replica(replicas: Replicas, history: History, loops: int) -> int:
    """Produces a record, then sends Fetch and ListOffsets to each replica in turn; repeats this `loops` times.

    All calls are recorded in `history`. Returns the number of fetches that were repeated after a pause.
    """
    repeated = 0
    writer = replicas.recorded_connection(replicas.leader, history)
    readers = [replicas.recorded_connection(node, history) for node in replicas.nodes]
    for number in range(loops):
        written = writer.produce(replicas.topic, [b"value-%d" % number])
        assert written.error_code == 0
        for reader in readers:
            began = time.monotonic()
            error = reader.fetch(replicas.topic, written.base_offset).error_code
            if error in RETRIABLE and time.monotonic() - began > PAUSE_SECONDS:
                repeated += 1
                reader.fetch(replicas.topic, written.base_offset)
            assert reader.list_offsets(replicas.topic).error_code == 0
    return repeated


@pytest.mark.parametrize(
    "loops", [50, pytest.param(10_000, marks=pytest.mark.extended(reason="sends 70,000 requests in sequence"))]
)
def test_every_write_is_read_immediately_at_every_replica(chronik_cluster, replicas: Replicas, loops: int):
    deltas, history = CounterDeltas(chronik_cluster.nodes), History()
    repeated = produce_and_read_at_every_replica(replicas, history, loops)
    verdict = history.check()
    assert verdict.events == loops * (1 + 2 * len(replicas.nodes)) + repeated
    assert sum(deltas.of(node, "read_gate_timeouts") for node in replicas.nodes) == repeated <= PAUSES_MAX
    for node in replicas.nodes:
        assert deltas.of(node, "read_gate_rounds") >= loops
    for follower in replicas.followers:
        assert deltas.of(follower, "fetches_served_as_follower") == loops
    assert deltas.of(replicas.leader, "fetches_served_as_leader") == loops


@pytest.mark.parametrize("transport", ["inproc", "tcp"])
@slow("checks a history of thousands of requests")
def test_reads_are_linearizable_with_writes_from_many_connections(chronik_cluster_factory, transport):
    cluster = chronik_cluster_factory(3, transport=transport)
    cluster.create_topic("busy")
    with checked_history(cluster, "busy") as history:
        history.wait_for_reads(500, cluster.nodes)
        history.wait_for_writes(500)


@ONCE_AND_REPEATEDLY
def test_reads_are_linearizable_during_leadership_transfers(chronik_cluster, topic, rounds):
    with checked_history(chronik_cluster, topic) as history:
        for _ in range(rounds):
            for node in chronik_cluster.nodes:
                chronik_cluster.transfer_leader(topic, 0, node)
                history.wait_for_writes(20)
                history.wait_for_reads(20, chronik_cluster.nodes)


def test_reads_are_linearizable_while_a_follower_lags(chronik_cluster, topic):
    leader, follower = chronik_cluster.leader(topic), chronik_cluster.followers(topic)[0]
    with checked_history(chronik_cluster, topic) as history:
        chronik_cluster.delay(leader, follower, 30)
        history.wait_for_reads(20, [follower])
        history.wait_for_writes(200)
        chronik_cluster.delay(leader, follower, 0)
        history.wait_for_reads(50, chronik_cluster.nodes)


@pytest.mark.parametrize("direction", ["from-leader", "to-leader"])
@ONCE_AND_REPEATEDLY
def test_reads_are_linearizable_while_links_are_cut_one_way(chronik_cluster, topic, direction, rounds):
    with checked_history(chronik_cluster, topic) as history:
        for _ in range(rounds):
            leader = chronik_cluster.leader(topic)
            follower = next(node for node in chronik_cluster.followers(topic))
            pair = (leader, follower) if direction == "from-leader" else (follower, leader)
            chronik_cluster.cut(*pair, one_way=True)
            history.wait_for_writes(100)
            chronik_cluster.recover()
            history.wait_for_reads(10, chronik_cluster.nodes)


@slow("waits for lost messages to be sent again")
def test_reads_are_linearizable_while_messages_are_lost(chronik_cluster, topic):
    nodes = chronik_cluster.nodes
    with checked_history(chronik_cluster, topic) as history:
        for a, b in ((0, 1), (1, 2), (0, 2)):
            chronik_cluster.drop(nodes[a], nodes[b], 0.2)
        history.wait_for_writes(100, timeout=60)
        history.wait_for_reads(20, nodes, timeout=60)
        chronik_cluster.recover()
        history.wait_for_reads(50, nodes)


@ONCE_AND_REPEATEDLY
def test_reads_are_linearizable_while_the_leader_is_isolated(chronik_cluster, topic, rounds):
    with checked_history(chronik_cluster, topic) as history:
        for _ in range(rounds):
            leader = chronik_cluster.leader(topic)
            errors_before = history.refusals(leader)
            chronik_cluster.isolate(leader)
            chronik_cluster.wait_for(lambda old=leader: chronik_cluster.leader(topic) != old)
            history.wait_for_writes(50)
            chronik_cluster.wait_for(lambda old=leader, before=errors_before: history.refusals(old) > before, 15)
            chronik_cluster.recover()
            history.wait_for_reads(10, chronik_cluster.nodes)


@slow("records a history across three failovers")
def test_reads_are_linearizable_while_the_leader_is_frozen(chronik_cluster, topic):
    """The leader thaws with old reads in its queue and must not serve them from its stale state."""
    with checked_history(chronik_cluster, topic) as history:
        for _ in range(FAULT_ROUNDS // 2):
            leader = chronik_cluster.leader(topic)
            leader.freeze()
            others = [node for node in chronik_cluster.nodes if node != leader]
            history.wait_for_writes(50)
            history.wait_for_reads(10, others)
            leader.thaw()
            history.wait_for_reads(10, chronik_cluster.nodes)


@ONCE_AND_REPEATEDLY
def test_thawed_leader_returns_no_stale_data_for_queued_fetches(chronik_cluster, topic, rounds):
    """The fetches are sent while the old leader is frozen, after a new leader has acknowledged another record."""
    for _ in range(rounds):
        old = chronik_cluster.leader(topic)
        assert stale_responses_after_freeze(chronik_cluster, topic, old) == []


def stale_responses_after_freeze(cluster: chronik.Cluster, topic: str, old: chronik.Node) -> list[FetchResult]:
    connections = [Connection(old.bootstrap_servers, timeout=15) for _ in range(20)]
    try:
        for connection in connections:
            connection.api_versions()
        old.freeze()
        cluster.wait_for(lambda: cluster.leader(topic) != old)
        with Connection(cluster.leader(topic).bootstrap_servers) as writer:
            written = writer.produce(topic, [b"while it slept"])
        assert written.error_code == 0
        sent = [send_fetch(connection, topic, written.base_offset, wait_ms=0) for connection in connections]
        old.thaw()
        responses = [receive_fetch(*pair) for pair in zip(connections, sent, strict=True)]
    finally:
        for connection in connections:
            connection.close()
    cluster.wait_for(lambda: fetch_at(old, topic, written.base_offset).values == [b"while it slept"], 10)
    return [
        response
        for response in responses
        if response.error_code not in RETRIABLE and response.values != [b"while it slept"]
    ]


@slow("waits 5 s for the read gate to time out")
def test_isolated_deposed_leader_returns_a_retriable_error(chronik_cluster, topic, replicas: Replicas):
    old = replicas.leader
    assert replicas.at(old).produce(topic, [b"before"]).error_code == 0
    chronik_cluster.isolate(old)
    chronik_cluster.wait_for(lambda: chronik_cluster.leader(topic) != old)
    new = chronik_cluster.leader(topic)
    written = replicas.at(new).produce(topic, [b"after"])
    assert written.error_code == 0

    for offset in (written.base_offset, 0):
        response = replicas.at(old).fetch(topic, offset, max_wait_ms=250)
        assert response.error_code in RETRIABLE
        assert (response.high_watermark, response.last_stable_offset, response.log_start_offset) == (-1, -1, -1)
        assert response.records == []
    assert replicas.at(old).list_offsets(topic).error_code in RETRIABLE
    assert replicas.at(new).fetch(topic, written.base_offset).values == [b"after"]

    chronik_cluster.recover()
    chronik_cluster.wait_for(lambda: replicas.at(old).fetch(topic, written.base_offset).values == [b"after"])


def test_isolated_follower_returns_an_error_instead_of_an_empty_response(chronik_cluster, topic, replicas: Replicas):
    """The isolated follower cannot pass the read gate, so it must return a retriable error."""
    leader, follower = replicas.leader, replicas.followers[0]
    assert replicas.at(leader).produce(topic, [b"one"]).error_code == 0
    assert replicas.at(follower).fetch(topic).values == [b"one"]
    chronik_cluster.isolate(follower)
    written = replicas.at(leader).produce(topic, [b"two"])
    assert written.error_code == 0
    response = replicas.at(follower).fetch(topic, written.base_offset, max_wait_ms=250)
    assert response.error_code in RETRIABLE
    chronik_cluster.recover()
    chronik_cluster.wait_for(lambda: replicas.at(follower).fetch(topic, 1).values == [b"two"])


def test_a_parked_fetch_at_a_follower_is_woken_by_the_write(chronik_cluster, topic, replicas: Replicas):
    follower = replicas.followers[0]
    deltas = CounterDeltas([follower])
    with ThreadPoolExecutor(1) as pool:
        parked = pool.submit(fetch_at, follower, topic, 0, wait_ms=20_000, timeout=25)
        chronik_cluster.wait_for(lambda: deltas.of(follower, "read_gate_rounds") > 0)
        assert replicas.at(replicas.leader).produce(topic, [b"wake"]).error_code == 0
        assert parked.result(timeout=5).values == [b"wake"]


def test_empty_fetch_at_the_log_end_returns_the_current_high_watermark(chronik_cluster, topic, replicas: Replicas):
    assert replicas.at(replicas.leader).produce(topic, [b"a", b"b"]).error_code == 0
    for node in replicas.nodes:
        response = replicas.at(node).fetch(topic, 2, max_wait_ms=0)
        assert (response.error_code, response.values, response.high_watermark) == (0, [], 2)
        assert not response.data_was_null
        assert replicas.at(node).fetch(topic, 3).error_code == 1


def test_a_thousand_fetches_at_the_log_end_share_read_index_rounds(chronik_cluster_factory):
    """The fetches arrive together however slow this process is, because the frozen node reads none until it thaws.

    The first fetch starts a round and all others share the next one. A third round may already be in flight.
    """
    # With the default timeouts, a long freeze would start an election, and a pause would fail the fetches.
    timeouts = ["raft.election.timeout", "node.timeout", "fetch.follower.max.wait"]
    config = {f"chronik.{name}.ms": 30_000 for name in timeouts}
    # A round is repeated if its response takes two heartbeat intervals, as it can on a busy machine.
    config["chronik.raft.heartbeat.interval.ms"] = 1_000
    cluster, topic = chronik_cluster_factory(3, config=config), "shared"
    cluster.create_topic(topic)
    cluster.produce(topic, b"first")
    follower = cluster.followers(topic)[0]
    cluster.wait_for(lambda: fetch_at(follower, topic).values == [b"first"], 60)
    with ExitStack() as stack:
        connections = [
            stack.enter_context(Connection(follower.bootstrap_servers, timeout=60, source_host=f"127.0.1.{host}"))
            for host in [1, 2, 3, 4] * 250
        ]
        for connection in connections:
            connection.api_versions()
        deltas = CounterDeltas([follower])
        follower.freeze()
        sent = [send_fetch(connection, topic, 1, wait_ms=120_000) for connection in connections]
        assert deltas.of(follower, "read_gate_waits") == 0
        follower.thaw()
        cluster.wait_for(lambda: deltas.of(follower, "fetches_parked") == len(connections), 60)
        cluster.produce(topic, b"second")
        for connection, correlation in zip(connections, sent, strict=True):
            assert receive_fetch(connection, correlation).values == [b"second"]
        assert deltas.of(follower, "fetches_served_as_follower") == len(connections)
        assert 1 <= deltas.of(follower, "read_gate_rounds") <= 3


def send_fetch(connection: Connection, topic: str, offset: int, *, wait_ms: int = 20_000) -> int:
    requested = {"topic": topic, "partitions": [{"fetch_offset": offset, "partition_max_bytes": 1 << 20}]}
    return connection.start("Fetch", 11, topics=[requested], max_wait_ms=wait_ms, min_bytes=1)


def receive_fetch(connection: Connection, correlation: int) -> FetchResult:
    from chronik.testing.responses import to_fetch_results

    return to_fetch_results(connection.finish("Fetch", 11, correlation))[0]


# Control tests: the checks above must fail when the feature is disabled.


@pytest.mark.filterwarnings("ignore::chronik.ChronikWarning")
def test_control_without_read_gate_the_checker_finds_stale_reads(chronik_cluster_factory):
    cluster = chronik_cluster_factory(3, config={"chronik.test.gate": "off"})
    cluster.create_topic("control")
    with Replicas(cluster, "control") as replicas:
        deltas, history = CounterDeltas(cluster.nodes), History()
        # The write never reaches this follower, so its reads are stale however long the client takes to send them.
        cluster.cut(replicas.leader, replicas.followers[0], one_way=True)
        produce_and_read_at_every_replica(replicas, history, 1)
        with pytest.raises(HistoryError, match="stale-read"):
            history.check()
        assert all(deltas.of(node, "read_gate_rounds") == 0 for node in cluster.nodes)


@pytest.mark.filterwarnings("ignore::chronik.ChronikWarning")
def test_control_without_read_gate_a_deposed_leader_returns_a_stale_empty_response(chronik_cluster_factory):
    cluster = chronik_cluster_factory(3, config={"chronik.test.gate": "off"})
    cluster.create_topic("control")
    with Replicas(cluster, "control") as replicas:
        old = replicas.leader
        cluster.isolate(old)
        cluster.wait_for(lambda: cluster.leader("control") != old)
        assert replicas.at(cluster.leader("control")).produce("control", [b"after"]).error_code == 0
        response = replicas.at(old).fetch("control", 0)
        assert (response.error_code, response.values) == (0, [])


@pytest.mark.filterwarnings("ignore::chronik.ChronikWarning")
def test_control_without_read_gate_a_thawed_leader_returns_stale_data(chronik_cluster_factory):
    cluster = chronik_cluster_factory(3, config={"chronik.test.gate": "off"})
    cluster.create_topic("control")
    assert stale_responses_after_freeze(cluster, "control", cluster.leader("control")) != []


@pytest.mark.parametrize("consistency", ["local", "tail"])
def test_weaker_read_consistency_modes_skip_the_read_gate_where_allowed(chronik_cluster, chronik_topic, consistency):
    chronik_cluster.create_topic(chronik_topic, config={"chronik.read.consistency": consistency})
    with Replicas(chronik_cluster, chronik_topic) as replicas:
        assert replicas.at(replicas.leader).produce(chronik_topic, [b"a"]).error_code == 0
        follower = replicas.followers[0]
        chronik_cluster.wait_for(lambda: replicas.at(follower).fetch(chronik_topic).values == [b"a"])
        deltas = CounterDeltas([follower])
        assert replicas.at(follower).fetch(chronik_topic, 0).values == [b"a"]
        assert deltas.of(follower, "read_gate_rounds") == 0
        assert replicas.at(follower).fetch(chronik_topic, 1, max_wait_ms=0).values == []
        assert (deltas.of(follower, "read_gate_rounds") > 0) == (consistency == "tail")


def test_control_followers_reject_fetches_when_follower_reads_are_disabled(chronik_cluster_factory, monkeypatch):
    monkeypatch.setenv("CHRONIK_FETCH_FROM_FOLLOWERS", "false")
    cluster = chronik_cluster_factory(3)
    cluster.create_topic("refused")
    with Replicas(cluster, "refused") as replicas:
        assert replicas.at(replicas.leader).produce("refused", [b"a"]).error_code == 0
        assert replicas.at(replicas.leader).fetch("refused", rack="rack-2").values == [b"a"]
        for follower in replicas.followers:
            deltas = CounterDeltas([follower])
            assert replicas.at(follower).fetch("refused").error_code == 6
            assert deltas.of(follower, "fetches_served_as_follower") == 0


def test_read_gate_times_out_after_the_configured_maximum_wait(chronik_cluster_factory):
    cluster = chronik_cluster_factory(3, config={"chronik.fetch.follower.max.wait.ms": 300})
    cluster.create_topic("capped")
    with Replicas(cluster, "capped") as replicas:
        follower = replicas.followers[0]
        cluster.isolate(follower)
        deltas = CounterDeltas([follower])
        assert replicas.at(follower).fetch("capped", max_wait_ms=60_000).error_code in RETRIABLE
        assert deltas.of(follower, "read_gate_timeouts") > 0


def test_a_backlog_at_a_distant_follower_hides_no_other_partition_from_a_test():
    with chronik.Cluster(3, topics={"orders": 2}) as cluster:
        leader, follower = cluster.leader("orders"), cluster.followers("orders")[0]
        for _ in range(4):
            cluster.produce("orders", b"x" * 600_000, partition=0)
        cluster.delay(leader, follower, ms=20)
        with Connection(follower.pinned_bootstrap_servers) as connection:
            for offset in range(4):
                if offset == 3:
                    cluster.produce("orders", "live", partition=1)
                wanted = [FetchPartition("orders", 1), FetchPartition("orders", 0, offset)]
                live, backlog = connection.fetch_many(wanted, max_wait_ms=500)
                assert (live.values, len(backlog.values)) == ([b"live"] * (offset == 3), 1)
        assert len(cluster.records("orders", node=follower)) == 5
