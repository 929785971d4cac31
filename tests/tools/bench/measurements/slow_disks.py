"""Measures three servers while the disk of one hangs, and while the disks of all are slow.

In `stalled-disk`, the disk of the controller hangs while that node leads a busy partition. The times start with the
stall, and include the 3 s of `chronik.disk.stall.timeout.ms`. A write that hangs also blocks its shard.

In `slow-syncs`, every sync of every node is delayed for 12 s. Each of 30 partitions has a producer with one request in
flight. Then one node is killed, and the disks stay slow. Except in the last column, the nodes have not yet been busy
for long enough to have a journal, so they sync each partition separately.
"""

import time
from collections.abc import Callable, Collection, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

from chronik import ChronikError
from chronik.testing import Connection, wait_for
from tests.support.disks import NO_DISK_FAULTS, SYNC, WRITE, can_delay_disks
from tests.support.servers import NODES
from tests.support.write_load import WriteLoad

from ..clients import TIMEOUT_SECONDS
from ..observed import Increase, ObservedCluster, observed_cluster
from ..run import Run
from ..tables import Sample, Samples

TOPIC = "slow"
# A cluster that never reacts is reported with this time.
GIVE_UP_SECONDS = 90.0
POLL_SECONDS = 0.02
STALLS = {"syncs hang": SYNC, "writes hang": WRITE}
RESUME_SECONDS_MAX = 5.0
# The delay of a sync in milliseconds, and whether the nodes have been busy for long enough to have a journal.
SLOW_SYNCS = ((300, False), (700, False), (2_000, False), (2_000, True))
PARTITIONS, LOAD_SECONDS, PAUSE_SECONDS = 30, 12, 0.05


def stalled_disk(run: Run) -> Samples:
    if not can_delay_disks():
        run.skip("stalled disks", NO_DISK_FAULTS)
        return
    for number in range(run.rounds):
        for column, operation in STALLS.items():
            with observed_cluster(run.folder / f"{operation}-{number}", disk_operations=[operation]) as cluster:
                yield from _stall_leader(cluster, column, operation)


def _stall_leader(cluster: ObservedCluster, column: str, operation: str) -> Samples:
    stalled = cluster.controller()
    healthy, web = [id for id in NODES if id != stalled], cluster.web(stalled)
    cluster.create_topic(TOPIC, [stalled])
    with WriteLoad(cluster.servers.addresses, TOPIC, 1, pause_seconds=PAUSE_SECONDS) as load:
        load.wait_for_writes(10, TIMEOUT_SECONDS)
        cluster.disks[stalled].stall(operation)
        conditions = {
            "Time until a write is acknowledged again": lambda: _write_to_new_leader(cluster, healthy),
            "Time until `/readyz` reports the stalled disk": lambda: "stalled disk" in web.request("/readyz")[2],
        }
        seconds = _seconds_until(conditions)
    for row in conditions:
        yield Sample(row, column, seconds[row], "s", RESUME_SECONDS_MAX)


def slow_syncs(run: Run) -> Samples:
    if not can_delay_disks():
        run.skip("slow disks", NO_DISK_FAULTS)
        return
    for number in range(run.rounds):
        for ms, has_journal in SLOW_SYNCS:
            with observed_cluster(run.folder / f"{ms}-{has_journal}-{number}", disk_operations=[SYNC]) as cluster:
                yield from _slow_down_all(run, cluster, ms * run.scale, f"syncs of {ms:,} ms", has_journal=has_journal)


def _slow_down_all(run: Run, cluster: ObservedCluster, ms: float, column: str, *, has_journal: bool) -> Samples:
    victim, *survivors = NODES
    cluster.create_topic(TOPIC, NODES * (PARTITIONS // len(NODES)))
    with WriteLoad(cluster.servers.addresses, TOPIC, PARTITIONS, pause_seconds=PAUSE_SECONDS) as load:
        load.wait_for_writes(1, TIMEOUT_SECONDS)
        if has_journal:
            column += ", with a journal"
            journals = [server.data / "node" / "journal" for server in cluster.servers.values()]
            wait_for(lambda: all(journal.exists() for journal in journals), TIMEOUT_SECONDS, "the journals")
        before = cluster.scrape()
        for disk in cluster.disks.values():
            disk.delay(SYNC, ms / 1e3)
        began, acknowledged = time.monotonic(), sum(load.acknowledged)
        run.sleep(LOAD_SECONDS)
        rate = (sum(load.acknowledged) - acknowledged) / (time.monotonic() - began)
        yield Sample("Acknowledged writes", column, rate, "/s")
        yield Sample("Elections", column, Increase(before, cluster.scrape()).elections, limit=0)
        yield Sample("Failed writes", column, load.errors.total(), limit=0)

        def have_leaders() -> bool:
            leaders = cluster.leaders(TOPIC, survivors[0])
            return bool(leaders) and set(leaders) <= set(survivors)

        cluster.servers[victim].kill()
        for row, seconds in _seconds_until({"Time from `kill -9` until all have a leader": have_leaders}).items():
            yield Sample(row, column, seconds, "s", GIVE_UP_SECONDS - 1)


def _write_to_new_leader(cluster: ObservedCluster, candidates: Collection[int]) -> bool:
    for leader in {leader for id in candidates for leader in cluster.leaders(TOPIC, id)}.intersection(candidates):
        with suppress(ChronikError), Connection(cluster.servers[leader].address) as connection:
            return connection.produce(TOPIC, [b"value"]).error_code == 0
    return False


def _seconds_until(conditions: Mapping[str, Callable[[], bool]]) -> dict[str, float]:
    """Polls each condition in a thread of its own, because a check may block. Returns when each first held."""
    began = time.monotonic()

    def poll(condition: Callable[[], bool]) -> float:
        while not condition() and time.monotonic() - began < GIVE_UP_SECONDS:
            time.sleep(POLL_SECONDS)
        return min(time.monotonic() - began, GIVE_UP_SECONDS)

    with ThreadPoolExecutor(len(conditions)) as pool:
        return dict(zip(conditions, pool.map(poll, conditions.values()), strict=True))
