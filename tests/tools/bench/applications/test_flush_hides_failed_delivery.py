"""Loss: an outbox confirms its rows after a flush, which also returns when a delivery has failed permanently.

Modelled on the mechanism of lukashes/outboxx#110.
"""

import pytest
from confluent_kafka import Producer
from support import TIMEOUT, both_versions, running


def relay(stop, servers, outbox, fixed):
    producer = Producer({"bootstrap.servers": servers})
    failed = set()

    def on_delivery(error, message):
        if error:
            failed.add(message.value())

    while not stop.wait(0.05):
        failed.clear()
        for row in outbox:
            producer.produce("events", row, on_delivery=on_delivery if fixed else None)
        producer.flush()
        outbox[:] = [row for row in outbox if row in failed]


@pytest.mark.chronik(topics={"events": 1})
@both_versions
def test_the_outbox_is_relayed(chronik_cluster, fixed):
    outbox = [b"created", b"paid", b"shipped"]
    with running(relay, chronik_cluster.bootstrap_servers, outbox, fixed):
        chronik_cluster.wait_for(lambda: not outbox, timeout=TIMEOUT)
    assert {record.text for record in chronik_cluster.records("events")} == {"created", "paid", "shipped"}
