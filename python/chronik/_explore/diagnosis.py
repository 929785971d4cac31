"""Collects the evidence about a failed run, and names its cause."""

import re
from collections.abc import Collection
from typing import Final, NamedTuple
from urllib.parse import quote

from .catalogue import OUTAGES
from .differences import Baseline, Difference, compare
from .trace import Failure, Outcome, Trace, namespace_of

# The gravest first. `other` is a failure for which the evidence proves none of the others.
KINDS: Final = ("loss", "stall", "reordering", "crash", "duplicates", "other")
NAME: Final = re.compile(r"[\w.]+@[^,#]+")


class Diagnosis(NamedTuple):
    """What went wrong in a run.

    Attributes:
        kind: One of ``KINDS``.
        evidence: The differences from the runs without faults, as sentences without their full stops.
        cause: The name of the finding. Failures with the same name are reported and accepted together.
    """

    kind: str
    evidence: list[str]
    cause: str


def diagnose(baseline: Baseline, outcome: Outcome) -> Diagnosis:
    """Describes a run that has failed after a fault."""
    failure, trace = outcome.failure, outcome.trace
    assert failure is not None, "only a failed run has a diagnosis"
    if failure.kind == "error":
        return Diagnosis("crash", [], failure.origin or _name_cause("crash", baseline, trace))
    topics = list(baseline.topic_differences(outcome))
    differences = [*topics, *_operand_differences(failure)]
    shapes = {difference.shape for difference in differences}
    missing = [text for shape, text in topics if shape == "missing"]
    behind = baseline.fewer_deliveries(trace) or baseline.fewer_commits(trace)
    if missing and baseline.has_committed_input(trace) and not (behind or trace.is_held_back):
        kind, evidence = "loss", [missing[0], "the consumer has committed its whole input"]
    elif failure.kind == "check" and shapes and shapes <= {"order", "repeats"}:
        kind = "reordering" if "order" in shapes else "duplicates"
        evidence = [next(text for shape, text in differences if shape == min(shapes))]
    else:
        kind = "stall" if failure.kind == "hang" or (failure.kind == "timeout" and behind) else "other"
        results = missing if kind == "stall" else [text for _, text in topics]
        evidence = [*results[:1], *behind[:1], *outcome.application_errors[-1:]]
    return Diagnosis(kind, evidence, _name_cause(kind, baseline, trace))


def is_accepted(name: str, accepted: Collection[str]) -> bool:
    """Whether a finding is among the accepted ones. The name of a crash without its error code matches every code."""
    return name in accepted or re.sub(r"^(\w+)\.\w+@", r"\1@", name) in accepted


def unused(accepted: Collection[str], names: Collection[str]) -> list[str]:
    """Returns the accepted names that match none of the names that have occurred."""
    return [entry for entry in accepted if not any(is_accepted(name, [entry]) for name in names)]


def has_given_up(baseline: Baseline, outcome: Outcome, *, is_application: bool) -> bool:
    """Whether the test ended while a fault held a client back, and the application had not finished its input."""
    failure, trace = outcome.failure, outcome.trace
    if failure is None or failure.kind not in ("check", "timeout") or not trace.is_held_back:
        return False
    if outcome.has_late_write:
        return True
    if failure.kind == "check" and has_abandoned_write(baseline, outcome, is_application=is_application):
        return False
    if baseline.fewer_deliveries(trace):
        return True
    is_waiting = failure.kind == "timeout" or baseline.has_fewer_writes(trace) or trace.fired[-1].fault.kind == "slow"
    return is_waiting and not baseline.has_committed_input(trace)


def is_refusal(baseline: Baseline, outcome: Outcome) -> bool:
    """Whether a fault has made a write fail permanently. An application may then give up."""
    # A process that has died has no origin, and its trace ends at the fault.
    if outcome.failure is not None and outcome.failure.kind == "error" and not outcome.failure.origin:
        return False
    is_unwritten = baseline.has_fewer_writes(outcome.trace)
    return any(
        fault.kind == "refuse" or (fault.kind in OUTAGES and step.api == "Produce" and is_unwritten)
        for fault, step, *_ in outcome.trace.fired
    )


def awaits_refused_commit(baseline: Baseline, outcome: Outcome) -> bool:
    """Whether the test lacks only a commit that an outage or a rebalance has rejected.

    Clients do not retry such a commit, and a consumer may leave the offsets to its next one.
    """
    failure, trace = outcome.failure, outcome.trace
    commits = [step for step in trace.steps_since_fault() if step.api == "OffsetCommit"]
    is_rejected = any(step.error == "REBALANCE_IN_PROGRESS" for step in commits[-1:]) or any(
        fired.fault.kind in ("burst", "outage") and fired.step.api == "OffsetCommit" for fired in trace.fired
    )
    is_behind = baseline.fewer_deliveries(trace) or baseline.has_fewer_writes(trace)
    return is_rejected and failure is not None and failure.awaits_commits and not is_behind


def has_abandoned_write(baseline: Baseline, outcome: Outcome, *, is_application: bool) -> bool:
    """Whether the application has continued as if a write had succeeded that no broker has acknowledged.

    ``is_application`` is whether the writer is known to be the code under test, and not the writer of its input.
    """
    trace = outcome.trace
    if not baseline.has_fewer_writes(trace):
        return False
    if baseline.has_committed_input(trace):
        return True
    topics = {fired.step.name for fired in trace.fired if fired.step.api == "Produce"}
    is_consumer = any(step.api == "Fetch" and step.name not in topics for step in trace.steps)
    has_raised = outcome.application_errors or (outcome.failure is not None and outcome.failure.kind == "error")
    if has_raised or (is_consumer and baseline.fewer_commits(trace)):
        return False
    # The test has got as far as looking for the record.
    has_reader = any(step.api in ("Fetch", "ListOffsets") and step.name in topics for step in trace.steps)
    return bool(topics & outcome.topics_read) or (is_application and has_reader)


def find_test_client(trace: Trace) -> tuple[str, str, list[str]] | None:
    """Returns the client of the first fault, its role and the other clients, if it may belong to the test.

    Such a client only writes the input, before any record is consumed, or only reads the output of other consumers.
    """
    client = trace.fired[0].step.client
    steps = [step for step in trace.steps if step.api in ("Produce", "Fetch") and step.points]
    consumed_at = next((index for index, step in enumerate(steps) if step.api == "Fetch"), len(steps))
    inputs = {step.name for step in steps[:consumed_at]}
    own = {(step.api, step.name) for step in steps if step.client == client}
    others = {(step.api, step.name) for step in steps if step.client != client}
    has_consumer = any(api == "Fetch" for api, _ in others)
    if own and all(api == "Produce" and topic in inputs and ("Fetch", topic) in others for api, topic in own):
        role = "writes the input"
    elif own and has_consumer and all(api == "Fetch" and topic not in inputs for api, topic in own):
        role = "reads the output"
    else:
        return None
    return client, role, sorted({step.client for step in steps} - {client})


def _name_cause(kind: str, baseline: Baseline, trace: Trace) -> str:
    """Names a failure by what the client saw, because many faults look the same to it."""
    steps = trace.steps_since_fault()
    repeat = next((step for step in steps if step.repeated), None)
    if repeat is not None and kind in ("duplicates", "other") and baseline.has_more_redelivery(trace):
        event, step = "redelivery", repeat
    else:
        step = next((step for step in steps if step.error or step.is_lost), trace.fired[0].step)
        # It matters little which request was in flight when a node or the application failed.
        fault = trace.fired[0].fault.kind
        event = fault if fault.startswith("stop_") else "kill" if fault.startswith("kill_") else step.api
    name = baseline.names.of(trace, namespace_of(step.api), step.name)
    subject = f":{quote(name, safe='')}" if isinstance(name, str) and event != "kill" else ""
    return f"{'failure' if kind == 'other' else kind}@{event}{subject}"


def _operand_differences(failure: Failure) -> list[Difference]:
    """Reads the failed comparison, the only evidence about results outside Kafka. Either side may be the result."""
    if failure.operands is None:
        return []
    shape = compare(*sorted(failure.operands, key=len, reverse=True))
    texts = {
        "order": "the compared lists have the same items in another order",
        "repeats": "one of the compared lists repeats items of the other",
    }
    return [] if shape is None else [Difference(shape, texts.get(shape, "the compared items differ"))]
