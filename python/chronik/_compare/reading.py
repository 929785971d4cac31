"""Reads the inventory of a cluster in batches, and records whatever it cannot read."""

import contextlib
import functools
from collections.abc import Callable, Collection, Iterator, Sequence

from .._kafka.client.acls import read_acls
from .._kafka.client.brokers import Brokers
from .._kafka.client.coordinator import read_group
from .._kafka.client.offsets import Offsets, TopicPartition, list_offsets
from .._kafka.client.retry import is_retriable
from .._kafka.exceptions import kafka_error, kafka_error_name, raise_for_error
from .._kafka.protocol.messages import EARLIEST, LATEST, FieldDict
from ..errors import AddressError, ChronikError, KafkaError
from . import limits
from .edges import Heads, Tails
from .inventory import Acls, Inventory, Lag, Settings, TopicSettings, Unread
from .selection import Names, Selection, is_mirror_maker_group, mirror_maker_topics

_TOPIC_RESOURCE, _BROKER_RESOURCE = 2, 4
_DYNAMIC_TOPIC_CONFIG = 1
_TOPIC_AUTHORIZATION_FAILED, _GROUP_AUTHORIZATION_FAILED = 29, 30
# Stands for the `*` of a pattern in the names with which permissions are tested.
_PROBE = "chronik-compare"


class ClusterReader:
    """Reads one cluster. It changes nothing there."""

    def __init__(self, brokers: Brokers, selection: Selection, explain: Callable[[ChronikError], str]) -> None:
        """Lists the topics, or raises ChronikError. ``explain`` turns an error into the reason of an ``Unread``."""
        self._brokers, self._selection, self._explain = brokers, selection, explain
        self._inventory = Inventory()
        metadata = brokers.retry(self._list_topics)
        self.topics: dict[str, list[FieldDict]] = {topic["name"]: topic["partitions"] for topic in metadata["topics"]}
        own = {topic["name"] for topic in metadata["topics"] if topic["is_internal"]}
        self.application_topics = self.topics.keys() - own - mirror_maker_topics(self.topics)
        # Addresses cannot tell clusters apart, because each listener has its own.
        self.cluster_id = metadata["cluster_id"]
        self._starts: Offsets = {}
        self._ends: Offsets = {}
        # The committed offsets in the selected topics, by partition and group.
        self._committed: dict[TopicPartition, dict[str, int]] = {}

    def read(self, topics: Collection[str]) -> Inventory:
        """Returns the selected parts of the cluster, for those of ``topics`` that it has."""
        inventory, parts = self._inventory, self._selection.parts
        inventory.partition_counts = {name: len(self.topics[name]) for name in sorted(topics) if name in self.topics}
        with self._reading("acls"):
            self._read_acls()
        if set(parts) != {"acls"}:
            with self._reading("topics"):
                self._check_hidden("topic", self._selection.topics, self._denied_topics)
        if "settings" in parts:
            with self._reading("settings"):
                self._read_settings()
        if "groups" in parts:
            with self._reading("groups"):
                self._check_hidden("group", self._selection.groups, self._denied_groups)
                self._read_groups()
        if "records" in parts:
            with self._reading("records"):
                self._read_records()
        return inventory

    @contextlib.contextmanager
    def _reading(self, part: str, errors: type[ChronikError] = ChronikError) -> Iterator[None]:
        """Records an error instead of raising it.

        For single topics and groups, ``errors`` is ``KafkaError``. A timeout then ends the whole part, so that it is
        not waited for again for each name.
        """
        try:
            yield
        except errors as error:
            self._inventory.unread.append(Unread(part, self._explain(error)))

    def _list_topics(self) -> FieldDict:
        metadata = self._brokers.metadata()
        if not metadata["brokers"]:
            raise AddressError("the cluster lists no running broker")
        for topic in metadata["topics"]:
            raise_for_error(topic["error_code"], f"looking up topic {topic['name']!r}")
        return metadata

    def _read_acls(self) -> None:
        """Reads the ACLs even if they are not compared, because they name the topics and groups that may be hidden."""
        try:
            entries = frozenset(filter(self._selection.covers_acl, read_acls(self._brokers)))
            self._inventory.acls = Acls(has_authorizer=True, entries=entries)
        except ChronikError as error:
            if kafka_error_name(error) == "SECURITY_DISABLED":
                self._inventory.acls = Acls(has_authorizer=False, entries=frozenset())
            elif "acls" in self._selection.parts:
                raise

    def _check_hidden(self, kind: str, selected: Names, denied: Callable[[Sequence[str]], list[str]]) -> None:
        """Records whether the user may be denied selected topics or groups, which a broker omits from its lists.

        A broker checks the permission for a name before its existence, so one name per pattern and per ACL is enough.
        """
        acls = self._inventory.acls
        if acls is not None and not acls.has_authorizer:
            return
        patterns = {
            entry.resource_name + ("*" if entry.pattern_type == "PREFIXED" else "")
            for entry in (acls.entries if acls else ())
            if entry.resource_type == kind.upper()
        }
        probes = {pattern.replace("*", _PROBE): pattern for pattern in (*patterns, *selected.included)}
        names = sorted(name for name in probes if name in selected)
        hidden = [name for batch in _batches(names) for name in self._brokers.retry(functools.partial(denied, batch))]
        for name in hidden:
            reason = (
                f"the user may not describe every {kind} that matches {probes[name]!r}, so some may be hidden; "
                f"grant it Describe, or narrow the comparison with --{kind} or --exclude-{kind}"
            )
            self._inventory.unread.append(Unread(f"{kind}s", reason))

    def _denied_topics(self, names: Sequence[str]) -> list[str]:
        topics = self._brokers.metadata(names)["topics"]
        return sorted(topic["name"] for topic in topics if topic["error_code"] == _TOPIC_AUTHORIZATION_FAILED)

    def _denied_groups(self, names: Sequence[str]) -> list[str]:
        groups = self._brokers.request_any("DescribeGroups", groups=list(names))["groups"]
        return sorted(group["group_id"] for group in groups if group["error_code"] == _GROUP_AUTHORIZATION_FAILED)

    def _read_settings(self) -> None:
        for batch in _batches(list(self._inventory.partition_counts)):
            for result in self._brokers.retry(functools.partial(self._describe_topics, batch)):
                with self._reading("settings", KafkaError):
                    topic = result["resource_name"]
                    values = _values_of(result, f"topic {topic!r}")
                    own = (
                        entry["name"] for entry in result["configs"] if entry["config_source"] == _DYNAMIC_TOPIC_CONFIG
                    )
                    self._inventory.topic_settings[topic] = TopicSettings(values, frozenset(own))
        self._inventory.broker_settings = self._brokers.retry(self._describe_brokers)

    def _describe_topics(self, topics: Sequence[str]) -> list[FieldDict]:
        resources = [{"resource_type": _TOPIC_RESOURCE, "resource_name": topic} for topic in topics]
        results: list[FieldDict] = self._brokers.request_any("DescribeConfigs", resources=resources)["results"]
        for result in results:
            action = f"reading the settings of topic {result['resource_name']!r}"
            if result["error_code"] and is_retriable(error := kafka_error(result["error_code"], action)):
                raise error
        return results

    def _describe_brokers(self) -> list[Settings]:
        self._brokers.metadata([])
        requests = {
            node: {"resources": [{"resource_type": _BROKER_RESOURCE, "resource_name": str(node)}]}
            for node in self._brokers.nodes
        }
        responses = zip(requests, self._brokers.request_all("DescribeConfigs", requests.items()), strict=True)
        return [_values_of(response["results"][0], f"broker {node}") for node, response in responses]

    def _read_groups(self) -> None:
        inventory, listed = self._inventory, self._brokers.retry(self._list_groups)
        groups: dict[str, dict[TopicPartition, Lag] | None] = dict.fromkeys(listed)
        for name, offsets in self._committed_offsets(listed):
            groups[name] = {}
            selected = [key for key in offsets if key[1] < inventory.partition_counts.get(key[0], 0)]
            if offsets and not selected:
                inventory.unrelated_groups.add(name)
            for key in selected:
                self._committed.setdefault(key, {})[name] = offsets[key]
        # The ends are read after the committed offsets, so that an active group does not appear to be beyond them.
        self._read_bounds()
        for key, committed in self._committed.items():
            for name, offset in committed.items():
                if (lags := groups[name]) is not None:
                    lags[key] = Lag(self._ends[key] - max(offset, self._starts[key]))
        inventory.groups = groups

    def _list_groups(self) -> dict[str, tuple[int, str]]:
        """Returns the coordinator and the protocol type of each selected group."""
        # No broker lists the groups of a partition without a leader.
        for topic in self._brokers.metadata(["__consumer_offsets"])["topics"]:
            for partition in topic["partitions"]:
                if partition["leader_id"] not in self._brokers.nodes:
                    raise AddressError(f"{topic['name']}/{partition['partition_index']} has no leader")
        nodes, listed = list(self._brokers.nodes), {}
        responses = self._brokers.request_all("ListGroups", [(node, {}) for node in nodes])
        for node, response in zip(nodes, responses, strict=True):
            raise_for_error(response["error_code"], f"listing the groups of node {node}")
            for group in response["groups"]:
                name, protocol_type = group["group_id"], group["protocol_type"]
                if name in self._selection.groups and not is_mirror_maker_group(name, protocol_type):
                    listed[name] = (node, protocol_type)
        return listed

    def _committed_offsets(self, listed: dict[str, tuple[int, str]]) -> Iterator[tuple[str, Offsets]]:
        """Yields each readable group with its offsets. A group whose pipelined request fails is read on its own."""
        for batch in _batches(sorted(listed), limits.OFFSET_FETCHES_IN_FLIGHT):
            names = [name for name in batch if listed[name][1] != "share"]
            responses: dict[str, FieldDict] = {}
            with contextlib.suppress(ChronikError):
                requests = [(listed[name][0], {"group_id": name}) for name in names]
                responses = dict(zip(names, self._brokers.request_all("OffsetFetch", requests), strict=True))
            for name in batch:
                offsets = _offsets_of(responses[name]) if name in responses else None
                if offsets is None:
                    with self._reading("groups", KafkaError):
                        offsets = read_group(self._brokers, name).offsets
                if offsets is not None:
                    yield name, offsets

    def _read_bounds(self) -> None:
        for topics in _batches(list(self._inventory.partition_counts)):
            keys = [(topic, index) for topic in topics for index in range(self._inventory.partition_counts[topic])]
            self._starts |= list_offsets(self._brokers, keys, EARLIEST)
            self._ends |= list_offsets(self._brokers, keys, LATEST)
        self._inventory.empty_partitions = {key for key, end in self._ends.items() if end == self._starts[key]}

    def _read_records(self) -> None:
        if self._inventory.groups is None:
            self._read_bounds()
        for topic, count in self._inventory.partition_counts.items():
            with self._reading("records", KafkaError):
                self._read_topic_records(topic, [(topic, index) for index in range(count)])

    def _read_topic_records(self, topic: str, keys: list[TopicPartition]) -> None:
        """Finds the first and last record of each partition, and counts the lag of the groups that are near its end."""
        inventory, starts, ends = self._inventory, self._starts, self._ends
        earliest = {key: max(starts[key], ends[key] - limits.TAIL_OFFSETS_MAX) for key in keys}
        near = {
            (key, group): position
            for key in keys
            for group, offset in self._committed.get(key, {}).items()
            if earliest[key] <= (position := max(offset, starts[key])) <= ends[key]
        }
        begins = {key: max(starts[key], ends[key] - limits.TAIL_OFFSETS) for key in keys}
        for (key, _), position in near.items():
            begins[key] = min(begins[key], position)
        tails = self._read_tails(topic, begins)
        # Aborted transactions can fill the end of a partition.
        if further := {key: earliest[key] for key in keys if key[1] not in tails.last and earliest[key] < begins[key]}:
            tails = self._read_tails(topic, begins | further)
        if tails.has_open_transaction:
            reason = f"topic {topic!r} has an open transaction, which hides later records; wait until it has ended"
            inventory.unread.append(Unread("records", reason))
            return
        for key in keys:
            if key[1] in tails.last or earliest[key] == starts[key]:
                inventory.last_records[key] = tails.last.get(key[1])
            else:
                reason = f"the last {limits.TAIL_OFFSETS_MAX:,} offsets of {topic}/{key[1]} have no committed record"
                inventory.unread.append(Unread("records", f"{reason}; check that partition with `chronik consume`"))
        if tails.last:
            heads = Heads(self._brokers, topic, {index: starts[topic, index] for _, index in keys})
            self._brokers.retry(heads.read)
            inventory.first_records |= {(topic, index): first for index, first in heads.first.items()}
        for (key, group), position in near.items():
            if lags := (inventory.groups or {}).get(group):
                lags[key] = lags[key]._replace(records=tails.count_from(key[1], position))

    def _read_tails(self, topic: str, begins: Offsets) -> Tails:
        tails = Tails(self._brokers, topic, {index: offset for (_, index), offset in begins.items()})
        if any(offset < self._ends[key] for key, offset in begins.items()):
            self._brokers.retry(tails.read)
        return tails


def _batches[T](items: Sequence[T], size: int = limits.NAMES_PER_REQUEST) -> Iterator[Sequence[T]]:
    return (items[start : start + size] for start in range(0, len(items), size))


def _values_of(result: FieldDict, resource: str) -> Settings:
    """Returns the values of a DescribeConfigs result, or raises its error."""
    raise_for_error(result["error_code"], f"reading the settings of {resource}")
    values = {entry["name"]: entry["value"] for entry in result["configs"] if entry["value"] is not None}
    if not values:
        raise ChronikError(f"the broker reported no settings for {resource}; leave that part out with --only")
    return values


def _offsets_of(response: FieldDict) -> Offsets | None:
    """Returns the committed offsets of an OffsetFetch response, or None if it has an error."""
    found = {
        (topic["name"], partition["partition_index"]): partition
        for topic in response["topics"]
        for partition in topic["partitions"]
    }
    if response["error_code"] or any(partition["error_code"] for partition in found.values()):
        return None
    return {key: offset for key, partition in found.items() if (offset := partition["committed_offset"]) >= 0}
