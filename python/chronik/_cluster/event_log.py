"""The events of a history, which the consistency checker and the timeline read."""

import json
import threading
from collections.abc import Iterable
from typing import Any

_encode = json.JSONEncoder(separators=(",", ":"), ensure_ascii=False).encode


class EventLog:
    """The thread-safe storage of a :class:`History`: completed events, and sends that are still in flight."""

    def __init__(self) -> None:
        """Creates an empty log."""
        self._lock = threading.Lock()
        self._lines: list[str] = []
        self._sends_in_flight: dict[int, dict[str, Any]] = {}

    def __len__(self) -> int:
        return len(self._lines)

    def begin_send(self, event: dict[str, Any]) -> None:
        """Tracks a send until it completes."""
        with self._lock:
            self._sends_in_flight[id(event)] = event

    def extend(self, lines: Iterable[str]) -> None:
        """Appends events that are already encoded as JSON lines."""
        with self._lock:
            self._lines += [line for line in (line.strip() for line in lines) if line]

    def text(self) -> str:
        """Returns all events as JSON lines. Sends in flight come last, with an unknown outcome."""
        with self._lock:
            lines = list(self._lines)
            # A send without a response may have been written. It is included so that a read of its records is not
            # reported as an anomaly.
            in_flight = [dict(event) for event in self._sends_in_flight.values()]
        lines += [
            _encode(event | {"t_ret_ns": None, "status": "info", "i": index})
            for index, event in enumerate(in_flight, start=len(lines))
        ]
        return "".join(line + "\n" for line in lines)

    def complete(self, event: dict[str, Any]) -> None:
        """Appends the event of a request that has completed."""
        with self._lock:
            self._sends_in_flight.pop(id(event), None)
            event["i"] = len(self._lines)
            self._lines.append(_encode(event))
