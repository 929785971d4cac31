"""Clients that run throughout the upgrade: an idempotent producer, a transactional producer and a group consumer."""

import itertools
import threading
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

from confluent_kafka import Consumer, KafkaError, KafkaException, Message, Producer, TopicPartition

from chronik.testing import Connection, wait_for

from .servers import TIMEOUT_SECONDS, SecuredServers

ORDERS, PAYMENTS = "orders", "payments"
PARTITIONS = 3
GROUP = "shipping"
PAUSE_SECONDS = 0.02
# Small segments, so that each release has to read the other's snapshots and index files.
TOPIC_CONFIG = {"retention.ms": "-1", "segment.ms": "2000"}


class Load:
    """Runs the three clients in background threads and checks their results.

    Record values are consecutive numbers. Number n goes to partition n % PARTITIONS of `orders`.
    """

    def __init__(self, servers: SecuredServers) -> None:
        self._settings = servers.client_settings()
        with Connection(servers.addresses[1], timeout=TIMEOUT_SECONDS) as connection:
            for topic in (ORDERS, PAYMENTS):
                connection.create_topic(topic, PARTITIONS, 3, TOPIC_CONFIG)
        self._acknowledged: list[int] = []
        self._committed: list[int] = []
        self._consumed: list[int] = []
        self._stop_producing, self._stop_consuming = threading.Event(), threading.Event()
        self._threads = ThreadPoolExecutor(3)
        self._producers = [self._threads.submit(work) for work in (self._produce, self._transact)]
        self._consumer = self._threads.submit(self._consume)

    def close(self) -> None:
        self._stop_producing.set()
        self._stop_consuming.set()
        self._threads.shutdown()

    def wait_for_progress(self) -> None:
        """Waits until every client has completed more work."""
        lists = (self._acknowledged, self._committed, self._consumed)
        goals = [len(done) + 3 for done in lists]

        def has_progressed() -> bool:
            for client in (*self._producers, self._consumer):
                if client.done():
                    client.result()
            return all(len(done) >= goal for done, goal in zip(lists, goals, strict=True))

        wait_for(has_progressed, TIMEOUT_SECONDS, "progress of all clients")

    def finish(self) -> str:
        """Stops the clients and checks that nothing was lost, duplicated or reordered. Returns a summary."""
        self._stop_producing.set()
        for producer in self._producers:
            producer.result()
        sent = sorted(self._acknowledged)
        assert sent == list(range(len(sent))), "a record was not acknowledged"
        wait_for(lambda: set(self._consumed) == set(sent), TIMEOUT_SECONDS, "the group to consume every record")
        self._stop_consuming.set()
        self._consumer.result()
        assert len(self._consumed) == len(sent), "the group consumed a record twice"
        assert self._read_committed_values(ORDERS) == [sent[partition::PARTITIONS] for partition in range(PARTITIONS)]
        assert self._read_committed_values(PAYMENTS) == [self._committed] * PARTITIONS
        return f"{len(sent)} records and {len(self._committed)} committed transactions, each exactly once"

    def _produce(self) -> None:
        def on_delivery(error: KafkaError | None, message: Message) -> None:
            assert error is None, error
            self._acknowledged.append(number_in(message))

        producer = Producer({**self._settings, "enable.idempotence": True})
        for number in itertools.count():
            if self._stop_producing.wait(PAUSE_SECONDS):
                break
            producer.produce(ORDERS, str(number), partition=number % PARTITIONS, on_delivery=on_delivery)
            producer.poll(0)
        assert producer.flush(TIMEOUT_SECONDS) == 0

    def _transact(self) -> None:
        """Each transaction writes its number to every partition. Every third one is aborted."""
        producer = Producer({**self._settings, "transactional.id": "till"})
        retry(producer.init_transactions)
        for number in itertools.count():
            if self._stop_producing.wait(10 * PAUSE_SECONDS):
                break
            producer.begin_transaction()
            try:
                for partition in range(PARTITIONS):
                    producer.produce(PAYMENTS, str(number), partition=partition)
                producer.flush(TIMEOUT_SECONDS)
                if number % 3 != 2:
                    retry(producer.commit_transaction)
                    self._committed.append(number)
                    continue
            except KafkaException as failure:
                if not failure.args[0].txn_requires_abort():
                    raise
            retry(producer.abort_transaction)

    def _consume(self) -> None:
        consumer = Consumer({**self._settings, "group.id": GROUP, "auto.offset.reset": "earliest"})
        try:
            consumer.subscribe([ORDERS])
            while not self._stop_consuming.is_set():
                if (message := consumer.poll(0.1)) is not None:
                    assert message.error() is None, message.error()
                    self._consumed.append(number_in(message))
        finally:
            consumer.close()

    def _read_committed_values(self, topic: str) -> list[list[int]]:
        """Returns the committed values of each partition."""
        consumer = Consumer({**self._settings, "group.id": "audit", "enable.partition.eof": True})
        values: list[list[int]] = [[] for _ in range(PARTITIONS)]
        unfinished = set(range(PARTITIONS))
        try:
            consumer.assign([TopicPartition(topic, partition, 0) for partition in unfinished])
            while unfinished:
                message = consumer.poll(TIMEOUT_SECONDS)
                assert message is not None, f"timed out reading {topic}"
                if message.error() is None:
                    values[message.partition()].append(number_in(message))
                else:
                    assert message.error().code() == KafkaError._PARTITION_EOF, message.error()
                    unfinished.discard(message.partition())
        finally:
            consumer.close()
        return values


def number_in(message: Message) -> int:
    return int(message.value())


def retry(call: Callable[[float], object], attempts: int = 5) -> None:
    """Repeats a transactional call after a retriable error, as librdkafka asks applications to."""
    for attempts_left in reversed(range(attempts)):
        try:
            call(TIMEOUT_SECONDS)
        except KafkaException as failure:
            if not (attempts_left and failure.args[0].retriable()):
                raise
        else:
            return
