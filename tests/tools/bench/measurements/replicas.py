"""Measures how a cluster of three processes handles the loss of a node, its return, and an overload."""

from __future__ import annotations

import time
from contextlib import suppress

from confluent_kafka import KafkaError

from chronik import ChronikError
from chronik.testing import Connection, MetadataResult, wait_for
from tests.support.servers import Server, Servers

from ..brokers import Column, create_topic, on_three_nodes
from ..clients import TIMEOUT_SECONDS, fill, new_producer, write
from ..machine import wait_for_idle_disk
from ..run import Run

TOPIC = "replicated"
BACKLOG_GIGABYTES = 3
REQUESTS, REQUEST_BYTES, IN_FLIGHT = 4_000, 256_000, 256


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
        yield "Failover after `kill -9` of the leader", time.monotonic() - began, "s"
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
        yield f"Catch-up of a node that is {gigabytes:g} GB behind", time.monotonic() - began, "s"
    servers.wait_until_healthy([TOPIC])
    wait_for_idle_disk(run)
    yield from _overload(run, servers)


def _overload(run: Run, servers: Servers) -> Column:
    """Counts failed requests and leader changes while large writes to two partitions overload the disk."""

    def epochs() -> int:
        return sum(partition.leader_epoch for partition in _metadata(servers[1], "overloaded").topics[0].partitions)

    create_topic(servers, "overloaded", 2)
    outcomes: list[KafkaError | None] = []
    limits = {"batch.size": 1, "max.in.flight": IN_FLIGHT, "queue.buffering.max.messages": IN_FLIGHT, "retries": 0}
    producer = new_producer(servers[1].address, {**limits, "on_delivery": lambda error, _: outcomes.append(error)})
    for _ in range(run.rounds):
        outcomes.clear()
        before = epochs()
        write(producer, "overloaded", b"x" * REQUEST_BYTES, run.scaled(REQUESTS), 2)
        rejected = sum(error is not None for error in outcomes)
        yield f"Rejected requests out of {len(outcomes):,} in an overload", rejected, ""
        yield "Leader changes in that overload", epochs() - before, ""


def _in_sync(server: Server) -> set[int]:
    return set(_metadata(server, TOPIC).topics[0].partitions[0].in_sync)


def _metadata(server: Server, topic: str) -> MetadataResult:
    with Connection(server.address, timeout=TIMEOUT_SECONDS) as connection:
        return connection.metadata([topic])
