"""Three nodes of Apache Kafka under the faults of processes, for figures to compare with.

A broker has one address for all the others, so single links cannot be cut. The history is not judged: Kafka does not
promise what the checker asks of reads at followers.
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
    """Each node is broker and controller, with Kafka's own time-outs. Clients come through the proxies."""

    # After `kill -9` a broker reads all that it has not synced before it serves.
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
    """So many seconds of faults by chance; prints the failovers, and what is missing of the stock."""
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
