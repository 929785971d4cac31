"""Collects the evidence about a failed run, and names its cause."""

import re
from typing import Final, NamedTuple
from urllib.parse import quote

from .catalogue import KINDS as KINDS_OF_FAULTS
from .differences import Baseline
from .trace import Failure, Outcome, Step, Trace, namespace_of

# The gravest first. `other` is a failure for which the evidence proves none of the others.
KINDS: Final = ("loss", "stall", "reordering", "crash", "duplicates", "other")
NAME: Final = re.compile(r"[\w.]+@[^,#]+")
_DIRECTIONS: Final = {"missing": "fewer", "repeats": "more", "order": "order"}
_COMPARISONS: Final = {
    "order": "the compared lists have the same items in another order",
    "repeats": "one of the compared lists repeats items of the other",
}


class Diagnosis(NamedTuple):
    """What went wrong in a run.

    Attributes:
        failure: The failure that is explained.
        kind: One of ``KINDS``.
        evidence: The differences from the runs without faults, as sentences without their full stops.
        cause: The kind and what the client saw, or for a crash the exception and its place.
        direction: ``more``, ``fewer``, ``order``, ``changed`` or ``""``.
    """

    failure: Failure
    kind: str
    evidence: list[str]
    cause: str
    direction: str = ""

    @property
    def name(self) -> str:
        """The name of the finding, such as ``failure@redelivery:orders/more-1f3a9c``."""
        # Without an assertion, the other kinds already tell the direction.
        direction = self.direction if self.failure.assertion or self.kind == "other" else ""
        detail = "-".join(filter(None, (direction, self.failure.assertion)))
        return f"{self.cause}/{detail}" if detail else self.cause


def diagnose(baseline: Baseline, outcome: Outcome) -> Diagnosis:
    """Describes a run that has failed after a fault."""
    failure, trace = outcome.failure, outcome.trace
    assert failure is not None, "only a failed run has a diagnosis"
    if failure.kind == "error":
        return Diagnosis(failure, "crash", [], failure.origin or _name_cause("crash", baseline, trace))
    topics = list(baseline.topic_differences(outcome))
    # The failed comparison is the only evidence about results outside Kafka.
    shapes = {shape for shape, _ in topics} | ({failure.shape} if failure.shape else set())
    missing = [text for shape, text in topics if shape == "missing"]
    behind = baseline.fewer_deliveries(trace) or baseline.fewer_commits(trace)
    if skipped := baseline.skipped_records(trace):
        kind, evidence = "loss", [f"a consumer has moved past a record of {skipped[0]!r} that it never received"]
    elif missing and baseline.has_committed_input(trace) and not (behind or trace.is_held_back):
        kind, evidence = "loss", [missing[0], "the consumer has committed its whole input"]
    elif failure.kind == "check" and shapes and shapes <= {"order", "repeats"}:
        kind = "reordering" if "order" in shapes else "duplicates"
        evidence = [next((text for shape, text in topics if shape == min(shapes)), _COMPARISONS[min(shapes)])]
    else:
        kind = "stall" if failure.kind == "hang" or (failure.kind == "timeout" and behind) else "other"
        results = missing if kind == "stall" else [text for _, text in topics]
        evidence = [*results[:1], *behind[:1], *outcome.application_errors[-1:]]
    direction = failure.direction
    if direction in ("", "changed") and kind != "stall":
        direction = "fewer" if skipped else _DIRECTIONS.get(min(shapes - {"other"}, default=""), direction)
    return Diagnosis(failure, kind, evidence, _name_cause(kind, baseline, trace), direction)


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
    if kind == "loss" and (skipped := baseline.skipped_records(trace)):
        event, step = "skip", Step(0, "Fetch", skipped[0], None, "")
    elif repeat is not None and kind in ("duplicates", "other") and baseline.has_more_redelivery(trace):
        event, step = "redelivery", repeat
    else:
        step = next((step for step in steps if step.error or step.is_lost), trace.fired[0].step)
        # It matters little which request was in flight when a node or the application failed.
        fault = trace.fired[0].fault.kind
        event = fault if fault.startswith("stop_") else "kill" if KINDS_OF_FAULTS[fault].ends_process else step.api
    name = baseline.names.of(trace, namespace_of(step.api), step.name)
    subject = f":{quote(name, safe='')}" if isinstance(name, str) and event != "kill" else ""
    return f"{'failure' if kind == 'other' else kind}@{event}{subject}"
