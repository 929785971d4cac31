"""Compares a failed run with the recordings without faults. Each difference is a fact that the report can state."""

from __future__ import annotations

from collections import Counter
from collections.abc import Hashable, Iterator, Sequence
from typing import Literal, NamedTuple, TypeAlias

from .._cluster.summaries import format_count
from .catalogue import COMMITS
from .tokens import Name
from .trace import Outcome, StableNames, Trace

Shape: TypeAlias = Literal["gap", "short", "order", "repeats", "more"]
"""How a sequence differs: an item is missing before a later one, or at the end; the order; repeats; other items."""


class Difference(NamedTuple):
    """A way in which a run differs, and a sentence about it without its full stop."""

    shape: Shape
    text: str


def compare(actual: Sequence[Hashable], expected: Sequence[Hashable]) -> Shape | None:
    """Returns how a sequence differs from the expected one, or None if it is equal or differs in another way."""
    has, wants = Counter(actual), Counter(expected)
    if has.keys() - wants.keys():
        return "more" if len(actual) > len(expected) else None
    if missing := wants - has:
        first_missing = min(expected.index(item) for item in missing)
        if any(item not in missing for item in expected[first_missing:]):
            return "gap"
        # A test that waits for a number of records ends early if some of them are repeats.
        return "repeats" if len(actual) >= len(expected) else "short"
    if list(dict.fromkeys(actual)) != list(dict.fromkeys(expected)):
        return "order"
    return "repeats" if has != wants else "order" if list(actual) != list(expected) else None


class Baseline:
    """Two recordings without faults. Only what they have in common is expected of other runs."""

    def __init__(self, first: Outcome, second: Outcome) -> None:
        """Both recordings have passed."""
        self.names = StableNames(first.trace, second.trace)
        self._recordings = (first, second)

    def topic_differences(self, outcome: Outcome) -> Iterator[Difference]:
        """Yields how the topics that clients wrote to differ."""
        first, second, run = (
            {self.names.of(each.trace, "topic", topic): (topic, records) for topic, records in each.topics.items()}
            for each in (*self._recordings, outcome)
        )
        written = {
            self.names.of(outcome.trace, "topic", step.name) for step in outcome.trace.steps if step.api == "Produce"
        }
        for name in first.keys() & second.keys():
            (topic, expected), (_, again) = first[name], second[name]
            # A topic that the run wrote to has no entry if it was too large to read.
            if len(expected) != len(again) or (name in written and name not in run):
                continue
            topic, records = run.get(name, (topic, []))
            shape = _compare_topic(records, expected, again)
            if shape == "order":
                yield Difference(shape, f"{topic!r} has the same records as without the fault, in another order")
            elif shape is not None and len(records) == len(expected):
                problem = "repeats a record" if shape == "repeats" else "lacks a record that it has without the fault"
                yield Difference(shape, f"{topic!r} {problem}")
            elif shape is not None:
                count = format_count(len(records), "record")
                yield Difference(shape, f"{topic!r} has {count}; without the fault it has {len(expected):,}")

    def delivery_differences(self, trace: Trace) -> Iterator[Difference]:
        """Yields the partitions of which fewer records were delivered: skipped as a gap, or not reached."""
        first, second, run = (self._deliveries(each) for each in (*(o.trace for o in self._recordings), trace))
        positions = {
            (self.names.of(trace, "topic", topic), n): offset for (topic, n), offset in trace.positions.items()
        }
        # Records without a key go to other partitions in every run, so the partitions of a topic are added up.
        for name in dict.fromkeys(name for name, _ in first):
            counts = [
                sum(count for key, (_, count, _) in each.items() if key[0] == name) for each in (first, second, run)
            ]
            if counts[2] < min(counts[:2]):
                keys = [key for key in first if key[0] == name]
                is_past = all(positions.get(key, 0) >= first[key][2] for key in keys)
                topic = next((label for key, (label, _, _) in run.items() if key[0] == name), first[keys[0]][0])
                received = f"{counts[2]:,} of the {format_count(min(counts[:2]), 'record')} of {topic!r}"
                text = f"the consumer received {received}" + (
                    ", and its position is past the others" if is_past else ""
                )
                yield Difference("gap" if is_past else "short", text)

    def commit_lag(self, trace: Trace) -> str | None:
        """Returns a sentence about a group that has committed less than in both recordings."""
        first, second, run = (self._commits(each) for each in (*(o.trace for o in self._recordings), trace))
        for key in first.keys() & second.keys():
            expected = min(first[key][1], second[key][1])
            label, committed = run.get(key, (first[key][0], 0))
            if committed < expected:
                return (
                    f"{label} committed {format_count(committed, 'offset')}; without the fault it commits {expected:,}"
                )
        return None

    def has_commits(self) -> bool:
        """Whether a group has committed offsets in both recordings."""
        return all(self._commits(outcome.trace) for outcome in self._recordings)

    def has_more_redelivery(self, trace: Trace) -> bool:
        """Whether more records were delivered twice than in either recording."""
        first, second, run = (
            sum(len(step.repeated) for step in each.steps) for each in (*(o.trace for o in self._recordings), trace)
        )
        return run > max(first, second)

    def _deliveries(self, trace: Trace) -> dict[tuple[Name, int], tuple[str, int, int]]:
        """Returns for each partition its topic, the number of first deliveries, and the offset after the last one."""
        found: dict[tuple[Name, int], tuple[str, int, int]] = {}
        for step in trace.steps:
            if step.api == "Fetch" and step.points and step.partition is not None:
                key = (self.names.of(trace, "topic", step.name), step.partition)
                _, count, end = found.get(key, ("", 0, 0))
                found[key] = step.name, count + max(0, step.points - len(step.repeated)), max(end, step.offsets.stop)
        return found

    def _commits(self, trace: Trace) -> dict[Name, tuple[str, int]]:
        """Returns for each group a label, and the sum of its committed offsets."""
        groups: dict[str, dict[tuple[str, int], int]] = {}
        for step in trace.steps:
            if step.api in COMMITS and step.is_served and step.error is None:
                groups.setdefault(step.name, {}).update(step.commits)
        return {
            self.names.of(trace, "group", group): (f"group {group!r}", sum(offsets.values()))
            for group, offsets in groups.items()
        }


def _compare_topic(
    records: list[tuple[int, bytes]], expected: list[tuple[int, bytes]], again: list[tuple[int, bytes]]
) -> Shape | None:
    """Compares as much as the recordings agree on: the order within partitions, the records, or only their number."""
    values, first, second = ([digest for _, digest in each] for each in (records, expected, again))
    if sorted(first) != sorted(second):
        has_repeats = len(values) - len(set(values)) > len(first) - len(set(first))
        return (
            "short"
            if len(values) < len(first)
            else "repeats"
            if has_repeats
            else "more"
            if len(values) > len(first)
            else None
        )
    if expected == again and set(records) <= set(expected):
        partitions = sorted({partition for partition, _ in expected})
        shapes = [
            compare([entry for entry in records if entry[0] == n], [entry for entry in expected if entry[0] == n])
            for n in partitions
        ]
        order: tuple[Shape, ...] = ("gap", "short", "order", "repeats")
        return next((shape for shape in order if shape in shapes), None)
    # Without a common order, a missing record cannot be placed before or after the others.
    shape = compare(sorted(values), sorted(first))
    return "short" if shape == "gap" else shape
