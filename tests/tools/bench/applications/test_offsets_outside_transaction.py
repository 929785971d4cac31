"""Duplicates: a route writes in a transaction, but commits the offsets of its input separately.

Modelled on the mechanism of apache/camel#26557.
"""

import os
import sys

import pytest
from confluent_kafka import Consumer, Producer, TopicPartition
from support import TIMEOUT, both_versions


def route(servers, fixed):
    """Exits on any error. The next process aborts the open transaction and starts at the committed offsets."""
    producer = Producer({"bootstrap.servers": servers, "transactional.id": "route-1"})
    producer.init_transactions()
    settings = {"group.id": "route", "auto.offset.reset": "earliest", "enable.auto.commit": False}
    consumer = Consumer({"bootstrap.servers": servers, **settings})
    consumer.subscribe(["orders"])
    try:
        while True:
            message = consumer.poll(0.1)
            if message is None or message.error():
                continue
            offsets = [TopicPartition("orders", message.partition(), message.offset() + 1)]
            producer.begin_transaction()
            producer.produce("shipments", message.value())
            if fixed:
                producer.send_offsets_to_transaction(offsets, consumer.consumer_group_metadata())
            producer.commit_transaction()
            if not fixed:
                consumer.commit(offsets=offsets, asynchronous=False)
    finally:
        consumer.close()


@pytest.mark.chronik(topics={"orders": 1, "shipments": 1})
@both_versions
def test_each_order_is_shipped_once(chronik_cluster, fixed):
    chronik_cluster.produce_many("orders", ["a", "b", "c"])
    with chronik_cluster.application([sys.executable, __file__], env={"FIXED": str(fixed)}):
        chronik_cluster.wait_for_records("shipments", where=lambda record: record.text == "c", timeout=TIMEOUT)
    assert [record.text for record in chronik_cluster.records("shipments")] == ["a", "b", "c"]


if __name__ == "__main__":
    route(os.environ["KAFKA_BOOTSTRAP_SERVERS"], os.environ["FIXED"] == "True")
