"""The search for the schedules under which a test fails. It does no I/O itself: a ``Runner`` carries out the runs."""

from __future__ import annotations

import itertools
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from typing import Literal, Protocol, TypeAlias

from .._cluster.summaries import format_count
from . import candidates, diagnosis, limits
from .catalogue import KINDS
from .defects import Defect, find_defect
from .diagnosis import Diagnosis
from .differences import Baseline
from .tokens import Schedule
from .trace import Outcome, Trace

Phase: TypeAlias = Literal["recording", "faults", "pairs", "confirming"]
Verdict: TypeAlias = Literal["passed", "failed", "not reached", "accepted", "client defect"]


@dataclass(frozen=True)
class Settings:
    """The options of a search.

    Attributes:
        depth: The number of faults per schedule, 1 or 2.
        runs: The most schedules to try. Recordings and confirmations do not count.
        without: Kinds of faults to leave out.
        also: Optional kinds to include.
        clients: Shell patterns for the IDs of the clients that faults may hit, or None for all clients.
        duplicates: Whether a failed check is accepted if the data differs only by repeats.
    """

    depth: int = 1
    runs: int = limits.RUNS_DEFAULT
    without: Sequence[str] = ()
    also: Sequence[str] = ()
    clients: Sequence[str] | None = None
    duplicates: bool = False


class Runner(Protocol):
    """Runs the test."""

    def run_all(self, schedules: Iterable[Schedule], seconds: float) -> Iterator[tuple[Schedule, Outcome]]:
        """Runs each schedule, possibly several at a time. A run that takes longer than ``seconds`` hangs."""


class Observer(Protocol):
    """Shows the progress of a search."""

    def begin_phase(self, phase: Phase, runs: int | None) -> None:
        """Announces a phase, with the number of its runs if that is known."""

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
        similar: The other schedules that failed in the same way.
    """

    schedule: Schedule
    outcome: Outcome
    diagnosis: Diagnosis
    run: int
    attempts: int = 1
    failures: int = 1
    similar: list[Schedule] = field(default_factory=list)


@dataclass
class Result:
    """What a search has found so far.

    Attributes:
        recording: The first run without faults.
        skipped: Why the test was not explored.
        verdicts: The verdict of each schedule that was tried.
        suspects: The failures that have not been confirmed or rejected yet.
        findings: The confirmed failures, the gravest first.
        unconfirmed: The failures that did not repeat, or that belong to a flaky test.
        is_flaky: Whether the test has also failed without a fault.
        defects: The defects of clients that explain failures, each with a schedule that shows it.
        not_tried: What the search left out.
    """

    recording: Outcome | None = None
    skipped: str | None = None
    verdicts: dict[Schedule, Verdict] = field(default_factory=dict)
    suspects: list[Finding] = field(default_factory=list)
    findings: list[Finding] = field(default_factory=list)
    unconfirmed: list[Finding] = field(default_factory=list)
    is_flaky: bool = False
    defects: dict[Defect, Schedule] = field(default_factory=dict)
    not_tried: list[str] = field(default_factory=list)


class Search:
    """Explores one test. ``result`` is meaningful even if :meth:`run` is interrupted."""

    def __init__(self, runner: Runner, observer: Observer, settings: Settings) -> None:
        """Runs nothing yet."""
        self.result = Result()
        self._runner, self._observer, self._settings = runner, observer, settings
        self._seconds = limits.FIRST_RUN_SECONDS_MAX
        self._passed: dict[Schedule, Trace] = {}
        kinds = [kind for kind in KINDS.values() if not kind.is_optional or kind.name in settings.also]
        self._selection = candidates.Selection(
            [kind for kind in kinds if kind.name not in settings.without], settings.clients
        )

    def run(self, earlier_failures: Sequence[Schedule] = (), obstacle: str | None = None) -> Result:
        """Records the test, tries the schedules and confirms the failures.

        ``earlier_failures`` are tried first. With an ``obstacle``, the test runs once and is skipped for that reason.
        """
        recordings = self._record(obstacle)
        if recordings is None:
            return self.result
        self._baseline = baseline = Baseline(*recordings)
        trace, settings = recordings[0].trace, self._settings
        singles = candidates.single_faults(trace, baseline.names, self._selection)
        if not singles:
            self.result.skipped = self._why_no_points(trace)
            return self.result
        allowed = {kind.name for kind in self._selection.kinds}
        earlier = [
            schedule
            for schedule in earlier_failures
            if schedule in singles or (settings.clients is None and all(fault.kind in allowed for fault in schedule))
        ]
        # Pairs get at least a third of the runs.
        budget = settings.runs if settings.depth == 1 else settings.runs - settings.runs // 3
        left_out = self._try("faults", [*earlier, *singles], budget)
        if settings.depth > 1:
            passed = [(schedule, self._passed[schedule]) for schedule in singles if schedule in self._passed]
            pairs = candidates.pairs(passed, baseline.names, self._selection)
            left_out += self._try("pairs", pairs, settings.runs - len(self.result.verdicts))
        self.result.not_tried = self._describe_not_tried(trace, left_out)
        self._confirm()
        return self.result

    def _record(self, obstacle: str | None) -> tuple[Outcome, Outcome] | None:
        self._observer.begin_phase("recording", None)
        first = self.result.recording = self._run_one(())
        if obstacle or first.obstacle:
            self.result.skipped = obstacle or first.obstacle
        elif first.failure is not None:
            self.result.skipped = f"it {'hangs' if first.failure.kind == 'hang' else 'fails'} without faults"
        elif not first.trace.has_requests:
            self.result.skipped = "no Kafka client sent a request to a chronik cluster"
        else:
            self._seconds = limits.HANG_SECONDS_BASE + limits.HANG_DURATION_FACTOR * first.seconds
            second = self._run_one(())
            if second.failure is None:
                return first, second
            self.result.skipped = (
                f"its second run without faults failed ({second.failure.summary}); it is flaky, or it leaves state "
                "behind, such as rows in a database"
            )
        return None

    def _try(self, phase: Phase, schedules: Iterable[Schedule], budget: int) -> int:
        """Runs the first ``budget`` of the schedules that are new, and returns how many are left out."""
        new = [schedule for schedule in dict.fromkeys(schedules) if schedule not in self.result.verdicts]
        if chosen := new[:budget]:
            self._observer.begin_phase(phase, len(chosen))
        for schedule, outcome in self._runner.run_all(chosen, self._seconds):
            verdict = self.result.verdicts[schedule] = self._evaluate(schedule, outcome)
            self._observer.end_run(schedule, verdict)
        return len(new) - len(chosen)

    def _evaluate(self, schedule: Schedule, outcome: Outcome) -> Verdict:
        if outcome.trace.unreached(schedule):
            self.result.is_flaky |= outcome.failure is not None and not outcome.trace.fired
            return "not reached"
        if outcome.failure is None and outcome.obstacle is not None:
            return "not reached"
        if outcome.failure is None:
            self._passed[schedule] = outcome.trace
            return "passed"
        found = diagnosis.diagnose(self._baseline, outcome)
        if found.has_only_repeats and self._settings.duplicates:
            return "accepted"
        if defect := find_defect(outcome, found.kind):
            self.result.defects.setdefault(defect, schedule)
            return "client defect"
        self.result.suspects.append(Finding(schedule, outcome, found, len(self.result.verdicts) + 1))
        return "failed"

    def _confirm(self) -> None:
        """Confirms one schedule for each way of failing. The runs are serial, because load causes timeouts."""
        result = self.result
        if not result.suspects:
            return
        self._observer.begin_phase("confirming", None)
        groups: dict[tuple[str, str], list[Finding]] = {}
        for suspect in sorted(result.suspects, key=lambda suspect: (len(suspect.schedule), suspect.run)):
            groups.setdefault((_signature(suspect.outcome) or "", suspect.diagnosis.kind), []).append(suspect)
        confirmed: list[Finding] = []
        for group in groups.values():
            tried = group[: limits.CONFIRMED_SCHEDULES_MAX]
            finding = next((suspect for suspect in tried if self._repeats(self._shrink(suspect))), None)
            chosen = finding or group[0]
            chosen.similar = [other.schedule for other in group if other is not chosen]
            (result.unconfirmed if finding is None else confirmed).append(chosen)
        controls = (self._run_again((), None) for _ in range(limits.CONTROL_RUNS))
        result.is_flaky = result.is_flaky or not all(controls)
        confirmed.sort(key=lambda finding: (diagnosis.KINDS.index(finding.diagnosis.kind), finding.run))
        (result.unconfirmed if result.is_flaky else result.findings).extend(confirmed)
        result.suspects = []

    def _shrink(self, suspect: Finding) -> Finding:
        """Drops a fault of the suspect's schedule, if the failure stays the same without it."""
        for smaller in itertools.combinations(suspect.schedule, len(suspect.schedule) - 1):
            if smaller and smaller not in self._passed:
                outcome = self._run_one(smaller)
                self._observer.end_run(smaller, "passed" if outcome.failure is None else "failed")
                if not outcome.trace.unreached(smaller) and _signature(outcome) == _signature(suspect.outcome):
                    suspect.schedule, suspect.outcome = smaller, outcome
                    suspect.diagnosis = diagnosis.diagnose(self._baseline, outcome)
                    break
        return suspect

    def _repeats(self, suspect: Finding) -> bool:
        while suspect.failures == suspect.attempts <= limits.CONFIRMATIONS:
            suspect.attempts += 1
            suspect.failures += self._run_again(suspect.schedule, _signature(suspect.outcome))
        return suspect.failures == suspect.attempts

    def _run_again(self, schedule: Schedule, signature: str | None) -> bool:
        """Returns whether a run ends with this signature, or for None whether it passes."""
        outcome = self._run_one(schedule)
        is_reached = not outcome.trace.unreached(schedule)
        self._observer.end_run(schedule, "failed" if outcome.failure else "passed" if is_reached else "not reached")
        return is_reached and _signature(outcome) == signature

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
        if not any(name.startswith("move_") for name in applicable):
            texts.append("leader changes (no replicas)")
        texts += [name for name in applicable if name not in tried]
        texts += ["share groups"] if trace.has_share_groups else []
        texts += ["pairs"] if self._settings.depth == 1 else []
        more = f"{format_count(left_out, 'more schedule')} (the limit is {self._settings.runs:,})"
        return texts + ([more] if left_out else [])


def _signature(outcome: Outcome) -> str | None:
    return None if outcome.failure is None else outcome.failure.signature
