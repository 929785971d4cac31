"""Measures the latency from a producer to a consumer in an open loop, which sends regardless of responses."""

import os
import struct
import time
from collections.abc import Callable
from contextlib import closing

from confluent_kafka import Consumer, TopicPartition

from tests.support.servers import Servers
from tests.tools.chaos.run import quantile

from ..clients import TIMEOUT_SECONDS, connected_producer, read_one
from ..comparison import Clusters, prepare_topic, take_turns, with_defaults
from ..run import Run
from ..tables import Sample, Samples

TOPIC, PARTITIONS, RECORD_BYTES = "offered", 3, 1_000
MEGABYTES_PER_SECOND = (1, 5, 10, 20, 40)
ROUND_SECONDS, POLL_SECONDS, POLL_RECORDS_MAX = 2, 0.001, 1_000
SCHEDULED = struct.Struct("d")
# The queue holds a whole round, so that a slow broker never blocks the generator.
PRODUCER = {"linger.ms": 1, "max.in.flight": 5, "queue.buffering.max.messages": 0, "delivery.report.only.error": True}
# By default, librdkafka stops fetching for a second when its queue is full.
CONSUMER = {"group.id": "unused", "enable.auto.commit": False, "fetch.queue.backoff.ms": 1, "log_level": 2}


def latency_by_rate(run: Run, clusters: Clusters) -> Samples:
    def measure(name: str, servers: Servers) -> Samples:
        for rate, p99 in end_to_end_p99(run, servers, *MEGABYTES_PER_SECOND).items():
            yield Sample(f"End-to-end p99 latency at {rate} MB/s", name, p99, "s")

    clusters = with_defaults(clusters)
    prepare_topic(clusters, TOPIC, PARTITIONS)
    yield from take_turns(run, clusters, measure)


def end_to_end_p99(run: Run, servers: Servers, *megabytes_per_second: int) -> dict[int, float]:
    producer = connected_producer(servers.bootstrap_servers, TOPIC, PRODUCER, PARTITIONS)
    padding = os.urandom(RECORD_BYTES - SCHEDULED.size)

    def send(number: int, scheduled: float) -> None:
        producer.produce(TOPIC, SCHEDULED.pack(scheduled) + padding, partition=number % PARTITIONS)

    def receive() -> list[float]:
        producer.poll(0)
        messages = consumer.consume(POLL_RECORDS_MAX, 0) or consumer.consume(1, POLL_SECONDS)
        if errors := [message.error() for message in messages if message.error()]:
            raise RuntimeError(f"a record was not read: {errors[0]}")
        return [SCHEDULED.unpack_from(message.value())[0] for message in messages]

    with closing(Consumer({"bootstrap.servers": servers.bootstrap_servers, **CONSUMER})) as consumer:
        # Reading the last record of each partition connects the consumer before the first round.
        partitions = [TopicPartition(TOPIC, number) for number in range(PARTITIONS)]
        for partition in partitions:
            partition.offset = consumer.get_watermark_offsets(partition, timeout=TIMEOUT_SECONDS)[1] - 1
        consumer.assign(partitions)
        for _ in partitions:
            read_one(consumer)
        rates = {megabytes: megabytes * 1e6 / RECORD_BYTES for megabytes in megabytes_per_second}
        return {
            megabytes: quantile(open_loop(send, receive, rate, run.scaled(rate * ROUND_SECONDS)), 0.99)
            for megabytes, rate in rates.items()
        }


def open_loop(
    send: Callable[[int, float], None],
    receive: Callable[[], list[float]],
    per_second: float,
    count: int,
    clock: Callable[[], float] = time.perf_counter,
) -> list[float]:
    """Returns the latency of `count` records. `receive` returns the scheduled times of the records that have arrived.

    A latency starts at the record's scheduled time, even if it was sent late. A stall therefore counts for every record
    that it delays, which avoids coordinated omission.
    """
    began = now = clock()
    sent, latencies = 0, []
    while len(latencies) < count:
        if now - began > TIMEOUT_SECONDS:
            raise TimeoutError(f"{count - len(latencies)} records did not arrive within {TIMEOUT_SECONDS} s")
        while sent < count and (scheduled := began + sent / per_second) <= now:
            send(sent, scheduled)
            sent += 1
        arrived, now = receive(), clock()
        latencies += [now - scheduled for scheduled in arrived]
    return latencies
