"""Runs a schedule against running clusters: feeds their held requests to an ``Injector``, and does what it returns."""

import contextlib
import hashlib
import sys
import threading
from collections.abc import Callable

from .. import _chronik
from .._cluster.base import runtime_of
from .._cluster.holding import HolderThread
from .._cluster.members import groups_with_members
from .._cluster.summaries import offset_ranges
from .._common import clock
from .._kafka.client.reader import TopicReader
from ..cluster import Cluster
from ..errors import ChronikError
from ..record import Record
from . import limits, report
from .changes import Changes
from .counting import Progress
from .groups import Groups, Member
from .injection import Action, Inject, Injector, drop_oldest_if_full
from .messages import HELD_AFTER, HELD_BEFORE, Release, read_message
from .roles import ERRORS
from .tokens import Schedule
from .trace import Contents, Failure, Outcome


class Conductor:
    """The schedule of one run, and the clusters that it applies to."""

    def __init__(
        self, schedule: Schedule, on_fault: Callable[[], None] = lambda: None, *, is_exact: bool = True
    ) -> None:
        """``on_fault`` is called just before each fault happens. Without ``is_exact``, the trace may lack a fetch."""
        self.schedule, self._is_exact = schedule, is_exact
        self._progress = Progress(schedule)
        self.trace = self._progress.trace
        """What the clients have done. It changes until :meth:`close`."""
        self._on_fault = on_fault
        self.lock = threading.RLock()
        """Keeps the trace from changing."""
        self._clusters: list[_ConductedCluster] = []
        self._began = clock.monotonic()
        self._is_closed = False

    @property
    def clusters(self) -> list[Cluster]:
        """The clusters of the run, including those that have stopped."""
        return list(dict.fromkeys(conducted.cluster for conducted in self._clusters))

    def attach(self, cluster: Cluster) -> None:
        """Holds the requests of a running cluster from now on."""
        if not self._is_closed:
            self._clusters.append(conducted := _ConductedCluster(cluster, self._progress, self.lock, self._on_fault))
            if conducted.had_clients and self._is_exact:
                # A fetch that is already waiting for records is not held, and would deliver them uncounted.
                clock.sleep(limits.EARLIER_FETCH_SECONDS)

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
            outcome.topics_read.update(runtime.topics_read)
            # A fetch from before the run may have delivered records.
            self.trace.has_requests |= conducted.had_clients and conducted.has_appended()
            # Passing runs with faults are compared with nothing.
            if failure is not None or not self.schedule:
                outcome.topics |= conducted.read_topics()
            outcome.application_errors += [error for running in runtime.applications for error in running.errors]
            if runtime.first_fault is not None:
                outcome.obstacle = f"it injects a fault itself ({runtime.first_fault})"
        outcome.has_raised = bool(outcome.application_errors) or (
            failure is not None and failure.kind == "error" and not failure.is_unhandled
        )
        is_writing = self.trace.is_held_back and any(fired.step.api == "Produce" for fired in self.trace.fired)
        if is_writing and failure is not None and failure.kind in ("check", "timeout"):
            outcome.has_late_write = self._wait_for_late_write()
        return outcome

    def _wait_for_late_write(self) -> bool:
        deadline = clock.monotonic() + limits.LATE_WRITE_SECONDS
        while not any(conducted.has_late_write() for conducted in self._clusters):
            if clock.monotonic() > deadline:
                return False
            clock.sleep(limits.DENIAL_SECONDS)
        return True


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
        self._saved_topics: Contents = {}
        self._is_closed = False
        stats = cluster.stats()
        self.had_clients, self._appended = stats["connections_open"] > 0, stats["records_appended"]
        self._appended_at_close = 0
        self._hit_records: list[Record] = []
        self._changes = Changes(self._runtime, Groups(self._current_members() if self.had_clients else []))
        self._injector = Injector(progress, self._changes)
        self._thread = HolderThread(
            self._engine, (*HELD_BEFORE, "DeleteTopics"), HELD_AFTER, self._on_request, self._on_idle
        )
        self._runtime.before_stop.append(self._before_stop)

    def close(self) -> None:
        self._thread.close(waits=False)
        with self._lock:
            if self._is_closed:
                return
            self._is_closed, self._appended_at_close = True, self._count_appended()
            self._injector.close(clock.monotonic())
            clock.set_paused(self, False)
            while self._held:
                self._held.popitem()[1].release()
            self._changes.undo()
        with contextlib.suppress(ValueError):
            self._runtime.before_stop.remove(self._before_stop)

    def has_appended(self) -> bool:
        return self._count_appended() > self._appended

    def has_late_write(self) -> bool:
        """Whether writes continued after the faults, and stored what those had hit. Other records prove nothing."""
        if not self._hit_records or self._count_appended() <= self._appended_at_close:
            return False
        stored = {topic: {digest for _, digest in records} for topic, records in self.read_topics().items()}
        return all(_digest(hit) in stored[hit.topic] for hit in self._hit_records if hit.topic in stored)

    def read_topics(self) -> Contents:
        """Returns the committed records of the topics that clients have written to, except those that are too large."""
        written = list(dict.fromkeys(step.name for step in self._progress.trace.steps if step.api == "Produce"))
        if written and self._runtime.engine is self._engine:
            with contextlib.suppress(ChronikError), self._changes.connect() as brokers:
                names = written[: limits.COMPARED_TOPICS_MAX]
                for topic, ranges in brokers.retry(lambda: offset_ranges(brokers, brokers.leaders(names))).items():
                    if sum(map(len, ranges.values())) <= limits.COMPARED_RECORDS_MAX:
                        reader = TopicReader(brokers, topic)
                        brokers.retry(reader.read)
                        self._saved_topics[topic] = [(each.partition, _digest(each)) for each in reader.all_records()]
        return self._saved_topics

    def _count_appended(self) -> int:
        return self.cluster.stats()["records_appended"] if self._runtime.engine is self._engine else 0

    def _current_members(self) -> list[Member]:
        applications = {
            member: index
            for index, running in enumerate(self._runtime.applications)
            for member in running.members()
            if running.restart
        }
        return [
            Member(group.name, id, client, partitions, applications.get((group.name, id)), group.type == "classic")
            for group in groups_with_members(self.cluster)
            for id, client, _, _, partitions in group.members
        ]

    def _before_stop(self) -> None:
        """Reads the topics while that is possible. A test may stop its cluster before it ends."""
        self.close()
        self.read_topics()

    def _on_request(self, held: _chronik.HeldRequest) -> None:
        if held.api == "DeleteTopics":
            # Many tests delete their topics before they end.
            self.read_topics()
            held.release()
            return
        message = read_message(held)
        self._changes.pinned_nodes.update([held.connection[0]] if held.is_pinned else [])
        if held.connection not in self._senders:
            drop_oldest_if_full(self._senders)
            application = self._application_of(held.client_port)
            self._senders[held.connection] = message.library or _guess_library(held.client_id), application
        message.library, message.application = self._senders[held.connection]
        with self._lock:
            if self._is_closed:
                held.release()
            else:
                self._held[held.id] = held
                self._perform(self._injector.on_message(message, clock.monotonic()))

    def _on_idle(self) -> None:
        with self._lock:
            if not self._is_closed:
                self._perform(self._injector.on_time(clock.monotonic()))

    def _perform(self, due: list[Action]) -> None:
        clock.set_paused(self, self._injector.is_pausing)
        for action in due:
            if isinstance(action, Inject):
                self._inject(action)
            elif isinstance(action, Release):
                self._release(action)
            else:
                # The group or the application may have ended since the fault.
                with contextlib.suppress(ChronikError):
                    action()

    def _release(self, action: Release) -> None:
        held, error = self._held.pop(action.request), ERRORS.get(action.error)
        if action.unassigned:
            self._changes.assign_without(held, action.unassigned)
        topic, partition = action.error_partition or (None, None)
        is_served = action.is_served_anyway or (error is not None and error.is_after_serving)
        held.release(
            error=None if error is None else (error.code, is_served, topic, partition),
            drops_response=action.drops_response,
            fetch_ends=[(*key, end) for key, end in action.fetch_ends.items()],
        )

    def _inject(self, action: Inject) -> None:
        self._on_fault()
        if (step := action.fired.step).api == "Produce" and (partition := step.partition_key):
            with contextlib.suppress(ChronikError):
                batch = read_message(self._held[step.request]).batches[partition]
                self._hit_records += _chronik.decode_records(batch, *partition)
        text = f"{action.fired.fault}: {report.describe_effect(action.fired)}"
        # The clients may remain affected, so the pytest plugin must not reuse the cluster.
        self._runtime.had_faults = True
        try:
            with self._runtime.steps.fault(text, ()):
                if action.change is not None:
                    action.change()
        except ChronikError:
            # The fault has not happened, so it can still fall at its point.
            self._progress.trace.fired.remove(action.fired)

    def _application_of(self, port: int) -> int | None:
        candidates = enumerate(list(self._runtime.applications))
        return next((index for index, running in candidates if running.restart and running.owns_port(port)), None)


def _digest(record: Record) -> bytes:
    """Identifies a record by its key and value. Timestamps and headers usually differ between runs."""
    return hashlib.blake2b(repr((record.key, record.value)).encode(), digest_size=8).digest()


def _guess_library(client_id: str) -> str:
    """Names aiokafka, which does not identify itself in ApiVersions, by its default client ID or its module."""
    if client_id.startswith("aiokafka-") and client_id.count(".") == 2:
        return client_id.replace("-", " ", 1)
    version = getattr(sys.modules.get("aiokafka"), "__version__", None)
    return "" if version is None else f"aiokafka {version}"
