"""Measures what a consumer costs the servers while it polls many partitions that receive no records.

Each consumer is a process with its client's default settings and assigned partitions. kafka-python and the Java client
use fetch sessions, and librdkafka (confluent-kafka) does not. A measurement starts 3 s after the consumer has received
a record from every partition, or after a change of the consistency. The idle consumer reads from the leaders, and polls
a part of one topic of 10,000 partitions.
"""

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from functools import partial

from ..brokers import create_topic, set_consistency
from ..clients import connected_producer
from ..consumers import KAFKA_PYTHON, SETTLE_SECONDS, consumer_programs, running_consumer
from ..observed import Increase, ObservedCluster, cpu_usage, observed_cluster
from ..run import Run
from ..tables import LINEARIZABLE, LOCAL, Sample, Samples, relative

TOPIC = "idle"
FEW_PARTITIONS, CPU_PARTITIONS, MANY_PARTITIONS = 1_000, 5_000, 10_000
# A multiple of the clients' long poll of 500 ms, so that all rounds have about as many fetches.
ROUND_SECONDS = 2
MESSAGES_PER_SECOND_MAX, CPU_RATIO_MAX = 200, 1.5
# Leaves room for the metadata group and a few internal partitions.
AWAKE_REPLICAS_MAX = 5


def measure(run: Run) -> Samples:
    programs = consumer_programs(run)
    with observed_cluster(run.folder) as cluster:
        create_topic(cluster.servers, TOPIC, run.scaled(MANY_PARTITIONS))
        # Writes one record to each partition, whose arrival shows that a consumer has started to poll it.
        connected_producer(cluster.servers.bootstrap_servers, TOPIC, {}, run.scaled(MANY_PARTITIONS))
        for client, program in programs.items():
            yield from _traffic(run, cluster, client, program, run.scaled(FEW_PARTITIONS))
            # To save time, the Java client alone represents fetch sessions at the larger sizes.
            if client != KAFKA_PYTHON:
                yield from _traffic(run, cluster, client, program, run.scaled(MANY_PARTITIONS))
                yield from _cpu_time(run, cluster, client, program, run.scaled(CPU_PARTITIONS))


@contextmanager
def _idle_consumer(cluster: ObservedCluster, program: Sequence[str], partitions: int) -> Iterator[None]:
    with running_consumer(program, cluster.servers.bootstrap_servers, TOPIC, partitions) as consumer:
        consumer.wait_for(partitions)
        yield
        consumer.wait_for(partitions)  # Fails if the consumer has exited.


def _traffic(run: Run, cluster: ObservedCluster, client: str, program: Sequence[str], partitions: int) -> Samples:
    size = f"{partitions:,} partitions"
    with _idle_consumer(cluster, program, partitions):
        before = cluster.scrape()
        run.sleep(SETTLE_SECONDS)
        usages = [cluster.usage(partial(run.sleep, ROUND_SECONDS)) for _ in range(run.rounds)]
        after = cluster.scrape()
    for usage in usages:
        rate = usage.peer_messages / usage.cpu.seconds
        yield Sample(f"Peer messages, {size}", client, rate, "/s", MESSAGES_PER_SECOND_MAX)
    # The other nodes also count the replicas that the scrape of node 1 has woken.
    awake = round(after.sum("chronik_raft_groups_awake", node_id=1))
    yield Sample(f"Replicas awake on one node, {size}", client, awake, limit=AWAKE_REPLICAS_MAX)
    yield Sample(f"Fetches with an error, {size}", client, Increase(before, after).failed_fetches, limit=0)


def _cpu_time(run: Run, cluster: ObservedCluster, client: str, program: Sequence[str], partitions: int) -> Samples:
    cores: dict[str, list[float]] = {LOCAL: [], LINEARIZABLE: []}
    with _idle_consumer(cluster, program, partitions):
        for consistency in list(cores) * run.rounds:
            set_consistency(cluster.servers, TOPIC, consistency)
            run.sleep(SETTLE_SECONDS)
            cpu = cpu_usage(cluster.servers, partial(run.sleep, ROUND_SECONDS))
            cores[consistency].append(cpu.total / cpu.seconds)
    for value in cores[LINEARIZABLE]:
        yield Sample(f"Broker CPU use, {partitions:,} partitions", client, value * 100, "% of a core")
    yield from relative(
        "Broker CPU use, relative to the consistency `local`", client, cores[LINEARIZABLE], cores[LOCAL], CPU_RATIO_MAX
    )
