"""The ends of all partitions at one moment, which separate earlier records from those that are committed later."""

from dataclasses import dataclass, field
from typing import Final

from ..exceptions import raise_for_error
from ..protocol.messages import LATEST, READ_COMMITTED, READ_UNCOMMITTED, FieldDict
from .brokers import Brokers
from .offsets import Offsets
from .transactions import committed_ranges

# Brokers create this topic for the first transactional producer.
_TRANSACTION_LOG: Final = "__transaction_state"
_UNKNOWN_TOPIC: Final = 3


@dataclass
class TopicCheckpoint:
    """Where the later records of one topic begin.

    Attributes:
        topic_id: Distinguishes the topic from a later one with the same name.
        starts: The last stable offset of each partition.
        excluded: The offsets after ``starts`` that were already committed, behind an open transaction.
    """

    topic_id: str
    starts: dict[int, int] = field(default_factory=dict)
    excluded: dict[int, set[int]] = field(default_factory=dict)


class Checkpoint:
    """Where the later records of each topic begin."""

    def __init__(self, topics: dict[str, TopicCheckpoint] | None = None, position: int = 0) -> None:
        """Without ``topics``, it excludes nothing. ``position`` is that of ``Brokers.topics_changed_since``."""
        self._topics, self._position = topics or {}, position

    def advance(self, brokers: Brokers) -> Checkpoint:
        """Returns a new checkpoint at the current ends. It reads only the topics that have changed, in one attempt."""
        position, changed = brokers.topics_changed_since(self._position)
        if changed is None:
            return Checkpoint(_read_ends(brokers, None), position)
        topics = self._topics.copy()
        for name in changed:
            topics.pop(name, None)
        topics |= _read_ends(brokers, {*changed, _TRANSACTION_LOG}) if changed else {}
        return Checkpoint(topics, position)

    def of_topic(self, name: str, topic_id: str) -> TopicCheckpoint:
        """Returns the checkpoint of a topic. That of a topic which was created or recreated later excludes nothing."""
        found = self._topics.get(name)
        return found if found is not None and found.topic_id == topic_id else TopicCheckpoint(topic_id)

    def topic_id(self, name: str) -> str | None:
        """Returns the id that a topic had at the checkpoint, or None if it did not exist."""
        return self._topics[name].topic_id if name in self._topics else None

    def offsets(self) -> Offsets:
        """Returns the last stable offset of each partition."""
        return {(name, number): at for name, topic in self._topics.items() for number, at in topic.starts.items()}

    def rewind(self, current: Checkpoint) -> None:
        """Moves back to ``current`` in partitions that were truncated, because their offsets will be used again."""
        rewound = {}
        for name, now in current._topics.items():
            old = self.of_topic(name, now.topic_id)
            rewound[name] = topic = TopicCheckpoint(now.topic_id)
            for number, start in old.starts.items():
                topic.starts[number] = min(start, now.starts.get(number, 0))
                topic.excluded[number] = {
                    offset
                    for offset in old.excluded.get(number, ())
                    if offset < now.starts.get(number, 0) or offset in now.excluded.get(number, ())
                }
        self._topics, self._position = rewound, 0

    def narrow(self, brokers: Brokers, ranges: dict[str, dict[int, range]]) -> dict[str, dict[int, range]]:
        """Returns the part of each partition's range of offsets that follows the checkpoint."""
        ids = {topic["name"]: topic.get("topic_id", "") for topic in brokers.metadata(ranges)["topics"]}
        narrowed = {}
        for name, partitions in ranges.items():
            starts = self.of_topic(name, ids[name]).starts
            narrowed[name] = {
                number: range(max(offsets.start, starts.get(number, 0)), offsets.stop)
                for number, offsets in partitions.items()
            }
        return narrowed


def _read_ends(brokers: Brokers, names: set[str] | None) -> dict[str, TopicCheckpoint]:
    # This runs before every test with a scope, so it sends one Metadata request, and then all others concurrently.
    topics: dict[str, TopicCheckpoint] = {}
    by_leader: dict[int, dict[str, list[FieldDict]]] = {}
    levels = [READ_COMMITTED]
    for topic in brokers.metadata(names)["topics"]:
        name = topic["name"]
        if topic["error_code"] == _UNKNOWN_TOPIC:
            continue
        if name == _TRANSACTION_LOG:
            levels.append(READ_UNCOMMITTED)
        if topic["is_internal"]:
            continue
        raise_for_error(topic["error_code"], f"looking up topic {name!r}")
        topics[name] = TopicCheckpoint(topic.get("topic_id", ""))
        for partition in topic["partitions"]:
            entry = {"partition_index": partition["partition_index"], "timestamp": LATEST}
            by_leader.setdefault(partition["leader_id"], {}).setdefault(name, []).append(entry)
    requests: list[tuple[int, FieldDict]] = [
        (leader, {"isolation_level": level, "topics": [{"name": name, "partitions": led[name]} for name in led]})
        for level in levels
        for leader, led in by_leader.items()
    ]
    for (leader, request), response in zip(requests, brokers.request_all("ListOffsets", requests), strict=True):
        for found in response["topics"]:
            name = found["name"]
            starts = topics[name].starts
            for result in found["partitions"]:
                number, offset = result["partition_index"], result["offset"]
                if result["error_code"]:
                    raise_for_error(result["error_code"], f"looking up the end of {name}/{number}")
                if request["isolation_level"] == READ_COMMITTED:
                    starts[number] = offset
                elif offset > starts[number]:
                    committed = committed_ranges(brokers, leader, (name, number), range(starts[number], offset))
                    topics[name].excluded[number] = {at for offsets in committed for at in offsets}
    return topics
