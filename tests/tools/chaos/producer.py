"""The idempotent confluent-kafka producer of a reassignment run, which keeps its delivery reports and its debug log."""

import logging
import time
from datetime import UTC, datetime
from functools import partial
from pathlib import Path

from confluent_kafka import KafkaError, Message, Producer

from .acknowledgements import Report

DELIVERY_SECONDS = 300
NO_REPORT = "no delivery report"


def timestamp() -> str:
    """Returns the current time in the format of the server logs."""
    return datetime.now(UTC).strftime("%Y-%m-%dT%H:%M:%S.%fZ")


def file_logger(file: Path) -> logging.Logger:
    """Returns a logger for librdkafka. A line has the time of the poll that delivered it. Close its handler."""
    formatter = logging.Formatter("%(asctime)s.%(msecs)03dZ %(message)s", "%Y-%m-%dT%H:%M:%S")
    formatter.converter = time.gmtime
    logger, handler = logging.Logger(file.stem), logging.FileHandler(file)
    handler.setFormatter(formatter)
    logger.addHandler(handler)
    return logger


class ReportingProducer:
    """Sends unique values to one topic. Only one thread at a time may use it."""

    def __init__(self, bootstrap_servers: str, topic: str, partitions: int, log: Path) -> None:
        self._topic = topic
        self._logger = file_logger(log)
        settings = {
            "bootstrap.servers": bootstrap_servers,
            "enable.idempotence": True,
            "message.timeout.ms": DELIVERY_SECONDS * 1000,
            # With the default of 10 s, the producer would miss most of the time between two kills.
            "reconnect.backoff.max.ms": 200,
            "debug": "msg,eos",
        }
        self.client = Producer(settings, logger=self._logger)
        self.reports: list[list[Report]] = [[] for _ in range(partitions)]
        """The reports of each partition, in the order of sending."""
        self.acknowledged = 0

    def send(self, partition: int) -> None:
        index = len(self.reports[partition])
        value = f"{partition}:{index}"
        self.client.produce(self._topic, value, partition=partition, on_delivery=partial(self._store, partition, index))
        self.reports[partition].append(Report(value, None, NO_REPORT))

    def close(self) -> None:
        """Fails the records that have no report yet, and completes the log."""
        self.client.purge()
        self.client.poll(0)
        self.client.close()
        self._logger.handlers.pop().close()

    def _store(self, partition: int, index: int, error: KafkaError | None, message: Message) -> None:
        value = self.reports[partition][index].value
        self.reports[partition][index] = Report(value, message.offset(), str(error) if error else None, timestamp())
        self.acknowledged += error is None
