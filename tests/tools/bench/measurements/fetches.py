"""Times Fetch requests that are sent without a client library, on clusters of three processes that take turns."""

from __future__ import annotations

from contextlib import ExitStack
from functools import partial
from itertools import count
from statistics import median

from chronik.testing import Connection
from tests.support.servers import SERVER, Servers, server_cluster

from ..brokers import create_topic, follower_of
from ..clients import TIMEOUT_SECONDS, connected_producer, time_fetch
from ..consumers import SETTLE_SECONDS
from ..observed import cpu_usage
from ..run import Run
from ..tables import CHRONIK, Sample, Samples, relative

TOPIC = "fetched"
PARTITIONS, WIDE_FETCHES = 1_000, 30
SHARDS = {1: "one shard", 4: "four shards"}
IN_SESSION, WITHOUT_SESSION = "in a session", "without a session"
SESSION_VERSION, SESSIONLESS_EPOCH = 11, -1
SINGLE_FETCHES = 2_000
BASELINE = "relative to the baseline"
SHARD_RATIO_MAX, BASELINE_RATIO_MAX = 1.5, 1.03


class WideFetcher:
    """Fetches all partitions of an empty topic from one node."""

    def __init__(self, connection: Connection, partitions: int, *, in_session: bool) -> None:
        self._connection = connection
        requested = [{"partition": number, "partition_max_bytes": 1 << 20} for number in range(partitions)]
        self._topics = [{"topic": TOPIC, "partitions": requested}]
        self._session, self._epochs = 0, count(1)
        self._session = self._send(0 if in_session else SESSIONLESS_EPOCH)
        if in_session and not self._session:
            raise RuntimeError(f"{connection.address} did not create a fetch session")

    def fetch(self, times: int) -> None:
        for _ in range(times):
            self._send(next(self._epochs) if self._session else SESSIONLESS_EPOCH)

    def _send(self, epoch: int) -> int:
        # With `min_bytes=0`, the wait applies only to the read gate.
        fields = {"max_wait_ms": TIMEOUT_SECONDS * 1_000, "min_bytes": 0, "max_bytes": 50 << 20}
        topics = [] if self._session else self._topics
        response = self._connection.ask(
            "Fetch", SESSION_VERSION, session_id=self._session, session_epoch=epoch, topics=topics, **fields
        )
        parts = [response, *(partition for topic in response["responses"] for partition in topic["partitions"])]
        if errors := {part["error_code"] for part in parts} - {0}:
            raise RuntimeError(f"a fetch at {self._connection.address} failed with the error codes {errors}")
        return int(response["session_id"])


def shards(run: Run) -> Samples:
    partitions, fetches = run.scaled(PARTITIONS), run.scaled(WIDE_FETCHES)
    with ExitStack() as stack:
        clusters = {}
        for number in SHARDS:
            servers = _with_shards(run, number)
            create_topic(stack.enter_context(servers), TOPIC, partitions)
            clusters[number] = servers, stack.enter_context(Connection(servers[1].address, timeout=TIMEOUT_SECONDS))
        run.sleep(SETTLE_SECONDS)
        for column in (IN_SESSION, WITHOUT_SESSION):
            cpu: dict[int, list[float]] = {number: [] for number in SHARDS}
            for number, (servers, connection) in list(clusters.items()) * run.rounds:
                fetcher = WideFetcher(connection, partitions, in_session=column == IN_SESSION)
                cpu[number].append(cpu_usage(servers, partial(fetcher.fetch, fetches)).total / fetches)
                yield Sample(f"Broker CPU time per fetch, {SHARDS[number]}", column, cpu[number][-1], "s")
            yield from relative("Four shards relative to one", column, cpu[4], cpu[1], SHARD_RATIO_MAX)


def _with_shards(run: Run, number: int) -> Servers:
    return server_cluster(run.folder / str(number), lambda _: {"shards": number})


def latency(run: Run) -> Samples:
    """Times fetches of one partition. The manual describes one build, so `--write` leaves the baseline out."""
    binaries = {CHRONIK: SERVER, **({BASELINE: run.baseline} if run.baseline and not run.must_be_complete else {})}
    with ExitStack() as stack:
        connections: dict[str, dict[str, Connection]] = {"a follower": {}, "the leader": {}}
        for index, (build, binary) in enumerate(binaries.items()):
            servers = stack.enter_context(server_cluster(run.folder / str(index), binary=binary))
            create_topic(servers, TOPIC)
            connected_producer(servers.bootstrap_servers, TOPIC, {})  # Writes the record to fetch.
            for role, node in zip(connections, (follower_of(servers, TOPIC), servers.leader(TOPIC)), strict=True):
                connection = Connection(servers[node].address, timeout=TIMEOUT_SECONDS)
                connections[role][build] = stack.enter_context(connection)
        for role, by_build in list(connections.items()) * run.rounds:
            # The builds alternate with every fetch, because the machine's speed varies by more than their difference.
            seconds: dict[str, list[float]] = {build: [] for build in by_build}
            for build, connection in list(by_build.items()) * run.scaled(SINGLE_FETCHES):
                seconds[build].append(time_fetch(connection, TOPIC))
            row, own = f"Fetch of one record at {role}, p50", median(seconds[CHRONIK])
            yield Sample(row, CHRONIK, own, "s")
            if BASELINE in seconds:
                yield Sample(row, BASELINE, own / median(seconds[BASELINE]), limit=BASELINE_RATIO_MAX)
