"""Measures what idle nodes cost as a cluster grows."""

import time
from functools import partial
from pathlib import Path

from tests.support.listeners import HOST
from tests.support.ports import free_ports
from tests.support.servers import NODES, Servers, server_cluster
from tests.support.web import WebClient

from ..observed import cpu_usage
from ..run import Run
from ..tables import Sample, Samples

CLUSTER_SIZES = (3, 9, 30)
SETTLE_SECONDS, IDLE_SECONDS = 3, 8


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
