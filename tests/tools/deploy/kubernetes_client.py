"""A Kafka client that runs in the cluster's network. It prints each record as a JSON list: partition, offset, value.

- `write ADDRESS TOPIC FIRST` writes increasing numbers until its input is closed, and prints the acknowledged records.
- `read ADDRESS TOPIC` prints all records.
- `create ADDRESS TOPIC REPLICAS` creates the topic.
"""

import itertools
import json
import select
import sys
import time

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, Message, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic

PARTITIONS = 3
WRITE_INTERVAL_SECONDS = 0.1
TIMEOUT_SECONDS = 120


def report(error: KafkaError | None, message: Message) -> None:
    assert error is None, error
    sys.stdout.write(json.dumps([message.partition(), message.offset(), int(message.value())]) + "\n")
    sys.stdout.flush()


def create(address: str, topic: str, replicas: str) -> None:
    admin = AdminClient({"bootstrap.servers": address})
    admin.create_topics([NewTopic(topic, PARTITIONS, int(replicas))])[topic].result(TIMEOUT_SECONDS)


def write(address: str, topic: str, first: str) -> None:
    settings = {"enable.idempotence": True, "delivery.timeout.ms": TIMEOUT_SECONDS * 1_000}
    producer = Producer({"bootstrap.servers": address, **settings})
    for number in itertools.count(int(first)):
        if select.select([sys.stdin], [], [], WRITE_INTERVAL_SECONDS)[0]:
            break
        producer.produce(topic, str(number), partition=number % PARTITIONS, on_delivery=report)
        producer.poll(0)
    assert producer.flush(TIMEOUT_SECONDS) == 0, "some records were not acknowledged"


def read(address: str, topic: str) -> None:
    settings = {"group.id": "unused", "enable.auto.commit": False, "enable.partition.eof": True}
    consumer = Consumer({"bootstrap.servers": address, **settings})
    unread, deadline = set(range(PARTITIONS)), time.monotonic() + TIMEOUT_SECONDS
    consumer.assign([TopicPartition(topic, partition, OFFSET_BEGINNING) for partition in unread])
    while unread:
        message = consumer.poll(max(0, deadline - time.monotonic()))
        assert message is not None, f"partitions {unread} were not read to their end"
        if message.error() and message.error().code() == KafkaError._PARTITION_EOF:
            unread.discard(message.partition())
        else:
            report(message.error(), message)
    consumer.close()


if __name__ == "__main__":
    {"create": create, "write": write, "read": read}[sys.argv[1]](*sys.argv[2:])
