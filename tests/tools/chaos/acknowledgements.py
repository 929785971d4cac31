"""Compares the replicas of a partition with a producer's delivery reports, and classifies the differences.

Records are matched by value, because librdkafka reports a success without the record's offset in two cases:

- A batch fails with a retriable error, and a later batch that was already in flight succeeds. The client concludes
  that the first batch is stored too, and reports it without a retry (`rd_kafka_dr_implicit_ack`).
- A retry receives DUPLICATE_SEQUENCE_NUMBER, which has no base offset (`rd_kafka_handle_idempotent_Produce_error`).

A wrong offset is a client artefact only if the client's log shows one of these for that record. Every replica must
still have the record exactly once and in order.
"""

import re
from collections import defaultdict
from collections.abc import Container, Iterable, Iterator, Mapping, Sequence
from enum import StrEnum
from itertools import zip_longest
from typing import NamedTuple

IMPLICIT_ACK = re.compile(r"\[(\d+)\] \d+ message\(s\) implicitly acked .*\(msgids (\d+)\.\.(\d+),")
DUPLICATE_SEQUENCE = re.compile(r"\[(\d+)\]: MessageSet with (\d+) message\(s\) \(MsgId (\d+),.*duplicate sequence")


class Report(NamedTuple):
    """The delivery report of one record."""

    value: str
    offset: int | None
    error: str | None = None
    time: str = ""


class Stored(NamedTuple):
    """A record as a replica returned it."""

    offset: int
    value: str
    producer_id: int = 0
    producer_epoch: int = 0
    sequence: int = 0
    leader_epoch: int = 0


class Kind(StrEnum):
    """A kind of difference. All but the `ARTEFACTS` fail a run."""

    DIVERGED = "broker: replicas differ from each other"
    LOST = "broker: acknowledged record is missing"
    DUPLICATED = "broker: record is stored twice in one producer epoch"
    REORDERED = "broker: records are out of order"
    NEVER_SENT = "broker: record was never sent"
    GAP = "broker: offsets are not consecutive"
    WRONG_OFFSET = "broker: record is not at its acknowledged offset"
    RESENT = "broker: an error made the client send a record again in a new producer epoch"
    NOT_ACKNOWLEDGED = "client or broker: record was not acknowledged"
    OFFSET_NOT_RECEIVED = "client artefact: success was reported without an offset from the broker"


ARTEFACTS = frozenset({Kind.OFFSET_NOT_RECEIVED})


class Difference(NamedTuple):
    kind: Kind
    node: int | None
    """The replica, or None if the difference concerns no single replica."""
    details: str


def find_inferred_successes(client_log: Iterable[str]) -> defaultdict[int, set[int]]:
    """Returns, by partition, the indexes of the records for which librdkafka logged a success without an offset.

    The log needs `debug=msg`. Its message ids count the records of a partition from 1.
    """
    indexes: defaultdict[int, set[int]] = defaultdict(set)
    for line in client_log:
        if match := IMPLICIT_ACK.search(line):
            partition, first, last = map(int, match.groups())
            indexes[partition].update(range(first - 1, last))
        elif match := DUPLICATE_SEQUENCE.search(line):
            partition, count, first = map(int, match.groups())
            indexes[partition].update(range(first - 1, first - 1 + count))
    return indexes


def compare(
    reports: Sequence[Report],
    replicas: Mapping[int, Sequence[Stored]],
    inferred: Container[int] = (),
) -> list[Difference]:
    """Returns the differences in a partition. `reports` is in the order of sending, and `inferred` indexes it."""
    differences = [Difference(Kind.NOT_ACKNOWLEDGED, None, str(report)) for report in reports if report.error]
    if first := next((row for row in zip_longest(*replicas.values()) if len(set(row)) > 1), None):
        differences.append(Difference(Kind.DIVERGED, None, str(dict(zip(replicas, first, strict=True)))))
    for node, records in replicas.items():
        found = _compare_replica(reports, records, inferred)
        differences += [Difference(kind, node, text) for kind, text in found]
    return differences


def _compare_replica(
    reports: Sequence[Report], records: Sequence[Stored], inferred: Container[int]
) -> Iterator[tuple[Kind, str]]:
    indexes = {report.value: index for index, report in enumerate(reports)}
    copies: defaultdict[str, list[Stored]] = defaultdict(list)
    next_offset, previous_index = 0, -1
    for record in records:
        if record.offset != next_offset:
            yield Kind.GAP, f"expected offset {next_offset}, found {record}"
        next_offset = record.offset + 1
        if record.value not in indexes:
            yield Kind.NEVER_SENT, str(record)
        elif earlier := copies[record.value]:
            epochs = {(copy.producer_id, copy.producer_epoch) for copy in earlier}
            is_same_epoch = (record.producer_id, record.producer_epoch) in epochs
            yield Kind.DUPLICATED if is_same_epoch else Kind.RESENT, f"{record} repeats {earlier}"
        else:
            if indexes[record.value] < previous_index:
                yield Kind.REORDERED, f"{record} follows {reports[previous_index].value!r}"
            previous_index = indexes[record.value]
        copies[record.value].append(record)
    for index, report in enumerate(reports):
        if report.error:
            continue
        if not (found := copies[report.value]):
            yield Kind.LOST, str(report)
        elif all(record.offset != report.offset for record in found):
            yield Kind.OFFSET_NOT_RECEIVED if index in inferred else Kind.WRONG_OFFSET, f"{report} is stored as {found}"
