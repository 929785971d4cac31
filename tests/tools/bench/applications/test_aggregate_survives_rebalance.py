"""Duplicates: a cache is rebuilt from the start of each assigned partition, but keeps its sums over a rebalance.

Modelled on the mechanism of akka/alpakka-kafka#93.
"""

import contextlib

import pytest
from kafka import ConsumerRebalanceListener, KafkaConsumer
from support import TIMEOUT, both_versions, running


def aggregate(stop, servers, name, sums, fixed):
    consumer = KafkaConsumer(
        bootstrap_servers=servers,
        client_id=name,
        group_id="cache",
        auto_offset_reset="earliest",
        enable_auto_commit=False,
        heartbeat_interval_ms=500,
    )

    class Listener(ConsumerRebalanceListener):
        def on_partitions_revoked(self, revoked):
            if fixed:
                for partition in revoked:
                    sums.pop(partition, None)

        def on_partitions_assigned(self, assigned):
            if fixed:
                for partition in assigned:
                    sums[partition] = 0
                    consumer.seek_to_beginning(partition)

    consumer.subscribe(["sales"], listener=Listener())
    with contextlib.closing(consumer):
        while not stop.is_set():
            for partition, records in consumer.poll(500).items():
                sums[partition] = sums.get(partition, 0) + sum(int(record.value) for record in records)


@pytest.mark.chronik(topics={"sales": 2})
@both_versions
def test_two_members_hold_the_total(chronik_cluster, fixed):
    first, second = {}, {}
    with (
        running(aggregate, chronik_cluster.bootstrap_servers, "cache-1", first, fixed),
        running(aggregate, chronik_cluster.bootstrap_servers, "cache-2", second, fixed),
    ):
        chronik_cluster.wait_for_members("cache", 2, timeout=TIMEOUT)
        chronik_cluster.produce_many("sales", [1, 10, 100, 1000])
        chronik_cluster.wait_for(lambda: sum([*first.values(), *second.values()]) == 1111, timeout=TIMEOUT)
