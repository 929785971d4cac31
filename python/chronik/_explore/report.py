"""The texts of an exploration. They state only what the trace shows."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Sequence
from typing import Final, NamedTuple

from .._cluster.summaries import format_count, printable
from .catalogue import COMMITS, KINDS
from .search import Finding, Phase, Result, Verdict
from .tokens import ANY_PARTITION, Fault, Schedule, format_token
from .trace import Fired, Step, Trace, namespace_of

_LISTED_MAX: Final = 4
_REQUEST_NAMES: Final = {
    "Produce": "a write",
    "Fetch": "a fetch",
    "OffsetCommit": "a commit",
    "TxnOffsetCommit": "a transactional commit",
    "Heartbeat": "a heartbeat",
    "ConsumerGroupHeartbeat": "a heartbeat",
}
_LETTERS: Final = {"passed": ".", "failed": "F", "not reached": "-", "accepted": "d", "client defect": "w"}


class Wording(NamedTuple):
    """The parts of a report that depend on how the search was started.

    Attributes:
        replay: Returns the command that replays a token.
        without: Returns the option that leaves out these kinds of faults.
        duplicates: The option that accepts repeats.
    """

    replay: Callable[[str], str]
    without: Callable[[Sequence[str]], str]
    duplicates: str


class ProgressLine:
    """Shows a search as one line with a letter per run, or as a line per run."""

    def __init__(self, write: Callable[[str], None], title: str, *, is_verbose: bool) -> None:
        """Writes nothing for a test that is not explored."""
        self._write, self._title, self._is_verbose = write, printable(title), is_verbose
        self._has_begun = False

    def begin_phase(self, phase: Phase, runs: int | None) -> None:
        """Names the phase."""
        if phase == "recording":
            return
        label = phase if runs is None else format_count(runs, phase.removesuffix("s"))
        prefix = f"exploring {self._title}:" if not self._has_begun else " " if self._is_verbose else ","
        self._write(f"{prefix} {label}" + ("\n" if self._is_verbose else " "))
        self._has_begun = True

    def end_run(self, schedule: Schedule, verdict: Verdict) -> None:
        """Shows the verdict."""
        line = f"    {format_token(schedule) or 'without faults'} {verdict}\n"
        self._write(line if self._is_verbose else _LETTERS[verdict])

    def close(self) -> None:
        """Ends the line."""
        if self._has_begun and not self._is_verbose:
            self._write("\n")


def describe_effect(fired: Fired) -> str:
    """Returns a sentence about what a fault did."""
    return KINDS[fired.fault.kind].effect.format(event=_describe_event(fired), group=repr(fired.step.group))


def describe_finding(finding: Finding, result: Result, title: str, wording: Wording) -> list[str]:
    """Returns a headline and the indented lines that explain a confirmed finding."""
    faults = format_count(len(finding.schedule), "fault")
    them = "it" if len(finding.schedule) == 1 else "them"
    counts = f"run {finding.run} of {len(result.verdicts)}; failed {finding.failures} of {finding.attempts} times"
    lines = [
        *describe_faults(finding.outcome.trace),
        f"{finding.diagnosis.kind.capitalize()}: {finding.diagnosis.evidence}.",
    ]
    if finding.similar:
        lines.append(f"Fails in the same way: {_join_some(map(format_token, finding.similar))}")
    lines.append(f"Replay: {wording.replay(format_token(finding.schedule))}")
    kinds = sorted({schedule[-1].kind for schedule in (finding.schedule, *finding.similar)})
    lines.append(f"Accept: {wording.duplicates if finding.diagnosis.has_only_repeats else wording.without(kinds)}")
    headline = f"FAILED {title} under {faults} ({counts}; passes without {them})"
    return [printable(headline), *(f"  {printable(line)}" for line in lines)]


def describe_faults(trace: Trace) -> list[str]:
    """Returns what each fault did and why Kafka can do that, and then what the clients saw."""
    lines = [f"{describe_effect(fired)} {KINDS[fired.fault.kind].cause}" for fired in trace.fired]
    steps = trace.steps_since_fault()
    errors = dict.fromkeys(
        f"{_REQUEST_NAMES.get(step.api, step.api)} failed with {step.error}"
        for step in steps
        if step.error and not step.is_lost
    )
    redelivered = _describe_redelivery(steps)
    more = len(redelivered) - _LISTED_MAX
    others = [f"so were records of {format_count(more, 'more partition')}"] if more > 0 else []
    consequences = [*list(errors)[:_LISTED_MAX], *redelivered[:_LISTED_MAX], *others]
    if consequences:
        text = ", ".join(consequences[:-1]) + (", and " if len(consequences) > 1 else "") + consequences[-1]
        lines.append(f"Then {text}.")
    return [printable(line) for line in lines]


def describe_unreached(trace: Trace, schedule: Schedule) -> str | None:
    """Returns the error for a replay in which a fault did not happen, or None if all have."""
    unreached = trace.unreached(schedule)
    if not unreached:
        return None
    return printable("; ".join(f"point not reached: {fault}; {_why_unreached(trace, fault)}" for fault in unreached))


def summarize(result: Result) -> str:
    """Returns one line about a search."""
    if result.skipped is not None:
        return printable(f"not explored: {result.skipped}")
    counts = Counter(result.verdicts.values())
    parts = [f"{format_count(counts['passed'], 'schedule')} passed"]
    labels: dict[Verdict, str] = {
        "failed": "failed",
        "accepted": "failed only by accepted duplicates",
        "client defect": "failed by a known defect of the client",
        "not reached": f"did not reach {'its' if counts['not reached'] == 1 else 'their'} point",
    }
    parts += [f"{counts[verdict]:,} {label}" for verdict, label in labels.items() if counts[verdict]]
    return ", ".join(parts) + (f"; not tried: {', '.join(result.not_tried)}" if result.not_tried else "")


def describe_unconfirmed(finding: Finding, result: Result, wording: Wording) -> str:
    """Returns the warning about a failure that is not a finding."""
    token = format_token(finding.schedule)
    counts = f"failed {finding.failures} of {format_count(finding.attempts, 'time')}"
    reason = ", but the test also fails without faults, so it is flaky" if result.is_flaky else ""
    evidence = f"{finding.diagnosis.kind}: {finding.diagnosis.evidence}"
    return printable(f"{token} {counts} ({evidence}){reason}; replay: {wording.replay(token)}")


def _describe_event(fired: Fired) -> str:
    step, number = fired.step, fired.fault.point.number
    if step.api == "Fetch":
        return f"the fetch of {step.name}/{step.partition} offset {fired.offset}"
    if step.api == "Produce":
        partition = "" if fired.fault.point.partition == ANY_PARTITION else f"/{step.partition}"
        return f"the write of record {number} to {step.name}{partition}"
    if step.api in COMMITS:
        offsets = _join_some(f"{topic}/{number} offset {offset}" for (topic, number), offset in step.commits.items())
        return f"the {'transactional ' if step.api == 'TxnOffsetCommit' else ''}commit of {offsets}"
    if step.api == "ListOffsets":
        return f"the offset lookup for {step.name}/{step.partition}"
    if step.api == "EndTxn":
        return f"the {'abort' if step.aborts else 'commit'} of transaction {number} of {step.name!r}"
    return f"{step.api} request {number} of {step.name!r}"


def _describe_redelivery(steps: Sequence[Step]) -> list[str]:
    spans: dict[str, range] = {}
    for step in steps:
        if step.repeated:
            known = spans.setdefault(f"{step.name}/{step.partition}", step.repeated)
            spans[f"{step.name}/{step.partition}"] = range(
                min(known.start, step.repeated.start), max(known.stop, step.repeated.stop)
            )
    return [
        f"{name} offset {span.start} was delivered again"
        if len(span) == 1
        else f"{name} offsets {span.start} to {span[-1]} were delivered again"
        for name, span in sorted(spans.items(), key=lambda entry: -len(entry[1]))
    ]


def _why_unreached(trace: Trace, fault: Fault) -> str:
    point = fault.point
    if not trace.has_requests:
        return "no Kafka client sent a request to a chronik cluster of this process"
    steps = [step for step in trace.steps if step.api == point.api and step.points]
    own = [
        step
        for step in steps
        if trace.is_named(namespace_of(point.api), step.name, point.name)
        and point.covers(step.partition)
        and (point.client is None or trace.is_named("client", step.client, point.client))
    ]
    remedy = "explore the test again for a current token"
    if not own:
        subjects = dict.fromkeys(step.name + ("" if step.partition is None else f"/{step.partition}") for step in steps)
        return (
            f"the run had {point.api} points only for {_join_some(subjects)}; {remedy}"
            if subjects
            else (f"the run had no {point.api} point; {remedy}")
        )
    if (count := sum(step.points for step in own)) < point.number:
        return f"the run ended after #{count}; {remedy}"
    needs = {
        "evict": "a member of a consumer group",
        "rebalance": "a member of a consumer group",
        "kill_before": "a process of cluster.application()",
        "kill_after": "a process of cluster.application()",
        "move_leader": "a partition with several replicas",
        "move_coordinator": "a cluster with several nodes",
    }
    return f"{fault.kind} needs {needs.get(fault.kind, 'a producer with acks=all')} at that point"


def _join_some(texts: Iterable[str]) -> str:
    listed = list(texts)
    more = [f"and {len(listed) - _LISTED_MAX} more"] if len(listed) > _LISTED_MAX else []
    return ", ".join(listed[:_LISTED_MAX] + more)
