"""One soak run: applies each load at two sizes to the same servers, prints a table, and checks the targets."""

import math
import mmap
import tempfile
import threading
import time
from collections.abc import Iterable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress
from pathlib import Path

from chronik.errors import ChronikError, ClusterTimeoutError
from chronik.testing import wait_for
from tests.support.servers import NODES, SERVER
from tests.support.web import Scrape

from .application import Application
from .client import GROUP, TIMEOUT_SECONDS, TRANSACTION, Client
from .loads import EAGER_COMPACTION, LARGE_RECORD_BYTES, LARGE_RECORD_LOADS, LOADS, Load
from .servers import LIMIT_MIB, MIB, LimitedServers, disk_mib, memory_mib

GROWTH = 10
TURN_MS_MAX = 20
COST_RATIO_MAX = 1.5
# How far a node may stay above its initial use. Caches, fragmentation and active segments remain.
RESIDUE_MAX = {"heap MiB": 48, "charged MiB": 4, "disk MiB": 24, "backlog MiB": 4, "producer ids": 0}
EXPIRY_SECONDS, RETURN_SECONDS = 60, 45
# The metric of the longest turn covers about a minute, so a long load needs several scrapes.
SCRAPE_SECONDS, TURN_WINDOW_SECONDS = 20, 60
# The application's CPU time varies by about this fraction, so a load's cost is not resolved below it.
BACKGROUND_NOISE = 0.25

# These settings shorten days to seconds, and concentrate the groups in few coordinators.
SETTINGS = {
    "auto.leader.rebalance.enable": "false",
    "log.cleaner.backoff.ms": 200,
    "log.cleaner.delete.retention.ms": 1000,
    "log.retention.check.interval.ms": 200,
    "log.segment.bytes": MIB,
    "offsets.retention.check.interval.ms": 1000,
    "offsets.topic.num.partitions": 3,
    "offsets.topic.segment.bytes": MIB,
    "producer.id.expiration.check.interval.ms": 500,
    "transaction.state.log.num.partitions": 3,
    "transaction.state.log.segment.bytes": MIB,
}
# Without timings, other processes may delay a node or its disk for seconds.
BUSY_MACHINE = {
    "chronik.node.timeout.ms": 30_000,
    "chronik.fetch.follower.max.wait.ms": 60_000,
    "chronik.raft.election.timeout.ms": 5000,
    "chronik.disk.stall.timeout.ms": 600_000,
}
ROW = "{:<21}{:>8}{:>9}{:>10}{:>11}{:>7}{:>10}{:>9}{:>6}{:>8}"


def run(
    folder: Path, names: Iterable[str] = LOADS, *, size: float = 1.0, timings: bool = True, server: Path = SERVER
) -> list[str]:
    """Returns a message for each missed target. A crash of a node ends the run."""
    expiry_seconds = max(5, round(EXPIRY_SECONDS * size))
    settings = SETTINGS | ({} if timings else BUSY_MACHINE)
    settings["producer.id.expiration.ms"] = expiry_seconds * 1000
    settings["max.incremental.fetch.session.cache.slots"] = max(20, round(1000 * size))
    with ExitStack() as stack:
        servers = LimitedServers(stack, folder, server, {name: str(value) for name, value in settings.items()})
        soak = Soak(servers, expiry_seconds, timings=timings)
        try:
            soak.run(names, size, folder)
        except Exception as error:
            soak.fail(f"{type(error).__name__}: {error}")
        return [*servers.crashes(), *dict.fromkeys(soak.failures)]


def _large_record_ms(folder: Path) -> float:
    """Returns the CPU time in which this machine copies a large record into new memory, and from there into a file."""
    record, longest = bytes(LARGE_RECORD_BYTES), 0.0
    with ExitStack() as stack:
        for _ in range(10):
            file = stack.enter_context(tempfile.TemporaryFile(dir=folder, buffering=0))
            memory = stack.enter_context(mmap.mmap(-1, len(record)))
            began = time.thread_time()
            memory.write(record)
            file.write(memory)
            longest = max(longest, time.thread_time() - began)
    return 1000 * longest


class Soak:
    def __init__(self, servers: LimitedServers, expiry_seconds: int, *, timings: bool) -> None:
        self._servers, self._expiry_seconds, self._timings = servers, expiry_seconds, timings
        self._application = Application(servers.nodes)
        self._stage = "start"
        self._scrapes: list[Scrape] = []
        self._lost = self._background_cores = 0.0
        self._errors = self._stops = 0
        self._turn_ms_max: float = TURN_MS_MAX
        self.failures: list[str] = []

    def fail(self, message: str) -> None:
        self.failures.append(f"{self._stage}: {message}")

    def run(self, names: Iterable[str], size: float, folder: Path) -> None:
        with self._application.running(), ThreadPoolExecutor(1) as executor:
            self._warm_up()
            initial, done = self._usage(), threading.Event()
            scraper = executor.submit(self._scrape_until, done)
            try:
                headings = "load,count,seconds,rejected,CPU µs/op,ratio,peak MiB,turn ms,lost,errors"
                print(ROW.format(*headings.split(",")))
                for name in names:
                    self._set_turn_limit(name, folder)
                    count = math.ceil(LOADS[name][1] * size)
                    self._apply(name, count * GROWTH, self._apply(name, count, None))
                self._check_return(initial)
            finally:
                done.set()
            scraper.result()
        self._stage = "history"
        self._application.check_history(folder)
        self._finish_row()

    def _warm_up(self) -> None:
        """Creates the internal topics, and measures the CPU time that the application alone causes."""
        with Load(self._servers, self._application, "", self._expiry_seconds) as idle:
            for key_type in (GROUP, TRANSACTION):
                idle.coordinators(key_type, ["any"])
            idle.nodes.wait_until_healthy(None)
            # The application's producer id never expires, so it must be part of the initial usage.
            wait_for(lambda: self._usage()["producer ids"], TIMEOUT_SECONDS, "the application's producer")
            with idle.measured():
                self._application.wait_for_rounds(50 if self._timings else 1)
        self._background_cores = idle.cpu_seconds / idle.seconds
        scrapes = self._servers.scrape()
        self._lost = self._lost_leaderships(scrapes)
        if (limits := set(self._metric(scrapes, "chronik_memory_limit_bytes"))) != {LIMIT_MIB * MIB}:
            self.fail(f"the nodes report memory limits of {limits} bytes; expected {LIMIT_MIB} MiB")

    def _set_turn_limit(self, name: str, folder: Path) -> None:
        """One turn may store a record of each partition, so the limit for large records includes the time for that."""
        if name in LARGE_RECORD_LOADS:
            self._turn_ms_max = max(self._turn_ms_max, TURN_MS_MAX + len(NODES) * _large_record_ms(folder))
        elif self._turn_ms_max > TURN_MS_MAX:
            self._stage = "pause"
            with suppress(ClusterTimeoutError):
                wait_for(self._has_only_short_turns, TURN_WINDOW_SECONDS + RETURN_SECONDS)
            self._turn_ms_max = TURN_MS_MAX
            self._scrapes.clear()

    def _has_only_short_turns(self) -> bool:
        self._application.wait_for_rounds(10 if self._timings else 1)
        return not self._timings or self._longest_turn_ms(self._servers.scrape()) <= TURN_MS_MAX

    def _longest_turn_ms(self, scrapes: list[Scrape]) -> float:
        return 1000 * max(self._metric(scrapes, "chronik_shard_longest_turn_seconds"))

    def _apply(self, name: str, count: int, smaller_cost: float | None) -> float | None:
        """Runs a load, and returns the CPU time of all servers per operation, or None if the load failed."""
        self._stage = name
        try:
            with Load(self._servers, self._application, f"{name}-{count}", self._expiry_seconds) as load:
                LOADS[name][0](load, count)
        except (AssertionError, ChronikError, OSError) as error:
            self.fail(str(error))
            self._finish_row((count, "failed", "", "", ""))
            return None
        self._application.wait_for_rounds(1)
        background = self._background_cores * load.seconds
        cost = max(load.cpu_seconds - background, BACKGROUND_NOISE * background) / count / load.passes
        ratio = f"{cost / smaller_cost:.2f}" if smaller_cost else ""
        if self._timings and smaller_cost and cost > COST_RATIO_MAX * smaller_cost:
            self.fail(f"an operation costs {ratio} times as much at {GROWTH} N; the limit is {COST_RATIO_MAX}")
        self._finish_row((count, f"{load.seconds:.1f}", f"{load.rejected_ratio:.0%}", f"{cost * 1e6:.0f}", ratio))
        return cost

    def _finish_row(self, cells: Iterable[object] = ("",) * 5) -> None:
        """Checks the targets that always apply, for the time since the previous row."""
        latest = self._servers.scrape()
        earlier, self._scrapes = self._scrapes, []
        earlier += self._servers.final_scrapes[self._stops :]
        self._stops = len(self._servers.final_scrapes)
        turn_ms = self._longest_turn_ms(earlier + latest)
        lost = self._lost_leaderships(latest) - self._lost
        errors = self._application.errors[self._errors :]
        self._lost, self._errors = self._lost + lost, self._errors + len(errors)
        peak = self._servers.take_peak_mib()
        print(ROW.format(self._stage, *cells, f"{peak:.0f}", f"{turn_ms:.1f}", f"{lost:.0f}", len(errors)), flush=True)
        if peak > LIMIT_MIB:
            self.fail(f"a node had {peak:.0f} MiB resident; the limit is {LIMIT_MIB} MiB")
        if lost:
            self.fail(f"{lost:.0f} leaderships were lost")
        if errors:
            self.fail(f"the application saw {len(errors)} errors; the first: {errors[0]}")
        if self._timings and turn_ms > (limit := self._turn_ms_max):
            self.fail(f"a turn in the last minute took {turn_ms:.1f} ms of CPU time; the limit is {limit:.0f} ms")

    def _lost_leaderships(self, latest: list[Scrape]) -> float:
        """Returns the total since the start of the run, without the elections that a load requested."""
        lost = self._metric(self._servers.final_scrapes + latest, "chronik_raft_leaderships_lost_total")
        return sum(lost) - self._servers.requested_elections

    def _check_return(self, initial: dict[str, float]) -> None:
        self._stage = "expiry"
        # Active segments last longer than between the loads, so that they count toward the remaining disk use.
        with Client(self._servers.nodes) as client:
            for key, value in (EAGER_COMPACTION | {"log.roll.ms": "10000"}).items():
                client.configure_cluster(key, value)
        usage: dict[str, float] = {}

        def excess() -> list[str]:
            return [name for name in usage if usage[name] > initial[name] + RESIDUE_MAX[name]]

        def has_returned() -> bool:
            self._application.wait_for_rounds(10)
            usage.update(self._usage())
            return not excess()

        began = time.monotonic()
        with suppress(ClusterTimeoutError):
            wait_for(has_returned, self._expiry_seconds + RETURN_SECONDS)
        self._application.wait_for_rounds(1)
        self._finish_row(("", f"{time.monotonic() - began:.1f}", "", "", ""))
        for name, value in usage.items():
            print(f"  {name}: {initial[name]:.0f} before the loads, {value:.0f} after expiry")
        for name in excess():
            self.fail(f"{name} stayed at {usage[name]:.0f}; expected at most {initial[name] + RESIDUE_MAX[name]:.0f}")

    def _usage(self) -> dict[str, float]:
        """Returns the highest use of each resource at any node."""
        nodes, scrapes = self._servers.nodes.values(), self._servers.scrape()

        def highest(name: str, **labels: str) -> float:
            return max(sum(self._metric([scrape], name, **labels)) for scrape in scrapes)

        # `caches` and `schemas` may keep what was recently used.
        uses = ("requests", "responses", "peer_queues", "fetch_sessions", "producers", "coordinators", "compaction")
        return {
            "heap MiB": max(memory_mib(node, "RssAnon") for node in nodes),
            "charged MiB": sum(highest("chronik_memory_used_bytes", use=use) for use in uses) / MIB,
            "disk MiB": max(map(disk_mib, nodes)),
            "backlog MiB": highest("chronik_compaction_backlog_bytes") / MIB,
            "producer ids": highest("chronik_producer_ids"),
        }

    def _scrape_until(self, done: threading.Event) -> None:
        while not done.wait(SCRAPE_SECONDS):
            scrapes = self._servers.scrape()
            self._scrapes.extend(scrapes)

    def _metric(self, scrapes: list[Scrape], name: str, **labels: str) -> list[float]:
        values = [scrape.values(name, **labels) for scrape in scrapes]
        if not all(values):
            self.failures.append(f"the metric {name} is missing")
        return [value for found in values for value in found] or [math.nan]
