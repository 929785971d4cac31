"""Writes its arguments with an idempotent producer of confluent-kafka, and fails unless all of them are delivered."""

import os
import sys

from confluent_kafka import Producer

TIMEOUT = 15


def send(servers: str, readings: list[str]) -> None:
    producer = Producer({"bootstrap.servers": servers, "enable.idempotence": True, "batch.num.messages": 2})
    errors = []

    def on_delivery(error: object, _message: object) -> None:
        if error:
            errors.append(error)

    for reading in readings:
        producer.produce("readings", reading, on_delivery=on_delivery)
    assert producer.flush(TIMEOUT) == 0
    assert errors == [], errors


if __name__ == "__main__":
    send(os.environ["KAFKA_BOOTSTRAP_SERVERS"], sys.argv[1:])
