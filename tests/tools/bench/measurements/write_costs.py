"""Measures how the cost of a write depends on the number of shards and of active partitions.

- For the CPU time of three servers, each of 42 partitions has a connection with five batches of 1 kB in flight.
- For the peer messages, 90 records per second go to 3 busy partitions or to 90 slow ones. Heartbeats are included.
- For the disk bytes, one node gets 240,000 batches of 170 bytes, in requests for 500 partitions and in one round. The
  figure is the process's `write_bytes`, which counts a page each time it becomes dirty.
"""

from contextlib import ExitStack
from functools import partial

from chronik.testing import Connection, encode_batch
from tests.support.servers import server_cluster, single_server

from .. import raw_load
from ..brokers import create_journals, create_topic
from ..clients import TIMEOUT_SECONDS, connected_producer, write_at_rate
from ..comparison import prepare_topic, turns
from ..machine import written_bytes
from ..observed import observed_cluster
from ..run import Run
from ..tables import CHRONIK, Sample, Samples, relative

TOPIC, ROUND_SECONDS = "written", 2
SHARDS, SHARDED_PARTITIONS = {"one shard": 1, "seven shards": 7}, 42
RECORDS_PER_SECOND, BUSY_PARTITIONS = 90, 3
ACTIVE_PARTITIONS, BATCHES_PER_REQUEST = (1_500, 3_000, 10_000), 500
# Enough to fill a page of each segment, and to include a checkpoint of the journal.
SMALL_BATCHES = 240_000


def measure(run: Run) -> Samples:
    for part in (shards, peer_messages, disk_bytes):
        yield from part(run)


def shards(run: Run) -> Samples:
    clusters = {name: server_cluster(run.folder / str(n), lambda _, n=n: {"shards": n}) for name, n in SHARDS.items()}
    cpu: dict[str, list[float]] = {name: [] for name in clusters}
    with ExitStack() as stack:
        for servers in clusters.values():
            create_journals(run, stack.enter_context(servers))
        prepare_topic(clusters, TOPIC, run.scaled(SHARDED_PARTITIONS))
        for name, servers in turns(run, clusters):
            work = raw_load.produce(servers, TOPIC, encode_batch([bytes(1_000)]), seconds=ROUND_SECONDS * run.scale)
            cpu[name].append(work.cpu_per_unit)
            yield Sample(f"Broker CPU time per batch, {name}", CHRONIK, work.cpu_per_unit, "s")
    one, seven = cpu.values()
    yield from relative("CPU time per batch with 7 shards, relative to 1 shard", CHRONIK, seven, one)


def peer_messages(run: Run) -> Samples:
    count = run.scaled(RECORDS_PER_SECOND * ROUND_SECONDS)
    with observed_cluster(run.folder / "peers") as cluster:
        for topic, partitions in {"busy": BUSY_PARTITIONS, "slow": run.scaled(RECORDS_PER_SECOND)}.items():
            create_topic(cluster.servers, topic, partitions)
            producer = connected_producer(cluster.servers.bootstrap_servers, topic, {"linger.ms": 0}, partitions)
            load = partial(write_at_rate, producer, topic, bytes(100), count, RECORDS_PER_SECOND, partitions)
            load()  # Lets the other partitions hibernate.
            for _ in range(run.rounds):
                messages = cluster.usage(load).peer_messages
                yield Sample(f"Peer messages per record of a {topic} partition", CHRONIK, messages / count)


def disk_bytes(run: Run) -> Samples:
    """Has only one round, because it is slow and counts bytes instead of time."""
    sizes, costs = [run.scaled(size) for size in ACTIVE_PARTITIONS], []
    with single_server(run.folder / "data") as server, Connection(server.address, timeout=TIMEOUT_SECONDS) as client:
        create_journals(run, server)
        create_topic(server, TOPIC, max(sizes))
        for size, full_size in zip(sizes, ACTIVE_PARTITIONS, strict=True):
            _write_to_each(client, size)  # Creates the segments.
            before, passes = written_bytes(server.process.pid), run.scaled(SMALL_BATCHES / full_size)
            for _ in range(passes):
                _write_to_each(client, size)
            costs.append((written_bytes(server.process.pid) - before) / (passes * size))
            yield Sample(f"Disk bytes per small batch, {size:,} active partitions", CHRONIK, costs[-1], "B")
    if not costs[0]:
        run.skip("the ratios of disk bytes", f"the file system of {run.folder} does not count written bytes")
        return
    for size, cost in zip(sizes[1:], costs[1:], strict=True):
        row = f"Disk bytes per batch with {size:,} active partitions, relative to {sizes[0]:,}"
        yield Sample(row, CHRONIK, cost / costs[0])


def _write_to_each(connection: Connection, partitions: int) -> None:
    for first in range(0, partitions, BATCHES_PER_REQUEST):
        chunk = list(range(first, min(first + BATCHES_PER_REQUEST, partitions)))
        fields = raw_load.produce_fields(TOPIC, chunk, encode_batch([bytes(100)]))
        (topic,) = connection.ask("Produce", raw_load.PRODUCE_VERSION, **fields)["responses"]
        if errors := {partition["error_code"] for partition in topic["partition_responses"]} - {0}:
            raise RuntimeError(f"writes to {TOPIC} failed with the error codes {errors}")
