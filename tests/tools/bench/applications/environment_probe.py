"""A cheap test that needs `chronik_env`, with which the benchmark measures the CPU time of a run."""

import os
from pathlib import Path

from kafka import KafkaProducer
from support import TIMEOUT

# Applications that need `chronik_env` read their settings on import.
SERVERS = os.environ["KAFKA_BOOTSTRAP_SERVERS"]


def test_orders_are_published(chronik_session_cluster):
    # The search's report counts only schedules, not the recordings and confirmations.
    with Path(os.environ["RUNS_FILE"]).open("a") as runs:
        runs.write("run\n")
    chronik_session_cluster.create_topic("orders")
    with KafkaProducer(bootstrap_servers=SERVERS) as producer:
        for order in (b"a", b"b", b"c"):
            producer.send("orders", order).get(TIMEOUT)
    assert [record.text for record in chronik_session_cluster.records("orders")] == ["a", "b", "c"]
