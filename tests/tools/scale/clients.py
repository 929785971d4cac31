"""Clients that run in a background thread during a measurement."""

from __future__ import annotations

import time
from threading import Event, Thread
from types import TracebackType

from confluent_kafka import Consumer, Producer, TopicPartition


class _Background:
    """Calls `step` repeatedly in a thread until the `with` block ends."""

    def __init__(self) -> None:
        self._stop = Event()
        self._thread = Thread(target=self._run)

    def __enter__(self):
        self._thread.start()
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        self._stop.set()
        self._thread.join()

    def _run(self) -> None:
        while not self._stop.is_set():
            self.step()

    def step(self) -> None:
        raise NotImplementedError


class LatencyProbe(_Background):
    """Produces one small record at a time and measures the latency of each."""

    def __init__(self, address: str, topic: str) -> None:
        super().__init__()
        self.latencies: list[float] = []
        """The seconds until each record was acknowledged."""
        self._topic = topic
        self._producer = Producer({"bootstrap.servers": address, "linger.ms": 0})

    def step(self) -> None:
        began = time.monotonic()
        self._producer.produce(self._topic, b"x", partition=0)
        self._producer.flush()
        self.latencies.append(time.monotonic() - began)


class BackgroundReader(_Background):
    """Consumes partition 0 and counts the bytes. `start_fraction` (0 to 1) is where in the log it starts."""

    def __init__(self, address: str, topic: str, start_fraction: float) -> None:
        super().__init__()
        self.bytes = 0
        self._consumer = Consumer({"bootstrap.servers": address, "group.id": "readers", "enable.auto.commit": False})
        _, end = self._consumer.get_watermark_offsets(TopicPartition(topic, 0), timeout=60)
        self._consumer.assign([TopicPartition(topic, 0, int(end * start_fraction))])

    def _run(self) -> None:
        super()._run()
        # An open consumer would continue to fetch in the background.
        self._consumer.close()

    def step(self) -> None:
        for message in self._consumer.consume(100, timeout=0.1):
            self.bytes += len(message.value() or b"")
