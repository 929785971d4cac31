"""Stall: Quix Streams does not resume a changelog partition that is assigned while it is already restoring state."""

import json
import os
from pathlib import Path

import pytest

COMMAND = [os.environ["APPLICATION_PYTHON"], Path(__file__).with_name("older_python") / "quix_basket.py"]
# Longer than the program's own timeout, so that a stall shows as a wrong basket.
TIMEOUT = 60


def fill_basket(cluster, state_dir, last_item):
    """Runs an instance until it has handled `last_item`, and returns the basket at that point."""
    result = state_dir.with_suffix(".json")
    assert cluster.application([*COMMAND, state_dir, last_item, result], restart=False).wait(TIMEOUT) == 0
    return json.loads(result.read_text())


@pytest.mark.chronik(nodes=3, topics={"items": 1})
def test_a_new_instance_restores_the_basket(chronik_cluster, tmp_path):
    chronik_cluster.produce_many("items", ["a", "b"], key="ada")
    assert fill_basket(chronik_cluster, tmp_path / "old", "b") == ["a", "b"]
    chronik_cluster.produce_many("items", ["c", "d"], key="ada")
    assert fill_basket(chronik_cluster, tmp_path / "new", "d") == ["a", "b", "c", "d"]
