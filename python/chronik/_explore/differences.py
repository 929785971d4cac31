"""Compares a failed run with the recordings without faults. Each difference is a fact that the report can state."""

from collections import Counter
from collections.abc import Callable, Hashable, Iterable, Iterator, Sequence

from .._common.counts import format_count
from .roles import COMMITS
from .tokens import Name
from .trace import Failure, Outcome, Shape, StableNames, Trace

type _Measure = Callable[[Trace], Iterable[tuple[str, int]]]


def compare(actual: Sequence[Hashable], expected: Sequence[Hashable]) -> Shape | None:
    """Returns how a sequence differs from the expected one, or None if it is equal."""
    has, wants = Counter(actual), Counter(expected)
    if has.keys() - wants.keys():
        return "other"
    if wants - has:
        # A test that waits for a number of records ends early if some of them are repeats.
        is_cut_off = len(actual) >= len(expected) and list(has) == list(wants)[: len(has)]
        return "repeats" if is_cut_off else "missing"
    if list(has) != list(wants):
        return "order"
    return "repeats" if has != wants else "order" if list(actual) != list(expected) else None


class Baseline:
    """Two recordings without faults. Only what they have in common is expected of other runs."""

    def __init__(self, first: Outcome, second: Outcome) -> None:
        """Both recordings have passed."""
        self.names = StableNames(first.trace, second.trace)
        self.crashes = {crash.signature: crash for crash in (*first.crashes, *second.crashes)}
        self.seconds = max(first.seconds, second.seconds)
        self._recordings = (first, second)

    def new_crashes(self, outcome: Outcome) -> list[Failure]:
        """Returns the crashes that the recordings do not have."""
        return [crash for crash in outcome.crashes if crash.signature not in self.crashes]

    def topic_differences(self, outcome: Outcome) -> Iterator[tuple[Shape, str]]:
        """Yields how the topics differ that all three runs could read, each with a sentence without its full stop."""
        first, second = (
            {self.names.of(each.trace, "topic", topic): records for topic, records in each.topics.items()}
            for each in self._recordings
        )
        for topic, records in outcome.topics.items():
            name = self.names.of(outcome.trace, "topic", topic)
            if name not in first or name not in second or len(first[name]) != len(second[name]):
                continue
            shape = _compare_topic(records, first[name], second[name])
            if shape is not None and len(records) != len(first[name]):
                count = format_count(len(records), "record")
                yield shape, f"{topic!r} has {count}; without the fault it has {len(first[name]):,}"
            elif shape is not None:
                problem = {
                    "missing": "lacks a record that it has without the fault",
                    "order": "has the same records as without the fault, in another order",
                    "repeats": "repeats a record",
                    "other": "has a record that it does not have without the fault",
                }
                yield shape, f"{topic!r} {problem[shape]}"

    def fewer_deliveries(self, trace: Trace) -> list[str]:
        """Returns a sentence for each topic of which the clients have received fewer records."""
        return [
            f"clients received {format_count(count, 'record')} of {topic}; without the fault they receive {usual:,}"
            for topic, count, usual in self._shortfalls(trace, _delivered)
        ]

    def skipped_records(self, trace: Trace) -> list[str]:
        """Returns the topics in which a consumer's position has passed a record that it lacks."""
        first, second = (self._totals(outcome.trace, _skipped) for outcome in self._recordings)
        passed = self._totals(trace, _skipped) - (first | second)
        lost = passed & (self._usual(_delivered) - self._totals(trace, _delivered))
        return [topic for topic in trace.names.get("topic", ()) if self.names.of(trace, "topic", topic) in lost]

    def fewer_commits(self, trace: Trace) -> list[str]:
        """Returns a sentence for each topic of which the groups have committed less."""
        return [
            f"the committed offsets of {topic} add up to {count:,}; without the fault to {usual:,}"
            for topic, count, usual in self._shortfalls(trace, _committed)
        ]

    def has_fewer_writes(self, trace: Trace) -> bool:
        """Whether the brokers have acknowledged fewer records of a topic."""
        return bool(self._shortfalls(trace, _acknowledged))

    def has_committed_input(self, trace: Trace) -> bool:
        """Whether the recordings commit offsets, and the run has committed as many, and all that it has received."""
        committed, delivered = self._totals(trace, _committed), self._totals(trace, _delivered)
        is_complete = all(offsets >= delivered[topic] for topic, offsets in committed.items())
        return bool(usual := self._usual(_committed)) and is_complete and committed >= usual

    def has_more_redelivery(self, trace: Trace) -> bool:
        """Whether more records were delivered twice than in either recording."""
        first, second, run = (
            sum(len(step.repeated) for step in each.steps) for each in (*(o.trace for o in self._recordings), trace)
        )
        return run > max(first, second)

    def _shortfalls(self, trace: Trace, measure: _Measure) -> list[tuple[str, int, int]]:
        """Returns the label of each topic with a smaller total than usual, that total, and the usual one."""
        run = self._totals(trace, measure)
        own = {self.names.of(trace, "topic", topic): repr(topic) for topic in trace.names.get("topic", ())}
        return [
            (repr(name) if isinstance(name, str) else own.get(name, "a topic"), run[name], usual)
            for name, usual in self._usual(measure).items()
            if run[name] < usual
        ]

    def _usual(self, measure: _Measure) -> Counter[Name]:
        first, second = (self._totals(outcome.trace, measure) for outcome in self._recordings)
        return first & second

    def _totals(self, trace: Trace, measure: _Measure) -> Counter[Name]:
        """Adds up the partitions of each topic, because records without a key go to others in every run."""
        totals = Counter[Name]()
        for topic, count in measure(trace):
            totals[self.names.of(trace, "topic", topic)] += count
        return totals


def _delivered(trace: Trace) -> Iterable[tuple[str, int]]:
    return trace.delivered.items()


def _skipped(trace: Trace) -> Iterable[tuple[str, int]]:
    return ((topic, count) for (_, (topic, _)), count in trace.skipped.items())


def _acknowledged(trace: Trace) -> Iterable[tuple[str, int]]:
    writes = (step for step in trace.steps if step.api == "Produce" and step.is_served)
    return ((step.name, step.points) for step in writes if not (step.error or step.is_lost))


def _committed(trace: Trace) -> Iterable[tuple[str, int]]:
    offsets: dict[tuple[str, str, int], int] = {}
    # The offsets of a transaction count only when it commits.
    pending: dict[str, dict[tuple[str, str, int], int]] = {}
    for step in (step for step in trace.steps if step.is_served and step.error is None):
        if step.api in COMMITS:
            table = offsets if step.api == "OffsetCommit" else pending.setdefault(step.client, {})
            table.update({(step.name, *partition): offset for partition, offset in step.commits.items()})
        elif step.api in ("EndTxn", "InitProducerId"):
            ended = pending.pop(step.client, {})
            offsets.update(ended if step.api == "EndTxn" and not step.aborts else {})
    return ((topic, offset) for (_, topic, _), offset in offsets.items())


def _compare_topic(
    records: list[tuple[int, bytes]], expected: list[tuple[int, bytes]], again: list[tuple[int, bytes]]
) -> Shape | None:
    """Compares as much as the recordings agree on: the order within partitions, the records, or only their number."""
    values, first, second = ([digest for _, digest in each] for each in (records, expected, again))
    if sorted(first) != sorted(second):
        if len(values) >= len(first) and len(values) - len(set(values)) > len(first) - len(set(first)):
            return "repeats"
        return None if len(values) == len(first) else "other"
    if expected == again and set(records) <= set(expected):
        shapes = [
            compare([entry for entry in records if entry[0] == n], [entry for entry in expected if entry[0] == n])
            for n in {partition for partition, _ in expected}
        ]
        order: tuple[Shape, ...] = ("missing", "order", "repeats")
        return next((shape for shape in order if shape in shapes), None)
    return compare(sorted(values), sorted(first))
