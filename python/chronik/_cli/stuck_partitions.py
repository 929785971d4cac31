"""Finds the partitions that ``chronik cluster rebalance`` cannot move, so that it can continue without them."""

from __future__ import annotations

import time
from collections.abc import Mapping

from .._kafka.client.brokers import Brokers
from .._kafka.client.offsets import TopicPartition
from .._kafka.protocol.messages import FieldDict
from . import limits
from .terminal import format_count

_NO_LEADER_REMEDY = (
    "Start a majority of the replicas of a partition without a leader. If their data is lost, run "
    "`chronik cluster elect --unclean`, with --allow-empty if no replica is left, or delete the topic"
)
_DOWN_REMEDY = "Start or remove the node that a move waits for"


class StuckPartitions:
    """The partitions that have no leader, or whose reassignment waits for a node that is down.

    A partition stays stuck until the command ends, because the plan does not include it.
    """

    def __init__(self, brokers: Brokers) -> None:
        self._brokers = brokers
        self._reasons: dict[TopicPartition, str] = {}
        self._remedies: set[str] = set()
        self._nodes: set[int] = set()

    def __len__(self) -> int:
        return len(self._reasons)

    def __str__(self) -> str:
        """Names the first partitions with their reasons, and the remedies."""
        named = sorted(self._reasons.items())[: limits.REBALANCE_PARTITIONS_NAMED_MAX]
        clauses = [f"{topic}/{index} {reason}" for (topic, index), reason in named]
        if len(self) > len(named):
            clauses.append(f"and {len(self) - len(named)} more, which --json lists")
        return ". ".join([f"{format_count(len(self), 'partition')}: {'; '.join(clauses)}", *sorted(self._remedies)])

    def to_json(self) -> list[FieldDict]:
        return [{"topic": key[0], "partition": key[1], "reason": text} for key, text in sorted(self._reasons.items())]

    def nodes(self) -> set[int]:
        """Returns the nodes that have a replica of a stuck partition."""
        return self._nodes

    def read_others(
        self, reassignments: Mapping[TopicPartition, FieldDict] | None = None
    ) -> dict[TopicPartition, FieldDict]:
        """Returns the metadata of the partitions that are not stuck. All of them have a leader.

        An election or a restart may be in progress, so a partition gets the timeout of the command to recover. That
        does not apply if a majority of its replicas is down.
        """
        backoff = self._brokers.backoff()
        while True:
            partitions = {
                (topic["name"], partition["partition_index"]): partition
                for topic in self._brokers.retry(self._brokers.metadata)["topics"]
                for partition in topic["partitions"]
            }
            is_expired, is_waiting = backoff.is_expired(), False
            for key, partition in partitions.items():
                adding = (reassignments or {}).get(key, {}).get("adding_replicas", [])
                removing = (reassignments or {}).get(key, {}).get("removing_replicas", [])
                if key in self._reasons or not (problem := self._find_problem(partition, {*adding} - {*removing})):
                    continue
                voters = {*partition["replica_nodes"]} - {*adding}
                if is_expired or 2 * len(voters & self._brokers.nodes.keys()) <= len(voters):
                    self._reasons[key], remedy = problem
                    self._remedies.add(remedy)
                    self._nodes.update(partition["replica_nodes"])
                else:
                    is_waiting = True
            if not is_waiting:
                return {key: partition for key, partition in partitions.items() if key not in self._reasons}
            time.sleep(limits.REBALANCE_POLL_SECONDS)

    def _find_problem(self, partition: FieldDict, receivers: set[int]) -> tuple[str, str] | None:
        """Returns why a partition cannot move now, and the remedy."""
        if partition["leader_id"] not in self._brokers.nodes:
            return f"has no leader (replicas {','.join(map(str, partition['replica_nodes']))})", _NO_LEADER_REMEDY
        if down := receivers - self._brokers.nodes.keys():
            return f"is moving to node {min(down)}, which is down", _DOWN_REMEDY
        return None
