"""The pipeline of a program that copies each record of one topic, in upper case, to the same partition of another."""

from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path

from confluent_kafka import KafkaError, Message, Producer

from .pipeline import PARTITIONS, TIMEOUT_SECONDS, CheckError, Record
from .processes import Process, running

TOPICS = INPUT, OUTPUT = ("input", "output")
INITIAL_WRITES = 50


class Input:
    """Produces numbered records. Each partition has one key, so the order of a key is that of its partition."""

    def __init__(self, bootstrap_servers: str) -> None:
        self.expected: list[Record] = []
        self.errors: list[KafkaError] = []
        settings = {"bootstrap.servers": bootstrap_servers, "enable.idempotence": True, "log_level": 0}
        self.producer = Producer(settings)

    def write(self) -> None:
        for partition in range(PARTITIONS):
            key, value = f"key-{partition}", f"record-{len(self.expected)}"
            self.producer.produce(INPUT, value, key, partition, on_delivery=self._on_delivery)
            self.expected.append(Record(key, value.upper()))

    def check(self) -> None:
        self.producer.poll(0)
        if self.errors:
            raise CheckError(f"cannot produce to topic {INPUT!r}: {self.errors[0]}")

    def _on_delivery(self, error: KafkaError | None, _: Message) -> None:
        if error is not None:
            self.errors.append(error)


class Copy:
    def __init__(self, source: Input, process: Process) -> None:
        self.expected = source.expected
        self._source, self._process = source, process

    def write(self) -> None:
        self._source.write()

    def decode(self, key: str, value: str | None) -> Record:
        return Record(key, value)

    def check(self) -> None:
        self._source.check()
        self._process.check()


@contextmanager
def copying(
    command: list[str], folder: Path, bootstrap_servers: str, environment: Mapping[str, str] | None = None
) -> Iterator[Copy]:
    """Runs a program whose arguments are the bootstrap servers, the two topics and a folder for its state."""
    source = Input(bootstrap_servers)
    try:
        for _ in range(INITIAL_WRITES):
            source.write()
        source.producer.flush(TIMEOUT_SECONDS)
        arguments = [bootstrap_servers, INPUT, OUTPUT, str(folder / "state")]
        with running([*command, *arguments], folder / f"{folder.name}.log", cwd=folder, env=environment) as process:
            yield Copy(source, process)
    finally:
        source.producer.purge()
        source.producer.close()
