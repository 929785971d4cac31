"""Loss: a cooperative assignment lists only the added partitions, but the workers of all others are closed.

Modelled on the mechanism of line/decaton#98.
"""

import contextlib

import pytest
from confluent_kafka import Consumer
from support import TIMEOUT, both_versions, running


def dispatch(stop, servers, done, fixed):
    consumer = Consumer(
        {
            "bootstrap.servers": servers,
            "group.id": "workers",
            "partition.assignment.strategy": "cooperative-sticky",
            "auto.offset.reset": "earliest",
        }
    )
    workers = {}

    def on_assign(_, partitions):
        if not fixed:
            workers.clear()
        workers.update({assigned.partition: done.add for assigned in partitions})

    def on_revoke(_, partitions):
        for revoked in partitions:
            workers.pop(revoked.partition, None)

    consumer.subscribe(["tasks"], on_assign=on_assign, on_revoke=on_revoke)
    with contextlib.closing(consumer):
        while not stop.is_set():
            message = consumer.poll(0.1)
            if message is not None and not message.error() and message.partition() in workers:
                workers[message.partition()](message.value())


@pytest.mark.chronik(topics={"tasks": 2})
@both_versions
def test_all_tasks_are_done(chronik_cluster, fixed):
    chronik_cluster.produce_many("tasks", ["a", "b", "c", "d"])
    done = set()
    with running(dispatch, chronik_cluster.bootstrap_servers, done, fixed):
        chronik_cluster.wait_for(lambda: done == {b"a", b"b", b"c", b"d"}, timeout=TIMEOUT)
