"""Helpers for the tests of `chronik-server backup`, `restore` and `recover`."""

import contextlib
import subprocess
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path

from confluent_kafka import Consumer, KafkaError, Message, Producer, TopicPartition

from tests.support.ports import free_ports
from tests.support.servers import ENVIRONMENT, SERVER, UNRESTRICTED_ACLS, single_server

TIMEOUT = 60
SETTINGS = {
    **UNRESTRICTED_ACLS,
    "offsets.topic.num.partitions": 2,
    "transaction.state.log.num.partitions": 2,
    "log.retention.check.interval.ms": 100,
    "log.cleaner.backoff.ms": 100,
}


@dataclass
class Endpoints:
    address: str
    schema_registry_url: str


@contextlib.contextmanager
def serve(data: Path, *flags: str) -> Iterator[Endpoints]:
    """Runs a single node with a Schema Registry on `data`, kills it at the end, and checks that it logged no error."""
    (registry,) = free_ports(1)
    with single_server(data, f"--schema-registry={registry}", *flags, settings=SETTINGS) as server:
        yield Endpoints(server.address, f"http://127.0.0.1:{registry}")
    assert "ERROR" not in server.log(), server.log()


def command(data: Path, *arguments: str | Path, code: int = 0, wrapper: Sequence[str] = ()) -> str:
    """Runs `chronik-server` on a data directory. Returns its output and errors, with single spaces between words."""
    line = [*wrapper, SERVER, "--data-dir", data, *arguments]
    done = subprocess.run(line, capture_output=True, text=True, timeout=3 * TIMEOUT, env=ENVIRONMENT, check=False)
    assert done.returncode == code, done.stdout + done.stderr
    return " ".join((done.stdout + done.stderr).split())


def tree(folder: Path) -> dict[Path, bytes | None]:
    """Returns the files and directories below `folder`, with the contents of the files."""
    return {path: path.read_bytes() if path.is_file() else None for path in folder.rglob("*")}


def consumer(address: str) -> contextlib.closing[Consumer]:
    """Returns a `read_committed` consumer of the group `billing`."""
    settings = {"group.id": "billing", "enable.auto.commit": False, "enable.partition.eof": True}
    settings |= {"fetch.wait.max.ms": 10, "auto.offset.reset": "earliest"}
    return contextlib.closing(Consumer({"bootstrap.servers": address, **settings}))


def transactional_producer(address: str, transactional_id: str = "shop") -> Producer:
    """Returns a producer that is ready to begin a transaction."""
    # With sparse connections, librdkafka often waits 500 ms before it looks for the coordinator.
    settings = {"transactional.id": transactional_id, "linger.ms": 0, "enable.sparse.connections": False}
    producer = Producer({"bootstrap.servers": address, **settings})
    producer.init_transactions(TIMEOUT)
    producer.list_topics(timeout=TIMEOUT)
    return producer


def read(address: str, topic: str) -> list[Message]:
    """Returns the committed records of partition 0."""
    with consumer(address) as reader:
        # With a logical offset, librdkafka waits 500 ms. If the log starts later, `auto.offset.reset` applies.
        reader.assign([TopicPartition(topic, 0, 0)])
        messages = []
        while (message := reader.poll(TIMEOUT)).error() is None:
            messages.append(message)
        assert message.error().code() == KafkaError._PARTITION_EOF, message.error()
        return messages


def values(address: str, topic: str) -> list[bytes]:
    return [message.value() for message in read(address, topic)]


def committed_offset(address: str, topic: str) -> int:
    with consumer(address) as reader:
        return reader.committed([TopicPartition(topic, 0)], TIMEOUT)[0].offset


def corrupt_record(data: Path, value: bytes) -> None:
    """Changes the stored bytes of the record with this value."""
    (segment,) = (path for path in data.glob("*/*.log") if value in path.read_bytes())
    segment.write_bytes(segment.read_bytes().replace(value, value.upper()))
