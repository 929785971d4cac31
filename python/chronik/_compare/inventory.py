"""What has been read from one cluster."""

from dataclasses import dataclass, field
from typing import NamedTuple

from .._kafka.client.acls import AclEntry
from .._kafka.client.offsets import TopicPartition

# The parts that are compared by default. The part `records` is compared only on request.
PARTS = ("topics", "settings", "acls", "groups")

Settings = dict[str, str]


class Lag(NamedTuple):
    """The distance from a group's committed offset to the end of a partition."""

    # Negative if the committed offset is beyond the end.
    offsets: int
    # The committed records among those offsets, if they were counted. Transactions and compaction leave offsets
    # without a record, which a copy of the partition does not have.
    records: int | None = None


class Fingerprint(NamedTuple):
    """Identifies a committed record. ``digest`` covers its key, value and headers."""

    offset: int
    timestamp_ms: int
    digest: str

    def __str__(self) -> str:
        """Returns what a copy of the record shares with it, which excludes the offset."""
        return f"{self.digest}@{self.timestamp_ms}"


class TopicSettings(NamedTuple):
    """The effective settings of a topic, and the names of those that the topic sets itself."""

    values: Settings
    overridden: frozenset[str]


class Acls(NamedTuple):
    """The ACLs of a cluster. Without an authorizer, it has none and allows everything."""

    has_authorizer: bool
    entries: frozenset[AclEntry]


class Unread(NamedTuple):
    """Something that could not be read, so that its part is not known to be equal."""

    part: str
    reason: str


@dataclass
class Inventory:
    """The selected contents of a cluster. What is None or left out was not requested, or is in ``unread``."""

    partition_counts: dict[str, int] = field(default_factory=dict)
    topic_settings: dict[str, TopicSettings] = field(default_factory=dict)
    # The settings of each running broker.
    broker_settings: list[Settings] = field(default_factory=list)
    acls: Acls | None = None
    # A group whose offsets could not be read has the value None.
    groups: dict[str, dict[TopicPartition, Lag] | None] | None = None
    # The groups that have committed offsets, but none in a selected topic.
    unrelated_groups: set[str] = field(default_factory=set)
    empty_partitions: set[TopicPartition] = field(default_factory=set)
    # A partition without a committed record has the value None.
    last_records: dict[TopicPartition, Fingerprint | None] = field(default_factory=dict)
    first_records: dict[TopicPartition, Fingerprint] = field(default_factory=dict)
    unread: list[Unread] = field(default_factory=list)
