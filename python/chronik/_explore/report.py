"""The texts of an exploration. They state only what the trace shows."""

from collections import Counter, defaultdict
from collections.abc import Callable, Collection, Iterable, Sequence
from pathlib import Path
from typing import Final, NamedTuple

from .._cluster.summaries import printable
from .._common.counts import format_count
from .._common.suggestions import did_you_mean
from .acceptance import key_of
from .catalogue import KINDS
from .diagnosis import NAME, find_test_client
from .limits import JOBS_DEFAULT
from .roles import COMMITS, ERRORS, TRAIT_TEXTS
from .search import Finding, Phase, Result, Verdict
from .tokens import ANY_PARTITION, Fault, Schedule, format_token
from .trace import Fired, Outcome, Step, Trace

_LISTED_MAX: Final = 4
_REQUEST_NAMES: Final = {
    "Produce": "a write",
    "Fetch": "a fetch",
    "OffsetCommit": "a commit",
    "TxnOffsetCommit": "a transactional commit",
    "Heartbeat": "a heartbeat",
    "ConsumerGroupHeartbeat": "a heartbeat",
}
# The letter of each verdict, and its words in the summary.
_VERDICTS: Final[dict[Verdict, tuple[str, str]]] = {
    "passed": (".", "passed"),
    "failed": ("F", "failed"),
    "accepted": ("a", "failed in an accepted way"),
    "no effect": ("-", "had no effect on a client"),
}


class Wording(NamedTuple):
    """The parts of a report that depend on how the search was started.

    Attributes:
        replay: Returns the command that replays a token.
        accept: Returns the option that accepts a finding by its name.
        clients: Returns the option that limits the faults to some clients.
    """

    replay: Callable[[str], str]
    accept: Callable[[str], str]
    clients: Callable[[list[str]], str]


class ProgressLine:
    """Shows a search as one line with a letter per run, or as a line per run."""

    def __init__(self, write: Callable[[str], None], title: str, *, is_verbose: bool) -> None:
        """Writes nothing for a test that is not explored."""
        self._write, self._title, self._is_verbose = write, printable(title), is_verbose
        self._has_begun = False

    def begin_phase(self, phase: Phase) -> None:
        """Names the phase."""
        prefix = f"exploring {self._title}:" if not self._has_begun else " " if self._is_verbose else ","
        self._write(f"{prefix} {phase}" + ("\n" if self._is_verbose else " "))
        self._has_begun = True

    def end_run(self, schedule: Schedule, verdict: Verdict) -> None:
        """Shows the verdict."""
        line = f"    {format_token(schedule) or 'without faults'} {verdict}\n"
        self._write(line if self._is_verbose else _VERDICTS[verdict][0])

    def close(self) -> None:
        """Ends the line."""
        if self._has_begun and not self._is_verbose:
            self._write("\n")


def describe_effect(fired: Fired) -> str:
    """Returns a sentence about what a fault did."""
    effect = KINDS[fired.fault.kind].effect
    return effect.format(event=_describe_event(fired), group=repr(fired.step.group), error=fired.fault.error)


def describe_finding(finding: Finding, title: str, wording: Wording) -> list[str]:
    """Returns a headline and the indented lines that explain a confirmed finding."""
    faults = format_count(len(finding.schedule), "fault")
    them = "it" if len(finding.schedule) == 1 else "them"
    counts = f"run {finding.run}; failed {finding.failures} of {format_count(finding.attempts, 'time')}"
    failure, kind, evidence, *_ = finding.diagnosis
    lines = [
        *describe_faults(finding.outcome.trace),
        f"{'Crash' if kind == 'crash' else 'Failure'}: {failure.summary}",
    ]
    if evidence:
        lines.append(f"{'Difference' if kind == 'other' else kind.capitalize()}: {'; '.join(evidence)}.")
    if finding.similar:
        lines.append(f"Also under: {_join_some(map(format_token, finding.similar))}")
    if found := find_test_client(finding.outcome.trace):
        client, role, others = found
        lines.append(f"The client {client!r} only {role}. If it belongs to the test: {wording.clients(others)}")
    lines.append(f"Replay: {wording.replay(format_token(finding.schedule))}")
    lines.append(f"Accept: {wording.accept(finding.diagnosis.name)}")
    headline = f"FAILED {title} under {faults} ({counts}; passes without {them})"
    return [printable(headline), *(f"  {printable(line)}" for line in lines)]


def describe_faults(trace: Trace) -> list[str]:
    """Returns what each fault did and why Kafka can do that, and then what the clients saw."""
    lines = [f"{describe_effect(fired)} {_describe_cause(fired.fault)}" for fired in trace.fired]
    steps = trace.steps_since_fault()
    errors = dict.fromkeys(
        f"{_REQUEST_NAMES.get(step.api, step.api)} failed with {step.error}"
        for step in steps
        if step.error and not step.is_lost
    )
    redelivered = _describe_redelivery(steps)
    more = len(redelivered) - _LISTED_MAX
    others = [f"so were records of {format_count(more, 'more partition')}"] if more > 0 else []
    revoked = sorted({f"{topic}/{number}" for step in steps for topic, number in step.revoked})
    taken = [f"a member had to give up {_join_some(revoked)}"] if revoked else []
    consequences = [*list(errors)[:_LISTED_MAX], *taken, *redelivered[:_LISTED_MAX], *others]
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
    parts = [f"{format_count(counts.pop('passed', 0), 'schedule')} passed"]
    parts += [f"{counts[verdict]:,} {label}" for verdict, (_, label) in _VERDICTS.items() if counts[verdict]]
    parts += [f"{result.left:,} left for lack of time"] if result.left else []
    return ", ".join(parts) + (f"; not tried: {', '.join(result.not_tried)}" if result.not_tried else "")


def describe_uncounted(result: Result, timelines: Callable[[int, Outcome], list[Path]]) -> list[str]:
    """Returns a line for each failure that is not a finding. ``timelines`` takes its number and its run."""
    runs = list(result.failures_without_fault.values())[:_LISTED_MAX]
    for finding in result.uncounted:
        others = f" and {len(finding.similar)} more" if finding.similar else ""
        failed = f"{format_token(finding.schedule)}{others} failed ({finding.diagnosis.failure.summary})"
        runs.append((finding.outcome, f"{failed}, but {finding.reason}"))
    texts = [f"{crash.summary}, but it also does without faults" for crash in result.usual_crashes]
    for number, (outcome, text) in enumerate(runs, start=1):
        texts.append(text + "".join(f"; timeline: {path.as_uri()}" for path in timelines(number, outcome)))
    return list(map(printable, texts))


def describe_interruption(title: str, result: Result, wording: Wording) -> list[str]:
    """Returns how far an interrupted search has got, and a line for each failure that it has not confirmed."""
    return [
        f"{title}: interrupted after {format_count(len(result.verdicts), 'schedule')}",
        *(
            f"  {suspect.diagnosis.name}, not confirmed yet: {wording.replay(format_token(suspect.schedule))}"
            for suspect in result.suspects
        ),
    ]


def describe_unused(accepted: Collection[str], names: Collection[str]) -> list[str]:
    """Returns a line for each accepted name that matches none of the names of the failures."""
    return [
        printable(
            f"the accepted finding {name} did not occur{did_you_mean(name, sorted(filter(NAME.fullmatch, names)))}"
        )
        for name in accepted
        if key_of(name) not in names
    ]


def describe_serial(result: Result, option: str) -> str | None:
    """Returns a line if the search has chosen to start one run at a time."""
    advice = f"if the runs cannot disturb each other, {option} {JOBS_DEFAULT} is many times as fast"
    return result.shared and printable(f"one run at a time, because {result.shared}; {advice}")


def _describe_cause(fault: Fault) -> str:
    return KINDS[fault.kind].cause or f"Kafka does this {ERRORS[fault.error].cause}."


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
    repeated = defaultdict[str, set[int]](set)
    for step in (step for step in steps if step.repeated):
        repeated[f"{step.name}/{step.partition}"].update(step.repeated)
    return [
        f"{name} offset {min(offsets)} was delivered again"
        if len(offsets) == 1
        else f"{name} offsets {min(offsets)} to {max(offsets)} were delivered again"
        for name, offsets in sorted(repeated.items(), key=lambda entry: -len(entry[1]))
    ]


def _why_unreached(trace: Trace, fault: Fault) -> str:
    point = fault.point
    if not trace.has_requests:
        return "no Kafka client sent a request to a chronik cluster of this process"
    steps = [step for step in trace.steps if step.api == point.api and step.points]
    own = [step for step in steps if trace.counts_for(step, point)]
    remedy = "explore the test again for a current token"
    if not own:
        subjects = dict.fromkeys(step.name + ("" if step.partition is None else f"/{step.partition}") for step in steps)
        had = f"{point.api} points only for {_join_some(subjects)}" if subjects else f"no {point.api} point"
        return f"the run had {had}; {remedy}"
    if (count := sum(step.points for step in own)) < point.number:
        return f"the run ended after #{count}; {remedy}"
    needs = " and ".join(text for trait, text in TRAIT_TEXTS.items() if trait in fault.needs)
    return f"{fault.kind} needs {needs or 'the whole input'} at that point"


def _join_some(texts: Iterable[str]) -> str:
    listed = list(texts)
    more = [f"and {len(listed) - _LISTED_MAX} more"] if len(listed) > _LISTED_MAX else []
    return ", ".join(listed[:_LISTED_MAX] + more)
