"""Derives the schedules that are worth a run from the trace of an earlier run."""

import itertools
import random
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from typing import Final

from .catalogue import APPENDS, KINDS, KINDS_WITH_ERROR, Kind
from .roles import ERRORS, JOINS
from .settings import Settings
from .tokens import Fault, Point, Schedule
from .trace import StableNames, Step, Trace, namespace_of

# These kinds are tried at several records of a fetch, and all others once per request.
_AT_A_RECORD: Final = ("evict", "rebalance", "lag", "move_leader", "kill_busy", "terminate")
# How often a client repeats these requests depends on timing.
_STARTUP_APIS: Final = ("FindCoordinator", "SyncGroup", *JOINS)
_PAIR_SEED: Final = 0


@dataclass
class _Subject:
    """The points of one subject. ``point`` has the number 0, and each step follows the number of points before it."""

    point: Point
    steps: list[tuple[int, Step]] = field(default_factory=list)
    count: int = 0

    def step_of(self, number: int) -> Step:
        return next(step for before, step in reversed(self.steps) if before < number)

    def best_number(self) -> int:
        """Returns the second point, because something has happened before it, and something is still to happen."""
        return 1 if self.point.api in _STARTUP_APIS else min(self.last_start() + 2, self.count)

    def last_start(self) -> int:
        """Returns the number of points before the last seek, at which a client discards what it has fetched."""
        return next((before for before, step in reversed(self.steps) if step.repeated), 0)


def single_faults(trace: Trace, names: StableNames, settings: Settings) -> list[Schedule]:
    """Returns the faults at the second, first and last point of each subject. The kinds take turns."""
    subjects = _subjects(trace, names, settings)
    rounds = [
        [(subject, subject.best_number()) for subject in subjects],
        [(subject, subject.last_start() + 1) for subject in subjects],
        [(subject, subject.count) for subject in subjects],
        [(subject, min(2, subject.count)) for subject in subjects],
        [(subject, 1) for subject in subjects],
    ]
    by_kind = [list(filter(settings.allows, _faults_of_kind(kind, rounds))) for kind in KINDS.values()]
    return [(fault,) for fault in _take_turns(by_kind)]


def pairs(runs: Iterable[tuple[Schedule, Trace]], names: StableNames, settings: Settings) -> list[Schedule]:
    """Extends passing runs with a fault during their recovery. The order is random, but the same every time."""
    shuffler = random.Random(_PAIR_SEED)
    by_run = []
    for schedule, trace in runs:
        recovery = trace.steps_since_fault()
        if not any(step.error or step.is_lost or step.repeated for step in recovery):
            continue
        later = {id(step) for step in recovery if step is not trace.fired[0].step}
        firsts = [
            (subject, before + 1)
            for subject in _subjects(trace, names, settings)
            for before, _ in [entry for entry in subject.steps if id(entry[1]) in later][:2]
        ]
        faults = [fault for kind in KINDS.values() for fault in _faults_of_kind(kind, [firsts])]
        extended = [(*schedule, fault) for fault in faults if fault not in schedule and settings.allows(fault)]
        shuffler.shuffle(extended)
        by_run.append(extended)
    return list(_take_turns(by_run))


def applicable_kinds(trace: Trace) -> list[Kind]:
    """Returns the kinds that have a point in a trace."""
    shapes = {(step.api, step.traits) for step in trace.steps if step.points}
    return [kind for kind in KINDS.values() if any(api in kind.apis and kind.needs in traits for api, traits in shapes)]


def _subjects(trace: Trace, names: StableNames, settings: Settings) -> list[_Subject]:
    steps = [step for step in trace.steps if step.points]
    clients: dict[tuple[str, str, int | None], set[str]] = {}
    for step in steps:
        clients.setdefault((step.api, step.name, names.partition_of(trace, step)), set()).add(step.client)
    subjects: dict[Point, _Subject] = {}
    for step in (step for step in steps if settings.includes(step.client)):
        partition = names.partition_of(trace, step)
        # A lookup may be the first request of a client, whose ID then has no position yet.
        is_shared = step.api != "FindCoordinator" and len(clients[step.api, step.name, partition]) > 1
        client = names.of(trace, "client", step.client) if is_shared else None
        point = Point(step.api, names.of(trace, namespace_of(step.api), step.name), partition, client, 0)
        subject = subjects.setdefault(point, _Subject(point))
        subject.steps.append((subject.count, step))
        subject.count += step.points
    # Sorted by name, because the order in which concurrent clients reach their subjects differs between runs.
    return sorted(subjects.values(), key=lambda subject: (subject.point.partition or 0, str(subject.point)))


def _faults_of_kind(kind: Kind, rounds: Iterable[Sequence[tuple[_Subject, int]]]) -> Iterator[Fault]:
    seen: set[tuple[Point, int]] = set()
    for chosen, api in itertools.product(rounds, kind.apis):
        for subject, number in chosen:
            step = subject.step_of(number)
            if step.api != api or kind.needs not in step.traits or (kind.name in APPENDS and number < subject.count):
                continue
            identity = (subject.point, number if api == "Fetch" and kind.name in _AT_A_RECORD else -1 - step.request)
            if identity not in seen:
                seen.add(identity)
                point = subject.point._replace(number=number)
                yield from (Fault(kind.name, point, error) for error in _errors_of(kind, step))


def _errors_of(kind: Kind, step: Step) -> list[str]:
    if kind.name not in KINDS_WITH_ERROR:
        return [""]
    return [
        name
        for name, error in ERRORS.items()
        if step.version in error.versions.get(step.api, ()) and error.needs in step.traits
        # A rebalance ends when its members have rejoined.
        if kind.name == "error" or name != "REBALANCE_IN_PROGRESS"
    ]


def _take_turns[T](lists: Sequence[Sequence[T]]) -> Iterator[T]:
    """Yields the first item of each list, then the second of each, and so on."""
    for index in range(max(map(len, lists), default=0)):
        yield from (items[index] for items in lists if index < len(items))
