"""Known defects of client libraries. They would fail every test that uses the library, so they do not count."""

import re
from collections.abc import Callable, Sequence
from typing import Final, NamedTuple

from .catalogue import KINDS
from .trace import Failure, Step, Trace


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
    failed = [n for n, step in enumerate(steps) if step.api == "OffsetFetch" and step.error in _NO_COORDINATOR]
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
    if _AIOKAFKA_CLOSING.search(failure.section[1]):
        return any(step.is_lost or step.error in _NO_COORDINATOR for step in steps)
    if failure.kind == "check":
        return False
    last = next((step for step in reversed(steps) if step.group and step.api != "Fetch"), None)
    return last is not None and last.api == "OffsetCommit" and (last.is_lost or last.error in _NO_COORDINATOR)


def _never_retries_after_disconnect(steps: Sequence[Step], failure: Failure) -> bool:
    """Whether a producer sent nothing after it lost a response, although it must retry or the test waited for that."""
    last = next((step for step in reversed(steps) if step.api in ("Produce", "EndTxn")), None)
    if last is None or last.api != "Produce" or not last.is_lost:
        return False
    return not last.sequence.startswith(_NO_PRODUCER_ID) or failure.kind in ("timeout", "hang")


def _never_sends_offsets(steps: Sequence[Step], _: Failure) -> bool:
    """Whether a producer added a group to its transaction, and then did not send the offsets."""
    apis = ("AddOffsetsToTxn", "TxnOffsetCommit", "EndTxn", "InitProducerId")
    last = next((step for step in reversed(steps) if step.api in apis), None)
    return last is not None and last.api == "AddOffsetsToTxn" and not (last.error or last.is_lost)


def _loses_second_join(steps: Sequence[Step], _: Failure) -> bool:
    """Whether a member rejoined immediately after its first assignment, and then never began to read."""
    apis = [step.api for step in steps]
    is_rejoined = "SyncGroup" in apis and "JoinGroup" in apis[apis.index("SyncGroup") :]
    return is_rejoined and {"OffsetFetch", "Fetch"}.isdisjoint(apis)


_NO_COORDINATOR: Final = ("NOT_COORDINATOR", "COORDINATOR_NOT_AVAILABLE")
_AIOKAFKA_CLOSING: Final = re.compile(r"aiokafka.consumer.group_coordinator\.py.*, in close$", re.MULTILINE)
_NO_PRODUCER_ID: Final = b"\xff" * 8
_LIBRDKAFKA: Final = r"(librdkafka |.*rdkafka-)v?(1\.\d+|2\.(\d|1[0-6]))\..*"
# The versions that forget a failed broker, and bootstrap again when they have lost all connections (KIP-899).
_REBOOTSTRAPPING: Final = r"(librdkafka |.*rdkafka-)v?2\.1[0-6]\..*"

DEFECTS: Final = (
    Defect(
        _LIBRDKAFKA,
        # The consumer also receives the error, and the application may stop because of it.
        ("stall", "loss", "crash", "other"),
        _stops_after_offset_fetch,
        "librdkafka up to 2.16 never fetches if OffsetFetch finds no coordinator (its issue 5586)",
    ),
    Defect(
        _LIBRDKAFKA,
        ("stall", "loss", "other"),
        _reuses_sequence_after_abort,
        "librdkafka up to 2.16 reuses a sequence number if it aborts while a stored batch awaits its retry, so the "
        "next transaction lacks a record",
    ),
    Defect(
        r"aiokafka 0\.(\d|1[0-5])\..*",
        ("stall", "other"),
        _stops_after_last_commit,
        "aiokafka up to 0.15 never returns from stop() if the last automatic commit loses its coordinator",
    ),
    Defect(
        _REBOOTSTRAPPING,
        ("stall", "loss", "other"),
        _never_retries_after_disconnect,
        "librdkafka 2.10 to 2.16 sometimes never retries a batch if it bootstraps again after losing its "
        "connection; set metadata.recovery.strategy=none to explore that case",
    ),
    Defect(
        _REBOOTSTRAPPING,
        ("stall", "other"),
        _stops_after_last_commit,
        "librdkafka 2.10 to 2.16 sometimes reconnects in a loop after a commit has lost its coordinator, and does "
        "not retry it",
    ),
    Defect(
        r"kafka-python 3\.0\..*",
        ("stall", "other"),
        _loses_second_join,
        "kafka-python 3.0 never fetches if its second join outlasts a poll(); call topics() before the first poll()",
    ),
    Defect(
        _REBOOTSTRAPPING,
        ("stall", "other"),
        _never_sends_offsets,
        "librdkafka 2.10 to 2.16 can block in send_offsets_to_transaction() after the group's coordinator has failed",
    ),
)


def find_defect(trace: Trace, failure: Failure, kind: str) -> Defect | None:
    """Returns the defect that explains a failed run with this diagnosis."""
    # A killed client also stops in the middle of its work.
    if any(KINDS[fired.fault.kind].ends_process for fired in trace.fired):
        return None
    for defect in DEFECTS:
        steps = [step for step in trace.steps if re.fullmatch(defect.library, step.library)]
        if kind in defect.kinds and defect.shows(steps, failure):
            return defect
    return None
