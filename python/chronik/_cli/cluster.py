"""``chronik cluster describe``: shows nodes, the controller, unhealthy partitions and background tasks."""

from __future__ import annotations

import contextlib
import shutil
import sys
import time
from argparse import Namespace
from collections import Counter

from .._kafka.client.brokers import Brokers
from .._kafka.protocol.messages import FieldDict
from .._platform import system
from ..errors import AddressError, ChronikError, ClusterTimeoutError
from . import limits
from .background_tasks import NodeStorage, collect_tasks, fetch_tasks_over_http, read_storage
from .failures import USAGE_ERRORS, format_error
from .terminal import can_redraw, format_bar, format_count, format_size, format_table, print_result
from .topics import partition_row

_CLEAR_SCREEN = "\x1b[H\x1b[J"
_BAR_WIDTH = 10


def describe(brokers: Brokers, options: Namespace) -> None:
    """Prints the state. With ``--watch``, prints it again whenever it changes, even across a cluster restart."""
    if not options.watch:
        print_result(options.json, *_read_and_format(brokers, options))
        return
    previous = None
    while True:
        try:
            state, lines = _read_and_format(brokers, options)
        except USAGE_ERRORS:
            raise
        except ChronikError as error:
            state, lines = {"error": format_error(error)}, [format_error(error)]
        if (state, lines) != previous:
            previous = state, lines
            lines = [f"as of {time.strftime('%H:%M:%S')}; press Ctrl-C to stop", *lines]
            if can_redraw(sys.stdout) and not options.json:
                sys.stdout.write(_CLEAR_SCREEN)
                max_lines = max(1, shutil.get_terminal_size().lines - 2)
                if len(lines) > max_lines + 1:
                    lines[max_lines:] = [f"({format_count(len(lines) - max_lines, 'more line')} without --watch)"]
            print_result(options.json, state, lines)
            sys.stdout.flush()
        time.sleep(limits.WATCH_SECONDS)


def _read_and_format(brokers: Brokers, options: Namespace) -> tuple[FieldDict, list[str]]:
    if options.url is not None:
        state = fetch_tasks_over_http(options.url, brokers.settings)
        return state, _format_tasks(state["work"], state["total"]) if state["work"] else ["no background tasks"]
    state = _read_state(brokers)
    return state, _format_state(state)


def _read_state(brokers: Brokers) -> FieldDict:
    metadata, notes = brokers.metadata([]), set()
    try:
        metadata = brokers.metadata()
    except (AddressError, ClusterTimeoutError):
        # A chronik node without a quorum lists the other nodes, but no topics.
        notes.add("the responding node cannot list topics and may omit itself; restore a majority of the nodes")
    has_topics = not notes
    topics = sorted(metadata["topics"], key=lambda topic: (topic["is_internal"], topic["name"]))
    partitions = [
        {"topic": topic["name"], **partition_row(partition)} for topic in topics for partition in topic["partitions"]
    ]
    unhealthy = sorted((row for row in partitions if row["state"] != "ok"), key=lambda row: row["state"] != "offline")
    leaders = Counter(row["leader"] for row in partitions)
    replicas = Counter(node for row in partitions for node in row["replicas"])
    controller, voters = _read_quorum(brokers)
    storages: dict[int, NodeStorage] = {}
    nodes = []
    # A Metadata response omits a node that is down, but the replica lists of its partitions still include it.
    for node in sorted({*brokers.nodes, *replicas}):
        state = "up"
        try:
            storages[node] = read_storage(brokers, node)
        except (AddressError, ClusterTimeoutError):
            state = "unreachable" if node in brokers.nodes else "down"
        except ChronikError as error:
            notes.add(format_error(error))
        nodes.append(
            {
                "node": node,
                "state": state,
                "address": brokers.address(node) if node in brokers.nodes else None,
                "rack": brokers.nodes.get(node, {}).get("rack"),
                "leaders": leaders[node] if has_topics else None,
                "replicas": replicas[node] if has_topics else None,
                "bytes": sum(storages[node].sizes.values()) if node in storages else None,
            }
        )
    return {
        "cluster_id": metadata["cluster_id"],
        "controller": controller if controller >= 0 else None,
        "voters": voters,
        "nodes": nodes,
        "topics": len(topics) if has_topics else None,
        "partitions": len(partitions) if has_topics else None,
        "partitions_in_trouble": unhealthy,
        "work": collect_tasks(brokers, storages, unhealthy),
        "notes": sorted(notes),
    }


def _read_quorum(brokers: Brokers) -> tuple[int, list[int]]:
    """Returns the controller and the voters from DescribeQuorum, or else the controller from Metadata and no voters.

    DescribeQuorum is preferred because Apache Kafka's Metadata response names an arbitrary broker as the controller.
    """
    with contextlib.suppress(ChronikError):
        topics = [{"topic_name": "__cluster_metadata", "partitions": [{"partition_index": 0}]}]
        for topic in brokers.request(brokers.controller, "DescribeQuorum", topics=topics)["topics"]:
            for quorum in topic["partitions"]:
                if quorum["error_code"] == 0:
                    return quorum["leader_id"], sorted(voter["replica_id"] for voter in quorum["current_voters"])
    return brokers.controller, []


def _format_state(state: FieldDict) -> list[str]:
    unhealthy = state["partitions_in_trouble"]
    controller = "no controller" if state["controller"] is None else f"controller {state['controller']}"
    voters = f", voters {','.join(map(str, state['voters']))}" if state["voters"] else ""
    nodes = [node | {"size": None if node["bytes"] is None else format_size(node["bytes"])} for node in state["nodes"]]
    lines = [
        f"cluster {state['cluster_id']}: {controller}{voters}",
        _format_health(state),
        *state["notes"],
        "",
        *format_table(nodes, "node", "state", "address", "rack", "leaders", "replicas", "size"),
    ]
    if state["work"]:
        lines += ["", *_format_tasks(state["work"], len(state["work"]))]
    if unhealthy:
        lines += [
            "",
            *_format_truncated_table(
                unhealthy, len(unhealthy), "topic", "partition", "state", "leader", "replicas", "in_sync"
            ),
        ]
    return lines


def _format_health(state: FieldDict) -> str:
    if state["topics"] is None:
        return "topics and partitions: unknown"
    counts = Counter(row["state"] for row in state["partitions_in_trouble"])
    health = ", ".join(f"{count:,} {name}" for name, count in counts.items()) or "all in sync"
    return f"{format_count(state['topics'], 'topic')}, {format_count(state['partitions'], 'partition')}: {health}"


def _format_tasks(tasks: list[FieldDict], total: int) -> list[str]:
    rows = [
        {
            "node": task["node"],
            "task": task["kind"].replace("_", " "),
            "partition": task["topic"] and f"{task['topic']}/{task['partition']}",
            "progress": format_bar(task["done"], task["total"], _BAR_WIDTH),
            "of": format_size(task["total"]) if task["unit"] == "bytes" else f"{task['total']:,} {task['unit']}",
        }
        for task in tasks
    ]
    return _format_truncated_table(rows, total, "node", "task", "partition", "progress", "of")


def _format_truncated_table(rows: list[FieldDict], total: int, *names: str) -> list[str]:
    shown = rows[: limits.SHOWN_ROWS_MAX] if system.is_terminal(sys.stdout) else rows
    lines = format_table(shown, *names)
    if len(shown) < total:
        lines.append(f"({total - len(shown):,} more{' with --json' if len(rows) == total else ''})")
    return lines
