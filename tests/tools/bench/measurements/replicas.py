"""Measures how a cluster of three processes handles the loss of a node and its return."""

import time
from contextlib import suppress

from chronik import ChronikError
from chronik.testing import Connection, MetadataResult, wait_for
from tests.support.servers import Server, Servers

from ..brokers import Column, create_topic, on_three_nodes
from ..clients import TIMEOUT_SECONDS, fill
from ..run import Run

TOPIC = "replicated"
BACKLOG_GIGABYTES = 3


@on_three_nodes
def failover(run: Run, servers: Servers) -> Column:
    def try_write() -> bool:
        if leader := servers.get(servers.leader(TOPIC)):
            with suppress(ChronikError), Connection(leader.address) as connection:
                return connection.produce(TOPIC, [b"value"]).error_code == 0
        return False

    create_topic(servers, TOPIC)
    for _ in range(run.rounds):
        wait_for(try_write, TIMEOUT_SECONDS, "a write")
        victim = servers[servers.leader(TOPIC)]
        began = time.monotonic()
        victim.kill()
        wait_for(try_write, TIMEOUT_SECONDS, "a write to the new leader")
        yield "Failover time after `kill -9` of the leader", time.monotonic() - began, "s"
        victim.start()
        servers.wait_until_healthy([TOPIC])


@on_three_nodes
def catch_up(run: Run, servers: Servers) -> Column:
    """Measures the time from the start of a node that has missed many writes until it has rejoined the ISR."""
    create_topic(servers, TOPIC)
    gigabytes, leader = BACKLOG_GIGABYTES * run.scale, servers[servers.leader(TOPIC)]
    follower = next(id for id, server in servers.items() if server is not leader)
    for _ in range(run.rounds):
        servers[follower].kill()
        wait_for(lambda: follower not in _in_sync(leader), TIMEOUT_SECONDS, "the ISR to shrink")
        fill(leader.address, TOPIC, gigabytes)
        began = time.monotonic()
        servers[follower].spawn()
        wait_for(lambda: follower in _in_sync(leader), TIMEOUT_SECONDS, "the ISR to grow")
        yield f"Catch-up time of a node that is {gigabytes:g} GB behind", time.monotonic() - began, "s"


def _in_sync(server: Server) -> set[int]:
    return set(_metadata(server, TOPIC).topics[0].partitions[0].in_sync)


def _metadata(server: Server, topic: str) -> MetadataResult:
    with Connection(server.address, timeout=TIMEOUT_SECONDS) as connection:
        return connection.metadata([topic])
