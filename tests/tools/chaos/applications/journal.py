"""The events of a run, and the client programs that report most of them."""

import json
import subprocess
import threading
import time
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import Any

from tests.clients.builds import ACTOR_RECIPES

type Event = dict[str, Any]

EXIT_SECONDS = 10


class Journal:
    """Keeps the events in the order of their arrival, and adds the `time` in seconds since the start of the run.

    An event is noted after it has happened, and a command before it is sent. A check can therefore conclude that an
    event preceded a command.
    """

    def __init__(self) -> None:
        self._started = time.monotonic()
        self._lock = threading.Lock()
        self.events: list[Event] = []
        self.listeners: dict[str, Callable[[Event], None]] = {}
        """By the id of the actor whose events they receive."""

    def now(self) -> float:
        return time.monotonic() - self._started

    def note(self, event: str, id: str = "", **fields: object) -> None:
        with self._lock:
            self.events.append(noted := {"time": self.now(), "event": event, "id": id, **fields})
            if listener := self.listeners.get(id):
                listener(noted)

    def save(self, file: Path) -> None:
        file.write_text("".join(f"{json.dumps(event)}\n" for event in self.events))


class Program:
    """A process that runs actors of one library. All such processes share the library's log."""

    def __init__(self, library: str, folder: Path, journal: Journal) -> None:
        self._library, self._journal = library, journal
        self._lock = threading.Lock()
        command = [*ACTOR_RECIPES[library].build(), "actors"]
        with (folder / f"{library}.log").open("a") as log:
            self._process = subprocess.Popen(
                command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=log, text=True, bufsize=1
            )
        self._reader = threading.Thread(target=self._read_events, name=library, daemon=True)
        self._reader.start()

    def command(self, name: str, id: str, **arguments: object) -> None:
        words = " ".join(f"{key}={value}" for key, value in arguments.items())
        assert self._process.stdin is not None
        # `has_exited` reports a program that has crashed.
        with self._lock, suppress(BrokenPipeError):
            self._process.stdin.write(f"{name} id={id} {words}\n")

    def has_exited(self) -> bool:
        return self._process.poll() is not None

    def close(self) -> None:
        self._process.kill()
        self._reader.join(EXIT_SECONDS)
        with suppress(BrokenPipeError), self._process:
            pass

    def _read_events(self) -> None:
        assert self._process.stdout is not None
        for line in self._process.stdout:
            if line.endswith("\n"):
                self._journal.note(**json.loads(line))
