"""One chaos run: starts servers and clients, injects seeded faults, and checks the recorded history."""

import json
import random
import time
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path

from chronik.testing import Connection, Recording
from tests.support.servers import NODES

from .clients import KafkaPythonClients
from .coordinated import SETTINGS, CoordinatedClients
from .faults import BULK_PARTITIONS, BULK_TOPIC, Faults
from .preload import PreloadedData
from .servers import ProxiedServers

TOPIC = "chaos"
HISTORY_FILE = "history.jsonl"
TIMELINE_FILE = "timeline.html"
SHARD_COUNTS = (1, 2, 3, 4)
# Retention bounds the data of a long run, and small segments keep the history's log the largest one.
BULK_CONFIG = {"segment.bytes": str(1 << 20), "retention.bytes": str(16 << 20)}


@dataclass
class RunResult:
    """The statistics of a run and the problems that it found."""

    seed: int
    folder: Path
    operations: int = 0
    faults: Counter[str] = field(default_factory=Counter)
    failovers_seconds: list[float] = field(default_factory=list)
    problems: list[str] = field(default_factory=list)
    """The checker's anomalies and all other failures, such as crashed servers and failed sends."""
    notes: list[str] = field(default_factory=list)
    """The artefacts of a client library, and the expected failures. They do not fail the run."""
    commits: dict[str, int] = field(default_factory=dict)
    """The successful rounds of each committer, and the committed transactions of each transaction writer."""


def run(
    folder: Path,
    seed: int,
    inject_faults: Callable[[Faults], None],
    *,
    pinned: bool = False,
    read_gate: bool = True,
    preload: PreloadedData | None = None,
    timeline: bool = False,
) -> RunResult:
    """Starts three servers in `folder`, calls `inject_faults` while clients run, and checks the history.

    The history and the server logs stay in the folder. A timeline is also written there if the run fails or
    `timeline` is set. With `read_gate=False`, replicas serve stale reads, which lets a test prove that a run detects
    them. With `pinned`, all checked clients use only the pinned addresses.
    """
    folder.mkdir(parents=True, exist_ok=True)
    result = RunResult(seed, folder)
    settings = SETTINGS | ({} if read_gate else {"chronik.read.consistency": "local"})
    servers = ProxiedServers(folder, settings, draw_shards(seed), pinned=pinned)
    try:
        with Connection(servers.addresses[NODES[0]]) as connection:
            connection.create_topic(BULK_TOPIC, BULK_PARTITIONS, len(NODES), BULK_CONFIG)
        create_topics(servers, preload)
        addresses = servers.pinned_addresses if pinned else servers.addresses
        history = Recording(addresses, TOPIC, pinned=servers.pinned_addresses, seed=seed)
        if pinned:
            producer_address = addresses[random.Random(seed).choice(NODES)]
            clients = KafkaPythonClients(producer_address, history, TOPIC, consumer_addresses=addresses)
        else:
            clients = KafkaPythonClients(servers.bootstrap_servers, history, TOPIC)
        coordinated = CoordinatedClients(addresses, folder, seed)
        faults = Faults(servers, history, TOPIC, seed)
        try:
            refill_seconds = preload.refill_seconds if preload else 0.0
            _run_workload(clients, coordinated, history, faults, inject_faults, result, refill_seconds)
        except Exception as error:
            history.abandon()
            result.problems.append(f"{type(error).__name__}: {error}")
        result.problems += coordinated.failures
        result.commits = coordinated.successes
        if preload:
            result.problems += preload.find_problems(servers.bootstrap_servers, seed)
        result.operations, result.faults = len(history), faults.counts
        history.save(folder / HISTORY_FILE)
        check_result = history.check(raise_on_anomaly=False)
        if not check_result:
            result.problems.append(str(check_result))
        result.failovers_seconds = measure_failovers(folder / HISTORY_FILE, faults.leader_kills_ns)
        result.problems += servers.unexpected_exits()
        result.problems += [f"node {id} panicked, see its log" for id in NODES if "panicked" in servers.nodes[id].log()]
        if timeline or result.problems:
            logs = {id: servers.nodes[id].log() for id in NODES}
            # Leave out the checker's anomalies, because the timeline page marks them itself.
            others = [problem for problem in result.problems if problem != str(check_result)]
            servers.timeline.write(folder / TIMELINE_FILE, f"chaos, seed {seed}", history, logs, others)
    finally:
        servers.close()
    return result


def draw_shards(seed: int) -> dict[int, int]:
    """Returns each node's number of shards. The numbers differ, so that peer messages also move between shards."""
    return dict(zip(NODES, random.Random(seed).sample(SHARD_COUNTS, len(NODES)), strict=True))


def create_topics(servers: ProxiedServers, preload: PreloadedData | None) -> None:
    """Creates the history's topic, waits until all its replicas are in sync, and writes the preloaded data."""
    with Connection(servers.addresses[NODES[0]]) as connection:
        connection.create_topic(TOPIC, 1, len(NODES))
    servers.nodes.wait_until_healthy([TOPIC])
    if preload:
        preload.write(servers.bootstrap_servers)


def _run_workload(
    clients: KafkaPythonClients,
    coordinated: CoordinatedClients,
    history: Recording,
    faults: Faults,
    inject_faults: Callable[[Faults], None],
    result: RunResult,
    refill_seconds: float,
) -> None:
    with history:
        with clients, coordinated:
            coordinated.wait_until_active()
            history.wait_for_reads(10)
            history.wait_for_writes(10)
            inject_faults(faults)
            faults.heal()
            faults.wipe(refill_seconds)
        result.problems += clients.failures
    if not clients.sent or not clients.consumed:
        result.problems.append(f"kafka-python sent {clients.sent} and consumed {clients.consumed} records")


def measure_failovers(history: Path, kills_ns: list[int]) -> list[float]:
    """Returns, for each leader kill, the seconds until a write that started after the kill was acknowledged.

    Only writes with `acks=all` count. The result is infinite if there was no such write.
    """
    with history.open() as lines:
        events = (json.loads(line) for line in lines if '"op":"send"' in line)
        written = sorted(
            (event["t_ret_ns"], event["t_inv_ns"])
            for event in events
            if event["status"] == "ok" and event["args"]["acks"] == -1
        )
    seconds = []
    for killed in kills_ns:
        first = next((returned for returned, invoked in written if invoked > killed), None)
        seconds.append(float("inf") if first is None else (first - killed) / 1e9)
    return seconds


def quantile(values: list[float], fraction: float) -> float:
    """Returns the quantile at `fraction` (0 to 1) without interpolation, or 0 if there are no values."""
    ordered = sorted(values)
    return ordered[min(len(ordered) - 1, int(fraction * len(ordered)))] if ordered else 0.0


def run_random_faults(
    folder: Path,
    seed: int,
    seconds: float,
    preload: PreloadedData | None = None,
    *,
    pinned: bool = False,
    timeline: bool = False,
    leader_kills: bool = False,
) -> RunResult:
    """Performs a run with `seconds` of random faults or only of `leader_kills`, and prints its summary and problems."""
    started = time.monotonic()
    only = [Faults.kill_leader] if leader_kills else []
    result = run(
        folder, seed, lambda faults: faults.run(seconds, only), pinned=pinned, preload=preload, timeline=timeline
    )
    elapsed = time.monotonic() - started
    faults = ", ".join(f"{count} {kind}" for kind, count in sorted(result.faults.items()))
    times = format_failovers(result.failovers_seconds)
    shards = ", ".join(map(str, draw_shards(seed).values()))
    print(
        f"seed {seed}, {'pinned' if pinned else 'regular'}: {result.operations} operations and "
        f"{sum(result.commits.values())} commits in {elapsed:.0f} s; shards: {shards}; faults: {faults}; {times}"
    )
    for problem in result.problems:
        print(f"seed {seed}: {problem}")
    return result


def format_failovers(seconds: list[float]) -> str:
    p50, p99, worst = (quantile(seconds, fraction) for fraction in (0.5, 0.99, 1.0))
    return f"{len(seconds)} failovers, p50 {p50:.2f} s, p99 {p99:.2f} s, max {worst:.2f} s"
