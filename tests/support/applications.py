"""A small producer and consumer for each Python client library, behind one blocking interface."""

import asyncio
import threading
from collections.abc import Callable, Iterable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from typing import Any

import aiokafka
import confluent_kafka
import kafka

LIBRARIES = ["kafka-python", "confluent-kafka", "aiokafka"]
# confluent-kafka is the only one of these libraries that also implements the KIP-848 consumer protocol.
GROUP_CLIENTS = [*LIBRARIES, "confluent-kafka-848"]
SECONDS = 60
HEARTBEAT_MS = 100

KeyValue = tuple[bytes | None, bytes | None]


def produce(library: str, servers: str, topic: str, records: Sequence[KeyValue], client_id: str = "producer") -> None:
    """Writes the records to partition 0, one request each, and raises unless all are acknowledged."""
    if library == "kafka-python":
        producer = kafka.KafkaProducer(bootstrap_servers=servers, client_id=client_id)
        try:
            for key, value in records:
                producer.send(topic, value, key=key, partition=0).get(SECONDS)
        finally:
            producer.close()
    elif library == "aiokafka":
        asyncio.run(_produce_with_aiokafka(servers, topic, records, client_id))
    else:
        errors: list[object] = []
        confluent = confluent_kafka.Producer({"bootstrap.servers": servers, "client.id": client_id})
        for key, value in records:
            confluent.produce(topic, value, key, partition=0, on_delivery=lambda error, _: errors.append(error))
            confluent.flush(SECONDS)
        assert errors == [None] * len(records)


def open_transaction(servers: str, transactional_id: str, topic: str, value: str) -> confluent_kafka.Producer:
    """Returns a producer whose open transaction has written one record to partition 0."""
    producer = confluent_kafka.Producer({"bootstrap.servers": servers, "transactional.id": transactional_id})
    producer.list_topics(topic, timeout=SECONDS)
    producer.init_transactions(SECONDS)
    producer.begin_transaction()
    producer.produce(topic, value, partition=0)
    assert producer.flush(SECONDS) == 0
    return producer


async def _produce_with_aiokafka(servers: str, topic: str, records: Sequence[KeyValue], client_id: str) -> None:
    async with aiokafka.AIOKafkaProducer(bootstrap_servers=servers, client_id=client_id) as producer:
        for key, value in records:
            await producer.send_and_wait(topic, value, key=key, partition=0)


@dataclass
class Member:
    """The settings of a consumer that polls on its own thread, and the records and events that it has received."""

    servers: str
    group: str
    topic: str
    client_id: str
    records: list[KeyValue] = field(default_factory=list)
    # "assigned", "revoked" or "lost", for each callback that named at least one partition.
    events: list[str] = field(default_factory=list)
    is_stopping: threading.Event = field(default_factory=threading.Event)

    def record_event(self, event: str, partitions: Iterable[object]) -> None:
        if list(partitions):
            self.events.append(event)


@contextmanager
def member(library: str, servers: str, group: str, topic: str, client_id: str = "consumer") -> Iterator[Member]:
    """Runs a consumer that reads the topic from the beginning until the block ends."""
    state = Member(servers, group, topic, client_id)
    run: dict[str, Callable[[], None]] = {
        "kafka-python": lambda: _poll_kafka_python(state),
        "confluent-kafka": lambda: _poll_confluent(state, {"heartbeat.interval.ms": HEARTBEAT_MS}),
        "confluent-kafka-848": lambda: _poll_confluent(state, {"group.protocol": "consumer"}),
        "confluent-kafka-cooperative": lambda: _poll_confluent(
            state, {"heartbeat.interval.ms": HEARTBEAT_MS, "partition.assignment.strategy": "cooperative-sticky"}
        ),
        "aiokafka": lambda: asyncio.run(_poll_aiokafka(state)),
    }
    with ThreadPoolExecutor(1) as thread:
        polling = thread.submit(run[library])
        try:
            yield state
        finally:
            state.is_stopping.set()
            polling.result()


def _rebalance_listener(base: type, state: Member) -> Any:
    class Listener(base):
        def on_partitions_assigned(self, assigned: Iterable[object]) -> None:
            state.record_event("assigned", assigned)

        def on_partitions_revoked(self, revoked: Iterable[object]) -> None:
            state.record_event("revoked", revoked)

        def on_partitions_lost(self, lost: Iterable[object]) -> None:
            state.record_event("lost", lost)

    return Listener()


def _consumer_settings(state: Member) -> dict[str, Any]:
    return {
        "bootstrap_servers": state.servers,
        "group_id": state.group,
        "client_id": state.client_id,
        "auto_offset_reset": "earliest",
        "enable_auto_commit": False,
        "heartbeat_interval_ms": HEARTBEAT_MS,
        "fetch_max_wait_ms": 100,
    }


def _poll_kafka_python(state: Member) -> None:
    consumer = kafka.KafkaConsumer(**_consumer_settings(state))
    try:
        consumer.subscribe([state.topic], listener=_rebalance_listener(kafka.ConsumerRebalanceListener, state))
        while not state.is_stopping.is_set():
            # Use long polls, because kafka-python 3.0.12 loses a group join that completes between two polls.
            # It also raises if the node is down from which it refreshes its metadata to find the coordinator,
            # or if new metadata drops the leader that it has just chosen for an offset lookup.
            with suppress(kafka.errors.KafkaConnectionError, kafka.errors.UnknownBrokerIdError):
                for records in consumer.poll(timeout_ms=1000).values():
                    state.records.extend((record.key, record.value) for record in records)
    finally:
        consumer.close()


def _poll_confluent(state: Member, settings: dict[str, Any]) -> None:
    common = {"bootstrap.servers": state.servers, "group.id": state.group, "client.id": state.client_id}
    reading = {"auto.offset.reset": "earliest", "enable.auto.commit": False, "fetch.wait.max.ms": 100}
    consumer = confluent_kafka.Consumer(common | reading | settings)
    try:
        consumer.subscribe(
            [state.topic],
            on_assign=lambda _, partitions: state.record_event("assigned", partitions),
            on_revoke=lambda _, partitions: state.record_event("revoked", partitions),
            on_lost=lambda _, partitions: state.record_event("lost", partitions),
        )
        while not state.is_stopping.is_set():
            message = consumer.poll(0.05)
            if message is not None and not message.error():
                state.records.append((message.key(), message.value()))
    finally:
        consumer.close()


async def _poll_aiokafka(state: Member) -> None:
    consumer = aiokafka.AIOKafkaConsumer(**_consumer_settings(state))
    consumer.subscribe([state.topic], listener=_rebalance_listener(aiokafka.ConsumerRebalanceListener, state))
    async with consumer:
        while not state.is_stopping.is_set():
            for records in (await consumer.getmany(timeout_ms=50)).values():
                state.records.extend((record.key, record.value) for record in records)
