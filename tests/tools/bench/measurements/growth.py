"""Measures what limits a larger cluster: how evenly a node uses its shards, and what idle nodes cost."""

from __future__ import annotations

import time
from collections import Counter
from functools import partial
from pathlib import Path

from tests.support.listeners import HOST
from tests.support.ports import free_ports
from tests.support.servers import NODES, Servers, server_cluster
from tests.support.web import WebClient
from tests.support.write_load import WriteLoad

from ..brokers import create_topic
from ..clients import TIMEOUT_SECONDS
from ..machine import thread_cpu_seconds
from ..observed import cpu_usage
from ..run import Run
from ..tables import CHRONIK, Sample, Samples

SHARDS, PARTITIONS, VALUE_BYTES, IN_FLIGHT = 4, 48, 1_000, 4
LOAD_SECONDS = 8
BUSIEST_PERCENT_MAX = 33

CLUSTER_SIZES = (3, 9, 30)
SETTLE_SECONDS, IDLE_SECONDS = 3, 8


def shard_balance(run: Run) -> Samples:
    for number in range(run.rounds):
        with server_cluster(run.folder / str(number), lambda _: {"shards": SHARDS}) as servers:
            create_topic(servers, "busy", PARTITIONS)
            with WriteLoad(servers.addresses, "busy", PARTITIONS, value_bytes=VALUE_BYTES, in_flight=IN_FLIGHT) as load:
                load.wait_for_writes(2 * IN_FLIGHT, TIMEOUT_SECONDS)
                before = {id: thread_cpu_seconds(server.process.pid) for id, server in servers.items()}
                run.sleep(LOAD_SECONDS)
                load.wait_for_writes(2 * IN_FLIGHT, TIMEOUT_SECONDS)
                used = {id: thread_cpu_seconds(server.process.pid) - before[id] for id, server in servers.items()}
        of_node, of_shards = zip(*(_busiest_shard_percent(id, used[id]) for id in NODES), strict=True)
        yield Sample("Busiest shard's share of its node's CPU time", CHRONIK, max(of_node), "%", BUSIEST_PERCENT_MAX)
        yield Sample("Its share of the CPU time of the four shards", CHRONIK, max(of_shards), "%", BUSIEST_PERCENT_MAX)


def _busiest_shard_percent(node: int, threads: Counter[str]) -> tuple[float, float]:
    """Returns the busiest shard's share of the CPU time of all threads, and of that of the shards."""
    shards = [threads[f"chronik-node{node}-{index}"] for index in range(SHARDS)]
    return 100 * max(shards) / threads.total(), 100 * max(shards) / sum(shards)


def idle_nodes(run: Run) -> Samples:
    for size in sorted({max(len(NODES), run.scaled(size)) for size in CLUSTER_SIZES}):
        with _cluster_of(size, run.folder / str(size)) as servers:
            run.sleep(SETTLE_SECONDS)
            for _ in range(run.rounds):
                began, before = time.monotonic(), _sent_bytes(servers)
                cpu = cpu_usage(servers, partial(run.sleep, IDLE_SECONDS))
                # Both scrapes visit the nodes in the same order, so each counter covers the time between their starts.
                seconds, sent = time.monotonic() - began, _sent_bytes(servers) - before
                yield Sample("CPU use of all nodes", f"{size} nodes", 100 * cpu.total / cpu.seconds, "% of a core")
                yield Sample("Traffic between all nodes", f"{size} nodes", sent / seconds / 1e3, "kB/s")


def _cluster_of(size: int, folder: Path) -> Servers:
    ports = {id: dict(zip(("kafka", "raft", "metrics"), free_ports(3), strict=True)) for id in range(1, size + 1)}
    return server_cluster(folder, lambda node: {"metrics_port": ports[node]["metrics"]}, ports=ports)


def _sent_bytes(servers: Servers) -> float:
    clients = (WebClient(f"http://{HOST}:{server.ports['metrics']}") for server in servers.values())
    return sum(client.scrape().sum("chronik_peer_sent_bytes_total") for client in clients)
