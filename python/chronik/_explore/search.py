"""The search for the schedules under which a test fails. It does no I/O itself: a ``Runner`` carries out the runs."""

import itertools
import math
from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from typing import Final, Literal, NamedTuple, Protocol

from .._common import clock
from .._common.counts import format_count
from . import candidates, diagnosis, limits
from .catalogue import KINDS, OUTAGES
from .defects import find_defect
from .diagnosis import Diagnosis
from .differences import Baseline
from .novelty import Novelty
from .roles import LEADER_APIS, Trait
from .tokens import Schedule, shortest_form
from .trace import Failure, Outcome, Trace

type Phase = Literal["faults", "pairs", "shortening", "confirming"]
type Verdict = Literal[
    "passed", "failed", "not reached", "not noticed", "accepted", "gave up", "refused", "client defect"
]

_NOT_TRIED: Final = ("not reached", "not noticed")
# Bounds the runs of a test whose faults mostly do not count.
_RUNS_PER_COUNTED_MAX: Final = 2
_GAVE_UP: Final = "the test ended while the fault held a client back, before the application had finished its input"
_FLAKY: Final = "the test is flaky, or its runs share a port or state that was not cleaned up"
_DEFECT: Final = "this is a known defect: "
NO_REQUESTS: Final = "no Kafka client sent a request to a chronik cluster"


@dataclass(frozen=True)
class Settings:
    """The options of a search.

    Attributes:
        depth: The number of faults per schedule, 1 or 2.
        runs: The most schedules to try, or None for those that show a client something new.
        without: Kinds of faults to leave out.
        also: Optional kinds to include. With ``refuse``, any failure after a refused write is a finding.
        clients: Shell patterns for the IDs of the clients that faults may hit, or None for all clients.
        duplicates: Whether a failed check is accepted if the data differs only by repeats.
        accept: The names of the findings that are accepted.
        stops_at_first: Whether the search ends at its first finding.
    """

    depth: int = 1
    runs: int | None = None
    without: Sequence[str] = ()
    also: Sequence[str] = ()
    clients: Sequence[str] | None = None
    duplicates: bool = False
    accept: Sequence[str] = ()
    stops_at_first: bool = False


class Share(NamedTuple):
    """A test's part of a time budget.

    Attributes:
        deadline: The time of ``clock.monotonic`` after which no further schedule starts. The first one always does.
        done: The schedules that earlier explorations have tried.
    """

    deadline: float
    done: Collection[Schedule] = ()


class Runner(Protocol):
    """Runs the test."""

    def run_all(self, schedules: Iterable[Schedule], seconds: float) -> Iterator[tuple[Schedule, Outcome]]:
        """Runs each schedule, possibly several at a time. A run that takes longer than ``seconds`` hangs."""


class Observer(Protocol):
    """Shows the progress of a search."""

    def begin_phase(self, phase: Phase) -> None:
        """Announces a phase."""

    def end_run(self, schedule: Schedule, verdict: Verdict) -> None:
        """Reports a run."""


@dataclass
class Finding:
    """A schedule under which the test failed.

    Attributes:
        schedule: The schedule.
        outcome: The failed run.
        diagnosis: What went wrong in it.
        run: Its position among the schedules that were tried, from 1.
        attempts: How often the schedule has run.
        failures: How many of those runs failed in the same way.
        names: Each name that the failure has had, with a schedule. What a client sees first can differ between runs.
        similar: The other schedules whose failures have the same name.
        other_failures: The summaries of those that ended in other places.
        reason: Why the failure does not count.
        is_accepted: Whether the user has accepted it.
    """

    schedule: Schedule
    outcome: Outcome
    diagnosis: Diagnosis
    run: int
    attempts: int = 1
    failures: int = 1
    names: dict[str, Schedule] = field(default_factory=dict)
    similar: list[Schedule] = field(default_factory=list)
    other_failures: list[str] = field(default_factory=list)
    reason: str = ""
    is_accepted: bool = False


@dataclass
class Result:
    """What a search has found so far.

    Attributes:
        recording: The test's ordinary run.
        skipped: Why the test was not explored.
        verdicts: The verdict of each schedule that was tried.
        suspects: The failures that have not been confirmed or rejected yet.
        findings: The confirmed failures, the gravest first.
        uncounted: The failures that are not findings.
        failures_without_fault: How and why runs failed before any fault, by signature or known defect.
        names: The names of all failures, whether or not they count.
        usual_crashes: The crashes of the recordings.
        left: How many single faults a search with a time budget has still to try.
        not_tried: What the search left out.
        seconds: How long the schedules took, without the recordings and confirmations, which are always serial.
    """

    recording: Outcome
    skipped: str | None = None
    verdicts: dict[Schedule, Verdict] = field(default_factory=dict)
    suspects: list[Finding] = field(default_factory=list)
    findings: list[Finding] = field(default_factory=list)
    uncounted: list[Finding] = field(default_factory=list)
    failures_without_fault: dict[str, str] = field(default_factory=dict)
    names: set[str] = field(default_factory=set)
    usual_crashes: list[Failure] = field(default_factory=list)
    left: int = 0
    not_tried: list[str] = field(default_factory=list)
    seconds: float = 0


def obstacle_of(recording: Outcome) -> str | None:
    """Returns why a test with this run without faults cannot be explored."""
    if recording.obstacle is None and recording.failure is not None:
        return f"it {'hangs' if recording.failure.kind == 'hang' else 'fails'} without faults"
    return recording.obstacle or (None if recording.trace.has_requests else NO_REQUESTS)


class Search:
    """Explores one test. ``result`` is meaningful even if :meth:`run` is interrupted."""

    def __init__(self, runner: Runner, observer: Observer, settings: Settings, ordinary: Outcome) -> None:
        """``ordinary`` is a run of the test without faults."""
        self.result = Result(ordinary, obstacle_of(ordinary))
        self._runner, self._observer, self._settings = runner, observer, settings
        self._seconds = limits.FIRST_RUN_SECONDS_MAX
        self._deadline = math.inf
        self._passed: dict[Schedule, Trace] = {}
        self._started: set[Schedule] = set()
        kinds = [kind for kind in KINDS.values() if not kind.is_optional or kind.name in settings.also]
        self._selection = candidates.Selection(
            [kind for kind in kinds if kind.name not in settings.without], settings.clients, settings.without
        )

    def run(
        self, earlier_failures: Sequence[Schedule] = (), share: Share | None = None, *, is_recorded: bool = True
    ) -> Result:
        """Records the test, tries the schedules and confirms the failures.

        ``earlier_failures`` are tried first. ``is_recorded`` is whether the ordinary run began in a new process.
        """
        result, settings = self.result, self._settings
        recordings = self._record([result.recording] if is_recorded else [])
        if result.skipped is not None:
            return result
        self._baseline = baseline = Baseline(*recordings)
        result.usual_crashes = list(baseline.crashes.values())
        # Outages take the longest and find the least, so a search with a time budget tries them last.
        self._novelty, trace = Novelty(baseline.names, OUTAGES if share else ()), recordings[0].trace
        singles = candidates.single_faults(trace, baseline.names, self._selection)
        if not singles:
            result.skipped = self._why_no_points(trace)
            return result
        earlier = [
            schedule
            for schedule in earlier_failures
            if schedule in singles or (settings.clients is None and all(map(self._selection.allows, schedule)))
        ]
        runs, pairs = settings.runs or limits.RUNS_DEFAULT, []
        deadline, done = share or Share(math.inf)
        novel = self._novelty.order(singles, only_new=settings.runs is None)
        ordered = (schedule for schedule in itertools.chain(earlier, novel) if schedule not in done)
        # Pairs get at least a third of the runs and of the time.
        self._deadline = deadline if settings.depth == 1 else (2 * deadline + clock.monotonic()) / 3
        self._try("faults", ordered, runs if settings.depth == 1 else runs - runs // 3)
        self._deadline = deadline
        if settings.depth > 1:
            passed = [(schedule, self._passed[schedule]) for schedule in singles if schedule in self._passed]
            pairs = candidates.pairs(passed, baseline.names, self._selection)
            self._try("pairs", iter(pairs), runs)
        self._try_shortest_forms()
        result.left = len(set(ordered) - self._started) if share else 0
        result.not_tried = self._describe_not_tried(trace, len({*singles, *pairs} - {*self._started, *done}))
        self._confirm()
        if not (result.left or done) and all(verdict in _NOT_TRIED for verdict in result.verdicts.values()):
            result.skipped = f"no fault reached a client in {format_count(len(result.verdicts), 'run')}"
        return result

    def recurs(self, name: str, schedule: Schedule) -> bool:
        """Whether further runs of a schedule fail with a name that the search has not seen."""
        self._observer.begin_phase("confirming")
        outcomes = (self._run_again(schedule) for _ in range(limits.PASSES_MAX))
        failed = (outcome for outcome in outcomes if outcome.failure is not None and outcome.trace.fired)
        return any(diagnosis.is_accepted(diagnosis.diagnose(self._baseline, each).cause, [name]) for each in failed)

    def _record(self, recordings: list[Outcome]) -> list[Outcome]:
        while len(recordings) < 2 and self.result.skipped is None:
            if recordings:
                self._seconds = limits.HANG_SECONDS_BASE + limits.HANG_DURATION_FACTOR * recordings[0].seconds
            recordings.append(outcome := self._run_one(()))
            self.result.skipped = obstacle_of(outcome)
            if outcome.failure is not None:
                self.result.skipped = (
                    f"its second run without faults failed ({outcome.failure.summary}); it is flaky, needs another "
                    "test, or leaves state behind, such as rows in a database"
                )
        return recordings

    def _try(self, phase: Phase, schedules: Iterator[Schedule], budget: int) -> None:
        """Runs schedules until ``budget`` of all runs have counted."""
        result, is_announced = self.result, False
        # Runs that did not count, and a first failure that was not confirmed, leave room for another batch.
        while not result.findings and (first := next(batch := self._take(schedules, budget), None)):
            if not is_announced:
                self._observer.begin_phase(phase)
            began, is_announced = clock.monotonic(), True
            for schedule, outcome in self._runner.run_all(itertools.chain([first], batch), self._seconds):
                self._end_run(schedule, outcome)
            result.seconds += clock.monotonic() - began
            if self._settings.stops_at_first and result.suspects:
                self._confirm()
                is_announced = False

    def _take(self, schedules: Iterator[Schedule], budget: int) -> Iterator[Schedule]:
        while len(self._started) < budget * _RUNS_PER_COUNTED_MAX:
            counted = sum(self.result.verdicts.get(schedule) not in _NOT_TRIED for schedule in self._started)
            if counted >= budget or (self._settings.stops_at_first and self.result.suspects):
                return
            if self._started and clock.monotonic() >= self._deadline:
                return
            if (schedule := next((each for each in schedules if each not in self._started), None)) is None:
                return
            self._started.add(schedule)
            yield schedule

    def _end_run(self, schedule: Schedule, outcome: Outcome) -> None:
        verdict = self.result.verdicts[schedule] = self._evaluate(schedule, outcome)
        if verdict in _NOT_TRIED:
            self._novelty.forget(schedule)
        self._observer.end_run(schedule, verdict)

    def _evaluate(self, schedule: Schedule, outcome: Outcome) -> Verdict:
        trace = outcome.trace
        self._note_failure(outcome)
        unreached = trace.unreached(schedule)
        # The first fault of a pair can end a run before the second.
        if outcome.failure is not None and (reached := tuple(each for each in schedule if each not in unreached)):
            found = diagnosis.diagnose(self._baseline, outcome)
            return self._classify(Finding(reached, outcome, found, len(self.result.verdicts) + 1))
        if unreached or outcome.obstacle is not None:
            return "not reached"
        if not trace.is_noticed:
            return "not noticed"
        self._passed[schedule] = trace
        self._novelty.observe(trace)
        return "passed"

    def _note_failure(self, outcome: Outcome) -> None:
        """Selects the first failure that is not accepted. Crashes replace the test's own, because they explain it."""
        first = self._baseline.new_crashes(outcome) or ([outcome.failure] if outcome.failure else [])
        for failure in [*first, *outcome.later_failures]:
            outcome.failure = failure
            if not outcome.trace.fired:
                self._note_failure_without_fault(outcome, failure)
                return
            if not self._is_accepted(found := diagnosis.diagnose(self._baseline, outcome)):
                return
            self.result.names.add(found.cause)

    def _note_failure_without_fault(self, outcome: Outcome, failure: Failure) -> None:
        # A defect of the client does not show that the test is flaky, so it must not match a finding's signature.
        defect = find_defect(outcome, "crash" if failure.kind == "error" else "other")
        key, reason = (defect.text, _DEFECT + defect.text) if defect else (failure.signature, _FLAKY)
        self.result.failures_without_fault.setdefault(key, f"{failure.summary}; {reason}")

    def _is_accepted(self, found: Diagnosis) -> bool:
        is_permitted_repeat = found.kind == "duplicates" and self._settings.duplicates
        return is_permitted_repeat or diagnosis.is_accepted(found.cause, self._settings.accept)

    def _classify(self, failed: Finding) -> Verdict:
        baseline, settings, outcome, found = self._baseline, self._settings, failed.outcome, failed.diagnosis
        is_application = bool(settings.clients)
        self.result.names.add(found.cause)
        if self._is_accepted(found):
            failed.is_accepted = True
            self._discount(failed, f"{found.cause} is accepted")
            return "accepted"
        if diagnosis.has_given_up(baseline, outcome, is_application=is_application):
            self._discount(failed, _GAVE_UP)
            return "gave up"
        may_give_up = "refuse" not in settings.also and diagnosis.is_refusal(baseline, outcome)
        if may_give_up and not diagnosis.has_abandoned_write(baseline, outcome, is_application=is_application):
            self._discount(failed, "nothing shows that the application took the rejected write for a success")
            return "refused"
        if diagnosis.awaits_refused_commit(baseline, outcome):
            self._discount(failed, "the application had finished its input, and the test lacked only a rejected commit")
            return "refused"
        if defect := find_defect(outcome, found.kind):
            self._discount(failed, _DEFECT + defect.text)
            return "client defect"
        self.result.suspects.append(failed)
        return "failed"

    def _discount(self, failed: Finding, reason: str) -> None:
        """Lists a failure that is not a finding, together with those of the same reason and place."""
        for known in self.result.uncounted:
            if (known.reason, _signature(known.outcome)) == (reason, _signature(failed.outcome)):
                known.similar += [failed.schedule, *failed.similar]
                return
        failed.reason = reason
        self.result.uncounted.append(failed)

    def _try_shortest_forms(self) -> None:
        """Finds out whether a test that has given up also fails if its fault ends as early as possible."""
        early = [each for each, verdict in self.result.verdicts.items() if verdict == "gave up"]
        untried = [each for each in dict.fromkeys(map(shortest_form, early)) if each not in self._started]
        if untried and not self.result.findings:
            self._observer.begin_phase("shortening")
            self._started.update(untried)
            for schedule, outcome in self._runner.run_all(untried, self._seconds):
                self._end_run(schedule, outcome)

    def _confirm(self) -> None:
        """Confirms one schedule for each cause and assertion. The runs are serial, because load causes timeouts."""
        result = self.result
        if not result.suspects:
            return
        self._observer.begin_phase("confirming")
        groups: dict[str, list[Finding]] = {}
        for suspect in sorted(result.suspects, key=lambda suspect: (len(suspect.schedule), suspect.run)):
            groups.setdefault(suspect.diagnosis.cause, []).append(suspect)
        confirmed: list[Finding] = []
        for group in sorted(groups.values(), key=lambda group: _gravity(group[0])):
            if same := next((finding for finding in confirmed if _shares_assertion(finding, group)), None):
                same.names.setdefault(group[0].diagnosis.cause, group[0].schedule)
                same.similar += [suspect.schedule for suspect in group]
                continue
            tried = group[: limits.CONFIRMED_SCHEDULES_MAX]
            finding = next((suspect for suspect in tried if self._repeats(self._shrink(suspect))), None)
            chosen = finding or group[0]
            chosen.similar = [other.schedule for other in group if other is not chosen]
            places = {each.signature: each.summary for other in group if (each := other.outcome.failure)}
            chosen.other_failures = [text for place, text in places.items() if place != _signature(chosen.outcome)]
            if finding is None:
                self._discount(chosen, "the failure did not repeat")
                continue
            confirmed.append(chosen)
            if self._settings.stops_at_first:
                break
        is_intermittent = any(finding.attempts > finding.failures + 1 for finding in confirmed)
        controls = limits.INTERMITTENT_CONTROL_RUNS if is_intermittent else limits.CONTROL_RUNS
        for _ in range(controls if confirmed else 0):
            self._run_again(())
        for finding in sorted(confirmed, key=_gravity):
            if _signature(finding.outcome) in result.failures_without_fault:
                self._discount(finding, "the test also fails in this way without faults, so it is flaky")
            else:
                result.findings.append(finding)
        result.suspects = []

    def _shrink(self, suspect: Finding) -> Finding:
        """Drops a fault of the suspect's schedule, if the failure stays the same without it."""
        for smaller in itertools.combinations(suspect.schedule, len(suspect.schedule) - 1):
            if (
                smaller
                and smaller not in self._passed
                and _reproduces(outcome := self._run_again(smaller), smaller, suspect)
            ):
                suspect.schedule, suspect.outcome = smaller, outcome
                suspect.diagnosis = diagnosis.diagnose(self._baseline, outcome)
                break
        return suspect

    def _repeats(self, suspect: Finding) -> bool:
        """Whether the failure happens a second time."""
        is_hang = suspect.outcome.failure is not None and suspect.outcome.failure.kind == "hang"
        enough = limits.HANGS_MAX if is_hang else limits.FAILURES_MAX
        others: list[Outcome] = []
        suspect.names[suspect.diagnosis.cause] = suspect.schedule
        while suspect.failures < enough and len(others) < limits.PASSES_MAX:
            suspect.attempts += 1
            outcome = self._run_again(suspect.schedule)
            is_same = _reproduces(outcome, suspect.schedule, suspect)
            name = diagnosis.diagnose(self._baseline, outcome).cause if is_same else None
            # An accepted failure does not confirm one that timing has given another name.
            if name is not None and not diagnosis.is_accepted(name, self._settings.accept):
                suspect.failures += 1
                suspect.names[name] = suspect.schedule
            else:
                others.append(outcome)
        # The failure may have left state behind with which no run gets as far as the fault.
        if len(others) > 1 and all(other.failure is not None and not other.trace.fired for other in others):
            suspect.attempts = suspect.failures
            return True
        return suspect.failures > 1

    def _run_again(self, schedule: Schedule) -> Outcome:
        outcome = self._run_one(schedule)
        self._note_failure(outcome)
        is_reached = not outcome.trace.unreached(schedule)
        self._observer.end_run(schedule, "failed" if outcome.failure else "passed" if is_reached else "not reached")
        return outcome

    def _run_one(self, schedule: Schedule) -> Outcome:
        ((_, outcome),) = self._runner.run_all([schedule], self._seconds)
        return outcome

    def _why_no_points(self, trace: Trace) -> str:
        clients = sorted({step.client for step in trace.steps if step.points})
        if not clients:
            used = "use only share groups, which have no points" if trace.has_share_groups else "neither write nor read"
            return f"its clients {used}"
        if not any(map(self._selection.includes, clients)):
            return f"no client matches the option clients; its clients are {', '.join(map(repr, clients))}"
        return "the option without excludes every fault that applies to it"

    def _describe_not_tried(self, trace: Trace, left_out: int) -> list[str]:
        tried = {kind.name for kind in self._selection.kinds}
        applicable = [kind.name for kind in candidates.applicable_kinds(trace)]
        texts = [] if trace.has_applications else ["kills (no application process)"]
        if any(step.api in LEADER_APIS and step.points and Trait.REPLICAS not in step.traits for step in trace.steps):
            texts.append("leader changes (no replicas)")
        texts += [name for name in applicable if name not in tried]
        texts += ["share groups"] if trace.has_share_groups else []
        texts += ["pairs"] if self._settings.depth == 1 else []
        return texts + ([format_count(left_out, "more schedule")] if left_out else [])


def _gravity(finding: Finding) -> tuple[int, int]:
    return diagnosis.KINDS.index(finding.diagnosis.kind), finding.run


def _shares_assertion(finding: Finding, others: Iterable[Finding]) -> bool:
    """Whether all other failures are at the finding's line. An exit status does not identify a line."""
    failure = finding.outcome.failure
    return (
        failure is not None
        and failure.is_located
        and all(_signature(each.outcome) == failure.signature for each in others)
    )


def _reproduces(outcome: Outcome, schedule: Schedule, suspect: Finding) -> bool:
    return _signature(outcome) == _signature(suspect.outcome) and not outcome.trace.unreached(schedule)


def _signature(outcome: Outcome) -> str | None:
    return None if outcome.failure is None else outcome.failure.signature
