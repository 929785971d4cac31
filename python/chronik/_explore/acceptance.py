"""Decides whether a failure counts. A failure has several names, and is accepted if the table of its test has one.

The options, the baseline file and chronik's own exceptions only add names to that table, or leave them out.
"""

import math
import re
from typing import Final, NamedTuple

from . import limits
from .catalogue import KINDS, OUTAGES
from .defects import DEFECTS, find_defect
from .diagnosis import Diagnosis, diagnose
from .differences import Baseline
from .roles import Trait
from .settings import Settings
from .trace import Failure, Fired, Outcome, Trace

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

    def names(self, outcome: Outcome, found: Diagnosis) -> list[str]:
        """Returns the names of a run that has failed after a fault, the most specific first."""
        trace, failure = outcome.trace, found.failure
        # The third is the name of a crash without its error code.
        names = [identity(found.name), found.cause, re.sub(r"^(\w+)\.\w+@", r"\1@", found.cause), found.kind]
        if self._is_unfinished(outcome, failure):
            names.append("unfinished")
        if self._is_refusal(trace, failure) and not self._has_abandoned_write(outcome, failure):
            names.append("refuse")
        if failure.awaits_commits and self._lacks_only_commit(trace):
            names.append("uncommitted")
        names += [fired.fault.kind for fired in trace.fired if _explains_repeat(fired, found)]
        if defect := find_defect(trace, failure, found.kind):
            names.append(defect.text)
        return names

    def reason_to_accept(self, names: list[str]) -> str | None:
        """Returns why a failure with these names does not count, or None if it does."""
        settings = self.settings
        table = {name: reason for name, reason in _DEFAULTS.items() if name not in settings.also}
        table |= {identity(name): f"{name} is in the baseline" for name in settings.known}
        table |= {key_of(name): f"{name} is accepted" for name in settings.accept}
        table |= {"duplicates": "duplicates are accepted"} if settings.duplicates else {}
        return next((table[name] for name in names if name in table), None)

    def has_fatal_crash(self, outcome: Outcome) -> bool:
        """Whether a run that is still in progress has a crash that counts."""
        runs = (Outcome(outcome.trace, 0, crash) for crash in self.baseline.new_crashes(outcome))
        names = (self.names(run, diagnose(self.baseline, run)) for run in runs)
        return bool(outcome.trace.fired) and not all(self.reason_to_accept(each) for each in names)

    def idle_seconds_max(self, trace: Trace) -> float:
        """Returns after how long without a request the trace shows that the test waits in vain."""
        if self.baseline.skipped_records(trace):
            return limits.IDLE_SECONDS + self.baseline.seconds
        is_uncommitted = self._lacks_only_commit(trace) and not self.baseline.has_committed_input(trace)
        if is_uncommitted or find_defect(trace, Failure("timeout", "", ""), "stall"):
            return limits.IDLE_SECONDS + self.baseline.seconds + limits.AUTO_COMMIT_SECONDS
        return math.inf

    def _is_unfinished(self, outcome: Outcome, failure: Failure) -> bool:
        """Whether the test ended while a fault held a client back, and the application had not finished its input."""
        baseline, trace = self.baseline, outcome.trace
        if failure.kind not in ("check", "timeout") or not trace.is_held_back or baseline.skipped_records(trace):
            return False
        if outcome.has_late_write:
            return True
        if failure.kind == "check" and self._has_abandoned_write(outcome, failure):
            return False
        is_waiting = (
            failure.kind == "timeout" or baseline.has_fewer_writes(trace) or trace.fired[-1].fault.kind == "slow"
        )
        return bool(baseline.fewer_deliveries(trace)) or (is_waiting and not baseline.has_committed_input(trace))

    def _is_refusal(self, trace: Trace, failure: Failure) -> bool:
        """Whether a fault has made a write fail permanently. An application may then give up."""
        # A process that has died has no origin, and its trace ends at the fault.
        if failure.kind == "error" and not failure.origin:
            return False
        is_unwritten = self.baseline.has_fewer_writes(trace)
        return any(
            fault.kind == "refuse" or (fault.kind in OUTAGES and step.api == "Produce" and is_unwritten)
            for fault, step, *_ in trace.fired
        )

    def _has_abandoned_write(self, outcome: Outcome, failure: Failure) -> bool:
        """Whether the application has continued as if a write had succeeded that no broker has acknowledged."""
        baseline, trace = self.baseline, outcome.trace
        if not baseline.has_fewer_writes(trace):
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


def _explains_repeat(fired: Fired, found: Diagnosis) -> bool:
    """Whether the records that a fault repeats are enough to explain the failure."""
    is_hidden = fired.fault.kind == "aborted" and Trait.READ_COMMITTED in fired.step.traits
    directions = ("more",) if is_hidden else ("more", "changed", "")
    is_explained = found.kind == "duplicates" or (found.kind == "other" and found.direction in directions)
    return KINDS[fired.fault.kind].repeats_input and is_explained
