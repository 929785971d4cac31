"""Stall: partitions are paused when revoked, and the assign callback resumes the assignment while it is still empty.

Modelled on the mechanism of openmeterio/openmeter#4987.
"""

import contextlib

import pytest
from confluent_kafka import Consumer
from support import TIMEOUT, both_versions, running


def meter(stop, servers, usage, fixed):
    consumer = Consumer(
        {
            "bootstrap.servers": servers,
            "group.id": "meter",
            "group.protocol": "consumer",
            "auto.offset.reset": "earliest",
        }
    )

    def on_assign(_, partitions):
        if not fixed:
            consumer.resume(consumer.assignment())
        consumer.incremental_assign(partitions)
        if fixed:
            consumer.resume(partitions)

    consumer.subscribe(["usage"], on_assign=on_assign, on_revoke=lambda _, partitions: consumer.pause(partitions))
    with contextlib.closing(consumer):
        while not stop.is_set():
            message = consumer.poll(0.1)
            if message is not None and not message.error():
                usage[message.offset()] = int(message.value())


@pytest.mark.chronik(topics={"usage": 1})
@both_versions
def test_usage_is_metered(chronik_cluster, fixed):
    chronik_cluster.produce_many("usage", [5, 7, 30])
    usage = {}
    with running(meter, chronik_cluster.bootstrap_servers, usage, fixed):
        chronik_cluster.wait_for(lambda: len(usage) == 3, timeout=TIMEOUT)
    assert sum(usage.values()) == 42
