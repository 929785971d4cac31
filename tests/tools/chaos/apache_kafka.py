"""Runs the process faults against three Apache Kafka nodes, to compare failover times with chronik's.

There are no network faults: a Kafka broker advertises one address to all other brokers, so a single link cannot
be cut. The history is not checked, because Kafka does not guarantee the linearizable follower reads that the
checker requires.
"""

from __future__ import annotations

from pathlib import Path
from signal import SIGTERM

from chronik.testing import Recording
from tests.tools.parity.reference import cluster_node_settings, format_storage, java

from .faults import Faults
from .preload import PreloadedData
from .run import HISTORY_FILE, TOPIC, create_topics, format_failovers, measure_failovers
from .servers import NODES, Servers

FAULTS = (Faults.kill_leader, Faults.kill_node, Faults.kill_all, Faults.freeze, Faults.rolling_restart)
HEAP = "-Xmx2G"


class KafkaServers(Servers):
    """Three combined broker and controller nodes with Kafka's default timeouts. Clients use the proxies."""

    # After `kill -9`, a broker reads all of its unsynced data before it serves requests.
    start_seconds = recovery_seconds = 900.0
    status_after_sigterm = 128 + SIGTERM

    def _command(self, id: int) -> list[str]:
        return java(HEAP, "kafka.Kafka", str(self._folder / f"node{id}.properties"))

    def _write_config(self, id: int) -> None:
        listen, controllers = self._listen_addresses[id], {other: self._listen_addresses[other].raft for other in NODES}
        addresses = {"brokers": listen.pinned, "clients": listen.kafka, "advertised": self.addresses[id]}
        settings = cluster_node_settings(id, self._folder / f"data{id}", controllers, **addresses)
        format_storage(self._folder / f"node{id}.properties", settings)


def run_kafka(folder: Path, seed: int, seconds: float, preload: PreloadedData | None) -> None:
    """Injects random faults for `seconds`, then prints the failover times and any missing preloaded records."""
    servers = KafkaServers(folder)
    try:
        create_topics(servers, preload)
        history = Recording(servers.addresses, TOPIC, seed=seed)
        faults = Faults(servers, history, TOPIC, seed)
        history.start()
        try:
            history.wait_for_writes(10)
            faults.run(seconds, FAULTS)
            faults.heal()
        finally:
            history.abandon()
        history.save(folder / HISTORY_FILE)
        times = format_failovers(measure_failovers(folder / HISTORY_FILE, faults.leader_kills_ns))
        print(f"Apache Kafka, seed {seed}: {faults.counts.total()} faults; {times}")
        if preload:
            print("\n".join(preload.find_problems(servers.bootstrap_servers, seed)) or "no preloaded record is missing")
    finally:
        servers.close()
