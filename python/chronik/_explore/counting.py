"""Counts the points of a run, and finds those at which a fault is due. All clusters of the run share the counts."""

import itertools
from collections import Counter

from . import limits
from .tokens import ANY_PARTITION, Fault, Schedule
from .trace import Fired, Step, Trace

# The API, the name, the partition, and the client or None for all clients.
type _Subject = tuple[str, str, int | None, str | None]


class Progress:
    """The trace of a run, and the faults that have not happened yet."""

    def __init__(self, schedule: Schedule) -> None:
        """Starts with an empty trace."""
        self.trace, self._schedule = Trace(), schedule
        self._counts: Counter[_Subject] = Counter()

    def due(self, step: Step, points: int, uncounted: int = 0) -> list[tuple[int, Fault]]:
        """Returns the faults that fall at the next ``points`` points of a step's subject, each after its index.

        ``uncounted`` is the number of points in other partitions of the topic that come first, but were not added yet.
        """
        due = []
        for fault in self.pending_at(step):
            client = None if fault.point.client is None else step.client
            index = fault.point.number - 1 - self._counts[step.api, step.name, fault.point.partition, client]
            index -= uncounted if fault.point.partition == ANY_PARTITION else 0
            if 0 <= index < points and fault.needs in step.traits:
                due.append((index, fault))
        return sorted(due, key=lambda entry: entry[0])

    def pending_at(self, step: Step) -> list[Fault]:
        """Returns the faults that wait for any point of a step's subject."""
        return [fault for fault in self.trace.unreached(self._schedule) if self.trace.counts_for(step, fault.point)]

    def fire(self, fault: Fault, step: Step, offset: int | None = None) -> Fired:
        """Records a fault. Call it before :meth:`add` for the same step."""
        fired = Fired(fault, step, len(self.trace.steps), offset)
        self.trace.fired.append(fired)
        return fired

    def add(self, step: Step) -> None:
        """Counts the points of a step, and appends it to the trace."""
        for client, partition in itertools.product((None, step.client), (step.partition, ANY_PARTITION)):
            self._counts[step.api, step.name, partition, client] += step.points
        if len(self.trace.steps) < limits.TRACE_STEPS_MAX:
            self.trace.steps.append(step)
