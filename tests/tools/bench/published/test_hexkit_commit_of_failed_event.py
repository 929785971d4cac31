"""Loss: hexkit commits automatically, so a subscriber whose handler fails commits that event when it shuts down."""

import os
from pathlib import Path

import pytest

COMMAND = [os.environ["APPLICATION_PYTHON"], Path(__file__).with_name("older_python") / "hexkit_billing.py"]
TIMEOUT = 30
HEADERS = {"type": "ordered", "correlation_id": "0b1f6f0e-5d0c-4a53-9d3e-7c2a4f8e6b11"}


@pytest.mark.chronik(nodes=3, topics={"orders": 1, "bills": 1})
def test_every_order_is_billed(chronik_cluster):
    for order in "abc":
        chronik_cluster.produce("orders", {"id": order}, key=order, headers=HEADERS)
    with chronik_cluster.application(COMMAND):
        chronik_cluster.wait_for(
            lambda: {record.key for record in chronik_cluster.records("bills")} == {b"a", b"b", b"c"}, TIMEOUT
        )
