"""The search for the schedules under which a test fails. It does no I/O itself: a ``Runner`` carries out the runs."""

import contextlib
import itertools
import math
import os
from collections.abc import Callable, Generator, Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from typing import Final, Literal, NamedTuple, Protocol

from .._common import clock
from .._common.counts import format_count
from . import candidates, diagnosis, limits
from .acceptance import Evaluator, identity
from .defects import find_defect
from .diagnosis import Diagnosis, diagnose
from .differences import Baseline
from .novelty import Novelty
from .roles import LEADER_APIS, Trait
from .settings import Settings
from .tokens import Schedule
from .trace import Failure, Outcome, Trace

type Phase = Literal["faults", "pairs", "confirming"]
type Verdict = Literal["passed", "failed", "accepted", "no effect"]

# Bounds the runs of a test whose faults mostly do not count.
_RUNS_PER_COUNTED_MAX: Final = 2
_FLAKY: Final = "the test is flaky, or its runs share a port or state that was not cleaned up"
NO_REQUESTS: Final = "no Kafka client sent a request to a chronik cluster"
NO_TIME: Final = "the time budget ended before its first schedule did"


class Progress(Protocol):
    """Receives the phases and the verdicts of a search."""

    def begin_phase(self, phase: Phase) -> None: ...
    def end_run(self, schedule: Schedule, verdict: Verdict) -> None: ...


class Share(NamedTuple):
    """A test's part of a time budget. The times are those of ``clock.monotonic``.

    Attributes:
        deadline: When the search ends, once it has the result of its first schedule.
        end: When the whole budget ends. The first schedule and the confirmations can take until then.
        earlier: The schedules that earlier explorations have tried, the most recent last.
        is_first: Whether the first schedule must finish even after ``end``, because no other has.
    """

    deadline: float = math.inf
    end: float = math.inf
    earlier: Sequence[Schedule] = ()
    is_first: bool = True


class Terms(NamedTuple):
    """How a runner carries out runs.

    Attributes:
        seconds: A run that takes longer hangs.
        jobs: The most concurrent runs.
        pace: The seconds between the starts of concurrent runs, which keep the CPUs from being overloaded.
        evaluator: Lets a run end as soon as its result is certain.
        is_over: Returns whether to abandon the runs in flight, and to start no more.
    """

    seconds: float = limits.FIRST_RUN_SECONDS_MAX
    jobs: int = 1
    pace: float = 0
    evaluator: Evaluator | None = None
    is_over: Callable[[], bool] = lambda: False


type Runner = Callable[[Iterable[Schedule], Terms], Generator[tuple[Schedule, Outcome]]]
"""Runs the test under each schedule, and yields the outcomes as the runs end."""


@dataclass
class Finding:
    """A schedule under which the test failed.

    Attributes:
        schedule: The schedule.
        outcome: The failed run.
        diagnosis: What went wrong in it.
        run: Its position among the schedules that were started, from 1.
        seconds: The time from the start of the search to the failure.
        attempts: How often the schedule has run.
        failures: How many of those runs failed in the same way.
        similar: The other schedules with the same failure.
        reason: Why the failure does not count.
    """

    schedule: Schedule
    outcome: Outcome
    diagnosis: Diagnosis
    run: int
    seconds: float
    attempts: int = 1
    failures: int = 1
    similar: list[Schedule] = field(default_factory=list)
    reason: str = ""

    @property
    def signature(self) -> str:
        """What another run must have to fail in the same way."""
        return self.diagnosis.failure.signature

    @property
    def runs_needed(self) -> int:
        """How many more runs can decide whether the failure repeats."""
        enough = limits.HANGS_MAX if self.diagnosis.failure.kind == "hang" else limits.FAILURES_MAX
        return max(0, min(enough - self.failures, limits.PASSES_MAX - (self.attempts - self.failures)))


@dataclass
class Result:
    """What a search has found so far.

    Attributes:
        recording: The test's ordinary run.
        skipped: Why the test was not explored.
        started: The schedules that were started, each with its position.
        verdicts: The verdict of each of those that has ended.
        suspects: The failures that have not been confirmed or rejected yet.
        findings: The failures that count, the gravest first.
        uncounted: The other failures.
        failures_without_fault: The runs that failed before any fault, with their texts, by signature or known defect.
        names: The names of all failures, whether or not they count.
        usual_crashes: The crashes of the recordings.
        left: How many schedules a time budget has left out.
        not_tried: What else the search left out.
        shared: Why the runs were not concurrent, if the search chose that.
    """

    recording: Outcome
    skipped: str | None = None
    started: dict[Schedule, int] = field(default_factory=dict)
    verdicts: dict[Schedule, Verdict] = field(default_factory=dict)
    suspects: list[Finding] = field(default_factory=list)
    findings: list[Finding] = field(default_factory=list)
    uncounted: list[Finding] = field(default_factory=list)
    failures_without_fault: dict[str, tuple[Outcome, str]] = field(default_factory=dict)
    names: set[str] = field(default_factory=set)
    usual_crashes: list[Failure] = field(default_factory=list)
    left: int = 0
    not_tried: list[str] = field(default_factory=list)
    shared: str | None = None


def obstacle_of(recording: Outcome) -> str | None:
    """Returns why a test with this run without faults cannot be explored."""
    if recording.obstacle is None and recording.failure is not None:
        return f"it {'hangs' if recording.failure.kind == 'hang' else 'fails'} without faults"
    return recording.obstacle or (None if recording.trace.has_requests else NO_REQUESTS)


class Search:
    """Explores one test. ``result`` is meaningful even if :meth:`run` is interrupted."""

    def __init__(
        self, runner: Runner, progress: Progress, settings: Settings, ordinary: Outcome, share: Share | None = None
    ) -> None:
        """``ordinary`` is a run of the test without faults."""
        self.result = Result(ordinary, obstacle_of(ordinary))
        self._run_all, self._progress, self._settings, self._share = runner, progress, settings, share or Share()
        self._terms = Terms(is_over=self._is_out_of_time)
        self._began = clock.monotonic()
        self._passed: dict[Schedule, Trace] = {}

    def run(self, earlier_failures: Sequence[Schedule] = (), *, is_recorded: bool = True) -> Result:
        """Records the test, tries the schedules and confirms the failures.

        ``earlier_failures`` are tried first. The tokens of the baseline follow, to see whether their findings still
        occur. ``is_recorded`` is whether the ordinary run began in a new process.
        """
        result, settings, share = self.result, self._settings, self._share
        recordings = self._record([result.recording] if is_recorded else [])
        if result.skipped is not None:
            return result
        baseline, trace, has_budget = Baseline(*recordings), recordings[0].trace, share.end < math.inf
        self._evaluator, result.usual_crashes = Evaluator(baseline, settings), list(baseline.crashes.values())
        singles = candidates.single_faults(trace, baseline.names, settings)
        if not singles:
            result.skipped = self._why_no_points(trace)
            return result
        self._choose_terms(*recordings)
        known = [schedule for schedule in settings.known.values() if schedule not in share.earlier]
        earlier = [
            schedule
            for schedule in (*earlier_failures, *known)
            if schedule in singles or (settings.clients is None and all(map(settings.allows, schedule)))
        ]
        # Outages take the longest and find the least. They come last if the search may end before them, and otherwise
        # early, so that other runs overlap with them.
        is_whole = not (has_budget or settings.stops_at_first or settings.runs) and self._terms.jobs > 1
        self._novelty = Novelty(baseline.names, -1 if is_whole else int(has_budget), share.earlier)
        runs, pairs, began = settings.runs or limits.RUNS_DEFAULT, [], clock.monotonic()

        def rotates() -> bool:
            """A pass holds only for the code that earned it, so each exploration begins with the same schedules."""
            is_late = clock.monotonic() > (began + share.deadline) / 2
            return len(result.started) >= (1 if is_late else limits.REPEATED_SCHEDULES)

        ordered = itertools.chain(earlier, self._novelty.order(singles, rotates, only_new=settings.runs is None))
        if settings.depth == 1:
            self._try("faults", ordered, runs, share.deadline)
        else:
            # Pairs get at least a third of the runs and of the time.
            self._try("faults", ordered, runs - runs // 3, (2 * share.deadline + began) / 3)
            passed = [(schedule, self._passed[schedule]) for schedule in singles if schedule in self._passed]
            pairs = candidates.pairs(passed, baseline.names, settings)
            self._try("pairs", iter(pairs), runs, share.deadline)
        result.left = len({*result.started, *ordered} - result.verdicts.keys()) if has_budget else 0
        left_out = 0 if has_budget else len({*singles, *pairs} - result.verdicts.keys())
        result.not_tried = self._describe_not_tried(trace, left_out)
        self._confirm()
        if not result.verdicts:
            result.skipped = NO_TIME
        elif not result.left and set(result.verdicts.values()) == {"no effect"}:
            result.skipped = f"no fault reached a client in {format_count(len(result.verdicts), 'run')}"
        return result

    def recurs(self, name: str, schedule: Schedule) -> bool:
        """Whether further runs of a schedule have the finding of this name, or the time is too short to tell."""
        self._progress.begin_phase("confirming")
        outcomes = self._run_again([schedule] * limits.PASSES_MAX)
        return identity(name) in self.result.names or len(outcomes) < limits.PASSES_MAX

    def _has_first_verdict(self) -> bool:
        return next(iter(self.result.started), None) in self.result.verdicts

    def _is_out_of_time(self) -> bool:
        is_exempt = self._share.is_first and not (self._has_first_verdict() or self.result.suspects)
        return not is_exempt and clock.monotonic() >= self._share.end

    def _record(self, recordings: list[Outcome]) -> list[Outcome]:
        while len(recordings) < 2 and self.result.skipped is None:
            if recordings:
                seconds = limits.HANG_SECONDS_BASE + limits.HANG_DURATION_FACTOR * recordings[0].seconds
                self._terms = self._terms._replace(seconds=seconds)
            self.result.skipped = NO_TIME
            for _, outcome in self._run_all([()], self._terms):
                recordings.append(outcome)
                self.result.skipped = obstacle_of(outcome)
                if outcome.failure is not None:
                    self.result.skipped = (
                        f"its second run without faults failed ({outcome.failure.summary}); it is flaky, needs another "
                        "test, or leaves state behind, such as rows in a database"
                    )
        return recordings

    def _choose_terms(self, first: Outcome, second: Outcome) -> None:
        """Makes the runs concurrent, unless the recordings share a resource, or concurrent runs without faults fail."""
        jobs = self._settings.jobs
        if jobs is None and (shared := first.resources & second.resources):
            self.result.shared = f"each run uses {min(shared)}"
        elif jobs is None and clock.monotonic() + 2 * second.seconds < self._share.deadline:
            probes = self._run_all([()] * limits.CONTROL_RUNS, self._terms._replace(jobs=limits.CONTROL_RUNS))
            if failures := [outcome.failure for _, outcome in probes if outcome.failure is not None]:
                self.result.shared = f"concurrent runs fail with {failures[0].summary}"
            else:
                jobs = limits.JOBS_DEFAULT
        pace = limits.CPU_HEADROOM_FACTOR * second.cpu_seconds / (os.process_cpu_count() or 1)
        self._terms = self._terms._replace(jobs=jobs or 1, pace=pace, evaluator=self._evaluator)

    def _try(self, phase: Phase, schedules: Iterator[Schedule], budget: int, deadline: float) -> None:
        """Runs schedules until ``budget`` of all runs have counted."""
        result, is_announced = self.result, False
        # With a time budget, a failure is confirmed while there is time, and one finding is enough to fail the test.
        stops_at_first = self._settings.stops_at_first or self._share.end < math.inf

        def is_over() -> bool:
            if stops_at_first and result.suspects:
                return True
            return clock.monotonic() >= deadline if self._has_first_verdict() else self._is_out_of_time()

        # Runs that did not count, and a first failure that was not confirmed, leave room for another batch.
        while not (result.findings or is_over()) and (
            first := next(batch := self._take(schedules, budget, deadline), None)
        ):
            if not is_announced:
                self._progress.begin_phase(phase)
            is_announced = True
            runs = self._run_all(itertools.chain([first], batch), self._terms._replace(is_over=is_over))
            with contextlib.closing(runs):
                for schedule, outcome in runs:
                    result.verdicts[schedule] = self._evaluate(schedule, outcome)
                    self._progress.end_run(schedule, result.verdicts[schedule])
            if stops_at_first and result.suspects:
                self._confirm()
                is_announced = False

    def _take(self, schedules: Iterator[Schedule], budget: int, deadline: float) -> Iterator[Schedule]:
        started, verdicts = self.result.started, self.result.verdicts
        # The runs that an earlier batch has abandoned.
        yield from [schedule for schedule in started if schedule not in verdicts]
        while len(started) < budget * _RUNS_PER_COUNTED_MAX and not (started and clock.monotonic() >= deadline):
            if sum(verdicts.get(schedule) != "no effect" for schedule in started) >= budget:
                return
            if (schedule := next((each for each in schedules if each not in started), None)) is None:
                return
            started[schedule] = len(started) + 1
            yield schedule

    def _evaluate(self, schedule: Schedule, outcome: Outcome) -> Verdict:
        trace, unreached = outcome.trace, outcome.trace.unreached(schedule)
        found, reason = self._select_failure(outcome)
        if found is not None:
            # The first fault of a pair can end a run before the second.
            reached = tuple(each for each in schedule if each not in unreached)
            failed = Finding(reached, outcome, found, self.result.started[schedule], clock.monotonic() - self._began)
            if reason is not None:
                self._discount(failed, reason)
                return "accepted"
            self.result.suspects.append(failed)
            return "failed"
        if unreached or outcome.obstacle is not None or not trace.is_noticed:
            self._novelty.forget(schedule)
            return "no effect"
        self._passed[schedule] = trace
        self._novelty.observe(trace)
        return "passed"

    def _select_failure(self, outcome: Outcome) -> tuple[Diagnosis | None, str | None]:
        """Returns the first failure after a fault that counts, or else the last and why it does not count.

        Crashes replace the test's own failure, because they explain it.
        """
        evaluator, found, reason = self._evaluator, None, None
        first = evaluator.baseline.new_crashes(outcome) or ([outcome.failure] if outcome.failure else [])
        for failure in [*first, *outcome.later_failures]:
            outcome.failure = failure
            if not outcome.trace.fired:
                # A defect of the client does not show that the test is flaky, so it must not match a signature.
                defect = find_defect(outcome.trace, failure, "crash" if failure.kind == "error" else "other")
                key, cause = (defect.text, defect.text) if defect else (failure.signature, _FLAKY)
                text = f"a run failed without a fault ({failure.summary}); {cause}"
                self.result.failures_without_fault.setdefault(key, (outcome, text))
                break
            found = diagnose(evaluator.baseline, outcome)
            self.result.names.update(names := evaluator.names(outcome, found))
            if (reason := evaluator.reason_to_accept(names)) is None:
                break
        return found, reason

    def _discount(self, failed: Finding, reason: str) -> None:
        """Lists a failure that is not a finding, together with those of the same reason and place."""
        for known in self.result.uncounted:
            if (known.reason, known.signature) == (reason, failed.signature):
                known.similar += [failed.schedule, *failed.similar]
                return
        failed.reason = reason
        self.result.uncounted.append(failed)

    def _confirm(self) -> None:
        """Confirms one schedule of each failure, after the search, because its load can cause timeouts.

        A failure that the time budget leaves undecided counts, because the exploration must not pass then.
        """
        result = self.result
        if not result.suspects:
            return
        if not self._is_out_of_time():
            self._progress.begin_phase("confirming")
        by_identity: dict[str, list[Finding]] = {}
        for suspect in sorted(result.suspects, key=lambda suspect: (len(suspect.schedule), suspect.run)):
            by_identity.setdefault(identity(suspect.diagnosis.name), []).append(suspect)
        groups, confirmed = list(by_identity.values()), list[Finding]()
        for group in groups:
            for suspect in group:
                suspect.similar = [other.schedule for other in group if other is not suspect]
        for index in range(limits.CONFIRMED_SCHEDULES_MAX):
            tried = [self._shrink(group[index]) for group in groups if index < len(group)]
            confirmed += self._repeat(tried)
            groups = [group for group in groups if not any(each is other for each in confirmed for other in group)]
        for group in groups:
            # Load can cause timeouts in several runs, but not the same exception.
            if group[0].diagnosis.kind == "crash" and len(group) >= limits.FAILURES_MAX:
                confirmed.append(group[0])
            else:
                self._discount(group[0], "the failure did not repeat")
        is_intermittent = any(finding.attempts > finding.failures + 1 for finding in confirmed)
        controls = limits.INTERMITTENT_CONTROL_RUNS if is_intermittent else limits.CONTROL_RUNS
        self._run_again([()] * (controls if confirmed else 0))
        for finding in sorted(confirmed, key=lambda each: (diagnosis.KINDS.index(each.diagnosis.kind), each.run)):
            if finding.signature in result.failures_without_fault:
                self._discount(finding, "the test also fails in this way without faults, so it is flaky")
            else:
                result.findings.append(finding)
        result.suspects = []

    def _shrink(self, suspect: Finding) -> Finding:
        """Drops a fault of the suspect's schedule, if the failure stays the same without it."""
        shorter = filter(None, itertools.combinations(suspect.schedule, len(suspect.schedule) - 1))
        for smaller, outcome, found in self._run_again([each for each in shorter if each not in self._passed]):
            if found is not None and found.failure.signature == suspect.signature:
                suspect.schedule, suspect.outcome, suspect.diagnosis = smaller, outcome, found
                break
        return suspect

    def _repeat(self, suspects: list[Finding]) -> list[Finding]:
        """Returns the suspects whose failure happens a second time, or that the time budget leaves undecided."""
        reached = set[Schedule]()
        while runs := self._run_again([each.schedule for each in suspects for _ in range(each.runs_needed)]):
            for schedule, outcome, found in runs:
                reached.update([schedule] if outcome.failure is None or outcome.trace.fired else [])
                for suspect in (suspect for suspect in suspects if suspect.schedule == schedule):
                    suspect.attempts += 1
                    suspect.failures += found is not None and found.failure.signature == suspect.signature
        for suspect in (suspect for suspect in suspects if suspect.schedule not in reached):
            # The failure may have left state behind with which no run gets as far as the fault.
            suspect.attempts = suspect.failures
        return [suspect for suspect in suspects if suspect.failures > 1 or suspect.runs_needed]

    def _run_again(self, schedules: list[Schedule]) -> list[tuple[Schedule, Outcome, Diagnosis | None]]:
        """Returns the runs that have ended in time, each with its failure if that counts and followed all faults."""
        runs = []
        for schedule, outcome in self._run_all(schedules, self._terms):
            found, reason = self._select_failure(outcome)
            unreached = outcome.trace.unreached(schedule)
            passed: Verdict = "no effect" if unreached else "passed"
            self._progress.end_run(schedule, "accepted" if reason else "failed" if outcome.failure else passed)
            runs.append((schedule, outcome, None if reason or unreached else found))
        return runs

    def _why_no_points(self, trace: Trace) -> str:
        clients = sorted({step.client for step in trace.steps if step.points})
        if not clients:
            used = "use only share groups, which have no points" if trace.has_share_groups else "neither write nor read"
            return f"its clients {used}"
        if not any(map(self._settings.includes, clients)):
            return f"no client matches the option clients; its clients are {', '.join(map(repr, clients))}"
        return "the option without excludes every fault that applies to it"

    def _describe_not_tried(self, trace: Trace, left_out: int) -> list[str]:
        has_applications = any(Trait.APPLICATION in step.traits for step in trace.steps)
        texts = [] if has_applications else ["kills (no application process)"]
        if any(step.api in LEADER_APIS and step.points and Trait.REPLICAS not in step.traits for step in trace.steps):
            texts.append("leader changes (no replicas)")
        texts += [kind.name for kind in candidates.applicable_kinds(trace) if not self._settings.tries(kind.name)]
        texts += ["share groups"] if trace.has_share_groups else []
        texts += ["pairs"] if self._settings.depth == 1 else []
        return texts + ([format_count(left_out, "more schedule")] if left_out else [])
