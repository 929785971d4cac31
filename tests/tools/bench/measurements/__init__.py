"""The measurements, by the name of the table that each fills."""

from collections.abc import Callable
from typing import NamedTuple

from ..comparison import Load
from ..run import Run
from ..tables import Samples
from . import (
    cloud_disk,
    compaction,
    distance,
    explore,
    fetches,
    growth,
    hot_partition,
    idle_consumer,
    observability,
    offered_load,
    plugin,
    producers,
    python_api,
    replicas,
    schemas,
    slow_disks,
    slow_links,
    startup,
    storage,
    tls,
    workloads,
    write_costs,
)

DEFAULT_ROUNDS = 5


class Measurement(NamedTuple):
    measure: Callable[[Run], Samples]
    rounds: int = DEFAULT_ROUNDS


class Compared(NamedTuple):
    """A table whose loads run on the clusters of a `Comparison`."""

    loads: tuple[Load, ...]
    rounds: int = 3
    ends_clusters: bool = False
    """Whether the loads leave so many partitions that the next table needs new clusters."""


TABLES: dict[str, Measurement | Compared] = {
    "startup": Measurement(startup.measure),
    "python": Measurement(python_api.measure),
    "pytest": Measurement(plugin.measure, rounds=3),
    "explore": Measurement(explore.measure, rounds=1),
    "producers": Compared(producers.LOADS),
    "offered-load": Compared((offered_load.latency_by_rate,)),
    "workloads": Compared(workloads.LOADS, ends_clusters=True),
    "cloud-disk": Measurement(cloud_disk.measure, rounds=3),
    "write-costs": Measurement(write_costs.measure, rounds=3),
    "builds": Measurement(producers.compare_builds),
    "tls": Measurement(tls.measure),
    "failover": Measurement(replicas.failover, rounds=3),
    "catch-up": Measurement(replicas.catch_up, rounds=1),
    "stalled-disk": Measurement(slow_disks.stalled_disk, rounds=3),
    "slow-syncs": Measurement(slow_disks.slow_syncs, rounds=1),
    "full-links": Measurement(slow_links.full_links, rounds=3),
    "cut-link": Measurement(slow_links.cut_link, rounds=1),
    "idle-nodes": Measurement(growth.idle_nodes, rounds=1),
    "restart": Measurement(storage.restart, rounds=3),
    "partitions": Measurement(storage.partitions, rounds=3),
    "cold-reads": Measurement(storage.cold_reads),
    "deletion": Measurement(storage.deletion, rounds=1),
    "compaction": Measurement(compaction.measure, rounds=3),
    "idle-consumer": Measurement(idle_consumer.measure, rounds=3),
    "hot-partition": Measurement(hot_partition.measure, rounds=3),
    "read-latency": Measurement(fetches.latency),
    "distance": Measurement(distance.measure, rounds=1),
    "backlog": Measurement(distance.backlog, rounds=3),
    "schema-load": Measurement(schemas.measure, rounds=3),
    "observability": Measurement(observability.measure),
}
