"""`intercept` with real clients: requests are counted, delayed or rejected, and a rejected request has no effect."""

import asyncio
import time

import pytest
from kafka import KafkaConsumer, KafkaProducer

import chronik
from tests.support.readers import read_all_values


def create_producer(cluster: chronik.Cluster, **options: object) -> KafkaProducer:
    return KafkaProducer(bootstrap_servers=cluster.bootstrap_servers, **options)


def test_rejected_produce_is_retried_and_stored_once(chronik_cluster: chronik.Cluster, chronik_topic: str) -> None:
    """The client's retries prove that it received the retriable error."""
    appended = chronik_cluster.stats()["batches_appended"]
    with chronik_cluster.intercept(
        api="Produce", topic=chronik_topic, error="NOT_LEADER_OR_FOLLOWER", times=2
    ) as rejected:
        with_retries = create_producer(chronik_cluster, retries=10)
        with_retries.send(chronik_topic, b"v", partition=0).get(timeout=20)
        with_retries.close()
        assert rejected.count == 2
        assert not rejected.is_active
    assert read_all_values(chronik_cluster.bootstrap_servers, chronik_topic) == [b"v"]
    assert chronik_cluster.stats()["batches_appended"] == appended + 1


def test_produce_rejected_with_a_fatal_error_is_not_stored(
    chronik_cluster: chronik.Cluster, chronik_topic: str
) -> None:
    without_retries = create_producer(chronik_cluster, retries=0, enable_idempotence=False)
    with (
        chronik_cluster.intercept(api="produce", topic=chronik_topic, error=10) as rejected,
        pytest.raises(Exception, match=r"(?i)message.*(size|large)"),
    ):
        without_retries.send(chronik_topic, b"refused", partition=0).get(timeout=10)
    assert rejected.count == 1
    without_retries.send(chronik_topic, b"served", partition=0).get(timeout=10)
    without_retries.close()
    assert read_all_values(chronik_cluster.bootstrap_servers, chronik_topic) == [b"served"]


def test_delay_applies_only_to_the_selected_node(chronik_cluster: chronik.Cluster, chronik_topic: str) -> None:
    chronik_cluster.create_topic(chronik_topic, partitions=1, replication_factor=3)
    leader = chronik_cluster.leader(chronik_topic)
    follower = chronik_cluster.followers(chronik_topic)[0]
    sender = create_producer(chronik_cluster)
    sender.send(chronik_topic, b"first", partition=0).get(timeout=10)
    with (
        chronik_cluster.intercept(api="Produce", node=follower, delay=600) as at_follower,
        chronik_cluster.intercept(api="Produce", node=leader, delay=0.25, times=1) as delayed,
    ):
        began = time.monotonic()
        future = sender.send(chronik_topic, b"second", partition=0)
        delayed.wait(timeout=10)
        assert future.get(timeout=10).offset == 1
        # Measured at the client, the response takes at least as long as the delay.
        assert time.monotonic() - began >= 0.25
        assert (delayed.count, at_follower.count) == (1, 0)
    sender.close()


def test_consumer_recovers_from_rejected_joins_and_fetches(
    chronik_cluster: chronik.Cluster, chronik_topic: str
) -> None:
    sender = create_producer(chronik_cluster)
    sender.send(chronik_topic, b"v", partition=0).get(timeout=10)
    sender.close()
    with (
        chronik_cluster.intercept(api="JoinGroup", error="COORDINATOR_LOAD_IN_PROGRESS", times=2) as joins,
        chronik_cluster.intercept(api="Fetch", topic=chronik_topic, error="NOT_LEADER_OR_FOLLOWER", times=2) as fetches,
        chronik_cluster.intercept(api="OffsetCommit", topic=chronik_topic) as commits,
    ):
        consumer = KafkaConsumer(
            chronik_topic,
            bootstrap_servers=chronik_cluster.bootstrap_servers,
            group_id=f"of-{chronik_topic}",
            auto_offset_reset="earliest",
            enable_auto_commit=False,
        )
        seen: list[bytes] = []
        deadline = time.monotonic() + 30
        while not seen and time.monotonic() < deadline:
            seen.extend(record.value for records in consumer.poll(timeout_ms=1000).values() for record in records)
        assert seen == [b"v"]
        consumer.commit()
        consumer.close()
        assert (joins.count, fetches.count, commits.count) == (2, 2, 1)


def test_interception_survives_a_node_restart_and_ends_on_reset() -> None:
    with chronik.Cluster(1) as cluster:
        counted = cluster.intercept(api="Metadata")
        cluster.node(1).kill()
        cluster.node(1).restart()
        create_producer(cluster).close()
        counted.wait(timeout=10)
        cluster.reset()
        assert not counted.is_active
        assert "over" in repr(counted)


@pytest.mark.parametrize(
    ("options", "message"),
    [
        ({"api": "Prodce"}, 'did you mean "Produce"'),
        ({"api": 9999}, 'api="9999" is unknown'),
        ({"api": "Produce", "error": "NOT_LEADER"}, 'error="NOT_LEADER" is unknown'),
        ({"api": "Produce", "error": 0}, "not 0"),
        ({"api": "Heartbeat", "topic": "t"}, "Heartbeat requests name no topic"),
        ({"api": "Produce", "times": 0}, "times=0"),
        ({"api": "Produce", "delay": 601}, "delay=601"),
        ({"api": "Produce", "node": 99}, "node=99"),
        ({"api": ""}, "api=''"),
    ],
)
def test_interception_that_is_invalid_or_can_never_match_is_rejected(
    chronik_cluster: chronik.Cluster, options: dict[str, object], message: str
) -> None:
    with pytest.raises(chronik.InvalidValueError) as raised:
        chronik_cluster.intercept(**options)  # type: ignore[arg-type]
    assert message in str(raised.value)


def test_async_cluster_intercepts_requests() -> None:
    async def main() -> None:
        async with chronik.AsyncCluster(1) as cluster:
            async with await cluster.intercept(api="ApiVersions") as counted:
                sender = await asyncio.to_thread(KafkaProducer, bootstrap_servers=cluster.bootstrap_servers)
                await counted.wait(timeout=10)
                await asyncio.to_thread(sender.close)
            assert not counted.is_active

    asyncio.run(main())
