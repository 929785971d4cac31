"""The loads. Each performs `count` operations, and raises an error if the servers break a guarantee."""

import itertools
import random
import socket
import time
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, nullcontext, suppress
from functools import partial

from chronik.testing import Connection, encode_batch, wait_for
from tests.support.listeners import HOST
from tests.support.registry import Registry, record
from tests.support.servers import NODES
from tests.tools.bench.brokers import configure_topic
from tests.tools.bench.machine import total_cpu_seconds
from tests.tools.parity.batches import GZIP, HEADER, LZ4, SNAPPY, TRANSACTIONAL, ZSTD, batch, batch_headers
from tests.tools.parity.partition import now_ms

from .application import Application
from .client import (
    GROUP,
    TIMEOUT_MS,
    TIMEOUT_SECONDS,
    TRANSACTION,
    WIDTH,
    Client,
    Fields,
    produce_errors,
    produce_request,
)
from .servers import MIB, LimitedServers, web

EARLIEST = -2
SEGMENT_MIB = 4
COMPACTED = {"segment.bytes": str(SEGMENT_MIB * MIB), "min.cleanable.dirty.ratio": "0.001"}
# Tombstones are smaller than the records that they delete, so they alone neither close a segment nor reach the
# default ratio.
EAGER_COMPACTION = {"log.cleaner.min.cleanable.ratio": "0.001", "log.roll.ms": "1000"}
WIDE_PARTITIONS = 50
PARTITION_PRODUCERS_MAX = 100_000
POLL_SECONDS = 0.1
COMPACTION_PASSES = "chronik_compaction_passes_total"
LARGE_RECORD_BYTES = 10_000_000
LARGE_RECORD_LOADS = ("returning-follower", "large-records")
LARGE = {"max.message.bytes": str(10 * MIB), "segment.bytes": str(64 * MIB)}
# The codec of each partition. With more partitions than shards, a node rewrites several batches concurrently.
CODECS = (ZSTD, ZSTD, ZSTD, GZIP, LZ4, SNAPPY)
CODEC_MASK = 0x07
# A batch of these documents has 60 MB before compression.
DOCUMENT, DOCUMENTS = b'{"sensor":"temperature","value":0.0,"status":"ok"}' * 2000, 600
# According to the sizing rule in `docs/operating/deploy.md`, this fleet and its redeployment fit into 256 MiB.
FLEET_PARTITIONS, FLEET_PRODUCERS_MAX = 1000, 100


class Load(Client):
    """The connections, the topic name and the cost of one load at one size."""

    def __init__(self, servers: LimitedServers, application: Application, topic: str, expiry_seconds: float) -> None:
        super().__init__(servers.nodes)
        self.servers, self.application, self.topic, self.expiry_seconds = servers, application, topic, expiry_seconds
        self.seconds = self.cpu_seconds = self.rejected_ratio = 0.0
        self.passes = 1.0
        """How often each node had to process the load's records. The cost is divided by this number."""

    @contextmanager
    def measured(self) -> Iterator[None]:
        began, cpu_before = time.monotonic(), total_cpu_seconds(self.nodes)
        yield
        self.seconds, self.cpu_seconds = time.monotonic() - began, total_cpu_seconds(self.nodes) - cpu_before

    @contextmanager
    def temporary_topic(self, partitions: int = 1, config: dict[str, str] | None = None) -> Iterator[None]:
        self.create_topic(self.topic, partitions, config)
        try:
            yield
        finally:
            self.delete_topic(self.topic)

    def write(self, batches: Iterable[bytes]) -> None:
        _require_success("Produce", self.produce(self.topic, batches))

    def allow_rejections(self, codes: list[int]) -> None:
        """Accepts errors, unless the load had no effect at all."""
        assert 0 in codes, f"every operation was rejected: {dict(Counter(codes))}"
        self.rejected_ratio = 1 - codes.count(0) / len(codes)


def _require_success(api: str, codes: Iterable[int]) -> None:
    errors = Counter(code for code in codes if code)
    assert not errors, f"{api} failed; counts by error code: {dict(errors)}"


def _poll(is_done: Callable[[], object], what: str) -> None:
    """Polls less often than `wait_for`, because the requests add to the measured cost."""
    wait_for(lambda: is_done() or time.sleep(POLL_SECONDS), TIMEOUT_SECONDS, what)


def returning_follower(load: Load, count: int) -> None:
    """A stopped node returns to `count` records of 10 MB in each of three partitions, while as many follow."""
    id, records = load.application.follower(), _large_batches(2 * count)
    follower, led = load.nodes[id], _preferred_leaderships(load, id)

    def copied() -> float:
        with suppress(ConnectionError):
            return web(follower).scrape().sum("kafka_log_log_logendoffset", topic=load.topic)
        assert follower.is_running(), f"node {id} exited while it started"
        return 0

    with load.temporary_topic(len(NODES), LARGE), load.application.avoiding(id):
        load.admin = next(connection for other, connection in load.connections.items() if other != id)
        try:
            load.servers.stop(id)
            _poll(lambda: set(load.leaders(load.topic).values()) <= set(NODES) - {id}, "leaders on the other nodes")
            load.write(itertools.islice(records, count))
            follower.spawn()
            with load.measured():
                _poll(copied, f"the first record at node {id}")
                load.write(records)
                _poll(lambda: copied() == 2 * count * len(NODES), f"all records at node {id}")
        finally:
            load.servers.resume(id)
            load.reconnect(id)
        load.nodes.wait_until_healthy(None)
        _require_large_records(load, [id], 2 * count)
    _restore_leaderships(load, id, led)


def _preferred_leaderships(load: Load, id: int) -> set[tuple[str, int]]:
    """Returns the partitions that a node leads as their preferred replica."""
    return {
        (topic.name, partition.index)
        for topic in load.admin.metadata(None).topics
        for partition in topic.partitions
        if partition.leader == partition.replicas[0] == id
    }


def _restore_leaderships(load: Load, id: int, led: set[tuple[str, int]]) -> None:
    """Moves the coordinators back to a restarted node, so that the later loads find them evenly distributed."""
    for topic, index in led - _preferred_leaderships(load, id):
        partitions = [{"topic": topic, "partitions": [index]}]
        response = load.admin.ask("ElectLeaders", 1, topic_partitions=partitions, timeout_ms=TIMEOUT_MS)
        _require_success("ElectLeaders", [response["replica_election_results"][0]["partition_result"][0]["error_code"]])
        load.servers.requested_elections += 1
    _poll(lambda: led <= _preferred_leaderships(load, id), f"the leaderships of node {id}")


def large_records(load: Load, count: int) -> None:
    """Writes `count` records of 10 MB to each of three partitions, and reads all of them at every node."""
    with load.temporary_topic(len(NODES), LARGE), load.measured():
        load.write(_large_batches(count))
        _require_large_records(load, NODES, count)


def _large_value(number: int) -> bytes:
    """Returns an incompressible value that differs for each number."""
    return random.Random(number).randbytes(LARGE_RECORD_BYTES)


def _large_batches(count: int) -> Iterator[bytes]:
    return (encode_batch([_large_value(number)]) for number in range(count))


def _require_large_records(load: Load, nodes: Sequence[int], count: int) -> None:
    """Reads each partition with its own consumer at each of `nodes`, concurrently, and compares the values."""
    consumers = [(id, index, load.connect(id)) for id in nodes for index in range(len(NODES))]

    def read(offset: int, value: bytes, consumer: tuple[int, int, Connection]) -> None:
        id, index, connection = consumer
        # A node that lacks the memory for the response returns no records.
        fetch = partial(connection.fetch, load.topic, offset, partition=index, max_wait_ms=500)
        while not (response := fetch()).values and not response.error_code and time.monotonic() < deadline:
            pass
        _require_success("Fetch", [response.error_code])
        is_intact = response.values == [value]
        assert is_intact, f"node {id} did not return the record at offset {offset} of partition {index}"

    with ThreadPoolExecutor(len(consumers)) as executor:
        for offset in range(count):
            deadline = time.monotonic() + TIMEOUT_SECONDS
            list(executor.map(partial(read, offset, _large_value(offset)), consumers))


def compressible_batches(load: Load, count: int) -> None:
    """Compacts `count` batches of 60 MB, before compression, in each partition. Each batch loses one of its records."""

    def encode(codec: int, number: int) -> bytes:
        keys = [b"%d-%d" % (number, max(1, document)) for document in range(DOCUMENTS)]
        return batch(((key, DOCUMENT, now_ms()) for key in keys), codec=codec)

    def is_rewritten(id: int, index: int, number: int) -> bool:
        requested = {"partition": index, "fetch_offset": number * DOCUMENTS, "partition_max_bytes": 1}
        response = load.connections[id].ask("Fetch", 11, topics=[{"topic": load.topic, "partitions": [requested]}])
        found = batch_headers(response["responses"][0]["partitions"][0]["records"])
        summary = [(header["count"], header["attributes"] & CODEC_MASK, header["checksum_fits"]) for header in found]
        return summary == [(DOCUMENTS - 1, CODECS[index], True)]

    batches = {codec: [encode(codec, number) for number in range(count)] for codec in set(CODECS)}
    # The lag postpones the compaction until all partitions are written.
    config = COMPACTED | {"cleanup.policy": "compact", "min.compaction.lag.ms": "3600000"}
    with load.temporary_topic(len(CODECS), config | {"max.message.bytes": str(SEGMENT_MIB * MIB)}), load.measured():
        for index, leader in load.leaders(load.topic).items():
            requests = ((leader, produce_request(load.topic, data, [index])) for data in batches[CODECS[index]])
            _require_success("Produce", produce_errors(load.send("Produce", 7, requests)))
        # Only closed segments are compacted.
        load.write(_one_mib() * (SEGMENT_MIB + 1))
        configure_topic(load.nodes[NODES[0]], load.topic, "min.compaction.lag.ms", "0")
        for id, index, number in itertools.product(NODES, range(len(CODECS)), range(count)):
            what = f"the compaction of batch {number} of partition {index} at node {id}"
            _poll(partial(is_rewritten, id, index, number), what)


def few_survivors(load: Load, count: int) -> None:
    """Compacts a log of which one small record per MiB survives."""
    rare = (encode_batch([bytes(100)], key=b"rare-%d" % number) for number in range(count))
    filler = _one_mib()
    _compact(load, (part for first in rare for part in (first, *filler)), count * (1 + len(filler)) - 1, count)


def many_keys(load: Load, count: int) -> None:
    """Compacts a log that has each of `count` thousand keys twice. The passes grow with the number of keys."""

    def total_passes() -> float:
        return sum(scrape.sum(COMPACTION_PASSES) for scrape in load.servers.scrape())

    now, earlier_passes = now_ms(), total_passes()
    template = batch((b"########%03d" % number, b"v", now) for number in range(1000))[HEADER.size :]
    payloads = (template.replace(b"########", b"%08d" % (number % count)) for number in range(2 * count))
    batches = (batch([(None, None, now)], payload=payload, count=1000, last_offset_delta=999) for payload in payloads)
    _compact(load, batches, count * 1000 - 1, count * 1000, measures_writes=False)
    load.passes = (total_passes() - earlier_passes) / len(NODES)
    assert load.passes >= 1, f"{COMPACTION_PASSES} grew by {load.passes:.1f} per node; expected at least 1"


def _one_mib(timestamp_ms: int | None = None) -> list[bytes]:
    return [encode_batch([bytes(MIB // 8)], key=b"filler", timestamp_ms=timestamp_ms)] * 8


def _compact(
    load: Load, batches: Iterable[bytes], last_obsolete: int, survivors: int, *, measures_writes: bool = True
) -> None:
    def headers(id: int, offset: int, max_bytes: int) -> list[Fields]:
        response = load.connections[id].ask("Fetch", 11, topics=_fetched(load, 1, offset, max_bytes))
        return batch_headers(response["responses"][0]["partitions"][0]["records"])

    def is_compacted(id: int) -> bool:
        return any(
            found["base_offset"] > last_obsolete or not found["count"] for found in headers(id, last_obsolete, 1)
        )

    def has_only_survivors(id: int) -> bool:
        offset = records = 0
        while offset < end and (found := headers(id, offset, MIB)):
            records += sum(header["count"] for header in found if header["base_offset"] < end)
            offset = found[-1]["base_offset"] + found[-1]["last_offset_delta"] + 1
        return records == survivors

    with load.temporary_topic(config=COMPACTED), load.measured() if measures_writes else nullcontext():
        load.write(batches)
        end = load.admin.list_offsets(load.topic).offset
        # Only closed segments are compacted.
        load.write(_one_mib() * (SEGMENT_MIB + 1))
        with nullcontext() if measures_writes else load.measured():
            configure_topic(load.nodes[NODES[0]], load.topic, "cleanup.policy", "compact")
            for id in NODES:
                _poll(partial(is_compacted, id), f"compaction at node {id}")
                _poll(partial(has_only_survivors, id), f"exactly {survivors} records at node {id}")


def _fetched(load: Load, partitions: int, offset: int = 0, max_bytes: int = MIB) -> list[Fields]:
    fields = {"fetch_offset": offset, "partition_max_bytes": max_bytes}
    return [{"topic": load.topic, "partitions": [{"partition": index, **fields} for index in range(partitions)]}]


def no_timestamps(load: Load, count: int) -> None:
    """Writes `count` MiB without timestamps, which retention must delete."""
    with load.temporary_topic(config={"retention.ms": "500"}), load.measured():
        load.write(undated := _one_mib(timestamp_ms=-1) * count)
        load.write(_one_mib())
        _poll(lambda: load.admin.list_offsets(load.topic, EARLIEST).offset >= len(undated), "retention")


def unread_fetches(load: Load, count: int) -> None:
    """Sets of six consumers request 32 MiB each from one node and do not read. Another one must still get records."""
    with load.temporary_topic(8):
        load.write(_one_mib() * 4)
        with load.measured():
            for _ in range(6 * count):
                fields = {"max_wait_ms": 500, "min_bytes": 1, "topics": _fetched(load, 8, max_bytes=4 * MIB)}
                load.connect(NODES[0]).start("Fetch", 11, **fields)
            load.application.wait_for_rounds(3 * count)
            _poll(lambda: load.admin.fetch(load.topic, max_wait_ms=500).values, "records for a consumer that reads")


def dead_sessions(load: Load, count: int) -> None:
    """Wide consumers open a fetch session and disconnect."""
    with load.temporary_topic(WIDE_PARTITIONS), load.measured():
        for _ in range(count):
            with load.connect(NODES[0]) as connection:
                response = connection.ask("Fetch", 11, session_epoch=0, topics=_fetched(load, WIDE_PARTITIONS))
                _require_success("Fetch", [response["error_code"]])


def many_sessions(load: Load, count: int) -> None:
    """Consumers compete for the sessions of one shard. A consumer that has a session must keep it."""
    with load.temporary_topic(), load.measured():
        request = (NODES[0], {"session_epoch": 0, "topics": _fetched(load, 1)})
        sessions = [response["session_id"] for response in load.send("Fetch", 11, [request] * count)]
        load.allow_rejections([int(not session) for session in sessions])
        for epoch in range(1, 4):
            polls = ((NODES[0], {"session_id": id, "session_epoch": epoch}) if id else request for id in sessions)
            _require_success("Fetch", (response["error_code"] for response in load.send("Fetch", 11, polls)))


def _commit_as_new_groups(load: Load, count: int, partitions: int, retention_ms: int = -1) -> dict[str, int]:
    """Returns the coordinators of the groups that were accepted."""
    groups = load.coordinators(GROUP, [f"{load.topic}-{number:020}" for number in range(count)])
    load.allow_rejections(codes := load.commit(groups, load.topic, partitions, retention_ms))
    return {group: id for (group, id), code in zip(groups.items(), codes, strict=True) if not code}


def _wait_until_offsets_are_gone(load: Load, groups: dict[str, int]) -> None:
    def has_no_offsets(group: str) -> bool:
        response = load.connections[groups[group]].ask("OffsetFetch", 5, group_id=group, topics=None)
        _require_success("OffsetFetch", [response["error_code"]])
        return not response["topics"]

    for group in list(groups)[::-10]:
        _poll(partial(has_no_offsets, group), f"the removal of the offsets of {group}")


def _compact_committed_offsets(load: Load) -> None:
    """Removes a load's offsets and tombstones from the log, because their compaction would count for the next load."""

    def is_compacted() -> bool:
        sizes = [scrape.sum("kafka_log_log_size", topic="__consumer_offsets") for scrape in load.servers.scrape()]
        return max(sizes) < MIB

    for key, value in EAGER_COMPACTION.items():
        load.configure_cluster(key, value)
    try:
        _poll(is_compacted, "the compaction of the committed offsets")
    finally:
        for key in EAGER_COMPACTION:
            load.configure_cluster(key, None)


def deleted_topic(load: Load, count: int) -> None:
    """Groups commit offsets of a wide topic, which is then deleted."""
    load.create_topic(load.topic, WIDE_PARTITIONS)
    with load.measured():
        groups = _commit_as_new_groups(load, count, WIDE_PARTITIONS)
        load.delete_topic(load.topic)
        _wait_until_offsets_are_gone(load, groups)
    _compact_committed_offsets(load)


def expired_offsets(load: Load, count: int) -> None:
    """Groups commit offsets of a wide topic, with a retention that lets the offsets accumulate first."""
    with load.temporary_topic(WIDE_PARTITIONS), load.measured():
        _wait_until_offsets_are_gone(load, _commit_as_new_groups(load, count, WIDE_PARTITIONS, retention_ms=2 * count))
    _compact_committed_offsets(load)


def deleted_groups(load: Load, count: int) -> None:
    """Groups commit one offset each, and are then deleted one by one."""
    with load.temporary_topic(), load.measured():
        requests = ((id, {"groups_names": [group]}) for group, id in _commit_as_new_groups(load, count, 1).items())
        responses = load.send("DeleteGroups", 1, requests, WIDTH)
        _require_success("DeleteGroups", (response["results"][0]["error_code"] for response in responses))
    _compact_committed_offsets(load)


def aborted_transactions(load: Load, count: int) -> None:
    """Each of several producers aborts `count` transactions, in a log with many segments."""
    nodes = load.coordinators(TRANSACTION, [f"aborting-{number}" for number in range(WIDTH)])
    producers: dict[str, Fields] = {name: {} for name in nodes}

    def next_epochs(api: str, **fields: object) -> list[int]:
        requests = [(nodes[name], {"transactional_id": name, **producers[name], **fields}) for name in nodes]
        responses = list(load.send(api, 5, requests, WIDTH))
        for name, response in zip(nodes, responses, strict=True):
            producers[name] = {key: response[key] for key in ("producer_id", "producer_epoch")}
        return [response["error_code"] for response in responses]

    def write(name: str) -> Fields:
        records = batch([(None, bytes(4000), now_ms())], attributes=TRANSACTIONAL, base_sequence=0, **producers[name])
        return {"transactional_id": name, **produce_request(load.topic, records)}

    _poll(lambda: not any(next_epochs("InitProducerId", transaction_timeout_ms=600_000)), "the producer ids")
    with load.temporary_topic(), load.measured():
        leader = load.admin.metadata([load.topic]).topics[0].partitions[0].leader
        for _ in range(count):
            # These versions add the partition implicitly, and end each transaction with a new epoch (KIP-890).
            responses = load.send("Produce", 12, ((leader, write(name)) for name in nodes), WIDTH)
            _require_success("Produce", produce_errors(responses))
            _require_success("EndTxn", next_epochs("EndTxn", committed=False))


def metadata_churn(load: Load, count: int) -> None:
    """Creates topics, changes a setting of 12 KB ten times in each, and deletes them."""
    with load.measured():
        for _ in range(count):
            with load.temporary_topic():
                for number in range(10):
                    replicas = ",".join(f"{partition}:{10**8 + number}" for partition in range(850))
                    configure_topic(load.nodes[NODES[0]], load.topic, "leader.replication.throttled.replicas", replicas)


def bad_connections(load: Load, count: int) -> None:
    """Sends HTTP requests to the Kafka ports while the servers cannot write their logs."""
    with load.servers.blocked_logs():
        with load.measured():
            for number in range(count):
                address = (HOST, load.nodes[NODES[number % len(NODES)]].port)
                with socket.create_connection(address, TIMEOUT_SECONDS) as probe, suppress(ConnectionError):
                    probe.sendall(b"GET / HTTP/1.1\r\n\r\n")
                    probe.recv(1)
        load.application.wait_for_rounds(3)


def schemas(load: Load, count: int) -> None:
    """Registers schemas of 1,000 fields, and then deletes them permanently."""
    registry = Registry(web(load.nodes[NODES[0]], "schema-registry"))
    template = record(*(f"field{number}" for number in range(1000)), name="NAME")
    paths = {f"/subjects/{load.topic}-{number}": f"Record{count}_{number}" for number in range(count)}
    with load.measured():
        responses = {
            path: registry.call("POST", f"{path}/versions", schema=template.replace("NAME", name))[1]
            for path, name in paths.items()
        }
        load.allow_rejections([response.get("error_code", 0) for response in responses.values()])
        for path in (path for path, response in responses.items() if "id" in response):
            registry.purge(path)


def _first_batches(load: Load, count: int) -> list[bytes]:
    """Returns one batch of each of `count` new producers."""
    responses = list(load.send("InitProducerId", 1, [(NODES[0], {"transactional_id": None})] * count))
    _require_success("InitProducerId", (response["error_code"] for response in responses))
    return [
        encode_batch([b"x"], producer_id=new["producer_id"], producer_epoch=0, base_sequence=0) for new in responses
    ]


def producer_fleet(load: Load, count: int) -> None:
    """Producers write one batch to each of 1,000 partitions. A redeployment then repeats that with new producer ids."""

    def has_all_ids(id: int) -> bool:
        return web(load.nodes[id]).scrape().sum("chronik_producer_ids") >= codes.count(0)

    # The ids of the first deployment must not expire before the second one has written.
    load.configure_cluster("producer.id.expiration.ms", "3600000")
    load.callback(load.configure_cluster, "producer.id.expiration.ms", None)
    with load.temporary_topic(FLEET_PARTITIONS):
        codes: list[int] = []
        with load.measured():
            for _ in ("deployment", "redeployment"):
                for first in _first_batches(load, count):
                    codes += load.produce(load.topic, [first])
        if count <= FLEET_PRODUCERS_MAX:
            _require_success("Produce", codes)
        load.allow_rejections(codes)
        for id in NODES:
            _poll(partial(has_all_ids, id), f"{codes.count(0)} producer ids at node {id}")


def producer_retry(load: Load, count: int) -> None:
    """Producers write one batch each to one partition. A retry of the first batch must not be stored again."""
    with load.temporary_topic(), load.measured():
        first, *others = _first_batches(load, count + 1)
        expires, codes = time.monotonic() + load.expiry_seconds, []
        load.write([first])
        for start in range(0, count, 1000):
            codes += load.produce(load.topic, others[start : start + 1000])
            end = load.admin.list_offsets(load.topic).offset
            load.produce(load.topic, [first])
            is_duplicated = load.admin.list_offsets(load.topic).offset != end
            assert not is_duplicated or time.monotonic() > expires, f"a retry was stored again at offset {end}"
        is_conclusive = count < PARTITION_PRODUCERS_MAX or time.monotonic() < expires
        assert is_conclusive, "the first producer expired before its last retry; run the load on an idle machine"
        load.allow_rejections(codes)


def idle_producers(load: Load, count: int) -> None:
    """Producers write one batch to each of 30 partitions. The topic remains, so that only expiry frees their ids."""
    load.create_topic(load.topic, 30, {"retention.ms": str(int(load.expiry_seconds * 1000))})
    with load.measured():
        load.allow_rejections(load.produce(load.topic, _first_batches(load, count)))


# Each load with its count at size N. `returning_follower` is first, because its restart would hide what earlier loads
# have leaked. `idle_producers` is last, because it leaves no memory for new producers.
LOADS = {
    function.__name__.replace("_", "-"): (function, count)
    for function, count in [
        (returning_follower, 2),
        (large_records, 2),
        (compressible_batches, 1),
        (few_survivors, 60),
        (many_keys, 150),
        (no_timestamps, 20),
        (unread_fetches, 1),
        (dead_sessions, 400),
        (many_sessions, 500),
        (deleted_topic, 1_000),
        (expired_offsets, 400),
        (deleted_groups, 2_000),
        (aborted_transactions, 30),
        (metadata_churn, 30),
        (bad_connections, 2_000),
        (schemas, 50),
        (producer_fleet, 10),
        (producer_retry, 11_000),
        (idle_producers, 1_000),
    ]
}
