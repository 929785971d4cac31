"""Crash: Arroyo does not retry a commit that the group coordinator rejects while it loads its offsets."""

from concurrent.futures import ThreadPoolExecutor

import pytest
from arroyo import Topic
from arroyo.backends.kafka import KafkaConsumer, build_kafka_consumer_configuration
from arroyo.commit import IMMEDIATE
from arroyo.processing import StreamProcessor
from arroyo.processing.strategies import CommitOffsets, ProcessingStrategyFactory, RunTask

TIMEOUT = 20


@pytest.mark.chronik(nodes=3, topics={"orders": 1})
def test_every_order_is_handled_and_committed(chronik_cluster):
    chronik_cluster.produce_many("orders", ["a", "b", "c"])
    handled = set()

    class Factory(ProcessingStrategyFactory):
        def create_with_partitions(self, commit, partitions):
            return RunTask(lambda message: handled.add(message.payload.value), CommitOffsets(commit))

    config = build_kafka_consumer_configuration(
        {"bootstrap.servers": chronik_cluster.bootstrap_servers}, "shipping", auto_offset_reset="earliest"
    )
    processor = StreamProcessor(KafkaConsumer(config), Topic("orders"), Factory(), IMMEDIATE)
    with ThreadPoolExecutor() as pool:
        running = pool.submit(processor.run)
        try:
            chronik_cluster.wait_for_group("shipping", "orders", timeout=TIMEOUT)
        finally:
            processor.signal_shutdown()
            running.result(TIMEOUT)
    assert sorted(handled) == [b"a", b"b", b"c"]
