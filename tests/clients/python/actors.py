"""The parts of the job `actors` that the Python libraries share. `tests/clients/ACTORS.md` defines the job."""

import json
import logging
import os
import queue
import random
import string
import sys
import threading
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from functools import partial
from typing import Any, NoReturn

POLL_MS = 500
ALPHABET = (string.ascii_letters + string.digits).encode()
PADDING = random.Random(0).randbytes(1 << 20).translate((ALPHABET * 5)[:256])
OUTPUT_LOCK = threading.Lock()


class Actor:
    """A producer or consumer. Each command calls the method of its name on the actor's thread.

    A subclass implements the commands and `close`. An exception that escapes from a command kills the actor.
    """

    def __init__(self, id: str) -> None:
        self.id = id
        self.client: Any = None
        self.commands: queue.SimpleQueue[Callable[[], None]] = queue.SimpleQueue()
        threading.Thread(target=self._run, daemon=True).start()

    def _run(self) -> None:
        try:
            while True:
                self.commands.get()()
        except Exception as error:
            # confluent-kafka runs a callback while a fatal error is pending, which Python reports as a SystemError.
            self.report("died", error=repr(error.__cause__ if isinstance(error, SystemError) else error))
        with suppress(Exception):
            self.close()

    def close(self) -> None:
        raise NotImplementedError

    def kill(self, error: Exception) -> None:
        """Raises a fatal error on the actor's thread. Any thread may call this method."""

        def fail() -> NoReturn:
            raise error

        self.commands.put(fail)

    def report(self, event: str, **fields: Any) -> None:
        line = json.dumps({"event": event, "id": self.id, **fields})
        with OUTPUT_LOCK:
            sys.stdout.write(line + "\n")
            sys.stdout.flush()

    def warn(self, error: object) -> None:
        self.report("warning", error=repr(error))

    def values(self, first: str, count: str, size: str) -> Iterator[tuple[int, bytes]]:
        """Yields the number and the value of each record of a `send` command."""
        for number in range(int(first), int(first) + int(count)):
            value = f"{self.id}:{number}:".encode()
            while len(value) < int(size):
                value += PADDING[: int(size) - len(value)]
            yield number, value

    def report_delivery(self, number: int, offset: int | None) -> None:
        self.report("delivered", number=number, offset=-1 if offset is None else max(offset, -1))

    def report_failure(self, number: int, error: object) -> None:
        self.report("failed", number=number, error=repr(error))

    def report_assignment(self, partitions: Iterable[Any]) -> None:
        self.report("assigned", partitions=sorted(partition.partition for partition in partitions))

    def report_poll(self, polled: dict[Any, list[Any]]) -> dict[Any, int]:
        """Reports a poll of kafka-python or aiokafka, and returns the offsets to commit."""
        for records in polled.values():
            for record in records:
                self.report("record", partition=record.partition, offset=record.offset, value=label(record.value))
        return {partition: records[-1].offset + 1 for partition, records in polled.items() if records}

    def report_commit(self, offsets: dict[Any, int]) -> None:
        for partition, offset in offsets.items():
            self.report("committed", partition=partition.partition, offset=offset)


def label(value: bytes) -> str:
    """Returns the text before the second colon of a record's value."""
    return b":".join(value.split(b":", 2)[:2]).decode()


def serve(actor_class: type[Actor]) -> NoReturn:
    """Passes the commands on standard input to their actors, and exits the process when the input ends."""
    logging.basicConfig(level=logging.WARNING, format="%(asctime)s %(levelname)s %(name)s %(message)s")
    actors: dict[str, Actor] = {}
    for line in sys.stdin:
        name, *words = line.split()
        arguments = dict(word.split("=", 1) for word in words)
        id = arguments.pop("id")
        if "from" in arguments:  # a keyword in Python
            arguments["start"] = arguments.pop("from")
        if id not in actors:
            actors[id] = actor_class(id)
        actors[id].commands.put(partial(getattr(actors[id], name), **arguments))
    with OUTPUT_LOCK:
        os._exit(0)
