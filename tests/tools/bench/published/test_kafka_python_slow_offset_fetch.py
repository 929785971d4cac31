"""Loss: if a poll times out before the committed offsets arrive, the consumer starts at `auto_offset_reset` instead."""

import contextlib
import time

import pytest
from kafka import KafkaConsumer, OffsetAndMetadata, TopicPartition

TIMEOUT = 15


def connect(servers):
    return contextlib.closing(KafkaConsumer(bootstrap_servers=servers, group_id="billing"))


@pytest.mark.chronik(topics={"orders": 1})
def test_a_consumer_resumes_at_the_committed_offset(chronik_cluster):
    chronik_cluster.produce_many("orders", ["billed", "a", "b", "c"])
    with connect(chronik_cluster.bootstrap_servers) as previous:
        previous.commit({TopicPartition("orders", 0): OffsetAndMetadata(1, "", -1)})

    expected, received = {b"a", b"b", b"c"}, set()
    with connect(chronik_cluster.bootstrap_servers) as consumer:
        consumer.subscribe(["orders"])
        deadline = time.monotonic() + TIMEOUT
        while received != expected and time.monotonic() < deadline:
            for records in consumer.poll(timeout_ms=1000).values():
                received.update(record.value for record in records)
    assert received == expected
