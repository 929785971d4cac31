"""The client program for confluent-kafka. `tests/clients/program.py` defines its jobs.

With the environment variable GROUP_PROTOCOL=consumer, its consumers use the group protocol of KIP-848.
"""

import os
import time
from typing import Any

from confluent_kafka import AcknowledgeType, Consumer, KafkaError, Message, Producer, ShareConsumer, TopicPartition
from confluent_kafka.admin import (
    AdminClient,
    AlterConfigOpType,
    ConfigEntry,
    ConfigResource,
    NewPartitions,
    NewTopic,
    ResourceType,
)
from reporting import HEARTBEAT_MS, MEMBER_POLL_MS, TRANSACTIONS, parse_arguments, report, watch_stdin
from users import report_failure_and_exit, run_attempts

PROTOCOL = os.environ.get("GROUP_PROTOCOL", "classic")
TOKEN_SECONDS = 600


def produce(bootstrap: str, topic: str, partitions: str, values: str, defaults: str = "", **security: Any) -> None:
    written: dict[str, Message] = {}

    def on_delivery(error: Any, message: Message) -> None:
        if error is not None:
            raise RuntimeError(error)
        written[message.value().decode()] = message

    producer = Producer({"bootstrap.servers": bootstrap, **security})
    names = values.split(",")
    for number, value in enumerate(names):
        producer.produce(topic, value.encode(), partition=number % int(partitions), on_delivery=on_delivery)
    producer.flush(30)
    for value in names:
        report("produced", partition=written[value].partition(), offset=written[value].offset())


def read(
    bootstrap: str, topic: str, count: str, rack: str = "", isolation: str = "read_uncommitted", **security: Any
) -> None:
    consumer = Consumer(
        {
            "bootstrap.servers": bootstrap,
            "group.id": f"{topic}-reader",
            "enable.auto.commit": False,
            "client.rack": rack,
            "isolation.level": isolation,
            **security,
        }
    )
    consumer.assign([TopicPartition(topic, 0, 0)])
    remaining = int(count)
    while remaining > 0:
        remaining -= len(report_records(poll(consumer)))
    consumer.close()


def poll(consumer: Consumer) -> list[Message]:
    polled = consumer.consume(num_messages=100, timeout=MEMBER_POLL_MS / 1000)
    for message in polled:
        if message.error() is not None:
            raise RuntimeError(message.error())
    return polled


def report_records(messages: list[Message]) -> list[Message]:
    for message in messages:
        report("record", partition=message.partition(), offset=message.offset(), value=message.value().decode())
    return messages


def member(bootstrap: str, topic: str, group: str) -> None:
    stdin_closed = watch_stdin()
    consumer = group_consumer(bootstrap, group)
    consumer.subscribe([topic])
    assigned: list[int] | None = None
    while not stdin_closed.is_set():
        if report_records(poll(consumer)):
            consumer.commit(asynchronous=False)
            report("committed")
        now_assigned = sorted(partition.partition for partition in consumer.assignment())
        if now_assigned != assigned:
            assigned = now_assigned
            report("assigned", partitions=assigned)
    consumer.close()


def group_consumer(bootstrap: str, group: str) -> Consumer:
    options = {
        "bootstrap.servers": bootstrap,
        "group.id": group,
        "group.protocol": PROTOCOL,
        "enable.auto.commit": False,
        "auto.offset.reset": "earliest",
        "isolation.level": "read_committed",
    }
    if PROTOCOL == "classic":  # with KIP-848, the broker sets the heartbeat interval
        options["heartbeat.interval.ms"] = HEARTBEAT_MS
    return Consumer(options)


def share(bootstrap: str, topic: str, group: str, release: str = "") -> None:
    stdin_closed = watch_stdin()
    consumer = ShareConsumer(
        {"bootstrap.servers": bootstrap, "group.id": group, "share.acknowledgement.mode": "explicit"}
    )
    consumer.subscribe([topic])
    while not stdin_closed.is_set():
        messages = list(consumer.poll(timeout=MEMBER_POLL_MS / 1000))
        for message in messages:
            if message.error() is not None:
                raise RuntimeError(message.error())
            value, deliveries = message.value().decode(), message.delivery_count()
            accepted = deliveries > 1 or not release or not value.endswith(release)
            consumer.acknowledge(message, AcknowledgeType.ACCEPT if accepted else AcknowledgeType.RELEASE)
            position = {"partition": message.partition(), "offset": message.offset()}
            report("record", **position, value=value, deliveries=deliveries, accepted=accepted)
        if messages:
            for error in consumer.commit_sync(timeout=30).values():
                if error is not None:
                    raise error
            report("committed")
    consumer.close()


def transact(bootstrap: str, topic: str, id: str) -> None:
    producer = Producer({"bootstrap.servers": bootstrap, "transactional.id": id})
    producer.init_transactions(30)
    for name, should_commit in TRANSACTIONS:
        producer.begin_transaction()
        for number in range(2):
            producer.produce(topic, f"{name}-{number}".encode(), partition=0)
        producer.flush(30)
        end_transaction(producer, should_commit)
        report("ended", how="commit" if should_commit else "abort")


def end_transaction(producer: Producer, should_commit: bool) -> None:
    if should_commit:
        producer.commit_transaction(30)
    else:
        producer.abort_transaction(30)


def copy(bootstrap: str, topic: str, target: str, group: str, id: str, count: str, end: str) -> None:
    consumer = group_consumer(bootstrap, group)
    consumer.subscribe([topic])
    producer = Producer({"bootstrap.servers": bootstrap, "transactional.id": id})
    producer.init_transactions(30)
    remaining = int(count)
    while remaining > 0:
        messages = poll(consumer)
        if not messages:
            continue
        producer.begin_transaction()
        for message in messages:
            producer.produce(target, message.value(), partition=0)
        offsets = [TopicPartition(topic, 0, messages[-1].offset() + 1)]
        producer.send_offsets_to_transaction(offsets, consumer.consumer_group_metadata(), 30)
        end_transaction(producer, end == "commit")
        remaining -= len(messages)
        report("copied", count=len(messages))
    consumer.close()


def admin(bootstrap: str, topic: str) -> None:
    client = AdminClient({"bootstrap.servers": bootstrap})
    wait_for_results(
        client.create_topics(
            [NewTopic(topic, num_partitions=2, replication_factor=3, config={"retention.ms": "60000"})]
        )
    )
    report("created")
    report("listed", found=topic in client.list_topics(timeout=30).topics)
    report("config", value=describe_retention(client, topic))
    entry = ConfigEntry("retention.ms", "120000", incremental_operation=AlterConfigOpType.SET)
    resource = ConfigResource(ResourceType.TOPIC, topic, incremental_configs=[entry])
    wait_for_results(client.incremental_alter_configs([resource]))
    report("altered")
    report("config", value=describe_retention(client, topic))
    wait_for_results(client.create_partitions([NewPartitions(topic, 4)]))
    report("grown")
    report("partitions", count=len(client.list_topics(timeout=30).topics[topic].partitions))
    wait_for_results(client.delete_topics([topic]))
    report("deleted")
    report("listed", found=topic in client.list_topics(timeout=30).topics)


def wait_for_results(futures: dict[Any, Any]) -> Any:
    """Waits for all futures of an admin call, and returns the result of the last one."""
    results = [future.result(30) for future in futures.values()]
    return results[-1]


def describe_retention(client: AdminClient, topic: str) -> str:
    return wait_for_results(client.describe_configs([ConfigResource(ResourceType.TOPIC, topic)]))["retention.ms"].value


def login(bootstrap: str, folder: str, topics: str) -> None:
    def attempt(topic: str, settings: dict[str, Any]) -> None:
        if token := settings.pop("token", None):
            settings["oauth_cb"] = lambda _: (token, time.time() + TOKEN_SECONDS)
        produce(bootstrap, topic, "1", topic, error_cb=on_error, **settings)
        read(bootstrap, topic, "1", **settings)

    def on_error(error: KafkaError) -> None:
        if error.code() == KafkaError._AUTHENTICATION:
            report_failure_and_exit(str(error))

    run_attempts(folder, topics, attempt)


JOBS = {
    "produce": produce,
    "read": read,
    "member": member,
    "share": share,
    "transact": transact,
    "copy": copy,
    "admin": admin,
    "login": login,
}

if __name__ == "__main__":
    job, arguments = parse_arguments()
    JOBS[job](**arguments)
