"""Requests that list and describe consumer, share and streams groups, and read their committed offsets."""

from collections.abc import Callable, Iterable
from typing import NamedTuple

from ... import _chronik
from ..exceptions import raise_for_error
from ..protocol.messages import FieldDict
from .basic import SocketConnection
from .in_process import InProcessConnection

GROUP_ID_NOT_FOUND = 69
# Some brokers advertise a describe API but do not support its group type, and return this error.
_UNSUPPORTED_VERSION = 35
_DEAD = "Dead"
_CONSUMING_PROTOCOL_TYPES = ("consumer", "streams")
_CONSUMER_GROUP_DESCRIBE = 69
_SHARE_GROUP_DESCRIBE = 77
_STREAMS_GROUP_DESCRIBE = 89
_GROUP_TYPE_BY_API = {
    "DescribeGroups": "classic",
    "ConsumerGroupDescribe": "consumer",
    "ShareGroupDescribe": "share",
    "StreamsGroupDescribe": "streams",
}


class Member(NamedTuple):
    """A member of a group, with its subscribed topics and assigned partitions."""

    member_id: str
    client_id: str
    host: str
    topics: frozenset[str]
    partitions: frozenset[tuple[str, int]]


class Group(NamedTuple):
    """A group and its members. ``state`` is Kafka's name for the group state, such as ``Stable``."""

    name: str
    state: str
    members: tuple[Member, ...] = ()
    type: str = "classic"

    @property
    def topics(self) -> set[str]:
        """The subscribed and the assigned topics. A pattern subscription shows its topics only in the assignment."""
        subscribed = {topic for member in self.members for topic in member.topics}
        return subscribed | {topic for member in self.members for topic, _ in member.partitions}


def list_groups(connection: SocketConnection | InProcessConnection) -> list[str]:
    """Returns the names of the consumer and Kafka Streams groups that this broker coordinates."""
    response = connection.ask("ListGroups", 2)
    raise_for_error(response["error_code"], f"listing the groups at {connection.address}")
    return [group["group_id"] for group in response["groups"] if group["protocol_type"] in _CONSUMING_PROTOCOL_TYPES]


def committed_offsets(connection: SocketConnection | InProcessConnection, group: str) -> dict[tuple[str, int], int]:
    """Returns the committed offsets of a group by topic and partition. The connection must lead to its coordinator."""
    response = connection.ask("OffsetFetch", 5, group_id=group)
    found = [(topic["name"], partition) for topic in response["topics"] for partition in topic["partitions"]]
    for error_code in (response["error_code"], *(partition["error_code"] for _, partition in found)):
        raise_for_error(error_code, f"reading the offsets of group {group!r}")
    committed = {(topic, partition["partition_index"]): partition["committed_offset"] for topic, partition in found}
    return {partition: offset for partition, offset in committed.items() if offset >= 0}


def describe_group(connection: SocketConnection | InProcessConnection, group: str) -> Group:
    """Describes a classic, consumer or streams group. A group that does not exist has the state ``Dead``.

    The connection must lead to the group's coordinator.
    """
    described = _describe(connection, group, "DescribeGroups", 2, _classic_members, groups=[group])
    newer = (
        (_CONSUMER_GROUP_DESCRIBE, "ConsumerGroupDescribe", _consumer_members),
        (_STREAMS_GROUP_DESCRIBE, "StreamsGroupDescribe", _streams_members),
    )
    for key, api, members in newer:
        if described.state == _DEAD and key in connection.api_versions():
            described = _describe(connection, group, api, 0, members, group_ids=[group])
    return described


def describe_share_group(connection: SocketConnection | InProcessConnection, group: str) -> Group:
    """Like ``describe_group``, for a share group. The state is also ``Dead`` if the broker has no share groups."""
    if connection.api_versions().get(_SHARE_GROUP_DESCRIBE, (0, 0))[1] < 1:
        return Group(group, _DEAD)
    return _describe(connection, group, "ShareGroupDescribe", 1, _consumer_members, group_ids=[group])


def _describe(
    connection: SocketConnection | InProcessConnection,
    group: str,
    api: str,
    version: int,
    members: Callable[[FieldDict], Iterable[Member]],
    **fields: object,
) -> Group:
    (described,) = connection.ask(api, version, **fields)["groups"]
    if described["error_code"] in (GROUP_ID_NOT_FOUND, _UNSUPPORTED_VERSION):
        return Group(group, _DEAD)
    raise_for_error(described["error_code"], f"describing group {group!r}")
    return Group(group, described["group_state"], tuple(members(described)), _GROUP_TYPE_BY_API[api])


def _classic_members(group: FieldDict) -> Iterable[Member]:
    for member in group["members"]:
        if group["protocol_type"] != "consumer":
            # Other protocol types, such as Kafka Connect's, use their own formats for metadata and assignment.
            yield _build_member(member, (), ())
            continue
        membership = _chronik.decode_membership(member["member_metadata"], member["member_assignment"])
        yield _build_member(member, membership.subscription, membership.assignment)


def _consumer_members(group: FieldDict) -> Iterable[Member]:
    for member in group["members"]:
        assignment = [(topic["topic_name"], topic["partitions"]) for topic in member["assignment"]["topic_partitions"]]
        yield _build_member(member, member["subscribed_topic_names"], assignment)


def _streams_members(group: FieldDict) -> Iterable[Member]:
    """Yields the members of a streams group.

    A member's partitions are those of its active tasks, in each source topic of the task's subtopology. Standby and
    warm-up tasks process no records, so they are left out.
    """
    sources: dict[str, list[str]] = {
        subtopology["subtopology_id"]: subtopology["source_topics"]
        + [topic["name"] for topic in subtopology["repartition_source_topics"]]
        for subtopology in (group["topology"] or {}).get("subtopologies") or ()
    }
    topics = [topic for subtopology in sources.values() for topic in subtopology]
    for member in group["members"]:
        tasks = member["assignment"]["active_tasks"]
        assignment = [(topic, task["partitions"]) for task in tasks for topic in sources[task["subtopology_id"]]]
        yield _build_member(member, topics, assignment)


def _build_member(member: FieldDict, topics: Iterable[str], assignment: Iterable[tuple[str, Iterable[int]]]) -> Member:
    partitions = frozenset((topic, partition) for topic, partitions in assignment for partition in partitions)
    return Member(member["member_id"], member["client_id"], member["client_host"], frozenset(topics), partitions)
