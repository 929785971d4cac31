"""The handle of an interception (a rule that counts, delays or fails client requests), and the requests it matches."""

import os
from collections.abc import Iterator
from contextlib import AbstractContextManager, contextmanager
from types import TracebackType
from typing import NamedTuple

from ._cluster import lifetime, options
from ._cluster.fault_table import Entry, Part
from ._cluster.faults import Kind
from ._common.durations import Duration
from ._common.suggestions import did_you_mean
from ._waiting.blocking import Condition, wait_for
from .errors import ClusterTimeoutError, FalsePassError, NotFoundError
from .fault import Fault, note_faults
lazy from . import _chronik
lazy from ._cluster.record_selector import RecordSelector
lazy from ._cluster.runtime import Runtime
lazy from ._cluster.steps import FaultSpan

REQUESTS_MAX = 2**63 - 1
_CLIENT_IDS_LISTED_MAX = 10


class InterceptedRequest(NamedTuple):
    """A request in :attr:`Interception.requests`.

    Attributes:
        api: Kafka's name of the API, such as ``"Produce"``.
        version: The version of the API.
        client_id: The client id in the request header, or None if the client sent none.
        topics: The topics that the request names, at most 64. Empty for a request for all topics.
        node: The id of the node that received the request.
        time: When the request arrived, in seconds since the Unix epoch, by the broker clock.
    """

    api: str
    version: int
    client_id: str | None
    topics: list[str]
    node: int
    time: float


class Filters(NamedTuple):
    """The filters of an interception, used to describe it in messages and on the timeline."""

    api: str | None = None
    topic: str | None = None
    partition: int | None = None
    group: str | None = None
    transactional_id: str | None = None
    client_id: str | None = None
    node: int | None = None
    has_predicate: bool = False

    def describe(self, noun: str = "requests") -> str:
        """Returns a phrase such as ``Produce requests to topic "orders" from client "shop"``."""
        phrases = [
            ("{}", self.api),
            ("{}", noun),
            ("to partition {}", self.partition),
            ('to topic "{}"' if self.partition is None else 'of topic "{}"', self.topic),
            ('for group "{}"', self.group),
            ('with transactional id "{}"', self.transactional_id),
            ('from client "{}"', self.client_id),
            ("at node {}", self.node),
            ("with a matching record", self.has_predicate or None),
        ]
        return " ".join(template.format(value) for template, value in phrases if value is not None)


def unknown_client_message(client_id: str, known: list[str]) -> str:
    """Returns the message for a client id that no client has used."""
    listed = ", ".join(map(repr, known[-_CLIENT_IDS_LISTED_MAX:]))
    hint = did_you_mean(client_id, known) or (f"; known client ids: {listed}" if known else "")
    return f"no client with client_id={client_id!r} has connected to this cluster{hint}"


class Interception(Fault):
    """The :class:`Fault` that :meth:`Cluster.intercept` and :meth:`Cluster.unreachable` return.

    Its counters remain readable after it has ended. If an
    error, a delay or an outage ends without having affected a request, a :class:`FalsePassError` reports that, unless
    :attr:`count` or :attr:`requests` was read before.
    """

    def __init__(
        self,
        runtime: Runtime,
        engine: _chronik.Interception,
        filters: Filters,
        *,
        span: FaultSpan | None,
        seed: int | None = None,
        requires_client: bool = False,
        has_fired: bool = False,
        selector: RecordSelector | None = None,
    ) -> None:
        """Created by the cluster. Without a ``span``, it only counts, so ``recover()`` does not end it."""
        part = Part(Kind.INTERCEPTION, (engine,))
        super().__init__(runtime, Entry(filters.describe(), {part: True}, lambda: not engine.is_active()))
        if span is not None:
            self._entry.span = span
            runtime.faults.add(self._entry)
            # Lets the pytest plugin report a fault that never fired, even if the test does not end it.
            runtime.fault_checks.append(self._describe_unfired)
        self._engine, self._selector = engine, selector
        self._filters = filters
        self._seed = seed
        self._requires_client = requires_client
        # Whether a fault needs no error: it has had an effect, the test has read its requests, or it was reported.
        self._is_accounted_for = has_fired or span is None
        self._pid = os.getpid()

    @property
    def count(self) -> int:
        """How many requests it has intercepted. Those that ``skip`` or ``probability`` let pass do not count."""
        self._is_accounted_for = True
        self._raise_predicate_error()
        return self._engine.count()

    @property
    def requests(self) -> list[InterceptedRequest]:
        """The newest 1,000 requests that it has intercepted, oldest first."""
        # Not allowed in the child of a fork, where the list's lock may be held by a thread that no longer exists.
        lifetime.check_process(self._pid)
        self._is_accounted_for = True
        return [
            InterceptedRequest(
                request.api, request.version, request.client_id, request.topics, request.node, request.at_ms / 1000
            )
            for request in self._engine.requests()
        ]

    @property
    def seed(self) -> int | None:
        """The seed that reproduces the decisions of ``probability``, or None without that option."""
        return self._seed

    @property
    def is_active(self) -> bool:
        """True until it is removed or has intercepted ``times`` requests."""
        return self._engine.is_active()

    def wait(self, count: int = 1, timeout: Duration = 5.0) -> None:
        """Waits until it has intercepted a number of requests.

        A request counts when it arrives, so it may still be delayed or in progress when this method returns.

        Args:
            count: The total number of requests to wait for.
            timeout: How long to wait, in seconds or as a ``timedelta``.

        Raises:
            ClusterTimeoutError: Fewer requests matched within the timeout.

        Example:
            with cluster.intercept(api="OffsetCommit", group="billing") as commits:
                commits.wait(2, timeout=30)
        """
        with self._waiting(count, timeout) as condition:
            wait_for(*condition)

    def remove(self) -> None:
        """Ends the interception, so that later requests are served normally. Calling it again has no effect.

        Requests that it is delaying continue immediately. They still get its error or lose their response.

        Example:
            slow = cluster.intercept(delay=0.2)
            ...
            slow.remove()
        """
        self._end()
        self._raise_predicate_error()
        if problem := self._describe_unfired():
            raise FalsePassError(problem)

    def _describe_unfired(self) -> str | None:
        """Returns the problem, only once, if this is a fault that has affected no request."""
        was_accounted_for, self._is_accounted_for = self._is_accounted_for, True
        if was_accounted_for or os.getpid() != self._pid or self._engine.count():
            return None
        remedy = "check its filters" if self._seed is None else "check its filters and its probability"
        remedy += ", send the requests with a Kafka client"
        unknown = self._describe_unknown_client()
        return (
            f"a fault never fired, because it intercepted no {self._filters.describe()}; "
            f"{unknown or remedy + ', or call its wait()'}; if that is expected, check its count before it ends"
        )

    def _raise_predicate_error(self) -> None:
        if self._selector is not None and (error := self._selector.error) is not None:
            self._selector.error, self._is_accounted_for = None, True
            raise error

    def _end(self) -> None:
        # After a fork, the cluster and its interceptions belong to the parent.
        if os.getpid() == self._pid:
            self._engine.remove()
            super().remove()

    @contextmanager
    def _waiting(self, count: int, timeout: Duration) -> Iterator[Condition]:
        """Yields the condition of :meth:`wait`, and adds the number of matched requests to a timeout's message."""
        lifetime.check_process(self._pid)
        options.integer("count", count, 1, REQUESTS_MAX)
        awaited = self._filters.describe("request" if count == 1 else "requests")
        try:
            yield lambda: self.count >= count, timeout, f"{count} {awaited}"
        except ClusterTimeoutError as error:
            message, separator, hint = str(error).partition("\n")
            facts = [message, f"{self.count} matched"]
            if not self.is_active:
                facts.append("the interception has ended")
            elif problem := self._describe_unknown_client():
                facts.append(problem)
            raise ClusterTimeoutError("; ".join(facts) + separator + hint) from None

    def _describe_unknown_client(self) -> str | None:
        """Returns a message if the ``client_id`` filter names a client that has never connected."""
        client_id = self._filters.client_id
        if client_id is None or self._engine.count() or (engine := self._runtime.engine) is None:
            return None
        return None if client_id in (known := engine.client_ids()) else unknown_client_message(client_id, known)

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        # Check the client id only if the interception is still active. `reset()` ends it and clears the known client
        # ids.
        should_check_client = self._requires_client and kind is None and os.getpid() == self._pid and self.is_active
        note_faults(self, error)
        self._end()
        if kind is None:
            self._raise_predicate_error()
        problem = self._describe_unfired()
        if should_check_client and (unknown := self._describe_unknown_client()):
            raise NotFoundError(f"unreachable() had no effect: {unknown}")
        if problem and kind is None:
            raise FalsePassError(problem)

    def __repr__(self) -> str:
        state = "active" if self.is_active else "over"
        return f"<chronik.Interception of {self._filters.describe()}, {state}, {self._engine.count()} matched>"


def waiting_for(interception: Interception, count: int, timeout: Duration) -> AbstractContextManager[Condition]:
    """Returns a context manager that yields the condition of ``Interception.wait``, for asynchronous polling."""
    return interception._waiting(count, timeout)  # noqa: SLF001
