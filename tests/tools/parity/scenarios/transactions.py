"""Transactions: who may begin, write and end them, and how producers are told apart."""

from __future__ import annotations

from typing import Any

from kafka.protocol.admin import DescribeProducersRequest, DescribeTransactionsRequest, ListTransactionsRequest
from kafka.protocol.producer import AddPartitionsToTxnRequest, InitProducerIdRequest

from chronik.testing import wait_for

from ..broker import READY_SECONDS, Broker
from ..groups import committed, joined
from ..members import Member
from ..normalize import normalize, reply
from ..partition import fetch, plain, produce, producer_id
from ..transactions import BUSY, Transaction


def identities(broker: Broker) -> Any:
    cases: dict[str, tuple[str | None, dict[str, Any]]] = {
        "idempotent": (None, {}),
        "idempotent_without_a_timeout": (None, {"transaction_timeout_ms": 0}),
        "transactional": (broker.name(), {}),
        "empty_name": ("", {}),
        "timeout_0": (broker.name(), {"transaction_timeout_ms": 0}),
        "timeout_negative": (broker.name(), {"transaction_timeout_ms": -1}),
        "longest_timeout": (broker.name(), {"transaction_timeout_ms": 900_000}),
        "timeout_too_long": (broker.name(), {"transaction_timeout_ms": 900_001}),
        "id_without_an_epoch": (broker.name(), {"producer_id": 5}),
        "epoch_without_an_id": (broker.name(), {"producer_epoch": 5}),
        "id_of_another": (broker.name(), {"producer_id": 5, "producer_epoch": 5}),
    }
    return {name: normalize(producer_id(broker, of, **fields)) for name, (of, fields) in cases.items()}


def identities_once_more(broker: Broker) -> Any:
    """Each new one has the next epoch; who still has an older one may not have another."""
    name = broker.name()
    first = producer_id(broker, name)
    second = producer_id(broker, name)
    known = {"producer_id": first.producer_id}
    return {
        "same_id": first.producer_id == second.producer_id,
        "epochs": [first.producer_epoch, second.producer_epoch],
        "by_the_second": normalize(producer_id(broker, name, **known, producer_epoch=second.producer_epoch)),
        "by_the_second_again": normalize(producer_id(broker, name, **known, producer_epoch=second.producer_epoch)),
        "by_the_first": normalize(producer_id(broker, name, **known, producer_epoch=first.producer_epoch)),
        "by_one_to_come": normalize(producer_id(broker, name, **known, producer_epoch=99)),
        "in_version_2": reply(broker, InitProducerIdRequest, 2, transactional_id=name, transaction_timeout_ms=9000),
    }


def partitions(broker: Broker) -> Any:
    topic, one = broker.topic(), Transaction(broker)
    return {
        "good": one.add_partition(topic),
        "again": one.add_partition(topic),
        "partition_9": one.add_partition(topic, 9),
        "unknown_topic": one.add_partition(broker.name()),
        "old_epoch": one.add_partition(topic, producer_epoch=-1),
        "epoch_to_come": one.add_partition(topic, producer_epoch=9),
        "id_of_another": one.add_partition(topic, producer_id=one.id + 5000),
        "unknown_name": one.add_partition(topic, transactional_id=broker.name()),
        "empty_name": one.add_partition(topic, transactional_id=""),
        "verified": _verify(one, topic),
        "verified_another": _verify(one, broker.topic()),
    }


def ends(broker: Broker) -> Any:
    topic, one, two = broker.topic(), Transaction(broker), Transaction(broker)
    results = {"of_nothing": one.end(), "aborted_nothing": one.end(committed=False)}
    one.write(topic)
    results |= {
        "old_epoch": one.end(producer_epoch=-1),
        "epoch_to_come": one.end(producer_epoch=9),
        "id_of_another": one.end(producer_id=one.id + 5000),
        "unknown_name": one.end(transactional_id=broker.name()),
        "empty_name": one.end(transactional_id=""),
        "good": one.end(),
        "again": _when_clear(one, committed=True),
        "otherwise": _when_clear(one, committed=False),
    }
    two.write(topic)
    return results | {"aborted": two.end(committed=False), "aborted_again": _when_clear(two, committed=False)}


def writes(broker: Broker) -> Any:
    """Version 11 of Produce wants the partition named before, version 12 names it itself."""
    topic, one = broker.topic(), Transaction(broker)
    results = {
        "not_added": one.send(topic),
        "not_added_in_version_12": one.send(topic, version=12),
        "added": one.add_partition(topic),
        "after_that": one.send(topic),
        "old_epoch": one.send(topic, producer_epoch=-1),
        "epoch_to_come": one.send(topic, producer_epoch=9),
        "not_transactional": one.send(topic, attributes=0),
        "ended": one.end(),
    }
    one.wait_for_the_end(topic)
    return results | {"after_the_end": one.send(topic)}


def fenced(broker: Broker) -> Any:
    """A second producer of the same name ends what the first had begun."""
    topic, one = broker.topic(), Transaction(broker)
    one.write(topic)

    def is_given() -> bool:
        return producer_id(broker, one.name).error_code == 0

    wait_for(is_given, READY_SECONDS, "a new identity")
    one.wait_for_the_end(topic)
    return {
        "adds": one.add_partition(topic),
        "sends": one.send(topic),
        "adds_offsets": one.add_offsets("group"),
        "ends": one.end(),
        "offsets": one.commit_offset("group", topic),
        "left": normalize(fetch(broker, topic, isolation_level=1)),
    }


def in_the_second_version(broker: Broker) -> Any:
    """Every end gives the next epoch, and offsets need no request before them."""
    topic, group, one = broker.topic(), broker.name(), Transaction(broker)
    results = {
        "sent": one.send(topic, version=12),
        "offsets": one.commit_offset(group, topic, version=5),
        "ended": one.end(version=5),
    }
    one.wait_for_the_end(topic)
    return results | {
        "sent_with_the_old_epoch": one.send(topic, version=12),
        "offsets_with_the_old_epoch": one.commit_offset(group, topic, version=5),
        "ended_again": _when_clear(one, committed=True, version=5),
    }


def offsets(broker: Broker) -> Any:
    topic, group, classic, one = broker.topic(), broker.name(), broker.name(), Transaction(broker)
    member = joined(broker, classic).member_id
    consumers = broker.name()
    consumer = Member(broker, consumers)
    consumer.join(topic)
    consumer.owns(1)
    results = {
        "not_added": one.commit_offset(group, topic),
        "no_group": one.commit_offset("", topic),
        "added": one.add_offsets(group),
    }
    for name in (classic, consumers):
        one.add_offsets(name)
    results |= {
        "good": one.commit_offset(group, topic),
        "before_the_end": normalize(committed(broker, group, topic)),
        "unknown_topic": one.commit_offset(group, broker.name()),
        "no_group_added": one.add_offsets(""),
        "old_epoch": one.commit_offset(group, topic, producer_epoch=-1),
        "unknown_member": one.commit_offset(group, topic, member_id="nobody", generation_id=1),
        "of_a_member": one.commit_offset(classic, topic, member_id=member, generation_id=1),
        "of_an_old_generation": one.commit_offset(classic, topic, member_id=member, generation_id=0),
        "of_a_consumer": one.commit_offset(consumers, topic, member_id=consumer.id, generation_id=consumer.epoch),
        "of_an_old_epoch": one.commit_offset(consumers, topic, member_id=consumer.id, generation_id=0),
        "of_an_unknown_consumer": one.commit_offset(consumers, topic, member_id="nobody", generation_id=1),
        "ended": one.end(),
    }
    _when_clear(one, committed=True)
    return results | {"after_the_end": normalize(committed(broker, group, topic))}


def descriptions(broker: Broker) -> Any:
    topic, begun, empty = broker.topic(), Transaction(broker, broker.name("begun")), Transaction(broker)
    begun.write(topic)
    transactional_ids = {"begun": begun.name, "empty": empty.name, "unknown": broker.name("unknown"), "no_name": ""}
    described = {
        name: broker.ask(DescribeTransactionsRequest, transactional_ids=[one]).transaction_states[0]
        for name, one in transactional_ids.items()
    }

    def list_transactions(**fields: Any) -> Any:
        fields = {"state_filters": [], "producer_id_filters": [begun.id, empty.id]} | fields
        return reply(broker, ListTransactionsRequest, **fields)

    return {name: normalize(one, "transaction_start_time_ms") for name, one in described.items()} | {
        "begins_now": described["begun"].transaction_start_time_ms > 0,
        "listed": list_transactions(),
        "ongoing": list_transactions(state_filters=["Ongoing", "nonsense"]),
        "for_long": list_transactions(duration_filter=3_600_000),
        "by_pattern": list_transactions(transactional_id_pattern="begun.*"),
        "broken_pattern": list_transactions(transactional_id_pattern="(begun"),
    }


def producers(broker: Broker) -> Any:
    """Who writes to a partition, as DescribeProducers tells it."""
    topic, one = broker.topic(), Transaction(broker)
    one.write(topic)
    produce(broker, topic, plain())
    response = broker.ask(DescribeProducersRequest, topics=[{"name": topic, "partition_indexes": [0, 9]}]).topics[0]
    active = response.partitions[0].active_producers[0]
    unknown = [{"name": broker.name(), "partition_indexes": [0]}, {"name": "", "partition_indexes": [0]}]
    return {
        "active": normalize(active, "last_timestamp"),
        "has_a_time": active.last_timestamp > 0,
        "partition_9": normalize(response.partitions[1]),
        "unknown": reply(broker, DescribeProducersRequest, topics=unknown),
    }


def _when_clear(one: Transaction, **how: Any) -> str:
    error = BUSY

    def is_clear() -> bool:
        nonlocal error
        error = one.end(**how)
        return error != BUSY

    wait_for(is_clear, READY_SECONDS, f"the end of a transaction of {one.name}")
    return error


def _verify(one: Transaction, topic: str) -> Any:
    """What brokers ask each other before they take records."""
    wanted = {"transactional_id": one.name, "producer_id": one.id, "producer_epoch": one.epoch, "verify_only": True}
    wanted["topics"] = [{"name": topic, "partitions": [0]}]
    return reply(one.broker, AddPartitionsToTxnRequest, 5, transactions=[wanted])
