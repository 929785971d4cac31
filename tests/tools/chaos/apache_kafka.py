"""Runs the process faults against three Apache Kafka nodes, to compare failover times with chronik's.

There are no network faults: a Kafka broker advertises one address to all other brokers, so a single link cannot
be cut. The history is not checked, because Kafka does not guarantee the linearizable follower reads that the
checker requires.
"""

from collections.abc import Mapping
from pathlib import Path
from signal import SIGTERM

from chronik.testing import Recording
from tests.support.apache_kafka import CLUSTER_LISTENERS, TIMEOUT_SECONDS, kafka_cluster
from tests.support.listeners import format_listeners
from tests.support.servers import Servers

from .faults import Faults
from .preload import PreloadedData
from .run import HISTORY_FILE, TOPIC, create_topics, format_failovers, measure_failovers
from .servers import ProxiedServers

FAULTS = (Faults.kill_leader, Faults.kill_node, Faults.kill_all, Faults.freeze, Faults.rolling_restart)
HEAP = "2G"


class KafkaServers(ProxiedServers):
    """Three combined broker and controller nodes with Kafka's default timeouts. Clients use the proxies."""

    recovery_seconds = TIMEOUT_SECONDS
    status_after_sigterm = 128 + SIGTERM

    def _prepare_nodes(self, folder: Path, settings: Mapping[str, str]) -> Servers:
        ports = {id: dict(zip(CLUSTER_LISTENERS, own.values(), strict=True)) for id, own in self._ports.items()}

        def node_settings(id: int) -> dict[str, str]:
            advertised = ports[id] | {"CLIENTS": self.network.kafka_port(id)}
            return {"advertised.listeners": format_listeners(advertised), **settings}

        return kafka_cluster(folder, node_settings, ports=ports, heap=HEAP)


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
