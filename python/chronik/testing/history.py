"""`History`: a log of client operations in order of completion, and the interface to the consistency checker."""

import os
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from typing import Any

from .. import _chronik
from .._cluster.event_log import EventLog
from .._common.private_files import write_private_text
from ..errors import FalsePassError, HistoryError
from ..verdict import Verdict
from ._wrapped import wrap
from .operation import Recorder


class History(Recorder):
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

    def __len__(self) -> int:
        return len(self._log)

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
        write_private_text(path, self._log.text())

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
        if not verdict.events:
            raise FalsePassError(
                "the history is empty, so check() has verified nothing; enter its with block, or send the requests "
                "through the client that wrap() returns"
            )
        if raise_on_anomaly and not verdict:
            raise HistoryError(verdict.text, verdict)
        return verdict


def log_of(history: History) -> EventLog:
    """Returns the events of a history, for other modules of this package."""
    return history._log  # noqa: SLF001
