"""Runs an example with extra broker settings, and keeps its lagging follower from ever catching up.

Usage: ``python held_follower.py NAME=VALUE SCRIPT`` or ``python held_follower.py NAME=VALUE -m MODULE [ARGUMENT ...]``.
The example is unchanged. Its short delay would let the follower catch up whenever a busy machine pauses the example
between a write and the read, so this program lengthens the delay to ten minutes.
"""

import runpy
import sys
from collections.abc import Mapping
from typing import Any

import chronik

DELAY_MS = 600_000
# After a leader change, the follower could receive the write over a link that is not delayed.
STABLE_LEADERS = {
    "auto.leader.rebalance.enable": False,
    "chronik.node.timeout.ms": 60_000,
    "chronik.raft.election.timeout.ms": 30_000,
}


def patch_clusters(settings: Mapping[str, str]) -> None:
    initialize, delay = chronik.Cluster.__init__, chronik.Cluster.delay
    leader, followers = chronik.Cluster.leader, chronik.Cluster.followers

    def initialize_with_settings(cluster: chronik.Cluster, *arguments: Any, **options: Any) -> None:
        options["config"] = {**(options.get("config") or {}), **STABLE_LEADERS, **settings}
        initialize(cluster, *arguments, **options)

    # The examples delay the link between the leader and the first follower. Neither may be the controller, or the
    # producer's requests for metadata and for a producer ID could wait for that link too.
    def leader_other_than_controller(cluster: chronik.Cluster, topic: str, partition: int = 0) -> chronik.Node:
        if leader(cluster, topic, partition) == cluster.controller():
            cluster.transfer_leader(topic, partition, followers(cluster, topic, partition)[0])
        return leader(cluster, topic, partition)

    def followers_with_controller_last(cluster: chronik.Cluster, topic: str, partition: int = 0) -> list[chronik.Node]:
        leader_other_than_controller(cluster, topic, partition)
        return sorted(followers(cluster, topic, partition), key=lambda node: node == cluster.controller())

    def delay_indefinitely(cluster: chronik.Cluster, a: chronik.Node, b: chronik.Node, ms: int) -> Any:
        assert ms > 0
        # A follower that has not yet received a message from its leader could reject the example's read.
        for topic in cluster.topics():
            cluster.records(topic, node=b)
        return delay(cluster, a, b, DELAY_MS)

    chronik.Cluster.__init__ = initialize_with_settings
    chronik.Cluster.followers = followers_with_controller_last
    chronik.Cluster.leader = leader_other_than_controller
    chronik.Cluster.delay = delay_indefinitely


if __name__ == "__main__":
    name, _, value = sys.argv[1].partition("=")
    patch_clusters({name: value})
    if sys.argv[2] == "-m":
        sys.argv = sys.argv[3:]
        runpy.run_module(sys.argv[0], run_name="__main__", alter_sys=True)
    else:
        sys.argv = sys.argv[2:]
        runpy.run_path(sys.argv[0], run_name="__main__")
