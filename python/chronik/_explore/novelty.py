"""Orders single faults so that each run shows the client something that earlier runs have not."""

from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from typing import Final, NamedTuple

from .catalogue import KINDS, OUTAGES
from .roles import COMMITS
from .tokens import Fault, Point, Schedule
from .trace import StableNames, Trace, namespace_of

# A fault that varies with the state is tried at its second, first and last point before any other fault is repeated.
_POINTS_PER_TURN: Final = 3
# The first and the last write have code paths of their own in an application, such as its shutdown. After a leader
# change, a consumer validates its position, which depends on the records that it has fetched.
_VARYING_APIS: Final = {"lose_response": ("Produce", *COMMITS, "EndTxn"), "move_leader": ("Fetch",)}


class _Symptom(NamedTuple):
    """What a client sees: an error or another event, at a point. The number 0 stands for any point of the subject."""

    event: str
    point: Point


class Novelty:
    """Remembers what the runs of a test have shown."""

    def __init__(self, names: StableNames, outage_rank: int, earlier: Sequence[Schedule]) -> None:
        """Other faults have the rank 0. ``earlier`` are the runs of earlier explorations, the oldest first."""
        self._recency = {_predict(schedule[-1]): number for number, schedule in enumerate(earlier, start=1)}
        self._names, self._outage_rank = names, outage_rank
        self._shown: set[_Symptom] = set()
        self._runs: Counter[tuple[str, str]] = Counter()

    def order(
        self, schedules: Sequence[Schedule], rotates: Callable[[], bool], *, only_new: bool
    ) -> Iterator[Schedule]:
        """Yields the schedules. Each choice takes the runs into account that have ended by then.

        While ``rotates`` returns true, the schedules come first that earlier explorations have tried least recently.
        """
        symptoms = {schedule: _predict(schedule[-1]) for schedule in schedules}
        while symptoms:
            is_rotating = rotates()
            schedule = min(symptoms, key=lambda each: self._rank(each[-1], symptoms[each], is_rotating=is_rotating))
            symptom = symptoms.pop(schedule)
            if only_new and symptom in self._shown:
                return
            self._shown.add(symptom)
            self._runs[symptom.event, symptom.point.api] += 1
            yield schedule

    def observe(self, trace: Trace) -> None:
        """Adds the errors of a run that has passed, including those during its recovery."""
        for step in trace.steps_since_fault():
            # A retry after a timeout has another result, depending on whether the records were stored.
            if step.error and step.error != "REQUEST_TIMED_OUT" and not step.is_lost:
                name = self._names.of(trace, namespace_of(step.api), step.name)
                self._shown.add(_Symptom(step.error, Point(step.api, name, None, None, 0)))

    def forget(self, schedule: Schedule) -> None:
        """Lets another point show what a schedule has not."""
        self._shown.discard(_predict(schedule[-1]))

    def _rank(self, fault: Fault, symptom: _Symptom, *, is_rotating: bool) -> tuple[bool, int, int, int]:
        per_turn = _POINTS_PER_TURN if KINDS[fault.kind].varies_with_state else 1
        turn = self._runs[symptom.event, symptom.point.api] // per_turn
        if not is_rotating:
            return symptom in self._shown, 0, 0, turn
        return symptom in self._shown, self._recency.get(symptom, 0), self._outage_rank * (fault.kind in OUTAGES), turn


def _predict(fault: Fault) -> _Symptom:
    point = fault.point
    if KINDS[fault.kind].varies_with_state or point.api in _VARYING_APIS.get(fault.kind, ()):
        return _Symptom(fault.kind, point)
    event = fault.error if fault.kind in ("error", "too_few_replicas") else fault.kind
    # Applications decide by the error whether they retry a commit.
    event += fault.error if fault.kind == "burst" and point.api in COMMITS else ""
    return _Symptom(event, point._replace(partition=None, number=0))
