"""Crash: an idempotent producer assumes that a batch that timed out was stored.

If it was not, the broker rejects the next batch in flight as out of order, and the producer fails permanently.
"""

import pytest
from confluent_kafka import Producer

TIMEOUT = 15


@pytest.mark.chronik(topics={"readings": 1})
def test_several_batches_are_stored_in_order(chronik_cluster):
    settings = {"enable.idempotence": True, "batch.num.messages": 2}
    producer = Producer({"bootstrap.servers": chronik_cluster.bootstrap_servers, **settings})
    readings, errors = [b"%d" % number for number in range(10)], []

    def on_delivery(error, _):
        if error:
            errors.append(error)

    for reading in readings:
        producer.produce("readings", reading, on_delivery=on_delivery)
    assert producer.flush(TIMEOUT) == 0
    assert errors == []
    assert [record.value for record in chronik_cluster.records("readings")] == readings
