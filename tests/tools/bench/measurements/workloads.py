"""Loads that favor Apache Kafka's design: it does not sync, and sends fetched data from the page cache unverified.

- The single records have 1 KiB, and come from confluent-kafka.
- For the batches of 16 kB and 0.9 MB, each of 6 partitions has a connection with one or two pre-encoded requests in
  flight, with `acks=all` and without idempotence.
- For the LZ4 batches and the keyed records, each leader has one connection with five pre-encoded requests in flight,
  with `acks=all` and without idempotence. A request has one batch for each partition of that leader.
- An LZ4 batch has about 600 bytes, and its frame declares blocks of 4 MiB, as kafka-go's do. The topic has 96
  partitions.
- A keyed batch has one record of 1 KiB, as when keys spread a producer's records over many partitions.
- The backlog has 290 MB in batches of 16 kB, in 12 partitions. The reader keeps one fetch of 1 MiB per partition in
  flight to each leader, and does not decode records. For the latency, a producer meanwhile writes up to 100 records per
  second to another topic, one at a time with `acks=all`.
"""

import os
import time
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from statistics import median

import lz4.frame

from chronik.testing import encode_batch
from tests.support.servers import Servers
from tests.tools.parity import batches

from .. import raw_load
from ..clients import TIMEOUT_SECONDS, connected_producer, write_at_rate
from ..comparison import Clusters, prepare_topic, take_turns, with_defaults
from ..run import Run
from ..tables import Sample, Samples
from .producers import FEW_PARTITIONS, RECORD_BYTES, SINGLE_RECORDS, byte_rates

PARTITIONS, LZ4_PARTITIONS, KEYED_PARTITIONS = 12, 96, 1_000
ROUND_SECONDS = 2
# The records of a batch, and the requests that each connection keeps in flight.
BATCHES = {"6 batches of 16 kB in flight": (16, 1), "batches of 0.9 MB": (900, 2)}
BACKLOG_BATCHES_PER_PARTITION, WRITES_PER_SECOND = 1_500, 100


def leader_acks(run: Run, clusters: Clusters) -> Samples:
    def measure(name: str, servers: Servers) -> Samples:
        producer = connected_producer(servers.bootstrap_servers, "acks", {"acks": 1, "linger.ms": 0})
        seconds = write_at_rate(producer, "acks", os.urandom(RECORD_BYTES), run.scaled(SINGLE_RECORDS))
        yield Sample("Latency of one record at a time with `acks=1`, p50", name, median(seconds), "s")

    prepare_topic(clusters, "acks", 1)
    yield from take_turns(run, clusters, measure)


def raw_writes(run: Run, clusters: Clusters) -> Samples:
    def measure(load: str, name: str, servers: Servers) -> Samples:
        records, in_flight = BATCHES[load]
        batch = encode_batch([os.urandom(1_000) for _ in range(records)])
        work = raw_load.produce(servers, "raw", batch, seconds=ROUND_SECONDS * run.scale, in_flight=in_flight)
        yield from byte_rates(load, name, work._replace(amount=work.amount * len(batch)))

    prepare_topic(clusters, "raw", FEW_PARTITIONS)
    for load in BATCHES:
        yield from take_turns(run, clusters, partial(measure, load))


def small_lz4_batches(run: Run, clusters: Clusters) -> Samples:
    def measure(name: str, servers: Servers) -> Samples:
        work = raw_load.produce(servers, "lz4", go_lz4_batch(), seconds=ROUND_SECONDS * run.scale, per_leader=True)
        yield Sample("Throughput, small LZ4 batches", name, work.per_second, "/s")
        yield Sample("Broker CPU time per LZ4 batch", name, work.cpu_per_unit, "s")
        yield Sample("Client CPU time per LZ4 batch", name, work.client_cpu_per_unit, "s")

    clusters = with_defaults(clusters)
    prepare_topic(clusters, "lz4", run.scaled(LZ4_PARTITIONS))
    yield from take_turns(run, clusters, measure)


def go_lz4_batch() -> bytes:
    """Returns a batch of about 600 bytes whose LZ4 frame declares blocks of 4 MiB, as kafka-go's frames do."""
    records = [(None, os.urandom(40) + bytes(60), int(time.time() * 1_000)) for _ in range(10)]
    # `lz4.frame.compress` would declare the smallest block size that holds the input.
    stream = lz4.frame.LZ4FrameCompressor(lz4.frame.BLOCKSIZE_MAX4MB, block_linked=False, content_checksum=True)
    frame = stream.begin() + stream.compress(batches.batch(records)[batches.HEADER.size :]) + stream.flush()
    return batches.batch(records, payload=frame, attributes=batches.LZ4)


def cached_backlog(run: Run, clusters: Clusters) -> Samples:
    def measure(name: str, servers: Servers) -> Samples:
        work = raw_load.read(servers, "backlog", ROUND_SECONDS * run.scale)
        yield Sample("Read throughput, cached backlog", name, work.per_second / 1e6, "MB/s")
        yield Sample("Broker CPU time per GB read", name, work.cpu_per_unit * 1e9, "s")
        yield Sample("Client CPU time per GB read", name, work.client_cpu_per_unit * 1e9, "s")
        # A second read, so that the CPU time of the first excludes the writes.
        producer, seconds = connected_producer(servers.bootstrap_servers, "meanwhile", {"linger.ms": 0}), []
        with ThreadPoolExecutor(1) as executor:
            reading = executor.submit(raw_load.read, servers, "backlog", ROUND_SECONDS * run.scale)
            while not seconds or not reading.done():
                seconds += write_at_rate(producer, "meanwhile", bytes(100), 1, WRITES_PER_SECOND)
            reading.result(TIMEOUT_SECONDS)
        yield Sample("Write latency during that read, p50", name, median(seconds), "s")

    clusters, batch = with_defaults(clusters), encode_batch([os.urandom(1_000) for _ in range(16)])
    prepare_topic(clusters, "backlog", PARTITIONS)
    prepare_topic(clusters, "meanwhile", 1)
    for servers in clusters.values():
        raw_load.produce(
            servers, "backlog", batch, count=run.scaled(BACKLOG_BATCHES_PER_PARTITION), acks=1, per_leader=True
        )
        # `acks=1` fills Kafka sooner. A last record with `acks=all` waits for the followers.
        connected_producer(servers.bootstrap_servers, "backlog", {}, PARTITIONS)
    yield from take_turns(run, clusters, measure)


def keyed_records(run: Run, clusters: Clusters) -> Samples:
    """Keys spread a producer's records over all partitions, so its requests have many batches of one record."""
    partitions, batch = run.scaled(KEYED_PARTITIONS), encode_batch([os.urandom(RECORD_BYTES)], key=b"customer")

    def measure(name: str, servers: Servers) -> Samples:
        work = raw_load.produce(servers, "keyed", batch, seconds=ROUND_SECONDS * run.scale, per_leader=True)
        yield Sample(f"Throughput, keyed records over {partitions:,} partitions", name, work.per_second, "/s")
        yield Sample("Broker CPU time per keyed record", name, work.cpu_per_unit, "s")
        yield Sample("Client CPU time per keyed record", name, work.client_cpu_per_unit, "s")

    clusters = with_defaults(clusters)
    prepare_topic(clusters, "keyed", partitions)
    yield from take_turns(run, clusters, measure)


LOADS = (raw_writes, leader_acks, cached_backlog, small_lz4_batches, keyed_records)
