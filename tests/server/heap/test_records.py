"""The heap stays within the memory limit on every path of the largest and of the most compressible batches."""

import functools
import itertools
import random
import shutil
import subprocess
import time
from collections.abc import Callable, Iterable, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from typing import NamedTuple

import pytest
from kafka.record.util import encode_varint

import chronik
from chronik._chronik import encode_columns, encode_records
from chronik.testing import Connection
from tests.support.listeners import HOST
from tests.support.registry import Registry
from tests.support.servers import ENVIRONMENT, SERVER
from tests.support.tiers import long
from tests.tools.parity import batches
from tests.tools.soak.client import TIMEOUT_MS, TIMEOUT_SECONDS, TRANSACTION, Fields, produce_errors, produce_request
from tests.tools.soak.servers import MIB, web

TOPIC, QUEUE = "records", "dlq.records"
# The largest value that the memory limit of these nodes admits.
ANY_SIZE = {"max.message.bytes": str(64 * MIB)}
COMPACTED = {"cleanup.policy": "compact", "segment.ms": "100", "min.cleanable.dirty.ratio": "0"}
TOPIC_RESOURCE, GROUP_RESOURCE = 2, 32
NOT_LEADER_OR_FOLLOWER, REQUEST_TIMED_OUT, MESSAGE_TOO_LARGE = 6, 7, 10
REJECT = 3
NO_PRODUCER = (-1, -1, -1)
NOW_MS = int(time.time() * 1000)
CONSUMERS = 300
WAIT_MS = 10_000


class Load(NamedTuple):
    """One batch for each partition. It has a small record with the key `old`, and then `count` large records."""

    partitions: int
    count: int
    value_bytes: int
    codec: str = "none"

    @property
    def batch(self) -> bytes:
        return encode(self.count, self.value_bytes, self.codec)


@functools.cache
def encode(count: int, value_bytes: int, codec: str, producer: tuple[int, int, int] = NO_PRODUCER) -> bytes:
    value = avro_bytes(random.Random(0).randbytes(value_bytes) if codec == "none" else bytes(value_bytes))
    records = [(NOW_MS + number, b"%d" % number, value, []) for number in range(1, count + 1)]
    return encode_records([(NOW_MS, b"old", avro_bytes(b""), []), *records], producer, codec)


def avro_bytes(data: bytes) -> bytes:
    """Frames `data` as a value of schema 1, which is the Avro type `bytes`."""
    prefix = bytearray(b"\0\0\0\0\1")
    encode_varint(len(data), prefix.append)
    return bytes(prefix) + data


def concurrently(function: Callable, arguments: Iterable) -> list:
    with ThreadPoolExecutor(CONSUMERS) as pool:
        return list(pool.map(function, arguments))


def write(cluster, partitions: int, batch: bytes, id: int = 1, port: str = "kafka") -> set[int]:
    """Produces to all partitions concurrently, and returns the error codes. Retries as a producer does."""

    def produce(partition: int) -> int:
        codes: list[int] = []

        def is_final() -> bool:
            with cluster.connect(id, port) as client, suppress(chronik.AddressError):
                codes.append(client.produce(TOPIC, batch=batch, partition=partition, timeout_ms=TIMEOUT_MS).error_code)
            return bool(codes) and codes[-1] != REQUEST_TIMED_OUT

        cluster.wait_until(is_final, f"a write to partition {partition}")
        return codes[-1]

    return set(concurrently(produce, range(partitions)))


def fill(cluster, load: Load, config: Mapping[str, str] | None = None, replicas: int | None = None) -> str:
    """Creates the topic with the load's batches, and returns its id."""
    topic_id = cluster.create_topic(TOPIC, load.partitions, ANY_SIZE | dict(config or {}), replicas)
    assert write(cluster, load.partitions, load.batch) == {0}
    return topic_id


def first_batches(cluster, partitions: int, id: int = 1, port: str = "kafka") -> list[Fields]:
    """Fetches all partitions concurrently, and returns the header of the first batch of each."""

    def fetch(partition: int) -> Fields:
        headers: list[Fields] = []

        def has_batch() -> bool:
            # While memory is short, the node disconnects clients that read slowly. Consumers then reconnect.
            with cluster.connect(id, port) as client, suppress(chronik.AddressError):
                headers.extend(batches.batch_headers(client.fetch(TOPIC, partition=partition, max_wait_ms=500).data))
            return bool(headers)

        cluster.wait_until(has_batch, f"a batch of partition {partition} at node {id}")
        return headers[0]

    return concurrently(fetch, range(partitions))


def assert_readable(cluster, load: Load, id: int = 1, port: str = "kafka") -> None:
    headers = first_batches(cluster, load.partitions, id, port)
    assert {(header["count"], header["checksum_fits"]) for header in headers} == {(load.count + 1, True)}


def assert_any_served(fetches: list[tuple], has_records: Callable[..., object]) -> None:
    """Waits for the responses to started fetches. While memory is short, the node may disconnect some consumers."""

    def is_served(fetch: tuple) -> bool:
        with suppress(chronik.AddressError):
            return bool(has_records(*fetch))
        return False

    assert any(concurrently(is_served, fetches))


def compact(cluster, partitions: int) -> None:
    """Supersedes the key `old`, so that compaction must rewrite the first batch of each partition on every node."""
    assert write(cluster, partitions, encode(0, 0, "none")) == {0}
    cluster.configure(TOPIC_RESOURCE, [TOPIC], COMPACTED)
    for node in cluster.nodes.values():
        cluster.wait_until(
            lambda node=node: web(node).scrape().sum("chronik_compactions_total") >= partitions, "compaction"
        )

    def is_rewritten() -> bool:
        return all(header["count"] == header["last_offset_delta"] for header in first_batches(cluster, partitions))

    cluster.wait_until(is_rewritten, "the removal of the superseded records")


class ShareConsumer:
    """The only member of a share group, with a session for the partitions of the topic."""

    def __init__(self, cluster, group: str, topic_id: str, partitions: int) -> None:
        self._client: Connection = cluster.connect()
        self._identity, self._topic_id = {"group_id": group, "member_id": group.ljust(22, "m")}, topic_id
        self._epochs, self._partitions = itertools.count(), range(partitions)
        self._heartbeat: Fields = {"member_epoch": 0}

    def is_assigned(self) -> bool:
        fields = self._identity | {"member_epoch": self._heartbeat["member_epoch"], "subscribed_topic_names": [TOPIC]}
        self._heartbeat = self._client.ask("ShareGroupHeartbeat", 1, **fields)
        return bool((self._heartbeat["assignment"] or {}).get("topic_partitions"))

    def start_fetch(self, wait_ms: int, rejected: Mapping[int, list[Fields]] | None = None) -> int:
        partitions = [
            {"partition_index": index, "acknowledgement_batches": (rejected or {}).get(index, [])}
            for index in self._partitions
        ]
        fields = {"max_wait_ms": wait_ms, "min_bytes": 1, "max_records": 1000, "batch_size": 1000} | self._identity
        topics = [{"topic_id": self._topic_id, "partitions": partitions}]
        return self._client.start("ShareFetch", 1, share_session_epoch=next(self._epochs), topics=topics, **fields)

    def finish_fetch(self, correlation: int) -> dict[int, list[Fields]]:
        """Returns the acknowledgements that reject the acquired records, by partition."""
        response = self._client.finish("ShareFetch", 1, correlation)
        assert response["error_code"] == 0, response
        return {
            partition["partition_index"]: [
                {
                    "first_offset": acquired["first_offset"],
                    "last_offset": acquired["last_offset"],
                    "acknowledge_types": [REJECT],
                }
                for acquired in partition["acquired_records"]
            ]
            for topic in response["responses"]
            for partition in topic["partitions"]
            if partition["acquired_records"]
        }


def join_share_groups(
    cluster, count: int, topic_id: str, partitions: int, config: Mapping[str, str]
) -> list[ShareConsumer]:
    groups = [f"group-{number}" for number in range(count)]
    cluster.configure(GROUP_RESOURCE, groups, {"share.auto.offset.reset": "earliest", **config})
    cluster.wait_for_coordinator(groups[0])
    consumers = [ShareConsumer(cluster, group, topic_id, partitions) for group in groups]
    concurrently(lambda consumer: cluster.wait_until(consumer.is_assigned, "an assignment"), consumers)
    return consumers


def replicated_and_fetched(cluster, load: Load) -> None:
    cluster.start(3)
    fill(cluster, load, replicas=2)
    assert_readable(cluster, load, 1)
    assert_readable(cluster, load, 2)
    assert_readable(cluster, load, 3, "pinned-port")


def produced_at_a_pinned_follower(cluster, load: Load) -> None:
    cluster.start(2)
    cluster.create_topic(TOPIC, load.partitions, ANY_SIZE)
    assert write(cluster, load.partitions, load.batch, 2, "pinned-port") == {0}


def caught_up(cluster, load: Load) -> None:
    cluster.start(3)
    cluster.create_topic(TOPIC, load.partitions, ANY_SIZE)
    cluster.stop(3)
    assert write(cluster, load.partitions, load.batch) == {0}
    cluster.restart(3)
    assert_readable(cluster, load, 3)


def recovered(cluster, load: Load) -> None:
    cluster.start()
    fill(cluster, load)
    cluster.nodes[1].kill()
    cluster.restart(1)
    assert_readable(cluster, load)


def backed_up_and_scrubbed(cluster, load: Load) -> None:
    cluster.start(settings={"chronik.scrub.interval.ms": 1000, "chronik.scrub.bytes.per.second": 1 << 30})
    fill(cluster, load)
    node, stored, file = cluster.nodes[1], load.partitions * len(load.batch), cluster.folder / "backup"
    with cluster.step("scrubbing"):
        cluster.wait_until(lambda: web(node).scrape().sum("chronik_scrub_read_bytes_total") >= stored, "scrubbing")
    command = [SERVER, "backup", file, "--config", cluster.folder / "node1.toml"]
    subprocess.run(command, env=ENVIRONMENT, timeout=TIMEOUT_SECONDS, check=True)
    assert file.stat().st_size > load.partitions * load.value_bytes


def dead_lettered(cluster, load: Load) -> None:
    cluster.start()
    topic_id = fill(cluster, load)
    # A letter that exceeds the queue's default size has only its headers, which avoids writing gigabytes.
    sizes = ANY_SIZE if load.count * load.value_bytes < 64 * MIB else {}
    cluster.create_topic(QUEUE, 1, sizes | {"errors.deadletterqueue.group.enable": "true"})
    config = {"errors.deadletterqueue.topic.name": QUEUE, "errors.deadletterqueue.copy.record.enable": "true"}
    (consumer,) = join_share_groups(cluster, 1, topic_id, load.partitions, config)
    client, rejected = cluster.connect(), {}

    def has_all_letters() -> bool:
        nonlocal rejected
        rejected = consumer.finish_fetch(consumer.start_fetch(100, rejected))
        return client.list_offsets(QUEUE).offset >= load.partitions * (load.count + 1)

    cluster.wait_until(has_all_letters, "the dead letters")


def shown_over_http(cluster, load: Load) -> None:
    cluster.start()
    fill(cluster, load)
    client, partitions = web(cluster.nodes[1]), range(load.partitions)
    with cluster.step("/api/records"):
        pages = concurrently(lambda index: client.api("records", topic=TOPIC, partition=index), partitions)
        assert all(page["records"] for page in pages), pages[0]
    with cluster.step("/api/scan"):
        assert client.api("scan", topic=TOPIC)["records"]
    with cluster.step("/api/record"):
        path = f"/api/record?topic={TOPIC}&offset={load.count}&partition="
        statuses = set(concurrently(lambda index: client.status(f"{path}{index}"), partitions))
        # The node returns 400 for a record above 16 MiB, and 503 while its memory for responses is short.
        assert statuses - {503} == {400 if load.value_bytes > 16 * MIB else 200}


def compacted(cluster, load: Load) -> None:
    cluster.start()
    fill(cluster, load)
    compact(cluster, load.partitions)


def searched_by_timestamp(cluster, load: Load) -> None:
    cluster.start()
    with cluster.step("validation"):
        fill(cluster, load)

    def search(partition: int) -> int:
        return cluster.connect().list_offsets(TOPIC, NOW_MS + load.count, partition=partition).offset

    assert set(concurrently(search, range(load.partitions))) == {load.count}


def recompressed(cluster, load: Load) -> None:
    cluster.start()
    with cluster.step("recompression"):
        fill(cluster, load, {"compression.type": "lz4" if load.codec == "zstd" else "zstd"})
        assert first_batches(cluster, 1)[0]["attributes"] != batches.batch_headers(load.batch)[0]["attributes"]
    cluster.configure(TOPIC_RESOURCE, [TOPIC], {"compression.type": "uncompressed"})
    assert write(cluster, load.partitions, load.batch) == {MESSAGE_TOO_LARGE}


def decompressed_in_one_transactional_request(cluster, load: Load) -> None:
    cluster.start()
    cluster.create_topic(TOPIC, load.partitions, ANY_SIZE | {"compression.type": "uncompressed"})
    cluster.wait_for_coordinator("id", TRANSACTION)
    client, identity = cluster.connect(), {}

    def is_initialized() -> bool:
        identity.update(client.ask("InitProducerId", 4, transactional_id="id", transaction_timeout_ms=TIMEOUT_MS))
        return identity["error_code"] == 0

    cluster.wait_until(is_initialized, "a producer id")
    header = batches.batch_headers(load.batch)[0]
    header |= {key: identity[key] for key in ("producer_id", "producer_epoch")} | {"base_sequence": 0}
    header["attributes"] |= batches.TRANSACTIONAL
    del header["crc"], header["checksum_fits"]
    batch = batches.batch([(None, None, 0)], payload=load.batch[batches.HEADER.size :], **header)
    # From version 12 on, Produce adds its partitions to the transaction (KIP-890).
    remaining = list(range(load.partitions))

    def is_written() -> bool:
        response = client.ask("Produce", 12, transactional_id="id", **produce_request(TOPIC, batch, remaining))
        codes = produce_errors([response])
        assert set(codes) <= {0, NOT_LEADER_OR_FOLLOWER}
        remaining[:] = itertools.compress(remaining, codes)
        return not remaining

    cluster.wait_until(is_written, "the retries of the batches that did not fit")


def schema_validated(cluster, load: Load) -> None:
    cluster.start()
    assert Registry(web(cluster.nodes[1], "schema-registry")).register(f"{TOPIC}-value", '"bytes"') == (1, 1)
    with cluster.step("validation of the schema ids"):
        fill(cluster, load, {"confluent.value.schema.validation": "true"})
    cluster.configure(TOPIC_RESOURCE, [TOPIC], {"chronik.schema.validation.content": "true"})
    assert write(cluster, load.partitions, load.batch) == {0}


def compacted_with_distinct_keys(cluster, load: Load) -> None:
    cluster.start()
    cluster.create_topic(TOPIC, load.partitions, ANY_SIZE)
    keys = [b"old", *(number.to_bytes(3, "big") + b"k" for number in range(load.count))]
    assert write(cluster, load.partitions, encode_columns(keys, [b""] * len(keys), NO_PRODUCER, NOW_MS)) == {0}
    compact(cluster, load.partitions)


def copied_to_a_replaced_disk(cluster, load: Load) -> None:
    cluster.start(3)
    fill(cluster, load)
    compact(cluster, load.partitions)
    cluster.stop(3, "the first disk")
    shutil.rmtree(cluster.nodes[3].data)
    cluster.nodes[3].command.append(f"--join={HOST}:{cluster.nodes[1].ports['raft']}")
    cluster.restart(3)
    assert {header["count"] for header in first_batches(cluster, load.partitions, 3)} == {load.count}


def waking_pinned_consumers(cluster, load: Load) -> None:
    cluster.start(2)
    cluster.create_topic(TOPIC, 1, ANY_SIZE, replicas=1)
    topics = [{"topic": TOPIC, "partitions": [{"partition": 0, "partition_max_bytes": MIB}]}]
    clients = [cluster.connect(2, "pinned-port") for _ in range(CONSUMERS)]
    fetches = [
        (client, client.start("Fetch", 11, max_wait_ms=WAIT_MS, min_bytes=1, topics=topics)) for client in clients
    ]
    assert cluster.connect(2, "pinned-port").fetch(TOPIC, max_wait_ms=100).error_code == 0
    assert write(cluster, 1, load.batch) == {0}
    assert_any_served(fetches, lambda client, correlation: client.receive(correlation).remaining > load.value_bytes)


def waking_share_consumers(cluster, load: Load) -> None:
    cluster.start()
    consumers = join_share_groups(cluster, CONSUMERS, cluster.create_topic(TOPIC, 1, ANY_SIZE), 1, {})
    concurrently(lambda consumer: consumer.finish_fetch(consumer.start_fetch(0)), consumers)
    fetches = [(consumer, consumer.start_fetch(WAIT_MS)) for consumer in consumers]
    assert write(cluster, 1, load.batch) == {0}
    assert_any_served(fetches, ShareConsumer.finish_fetch)


def share_fetched_from_disk(cluster, load: Load) -> None:
    cluster.start()
    consumers = join_share_groups(cluster, 40, fill(cluster, load), load.partitions, {})
    assert_any_served([(consumer, consumer.start_fetch(WAIT_MS)) for consumer in consumers], ShareConsumer.finish_fetch)


# The limit allows one batch of a quarter of it, or any number of 10 MB on all four shards. A node exceeds the budget if
# it holds all uncompressed records of a load.
LOADS = {
    "largest": Load(1, 1, 64 * MIB - 1024),
    "10MB": Load(25, 1, 10_000_000),
    "zstd": Load(4, 51, 10_000_000, "zstd"),
    "zstd-one-record": Load(1, 1, 511 * MIB, "zstd"),
    "gzip": Load(1, 255, 2 * MIB, "gzip"),
    "lz4": Load(1, 255, 2 * MIB, "lz4"),
    "snappy": Load(1, 255, 2 * MIB, "snappy"),
    "zstd-largest": Load(1, 1, 63 * MIB, "zstd"),
    "zstd-8MB": Load(40, 1, 8_000_000, "zstd"),
    "4M-keys": Load(1, 4_000_000, 0),
    "300-partitions": Load(300, 1, MIB),
    "1MB": Load(1, 1, 1_000_000),
}
LARGE = ("largest", "10MB")
ZSTD = ("zstd", "zstd-one-record")
COMPRESSIBLE = (*ZSTD, "gzip", "lz4", "snappy")
SCENARIOS = {
    replicated_and_fetched: LARGE,
    produced_at_a_pinned_follower: LARGE,
    caught_up: LARGE,
    recovered: LARGE,
    backed_up_and_scrubbed: LARGE,
    dead_lettered: (*LARGE, *ZSTD, "zstd-largest"),
    shown_over_http: LARGE + ZSTD,
    compacted: LARGE + COMPRESSIBLE,
    searched_by_timestamp: COMPRESSIBLE,
    recompressed: COMPRESSIBLE,
    schema_validated: ("largest", "zstd", "zstd-largest"),
    decompressed_in_one_transactional_request: ("zstd-8MB",),
    compacted_with_distinct_keys: ("4M-keys",),
    copied_to_a_replaced_disk: ("300-partitions",),
    waking_pinned_consumers: ("1MB",),
    waking_share_consumers: ("1MB",),
    share_fetched_from_disk: ("10MB",),
}


@long("writes and reads more data than the memory limit")
@pytest.mark.parametrize(
    ("scenario", "load"), [(scenario, load) for scenario, loads in SCENARIOS.items() for load in loads]
)
def test_the_heap_stays_within_the_limit(cluster, scenario, load):
    try:
        scenario(cluster, LOADS[load])
    finally:
        # An excess or a crash is often the reason why a scenario fails.
        cluster.assert_within_budget()
