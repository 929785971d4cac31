"""`History`: a log of client operations in order of completion, and the interface to the consistency checker."""

from __future__ import annotations

import json
import os
import threading
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager
from typing import Any

from .. import _chronik
from .._common import clock
from ..errors import HistoryError
from ..verdict import Verdict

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


class Operation:
    """A request in flight, from ``History.begin``. Complete it with exactly one of ``ok``, ``fail`` and ``info``."""

    __slots__ = ("_event", "_log")

    def __init__(self, log: EventLog, event: dict[str, Any]) -> None:
        """For internal use; call ``History.begin``."""
        self._log = log
        self._event = event

    def answered(self) -> None:
        """Records the arrival time of the response, so that the time to decode it is not counted."""
        self._event["t_ret_ns"] = clock.monotonic_ns()

    def ok(self, result: Mapping[str, Any] | None = None) -> None:
        """Records that the request succeeded with the given result."""
        self._complete("ok", result, None)

    def fail(self, error_code: int, result: Mapping[str, Any] | None = None) -> None:
        """Records that the request was rejected with a Kafka error code and had no effect."""
        self._complete("fail", result, error_code)

    def info(self, error_code: int | None = None) -> None:
        """Records that the outcome is unknown: there was no response, or an error such as a timeout."""
        self._complete("info", None, error_code)

    def _complete(self, status: str, result: Mapping[str, Any] | None, error_code: int | None) -> None:
        event = self._event
        event.setdefault("t_ret_ns", clock.monotonic_ns())
        event["result"] = result
        event["err"] = error_code
        event["status"] = status
        self._log.complete(event)


class History:
    """A thread-safe log of client requests and responses, which can be checked against the consistency guarantees.

    Record events with :meth:`wrap` or :meth:`begin`, or use ``Cluster.history``, and then call :meth:`check`. Times
    come from the machine's monotonic clock, so histories from several processes on one machine can be merged. The
    checker identifies records by value, so the values in a partition must be unique.

    Example:
        history = History()
        producer = history.wrap(KafkaProducer(bootstrap_servers=cluster.bootstrap_servers))
        producer.send("orders", b"1", partition=0).get(timeout=30)
        history.check()
    """

    def __init__(self) -> None:
        """Creates an empty history."""
        self._log = EventLog()

    def __len__(self) -> int:
        return len(self._log)

    def begin(
        self,
        op: str,
        *,
        client: str,
        key: str | None = None,
        node: int | None = None,
        args: Mapping[str, Any] | None = None,
        at_ns: int | None = None,
    ) -> Operation:
        """Records the start of a request.

        Args:
            op: The operation, such as ``"send"`` or ``"fetch"``. The crate ``chronik-history`` defines the operations,
                their arguments and their results.
            client: The client's name.
            key: The partition, as ``topic/partition``.
            node: The ID of the node that receives the request.
            args: The arguments of the operation.
            at_ns: The start time from :meth:`now`, if the request was sent earlier.

        Returns:
            The operation, to be completed when the response arrives.

        Example:
            operation = history.begin("send", client="app", key="orders/0", args={"values": ["a"], "acks": -1})
            operation.ok({"offset": 7})
        """
        event = {
            "t_inv_ns": self.now() if at_ns is None else at_ns,
            "proc": "",
            "client": client,
            "node": node,
            "op": op,
            "key": key,
            "args": args,
        }
        if op == "send":
            self._log.begin_send(event)
        return Operation(self._log, event)

    @staticmethod
    def now() -> int:
        """Returns the current time on the clock of all events: ``time.perf_counter_ns()``."""
        return clock.monotonic_ns()

    def wrap(self, client: Any, *, client_name: str | None = None, node: int | None = None) -> Any:
        """Wraps a client so that its requests are recorded.

        The client behaves as before, except that a producer's ``send`` requires ``partition=`` if the topic has more
        than one partition.

        Args:
            client: A ``KafkaProducer`` or ``KafkaConsumer`` of kafka-python, or a :class:`Connection`. The values that
                it writes must be unique within a partition.
            client_name: The client's name in the history. The default is its ``client_id``.
            node: For a ``Connection``, the ID of the node that it is connected to.

        Returns:
            An object to use in place of the client.

        Raises:
            InvalidTypeError: The client is of another type.

        Example:
            consumer = history.wrap(KafkaConsumer("orders", bootstrap_servers=cluster.bootstrap_servers))
        """
        from ._wrapped import wrap

        return wrap(client, self, client_name, node)

    @contextmanager
    def fault(self, text: str, *, paused: Iterable[int] = ()) -> Iterator[None]:
        """Records a fault that lasts for the duration of a ``with`` block.

        Args:
            text: A description of the fault, for the checker's report.
            paused: The IDs of nodes that are frozen or unreachable. Their responses may be late by that duration.

        Example:
            with history.fault("SIGSTOP of node 2", paused=[2]):
                pause_and_resume(server)
        """
        operation = self.begin("fault", client="faults", args={"text": text, "paused": list(paused)})
        try:
            yield
        finally:
            operation.ok()

    def extend(self, lines: Iterable[str]) -> None:
        """Adds events from another history, given as JSON lines."""
        self._log.extend(lines)

    def save(self, path: str | os.PathLike[str]) -> None:
        """Writes the events to the file ``path`` in JSON Lines format."""
        with open(path, "w", encoding="utf-8", newline="\n") as file:
            file.write(self._log.text())

    @classmethod
    def load(cls, path: str | os.PathLike[str]) -> History:
        """Returns the history in the file ``path``, which :meth:`save` wrote."""
        history = cls()
        with open(path, encoding="utf-8") as file:
            history.extend(file)
        return history

    def check(self, *, raise_on_anomaly: bool = True) -> Verdict:
        """Checks the recorded events against the consistency guarantees.

        Args:
            raise_on_anomaly: Whether a violation raises an exception instead of returning a false verdict.

        Returns:
            The verdict.

        Raises:
            HistoryError: A guarantee is violated. This is an ``AssertionError``.

        Example:
            assert history.check().events > 0
        """
        result = _chronik.check_history(self._log.text().encode())
        verdict = Verdict(result.events, result.anomalies, result.report)
        if raise_on_anomaly and not verdict:
            raise HistoryError(verdict.text, verdict)
        return verdict


def log_of(history: History) -> EventLog:
    """Returns the events of a history, for other modules of this package."""
    return history._log  # noqa: SLF001
