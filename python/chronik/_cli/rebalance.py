"""``chronik cluster rebalance``: plans and runs the reassignments that spread replicas and leaders evenly."""

from __future__ import annotations

import contextlib
import sys
import time
from argparse import Namespace
from collections import Counter
from collections.abc import Iterable, Iterator
from functools import partial

from .. import _chronik
from .._common import clock
from .._kafka.client.brokers import Brokers
from .._kafka.client.offsets import TopicPartition
from .._kafka.exceptions import raise_for_error
from .._kafka.protocol.messages import FieldDict
from ..errors import AddressError, ChronikError, ClusterTimeoutError
from . import limits
from .background_tasks import NodeStorage, read_storage
from .failures import UsageError
from .stuck_partitions import StuckPartitions
from .terminal import (
    Progress,
    can_redraw,
    confirm,
    format_count,
    format_size,
    format_table,
    print_lines,
    print_notice,
    print_result,
)

_Partitions = dict[TopicPartition, FieldDict]
_Targets = dict[TopicPartition, list[int]]


def rebalance(brokers: Brokers, options: Namespace) -> None:
    """Prints the plan. Unless ``--dry-run`` is given, runs it and waits until the replicas and leaders have moved.

    The partitions that cannot move do not hold up the others. They are reported at the end, as an error.
    """
    stuck = StuckPartitions(brokers)
    if running := _list_reassignments(brokers, stuck):
        in_progress = f"{format_count(len(running), 'reassignment')} in progress"
        if options.dry_run:
            raise ChronikError(f"cannot plan with {in_progress}; follow the progress with `chronik cluster describe`")
        print_notice(f"waiting for {in_progress}")
        _await_reassignments(brokers, stuck)
    partitions = stuck.read_others()
    targets = _plan(brokers, partitions, set(options.exclude), stuck.nodes())
    storages = {node: read_storage(brokers, node) for node in brokers.nodes}
    plan = _describe_plan(brokers, partitions, targets, storages)
    _check_free_space(plan["moves"], storages)
    if not options.json:
        print_lines(*_format_plan(plan))
        sys.stdout.flush()
    if options.dry_run:
        print_result(options.json, plan | {"dry_run": True, "stuck": stuck.to_json()}, [])
        if stuck:
            print_notice(f"the plan leaves out {stuck}")
        print_notice("nothing was changed (--dry-run)")
        return
    if targets and not (options.yes or confirm(f"Reassign {format_count(len(targets), 'partition')}?")):
        raise ChronikError("cancelled; nothing was changed")
    for batch in _batches_by_topic(targets):
        brokers.retry(partial(_start_reassignments, brokers, batch, targets))
    _await_reassignments(brokers, stuck)
    brokers.retry(partial(_check_targets_reached, stuck, targets))
    _elect_preferred_leaders(brokers, stuck)
    result = plan | {"dry_run": False, "stuck": stuck.to_json()}
    print_result(options.json, result, [] if stuck else ["the cluster is balanced"])
    if stuck:
        sys.stdout.flush()
        raise ChronikError(f"the cluster is balanced except for {stuck}. Then run the command again")


def _name(key: TopicPartition) -> str:
    return f"{key[0]}/{key[1]}"


def _plan(brokers: Brokers, partitions: _Partitions, excluded: set[int], other_nodes: set[int]) -> _Targets:
    replicas = {key: partition["replica_nodes"] for key, partition in partitions.items()}
    known = set(brokers.nodes).union(*replicas.values())
    if unknown := excluded - known - other_nodes:
        nodes = ", ".join(map(str, sorted(known | other_nodes)))
        raise UsageError(f"--exclude: unknown node {min(unknown)}; the nodes are {nodes}")
    for node in sorted(known - brokers.nodes.keys()):
        print_notice(f"node {node} is down, so its replicas have to move to other nodes")
    racks = {node: broker["rack"] for node, broker in brokers.nodes.items() if node not in excluded}
    try:
        return _chronik.plan_rebalance(racks, replicas)
    except ValueError as error:
        raise ChronikError(f"cannot rebalance: {error}") from None


def _describe_plan(
    brokers: Brokers, partitions: _Partitions, targets: _Targets, storages: dict[int, NodeStorage]
) -> FieldDict:
    before = {key: partition["replica_nodes"] for key, partition in partitions.items()}
    after = before | targets
    counts = {
        "replicas": Counter(node for nodes in before.values() for node in nodes),
        "new_replicas": Counter(node for nodes in after.values() for node in nodes),
        "leaders": Counter(partition["leader_id"] for partition in partitions.values()),
        "new_leaders": Counter(nodes[0] for nodes in after.values()),
    }
    moves = [
        {
            "topic": key[0],
            "partition": key[1],
            "replicas": before[key],
            "new_replicas": target,
            "copy_to": [node for node in target if node not in before[key]],
            "bytes": storages[partitions[key]["leader_id"]].sizes.get(key, 0),
        }
        for key, target in targets.items()
    ]
    return {
        "moves": moves,
        "nodes": [
            {"node": node, "rack": brokers.nodes.get(node, {}).get("rack")}
            | {name: count[node] for name, count in counts.items()}
            for node in sorted({*brokers.nodes, *counts["replicas"]})
        ],
        "leader_changes": sum(partition["leader_id"] != after[key][0] for key, partition in partitions.items()),
    }


def _check_free_space(moves: list[FieldDict], storages: dict[int, NodeStorage]) -> None:
    for node, storage in storages.items():
        incoming = [move["bytes"] for move in moves if node in move["copy_to"]]
        needed = sum(incoming) + limits.REBALANCE_FREE_BYTES_MIN
        if incoming and storage.free_bytes is not None and storage.free_bytes < needed:
            raise ChronikError(
                f"cannot rebalance: node {node} needs {format_size(needed)} of free disk space, but has "
                f"{format_size(storage.free_bytes)}; free some space, or use --exclude {node}"
            )


def _format_plan(plan: FieldDict) -> list[str]:
    moves = [move | {"size": format_size(move["bytes"])} for move in plan["moves"]]
    copies = [move["bytes"] for move in moves for _ in move["copy_to"]]
    table = format_table(moves, "topic", "partition", "replicas", "new_replicas", "copy_to", "size")
    return [
        *([*table, ""] if moves else []),
        *format_table(plan["nodes"], "node", "rack", "replicas", "new_replicas", "leaders", "new_leaders"),
        "",
        f"{format_count(len(copies), 'replica')} to move ({format_size(sum(copies))}), "
        f"{format_count(plan['leader_changes'], 'leader')} to change",
    ]


def _batches_by_topic(partitions: Iterable[TopicPartition]) -> Iterator[dict[str, list[int]]]:
    keys = list(partitions)
    for start in range(0, len(keys), limits.REBALANCE_BATCH_PARTITIONS):
        batch: dict[str, list[int]] = {}
        for topic, index in keys[start : start + limits.REBALANCE_BATCH_PARTITIONS]:
            batch.setdefault(topic, []).append(index)
        yield batch


def _start_reassignments(brokers: Brokers, batch: dict[str, list[int]], targets: _Targets) -> None:
    topics = [
        {
            "name": name,
            "partitions": [{"partition_index": index, "replicas": targets[name, index]} for index in indexes],
        }
        for name, indexes in batch.items()
    ]
    response = brokers.request_controller("AlterPartitionReassignments", topics=topics)
    raise_for_error(response["error_code"], "reassigning partitions", response["error_message"])
    for topic in response["responses"]:
        for result in topic["partitions"]:
            # A topic may have been deleted since the plan was made.
            if _chronik.error_name(result["error_code"]) != "UNKNOWN_TOPIC_OR_PARTITION":
                action = f"reassigning {_name((topic['name'], result['partition_index']))}"
                raise_for_error(result["error_code"], action, result["error_message"])


def _list_reassignments(brokers: Brokers, stuck: StuckPartitions) -> _Partitions:
    """Returns the reassignments in progress, without those that cannot finish."""

    def attempt() -> _Partitions:
        response = brokers.request_controller("ListPartitionReassignments")
        raise_for_error(response["error_code"], "listing reassignments", response["error_message"])
        return {
            (topic["name"], partition["partition_index"]): partition
            for topic in response["topics"]
            for partition in topic["partitions"]
        }

    running = brokers.retry(attempt)
    if not running:
        return running
    movable = stuck.read_others(running)
    return {key: partition for key, partition in running.items() if key in movable}


def _bytes_left(brokers: Brokers, running: _Partitions) -> int:
    """Estimates how much the new replicas still have to copy, from the sizes of all replicas."""
    sizes: Counter[tuple[int, TopicPartition]] = Counter()
    for node in brokers.nodes:
        with contextlib.suppress(AddressError, ClusterTimeoutError):
            sizes.update({(node, key): size for key, size in read_storage(brokers, node).sizes.items()})
    return sum(
        max(sizes[other, key] for other in partition["replicas"]) - sizes[node, key]
        for key, partition in running.items()
        for node in partition["adding_replicas"]
    )


def _await_reassignments(brokers: Brokers, stuck: StuckPartitions) -> None:
    """Waits without a deadline, because a large or throttled partition can take hours."""
    total = _bytes_left(brokers, _list_reassignments(brokers, stuck))
    next_notice_at = clock.monotonic() + limits.REBALANCE_NOTICE_SECONDS
    with Progress("copying", "byte", total) as progress:
        while running := _list_reassignments(brokers, stuck):
            if can_redraw(sys.stderr):
                progress.show(max(0, total - _bytes_left(brokers, running)))
            elif clock.monotonic() >= next_notice_at:
                next_notice_at = clock.monotonic() + limits.REBALANCE_NOTICE_SECONDS
                left = format_size(_bytes_left(brokers, running))
                print_notice(f"moving {format_count(len(running), 'partition')}, {left} left")
            time.sleep(limits.REBALANCE_POLL_SECONDS)


def _check_targets_reached(stuck: StuckPartitions, targets: _Targets) -> None:
    for key, partition in stuck.read_others().items():
        if key in targets and partition["replica_nodes"] != targets[key]:
            raise ClusterTimeoutError(f"the move of {_name(key)} was cancelled or replaced; run the command again")


def _elect_preferred_leaders(brokers: Brokers, stuck: StuckPartitions) -> None:
    """Repeats the elections until all have succeeded, because a replica that is catching up cannot lead yet."""
    backoff, fewest = brokers.backoff(), sys.maxsize
    while True:
        partitions = stuck.read_others()
        left = {key: row for key, row in partitions.items() if row["leader_id"] != row["replica_nodes"][0]}
        if not left:
            return
        if len(left) < fewest:
            backoff, fewest = brokers.backoff(), len(left)
        else:
            key = min(left)
            backoff.wait(ClusterTimeoutError(f"node {left[key]['replica_nodes'][0]} cannot lead {_name(key)} yet"))
        for batch in _batches_by_topic(key for key, row in left.items() if row["replica_nodes"][0] in row["isr_nodes"]):
            brokers.retry(partial(_request_elections, brokers, batch))


def _request_elections(brokers: Brokers, batch: dict[str, list[int]]) -> None:
    topics = [{"topic": name, "partitions": indexes} for name, indexes in batch.items()]
    response = brokers.request_controller("ElectLeaders", topic_partitions=topics)
    raise_for_error(response["error_code"], "electing the preferred leaders")
