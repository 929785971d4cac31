"""Classifies a failed run by how it differs from the runs without faults."""

from __future__ import annotations

from typing import Final, NamedTuple

from .differences import Baseline, Difference, compare
from .trace import Failure, Outcome

# The gravest first. `other` is a failure for which the trace shows none of the others.
KINDS: Final = ("loss", "stall", "reordering", "crash", "duplicates", "other")


class Diagnosis(NamedTuple):
    """What went wrong in a run.

    Attributes:
        kind: One of ``KINDS``.
        evidence: The difference that shows it, as a sentence without its full stop.
        has_only_repeats: Whether a check failed, and the data is known to differ by nothing but repeats.
    """

    kind: str
    evidence: str
    has_only_repeats: bool = False


def diagnose(baseline: Baseline, outcome: Outcome) -> Diagnosis:
    """Classifies a failed run. The first rule that applies decides."""
    failure, trace = outcome.failure, outcome.trace
    assert failure is not None, "only a failed run has a diagnosis"
    if outcome.crashes or failure.kind == "error":
        return Diagnosis("crash", outcome.crashes[0] if outcome.crashes else failure.summary)
    is_redelivered = baseline.has_more_redelivery(trace)
    topics = list(baseline.topic_differences(outcome))
    results = [*topics, *_operand_differences(failure)]
    inputs = list(baseline.delivery_differences(trace))
    by_shape = {difference.shape: difference.text for difference in reversed(results)}
    if skipped := next((text for shape, text in inputs if shape == "gap"), by_shape.get("gap")):
        return Diagnosis("loss", skipped)
    behind = inputs[0].text if inputs else baseline.commit_lag(trace)
    if "short" in by_shape or failure.kind in ("timeout", "hang"):
        result = by_shape.get("short")
        if behind:
            if outcome.application_errors:
                return Diagnosis("crash", outcome.application_errors[-1])
            return Diagnosis("stall", f"{result}, and {behind}" if result else behind)
        if result is not None and failure.kind != "hang":
            return Diagnosis("loss", result)
        if baseline.has_commits() and failure.kind != "hang" and not failure.is_group_behind:
            return Diagnosis("loss", "the group has committed its whole input, but the test still waited for a result")
        return Diagnosis("stall", failure.summary)
    if "order" in by_shape:
        return Diagnosis("reordering", by_shape["order"])
    if "repeats" in by_shape:
        # A count of a topic's records fails because of the repeats.
        is_count = failure.operands is not None and not isinstance(failure.operands[0], list)
        shapes = [difference.shape for difference in (topics if is_count else results)]
        return Diagnosis(
            "duplicates", by_shape["repeats"], has_only_repeats=all(shape == "repeats" for shape in shapes)
        )
    if outcome.application_errors:
        return Diagnosis("crash", outcome.application_errors[-1])
    if is_redelivered:
        return Diagnosis("duplicates", by_shape.get("more", "the consumer received records twice"))
    if behind:
        return Diagnosis("stall", behind)
    return Diagnosis("other", by_shape.get("more", "the records and offsets are the same as without the fault"))


def _operand_differences(failure: Failure) -> list[Difference]:
    """Reads the failed comparison, the only evidence about results outside Kafka. The result is on its left."""
    if failure.operands is None:
        return []
    actual, expected = failure.operands
    if isinstance(actual, list) and isinstance(expected, list):
        shape = compare(actual, expected)
        if shape in ("short", "gap", None) and compare(expected, actual) == "repeats":
            shape = "repeats"
        texts = {
            "gap": "the result lacks an item that the test expects",
            "short": f"the result has {len(actual):,} of the {len(expected):,} items that the test expects",
            "order": "the result has the items that the test expects, in another order",
            "repeats": "the result repeats items that the test expects once",
            "more": f"the result has {len(actual):,} items; the test expects {len(expected):,}",
        }
        return [] if shape is None else [Difference(shape, texts[shape])]
    assert not isinstance(actual, list) and not isinstance(expected, list)  # noqa: PT018
    # A number cannot show that nothing is missing, so it is never accepted as repeats.
    return [
        Difference("short" if actual < expected else "more", f"the result is {actual:,}; the test expects {expected:,}")
    ]
