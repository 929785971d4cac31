"""Stall: a backfill waits for a record at the last offset, which a transaction marker can occupy.

Modelled on the mechanism of risingwavelabs/risingwave#24717.
"""

import contextlib

import pytest
from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, KafkaException, TopicPartition
from support import TIMEOUT, both_versions, running


def end_offset(consumer, partition):
    while True:
        with contextlib.suppress(KafkaException):
            return consumer.get_watermark_offsets(partition, timeout=5)[1]


def backfill(stop, servers, tables, fixed):
    settings = {"group.id": "backfill", "enable.auto.commit": False, "enable.partition.eof": fixed}
    with contextlib.closing(Consumer({"bootstrap.servers": servers, **settings})) as consumer:
        partition = TopicPartition("changes", 0, OFFSET_BEGINNING)
        end, rows = end_offset(consumer, partition), []
        consumer.assign([partition])
        while not stop.is_set():
            message = consumer.poll(0.1)
            if message is None:
                continue
            if message.error():
                is_complete = message.error().code() == KafkaError._PARTITION_EOF and message.offset() >= end
            else:
                rows.append(message.value())
                is_complete = message.offset() == end - 1
            if is_complete:
                tables.append(rows)
                return


@pytest.mark.chronik(topics={"changes": 1})
@both_versions
def test_the_table_is_backfilled(chronik_cluster, fixed):
    chronik_cluster.produce_many("changes", ["a", "b", "c"])
    tables = []
    with running(backfill, chronik_cluster.bootstrap_servers, tables, fixed):
        chronik_cluster.wait_for(lambda: tables, timeout=TIMEOUT)
    assert tables == [[b"a", b"b", b"c"]]
