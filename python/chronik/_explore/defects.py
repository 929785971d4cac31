"""Known defects of client libraries. They would fail every test that uses the library, so they are only warnings."""

from __future__ import annotations

import re
from collections.abc import Callable, Sequence
from typing import Final, NamedTuple

from .trace import Failure, Outcome, Step


class Defect(NamedTuple):
    """A defect.

    Attributes:
        library: A regular expression for the affected libraries and versions.
        kinds: The diagnoses that the defect can cause.
        shows: Whether the steps of the affected clients, and the failure, show it.
        text: What the library does.
    """

    library: str
    kinds: tuple[str, ...]
    shows: Callable[[Sequence[Step], Failure], bool]
    text: str


def _stops_after_offset_fetch(steps: Sequence[Step], _: Failure) -> bool:
    failed = [n for n, step in enumerate(steps) if (step.api, step.error) == ("OffsetFetch", "NOT_COORDINATOR")]
    if not failed:
        return False
    client, group = steps[failed[-1]].client, steps[failed[-1]].name
    later = [step for step in steps[failed[-1] + 1 :] if step.client == client]
    return not any(step.api == "OffsetFetch" and step.name == group and step.error is None for step in later)


def _reuses_sequence_after_abort(steps: Sequence[Step], _: Failure) -> bool:
    """Whether a batch has the sequence number of one that was stored before an abort, without an acknowledgement."""
    unacknowledged: set[tuple[str, int | None, bytes]] = set()
    aborted: set[tuple[str, int | None, bytes]] = set()
    for step in steps:
        batch = (step.name, step.partition, step.sequence)
        if step.api == "EndTxn" and step.aborts:
            aborted |= unacknowledged
        elif step.api == "Produce" and batch in aborted:
            return True
        elif step.api == "Produce" and (step.is_lost or step.error == "REQUEST_TIMED_OUT"):
            unacknowledged.add(batch)
    return False


def _stops_after_last_commit(steps: Sequence[Step], failure: Failure) -> bool:
    """Whether a failed commit was neither retried nor followed by the member's leaving."""
    # The trace ends before the teardown of the fixtures, in which many tests stop their consumer.
    if _AIOKAFKA_CLOSING.search(failure.stacks):
        return any(step.is_lost or step.error == "NOT_COORDINATOR" for step in steps)
    last = next((step for step in reversed(steps) if step.group and step.api != "Fetch"), None)
    return last is not None and last.api == "OffsetCommit" and (last.is_lost or last.error == "NOT_COORDINATOR")


def _never_retries_after_disconnect(steps: Sequence[Step], failure: Failure) -> bool:
    """Whether a producer sent nothing after it lost a response, although it must retry or the test waited for that."""
    last = next((step for step in reversed(steps) if step.api in ("Produce", "EndTxn")), None)
    if last is None or last.api != "Produce" or not last.is_lost:
        return False
    return not last.sequence.startswith(_NO_PRODUCER_ID) or failure.kind in ("timeout", "hang")


_AIOKAFKA_CLOSING: Final = re.compile(r"aiokafka.consumer.group_coordinator\.py.*, in close$", re.MULTILINE)
_NO_PRODUCER_ID: Final = b"\xff" * 8
_LIBRDKAFKA: Final = r"(librdkafka |.*rdkafka-)v?2\.16\..*"

DEFECTS: Final = (
    Defect(
        _LIBRDKAFKA,
        # The consumer also receives the error, and the application may stop because of it.
        ("stall", "loss", "crash", "other"),
        _stops_after_offset_fetch,
        "librdkafka 2.16 never fetches after NOT_COORDINATOR on OffsetFetch (its issue 5586)",
    ),
    Defect(
        _LIBRDKAFKA,
        ("stall", "loss"),
        _reuses_sequence_after_abort,
        "librdkafka 2.16 reuses a sequence number if it aborts while a stored batch awaits its retry, so the next "
        "transaction lacks a record",
    ),
    Defect(
        r"aiokafka 0\.1[45]\..*",
        ("stall",),
        _stops_after_last_commit,
        "aiokafka 0.14 and 0.15 never return from stop() if the last automatic commit loses its coordinator",
    ),
    Defect(
        _LIBRDKAFKA,
        ("stall", "loss"),
        _never_retries_after_disconnect,
        "librdkafka 2.16 sometimes never retries a batch if it bootstraps again after losing its connection; set "
        "metadata.recovery.strategy=none to explore that case",
    ),
    Defect(
        _LIBRDKAFKA,
        ("stall",),
        _stops_after_last_commit,
        "librdkafka 2.16 sometimes reconnects in a loop after a commit has lost its coordinator, and does not retry it",
    ),
)


def find_defect(outcome: Outcome, kind: str) -> Defect | None:
    """Returns the defect that explains a failed run with this diagnosis."""
    assert outcome.failure is not None, "only a failed run has a defect"
    # A killed client also stops in the middle of its work.
    if any(fired.fault.kind.startswith("kill_") for fired in outcome.trace.fired):
        return None
    for defect in DEFECTS:
        steps = [step for step in outcome.trace.steps if re.fullmatch(defect.library, step.library)]
        if kind in defect.kinds and defect.shows(steps, outcome.failure):
            return defect
    return None
