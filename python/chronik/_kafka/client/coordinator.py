"""Requests to a group's coordinator: reading the group's state, committing offsets and deleting the group."""

from collections.abc import Callable
from contextlib import AbstractContextManager
from typing import NamedTuple

from ...errors import ChronikError
from ..connection.groups import Group, committed_offsets, describe_group, describe_share_group
from ..exceptions import raise_for_error
from .brokers import BrokerConnection, Brokers
from .offsets import Offsets, group_by_topic


class GroupState(NamedTuple):
    """A group and its committed offsets. For a share group, these are its start offsets."""

    group: Group
    offsets: Offsets
    # The lag that the broker reports for a share group, which may have completed records beyond its start offsets.
    # Empty for other groups.
    lags: Offsets

    def require_empty(self) -> None:
        """Raises ChronikError if the group has members, which would overwrite offsets that another client commits."""
        if self.group.members:
            raise ChronikError(f"group {self.group.name!r} has members; stop its consumers first")


def group_names(brokers: Brokers, node: int) -> list[str]:
    """Returns the names of the groups that a node coordinates."""
    response = brokers.request(node, "ListGroups")
    raise_for_error(response["error_code"], f"listing the groups of node {node}")
    return [group["group_id"] for group in response["groups"]]


def read_group(brokers: Brokers, name: str) -> GroupState:
    """Reads a group of any type from its coordinator. A group that does not exist has the state ``Dead``."""
    return _retry_at_coordinator(brokers, name, lambda connection: read_group_at(connection, name))


def read_group_at(connection: BrokerConnection, name: str) -> GroupState:
    """Like ``read_group``, but makes a single attempt at a known coordinator."""
    group = describe_group(connection, name)
    if group.state == "Dead":
        group = describe_share_group(connection, name)
    if group.type != "share":
        return GroupState(group, committed_offsets(connection, name), {})
    (response,) = connection.request("DescribeShareGroupOffsets", groups=[{"group_id": name}])["groups"]
    raise_for_error(response["error_code"], f"reading the offsets of group {name!r}", response["error_message"])
    found = {
        (topic["topic_name"], partition["partition_index"]): partition
        for topic in response["topics"]
        for partition in topic["partitions"]
        if partition["start_offset"] >= 0 and not partition["error_code"]
    }
    lags = {key: partition["lag"] for key, partition in found.items() if partition.get("lag", -1) >= 0}
    return GroupState(group, {key: partition["start_offset"] for key, partition in found.items()}, lags)


def commit(brokers: Brokers, group: Group, offsets: Offsets) -> None:
    """Commits offsets for a group that has no members."""
    action = f"committing offsets of group {group.name!r}"

    def send(connection: BrokerConnection) -> None:
        if group.type == "share":
            topics = group_by_topic(((key, {"start_offset": offset}) for key, offset in offsets.items()), "topic_name")
            response = connection.request("AlterShareGroupOffsets", group_id=group.name, topics=topics)
            raise_for_error(response["error_code"], action, response["error_message"])
            results = response["responses"]
        else:
            topics = group_by_topic((key, {"committed_offset": offset}) for key, offset in offsets.items())
            results = connection.request("OffsetCommit", group_id=group.name, topics=topics)["topics"]
        for topic in results:
            for partition in topic["partitions"]:
                raise_for_error(partition["error_code"], action)

    _retry_at_coordinator(brokers, group.name, send)


def delete_group(brokers: Brokers, name: str) -> None:
    """Deletes a group without members."""

    def send(connection: BrokerConnection) -> None:
        (result,) = connection.request("DeleteGroups", groups_names=[name])["results"]
        raise_for_error(result["error_code"], f"deleting group {name!r}")

    _retry_at_coordinator(brokers, name, send)


def coordinator_of(brokers: Brokers, name: str) -> AbstractContextManager[BrokerConnection]:
    """Finds the coordinator of a group in a single attempt, and returns a context manager for the connection to it."""
    found = brokers.request_any("FindCoordinator", key=name)
    raise_for_error(found["error_code"], f"looking for the coordinator of group {name!r}")
    return brokers.connection_to(brokers.address_of(found))


def _retry_at_coordinator[T](brokers: Brokers, name: str, send: Callable[[BrokerConnection], T]) -> T:
    def attempt() -> T:
        with coordinator_of(brokers, name) as connection:
            return send(connection)

    return brokers.retry(attempt)
