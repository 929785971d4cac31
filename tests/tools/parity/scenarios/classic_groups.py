"""Groups of the older protocol: the way in, the way out, and whoever is not who it says."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor
from typing import Any

from kafka.protocol.admin import DeleteGroupsRequest, DescribeGroupsRequest, ListGroupsRequest
from kafka.protocol.metadata import FindCoordinatorRequest

from ..broker import NO_ID, Broker, code
from ..groups import assignment, encode_subscription, heartbeat, join, joined, leave, sync
from ..normalize import normalize, reply


def coordinators(broker: Broker) -> Any:
    keys = {
        "group": (0, "group"),
        "transaction": (1, "name"),
        "share_partition": (2, f"group:{NO_ID}:0"),
        "share_without_a_partition": (2, "group"),
        "share_bad_id": (2, "group:x:0"),
        "kind_3": (3, "group"),
        "empty": (0, ""),
        "empty_transaction": (1, ""),
    }
    return {
        name: reply(broker, FindCoordinatorRequest, key_type=of, coordinator_keys=[key])
        for name, (of, key) in keys.items()
    } | {
        "several": reply(broker, FindCoordinatorRequest, key_type=0, coordinator_keys=["a", "b", "a"]),
        "none": reply(broker, FindCoordinatorRequest, key_type=0, coordinator_keys=[]),
        "one_in_version_3": reply(broker, FindCoordinatorRequest, 3, key_type=0, key="a"),
        "empty_in_version_3": reply(broker, FindCoordinatorRequest, 3, key_type=0, key=""),
        "share_in_version_5": reply(broker, FindCoordinatorRequest, 5, key_type=2, coordinator_keys=["a"]),
    }


def joining(broker: Broker) -> Any:
    group = broker.name()
    first = join(broker, group)
    second = join(broker, group, first.member_id)
    return {
        "without_an_id": normalize(first),
        "with_it": _of(second),
        "begins_with_the_client": second.member_id.startswith("parity-"),
        "leads": second.leader == second.member_id,
    }


def joining_wrongly(broker: Broker) -> Any:
    group, there = broker.name(), broker.name("there")
    joined(broker, there)
    cases: dict[str, tuple[str, str, dict[str, Any]]] = {
        "no_group": ("", "", {}),
        "unknown_member": (group, "nobody", {}),
        "unknown_member_of_a_group": (there, "nobody", {}),
        "session_too_short": (group, "", {"session_timeout_ms": 5999}),
        "session_too_long": (group, "", {"session_timeout_ms": 1_800_001}),
        "no_protocols": (group, "", {"protocols": []}),
        "no_type": (group, "", {"protocol_type": ""}),
        "no_protocols_there": (there, "", {"protocols": []}),
        "other_type": (there, "", {"protocol_type": "connect"}),
        "other_protocol": (there, "", {"protocols": [("sticky", b"")]}),
        "no_rebalance_timeout": (group, "", {"rebalance_timeout_ms": -1}),
    }
    return {name: _of(join(broker, to, member, **fields)) for name, (to, member, fields) in cases.items()}


def syncing(broker: Broker) -> Any:
    group = broker.name()
    member = join(broker, group).member_id
    generation = join(broker, group, member).generation_id
    return {
        "unknown_group": _of(sync(broker, broker.name(), 1, member)),
        "no_group": _of(sync(broker, "", 1, member)),
        "unknown_member": _of(sync(broker, group, generation, "nobody")),
        "old_generation": _of(sync(broker, group, generation - 1, member)),
        "generation_to_come": _of(sync(broker, group, generation + 1, member)),
        "other_type": _of(sync(broker, group, generation, member, protocol_type="connect")),
        "other_protocol": _of(sync(broker, group, generation, member, protocol_name="sticky")),
        "beats_before": heartbeat(broker, group, generation, member),
        "good": _of(sync(broker, group, generation, member, b"mine")),
        "again": _of(sync(broker, group, generation, member, b"other")),
    }


def beating(broker: Broker) -> Any:
    group = broker.name()
    member = joined(broker, group)
    return {
        "good": heartbeat(broker, group, 1, member.member_id),
        "old_generation": heartbeat(broker, group, 0, member.member_id),
        "generation_to_come": heartbeat(broker, group, 2, member.member_id),
        "unknown_member": heartbeat(broker, group, 1, "nobody"),
        "without_an_id": heartbeat(broker, group, 1, ""),
        "unknown_group": heartbeat(broker, broker.name(), 1, member.member_id),
        "no_group": heartbeat(broker, "", 1, member.member_id),
        "unknown_instance": heartbeat(broker, group, 1, member.member_id, "nobody"),
    }


def a_rebalance(broker: Broker) -> Any:
    """A second member comes while the first is there; each has to speak on its own connection."""
    group = broker.name()
    first = joined(broker, group, protocols=[("range", b"1"), ("sticky", b"1")]).member_id
    second = join(broker, group, protocols=[("sticky", b"2")]).member_id
    with Broker(broker.address) as other, ThreadPoolExecutor(1) as pool:
        waiting = pool.submit(join, other, group, second, protocols=[("sticky", b"2")])
        while (beat := heartbeat(broker, group, 1, first)) == "NONE":
            pass
        late = _of(sync(broker, group, 1, first))
        leads = join(broker, group, first, protocols=[("range", b"1"), ("sticky", b"1")])
        follows = waiting.result()
        waiting = pool.submit(sync, other, group, 2, second, protocol_name="sticky")
        given = [{"member_id": second, "assignment": b"for the second"}]
        leader_sync = sync(broker, group, 2, first, protocol_name="sticky", assignments=given)
        return {
            "beat": beat,
            "sync": late,
            "leader": _of(leads),
            "members": sorted(bytes(member.metadata).decode() for member in leads.members),
            "follower": _of(follows),
            "assignment_of_the_leader": _of(leader_sync),
            "assignment_of_the_follower": _of(waiting.result()),
        }


def static_members(broker: Broker) -> Any:
    group, other = broker.name(), broker.name()
    first = joined(broker, group, group_instance_id="one")
    again = join(broker, group, group_instance_id="one")
    return {
        "joins_at_once": _of(join(broker, other, group_instance_id="one")),
        "comes_back": _of(again),
        "has_a_new_id": again.member_id != first.member_id,
        "the_old_id_beats": heartbeat(broker, group, 1, first.member_id, "one"),
        "the_old_id_syncs": _of(sync(broker, group, 1, first.member_id, group_instance_id="one")),
        "the_new_id_beats": heartbeat(broker, group, 1, again.member_id, "one"),
        "the_old_id_leaves": normalize(leave(broker, group, (first.member_id, "one"))),
        "leaves_by_instance": normalize(leave(broker, group, ("", "one"))),
        "leaves_again": normalize(leave(broker, group, ("", "one"))),
    }


def leaving(broker: Broker) -> Any:
    group = broker.name()
    member, pending = joined(broker, group).member_id, join(broker, group).member_id
    return {
        "unknown_group": normalize(leave(broker, broker.name(), (member, None))),
        "no_group": normalize(leave(broker, "", (member, None))),
        "unknown_member": normalize(leave(broker, group, ("nobody", None))),
        "nobody": normalize(leave(broker, group)),
        "still_joining": normalize(leave(broker, group, (pending, None))),
        "good": normalize(leave(broker, group, (member, None))),
        "again": normalize(leave(broker, group, (member, None))),
    }


def descriptions(broker: Broker) -> Any:
    """A group with a member, one that joins, an empty one, and none."""
    topic, names = broker.topic(), {name: broker.name(name) for name in ("stable", "joining", "empty", "none")}
    joined(broker, names["stable"], assignment(topic), protocols=[("range", encode_subscription(topic))])
    join(broker, names["joining"], join(broker, names["joining"]).member_id)
    leave(broker, names["empty"], (joined(broker, names["empty"]).member_id, None))
    listed = {group.group_id: group for group in broker.ask(ListGroupsRequest).groups}
    return {
        "described": reply(broker, DescribeGroupsRequest, groups=[*names.values()], include_authorized_operations=True),
        "in_version_5": reply(broker, DescribeGroupsRequest, 5, groups=[names["none"]]),
        "listed": {name: normalize(listed[group]) for name, group in names.items() if group in listed},
        "filters": {
            state: names["empty"]
            in [one.group_id for one in broker.ask(ListGroupsRequest, states_filter=[state]).groups]
            for state in ("Empty", "empty", "Stable", "nonsense")
        },
        "types": {
            kind: names["empty"] in [one.group_id for one in broker.ask(ListGroupsRequest, types_filter=[kind]).groups]
            for kind in ("classic", "Classic", "consumer", "share")
        },
        "bad_type": code(broker.ask(ListGroupsRequest, types_filter=["nonsense"])),
    }


def deletion(broker: Broker) -> Any:
    there, empty = broker.name("there"), broker.name("empty")
    joined(broker, there)
    leave(broker, empty, (joined(broker, empty).member_id, None))
    group_ids = [there, empty, broker.name("none")]
    return {
        "first": reply(broker, DeleteGroupsRequest, groups_names=group_ids),
        "again": reply(broker, DeleteGroupsRequest, groups_names=[empty]),
        "twice": reply(broker, DeleteGroupsRequest, groups_names=[there, there]),
        "nothing": reply(broker, DeleteGroupsRequest, groups_names=[]),
    }


def _of(response: Any) -> Any:
    """An answer without the members, which are in the order of chance."""
    return normalize(response, "members")
