"""Records the start and the outcome of a request."""

from collections.abc import Mapping
from typing import Any

from .._cluster.event_log import EventLog
from .._common import clock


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


class Recorder:
    """The part of a :class:`History` through which wrapped clients record their requests."""

    def __init__(self) -> None:
        """Creates an empty history."""
        self._log = EventLog()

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
