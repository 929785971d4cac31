"""Finds out from the timeline whether the members of a group know where to read.

A group's state does not show this. After a member has received a partition without a committed offset, it looks up an
offset at the leader, and with ``auto.offset.reset=latest`` it never sees the records that were written before that.
"""

import functools
from collections import Counter
from typing import Any, Final

from .._kafka.client.offsets import TopicPartition
from .._kafka.connection.groups import Group, Member
from .base import RuntimeHandle
from .members import client_requests, groups_with_members

# A member sends these before it looks up its positions.
_ASSIGNING_APIS: Final = ("JoinGroup", "SyncGroup", "OffsetFetch")

Request = dict[str, Any]


class Positions:
    """Checks the positions of members during one wait."""

    def __init__(self, cluster: RuntimeHandle) -> None:
        """The cluster must record a timeline."""
        self._cluster = cluster

    def describe_unknown(self, group: Group, leaders: dict[TopicPartition, int]) -> list[str]:
        """Describes each of these partitions that its member has not looked up or fetched since its assignment."""
        requests = client_requests(self._cluster)
        since_us = _latest_assignment_us(group, requests)
        reads = [request for request in requests if request["at_us"] >= since_us and _is_read(request)]
        return [reason for member in group.members for reason in self._describe_member(member, leaders, reads)]

    def _describe_member(self, member: Member, leaders: dict[TopicPartition, int], reads: list[Request]) -> list[str]:
        connections: dict[TopicPartition, set[tuple[int, int]]] = {
            key: set() for key in member.partitions & leaders.keys()
        }
        for request in reads:
            if request.get("client", "") == member.client_id:
                for key in _partitions_of(request, leaders) & connections.keys():
                    connections[key].add((request["node"], request["connection"]))
        reasons = []
        for key, found in sorted(connections.items()):
            lookup = f"has not looked up where to start in {key[0]}/{key[1]}"
            if not found:
                reasons.append(f"client {member.client_id!r} {lookup}")
            elif len(found) < self._readers[member.client_id, key]:
                reasons.append(
                    f"in this group or another, a client {member.client_id!r} {lookup} (set distinct client ids to "
                    "tell them apart)"
                )
        return reasons

    @functools.cached_property
    def _readers(self) -> Counter[tuple[str, TopicPartition]]:
        """How many members of any group have a client id and a partition.

        A read names no group, and consumers often share their library's default client id. The member is among the
        readers only if each of them has read, on a connection of its own.
        """
        members = (member for group in groups_with_members(self._cluster) for member in group.members)
        return Counter((member.client_id, key) for member in members for key in member.partitions)


def _latest_assignment_us(group: Group, requests: list[Request]) -> int:
    """Returns the time of the latest request that shows a change of the group's assignment."""
    clients = {member.client_id for member in group.members}
    latest, seen = 0, set()
    for request in requests:
        if request.get("group") == group.name and request.get("client", "") in clients:
            facts = request.get("facts", {})
            # With KIP-848, only a new member epoch in a heartbeat shows it.
            epoch = (facts.get("member"), facts.get("generation"))
            if request["api"] in _ASSIGNING_APIS or epoch not in seen:
                latest = request["at_us"]
            seen.add(epoch)
    return latest


def _is_read(request: Request) -> bool:
    """Whether the client has a position: it fetches, or has received an offset."""
    is_answered = "end_us" in request and "error" not in request and "closed" not in request
    return request["api"] == "Fetch" or (request["api"] == "ListOffsets" and is_answered)


def _partitions_of(request: Request, leaders: dict[TopicPartition, int]) -> set[TopicPartition]:
    """Returns the partitions of a request. The timeline lists only the first ones of a large request."""
    if request.get("partitions_left_out"):
        return {key for key, leader in leaders.items() if leader == request["node"]}
    return {(part.get("topic"), part.get("partition")) for part in request.get("partitions", ()) if "error" not in part}
