"""The clients of a run that use coordinators: for each node, a raw committer and a confluent-kafka transaction writer.

Their requests are not part of the history. Each client checks its own results and writes its own log.
"""

import random
import threading
import time
import traceback
from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from contextlib import closing, suppress
from logging import Logger
from pathlib import Path

from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition

from chronik.errors import AddressError, ClusterTimeoutError
from chronik.testing import Connection, wait_for

from .producer import file_logger

# Three partitions give each node a coordinator. The default of 50 would only add elections to every failover.
SETTINGS = {"offsets.topic.num.partitions": "3", "transaction.state.log.num.partitions": "3"}
PARTITIONS = 3
PAUSE_SECONDS = 0.05
# Shorter than many faults, so that the committer abandons requests, which must not take effect after later ones.
COMMIT_SECONDS = 1.5
COMMITS_IN_FLIGHT = 3
ABORT_PROBABILITY = 0.5
TIMEOUT_SECONDS = 120


class Committer:
    """Commits increasing offsets. The stored offset must never be below one that was acknowledged or read."""

    def __init__(self, address: str, topic: str, log: Logger, seed: int) -> None:
        self._address, self._topic, self._group, self._log = address, topic, log.name, log
        self._random = random.Random(f"{log.name}-{seed}")
        self._connection: Connection | None = None
        self._sent = self._confirmed = -1

    def step(self) -> bool:
        """Checks the stored offset and commits a few more. Returns whether all requests succeeded."""
        try:
            self._connection = self._connection or self._connect()
            if self._connection and self._check_offset(self._connection) and self._commit(self._connection):
                return True
        except (AddressError, ClusterTimeoutError) as error:
            self._log.info("%s", error)
        self.close()
        return False

    def finish(self) -> None:
        wait_for(self.step, TIMEOUT_SECONDS, "a commit after the last fault")

    def close(self) -> None:
        if self._connection:
            self._connection.close()
            self._connection = None

    def _connect(self) -> Connection | None:
        with Connection(self._address, timeout=COMMIT_SECONDS, client_id=self._group) as connection:
            found = connection.ask("FindCoordinator", 2, key=self._group, key_type=0)
        self._log.info("coordinator: %s", found)
        address = f"{found['host']}:{found['port']}"
        return None if found["error_code"] else Connection(address, timeout=COMMIT_SECONDS, client_id=self._group)

    def _check_offset(self, connection: Connection) -> bool:
        topics = [{"name": self._topic, "partition_indexes": [0]}]
        response = connection.ask("OffsetFetch", 5, group_id=self._group, topics=topics)
        if code := response["error_code"] or response["topics"][0]["partitions"][0]["error_code"]:
            self._log.info("fetch: error code %d", code)
            return False
        stored = response["topics"][0]["partitions"][0]["committed_offset"]
        self._log.info("fetch: offset %d", stored)
        if not self._confirmed <= stored <= self._sent:
            raise AssertionError(f"the committed offset is {stored}; expected {self._confirmed} to {self._sent}")
        self._confirmed = stored
        return True

    def _commit(self, connection: Connection) -> bool:
        in_flight = {}
        for _ in range(self._random.randint(1, COMMITS_IN_FLIGHT)):
            self._sent += 1
            self._log.info("commit %d", self._sent)
            topics = [{"name": self._topic, "partitions": [{"partition_index": 0, "committed_offset": self._sent}]}]
            in_flight[self._sent] = connection.start("OffsetCommit", 7, group_id=self._group, topics=topics)
        for offset, correlation in in_flight.items():
            code = connection.finish("OffsetCommit", 7, correlation)["topics"][0]["partitions"][0]["error_code"]
            self._log.info("commit %d: error code %d", offset, code)
            if code:
                return False
            self._confirmed = offset
        return True


class TransactionWriter:
    """Writes the number of each transaction to all partitions of its topic, and commits or aborts at random."""

    def __init__(self, address: str, topic: str, log: Logger, seed: int) -> None:
        self._topic, self._log = topic, log
        self._random = random.Random(f"{log.name}-{seed}")
        self._settings = {"bootstrap.servers": address, "reconnect.backoff.max.ms": 200, "logger": log}
        timeouts = {"transaction.timeout.ms": TIMEOUT_SECONDS * 1000, "socket.timeout.ms": 5000}
        self._producer = Producer({**self._settings, **timeouts, "transactional.id": log.name, "debug": "eos"})
        self._number = 0
        self._committed: list[int] = []

    def step(self, abort_probability: float = ABORT_PROBABILITY) -> bool:
        """Runs one transaction to its end, and returns whether it was committed."""
        if self._number == 0:
            self._producer.init_transactions(TIMEOUT_SECONDS)
        self._number += 1
        self._producer.begin_transaction()
        # A send fails if the transaction already has an error. The transaction is then aborted.
        is_sent = False
        with suppress(KafkaException):
            for partition in range(PARTITIONS):
                self._producer.produce(self._topic, str(self._number), partition=partition)
            is_sent = True
        # An abort would discard the records that are still queued.
        self._producer.flush(TIMEOUT_SECONDS)
        is_committed = is_sent and self._random.random() >= abort_probability and self._commit()
        if is_committed:
            self._committed.append(self._number)
        else:
            _retry(self._producer.abort_transaction)
        self._log.info("transaction %d: %s", self._number, "committed" if is_committed else "aborted")
        return is_committed

    def finish(self) -> None:
        """Commits a last transaction, and checks all that `read_committed` returns up to that one."""
        wait_for(lambda: self.step(abort_probability=0), TIMEOUT_SECONDS, "a commit after the last fault")
        read: list[list[int]] = [[] for _ in range(PARTITIONS)]
        settings = {"group.id": self._log.name, "enable.auto.commit": False, "isolation.level": "read_committed"}

        def read_to_end() -> bool:
            for message in consumer.consume(1000, PAUSE_SECONDS):
                if not message.error():
                    read[message.partition()].append(int(message.value()))
            return all(self._number in numbers for numbers in read)

        with closing(Consumer(self._settings | settings)) as consumer:
            consumer.assign([TopicPartition(self._topic, partition, 0) for partition in range(PARTITIONS)])
            wait_for(read_to_end, TIMEOUT_SECONDS, f"transaction {self._number} in all partitions of {self._topic}")
        for partition, numbers in enumerate(read):
            if numbers != self._committed:
                raise AssertionError(f"{self._topic}/{partition}: {_describe_mismatch(self._committed, numbers)}")

    def close(self) -> None:
        self._producer.purge()
        # After a fatal error, which the caller reports, every poll raises it again.
        with suppress(KafkaException):
            self._producer.poll(0)
        del self._producer

    def _commit(self) -> bool:
        try:
            _retry(self._producer.commit_transaction)
        except KafkaException as error:
            if error.args[0].txn_requires_abort():
                return False
            raise
        return True


def _retry(end_transaction: Callable[[float], None]) -> None:
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while True:
        try:
            return end_transaction(TIMEOUT_SECONDS)
        except KafkaException as error:
            if not error.args[0].retriable() or time.monotonic() > deadline:
                raise


def _describe_mismatch(committed: Sequence[int], read: Sequence[int]) -> str:
    missing, extra = list(Counter(committed) - Counter(read)), list(Counter(read) - Counter(committed))
    if missing or extra:
        return f"read_committed omits the committed transactions {missing}, and has the aborted or repeated {extra}"
    return "read_committed returns the transactions out of order"


class CoordinatedClients:
    """Runs both kinds of client at each address, each in its own thread. The `with` block ends with their checks."""

    def __init__(self, addresses: Mapping[int, str], folder: Path, seed: int) -> None:
        self._folder, self._seed = folder, seed
        self._stop = threading.Event()
        self._is_abandoned = False
        self.successes: dict[str, int] = {}
        """The number of successful steps, by client."""
        self.failures: list[str] = []
        self._threads = []
        for id, address in addresses.items():
            topic = f"transactions-{id}"
            with Connection(address) as connection:
                connection.create_topic(topic, PARTITIONS, len(addresses))
            for name, kind in ((f"committer-{id}", Committer), (topic, TransactionWriter)):
                self.successes[name] = 0
                arguments = (name, kind, address, topic)
                self._threads.append(threading.Thread(target=self._run, args=arguments, name=name, daemon=True))

    def __enter__(self) -> CoordinatedClients:
        for thread in self._threads:
            thread.start()
        return self

    def __exit__(self, kind: type[BaseException] | None, *_: object) -> None:
        # After an error the servers may be down, and the final checks would only time out.
        self._is_abandoned = kind is not None
        self._stop.set()
        deadline = time.monotonic() + (COMMIT_SECONDS if self._is_abandoned else 3 * TIMEOUT_SECONDS)
        for thread in self._threads:
            thread.join(max(0.0, deadline - time.monotonic()))
            if thread.is_alive() and not self._is_abandoned:
                self.failures.append(f"{thread.name} did not stop")

    def wait_until_active(self) -> None:
        wait_for(lambda: self.failures or all(self.successes.values()), TIMEOUT_SECONDS, "each client's first commit")

    def _run(self, name: str, kind: type[Committer | TransactionWriter], address: str, topic: str) -> None:
        log = file_logger(self._folder / f"{name}.log")
        try:
            with closing(kind(address, topic, log, self._seed)) as client:
                while not self._stop.wait(PAUSE_SECONDS):
                    self.successes[name] += client.step()
                if not self._is_abandoned:
                    client.finish()
        except Exception:
            self.failures.append(f"{name} failed, see {name}.log: {traceback.format_exc()}")
        finally:
            log.handlers.pop().close()
