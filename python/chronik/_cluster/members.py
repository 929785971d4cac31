"""Lists the members of consumer groups, for failure reports and to identify consumers that outlive their test."""

from __future__ import annotations

import contextlib
from typing import Final

from .._kafka.connection.groups import Group, describe_group, list_groups
from ..errors import ChronikError
from .base import RuntimeHandle, runtime_of
from .internal_client import WAIT_RESPONSE_SECONDS
from .summaries import printable

MEMBERS_MAX: Final = 50


def groups_with_members(cluster: RuntimeHandle) -> list[Group]:
    """Returns the consumer and streams groups that have members and whose coordinators respond."""
    runtime = runtime_of(cluster)
    groups: list[Group] = []
    # A node may be stopped or frozen, and a client may have chosen a name that is not UTF-8.
    tolerated = (ChronikError, UnicodeDecodeError)
    with contextlib.suppress(*tolerated), contextlib.closing(runtime.connect(WAIT_RESPONSE_SECONDS)) as brokers:
        for node in runtime.nodes.values():
            address = brokers.address_of({"node_id": node.id, "host": node.host, "port": node.port})
            with contextlib.suppress(*tolerated), brokers.connection_to(address) as connection:
                groups += (describe_group(connection, name) for name in list_groups(connection))
    return [group for group in groups if group.members]


def describe_group_members(cluster: RuntimeHandle) -> list[str]:
    """Returns a line per member of the groups of ``groups_with_members``, up to a limit."""
    lines = [
        f"group {group.name!r}: client {member.client_id!r}, member {printable(member.member_id)}"
        for group in groups_with_members(cluster)
        for member in group.members
    ]
    return lines[:MEMBERS_MAX] + ([f"and {len(lines) - MEMBERS_MAX} more members"] if len(lines) > MEMBERS_MAX else [])
