"""Stall: the group metadata for transactions is cached, and every commit fails once the member's epoch has changed.

Modelled on the mechanism of atleon/atleon#595.
"""

import contextlib

import pytest
from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition
from support import TIMEOUT, both_versions, running

BACKOFF_SECONDS = 0.2


def enrich(stop, servers, fixed):
    producer = Producer({"bootstrap.servers": servers, "transactional.id": "enricher-1"})
    producer.init_transactions()
    consumer = Consumer(
        {
            "bootstrap.servers": servers,
            "group.id": "enricher",
            "group.protocol": "consumer",
            "auto.offset.reset": "earliest",
            "enable.auto.commit": False,
        }
    )
    metadata = None
    consumer.subscribe(["clicks"])
    with contextlib.closing(consumer):
        while not stop.is_set():
            message = consumer.poll(0.1)
            if message is None or message.error():
                continue
            if fixed or metadata is None:
                metadata = consumer.consumer_group_metadata()
            producer.begin_transaction()
            try:
                producer.produce("enriched", message.value().upper())
                producer.flush()
                offsets = [TopicPartition("clicks", message.partition(), message.offset() + 1)]
                producer.send_offsets_to_transaction(offsets, metadata)
                producer.commit_transaction()
            except KafkaException as error:
                if not error.args[0].txn_requires_abort():
                    raise
                producer.abort_transaction()
                consumer.seek(TopicPartition("clicks", message.partition(), message.offset()))
                stop.wait(BACKOFF_SECONDS)


@pytest.mark.chronik(topics={"clicks": 1, "enriched": 1})
@both_versions
def test_each_click_is_enriched_once(chronik_cluster, fixed):
    chronik_cluster.produce_many("clicks", ["a", "b", "c"])
    with running(enrich, chronik_cluster.bootstrap_servers, fixed):
        records = chronik_cluster.wait_for_records("enriched", 3, timeout=TIMEOUT)
    assert [record.text for record in records] == ["A", "B", "C"]
