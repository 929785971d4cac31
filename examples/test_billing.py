"""A consumer with a delivery bug that its test does not show, and the fix.

All three tests pass with `pytest`. With `pytest --chronik-explore`, the first one fails.
"""

import contextlib
import json
import threading

import pytest
from kafka import KafkaConsumer
from kafka.errors import KafkaError

ORDERS = [{"id": 1, "amount": 10}, {"id": 2, "amount": 20}, {"id": 3, "amount": 30}]

pytestmark = pytest.mark.chronik(topics={"orders": 1})


class Ledger:
    """Has the bug: an order that Kafka delivers again is billed again."""

    def __init__(self):
        self.total = 0

    def bill(self, order):
        self.total += order["amount"]


class IdempotentLedger(Ledger):
    def __init__(self):
        super().__init__()
        self.billed = set()

    def bill(self, order):
        if order["id"] not in self.billed:
            self.billed.add(order["id"])
            super().bill(order)


def consume(servers, ledger, stop):
    options = {"group_id": "billing", "auto_offset_reset": "earliest", "enable_auto_commit": False}
    with KafkaConsumer("orders", bootstrap_servers=servers, **options) as consumer:
        while not stop.is_set():
            for records in consumer.poll(timeout_ms=1000).values():
                for record in records:
                    ledger.bill(json.loads(record.value))
                # A commit fails if the group has rebalanced. Kafka then delivers the records again.
                with contextlib.suppress(KafkaError):
                    consumer.commit()


def bill_orders(cluster, ledger):
    cluster.produce_many("orders", ORDERS)
    stop = threading.Event()
    thread = threading.Thread(target=consume, args=(cluster.bootstrap_servers, ledger, stop))
    thread.start()
    try:
        cluster.wait_for_group("billing")
    finally:
        stop.set()
        thread.join()
    return ledger.total


def test_total(chronik_cluster):
    assert bill_orders(chronik_cluster, Ledger()) == 60


def test_total_after_the_fix(chronik_cluster):
    assert bill_orders(chronik_cluster, IdempotentLedger()) == 60


@pytest.mark.chronik(faults="evict@OffsetCommit:billing#1")
def test_total_when_the_commit_fails(chronik_cluster):
    assert bill_orders(chronik_cluster, IdempotentLedger()) == 60
