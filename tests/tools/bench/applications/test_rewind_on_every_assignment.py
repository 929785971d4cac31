"""Duplicates: the assign callback moves to the start position after every rebalance, not only after the first.

Modelled on the mechanism of confluentinc/confluent-kafka-python#514.
"""

import contextlib

import pytest
from kafka import ConsumerRebalanceListener, KafkaConsumer
from support import TIMEOUT, both_versions, running


def tail(stop, servers, start, shown, fixed):
    consumer = KafkaConsumer(bootstrap_servers=servers, group_id="tail", enable_auto_commit=False)
    position = start

    class Listener(ConsumerRebalanceListener):
        def on_partitions_revoked(self, revoked):
            pass

        def on_partitions_assigned(self, assigned):
            for partition in assigned:
                consumer.seek(partition, position if fixed else start)

    consumer.subscribe(["log"], listener=Listener())
    with contextlib.closing(consumer):
        while not stop.is_set():
            for records in consumer.poll(500).values():
                shown.extend(record.value for record in records)
                position = records[-1].offset + 1


@pytest.mark.chronik(topics={"log": 1})
@both_versions
def test_lines_are_shown_from_the_start_offset(chronik_cluster, fixed):
    chronik_cluster.produce_many("log", ["boot", "listen", "accept", "close"])
    shown = []
    with running(tail, chronik_cluster.bootstrap_servers, 1, shown, fixed):
        chronik_cluster.wait_for(lambda: b"close" in shown, timeout=TIMEOUT)
    assert shown == [b"listen", b"accept", b"close"]
