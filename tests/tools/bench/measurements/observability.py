"""Measures the overhead of recording a timeline, and the CPU time of a metrics scrape.

Each round starts its in-memory clusters in new processes, because processes differ in speed with their memory layout.

- For the timeline, one connection writes single records of 100 bytes with `acks=all` to a partition with three
  replicas, one request at a time. Short samples alternate between a cluster with a timeline and one without, because
  the overhead is smaller than the drift of the machine's speed within a second. A round reports their median ratio.
- The scraped node has 10,000 hibernating partitions, and a group with a committed offset in each.
"""

import os
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from multiprocessing import connection, get_context
from statistics import median
from typing import NamedTuple

import chronik
from chronik.testing import Connection, encode_batch, wait_for
from tests.support.web import WebClient

from .. import raw_load
from ..clients import TIMEOUT_SECONDS
from ..machine import cpu_seconds
from ..run import Run
from ..tables import CHRONIK, Sample, Samples

TOPIC, GROUP = "observed", "readers"
RECORD_BYTES, REQUESTS_PER_SAMPLE, SAMPLES = 100, 500, 20
# These samples fill the timeline, which keeps the newest 4,096 requests with records.
DISCARDED_SAMPLES = 11
PARTITIONS, SCRAPES = 10_000, 10
# The Raft groups of the metadata and of `__consumer_offsets` may stay awake.
AWAKE_GROUPS_MAX = 10
COMMIT_VERSION = 8
LAG_METRIC = "chronik_group_lag_records"


class Child(NamedTuple):
    """A process that runs a cluster with the topic `TOPIC`."""

    pid: int
    leader: str
    """The address of the leader of partition 0."""
    http_url: str


def measure(run: Run) -> Samples:
    for _ in range(run.rounds):
        yield Sample("Throughput with a timeline, relative to none", CHRONIK, _relative_throughput(run))
        yield Sample("CPU time of a metrics scrape", CHRONIK, _cpu_seconds_per_scrape(run), "s")


def _relative_throughput(run: Run) -> float:
    batch, count = encode_batch([bytes(RECORD_BYTES)]), run.scaled(REQUESTS_PER_SAMPLE)
    # The client and the clusters get a core each. The kernel's own placement changes latencies by a factor of four.
    cores = os.sched_getaffinity(0)
    with (
        _child_cluster({max(cores)}, timeline=True) as recording,
        _child_cluster({max(cores)}, timeline=False) as plain,
        Connection(recording.leader, timeout=TIMEOUT_SECONDS) as to_recording,
        Connection(plain.leader, timeout=TIMEOUT_SECONDS) as to_plain,
    ):
        os.sched_setaffinity(0, {min(cores)})
        try:
            ratios = [
                raw_load.serial_rate(to_recording, TOPIC, batch, count)
                / raw_load.serial_rate(to_plain, TOPIC, batch, count)
                for _ in range(DISCARDED_SAMPLES + SAMPLES)
            ]
        finally:
            os.sched_setaffinity(0, cores)
    return median(ratios[DISCARDED_SAMPLES:])


def _cpu_seconds_per_scrape(run: Run) -> float:
    partitions = run.scaled(PARTITIONS)
    with _child_cluster(os.sched_getaffinity(0), nodes=1, partitions=partitions, http=True) as child:
        _commit_offsets(child.leader, partitions)
        web = WebClient(child.http_url)

        def is_settled() -> bool:
            metrics = web.scrape()
            (awake,) = metrics.values("chronik_raft_groups_awake")
            return awake <= AWAKE_GROUPS_MAX and bool(metrics.values(LAG_METRIC, consumergroup=GROUP))

        wait_for(is_settled, TIMEOUT_SECONDS, "the partitions to hibernate and the metrics to report the group's lag")
        before = cpu_seconds(child.pid)
        responses = [web.request("/metrics") for _ in range(SCRAPES)]
        seconds = cpu_seconds(child.pid) - before
    # A node omits the lag if computing it times out, which would make the scrape appear cheaper.
    if not all(f"{LAG_METRIC}{{" in text for _, _, text in responses):
        raise RuntimeError(f"a scrape lacks {LAG_METRIC}; use a machine without other load")
    return seconds / SCRAPES


def _commit_offsets(address: str, partitions: int) -> None:
    topics = [{"name": TOPIC, "partitions": [{"partition_index": index} for index in range(partitions)]}]
    with Connection(address, timeout=TIMEOUT_SECONDS) as client:
        # The first lookup of a coordinator creates `__consumer_offsets`. Commits fail until the coordinator is active.
        client.ask("FindCoordinator", 2, key=GROUP)

        def is_committed() -> bool:
            (topic,) = client.ask("OffsetCommit", COMMIT_VERSION, group_id=GROUP, topics=topics)["topics"]
            return not any(partition["error_code"] for partition in topic["partitions"])

        wait_for(is_committed, TIMEOUT_SECONDS, f"the group {GROUP} to commit {partitions} offsets")


@contextmanager
def _child_cluster(
    cores: set[int], *, nodes: int = 3, partitions: int = 1, timeline: bool = True, http: bool = False
) -> Iterator[Child]:
    """Runs a cluster in its own process, so that its CPU time and its cores are separate from the client's."""
    context = get_context("spawn")
    ours, theirs = context.Pipe()
    process = context.Process(target=_serve, args=(theirs, cores, nodes, partitions, timeline, http))
    with theirs:
        process.start()
    try:
        with ours:
            yield ours.recv()
    finally:
        process.join()


def _serve(
    parent: connection.Connection, cores: set[int], nodes: int, partitions: int, timeline: bool, http: bool
) -> None:
    """Runs a cluster until the parent closes the pipe. The cluster's threads inherit the CPU affinity."""
    os.sched_setaffinity(0, cores)
    with chronik.Cluster(nodes, timeline=timeline, http=http) as cluster:
        cluster.create_topic(TOPIC, partitions)
        parent.send(Child(os.getpid(), cluster.leader(TOPIC).bootstrap_servers, cluster.http_url if http else ""))
        with suppress(EOFError):
            parent.recv()
