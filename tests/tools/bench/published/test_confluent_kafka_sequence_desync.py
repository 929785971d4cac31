"""Crash: an idempotent producer assumes that a batch that timed out was stored.

If it was not, the broker rejects the next batch in flight as out of order, and the producer fails permanently.
"""

import os
from pathlib import Path

import pytest

COMMAND = [os.environ["APPLICATION_PYTHON"], Path(__file__).with_name("older_python") / "send_readings.py"]


@pytest.mark.chronik(topics={"readings": 1})
def test_several_batches_are_stored_in_order(chronik_cluster):
    readings = [str(number) for number in range(10)]
    assert chronik_cluster.application([*COMMAND, *readings], restart=False).wait() == 0
    assert [record.text for record in chronik_cluster.records("readings")] == readings
