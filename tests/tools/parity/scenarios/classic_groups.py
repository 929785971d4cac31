"""The classic group protocol: joining, syncing, heartbeats and leaving, also with wrong member ids and generations."""

from concurrent.futures import ThreadPoolExecutor
from typing import Any

from kafka.protocol.admin import DeleteGroupsRequest, DescribeGroupsRequest, ListGroupsRequest
from kafka.protocol.metadata import FindCoordinatorRequest

from ..broker import ZERO_UUID, Broker, error_name
from ..groups import encode_assignment, encode_subscription, heartbeat, join, join_and_sync, leave, sync
from ..normalize import ask_normalized, normalize


def coordinators(broker: Broker) -> Any:
    keys = {
        "group": (0, "group"),
        "transaction": (1, "name"),
        "share_partition": (2, f"group:{ZERO_UUID}:0"),
        "share_without_a_partition": (2, "group"),
        "share_bad_id": (2, "group:x:0"),
        "kind_3": (3, "group"),
        "empty": (0, ""),
        "empty_transaction": (1, ""),
    }
    return {
        name: ask_normalized(broker, FindCoordinatorRequest, key_type=key_type, coordinator_keys=[key])
        for name, (key_type, key) in keys.items()
    } | {
        "several": ask_normalized(broker, FindCoordinatorRequest, key_type=0, coordinator_keys=["a", "b", "a"]),
        "none": ask_normalized(broker, FindCoordinatorRequest, key_type=0, coordinator_keys=[]),
        "one_in_version_3": ask_normalized(broker, FindCoordinatorRequest, 3, key_type=0, key="a"),
        "empty_in_version_3": ask_normalized(broker, FindCoordinatorRequest, 3, key_type=0, key=""),
        "share_in_version_5": ask_normalized(broker, FindCoordinatorRequest, 5, key_type=2, coordinator_keys=["a"]),
    }


def joining(broker: Broker) -> Any:
    group = broker.unique_name()
    first = join(broker, group)
    second = join(broker, group, first.member_id)
    return {
        "without_an_id": normalize(first),
        "with_it": _without_members(second),
        "begins_with_the_client": second.member_id.startswith("parity-"),
        "leads": second.leader == second.member_id,
    }


def joining_wrongly(broker: Broker) -> Any:
    group, existing = broker.unique_name(), broker.unique_name("there")
    join_and_sync(broker, existing)
    cases: dict[str, tuple[str, str, dict[str, Any]]] = {
        "no_group": ("", "", {}),
        "unknown_member": (group, "nobody", {}),
        "unknown_member_of_a_group": (existing, "nobody", {}),
        "session_too_short": (group, "", {"session_timeout_ms": 5999}),
        "session_too_long": (group, "", {"session_timeout_ms": 1_800_001}),
        "no_protocols": (group, "", {"protocols": []}),
        "no_type": (group, "", {"protocol_type": ""}),
        "no_protocols_there": (existing, "", {"protocols": []}),
        "other_type": (existing, "", {"protocol_type": "connect"}),
        "other_protocol": (existing, "", {"protocols": [("sticky", b"")]}),
        "no_rebalance_timeout": (group, "", {"rebalance_timeout_ms": -1}),
    }
    return {
        name: _without_members(join(broker, group_id, member, **fields))
        for name, (group_id, member, fields) in cases.items()
    }


def syncing(broker: Broker) -> Any:
    group = broker.unique_name()
    member = join(broker, group).member_id
    generation = join(broker, group, member).generation_id
    return {
        "unknown_group": _without_members(sync(broker, broker.unique_name(), 1, member)),
        "no_group": _without_members(sync(broker, "", 1, member)),
        "unknown_member": _without_members(sync(broker, group, generation, "nobody")),
        "old_generation": _without_members(sync(broker, group, generation - 1, member)),
        "generation_to_come": _without_members(sync(broker, group, generation + 1, member)),
        "other_type": _without_members(sync(broker, group, generation, member, protocol_type="connect")),
        "other_protocol": _without_members(sync(broker, group, generation, member, protocol_name="sticky")),
        "beats_before": heartbeat(broker, group, generation, member),
        "good": _without_members(sync(broker, group, generation, member, b"mine")),
        "again": _without_members(sync(broker, group, generation, member, b"other")),
    }


def beating(broker: Broker) -> Any:
    group = broker.unique_name()
    member = join_and_sync(broker, group)
    return {
        "good": heartbeat(broker, group, 1, member.member_id),
        "old_generation": heartbeat(broker, group, 0, member.member_id),
        "generation_to_come": heartbeat(broker, group, 2, member.member_id),
        "unknown_member": heartbeat(broker, group, 1, "nobody"),
        "without_an_id": heartbeat(broker, group, 1, ""),
        "unknown_group": heartbeat(broker, broker.unique_name(), 1, member.member_id),
        "no_group": heartbeat(broker, "", 1, member.member_id),
        "unknown_instance": heartbeat(broker, group, 1, member.member_id, "nobody"),
    }


def a_rebalance(broker: Broker) -> Any:
    """A second member joins a stable group. It needs its own connection, because JoinGroup and SyncGroup block."""
    group = broker.unique_name()
    first = join_and_sync(broker, group, protocols=[("range", b"1"), ("sticky", b"1")]).member_id
    second = join(broker, group, protocols=[("sticky", b"2")]).member_id
    with Broker(broker.address) as other, ThreadPoolExecutor(1) as pool:
        waiting = pool.submit(join, other, group, second, protocols=[("sticky", b"2")])
        while (heartbeat_error := heartbeat(broker, group, 1, first)) == "NONE":
            pass
        stale_sync = _without_members(sync(broker, group, 1, first))
        leader_join = join(broker, group, first, protocols=[("range", b"1"), ("sticky", b"1")])
        follower_join = waiting.result()
        waiting = pool.submit(sync, other, group, 2, second, protocol_name="sticky")
        assignments = [{"member_id": second, "assignment": b"for the second"}]
        leader_sync = sync(broker, group, 2, first, protocol_name="sticky", assignments=assignments)
        return {
            "beat": heartbeat_error,
            "sync": stale_sync,
            "leader": _without_members(leader_join),
            "members": sorted(bytes(member.metadata).decode() for member in leader_join.members),
            "follower": _without_members(follower_join),
            "assignment_of_the_leader": _without_members(leader_sync),
            "assignment_of_the_follower": _without_members(waiting.result()),
        }


def static_members(broker: Broker) -> Any:
    group, other = broker.unique_name(), broker.unique_name()
    first = join_and_sync(broker, group, group_instance_id="one")
    rejoined = join(broker, group, group_instance_id="one")
    return {
        "joins_at_once": _without_members(join(broker, other, group_instance_id="one")),
        "comes_back": _without_members(rejoined),
        "has_a_new_id": rejoined.member_id != first.member_id,
        "the_old_id_beats": heartbeat(broker, group, 1, first.member_id, "one"),
        "the_old_id_syncs": _without_members(sync(broker, group, 1, first.member_id, group_instance_id="one")),
        "the_new_id_beats": heartbeat(broker, group, 1, rejoined.member_id, "one"),
        "the_old_id_leaves": normalize(leave(broker, group, (first.member_id, "one"))),
        "leaves_by_instance": normalize(leave(broker, group, ("", "one"))),
        "leaves_again": normalize(leave(broker, group, ("", "one"))),
    }


def leaving(broker: Broker) -> Any:
    group = broker.unique_name()
    member, pending = join_and_sync(broker, group).member_id, join(broker, group).member_id
    return {
        "unknown_group": normalize(leave(broker, broker.unique_name(), (member, None))),
        "no_group": normalize(leave(broker, "", (member, None))),
        "unknown_member": normalize(leave(broker, group, ("nobody", None))),
        "nobody": normalize(leave(broker, group)),
        "still_joining": normalize(leave(broker, group, (pending, None))),
        "good": normalize(leave(broker, group, (member, None))),
        "again": normalize(leave(broker, group, (member, None))),
    }


def descriptions(broker: Broker) -> Any:
    """Describes and lists a stable group, a rebalancing group, an empty group and one that does not exist."""
    topic, names = (
        broker.create_topic(),
        {name: broker.unique_name(name) for name in ("stable", "joining", "empty", "none")},
    )
    join_and_sync(broker, names["stable"], encode_assignment(topic), protocols=[("range", encode_subscription(topic))])
    join(broker, names["joining"], join(broker, names["joining"]).member_id)
    leave(broker, names["empty"], (join_and_sync(broker, names["empty"]).member_id, None))
    listed = {group.group_id: group for group in broker.ask(ListGroupsRequest).groups}
    return {
        "described": ask_normalized(
            broker, DescribeGroupsRequest, groups=[*names.values()], include_authorized_operations=True
        ),
        "in_version_5": ask_normalized(broker, DescribeGroupsRequest, 5, groups=[names["none"]]),
        "listed": {name: normalize(listed[group]) for name, group in names.items() if group in listed},
        "filters": {
            state: names["empty"]
            in [listing.group_id for listing in broker.ask(ListGroupsRequest, states_filter=[state]).groups]
            for state in ("Empty", "empty", "Stable", "nonsense")
        },
        "types": {
            kind: names["empty"]
            in [listing.group_id for listing in broker.ask(ListGroupsRequest, types_filter=[kind]).groups]
            for kind in ("classic", "Classic", "consumer", "share")
        },
        "bad_type": error_name(broker.ask(ListGroupsRequest, types_filter=["nonsense"])),
    }


def deletion(broker: Broker) -> Any:
    existing, empty = broker.unique_name("there"), broker.unique_name("empty")
    join_and_sync(broker, existing)
    leave(broker, empty, (join_and_sync(broker, empty).member_id, None))
    group_ids = [existing, empty, broker.unique_name("none")]
    return {
        "first": ask_normalized(broker, DeleteGroupsRequest, groups_names=group_ids),
        "again": ask_normalized(broker, DeleteGroupsRequest, groups_names=[empty]),
        "twice": ask_normalized(broker, DeleteGroupsRequest, groups_names=[existing, existing]),
        "nothing": ask_normalized(broker, DeleteGroupsRequest, groups_names=[]),
    }


def _without_members(response: Any) -> Any:
    """Normalizes a response without its member list, whose order is not deterministic."""
    return normalize(response, "members")
