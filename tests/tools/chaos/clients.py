"""The kafka-python clients of a run: an idempotent producer, and one consumer in each rack."""

import itertools
import threading
import traceback
from collections.abc import Callable, Mapping
from functools import partial

from kafka import KafkaConsumer, KafkaProducer, TopicPartition

from chronik.testing import History
from tests.support.servers import NODES

DELIVERY_MS = 120_000
IN_FLIGHT_MAX = 200
SEND_PAUSE_SECONDS = 0.004
POLL_MS = 200
CLOSE_SECONDS = 60.0
FAST_RETRIES = {
    "request_timeout_ms": 5000,
    "retry_backoff_ms": 20,
    "reconnect_backoff_ms": 20,
    "reconnect_backoff_max_ms": 200,
    "metadata_max_age_ms": 2000,
}


class KafkaPythonClients:
    """Runs each client in its own thread until the `with` block ends.

    `failures` lists the sends that the producer gave up on, and the clients that crashed or did not stop.
    """

    def __init__(
        self,
        bootstrap_servers: str,
        history: History,
        topic: str,
        pause_seconds: float = SEND_PAUSE_SECONDS,
        *,
        consumer_addresses: Mapping[int, str] | None = None,
    ) -> None:
        """`consumer_addresses` replaces `bootstrap_servers` for the consumer in each node's rack."""
        self._consumer_addresses = consumer_addresses or dict.fromkeys(NODES, bootstrap_servers)
        self._bootstrap_servers = bootstrap_servers
        self._pause_seconds = pause_seconds
        self._history = history
        self._topic = topic
        self._stop = threading.Event()
        self._in_flight_slots = threading.BoundedSemaphore(IN_FLIGHT_MAX)
        self.sent = 0
        self.consumed = 0
        self.failures: list[str] = []
        work: list[tuple[str, Callable[[], None]]] = [("producer", self._produce)]
        work += [(f"rack-{id}", partial(self._consume, id)) for id in NODES]
        self._threads = [
            threading.Thread(target=self._run_client, args=pair, name=f"chaos-{pair[0]}", daemon=True) for pair in work
        ]

    def __enter__(self) -> KafkaPythonClients:
        for thread in self._threads:
            thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._stop.set()
        for thread in self._threads:
            thread.join(CLOSE_SECONDS + DELIVERY_MS / 1000)
            if thread.is_alive():
                self.failures.append(f"{thread.name} did not stop")

    def abandon(self) -> None:
        """Lets the `with` block end without waiting for sends, which take minutes to fail if the servers are down."""
        self._threads.clear()

    def _run_client(self, name: str, work: Callable[[], None]) -> None:
        try:
            work()
        except Exception:  # a crashed client no longer tests anything, so the run must fail
            self.failures.append(f"{name} died: {traceback.format_exc()}")

    def _produce(self) -> None:
        producer = KafkaProducer(
            bootstrap_servers=self._bootstrap_servers, delivery_timeout_ms=DELIVERY_MS, **FAST_RETRIES
        )
        recorded = self._history.wrap(producer, client_name="kafka-python")
        try:
            for number in itertools.count():
                if self._stop.wait(self._pause_seconds):
                    break
                if not self._in_flight_slots.acquire(timeout=0.1):
                    continue
                future = recorded.send(self._topic, b"kafka-python:%d" % number, partition=0)
                future.add_both(lambda _: self._in_flight_slots.release())
                future.add_errback(lambda error, number=number: self.failures.append(f"send {number}: {error!r}"))
                self.sent += 1
            producer.flush(timeout=DELIVERY_MS / 1000)
        finally:
            producer.close(timeout=CLOSE_SECONDS)

    def _consume(self, id: int) -> None:
        consumer = KafkaConsumer(
            bootstrap_servers=self._consumer_addresses[id],
            group_id=None,
            auto_offset_reset="earliest",
            client_rack=f"rack-{id}",
            **FAST_RETRIES,
        )
        recorded = self._history.wrap(consumer, client_name=f"kafka-python-rack-{id}")
        try:
            partition = TopicPartition(self._topic, 0)
            recorded.assign([partition])
            recorded.seek(partition, 0)
            while not self._stop.is_set():
                self.consumed += sum(map(len, recorded.poll(timeout_ms=POLL_MS).values()))
        finally:
            consumer.close()
