"""Lends this package's Kafka client and terminal to the ``cluster`` and ``configs`` commands.

The commands are written in Rust (``chronik-admin``), because ``chronik-server`` has them too. They call the methods of
:class:`Host`; see the traits ``Transport`` and ``Console`` there.
"""

import contextlib
import json
import sys

from .._common import clock
from .._kafka.client.brokers import BrokerConnection, Brokers
from .._kafka.connection.negotiated import NegotiatedConnection
from .._platform import system
from ..errors import AddressError, ChronikError, ClusterTimeoutError, KafkaError
from . import terminal
from .failures import USAGE_ERRORS, UsageError, format_error


class Host(contextlib.AbstractContextManager["Host"]):
    """The transport and the console of one command. Leaving the ``with`` block erases the progress bar."""

    notice = staticmethod(terminal.print_notice)
    explain = staticmethod(format_error)
    sleep = staticmethod(clock.sleep)

    def __init__(self, brokers: Brokers, as_json: bool) -> None:
        self.timeout = brokers.settings.timeout
        self._brokers = brokers
        self._as_json = as_json
        self._progress: terminal.Progress | None = None

    def __exit__(self, *_: object) -> None:
        self.clear_progress()

    def call(
        self, node: int | None, api: str, key: int, bodies: dict[int, bytes], seconds: float | None
    ) -> tuple[int, bytes]:
        """Sends the body of the negotiated version to a node, or to any. Returns that version and the response."""

        def exchange(connection: BrokerConnection) -> tuple[int, bytes]:
            assert isinstance(connection, NegotiatedConnection)
            version = connection.version(api)
            connection.timeout = seconds or self._brokers.settings.response_timeout
            reader = connection.call(key, version, bodies[version])
            return version, bytes(reader.take(reader.remaining))

        if node is None:
            return self._brokers.call_any(exchange)
        with self._brokers.connection_to(self._brokers.address(node)) as connection:
            return exchange(connection)

    def set_brokers(self, brokers: list[tuple[int, str, int]]) -> None:
        self._brokers.nodes = {node: {"node_id": node, "host": host, "port": port} for node, host, port in brokers}

    def classify(self, error: BaseException) -> tuple[str, str, int] | None:
        """Returns the kind, the message and the Kafka error code of an error, or None if it must end the command."""
        if isinstance(error, KafkaError):
            return "kafka", str(error), error.code
        if isinstance(error, AddressError | ClusterTimeoutError):
            return "unavailable", str(error), 0
        if isinstance(error, ChronikError):
            return "usage" if isinstance(error, USAGE_ERRORS) else "failed", str(error), 0
        return None

    def new_error(self, kind: str, text: str, code: int) -> ChronikError:
        """The reverse of ``classify``. For the kind ``unknown topic``, ``text`` is the name of the topic."""
        if kind == "kafka":
            return KafkaError(text, code)
        if kind == "unknown topic":
            return self._brokers.unknown_topic_error(text)
        return UsageError(text) if kind == "usage" else ChronikError(text)

    def print(self, value: str | None, lines: list[str]) -> None:
        """Prints the JSON text ``value``, if there is one, or ``lines``."""
        if value is not None:
            terminal.print_result(self._as_json, json.loads(value), lines)
        elif not self._as_json:
            terminal.print_lines(*lines)
        # A prompt, a long wait or an error may follow.
        sys.stdout.flush()

    def confirm(self, prompt: str) -> bool:
        if not terminal.is_interactive():
            raise UsageError("cannot ask for confirmation without a terminal, so nothing was changed; pass --yes")
        return terminal.confirm(prompt)

    def format_table(self, rows: str, columns: list[str]) -> list[str]:
        return terminal.format_table(json.loads(rows), *columns)

    def is_terminal(self) -> bool:
        return system.is_terminal(sys.stdout)

    def can_show_progress(self) -> bool:
        return terminal.can_redraw(sys.stderr)

    def show_progress(self, done: int, total: int) -> None:
        self._progress = self._progress or terminal.Progress("copying", "byte", total)
        self._progress.show(done)

    def clear_progress(self) -> None:
        if self._progress is not None:
            self._progress.erase()
        self._progress = None
