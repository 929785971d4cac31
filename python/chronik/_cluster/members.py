"""Finds the consumers of a running cluster: the members of its groups, and the requests of its clients."""

import contextlib
import json
from typing import Any, Final

from .._common.counts import format_count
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


def client_requests(cluster: RuntimeHandle) -> list[dict[str, Any]]:
    """Returns the requests on the timeline in the order of their arrival, or none if the cluster records none."""
    lines = runtime_of(cluster).running_engine().timeline_events() or ""
    # Not `splitlines`: JSON leaves some of its separators, such as U+2028, unescaped.
    events = (json.loads(line) for line in lines.split("\n") if '"kind":"request"' in line)
    return sorted(events, key=lambda event: event["at_us"])


def describe_running_consumers(cluster: RuntimeHandle) -> list[str]:
    """Names the groups that have members or, if there are none, the clients that are fetching."""
    runtime = runtime_of(cluster)
    engine = runtime.running_engine()
    if not any(engine.node_stats(id)["connections_open"] for id in runtime.nodes):
        return []
    if groups := groups_with_members(cluster):
        return [f"group {group.name!r}" for group in groups]
    fetches = (request for request in client_requests(cluster) if request["api"] == "Fetch" and "end_us" not in request)
    return sorted({f"client {request.get('client', '')!r}" for request in fetches})


def describe_group_members(cluster: RuntimeHandle) -> list[str]:
    """Returns a line per member of the groups of ``groups_with_members``, up to a limit."""
    return describe_members(groups_with_members(cluster))


def describe_members(groups: list[Group]) -> list[str]:
    """Returns a line per member, up to a limit."""
    lines = [
        f"group {group.name!r}: client {member.client_id!r}, member {printable(member.member_id)}"
        for group in groups
        for member in group.members
    ]
    return lines[:MEMBERS_MAX] + (
        [f"and {format_count(len(lines) - MEMBERS_MAX, 'more member')}"] if len(lines) > MEMBERS_MAX else []
    )
