"""Lists the members of consumer groups, for failure reports and to identify consumers that outlive their test."""

from __future__ import annotations

import contextlib
from typing import Final

from .._cluster.base import runtime_of
from .._cluster.internal_client import WAIT_RESPONSE_SECONDS
from .._cluster.summaries import printable
from .._kafka.connection.groups import describe_group, list_groups
from ..cluster import Cluster
from ..errors import ChronikError

MEMBERS_MAX: Final = 50


def describe_group_members(cluster: Cluster) -> list[str]:
    """Returns a line per member of the consumer and streams groups whose coordinators respond, up to a limit."""
    lines: list[str] = []
    # A node may be stopped or frozen, and a client may have chosen a name that is not UTF-8.
    tolerated = (ChronikError, UnicodeDecodeError)
    with (
        contextlib.suppress(*tolerated),
        contextlib.closing(runtime_of(cluster).connect(WAIT_RESPONSE_SECONDS)) as brokers,
    ):
        for node in cluster.nodes:
            address = brokers.address_of({"node_id": node.id, "host": node.host, "port": node.port})
            with contextlib.suppress(*tolerated), brokers.connection_to(address) as connection:
                for group in list_groups(connection):
                    lines += [
                        f"group {group!r}: client {member.client_id!r}, member {printable(member.member_id)}"
                        for member in describe_group(connection, group).members
                    ]
    return lines[:MEMBERS_MAX] + ([f"and {len(lines) - MEMBERS_MAX} more members"] if len(lines) > MEMBERS_MAX else [])
