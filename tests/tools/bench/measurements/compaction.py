"""Measures compaction on a node that shares one core with a busy process.

All threads of the node share one core with a busy process. A compaction lasts from the change of `cleanup.policy` until
the last obsolete record is gone. Each log has 100 keys.
"""

import os
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from functools import partial
from pathlib import Path

from chronik.testing import Connection, encode_batch, wait_for
from tests.support.servers import Server

from ..brokers import Column, configure_topic, create_topic, on_one_node
from ..clients import TIMEOUT_SECONDS
from ..run import Run
from ..tables import CHRONIK, KAFKA, Samples, ratios

# The number of batches, the records per batch and the size of a value. The first log resembles an offsets topic.
LOGS = [(60_000, 1, 100), (2_000, 100, 1_000)]
KEYS, PIPELINE_DEPTH = 100, 100
SEGMENT_BYTES = 8 << 20
POLL_SECONDS = 0.02


def measure(run: Run) -> Samples:
    samples = list(on_one_node(_on_a_busy_core, settings={"log.cleaner.backoff.ms": "100"})(run))
    yield from samples
    yield from (ratio._replace(limit=1.0) for ratio in ratios(samples, CHRONIK, KAFKA, "relative to Kafka"))


def _on_a_busy_core(run: Run, server: Server) -> Column:
    with Connection(server.address, timeout=TIMEOUT_SECONDS) as connection:
        for number, (batches, records, value_bytes) in enumerate(LOGS * run.rounds):
            create_topic(server, topic := f"compacted-{number}", config={"segment.bytes": str(SEGMENT_BYTES)})
            count = max(run.scaled(batches), 2 * KEYS)
            keyed = [encode_batch([bytes(value_bytes)] * records, key=b"%d" % key) for key in range(KEYS)]
            # Only closed segments are compacted.
            filler = [encode_batch([bytes(SEGMENT_BYTES // 16)], key=b"filler")] * 16
            _write(connection, topic, [keyed[index % KEYS] for index in range(count)] + filler)
            with _sharing_one_core(server.process.pid):
                began = time.monotonic()
                configure_topic(server, topic, "cleanup.policy", "compact")
                last_obsolete = (count - KEYS) * records - 1
                wait_for(partial(_is_removed, connection, topic, last_obsolete), TIMEOUT_SECONDS, "the compaction")
                seconds = time.monotonic() - began
            yield f"Time to compact {count:,} batches of {records * value_bytes:,} bytes", seconds, "s"
            connection.delete_topic(topic)


def _write(connection: Connection, topic: str, batches: list[bytes]) -> None:
    wait_for(lambda: connection.list_offsets(topic).error_code == 0, TIMEOUT_SECONDS, f"the leader of {topic}")
    for first in range(0, len(batches), PIPELINE_DEPTH):
        pending = [connection.start_produce(topic, batch) for batch in batches[first : first + PIPELINE_DEPTH]]
        if errors := {connection.finish_produce(correlation).error_code for correlation in pending} - {0}:
            raise RuntimeError(f"cannot write to {topic}: error codes {errors}")


def _is_removed(connection: Connection, topic: str, offset: int) -> bool:
    # Frequent fetches would compete with the compaction for the core.
    time.sleep(POLL_SECONDS)
    response = connection.fetch(topic, offset, max_bytes=1)
    return response.error_code == 0 and all(record.offset != offset for record in response.records)


@contextmanager
def _sharing_one_core(pid: int) -> Iterator[None]:
    cores = os.sched_getaffinity(0)
    with subprocess.Popen([sys.executable, "-c", "while True: pass"]) as neighbour:
        try:
            _pin(neighbour.pid, {min(cores)})
            _pin(pid, {min(cores)})
            yield
        finally:
            neighbour.kill()
    _pin(pid, cores)


def _pin(pid: int, cores: set[int]) -> None:
    for thread in Path(f"/proc/{pid}/task").iterdir():
        with suppress(ProcessLookupError):
            os.sched_setaffinity(int(thread.name), cores)
