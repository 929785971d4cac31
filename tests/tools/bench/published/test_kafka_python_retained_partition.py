"""Stall: a consumer with a rebalance listener stops fetching the partitions that a rebalance assigns to it again."""

import time

import pytest
from kafka import ConsumerRebalanceListener, KafkaConsumer

TIMEOUT = 15


class Ownership(ConsumerRebalanceListener):
    def __init__(self):
        self.partitions = set()

    def on_partitions_assigned(self, assigned):
        self.partitions.update(assigned)

    def on_partitions_revoked(self, revoked):
        self.partitions.difference_update(revoked)


@pytest.mark.chronik(topics={"orders": 1})
def test_orders_are_received_as_they_arrive(chronik_cluster):
    servers, ownership, received = chronik_cluster.bootstrap_servers, Ownership(), set()
    with KafkaConsumer(bootstrap_servers=servers, group_id="billing", auto_offset_reset="earliest") as consumer:
        consumer.subscribe(["orders"], listener=ownership)
        for order in (b"a", b"b", b"c"):
            chronik_cluster.produce("orders", order)
            deadline = time.monotonic() + TIMEOUT
            while order not in received and time.monotonic() < deadline:
                for partition, records in consumer.poll(timeout_ms=1000).items():
                    assert partition in ownership.partitions
                    received.update(record.value for record in records)
            assert order in received
