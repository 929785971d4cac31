"""Runs a schedule against running clusters: feeds their held requests to an ``Injector``, and does what it returns."""

from __future__ import annotations

import contextlib
import sys
import threading
from collections.abc import Callable
from typing import Final

from .. import _chronik
from .._cluster.base import runtime_of
from .._cluster.holding import HolderThread
from .._cluster.internal_client import WAIT_RESPONSE_SECONDS
from .._cluster.members import groups_with_members
from .._cluster.summaries import offset_ranges
from .._common import clock
from .._kafka.exceptions import raise_for_error
from ..cluster import Cluster
from ..errors import ChronikError, ClusterStateError
from . import actions, contents, limits, report
from .counting import Progress
from .groups import Groups, Member
from .injection import Injector, drop_oldest_if_full
from .messages import HELD_AFTER, HELD_BEFORE, read_message
from .tokens import Schedule
from .trace import Failure, Outcome, Partition, Trace

_OFFSETS_TOPIC: Final = "__consumer_offsets"
# No broker allocates a producer ID this high.
_MARKER_PRODUCER_ID: Final = 2**62


class Conductor:
    """The schedule of one run, and the clusters that it applies to."""

    def __init__(self, schedule: Schedule, on_fault: Callable[[], None] = lambda: None) -> None:
        """``on_fault`` is called just before each fault happens."""
        self.schedule = schedule
        self._progress = Progress(schedule)
        self._on_fault = on_fault
        self._lock = threading.RLock()
        self._clusters: list[_ConductedCluster] = []
        self._began = clock.monotonic()
        self._is_closed = False

    @property
    def trace(self) -> Trace:
        """What the clients have done. It changes until :meth:`close`."""
        return self._progress.trace

    @property
    def clusters(self) -> list[Cluster]:
        """The clusters of the run, including those that have stopped."""
        return list(dict.fromkeys(conducted.cluster for conducted in self._clusters))

    def attach(self, cluster: Cluster) -> None:
        """Holds the requests of a running cluster from now on."""
        if not self._is_closed:
            self._clusters.append(_ConductedCluster(cluster, self._progress, self._lock, self._on_fault))

    def close(self) -> None:
        """Releases all requests, and injects no more faults. Idempotent."""
        self._is_closed = True
        for conducted in self._clusters:
            conducted.close()

    def finish(self, failure: Failure | None) -> Outcome:
        """Closes the conductor, and returns the outcome of the run."""
        outcome = Outcome(self.trace, clock.monotonic() - self._began, failure)
        self.close()
        for conducted in self._clusters:
            runtime = runtime_of(conducted.cluster)
            # Passing runs with faults are compared with nothing.
            if failure is not None or not self.schedule:
                outcome.topics |= conducted.read_topics()
            outcome.application_errors += [error for running in runtime.applications for error in running.errors]
            if runtime.first_fault is not None:
                outcome.obstacle = f"it injects a fault itself ({runtime.first_fault})"
        return outcome


class _ConductedCluster:
    """The thread and the I/O for one cluster."""

    def __init__(
        self, cluster: Cluster, progress: Progress, lock: threading.RLock, on_fault: Callable[[], None]
    ) -> None:
        self.cluster = cluster
        self._runtime = runtime_of(cluster)
        self._engine = self._runtime.running_engine()
        self._progress, self._lock, self._on_fault = progress, lock, on_fault
        self._held: dict[int, _chronik.HeldRequest] = {}
        # The library and the application of each connection.
        self._senders: dict[tuple[int, int], tuple[str, int | None]] = {}
        self._movable: dict[str | None, bool] = {}
        self._topics_at_stop: contents.Contents = {}
        has_clients = cluster.stats()["connections_open"] > 0
        self._injector = Injector(progress, Groups(self._current_members() if has_clients else []), self._can_move)
        self._thread = HolderThread(self._engine, HELD_BEFORE, HELD_AFTER, self._on_request, self._on_idle)
        self._runtime.before_stop.append(self._before_stop)
        if has_clients:
            # A fetch that is already waiting for records is not held, and would deliver them uncounted.
            clock.sleep(limits.EARLIER_FETCH_SECONDS)

    def close(self) -> None:
        self._thread.close()
        with self._lock:
            clock.set_paused(self, False)
        while self._held:
            self._held.popitem()[1].release()
        with contextlib.suppress(ValueError):
            self._runtime.before_stop.remove(self._before_stop)

    def read_topics(self) -> contents.Contents:
        is_running = self._runtime.engine is self._engine
        return contents.read(self._runtime, self._progress.trace) if is_running else self._topics_at_stop

    def _current_members(self) -> list[Member]:
        applications = {
            member: index
            for index, running in enumerate(self._runtime.applications)
            for member in running.members()
            if running.restart
        }
        return [
            Member(group.name, id, client, partitions, applications.get((group.name, id)))
            for group in groups_with_members(self.cluster)
            for id, client, _, _, partitions in group.members
        ]

    def _before_stop(self) -> None:
        """Reads the topics while that is possible. A test may stop its cluster before it ends."""
        self.close()
        self._topics_at_stop = contents.read(self._runtime, self._progress.trace)

    def _on_request(self, held: _chronik.HeldRequest) -> None:
        message = read_message(held)
        if held.connection not in self._senders:
            drop_oldest_if_full(self._senders)
            application = self._application_of(held.client_port)
            self._senders[held.connection] = message.library or _guess_library(held.client_id), application
        message.library, message.application = self._senders[held.connection]
        self._held[held.id] = held
        with self._lock:
            self._perform(self._injector.on_message(message, clock.monotonic()))

    def _on_idle(self) -> None:
        with self._lock:
            self._perform(self._injector.on_time(clock.monotonic()))

    def _perform(self, due: list[actions.Action]) -> None:
        clock.set_paused(self, self._injector.is_pausing)
        for action in due:
            if isinstance(action, actions.Inject):
                self._inject(action)
                continue
            topic, partition = action.error_partition or (None, None)
            self._held.pop(action.request).release(
                error=None if action.error is None else (action.error, action.is_error_after_serving, topic, partition),
                drops_response=action.drops_response,
                fetch_ends=[(*key, end) for key, end in action.fetch_ends.items()],
            )

    def _inject(self, action: actions.Inject) -> None:
        self._on_fault()
        text = f"{action.fired.fault}: {report.describe_effect(action.fired)}"
        # The clients may remain affected, so the pytest plugin must not reuse the cluster.
        self._runtime.had_faults = True
        try:
            with self._runtime.steps.fault(text, ()):
                self._change(action.change)
        except ChronikError:
            self._progress.retract(action.fired)

    def _change(self, change: actions.Change | None) -> None:
        if isinstance(change, actions.Evict):
            self._engine.evict_member(change.group, change.member)
        elif isinstance(change, actions.Rebalance):
            self._engine.rebalance(change.group)
        elif isinstance(change, actions.MoveLeader):
            self._move_leader(change.partition)
        elif isinstance(change, actions.MoveCoordinator):
            self._move_leader((_OFFSETS_TOPIC, self._engine.coordinator_partition(change.group)))
        elif isinstance(change, actions.Kill):
            self._runtime.applications[change.application].kill()
        elif isinstance(change, actions.AppendMarker):
            self._append_marker(change)

    def _move_leader(self, partition: Partition) -> None:
        self._engine.transfer_leader(*partition, min(self._engine.followers(*partition)))

    def _append_marker(self, change: actions.AppendMarker) -> None:
        topic, number = change.partition
        with contextlib.closing(self._runtime.connect(WAIT_RESPONSE_SECONDS)) as brokers:
            if len(offset_ranges(brokers, [change.partition])[topic][number]) < change.records:
                raise ClusterStateError(f"{topic}/{number} does not have all its records yet")
            marker = {
                "producer_id": _MARKER_PRODUCER_ID,
                "transaction_result": True,
                "topics": [{"name": topic, "partition_indexes": [number]}],
            }
            with brokers.connection_to(brokers.address(self._engine.leader(topic, number))) as connection:
                (result,) = connection.ask("WriteTxnMarkers", 1, markers=[marker])["markers"]
        raise_for_error(result["topics"][0]["partitions"][0]["error_code"], f"appending a marker to {topic}/{number}")

    def _can_move(self, topic: str | None) -> bool:
        if topic not in self._movable:
            # A topic that does not exist yet may be created automatically, so that result is not kept.
            with contextlib.suppress(ChronikError):
                self._movable[topic] = bool(self._engine.followers(topic or _OFFSETS_TOPIC, 0))
        return self._movable.get(topic, False)

    def _application_of(self, port: int) -> int | None:
        candidates = enumerate(list(self._runtime.applications))
        return next((index for index, running in candidates if running.restart and running.owns_port(port)), None)


def _guess_library(client_id: str) -> str:
    """Names aiokafka, which does not identify itself in ApiVersions, by its default client ID or its module."""
    if client_id.startswith("aiokafka-") and client_id.count(".") == 2:
        return client_id.replace("-", " ", 1)
    version = getattr(sys.modules.get("aiokafka"), "__version__", None)
    return "" if version is None else f"aiokafka {version}"
