"""Runs a consumer of each client library in its own process, and counts the records that it receives.

Each program takes the bootstrap servers, a topic, a number of partitions and a rack, which may be empty. It reads that
many partitions from offset 0 until it is killed. It prints 0 when it starts to poll, and then its total number of
records whenever that rises.
"""

import subprocess
import sys
import threading
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

from tests.support.apache_kafka import JARS, java
from tests.support.jdk import JAVAC

from ..brokers import has_kafka
from ..clients import TIMEOUT_SECONDS
from ..run import Run

LIBRDKAFKA, KAFKA_PYTHON, JAVA = "librdkafka", "kafka-python", "Java client"
FOLDER = Path(__file__).parent
# Enough time for all idle groups to hibernate.
SETTLE_SECONDS = 3


def consumer_programs(run: Run) -> dict[str, list[str]]:
    """Returns the command of each client. The Java client comes with Apache Kafka, and is left out with it."""
    programs = {name: [sys.executable, str(FOLDER / "counting.py"), name] for name in (LIBRDKAFKA, KAFKA_PYTHON)}
    if has_kafka(run):
        # The last class path applies.
        programs[JAVA] = java("-cp", f"{JARS}/*:{run.folder}", "Counting")
        compiler = [*JAVAC, "-cp", f"{JARS}/*", "-d", str(run.folder), str(FOLDER / "Counting.java")]
        subprocess.run(compiler, check=True, timeout=TIMEOUT_SECONDS)
    return programs


class RunningConsumer:
    def __init__(self, process: subprocess.Popen[str]) -> None:
        self.received = -1
        """The number of records so far, or -1 before the first poll."""
        self._process = process
        self._has_exited = False
        self._changed = threading.Condition()

    def has_received(self, count: int, timeout: float) -> bool:
        """Waits for a total of `count` records, and returns False after the timeout."""
        with self._changed:
            self._changed.wait_for(lambda: self.received >= count or self._has_exited, timeout)
            if self._has_exited:
                raise RuntimeError(f"the consumer exited with status {self._process.wait()}: {self._process.args!r}")
            return self.received >= count

    def wait_for(self, count: int) -> None:
        if not self.has_received(count, TIMEOUT_SECONDS):
            raise TimeoutError(f"the consumer received {self.received} of {count} records within {TIMEOUT_SECONDS} s")

    def follow_output(self) -> None:
        assert self._process.stdout is not None
        for line in self._process.stdout:
            with self._changed:
                self.received = int(line)
                self._changed.notify_all()
        with self._changed:
            self._has_exited = True
            self._changed.notify_all()


@contextmanager
def running_consumer(
    program: Sequence[str], servers: str, topic: str, partitions: int, rack: str = ""
) -> Iterator[RunningConsumer]:
    command = [*program, servers, topic, str(partitions), rack]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as process:
        consumer = RunningConsumer(process)
        reader = threading.Thread(target=consumer.follow_output)
        reader.start()
        try:
            yield consumer
        finally:
            process.kill()
            reader.join()
