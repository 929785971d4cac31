"""The scenario: kills the leader of each topic that a system uses while records flow, and verifies the output."""

import shutil
import time
from collections.abc import Callable
from contextlib import ExitStack, closing
from pathlib import Path

from confluent_kafka import OFFSET_BEGINNING, Consumer, Producer, TopicPartition

from chronik.testing import Connection
from tests.support.servers import Server, Servers, server_cluster

from .pipeline import PARTITIONS, TIMEOUT_SECONDS, CheckError, Pipeline, Record, System
from .verify import verify

# The leader of this partition is killed. `Servers.leader` reports the same partition.
PARTITION = 0
# How many new records must pass through that partition before a kill, while the node is down, and after its restart.
RECORDS_PER_PHASE = 100
# The duration of each poll of the output, which also paces the input.
POLL_SECONDS = 0.1
POLL_RECORDS_MAX = 1000
END_MARKER = b"end"


class Output:
    """Reads the committed records of a pipeline's output topic."""

    def __init__(self, bootstrap_servers: str, topic: str, pipeline: Pipeline) -> None:
        self.received: list[Record] = []
        self.received_in_partition: set[Record] = set()
        self._ended_partitions = 0
        self._topic, self._pipeline = topic, pipeline
        # librdkafka would log every failed connection to a killed node.
        self._settings = {"bootstrap.servers": bootstrap_servers, "log_level": 0}
        reading = {"group.id": "verifier", "enable.auto.commit": False, "isolation.level": "read_committed"}
        self._consumer = Consumer({**self._settings, **reading, "auto.offset.reset": "error"})
        self._consumer.assign([TopicPartition(topic, partition, OFFSET_BEGINNING) for partition in range(PARTITIONS)])

    def close(self) -> None:
        self._consumer.close()

    def poll(self) -> None:
        for message in self._consumer.consume(POLL_RECORDS_MAX, POLL_SECONDS):
            key, value = message.key() or b"", message.value()
            if message.error():
                raise CheckError(f"cannot consume topic {self._topic!r}: {message.error()}")
            if key == END_MARKER:
                self._ended_partitions += 1
                continue
            record = self._pipeline.decode(key.decode(), None if value is None else value.decode())
            self.received.append(record)
            if message.partition() == PARTITION:
                self.received_in_partition.add(record)

    def read_to_end(self) -> None:
        """Appends a marker to each partition and reads up to it, which a transaction that stays open would prevent."""
        with Producer({**self._settings, "enable.idempotence": True}) as producer:
            for partition in range(PARTITIONS):
                producer.produce(self._topic, key=END_MARKER, partition=partition)
            producer.flush(TIMEOUT_SECONDS)
        repeat(self.poll, lambda: self._ended_partitions == PARTITIONS, f"the end of topic {self._topic!r}")


def repeat(step: Callable[[], None], is_done: Callable[[], bool], awaited: str) -> None:
    """Like `wait_for`, but without its pauses, because the steps set their own pace."""
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while not is_done():
        if time.monotonic() > deadline:
            raise CheckError(f"timed out after {TIMEOUT_SECONDS:.0f} s waiting for {awaited}")
        step()


class Scenario:
    """The steps of a run, while the system is up."""

    def __init__(self, servers: Servers, pipeline: Pipeline, output: Output, log: Callable[[str], None]) -> None:
        self._servers, self._pipeline, self._output, self._log = servers, pipeline, output, log

    def catch_up(self) -> None:
        """Waits until the last expected record of each key has arrived. `verify` reports any gaps before them."""
        last = set({record.key: record for record in self._pipeline.expected}.values())
        repeat(self._read, lambda: last <= set(self._output.received), "the last record of each key")

    def flow(self, phase: str) -> None:
        """Writes input until enough records that were written after this call have arrived in `PARTITION`."""
        start = len(self._pipeline.expected)

        def has_flowed() -> bool:
            arrived = self._output.received_in_partition.intersection(self._pipeline.expected[start:])
            return len(arrived) >= RECORDS_PER_PHASE

        repeat(self._write_and_read, has_flowed, f"{RECORDS_PER_PHASE} new records in partition {PARTITION} {phase}")
        self._log(f"{len(self._output.received)} records have arrived {phase}")

    def kill_leader(self, topic: str) -> None:
        """Kills the leader, requires records to flow without it, and restarts it."""
        self._pipeline.write()
        victim = self._confirmed_leader(topic)
        self._servers[victim].kill()
        self._log(f"killed node {victim}, the leader of {topic}-{PARTITION}")
        self.flow(f"while node {victim} is down")
        self._log(f"node {self._confirmed_leader(topic)} now leads {topic}-{PARTITION}")
        self._servers[victim].spawn()
        self._servers.wait_until_healthy(None)
        self.flow(f"after the restart of node {victim}")

    def _confirmed_leader(self, topic: str) -> int:
        """Returns the node that has the highest leader epoch, once that node reports itself as the leader."""
        leader = -1

        def is_confirmed() -> bool:
            nonlocal leader
            leader = self._servers.leader(topic)
            return leader in self._servers and reported_leader(self._servers[leader], topic) == leader

        repeat(self._write_and_read, is_confirmed, f"a leader of {topic}-{PARTITION}")
        return leader

    def _read(self) -> None:
        self._pipeline.check()
        self._output.poll()

    def _write_and_read(self) -> None:
        self._pipeline.write()
        self._read()


def reported_leader(server: Server, topic: str) -> int | None:
    metadata = server.metadata([topic])
    return metadata.topics[0].partitions[PARTITION].leader if metadata else None


def run_scenario(system: System, folder: Path, log: Callable[[str], None]) -> None:
    """Installs and checks a system. The logs of all processes stay in `folder`."""
    command = system.install()
    shutil.rmtree(folder, ignore_errors=True)
    with server_cluster(folder) as servers, ExitStack() as reading:
        with Connection(servers[1].address, timeout=TIMEOUT_SECONDS) as connection:
            for topic in system.topics:
                connection.create_topic(topic, PARTITIONS, len(servers), timeout_ms=int(TIMEOUT_SECONDS * 1000))
        servers.wait_until_healthy(system.topics)
        with system.start(command, folder, servers.bootstrap_servers) as pipeline:
            output = reading.enter_context(closing(Output(servers.bootstrap_servers, system.topics[-1], pipeline)))
            scenario = Scenario(servers, pipeline, output, log)
            scenario.catch_up()
            scenario.flow("before the first kill")
            for topic in system.topics:
                scenario.kill_leader(topic)
            scenario.catch_up()
        output.read_to_end()
    verify(pipeline.expected, output.received, system.guarantee)
    duplicates = len(output.received) - len(pipeline.expected)
    log(f"all {len(pipeline.expected)} records arrived in order, with {duplicates} duplicates")
