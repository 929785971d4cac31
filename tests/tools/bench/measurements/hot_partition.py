"""Measures what a record costs the servers when its consumer, at a follower, also polls many idle partitions.

A producer writes 50 records of 100 bytes per second to one of 1,000 partitions, one at a time. The consumer has the
rack of a follower of that partition. A slow consumer gets several records per fetch, which lowers the cost per record.
Three Kafka nodes with `RackAwareReplicaSelector` take turns with chronik, after a warm-up without pauses. The rounds
with 10 partitions and those without a consumer precede the others instead of alternating with them.
"""

from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from functools import partial

from chronik.testing import Connection, wait_for
from tests.support.apache_kafka import kafka_cluster
from tests.support.servers import Servers

from .. import jit
from ..brokers import create_topic, follower_of, has_kafka
from ..clients import TIMEOUT_SECONDS, connected_producer, write_at_rate
from ..consumers import LIBRDKAFKA, SETTLE_SECONDS, consumer_programs, running_consumer
from ..observed import CpuUsage, Increase, ObservedCluster, cpu_usage, observed_cluster, rack_of
from ..run import Run
from ..tables import Sample, Samples, relative

TOPIC = "hot"
FEW_PARTITIONS, MANY_PARTITIONS = 10, 1_000
VALUE = b"x" * 100
RECORDS, RECORDS_PER_SECOND = 100, 50
FOLLOWER_FETCHING = {"replica.selector.class": "org.apache.kafka.common.replica.RackAwareReplicaSelector"}
MESSAGES_MAX, KILOBYTES_MAX, WIDTH_RATIO_MAX, KAFKA_RATIO_MAX, LEADER_RATIO_MAX = 20, 3, 2, 1, 1.25


class HotTopic:
    """A topic in one cluster. Each partition has one record, and only partition 0 receives more."""

    def __init__(self, servers: Servers, partitions: int) -> None:
        create_topic(servers, TOPIC, partitions)
        self.servers = servers
        self._producer = connected_producer(servers.bootstrap_servers, TOPIC, {"linger.ms": 0}, partitions)
        self._written = 0

    def write(self, count: int, per_second: float = RECORDS_PER_SECOND) -> None:
        write_at_rate(self._producer, TOPIC, VALUE, count, per_second)
        self._written += count

    def cpu_of_writes(self, count: int) -> CpuUsage:
        return cpu_usage(self.servers, partial(self.write, count))

    @contextmanager
    def consumed_at_follower(self, program: Sequence[str], partitions: int) -> Iterator[None]:
        """Runs a consumer, which has received all records at both the start and the end of the `with` block."""
        follower = follower_of(self.servers, TOPIC)
        rack = rack_of(follower)
        wait_for(lambda: self._preferred_replica(rack) == follower, TIMEOUT_SECONDS, f"a redirect to node {follower}")
        with running_consumer(program, self.servers.bootstrap_servers, TOPIC, partitions, rack) as consumer:
            consumer.wait_for(partitions + self._written)
            yield
            consumer.wait_for(partitions + self._written)

    def _preferred_replica(self, rack: str) -> int:
        with Connection(self.servers[self.servers.leader(TOPIC)].address, timeout=TIMEOUT_SECONDS) as connection:
            return connection.fetch(TOPIC, rack=rack).preferred_read_replica


def measure(run: Run) -> Samples:
    programs, partitions = consumer_programs(run), run.scaled(MANY_PARTITIONS)
    with ExitStack() as stack:
        kafka = None
        if has_kafka(run):
            servers = stack.enter_context(kafka_cluster(run.folder / "kafka", lambda _: FOLLOWER_FETCHING))
            kafka = HotTopic(servers, partitions)
            with kafka.consumed_at_follower(programs[LIBRDKAFKA], partitions):
                load = partial(kafka.write, run.scaled(RECORDS), per_second=float("inf"))
                jit.warm_up(run, servers.process_ids(), load)
        cluster = stack.enter_context(observed_cluster(run.folder / "chronik"))
        topic = HotTopic(cluster.servers, partitions)
        run.sleep(SETTLE_SECONDS)
        alone = [topic.cpu_of_writes(run.scaled(RECORDS)) for _ in range(run.rounds)]
        for client, program in programs.items():
            yield from _measure_client(run, cluster, topic, kafka, alone, client, program)


def _measure_client(
    run: Run,
    cluster: ObservedCluster,
    topic: HotTopic,
    kafka: HotTopic | None,
    alone: list[CpuUsage],
    client: str,
    program: Sequence[str],
) -> Samples:
    count, many = run.scaled(RECORDS), run.scaled(MANY_PARTITIONS)
    few = min(FEW_PARTITIONS, many)
    with topic.consumed_at_follower(program, few):
        run.sleep(SETTLE_SECONDS)
        narrow = [topic.cpu_of_writes(count).total for _ in range(run.rounds)]
    usages, kafka_cpu = [], []
    with ExitStack() as stack:
        for consumed in filter(None, (topic, kafka)):
            stack.enter_context(consumed.consumed_at_follower(program, many))
        before = cluster.scrape()
        run.sleep(SETTLE_SECONDS)
        for _ in range(run.rounds):
            usages.append(cluster.usage(partial(topic.write, count)))
            if kafka:
                kafka_cpu.append(kafka.cpu_of_writes(count).total)
        fetches = Increase(before, cluster.scrape()).fetches

    yield Sample("Fetches per record, including the pauses", client, fetches / (count * run.rounds))
    for usage in usages:
        yield Sample("Peer messages per record", client, usage.peer_messages / count, limit=MESSAGES_MAX)
        yield Sample("Peer bytes per record", client, usage.peer_bytes / 1e3 / count, "kB", KILOBYTES_MAX)
        yield Sample("Broker CPU time per record", client, usage.cpu.total / count, "s")
    wide = [usage.cpu.total for usage in usages]
    yield from relative(f"CPU time, relative to a consumer of {few} partitions", client, wide, narrow, WIDTH_RATIO_MAX)
    if kafka:
        yield from relative("CPU time, relative to Apache Kafka", client, wide, kafka_cpu, KAFKA_RATIO_MAX)
        yield from (Sample("Apache Kafka's CPU time per record", client, cpu / count, "s") for cpu in kafka_cpu)
    leader = cluster.servers.leader(TOPIC)
    yield from relative(
        "The leader's CPU time, relative to the writes alone",
        client,
        (usage.cpu.by_node[leader] for usage in usages),
        (cpu.by_node[leader] for cpu in alone),
        LEADER_RATIO_MAX,
    )
