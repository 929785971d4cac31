"""Times Fetch requests that are sent without a client library, on clusters of three processes that take turns."""

from contextlib import ExitStack
from statistics import median

from chronik.testing import Connection
from tests.support.servers import SERVER, server_cluster

from ..brokers import create_topic, follower_of
from ..clients import TIMEOUT_SECONDS, connected_producer, time_fetch
from ..run import Run
from ..tables import CHRONIK, Sample, Samples

TOPIC = "fetched"
SINGLE_FETCHES = 2_000
BASELINE = "relative to the baseline"
BASELINE_RATIO_MAX = 1.03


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
