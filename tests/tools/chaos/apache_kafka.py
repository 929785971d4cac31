"""Three nodes of Apache Kafka under the faults of processes, for figures to compare with.

A broker has one address for all the others, so single links cannot be cut. The history is not judged: Kafka does not
promise what the checker asks of reads at followers.
"""

from __future__ import annotations

from pathlib import Path
from signal import SIGTERM

from chronik.testing import Recording
from tests.tools.parity.reference import format_storage, java, settings_of_a_member

from .faults import Faults
from .run import HISTORY_FILE, TOPIC, create_topics, failover_times, failovers
from .servers import NODES, Servers
from .stock import Stock

FAULTS = (Faults.kill_leader, Faults.kill_some, Faults.kill_all, Faults.freeze, Faults.restart_in_turn)
HEAP = "-Xmx2G"


class KafkaServers(Servers):
    """Each node is broker and controller, with Kafka's own time-outs. Clients come through the proxies."""

    # After `kill -9` a broker reads all that it has not synced before it serves.
    start_seconds = recovery_seconds = 900.0
    status_after_sigterm = 128 + SIGTERM

    def _command(self, id: int) -> list[str]:
        return java(HEAP, "kafka.Kafka", str(self._folder / f"node{id}.properties"))

    def _write_file(self, id: int) -> None:
        real, controllers = self._real[id], {other: self._real[other].raft for other in NODES}
        addresses = {"brokers": real.pinned, "clients": real.kafka, "advertised": self.addresses[id]}
        settings = settings_of_a_member(id, self._folder / f"data{id}", controllers, **addresses)
        format_storage(self._folder / f"node{id}.properties", settings)


def run_kafka(folder: Path, seed: int, seconds: float, stock: Stock | None) -> None:
    """So many seconds of faults by chance; prints the failovers, and what is missing of the stock."""
    servers = KafkaServers(folder)
    try:
        create_topics(servers, stock)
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
        times = failover_times(failovers(folder / HISTORY_FILE, faults.leader_kills_ns))
        print(f"Apache Kafka, seed {seed}: {faults.counts.total()} faults; {times}")
        if stock:
            print("\n".join(stock.missing(servers.bootstrap_servers, seed)) or "no record of the stock is missing")
    finally:
        servers.close()
