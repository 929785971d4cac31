"""The client program for kafka-python. `tests/clients/program.py` defines its jobs.

It uses the installed version, or the one in the directory that the environment variable KAFKA_PYTHON names.
"""

import itertools
import os
import sys
from typing import Any

if "KAFKA_PYTHON" in os.environ:
    sys.path.insert(0, os.environ["KAFKA_PYTHON"])

import kafka
from kafka import KafkaAdminClient, KafkaConsumer, KafkaProducer, TopicPartition
from kafka.admin import ConfigResource, ConfigResourceType, NewPartitions, NewTopic
from kafka.consumer.subscription_state import ConsumerRebalanceListener
from kafka.structs import OffsetAndMetadata
from reporting import HEARTBEAT_MS, TRANSACTIONS, parse_arguments, report, report_record, watch_stdin
from users import run_attempts, security_options

IS_VERSION_2 = kafka.__version__.startswith("2.")
if IS_VERSION_2:
    from kafka.sasl.oauth import AbstractTokenProvider
else:
    from kafka.net.sasl.oauth import AbstractTokenProvider

# kafka-python 3.0.13 loses a join if a poll times out during it, so a poll must last longer than a rebalance.
JOINING_POLL_MS = 1_000


def produce(bootstrap: str, topic: str, partitions: str, values: str, defaults: str = "", **security: Any) -> None:
    options = {} if defaults else {"acks": "all"}
    producer = KafkaProducer(bootstrap_servers=bootstrap, **options, **security)
    sent = [
        producer.send(topic, value.encode(), partition=number % int(partitions))
        for number, value in enumerate(values.split(","))
    ]
    for future in sent:
        written = future.get(timeout=30)
        report("produced", partition=written.partition, offset=written.offset)
    producer.close()


def read(
    bootstrap: str, topic: str, count: str, rack: str = "", isolation: str = "read_uncommitted", **security: Any
) -> None:
    options = {"client_rack": rack} if rack else {}
    consumer = KafkaConsumer(
        bootstrap_servers=bootstrap, auto_offset_reset="earliest", isolation_level=isolation, **options, **security
    )
    consumer.assign([TopicPartition(topic, 0)])
    # In `next(consumer)`, kafka-python 2 would wait for minutes before it retried a failed offset lookup.
    remaining = int(count)
    while remaining > 0:
        for record in itertools.chain(*consumer.poll(timeout_ms=1_000, max_records=remaining).values()):
            report_record(record)
            remaining -= 1
    consumer.close()


def member(bootstrap: str, topic: str, group: str) -> None:
    stdin_closed = watch_stdin()
    consumer = group_consumer(bootstrap, group)
    consumer.subscribe([topic], listener=AssignmentReporter(consumer))
    while not stdin_closed.is_set():
        polled = consumer.poll(timeout_ms=JOINING_POLL_MS)
        for records in polled.values():
            for record in records:
                report_record(record)
        if polled:
            consumer.commit()
            report("committed")
    consumer.close()


class AssignmentReporter(ConsumerRebalanceListener):
    """Reports the member's assignment after every rebalance."""

    def __init__(self, consumer: KafkaConsumer) -> None:
        self._consumer = consumer

    def on_partitions_revoked(self, revoked: Any) -> None:
        report("assigned", partitions=[])

    def on_partitions_assigned(self, assigned: Any) -> None:
        report("assigned", partitions=[partition.partition for partition in self._consumer.assignment()])


def group_consumer(bootstrap: str, group: str, **options: Any) -> KafkaConsumer:
    return KafkaConsumer(
        bootstrap_servers=bootstrap,
        group_id=group,
        enable_auto_commit=False,
        auto_offset_reset="earliest",
        heartbeat_interval_ms=HEARTBEAT_MS,
        **options,
    )


def transact(bootstrap: str, topic: str, id: str) -> None:
    producer = KafkaProducer(bootstrap_servers=bootstrap, transactional_id=id)
    producer.init_transactions()
    for name, should_commit in TRANSACTIONS:
        producer.begin_transaction()
        for number in range(2):
            producer.send(topic, f"{name}-{number}".encode(), partition=0)
        producer.flush()
        end_transaction(producer, should_commit)
        report("ended", how="commit" if should_commit else "abort")
    producer.close()


def end_transaction(producer: KafkaProducer, should_commit: bool) -> None:
    if should_commit:
        producer.commit_transaction()
    else:
        producer.abort_transaction()


def copy(bootstrap: str, topic: str, target: str, group: str, id: str, count: str, end: str) -> None:
    consumer = group_consumer(bootstrap, group, isolation_level="read_committed")
    consumer.subscribe([topic])
    producer = KafkaProducer(bootstrap_servers=bootstrap, transactional_id=id)
    producer.init_transactions()
    remaining = int(count)
    while remaining > 0:
        polled = consumer.poll(timeout_ms=JOINING_POLL_MS)
        records = [record for batch in polled.values() for record in batch]
        if not records:
            continue
        producer.begin_transaction()
        for record in records:
            producer.send(target, record.value, partition=0)
        next_offset = records[-1].offset + 1
        producer.send_offsets_to_transaction(
            {TopicPartition(topic, 0): OffsetAndMetadata(next_offset, "", -1)},
            group if IS_VERSION_2 else consumer.group_metadata(),
        )
        producer.flush()
        if end == "commit":
            producer.commit_transaction()
        else:
            producer.abort_transaction()
        remaining -= len(records)
        report("copied", count=len(records))
    producer.close()
    consumer.close()


def admin(bootstrap: str, topic: str) -> None:
    client = KafkaAdminClient(bootstrap_servers=bootstrap)
    client.create_topics(
        [NewTopic(topic, num_partitions=2, replication_factor=3, topic_configs={"retention.ms": "60000"})]
    )
    report("created")
    report("listed", found=topic in client.list_topics())
    report("config", value=describe_retention(client, topic))
    client.alter_configs([ConfigResource(ConfigResourceType.TOPIC, topic, configs={"retention.ms": "120000"})])
    report("altered")
    report("config", value=describe_retention(client, topic))
    client.create_partitions({topic: NewPartitions(4)})
    report("grown")
    report("partitions", count=len(client.describe_topics([topic])[0]["partitions"]))
    client.delete_topics([topic])
    report("deleted")
    report("listed", found=topic in client.list_topics())
    client.close()


def describe_retention(client: KafkaAdminClient, topic: str) -> str | None:
    described = client.describe_configs([ConfigResource(ConfigResourceType.TOPIC, topic)])
    if IS_VERSION_2:
        return next(entry[1] for entry in described[0].resources[0][4] if entry[0] == "retention.ms")
    return described["topic"][topic]["retention.ms"]["value"]


def login(bootstrap: str, folder: str, topics: str) -> None:
    def attempt(topic: str, settings: dict[str, Any]) -> None:
        security = security_options(settings, StaticTokenProvider)
        produce(bootstrap, topic, "1", topic, **security)
        read(bootstrap, topic, "1", **security)

    run_attempts(folder, topics, attempt)


class StaticTokenProvider(AbstractTokenProvider):
    """Always returns the same OAuth bearer token."""

    def __init__(self, text: str) -> None:
        self._text = text

    def token(self) -> str:
        return self._text


JOBS = {
    "produce": produce,
    "read": read,
    "member": member,
    "transact": transact,
    "copy": copy,
    "admin": admin,
    "login": login,
}

if __name__ == "__main__":
    job, arguments = parse_arguments()
    JOBS[job](**arguments)
