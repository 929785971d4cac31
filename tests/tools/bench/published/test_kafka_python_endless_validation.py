"""Stall: after a leader election, the consumer validates its position repeatedly and never fetches again."""

import time

import pytest
from kafka import KafkaConsumer

TIMEOUT = 15


@pytest.mark.chronik(topics={"orders": 1})
def test_orders_are_received_as_they_arrive(chronik_cluster):
    options = {"group_id": "billing", "auto_offset_reset": "earliest"}
    received = set()
    with KafkaConsumer("orders", bootstrap_servers=chronik_cluster.bootstrap_servers, **options) as consumer:
        for order in (b"a", b"b", b"c"):
            chronik_cluster.produce("orders", order)
            deadline = time.monotonic() + TIMEOUT
            while order not in received and time.monotonic() < deadline:
                for records in consumer.poll(timeout_ms=1000).values():
                    received.update(record.value for record in records)
            assert order in received
