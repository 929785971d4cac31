"""Compares a system's output with the expected records."""

from collections import Counter
from collections.abc import Sequence

from .pipeline import CheckError, Guarantee, Record

EXAMPLES_MAX = 3


def verify(expected: Sequence[Record], received: Sequence[Record], guarantee: Guarantee) -> None:
    """Raises `CheckError` unless exactly the expected records were received, in order for each key.

    With `AT_LEAST_ONCE`, repetitions of a record are ignored.
    """
    positions = {record: position for position, record in enumerate(expected)}
    counts = Counter(received)
    faults = {
        "missing": [record for record in expected if record not in counts],
        "unexpected": [record for record in counts if record not in positions],
        "duplicated": [record for record in counts if counts[record] > 1 and guarantee is Guarantee.EXACTLY_ONCE],
        "out of order": [],
    }
    latest: dict[str, int] = {}
    for record in filter(positions.__contains__, counts):  # in the order of first occurrence
        if positions[record] < latest.get(record.key, 0):
            faults["out of order"].append(record)
        latest[record.key] = positions[record]
    problems = [
        f"{len(records)} of {len(expected)} records {fault}, such as {records[:EXAMPLES_MAX]}"
        for fault, records in faults.items()
        if records
    ]
    if problems:
        raise CheckError("; ".join(problems))
