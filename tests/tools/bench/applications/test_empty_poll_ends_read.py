"""Loss: a reader takes an empty poll for the end of the topic.

Modelled on the mechanism of Consdata/kouncil#274.
"""

import contextlib

import pytest
from kafka import KafkaConsumer, TopicPartition
from support import both_versions


def browse(servers, topic, fixed):
    with contextlib.closing(KafkaConsumer(bootstrap_servers=servers, auto_offset_reset="earliest")) as consumer:
        partitions = [TopicPartition(topic, number) for number in consumer.partitions_for_topic(topic)]
        consumer.assign(partitions)
        ends = consumer.end_offsets(partitions)
        values = []
        while any(consumer.position(partition) < end for partition, end in ends.items()):
            batches = consumer.poll(1000)
            if not batches and not fixed:
                break
            values.extend(record.value for records in batches.values() for record in records)
        return values


@pytest.mark.chronik(topics={"invoices": 2})
@both_versions
def test_all_records_are_listed(chronik_cluster, fixed):
    chronik_cluster.produce_many("invoices", ["a", "b", "c", "d"])
    assert sorted(browse(chronik_cluster.bootstrap_servers, "invoices", fixed)) == [b"a", b"b", b"c", b"d"]
