"""Drives members of every group type with raw requests, and reads the events on a cluster's timeline."""

import json
from collections.abc import Callable
from typing import Any

import chronik
from chronik._cluster.base import runtime_of
from chronik._cluster.timeline import events_of
from chronik.testing import Connection

GROUP_TYPES = ["classic", "consumer", "share", "streams"]
UNKNOWN_MEMBER_ID = 25
SESSION_SECONDS = 45
_MEMBER_ID = "m" * 22


def find_coordinator(cluster: chronik.Cluster, group: str) -> chronik.Node:
    """Returns the coordinator of a group by sending FindCoordinator. The group does not have to exist."""
    with Connection(next(node for node in cluster.nodes if node.is_running).bootstrap_servers) as connection:
        found = connection.ask("FindCoordinator", 2, key=group, key_type=0)
    assert found["error_code"] == 0, found
    return cluster.node(found["node_id"])


def join(connection: Connection, group_type: str, group: str, topic: str) -> Callable[[], int]:
    """Joins a group at its coordinator. Returns a function that sends a heartbeat and returns its error code."""
    if group_type == "classic":
        return _join_classic(connection, group)
    subscription: dict[str, Any] = {"subscribed_topic_names": [topic]}
    api, version, fields = {
        "consumer": (
            "ConsumerGroupHeartbeat",
            1,
            subscription | {"rebalance_timeout_ms": 300_000, "topic_partitions": []},
        ),
        "share": ("ShareGroupHeartbeat", 1, subscription),
        "streams": (
            "StreamsGroupHeartbeat",
            0,
            {
                "rebalance_timeout_ms": 300_000,
                "process_id": "process",
                "topology": {"epoch": 0, "subtopologies": [{"subtopology_id": "0", "source_topics": [topic]}]},
                "active_tasks": [],
                "standby_tasks": [],
                "warmup_tasks": [],
            },
        ),
    }[group_type]
    identity = {"group_id": group, "member_id": _MEMBER_ID}
    joined = connection.ask(api, version, **identity, member_epoch=0, **fields)
    assert joined["error_code"] == 0, joined
    epoch = joined["member_epoch"]

    def heartbeat() -> int:
        nonlocal epoch
        response = connection.ask(api, version, **identity, member_epoch=epoch)
        if response["error_code"] == 0:
            epoch = response["member_epoch"]
        return response["error_code"]

    return heartbeat


def _join_classic(connection: Connection, group: str) -> Callable[[], int]:
    joined = connection.ask(
        "JoinGroup",
        3,
        group_id=group,
        session_timeout_ms=SESSION_SECONDS * 1000,
        rebalance_timeout_ms=300_000,
        protocol_type="test",
        protocols=[{"name": "none", "metadata": b""}],
    )
    assert joined["error_code"] == 0, joined
    identity = {"group_id": group, "member_id": joined["member_id"], "generation_id": joined["generation_id"]}
    assert connection.ask("SyncGroup", 2, **identity)["error_code"] == 0
    return lambda: connection.ask("Heartbeat", 2, **identity)["error_code"]


def timeline_events(cluster: chronik.Cluster, kind: str) -> list[dict[str, Any]]:
    """Returns the timeline events of one kind."""
    return [event for event in map(json.loads, events_of(cluster).lines.splitlines()) if event["kind"] == kind]


def faults(cluster: chronik.Cluster) -> list[str]:
    """Returns the descriptions of the faults on the cluster's timeline, its record of events.

    Also asserts that any fault has set the cluster's `had_faults`, so that the pytest plugin would not reuse it.
    """
    texts = [event["text"] for event in timeline_events(cluster, "fault")]
    assert runtime_of(cluster).had_faults or not texts
    return texts
