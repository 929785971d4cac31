"""Crash: the revoke callback also runs for lost partitions, and its commit then ends the consumer.

Modelled on the mechanism of nomisRev/kotlin-kafka#220.
"""

import contextlib

import pytest
from confluent_kafka import Consumer, KafkaException, TopicPartition
from support import TIMEOUT, both_versions, running


def notify(stop, servers, notified, fixed):
    consumer = Consumer(
        {
            "bootstrap.servers": servers,
            "group.id": "notifier",
            "auto.offset.reset": "earliest",
            "enable.auto.commit": False,
        }
    )
    uncommitted = {}

    def commit():
        if uncommitted:
            consumer.commit(offsets=list(uncommitted.values()), asynchronous=False)
            uncommitted.clear()

    def try_commit():
        with contextlib.suppress(KafkaException):
            commit()

    def on_revoke(_, partitions):
        if fixed:
            try_commit()
            uncommitted.clear()
        else:
            commit()

    consumer.subscribe(["signups"], on_revoke=on_revoke)
    with contextlib.closing(consumer):
        while not stop.is_set():
            message = consumer.poll(0.1)
            if message is not None and not message.error():
                notified.add(message.value())
                uncommitted[message.partition()] = TopicPartition("signups", message.partition(), message.offset() + 1)
                try_commit()


@pytest.mark.chronik(topics={"signups": 1})
@both_versions
def test_every_signup_is_notified(chronik_cluster, fixed):
    chronik_cluster.produce_many("signups", ["ada", "bob", "eve"])
    notified = set()
    with running(notify, chronik_cluster.bootstrap_servers, notified, fixed):
        chronik_cluster.wait_for_group("notifier", "signups", timeout=TIMEOUT)
    assert notified == {b"ada", b"bob", b"eve"}
