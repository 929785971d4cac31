"""A pytest module to copy: random faults, with a consistency check of every response.

Run it with ``pytest examples/test_chaos.py``; the fixtures come with the package. The check covers the clients that
``cluster.history`` starts. ``history.wrap(client)`` adds your own kafka-python clients.
"""

import random

from chronik import Node


def test_the_guarantees_hold_whatever_happens_to_the_leader(chronik_cluster, chronik_topic):
    faults = [Node.crash, Node.freeze, Node.kill, chronik_cluster.isolate]
    chance = random.Random(1)
    with chronik_cluster.history(chronik_topic) as history:
        for _ in range(10):
            with chance.choice(faults)(chronik_cluster.leader(chronik_topic)):
                history.wait_for_writes(20)
        chronik_cluster.power_cut()
        history.wait_for_writes(20)
    history.check()
