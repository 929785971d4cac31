"""Decides whether a failure counts. A failure has several names, and is accepted if the table of its test has one.

The options, the baseline file and chronik's own exceptions only add names to that table, or leave them out.
"""

import math
import re
from collections.abc import Iterator
from typing import Final, NamedTuple

from . import limits
from .catalogue import KINDS, OUTAGES
from .defects import DEFECTS, find_defect
from .diagnosis import Diagnosis, diagnose
from .differences import Baseline
from .roles import Trait
from .settings import Settings
from .trace import Failure, Outcome, Trace

# The names that every test accepts, with their reasons. The option `also` takes those that are kinds of faults out.
_DEFAULTS: Final = {
    "unfinished": "the test ended while the fault still held a client back",
    "uncommitted": "the test lacked only a commit that the fault had rejected",
    "refuse": "nothing shows that the application took the rejected write for a success",
    **{name: "the fault itself repeats input" for name, kind in KINDS.items() if kind.repeats_input},
    **{defect.text: f"this is a known defect: {defect.text}" for defect in DEFECTS},
}


def identity(name: str) -> str:
    """Returns what makes two findings the same: the direction and the assertion, or else the whole name."""
    return "=" + re.sub(r".*/((\w+-)?[0-9a-f]{6})$", r"\1", name)


def key_of(name: str) -> str:
    """Returns the table's key for a name in ``accept``. Without a detail, it matches every failure with that cause."""
    return identity(name) if "/" in name else name


class Evaluator(NamedTuple):
    """Evaluates the runs of one test. A run's process has a copy, to end the run when its result is certain."""

    baseline: Baseline
    settings: Settings

    def names(self, outcome: Outcome) -> Iterator[str]:
        """Yields the names of a run that has failed after a fault, the most specific first."""
        found = diagnose(self.baseline, outcome)
        # The third is the name of a crash without its error code.
        yield from (identity(found.name), found.cause, re.sub(r"^(\w+)\.\w+@", r"\1@", found.cause), found.kind)
        if self._is_unfinished(outcome):
            yield "unfinished"
        if self._is_refusal(outcome) and not self._has_abandoned_write(outcome):
            yield "refuse"
        if outcome.failure is not None and outcome.failure.awaits_commits and self._lacks_only_commit(outcome.trace):
            yield "uncommitted"
        yield from self._repeating_faults(outcome, found)
        if defect := find_defect(outcome, found.kind):
            yield defect.text

    def reason_to_accept(self, outcome: Outcome) -> str | None:
        """Returns why a failed run does not count, or None if it does."""
        settings = self.settings
        table = {name: reason for name, reason in _DEFAULTS.items() if name not in settings.also}
        table |= {identity(name): f"{name} is in the baseline" for name in settings.known}
        table |= {key_of(name): f"{name} is accepted" for name in settings.accept}
        table |= {"duplicates": "duplicates are accepted"} if settings.duplicates else {}
        return next((table[name] for name in self.names(outcome) if name in table), None)

    def has_fatal_crash(self, outcome: Outcome) -> bool:
        """Whether a run that is still in progress has a crash that counts."""
        runs = (Outcome(outcome.trace, 0, crash) for crash in self.baseline.new_crashes(outcome))
        return bool(outcome.trace.fired) and any(self.reason_to_accept(run) is None for run in runs)

    def idle_seconds_max(self, trace: Trace) -> float:
        """Returns after how long without a request the trace shows that the test waits in vain."""
        if self.baseline.skipped_records(trace):
            return limits.IDLE_SECONDS + self.baseline.seconds
        is_uncommitted = self._lacks_only_commit(trace) and not self.baseline.has_committed_input(trace)
        if is_uncommitted or find_defect(Outcome(trace, 0, Failure("timeout", "", "")), "stall"):
            return limits.IDLE_SECONDS + self.baseline.seconds + limits.AUTO_COMMIT_SECONDS
        return math.inf

    def _is_unfinished(self, outcome: Outcome) -> bool:
        """Whether the test ended while a fault held a client back, and the application had not finished its input."""
        baseline, failure, trace = self.baseline, outcome.failure, outcome.trace
        if failure is None or failure.kind not in ("check", "timeout") or not trace.is_held_back:
            return False
        if outcome.has_late_write:
            return True
        if baseline.skipped_records(trace) or (failure.kind == "check" and self._has_abandoned_write(outcome)):
            return False
        is_waiting = (
            failure.kind == "timeout" or baseline.has_fewer_writes(trace) or trace.fired[-1].fault.kind == "slow"
        )
        return bool(baseline.fewer_deliveries(trace)) or (is_waiting and not baseline.has_committed_input(trace))

    def _is_refusal(self, outcome: Outcome) -> bool:
        """Whether a fault has made a write fail permanently. An application may then give up."""
        # A process that has died has no origin, and its trace ends at the fault.
        if outcome.failure is not None and outcome.failure.kind == "error" and not outcome.failure.origin:
            return False
        is_unwritten = self.baseline.has_fewer_writes(outcome.trace)
        return any(
            fault.kind == "refuse" or (fault.kind in OUTAGES and step.api == "Produce" and is_unwritten)
            for fault, step, *_ in outcome.trace.fired
        )

    def _has_abandoned_write(self, outcome: Outcome) -> bool:
        """Whether the application has continued as if a write had succeeded that no broker has acknowledged."""
        baseline, failure, trace = self.baseline, outcome.failure, outcome.trace
        if failure is None or not baseline.has_fewer_writes(trace):
            return False
        if baseline.has_committed_input(trace):
            return True
        topics = {fired.step.name for fired in trace.fired if fired.step.api == "Produce"}
        is_consumer = any(step.api == "Fetch" and step.name not in topics for step in trace.steps)
        if outcome.has_raised or (is_consumer and baseline.fewer_commits(trace)):
            return False
        # The test has got as far as looking for the record. A failed check may instead be that of the write's result.
        # A reader that started before the fault is then no evidence, unless the writer is known to be the application.
        is_looking = failure.kind != "check" or bool(self.settings.clients)
        steps = trace.steps if is_looking else trace.steps_since_fault()
        readers = {step.name for step in steps if step.api in ("Fetch", "ListOffsets")}
        return not topics.isdisjoint(outcome.topics_read | readers)

    def _lacks_only_commit(self, trace: Trace) -> bool:
        """Whether the input is finished, and an outage or a rebalance has rejected a commit.

        Clients do not retry such a commit, and a consumer may leave the offsets to its next one.
        """
        commits = [step for step in trace.steps_since_fault() if step.api == "OffsetCommit"]
        is_rejected = any(step.error == "REBALANCE_IN_PROGRESS" for step in commits[-1:]) or any(
            fired.fault.kind in ("burst", "outage") and fired.step.api == "OffsetCommit" for fired in trace.fired
        )
        return is_rejected and not (self.baseline.fewer_deliveries(trace) or self.baseline.has_fewer_writes(trace))

    def _repeating_faults(self, outcome: Outcome, found: Diagnosis) -> Iterator[str]:
        """Yields the faults whose repeated records are enough to explain the failure."""
        for fault, step, *_ in outcome.trace.fired:
            is_hidden = fault.kind == "aborted" and Trait.READ_COMMITTED in step.traits
            directions = ("more",) if is_hidden else ("more", "changed", "")
            is_explained = found.kind == "duplicates" or (found.kind == "other" and found.direction in directions)
            if KINDS[fault.kind].repeats_input and is_explained:
                yield fault.kind
