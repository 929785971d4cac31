"""The consumer program for the Python clients. The name of the client precedes the usual arguments."""

import sys
from collections.abc import Iterator

POLL_SECONDS = 1.0


def poll_librdkafka(servers: str, topic: str, partitions: int, rack: str) -> Iterator[int]:
    from confluent_kafka import Consumer, TopicPartition

    # The client requires a group id even with manual assignment.
    settings = {"group.id": "unused", "enable.auto.commit": False, "log_level": 2}
    consumer = Consumer({"bootstrap.servers": servers, "client.rack": rack, **settings})
    consumer.assign([TopicPartition(topic, number, 0) for number in range(partitions)])
    yield 0
    while True:
        if (message := consumer.poll(POLL_SECONDS)) is None:
            continue
        if message.error():
            print(f"librdkafka reported an error: {message.error()}", file=sys.stderr)
        else:
            yield 1


def poll_kafka_python(servers: str, topic: str, partitions: int, rack: str) -> Iterator[int]:
    from kafka import KafkaConsumer, TopicPartition

    consumer = KafkaConsumer(bootstrap_servers=servers, client_rack=rack)
    assigned = [TopicPartition(topic, number) for number in range(partitions)]
    consumer.assign(assigned)
    for partition in assigned:
        consumer.seek(partition, 0)
    yield 0
    while True:
        if records := consumer.poll(timeout_ms=POLL_SECONDS * 1_000):
            yield sum(map(len, records.values()))


def main(client: str, servers: str, topic: str, partitions: str, rack: str) -> None:
    poll = {"librdkafka": poll_librdkafka, "kafka-python": poll_kafka_python}[client]
    total = 0
    for count in poll(servers, topic, int(partitions), rack):
        total += count
        print(total, flush=True)


if __name__ == "__main__":
    main(*sys.argv[1:])
