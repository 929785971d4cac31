"""Reordering: the watermark follows the fastest partition, so the events of a slower one are emitted too late.

Modelled on the mechanism of apache/flink#1839.
"""

import contextlib
import time

import pytest
from kafka import KafkaConsumer, TopicPartition
from support import TIMEOUT, both_versions, running

WATERMARK_INTERVAL_SECONDS = 0.7


def merge(stop, servers, emitted, fixed):
    """Emits the events of both partitions by their time, which does not decrease within a partition."""
    latest = {TopicPartition("readings", number): 0 for number in range(2)}
    buffer, due = [], None
    with contextlib.closing(KafkaConsumer(bootstrap_servers=servers, auto_offset_reset="earliest")) as consumer:
        consumer.assign(list(latest))
        while not stop.is_set():
            for partition, records in consumer.poll(100).items():
                buffer.extend(int(record.value) for record in records)
                latest[partition] = buffer[-1]
                due = due or time.monotonic() + WATERMARK_INTERVAL_SECONDS
            if due and time.monotonic() >= due:
                watermark = min(latest.values()) if fixed else max(latest.values())
                emitted.extend(sorted(event for event in buffer if event <= watermark))
                buffer, due = [event for event in buffer if event > watermark], None


@pytest.mark.chronik(topics={"readings": 2})
@both_versions
def test_events_are_emitted_in_time_order(chronik_cluster, fixed):
    for partition, times in enumerate([(1, 3, 5), (2, 4, 5)]):
        for event in times:
            chronik_cluster.produce("readings", event, partition=partition)
    emitted = []
    with running(merge, chronik_cluster.bootstrap_servers, emitted, fixed):
        chronik_cluster.wait_for(lambda: len(emitted) == 6, timeout=TIMEOUT)
    assert emitted == [1, 2, 3, 4, 5, 5]
