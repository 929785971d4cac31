"""Crash: after a rebalance under backpressure, Arroyo treats the consumer as paused and rejects its next record."""

import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from arroyo import Topic
from arroyo.backends.kafka import KafkaConsumer, build_kafka_consumer_configuration
from arroyo.commit import IMMEDIATE
from arroyo.processing import StreamProcessor
from arroyo.processing.strategies import CommitOffsets, ProcessingStrategyFactory, RunTaskInThreads

TIMEOUT = 20
# Arroyo pauses the consumer after 1 s of backpressure.
SLOW_ORDER_SECONDS = 2


@pytest.mark.chronik(nodes=3, topics={"orders": 1})
def test_orders_wait_behind_a_slow_one(chronik_cluster):
    chronik_cluster.produce_many("orders", ["a", "b", "c"])
    handled = set()

    def ship(message):
        if message.payload.value == b"a":
            time.sleep(SLOW_ORDER_SECONDS)
        handled.add(message.payload.value)

    class Factory(ProcessingStrategyFactory):
        def create_with_partitions(self, commit, partitions):
            return RunTaskInThreads(ship, concurrency=1, max_pending_futures=1, next_step=CommitOffsets(commit))

    config = build_kafka_consumer_configuration(
        {"bootstrap.servers": chronik_cluster.bootstrap_servers}, "shipping", auto_offset_reset="earliest"
    )
    # With the default of 3 s, the test would end before the second heartbeat.
    config["heartbeat.interval.ms"] = 500
    processor = StreamProcessor(KafkaConsumer(config), Topic("orders"), Factory(), IMMEDIATE)
    with ThreadPoolExecutor() as pool:
        running = pool.submit(processor.run)
        try:
            chronik_cluster.wait_for_group("shipping", "orders", timeout=TIMEOUT)
        finally:
            processor.signal_shutdown()
            running.result(TIMEOUT)
    assert sorted(handled) == [b"a", b"b", b"c"]
