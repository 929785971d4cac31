"""Transactions: producer ids and epochs, adding partitions, writing, committing offsets, ending and fencing."""

from typing import Any

from kafka.protocol.admin import DescribeProducersRequest, DescribeTransactionsRequest, ListTransactionsRequest
from kafka.protocol.producer import AddPartitionsToTxnRequest, InitProducerIdRequest

from chronik.testing import wait_for

from ..broker import READY_SECONDS, Broker
from ..groups import fetch_offsets, join_and_sync
from ..members import Member
from ..normalize import ask_normalized, normalize
from ..partition import fetch, init_producer_id, produce, valid_batch
from ..transactions import CONCURRENT_TRANSACTIONS, TransactionalProducer


def identities(broker: Broker) -> Any:
    """InitProducerId with valid and invalid transactional ids, timeouts, producer ids and epochs."""
    cases: dict[str, tuple[str | None, dict[str, Any]]] = {
        "idempotent": (None, {}),
        "idempotent_without_a_timeout": (None, {"transaction_timeout_ms": 0}),
        "transactional": (broker.unique_name(), {}),
        "empty_name": ("", {}),
        "timeout_0": (broker.unique_name(), {"transaction_timeout_ms": 0}),
        "timeout_negative": (broker.unique_name(), {"transaction_timeout_ms": -1}),
        "longest_timeout": (broker.unique_name(), {"transaction_timeout_ms": 900_000}),
        "timeout_too_long": (broker.unique_name(), {"transaction_timeout_ms": 900_001}),
        "id_without_an_epoch": (broker.unique_name(), {"producer_id": 5}),
        "epoch_without_an_id": (broker.unique_name(), {"producer_epoch": 5}),
        "id_of_another": (broker.unique_name(), {"producer_id": 5, "producer_epoch": 5}),
    }
    return {
        name: normalize(init_producer_id(broker, transactional_id, **fields))
        for name, (transactional_id, fields) in cases.items()
    }


def identities_once_more(broker: Broker) -> Any:
    """Each InitProducerId for the same transactional id bumps the epoch. A producer with a stale epoch is fenced."""
    name = broker.unique_name()
    first = init_producer_id(broker, name)
    second = init_producer_id(broker, name)
    known = {"producer_id": first.producer_id}
    return {
        "same_id": first.producer_id == second.producer_id,
        "epochs": [first.producer_epoch, second.producer_epoch],
        "by_the_second": normalize(init_producer_id(broker, name, **known, producer_epoch=second.producer_epoch)),
        "by_the_second_again": normalize(init_producer_id(broker, name, **known, producer_epoch=second.producer_epoch)),
        "by_the_first": normalize(init_producer_id(broker, name, **known, producer_epoch=first.producer_epoch)),
        "by_one_to_come": normalize(init_producer_id(broker, name, **known, producer_epoch=99)),
        "in_version_2": ask_normalized(
            broker, InitProducerIdRequest, 2, transactional_id=name, transaction_timeout_ms=9000
        ),
    }


def partitions(broker: Broker) -> Any:
    topic, producer = broker.create_topic(), TransactionalProducer(broker)
    return {
        "good": producer.add_partition(topic),
        "again": producer.add_partition(topic),
        "partition_9": producer.add_partition(topic, 9),
        "unknown_topic": producer.add_partition(broker.unique_name()),
        "old_epoch": producer.add_partition(topic, producer_epoch=-1),
        "epoch_to_come": producer.add_partition(topic, producer_epoch=9),
        "id_of_another": producer.add_partition(topic, producer_id=producer.id + 5000),
        "unknown_name": producer.add_partition(topic, transactional_id=broker.unique_name()),
        "empty_name": producer.add_partition(topic, transactional_id=""),
        "verified": _verify_partition(producer, topic),
        "verified_another": _verify_partition(producer, broker.create_topic()),
    }


def ends(broker: Broker) -> Any:
    topic, producer, aborting = broker.create_topic(), TransactionalProducer(broker), TransactionalProducer(broker)
    results = {"of_nothing": producer.end(), "aborted_nothing": producer.end(committed=False)}
    producer.write(topic)
    results |= {
        "old_epoch": producer.end(producer_epoch=-1),
        "epoch_to_come": producer.end(producer_epoch=9),
        "id_of_another": producer.end(producer_id=producer.id + 5000),
        "unknown_name": producer.end(transactional_id=broker.unique_name()),
        "empty_name": producer.end(transactional_id=""),
        "good": producer.end(),
        "again": _end_with_retries(producer, committed=True),
        "otherwise": _end_with_retries(producer, committed=False),
    }
    aborting.write(topic)
    return results | {
        "aborted": aborting.end(committed=False),
        "aborted_again": _end_with_retries(aborting, committed=False),
    }


def writes(broker: Broker) -> Any:
    """Produce version 11 requires AddPartitionsToTxn first; version 12 adds the partition implicitly."""
    topic, producer = broker.create_topic(), TransactionalProducer(broker)
    results = {
        "not_added": producer.send(topic),
        "not_added_in_version_12": producer.send(topic, version=12),
        "added": producer.add_partition(topic),
        "after_that": producer.send(topic),
        "old_epoch": producer.send(topic, producer_epoch=-1),
        "epoch_to_come": producer.send(topic, producer_epoch=9),
        "not_transactional": producer.send(topic, attributes=0),
        "ended": producer.end(),
    }
    producer.wait_for_marker(topic)
    # Kafka's coordinator completes the transaction after the marker, and rejects writes differently until then.
    _end_with_retries(producer, committed=True)
    return results | {"after_the_end": producer.send(topic)}


def fenced(broker: Broker) -> Any:
    """A second producer with the same transactional id aborts the first one's transaction and fences it."""
    topic, producer = broker.create_topic(), TransactionalProducer(broker)
    producer.write(topic)

    def is_initialized() -> bool:
        return init_producer_id(broker, producer.name).error_code == 0

    wait_for(is_initialized, READY_SECONDS, "a new producer epoch")
    producer.wait_for_marker(topic)
    return {
        "adds": producer.add_partition(topic),
        "sends": producer.send(topic),
        "adds_offsets": producer.add_offsets("group"),
        "ends": producer.end(),
        "offsets": producer.commit_offset("group", topic),
        "left": normalize(fetch(broker, topic, isolation_level=1)),
    }


def in_the_second_version(broker: Broker) -> Any:
    """Transaction version 2 (KIP-890): every EndTxn bumps the epoch, and offset commits need no AddOffsetsToTxn."""
    topic, group, producer = broker.create_topic(), broker.unique_name(), TransactionalProducer(broker)
    results = {
        "sent": producer.send(topic, version=12),
        "offsets": producer.commit_offset(group, topic, version=5),
        "ended": producer.end(version=5),
    }
    producer.wait_for_marker(topic)
    return results | {
        "sent_with_the_old_epoch": producer.send(topic, version=12),
        "offsets_with_the_old_epoch": producer.commit_offset(group, topic, version=5),
        "ended_again": _end_with_retries(producer, committed=True, version=5),
    }


def offsets(broker: Broker) -> Any:
    topic, group, classic, producer = (
        broker.create_topic(),
        broker.unique_name(),
        broker.unique_name(),
        TransactionalProducer(broker),
    )
    member = join_and_sync(broker, classic).member_id
    consumers = broker.unique_name()
    consumer = Member(broker, consumers)
    consumer.join(topic)
    consumer.wait_for_partitions(1)
    results = {
        "not_added": producer.commit_offset(group, topic),
        "no_group": producer.commit_offset("", topic),
        "added": producer.add_offsets(group),
    }
    for name in (classic, consumers):
        producer.add_offsets(name)
    results |= {
        "good": producer.commit_offset(group, topic),
        "before_the_end": normalize(fetch_offsets(broker, group, topic)),
        "unknown_topic": producer.commit_offset(group, broker.unique_name()),
        "no_group_added": producer.add_offsets(""),
        "old_epoch": producer.commit_offset(group, topic, producer_epoch=-1),
        "unknown_member": producer.commit_offset(group, topic, member_id="nobody", generation_id=1),
        "of_a_member": producer.commit_offset(classic, topic, member_id=member, generation_id=1),
        "of_an_old_generation": producer.commit_offset(classic, topic, member_id=member, generation_id=0),
        "of_a_consumer": producer.commit_offset(consumers, topic, member_id=consumer.id, generation_id=consumer.epoch),
        "of_an_old_epoch": producer.commit_offset(consumers, topic, member_id=consumer.id, generation_id=0),
        "of_an_unknown_consumer": producer.commit_offset(consumers, topic, member_id="nobody", generation_id=1),
        "ended": producer.end(),
    }
    _end_with_retries(producer, committed=True)
    return results | {"after_the_end": normalize(fetch_offsets(broker, group, topic))}


def descriptions(broker: Broker) -> Any:
    topic, begun, empty = (
        broker.create_topic(),
        TransactionalProducer(broker, broker.unique_name("begun")),
        TransactionalProducer(broker),
    )
    begun.write(topic)
    transactional_ids = {
        "begun": begun.name,
        "empty": empty.name,
        "unknown": broker.unique_name("unknown"),
        "no_name": "",
    }
    described = {
        name: broker.ask(DescribeTransactionsRequest, transactional_ids=[transactional_id]).transaction_states[0]
        for name, transactional_id in transactional_ids.items()
    }

    def list_transactions(**fields: Any) -> Any:
        fields = {"state_filters": [], "producer_id_filters": [begun.id, empty.id]} | fields
        return ask_normalized(broker, ListTransactionsRequest, **fields)

    return {name: normalize(state, "transaction_start_time_ms") for name, state in described.items()} | {
        "begins_now": described["begun"].transaction_start_time_ms > 0,
        "listed": list_transactions(),
        "ongoing": list_transactions(state_filters=["Ongoing", "nonsense"]),
        "for_long": list_transactions(duration_filter=3_600_000),
        "by_pattern": list_transactions(transactional_id_pattern="begun.*"),
        "broken_pattern": list_transactions(transactional_id_pattern="(begun"),
    }


def producers(broker: Broker) -> Any:
    """The active producers of a partition, as DescribeProducers reports them."""
    topic, producer = broker.create_topic(), TransactionalProducer(broker)
    producer.write(topic)
    produce(broker, topic, valid_batch())
    response = broker.ask(DescribeProducersRequest, topics=[{"name": topic, "partition_indexes": [0, 9]}]).topics[0]
    active = response.partitions[0].active_producers[0]
    unknown = [{"name": broker.unique_name(), "partition_indexes": [0]}, {"name": "", "partition_indexes": [0]}]
    return {
        "active": normalize(active, "last_timestamp"),
        "has_a_time": active.last_timestamp > 0,
        "partition_9": normalize(response.partitions[1]),
        "unknown": ask_normalized(broker, DescribeProducersRequest, topics=unknown),
    }


def _end_with_retries(producer: TransactionalProducer, **options: Any) -> str:
    error = CONCURRENT_TRANSACTIONS

    def try_end() -> bool:
        nonlocal error
        error = producer.end(**options)
        return error != CONCURRENT_TRANSACTIONS

    wait_for(try_end, READY_SECONDS, f"the end of a transaction of {producer.name}")
    return error


def _verify_partition(producer: TransactionalProducer, topic: str) -> Any:
    """Sends the verify-only AddPartitionsToTxn that a leader sends before it appends transactional records."""
    transaction = {
        "transactional_id": producer.name,
        "producer_id": producer.id,
        "producer_epoch": producer.epoch,
        "verify_only": True,
    }
    transaction["topics"] = [{"name": topic, "partitions": [0]}]
    return ask_normalized(producer.broker, AddPartitionsToTxnRequest, 5, transactions=[transaction])
