"""Reordering: a producer without idempotence has several batches in flight, and a retried one is stored last.

Modelled on the mechanism of AbsaOSS/spline-spark-agent#314.
"""

import contextlib

import pytest
from kafka import KafkaProducer
from support import TIMEOUT, both_versions

# Two documents of this size do not fit into one batch.
DOCUMENT = b"x" * 10_000


def dispatch(servers, stages, fixed):
    producer = KafkaProducer(
        bootstrap_servers=servers, enable_idempotence=False, max_in_flight_requests_per_connection=1 if fixed else 5
    )
    with contextlib.closing(producer):
        for delivery in [producer.send("lineage", DOCUMENT, key=stage) for stage in stages]:
            delivery.get(TIMEOUT)


@pytest.mark.chronik(topics={"lineage": 1})
@both_versions
def test_stages_are_published_in_order(chronik_cluster, fixed):
    stages = [b"plan", b"start", b"end"]
    dispatch(chronik_cluster.bootstrap_servers, stages, fixed)
    # The readers ignore a stage that they have already seen.
    assert list(dict.fromkeys(record.key for record in chronik_cluster.records("lineage"))) == stages
