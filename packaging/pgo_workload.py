"""The workload that `build-pgo-wheel` runs on an instrumented wheel, for profile-guided optimization (PGO).

The compiler optimizes code that this workload does not run for size. It must therefore cover every path on which an
application can spend much time. An embedded cluster with TCP peers and a data directory runs the code of a server.
"""

import json
import tempfile
from collections.abc import Iterator
from contextlib import closing
from functools import partial
from typing import Any

from confluent_kafka import Consumer, KafkaError, KafkaException, Producer, ShareConsumer

import chronik
from chronik.testing import Connection

TIMEOUT_SECONDS = 120
POLL_SECONDS = 0.05
USER = "alice"
CODECS = ("gzip", "snappy", "lz4", "zstd")
SCHEMAS = {
    "avro": '{"type": "record", "name": "Order", "fields": [{"name": "id", "type": "int"}]}',
    "protobuf": 'syntax = "proto3"; message Order { int32 id = 1; }',
    "json": '{"type": "object", "properties": {"id": {"type": "integer"}}}',
}

Settings = dict[str, Any]


def _records(count: int, size: int) -> Iterator[tuple[bytes, bytes]]:
    """Yields keys that repeat, as compaction needs, and compressible values of about `size` bytes."""
    for number in range(count):
        order = json.dumps({"id": number, "price": number * 7919 % 10_007}).encode()
        yield b"%d" % (number % 1_000), order * (size // len(order))


def _raise_on_error(error: KafkaError | None, _: object) -> None:
    if error is not None:
        raise KafkaException(error)


def _producer(settings: Settings) -> Producer:
    return Producer({"enable.idempotence": True, "batch.size": 16_384, "on_delivery": _raise_on_error} | settings)


def _flush(producer: Producer) -> None:
    if undelivered := producer.flush(TIMEOUT_SECONDS):
        raise TimeoutError(f"{undelivered} records were not delivered within {TIMEOUT_SECONDS} s")


def _produce(settings: Settings, topic: str, count: int, size: int) -> None:
    producer = _producer(settings)
    for key, value in _records(count, size):
        producer.produce(topic, value, key)
    _flush(producer)


def _polls(topic: str) -> Iterator[float]:
    """Yields the timeout of each poll, and raises an error if the caller has not finished in time."""
    yield from [POLL_SECONDS] * int(TIMEOUT_SECONDS / POLL_SECONDS)
    raise TimeoutError(f"the records of {topic} did not arrive within {TIMEOUT_SECONDS} s")


def _consume(settings: Settings, topic: str, count: int) -> None:
    with closing(Consumer({"group.id": topic, "auto.offset.reset": "earliest"} | settings)) as consumer:
        consumer.subscribe([topic])
        polls = _polls(topic)
        while count > 0:
            if messages := consumer.consume(min(count, 100), next(polls)):
                count -= len(messages)
                consumer.commit(asynchronous=False)


def _stream(cluster: chronik.Cluster, settings: Settings) -> None:
    """Writes and reads many batches. Half of the consumers use KIP-848 and read from followers."""
    for partitions, size, count in ((6, 100, 40_000), (6, 1_024, 20_000), (100, 1_024, 20_000), (1, 100_000, 200)):
        topic = f"stream-{partitions}-{size}"
        cluster.create_topic(topic, partitions)
        _produce(settings, topic, count, size)
        _consume(settings, topic, count)
        _consume(
            settings | {"group.id": f"new-{topic}", "group.protocol": "consumer", "client.rack": "rack-2"}, topic, count
        )
    cluster.create_topic("compressed", config={"cleanup.policy": "compact"})
    for codec in CODECS:
        _produce(settings | {"compression.type": codec}, "compressed", 5_000, 200)
    cluster.compact("compressed")


def _send_single_records(cluster: chronik.Cluster, settings: Settings) -> None:
    """Writes one record at a time to a consumer that waits for it."""
    cluster.create_topic("single")
    producer = _producer(settings | {"linger.ms": 0})
    with closing(Consumer(settings | {"group.id": "single", "auto.offset.reset": "earliest"})) as consumer:
        consumer.subscribe(["single"])
        for key, value in _records(1_000, 100):
            producer.produce("single", value, key)
            _flush(producer)
            if consumer.poll(TIMEOUT_SECONDS) is None:
                raise TimeoutError(f"a record did not arrive within {TIMEOUT_SECONDS} s")


def _run_transactions(cluster: chronik.Cluster, settings: Settings) -> None:
    cluster.create_topic("transactions", 3)
    producer = _producer(settings | {"transactional.id": "billing", "linger.ms": 0})
    producer.init_transactions(TIMEOUT_SECONDS)
    producer.list_topics("transactions", TIMEOUT_SECONDS)
    for number, (key, value) in enumerate(_records(300, 100)):
        producer.begin_transaction()
        producer.produce("transactions", value, key)
        _flush(producer)
        (producer.commit_transaction if number % 10 else producer.abort_transaction)(TIMEOUT_SECONDS)
    _consume(settings, "transactions", 270)


def _try_group(cluster: chronik.Cluster, group: str) -> bool:
    """Joins a group, commits an offset and leaves. Returns false if the coordinator was not ready."""
    with Connection(cluster.nodes[0].bootstrap_servers) as connection:
        found = connection.ask("FindCoordinator", 2, key=group)
    if found["error_code"]:
        return False
    with Connection(cluster.node(found["node_id"]).bootstrap_servers) as connection:
        timeouts = {"session_timeout_ms": 30_000, "rebalance_timeout_ms": 30_000}
        protocol = {"protocol_type": "workload", "protocols": [{"name": "none", "metadata": b""}]}
        offsets = [{"name": "commits", "partitions": [{"partition_index": 0, "committed_offset": 0}]}]
        joined = connection.ask("JoinGroup", 3, group_id=group, **timeouts, **protocol)
        if joined["error_code"]:
            return False
        member, generation = {"group_id": group, "member_id": joined["member_id"]}, joined["generation_id"]
        connection.ask("SyncGroup", 2, **member, generation_id=generation)
        connection.ask("Heartbeat", 2, **member, generation_id=generation)
        connection.ask("OffsetCommit", 5, **member, generation_id_or_member_epoch=generation, topics=offsets)
        connection.ask("LeaveGroup", 2, **member)
    return bool(cluster.committed(group))


def _join_many_groups(cluster: chronik.Cluster) -> None:
    """Sends plain requests, because a consumer would take much longer for each group."""
    cluster.create_topic("commits")
    for number in range(2_000):
        cluster.wait_for(partial(_try_group, cluster, f"group-{number}"), TIMEOUT_SECONDS)


def _read_share_group(cluster: chronik.Cluster) -> None:
    cluster.create_topic("jobs")
    with closing(ShareConsumer(cluster.client_config() | {"group.id": "workers"})) as worker:
        worker.subscribe(["jobs"])
        polls, received = _polls("jobs"), 0
        while received < 20_000:
            cluster.produce_many("jobs", [b"job"] * 100)
            received += len(worker.poll(next(polls)))


def _use_schemas(cluster: chronik.Cluster) -> None:
    validation = {"confluent.value.schema.validation": "true", "chronik.schema.validation.content": "true"}
    for format, source in SCHEMAS.items():
        cluster.create_topic(format, config=validation)
        for _ in range(100):
            cluster.produce_many(format, [{"id": id} for id in range(50)], schema=source)
        for record in cluster.records(format):
            record.decode()


def _run_short_tests() -> None:
    """Uses clusters as a test suite does: starts, topics, a failover and resets."""
    for _ in range(100):
        with chronik.Cluster(3, topics={"orders": 3}) as cluster:
            cluster.produce("orders", b"order")
            cluster.records("orders")
            cluster.reset()
    with chronik.Cluster(3) as cluster:
        for number in range(300):
            cluster.create_topic(f"topic-{number}", 3)
        with cluster.history() as history:
            history.wait_for_writes(1_000)
            cluster.leader("history").kill()
            history.wait_for_writes(1_000)
        history.check()


def _run_clients(cluster: chronik.Cluster, user: str | None = None) -> None:
    # Without a backoff, a consumer whose queue was full would pause for a second.
    settings = cluster.client_config(user) | {"fetch.queue.backoff.ms": 1, "log_level": 3}
    for load in (_stream, _send_single_records, _run_transactions):
        load(cluster, settings)


def main() -> None:
    """Runs the loads on clusters in memory, on disk, and with TLS, SASL and ACLs."""
    _run_short_tests()
    with chronik.Cluster(3, schema_registry=True) as cluster:
        _run_clients(cluster)
        _join_many_groups(cluster)
        _read_share_group(cluster)
        _use_schemas(cluster)
    with tempfile.TemporaryDirectory() as data, chronik.Cluster(3, transport="tcp", data_dir=data) as cluster:
        _run_clients(cluster)
    acls = [
        chronik.Acl(USER, "all", topic="*"),
        chronik.Acl(USER, "all", group="*"),
        chronik.Acl(USER, "all", transactional_id="*"),
    ]
    with chronik.Cluster(3, transport="tcp", shards=2, security="SASL_SSL", users={USER: "pgo"}, acls=acls) as cluster:
        _run_clients(cluster, USER)


if __name__ == "__main__":
    main()
