"""Compares two inventories, without I/O. Only what was read from both clusters is compared."""

from collections.abc import Collection, Iterator, Mapping
from typing import NamedTuple

from .._kafka.client.offsets import TopicPartition
from . import settings
from .inventory import Inventory, Lag
from .selection import Names, Selection

# The `item` of a difference in existence. Its values are booleans.
EXISTS = "exists"


class Difference(NamedTuple):
    """One property that differs. A value is None if that cluster has none."""

    part: str
    # What differs, such as `topic` and `orders`.
    kind: str
    name: str
    item: str
    source: object
    target: object


def find_differences(source: Inventory, target: Inventory, selection: Selection) -> list[Difference]:
    """Returns the differences in the selected parts, in a stable order."""
    parts = {
        "topics": _compare_topics(source, target),
        "settings": _compare_settings(source, target, selection.settings),
        "acls": _compare_acls(source, target),
        "groups": _compare_groups(source, target),
        "records": (*_compare_first_records(source, target), *_compare_last_records(source, target)),
    }
    candidates = (candidate for part, found in parts.items() if part in selection.parts for candidate in found)
    return [candidate for candidate in candidates if candidate.source != candidate.target]


def _compare_existence(part: str, kind: str, source: Collection[str], target: Collection[str]) -> Iterator[Difference]:
    for name in sorted({*source} ^ {*target}):
        yield Difference(part, kind, name, EXISTS, name in source, name in target)


def _compare_topics(source: Inventory, target: Inventory) -> Iterator[Difference]:
    ours, theirs = source.partition_counts, target.partition_counts
    yield from _compare_existence("topics", "topic", ours, theirs)
    for topic in sorted(ours.keys() & theirs.keys()):
        yield Difference("topics", "topic", topic, "partitions", ours[topic], theirs[topic])


def _compare_settings(source: Inventory, target: Inventory, selected: Names) -> Iterator[Difference]:
    for name in settings.BROKER_SETTINGS if source.broker_settings and target.broker_settings else ():
        if name in selected:
            values = (_value_of_brokers(inventory, name) for inventory in (source, target))
            yield Difference("settings", "brokers", "", name, *values)
    for topic in sorted(source.topic_settings.keys() & target.topic_settings.keys()):
        both = source.topic_settings[topic], target.topic_settings[topic]
        for name in settings.names_to_compare(*both):
            if name in selected:
                values = (settings.topic_value(side.values, name) for side in both)
                yield Difference("settings", "topic", topic, name, *values)


def _value_of_brokers(inventory: Inventory, name: str) -> str | None:
    """Returns the value that all brokers have, or their different values joined by "or"."""
    values = {settings.broker_value(broker, name) for broker in inventory.broker_settings}
    return " or ".join(sorted(value for value in values if value is not None)) or None


def _compare_acls(source: Inventory, target: Inventory) -> Iterator[Difference]:
    ours, theirs = source.acls, target.acls
    if ours is not None and theirs is not None:
        yield Difference("acls", "authorizer", "", EXISTS, ours.has_authorizer, theirs.has_authorizer)
        for entry in sorted(ours.entries ^ theirs.entries):
            yield Difference("acls", "acl", str(entry), EXISTS, entry in ours.entries, entry in theirs.entries)


def _compare_groups(source: Inventory, target: Inventory) -> Iterator[Difference]:
    if source.groups is None or target.groups is None:
        return
    for difference in _compare_existence("groups", "group", source.groups, target.groups):
        if difference.name not in source.unrelated_groups and difference.name not in target.unrelated_groups:
            yield difference
    for group in sorted(source.groups.keys() & target.groups.keys()):
        ours, theirs = source.groups[group], target.groups[group]
        if ours is None or theirs is None:
            continue
        for key in sorted(ours.keys() | theirs.keys()):
            lags = _lag(source, ours, key), _lag(target, theirs, key)
            in_records = all(lag is None or lag.records is not None for lag in lags)
            values = (None if lag is None else lag.records if in_records else lag.offsets for lag in lags)
            yield Difference("groups", "group", group, f"lag in {key[0]}/{key[1]}", *values)


def _lag(inventory: Inventory, lags: Mapping[TopicPartition, Lag], key: TopicPartition) -> Lag | None:
    # An empty partition has only one position, and MirrorMaker commits no offset for it.
    return lags.get(key, Lag(0, 0) if key in inventory.empty_partitions else None)


def _compare_first_records(source: Inventory, target: Inventory) -> Iterator[Difference]:
    """Finds a copy that lacks the beginning of its source, and a source that was recreated during the copy."""
    for key in sorted(source.first_records.keys() & target.first_records.keys()):
        ours, theirs = source.first_records[key], target.first_records[key]
        # Retention and compaction remove the first record at different times in each cluster. If only the source has
        # removed it, the target must still reach back as far.
        if theirs.offset == 0 and (ours.offset == 0 or theirs.timestamp_ms > ours.timestamp_ms):
            yield Difference("records", "partition", f"{key[0]}/{key[1]}", "first record", str(ours), str(theirs))


def _compare_last_records(source: Inventory, target: Inventory) -> Iterator[Difference]:
    for key in sorted(source.last_records.keys() | target.last_records.keys()):
        sides = source, target
        # A partition that does not exist has no records. One that exists and is not listed could not be read.
        if all(key in side.last_records or key[1] >= side.partition_counts.get(key[0], 0) for side in sides):
            records = (side.last_records.get(key) for side in sides)
            values = (record and str(record) for record in records)
            yield Difference("records", "partition", f"{key[0]}/{key[1]}", "last record", *values)
