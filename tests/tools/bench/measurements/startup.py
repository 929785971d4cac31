"""Compares chronik, librdkafka's mock, kfake and Apache Kafka as a test sees them: the start and the first records.

The first round trip writes a record to a new topic and reads it in a new group, with confluent-kafka. Kafka's initial
rebalance delay is set to 0, and the mock keeps its default of 3 s. No broker is warmed up.
"""

import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, closing, contextmanager
from pathlib import Path
from statistics import median

from confluent_kafka import Consumer, Producer

from chronik import Cluster
from chronik.testing import Connection
from tests.support.apache_kafka import java, single_kafka

from ..brokers import build_kfake, has_kafka
from ..clients import TIMEOUT_SECONDS, new_producer, read_one, single_record_p50, write
from ..run import Run
from ..tables import CHRONIK, KAFKA, KFAKE, MOCK, Sample, Samples

STARTS_PER_ROUND = 7
SINGLE_RECORDS = 1_000
MOCK_SETTINGS = {"test.mock.num.brokers": 3, "log_level": 0}
# The brokers that run inside the test's process are imported and loaded at their first start.
FIRST_STARTS = {
    CHRONIK: "import chronik; cluster = chronik.Cluster(3).start()",
    MOCK: f"import confluent_kafka; owner = confluent_kafka.Producer({MOCK_SETTINGS}); owner.list_topics()",
}

# Runs a broker for the duration of a `with` block, and yields its bootstrap servers.
Launcher = Callable[[], AbstractContextManager[str]]


def measure(run: Run) -> Samples:
    brokers: dict[str, Launcher] = {CHRONIK: _chronik, MOCK: _mock}
    if kfake := build_kfake(run):
        brokers[KFAKE] = lambda: _kfake(kfake)
    if has_kafka(run):
        java()  # Downloads the jars before the clock starts.
        brokers[KAFKA] = lambda: _apache_kafka(run.folder)
    for _ in range(run.rounds):
        for name, launch in brokers.items():
            # A single start of a few milliseconds is too noisy.
            starts = [] if name == KAFKA else [_time_start(launch) for _ in range(STARTS_PER_ROUND - 1)]
            began = time.perf_counter()
            with launch() as servers:
                starts.append(time.perf_counter() - began)
                first = _time_in_new_process(FIRST_STARTS[name]) if name in FIRST_STARTS else median(starts)
                yield Sample("Time of the first start in a process", name, first, "s")
                yield Sample("Time of a later start", name, median(starts), "s")
                yield Sample("First round trip", name, _time_round_trip(servers), "s")
                latency = single_record_p50(servers, "orders", run.scaled(SINGLE_RECORDS))
                yield Sample("Latency of one record at a time, p50", name, latency, "s")
                with Connection(servers) as connection:
                    yield Sample("Kafka APIs offered", name, len(connection.api_versions()))


def _time_start(launch: Launcher) -> float:
    began = time.perf_counter()
    with launch():
        return time.perf_counter() - began


def _time_in_new_process(code: str) -> float:
    program = f"from time import perf_counter; began = perf_counter(); {code}; print(perf_counter() - began)"
    return float(subprocess.check_output([sys.executable, "-c", program], timeout=TIMEOUT_SECONDS))


def _time_round_trip(servers: str) -> float:
    """Writes a record to a new topic and reads it in a new consumer group."""
    began = time.perf_counter()
    write(new_producer(servers, {"linger.ms": 0}), "orders", b"hello")
    config = {"bootstrap.servers": servers, "group.id": "g", "auto.offset.reset": "earliest", "log_level": 3}
    with closing(Consumer(config)) as reader:
        reader.subscribe(["orders"])
        read_one(reader)
    return time.perf_counter() - began


@contextmanager
def _chronik() -> Iterator[str]:
    with Cluster(3) as cluster:
        yield cluster.bootstrap_servers


@contextmanager
def _mock() -> Iterator[str]:
    # The mock lives as long as the client that created it.
    owner = Producer(MOCK_SETTINGS)
    brokers = owner.list_topics(timeout=TIMEOUT_SECONDS).brokers.values()
    yield ",".join(f"{broker.host}:{broker.port}" for broker in brokers)


@contextmanager
def _kfake(binary: Path) -> Iterator[str]:
    with subprocess.Popen([binary, "-brokers=3"], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:
        assert process.stdout is not None
        yield process.stdout.readline().strip().removeprefix("ready address=")


@contextmanager
def _apache_kafka(folder: Path) -> Iterator[str]:
    with single_kafka(Path(tempfile.mkdtemp(dir=folder)), {"group.initial.rebalance.delay.ms": 0}) as kafka:
        yield kafka.address
