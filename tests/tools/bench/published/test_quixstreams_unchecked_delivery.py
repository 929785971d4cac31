"""Loss: Quix Streams commits the offset of an input record without checking that its output was delivered."""

import os
from pathlib import Path

import pytest

COMMAND = [os.environ["APPLICATION_PYTHON"], Path(__file__).with_name("older_python") / "quix_billing.py"]
TIMEOUT = 30


@pytest.mark.chronik(nodes=3, topics={"orders": 1, "bills": 1})
def test_every_order_is_billed(chronik_cluster, tmp_path):
    chronik_cluster.produce_many("orders", ["a", "b", "c"])
    with chronik_cluster.application([*COMMAND, tmp_path]):
        chronik_cluster.wait_for(
            lambda: {record.text for record in chronik_cluster.records("bills")} == {"A", "B", "C"}, TIMEOUT
        )
