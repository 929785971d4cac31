"""A reassignment run: moves partitions and kills servers, then compares every replica with every acknowledgement."""

import json
import random
import struct
import threading
import time
import traceback
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager, suppress
from pathlib import Path

from chronik import ChronikError
from chronik._kafka.protocol.batch import decode_records
from chronik.testing import Connection, wait_for
from tests.support.polling import poll_slowly
from tests.support.ports import free_ports
from tests.support.servers import kill_all, server_cluster

from .acknowledgements import ARTEFACTS, Kind, Stored, compare, find_inferred_successes
from .producer import ReportingProducer, timestamp
from .run import RunResult

NODES = (1, 2, 3, 4)
CONFIG = {"enabled": True, "durability": "fsync", "shards": 2, "memory_limit": "128MiB"}
TOPIC, PARTITIONS, REPLICATION_FACTOR = "moved", 200, 3
CHANGES_PER_ROUND = 30
CANCEL_PROBABILITY = 0.3
KILLED_COUNTS = (1, 1, 2, len(NODES))
# These pauses are the schedule of the faults. They let a kill hit any stage of a move.
BEFORE_CANCEL_SECONDS = (0.0, 0.2)
BEFORE_KILL_SECONDS = (0.0, 0.8)
DOWN_SECONDS = (0.0, 0.5)
BETWEEN_ROUNDS_SECONDS = (0.3, 1.2)
# Writing to one partition for several turns puts several of its batches in flight.
SEND_PAUSE_SECONDS, BUSY_PARTITIONS, QUEUED_MAX = 0.005, 8, 20_000
REQUEST_SECONDS, READ_SECONDS, RECOVERY_SECONDS = 5, 30, 120
# Of a record batch: the length, leader epoch, producer id, producer epoch and base sequence.
BATCH_HEADER = struct.Struct(">8xii27xqhi")
BATCH_LENGTH_END = 12

REPORTS_FILE = "acknowledgements.jsonl"
REPLICAS_FILE = "replicas.jsonl"
DIFFERENCES_FILE = "differences.json"
FAULTS_FILE = "faults.jsonl"
CLIENT_LOG = "client.log"
PROBLEMS_FILE = "problems.txt"


class ReassignmentRun:
    """One run on four servers without proxies. All its evidence stays in `folder`."""

    def __init__(self, folder: Path, seed: int, partitions: int = PARTITIONS) -> None:
        self._folder, self._partitions = folder, partitions
        self._random = random.Random(seed)
        self._result = RunResult(seed, folder)
        ports = {id: dict(zip(("kafka", "raft"), free_ports(2), strict=True)) for id in NODES}
        self.servers = server_cluster(folder, lambda _: CONFIG, ports=ports)

    def run(self, seconds: float) -> RunResult:
        with self._reporting_errors(), self.servers:
            with Connection(self.servers[NODES[0]].address, timeout=RECOVERY_SECONDS) as connection:
                connection.create_topic(TOPIC, self._partitions, REPLICATION_FACTOR, timeout_ms=RECOVERY_SECONDS * 1000)
            self.servers.wait_until_healthy([TOPIC])
            log = self._folder / CLIENT_LOG
            producer = ReportingProducer(self.servers.bootstrap_servers, TOPIC, self._partitions, log)
            # A step that fails does not skip the later ones, which collect the evidence.
            with self._reporting_errors(), closing(producer):
                self._produce_under_faults(producer, seconds)
            self._result.operations = producer.acknowledged
            for partition, reports in enumerate(producer.reports):
                self._append(REPORTS_FILE, ({"partition": partition, **report._asdict()} for report in reports))
            with self._reporting_errors():
                poll_slowly(self._are_moves_complete, RECOVERY_SECONDS, "all reassignments to complete")
                self.servers.wait_until_healthy([TOPIC])
            self._compare(producer)
            self._check_running()
        problems = self._result.problems
        problems += [
            f"node {id} panicked, see its log" for id, node in self.servers.items() if "panicked" in node.log()
        ]
        (self._folder / PROBLEMS_FILE).write_text("".join(f"{line}\n" for line in problems + self._result.notes))
        return self._result

    # The load and the faults.

    def _produce_under_faults(self, producer: ReportingProducer, seconds: float) -> None:
        stop = threading.Event()
        with ThreadPoolExecutor(1) as pool:
            load = pool.submit(self._produce, producer, stop)
            try:
                wait_for(lambda: producer.acknowledged > 0 or load.done(), RECOVERY_SECONDS, "the first write")
                deadline = time.monotonic() + seconds
                while time.monotonic() < deadline and not load.done():
                    self.inject_round()
            finally:
                stop.set()
        load.result()
        producer.client.flush(RECOVERY_SECONDS)

    def _produce(self, producer: ReportingProducer, stop: threading.Event) -> None:
        generator = random.Random(self._result.seed)
        busy: list[int] = []
        while not stop.wait(SEND_PAUSE_SECONDS):
            busy = [generator.randrange(self._partitions), *busy][:BUSY_PARTITIONS]
            if len(producer.client) < QUEUED_MAX:
                for partition in busy:
                    producer.send(partition)
            producer.client.poll(0)

    def inject_round(self) -> None:
        """Starts moves, cancels some of them, and kills and restarts one, two or all nodes."""
        moved = self._random.sample(range(self._partitions), min(CHANGES_PER_ROUND, self._partitions))
        self._alter("move", {partition: self._random.sample(NODES, REPLICATION_FACTOR) for partition in moved})
        self._pause(BEFORE_CANCEL_SECONDS)
        # These include moves of earlier rounds. The controller rejects the cancellation of a partition without a move.
        cancelled = [index for index in range(self._partitions) if self._random.random() < CANCEL_PROBABILITY]
        self._alter("cancellation", dict.fromkeys(cancelled))
        self._pause(BEFORE_KILL_SECONDS)
        killed = self._random.sample(NODES, self._random.choice(KILLED_COUNTS))
        self._check_running()
        self._log_fault("kill", nodes=killed)
        self._result.faults[f"kill of {len(killed)}"] += 1
        kill_all([self.servers[id] for id in killed])
        self._pause(DOWN_SECONDS)
        self._log_fault("start", nodes=killed)
        for id in killed:
            self.servers[id].spawn()
        self._pause(BETWEEN_ROUNDS_SECONDS)

    def _alter(self, kind: str, targets: dict[int, list[int] | None]) -> None:
        """Repeats AlterPartitionReassignments until a controller responds, and counts the accepted changes."""
        node = self._random.choice(NODES)
        partitions = [{"partition_index": index, "replicas": replicas} for index, replicas in targets.items()]
        request = {"topics": [{"name": TOPIC, "partitions": partitions}], "timeout_ms": REQUEST_SECONDS * 1000}
        self._log_fault(kind, node=node, targets=targets)

        def send() -> bool:
            self._check_running()
            try:
                with Connection(self.servers[node].address, timeout=2 * REQUEST_SECONDS) as connection:
                    response = connection.ask("AlterPartitionReassignments", 0, **request)
            except ChronikError as error:
                self._log_fault("no response", error=str(error))
                return False
            results = [result for topic in response["responses"] for result in topic["partitions"]]
            codes = {result["partition_index"]: result["error_code"] for result in results}
            self._log_fault("response", error_code=response["error_code"], partitions=codes)
            self._result.faults[kind] += Counter(codes.values())[0]
            return response["error_code"] == 0

        poll_slowly(send, RECOVERY_SECONDS, f"node {node} to accept a {kind}")

    def _pause(self, seconds: tuple[float, float]) -> None:
        time.sleep(self._random.uniform(*seconds))

    def _check_running(self) -> None:
        for id, node in self.servers.items():
            if not node.is_running():
                raise AssertionError(f"node {id} exited unexpectedly with status {node.process.returncode}")

    # The comparison.

    def _are_moves_complete(self) -> bool:
        self._check_running()
        with suppress(ChronikError), Connection(self.servers[NODES[0]].address) as connection:
            response = connection.ask("ListPartitionReassignments", 0, topics=None, timeout_ms=REQUEST_SECONDS * 1000)
            return response["error_code"] == 0 and not response["topics"]
        return False

    def _compare(self, producer: ReportingProducer) -> None:
        with (self._folder / CLIENT_LOG).open() as lines:
            inferred = find_inferred_successes(lines)
        by_kind: defaultdict[Kind, list[dict[str, object]]] = defaultdict(list)
        for partition, replicas in self._read_partitions():
            reports = producer.reports[partition]
            for kind, node, details in compare(reports, replicas, inferred[partition]):
                by_kind[kind].append({"partition": partition, "node": node, "details": details})
        (self._folder / DIFFERENCES_FILE).write_text(json.dumps(by_kind, indent=1))
        for kind, found in by_kind.items():
            partitions = len({difference["partition"] for difference in found})
            messages = self._result.notes if kind in ARTEFACTS else self._result.problems
            messages.append(f"{kind.value}: {len(found)} differences in {partitions} partitions, first {found[0]}")

    def _read_partitions(self) -> Iterator[tuple[int, dict[int, list[Stored]]]]:
        """Yields each partition with the records of its readable replicas, and saves those records."""
        running = [node for node in self.servers.values() if node.is_running()]
        assert running, "no node is running"
        with Connection(running[0].address, timeout=READ_SECONDS) as connection:
            partitions = connection.metadata([TOPIC]).topics[0].partitions
        assert len(partitions) == self._partitions, f"the metadata lists {len(partitions)} partitions"
        # After one timeout, the node's other replicas get little time, so that a failed node does not cost an hour.
        timeouts: dict[int, float] = dict.fromkeys(NODES, READ_SECONDS)
        for partition in partitions:
            index, replicas = partition.index, {}
            if len(partition.replicas) != REPLICATION_FACTOR:
                self._result.problems.append(f"partition {index} has the replicas {partition.replicas}")
            for id in partition.replicas:
                try:
                    replicas[id] = read_replica(self.servers[id].address, TOPIC, index, timeouts[id])
                except ChronikError as error:
                    timeouts[id] = 1.0
                    self._result.problems.append(f"cannot read partition {index} at node {id}: {error}")
                    continue
                self._append(REPLICAS_FILE, ({"partition": index, "node": id, **row._asdict()} for row in replicas[id]))
            yield index, replicas

    # The evidence.

    @contextmanager
    def _reporting_errors(self) -> Iterator[None]:
        try:
            yield
        except Exception:
            self._result.problems.append(traceback.format_exc())

    def _log_fault(self, event: str, **details: object) -> None:
        self._append(FAULTS_FILE, [{"time": timestamp(), "event": event, **details}])

    def _append(self, name: str, rows: Iterable[object]) -> None:
        with (self._folder / name).open("a") as file:
            file.writelines(f"{json.dumps(row)}\n" for row in rows)


def read_replica(address: str, topic: str, partition: int, timeout: float = READ_SECONDS) -> list[Stored]:
    """Reads a replica up to its high watermark. Errors are retried, so that they are not mistaken for missing records.

    A regular address forwards no fetch, so the records are those of that node.
    """
    records: list[Stored] = []
    errors: Counter[int] = Counter()

    def next_offset() -> int:
        return records[-1].offset + 1 if records else 0

    def fetch_to_end() -> bool:
        response = connection.fetch(topic, next_offset(), partition=partition)
        if response.error_code:
            errors[response.error_code] += 1
            return False
        records.extend(_decode(response.data, topic, partition))
        return next_offset() >= response.high_watermark

    with Connection(address, timeout=timeout) as connection:
        try:
            wait_for(fetch_to_end, timeout, "the end of the log")
        except ChronikError as error:
            raise ChronikError(f"{error}; at offset {next_offset()}, with the error codes {dict(errors)}") from error
    return records


def _decode(data: bytes, topic: str, partition: int) -> Iterator[Stored]:
    start = 0
    while start + BATCH_HEADER.size <= len(data):
        length, leader_epoch, producer_id, epoch, base_sequence = BATCH_HEADER.unpack_from(data, start)
        end = start + BATCH_LENGTH_END + length
        for sequence, record in enumerate(decode_records(data[start:end], topic, partition), base_sequence):
            value = (record.value or b"").decode(errors="backslashreplace")
            yield Stored(record.offset, value, producer_id, epoch, sequence, leader_epoch)
        start = end


def run_reassignments(folder: Path, seed: int, seconds: float) -> RunResult:
    """Performs a run with `seconds` of faults, and prints its summary, its notes and its problems."""
    started = time.monotonic()
    result = ReassignmentRun(folder, seed).run(seconds)
    elapsed = time.monotonic() - started
    faults = ", ".join(f"{count} {kind}" for kind, count in sorted(result.faults.items()))
    print(f"seed {seed}, reassignments: {result.operations} acknowledgements in {elapsed:.0f} s; faults: {faults}")
    for message in result.notes + result.problems:
        print(f"seed {seed}: {message}")
    return result
